//! Removes the watches of closed connections, and chooses the connection to close when all watches
//! together use too much memory.
//!
//! A connection can have millions of watches, and writes wait while the table is locked. They are
//! therefore removed in slices. Until then they still trigger, but their events reach no client.

use super::WatchTable;
use crate::{ClientConnections, ConnectionLimitKind};
use base::ConnectionId;

impl WatchTable {
    /// Removes all watches of a closed connection at once.
    pub fn remove_connection(&mut self, connection: ConnectionId) {
        self.defer_removal(connection);
        while self.sweep() {}
    }

    /// Leaves the watches of a closed connection to [`WatchTable::sweep`].
    pub fn defer_removal(&mut self, connection: ConnectionId) {
        self.data.close(connection);
        self.child.close(connection);
    }

    /// Removes one slice of the released watches. Returns whether any may be left.
    pub fn sweep(&mut self) -> bool {
        self.data.sweep() || self.child.sweep()
    }

    /// The connection that must be closed and released because the table exceeds `bytes_max`: the
    /// one whose watches use the most memory. Released watches are removed first.
    ///
    /// The caller must close the connection before it releases the watches. Otherwise the client
    /// could miss an event and still receive later replies.
    pub fn connection_to_evict(&mut self, bytes_max: usize) -> Option<ConnectionId> {
        let mut has_released = true;
        while self.total_usage().bytes > bytes_max {
            if !has_released {
                let all = self.data.connections().chain(self.child.connections());
                return all.max_by_key(|id| (self.usage(*id).bytes, *id));
            }
            has_released = self.sweep();
        }
        None
    }

    /// Disconnects the clients with the most watches until the table uses at most `bytes_max`.
    pub fn enforce_memory_limit(&mut self, bytes_max: usize, clients: &mut dyn ClientConnections) {
        while let Some(largest) = self.connection_to_evict(bytes_max) {
            clients.with(largest, &mut |connection| {
                connection.abort(ConnectionLimitKind::TotalWatches)
            });
            self.defer_removal(largest);
        }
    }
}
