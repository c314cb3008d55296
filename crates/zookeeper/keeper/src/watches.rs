//! The watch table: which connections are notified of changes at which paths.
//!
//! A watch is one bit per (path, connection, mode). It is stored in one of two managers: the data
//! manager (getData, exists, addWatch) or the child manager (getChildren, persistent addWatch).
//! Watches belong to a connection and are removed with it.

mod bits;
mod removal;
mod set;
mod slab;
mod usage;

pub use usage::{WatchUsage, total_watch_memory, watch_memory};

use base::ConnectionId;
use metrics::{Distribution, Metrics};
use set::WatchSet;
use std::collections::BTreeSet;
use std::sync::Arc;
use wire::{AddWatchMode, EventType, WatcherType};

/// A set of watch modes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct WatchModes(u8);

const STANDARD: WatchModes = WatchModes(1);
const PERSISTENT: WatchModes = WatchModes(2);
const RECURSIVE: WatchModes = WatchModes(4);
const ALL: WatchModes = WatchModes(7);

impl WatchModes {
    fn has(self, other: WatchModes) -> bool {
        self.0 & other.0 != 0
    }

    fn with(self, other: WatchModes) -> WatchModes {
        WatchModes(self.0 | other.0)
    }

    fn without(self, other: WatchModes) -> WatchModes {
        WatchModes(self.0 & !other.0)
    }

    fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// All watches of this server's connections.
#[derive(Debug, Default)]
pub struct WatchTable {
    data: WatchSet,
    child: WatchSet,
    /// A buffer that [`WatchTable::triggered`] reuses.
    hit: Vec<ConnectionId>,
    metrics: Metrics,
}

impl WatchTable {
    /// The metrics for triggered watches and applied transactions. The thread that holds the table
    /// updates them.
    pub fn metrics(&mut self) -> &mut Metrics {
        &mut self.metrics
    }

    /// Sets a one-shot watch on the data or the existence of a znode.
    pub fn watch_data(&mut self, connection: ConnectionId, path: &str) {
        self.data.add(connection, path, STANDARD);
    }

    /// Sets a one-shot watch on the list of children.
    pub fn watch_children(&mut self, connection: ConnectionId, path: &str) {
        self.child.add(connection, path, STANDARD);
    }

    /// Sets a persistent watch.
    pub fn add(&mut self, connection: ConnectionId, path: &str, mode: AddWatchMode) {
        match mode {
            AddWatchMode::Persistent => {
                self.data.add(connection, path, PERSISTENT);
                self.child.add(connection, path, PERSISTENT);
            }
            AddWatchMode::PersistentRecursive => self.data.add(connection, path, RECURSIVE),
        }
    }

    /// Whether the connection has a watch of this type on the path.
    #[must_use]
    pub fn contains(&self, connection: ConnectionId, path: &str, of: WatcherType) -> bool {
        match of {
            WatcherType::Children => self.child.modes(connection, path).has(STANDARD),
            WatcherType::Data => self.data.modes(connection, path).has(STANDARD),
            WatcherType::Any => {
                self.data.modes(connection, path).has(ALL)
                    || self.child.modes(connection, path).has(ALL)
            }
            WatcherType::Persistent => self.data.modes(connection, path).has(PERSISTENT),
            WatcherType::PersistentRecursive => self.data.modes(connection, path).has(RECURSIVE),
        }
    }

    /// Removes the connection's watches of this type on the path. Returns whether there were any.
    pub fn remove(&mut self, connection: ConnectionId, path: &str, of: WatcherType) -> bool {
        match of {
            WatcherType::Children => self.child.remove(connection, path, STANDARD),
            WatcherType::Data => self.data.remove(connection, path, STANDARD),
            WatcherType::Any => {
                let data = self.data.remove(connection, path, ALL);
                self.child.remove(connection, path, ALL) || data
            }
            WatcherType::Persistent => {
                let data = self.data.remove(connection, path, PERSISTENT);
                self.child.remove(connection, path, PERSISTENT) || data
            }
            WatcherType::PersistentRecursive => self.data.remove(connection, path, RECURSIVE),
        }
    }

    /// Returns the connections that get this event for `path`, without duplicates. One-shot watches
    /// are removed.
    pub fn triggered(&mut self, event: EventType, path: &str) -> &[ConnectionId] {
        self.hit.clear();
        if self.is_empty() {
            return &self.hit;
        }
        let WatchTable { data, child, hit, metrics } = self;
        let counts = &mut metrics.summaries;
        match event {
            EventType::NodeCreated => {
                data.trigger(path, hit);
                count_and_dedup(hit, 0, &mut counts.node_created_watch_count);
            }
            EventType::NodeDataChanged => {
                data.trigger(path, hit);
                count_and_dedup(hit, 0, &mut counts.node_changed_watch_count);
            }
            EventType::NodeChildrenChanged => {
                child.trigger(path, hit);
                count_and_dedup(hit, 0, &mut counts.node_children_watch_count);
            }
            EventType::NodeDeleted => {
                data.trigger(path, hit);
                let of_data = count_and_dedup(hit, 0, &mut counts.node_deleted_watch_count);
                child.trigger(path, hit);
                count_and_dedup(hit, of_data, &mut counts.node_deleted_watch_count);
            }
        }
        &self.hit
    }

    /// Whether there are no watches at all.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.data.is_empty() && self.child.is_empty()
    }

    /// The number of watches in both managers, counting each (path, connection) pair once per
    /// manager.
    #[must_use]
    pub fn count(&self) -> usize {
        self.data.size().watches + self.child.size().watches
    }

    /// The watches of a connection: each one's path and the name of its kind. Only `paths_max`
    /// paths of each manager are visited.
    pub fn of_connection(
        &self,
        connection: ConnectionId,
        paths_max: usize,
    ) -> impl Iterator<Item = (&str, &'static str)> {
        let mut watches = Vec::new();
        for (watch_set, mode, name) in [
            (&self.child, STANDARD, "children"),
            (&self.data, PERSISTENT, "persistent"),
            (&self.data, RECURSIVE, "recursive"),
            (&self.data, STANDARD, "data"),
        ] {
            let start = watches.len();
            for (_, path) in watch_set.paths_of(connection, 0).take(paths_max) {
                if watch_set.modes(connection, path).has(mode) {
                    watches.push((&**path, name));
                }
            }
            watches[start..].sort_unstable();
        }
        watches.into_iter()
    }

    /// For `wchs`: connections, paths and watches of the data manager.
    #[must_use]
    pub fn data_summary(&self) -> (usize, usize, usize) {
        let size = self.data.size();
        (size.connections, size.paths, size.watches)
    }

    /// For `wchc` and `wchp`: the connections that have data watches.
    #[must_use]
    pub fn data_watch_connections(&self) -> BTreeSet<ConnectionId> {
        self.data.connections().collect()
    }

    /// The paths of a connection's data watches in order, beginning after the path `after`. It
    /// sorts all of them, so a server uses [`WatchTable::data_watch_paths_from`].
    pub fn data_watch_paths(
        &self,
        connection: ConnectionId,
        after: Option<&str>,
    ) -> impl Iterator<Item = &Arc<str>> {
        let all = self.data.paths_of(connection, 0).map(|(_, path)| path);
        let mut paths = Vec::from_iter(all.filter(|path| Some(path.as_ref()) > after));
        paths.sort_unstable();
        paths.into_iter()
    }

    /// The paths of a connection's data watches, each with a position. They are in the order of
    /// those positions, and begin at `first`, so that a caller can read them in pages.
    pub fn data_watch_paths_from(
        &self,
        connection: ConnectionId,
        first: u32,
    ) -> impl Iterator<Item = (u32, &Arc<str>)> {
        self.data.paths_of(connection, first)
    }
}

/// Records in `count` how many connections one manager has added (`hit[from..]`), and removes
/// duplicates from `hit`. Duplicates arise when a connection also watches an ancestor, or has a
/// watch in both managers. Returns the new length of `hit`.
fn count_and_dedup(hit: &mut Vec<ConnectionId>, from: usize, count: &mut Distribution) -> usize {
    let of_second = hit.len() - from;
    if hit.len() > 1 && of_second > 0 {
        hit.sort_unstable();
        hit.dedup();
    }
    // Only the data manager, which runs first, has recursive watches. The child manager therefore
    // never adds a connection twice.
    let triggered = if from == 0 { hit.len() } else { of_second };
    if triggered > 0 {
        count.record(triggered as u64);
    }
    hit.len()
}

#[cfg(test)]
mod tests;
