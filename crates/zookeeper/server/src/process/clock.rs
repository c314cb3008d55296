//! Monotonic time since process start, and wall time. Tests can advance both.

use base::{Time, WallTime};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The server's clock. All copies of a clock agree.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    origin: Instant,
    /// Shared by all copies and never freed: a clock is used too often for reference counting.
    offset: &'static ClockOffset,
}

/// The offset by which a clock was advanced, in nanoseconds. Every request reads it, so it must not
/// share a cache line with frequently written data.
#[derive(Debug, Default)]
#[repr(align(128))]
struct ClockOffset(AtomicU64);

impl Clock {
    /// Starts a clock slightly after [`Time::ZERO`], because some code uses zero to mean "never".
    #[must_use]
    pub(crate) fn start() -> Clock {
        let origin = Instant::now();
        let origin = origin.checked_sub(Duration::from_millis(1)).unwrap_or(origin);
        Clock { origin, offset: Box::leak(Box::default()) }
    }

    /// Advances the clock.
    pub(crate) fn advance(&self, time: Duration) {
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.offset.0.fetch_add(nanos, Ordering::Relaxed);
    }

    fn offset(&self) -> Duration {
        Duration::from_nanos(self.offset.0.load(Ordering::Relaxed))
    }

    /// The monotonic time.
    #[must_use]
    pub(crate) fn now(&self) -> Time {
        let nanos = (self.origin.elapsed() + self.offset()).as_nanos();
        Time(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// The wall time.
    #[must_use]
    pub(crate) fn wall(&self) -> WallTime {
        let since =
            SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default() + self.offset();
        WallTime(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }

    /// The wall time that corresponds to the monotonic `time`, assuming that the wall clock is not
    /// adjusted in between.
    #[must_use]
    pub(crate) fn wall_at(&self, time: Time) -> WallTime {
        let ms = |time: Time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        WallTime(self.wall().0.saturating_add(ms(time)).saturating_sub(ms(self.now())))
    }

    /// Converts `time` to an instant, for timers. The result is capped at one year from now,
    /// because an instant cannot represent every [`Time`].
    #[must_use]
    pub(crate) fn instant_of(&self, time: Time) -> Instant {
        let far = Duration::from_hours(24 * 365);
        let since = Duration::from_nanos(time.0).saturating_sub(self.offset());
        self.origin + since.min(self.origin.elapsed() + far)
    }
}
