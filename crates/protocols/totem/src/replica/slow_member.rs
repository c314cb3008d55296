//! Takes a slow member out of the ring, since a ring is as slow as its slowest member.
//!
//! The ring itself notices only a member that makes no progress at all. From the outside, it is
//! impossible to tell which member delays the token, so each member measures its own stalls: slow
//! fsyncs, and timers that fire late. A member that is stalled for much of the time withdraws from
//! the ring, provided that the others are a quorum and are not slow themselves. The member returns
//! when it has recovered, or at once if the others stop serving.
//!
//! To the protocol, a withdrawal looks like a network partition, so safety does not depend on this
//! module.

use super::Replica;
use crate::RingTimeouts;
use crate::message::Message;
use base::{Lsn, Time};
use broadcast::{Output, ServingRole};
use std::time::Duration;

/// A member's health, as it announces it to the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MemberHealth {
    /// The member does not take part in commits.
    #[default]
    Absent,
    /// The member is serving, but has stalled recently.
    Strained,
    /// The member is serving without stalls.
    Prompt,
}

impl MemberHealth {
    pub(super) fn name(self) -> &'static str {
        match self {
            MemberHealth::Absent => "absent",
            MemberHealth::Strained => "strained",
            MemberHealth::Prompt => "prompt",
        }
    }

    pub(super) fn from_name(name: &str) -> MemberHealth {
        let serving = [MemberHealth::Strained, MemberHealth::Prompt];
        serving.into_iter().find(|known| known.name() == name).unwrap_or_default()
    }
}

/// This member's measurements of itself.
#[derive(Clone, Debug, Default)]
pub(super) struct StallMonitor {
    /// The stalls that decide whether this member withdraws.
    long_stalls: StallLeakyBucket,
    /// Like `long`, but also counts shorter delays, from half the stall threshold upwards. These
    /// stalls decide whether this member announces itself as `Strained`. The lower threshold
    /// ensures that other members withdraw only if this member is clearly faster than they are.
    short_stalls: StallLeakyBucket,
    /// The record whose fsync is being timed, and when it was written.
    syncing: Option<(Lsn, Time)>,
    was_sync_slow: bool,
    /// When the heartbeat timer should fire.
    pub(super) heartbeat_at: Time,
    pub(super) announced: MemberHealth,
    /// While this member is withdrawn, the earliest time of its return.
    withdrawn_until: Option<Time>,
    /// The duration of this member's last withdrawal, and when it ended.
    last_withdrawal: Option<(Duration, Time)>,
    warning: Option<String>,
}

/// A leaky bucket of stalled time.
#[derive(Clone, Copy, Debug, Default)]
struct StallLeakyBucket {
    level: Duration,
    /// The end of the last stall.
    at: Time,
}

impl StallLeakyBucket {
    fn level(self, now: Time) -> Duration {
        self.level.saturating_sub(now.since(self.at) / DRAIN_DIVISOR)
    }

    /// Adds a stall that ends now. A slow fsync may also delay a timer, so overlapping stalls count
    /// once. Each stall is capped, so that one stall alone cannot fill the bucket. Withdrawing
    /// after one stall would not help: the ring has either survived the stall or already excluded
    /// this member.
    fn add(&mut self, since: Time, now: Time, timeouts: &RingTimeouts) {
        let stalled = now.since(since.max(self.at)).min(timeouts.token);
        *self =
            StallLeakyBucket { level: (self.level(now) + stalled).min(timeouts.stuck), at: now };
    }
}

impl StallMonitor {
    pub(super) fn is_withdrawn(&self) -> bool {
        self.withdrawn_until.is_some()
    }

    pub(super) fn was_sync_slow(&self) -> bool {
        self.was_sync_slow
    }

    /// The long syncs of a member that was catching up say nothing about its speed in the ring.
    pub(super) fn forget_stalls(&mut self) {
        (self.long_stalls, self.short_stalls) = Default::default();
    }

    /// Starts to time an fsync, unless one is already being timed.
    #[inline]
    pub(super) fn start_fsync_timer(&mut self, lsn: Lsn, now: Time) {
        self.syncing.get_or_insert((lsn, now));
    }

    #[inline]
    pub(super) fn stop_fsync_timer(&mut self, upto: Lsn, now: Time, timeouts: &RingTimeouts) {
        if let Some((_, since)) = self.syncing.take_if(|(lsn, _)| *lsn <= upto) {
            self.was_sync_slow =
                now >= since + STALL_MIN / 2 && self.record_delay(since, now, timeouts);
        }
    }

    /// Records a delay that ends now. Returns whether it was a long stall.
    fn record_delay(&mut self, since: Time, now: Time, timeouts: &RingTimeouts) -> bool {
        let (delay, long) = (now.since(since), (timeouts.token / 4).clamp(STALL_MIN, STALL_MAX));
        if delay >= long / 2 {
            self.short_stalls.add(since, now, timeouts);
        }
        if delay >= long {
            self.long_stalls.add(since, now, timeouts);
        }
        delay >= long
    }

    /// The duration of the next withdrawal. The duration doubles if the member has to withdraw
    /// again soon after its return. This handles a disk that is slow only under load, and therefore
    /// looks healthy during a withdrawal.
    fn next_withdrawal_duration(&self, now: Time, timeouts: &RingTimeouts) -> Duration {
        let recent =
            self.last_withdrawal.filter(|(_, ended)| now.since(*ended) < timeouts.quarantine);
        recent.map_or(timeouts.stuck, |(lasted, _)| (lasted * 2).min(timeouts.quarantine))
    }
}

impl Replica {
    /// Returns a warning for the operator if, since the last call, this member has withdrawn from
    /// the ring because it is slow.
    pub fn take_warning(&mut self) -> Option<String> {
        self.take_withdrawal_warning().or_else(|| self.udp.probes.warning.take())
    }

    /// Like [`Replica::take_warning`], but only for a withdrawal from the ring.
    pub fn take_withdrawal_warning(&mut self) -> Option<String> {
        self.stall_monitor.warning.take()
    }

    /// Whether this member stays out of the ring, and its last fsync was slow.
    #[must_use]
    pub fn is_withdrawn_for_slow_disk(&self) -> bool {
        self.stall_monitor.is_withdrawn() && self.stall_monitor.was_sync_slow
    }

    /// Withdraws from the ring or returns to it if necessary, and announces this member's
    /// condition. Runs with each heartbeat.
    pub(super) fn update_own_health(&mut self, now: Time, out: &mut Vec<Output>) {
        let timeouts = self.config.timing;
        self.stall_monitor.record_delay(self.stall_monitor.heartbeat_at, now, &timeouts);
        let level = self.stall_monitor.long_stalls.level(now);
        match self.stall_monitor.withdrawn_until {
            Some(until)
                if (now >= until && level.is_zero())
                    || !self.has_other_healthy_quorum(MemberHealth::Strained) =>
            {
                self.stall_monitor.withdrawn_until = None;
                // A withdrawal that was cut short does not show that it should have been longer.
                let completed = self.stall_monitor.last_withdrawal.filter(|_| now >= until);
                self.stall_monitor.last_withdrawal = completed.map(|(lasted, _)| (lasted, now));
                self.update_allowed_nodes(now, out);
            }
            None if level >= timeouts.stuck / 2 && self.may_withdraw() => {
                self.withdraw_from_ring(now, out)
            }
            Some(_) | None => {}
        }
        // Cause a write, because without writes nothing would show whether the disk is still slow.
        if self.stall_monitor.was_sync_slow
            && self.stall_monitor.syncing.is_none()
            && self.has_other_healthy_quorum(MemberHealth::Prompt)
        {
            self.ring.probe_disk_latency(&mut self.ring_outputs);
        }
        let health = if self.is_lost || !matches!(self.view, ServingRole::Primary { .. }) {
            MemberHealth::Absent
        } else if self.stall_monitor.short_stalls.level(now) >= timeouts.stuck / 4 {
            MemberHealth::Strained
        } else {
            MemberHealth::Prompt
        };
        if std::mem::replace(&mut self.stall_monitor.announced, health) != health {
            self.send_announcement_to_all(out);
        }
    }

    /// Whether this member may withdraw. A member that is catching up never withdraws: it delays no
    /// other member, and installing a snapshot is itself a stall.
    fn may_withdraw(&self) -> bool {
        let catches_up = self.incoming_snapshot.is_some() || self.is_catching_up();
        !catches_up && self.has_other_healthy_quorum(MemberHealth::Prompt)
    }

    /// Whether a quorum can be formed from the other members whose condition is `least` or better.
    fn has_other_healthy_quorum(&self, least: MemberHealth) -> bool {
        let configuration = self.log.configuration().1;
        let is_in_ring = |node| self.ring.members().contains(&node);
        let is_healthy = |node| self.announcement_of(node).is_some_and(|it| it.health >= least);
        // If this member's ring is a quorum, no other ring serves. The announcement of a member
        // outside it is then from before a partition that has left the connection open.
        let is_only_ring = configuration.is_quorum(is_in_ring);
        configuration.is_quorum(|node| is_healthy(node) && (is_in_ring(node) || !is_only_ring))
    }

    fn withdraw_from_ring(&mut self, now: Time, out: &mut Vec<Output>) {
        self.send_to_connected(&Message::Leave(self.ring.id()).encode(), out);
        let absence = self.stall_monitor.next_withdrawal_duration(now, &self.config.timing);
        (self.stall_monitor.withdrawn_until, self.stall_monitor.last_withdrawal) =
            (Some(now + absence), Some((absence, now)));
        let cause = if self.stall_monitor.was_sync_slow {
            "its disk is slow"
        } else {
            "its process is often paused, or its disk was slow a moment ago"
        };
        self.stall_monitor.warning = Some(format!(
            "this member leaves the ring because {cause}; it returns when it has recovered, or \
             when the others need it for a quorum"
        ));
        self.update_allowed_nodes(now, out);
    }
}

/// A delay counts as a stall if it reaches a quarter of the token timeout, clamped to these bounds.
const STALL_MIN: Duration = Duration::from_millis(100);
const STALL_MAX: Duration = Duration::from_millis(400);
/// The leak rate of the bucket: a member may be stalled for `1 / DRAIN_DIVISOR` of the time without
/// filling its bucket.
const DRAIN_DIVISOR: u32 = 4;
