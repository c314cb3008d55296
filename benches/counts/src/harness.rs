//! Runs a complete member, with its journal and its connections, on one thread. The harness
//! sequentially does all the work that a server does between the sockets and the disk.

use crate::null_disk::NullDisk;
use crate::requests::{self, BenchmarkRequest, DATA, PARENT};
use base::{ConnectionId, Machine, Rng, Time, WallTime, Zxid};
use jute::{Decode, Reader};
use keeper::{
    ClientConnections, Connection, ConnectionContext, Frame, FrameDecoder, SubmissionQueue,
};
use node::{
    CheckpointConfig, EngineConfig, Input, JournalCommitOutcome, Member, MemberJournal, Output,
    RecoveredMemberState, SingleThreadState, SingleThreadTreeAccess,
};
use std::borrow::Cow;
use std::sync::Arc;
use storage::{LogOptions, TxnLog};
use tree::Tree;
use wire::{CreateKind, CreateTxn, EncodedAclList, ReplyHeader, Txn, TxnHeader, TxnRecord};

/// The connections by slot, each with its frames.
#[derive(Default)]
struct ConnectionTable(Vec<(Connection, FrameDecoder)>);

/// A member with its journal and its connections.
pub(crate) struct MemberHarness {
    config: Arc<keeper::Config>,
    shared_state: SingleThreadTreeAccess<ConnectionTable>,
    member: Member<SingleThreadTreeAccess<ConnectionTable>>,
    journal: MemberJournal<NullDisk>,
    inbox: SubmissionQueue,
    outputs: Vec<Output>,
    /// The bytes that were sent last. The buffer is reused for the next connection, as in a server.
    sent: Vec<u8>,
}

impl MemberHarness {
    /// Creates a member with `nodes` znodes and no session.
    pub(crate) fn new(nodes: usize) -> MemberHarness {
        let config = Arc::new(keeper::Config::standalone());
        let shared_state = SingleThreadTreeAccess::new(initial_tree(nodes));
        let checkpoint = CheckpointConfig { txns: u64::from(u32::MAX), log_bytes: None };
        let member_config = node::Config {
            keeper: Arc::clone(&config),
            checkpoint,
            engine: EngineConfig::Solo,
            tree: tree::Config::default(),
            field_size_max: config.field_size_max,
        };
        let mut outputs = Vec::new();
        let shared = shared_state.clone();
        let rng = Rng::new(1);
        let start = RecoveredMemberState::default();
        let member =
            Member::recover(shared, &member_config, start, NOW, WALL_TIME, rng, &mut outputs)
                .expect("a server alone has nothing to refuse");
        let journal =
            MemberJournal::new(TxnLog::new(NullDisk::default(), "/log", LogOptions::default()));
        let (inbox, sent) = (SubmissionQueue::default(), Vec::new());
        let mut fixture =
            MemberHarness { config, shared_state, member, journal, inbox, outputs, sent };
        fixture.perform_outputs();
        fixture
    }

    /// Accepts a connection, and returns its slot.
    pub(crate) fn accept_connection(&mut self) -> usize {
        let table = &mut self.shared_state.0.borrow_mut().table;
        let slot = table.0.len();
        let id = ConnectionId { slot: u32::try_from(slot).expect("few"), generation: 1 };
        let remote = std::net::SocketAddr::from(([127, 0, 0, 1], 40_000));
        let connection = Connection::new(id, remote, NOW, &self.config);
        table.0.push((connection, FrameDecoder::new(self.config.frame_size_max)));
        slot
    }

    /// Accepts a connection and opens a session on it.
    pub(crate) fn open_session(&mut self) -> usize {
        let slot = self.accept_connection();
        let mut frame = Vec::new();
        requests::append_connect_frame(&mut frame);
        self.receive(slot, &frame);
        self.process_pending();
        assert!(self.send_replies(slot) > 0 && self.has_session(slot), "a session is open");
        slot
    }

    /// Passes bytes to a connection, as if its task had read them from the socket.
    pub(crate) fn receive(&mut self, slot: usize, bytes: &[u8]) {
        let SingleThreadState { tree, watches, table } = &mut *self.shared_state.0.borrow_mut();
        let (connection, frames) = &mut table.0[slot];
        let submissions = &mut self.inbox;
        let mut context =
            ConnectionContext { now: NOW, config: &self.config, tree, watches, submissions };
        connection.resume(&mut context);
        let mut at = 0;
        while let Ok(Frame::Payload(range)) = frames.next(&bytes[at..], |_| false) {
            assert!(connection.wants_more(), "the batch is smaller than any limit");
            connection.receive(&bytes[at + range.start..at + range.end], &mut context);
            at += range.end;
        }
    }

    /// Runs the member: it prepares, logs, syncs and applies the pending requests, and replies to
    /// them.
    pub(crate) fn process_pending(&mut self) {
        let spare = self.member.empty_submissions();
        let submissions = std::mem::replace(&mut self.inbox, spare);
        self.handle(Input::Submitted { submissions, wall: WALL_TIME });
        while let Ok(JournalCommitOutcome::Durable(upto)) = self.journal.commit() {
            self.handle(Input::Durable { upto, wall: WALL_TIME });
        }
    }

    /// Sends the replies of a connection, and returns the number of bytes.
    pub(crate) fn send_replies(&mut self, slot: usize) -> usize {
        let table = &mut self.shared_state.0.borrow_mut().table;
        table.0[slot].0.take_output(&mut self.sent);
        self.sent.len()
    }

    /// The number of frames that were sent last. None of them may be an error.
    pub(crate) fn reply_count(&self) -> usize {
        let mut reader = Reader::new(&self.sent);
        let mut count = 0;
        while let Ok(Some(frame)) = reader.buffer() {
            let header = ReplyHeader::decode(&mut Reader::new(frame)).expect("a reply");
            assert_eq!(header.err, 0, "a request failed");
            count += 1;
        }
        count
    }

    /// Whether a session is open on the connection.
    pub(crate) fn has_session(&self, slot: usize) -> bool {
        self.shared_state.0.borrow().table.0[slot].0.is_open()
    }

    /// The last transaction that was applied.
    pub(crate) fn last_zxid(&self) -> Zxid {
        self.shared_state.0.borrow().tree.last_zxid()
    }

    /// The number of znodes.
    pub(crate) fn node_count(&self) -> usize {
        self.shared_state.0.borrow().tree.node_count()
    }

    fn handle(&mut self, input: Input) {
        self.member.handle(NOW, input, &mut self.outputs);
        self.perform_outputs();
    }

    fn perform_outputs(&mut self) {
        for output in self.outputs.drain(..) {
            self.journal.perform(output).expect("a sink takes everything");
        }
    }
}

impl ClientConnections for ConnectionTable {
    fn with(&mut self, connection: ConnectionId, act: &mut dyn FnMut(&mut Connection)) {
        if let Some((found, _)) = self.0.get_mut(connection.slot as usize) {
            act(found);
        }
    }

    fn look_at_all(&mut self, look: &mut dyn FnMut(&Connection)) {
        self.0.iter().for_each(|(connection, _)| look(connection));
    }
}

/// A tree that has the znode [`PARENT`]. `nodes` is the number of children below it.
pub(crate) fn initial_tree(nodes: usize) -> Tree {
    let mut tree = Tree::new(tree::Config::default());
    let parents = PARENT.match_indices('/').skip(1).map(|(at, _)| PARENT[..at].to_owned());
    let paths = parents.chain([PARENT.to_owned()]).chain((0..nodes).map(requests::existing_path));
    for (number, path) in paths.enumerate() {
        let zxid = i64::try_from(number + 1).expect("few nodes");
        let op = BenchmarkRequest::Create.op().number();
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: WALL_TIME.0, op };
        let create = CreateTxn {
            kind: CreateKind::Create,
            path: Cow::Owned(path),
            data: Some(&DATA),
            acl: EncodedAclList::OPEN,
            ephemeral: false,
            parent_cversion: -1,
        };
        let record = TxnRecord { header, txn: Txn::Create(create), digest: None };
        let applied = tree.apply(&record, &mut |_| {});
        assert_eq!(applied.results.err(), 0, "the tree is built");
    }
    tree
}

/// The monotonic time, which never advances.
pub(crate) const NOW: Time = Time(1_000_000_000);
/// The wall time, which never advances.
pub(crate) const WALL_TIME: WallTime = WallTime(1_700_000_000_000);
