//! A harness with a keeper, a tree, and connections whose clients check what they receive.
//!
//! Every step checks these invariants: each request gets one reply, in request order; the zxids of
//! replies never decrease; a transaction's digest matches the tree's.
//! [`Harness::run_to_completion`] checks the rest: no request stays unanswered, no ephemeral node
//! outlives its session, and a snapshot restores the same tree.

use crate::trees::{self, FuzzySnapshot};
use base::{ConnectionId, SessionId, Time, WallTime};
use jute::{Decode, Encode, Reader};
use keeper::{
    ApplyContext, ClientConnections, Config, Connection, ConnectionContext, EngineRequests, Keeper,
    Proposal, SubmissionKind, SubmissionOrigin, SubmissionQueue, WatchTable,
};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use trace::Event;
use tree::Tree;
use wire::{ConnectRequest, ConnectResponse, OpCode, PASSWORD_SIZE, ReplyHeader, TxnRecord, xid};

/// The number of client slots. A slot's client is replaced when it reconnects.
pub(crate) const SLOTS: u8 = 4;

pub(crate) struct Harness {
    config: Arc<Config>,
    tree: Tree,
    watches: WatchTable,
    keeper: Keeper,
    now: Time,
    clients: Vec<Client>,
    inbox: SubmissionQueue,
    order: VecDeque<Proposal>,
    events: Vec<Event>,
    /// A snapshot in progress, and the transactions delivered since it began.
    snapshot: Option<(FuzzySnapshot, Vec<Proposal>)>,
}

/// A connection, and the replies that its client expects.
struct Client {
    connection: Connection,
    /// The xids of the pending requests, oldest first.
    asked: VecDeque<i32>,
    /// Whether the handshake response has arrived.
    greeted: bool,
    /// Whether replies can be distinguished from watch events. True until a request uses the xid
    /// that is reserved for events.
    is_plain: bool,
    zxid: i64,
    session: SessionId,
    password: [u8; PASSWORD_SIZE],
}

struct ConnectionTable<'a>(&'a mut [Client]);

impl ClientConnections for ConnectionTable<'_> {
    fn with(&mut self, id: ConnectionId, act: &mut dyn FnMut(&mut Connection)) {
        if let Some(client) = self.0.get_mut(id.slot as usize)
            && client.connection.id() == id
        {
            act(&mut client.connection);
        }
    }

    fn look_at_all(&mut self, look: &mut dyn FnMut(&Connection)) {
        self.0.iter().for_each(|client| look(&client.connection));
    }
}

impl Client {
    fn new(slot: u32, generation: u32, now: Time, config: &Config) -> Client {
        let remote = ([127, 0, 0, 1], 40000).into();
        Client {
            connection: Connection::new(ConnectionId { slot, generation }, remote, now, config),
            asked: VecDeque::new(),
            greeted: false,
            is_plain: true,
            zxid: 0,
            session: SessionId::NONE,
            password: [0; PASSWORD_SIZE],
        }
    }

    /// Takes the connection's output and checks it.
    fn check_output(&mut self) {
        let mut bytes = Vec::new();
        self.connection.take_output(&mut bytes);
        let mut stream = Reader::new(&bytes);
        while !stream.is_empty() {
            let frame = stream.buffer().expect("a whole frame").expect("a frame is not null");
            if self.greeted { self.check(frame) } else { self.check_connect_response(frame) }
        }
    }

    fn check_connect_response(&mut self, frame: &[u8]) {
        let response = ConnectResponse::decode(&mut Reader::new(frame)).expect("a response");
        self.greeted = true;
        if response.timeout_ms == 0 {
            assert!(self.connection.is_closed());
            return;
        }
        self.session = SessionId(response.session_id);
        self.password = response.password;
        assert!(self.session == self.connection.session() || self.connection.is_closed());
    }

    fn check(&mut self, frame: &[u8]) {
        let header = ReplyHeader::decode(&mut Reader::new(frame)).expect("a reply has a header");
        if !self.is_plain {
            return;
        }
        if header.xid == xid::NOTIFICATION {
            let mut body = Reader::new(&frame[wire::REPLY_HEADER_SIZE..]);
            let event = body.int().expect("an event's type");
            assert!((1..=4).contains(&event) && body.int() == Ok(3));
            assert!(body.string().expect("an event's path").is_some() && body.is_empty());
            return;
        }
        assert_eq!(self.asked.pop_front(), Some(header.xid), "replies come in request order");
        assert!(header.zxid >= self.zxid, "the client's view never goes back");
        self.zxid = header.zxid;
        assert!(header.err == 0 || wire::ErrorCode::from_number(header.err).is_some());
    }
}

impl Harness {
    /// Creates a harness over a tree, with no client connected.
    pub(crate) fn new(tree: Tree, change: impl FnOnce(&mut Config)) -> Harness {
        let mut config = Config::standalone();
        config.owners = trees::OWNERS;
        change(&mut config);
        let config = Arc::new(config);
        let now = Time::ZERO;
        let mut keeper = Keeper::new(Arc::clone(&config), WallTime(0));
        keeper.become_primary(&tree, tree.last_zxid(), now);
        let clients =
            (0..u32::from(SLOTS)).map(|slot| Client::new(slot, 0, now, &config)).collect();
        Harness {
            config,
            tree,
            watches: WatchTable::default(),
            keeper,
            now,
            clients,
            inbox: SubmissionQueue::default(),
            order: VecDeque::new(),
            events: Vec::new(),
            snapshot: None,
        }
    }

    /// A client opens a session, and receives the response.
    pub(crate) fn open(&mut self, slot: u8) {
        self.connect(slot, SessionId::NONE, [0; PASSWORD_SIZE]);
        self.prepare();
        self.deliver(usize::MAX);
        self.drain_output(slot);
    }

    /// A client sends a connect request on a newly accepted connection.
    fn connect(&mut self, slot: u8, session: SessionId, password: [u8; PASSWORD_SIZE]) {
        let mut frame = Vec::new();
        let new = ConnectRequest::new_session(10_000);
        ConnectRequest { session_id: session.0, password: &password, ..new }.encode(&mut frame);
        self.send(slot, &frame);
    }

    /// Drops the client's connection, and gives it a new one on which nothing has been sent.
    pub(crate) fn drop_connection(&mut self, slot: u8) {
        let slot = usize::from(slot % SLOTS);
        let client = &self.clients[slot];
        let (id, session) = (client.connection.id(), client.connection.session());
        let last_heard = client.connection.last_heard();
        self.watches.remove_connection(id);
        if session != SessionId::NONE {
            let ids = keeper::ClientIdentities::default();
            let arrived = self.now;
            let origin = SubmissionOrigin { connection: id, session, xid: 0, ids: &ids, arrived };
            self.inbox.push_without_body(origin, SubmissionKind::Detach { last_heard });
        }
        let next = Client::new(id.slot, id.generation + 1, self.now, &self.config);
        let Client { session, password, .. } = std::mem::replace(&mut self.clients[slot], next);
        self.clients[slot].session = session;
        self.clients[slot].password = password;
    }

    /// The client reconnects and resumes its session.
    pub(crate) fn reconnect(&mut self, slot: u8) {
        self.drop_connection(slot);
        let client = &self.clients[usize::from(slot % SLOTS)];
        let (session, password) = (client.session, client.password);
        self.connect(slot, session, password);
    }

    /// A client requests the session of another client.
    pub(crate) fn resume_foreign_session(&mut self, slot: u8, from: u8) {
        let client = &self.clients[usize::from(from % SLOTS)];
        let (session, password) = (client.session, client.password);
        self.drop_connection(slot);
        self.connect(slot, session, password);
    }

    /// Delivers a frame, if the connection accepts more input.
    pub(crate) fn send(&mut self, slot: u8, frame: &[u8]) {
        let slot = usize::from(slot % SLOTS);
        let client = &mut self.clients[slot];
        if !client.connection.wants_more() {
            return;
        }
        client.check_output();
        let was_open = client.connection.is_open();
        let mut context = ConnectionContext {
            now: self.now,
            config: &self.config,
            tree: &self.tree,
            watches: &mut self.watches,
            submissions: &mut self.inbox,
        };
        if was_open && let Some((xid, is_immediate)) = expected_reply(frame) {
            client.is_plain &= xid != xid::NOTIFICATION;
            if is_immediate {
                client.connection.receive(frame, &mut context);
                return client.take_immediate(xid);
            }
            client.asked.push_back(xid);
        }
        client.connection.receive(frame, &mut context);
    }

    /// The client takes its output, which resumes the reads that were blocked by backpressure.
    pub(crate) fn drain_output(&mut self, slot: u8) {
        let client = &mut self.clients[usize::from(slot % SLOTS)];
        client.check_output();
        let mut context = ConnectionContext {
            now: self.now,
            config: &self.config,
            tree: &self.tree,
            watches: &mut self.watches,
            submissions: &mut self.inbox,
        };
        while client.connection.can_resume() {
            client.connection.resume(&mut context);
            client.check_output();
        }
    }

    /// The member prepares the submitted requests.
    pub(crate) fn prepare(&mut self) {
        let mut out = EngineRequests::default();
        let wall = self.wall_time();
        let submissions = std::mem::take(&mut self.inbox);
        self.keeper.prepare(&self.tree, self.now, wall, &submissions, &|| None, &mut out);
        self.order.extend(out.proposals);
        self.in_section(|keeper, context| keeper.send_ready_replies(context));
    }

    /// Commits and applies up to `count` transactions.
    pub(crate) fn deliver(&mut self, count: usize) {
        for _ in 0..count {
            let Some(proposal) = self.order.pop_front() else { return };
            let Proposal { at, item, .. } = &proposal;
            self.in_section(|keeper, context| keeper.apply(context, *at, item));
            if let Some((_, log)) = &mut self.snapshot {
                log.push(proposal);
            }
            self.keeper.take_events(&mut self.events);
            let diverged = |event: &Event| matches!(event, Event::DigestMismatch { .. });
            assert!(!self.events.iter().any(diverged), "the proposer's digest is the tree's");
            self.events.clear();
        }
    }

    /// Advances the clock, and lets the member run its expiry.
    pub(crate) fn advance_clock(&mut self, time: Duration) {
        self.now += time;
        let mut out = EngineRequests::default();
        let wall = self.wall_time();
        let mut table = ConnectionTable(&mut self.clients);
        self.keeper.expire(&self.tree, self.now, wall, &mut table, &mut out);
        self.order.extend(out.proposals);
    }

    /// The disk fails: transactions in flight are lost, and no further writes are accepted.
    pub(crate) fn fail_disk(&mut self) {
        self.order.clear();
        self.keeper.become_failed();
        self.in_section(|keeper, context| keeper.send_ready_replies(context));
    }

    /// Begins a snapshot, replacing any snapshot in progress.
    pub(crate) fn begin_snapshot(&mut self) {
        self.snapshot = Some((FuzzySnapshot::begin(&self.tree), Vec::new()));
    }

    /// Advances the snapshot by this many nodes.
    pub(crate) fn walk_snapshot(&mut self, nodes: usize) {
        if let Some((snapshot, _)) = &mut self.snapshot {
            snapshot.step(&self.tree, nodes);
        }
    }

    /// Ends the snapshot. Replaying the log since its start must reproduce the tree.
    fn check_snapshot(&mut self) {
        let Some((snapshot, log)) = self.snapshot.take() else { return };
        let mut restored = snapshot.finish(&self.tree);
        for Proposal { item, .. } in &log {
            let record = TxnRecord::decode(item).expect("the order holds transactions only");
            restored.replay(&record);
        }
        trees::assert_same_nodes(&self.tree, &restored);
    }

    /// Runs until all requests are complete, and checks the final invariants.
    pub(crate) fn run_to_completion(mut self) {
        let is_busy = |fixture: &Harness| {
            let waits = |c: &Client| c.connection.outstanding() > 0 && !c.connection.is_closed();
            !fixture.inbox.is_empty()
                || !fixture.order.is_empty()
                || fixture.clients.iter().any(waits)
        };
        let mut rounds = 0;
        while is_busy(&self) {
            self.prepare();
            self.deliver(usize::MAX);
            (0..SLOTS).for_each(|slot| self.drain_output(slot));
            rounds += 1;
            assert!(rounds < IDLE_ROUNDS_MAX, "what is asked is answered");
        }
        assert_eq!(self.keeper.outstanding(), 0);
        for slot in 0..SLOTS {
            self.drain_output(slot);
            let client = &self.clients[usize::from(slot)];
            let is_done = client.asked.is_empty() || client.connection.is_closed();
            assert!(is_done || !client.is_plain, "every request is answered");
        }
        assert_eq!(self.tree.orphan_sessions().count(), 0, "ephemerals go with their session");
        self.check_snapshot();
        trees::check(&self.tree);
    }

    fn wall_time(&self) -> WallTime {
        WallTime(1_000_000 + i64::try_from(self.now.as_millis()).unwrap_or(i64::MAX / 2))
    }

    fn in_section(&mut self, act: impl FnOnce(&mut Keeper, &mut ApplyContext<'_>)) {
        let mut table = ConnectionTable(&mut self.clients);
        let mut requests = EngineRequests::default();
        let mut context = ApplyContext {
            tree: &mut self.tree,
            watches: &mut self.watches,
            clients: &mut table,
            submissions: &mut self.inbox,
            outgoing: &mut requests,
            now: self.now,
        };
        act(&mut self.keeper, &mut context);
    }
}

impl Client {
    /// Takes the reply to a request that the server answers immediately, ahead of pending requests.
    /// The connection's output was empty before the request, so it holds only this reply. A
    /// malformed request closes the connection without a reply.
    fn take_immediate(&mut self, xid: i32) {
        let mut bytes = Vec::new();
        self.connection.take_output(&mut bytes);
        if bytes.is_empty() && self.connection.is_closed() {
            return;
        }
        let mut stream = Reader::new(&bytes);
        let frame = stream.buffer().expect("a whole frame").expect("a frame is not null");
        let header = ReplyHeader::decode(&mut Reader::new(frame)).expect("a reply has a header");
        assert_eq!(header.xid, xid);
        assert!(stream.is_empty());
    }
}

/// The xid of the reply to a frame, and whether the reply is immediate; `None` if the frame is not
/// a request.
fn expected_reply(frame: &[u8]) -> Option<(i32, bool)> {
    let header = wire::RequestHeader::decode(&mut Reader::new(frame)).ok()?;
    Some(match OpCode::from_number(header.op) {
        Some(OpCode::Ping) => (xid::PING, false),
        Some(
            OpCode::Auth
            | OpCode::Sasl
            | OpCode::Error
            | OpCode::Check
            | OpCode::CreateSession
            | OpCode::DeleteContainer,
        )
        | None => (header.xid, true),
        Some(_) => (header.xid, false),
    })
}

/// The limit on rounds in [`Harness::run_to_completion`]. Each round answers at least one batch of
/// each client's requests.
const IDLE_ROUNDS_MAX: u32 = 10_000;
