//! State that the driver publishes for other threads. Those threads must not wait for the driver,
//! because it may be waiting for the disk.

use crate::process::memory::SystemMemoryLimit;
use crate::process::sync::lock;
use crate::status::alarms::{ActiveAlarms, AlarmKind};
use crate::status::counters::ThreadCounters;
use crate::status::disk_failure::DiskFailure;
use crate::status::elections::ElectionHistory;
use crate::status::limit_log::LimitReachedLog;
use crate::status::role_status::RoleStatus;
use base::Time;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Counters, the commit latency, and the member's role. The locks are held only briefly.
#[derive(Debug, Default)]
pub(crate) struct PublishedMemberState {
    counters: Mutex<ThreadCounters>,
    /// The current commit latency in nanoseconds: see
    /// [`PublishedMemberState::record_commit_latency`].
    commit: AtomicU64,
    /// See [`PublishedMemberState::is_log_behind`].
    log_behind_until: AtomicU64,
    /// The member's role and progress in its ensemble; `None` on a standalone server.
    role_status: Mutex<Option<Arc<RoleStatus>>>,
    pub(crate) elections: Mutex<ElectionHistory>,
    pub(crate) limit_log: LimitReachedLog,
    /// The limit for the tree's memory that is in effect.
    pub(crate) tree_limit: AtomicUsize,
    /// Whether the process is so close to the system's limit that nothing may grow.
    pub(crate) is_memory_short: AtomicBool,
    /// A new limit of the system, which another thread has read, until the driver takes it.
    pub(crate) system_memory: Mutex<Option<SystemMemoryLimit>>,
    /// What counts toward that limit beside the memory of the process, in bytes.
    pub(crate) other_charges: AtomicUsize,
    /// The members that are catching up from this one.
    pub(crate) transfers: Mutex<Vec<member_status::StateTransfer>>,
    /// How much has arrived of the snapshot that this member is receiving or storing.
    pub(crate) received_snapshot_bytes: Mutex<Option<u64>>,
    /// The Unix time of the last backup through the control socket; 0 if there was none.
    pub(crate) last_backup: std::sync::atomic::AtomicI64,
    /// The server lines that the last reload has replaced.
    pub(crate) former_server_lines: Mutex<Option<String>>,
    /// Whether `quorate init` has permitted this member to found an ensemble.
    pub(crate) is_initialized: AtomicBool,
    pub(crate) alarms: ActiveAlarms,
    pub(crate) disk: DiskActivity,
    /// Why the server no longer writes, if a write has failed.
    pub(crate) disk_failure: OnceLock<DiskFailure>,
    /// Notified once, when a disk that was full has enough space again.
    pub(crate) space_freed: Notify,
}

/// What the driver, the disk probe and the watchdog know about the log's disk.
#[derive(Debug, Default)]
pub(crate) struct DiskActivity {
    /// Whether no commit has finished since the probe last checked.
    pub(crate) is_idle: AtomicBool,
    /// Incremented at the start and at the end of a test sync, so odd while one runs.
    pub(crate) probe_changes: AtomicU64,
    /// Whether a test sync has run for so long that the member is not ready for more clients.
    pub(crate) is_hung: AtomicBool,
    /// The last sign of a slow disk.
    slow_at: Mutex<Option<Instant>>,
}

impl PublishedMemberState {
    /// Gives access to the driver's counters.
    pub(crate) fn counters<R>(&self, act: impl FnOnce(&mut ThreadCounters) -> R) -> R {
        act(&mut lock(&self.counters))
    }

    /// Publishes the member's role and progress. Only the driver calls it.
    pub(crate) fn set_role_status(&self, status: RoleStatus) {
        *lock(&self.role_status) = Some(Arc::new(status));
    }

    /// Publishes that the member has stopped serving clients, before its connections are closed.
    /// Returns the new status, which lasts until the driver publishes again.
    pub(crate) fn publish_not_serving(&self) -> Option<Arc<RoleStatus>> {
        let mut status = lock(&self.role_status);
        if let Some(before) = status.take() {
            *status = Some(Arc::new(before.as_not_serving()));
        }
        status.clone()
    }

    /// The member's role and progress in its ensemble; `None` on a standalone server.
    pub(crate) fn role_status(&self) -> Option<Arc<RoleStatus>> {
        lock(&self.role_status).clone()
    }

    /// Raises the alarm of a slow disk, or keeps it raised.
    pub(crate) fn report_slow_disk(&self) {
        *lock(&self.disk.slow_at) = Some(Instant::now());
        let message = "the disk is slow or hangs, so writes slow down or stop if the quorum needs \
                       this member: repair or resize the disk";
        self.alarms.set(AlarmKind::DiskSlow, Some(message.to_owned()));
    }

    /// Whether a slow disk was reported within this time.
    pub(crate) fn was_disk_slow_within(&self, time: Duration) -> bool {
        lock(&self.disk.slow_at).is_some_and(|at| at.elapsed() <= time)
    }

    /// Records how long a commit took. Only the driver calls it.
    pub(crate) fn record_commit_latency(&self, took: Duration) {
        self.disk.is_idle.store(false, Ordering::Relaxed);
        let took = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        let before = self.commit.load(Ordering::Relaxed);
        // A slow commit raises the estimate immediately, and faster commits lower it gradually: a
        // single fast commit says little about a slow disk.
        let average =
            if took > before { took } else { before - (before - took) / LATENCY_DECAY_DIVISOR };
        self.commit.store(average, Ordering::Relaxed);
    }

    /// Records a commit that has ended, if it was so slow that writes have piled up behind it.
    pub(crate) fn record_log_backlog(&self, took: Duration, ended: Time) {
        if took > BACKLOG_COMMIT_MIN {
            self.log_behind_until.store((ended + BACKLOG_TIME).0, Ordering::Relaxed);
        }
    }

    /// Whether the log is probably still writing what has piled up behind a slow commit.
    pub(crate) fn is_log_behind(&self, now: Time) -> bool {
        now.0 < self.log_behind_until.load(Ordering::Relaxed)
    }

    /// The current commit latency. Workers use it to decide whether to wait for a commit.
    pub(crate) fn commit_latency(&self) -> Duration {
        Duration::from_nanos(self.commit.load(Ordering::Relaxed))
    }
}

/// After a faster commit, the estimate drops by the difference, divided by this number.
const LATENCY_DECAY_DIVISOR: u64 = 16;
/// A healthy disk commits much faster, even beside a snapshot. A Totem member whose commits are
/// often slower leaves its ring.
const BACKLOG_COMMIT_MIN: Duration = Duration::from_millis(100);
/// How long the log counts as behind after such a commit.
const BACKLOG_TIME: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::{PublishedMemberState, Time};
    use std::time::Duration;

    #[test]
    fn log_is_behind_only_for_a_while_after_a_slow_commit() {
        let published = PublishedMemberState::default();
        let is_behind_at = |ms| published.is_log_behind(Time::from_millis(ms));
        published.record_log_backlog(Duration::from_millis(100), Time::from_millis(1000));
        assert!(!is_behind_at(1000));
        published.record_log_backlog(Duration::from_millis(500), Time::from_millis(2000));
        assert!(is_behind_at(3900) && !is_behind_at(4000));
    }

    #[test]
    fn a_slow_commit_counts_at_once_and_is_forgotten_after_many_fast_ones() {
        let published = PublishedMemberState::default();
        let [fast, slow] = [Duration::from_micros(10), Duration::from_millis(20)];
        published.record_commit_latency(fast);
        assert_eq!(published.commit_latency(), fast);
        published.record_commit_latency(slow);
        assert_eq!(published.commit_latency(), slow);
        published.record_commit_latency(fast);
        assert!(published.commit_latency() > slow / 2);
        (0..300).for_each(|_| published.record_commit_latency(fast));
        assert!(published.commit_latency() < 2 * fast);
    }
}
