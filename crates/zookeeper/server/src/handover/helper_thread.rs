//! Wakes and stops `slow-disk` and the standby thread.

use super::primitives::sync::atomic::{AtomicBool, Ordering::SeqCst};
use super::primitives::thread::{self, Thread};
use std::sync::OnceLock;

/// Wakes and stops a thread that parks while it has nothing to do.
#[derive(Debug, Default)]
pub(crate) struct HelperThread {
    thread: OnceLock<Thread>,
    is_stopping: AtomicBool,
}

impl HelperThread {
    /// Names the thread. Call this before any worker starts.
    pub(crate) fn register(&self, thread: &Thread) {
        self.thread.set(thread.clone()).expect("a helper thread starts once");
    }

    /// Wakes the thread. Returns false if it has not started, or is stopping.
    pub(crate) fn wake(&self) -> bool {
        let Some(thread) = self.thread.get() else { return false };
        thread.unpark();
        !self.is_stopping()
    }

    /// Tells the thread to end. The workers must have stopped first.
    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, SeqCst);
        self.wake();
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(SeqCst)
    }

    /// Parks the helper thread. Waiting on a channel also parks a thread, and can use up a wake-up.
    /// So the thread must have checked for work since it last waited for anything.
    pub(super) fn park(&self) {
        if !self.is_stopping() {
            thread::park();
        }
    }
}
