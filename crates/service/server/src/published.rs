//! State that the driver publishes for other threads. Those threads must not wait for the driver,
//! because it may be waiting for the disk.

use crate::alarms::Alarms;
use crate::counters::Counters;
use crate::disk_failure::DiskFailure;
use crate::elections::Elections;
use crate::limit_log::LimitLog;
use crate::standing::Standing;
use crate::sync::lock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;

/// Counters, the commit latency, and the member's role. The locks are held only briefly.
#[derive(Debug, Default)]
pub(crate) struct Published {
    counters: Mutex<Counters>,
    /// The current commit latency in nanoseconds: see [`Published::commit_took`].
    commit: AtomicU64,
    /// The member's role and progress in its ensemble; `None` on a standalone server.
    standing: Mutex<Option<Arc<Standing>>>,
    pub(crate) elections: Mutex<Elections>,
    pub(crate) limit_log: LimitLog,
    /// The limit for the tree's memory that is in effect.
    pub(crate) tree_limit: AtomicUsize,
    pub(crate) alarms: Alarms,
    /// Why the server no longer writes, if a write has failed.
    pub(crate) disk_failure: OnceLock<DiskFailure>,
    /// Notified once, when a disk that was full has enough space again.
    pub(crate) space_freed: Notify,
}

impl Published {
    /// Gives access to the driver's counters.
    pub(crate) fn counters<R>(&self, act: impl FnOnce(&mut Counters) -> R) -> R {
        act(&mut lock(&self.counters))
    }

    /// Publishes the member's role and progress. Only the driver calls it.
    pub(crate) fn stands(&self, standing: Standing) {
        *lock(&self.standing) = Some(Arc::new(standing));
    }

    /// Publishes that the member has stopped serving clients, before its connections are closed.
    /// Only the driver calls it.
    pub(crate) fn stop_serving(&self) {
        let mut standing = lock(&self.standing);
        if let Some(before) = standing.take() {
            *standing = Some(Arc::new(before.without_service()));
        }
    }

    /// The member's role and progress in its ensemble; `None` on a standalone server.
    pub(crate) fn standing(&self) -> Option<Arc<Standing>> {
        lock(&self.standing).clone()
    }

    /// Records how long a commit took. Only the driver calls it.
    pub(crate) fn commit_took(&self, took: Duration) {
        let took = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        let before = self.commit.load(Ordering::Relaxed);
        // A slow commit raises the estimate immediately, and faster commits lower it gradually: a
        // single fast commit says little about a slow disk.
        let average = if took > before { took } else { before - (before - took) / SMOOTHING };
        self.commit.store(average, Ordering::Relaxed);
    }

    /// The current commit latency. Workers use it to decide whether to wait for a commit.
    pub(crate) fn commit(&self) -> Duration {
        Duration::from_nanos(self.commit.load(Ordering::Relaxed))
    }
}

/// After a faster commit, the estimate drops by `(estimate - commit time) / SMOOTHING`.
const SMOOTHING: u64 = 16;

#[cfg(test)]
mod tests {
    use super::Published;
    use std::time::Duration;

    #[test]
    fn a_slow_commit_counts_at_once_and_is_forgotten_after_many_fast_ones() {
        let published = Published::default();
        let [fast, slow] = [Duration::from_micros(10), Duration::from_millis(20)];
        published.commit_took(fast);
        assert_eq!(published.commit(), fast);
        published.commit_took(slow);
        assert_eq!(published.commit(), slow);
        published.commit_took(fast);
        assert!(published.commit() > slow / 2);
        (0..300).for_each(|_| published.commit_took(fast));
        assert!(published.commit() < 2 * fast);
    }
}
