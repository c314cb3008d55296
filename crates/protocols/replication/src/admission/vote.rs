//! Whether a member's vote counts: the states, their transitions, and how they are stored.

use super::registers::{LOST, NEWCOMER, read_register};
use super::{AdmissionOutputs, AdmissionState, emit_notice};
use broadcast::RecoveredJournal;
use trace::OperatorNotice;

/// Whether a member's vote counts, and why not. Only [`AdmissionState::change_vote`] changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum VoteState {
    /// The member has no data and no identity, and may found an ensemble.
    Empty,
    /// The member has joined with an empty disk, and has never voted with it.
    Newcomer,
    /// The member may have forgotten votes and acknowledgements.
    Lost,
    /// The member has an identity, and holds all that it has acknowledged.
    Voting,
}

/// What a member learns about its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VoteEvent {
    /// It is one of the founders.
    Founded,
    /// It is empty, and the ensemble has data.
    MetHistory,
    /// A peer knows of a later generation, of this disk or of another.
    MetLaterGeneration { is_same_disk: bool },
    /// It has caught up, and a quorum of the others has confirmed that.
    Readmitted,
}

impl VoteState {
    fn after(self, event: VoteEvent) -> VoteState {
        use VoteState::{Empty, Lost, Newcomer, Voting};
        match (self, event) {
            (Empty | Newcomer, VoteEvent::Founded) => Voting,
            (Lost | Voting, VoteEvent::Founded) => self,
            (Empty, VoteEvent::MetHistory) => Newcomer,
            // A newcomer joins again if it has crashed before it stored the identity.
            (Newcomer | Lost, VoteEvent::MetHistory) => Lost,
            (Voting, VoteEvent::MetHistory) => unreachable!("a voting member is not empty"),
            (_, VoteEvent::MetLaterGeneration { .. }) => Lost,
            (Newcomer | Lost, VoteEvent::Readmitted) => Voting,
            (Empty | Voting, VoteEvent::Readmitted) => self,
        }
    }

    /// Whether the member needs a readmission. Peers and the register [`LOST`] know only this.
    pub(super) fn is_suspended(self) -> bool {
        matches!(self, VoteState::Newcomer | VoteState::Lost)
    }
}

impl VoteEvent {
    /// What to log if this event suspends or restores the vote.
    fn notice(self) -> OperatorNotice {
        let reason = match self {
            VoteEvent::Founded | VoteEvent::Readmitted => return OperatorNotice::VoteRestored,
            VoteEvent::MetHistory => "its data directory was empty, and the ensemble has data",
            VoteEvent::MetLaterGeneration { is_same_disk: true } => {
                "its data directory is an older copy: a peer has seen a later start"
            }
            VoteEvent::MetLaterGeneration { is_same_disk: false } => {
                "it has run with another data directory since it last used this one"
            }
        };
        OperatorNotice::VoteSuspended { reason }
    }
}

impl AdmissionState {
    /// The state in which a member starts. Call it once the identity is recovered.
    pub(super) fn recover_vote(
        &mut self,
        journal: &RecoveredJournal,
        effects: &mut AdmissionOutputs<'_>,
    ) -> VoteState {
        let is_newcomer = read_register(journal, NEWCOMER) == Some(1);
        if journal.is_lost {
            return if is_newcomer { VoteState::Newcomer } else { VoteState::Lost };
        }
        if is_newcomer {
            self.persist_register(NEWCOMER, 0, effects); // the host has reset `LOST`
        }
        if self.is_empty() { VoteState::Empty } else { VoteState::Voting }
    }

    /// Restores the vote of this lost member, once the engine has determined that this is safe.
    pub(crate) fn restore_vote(&mut self, effects: &mut AdmissionOutputs<'_>) {
        if !self.is_empty() {
            self.change_vote(VoteEvent::Readmitted, effects);
        }
    }

    /// Makes a transition, and stores it. The order of the records leaves a member that crashes
    /// between them `Lost`.
    pub(super) fn change_vote(&mut self, event: VoteEvent, effects: &mut AdmissionOutputs<'_>) {
        let before = self.vote;
        let after = before.after(event);
        if after == before {
            return;
        }
        assert!(after != VoteState::Voting || !self.is_empty(), "a vote needs an identity");
        self.vote = after;
        self.bootstrap.founds_at = None;
        if before == VoteState::Newcomer {
            self.persist_register(NEWCOMER, 0, effects);
        }
        if before.is_suspended() != after.is_suspended() {
            if after == VoteState::Voting {
                self.outnumber_abandoned_disks(effects);
            }
            self.persist_register(LOST, after.is_suspended().into(), effects);
            self.is_changed = true;
            emit_notice(event.notice(), effects.out);
        }
        if after == VoteState::Newcomer {
            self.persist_register(NEWCOMER, 1, effects);
        }
    }
}
