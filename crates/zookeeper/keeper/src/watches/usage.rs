//! The memory that watches use, for each connection and in sum.
//!
//! A path is stored once, however many connections watch it. The sum therefore counts it once, but
//! each connection is charged for it in full, so that its usage does not depend on other clients.

use super::WatchTable;
use super::bits::BLOCK_SIZE;
use super::set::SetSize;
use base::ConnectionId;
use std::ops::RangeInclusive;
use wire::WatcherType;

/// A number of watches and their memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchUsage {
    /// The number of watches, counted as in [`WatchTable::count`].
    pub count: usize,
    /// The estimated memory of their paths and table entries, in bytes.
    pub bytes: usize,
}

impl WatchTable {
    /// The path of each watch that [`WatchTable::usage`] counts for a connection.
    pub fn paths_of(&self, connection: ConnectionId) -> impl Iterator<Item = &str> {
        let paths = self.data.paths_of(connection, 0).chain(self.child.paths_of(connection, 0));
        paths.map(|(_, path)| &**path)
    }

    /// The watches of one connection. Takes constant time.
    #[must_use]
    pub fn usage(&self, connection: ConnectionId) -> WatchUsage {
        let mut usage = WatchUsage::default();
        for watch_set in [&self.data, &self.child] {
            let Some(watcher) = watch_set.watcher(connection) else { continue };
            usage.count += watcher.path_count;
            usage.bytes += watcher.path_bytes + watcher.path_count * CHARGE_BYTES;
        }
        usage
    }

    /// Whether a connection that may use `bytes_max` can set this watch. Setting a watch again
    /// needs no memory, and is always possible.
    #[inline]
    pub(crate) fn has_room(
        &self,
        connection: ConnectionId,
        path: &str,
        of: WatcherType,
        bytes_max: usize,
    ) -> bool {
        let managers = if of == WatcherType::Persistent { 2 } else { 1 };
        let needed = managers * (path.len() + CHARGE_BYTES);
        // No connection is charged for more than all paths, which is cheaper to compute.
        charge_for_all_paths(self.data.size()) + charge_for_all_paths(self.child.size()) + needed
            <= bytes_max
            || self.usage(connection).bytes + needed <= bytes_max
            || self.contains(connection, path, of)
    }

    /// About how much memory a list of all data watches takes, with its text.
    #[must_use]
    pub fn data_listing_bytes(&self) -> usize {
        let mut bytes = 0;
        for watcher in self.data.connections().filter_map(|id| self.data.watcher(id)) {
            // Each path is copied into the list, and into a text whose buffer doubles.
            bytes += 3 * watcher.path_bytes + watcher.path_count * LISTED_WATCH_BYTES;
        }
        bytes
    }

    /// The watches of all connections. Takes constant time.
    #[must_use]
    pub fn total_usage(&self) -> WatchUsage {
        WatchUsage {
            count: self.count(),
            bytes: memory_of(self.data.size()) + memory_of(self.child.size()),
        }
    }
}

/// What connections are charged for `watches` watches on `paths` distinct paths, whose total length
/// is `path_bytes`. It is exact for the watches of one connection.
#[must_use]
pub const fn watch_memory(paths: usize, path_bytes: usize, watches: usize) -> usize {
    path_bytes + paths * CHARGE_BYTES + watches.saturating_sub(paths) * SPARSE_WATCH_BYTES
}

/// The bounds of [`WatchTable::total_usage`] if `connections` connections have such watches. The
/// exact value depends on which connections share which paths.
#[must_use]
pub fn total_watch_memory(
    paths: usize,
    path_bytes: usize,
    watches: usize,
    connections: usize,
) -> RangeInclusive<usize> {
    let blocks_for = |count: usize| count.div_ceil(BLOCK_SIZE as usize);
    let shared = watches.saturating_sub(paths);
    let densest = SetSize {
        paths,
        path_bytes,
        watches,
        connections: 0,
        watcher_blocks: blocks_for(shared),
        path_blocks: blocks_for(watches),
    };
    let sparsest = SetSize {
        connections: connections.min(watches),
        // A shared path also has a block for its first watcher.
        watcher_blocks: paths.saturating_mul(blocks_for(connections)).min(watches.min(2 * shared)),
        path_blocks: connections.saturating_mul(blocks_for(paths)).min(watches),
        ..densest
    };
    memory_of(densest)..=memory_of(sparsest).max(memory_of(densest))
}

fn charge_for_all_paths(size: SetSize) -> usize {
    size.path_bytes + size.paths * CHARGE_BYTES
}

fn memory_of(size: SetSize) -> usize {
    size.path_bytes
        + size.paths * PATH_BYTES
        + size.connections * CONNECTION_BYTES
        + size.watcher_blocks * WATCHER_BLOCK_BYTES
        + size.path_blocks * PATH_BLOCK_BYTES
}

/// What a connection is charged for a watch, besides the text of the path. It is more than a watch
/// takes at worst.
const CHARGE_BYTES: usize = 176;
/// The memory of a watched path besides its text: the allocation's header and padding, its entry,
/// and its place in an index that has just doubled.
const PATH_BYTES: usize = 96;
/// A watcher's entry, its place in an index, and the first node of its bit set.
const CONNECTION_BYTES: usize = 256;
/// A block of a path's bit set, with the header that it needs if it is the only one.
const WATCHER_BLOCK_BYTES: usize = 40;
/// A block of a watcher's bit set, in a B-tree whose nodes are half full.
const PATH_BLOCK_BYTES: usize = 28;
const SPARSE_WATCH_BYTES: usize = WATCHER_BLOCK_BYTES + PATH_BLOCK_BYTES;
/// The references to a watch's path while it is listed, and the header of its copy.
const LISTED_WATCH_BYTES: usize = 80;
