//! One timeout for all stages of a request.

use std::future::Future;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// A timeout that has started.
#[derive(Clone, Copy, Debug)]
pub struct Timeout {
    length: Duration,
    end: Instant,
}

impl Timeout {
    /// Starts a timeout now.
    #[must_use]
    pub fn new(length: Duration) -> Timeout {
        Timeout { length, end: Instant::now() + length }
    }

    /// When it expires.
    #[must_use]
    pub fn end(self) -> Instant {
        self.end
    }

    /// Runs `work`.
    ///
    /// # Errors
    /// If the work fails, or the timeout expires first.
    pub async fn within<T>(
        self,
        work: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let result = timeout_at(self.end, work).await;
        result.unwrap_or_else(|_| Err(format!("timed out after {:?}", self.length)))
    }
}
