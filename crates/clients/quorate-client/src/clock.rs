//! The clock with which a client measures its session's timeouts.

use base::Time;
use tokio::time::Instant;

/// The current time, including time during which the machine was suspended. The servers keep
/// running meanwhile, and may have expired the session by the time the machine resumes.
#[cfg(any(target_os = "linux", target_os = "macos"))]
pub(crate) fn now() -> Time {
    #[cfg(target_os = "linux")]
    let clock = rustix::time::ClockId::Boottime;
    // On macOS this clock counts during sleep, unlike the one that `Instant` uses.
    #[cfg(target_os = "macos")]
    let clock = rustix::time::ClockId::Monotonic;
    let now = rustix::time::clock_gettime(clock);
    let seconds = u64::try_from(now.tv_sec).unwrap_or_default();
    Time::ZERO + std::time::Duration::new(seconds, u32::try_from(now.tv_nsec).unwrap_or_default())
}

/// The current time. On other systems it may exclude time during which the machine was suspended.
#[cfg(not(any(target_os = "linux", target_os = "macos")))]
pub(crate) fn now() -> Time {
    static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
    Time::ZERO + START.elapsed()
}

/// Converts a timer instant to the session's clock.
pub(crate) fn to_session_time(at: Instant) -> Time {
    now() + at.saturating_duration_since(Instant::now())
}

/// Converts a time on the session's clock to the timer clock, which stops while the machine is
/// suspended.
pub(crate) fn to_instant(at: Time) -> Instant {
    Instant::now() + at.since(now())
}
