//! Lowers the limits while the process is close to the memory limit of the system.
//!
//! The tree's size is an estimate that leaves out fragmentation. If a client deletes most of its
//! small znodes and then creates larger ones, the freed memory is of no use, and the process grows
//! although the tree does not. The allocator also keeps freed memory, so a large process alone is
//! no reason to refuse writes. The guard therefore stops the tree only when the process is large
//! *and grows with the tree*, and lets it continue when znodes have been deleted.
//!
//! A fragmented tree takes memory that the budget assigns to others. Watches and buffers therefore
//! get only what is really left, and a state transfer frees the old tree if both do not fit.
//!
//! Only the member that admits a write can refuse it, and its own heap may be compact. As a last
//! resort, a fragmented member therefore takes a snapshot and restarts itself.

use super::MemberDriver;
use crate::peers::LinkEvent;
use crate::process::memory::{ProcessMemoryLimit, percent_of};
use crate::settings::Settings;
use crate::state::hub::MemberSharedState;
use crate::status::published::PublishedMemberState;
use base::Time;
use keeper::WriteLimits;
use node::{Member, SnapshotStartResult};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Watches the memory of the process.
#[derive(Debug)]
pub(crate) struct MemoryPressureMonitor {
    /// The limits while the guard does not interfere.
    limits: WriteLimits,
    process: Option<ProcessMemoryLimit>,
    reviewed_at: Time,
    policy: TreeGrowthLimiter,
    /// The size of the process at the first review.
    initial_size: Option<usize>,
    /// Whether the member has stopped, and the server restarts when the snapshot has ended.
    is_restart_pending: bool,
    has_warned_of_log: bool,
}

#[derive(Debug, Default)]
struct TreeGrowthLimiter {
    /// The size of the process from which further growth counts; 0 while the process is small.
    process_mark: usize,
    /// The smallest size of the tree since that mark was set.
    tree_low: usize,
    /// The size at which the tree was stopped.
    stopped_at: Option<usize>,
}

impl MemoryPressureMonitor {
    /// Gives a new member the limits that follow from the memory budget.
    pub(crate) fn apply_limits(
        member: &mut Member<MemberSharedState>,
        settings: &Settings,
        published: &PublishedMemberState,
    ) -> MemoryPressureMonitor {
        let limits = settings.write_limits();
        member.set_write_limits(limits);
        member.set_log_backlog_max(settings.startup_log_bytes() as u64);
        member.set_transfer_backlog_max(settings.peer_queue_bytes() / 2);
        published.tree_limit.store(limits.tree_bytes, Ordering::Relaxed);
        MemoryPressureMonitor {
            limits,
            process: ProcessMemoryLimit::of_system(),
            reviewed_at: Time::ZERO,
            policy: TreeGrowthLimiter::default(),
            initial_size: None,
            is_restart_pending: false,
            has_warned_of_log: false,
        }
    }
}

impl MemberDriver {
    /// Updates the tree's limit, unless that was done a moment ago.
    #[inline]
    pub(super) fn check_memory_if_due(&mut self, now: Time) {
        if now.since(self.memory_guard.reviewed_at) >= REVIEW_EVERY {
            self.memory_guard.reviewed_at = now;
            self.check_memory();
        }
    }

    /// Takes the messages out of `facts` while the log is overfull, and puts them back afterwards.
    /// A link reads no further while its messages wait. Other events pass, so that links can close.
    #[cold]
    pub(super) fn defer_messages_if_log_full(&mut self, facts: &mut Vec<LinkEvent>) {
        if !self.member.is_log_overfull() {
            facts.splice(..0, self.deferred_messages.drain(..));
            self.memory_guard.has_warned_of_log = false;
            return;
        }
        if !std::mem::replace(&mut self.memory_guard.has_warned_of_log, true) {
            tracing::warn!(
                "a longer log could not be loaded at the next start: this member takes no messages \
                 from the others until a snapshot is complete"
            );
        }
        defer_messages(facts, &mut self.deferred_messages, |fact| self.peers.is_obsolete(fact));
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

    fn check_memory(&mut self) {
        let MemoryPressureMonitor { limits, process: Some(process), policy, initial_size, .. } =
            &mut self.memory_guard
        else {
            return;
        };
        let Some(used) = process.used() else { return };
        let clients = self
            .hub
            .limit_memory_growth(percent_of(process.bytes, CLIENTS_PERCENT).saturating_sub(used));
        if used >= percent_of(process.bytes, DISCARD_PERCENT) && self.member.discard_tree() {
            tracing::warn!(used, "no memory for two trees: freed the old one during the transfer");
        }
        let (before, tree) = (policy.stopped_at, self.hub.tree().memory());
        policy.update(process.bytes, used, tree);
        let usage = MemoryUsage { used, initial: *initial_size.get_or_insert(used), tree, clients };
        let must_compact = usage.needs_restart(process.bytes);
        if policy.stopped_at != before {
            let mut limits = *limits;
            limits.tree_bytes = limits.tree_bytes.min(policy.stopped_at.unwrap_or(usize::MAX));
            self.member.set_write_limits(limits);
            self.published.tree_limit.store(limits.tree_bytes, Ordering::Relaxed);
        }
        if must_compact {
            self.begin_memory_restart(used);
        }
    }
}

/// Moves the messages from `facts` to `deferred`, and drops the earlier ones of closed links. A new
/// message is always kept: its link may look closed only because `facts` has yet to open it.
fn defer_messages(
    facts: &mut Vec<LinkEvent>,
    deferred: &mut Vec<LinkEvent>,
    is_obsolete: impl Fn(&LinkEvent) -> bool,
) {
    deferred.retain(|fact| !is_obsolete(fact));
    let is_message =
        |fact: &mut LinkEvent| matches!(fact, LinkEvent::Received { .. } | LinkEvent::UdpReadable);
    deferred.extend(facts.extract_if(.., is_message));
}

/// The memory of the process, and what explains it.
#[derive(Clone, Copy, Debug)]
struct MemoryUsage {
    used: usize,
    initial: usize,
    tree: usize,
    /// Watches and buffers.
    clients: usize,
}

impl MemoryUsage {
    /// Whether the process is about to reach the limit `max`, and a restart would prevent that. It
    /// would not if the data is simply too large, or if the process was as large at its start.
    fn needs_restart(self, max: usize) -> bool {
        self.used
            >= percent_of(max, COMPACT_PERCENT).max(self.initial + percent_of(max, STEP_PERCENT))
            && self.used.saturating_sub(self.tree + self.clients) >= percent_of(max, WASTED_PERCENT)
            && self.tree >= percent_of(max, STEP_PERCENT)
    }
}

impl TreeGrowthLimiter {
    /// `max` is the system's limit, and `used` the memory of the process.
    fn update(&mut self, max: usize, used: usize, tree: usize) {
        if used < percent_of(max, LARGE_PERCENT) {
            *self = TreeGrowthLimiter { tree_low: tree, ..TreeGrowthLimiter::default() };
            return;
        }
        let step = percent_of(max, STEP_PERCENT);
        self.tree_low = self.tree_low.min(tree);
        if self.stopped_at.is_some_and(|at| tree + step <= at) {
            (self.stopped_at, self.tree_low) = (None, tree);
        }
        if used >= self.process_mark.max(percent_of(max, LARGE_PERCENT)) + step {
            let has_tree_grown = tree >= self.tree_low + step / 2;
            self.stopped_at = self.stopped_at.or(has_tree_grown.then_some(tree));
            (self.process_mark, self.tree_low) = (used, tree);
        }
        if used >= percent_of(max, CRITICAL_PERCENT) {
            self.stopped_at = Some(tree);
        }
    }
}

/// Reading the memory of the process takes about 20 microseconds.
const REVIEW_EVERY: Duration = Duration::from_millis(20);
/// The share of the system's limit from which the guard watches the process grow.
const LARGE_PERCENT: usize = 70;
/// The growth of the process that stops the tree, and the deletions that let it continue.
const STEP_PERCENT: usize = 2;
/// From this share on, a member that receives a tree frees its own.
const DISCARD_PERCENT: usize = 80;
/// The share up to which watches and buffers may make the process grow. Below [`COMPACT_PERCENT`],
/// it leaves room for the queue to a paused member (10 %), the recent log entries (2.5 %), and the
/// requests in flight.
const CLIENTS_PERCENT: usize = 75;
/// From this share on, the tree does not grow at all.
const CRITICAL_PERCENT: usize = 90;
/// From this share on, a fragmented member restarts.
const COMPACT_PERCENT: usize = 93;
/// The unexplained memory from which a member counts as fragmented. The program and the recent log
/// entries take less.
const WASTED_PERCENT: usize = 35;

#[cfg(test)]
mod tests {
    use super::{LinkEvent, MemoryUsage, TreeGrowthLimiter, defer_messages};
    use broadcast::LinkId;

    #[test]
    fn first_message_of_a_link_that_is_not_open_yet_is_deferred_and_not_dropped() {
        let received = |link| LinkEvent::Received { link: LinkId(link), bytes: "hello".into() };
        let (mut facts, mut deferred) = (vec![received(2)], vec![received(1)]);
        defer_messages(&mut facts, &mut deferred, |_| true);
        assert!(facts.is_empty());
        assert!(matches!(deferred[..], [LinkEvent::Received { link: LinkId(2), .. }]));
    }

    /// The size at which the tree is stopped after each pair of process size and tree size.
    fn stops<const N: usize>(sizes: [(usize, usize); N]) -> [Option<usize>; N] {
        let mut policy = TreeGrowthLimiter::default();
        sizes.map(|(used, tree)| {
            policy.update(1000, used, tree);
            policy.stopped_at
        })
    }

    #[test]
    fn tree_stops_while_it_makes_a_large_process_grow_and_continues_after_deletes() {
        let sizes =
            [(690, 100), (725, 135), (725, 125), (725, 110), (730, 300), (750, 320), (600, 320)];
        assert_eq!(stops(sizes), [None, Some(135), Some(135), None, None, Some(320), None]);
    }

    #[test]
    fn memory_that_the_allocator_keeps_after_a_burst_does_not_stop_the_tree() {
        assert_eq!(stops([(300, 100), (850, 101), (850, 200), (860, 340)]), [None; 4]);
    }

    #[test]
    fn member_restarts_only_if_that_frees_memory() {
        let fragmented = MemoryUsage { used: 940, initial: 100, tree: 300, clients: 50 };
        assert!(fragmented.needs_restart(1000));
        let others = [
            MemoryUsage { used: 920, ..fragmented },
            MemoryUsage { tree: 800, ..fragmented },
            MemoryUsage { clients: 300, ..fragmented },
            MemoryUsage { initial: 935, ..fragmented },
            MemoryUsage { tree: 1, ..fragmented },
        ];
        assert_eq!(others.map(|usage| usage.needs_restart(1000)), [false; 5]);
    }

    #[test]
    fn nothing_grows_in_a_process_that_is_nearly_at_its_limit() {
        assert_eq!(stops([(300, 100), (900, 100), (900, 50)]), [None, Some(100), Some(50)]);
    }
}
