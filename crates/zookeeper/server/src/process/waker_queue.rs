//! Wakes many connections of one worker with one signal.
//!
//! Waking a task on another thread takes a system call, and a batch of replies would need one such
//! call per connection. So the replying thread queues the wakers here and signals once. A task on
//! the worker's own thread then wakes the connections. Waking a task from its own thread costs
//! almost nothing.
//!
//! Guarantee: every queued waker is woken, even if others are queued concurrently.

use crate::process::sync::lock;
use std::sync::Mutex;
use std::task::Waker;
use tokio::sync::Notify;

/// The queued wakers for one worker's thread.
#[derive(Debug, Default)]
pub(crate) struct WakerQueue {
    waiting: Mutex<Vec<Waker>>,
    signal: Notify,
}

impl WakerQueue {
    /// Queues a waker. Returns whether it is the first, in which case the caller must call
    /// [`WakerQueue::signal`] later.
    pub(crate) fn push(&self, waker: Waker) -> bool {
        let mut waiting = lock(&self.waiting);
        waiting.push(waker);
        waiting.len() == 1
    }

    /// Tells the worker's thread to wake all queued wakers.
    pub(crate) fn signal(&self) {
        self.signal.notify_one();
    }

    /// Wakes the queued wakers in an endless loop. One task on the worker's thread runs this.
    pub(crate) async fn run(&self) {
        let mut woken = Vec::new();
        loop {
            self.signal.notified().await;
            std::mem::swap(&mut *lock(&self.waiting), &mut woken);
            woken.drain(..).for_each(Waker::wake);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::WakerQueue;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Wake, Waker};
    use tokio::runtime::Builder;
    use tokio::task::yield_now;

    #[derive(Default)]
    struct WakeCounter(AtomicUsize);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    #[test]
    fn one_signal_wakes_all_queued_wakers() {
        let runtime = Builder::new_current_thread().build().unwrap();
        let (queue, counter) = (Arc::new(WakerQueue::default()), Arc::new(WakeCounter::default()));
        let waker = || Waker::from(Arc::clone(&counter));
        runtime.block_on(async {
            let for_task = Arc::clone(&queue);
            tokio::spawn(async move { for_task.run().await });
            for expected in [3, 6] {
                assert!(queue.push(waker()));
                assert!(!queue.push(waker()));
                assert!(!queue.push(waker()));
                yield_now().await;
                assert_eq!(counter.0.load(Ordering::SeqCst), expected - 3, "no signal was sent");
                queue.signal();
                while counter.0.load(Ordering::SeqCst) < expected {
                    yield_now().await;
                }
            }
        });
    }
}
