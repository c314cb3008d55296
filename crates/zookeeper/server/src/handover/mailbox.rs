//! Collects work from many threads for the one that drives the member.
//!
//! Guarantee: after [`Mailbox::update`] has returned, the mailbox is pending until that work is
//! taken. It may also be pending while it is empty.

use super::primitives::sync::Mutex;
use super::primitives::sync::atomic::{AtomicBool, Ordering::SeqCst};
use crate::process::sync::unwrap_or_abort;

/// The work, and a flag that threads can check without the lock.
#[derive(Debug, Default)]
pub(crate) struct Mailbox<T> {
    work: Mutex<T>,
    is_pending: AtomicBool,
}

impl<T> Mailbox<T> {
    /// Adds work.
    pub(crate) fn update(&self, add: impl FnOnce(&mut T)) {
        let mut work = unwrap_or_abort(self.work.lock());
        add(&mut work);
        self.mark_pending();
    }

    /// Runs `look` while no work can be added or taken.
    pub(crate) fn inspect<R>(&self, look: impl FnOnce(&T) -> R) -> R {
        let work = unwrap_or_abort(self.work.lock());
        look(&work)
    }

    /// Asks for a round, for work that is kept elsewhere.
    pub(crate) fn mark_pending(&self) {
        self.is_pending.store(true, SeqCst);
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.is_pending.load(SeqCst)
    }

    /// Takes all work, and leaves `empty` in its place.
    pub(crate) fn take(&self, empty: T) -> T {
        let mut work = unwrap_or_abort(self.work.lock());
        // Unlike a store, a swap also makes visible what a thread did before `mark_pending`.
        self.is_pending.swap(false, SeqCst);
        std::mem::replace(&mut *work, empty)
    }
}
