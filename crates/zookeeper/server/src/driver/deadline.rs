//! The member's deadline, published for the timer task, which must not wait for the driver's lock.

use base::Time;
use std::sync::atomic::{AtomicU64, Ordering};

/// When the member needs `Input::TimerExpired`, in nanoseconds; `u64::MAX` for never.
#[derive(Debug)]
pub(crate) struct MemberTimerDeadline(AtomicU64);

impl Default for MemberTimerDeadline {
    fn default() -> Self {
        MemberTimerDeadline(AtomicU64::new(u64::MAX))
    }
}

impl MemberTimerDeadline {
    /// Sets the deadline. Returns whether it moved earlier, in which case the timer must be woken.
    pub(crate) fn set(&self, deadline: Option<Time>) -> bool {
        let nanos = deadline.map_or(u64::MAX, |time| time.0);
        nanos < self.0.swap(nanos, Ordering::SeqCst)
    }

    /// The deadline; `None` if the member has none.
    pub(crate) fn get(&self) -> Option<Time> {
        Some(Time(self.0.load(Ordering::SeqCst))).filter(|time| time.0 != u64::MAX)
    }
}
