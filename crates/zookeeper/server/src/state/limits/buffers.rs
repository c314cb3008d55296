//! The memory in the buffers of all connections, and what happens when it reaches its limit.
//!
//! Buffers are counted in multiples of [`GRANULARITY_BYTES`], rounded down, and only when a task
//! waits or the member adds output. A client with ordinary requests therefore never writes to this
//! shared state.
//!
//! Replies get backpressure. While the buffers are full, connections with a large reply wait in a
//! queue, and take one turn each as memory is freed. Smaller replies go first, so that clients with
//! the largest ones do not starve the others. A task counts its buffers before it gives up its
//! worker, so the limit is exceeded by about one reply per worker. A holder of replies is closed
//! only by its own task, if its client stops reading (`connection/backpressure.rs`).
//!
//! Events and input cannot wait, so they have a hard limit: what the replies leave, but at least
//! half of the limit. The loser is the connection with the largest product of such bytes and the
//! time for which it has not made progress.
//!
//! Large requests are not left to that rule: a connection reserves room before it receives the rest
//! of one, and waits while there is none. It loses the reservation only if it stops sending while
//! another connection waits.

use crate::process::sync::lock;
use crate::state::connection_table::ConnectionEntryState;
use base::{ConnectionId, Time};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;
use std::time::Duration;

/// The connections that have large buffers. No other lock is taken while its lock is held.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct BufferMemoryLimiter {
    is_short: CachePaddedFlag,
    holders: Mutex<BufferUsageTable>,
}

/// A flag that every batch reads, so it has its own cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct CachePaddedFlag(AtomicBool);

#[derive(Debug, Default)]
struct BufferUsageTable {
    bytes_max: usize,
    /// The bytes of each connection that the hard limit applies to, and when it last made progress.
    held: BTreeMap<ConnectionId, (usize, Time)>,
    held_bytes: usize,
    /// The other bytes of each connection: replies, and all that a loser has not freed yet.
    exempt: BTreeMap<ConnectionId, usize>,
    exempt_bytes: usize,
    /// The connections that wait for room for a reply, in the order of their rank.
    queue: VecDeque<ReplyBufferWaiter>,
    /// The size of each large request that is being received, and since when the server has been
    /// waiting for its client.
    reserved: BTreeMap<ConnectionId, (usize, Option<Time>)>,
    reserved_bytes: usize,
}

#[derive(Debug)]
struct ReplyBufferWaiter {
    id: ConnectionId,
    /// The time of arrival, plus a delay for the size of the reply. Only replies that arrive during
    /// that delay can overtake it.
    rank: Time,
    waker: Waker,
}

/// One connection's part in the sum.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectionBufferUsage {
    /// The buffers of the connection's task.
    pub(crate) task_bytes: usize,
    /// The part of `task_bytes` that is output.
    pub(crate) sending_bytes: usize,
    /// Whether the client has read all output or completed a request since the last count.
    pub(crate) has_progressed: bool,
    /// The bytes that were last added to the sum.
    counted: usize,
    /// The output at that time, and the part of it that was subject to backpressure.
    output: usize,
    replies: usize,
}

/// Who has added the output since a connection was last counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutputAddedBy {
    Task,
    Member,
}

impl BufferMemoryLimiter {
    pub(crate) fn new(bytes_max: usize) -> BufferMemoryLimiter {
        let holders = Mutex::new(BufferUsageTable { bytes_max, ..BufferUsageTable::default() });
        BufferMemoryLimiter { is_short: CachePaddedFlag::default(), holders }
    }

    /// The limit for the sum.
    pub(crate) fn limit(&self) -> usize {
        lock(&self.holders).bytes_max
    }

    /// Changes the limit for the sum.
    pub(crate) fn set_limit(&self, bytes_max: usize) {
        let holders = &mut *lock(&self.holders);
        if std::mem::replace(&mut holders.bytes_max, bytes_max) != bytes_max {
            self.update_flag_and_wake(holders);
        }
    }

    /// Whether any connection waits for room for a reply.
    pub(crate) fn has_waiters(&self) -> bool {
        !lock(&self.holders).queue.is_empty()
    }

    /// The sum of all buffers.
    pub(crate) fn bytes(&self) -> usize {
        let holders = lock(&self.holders);
        holders.held_bytes + holders.exempt_bytes
    }

    /// Whether a large reply must wait for [`BufferMemoryLimiter::may_build_reply`].
    #[inline]
    pub(crate) fn is_low_on_space(&self) -> bool {
        self.is_short.0.load(Ordering::Relaxed)
    }

    /// Counts a connection's buffers. Returns the connections that the caller must abort once it
    /// has unlocked this one.
    #[inline]
    pub(crate) fn update_usage(
        &self,
        state: &mut ConnectionEntryState,
        source: OutputAddedBy,
        now: impl FnOnce() -> Time,
    ) -> Vec<ConnectionId> {
        let ConnectionEntryState { buffer_usage: Some(usage), connection, .. } = state else {
            return Vec::new();
        };
        let bytes = (connection.buffered_bytes() + usage.task_bytes) / GRANULARITY_BYTES
            * GRANULARITY_BYTES;
        let has_progressed = std::mem::take(&mut usage.has_progressed);
        if bytes == 0 && usage.counted == 0 {
            return Vec::new();
        }
        let output = connection.output_bytes() + usage.sending_bytes;
        if connection.take_large_output_flag() || source == OutputAddedBy::Task {
            usage.replies += output.saturating_sub(usage.output);
        }
        usage.output = output;
        usage.replies = usage.replies.min(output);
        if std::mem::replace(&mut usage.counted, bytes) == bytes && !has_progressed {
            return Vec::new();
        }
        // A few bytes after a large reply double its buffer, which is not the client's fault.
        let spare = connection.spare_output_bytes().min(usage.replies);
        let replies = (usage.replies + spare).min(bytes);
        let exempt = if connection.abort_reason().is_some() { bytes } else { replies };
        let (id, now) = (connection.id(), now());
        let holders = &mut *lock(&self.holders);
        let since = holders.remove(id).filter(|_| !has_progressed).unwrap_or(now);
        let held = (bytes - exempt) / GRANULARITY_BYTES * GRANULARITY_BYTES;
        holders.insert(id, held, since);
        holders.add_exempt_bytes(id, bytes - held);
        let left = holders.bytes_max.saturating_sub(holders.exempt_bytes);
        let losers = holders.select_evictions(left.max(holders.bytes_max / 2), now);
        self.update_flag_and_wake(holders);
        losers
    }

    /// Stops counting a connection.
    pub(crate) fn remove_connection(&self, state: &mut ConnectionEntryState) {
        if state.buffer_usage.take().is_some_and(|usage| usage.counted > 0) {
            let holders = &mut *lock(&self.holders);
            holders.remove(state.connection.id());
            self.update_flag_and_wake(holders);
        }
    }

    /// Queues a connection for room for a reply of `size` bytes. It is woken when it may have its
    /// turn.
    pub(crate) fn enqueue_for_reply(&self, id: ConnectionId, size: u32, now: Time, waker: Waker) {
        let (holders, rank) = (&mut *lock(&self.holders), now + DELAY_PER_BYTE * size);
        let at = holders.queue.partition_point(|waiter| waiter.rank <= rank);
        holders.queue.insert(at, ReplyBufferWaiter { id, rank, waker });
        self.update_flag_and_wake(holders);
    }

    /// Whether a queued connection may build its reply. It then counts its buffers, and calls
    /// [`BufferMemoryLimiter::dequeue`].
    pub(crate) fn may_build_reply(&self, id: ConnectionId) -> bool {
        let holders = lock(&self.holders);
        !holders.is_full() && holders.queue.front().is_some_and(|first| first.id == id)
    }

    /// Removes a connection from the queue for room.
    pub(crate) fn dequeue(&self, id: ConnectionId) {
        let holders = &mut *lock(&self.holders);
        if let Some(at) = holders.queue.iter().position(|waiter| waiter.id == id) {
            holders.queue.remove(at);
        }
        self.update_flag_and_wake(holders);
    }

    /// Updates the flag after a change, and wakes the connection whose turn it is.
    fn update_flag_and_wake(&self, holders: &BufferUsageTable) {
        let (is_full, first) = (holders.is_full(), holders.queue.front());
        let is_short = is_full || first.is_some();
        if self.is_low_on_space() != is_short {
            self.is_short.0.store(is_short, Ordering::Relaxed);
        }
        if !is_full && let Some(first) = first {
            first.waker.wake_by_ref();
        }
    }

    /// Reserves room for receiving a request of `size` bytes.
    ///
    /// # Errors
    /// If there is no room. The error holds a connection that the caller must abort, if there is
    /// one that has reserved room and stopped sending.
    pub(crate) fn reserve_for_request(
        &self,
        id: ConnectionId,
        size: usize,
        now: Time,
    ) -> Result<(), Option<ConnectionId>> {
        let holders = &mut *lock(&self.holders);
        if holders.reserved_bytes == 0 || holders.reserved_bytes + size <= holders.bytes_max / 3 {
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
    pub(crate) fn set_awaiting_client(&self, id: ConnectionId, since: Option<Time>) {
        if let Some(reserved) = lock(&self.holders).reserved.get_mut(&id) {
            reserved.1 = since;
        }
    }

    /// Ends a connection's reservation.
    pub(crate) fn unreserve(&self, id: ConnectionId) {
        lock(&self.holders).unreserve(id);
    }
}

impl BufferUsageTable {
    /// Replies can always use a quarter of the limit, so that idle input cannot block them.
    fn is_full(&self) -> bool {
        self.held_bytes + self.exempt_bytes > self.bytes_max
            && self.exempt_bytes > self.bytes_max / 4
    }

    fn insert(&mut self, id: ConnectionId, bytes: usize, since: Time) {
        if bytes > 0 {
            self.held.insert(id, (bytes, since));
            self.held_bytes += bytes;
        }
    }

    fn add_exempt_bytes(&mut self, id: ConnectionId, bytes: usize) {
        if bytes > 0 {
            let before = self.exempt.remove(&id).unwrap_or(0);
            self.exempt.insert(id, before + bytes);
            self.exempt_bytes += bytes;
        }
    }

    fn remove(&mut self, id: ConnectionId) -> Option<Time> {
        self.exempt_bytes -= self.exempt.remove(&id).unwrap_or(0);
        let (bytes, since) = self.held.remove(&id)?;
        self.held_bytes -= bytes;
        Some(since)
    }

    fn unreserve(&mut self, id: ConnectionId) {
        self.reserved_bytes -= self.reserved.remove(&id).map_or(0, |(size, _)| size);
    }

    /// Chooses losers if `held_bytes` exceeds `bytes_max`. An eighth is freed, so that the holders
    /// are not sorted again for each further event.
    fn select_evictions(&mut self, bytes_max: usize, now: Time) -> Vec<ConnectionId> {
        if self.held_bytes <= bytes_max {
            return Vec::new();
        }
        let score = |bytes: usize, since: Time| bytes as u128 * (now.since(since).as_millis() + 1);
        let mut ranking: Vec<_> =
            self.held.iter().map(|(id, (bytes, since))| (score(*bytes, *since), *id)).collect();
        ranking.sort();
        let mut losers = Vec::new();
        while self.held_bytes > bytes_max - bytes_max / 8
            && let Some((_, id)) = ranking.pop()
        {
            let bytes = self.held.remove(&id).map_or(0, |(bytes, _)| bytes);
            self.held_bytes -= bytes;
            self.add_exempt_bytes(id, bytes);
            losers.push(id);
        }
        losers
    }
}

/// Buffers are counted in multiples of this many bytes.
pub(crate) const GRANULARITY_BYTES: usize = 16 << 10;
/// A reply of 1 MB lets small ones pass for a minute.
const DELAY_PER_BYTE: Duration = Duration::from_micros(60);
/// How long a client with a reservation may take for the next part of its request while others
/// wait.
const STALL_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{BufferMemoryLimiter, BufferUsageTable};
    use base::{ConnectionId, Time};
    use std::task::Waker;

    fn id(slot: u32) -> ConnectionId {
        ConnectionId { slot, generation: 1 }
    }

    #[test]
    fn stalled_holder_loses_before_a_larger_one_that_makes_progress() {
        let (mut holders, now) = (BufferUsageTable::default(), Time::from_millis(1000));
        holders.insert(id(1), 100, Time::ZERO);
        holders.insert(id(2), 200, Time::ZERO);
        holders.insert(id(3), 700, Time::from_millis(990));
        assert_eq!(holders.select_evictions(1000, now), []);
        assert_eq!(holders.select_evictions(999, now), [id(2)]);
        assert_eq!(holders.held_bytes, 800);
        assert_eq!(holders.exempt_bytes, 200, "it counts until it is freed");
    }

    #[test]
    fn waiting_connections_take_turns_in_order_once_there_is_room() {
        let buffers = BufferMemoryLimiter::new(300);
        buffers.holders.lock().unwrap().add_exempt_bytes(id(9), 301);
        (1..=2).for_each(|slot| {
            buffers.enqueue_for_reply(id(slot), 100, Time::ZERO, Waker::noop().clone())
        });
        assert!(!buffers.may_build_reply(id(1)));
        buffers.holders.lock().unwrap().remove(id(9));
        assert!(buffers.may_build_reply(id(1)) && !buffers.may_build_reply(id(2)));
        buffers.dequeue(id(1));
        assert!(
            buffers.may_build_reply(id(2)) && buffers.is_low_on_space(),
            "a new read must not overtake it"
        );
        buffers.dequeue(id(2));
        assert!(!buffers.is_low_on_space());
    }

    #[test]
    fn smaller_reply_overtakes_a_larger_one_for_a_limited_time() {
        let buffers = BufferMemoryLimiter::new(300);
        for (slot, size, at) in [(1, 1_000_000, 0), (2, 40_000, 30_000), (3, 40_000, 60_000)] {
            buffers.enqueue_for_reply(id(slot), size, Time::from_millis(at), Waker::noop().clone());
        }
        for slot in [2, 1, 3] {
            assert!(buffers.may_build_reply(id(slot)));
            buffers.dequeue(id(slot));
        }
    }

    #[test]
    fn reservation_is_lost_only_by_a_client_that_stops_sending() {
        let (buffers, later) = (BufferMemoryLimiter::new(300), Time::from_millis(5000));
        assert_eq!(buffers.reserve_for_request(id(1), 80, Time::ZERO), Ok(()));
        assert_eq!(buffers.reserve_for_request(id(2), 80, later), Err(None));
        buffers.set_awaiting_client(id(1), Some(Time::ZERO));
        assert_eq!(buffers.reserve_for_request(id(2), 80, Time::from_millis(500)), Err(None));
        assert_eq!(buffers.reserve_for_request(id(2), 80, later), Err(Some(id(1))));
        assert_eq!(buffers.reserve_for_request(id(2), 80, later), Ok(()));
    }
}
