//! A monitor: a shared value that both threads and async tasks can modify and wait on.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

/// A value protected by a lock, which is only held briefly.
#[derive(Debug, Default)]
pub(crate) struct WaitableMutex<T> {
    inner: Mutex<ValueAndWaiters<T>>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct ValueAndWaiters<T> {
    value: T,
    /// Number of waiting threads. If it is zero, the system call to notify them is skipped.
    threads: usize,
    /// Wakers of the waiting tasks.
    tasks: Vec<Waker>,
}

impl<T> WaitableMutex<T> {
    /// Modifies the value. The closure also returns whether waiters should be woken.
    pub(crate) fn modify_and_notify<R>(&self, change: impl FnOnce(&mut T) -> (R, bool)) -> R {
        let mut waiters = self.lock();
        let (result, is_news) = change(&mut waiters.value);
        if is_news {
            self.wake_waiters(waiters);
        }
        result
    }

    /// Calls `attempt` after each change, until it returns `Some` or the deadline passes.
    pub(crate) fn wait_until<R>(
        &self,
        until: Option<Instant>,
        mut attempt: impl FnMut(&mut T) -> Option<R>,
    ) -> Option<R> {
        let mut waiters = self.lock();
        loop {
            if let Some(result) = attempt(&mut waiters.value) {
                self.wake_waiters(waiters);
                return Some(result);
            }
            let rest = until.map(|until| until.saturating_duration_since(Instant::now()));
            if rest.is_some_and(|rest| rest.is_zero()) {
                return None;
            }
            waiters.threads += 1;
            waiters = match rest {
                None => self.changed.wait(waiters).unwrap_or_else(PoisonError::into_inner),
                Some(rest) => {
                    let waited = self.changed.wait_timeout(waiters, rest);
                    waited.unwrap_or_else(PoisonError::into_inner).0
                }
            };
            waiters.threads -= 1;
        }
    }

    /// The async counterpart of `wait`.
    pub(crate) fn poll<R>(
        &self,
        context: &Context<'_>,
        attempt: impl FnOnce(&mut T) -> Option<R>,
    ) -> Poll<R> {
        let mut waiters = self.lock();
        if let Some(result) = attempt(&mut waiters.value) {
            self.wake_waiters(waiters);
            return Poll::Ready(result);
        }
        if !waiters.tasks.iter().any(|task| task.will_wake(context.waker())) {
            waiters.tasks.push(context.waker().clone());
        }
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, ValueAndWaiters<T>> {
        // Poisoning is harmless: each change is a single step, so a panic leaves the value
        // consistent.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes all waiting threads and tasks.
    fn wake_waiters(&self, mut waiters: MutexGuard<'_, ValueAndWaiters<T>>) {
        let (threads, tasks) = (waiters.threads, std::mem::take(&mut waiters.tasks));
        drop(waiters); // or the waiters would wake only to block on the lock
        if threads > 0 {
            self.changed.notify_all();
        }
        tasks.into_iter().for_each(Waker::wake);
    }
}
