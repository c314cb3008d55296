//! The proposer: this member's progress towards having a value chosen.
//!
//! Invariant: it proposes in a ballot only once a quorum has promised, and then only one value.
//! Source: Lamport, "Paxos Made Simple", 2001, section 2.2, phases 1(a) and 2(a).

use super::Vote;
use crate::{Ballot, HighestVote};
use base::NodeId;
use bytes::Bytes;
use std::collections::BTreeSet;

/// A member's attempt to have a value chosen, or to learn the chosen value.
#[derive(Clone, Debug, Default, Hash)]
pub(super) enum ProposerState {
    /// The member only responds to others.
    #[default]
    Idle,
    /// It queries the others for the chosen value without proposing.
    Asking,
    /// It was outbid, and waits before it starts a higher ballot.
    BackingOff,
    /// Phase 1: it waits for promises.
    Preparing { ballot: Ballot, promises: BTreeSet<NodeId>, highest: HighestVote<Bytes> },
    /// Phase 2: it waits for votes.
    Proposing { ballot: Ballot, value: Bytes },
}

impl ProposerState {
    /// Begins phase 1.
    pub(super) fn prepare(ballot: Ballot) -> ProposerState {
        ProposerState::Preparing {
            ballot,
            promises: BTreeSet::new(),
            highest: HighestVote::default(),
        }
    }

    /// The ballot in progress.
    pub(super) fn ballot(&self) -> Option<Ballot> {
        match self {
            ProposerState::Preparing { ballot, .. } | ProposerState::Proposing { ballot, .. } => {
                Some(*ballot)
            }
            ProposerState::Idle | ProposerState::Asking | ProposerState::BackingOff => None,
        }
    }

    /// An acceptor has promised to vote in no ballot below `to`.
    pub(super) fn record_promise(&mut self, from: NodeId, to: Ballot, vote: Option<Vote>) {
        if let ProposerState::Preparing { ballot, promises, highest } = self
            && to == *ballot
        {
            promises.insert(from);
            if let Some(Vote { ballot, value }) = vote {
                highest.record_vote(ballot, value);
            }
        }
    }

    /// Starts phase 2 if a quorum has promised, and returns whether it did. The proposer must adopt
    /// the highest reported vote, and may propose its own `request` only if there is none.
    pub(super) fn try_start_phase_two(&mut self, quorum: usize, request: &Bytes) -> bool {
        let ProposerState::Preparing { ballot, promises, highest } = self else { return false };
        if promises.len() < quorum {
            return false;
        }
        let value = std::mem::take(highest).value().unwrap_or_else(|| request.clone());
        *self = ProposerState::Proposing { ballot: *ballot, value };
        true
    }
}
