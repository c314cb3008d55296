//! The watch table: which connections are notified of changes at which paths.
//!
//! A watch is one bit per (path, connection, mode). It is stored in one of two managers: the data
//! manager (getData, exists, addWatch) or the child manager (getChildren, persistent addWatch).
//! Watches belong to a connection and are removed with it. Invariant: a path is in a connection's
//! index if and only if the connection is in the path's entry. The exception is a closed
//! connection whose watches are being removed in slices.

mod removal;
mod usage;

pub use usage::{WatchUsage, watch_memory};

use base::ConnectionId;
use metrics::{Distribution, Metrics};
use rustc_hash::FxHashMap;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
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
}

/// The connections that watch one path. Nearly always there is only one.
#[derive(Debug)]
enum PathWatchers {
    One(ConnectionId, WatchModes),
    /// Boxed, because the size of an entry decides how much the table of paths takes when it
    /// doubles.
    #[allow(clippy::box_collection)]
    Many(Box<BTreeMap<ConnectionId, WatchModes>>),
}

/// The paths that one connection watches in one manager.
#[derive(Debug, Default)]
struct WatchedPaths {
    paths: BTreeSet<Arc<str>>,
    /// The total length of `paths`.
    path_bytes: usize,
}

impl WatchedPaths {
    fn insert(&mut self, path: &Arc<str>) {
        self.path_bytes += path.len();
        self.paths.insert(Arc::clone(path));
    }
}

/// One of the two sets of watches: data watches or child watches.
#[derive(Debug, Default)]
struct WatchSet {
    /// The watchers of each path.
    paths: FxHashMap<Arc<str>, PathWatchers>,
    /// The paths that each connection watches.
    connections: FxHashMap<ConnectionId, WatchedPaths>,
    /// The total length of the keys of `paths`.
    path_bytes: usize,
    /// The number of (path, connection) pairs.
    watches: usize,
    /// The number of recursive watches for each length of their paths. An event looks up only the
    /// ancestors of these lengths, because hashing all ancestors of a deep path takes quadratic
    /// time.
    recursive: BTreeMap<usize, usize>,
    /// Closed connections, with the paths from which they are not removed yet.
    closed: Vec<(ConnectionId, BTreeSet<Arc<str>>)>,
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
        self.data.paths.is_empty() && self.child.paths.is_empty()
    }

    /// The number of watches in both managers, counting each (path, connection) pair once per
    /// manager.
    #[must_use]
    pub fn count(&self) -> usize {
        self.data.watches + self.child.watches
    }

    /// The watches of a connection: each one's path and the name of its kind. Only the first
    /// `paths_max` paths of each manager are visited.
    pub fn of_connection(
        &self,
        connection: ConnectionId,
        paths_max: usize,
    ) -> impl Iterator<Item = (&str, &'static str)> {
        let kinds = [
            (&self.child, STANDARD, "children"),
            (&self.data, PERSISTENT, "persistent"),
            (&self.data, RECURSIVE, "recursive"),
            (&self.data, STANDARD, "data"),
        ];
        kinds.into_iter().flat_map(move |(watch_set, mode, name)| {
            let paths = watch_set.connections.get(&connection).into_iter().flat_map(|of| &of.paths);
            let paths = paths
                .take(paths_max)
                .filter(move |path| watch_set.modes(connection, path).has(mode));
            paths.map(move |path| (&**path, name))
        })
    }

    /// For `wchs`: connections, paths and watches of the data manager.
    #[must_use]
    pub fn data_summary(&self) -> (usize, usize, usize) {
        (self.data.connections.len(), self.data.paths.len(), self.data.watches)
    }

    /// For `wchc` and `wchp`: the connections that have data watches.
    #[must_use]
    pub fn data_watch_connections(&self) -> BTreeSet<ConnectionId> {
        self.data.connections.keys().copied().collect()
    }

    /// The paths of a connection's data watches in order, beginning after the path `after`.
    pub fn data_watch_paths(
        &self,
        connection: ConnectionId,
        after: Option<&str>,
    ) -> impl Iterator<Item = &Arc<str>> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let watched = self.data.connections.get(&connection);
        watched.map(|watched| watched.paths.range::<str, _>(range)).into_iter().flatten()
    }
}

impl WatchSet {
    fn add(&mut self, connection: ConnectionId, path: &str, mode: WatchModes) {
        let before = match self.paths.get_mut(path) {
            Some(watchers) => watchers.add(connection, mode),
            None => {
                if mode.has(RECURSIVE) {
                    self.add_recursive(path);
                }
                let path: Arc<str> = Arc::from(path);
                self.connections.entry(connection).or_default().insert(&path);
                self.path_bytes += path.len();
                self.paths.insert(path, PathWatchers::One(connection, mode));
                self.watches += 1;
                return;
            }
        };
        if mode.has(RECURSIVE) && !before.has(RECURSIVE) {
            self.add_recursive(path);
        }
        if before == WatchModes::default() {
            self.watches += 1;
            let (path, _) = self.paths.get_key_value(path).expect("found above");
            self.connections.entry(connection).or_default().insert(path);
        }
    }

    fn modes(&self, connection: ConnectionId, path: &str) -> WatchModes {
        self.paths.get(path).map_or(WatchModes::default(), |w| w.modes(connection))
    }

    fn remove(&mut self, connection: ConnectionId, path: &str, modes: WatchModes) -> bool {
        let Some(watchers) = self.paths.get_mut(path) else { return false };
        let before = watchers.modes(connection);
        if !before.has(modes) {
            return false;
        }
        let left = before.without(modes);
        watchers.set_modes(connection, left);
        if left == WatchModes::default() {
            self.watches -= 1;
            if watchers.is_empty() {
                self.remove_path(path);
            }
            self.unlink_path(connection, path);
        }
        if before.has(RECURSIVE) && !left.has(RECURSIVE) {
            self.remove_recursive(path);
        }
        true
    }

    fn add_recursive(&mut self, path: &str) {
        *self.recursive.entry(path.len()).or_default() += 1;
    }

    fn remove_recursive(&mut self, path: &str) {
        let count = self.recursive.get_mut(&path.len()).expect("each recursive watch is counted");
        *count -= 1;
        if *count == 0 {
            self.recursive.remove(&path.len());
        }
    }

    fn remove_path(&mut self, path: &str) {
        self.paths.remove(path);
        self.path_bytes -= path.len();
    }

    fn unlink_path(&mut self, connection: ConnectionId, path: &str) {
        let Entry::Occupied(mut entry) = self.connections.entry(connection) else { return };
        let set = entry.get_mut();
        if set.paths.len() == 1 {
            entry.remove();
        } else {
            set.paths.remove(path);
            set.path_bytes -= path.len();
        }
    }

    fn trigger(&mut self, path: &str, hit: &mut Vec<ConnectionId>) {
        if self.paths.is_empty() {
            return;
        }
        self.trigger_exact_path(path, hit);
        if !self.recursive.is_empty() {
            let mut ancestor = path;
            while let Some(parent) = parent_of(ancestor) {
                if self.recursive.contains_key(&parent.len())
                    && let Some(watchers) = self.paths.get(parent)
                {
                    watchers.for_each(|c, modes| {
                        if modes.has(RECURSIVE) {
                            hit.push(c)
                        }
                    });
                }
                ancestor = parent;
            }
        }
    }

    fn trigger_exact_path(&mut self, path: &str, hit: &mut Vec<ConnectionId>) {
        let Some(watchers) = self.paths.get_mut(path) else { return };
        let gone = watchers.fire(hit);
        if watchers.is_empty() {
            self.remove_path(path);
        }
        self.watches -= gone.len();
        for connection in gone {
            self.unlink_path(connection, path);
        }
    }
}

impl PathWatchers {
    /// Adds modes, and returns the previous modes.
    fn add(&mut self, connection: ConnectionId, mode: WatchModes) -> WatchModes {
        let before = self.modes(connection);
        self.set_modes(connection, before.with(mode));
        before
    }

    fn modes(&self, connection: ConnectionId) -> WatchModes {
        match self {
            PathWatchers::One(c, modes) if *c == connection => *modes,
            PathWatchers::One(..) => WatchModes::default(),
            PathWatchers::Many(map) => map.get(&connection).copied().unwrap_or_default(),
        }
    }

    /// Adds all connections to `hit` and removes their one-shot modes. Returns the connections that
    /// have no modes left.
    fn fire(&mut self, hit: &mut Vec<ConnectionId>) -> Vec<ConnectionId> {
        let mut gone = Vec::new();
        let mut stays = |connection: ConnectionId, modes: &mut WatchModes| {
            hit.push(connection);
            *modes = modes.without(STANDARD);
            let is_gone = *modes == WatchModes::default();
            if is_gone {
                gone.push(connection);
            }
            !is_gone
        };
        match self {
            PathWatchers::One(connection, modes) => _ = stays(*connection, modes),
            PathWatchers::Many(map) => map.retain(|connection, modes| stays(*connection, modes)),
        }
        gone
    }

    fn set_modes(&mut self, connection: ConnectionId, modes: WatchModes) {
        match self {
            PathWatchers::One(c, m) if *c == connection => *m = modes,
            PathWatchers::One(c, m) => {
                *self = PathWatchers::Many(Box::new([(*c, *m), (connection, modes)].into()));
            }
            PathWatchers::Many(map) if modes == WatchModes::default() => {
                map.remove(&connection);
            }
            PathWatchers::Many(map) => {
                map.insert(connection, modes);
            }
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            PathWatchers::One(_, modes) => *modes == WatchModes::default(),
            PathWatchers::Many(map) => map.is_empty(),
        }
    }

    fn for_each(&self, mut f: impl FnMut(ConnectionId, WatchModes)) {
        match self {
            PathWatchers::One(c, modes) => f(*c, *modes),
            PathWatchers::Many(map) => map.iter().for_each(|(c, modes)| f(*c, *modes)),
        }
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

/// The path one level up; `None` for the root.
fn parent_of(path: &str) -> Option<&str> {
    if path == "/" {
        return None;
    }
    match path.rfind('/') {
        Some(0) => Some("/"),
        Some(at) => Some(&path[..at]),
        None => None,
    }
}

#[cfg(test)]
mod tests;
