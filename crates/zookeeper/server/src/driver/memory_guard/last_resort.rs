//! What a member does when it is about to reach the system's limit.
//!
//! If the watches are the largest user, the member closes the connections with the most. A restart
//! would drop every client, and they would all set the same watches again.
//!
//! Only the member that admits a write can refuse it, and its own heap may be compact. A fragmented
//! member therefore takes a snapshot and restarts itself. A cgroup's other charges never cause a
//! restart, because it would not remove them.

use super::MemberDriver;
use crate::process::memory::{ProcessSize, percent_of};
use crate::settings::pool::PoolShares;
use base::Time;
use node::SnapshotStartResult;
use std::time::Duration;

impl MemberDriver {
    /// Frees memory if the process is about to be killed.
    pub(super) fn take_last_resort(&mut self, now: Time, size: ProcessSize, used: PoolShares) {
        let guard = &mut self.memory_guard;
        let (max, initial) = (guard.system.bytes, *guard.initial_size.get_or_insert(size.charged));
        if needs_fewer_watches(guard.room, size.resident, used) {
            if now >= guard.next_eviction {
                guard.next_eviction = now + EVICTION_PAUSE;
                // Limits do not rise during a shortage, so the watches cannot come back.
                guard.limits.watches = used.watches - used.watches / EVICTED_DIVISOR;
                self.apply_memory_limits(used);
            }
        } else if needs_restart(max, size.charged, initial, used) {
            self.begin_memory_restart(size.charged);
        }
    }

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

/// Whether the process is about to fill its `room`, and the watches are a main cause. It takes the
/// `resident` size, because under `ulimit` closing connections would not lower the charged one.
fn needs_fewer_watches(room: usize, resident: usize, used: PoolShares) -> bool {
    resident >= percent_of(room, LAST_RESORT_PERCENT) && used.watches > used.tree.max(room / 4)
}

/// Whether a process of this `size` is about to reach the limit `max`, and a restart would prevent
/// that. It would not if the data is simply too large, or if the process was as large at its start.
fn needs_restart(max: usize, size: usize, initial: usize, used: PoolShares) -> bool {
    let step = max / 50;
    size >= percent_of(max, LAST_RESORT_PERCENT).max(initial + step)
        && size.saturating_sub(used.sum()) >= max / 5
        && used.tree >= step
}

/// The share of the limit from which a member closes watchers or restarts.
const LAST_RESORT_PERCENT: usize = 95;
/// One eviction frees this part of the watches.
const EVICTED_DIVISOR: usize = 8;
/// The time for removing those watches, and for returning their pages to the system.
const EVICTION_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{PoolShares, needs_fewer_watches, needs_restart};

    #[test]
    fn watchers_are_closed_only_if_they_are_the_largest_user() {
        let used = PoolShares { tree: 30, watches: 700, buffers: 0 };
        assert!(needs_fewer_watches(1000, 960, used) && !needs_fewer_watches(1000, 940, used));
        for (tree, watches) in [(400, 300), (30, 200)] {
            assert!(!needs_fewer_watches(1000, 960, PoolShares { tree, watches, ..used }));
        }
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
