//! State shared by the member and the connections: the tree, the watches and the connection table.
//!
//! To avoid deadlock, every thread takes these locks in the same order: the tree, the table, the
//! watches, the hub's counters, one connection, its worker's counters, the inbox. There is one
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

use crate::counters::Counters;
use crate::published::Published;
use crate::service::Worker;
use crate::sync::{StopOnPanic, lock, must};
use crate::table::{Entries, Entry, Table};
use base::{ConnectionId, Time};
use crossbeam_utils::sync::{ShardedLock, ShardedLockReadGuard};
use keeper::{Clients, Connection, Watches};
use std::sync::{Arc, Mutex};
use tree::Tree;

/// The shared state.
pub(crate) struct Hub {
    tree: ShardedLock<Tree>,
    pub(crate) watches: Mutex<Watches>,
    pub(crate) table: Table,
    /// Counters that are updated after the member has replied.
    pub(crate) counters: Mutex<Counters>,
    /// Empty, and kept only to reuse its allocation. Only the member's driver uses it.
    touched: Mutex<Vec<Arc<Entry>>>,
}

impl Hub {
    pub(crate) fn new(tree: Tree) -> Hub {
        Hub {
            tree: ShardedLock::new(tree),
            watches: Mutex::default(),
            table: Table::default(),
            counters: Mutex::default(),
            touched: Mutex::default(),
        }
    }

    /// Locks the tree for reading.
    pub(crate) fn tree(&self) -> ShardedLockReadGuard<'_, Tree> {
        must(self.tree.read())
    }

    /// Marks all connected clients as active at `now`.
    pub(crate) fn hear_all(&self, now: Time) {
        self.table.entries().each(|entry| entry.lock().connection.hear(now));
    }

    /// Wakes the connections that have new output, and counts their activity.
    fn wake(&self, mut touched: Vec<Arc<Entry>>) {
        let mut told: Vec<Arc<Worker>> = Vec::new();
        {
            let mut counters = lock(&self.counters);
            for entry in &touched {
                let (tally, to_tell) = entry.settle();
                counters.connection_did(&tally);
                told.extend(to_tell.map(Arc::clone));
            }
        }
        // Signal the workers only at the end, so that a single signal is enough for a worker to
        // wake all of its connections.
        told.iter().for_each(|worker| worker.wakes.signal());
        touched.clear();
        *lock(&self.touched) = touched;
    }
}

/// The hub as the member sees it.
#[derive(Clone)]
pub(crate) struct SharedHub {
    pub(crate) hub: Arc<Hub>,
    pub(crate) published: Arc<Published>,
}

impl node::Shared for SharedHub {
    fn read<R>(&self, act: impl FnOnce(&Tree) -> R) -> R {
        act(&self.hub.tree())
    }

    fn with_clients<R>(&self, act: impl FnOnce(&Tree, &mut dyn Clients) -> R) -> R {
        let SharedHub { hub, published } = self;
        let mut touched = std::mem::take(&mut *lock(&hub.touched));
        let result = {
            let tree = hub.tree();
            let entries = hub.table.entries();
            let mut clients = TableClients { entries, touched: &mut touched, published };
            act(&tree, &mut clients)
        };
        hub.wake(touched);
        result
    }

    fn write<R>(&self, act: impl FnOnce(&mut Tree, &mut Watches, &mut dyn Clients) -> R) -> R {
        let SharedHub { hub, published } = self;
        let mut touched = std::mem::take(&mut *lock(&hub.touched));
        let result = {
            let _stop = StopOnPanic::new("a change could not be applied");
            let mut tree = must(hub.tree.write());
            let entries = hub.table.entries();
            let mut watches = lock(&hub.watches);
            let mut clients = TableClients { entries, touched: &mut touched, published };
            act(&mut tree, &mut watches, &mut clients)
        };
        hub.wake(touched);
        result
    }
}

struct TableClients<'a> {
    entries: Entries<'a>,
    touched: &'a mut Vec<Arc<Entry>>,
    published: &'a Published,
}

impl Clients for TableClients<'_> {
    fn with(&mut self, connection: ConnectionId, act: &mut dyn FnMut(&mut Connection)) {
        let Some(entry) = self.entries.get(connection) else { return };
        let mut state = entry.lock();
        act(&mut state.connection);
        if !std::mem::replace(&mut state.touched, true) {
            self.touched.push(Arc::clone(entry));
        }
    }

    fn last_heard(&mut self, connection: ConnectionId) -> Option<Time> {
        let entry = self.entries.get(connection)?;
        Some(entry.lock().connection.last_heard())
    }

    fn look_at_all(&mut self, look: &mut dyn FnMut(&Connection)) {
        self.entries.each(|entry| look(&entry.lock().connection));
    }

    fn close_all(&mut self) {
        self.published.stop_serving();
        self.with_all(&mut |connection| connection.close());
    }
}
