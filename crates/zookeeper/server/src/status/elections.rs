//! The member's recent elections and their causes, for `qsts`.

use super::refusals::RecentRefusals;
use base::{NodeId, WallTime, Zxid};
use member_status::ElectionRecord;
use std::collections::VecDeque;
use trace::{EnsembleEvent as Event, OperatorNotice};

/// When and why the member has stopped and resumed serving.
#[derive(Clone, Debug, Default)]
pub(crate) struct ElectionHistory {
    /// Oldest first.
    pub(crate) recent: VecDeque<ElectionRecord>,
    /// Since when and why the member cannot commit; `None` while it serves, and after a start.
    pub(crate) interruption: Option<(WallTime, String)>,
    /// The voters that the current election is waiting for.
    pub(crate) missing: Vec<NodeId>,
    pub(crate) refusals: RecentRefusals,
    /// The last time at which the ensemble is known to have worked. A failure is detected only
    /// after a timeout, and clients wait during that time too.
    last_contact: Option<WallTime>,
    /// The time of the first contact after a long silence, until further contact confirms it.
    unconfirmed_contact: Option<WallTime>,
    /// The committed zxid and the number of token rotations at the last sample.
    progress: (Zxid, u64),
}

impl ElectionHistory {
    /// Records an event. `leader` is the member's leader after the event.
    pub(crate) fn record_event(&mut self, event: &Event, leader: Option<NodeId>, now: WallTime) {
        self.refusals.record_event(event, now);
        if let Event::Established { epoch, .. } | Event::Joined { epoch, .. } = event {
            self.record_resumption(*epoch, leader, now);
        } else if let Event::LeaderLost { leader, reason } = event {
            self.record_interruption(format!("lost leader {}: {reason}", leader.0), now);
        } else if let Event::SteppedDown { reason, .. } = event {
            // The member need not be at fault: with Totem, all survivors of a failure step down.
            self.record_interruption(format!("reported that the epoch ended: {reason}"), now);
        } else if let Event::Notice(OperatorNotice::Diverged { .. }) = event {
            self.interruption = Some((now, "has a tree that differs from the others".to_owned()));
        } else if let Event::ElectionStalled { missing, .. } = event {
            self.missing.clone_from(missing);
        }
    }

    /// Records a sign that the ensemble worked at this time. After a long silence, the signs must
    /// last for a while. The end of a pause or a partition delivers old heartbeats, which would
    /// otherwise hide the outage.
    pub(crate) fn record_contact(&mut self, at: WallTime) {
        let Some(last) = self.last_contact else { return self.confirm_contact(at) };
        if at <= last {
            return;
        }
        if at.0 - last.0 > SILENCE_MAX_MS {
            let first = *self.unconfirmed_contact.get_or_insert(at);
            if at.0 - first.0 < CONFIRMATION_MS {
                return;
            }
        }
        self.confirm_contact(at);
    }

    fn confirm_contact(&mut self, at: WallTime) {
        self.last_contact = Some(at);
        self.unconfirmed_contact = None;
    }

    /// Records a sample of the member's progress. A change happened after the previous sample.
    pub(crate) fn record_progress(&mut self, progress: (Zxid, u64), previous_sample: WallTime) {
        if std::mem::replace(&mut self.progress, progress) != progress {
            self.record_contact(previous_sample);
        }
    }

    /// Records why the member stopped serving. Only the first cause is kept, because later causes
    /// only describe failed attempts to recover from the first.
    fn record_interruption(&mut self, cause: String, now: WallTime) {
        if !self.recent.is_empty() {
            self.interruption.get_or_insert((self.last_contact.unwrap_or(now).min(now), cause));
        }
    }

    fn record_resumption(&mut self, epoch: i64, leader: Option<NodeId>, now: WallTime) {
        let (since, cause) = self.interruption.take().unzip();
        self.missing.clear();
        if self.recent.back().is_some_and(|last| last.epoch == epoch) {
            return self.record_contact(now); // a reconnect, not an election
        }
        self.confirm_contact(now);
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(ElectionRecord {
            at: now.0,
            epoch,
            leader: leader.map_or(-1, |leader| leader.0.cast_signed()),
            cause,
            unavailable_ms: since.and_then(|since| u64::try_from(now.0 - since.0).ok()),
        });
    }
}

/// How many recent elections are kept: enough to show that leadership flaps, and few enough to send
/// with every poll.
const RECENT_MAX: usize = 16;
/// With the default `tickTime`, an idle member receives heartbeats more often than this.
const SILENCE_MAX_MS: i64 = 2_000;
/// A member handles the messages that have waited for it within this time.
const CONFIRMATION_MS: i64 = 500;

#[cfg(test)]
mod tests {
    use super::{ElectionHistory, Event, NodeId, RECENT_MAX, WallTime, Zxid};

    #[test]
    fn an_election_has_the_first_cause_and_a_reconnect_is_none() {
        let (mut elections, leader) = (ElectionHistory::default(), NodeId(3));
        let lost = |reason: &str| Event::LeaderLost { leader, reason: reason.to_owned() };
        let serves = |epoch| Event::Established { epoch, supporters: Vec::new() };
        let events = [lost("a"), serves(1), lost("b"), serves(1), lost("c"), lost("d"), serves(2)];
        for (now, event) in (0..).zip(&events) {
            elections.record_event(event, Some(leader), WallTime(now));
        }
        let seen = elections.recent.iter().map(|it| (it.cause.as_deref(), it.unavailable_ms));
        assert_eq!(Vec::from_iter(seen), [(None, None), (Some("lost leader 3: c"), Some(3))]);
        (3..99).for_each(|epoch| elections.record_event(&serves(epoch), Some(leader), WallTime(9)));
        assert_eq!(elections.recent.len(), RECENT_MAX);
    }

    #[test]
    fn an_outage_includes_the_time_to_detect_the_failure() {
        let (mut elections, leader) = (ElectionHistory::default(), NodeId(3));
        let serves = |epoch| Event::Established { epoch, supporters: Vec::new() };
        elections.record_event(&serves(1), Some(leader), WallTime(0));
        elections.record_progress((Zxid(7), 0), WallTime(1_000));
        elections.record_contact(WallTime(500));
        elections.record_progress((Zxid(7), 0), WallTime(9_000));
        let lost = Event::LeaderLost { leader, reason: String::new() };
        elections.record_event(&lost, None, WallTime(11_075));
        elections.record_event(&serves(2), Some(leader), WallTime(11_300));
        assert_eq!(elections.recent[1].unavailable_ms, Some(10_300));
    }

    #[test]
    fn contact_after_a_silence_ends_an_outage_only_if_it_lasts() {
        let leader = NodeId(3);
        let serves = |epoch| Event::Established { epoch, supporters: Vec::new() };
        let lost = Event::LeaderLost { leader, reason: String::new() };
        for (last_contact, expected_ms) in [(15_050, 16_000), (15_600, 1_400)] {
            let mut elections = ElectionHistory::default();
            elections.record_event(&serves(1), Some(leader), WallTime(0));
            elections.record_contact(WallTime(1_000));
            elections.record_event(&lost, None, WallTime(2_000));
            // An old heartbeat makes the member follow its former leader again.
            elections.record_event(&serves(1), Some(leader), WallTime(15_000));
            elections.record_contact(WallTime(last_contact));
            elections.record_event(&lost, None, WallTime(16_900));
            elections.record_event(&serves(2), Some(leader), WallTime(17_000));
            assert_eq!(elections.recent[1].unavailable_ms, Some(expected_ms));
        }
    }
}
