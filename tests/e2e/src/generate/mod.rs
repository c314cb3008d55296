//! Generates programs from seeds.
//!
//! The generator tracks only which clients are connected. Whether a request succeeds is left to
//! chance. The set of paths is small, so requests of different clients often target the same znode.

mod pools;
mod requests;

use crate::play::COMPARED_WORDS;
use crate::program::{
    ClientIndex, ConnectParams, Form, Password, Program, Request, RequestField, Seen, Step,
};
use crate::servers::ServerKind;
use base::Rng;
use wire::OpCode;

/// The set of requests that both servers of a comparison treat in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommonRequestSet {
    /// For comparisons with ZooKeeper 3.8. That version does not respond to a check operation
    /// outside a multi, and handles null paths and malformed multis differently.
    Since38,
    /// For servers that all behave like 3.9.
    Since39,
}

impl CommonRequestSet {
    /// The dialect for a comparison of these two kinds of server.
    #[must_use]
    pub fn between(left: &ServerKind, right: &ServerKind) -> CommonRequestSet {
        let old = |kind: &ServerKind| *kind == ServerKind::Reference38;
        if old(left) || old(right) { CommonRequestSet::Since38 } else { CommonRequestSet::Since39 }
    }

    /// Opcodes that servers reject by closing the connection.
    fn fatal_operations(self) -> &'static [i32] {
        const ALL: &[i32] = &[13, 0, 10, 999, -1, 23, 108, 99, i32::MIN];
        match self {
            CommonRequestSet::Since38 => &ALL[1..],
            CommonRequestSet::Since39 => ALL,
        }
    }
}

/// The state of a program that is being generated.
#[derive(Debug)]
pub struct ProgramGenerator {
    rng: Rng,
    dialect: CommonRequestSet,
    /// Whether the program sets quotas. ZooKeeper checks a write against the quota usage of the
    /// writes that it has applied so far, so whether it accepts a pipelined write depends on
    /// timing. To avoid that, in a program with quotas every burst ends with its first write.
    quotas: bool,
    /// Whether ACLs may deny reads. The references, unlike ZooKeeper 3.9.6, ignore ACLs in
    /// setWatches, so such a program sets no one-shot watch that way.
    denies_reads: bool,
    /// For each client, whether it has a connection, and whether it ever had a session.
    clients: Vec<ClientState>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ClientState {
    connected: bool,
    session: bool,
}

/// The minimum and maximum number of steps in a program after its clients have connected.
const STEP_COUNT_RANGE: (u64, u64) = (30, 80);
/// The minimum and maximum number of requests in a burst.
const BURST_SIZE: (u64, u64) = (1, 36);
/// The percentage of programs that set quotas.
const QUOTAS_PERCENT: u64 = 20;
/// A program restarts its server if its seed is a multiple of this number. The restarts alternate
/// between SIGTERM and SIGKILL. More restarts would be slow: each takes as long as thousands of
/// requests.
const RESTART_ONE_IN: u64 = 16;
/// All clients may read all znodes if the program's seed is a multiple of this number.
const ALL_READABLE_ONE_IN: u64 = 3;

/// Generates the program for a seed. The same seed and dialect always give the same program.
#[must_use]
pub fn program(seed: u64, request_set: CommonRequestSet) -> Program {
    let mut rng = Rng::new(seed);
    let clients = vec![ClientState::default(); rng.between(1, 5) as usize];
    let quotas = rng.percent(QUOTAS_PERCENT);
    let restarts = seed.is_multiple_of(RESTART_ONE_IN);
    let kill = seed.is_multiple_of(2 * RESTART_ONE_IN);
    let denies_reads =
        request_set == CommonRequestSet::Since39 && !seed.is_multiple_of(ALL_READABLE_ONE_IN);
    let mut generator =
        ProgramGenerator { rng, dialect: request_set, quotas, denies_reads, clients };
    let mut steps = generator.setup_steps();
    let mut count = generator.rng.between(STEP_COUNT_RANGE.0, STEP_COUNT_RANGE.1);
    if quotas {
        count *= 2;
    }
    let restart_at = restarts.then(|| generator.rng.below(count));
    for i in 0..count {
        if restart_at == Some(i) {
            steps.push(generator.restart(kill));
        }
        steps.extend(generator.draw_steps());
    }
    Program { steps }
}

impl ProgramGenerator {
    /// Connects all clients, authenticates some of them, and creates the first nodes.
    fn setup_steps(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for slot in 0..self.clients.len() {
            steps.push(self.connect(slot, ConnectParams::new_session()));
            if self.rng.percent(30) {
                steps.push(self.authenticate(slot));
            }
        }
        let requests = ["/a", "/b", "/q", "/a/b"]
            .map(|path| create_request(path, RequestField::Null))
            .to_vec();
        steps.push(Step::Burst { slot: 0, requests });
        if self.quotas {
            steps.push(self.create_quota_nodes());
        }
        steps
    }

    fn create_quota_nodes(&mut self) -> Step {
        let quota = if self.rng.percent(70) { "/zookeeper/quota/q" } else { "/zookeeper/quota/a" };
        let mut requests = Vec::new();
        for name in ["", "/zookeeper_limits", "/zookeeper_stats"] {
            let data = match name {
                "" => RequestField::Null,
                "/zookeeper_stats" => RequestField::Text("count=0,bytes=0".to_owned()),
                _ => self.draw_quota(),
            };
            requests.push(create_request(&format!("{quota}{name}"), data));
        }
        Step::Burst { slot: self.pick_client(), requests }
    }

    fn pick_client(&mut self) -> ClientIndex {
        self.rng.below(self.clients.len() as u64) as ClientIndex
    }

    fn draw_steps(&mut self) -> Vec<Step> {
        let slot = self.pick_client();
        if !self.clients[slot].connected {
            return vec![self.reconnect(slot)];
        }
        match self.rng.below(100) {
            0..80 => vec![self.draw_burst(slot)],
            80..84 => vec![self.authenticate(slot)],
            84..87 => vec![self.mark_disconnected(slot, Step::Drop { slot })],
            87 => {
                let requests = self.final_request(slot, OpCode::CloseSession.number());
                vec![self.mark_disconnected(slot, requests)]
            }
            88..90 => {
                let op = *self.rng.pick(self.dialect.fatal_operations());
                let requests = self.final_request(slot, op);
                vec![self.mark_disconnected(slot, requests)]
            }
            90 => {
                let bytes = self.draw_garbage_bytes();
                vec![self.mark_disconnected(slot, Step::Garbage { slot, bytes })]
            }
            91 => vec![self.sasl(slot)],
            92 => vec![self.non_connect_bytes()],
            93..97 => vec![Step::Word { word: (*self.rng.pick(COMPARED_WORDS)).to_owned() }],
            97 if self.quotas => vec![self.create_quota_nodes()],
            // The session moves to a new connection while the old one is still open.
            _ => {
                let params = ConnectParams {
                    resumes_session: true,
                    seen: Seen::Last,
                    ..ConnectParams::new_session()
                };
                vec![self.connect(slot, params)]
            }
        }
    }

    fn mark_disconnected(&mut self, slot: ClientIndex, step: Step) -> Step {
        self.clients[slot].connected = false;
        step
    }

    fn draw_burst(&mut self, slot: ClientIndex) -> Step {
        let count = self.rng.between(BURST_SIZE.0, BURST_SIZE.1);
        Step::Burst { slot, requests: self.draw_requests(count) }
    }

    /// Generates at most `count` requests. It stops early if the reply to a further request could
    /// depend on timing, and not only on the order of the requests.
    fn draw_requests(&mut self, count: u64) -> Vec<Request> {
        let mut requests = Vec::new();
        for _ in 0..count {
            let request = self.draw_request();
            let last = self.quotas && request.is_write() || is_pipelining_racy(&request);
            requests.push(request);
            if last {
                break;
            }
        }
        requests
    }

    fn final_request(&mut self, slot: ClientIndex, op: i32) -> Step {
        let request = Request { op, xid: None, values: vec![RequestField::Int(0)], cut: 0 };
        Step::Last { slot, requests: vec![request] }
    }

    fn connect(&mut self, slot: ClientIndex, params: ConnectParams) -> Step {
        self.clients[slot] = ClientState { connected: true, session: true };
        let count = self.rng.below(4);
        let mut requests = self.draw_requests(count);
        if params.resumes_session && self.rng.percent(50) {
            requests.insert(0, self.set_watches());
        }
        Step::Connect { slot, hello: params, requests }
    }

    /// Generates a connect step for a client that has no connection. Some of these attempts are
    /// meant to be refused. Such attempts are never made while the session has a connection,
    /// because the reference would close that existing connection before it refuses the new one.
    fn reconnect(&mut self, slot: ClientIndex) -> Step {
        let mut params = ConnectParams::new_session();
        params.resumes_session = self.clients[slot].session && self.rng.percent(80);
        params.timeout_ms = *self.rng.pick(&[40_000, 40_000, 0, -1, 30_000, 31_234, i32::MAX]);
        params.form = *self.rng.pick(&[Form::New, Form::New, Form::New, Form::Old, Form::ReadOnly]);
        params.seen = *self.rng.pick(&[
            Seen::Last,
            Seen::Last,
            Seen::Last,
            Seen::Zero,
            Seen::Ahead,
            Seen::Negative,
        ]);
        if self.rng.one_in(4) {
            params.password = *self.rng.pick(&[Password::Wrong, Password::Short, Password::Null]);
        }
        let refused = params.seen == Seen::Ahead
            || params.resumes_session && params.password != Password::Right;
        let session = self.clients[slot].session;
        if refused {
            let requests = Vec::new();
            self.clients[slot] = ClientState { connected: false, session };
            return Step::Connect { slot, hello: params, requests };
        }
        self.connect(slot, params)
    }

    /// Authenticates a connection. The request has a step of its own, since its reply may overtake
    /// other replies.
    fn authenticate(&mut self, slot: ClientIndex) -> Step {
        let (scheme, token) = *self.rng.pick(&[
            ("digest", "u1:p1"),
            ("digest", "u1:p1"),
            ("digest", "u1:p1"),
            ("digest", "u2:p2"),
            ("digest", "u2:p2"),
            ("digest", "super:secret"),
            ("digest", "super:wrong"),
            ("digest", "nocolon"),
            ("digest", ""),
            ("ip", "10.1.2.3"),
            ("none", "u1:p1"),
            ("world", "anyone"),
        ]);
        if scheme == "none" || scheme == "world" {
            self.clients[slot].connected = false;
        }
        Step::Burst { slot, requests: vec![Request::auth(scheme, token)] }
    }

    fn sasl(&mut self, slot: ClientIndex) -> Step {
        let request = Request::new(OpCode::Sasl, vec![RequestField::Bytes(b"token".to_vec())]);
        Step::Burst { slot, requests: vec![request] }
    }

    /// Bytes that make a server close the connection: invalid frame lengths and truncated headers.
    fn draw_garbage_bytes(&mut self) -> Vec<u8> {
        self.rng
            .pick::<&[u8]>(&[
                b"\xff\xff\xff\xff",
                b"\x80\0\0\0",
                b"\x7f\xff\xff\xff",
                b"\0\x10\0\0",
                b"\0\0\0\0",
                b"\0\0\0\x04\0\0\0\x01",
                b"\0\0\0\x07\0\0\0\x01\0\0\0",
                b"ruok",
            ])
            .to_vec()
    }

    /// Opens a new connection and sends bytes that are not a connect request.
    fn non_connect_bytes(&mut self) -> Step {
        let bytes = self.rng.pick::<&[u8]>(&[
            b"",
            b"\0\0",
            b"\0\0\0\0",
            b"\xff\xff\xff\xff",
            b"\0\0\0\x2c\0\0\0\0",
            b"\0\0\0\x04\0\0\0\0",
            b"\0\0\0\x08\0\0\0\x01\0\0\0\x0b",
            b"GET / HTTP/1.1\r\n\r\n",
            b"nope",
            b"\xff\xf4\xff\xfd",
        ]);
        Step::Stray { bytes: bytes.to_vec() }
    }

    fn restart(&mut self, kill: bool) -> Step {
        self.clients.iter_mut().for_each(|client| client.connected = false);
        Step::Restart { kill }
    }
}

/// A create with an open ACL, whose entry stays readable in the text of a program.
fn create_request(path: &str, data: RequestField) -> Request {
    let acl = [RequestField::Int(1), RequestField::Int(31), "world".into(), "anyone".into()];
    Request::new(OpCode::Create, [&[path.into(), data][..], &acl, &[RequestField::Int(0)]].concat())
}

/// Whether the next request could see a different state if it is pipelined directly after this
/// request than if it is sent later. ZooKeeper has two such cases. First, a new ACL is visible only
/// once it is applied. Second, while ZooKeeper is rejecting certain multis, other requests can see
/// the effects of the multi's first operations.
fn is_pipelining_racy(request: &Request) -> bool {
    let is_rejected =
        |operation: &Request| has_invalid_flags(operation) || has_null_text(operation);
    let is_rejected_multi = |field: &RequestField| {
        let RequestField::Operations(operations) = field else { return false };
        operations.iter().any(is_rejected)
    };
    request.opcode() == Some(OpCode::SetAcl) || request.values.iter().any(is_rejected_multi)
}

/// Whether the operation has a null where the reference needs a string. The reference allows null
/// only for the data, which is the operation's second value.
fn has_null_text(operation: &Request) -> bool {
    operation.values.iter().enumerate().any(|(at, field)| at != 1 && *field == RequestField::Null)
}

/// Whether a create has flags that are not a valid mode, or a mode that its opcode does not
/// support.
fn has_invalid_flags(operation: &Request) -> bool {
    let creates = matches!(
        operation.opcode(),
        Some(OpCode::Create | OpCode::Create2 | OpCode::CreateContainer)
    );
    creates && !matches!(operation.values.last(), Some(RequestField::Int(0..=4)))
}

#[cfg(test)]
mod tests {
    use super::{CommonRequestSet, program};
    use crate::program::Program;

    #[test]
    fn generation_is_deterministic_and_text_round_trips() {
        for seed in 0..20 {
            let made = program(seed, CommonRequestSet::Since39);
            assert_eq!(made, program(seed, CommonRequestSet::Since39));
            assert_eq!(Program::parse(&made.to_string()).unwrap(), made);
        }
        assert_ne!(program(1, CommonRequestSet::Since39), program(2, CommonRequestSet::Since39));
    }
}
