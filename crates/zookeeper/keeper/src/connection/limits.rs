//! The limits of one connection, and the measures that a host needs to limit all connections in sum
//! and to share its time between them.
//!
//! Memory is counted in bytes. Time is counted as work, where one unit is about a nanosecond, or
//! two bytes of a reply. Neither depends on a clock, so the decisions are deterministic.

use super::{Connection, OUTBOX_MAX_BYTES, OUTBOX_PAUSE_BYTES};
use wire::AuthId;

/// What one connection may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The memory of its watches. A further watch is refused with `QuotaExceeded`.
    pub watch_bytes: usize,
    /// The size of a list of children or ephemeral znodes, and of a multiRead's results. A larger
    /// reply is replaced by `MarshallingError`.
    pub reply_bytes: usize,
    /// The replies and events that are not sent yet. Beyond it the connection is closed.
    pub output_bytes: usize,
    /// The size of its unanswered writes, each with the connection's identities. Beyond it the
    /// connection accepts no more requests until a write is answered.
    pub in_flight_bytes: usize,
    /// The number of its identities. A further one fails with `AuthFailed`.
    pub identities: usize,
    /// The encoded size of its identities, which every forwarded write contains.
    pub identity_bytes: usize,
}

impl Default for ConnectionLimits {
    fn default() -> ConnectionLimits {
        ConnectionLimits {
            watch_bytes: 1 << 30,
            reply_bytes: 48 << 20,
            output_bytes: OUTBOX_MAX_BYTES,
            in_flight_bytes: usize::MAX,
            identities: 1024,
            identity_bytes: 32 << 10,
        }
    }
}

/// A limit because of which a request was refused or a connection was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionLimitKind {
    /// [`ConnectionLimits::watch_bytes`].
    Watches,
    /// [`ConnectionLimits::reply_bytes`].
    Reply,
    /// [`ConnectionLimits::output_bytes`].
    Output,
    /// [`ConnectionLimits::identities`].
    Identities,
    /// [`ConnectionLimits::identity_bytes`].
    IdentityBytes,
    /// The host's limit on the watches of all connections.
    TotalWatches,
    /// The host's limit on the buffers of all connections.
    TotalBuffers,
}

impl Connection {
    /// Replaces the limits, which apply from the next request on.
    pub fn set_limits(&mut self, limits: ConnectionLimits) {
        self.limits = limits;
    }

    /// Replaces [`ConnectionLimits::in_flight_bytes`] alone.
    pub fn set_in_flight_limit(&mut self, bytes: usize) {
        self.limits.in_flight_bytes = bytes;
    }

    /// Closes the connection because of a limit, and discards its output.
    pub fn abort(&mut self, limit: ConnectionLimitKind) {
        if self.aborted.is_none() {
            self.close();
            self.outbox = Vec::new();
            self.aborted = Some(limit);
            self.record_exceeded_limit(limit);
        }
    }

    /// The limit because of which the connection was aborted. The host must then discard the output
    /// that it has taken but not sent.
    #[must_use]
    pub fn abort_reason(&self) -> Option<ConnectionLimitKind> {
        self.aborted
    }

    /// Whether [`Connection::take_exceeded_limits`] would return anything.
    #[must_use]
    pub fn has_exceeded_limits(&self) -> bool {
        !self.exceeded_limits.is_empty()
    }

    /// Takes the limit of each refusal since the last call, for the server's log.
    pub fn take_exceeded_limits(&mut self) -> Vec<ConnectionLimitKind> {
        std::mem::take(&mut self.exceeded_limits)
    }

    /// The size of the output that the host has not taken yet.
    #[must_use]
    pub fn output_bytes(&self) -> usize {
        self.outbox.len()
    }

    /// The memory of the output and of the waiting requests.
    #[must_use]
    #[inline]
    pub fn buffered_bytes(&self) -> usize {
        self.outbox.len() + self.spare_output_bytes() + self.request_queue.memory_bytes()
    }

    /// The part of [`Connection::buffered_bytes`] that is spare capacity for output.
    #[must_use]
    #[inline]
    pub fn spare_output_bytes(&self) -> usize {
        // The unused half of a large buffer was never written, so it is not resident.
        (self.outbox.capacity() - self.outbox.len()).min(OUTBOX_PAUSE_BYTES)
    }

    /// The size of the unanswered writes, as counted for [`ConnectionLimits::in_flight_bytes`].
    #[must_use]
    pub fn in_flight_bytes(&self) -> usize {
        self.request_queue.in_flight_bytes
    }

    /// The encoded size of the connection's identities.
    #[must_use]
    pub fn identity_bytes(&self) -> usize {
        self.identity_bytes
    }

    /// Whether the requests since the last [`Connection::take_work_spent`] have used up a turn. The
    /// host should then serve other connections before it passes more requests to this one.
    #[must_use]
    pub fn is_work_budget_spent(&self) -> bool {
        self.work >= TURN_WORK
    }

    /// Takes the work of the requests that were served since the last call.
    pub fn take_work_spent(&mut self) -> u64 {
        std::mem::take(&mut self.work)
    }

    #[cold]
    pub(super) fn record_exceeded_limit(&mut self, limit: ConnectionLimitKind) {
        if self.exceeded_limits.len() < EXCEEDED_MAX {
            self.exceeded_limits.push(limit);
        }
    }

    /// Makes `ids` the connection's identities, unless they exceed a limit.
    pub(super) fn replace_ids(&mut self, ids: Vec<AuthId>) -> Result<(), ConnectionLimitKind> {
        let bytes = encoded_ids_size(&ids);
        if ids.len() > self.limits.identities {
            return Err(ConnectionLimitKind::Identities);
        }
        if bytes > self.limits.identity_bytes {
            return Err(ConnectionLimitKind::IdentityBytes);
        }
        self.request_queue.count_replaced_ids(self.identity_bytes + self.ids.len() * ID_MEMORY);
        (self.ids, self.identity_bytes) = (ids.into(), bytes);
        Ok(())
    }
}

/// The size of identities in a forwarded request.
pub(crate) fn encoded_ids_size(ids: &[AuthId]) -> usize {
    ids.iter().map(|id| 2 * size_of::<i32>() + id.scheme.len() + id.id.len()).sum()
}

/// The work after which a connection lets others go first: about a quarter of a millisecond.
pub const TURN_WORK: u64 = 1 << 18;
/// The memory of an identity besides its text: two strings and their allocations' headers.
const ID_MEMORY: usize = 80;
/// The number of refusals that are kept for a host that does not take them.
const EXCEEDED_MAX: usize = 4096;
