//! The clock and the timer of a state machine.

use base::{Time, WallTime};
use jiff::Timestamp;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::Notify;

/// A clock with an alarm. One task sleeps until the alarm, and other tasks can move the alarm to an
/// earlier time.
#[derive(Debug)]
pub(crate) struct AlarmClock {
    origin: Instant,
    /// When the task will wake. `None` if any new deadline must wake it.
    alarm: Mutex<Option<Time>>,
    deadline_advanced: Notify,
}

impl AlarmClock {
    pub(crate) fn new() -> AlarmClock {
        AlarmClock {
            origin: Instant::now(),
            alarm: Mutex::new(None),
            deadline_advanced: Notify::new(),
        }
    }

    pub(crate) fn now(&self) -> Time {
        Time(u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// Reports the state machine's current deadline. Wakes the task if the deadline is earlier than
    /// `alarm`.
    pub(crate) fn report_deadline(&self, deadline: Option<Time>) {
        let alarm = *self.alarm.lock().unwrap_or_else(PoisonError::into_inner);
        if deadline.is_some_and(|deadline| alarm.is_none_or(|alarm| deadline < alarm)) {
            self.deadline_advanced.notify_one();
        }
    }

    /// Sleeps until the time that `deadline` returns, or until an earlier deadline is reported.
    pub(crate) async fn sleep_until_deadline(&self, deadline: impl FnOnce() -> Option<Time>) {
        let set = |alarm| *self.alarm.lock().unwrap_or_else(PoisonError::into_inner) = alarm;
        // From here on, every deadline that is reported wakes the task, even if it is reported
        // while the `deadline` closure runs.
        set(None);
        let deadline = deadline();
        set(deadline);
        let sooner = self.deadline_advanced.notified();
        match deadline {
            None => sooner.await,
            Some(deadline) => {
                let at = self.origin + Duration::from_nanos(deadline.0);
                drop(tokio::time::timeout_at(at.into(), sooner).await);
            }
        }
    }
}

/// Formats a time as Go does, such as `2026-12-24 08:15:50 +0000 UTC`.
pub(crate) fn format_go_date(time: WallTime) -> String {
    let time = Timestamp::from_millisecond(time.0.max(0)).unwrap_or(Timestamp::MAX);
    time.strftime("%Y-%m-%d %H:%M:%S +0000 UTC").to_string()
}

/// Milliseconds since 1970.
pub(crate) fn wall_time() -> WallTime {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    WallTime(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::format_go_date;
    use base::WallTime;

    #[test]
    fn dates_are_formatted_as_in_go() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00 +0000 UTC"),
            (951_782_400_000, "2000-02-29 00:00:00 +0000 UTC"),
            (951_868_800_000, "2000-03-01 00:00:00 +0000 UTC"),
            (1_709_210_096_789, "2024-02-29 12:34:56 +0000 UTC"),
            (1_798_675_199_999, "2026-12-30 23:59:59 +0000 UTC"),
            (4_107_542_399_000, "2100-02-28 23:59:59 +0000 UTC"),
            (4_107_542_400_000, "2100-03-01 00:00:00 +0000 UTC"),
        ] {
            assert_eq!(format_go_date(WallTime(ms)), text);
        }
    }
}
