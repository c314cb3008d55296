//! The memory that watches use, for each connection and in sum.
//!
//! A path is stored once, however many connections watch it. The sum therefore counts it once, but
//! each connection is charged for it in full, so that its usage does not depend on other clients.

use super::{WatchSet, WatchTable};
use base::ConnectionId;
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
        let held =
            [&self.data, &self.child].map(|watch_set| watch_set.connections.get(&connection));
        held.into_iter().flatten().flat_map(|held| &held.paths).map(|path| &**path)
    }

    /// The watches of one connection. Takes constant time.
    #[must_use]
    pub fn usage(&self, connection: ConnectionId) -> WatchUsage {
        let mut usage = WatchUsage::default();
        for watch_set in [&self.data, &self.child] {
            let Some(watched) = watch_set.connections.get(&connection) else { continue };
            usage.count += watched.paths.len();
            usage.bytes += watched.path_bytes + watched.paths.len() * (PATH_BYTES + WATCH_BYTES);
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
        let needed = managers * (path.len() + PATH_BYTES + WATCH_BYTES);
        // No connection uses more than the sum, which is cheaper to compute.
        self.total_usage().bytes + needed <= bytes_max
            || self.usage(connection).bytes + needed <= bytes_max
            || self.contains(connection, path, of)
    }

    /// The watches of all connections. Takes constant time.
    #[must_use]
    pub fn total_usage(&self) -> WatchUsage {
        WatchUsage {
            count: self.count(),
            bytes: self.data.memory_bytes() + self.child.memory_bytes(),
        }
    }
}

impl WatchSet {
    fn memory_bytes(&self) -> usize {
        watch_memory(self.paths.len(), self.path_bytes, self.watches)
    }
}

/// The memory of `watches` watches on `paths` distinct paths, whose total length is `path_bytes`.
#[must_use]
pub const fn watch_memory(paths: usize, path_bytes: usize, watches: usize) -> usize {
    path_bytes + paths * PATH_BYTES + watches * WATCH_BYTES
}

/// The memory of a watched path besides its text: the allocation's header, and an entry in a hash
/// table that is half full.
const PATH_BYTES: usize = 128;
/// The memory of a watch: one entry among the path's watchers and one among the connection's paths.
const WATCH_BYTES: usize = 48;
