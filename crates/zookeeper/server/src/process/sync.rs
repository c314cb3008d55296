//! Locks that abort the process if a thread panics while holding one.

use std::sync::{LockResult, Mutex, MutexGuard, OnceLock};

/// Unwraps a lock guard, and aborts the process if the lock is poisoned. Aborting loses nothing
/// that was acknowledged, whereas continuing could serve clients from a half-applied change.
pub(crate) fn unwrap_or_abort<T>(result: LockResult<T>) -> T {
    match result {
        Ok(guard) => guard,
        Err(_) => log_and_abort("a thread panicked while it held shared state"),
    }
}

/// Locks a mutex, and aborts the process if it is poisoned.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    unwrap_or_abort(mutex.lock())
}

/// Registers a function to run before a server aborts the process. An abort runs no destructors, so
/// a program that writes its log on another thread needs this hook to flush the message that
/// explains the abort. Only the first call has an effect.
pub fn set_abort_hook(act: fn()) {
    BEFORE_ABORT.get_or_init(|| act);
}

static BEFORE_ABORT: OnceLock<fn()> = OnceLock::new();

/// Logs the reason and aborts the process.
pub(crate) fn log_and_abort(reason: &str) -> ! {
    tracing::error!(reason, "stopping: the state cannot be trusted; a restart recovers it");
    if let Some(act) = BEFORE_ABORT.get() {
        act();
    }
    std::process::abort()
}

/// A guard that aborts the process if its thread starts to panic while the guard exists.
pub(crate) struct AbortOnPanic {
    reason: &'static str,
    /// Whether the thread was already panicking when the guard was created. The guard then does not
    /// abort, because a program may stop its server while it unwinds from an unrelated panic.
    was_panicking: bool,
}

impl AbortOnPanic {
    pub(crate) fn new(reason: &'static str) -> AbortOnPanic {
        AbortOnPanic { reason, was_panicking: std::thread::panicking() }
    }
}

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() && !self.was_panicking {
            log_and_abort(self.reason);
        }
    }
}
