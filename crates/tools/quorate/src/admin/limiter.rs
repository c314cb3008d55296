//! A rate limiter.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Allows one operation per interval.
#[derive(Debug)]
pub(crate) struct Limiter {
    interval: Duration,
    last: Mutex<Option<Instant>>,
}

impl Limiter {
    pub(crate) fn new(interval: Duration) -> Limiter {
        Limiter { interval, last: Mutex::new(None) }
    }

    /// Whether an operation is allowed now. If so, the next interval starts.
    pub(crate) fn allows(&self) -> bool {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let allowed = last.is_none_or(|last| last.elapsed() >= self.interval);
        if allowed {
            *last = Some(Instant::now());
        }
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::Limiter;
    use std::time::Duration;

    #[test]
    fn allows_one_operation_per_interval() {
        let hour = Limiter::new(Duration::from_hours(1));
        assert_eq!([hour.allows(), hour.allows()], [true, false]);
        let free = Limiter::new(Duration::ZERO);
        assert_eq!([free.allows(), free.allows()], [true, true]);
    }
}
