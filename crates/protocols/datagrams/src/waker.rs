//! Interrupts a port's wait from another thread.

use platform::WakeupDescriptor;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Wakes the thread that waits on a port. Clones wake the same port.
#[derive(Clone, Debug)]
pub struct Waker(Arc<WakeSignal>);

#[derive(Debug)]
struct WakeSignal {
    descriptor: WakeupDescriptor,
    /// Whether a wakeup is pending. Signalling again would only waste a system call.
    is_pending: AtomicBool,
}

impl Waker {
    pub(crate) fn new() -> io::Result<Waker> {
        let descriptor = WakeupDescriptor::new()?;
        Ok(Waker(Arc::new(WakeSignal { descriptor, is_pending: AtomicBool::new(false) })))
    }

    /// Interrupts the current wait, or else the next one. The caller's earlier writes are visible
    /// to the woken thread.
    pub fn wake(&self) {
        if !self.0.is_pending.swap(true, Ordering::AcqRel) {
            self.0.descriptor.set();
        }
    }

    /// Consumes a pending wakeup.
    pub(crate) fn consume_wakeup(&self) {
        self.0.descriptor.clear();
        // Clear the flag only after the descriptor. A `wake` call between the two steps is not lost,
        // because this thread is already awake and will see the caller's changes.
        self.0.is_pending.swap(false, Ordering::AcqRel);
    }
}

impl AsFd for Waker {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.descriptor.as_fd()
    }
}
