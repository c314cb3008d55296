//! A test fixture with a keeper, a tree, and connections that read and write byte vectors.

use crate::connection::{Connection, ConnectionContext};
use crate::keeper::{ApplyContext, Keeper};
use crate::{
    AccessMode, ClientConnections, Config, EngineRequests, ReplicaMessage, SubmissionQueue,
    WatchTable,
};
use base::{ConnectionId, SessionId, Time, WallTime, Zxid};
use broadcast::Proposal;
use jute::{Decode, Encode, Reader, Writer, put_int};
use std::collections::VecDeque;
use std::sync::Arc;
use trace::Event;
use tree::Tree;
use wire::{
    Acl, AuthId, ConnectRequest, ConnectResponse, CreateKind, CreateTxn, EncodedAclList, MULTI_END,
    MultiHeader, OpCode, ReplyHeader, Txn, TxnHeader, TxnRecord,
};

pub(super) struct Fixture {
    pub(super) config: Arc<Config>,
    pub(super) tree: Tree,
    pub(super) watches: WatchTable,
    pub(super) keeper: Keeper,
    pub(super) now: Time,
    pub(super) wall: WallTime,
    /// If true, submissions stay in the inbox instead of being prepared.
    pub(super) hold: bool,
    /// The service's output for the engine, except proposals.
    pub(super) outgoing: EngineRequests,
    /// The membership that the engine reports.
    pub(super) members: Option<crate::ReconfigContext>,
    pub(super) connections: Vec<Connection>,
    inbox: SubmissionQueue,
    /// Proposals that are not delivered yet.
    pub(super) order: VecDeque<Proposal>,
    /// How many transactions were applied.
    pub(super) delivered: usize,
}

struct Table<'a>(&'a mut Vec<Connection>);

impl ClientConnections for Table<'_> {
    fn with(&mut self, id: ConnectionId, act: &mut dyn FnMut(&mut Connection)) {
        if let Some(connection) = self.0.get_mut(id.slot as usize) {
            act(connection);
        }
    }

    fn look_at_all(&mut self, look: &mut dyn FnMut(&Connection)) {
        self.0.iter().for_each(look);
    }
}

/// A complete frame that a client received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReceivedFrame(Vec<u8>);

impl ReceivedFrame {
    fn header(&self) -> ReplyHeader {
        ReplyHeader::decode(&mut Reader::new(&self.0)).unwrap()
    }

    pub(super) fn xid(&self) -> i32 {
        self.header().xid
    }

    pub(super) fn zxid(&self) -> i64 {
        self.header().zxid
    }

    pub(super) fn err(&self) -> i32 {
        self.header().err
    }

    pub(super) fn data(&self) -> &[u8] {
        Reader::new(&self.0[16..]).buffer().unwrap().unwrap()
    }

    pub(super) fn body(&self) -> &[u8] {
        &self.0[16..]
    }

    pub(super) fn event(&self) -> Option<(i32, String)> {
        let mut r = Reader::new(&self.0[16..]);
        if self.xid() != -1 {
            return None;
        }
        let event = r.int().unwrap();
        assert_eq!(r.int(), Ok(3));
        Some((event, r.string().unwrap().unwrap().into_owned()))
    }
}

impl Fixture {
    pub(super) fn new() -> Fixture {
        Fixture::with(|_| {})
    }

    pub(super) fn with(change: impl FnOnce(&mut Config)) -> Fixture {
        let mut fixture = Fixture::without_quorum(change);
        fixture.keeper.become_primary(&fixture.tree, fixture.tree.last_zxid(), Time::ZERO);
        fixture
    }

    /// A member of an ensemble, without a role.
    pub(super) fn member(id: u8, change: impl FnOnce(&mut Config)) -> Fixture {
        Fixture::without_quorum(|config| {
            (config.alone, config.server_id) = (false, id);
            change(config);
        })
    }

    /// A fixture whose keeper has no role yet.
    pub(super) fn without_quorum(change: impl FnOnce(&mut Config)) -> Fixture {
        let mut config = Config::standalone();
        change(&mut config);
        let config = Arc::new(config);
        let tree = Tree::new(tree::Config { digest: true, owners: config.owners });
        let keeper = Keeper::new(Arc::clone(&config), WallTime(0));
        Fixture {
            config,
            tree,
            watches: WatchTable::default(),
            keeper,
            now: Time::ZERO,
            wall: WallTime(0),
            hold: false,
            outgoing: EngineRequests::default(),
            members: None,
            connections: Vec::new(),
            inbox: SubmissionQueue::default(),
            order: VecDeque::new(),
            delivered: 0,
        }
    }

    pub(super) fn accept(&mut self) -> usize {
        let slot = self.connections.len();
        let id = ConnectionId { slot: u32::try_from(slot).unwrap(), generation: 0 };
        let remote = "127.0.0.1:40000".parse().unwrap();
        self.connections.push(Connection::new(id, remote, self.now, &self.config));
        slot
    }

    /// A connection with an open session.
    pub(super) fn session(&mut self) -> usize {
        let slot = self.connect(SessionId::NONE, &[0; 16]);
        self.deliver_all();
        self.established(slot);
        slot
    }

    /// A new connection that has asked for this session.
    pub(super) fn connect(&mut self, session: SessionId, password: &[u8]) -> usize {
        self.connect_with(session, password, Some(false))
    }

    /// Connects, stating whether the client accepts a read-only server.
    pub(super) fn connect_with(
        &mut self,
        session: SessionId,
        password: &[u8],
        read_only: Option<bool>,
    ) -> usize {
        let request = ConnectRequest::new_session(1);
        self.handshake(&ConnectRequest { session_id: session.0, password, read_only, ..request })
    }

    pub(super) fn handshake(&mut self, request: &ConnectRequest<'_>) -> usize {
        let (slot, mut frame) = (self.accept(), Vec::new());
        request.encode(&mut frame);
        self.send(slot, frame);
        slot
    }

    pub(super) fn send(&mut self, slot: usize, frame: Vec<u8>) {
        let connection = &mut self.connections[slot];
        if connection.wants_more() {
            let mut context = ConnectionContext {
                now: self.now,
                config: &self.config,
                tree: &self.tree,
                watches: &mut self.watches,
                submissions: &mut self.inbox,
            };
            connection.receive(&frame, &mut context);
        }
        self.prepare();
    }

    /// Runs paused reads, as the host does after it has sent the output.
    pub(super) fn resume(&mut self, slot: usize) {
        let Fixture { config, tree, watches: table, inbox, now, .. } = self;
        let mut context =
            ConnectionContext { now: *now, config, tree, watches: table, submissions: inbox };
        self.connections[slot].resume(&mut context);
        self.prepare();
    }

    fn prepare(&mut self) {
        if self.hold {
            return;
        }
        let Fixture { keeper, tree, inbox, outgoing: requests, .. } = self;
        let context = self.members.clone();
        keeper.prepare(tree, self.now, self.wall, inbox, &|| context.clone(), requests);
        inbox.clear();
        self.order.append(&mut self.outgoing.proposals.drain(..).collect());
        self.answer_ready();
    }

    pub(super) fn answer_ready(&mut self) {
        self.in_section(|keeper, context| keeper.send_ready_replies(context));
    }

    /// Adds an identity that the host has authenticated by other means.
    pub(super) fn identify(&mut self, slot: usize, id: AuthId) {
        self.connections[slot].add_identity(&self.config, id);
    }

    /// Passes replica messages to the primary.
    pub(super) fn forwarded(&mut self, messages: &[ReplicaMessage]) {
        let Fixture { keeper, tree, outgoing: requests, .. } = self;
        let context = self.members.clone();
        keeper.handle_replica_messages(
            tree,
            self.now,
            self.wall,
            messages,
            &|| context.clone(),
            requests,
        );
        self.order.append(&mut self.outgoing.proposals.drain(..).collect());
        self.answer_ready();
    }

    pub(super) fn heartbeat(&mut self) -> bytes::Bytes {
        self.keeper.take_session_activity(&mut Table(&mut self.connections), self.now)
    }

    /// Disconnects the client, and reports that as the host would.
    pub(super) fn detach(&mut self, slot: usize) {
        let connection = &mut self.connections[slot];
        let (id, session) = (connection.id(), connection.session());
        let (last_heard, ids) = (connection.last_heard(), crate::ClientIdentities::default());
        connection.close();
        let origin = crate::SubmissionOrigin {
            connection: id,
            session,
            xid: 0,
            ids: &ids,
            arrived: self.now,
        };
        self.inbox.push_without_body(origin, crate::SubmissionKind::Detach { last_heard });
        self.prepare();
    }

    pub(super) fn expire(&mut self) {
        let Fixture { keeper, tree, connections, outgoing: requests, .. } = self;
        keeper.expire(tree, self.now, self.wall, &mut Table(connections), requests);
        self.order.append(&mut self.outgoing.proposals.drain(..).collect());
    }

    pub(super) fn fail_disk(&mut self) {
        self.order.clear();
        self.keeper.become_failed();
        self.answer_ready();
    }

    pub(super) fn deliver_all(&mut self) {
        while let Some(Proposal { at, item, .. }) = self.order.pop_front() {
            self.apply(at, &item);
        }
    }

    pub(super) fn apply(&mut self, at: Zxid, item: &[u8]) {
        self.delivered += 1;
        self.with_apply_context(|keeper, context| keeper.apply(context, at, item));
    }

    /// Passes an input to the service, then prepares the requests that connections submit as a
    /// result.
    pub(super) fn with_apply_context(
        &mut self,
        input: impl FnOnce(&mut Keeper, &mut ApplyContext<'_>),
    ) {
        self.in_section(input);
        self.prepare();
    }

    pub(super) fn in_section(&mut self, act: impl FnOnce(&mut Keeper, &mut ApplyContext<'_>)) {
        let mut table = Table(&mut self.connections);
        let mut context = ApplyContext {
            tree: &mut self.tree,
            watches: &mut self.watches,
            clients: &mut table,
            submissions: &mut self.inbox,
            outgoing: &mut self.outgoing,
            now: self.now,
        };
        act(&mut self.keeper, &mut context);
    }

    pub(super) fn pending(&self) -> usize {
        self.order.len()
    }

    pub(super) fn closed(&self, slot: usize) -> bool {
        self.connections[slot].is_closed()
    }

    pub(super) fn wants_more(&self, slot: usize) -> bool {
        self.connections[slot].wants_more()
    }

    pub(super) fn frames(&mut self, slot: usize) -> Vec<Vec<u8>> {
        let mut bytes = Vec::new();
        self.connections[slot].take_output(&mut bytes);
        let mut r = Reader::new(&bytes);
        let mut frames = Vec::new();
        while !r.is_empty() {
            frames.push(r.buffer().unwrap().unwrap().to_vec());
        }
        frames
    }

    pub(super) fn got(&mut self, slot: usize) -> Vec<ReceivedFrame> {
        self.frames(slot).into_iter().map(ReceivedFrame).collect()
    }

    /// The xids and errors that the client received.
    pub(super) fn replies(&mut self, slot: usize) -> Vec<(i32, i32)> {
        self.got(slot).iter().map(|frame| (frame.xid(), frame.err())).collect()
    }

    /// The trace events since the last call.
    pub(super) fn events(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        self.keeper.take_events(&mut events);
        events
    }

    /// Creates a znode in this fixture's tree, bypassing the keeper.
    pub(super) fn plant(&mut self, zxid: i64, path: &str, parent_cversion: i32) {
        let (kind, path, acl) = (CreateKind::Create, path.into(), EncodedAclList::OPEN);
        let create = CreateTxn { kind, path, data: None, acl, ephemeral: false, parent_cversion };
        let header =
            TxnHeader { client_id: 0, cxid: 0, zxid, time: 0, op: OpCode::Create.number() };
        self.tree.replay(&TxnRecord { header, txn: Txn::Create(create), digest: None });
    }

    fn response(&mut self, slot: usize) -> ConnectResponse {
        let frames = self.frames(slot);
        assert_eq!(frames.len(), 1);
        ConnectResponse::decode(&mut Reader::new(&frames[0])).unwrap()
    }

    pub(super) fn established(&mut self, slot: usize) -> (SessionId, [u8; 16]) {
        self.established_with(slot, AccessMode::Full)
    }

    pub(super) fn established_with(
        &mut self,
        slot: usize,
        access: AccessMode,
    ) -> (SessionId, [u8; 16]) {
        let response = self.response(slot);
        assert!(response.timeout_ms > 0);
        assert_eq!(response.read_only, Some(access == AccessMode::ReadOnly));
        (SessionId(response.session_id), response.password)
    }

    /// Whether the client was granted any session.
    pub(super) fn is_renewed(&mut self, slot: usize) -> bool {
        self.response(slot).session_id != 0
    }

    pub(super) fn is_refused(&mut self, slot: usize) -> bool {
        self.is_refused_with(slot, AccessMode::Full)
    }

    pub(super) fn is_refused_with(&mut self, slot: usize, access: AccessMode) -> bool {
        self.response(slot) == ConnectResponse::refused(Some(access == AccessMode::ReadOnly))
    }
}

/// A request's payload.
pub(super) fn request(xid: i32, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    frame(xid, op.number(), body)
}

pub(super) fn frame(xid: i32, op: i32, body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    put_int(&mut out, xid);
    put_int(&mut out, op);
    body(&mut out);
    out
}

pub(super) fn create<'a>(
    path: &'a str,
    data: &'a [u8],
    flags: i32,
) -> impl FnOnce(&mut Vec<u8>) + 'a {
    move |out| create_with(path, data, flags, &Acl::open())(out)
}

pub(super) fn create_with<'a>(
    path: &'a str,
    data: &'a [u8],
    flags: i32,
    acl: &'a [Acl],
) -> impl FnOnce(&mut Vec<u8>) + 'a {
    move |out| {
        Writer::new(out).string(path).buffer(Some(data)).vector(acl).int(flags);
    }
}

/// A multi of plain creates.
pub(super) fn multi<'a>(creates: &'a [(&'a str, i32)]) -> impl FnOnce(&mut Vec<u8>) + 'a {
    move |out| {
        for (path, flags) in creates {
            MultiHeader { op: OpCode::Create.number(), done: false, err: -1 }.encode(out);
            create(path, b"m", *flags)(out);
        }
        MULTI_END.encode(out);
    }
}
