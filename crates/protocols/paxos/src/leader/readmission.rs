//! Readmission: how a leader restores the vote of a member that has lost its disk.
//!
//! 1. The member reports that it has lost its disk. It follows the leader, but does not count
//!    towards the quorums that choose values or confirm reads.
//! 2. The leader starts a heartbeat round and records its last proposed slot.
//! 3. When the other members have acknowledged that round and the member has caught up to that
//!    slot, the leader readmits the member.
//!
//! The member then holds every chosen value. Its forgotten promises do no harm, for two reasons.
//! First, if a quorum had already promised a higher ballot when the disk was lost, the heartbeat
//! round fails. Second, the proposer of a higher ballot cannot complete its quorum later by
//! counting a promise that the member made before it lost its disk (see `promises`).

use super::Leader;
use crate::core::CommonMemberState;
use base::Time;
use broadcast::Output;
use replication::AdmissionMessage;

/// The progress of one member's readmission. It is valid for one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ReadmissionProgress {
    round: u64,
    slot: u64,
    /// Whether the readmission `AdmissionMessage` has been sent since the last heartbeat. The
    /// leader repeats it with each heartbeat, because a member without a current leader ignores it.
    pub(super) is_sent: bool,
}

impl Leader {
    /// Records for each connected member whether, by its own report, it may vote.
    pub(super) fn refresh_voting_rights(&mut self, state: &CommonMemberState) {
        for (node, progress) in &mut self.peers {
            let reported = state.links.link_to(*node).map(|link| state.links.peer_may_vote(link));
            if let Some(votes) = reported.filter(|votes| *votes != progress.votes) {
                progress.votes = votes;
                progress.readmission = None;
                self.is_chosen_current = false;
            }
        }
    }

    /// Advances the readmission of each connected member that has lost its disk.
    pub(super) fn advance_readmissions(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if !self.is_established(state) {
            return;
        }
        let (round, chosen) = (self.reads.round(), state.log.last_chosen_slot());
        let answered = self.quorum_value(state, round, |progress| progress.round);
        let next = ReadmissionProgress { round: round + 1, slot: self.proposed, is_sent: false };
        let mut begins = false;
        self.reviews_votes = false;
        for (node, progress) in &mut self.peers {
            let is_lost = |link: &_| !state.links.peer_may_vote(*link);
            let Some(link) = state.links.link_to(*node).filter(is_lost) else { continue };
            begins |= progress.readmission.is_none();
            let step = progress.readmission.get_or_insert(next);
            let is_due = step.round <= answered && step.slot <= chosen.min(progress.matched);
            if is_due && !step.is_sent {
                state.links.send_note(
                    link,
                    AdmissionMessage::Readmission { period: self.ballot.round },
                    out,
                );
                step.is_sent = true;
            }
            self.reviews_votes |= !step.is_sent;
        }
        if begins {
            self.begin_heartbeat_round(state, false, now, out);
        }
    }
}
