//! The learner: it counts votes, and knows that a value is chosen when a quorum has voted for it in
//! one ballot.
//!
//! Votes in different ballots do not add up, even for the same value. Between the two ballots there
//! may have been a third, whose proposer saw none of these votes and got a different value chosen.

use super::Vote;
use crate::Ballot;
use base::NodeId;
use bytes::Bytes;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Learner {
    /// The highest vote received from each acceptor.
    votes: BTreeMap<NodeId, Vote>,
    /// The chosen value, once it is known.
    pub(super) chosen: Option<Bytes>,
}

impl Learner {
    /// Counts an acceptor's vote. Returns the value if this vote makes it chosen.
    pub(super) fn record_vote(&mut self, from: NodeId, vote: Vote, quorum: usize) -> Option<Bytes> {
        if self.votes.get(&from).is_some_and(|known| known.ballot >= vote.ballot) {
            return None;
        }
        let Vote { ballot, value } = vote.clone();
        self.votes.insert(from, vote);
        let votes = self.votes.values().filter(|vote| vote.ballot == ballot).count();
        (votes >= quorum).then_some(value)
    }

    /// Whether this acceptor is known to have voted in this ballot.
    pub(super) fn has_voted(&self, node: NodeId, ballot: Ballot) -> bool {
        self.votes.get(&node).is_some_and(|vote| vote.ballot == ballot)
    }
}
