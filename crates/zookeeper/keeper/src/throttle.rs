//! A token bucket that rate-limits new connections.
//!
//! A connect request costs a number of tokens that depends on its kind. If there are not enough,
//! the connection is closed and the client retries later. If a freeze time is configured,
//! connections are also dropped at random before they use any tokens. The probability of a drop
//! rises while the bucket is empty, and falls while it is full.
//! Source: ZooKeeper's `BlueThrottle`.

use base::{Rng, Time};
use std::time::Duration;

/// Rate limit settings for new connections. The throttle is disabled if `tokens` is 0.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ThrottleConfig {
    /// The size of the bucket: how many tokens a burst of connections may take at once.
    pub tokens: u32,
    /// The interval between two refills.
    pub fill_time: Duration,
    /// The tokens added per refill. Divided by `fill_time`, this is the sustained rate.
    pub fill_count: u32,
    /// The minimum time between changes of the drop probability; `None` disables random drops.
    pub freeze_time: Option<Duration>,
    /// How much the probability rises when the bucket is empty.
    pub drop_increase: f64,
    /// How much the probability falls when the bucket has enough tokens again.
    pub drop_decrease: f64,
    /// The drop probability falls as long as the used fraction of the bucket is at most this value.
    pub decrease_ratio: f64,
}

/// The bucket of one server.
#[derive(Debug)]
pub struct ConnectThrottle {
    config: ThrottleConfig,
    tokens: u32,
    last_fill: Time,
    last_freeze: Time,
    drop_probability: f64,
    rng: Rng,
}

impl ConnectThrottle {
    /// A full bucket.
    #[must_use]
    pub fn new(config: ThrottleConfig, now: Time, rng: Rng) -> ConnectThrottle {
        ConnectThrottle {
            tokens: config.tokens,
            config,
            last_fill: now,
            last_freeze: now,
            drop_probability: 0.0,
            rng,
        }
    }

    /// Whether a connect request that costs `need` tokens is admitted.
    pub fn admit(&mut self, now: Time, need: u32) -> bool {
        if self.config.tokens == 0 {
            return true;
        }
        self.refill_tokens(now);
        // Adjust the drop probability before the random draw, not after it. At a probability of 1,
        // the draw rejects every request. An adjustment placed after the draw would then never run,
        // and the probability would stay at 1.
        self.adjust_drop_probability(now);
        if self.drop_probability > 0.0 && self.random_fraction() < self.drop_probability {
            return false;
        }
        if self.tokens < need {
            return false;
        }
        self.tokens -= need;
        true
    }

    /// The probability of a random drop, for the metrics.
    #[must_use]
    pub fn drop_probability(&self) -> f64 {
        self.drop_probability
    }

    fn refill_tokens(&mut self, now: Time) {
        let step = self.config.fill_time.as_nanos().max(1);
        let fills = now.since(self.last_fill).as_nanos() / step;
        if fills > 0 {
            let more = u64::try_from(fills).unwrap_or(u64::MAX);
            let more = more.saturating_mul(u64::from(self.config.fill_count));
            let sum = u64::from(self.tokens).saturating_add(more);
            self.tokens = u32::try_from(sum).unwrap_or(u32::MAX).min(self.config.tokens);
            self.last_fill = now;
        }
    }

    fn adjust_drop_probability(&mut self, now: Time) {
        let ThrottleConfig { tokens, drop_increase, drop_decrease, decrease_ratio, .. } =
            self.config;
        if self.config.freeze_time.is_none_or(|freeze| now.since(self.last_freeze) <= freeze) {
            return;
        }
        self.last_freeze = now;
        let used = f64::from(tokens - self.tokens);
        if self.tokens == 0 && self.drop_probability < 1.0 {
            self.drop_probability = (self.drop_probability + drop_increase).min(1.0);
        } else if used <= (f64::from(tokens) * decrease_ratio).round() {
            self.drop_probability = (self.drop_probability - drop_decrease).max(0.0);
        }
    }

    fn random_fraction(&mut self) -> f64 {
        const STEPS: u64 = 1 << 30;
        self.rng.below(STEPS) as f64 / STEPS as f64
    }
}

#[cfg(test)]
mod tests {
    use super::{ConnectThrottle, ThrottleConfig};
    use base::{Rng, Time};
    use std::time::Duration;

    const CONFIG: ThrottleConfig = ThrottleConfig {
        tokens: 2,
        fill_time: Duration::from_millis(10),
        fill_count: 1,
        freeze_time: None,
        drop_increase: 0.5,
        drop_decrease: 0.5,
        decrease_ratio: 0.0,
    };

    #[test]
    fn tokens_run_out_and_come_back() {
        let mut throttle = ConnectThrottle::new(CONFIG, Time::ZERO, Rng::new(1));
        let admitted: Vec<bool> = (0..3).map(|_| throttle.admit(Time::ZERO, 1)).collect();
        assert_eq!(admitted, [true, true, false]);
        assert!(throttle.admit(Time::from_millis(10), 1));
        assert!(!throttle.admit(Time::from_millis(10), 1));
        assert!(throttle.admit(Time::from_millis(1000), 2));
        assert!(!throttle.admit(Time::from_millis(1000), 1));
    }

    /// A throttle with 10 tokens after a burst that has raised its drop probability to 1.
    fn after_a_burst(decrease_ratio: f64) -> ConnectThrottle {
        let (freeze_time, drop_increase) = (Some(Duration::ZERO), 1.0);
        let config =
            ThrottleConfig { tokens: 10, freeze_time, drop_increase, decrease_ratio, ..CONFIG };
        let mut throttle = ConnectThrottle::new(config, Time::ZERO, Rng::new(1));
        assert!(throttle.admit(Time::ZERO, 10));
        assert!(!throttle.admit(Time::from_millis(1), 1));
        assert!(throttle.drop_probability() >= 1.0);
        throttle
    }

    #[test]
    fn a_throttle_that_drops_everything_opens_again() {
        let mut throttle = after_a_burst(0.0);
        throttle.admit(Time::from_millis(1000), 1);
        assert!(throttle.admit(Time::from_millis(2000), 1));
        assert!(throttle.drop_probability() == 0.0);
    }

    #[test]
    fn the_ratio_is_the_share_of_the_bucket_that_may_be_used() {
        // After 70 ms, 3 of the 10 tokens are still missing.
        for (ratio, falls) in [(0.0, false), (0.2, false), (0.3, true), (1.0, true)] {
            let mut throttle = after_a_burst(ratio);
            throttle.admit(Time::from_millis(70), 1);
            assert_eq!(throttle.drop_probability() < 1.0, falls, "{ratio}");
        }
    }

    #[test]
    fn disabled_throttle_admits_all_connections() {
        let config = ThrottleConfig { tokens: 0, ..CONFIG };
        let mut throttle = ConnectThrottle::new(config, Time::ZERO, Rng::new(1));
        assert!((0..100).all(|_| throttle.admit(Time::ZERO, 50)));
    }
}
