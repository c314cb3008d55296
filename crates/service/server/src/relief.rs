//! The relief thread, which serves a worker's connections while the worker waits for the disk.
//!
//! A worker leaves its runtime to drive the member, because most commits take less time than waking
//! another thread would. But any disk is slow at times, and the worker cannot know that in advance.
//! So while the member is being driven, this thread checks every 5 ms whether a worker has been
//! away in the same driver round since the previous check. If so, this thread runs that worker's
//! connections until the worker returns. Reads and four-letter words are therefore answered however
//! slow the disk is, even with a single worker. If commits stay slow, [`crate::journalist`] takes
//! them over.

use crate::service::{Service, Worker};
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::thread::{JoinHandle, Thread};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::Notify;

/// The handle that is used to wake and stop the relief thread.
#[derive(Debug, Default)]
pub(crate) struct Relief {
    thread: OnceLock<Thread>,
    /// Whether the thread is sleeping because no worker has left its runtime for a while. The next
    /// worker that leaves must wake it.
    is_asleep: AtomicBool,
    is_ending: AtomicBool,
}

/// Shows the relief thread whether a worker is away from its runtime.
#[derive(Debug, Default)]
pub(crate) struct Absences {
    /// Incremented when the worker leaves and when it returns, so it is odd while the worker is
    /// away.
    changes: AtomicU64,
    /// Notifies the relief thread, while it runs the worker's connections, that the worker has
    /// returned.
    back: Notify,
}

impl Absences {
    /// The counter value that identifies the current absence, if the worker is away.
    fn current(&self) -> Option<u64> {
        Some(self.changes.load(Ordering::SeqCst)).filter(|changes| changes % 2 == 1)
    }

    /// Waits until the worker has returned from that absence.
    async fn is_over(&self, absence: u64) {
        while self.current() == Some(absence) {
            self.back.notified().await;
        }
    }
}

impl Relief {
    /// Runs `act`, which may be slow, and marks the worker as away from its runtime meanwhile.
    pub(crate) fn away<R>(&self, worker: &Worker, act: impl FnOnce() -> R) -> R {
        worker.absences.changes.fetch_add(1, Ordering::SeqCst);
        if self.is_asleep.load(Ordering::SeqCst) {
            self.wake();
        }
        let result = act();
        worker.absences.changes.fetch_add(1, Ordering::SeqCst);
        worker.absences.back.notify_one();
        result
    }

    fn wake(&self) {
        if let Some(thread) = self.thread.get() {
            thread.unpark();
        }
    }

    /// Stops the thread. The workers must have stopped first.
    pub(crate) fn end(&self) {
        self.is_ending.store(true, Ordering::SeqCst);
        self.wake();
    }

    /// Waits until a worker has been away for too long. Returns the worker's index and the absence;
    /// `None` if the thread must stop.
    fn find(&self, workers: &[Arc<Worker>], seen: &mut Vec<u64>) -> Option<(usize, u64)> {
        let mut quiet = 0;
        while !self.is_ending.load(Ordering::SeqCst) {
            let now = workers.iter().map(|worker| worker.absences.changes.load(Ordering::SeqCst));
            let now: Vec<u64> = now.collect();
            let stays = |at: &usize| now[*at] % 2 == 1 && seen.get(*at) == Some(&now[*at]);
            if let Some(at) = (0..now.len()).find(stays) {
                return Some((at, now[at]));
            }
            quiet = if *seen == now { quiet + 1 } else { 0 };
            *seen = now;
            if quiet < IDLE_CHECKS_MAX {
                std::thread::park_timeout(CHECK_INTERVAL);
                continue;
            }
            // A worker that left before this flag was set is detected below. A worker that leaves
            // later wakes this thread.
            self.is_asleep.store(true, Ordering::SeqCst);
            if workers.iter().all(|worker| worker.absences.current().is_none()) {
                std::thread::park();
            }
            self.is_asleep.store(false, Ordering::SeqCst);
            quiet = 0;
        }
        None
    }
}

/// Starts the thread, for workers that run on these runtimes.
pub(crate) fn start(
    service: &Arc<Service>,
    runtimes: &[Arc<Runtime>],
) -> io::Result<JoinHandle<()>> {
    let (service, runtimes) = (Arc::clone(service), runtimes.to_vec());
    let for_thread = Arc::clone(&service);
    let thread = std::thread::Builder::new().name("relief".to_owned()).spawn(move || {
        let Service { relief, workers, .. } = &*for_thread;
        let mut seen = Vec::new();
        while let Some((at, absence)) = relief.find(workers, &mut seen) {
            runtimes[at].block_on(stand_in(&workers[at], absence));
        }
    })?;
    service.relief.thread.get_or_init(|| thread.thread().clone());
    Ok(thread)
}

/// Serves a worker's connections until the worker returns. Their writes wait in the inbox
/// meanwhile.
async fn stand_in(worker: &Worker, absence: u64) {
    let (mut wakes, mut over) = (pin!(worker.wakes.run()), pin!(worker.absences.is_over(absence)));
    poll_fn(|cx| match wakes.as_mut().poll(cx) {
        Poll::Ready(()) => Poll::Ready(()),
        Poll::Pending => over.as_mut().poll(cx),
    })
    .await;
}

/// The interval between two checks. A worker that is in the same round at two consecutive checks
/// has blocked its connections for at least this long.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// After this many checks without a change the thread sleeps, so that an idle server stays idle.
const IDLE_CHECKS_MAX: u32 = 4;
