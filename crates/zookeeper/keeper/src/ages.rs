//! The time since a znode was last written, measured with this member's monotonic clock.
//!
//! A znode's `mtime` is taken from the wall clock of the member that accepted the write. If that
//! clock is behind, the znode looks older than it is and would expire early. Each member of an
//! ensemble therefore derives ages from its own marks instead. A mark is a zxid together with the
//! time at which the member applied that zxid. The resulting ages are lower bounds.

use base::{Time, WallTime, Zxid};
use std::time::Duration;

/// Records when this member applied which zxids.
#[derive(Debug, Default)]
pub(crate) struct ZnodeAges {
    /// Pairs of a zxid and a time by which every transaction up to that zxid was applied. Both
    /// values increase along the list.
    samples: Vec<(Zxid, Time)>,
    /// The number of marks that remained after the last call of `thin_out_samples`.
    len_after_thinning: usize,
}

impl ZnodeAges {
    /// Records that all transactions up to `applied` are in the tree.
    pub(crate) fn record_applied(&mut self, applied: Zxid, now: Time) {
        if self.samples.last().is_some_and(|(last, _)| applied <= *last) {
            return;
        }
        self.samples.push((applied, now));
        if self.samples.len() > self.len_after_thinning + MARKS_BETWEEN_THINNINGS {
            self.thin_out_samples(now);
        }
    }

    /// Whether the write with this zxid and `mtime` is certainly more than `limit_ms` old.
    ///
    /// A member has no marks from before it started. If it relied on marks alone, repeated restarts
    /// could keep a znode with a long TTL alive indefinitely. This method therefore also checks
    /// `mtime` against the wall clock, with a margin for skew.
    pub(crate) fn is_older_than(
        &self,
        (zxid, mtime): (Zxid, WallTime),
        limit_ms: i64,
        (now, wall): (Time, WallTime),
    ) -> bool {
        let limit = Duration::from_millis(u64::try_from(limit_ms).unwrap_or(0));
        let mark = self.samples.get(self.samples.partition_point(|(applied, _)| *applied < zxid));
        mark.is_some_and(|(_, at)| now.since(*at) > limit)
            || wall.0.saturating_sub(mtime.0) > limit_ms.saturating_add(SKEW_MAX_MS)
    }

    /// Drops marks to save memory. A mark is dropped if the time between its two neighbours is
    /// small compared with their age.
    fn thin_out_samples(&mut self, now: Time) {
        let mut kept: Vec<(Zxid, Time)> = Vec::new();
        for mark in self.samples.drain(..) {
            if let [.., before, _] = kept[..]
                && mark.1.since(before.1) <= now.since(mark.1) / PRECISION
            {
                kept.pop();
            }
            kept.push(mark);
        }
        (self.len_after_thinning, self.samples) = (kept.len(), kept);
    }
}

/// No znode expires early as long as the members' wall clocks differ by less than this.
const SKEW_MAX_MS: i64 = 3_600_000;
/// When marks are dropped, a computed age can be too low, by at most `1 / PRECISION` of the true
/// age. With this precision, a year of marks takes less than 100 KiB.
const PRECISION: u32 = 128;
const MARKS_BETWEEN_THINNINGS: usize = 1024;

#[cfg(test)]
mod tests {
    use super::{SKEW_MAX_MS, ZnodeAges};
    use base::{Time, WallTime, Zxid};

    #[test]
    fn ages_are_never_too_large_and_stay_precise_in_bounded_memory() {
        let (mut ages, seconds) = (ZnodeAges::default(), 200_000);
        (1..=seconds)
            .for_each(|at| ages.record_applied(Zxid(at), Time::from_millis(at as u64 * 1000)));
        assert!(ages.samples.len() < 4000, "{}", ages.samples.len());
        let now = (Time::from_millis(seconds as u64 * 1000), WallTime(0));
        for written in (1..seconds).step_by(997) {
            let (write, age_ms) = ((Zxid(written), WallTime(0)), (seconds - written) * 1000);
            assert!(!ages.is_older_than(write, age_ms, now));
            assert!(ages.is_older_than(write, age_ms - age_ms / 100, now));
        }
    }

    #[test]
    fn after_a_start_the_wall_clock_counts_with_a_margin() {
        let mut ages = ZnodeAges::default();
        ages.record_applied(Zxid(9), Time::ZERO);
        let is_older = |wall| ages.is_older_than((Zxid(1), WallTime(0)), 50, (Time::ZERO, wall));
        assert!(!is_older(WallTime(50 + SKEW_MAX_MS)));
        assert!(is_older(WallTime(51 + SKEW_MAX_MS)));
    }
}
