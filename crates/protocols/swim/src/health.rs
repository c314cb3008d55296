//! Lifeguard's local health: a member's estimate of its own health, based on how many expected
//! responses it fails to receive.
//!
//! Source: Dadgar, Phillips, Currey, "Lifeguard", 2017, section III.A.
//! Deviation: poor health lengthens the ack timeout, but not the protocol period.

use std::time::Duration;

/// The score: 0 is healthy, and [`SCORE_MAX`] is the maximum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LocalHealth(u8);

/// The worst score, at which a member waits nine times as long for an ack.
const SCORE_MAX: u8 = 8;

impl LocalHealth {
    pub(crate) fn improve(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }

    pub(crate) fn degrade(&mut self, by: u8) {
        self.0 = self.0.saturating_add(by).min(SCORE_MAX);
    }

    pub(crate) fn scale_timeout(self, time: Duration) -> Duration {
        time * (u32::from(self.0) + 1)
    }

    pub(crate) const fn score(self) -> u8 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::LocalHealth;

    #[test]
    fn score_stays_in_range() {
        let mut health = LocalHealth::default();
        health.improve();
        assert_eq!(health.score(), 0);
        health.degrade(3);
        health.degrade(255);
        assert_eq!(health.score(), 8);
    }
}
