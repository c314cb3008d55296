//! Decides which thread drives the member.
//!
//! A thread puts its work into the inbox, and tries to lock the driver. If that fails, it leaves
//! the work to the lock's holder, so no worker waits for another worker's round.
//!
//! Invariant: no work is lost. Whichever thread releases the driver checks for work afterwards, and
//! then either drives again or asks a worker to.

use super::helper_thread::HelperThread;
use super::primitives::sync::atomic::{Ordering::SeqCst, fence};
use super::primitives::sync::{Mutex, MutexGuard};
use super::standby::Standby;
use crate::process::sync::unwrap_or_abort;
use std::sync::{Arc, TryLockError};

/// The kind of thread that drives a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DrivingThread {
    /// A worker, or a thread that reports a snapshot or a disk read.
    Worker,
    /// The thread `slow-disk`, which has no connections to serve.
    SlowDisk,
}

/// What the scheduler needs of the server.
pub(crate) trait Host {
    /// The member, which one thread at a time drives.
    type Driver;

    /// Handles the work in the inbox. This may wait for the disk.
    fn run_round(self: &Arc<Self>, driver: &mut Self::Driver, thread: DrivingThread);
    /// Whether the driver has records for a commit that could begin now.
    fn needs_commit(driver: &Self::Driver) -> bool;
    /// Whether the inbox is pending.
    fn has_pending_work(&self) -> bool;
    /// Whether `slow-disk` should drive instead of the workers.
    fn is_disk_slow(&self) -> bool;
    /// Makes a worker call [`Scheduler::drive_on_worker`].
    fn wake_worker(&self);
}

/// The driver's lock, and the threads that take over when the disk is slow.
pub(crate) struct Scheduler<H: Host> {
    driver: Mutex<H::Driver>,
    pub(crate) slow_disk: HelperThread,
    pub(crate) standby: Standby,
}

impl<H: Host> Scheduler<H> {
    pub(crate) fn new(driver: H::Driver, workers: usize) -> Self {
        assert!(workers > 0, "the first worker takes the work that other threads leave");
        Scheduler {
            driver: Mutex::new(driver),
            slow_disk: HelperThread::default(),
            standby: Standby::new(workers),
        }
    }

    /// As [`Scheduler::drive_or_delegate`], for a worker that has left its runtime.
    #[must_use]
    pub(crate) fn drive_on_worker(&self, host: &Arc<H>, worker: usize) -> bool {
        self.standby.while_absent(worker, || self.drive_or_delegate(host))
    }

    /// Drives one round, or leaves it to another thread. Returns whether the caller must call this
    /// again.
    #[must_use]
    pub(crate) fn drive_or_delegate(&self, host: &Arc<H>) -> bool {
        if host.is_disk_slow() && self.slow_disk.wake() {
            return false;
        }
        self.try_drive(host, DrivingThread::Worker)
    }

    /// The body of the thread `slow-disk`.
    pub(crate) fn run_slow_disk(&self, host: &Arc<H>) {
        while !self.slow_disk.is_stopping() {
            while self.try_drive(host, DrivingThread::SlowDisk) {}
            self.slow_disk.park();
        }
    }

    /// Locks the driver. This waits for the current round, which may be blocked on the disk.
    pub(crate) fn with_driver<R>(&self, host: &H, act: impl FnOnce(&mut H::Driver) -> R) -> R {
        let mut driver = unwrap_or_abort(self.driver.lock());
        let result = act(&mut driver);
        Self::release_to_worker(host, driver);
        result
    }

    /// As [`Scheduler::with_driver`], but does nothing if the driver is locked.
    pub(crate) fn with_idle_driver(&self, host: &H, act: impl FnOnce(&mut H::Driver)) {
        if let Some(mut driver) = self.try_lock() {
            act(&mut driver);
            Self::release_to_worker(host, driver);
        }
    }

    fn try_drive(&self, host: &Arc<H>, thread: DrivingThread) -> bool {
        let Some(mut driver) = self.try_lock() else { return false };
        host.run_round(&mut driver, thread);
        Self::release(host, driver)
    }

    fn try_lock(&self) -> Option<MutexGuard<'_, H::Driver>> {
        // A failed `try_lock` orders nothing. With the fence in `release`, either this thread sees
        // the lock released, or its holder sees this thread's work.
        fence(SeqCst);
        match self.driver.try_lock() {
            Ok(driver) => Some(driver),
            Err(TryLockError::WouldBlock) => None,
            Err(TryLockError::Poisoned(poisoned)) => Some(unwrap_or_abort(Err(poisoned))),
        }
    }

    /// Returns whether the member needs another round.
    fn release(host: &H, driver: MutexGuard<'_, H::Driver>) -> bool {
        let needs_commit = H::needs_commit(&driver);
        drop(driver);
        fence(SeqCst);
        needs_commit || host.has_pending_work()
    }

    fn release_to_worker(host: &H, driver: MutexGuard<'_, H::Driver>) {
        if Self::release(host, driver) {
            host.wake_worker();
        }
    }
}
