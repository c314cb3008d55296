//! The start of a member that was the only voter, and whose file now lists others.
//!
//! Either the ensemble is about to grow, or it has grown and the disk is from before that. In the
//! second case the member would be a second leader, because its log asks for no other vote. It
//! therefore withholds its vote until it has met a quorum of the file's voters, which reveals an
//! outdated disk.

use super::vote::VoteState;
use super::{AdmissionOutputs, AdmissionState, PeerIntroductions, emit_notice, registers};
use crate::configuration::Configuration;
use broadcast::RecoveredJournal;
use trace::OperatorNotice;

/// Whether a member may rely on a log in which it is the only voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum SoleVoterLogFreshness {
    /// It may, or the question does not arise.
    Current,
    /// The file has gained voters, and the log has not been compared with it yet.
    Unchecked,
    /// The member waits for a quorum of the file's voters.
    Waiting,
}

impl AdmissionState {
    pub(super) fn recover_only_voter(
        &mut self,
        journal: &RecoveredJournal,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        let was_alone = registers::read_register(journal, registers::SOLE_VOTER) == Some(1);
        if self.initial.voters().eq([self.me]) {
            if !was_alone {
                self.persist_register(registers::SOLE_VOTER, 1, effects);
            }
        } else if was_alone {
            self.only_voter = SoleVoterLogFreshness::Unchecked;
        }
    }

    pub(super) fn review_only_voter(
        &mut self,
        peers: &PeerIntroductions<'_>,
        members: &Configuration,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        if self.only_voter == SoleVoterLogFreshness::Current {
            return;
        }
        if self.is_empty() || !members.voters().eq([self.me]) {
            self.only_voter = SoleVoterLogFreshness::Current;
            self.persist_register(registers::SOLE_VOTER, 0, effects);
        } else if self.initial.is_quorum(|node| node == self.me || peers.contains_key(&node)) {
            self.only_voter = SoleVoterLogFreshness::Current;
        } else if self.only_voter == SoleVoterLogFreshness::Unchecked {
            self.only_voter = SoleVoterLogFreshness::Waiting;
            emit_notice(OperatorNotice::VoteSuspended { reason: SOLE_VOTER_REASON }, effects.out);
        }
    }

    /// The members of the file, while this member waits for them. It dials them, because a new
    /// member may be unable to dial it.
    pub(crate) fn awaited_members(&self) -> Option<&Configuration> {
        (self.only_voter != SoleVoterLogFreshness::Current).then_some(&self.initial)
    }

    /// Whether this member has learned that its disk is outdated, as opposed to new.
    #[must_use]
    pub fn has_outdated_disk(&self) -> bool {
        self.vote == VoteState::Lost && !self.is_empty()
    }
}

const SOLE_VOTER_REASON: &str = "it was the only voter, and its file now lists others: start a quorum of \
                      them, or remove their lines";
