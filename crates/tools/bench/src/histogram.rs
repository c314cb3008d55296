//! Latencies in nanoseconds: an HdrHistogram, with the exact mean and maximum beside it.
//!
//! The width of a bucket is at most 1/128 of its value, so a percentile is less than 1 % too high.

const SIGNIFICANT_DIGITS: u8 = 2;
/// Longer latencies count as this one in percentiles. It is 275 s.
const LATENCY_MAX_NANOS: u64 = 1 << 38;

/// A histogram of durations in nanoseconds.
#[derive(Clone, Debug)]
pub struct Histogram {
    buckets: hdrhistogram::Histogram<u64>,
    sum: u128,
    max: u64,
}

impl Default for Histogram {
    fn default() -> Histogram {
        let buckets = hdrhistogram::Histogram::new_with_max(LATENCY_MAX_NANOS, SIGNIFICANT_DIGITS);
        Histogram { buckets: buckets.expect("the bounds are valid"), sum: 0, max: 0 }
    }
}

impl Histogram {
    /// Records one value, in ns.
    #[inline]
    pub fn record(&mut self, value: u64) {
        self.buckets.saturating_record(value);
        self.sum += u128::from(value);
        self.max = self.max.max(value);
    }

    /// Adds all values recorded in `other`.
    pub fn merge(&mut self, other: &Histogram) {
        self.buckets.add(&other.buckets).expect("all histograms have the same bounds");
        self.sum += other.sum;
        self.max = self.max.max(other.max);
    }

    /// The number of values.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.len()
    }

    /// The exact largest value, in ns.
    #[must_use]
    pub fn max(&self) -> u64 {
        self.max
    }

    /// The exact mean, in ns; 0 if there are no values.
    #[must_use]
    pub fn mean(&self) -> f64 {
        if self.buckets.is_empty() { 0.0 } else { self.sum as f64 / self.count() as f64 }
    }

    /// The given percentile in ns, rounded up to the end of its bucket; 0 if there are no values.
    #[must_use]
    pub fn percentile(&self, percent: f64) -> u64 {
        self.buckets.value_at_percentile(percent).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::Histogram;
    use proptest::prelude::*;

    #[test]
    fn a_latency_beyond_the_buckets_is_counted() {
        let (mut all, mut one) = (Histogram::default(), Histogram::default());
        one.record(1 << 50);
        all.merge(&one);
        assert_eq!((all.count(), all.max()), (1, 1 << 50));
    }

    #[test]
    fn empty_histogram_reports_zero() {
        let none = Histogram::default();
        assert_eq!((none.percentile(50.0), none.max(), none.count()), (0, 0, 0));
        assert!(none.mean().abs() < f64::EPSILON);
    }

    proptest! {
        #[test]
        fn percentiles_are_within_one_percent(
            mut values in prop::collection::vec(0u64..10_000_000_000, 1..300),
            percent in 0.1f64..100.0,
        ) {
            let (mut whole, mut half) = (Histogram::default(), Histogram::default());
            for (at, value) in values.iter().enumerate() {
                if at % 2 == 0 { whole.record(*value) } else { half.record(*value) }
            }
            whole.merge(&half);
            values.sort_unstable();
            let rank = ((percent / 100.0 * values.len() as f64).ceil() as usize).max(1);
            let truth = values[rank - 1];
            let told = whole.percentile(percent);
            prop_assert!(told >= truth && told <= truth + truth / 100 + 1, "{told} for {truth}");
            prop_assert_eq!(whole.count(), values.len() as u64);
            prop_assert_eq!(whole.max(), *values.last().expect("not empty"));
        }
    }
}
