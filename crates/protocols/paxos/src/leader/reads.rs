//! Confirms reads by heartbeat rounds ([`replication::ReadQueue`]).
//!
//! A round is confirmed when an accept quorum has responded to it. Every accept quorum intersects
//! every promise quorum, so no other leader can have chosen a value before the round began.

use super::Leader;
use crate::core::CommonMemberState;
use crate::engine::{Paxos, Role};
use crate::message::Message;
use base::Time;
use broadcast::{Output, ReadLevel};
use replication::{LeaderReadState, ReadRequester};

impl Paxos {
    /// Handles a read: a leader confirms it, and a follower forwards it to its leader.
    pub(crate) fn handle_read(
        &mut self,
        requester: ReadRequester,
        level: ReadLevel,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let state = &mut self.core;
        let Role::Leading(leader) = &mut self.role else {
            let read = (requester, level);
            return state.service.forward_read::<Message>(
                read,
                &mut state.links,
                state.promise_lsn,
                out,
            );
        };
        match level {
            ReadLevel::Proposed => {
                // Count the slots of the waiting items, plus one if a no-op must be proposed before
                // them.
                let waiting = leader.waiting.len() as u64;
                let slot =
                    leader.proposed + waiting + u64::from(waiting > 0 && !leader.may_propose_items);
                leader.reads.queue_after_commit(requester, slot.max(leader.first_slot).max(1));
            }
            ReadLevel::Linearizable => {
                leader.reads.queue_linearizable(requester, &leader.read_context(state), now);
                leader.reads.respond::<Message>(&mut state.links, out);
            }
        }
    }
}

impl Leader {
    fn read_context(&self, state: &CommonMemberState) -> LeaderReadState {
        let first = if self.first_slot == 0 { u64::MAX } else { self.first_slot };
        let (committed, at) = (state.log.last_chosen_slot(), state.log.delivery_position().at);
        let lease = self.transfer.lease(state.config.lease, state.config.limits.election_timeout);
        LeaderReadState { committed, at, first, lease }
    }

    /// Responds to confirmed reads, and starts a heartbeat round if other reads are waiting for
    /// one.
    pub(super) fn advance_reads(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.reads.is_empty() {
            return;
        }
        self.reads.advance_on_commit(&self.read_context(state), now);
        self.confirm_heartbeat_rounds(state);
        if self.reads.wants_round() {
            self.begin_heartbeat_round(state, false, now, out);
            self.confirm_heartbeat_rounds(state);
        }
        self.reads.respond::<Message>(&mut state.links, out);
    }

    fn confirm_heartbeat_rounds(&mut self, state: &CommonMemberState) {
        if self.reads.is_idle() {
            return; // no round is outstanding
        }
        let answered = self.quorum_value(state, self.reads.round(), |progress| progress.round);
        self.reads.record_quorum_ack(answered);
    }
}
