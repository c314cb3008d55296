//! Decides when a snapshot is due: after a certain number of transactions, or a certain number of
//! log bytes. Both limits are randomized, so that the servers of an ensemble do not all write
//! snapshots at the same time. A snapshot is skipped if another is in progress. It is also skipped
//! if the previous one ended too recently, so that the server spends at most a fifth of its time
//! writing snapshots.
//!
//! The snapshots that [`crate::backlog`] adds are interim ones, and do not restart these counts.

use base::{Rng, Time, Zxid};
use storage::{SnapshotKind, SnapshotPlan};

/// How much is logged between two snapshots. Larger limits mean fewer snapshot writes, more log on
/// disk, and a longer replay at the next start. The effective limit is drawn at random each time,
/// between 50% and 100% of these values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckpointConfig {
    /// Transactions (`snapCount`); at least 2.
    pub txns: u64,
    /// Bytes of log (`snapSizeLimitInKb`); `None` for no limit.
    pub log_bytes: Option<u64>,
}

/// Tracks progress towards the next snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotTrigger {
    config: CheckpointConfig,
    rng: Rng,
    txns: u64,
    bytes: u64,
    txns_due: u64,
    bytes_due: Option<u64>,
}

impl SnapshotTrigger {
    pub(crate) fn new(config: CheckpointConfig, rng: Rng) -> SnapshotTrigger {
        let mut trigger =
            SnapshotTrigger { config, rng, txns: 0, bytes: 0, txns_due: 0, bytes_due: None };
        trigger.randomize_thresholds();
        trigger
    }

    /// Counts one record. Returns whether a snapshot is due.
    pub(crate) fn count_record(&mut self, record_bytes: u64) -> bool {
        self.txns += 1;
        self.bytes += record_bytes;
        let due = self.txns > self.txns_due || self.bytes_due.is_some_and(|due| self.bytes > due);
        if due {
            self.txns = 0;
            self.bytes = 0;
            self.randomize_thresholds();
        }
        due
    }

    fn randomize_thresholds(&mut self) {
        self.txns_due = self.random_threshold(self.config.txns.max(2));
        self.bytes_due = self.config.log_bytes.map(|limit| self.random_threshold(limit));
    }

    fn random_threshold(&mut self, limit: u64) -> u64 {
        limit / 2 + self.rng.between(0, limit / 2)
    }
}

/// Decides whether a due snapshot may be taken.
#[derive(Debug, Default)]
pub(crate) struct SnapshotRateLimiter {
    /// When the snapshot in progress began, or `None` if there is none.
    began: Option<Time>,
    not_before: Time,
    /// Set when replaying the log on disk would not produce the current tree. A snapshot would then
    /// be harmful, so no more are taken.
    is_disabled: bool,
}

impl SnapshotRateLimiter {
    /// Begins a snapshot. Returns false if it has to be skipped.
    pub(crate) fn try_begin(&mut self, now: Time) -> bool {
        now >= self.not_before && self.begin_at_once(now)
    }

    /// Begins a snapshot that must not be skipped. Returns false if another is in progress or
    /// snapshots are disabled.
    pub(crate) fn begin_at_once(&mut self, now: Time) -> bool {
        let may_begin = self.began.is_none() && !self.is_disabled;
        if may_begin {
            self.began = Some(now);
        }
        may_begin
    }

    /// Disables all further snapshots.
    pub(crate) fn disable(&mut self) {
        self.is_disabled = true;
    }

    /// Records that the snapshot in progress has ended, successfully or not.
    pub(crate) fn end(&mut self, now: Time) {
        if let Some(began) = self.began.take() {
            self.not_before = now + SNAPSHOT_PAUSE_FACTOR * now.since(began);
        }
    }
}

/// Decides the kind of each snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotPlanner {
    /// Whether the next snapshot is a regular one. This outlasts a skipped snapshot: under a heavy
    /// load interim snapshots leave no turn for others, and a purge would never remove any log.
    pub(crate) is_regular_due: bool,
    /// The plan for the snapshot in progress.
    pub(crate) plan: SnapshotPlan,
}

impl SnapshotPlanner {
    pub(crate) fn new(is_regular_due: bool) -> SnapshotPlanner {
        SnapshotPlanner { is_regular_due, plan: SnapshotPlan::default() }
    }

    /// The kind of a snapshot that the member begins by itself.
    pub(crate) fn take_due_kind(&mut self) -> SnapshotKind {
        if std::mem::take(&mut self.is_regular_due) {
            SnapshotKind::Regular
        } else {
            SnapshotKind::Interim
        }
    }

    pub(crate) fn snapshot_taken(&mut self, zxid: Zxid) {
        self.plan.fallback = Some(zxid);
    }

    pub(crate) fn snapshot_failed(&mut self) {
        self.is_regular_due |= self.plan.kind == SnapshotKind::Regular;
    }
}

/// The pause after a snapshot, as a multiple of the snapshot's duration.
const SNAPSHOT_PAUSE_FACTOR: u32 = 4;

#[cfg(test)]
mod tests {
    use super::{CheckpointConfig, SNAPSHOT_PAUSE_FACTOR, SnapshotRateLimiter, SnapshotTrigger};
    use base::{Rng, Time};
    use std::time::Duration;

    #[test]
    fn snapshots_take_a_bounded_part_of_the_time() {
        let at = |ms: u64| Time::ZERO + Duration::from_millis(ms);
        let mut snapshots = SnapshotRateLimiter::default();
        assert!(snapshots.try_begin(at(100)));
        assert!(!snapshots.try_begin(at(150)), "one at a time");
        snapshots.end(at(200));
        let rest = 100 * u64::from(SNAPSHOT_PAUSE_FACTOR);
        assert!(!snapshots.try_begin(at(200 + rest - 1)), "too soon");
        assert!(snapshots.try_begin(at(200 + rest)));
    }

    #[test]
    fn a_snapshot_is_due_after_half_to_all_of_the_limit() {
        let config = CheckpointConfig { txns: 100, log_bytes: None };
        let mut trigger = SnapshotTrigger::new(config, Rng::new(3));
        let mut since = 0;
        let mut gaps = Vec::new();
        for _ in 0..10_000 {
            since += 1;
            if trigger.count_record(10) {
                gaps.push(since);
                since = 0;
            }
        }
        assert!(gaps.iter().all(|gap| (51..=101).contains(gap)), "{gaps:?}");
        assert!(gaps.iter().any(|gap| *gap != gaps[0]));
    }

    #[test]
    fn bytes_count_too() {
        let config = CheckpointConfig { txns: 1_000_000, log_bytes: Some(1000) };
        let mut trigger = SnapshotTrigger::new(config, Rng::new(3));
        assert!((0..=10).any(|_| trigger.count_record(100)));
    }
}
