//! The standby thread, which serves a worker's connections while the worker waits for the disk.
//!
//! A worker leaves its async runtime to drive the member, and serves no connections during that
//! *absence*. Most absences are short, but any sync may stall. So while the member is busy, this
//! thread checks the workers every 5 ms. If it sees the same absence twice, it runs that worker's
//! connections until the worker returns. Reads and four-letter words are therefore answered however
//! slow the disk is, even with a single worker. One thread is enough, because only the worker that
//! has locked the driver waits for the disk.
//!
//! The thread polls, because telling it about each absence would cost the wake-up that the worker
//! saves by driving. Invariant: it stays asleep only while no worker is absent.

use super::helper_thread::HelperThread;
use super::primitives::Notify;
use super::primitives::park_timeout;
use super::primitives::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use crossbeam_utils::CachePadded;
use std::pin::{Pin, pin};
use std::time::Duration;

/// The standby thread, and the workers that it watches.
#[derive(Debug, Default)]
pub(crate) struct Standby {
    pub(crate) thread: HelperThread,
    /// Whether the thread has stopped checking, so that the next worker to leave must wake it.
    is_asleep: AtomicBool,
    workers: Vec<CachePadded<Absences>>,
}

impl Standby {
    pub(super) fn new(workers: usize) -> Standby {
        let workers = (0..workers).map(|_| CachePadded::default()).collect();
        Standby { workers, ..Standby::default() }
    }

    /// The body of the thread. `serve_until` must run a worker's connections until the future
    /// completes.
    pub(crate) fn run(&self, serve_until: impl Fn(usize, Pin<&mut dyn Future<Output = ()>>)) {
        let mut idle_checks = 0;
        while !self.thread.is_stopping() {
            let before = self.absences_begun();
            park_timeout(CHECK_INTERVAL);
            for (worker, absences) in self.workers.iter().enumerate() {
                if !absences.has_ended(before[worker]) {
                    serve_until(worker, pin!(absences.wait_for_end(before[worker])));
                }
            }
            idle_checks = if self.absences_begun() == before { idle_checks + 1 } else { 0 };
            if idle_checks == IDLE_CHECKS_MAX {
                self.sleep_while_idle();
                idle_checks = 0;
            }
        }
    }

    /// Runs `act`, which may block, as an absence of this worker.
    pub(super) fn while_absent<R>(&self, worker: usize, act: impl FnOnce() -> R) -> R {
        let absences = &self.workers[worker];
        let begun = absences.begun.fetch_add(1, SeqCst);
        if self.is_asleep.load(SeqCst) {
            self.thread.wake();
        }
        let result = act();
        let ended = absences.ended.fetch_add(1, SeqCst);
        assert_eq!(begun, ended, "a worker returns before it leaves again");
        absences.one_ended.notify_one();
        result
    }

    fn sleep_while_idle(&self) {
        // The check finds a worker that left before the flag was set. A later one sees the flag.
        self.is_asleep.store(true, SeqCst);
        if self.workers.iter().all(|absences| absences.has_ended(absences.begun.load(SeqCst))) {
            self.thread.park();
        }
        self.is_asleep.store(false, SeqCst);
    }

    fn absences_begun(&self) -> Vec<u64> {
        self.workers.iter().map(|absences| absences.begun.load(SeqCst)).collect()
    }
}

/// Counts the absences of one worker, which are numbered from 1.
#[derive(Debug, Default)]
struct Absences {
    begun: AtomicU64,
    ended: AtomicU64,
    one_ended: Notify,
}

impl Absences {
    fn has_ended(&self, absence: u64) -> bool {
        self.ended.load(SeqCst) >= absence
    }

    async fn wait_for_end(&self, absence: u64) {
        while !self.has_ended(absence) {
            self.one_ended.notified().await;
        }
    }
}

/// The interval between two checks. A blocked worker is noticed after one to two intervals.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// After this many checks without a new absence the thread sleeps, so an idle server stays idle.
const IDLE_CHECKS_MAX: u32 = 4;
