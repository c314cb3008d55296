//! Estimates the round-trip time to a member. Source: RFC 6298.

use std::time::Duration;

/// A smoothed round-trip time and its deviation, in microseconds; zero before the first sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RttEstimator {
    smoothed: u32,
    deviation: u32,
}

impl RttEstimator {
    pub(crate) fn add_sample(&mut self, sample: Duration) {
        let sample = u32::try_from(sample.as_micros()).unwrap_or(u32::MAX / 8).clamp(1, MAX_US);
        if self.smoothed == 0 {
            *self = RttEstimator { smoothed: sample, deviation: sample / 2 };
            return;
        }
        self.deviation = (self.deviation * 3 + self.smoothed.abs_diff(sample)) / 4;
        self.smoothed = ((self.smoothed * 7 + sample) / 8).max(1);
    }

    /// The smoothed round-trip time; `None` before the first sample.
    pub(crate) fn estimate(self) -> Option<Duration> {
        (self.smoothed > 0).then(|| Duration::from_micros(u64::from(self.smoothed)))
    }

    /// The timeout for the next ack.
    pub(crate) fn ack_timeout(self) -> Duration {
        Duration::from_micros(u64::from(self.smoothed) + 4 * u64::from(self.deviation))
    }
}

/// Samples are capped at a minute. Longer ones say nothing about the link, and could overflow.
const MAX_US: u32 = 60_000_000;

#[cfg(test)]
mod tests {
    use super::RttEstimator;
    use std::time::Duration;

    #[test]
    fn the_timeout_follows_what_is_measured() {
        let mut line = RttEstimator::default();
        assert_eq!((line.estimate(), line.ack_timeout()), (None, Duration::ZERO));
        for _ in 0..50 {
            line.add_sample(Duration::from_millis(80));
        }
        assert!(line.ack_timeout() < Duration::from_millis(85), "{line:?}");
        line.add_sample(Duration::from_secs(1 << 40));
        assert!(line.ack_timeout() > Duration::from_secs(1), "{line:?}");
    }
}
