//! Confirms reads by heartbeat rounds ([`replication::ReadQueue`]).

use super::Leader;
use crate::core::CommonMemberState;
use crate::engine::{Raft, Role};
use crate::frames::Message;
use base::Time;
use broadcast::{Output, ReadLevel};
use replication::{LeaderReadState, ReadRequester};

impl Raft {
    /// Handles a read: a leader confirms it, and a follower forwards it to its leader.
    pub(crate) fn handle_read(
        &mut self,
        requester: ReadRequester,
        level: ReadLevel,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let state = &mut self.core;
        let Role::Leader(leader) = &mut self.role else {
            let read = (requester, level);
            return state.service.forward_read::<Message>(
                read,
                &mut state.links,
                state.hard_state_lsn,
                out,
            );
        };
        match level {
            ReadLevel::Proposed => {
                let index = state.log.last_index();
                leader.reads.queue_after_commit(requester, index.max(leader.first_index));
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
        let (committed, at) = (state.log.committed(), state.log.committed_at());
        let lease = self.transfer.lease(state.config.lease, state.config.limits.election_timeout);
        LeaderReadState { committed, at, first: self.first_index, lease }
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
