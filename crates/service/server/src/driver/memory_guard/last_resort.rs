//! What a member does when it is about to reach the system's limit.
//!
//! Only the member that admits a write can refuse it, and its own heap may be compact. As a last
//! resort, a fragmented member therefore takes a snapshot and restarts itself.

use super::MemberDriver;
use crate::process::memory::percent_of;
use crate::settings::pool::PoolShares;
use node::SnapshotStartResult;

impl MemberDriver {
    /// Has the server restart if it was waiting for this snapshot to do so.
    pub(crate) fn finish_memory_restart(&mut self) {
        if self.memory_guard.is_restart_pending {
            self.failure.mark_transient();
            self.failure.report("the memory is fragmented".to_owned());
        }
    }

    /// Stops the member, so that the process grows no further, and takes a snapshot. Without one,
    /// the restart would replay the log and fragment the heap in the same way.
    #[cold]
    pub(super) fn begin_memory_restart(&mut self, used: usize) {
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

/// Whether a process of this `size` is about to reach the limit `max`, and a restart would prevent
/// that. It would not if the data is simply too large, or if the process was as large at its start.
pub(super) fn needs_restart(max: usize, size: usize, initial: usize, used: PoolShares) -> bool {
    let step = max / 50;
    size >= percent_of(max, RESTART_PERCENT).max(initial + step)
        && size.saturating_sub(used.sum()) >= max / 5
        && used.tree >= step
}

/// The share from which a fragmented member restarts.
const RESTART_PERCENT: usize = 95;

#[cfg(test)]
mod tests {
    use super::{PoolShares, needs_restart};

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
