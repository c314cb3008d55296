//! A member's clock: it may run fast or slow, or jump ahead, and never goes back.

use base::Time;
use std::time::Duration;

/// What a member's clock shows at each moment of the simulated time.
#[derive(Clone, Debug)]
pub struct Clock {
    /// When it was last changed, in simulated time.
    since: Time,
    /// What it showed then.
    reads: Time,
    /// Its speed since then, in units of [`UNIT`].
    rate: u64,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock { since: Time::ZERO, reads: Time::ZERO, rate: UNIT }
    }
}

impl Clock {
    /// What the clock shows at `now`.
    pub fn local(&self, now: Time) -> Time {
        let passed = u128::from(now.0 - self.since.0) * u128::from(self.rate) / u128::from(UNIT);
        Time(self.reads.0 + passed as u64)
    }

    /// The first moment at which the clock shows `local` or more.
    pub fn world(&self, local: Time) -> Time {
        let ahead = u128::from(local.0.saturating_sub(self.reads.0)) * u128::from(UNIT);
        let wait = ahead.div_ceil(u128::from(self.rate));
        Time(self.since.0.saturating_add(u64::try_from(wait).unwrap_or(u64::MAX)))
    }

    /// Lets the clock run at this speed from now on, in units of [`UNIT`].
    pub fn set_rate(&mut self, now: Time, rate: u64) {
        assert!(rate > 0, "a clock never stops");
        (self.reads, self.since, self.rate) = (self.local(now), now, rate);
    }

    /// Lets the clock jump ahead by this much.
    pub fn jump(&mut self, now: Time, ahead: Duration) {
        (self.reads, self.since) = (self.local(now) + ahead, now);
    }
}

/// The speed of a clock that is right.
pub const UNIT: u64 = 1024;
