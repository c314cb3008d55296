//! The memory in the buffers of all connections, and the choice of the connections to close when it
//! exceeds its limit.
//!
//! Buffers are counted in multiples of [`GRANULE`], rounded down, and only when a task waits or the
//! member adds output. A client with ordinary requests therefore never writes to this shared state.
//!
//! The loser is the connection with the largest product of its bytes and the time for which it has
//! not made progress. A client that is reading one large reply thus outlives clients that hold less
//! and read nothing.
//!
//! Large requests are not left to that rule: a connection reserves room before it receives the rest
//! of one, and waits while there is none. It loses the reservation only if it stops sending while
//! another connection waits.

use crate::sync::lock;
use crate::table::State;
use base::{ConnectionId, Time};
use sorted::{SortedMap, StableSort};
use std::sync::Mutex;
use std::time::Duration;

/// The connections that have large buffers. No other lock is taken while its lock is held.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct Buffers {
    bytes_max: usize,
    holders: Mutex<Holders>,
}

#[derive(Debug, Default)]
struct Holders {
    /// The bytes of each connection, and when it last made progress.
    held: SortedMap<ConnectionId, (usize, Time)>,
    held_bytes: usize,
    /// The size of each large request that is being received, and since when the server has been
    /// waiting for its client.
    reserved: SortedMap<ConnectionId, (usize, Option<Time>)>,
    reserved_bytes: usize,
}

/// One connection's part in the sum.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Share {
    /// The buffers of the connection's task.
    pub(crate) task_bytes: usize,
    /// Whether the client has read all output or completed a request since the last count.
    pub(crate) has_progressed: bool,
    /// The bytes that were last added to the sum.
    counted: usize,
}

impl Buffers {
    pub(crate) fn new(bytes_max: usize) -> Buffers {
        Buffers { bytes_max, holders: Mutex::default() }
    }

    /// The sum of all buffers.
    pub(crate) fn bytes(&self) -> usize {
        lock(&self.holders).held_bytes
    }

    /// Counts a connection's buffers. Returns the connections that the caller must abort once it
    /// has unlocked this one. They no longer count.
    #[inline]
    pub(crate) fn count(&self, state: &mut State, now: impl FnOnce() -> Time) -> Vec<ConnectionId> {
        let Some(share) = &mut state.share else { return Vec::new() };
        let bytes = (state.connection.buffered_bytes() + share.task_bytes) / GRANULE * GRANULE;
        let has_progressed = std::mem::take(&mut share.has_progressed);
        if bytes == share.counted && (bytes == 0 || !has_progressed) {
            return Vec::new();
        }
        share.counted = if state.connection.aborted().is_some() { 0 } else { bytes };
        let (id, now) = (state.connection.id(), now());
        let holders = &mut *lock(&self.holders);
        let since = holders.remove(id).filter(|_| !has_progressed).unwrap_or(now);
        holders.insert(id, share.counted, since);
        holders.losers(self.bytes_max, now)
    }

    /// Stops counting a connection.
    pub(crate) fn leave(&self, state: &mut State) {
        if state.share.take().is_some_and(|share| share.counted > 0) {
            lock(&self.holders).remove(state.connection.id());
        }
    }

    /// Reserves room for receiving a request of `size` bytes.
    ///
    /// # Errors
    /// If there is no room. The error holds a connection that the caller must abort, if there is
    /// one that has reserved room and stopped sending.
    pub(crate) fn reserve(
        &self,
        id: ConnectionId,
        size: usize,
        now: Time,
    ) -> Result<(), Option<ConnectionId>> {
        let holders = &mut *lock(&self.holders);
        if holders.reserved_bytes == 0 || holders.reserved_bytes + size <= self.bytes_max / 3 {
            holders.reserved.insert(id, (size, None));
            holders.reserved_bytes += size;
            return Ok(());
        }
        let is_stalled = |since: Option<Time>| since.is_some_and(|at| now.since(at) > STALL_MAX);
        let stalled = holders.reserved.iter().find(|(_, (_, since))| is_stalled(*since));
        let stalled = stalled.map(|(id, _)| *id);
        stalled.into_iter().for_each(|id| holders.unreserve(id));
        Err(stalled)
    }

    /// Records since when the server has been waiting for more of a reserved request, if it is.
    pub(crate) fn awaits_client(&self, id: ConnectionId, since: Option<Time>) {
        if let Some(reserved) = lock(&self.holders).reserved.get_mut(&id) {
            reserved.1 = since;
        }
    }

    /// Ends a connection's reservation.
    pub(crate) fn unreserve(&self, id: ConnectionId) {
        lock(&self.holders).unreserve(id);
    }
}

impl Holders {
    fn insert(&mut self, id: ConnectionId, bytes: usize, since: Time) {
        if bytes > 0 {
            self.held.insert(id, (bytes, since));
            self.held_bytes += bytes;
        }
    }

    fn remove(&mut self, id: ConnectionId) -> Option<Time> {
        let (bytes, since) = self.held.remove(&id)?;
        self.held_bytes -= bytes;
        Some(since)
    }

    fn unreserve(&mut self, id: ConnectionId) {
        self.reserved_bytes -= self.reserved.remove(&id).map_or(0, |(size, _)| size);
    }

    /// Removes holders if the sum exceeds `bytes_max`. An eighth is freed, so that the holders are
    /// not sorted again for each further event.
    fn losers(&mut self, bytes_max: usize, now: Time) -> Vec<ConnectionId> {
        if self.held_bytes <= bytes_max {
            return Vec::new();
        }
        let score = |bytes: usize, since: Time| bytes as u128 * (now.since(since).as_millis() + 1);
        let mut ranking: Vec<_> =
            self.held.iter().map(|(id, (bytes, since))| (score(*bytes, *since), *id)).collect();
        ranking.stable_sort();
        let mut losers = Vec::new();
        while self.held_bytes > bytes_max - bytes_max / 8
            && let Some((_, id)) = ranking.pop()
        {
            self.remove(id);
            losers.push(id);
        }
        losers
    }
}

/// Buffers are counted in multiples of this many bytes.
pub(crate) const GRANULE: usize = 16 << 10;
/// How long a client with a reservation may take for the next part of its request while others wait.
const STALL_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{Buffers, Holders};
    use base::{ConnectionId, Time};

    fn id(slot: u32) -> ConnectionId {
        ConnectionId { slot, generation: 1 }
    }

    #[test]
    fn stalled_holder_loses_before_a_larger_one_that_makes_progress() {
        let (mut holders, now) = (Holders::default(), Time::from_millis(1000));
        holders.insert(id(1), 100, Time::ZERO);
        holders.insert(id(2), 200, Time::ZERO);
        holders.insert(id(3), 700, Time::from_millis(990));
        assert_eq!(holders.losers(1000, now), []);
        assert_eq!(holders.losers(999, now), [id(2)]);
        assert_eq!(holders.held_bytes, 800);
    }

    #[test]
    fn reservation_is_lost_only_by_a_client_that_stops_sending() {
        let (buffers, later) = (Buffers::new(300), Time::from_millis(5000));
        assert_eq!(buffers.reserve(id(1), 80, Time::ZERO), Ok(()));
        assert_eq!(buffers.reserve(id(2), 80, later), Err(None));
        buffers.awaits_client(id(1), Some(Time::ZERO));
        assert_eq!(buffers.reserve(id(2), 80, Time::from_millis(500)), Err(None));
        assert_eq!(buffers.reserve(id(2), 80, later), Err(Some(id(1))));
        assert_eq!(buffers.reserve(id(2), 80, later), Ok(()));
    }
}
