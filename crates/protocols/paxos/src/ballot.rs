//! Ballots, and the rule for which value a proposer may propose.

use base::NodeId;
use std::fmt;

/// The number of an attempt to have a value chosen. It belongs to one proposer, so no two proposers
/// ever share a ballot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// Compared first. A proposer picks a round above all that it has seen.
    pub round: u64,
    /// The proposer.
    pub node: NodeId,
}

impl Ballot {
    /// The lowest ballot, which no proposer uses.
    pub const ZERO: Ballot = Ballot { round: 0, node: NodeId(0) };

    /// The next ballot of this proposer, larger than `self`.
    #[must_use]
    pub const fn next(self, node: NodeId) -> Ballot {
        Ballot { round: self.round + 1, node }
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node.0)
    }
}

/// The reported vote with the highest ballot.
///
/// Suppose that a value was chosen in an earlier ballot, and a quorum now reports its votes. Among
/// those votes, the one with the highest ballot is for the chosen value (Lamport, "Paxos Made
/// Simple", 2001, section 2.2). A proposer must therefore adopt the value of the highest vote, and
/// may pick its own value only if no vote was reported.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HighestVote<V>(Option<(Ballot, V)>);

impl<V> Default for HighestVote<V> {
    fn default() -> Self {
        HighestVote(None)
    }
}

impl<V> HighestVote<V> {
    /// An acceptor reports a vote.
    pub fn record_vote(&mut self, ballot: Ballot, value: V) {
        if self.0.as_ref().is_none_or(|(highest, _)| ballot > *highest) {
            self.0 = Some((ballot, value));
        }
    }

    /// Borrows the value that must be proposed; `None` if the proposer may pick its own.
    #[must_use]
    pub fn get(&self) -> Option<&V> {
        self.0.as_ref().map(|(_, value)| value)
    }

    /// The value that must be proposed; `None` if the proposer may pick its own.
    #[must_use]
    pub fn value(self) -> Option<V> {
        self.0.map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::{Ballot, HighestVote};
    use base::NodeId;

    #[test]
    fn ballots_are_ordered_by_round_and_belong_to_one_proposer() {
        let first = Ballot::ZERO.next(NodeId(3));
        let second = first.next(NodeId(1));
        assert!(Ballot::ZERO < first && first < second);
        assert_ne!(first, Ballot::ZERO.next(NodeId(1)));
        assert_eq!(second.to_string(), "2.1");
    }

    #[test]
    fn the_highest_vote_binds_whatever_the_order_of_the_reports() {
        let ballot = |round| Ballot { round, node: NodeId(1) };
        let mut highest = HighestVote::default();
        for (round, value) in [(2, "b"), (5, "e"), (3, "c")] {
            highest.record_vote(ballot(round), value);
        }
        assert_eq!(highest.value(), Some("e"));
        assert_eq!(HighestVote::<&str>::default().value(), None);
    }
}
