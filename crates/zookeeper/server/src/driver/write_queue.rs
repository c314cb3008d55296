//! Orders the large writes that wait because the server has too many bytes of writes in flight.
//!
//! Without an order, the room would go to whichever connection retries first, and a write could
//! lose against a flood of larger ones for as long as the flood lasts.
//!
//! Invariants: beyond its connection's share, a write never takes the room that the writes ahead
//! of it need. A smaller write overtakes a larger one only for a time in proportion to their sizes,
//! so no write starves.

use crate::process::sync::lock;
use base::{ConnectionId, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The waiting writes, at most one for each connection.
#[derive(Debug, Default)]
pub(crate) struct LargeWriteQueue {
    /// Lets a write skip the lock while no other write waits.
    has_waiters: AtomicBool,
    waiters: Mutex<Waiters>,
}

#[derive(Debug, Default)]
struct Waiters {
    by_connection: BTreeMap<ConnectionId, Waiter>,
    by_rank: BTreeSet<(Time, ConnectionId)>,
}

#[derive(Clone, Copy, Debug)]
struct Waiter {
    /// The time of arrival, plus a delay for the size.
    rank: Time,
    size: usize,
    last_attempt: Time,
}

impl LargeWriteQueue {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        !self.has_waiters.load(Ordering::Relaxed)
    }

    /// Whether a connection's next write may be submitted. The server has `room` bytes left, and
    /// the connection's own share has `own_room`. If not, the write is queued, and the connection
    /// must try again soon. `size` returns what the write counts in flight.
    #[cold]
    pub(crate) fn admit(
        &self,
        id: ConnectionId,
        (room, own_room): (usize, usize),
        now: Time,
        size: impl FnOnce() -> usize,
    ) -> bool {
        // Computing the size can take a millisecond, so the lock is not held meanwhile.
        let known = lock(&self.waiters).by_connection.get(&id).map(|waiter| waiter.size);
        let size = known.unwrap_or_else(size);
        let mut waiters = lock(&self.waiters);
        let is_admitted = size <= own_room || waiters.enqueue(id, size, room, now);
        if is_admitted {
            waiters.remove(id);
        }
        assert_eq!(waiters.by_rank.len(), waiters.by_connection.len(), "each waiter has one rank");
        self.has_waiters.store(!waiters.by_rank.is_empty(), Ordering::Relaxed);
        is_admitted
    }

    /// Removes the write of a connection that closes.
    pub(crate) fn leave(&self, id: ConnectionId) {
        if !self.is_empty() {
            lock(&self.waiters).remove(id);
        }
    }
}

impl Waiters {
    /// Queues the write unless it is queued already. Returns whether its turn has come.
    fn enqueue(&mut self, id: ConnectionId, size: usize, room: usize, now: Time) -> bool {
        let rank = now + DELAY_PER_BYTE * u32::try_from(size).unwrap_or(u32::MAX);
        let waiter =
            self.by_connection.entry(id).or_insert(Waiter { rank, size, last_attempt: now });
        waiter.last_attempt = now;
        let position = (waiter.rank, id);
        self.by_rank.insert(position);
        let ahead = self.by_rank.range(..position).map(|(_, other)| self.by_connection[other]);
        let mut sums = ahead.filter(|other| now.since(other.last_attempt) <= IDLE_MAX).scan(
            size,
            |sum, other| {
                *sum += other.size;
                Some(*sum)
            },
        );
        // The first write needs only some room, because it may be larger than the whole limit.
        room > 0 && sums.all(|sum| sum <= room)
    }

    fn remove(&mut self, id: ConnectionId) {
        if let Some(waiter) = self.by_connection.remove(&id) {
            self.by_rank.remove(&(waiter.rank, id));
        }
    }
}

/// A write of 1 MB lets small ones pass for a second.
const DELAY_PER_BYTE: Duration = Duration::from_micros(1);
/// A connection that has not tried for this long holds up no other. Its client may have stopped
/// reading replies.
const IDLE_MAX: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::LargeWriteQueue;
    use base::{ConnectionId, Time};

    const MULTI: (u32, usize) = (1, 12_000_000);
    const SMALLER: (u32, usize) = (2, 5_000);

    fn admit(queue: &LargeWriteQueue, (slot, size): (u32, usize), room: usize, ms: u64) -> bool {
        queue.admit(ConnectionId { slot, generation: 1 }, (room, 0), Time::from_millis(ms), || size)
    }

    #[test]
    fn a_larger_write_leaves_the_room_that_a_smaller_one_waits_for() {
        let queue = LargeWriteQueue::default();
        assert!(!admit(&queue, MULTI, 0, 0) && !admit(&queue, SMALLER, 0, 1));
        assert!(!admit(&queue, MULTI, 4_000_000, 2));
        assert!(admit(&queue, SMALLER, 4_000_000, 3) && admit(&queue, MULTI, 4_000_000, 4));
    }

    #[test]
    fn a_write_within_the_share_of_its_connection_does_not_wait() {
        let (queue, id) = (LargeWriteQueue::default(), ConnectionId { slot: 1, generation: 1 });
        assert!(!queue.admit(id, (0, 4_999), Time::ZERO, || 5_000));
        assert!(queue.admit(id, (0, 5_000), Time::ZERO, || 5_000) && queue.is_empty());
    }

    #[test]
    fn a_larger_write_is_overtaken_only_for_a_limited_time() {
        let queue = LargeWriteQueue::default();
        assert!(!admit(&queue, MULTI, 0, 0) && admit(&queue, SMALLER, 1, 11_000));
        assert!(!admit(&queue, MULTI, 0, 12_000) && !admit(&queue, SMALLER, 1, 12_001));
        assert!(admit(&queue, MULTI, 1, 12_002));
    }

    #[test]
    fn a_connection_that_stops_trying_or_closes_holds_up_no_other() {
        let queue = LargeWriteQueue::default();
        assert!(!admit(&queue, SMALLER, 0, 0) && admit(&queue, MULTI, 1, 300));
        assert!(!admit(&queue, SMALLER, 0, 301));
        queue.leave(ConnectionId { slot: SMALLER.0, generation: 1 });
        assert!(admit(&queue, MULTI, 1, 302));
    }
}
