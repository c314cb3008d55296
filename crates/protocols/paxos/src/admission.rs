//! Reacts when a member gains or loses the right to vote ([`replication::AdmissionState`]), and
//! handles the `AdmissionMessage` messages of peers.

use crate::ballot::Ballot;
use crate::engine::{CloseReason, Paxos, Role};
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use replication::AdmissionMessage;

impl Paxos {
    /// Reacts to a change in the admission of this member or of a connected peer.
    pub(crate) fn handle_admission_change(&mut self, now: Time, out: &mut Vec<Output>) {
        let state = &mut self.core;
        state.links.advance_admission(
            &state.log.members().1.configuration,
            now,
            &mut state.journal,
            out,
        );
        state.adopt_initial_configuration(out);
        match &mut self.role {
            Role::Leading(leader) if state.may_vote() => leader.reviews_votes = true,
            Role::Leading(_) => {
                state.has_led_alone = state.log.members().1.configuration.voters().eq([state.me()]);
                self.step_down("this member has lost its vote".to_owned(), out);
            }
            Role::Preparing(_) if !state.may_vote() => self.become_follower(out),
            Role::Following | Role::Preparing(_) | Role::Halted => {}
        }
    }

    /// Checks that this member has not chosen values alone on an outdated disk. The leader cannot
    /// detect that: it compares ballots, and the member may have used the same ones on both disks.
    ///
    /// # Errors
    /// If the member may have, and so has diverged.
    pub(crate) fn check_outdated_sole_voter(
        &mut self,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let state = &mut self.core;
        if state.has_led_alone && state.links.admission.has_outdated_disk() {
            state.service.suspend(out);
            return Err(replication::halt_diverged(
                state.log.last_chosen_slot(),
                state.log.delivery_position().at,
                out,
            ));
        }
        Ok(())
    }

    /// Sends a new leader this member's last chosen value, so that the leader can detect whether
    /// their logs have diverged.
    pub(crate) fn send_last_chosen(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let index = self.core.log.last_chosen_slot();
        if let Some(Ballot { round, node }) = self.core.log.origin_ballot_at(index) {
            let note = AdmissionMessage::Decided {
                period: self.core.promised.round,
                index,
                name: [round, node.0],
            };
            self.core.links.send_note(link, note, out);
        }
    }

    /// Handles an `AdmissionMessage` from a peer: a readmission, the peer's last chosen value, or a
    /// report of divergence.
    ///
    /// # Errors
    /// If this member has diverged from its leader.
    pub(crate) fn handle_admission_note(
        &mut self,
        link: LinkId,
        note: AdmissionMessage,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let state = &mut self.core;
        let is_leaders = state.service.follows(link);
        match (note, &self.role) {
            (AdmissionMessage::Readmission { period }, _)
                if is_leaders && period == state.promised.round =>
            {
                state.links.readmit(&mut state.journal, out);
            }
            (
                AdmissionMessage::Decided { period, index, name: [round, node] },
                Role::Leading(leader),
            ) if period == leader.ballot.round
                && leader.is_peer_diverged(state, index, Ballot { round, node: NodeId(node) }) =>
            {
                state.links.send_note(link, AdmissionMessage::Diverged { index }, out);
            }
            (AdmissionMessage::Diverged { index }, _) if is_leaders => {
                state.service.suspend(out);
                return Err(replication::halt_diverged(
                    index,
                    state.log.delivery_position().at,
                    out,
                ));
            }
            (
                AdmissionMessage::Readmission { .. }
                | AdmissionMessage::Decided { .. }
                | AdmissionMessage::Diverged { .. },
                _,
            ) => {}
        }
        Ok(())
    }
}
