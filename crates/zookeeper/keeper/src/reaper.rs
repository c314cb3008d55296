//! Finds empty containers and expired TTL znodes, and rate-limits their deletion.

use crate::ages::ZnodeAges;
use crate::config::ReaperConfig;
use base::{Time, WallTime};
use std::collections::VecDeque;
use std::time::Duration;
use tree::{ContainerReapRules, Tree};

/// Finds empty containers and expired TTL znodes and schedules their deletion, while this member is
/// responsible for expiry.
#[derive(Debug)]
pub(crate) struct ZnodeReaper {
    config: ReaperConfig,
    /// The time of the next scan of the tree. The scan waits until all candidates are deleted.
    next_scan: Time,
    /// Znodes that were found and are not deleted yet.
    candidates: VecDeque<String>,
    /// The earliest time for the next deletion. Deletions are spread out to at most
    /// `per_minute_max` per minute.
    next_deletion: Time,
}

impl ZnodeReaper {
    /// A reaper whose first scan is one interval after `now`.
    pub(crate) fn new(config: ReaperConfig, now: Time) -> ZnodeReaper {
        let next_scan = now + config.interval;
        ZnodeReaper { config, next_scan, candidates: VecDeque::new(), next_deletion: now }
    }

    pub(crate) fn deadline(&self) -> Time {
        if self.candidates.is_empty() { self.next_scan } else { self.next_deletion }
    }

    /// The znodes to delete at `now`. Without `ages`, a znode's age is taken from the wall clock.
    pub(crate) fn take_due_deletions(
        &mut self,
        tree: &Tree,
        ages: Option<&ZnodeAges>,
        now: Time,
        wall: WallTime,
    ) -> Vec<String> {
        if self.candidates.is_empty() && self.next_scan <= now {
            let never_used_ms =
                self.config.never_used.map_or(0, |d| i64::try_from(d.as_millis()).unwrap_or(0));
            let rules = ContainerReapRules { never_used_ms };
            self.candidates = VecDeque::from(match ages {
                Some(ages) => {
                    tree.reapable_by(rules, |at, ms| ages.is_older_than(at, ms, (now, wall)))
                }
                None => tree.reapable(wall, rules),
            });
            let is_complete = self.candidates.len() < tree::REAPABLE_MAX;
            let rest = if is_complete { self.config.interval } else { RESCAN_AFTER };
            self.next_scan = now + rest.min(self.config.interval);
            self.next_deletion = now;
        }
        let mut due = Vec::new();
        while self.next_deletion <= now
            && let Some(path) = self.candidates.pop_front()
        {
            due.push(path);
            self.next_deletion += self.deletion_interval();
        }
        due
    }

    fn deletion_interval(&self) -> Duration {
        const MINUTE: Duration = Duration::from_mins(1);
        MINUTE / self.config.per_minute_max.max(1)
    }
}

/// The earliest next scan after one that could not return all candidates.
const RESCAN_AFTER: Duration = Duration::from_secs(1);
