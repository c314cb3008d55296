//! A simulated client. It keeps a session across reconnects and records everything that it sends
//! and receives for `checker`.

use crate::codec;
use crate::greedy::GreedyClient;
use crate::workload::Workload;
use base::{Rng, Time};
use jute::{Decode, Encode, Reader};
use keeper::auth;
use sim_kit::checker::{ConnectionEnding, ConnectionRecord, Op, Request, ServerFrame, Violation};
use std::collections::VecDeque;
use std::time::Duration;
use wire::{ConnectRequest, ConnectResponse, ErrorCode, ReplyHeader, xid};

/// Whether the client has a connection, and whether a session is open on that connection. A
/// connection is identified by its link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ConnectionPhase {
    #[default]
    Disconnected,
    Connecting(u32),
    Open(u32),
}

/// What the client learns from one frame of the server.
pub(crate) enum ServerFrameOutcome {
    Opened {
        renewed: bool,
        /// Whether the server is read-only because it has no quorum.
        reads_alone: bool,
    },
    Refused,
    /// A reply or an event shows that the server has applied everything up to this zxid.
    State {
        zxid: i64,
        /// Whether the frame is the reply to a linearizable read.
        linearizable: bool,
    },
    /// The server has closed the session, as the client requested.
    Closed,
    Nothing,
}

/// A client, and the record of its connections.
#[derive(Default)]
pub(crate) struct SimClient {
    pub(crate) phase: ConnectionPhase,
    pub(crate) session: i64,
    password: [u8; wire::PASSWORD_SIZE],
    pub(crate) timeout: Duration,
    requested_timeout: i32,
    last_xid: i32,
    pub(crate) last_zxid: i64,
    pub(crate) outstanding: VecDeque<(i32, Op)>,
    /// Whether a connection ended during a `reconfig`, and no request has been answered since.
    has_unanswered_reconfig: bool,
    input: Vec<u8>,
    record: Option<ConnectionRecord>,
    pub(crate) last_sent: Time,
    /// How long the client had been silent before its last request.
    pub(crate) last_silence: Duration,
    pub(crate) last_received: Time,
    pub(crate) silent_until: Time,
    pub(crate) workload: Workload,
    /// The credentials (`user:password`) and their digest id in ACLs.
    pub(crate) user: Option<(String, String)>,
    /// Requests that the client sends before it draws any from its workload.
    pub(crate) script: VecDeque<Op>,
    /// The records of earlier connections.
    pub(crate) history: Vec<ConnectionRecord>,
    /// Whether the server has closed the session, as the client requested.
    pub(crate) closed: bool,
    /// Whether the client has closed its last session at the end of a run.
    pub(crate) retired: bool,
    /// Whether this client is the operator, which sends only reconfigurations.
    pub(crate) is_operator: bool,
    /// Whether the client's reads must show everything that any client has seen.
    pub(crate) linearizable: bool,
    /// Whether the client accepts a read-only server.
    pub(crate) accepts_read_only: bool,
    /// Whether the client has disappeared without closing its session.
    pub(crate) has_abandoned_session: bool,
    /// The state of a greedy client; `None` for an ordinary one.
    pub(crate) greedy_state: Option<GreedyClient>,
    /// Whether the client has sent more credentials on this connection than the server may accept.
    has_excess_identities: bool,
}

impl SimClient {
    pub(crate) fn new(
        timeout_ms: i32,
        workload: Workload,
        user: Option<(String, String)>,
    ) -> SimClient {
        SimClient { requested_timeout: timeout_ms, workload, user, ..SimClient::default() }
    }

    pub(crate) fn link(&self) -> Option<u32> {
        match self.phase {
            ConnectionPhase::Disconnected => None,
            ConnectionPhase::Connecting(link) | ConnectionPhase::Open(link) => Some(link),
        }
    }

    /// Starts a connection and returns the first bytes to send. `at_least` is the minimum zxid that
    /// replies must have, and `logged` is the last zxid that any member has logged.
    pub(crate) fn connect(
        &mut self,
        link: u32,
        now: Time,
        rng: &mut Rng,
        (at_least, logged): (i64, i64),
    ) -> Vec<u8> {
        self.phase = ConnectionPhase::Connecting(link);
        (self.last_sent, self.last_received) = (now, now);
        self.last_silence = Duration::ZERO;
        self.input.clear();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.last_zxid,
            timeout_ms: self.requested_timeout,
            session_id: self.session,
            password: &self.password,
            read_only: Some(self.accepts_read_only),
        };
        let mut bytes = codec::encode_frame(|out| request.encode(out));
        if self.linearizable {
            bytes.extend(auth_frame("reads", b"linearizable"));
        }
        let mut ids = Vec::new();
        if let Some((credentials, id)) = &self.user {
            ids.push(("digest".into(), id.clone()));
            if self.is_operator {
                ids.push(("super".into(), String::new()));
            }
            bytes.extend(auth_frame("digest", credentials.as_bytes()));
        }
        let (credentials, is_excessive) =
            self.greedy_state.as_mut().map_or_default(GreedyClient::draw_credentials);
        self.has_excess_identities = is_excessive;
        for credentials in credentials {
            ids.push(("digest".into(), auth::digest_id(auth::DigestAlg::default(), &credentials)));
            bytes.extend(auth_frame("digest", credentials.as_bytes()));
        }
        self.record = Some(ConnectionRecord {
            session: self.session,
            zxid_at_connect: logged,
            ids,
            requests: Vec::new(),
            frames: Vec::new(),
            ending: ConnectionEnding::Broken,
            disk_failed: false,
            read_only: false,
        });
        if self.session != 0 && self.workload.watches {
            let lists = crate::workload::draw_set_watches(rng, self.last_zxid);
            bytes.extend(self.begin_request_with_xid(
                xid::SET_WATCHES,
                Op::SetWatches(lists),
                at_least,
            ));
        }
        bytes
    }

    /// Records the next request and returns its bytes. `at_least` is the minimum zxid that the
    /// reply must have.
    pub(crate) fn begin_request(&mut self, op: Op, now: Time, at_least: i64) -> Vec<u8> {
        self.last_silence = now.since(self.last_sent);
        self.last_sent = now;
        let xid = if op == Op::Ping {
            xid::PING
        } else {
            self.last_xid += 1;
            self.last_xid
        };
        self.begin_request_with_xid(xid, op, at_least)
    }

    fn begin_request_with_xid(&mut self, xid: i32, op: Op, at_least: i64) -> Vec<u8> {
        let bytes = codec::encode_request(xid, &op);
        if let Some(record) = &mut self.record {
            record.requests.push(Request { xid, op: op.clone(), min_reply_zxid: at_least });
        }
        self.outstanding.push_back((xid, op));
        bytes
    }

    /// Consumes bytes from the server and returns one result for each complete frame.
    pub(crate) fn receive(
        &mut self,
        bytes: &[u8],
        now: Time,
    ) -> Result<Vec<ServerFrameOutcome>, Violation> {
        self.last_received = now;
        self.input.extend_from_slice(bytes);
        let mut outcome = Vec::new();
        while let Some(head) = self.input.first_chunk::<4>() {
            let end = 4 + u32::from_be_bytes(*head) as usize;
            if self.input.len() < end {
                break;
            }
            let frame: Vec<u8> = self.input.drain(..end).skip(4).collect();
            let one = match self.phase {
                ConnectionPhase::Connecting(link) => self.handle_connect_response(&frame, link)?,
                ConnectionPhase::Open(_) => self.handle_frame(&frame)?,
                ConnectionPhase::Disconnected => ServerFrameOutcome::Nothing,
            };
            outcome.push(one);
        }
        Ok(outcome)
    }

    fn handle_connect_response(
        &mut self,
        frame: &[u8],
        link: u32,
    ) -> Result<ServerFrameOutcome, Violation> {
        let malformed = |_| Violation::new("handshake", format!("{frame:x?}"));
        let response = ConnectResponse::decode(&mut Reader::new(frame)).map_err(malformed)?;
        if response.session_id == 0 {
            return Ok(ServerFrameOutcome::Refused);
        }
        if self.session != 0 && response.session_id != self.session {
            let what = format!("{:#x} was renewed as {:#x}", self.session, response.session_id);
            return Err(Violation::new("session.id", what));
        }
        let reads_alone = response.read_only == Some(true);
        if reads_alone && !self.accepts_read_only {
            let what =
                format!("{:#x} is read-only against the client's request", response.session_id);
            return Err(Violation::new("session.read_only", what));
        }
        let renewed = self.session != 0;
        self.phase = ConnectionPhase::Open(link);
        self.session = response.session_id;
        self.password = response.password;
        self.timeout = Duration::from_millis(response.timeout_ms as u64);
        if let Some(record) = &mut self.record {
            (record.session, record.read_only) = (self.session, reads_alone);
        }
        Ok(ServerFrameOutcome::Opened { renewed, reads_alone })
    }

    fn handle_frame(&mut self, frame: &[u8]) -> Result<ServerFrameOutcome, Violation> {
        let malformed = |_| Violation::new("frame", format!("{frame:x?}"));
        let mut reader = Reader::new(frame);
        let header = ReplyHeader::decode(&mut reader).map_err(malformed)?;
        if header.xid == xid::AUTH {
            return match header.err {
                0 => Ok(ServerFrameOutcome::Nothing),
                err if self.has_excess_identities && err == ErrorCode::AuthFailed.number() => {
                    Ok(ServerFrameOutcome::Nothing)
                }
                err => Err(Violation::new("auth", format!("error {err}"))),
            };
        }
        if self.has_excess_identities {
            let what = format!("a connection with too many identities received {header:?}");
            return Err(Violation::new("limit.identities", what));
        }
        if header.xid == xid::NOTIFICATION {
            let kind = reader.int().map_err(malformed)?;
            let state = reader.int().map_err(malformed)?;
            let path = reader.string().map_err(malformed)?.unwrap_or_default().into_owned();
            if state != 3 || !reader.is_empty() {
                return Err(Violation::new("frame", format!("{frame:x?}")));
            }
            self.record_frame(ServerFrame::Event { zxid: header.zxid, kind, path });
            self.last_zxid = self.last_zxid.max(header.zxid);
            return Ok(ServerFrameOutcome::State { zxid: header.zxid, linearizable: false });
        }
        let Some((xid, op)) = self.outstanding.pop_front() else {
            return Err(Violation::new("reply.unasked", format!("{header:?}")));
        };
        if xid != header.xid {
            let what = format!("expected a reply to {xid}, {op:?}, received {header:?}");
            return Err(Violation::new("reply.order", what));
        }
        self.has_unanswered_reconfig = false;
        let ReplyHeader { zxid, err, .. } = header;
        let linearizable = self.linearizable && op.reads_znodes();
        let body = codec::read_reply_body(&op, err, &mut reader);
        self.record_frame(ServerFrame::Reply { xid, zxid, err, body });
        self.last_zxid = self.last_zxid.max(zxid);
        Ok(if op == Op::Close && err == 0 {
            ServerFrameOutcome::Closed
        } else {
            ServerFrameOutcome::State { zxid, linearizable }
        })
    }

    /// Whether a `reconfig` may still be on its way to the leader. A request that a member has
    /// forwarded outlives the client's connection.
    pub(crate) fn has_reconfig_in_flight(&self) -> bool {
        self.has_unanswered_reconfig
            || self.outstanding.iter().any(|(_, op)| matches!(op, Op::Reconfig(_)))
    }

    /// Whether the client is connected to a read-only server.
    pub(crate) fn is_on_read_only_server(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.read_only)
    }

    fn record_frame(&mut self, frame: ServerFrame) {
        if let Some(record) = &mut self.record {
            record.frames.push(frame);
        }
    }

    /// Records that the server's disk has failed. From now on the server is allowed to refuse
    /// writes.
    pub(crate) fn record_server_disk_failure(&mut self) {
        if let Some(record) = &mut self.record {
            record.disk_failed = true;
        }
    }

    /// Closes the record of the connection after it has ended.
    pub(crate) fn record_disconnect(&mut self, ending: ConnectionEnding) {
        self.phase = ConnectionPhase::Disconnected;
        self.has_unanswered_reconfig = self.has_reconfig_in_flight();
        self.outstanding.clear();
        self.input.clear();
        // A session opened by a read-only server is known only to that server.
        if std::mem::take(&mut self.closed) || self.is_on_read_only_server() {
            self.forget_session();
        }
        if let Some(mut record) = self.record.take() {
            record.ending = ending;
            self.history.push(record);
        }
    }

    /// Forgets the session, which has ended. The next connection opens a new one.
    pub(crate) fn forget_session(&mut self) {
        self.session = 0;
        self.password = [0; wire::PASSWORD_SIZE];
        self.last_xid = 0;
    }

    /// The next request: from the script, or else drawn from the workload.
    pub(crate) fn next_op(&mut self, rng: &mut Rng) -> Op {
        if let Some(op) = self.script.pop_front() {
            return op;
        }
        let user = self.user.as_ref().map(|(_, id)| id.as_str());
        if rng.one_in(150) { Op::Close } else { self.workload.draw_request(rng, user) }
    }
}

/// Encodes an auth request, which either authenticates the client or selects its read consistency.
fn auth_frame(scheme: &str, auth: &[u8]) -> Vec<u8> {
    codec::encode_frame(|out| {
        wire::RequestHeader { xid: xid::AUTH, op: 100 }.encode(out);
        jute::Writer::new(out).int(0).string(scheme).buffer(Some(auth));
    })
}
