//! Reacts to changes of admission ([`replication::AdmissionState`]) and handles the admission
//! messages (`AdmissionMessage`) of peers.

use crate::engine::{Raft, Role};
use crate::follower::{CloseReason, stop_diverged};
use base::Time;
use broadcast::{LinkId, Output};
use replication::AdmissionMessage;

impl Raft {
    /// Reacts to a change in the admission of this member or of a connected peer.
    pub(crate) fn handle_admission_change(&mut self, now: Time, out: &mut Vec<Output>) {
        let state = &mut self.core;
        state.links.advance_admission(state.log.configuration().1, now, &mut state.journal, out);
        state.adopt_initial_configuration(out);
        let votes = state.links.admission.may_vote();
        let voted = std::mem::replace(&mut state.votes, votes);
        match &mut self.role {
            Role::Leader(leader) if votes => leader.reviews_votes = true,
            Role::Leader(_) => self.step_down("this member has lost its vote".to_owned(), now, out),
            Role::Candidate(_) if !votes => self.become_follower(now, out),
            Role::Follower(_) if votes && !voted && state.service.leader().is_none() => {
                state.start_election_timer(now);
            }
            Role::Follower(_) | Role::Candidate(_) | Role::Halted => {}
        }
    }

    /// Reports this member's last committed item to a new leader, so that the leader can detect
    /// whether their logs have diverged.
    pub(crate) fn send_last_committed(&mut self, link: LinkId, out: &mut Vec<Output>) {
        if let Some((index, name)) = self.core.log.last_committed_item() {
            self.core.links.send_note(
                link,
                AdmissionMessage::Decided { period: self.core.term, index, name },
                out,
            );
        }
    }

    /// # Errors
    /// If this member has diverged from its leader.
    pub(crate) fn handle_admission_note(
        &mut self,
        link: LinkId,
        note: AdmissionMessage,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let state = &mut self.core;
        let leader = state.service.leader().filter(|(_, on)| *on == link);
        match (note, leader) {
            (AdmissionMessage::Readmission { period }, Some((leader, _)))
                if period == state.term =>
            {
                // This member may have voted in this term before it lost its disk, so record a vote
                // now to rule out a second one.
                state.vote_for(state.vote.unwrap_or(leader), out);
                state.links.readmit(&mut state.journal, out);
                state.votes = state.links.admission.may_vote();
            }
            (AdmissionMessage::Decided { period, index, name }, _) => {
                let leads = matches!(self.role, Role::Leader(_)) && period == state.term;
                if leads && state.log.lacks_committed_item(index, name) {
                    state.links.send_note(link, AdmissionMessage::Diverged { index }, out);
                }
            }
            (AdmissionMessage::Diverged { index }, Some(_)) => {
                return Err(stop_diverged(state, index, out));
            }
            (AdmissionMessage::Readmission { .. } | AdmissionMessage::Diverged { .. }, _) => {}
        }
        Ok(())
    }
}
