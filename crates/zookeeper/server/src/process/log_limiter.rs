//! Limits the rate of a log message.

use std::time::{Duration, Instant};

/// Rate-limits a log message that clients can trigger, so that it cannot fill the disk.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter {
    last: Option<Instant>,
    suppressed: u64,
}

impl LogLimiter {
    /// Whether a message would be suppressed now.
    pub(crate) fn is_suppressing(&self) -> bool {
        self.last.is_some_and(|last| last.elapsed() < LOG_INTERVAL_MIN)
    }

    /// Whether to log now. If so, returns the number of messages suppressed since the last one.
    pub(crate) fn try_log(&mut self) -> Option<u64> {
        if self.is_suppressing() {
            self.suppressed += 1;
            return None;
        }
        self.last = Some(Instant::now());
        Some(std::mem::take(&mut self.suppressed))
    }
}

/// The minimum interval between two log messages of the same kind.
const LOG_INTERVAL_MIN: Duration = Duration::from_secs(1);
