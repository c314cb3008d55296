//! Ends expired sessions in slices, so that the failure of many clients at once does not stall the
//! member. The next slice is proposed when the previous one is applied.

use super::KeeperState;
use crate::ClientConnections;
use crate::admission::ephemeral_memory;
use base::{SessionId, Time};
use trace::Event;
use tree::{NODE_MEMORY, Tree};

/// Sessions that have expired, and must now be closed.
pub(super) struct ExpiredSessionBatch {
    pub(super) sessions: Vec<SessionId>,
    /// Whether further sessions may have expired, which must wait until these are closed.
    pub(super) is_full: bool,
}

impl KeeperState {
    /// Takes the next global sessions that have expired by `now`, and reports them.
    pub(super) fn take_expired_batch(
        &mut self,
        tree: &Tree,
        now: Time,
        clients: &mut dyn ClientConnections,
    ) -> ExpiredSessionBatch {
        let mut bytes = 0;
        let expired = self.sessions.expired_while(
            now,
            |connection| clients.last_heard(connection),
            |session| {
                bytes += NODE_MEMORY + ephemeral_memory(tree.ephemeral_usage(session));
                bytes < SLICE_BYTES
            },
        );
        let mut sessions = Vec::with_capacity(expired.len());
        for (session, timeout) in expired {
            let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            self.events.push(Event::SessionExpired { session, timeout_ms });
            sessions.push(session);
        }
        ExpiredSessionBatch { sessions, is_full: bytes >= SLICE_BYTES }
    }
}

/// The size of the sessions and ephemeral znodes in a slice. About 2,000 znodes fit, and deleting
/// those takes a few milliseconds.
const SLICE_BYTES: usize = 320 << 10;
