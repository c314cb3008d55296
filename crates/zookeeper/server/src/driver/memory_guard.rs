//! Keeps the limits of the tree, the watches and the buffers current, as the pool fills and as the
//! operator changes the system's limit.
//!
//! A review measures the process, and then runs the job of each module below.

mod compaction;
mod copies;
mod last_resort;
mod limits;
mod shortage;
mod startup_log;

use super::MemberDriver;
use crate::process::memory::{MemoryBudget, SystemMemoryLimit};
use crate::process::sync::lock;
use crate::settings::Settings;
use crate::settings::pool::PoolShares;
use base::Time;
use node::Input;
use shortage::ShortageDetector;
use startup_log::StartupLogLimit;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Watches the memory of the process.
#[derive(Debug)]
pub(crate) struct MemoryPressureMonitor {
    /// The server's settings, with the current budget.
    settings: Settings,
    system: SystemMemoryLimit,
    /// What the other charges of a cgroup leave of the system's limit for this process.
    room: usize,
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
    /// No further watchers are closed before this time.
    next_eviction: Time,
    /// Whether the member has stopped, and the server restarts when the snapshot has ended.
    is_restart_pending: bool,
}

impl MemoryPressureMonitor {
    pub(crate) fn new(settings: &Settings, workers: usize) -> MemoryPressureMonitor {
        MemoryPressureMonitor {
            settings: settings.clone(),
            system: SystemMemoryLimit::read(),
            room: usize::MAX,
            workers: workers.max(1),
            limits: PoolShares::default(),
            reviewed_at: Time::ZERO,
            shortage: ShortageDetector::default(),
            is_compacting: false,
            next_release: Time::ZERO,
            startup_log: StartupLogLimit::default(),
            initial_size: None,
            next_eviction: Time::ZERO,
            is_restart_pending: false,
        }
    }

    /// Records the result of a snapshot.
    pub(super) fn record_snapshot(&mut self, result: &Input) {
        self.startup_log.record_snapshot(result);
    }

    /// The budget, or less if the system has no room for all of it.
    fn usable_bytes(&self) -> usize {
        self.settings.memory.bytes.min(self.room)
    }

    fn set_system_limit(&mut self, system: SystemMemoryLimit) {
        self.system = system;
        let budget = MemoryBudget::new(self.settings.config.limits.memory_budget_bytes, system);
        if std::mem::replace(&mut self.settings.memory, budget) != budget {
            tracing::info!(bytes = budget.bytes, source = budget.source, "memory budget");
        }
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
        let others = self.published.other_charges.load(Ordering::Relaxed);
        guard.room = guard.system.bytes.saturating_sub(others);
        let (size, used) = (guard.measure_process(now), self.shared.memory_usage());
        guard.shortage.update(guard.system.bytes, guard.room, size);
        let log_bytes = guard.startup_log.update(guard.settings.memory, used.tree);
        self.member.set_log_backlog_max(log_bytes as u64);
        self.apply_memory_limits(used);
        self.limit_snapshot_memory(size);
        self.discard_tree_if_necessary();
        self.compact_tree(size, since_review);
        self.take_last_resort(now, size, used);
    }
}

/// Reading the memory of the process takes about 20 microseconds.
const REVIEW_EVERY: Duration = Duration::from_millis(20);
/// The share of its room from which the process may not grow.
const SHORT_PERCENT: usize = 88;
