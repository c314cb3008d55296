//! Keeps the limits of the tree, the watches and the buffers current, as the pool fills and as the
//! operator changes the system's limit.
//!
//! The pool's sizes are estimates that leave out fragmentation. If a client deletes most of its
//! small znodes and then creates larger ones, the freed memory is of no use, and the process grows
//! although the tree does not. A large process therefore compacts its tree. The allocator's own
//! blocks cannot be moved, so nothing may grow while the process is close to the system's limit.
//!
//! Only the member that admits a write can refuse it, and its own heap may be compact. As a last
//! resort, a fragmented member therefore takes a snapshot and restarts itself.

mod startup_log;

use super::MemberDriver;
use crate::process::memory::{MemoryBudget, ProcessSize, SystemMemoryLimit, percent_of};
use crate::process::sync::lock;
use crate::settings::Settings;
use crate::settings::pool::PoolShares;
use crate::state::limits::ResourceLimits;
use base::Time;
use keeper::ConnectionLimits;
use node::{Input, SnapshotStartResult};
use startup_log::StartupLogLimit;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Watches the memory of the process.
#[derive(Debug)]
pub(crate) struct MemoryPressureMonitor {
    /// The server's settings, with the current budget.
    settings: Settings,
    system: SystemMemoryLimit,
    workers: usize,
    /// The limits that apply now.
    limits: PoolShares,
    reviewed_at: Time,
    shortage: ShortageDetector,
    is_compacting: bool,
    /// The allocator is not asked for its free pages again before this time.
    next_release: Time,
    startup_log: StartupLogLimit,
    /// The size of the process at the first review.
    initial_size: Option<usize>,
    /// Whether the member has stopped, and the server restarts when the snapshot has ended.
    is_restart_pending: bool,
}

/// Decides whether the process is too large to grow.
#[derive(Debug, Default)]
struct ShortageDetector {
    /// The resident size at which the shortage began; `None` while there is none.
    began_at: Option<usize>,
    /// `ulimit` also counts free pages, so a process can stay large after a shortage. It is short
    /// again when it grows beyond this size.
    tolerated: usize,
}

impl MemoryPressureMonitor {
    pub(crate) fn new(settings: &Settings, workers: usize) -> MemoryPressureMonitor {
        MemoryPressureMonitor {
            settings: settings.clone(),
            system: SystemMemoryLimit::read(),
            workers: workers.max(1),
            limits: PoolShares::default(),
            reviewed_at: Time::ZERO,
            shortage: ShortageDetector::default(),
            is_compacting: false,
            next_release: Time::ZERO,
            startup_log: StartupLogLimit::default(),
            initial_size: None,
            is_restart_pending: false,
        }
    }

    /// Records the result of a snapshot.
    pub(super) fn record_snapshot(&mut self, result: &Input) {
        self.startup_log.record_snapshot(result);
    }

    fn set_system_limit(&mut self, system: SystemMemoryLimit) {
        self.system = system;
        let budget = MemoryBudget::new(self.settings.config.limits.memory_budget_bytes, system);
        if std::mem::replace(&mut self.settings.memory, budget) != budget {
            tracing::info!(bytes = budget.bytes, source = budget.source, "memory budget");
        }
    }

    /// The size of the process. A large process first returns its free pages to the system.
    fn measure_process(&mut self, now: Time) -> ProcessSize {
        let size = self.system.process_size();
        if size.charged < percent_of(self.system.bytes, SHORT_PERCENT) || now < self.next_release {
            return size;
        }
        let began = Instant::now();
        allocator::release_free_memory();
        self.next_release = now + began.elapsed() * RELEASE_PAUSE_FACTOR;
        self.system.process_size()
    }

    /// The limits of each connection. Every worker may build one reply beyond the buffers' limit,
    /// so the default for a reply halves until they all fit, and doubles if there is room to spare.
    fn connection_limits(&self, used: PoolShares) -> ConnectionLimits {
        let free = percent_of(self.settings.memory.bytes, SHORT_PERCENT)
            .saturating_sub(used.tree + used.watches);
        let spare = free.saturating_sub(self.limits.buffers) / self.workers;
        let mut limits = ResourceLimits::of_connection(&self.settings, spare);
        let fitting = (free / self.workers).max(self.settings.keeper.field_size_max * 2);
        while limits.reply_bytes > fitting && self.settings.config.limits.held.reply_bytes.is_none()
        {
            limits.reply_bytes /= 2;
        }
        limits
    }
}

impl MemberDriver {
    /// Updates the limits and the size of an incoming tree, unless that was done a moment ago.
    #[inline]
    pub(super) fn check_memory_if_due(&mut self, now: Time) {
        if now.since(self.memory_guard.reviewed_at) >= REVIEW_EVERY {
            self.check_memory(now);
            self.report_incoming_tree(now);
        }
    }

    pub(super) fn check_memory(&mut self, now: Time) {
        let guard = &mut self.memory_guard;
        let since_review = now.since(std::mem::replace(&mut guard.reviewed_at, now));
        lock(&self.published.system_memory)
            .take()
            .into_iter()
            .for_each(|it| guard.set_system_limit(it));
        let (size, used, max) =
            (guard.measure_process(now), self.shared.memory_usage(), guard.system.bytes);
        let initial = *guard.initial_size.get_or_insert(size.charged);
        guard.shortage.update(max, size);
        let log_bytes = guard.startup_log.update(guard.settings.memory, used.tree);
        self.member.set_log_backlog_max(log_bytes as u64);
        self.apply_memory_limits(used);
        self.limit_snapshot_memory(size);
        self.discard_tree_if_necessary();
        self.compact_tree(size, (since_review / COMPACTION_TIME_DIVISOR).min(REVIEW_EVERY));
        if needs_restart(max, size.charged, initial, used) {
            self.begin_memory_restart(size.charged);
        }
    }

    /// Totem's snapshots keep the old version of each znode that changes, and a few small requests
    /// can change them all. They get the memory that the process does not use.
    fn limit_snapshot_memory(&self, size: ProcessSize) {
        let (system, tree) = (self.memory_guard.system, self.shared.tree());
        let others = (size.resident + system.stack_bytes()).saturating_sub(tree.walk_memory());
        let free = percent_of(system.bytes, SHORT_PERCENT).saturating_sub(others);
        tree.limit_walk_memory(free.max(system.bytes / SNAPSHOT_MEMORY_DIVISOR));
    }

    /// Compacts the tree for about `time`, if the process is large and that frees much.
    fn compact_tree(&mut self, size: ProcessSize, time: Duration) {
        let guard = &mut self.memory_guard;
        let budget = guard.settings.memory.bytes.min(guard.system.bytes);
        if !guard.is_compacting && size.charged > budget / 2 {
            guard.is_compacting = self.shared.tree().reclaimable_bytes() > budget / WASTE_DIVISOR;
        }
        let began = Instant::now();
        while guard.is_compacting && began.elapsed() < time {
            guard.is_compacting = self.shared.tree_for_maintenance().compact_next_nodes();
        }
    }

    fn apply_memory_limits(&mut self, used: PoolShares) {
        let guard = &mut self.memory_guard;
        let (pool, before) = (guard.settings.memory_pool(), guard.limits);
        let is_short = guard.shortage.began_at.is_some();
        let was_short = self.published.is_memory_short.swap(is_short, Ordering::Relaxed);
        guard.limits = match is_short {
            true => pool.stopped_limits(used, if was_short { before } else { pool.limits(used) }),
            false => pool.limits(used),
        };
        if guard.limits.tree != before.tree {
            let mut limits = guard.settings.write_limits();
            limits.tree_bytes = guard.limits.tree;
            self.member.set_write_limits(limits);
            self.published.tree_limit.store(limits.tree_bytes, Ordering::Relaxed);
        }
        self.shared.set_client_limits(guard.limits, guard.connection_limits(used));
    }

    /// Frees this member's tree if the one that replaces it does not fit beside it.
    pub(super) fn discard_tree_if_necessary(&mut self) {
        let (guard, own) = (&self.memory_guard, self.shared.tree().memory());
        let other = match self.member.received_tree_bytes() {
            Some(bytes) => usize::try_from(bytes).unwrap_or(usize::MAX),
            None if self.member.is_reloading_tree() => own,
            None => return,
        };
        let is_short = guard.shortage.began_at.is_some()
            || own.saturating_add(other) > guard.settings.memory.pool_bytes();
        if is_short && self.member.discard_tree() {
            allocator::release_free_memory();
            tracing::info!("no memory for two trees: freed the old one, whose files stay");
        }
    }

    /// How much log there is memory for, as a percentage of the tree. The entries are copied twice
    /// on their way to another member.
    pub(super) fn spare_memory_per_tree(&self) -> usize {
        let used = self.shared.memory_usage();
        let free = percent_of(self.memory_guard.settings.memory.bytes, SHORT_PERCENT)
            .saturating_sub(used.sum());
        free / 3 / (used.tree / 100).max(1)
    }

    /// Has the server restart if it was waiting for this snapshot to do so.
    pub(super) fn finish_memory_restart(&mut self) {
        if self.memory_guard.is_restart_pending {
            self.failure.mark_transient();
            self.failure.report("the memory is fragmented".to_owned());
        }
    }

    /// Stops the member, so that the process grows no further, and takes a snapshot. Without one,
    /// the restart would replay the log and fragment the heap in the same way.
    #[cold]
    fn begin_memory_restart(&mut self, used: usize) {
        self.commit_all(); // the snapshot must not be ahead of the log
        if self.has_stopped || self.journal.is_none() {
            return;
        }
        match self.member.begin_snapshot_now(self.clock.now()) {
            SnapshotStartResult::Unsettled => return,
            SnapshotStartResult::Yes => self.snapshot_due = true,
            SnapshotStartResult::Busy => {}
        }
        tracing::warn!(
            used,
            "the memory is fragmented and nearly full: restarting after a snapshot"
        );
        self.memory_guard.is_restart_pending = true;
        self.stop_member();
    }
}

impl ShortageDetector {
    /// `max` is the system's limit.
    fn update(&mut self, max: usize, size: ProcessSize) {
        if size.charged < percent_of(max, SHORT_PERCENT) {
            *self = ShortageDetector::default();
        } else if self.began_at.take_if(|at| size.resident + max / 10 <= *at).is_some() {
            self.tolerated = size.charged + max / 100;
        } else if size.charged >= self.tolerated {
            self.began_at.get_or_insert(size.resident);
        }
    }
}

/// Whether a process of this `size` is about to reach the limit `max`, and a restart would prevent
/// that. It would not if the data is simply too large, or if the process was as large at its start.
fn needs_restart(max: usize, size: usize, initial: usize, used: PoolShares) -> bool {
    let step = max / 50;
    size >= percent_of(max, RESTART_PERCENT).max(initial + step)
        && size.saturating_sub(used.sum()) >= max / 5
        && used.tree >= step
}

/// Reading the memory of the process takes about 20 microseconds.
const REVIEW_EVERY: Duration = Duration::from_millis(20);
/// The share of the system's limit from which nothing may grow.
const SHORT_PERCENT: usize = 88;
/// The share from which a fragmented member restarts.
const RESTART_PERCENT: usize = 95;
/// Snapshots always get this part of the system's limit.
const SNAPSHOT_MEMORY_DIVISOR: usize = 32;
/// A compaction begins when it would free this part of the budget.
const WASTE_DIVISOR: usize = 32;
/// A compaction takes at most this part of the time.
const COMPACTION_TIME_DIVISOR: u32 = 4;
/// Returning free pages takes at most this part of the time.
const RELEASE_PAUSE_FACTOR: u32 = 20;

#[cfg(test)]
mod tests {
    use super::{PoolShares, ProcessSize, ShortageDetector, needs_restart};

    /// Whether there is a shortage after each pair of charged and resident size.
    fn shortages<const N: usize>(sizes: [(usize, usize); N]) -> [bool; N] {
        let mut detector = ShortageDetector::default();
        sizes.map(|(charged, resident)| {
            detector.update(1000, ProcessSize { charged, resident });
            detector.began_at.is_some()
        })
    }

    #[test]
    fn nothing_grows_while_the_process_is_close_to_its_limit() {
        let sizes = [879, 880, 900, 885, 870].map(|size| (size, size));
        assert_eq!(shortages(sizes), [false, true, true, true, false]);
    }

    #[test]
    fn free_pages_that_ulimit_counts_can_be_reused_until_the_process_grows_again() {
        let sizes = [(890, 860), (890, 800), (890, 400), (895, 700), (900, 710)];
        assert_eq!(shortages(sizes), [true, true, false, false, true]);
    }

    #[test]
    fn member_restarts_only_if_that_frees_memory() {
        let used = PoolShares { tree: 300, watches: 50, buffers: 0 };
        assert!(needs_restart(1000, 960, 100, used));
        assert!(!needs_restart(1000, 940, 100, used) && !needs_restart(1000, 960, 950, used));
        for used in [
            PoolShares { tree: 800, ..used },
            PoolShares { watches: 500, ..used },
            PoolShares { tree: 1, ..used },
        ] {
            assert!(!needs_restart(1000, 960, 100, used), "{used:?}");
        }
    }
}
