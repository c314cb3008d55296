//! Admission: which ensemble a member belongs to, and whether its vote counts there.
//!
//! A member's state has three parts. The other engines have the same ones, and
//! `docs/internals/admission.md` has the diagram for both.
//!
//! | part | states | changed by |
//! |---|---|---|
//! | [`VoteState`] | empty, newcomer, outdated, lost, voting | `change_vote` |
//! | [`IdentityStage`](crate::identity::IdentityStage) | empty, tentative, confirmed | `adopt_identity` |
//! | [`FoundingStage`](crate::founding::FoundingStage) | provisional, conflict, complete | `founding` |

use crate::config::PersistedState;
use crate::core::{CommonMemberState, emit_event};
use crate::founding::EMPTY_HISTORY_RANK;
use base::NodeId;
use broadcast::Output;
use trace::{EnsembleEvent as Event, OperatorNotice, Refusal};

/// Whether a member's vote counts, and why not. Only [`CommonMemberState::change_vote`] changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum VoteState {
    /// The member has started without a history. It votes unless the election shows that the
    /// ensemble has one (`election::empty`).
    Empty,
    /// The member is empty, and has abstained from the election of its leader. Its promise to that
    /// leader does not count either.
    Newcomer,
    /// The same for a member whose peers know of a later generation of its disk.
    Outdated,
    /// The host has reported a lost disk ([`PersistedState::is_lost`]). The member's votes and
    /// promises count in no election.
    Lost,
    /// The member has a history. It votes unless the election shows that its disk is outdated.
    Voting,
}

/// What a member learns about its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteEvent {
    /// The others have elected a leader without it.
    Abstained,
    /// A new election begins, which decides anew whether the member abstains.
    ElectionStarted,
    /// It has stored the initial history of an epoch, which founds the ensemble or readmits it.
    Synchronized,
}

impl VoteState {
    pub(crate) fn recover(state: &PersistedState) -> VoteState {
        if state.is_lost {
            VoteState::Lost
        } else if (state.current_epoch, state.last) == EMPTY_HISTORY_RANK {
            VoteState::Empty
        } else {
            VoteState::Voting
        }
    }

    fn after(self, event: VoteEvent) -> VoteState {
        use VoteState::{Empty, Lost, Newcomer, Outdated, Voting};
        match (self, event) {
            (Empty | Newcomer, VoteEvent::Abstained) => Newcomer,
            (Empty | Newcomer, VoteEvent::ElectionStarted) => Empty,
            (Voting | Outdated, VoteEvent::Abstained) => Outdated,
            (Voting | Outdated, VoteEvent::ElectionStarted) => Voting,
            (Lost, VoteEvent::Abstained | VoteEvent::ElectionStarted) => Lost,
            (_, VoteEvent::Synchronized) => Voting,
        }
    }
}

impl CommonMemberState {
    pub(crate) fn change_vote(&mut self, event: VoteEvent) {
        self.vote = self.vote.after(event);
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.vote == VoteState::Lost
    }

    pub(crate) fn has_abstained(&self) -> bool {
        matches!(self.vote, VoteState::Newcomer | VoteState::Outdated)
    }
}

/// Reports that a peer is refused. Returns the text with which to close the connection.
pub(crate) fn report_refusal(peer: NodeId, refusal: Refusal, out: &mut Vec<Output>) -> String {
    let text = refusal.text.clone();
    emit_event(Event::Notice(OperatorNotice::Refused { peer, refusal }), out);
    text
}
