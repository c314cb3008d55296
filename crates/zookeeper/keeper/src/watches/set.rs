//! One of the two sets of watches: data watches or child watches.
//!
//! Watched paths and watching connections have numbers, and refer to each other through
//! [bit sets](super::bits). Invariant: a path is in a watcher's set if and only if the watcher has a
//! mode in the path's set. A path without watchers is removed, and so is an open connection without
//! paths.

use super::bits::{PathNumbers, PathWatchers};
use super::slab::Slab;
use super::{ALL, RECURSIVE, WatchModes};
use base::ConnectionId;
use hashbrown::HashTable;
use rustc_hash::{FxBuildHasher, FxHashMap};
use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct WatchSet {
    paths: Slab<WatchedPath>,
    /// The numbers in `paths`, hashed by their text.
    path_index: HashTable<u32>,
    watchers: Watchers,
    /// The total length of all paths.
    path_bytes: usize,
    /// The blocks in the bit sets of all paths.
    watcher_blocks: usize,
    /// The number of recursive watches for each length of their paths. An event looks up only the
    /// ancestors of these lengths, because hashing all ancestors of a deep path takes quadratic
    /// time.
    recursive: BTreeMap<usize, usize>,
}

/// What decides the memory of a set.
#[derive(Clone, Copy, Debug)]
pub(super) struct SetSize {
    pub(super) paths: usize,
    pub(super) path_bytes: usize,
    /// The number of (path, connection) pairs.
    pub(super) watches: usize,
    /// The open connections that have a watch.
    pub(super) connections: usize,
    pub(super) watcher_blocks: usize,
    pub(super) path_blocks: usize,
}

#[derive(Debug)]
struct WatchedPath {
    text: Arc<str>,
    watchers: PathWatchers,
}

/// The connections' side of the watches.
#[derive(Debug, Default)]
struct Watchers {
    all: Slab<Watcher>,
    /// The number in `all` of each open connection.
    open: FxHashMap<ConnectionId, u32>,
    /// The numbers of closed connections, whose watches are not all removed yet.
    closed: Vec<u32>,
    watches: usize,
    /// The blocks in the bit sets of all watchers.
    path_blocks: usize,
}

/// The paths that one connection watches.
#[derive(Debug)]
pub(super) struct Watcher {
    connection: ConnectionId,
    is_closed: bool,
    paths: PathNumbers,
    pub(super) path_count: usize,
    /// The total length of the paths.
    pub(super) path_bytes: usize,
}

impl WatchSet {
    pub(super) fn add(&mut self, connection: ConnectionId, path: &str, mode: WatchModes) {
        let watcher = self.watchers.number_of(connection);
        let number = match self.find_path(path) {
            Some(number) => number,
            None => self.insert_path(path, watcher),
        };
        let before = self.paths[number].watchers.modes(watcher);
        self.change_modes(watcher, number, before, before.with(mode));
    }

    /// Returns whether the connection had any of these modes.
    pub(super) fn remove(&mut self, connection: ConnectionId, path: &str, of: WatchModes) -> bool {
        let Some(&watcher) = self.watchers.open.get(&connection) else { return false };
        let Some(number) = self.find_path(path) else { return false };
        let before = self.paths[number].watchers.modes(watcher);
        self.change_modes(watcher, number, before, before.without(of));
        before.has(of)
    }

    pub(super) fn modes(&self, connection: ConnectionId, path: &str) -> WatchModes {
        match (self.watchers.open.get(&connection), self.find_path(path)) {
            (Some(watcher), Some(number)) => self.paths[number].watchers.modes(*watcher),
            _ => WatchModes::default(),
        }
    }

    /// Adds the connections that get an event for this path to `hit`, and removes the one-shot
    /// watches.
    pub(super) fn trigger(&mut self, path: &str, hit: &mut Vec<ConnectionId>) {
        if self.is_empty() {
            return;
        }
        if let Some(number) = self.find_path(path) {
            self.fire(number, hit);
        }
        if self.recursive.is_empty() {
            return;
        }
        let mut ancestor = path;
        while let Some(parent) = parent_of(ancestor) {
            if self.recursive.contains_key(&parent.len())
                && let Some(number) = self.find_path(parent)
            {
                let notify = |watcher| hit.push(self.watchers.all[watcher].connection);
                self.paths[number].watchers.for_each_recursive(notify);
            }
            ancestor = parent;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.path_index.is_empty()
    }

    pub(super) fn size(&self) -> SetSize {
        SetSize {
            paths: self.path_index.len(),
            path_bytes: self.path_bytes,
            watches: self.watchers.watches,
            connections: self.watchers.open.len(),
            watcher_blocks: self.watcher_blocks,
            path_blocks: self.watchers.path_blocks,
        }
    }

    /// The open connections that have a watch, in no particular order.
    pub(super) fn connections(&self) -> impl Iterator<Item = ConnectionId> {
        self.watchers.open.keys().copied()
    }

    pub(super) fn watcher(&self, connection: ConnectionId) -> Option<&Watcher> {
        Some(&self.watchers.all[*self.watchers.open.get(&connection)?])
    }

    /// A connection's paths with their numbers, in the order of those, beginning at `first`.
    pub(super) fn paths_of(
        &self,
        connection: ConnectionId,
        first: u32,
    ) -> impl Iterator<Item = (u32, &Arc<str>)> {
        let numbers = self.watcher(connection).map(|watcher| watcher.paths.starting_at(first));
        numbers.into_iter().flatten().map(|number| (number, &self.paths[number].text))
    }

    /// Leaves a connection's watches to [`WatchSet::sweep`].
    pub(super) fn close(&mut self, connection: ConnectionId) {
        if let Some(watcher) = self.watchers.open.remove(&connection) {
            self.watchers.all[watcher].is_closed = true;
            self.watchers.closed.push(watcher);
        }
    }

    /// Removes one slice of the closed connections' watches. Returns whether any may be left.
    pub(super) fn sweep(&mut self) -> bool {
        if self.watchers.closed.is_empty() {
            return false;
        }
        let mut work = 0;
        while let Some(&watcher) = self.watchers.closed.last() {
            if work >= SLICE_WORK {
                return true;
            }
            let Some(number) = self.watchers.all[watcher].paths.starting_at(0).next() else {
                self.watchers.closed.pop();
                self.watchers.all.remove(watcher);
                continue;
            };
            work += WATCH_WORK + self.paths[number].text.len();
            let before = self.paths[number].watchers.modes(watcher);
            self.change_modes(watcher, number, before, before.without(ALL));
        }
        let paths = self.path_index.len();
        if self.path_index.capacity() > CAPACITY_KEPT.max(paths * SHRINK_RATIO) {
            self.path_index.shrink_to(paths * 2, |number| hash(&self.paths[*number].text));
        }
        false
    }

    fn change_modes(&mut self, watcher: u32, number: u32, before: WatchModes, after: WatchModes) {
        if before == after {
            return;
        }
        let path = &mut self.paths[number];
        let length = path.text.len();
        self.watcher_blocks -= path.watchers.block_count();
        path.watchers.set_modes(watcher, after);
        self.watcher_blocks += path.watchers.block_count();
        if before.is_empty() {
            self.watchers.link(watcher, number, length);
        } else if after.is_empty() {
            self.watchers.unlink(watcher, number, length);
            self.remove_path_if_unwatched(number);
        }
        if after.has(RECURSIVE) && !before.has(RECURSIVE) {
            *self.recursive.entry(length).or_default() += 1;
        } else if before.has(RECURSIVE) && !after.has(RECURSIVE) {
            let count = self.recursive.get_mut(&length).expect("each recursive watch is counted");
            *count -= 1;
            if *count == 0 {
                self.recursive.remove(&length);
            }
        }
    }

    fn fire(&mut self, number: u32, hit: &mut Vec<ConnectionId>) {
        let path = &mut self.paths[number];
        let length = path.text.len();
        self.watcher_blocks -= path.watchers.block_count();
        path.watchers.fire(|watcher, has_left| {
            hit.push(self.watchers.all[watcher].connection);
            if has_left {
                self.watchers.unlink(watcher, number, length);
            }
        });
        self.watcher_blocks += path.watchers.block_count();
        self.remove_path_if_unwatched(number);
    }

    fn find_path(&self, path: &str) -> Option<u32> {
        self.path_index.find(hash(path), |number| *self.paths[*number].text == *path).copied()
    }

    /// The caller must give `watcher` a mode on the new path.
    fn insert_path(&mut self, path: &str, watcher: u32) -> u32 {
        let watchers = PathWatchers::One(watcher, WatchModes::default());
        let number = self.paths.insert(WatchedPath { text: Arc::from(path), watchers });
        self.path_index.insert_unique(hash(path), number, |other| hash(&self.paths[*other].text));
        self.path_bytes += path.len();
        number
    }

    fn remove_path_if_unwatched(&mut self, number: u32) {
        if !self.paths[number].watchers.is_empty() {
            return;
        }
        let path = self.paths.remove(number).text;
        let entry = self.path_index.find_entry(hash(&path), |other| *other == number);
        entry.expect("each path is in the index").remove();
        self.path_bytes -= path.len();
    }
}

impl Watchers {
    /// The caller must link a new watcher to a path.
    fn number_of(&mut self, connection: ConnectionId) -> u32 {
        *self.open.entry(connection).or_insert_with(|| self.all.insert(Watcher::new(connection)))
    }

    fn link(&mut self, number: u32, path: u32, path_length: usize) {
        let watcher = &mut self.all[number];
        self.watches += 1;
        watcher.path_count += 1;
        watcher.path_bytes += path_length;
        self.path_blocks -= watcher.paths.block_count();
        watcher.paths.insert(path);
        self.path_blocks += watcher.paths.block_count();
    }

    fn unlink(&mut self, number: u32, path: u32, path_length: usize) {
        let watcher = &mut self.all[number];
        self.watches -= 1;
        watcher.path_count -= 1;
        watcher.path_bytes -= path_length;
        self.path_blocks -= watcher.paths.block_count();
        if watcher.path_count == 0 && !watcher.is_closed {
            self.open.remove(&watcher.connection);
            self.all.remove(number);
            return;
        }
        watcher.paths.remove(path);
        self.path_blocks += watcher.paths.block_count();
    }
}

impl Watcher {
    fn new(connection: ConnectionId) -> Watcher {
        let paths = PathNumbers::default();
        Watcher { connection, is_closed: false, paths, path_count: 0, path_bytes: 0 }
    }
}

fn hash(path: &str) -> u64 {
    FxBuildHasher.hash_one(path)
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

/// The work of one slice, in the unit of [`crate::TURN_WORK`]: about 1,000 watches.
const SLICE_WORK: usize = 1 << 18;
/// The work of removing one watch, apart from hashing its path.
const WATCH_WORK: usize = 256;
/// The index of paths shrinks when less than one part in this many of its capacity is in use.
const SHRINK_RATIO: usize = 16;
/// The index of paths does not shrink below this capacity.
const CAPACITY_KEPT: usize = 1 << 14;
