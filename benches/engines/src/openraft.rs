//! The driver for the `openraft` crate, on a single-threaded runtime with one task for each item in
//! flight. An RPC to another member is a direct call of its handle, without serialization.

use crate::{Applied, Ensemble, Load, RECENT};
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{
    BasicNode, Config, EntryPayload, LogState, Raft, RaftLogReader, RaftNetworkFactory,
    RaftNetworkV2, RaftSnapshotBuilder, SnapshotPolicy, StoredMembership,
};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Debug};
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::runtime::{Builder, Runtime};

openraft::declare_raft_types!(
    /// Requests are items, and responses are empty.
    pub(crate) Types: D = Item, R = ()
);

type Handle = Raft<Types, State>;
type Handles = Arc<Mutex<BTreeMap<u64, Handle>>>;

/// The library requires that a request can be displayed.
#[derive(Clone, Debug)]
pub(crate) struct Item(Bytes);

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// An in-memory log that drops its oldest entries.
#[derive(Default)]
struct Log {
    vote: Option<VoteOf<Types>>,
    /// The index of the first retained entry.
    first: u64,
    entries: VecDeque<EntryOf<Types>>,
}

#[derive(Clone, Default)]
struct Store(Arc<Mutex<Log>>);

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let log = lock(&self.0);
        let end = log.first + log.entries.len() as u64;
        let from = match range.start_bound() {
            Bound::Included(at) => *at,
            Bound::Excluded(at) => at + 1,
            Bound::Unbounded => log.first,
        };
        let to = match range.end_bound() {
            Bound::Included(at) => at + 1,
            Bound::Excluded(at) => *at,
            Bound::Unbounded => end,
        };
        let (from, to) = (from.max(log.first), to.min(end));
        let range = (from - log.first) as usize..(to.max(from) - log.first) as usize;
        Ok(log.entries.range(range).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(lock(&self.0).vote)
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Store;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_log_id = lock(&self.0).entries.back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Store {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        lock(&self.0).vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
        I::IntoIter: Send,
    {
        let mut log = lock(&self.0);
        log.entries.extend(entries);
        while log.entries.len() > RECENT {
            log.entries.pop_front();
            log.first += 1;
        }
        drop(log);
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let mut log = lock(&self.0);
        let kept = last.map_or(0, |last| last.index + 1).saturating_sub(log.first) as usize;
        log.entries.truncate(kept);
        Ok(())
    }

    async fn purge(&mut self, _upto: LogIdOf<Types>) -> io::Result<()> {
        Ok(())
    }
}

/// The state machine of a member.
#[derive(Clone, Default)]
struct State {
    applied: Arc<Mutex<Applied>>,
    last: Option<LogIdOf<Types>>,
    members: StoredMembershipOf<Types>,
}

impl RaftStateMachine<Types> for State {
    type SnapshotData = ();
    type SnapshotBuilder = State;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        Ok((self.last, self.members.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(item) => lock(&self.applied).apply(&item.0),
                EntryPayload::Membership(members) => {
                    self.members = StoredMembership::new(self.last, members);
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> State {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMetaOf<Types>,
        _snapshot: (),
    ) -> io::Result<()> {
        unreachable!("no member falls behind")
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        Ok(None)
    }
}

impl RaftSnapshotBuilder<Types> for State {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        unreachable!("the policy is never")
    }
}

struct Network(Handles);

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &BasicNode) -> Link {
        Link { handles: Arc::clone(&self.0), target, handle: None }
    }
}

/// A link to another member. The link caches that member's handle on first use.
struct Link {
    handles: Handles,
    target: u64,
    handle: Option<Handle>,
}

impl Link {
    fn handle(&mut self) -> &Handle {
        let Link { handles, target, handle } = self;
        handle.get_or_insert_with(|| lock(handles)[target].clone())
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        Ok(self.handle().append_entries(request).await.expect("no member fails"))
    }

    async fn full_snapshot(
        &mut self,
        _vote: VoteOf<Types>,
        _snapshot: SnapshotOf<Types, ()>,
        _cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        unreachable!("no member falls behind")
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.handle().vote(request).await.expect("no member fails"))
    }
}

/// An ensemble of three members.
pub(crate) struct Members {
    runtime: Runtime,
    leader: Handle,
    handles: Handles,
    applied: Vec<Arc<Mutex<Applied>>>,
}

impl Members {
    pub(crate) fn start() -> Members {
        let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
        let config = Config {
            heartbeat_interval: 500,
            election_timeout_min: 2000,
            election_timeout_max: 4000,
            snapshot_policy: SnapshotPolicy::Never,
            ..Config::default()
        };
        let config = Arc::new(config.validate().expect("a good configuration"));
        let (handles, mut applied) = (Handles::default(), Vec::new());
        let leader = runtime.block_on(async {
            for id in IDS {
                let state = State::default();
                applied.push(Arc::clone(&state.applied));
                let network = Network(Arc::clone(&handles));
                let new = Raft::new(id, Arc::clone(&config), network, Store::default(), state);
                let raft = new.await.expect("an empty disk is a good one");
                lock(&handles).insert(id, raft);
            }
            let leader = lock(&handles)[&IDS[0]].clone();
            let members = IDS.map(|id| (id, BasicNode::default()));
            leader.initialize(BTreeMap::from(members)).await.expect("they are new");
            leader.wait(None).current_leader(IDS[0], "elected").await.expect("it is");
            leader.client_write(Item(Bytes::new())).await.expect("it leads");
            leader
        });
        applied.iter().for_each(|applied| *lock(applied) = Applied::default());
        let all = Members { runtime, leader, handles, applied };
        all.run_until_idle();
        // Disable timers from here on, as for the other candidates.
        lock(&all.handles).values().for_each(|raft| raft.runtime_config().tick(false));
        all.applied.iter().for_each(|applied| *lock(applied) = Applied::default());
        all
    }

    /// Waits until all members have applied the leader's log.
    fn run_until_idle(&self) {
        let last = self.leader.metrics().borrow_watched().last_log_index;
        let handles: Vec<Handle> = lock(&self.handles).values().cloned().collect();
        self.runtime.block_on(async {
            for raft in handles {
                raft.wait(None).applied_index_at_least(last, "applied").await.expect("it will");
            }
        });
    }
}

impl Ensemble for Members {
    fn run(&mut self, load: &Load) {
        let items: VecDeque<Bytes> = load.items.iter().cloned().collect();
        let items = Arc::new(Mutex::new(items));
        self.runtime.block_on(async {
            let proposer = |_| {
                let (leader, items) = (self.leader.clone(), Arc::clone(&items));
                tokio::spawn(async move {
                    loop {
                        let Some(item) = lock(&items).pop_front() else { return };
                        leader.client_write(Item(item)).await.expect("it leads");
                    }
                })
            };
            let proposers: Vec<_> = (0..load.window).map(proposer).collect();
            for proposer in proposers {
                proposer.await.expect("it does not panic");
            }
        });
        self.run_until_idle();
    }

    fn applied(&self) -> Vec<Applied> {
        self.applied.iter().map(|applied| *lock(applied)).collect()
    }
}

const IDS: [u64; 3] = [1, 2, 3];
