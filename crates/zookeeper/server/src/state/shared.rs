//! State shared by the member and the connections: the tree, the watches and the connection table.
//!
//! To avoid deadlock, every thread takes these locks in the same order: the tree, the table, the
//! watches, shared counters, one connection, its worker's counters, the inbox. There is one
//! exception. A connection task may lock the watches while it holds the locks of the tree (for
//! reading), of its own connection and of its worker's counters. This cannot deadlock. A thread
//! that takes the locks the other way round (the watches, then a connection) always holds the
//! tree's write lock, so no connection task can hold the read lock at the same time. Connections
//! are woken after the tree is unlocked.
//!
//! The tree's lock is sharded: a reader touches only the cache line of its own shard, and a writer
//! touches all shards, once per batch. The lock has 8 shards, so with more than 8 workers some
//! workers share a shard. The member applies at most 256 transactions before it lets readers in
//! again.

use crate::process::clock::Clock;
use crate::process::sync::{AbortOnPanic, lock, unwrap_or_abort};
use crate::settings::pool::PoolShares;
use crate::state::connection_table::{ConnectionEntry, ConnectionTable, ConnectionTableGuard};
use crate::state::limits::ResourceLimits;
use crate::state::limits::buffers::{BufferMemoryLimiter, GRANULARITY_BYTES, OutputAddedBy};
use crate::status::counters::ThreadCounters;
use crate::status::published::PublishedMemberState;
use crate::worker::WorkerSharedState;
use base::{ConnectionId, Time};
use crossbeam_utils::sync::{ShardedLock, ShardedLockReadGuard, ShardedLockWriteGuard};
use keeper::{ClientConnections, Connection, ConnectionLimitKind, ConnectionLimits, WatchTable};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tree::Tree;

/// The shared state.
pub(crate) struct TreeAndConnections {
    tree: ShardedLock<Tree>,
    pub(crate) watches: Mutex<WatchTable>,
    /// Whether a task is removing the watches of closed connections. It changes only while the
    /// watches are locked.
    is_sweeping: AtomicBool,
    pub(crate) table: ConnectionTable,
    /// The limits at startup. Only those on writes in flight never change.
    pub(crate) limits: ResourceLimits,
    connection_limits: Mutex<ConnectionLimits>,
    /// The limit for all watches that applies now.
    watch_limit: AtomicUsize,
    pub(crate) buffers: BufferMemoryLimiter,
    clock: Clock,
    /// Counters that are updated after the member has replied.
    pub(crate) counters: Mutex<ThreadCounters>,
    /// Empty, and kept only to reuse its allocation. Only the member's driver uses it.
    touched: Mutex<Vec<Arc<ConnectionEntry>>>,
}

impl TreeAndConnections {
    /// The state of a tree that no clients use.
    #[cfg(test)]
    pub(crate) fn new(tree: Tree) -> TreeAndConnections {
        TreeAndConnections::with_limits(tree, ResourceLimits::default(), Clock::start())
    }

    pub(crate) fn with_limits(
        tree: Tree,
        limits: ResourceLimits,
        clock: Clock,
    ) -> TreeAndConnections {
        TreeAndConnections {
            tree: ShardedLock::new(tree),
            watches: Mutex::default(),
            is_sweeping: AtomicBool::new(false),
            table: ConnectionTable::default(),
            limits,
            connection_limits: Mutex::new(limits.connection),
            watch_limit: AtomicUsize::new(limits.watch_bytes),
            buffers: BufferMemoryLimiter::new(limits.buffer_bytes),
            clock,
            counters: Mutex::default(),
            touched: Mutex::default(),
        }
    }

    /// Locks the tree for reading.
    pub(crate) fn tree(&self) -> ShardedLockReadGuard<'_, Tree> {
        unwrap_or_abort(self.tree.read())
    }

    /// Locks the tree for writing, to change its [`tree::GrowthTally`] or to compact it. Only the
    /// member changes anything else.
    pub(crate) fn tree_for_maintenance(&self) -> ShardedLockWriteGuard<'_, Tree> {
        unwrap_or_abort(self.tree.write())
    }

    /// Marks all connected clients as active at `now`.
    pub(crate) fn touch_all_clients(&self, now: Time) {
        self.table.lock_entries().for_each(|entry| entry.lock().connection.record_activity(now));
    }

    /// Closes a connection because of a limit. The caller must not have locked any connection.
    pub(crate) fn abort_connection(&self, id: ConnectionId, limit: ConnectionLimitKind) {
        let entry = self.table.lock_entries().get(id).map(Arc::clone);
        if let Some(entry) = entry {
            entry.lock().connection.abort(limit);
            entry.wake();
        }
    }

    /// The limit for the watches of all connections, in bytes.
    #[inline]
    pub(crate) fn watch_limit(&self) -> usize {
        self.watch_limit.load(Ordering::Relaxed)
    }

    /// The limits that apply now.
    pub(crate) fn current_limits(&self) -> ResourceLimits {
        let (watch_bytes, buffer_bytes) = (self.watch_limit(), self.buffers.limit());
        ResourceLimits {
            connection: self.connection_limits(),
            watch_bytes,
            buffer_bytes,
            ..self.limits
        }
    }

    /// The limits of each connection.
    pub(crate) fn connection_limits(&self) -> ConnectionLimits {
        *lock(&self.connection_limits)
    }

    /// What the tree, the watches and the buffers use. The caller must hold no lock.
    pub(crate) fn memory_usage(&self) -> PoolShares {
        let tree = self.tree().memory();
        let watches = lock(&self.watches).total_usage().bytes;
        PoolShares { tree, watches, buffers: self.buffers.bytes() }
    }

    /// Changes the limits of all clients. The caller must hold no lock.
    pub(crate) fn set_client_limits(&self, sums: PoolShares, each: ConnectionLimits) {
        // Every batch of reads loads it, so it is written only if it changes.
        if sums.watches != self.watch_limit() {
            self.watch_limit.store(sums.watches, Ordering::Relaxed);
            self.enforce_watch_limit();
        }
        self.buffers.set_limit(sums.buffers);
        if std::mem::replace(&mut *lock(&self.connection_limits), each) != each {
            self.table.all().iter().for_each(|entry| entry.lock().connection.set_limits(each));
        }
    }

    /// Disconnects the clients with the most watches until the sum is within its limit. The caller
    /// must hold no lock.
    pub(crate) fn enforce_watch_limit(&self) {
        loop {
            let largest = lock(&self.watches).connection_to_evict(self.watch_limit());
            let Some(largest) = largest else { return };
            self.abort_connection(largest, ConnectionLimitKind::TotalWatches);
            lock(&self.watches).defer_removal(largest);
        }
    }

    /// Removes the watches of a closed connection. If there are many, a task removes them in
    /// slices, and pauses in between so that writes get the lock.
    pub(crate) fn remove_connection_watches(self: &Arc<Self>, id: ConnectionId) {
        let mut table = lock(&self.watches);
        table.defer_removal(id);
        if !table.sweep() {
            return;
        }
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        if self.is_sweeping.swap(true, Ordering::Relaxed) {
            return;
        }
        drop(table);
        let connections = Arc::clone(self);
        runtime.spawn(async move {
            while connections.sweep_watches() {
                tokio::time::sleep(SWEEP_PAUSE).await;
            }
        });
    }

    fn sweep_watches(&self) -> bool {
        let mut table = lock(&self.watches);
        let has_more = table.sweep();
        self.is_sweeping.store(has_more, Ordering::Relaxed);
        has_more
    }

    /// Wakes the connections that have new output, and counts their activity.
    fn wake_connections(&self, mut touched: Vec<Arc<ConnectionEntry>>) {
        let mut workers: Vec<Arc<WorkerSharedState>> = Vec::new();
        {
            let mut counters = lock(&self.counters);
            for entry in &touched {
                let (tally, worker_to_wake) = entry.finish_update();
                counters.add_connection_tally(&tally);
                workers.extend(worker_to_wake.map(Arc::clone));
            }
        }
        // Signal the workers only at the end, so that a single signal is enough for a worker to
        // wake all of its connections.
        workers.iter().for_each(|worker| worker.waker_queue.signal());
        touched.clear();
        *lock(&self.touched) = touched;
    }
}

/// The shared state as the member sees it.
#[derive(Clone)]
pub(crate) struct MemberSharedState {
    pub(crate) shared: Arc<TreeAndConnections>,
    pub(crate) published: Arc<PublishedMemberState>,
}

impl node::SharedTreeAccess for MemberSharedState {
    fn read<R>(&self, act: impl FnOnce(&Tree) -> R) -> R {
        act(&self.shared.tree())
    }

    fn with_clients<R>(&self, act: impl FnOnce(&Tree, &mut dyn ClientConnections) -> R) -> R {
        let MemberSharedState { shared: connections, published } = self;
        let mut touched = std::mem::take(&mut *lock(&connections.touched));
        let result = {
            let tree = connections.tree();
            let table = connections.table.lock_entries();
            let mut clients = LockedConnections {
                shared: connections,
                entries: table,
                touched: &mut touched,
                published,
            };
            act(&tree, &mut clients)
        };
        connections.wake_connections(touched);
        result
    }

    fn write<R>(
        &self,
        act: impl FnOnce(&mut Tree, &mut WatchTable, &mut dyn ClientConnections) -> R,
    ) -> R {
        let MemberSharedState { shared: connections, published } = self;
        let mut touched = std::mem::take(&mut *lock(&connections.touched));
        let result = {
            let _stop = AbortOnPanic::new("a change could not be applied");
            let mut tree = unwrap_or_abort(connections.tree.write());
            let table = connections.table.lock_entries();
            let mut watch_table = lock(&connections.watches);
            let mut clients = LockedConnections {
                shared: connections,
                entries: table,
                touched: &mut touched,
                published,
            };
            let result = act(&mut tree, &mut watch_table, &mut clients);
            // Reads that waited for a write may have set watches.
            watch_table.enforce_memory_limit(connections.watch_limit(), &mut clients);
            result
        };
        connections.wake_connections(touched);
        result
    }
}

struct LockedConnections<'a> {
    shared: &'a TreeAndConnections,
    entries: ConnectionTableGuard<'a>,
    touched: &'a mut Vec<Arc<ConnectionEntry>>,
    published: &'a PublishedMemberState,
}

impl ClientConnections for LockedConnections<'_> {
    fn with(&mut self, connection: ConnectionId, act: &mut dyn FnMut(&mut Connection)) {
        let Some(entry) = self.entries.get(connection) else { return };
        let mut state = entry.lock();
        state.connection.set_low_on_space(self.shared.buffers.is_low_on_space());
        act(&mut state.connection);
        if !std::mem::replace(&mut state.touched, true) {
            self.touched.push(Arc::clone(entry));
        }
        // One write can notify thousands of clients, so the sum cannot wait for their tasks.
        if state.connection.output_bytes() >= GRANULARITY_BYTES {
            let losers =
                self.shared
                    .buffers
                    .update_usage(&mut state, OutputAddedBy::Member, || self.shared.clock.now());
            drop(state);
            for loser in losers {
                self.with(loser, &mut |connection| {
                    connection.abort(ConnectionLimitKind::TotalBuffers)
                });
            }
        }
    }

    fn last_heard(&mut self, connection: ConnectionId) -> Option<Time> {
        let entry = self.entries.get(connection)?;
        Some(entry.lock().connection.last_heard())
    }

    fn look_at_all(&mut self, look: &mut dyn FnMut(&Connection)) {
        self.entries.for_each(|entry| look(&entry.lock().connection));
    }

    fn close_all(&mut self) {
        self.published.publish_not_serving();
        self.with_all(&mut |connection| connection.close());
    }
}

/// The pause between two slices of removing watches.
const SWEEP_PAUSE: Duration = Duration::from_micros(500);
