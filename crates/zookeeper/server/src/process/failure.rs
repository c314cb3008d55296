//! Reports a fatal failure of the member to the program that runs the server.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

/// Signals that a server must be stopped because its member cannot continue. Clones share one
/// state.
#[derive(Clone, Debug, Default)]
pub struct FatalErrorSignal(Arc<FatalErrorState>);

#[derive(Debug, Default)]
struct FatalErrorState {
    reason: OnceLock<String>,
    is_transient: AtomicBool,
    reported: Notify,
}

impl FatalErrorSignal {
    /// Reports the failure. Only the first reason is kept.
    pub(crate) fn report(&self, reason: String) {
        self.0.reason.get_or_init(|| reason);
        self.0.reported.notify_waiters();
    }

    /// Declares that a restart cures the failure that is reported next.
    pub(crate) fn mark_transient(&self) {
        self.0.is_transient.store(true, Ordering::Release);
    }

    /// Whether the server can be started again at once, without an operator.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        self.0.is_transient.load(Ordering::Acquire)
    }

    /// Why the server must be stopped; `None` if it has not failed.
    pub(crate) fn reason(&self) -> Option<&str> {
        self.0.reason.get().map(String::as_str)
    }

    /// Waits until the server must be stopped, and returns the reason. Works in any async runtime.
    pub async fn wait(&self) -> String {
        let has_come = self.0.reported.notified();
        if let Some(reason) = self.0.reason.get() {
            return reason.clone();
        }
        has_come.await;
        self.0.reason.get().cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::FatalErrorSignal;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    #[test]
    fn early_and_late_waiters_get_the_first_reason() {
        let signal = FatalErrorSignal::default();
        let mut cx = Context::from_waker(Waker::noop());
        let mut early = pin!(signal.wait());
        assert!(early.as_mut().poll(&mut cx).is_pending());
        signal.report("first".to_owned());
        signal.report("second".to_owned());
        assert_eq!(early.as_mut().poll(&mut cx), Poll::Ready("first".to_owned()));
        assert_eq!(pin!(signal.wait()).poll(&mut cx), Poll::Ready("first".to_owned()));
    }
}
