//! Handover: the transfer of leadership to another voter, either on request or because that voter
//! has a higher priority.
//!
//! 1. The service stops being primary, so nothing new is proposed.
//! 2. When the target has the whole log, it gets `HandOver` and starts a ballot immediately.
//! 3. The target's ballot ends the old leader's leadership. If the target's `Prepare` does not
//!    arrive within an election timeout, the leader steps down. A normal election follows, which
//!    the old leader may win again.

use super::Leader;
use crate::core::{CommonMemberState, TimerKind};
use crate::engine::{Paxos, Role};
use crate::message::Message;
use base::{Lsn, NodeId, Time};
use broadcast::Output;

impl Paxos {
    /// Starts a handover to `to`. Does nothing if the target is this member or not a voter.
    pub(crate) fn hand_over(&mut self, to: NodeId, now: Time, out: &mut Vec<Output>) {
        let Role::Leading(leader) = &mut self.role else { return };
        let state = &mut self.core;
        let is_same = leader.transfer.target() == Some(to);
        if to == state.me() || !state.log.members().1.is_voter(to) || is_same {
            return;
        }
        leader.transfer.begin(to);
        leader.waiting.clear();
        leader.waiting_bytes = 0;
        state.log.drop_proposal_contexts();
        state.service.suspend(out);
        state.timers.set(TimerKind::HandOver, now + state.config.limits.election_timeout);
    }

    /// Hands over to a voter with a higher priority, if there is one that could lead.
    pub(super) fn hand_over_to_preferred(
        &mut self,
        preferred: Option<NodeId>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if let Some(to) = preferred.filter(|_| self.core.service.is_primary()) {
            self.core.connectivity.record_hand_over(
                to,
                now,
                self.core.config.limits.election_timeout,
            );
            self.hand_over(to, now, out);
        }
    }

    /// The target has not taken over in time.
    pub(crate) fn handle_hand_over_timeout(&mut self, out: &mut Vec<Output>) {
        if matches!(&self.role, Role::Leading(leader) if leader.transfer.target().is_some()) {
            self.step_down("the handover timed out".to_owned(), out);
        }
    }
}

impl Leader {
    /// Whether a member has accepted everything up to this slot.
    pub(crate) fn has_accepted(&self, node: NodeId, slot: u64) -> bool {
        self.peers.get(&node).is_some_and(|progress| progress.quorum_counted_slot() >= slot.max(1))
    }

    pub(super) fn advance_hand_over(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        let Some(to) = self.transfer.pending() else { return };
        let is_all_chosen = state.log.last_chosen_slot() == self.proposed;
        let Some(link) = state.links.link_to(to) else { return };
        if is_all_chosen && self.has_accepted(to, self.proposed) {
            self.transfer.mark_takeover_requested(to);
            state.links.send(link, &Message::HandOver { ballot: self.ballot }, Lsn::ZERO, out);
        }
    }
}
