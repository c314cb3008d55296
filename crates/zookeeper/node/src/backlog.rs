//! Limits the log that no snapshot covers, because a start may need as much memory as that log has.
//!
//! Raft, Paxos and Totem hold the log in memory, because they do not know yet which entries are
//! committed. ZAB and a standalone server apply it at once, but the deletes in it may free no
//! usable memory, because a loaded tree has another layout than the one that they were first
//! applied to. A member with too long a log could never start again. There are three steps:
//!
//! 1. At half the limit, a snapshot is due.
//! 2. At the limit, the host delays its clients' large writes until the snapshot is complete.
//! 3. The other members may still admit writes. At a third above the limit, a member with a journal
//!    of slots therefore takes no more messages from them either.
//!
//! Such a member loads all slots after its base. The base follows the snapshot only as far as the
//! engine has moved slots out of memory, so those slots are counted separately.

use base::Time;
use std::collections::VecDeque;
use std::time::Duration;

/// The size of the log that a start would need. Positions count all bytes logged since the start.
#[derive(Debug)]
pub(crate) struct LogSinceSnapshot {
    /// The limit in bytes.
    bytes_max: u64,
    /// The most that the disk allows between two snapshots.
    interval_max: u64,
    /// A snapshot is due after this many bytes: half of `bytes_max`, and at most `interval_max`.
    interval: u64,
    /// The position at the end of the log.
    end: u64,
    /// The position at which the last complete snapshot began.
    covered: u64,
    snapshot: SnapshotAttemptState,
    /// `None` unless the member has logged slots.
    slots: Option<SlotByteOffsets>,
}

#[derive(Clone, Copy, Debug)]
enum SnapshotAttemptState {
    None,
    /// It began at this position.
    InProgress(u64),
    /// The last one failed, and may be retried at this time.
    Failed(Time),
}

#[derive(Debug, Default)]
struct SlotByteOffsets {
    /// A position at or before the base.
    base: u64,
    /// The indexes of some slots after the base, each with the position at its end.
    samples: VecDeque<(u64, u64)>,
}

impl LogSinceSnapshot {
    /// A backlog without a limit.
    pub(crate) fn new() -> LogSinceSnapshot {
        LogSinceSnapshot {
            bytes_max: u64::MAX,
            interval_max: u64::MAX,
            interval: u64::MAX,
            end: 0,
            covered: 0,
            snapshot: SnapshotAttemptState::None,
            slots: None,
        }
    }

    pub(crate) fn set_bytes_max(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
        self.interval = self.interval_max.min(bytes_max / 2);
    }

    pub(crate) fn set_interval_max(&mut self, interval_max: u64) {
        self.interval_max = interval_max;
        self.set_bytes_max(self.bytes_max);
    }

    /// Counts a transaction or request of this size.
    #[inline]
    pub(crate) fn record_logged(&mut self, size: u64) {
        self.end += size + ENTRY_OVERHEAD;
    }

    /// Records that the slot with this index holds the entries that were just counted.
    #[inline]
    pub(crate) fn slot_logged(&mut self, index: u64) {
        let SlotByteOffsets { base, samples } = self.slots.get_or_insert_default();
        let last = samples.back().map_or(*base, |(_, position)| *position);
        if self.end - last >= SAMPLE_BYTES.min(self.bytes_max / 64) {
            samples.push_back((index, self.end));
        }
    }

    /// Records that the log now begins after this index. Slots that were removed from its end count
    /// until the base has passed the slots that replace them.
    pub(crate) fn base_moved(&mut self, index: u64) {
        let Some(SlotByteOffsets { base, samples }) = &mut self.slots else { return };
        while let Some((_, position)) = samples.pop_front_if(|(slot, _)| *slot <= index) {
            *base = position;
        }
    }

    /// Records that the last snapshot, a received one, has replaced the log.
    pub(crate) fn log_replaced(&mut self) {
        if let Some(slots) = &mut self.slots {
            *slots = SlotByteOffsets { base: self.covered, samples: VecDeque::new() };
        }
    }

    pub(crate) fn has_slots(&self) -> bool {
        self.slots.is_some()
    }

    /// The bytes of the slots that a start would load; 0 if there are none.
    fn startup_slot_bytes(&self) -> u64 {
        self.slots.as_ref().map_or(0, |slots| self.end - slots.base)
    }

    /// Whether a snapshot must begin now, however recent the last one is.
    #[inline]
    pub(crate) fn needs_snapshot(&self) -> bool {
        let uncovered = self.end - self.covered;
        uncovered >= self.interval / 4
            && matches!(self.snapshot, SnapshotAttemptState::None)
            && (uncovered >= self.interval || self.startup_slot_bytes() >= self.bytes_max)
    }

    /// Whether writes wait for a snapshot that has failed, and it is time for another attempt.
    pub(crate) fn needs_retry(&self, now: Time) -> bool {
        matches!(self.snapshot, SnapshotAttemptState::Failed(at) if at <= now) && self.is_full()
    }

    /// Whether large writes must wait for a snapshot.
    pub(crate) fn is_full(&self) -> bool {
        match self.snapshot {
            SnapshotAttemptState::None => false,
            SnapshotAttemptState::InProgress(_) => {
                self.startup_slot_bytes().max(self.end - self.covered) >= self.bytes_max
            }
            SnapshotAttemptState::Failed(_) => self.startup_slot_bytes() >= self.bytes_max,
        }
    }

    /// Whether the messages of other members must wait for a snapshot too.
    pub(crate) fn is_overfull(&self) -> bool {
        self.is_full() && self.startup_slot_bytes() / 4 >= self.bytes_max / 3
    }

    pub(crate) fn snapshot_began(&mut self) {
        self.snapshot = SnapshotAttemptState::InProgress(self.end);
    }

    pub(crate) fn snapshot_taken(&mut self) {
        if let SnapshotAttemptState::InProgress(at) =
            std::mem::replace(&mut self.snapshot, SnapshotAttemptState::None)
        {
            self.covered = at;
        }
    }

    pub(crate) fn snapshot_failed(&mut self, now: Time) {
        self.snapshot = SnapshotAttemptState::Failed(now + RETRY_AFTER);
    }
}

/// The memory of a loaded entry apart from its bytes, including the engine's queues, which grow by
/// doubling, and its delivery.
const ENTRY_OVERHEAD: u64 = 384;
/// The most by which the slots that a start loads are overestimated, apart from one slot.
const SAMPLE_BYTES: u64 = 256 << 10;
/// A failed snapshot may have cost much work, and logs an error.
const RETRY_AFTER: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::{ENTRY_OVERHEAD, LogSinceSnapshot, RETRY_AFTER};
    use base::Time;

    fn limited() -> LogSinceSnapshot {
        let mut backlog = LogSinceSnapshot::new();
        backlog.set_bytes_max(10_000);
        backlog
    }

    /// Logs slots of 1,000 bytes.
    fn log(backlog: &mut LogSinceSnapshot, indexes: std::ops::RangeInclusive<u64>) {
        for index in indexes {
            backlog.record_logged(1000 - ENTRY_OVERHEAD);
            backlog.slot_logged(index);
        }
    }

    #[test]
    fn snapshot_is_due_at_half_the_limit_and_writes_wait_only_while_it_runs() {
        let mut backlog = limited();
        let state = |backlog: &LogSinceSnapshot| (backlog.needs_snapshot(), backlog.is_full());
        backlog.record_logged(4000);
        assert_eq!(state(&backlog), (false, false));
        backlog.record_logged(1000);
        assert_eq!(state(&backlog), (true, false));
        backlog.snapshot_began();
        backlog.record_logged(6000);
        assert_eq!(state(&backlog), (false, true));
        backlog.snapshot_taken();
        assert_eq!(state(&backlog), (true, false), "the later writes are not covered");
        backlog.snapshot_began();
        backlog.record_logged(60_000);
        assert!(!backlog.is_overfull(), "a start does not load this log");
        backlog.snapshot_failed(Time::ZERO);
        assert_eq!(state(&backlog), (false, false), "no loop of attempts, and no endless wait");
    }

    #[test]
    fn a_small_disk_shortens_the_interval_and_delays_no_write() {
        let mut backlog = limited();
        backlog.set_interval_max(2000);
        log(&mut backlog, 1..=2);
        assert!(backlog.needs_snapshot());
        backlog.snapshot_began();
        log(&mut backlog, 3..=9);
        assert!(!backlog.is_full());
    }

    #[test]
    fn slots_count_until_the_base_has_passed_them() {
        let mut backlog = limited();
        log(&mut backlog, 1..=9);
        backlog.snapshot_began();
        backlog.snapshot_taken();
        log(&mut backlog, 10..=11);
        assert!(backlog.needs_snapshot(), "the snapshot has not moved the base");
        backlog.base_moved(5);
        assert!(!backlog.needs_snapshot());
        log(&mut backlog, 12..=19);
        backlog.snapshot_began();
        assert!(backlog.is_overfull());
        backlog.snapshot_taken();
        backlog.log_replaced();
        assert_eq!(backlog.startup_slot_bytes(), 0);
    }

    #[test]
    fn slots_wait_for_a_snapshot_that_fails_and_is_retried() {
        let mut backlog = limited();
        let later = Time::ZERO + RETRY_AFTER;
        let state = |it: &LogSinceSnapshot| (it.needs_retry(later), it.is_full(), it.is_overfull());
        log(&mut backlog, 1..=9);
        backlog.snapshot_failed(Time::ZERO);
        assert_eq!(state(&backlog), (false, false, false));
        log(&mut backlog, 10..=13);
        assert_eq!(state(&backlog), (true, true, false));
        assert!(!backlog.needs_retry(Time::ZERO));
        log(&mut backlog, 14..=14);
        assert_eq!(state(&backlog), (true, true, true));
    }
}
