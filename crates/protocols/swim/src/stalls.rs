//! Local stalls: a member whose own timers fire late must not suspect its peers because of missing
//! responses.
//!
//! After a stall, the member abandons its probes in progress and restarts its suspicion timers. A
//! member on an overloaded host is late all the time, so under that rule it would never finish a
//! probe. After several short stalls in a row, the member therefore keeps its probes, and only
//! extends its suspicion timers by the duration of the stall.

use crate::swim::{Swim, Timer};
use base::Time;
use std::time::Duration;

/// The member's recent stalls.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StallHistory {
    /// When a stall was last noticed. Several inputs can arrive before the overdue timers fire, and
    /// the same delay must count only once.
    noticed: Time,
    /// The number of short stalls with less than [`STALL_STREAK_GAP`] between them.
    in_a_row: u32,
}

impl Swim {
    /// Detects a local stall, and discounts what the member has observed during it.
    pub(crate) fn detect_stall(&mut self, now: Time) {
        let Some(due) = self.timers.deadline() else { return };
        if now.since(due) <= self.config.lateness {
            return;
        }
        let StallHistory { noticed, in_a_row } = self.stalls;
        let lost = now.since(due.max(noticed));
        let is_in_row = lost <= SHORT_STALL_MAX && due.since(noticed) < STALL_STREAK_GAP;
        let is_new = u32::from(lost > self.config.lateness);
        let in_a_row = if is_in_row { in_a_row.saturating_add(is_new) } else { 0 };
        self.stalls = StallHistory { noticed: now, in_a_row };
        self.counters.stalls += 1;
        self.health.degrade(1);
        if in_a_row > EXCUSED_MAX {
            self.suspicions.values_mut().for_each(|it| it.began = now.min(it.began + lost));
        } else {
            self.reset_after_stall(now);
        }
        for id in self.suspicions.keys().copied().collect::<Vec<_>>() {
            self.schedule_suspicion_expiry(id);
        }
    }

    fn reset_after_stall(&mut self, now: Time) {
        for number in std::mem::take(&mut self.probes).into_keys() {
            self.timers.clear(Timer::Probe(number));
        }
        for number in std::mem::take(&mut self.indirect_probes).into_keys() {
            self.timers.clear(Timer::IndirectProbe(number));
        }
        self.stalled.clear();
        self.predecessor_last_seen.clear();
        self.last_received = now;
        for suspicion in self.suspicions.values_mut() {
            (suspicion.began, suspicion.is_witness) = (now, false);
        }
    }
}

/// How many consecutive short stalls restart the failure detector. Further ones only extend the
/// suspicion timers.
const EXCUSED_MAX: u32 = 4;
/// The longest stall that counts as short. A longer stall always restarts the failure detector. If
/// a member stalls for that long, its peers declare it dead anyway.
const SHORT_STALL_MAX: Duration = Duration::from_secs(5);
/// Stalls that are this far apart do not count as consecutive, because the member can finish a
/// probe and a suspicion between them.
const STALL_STREAK_GAP: Duration = Duration::from_secs(10);
