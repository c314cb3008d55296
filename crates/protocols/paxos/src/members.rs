//! The members of an ensemble and the sizes of their quorums.
//!
//! A value is chosen when `accept` voters have voted for it in one ballot. A proposer needs enough
//! promises to intersect every such quorum, so that it learns of every value that may be chosen.
//! With `n` voters that is `n + 1 - accept` promises:
//!
//! ```text
//! 5 voters  accept  promises  writes need        a new leader needs
//!              2       4       2 of 5 reachable   4 of 5
//!              3       3       3 of 5             3 of 5               majorities, the default
//!              4       2       4 of 5             4 of 5
//! ```
//! A new leader must also get a value chosen, so it needs at least `accept` voters even if the
//! promise quorum is smaller. Source: Howard, Malkhi, Spiegelman, "Flexible Paxos: Quorum
//! intersection revisited", 2016.

use base::NodeId;
use replication::{Configuration, ConfigurationError};
use std::fmt;

/// The members, and the size of the quorums that choose a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MembersAndQuorums {
    /// Voters and learners.
    pub configuration: Configuration,
    /// How many voters must accept a value; 0 for a majority. If there are fewer voters than this,
    /// all voters must accept.
    pub accept: u16,
}

/// The error for an accept quorum size with which the quorums would not intersect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumSizeError {
    /// How many voters there are.
    pub voters: usize,
    /// The requested accept quorum size.
    pub accept: u16,
}

impl fmt::Display for QuorumSizeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let QuorumSizeError { voters, accept } = self;
        if *accept == 0 {
            return write!(
                f,
                "at least one voter must accept a value, or a new leader cannot recover it"
            );
        }
        write!(
            f,
            "{accept} of {voters} voters cannot accept a value, and no quorum of a new leader \
             would have a voter among them"
        )
    }
}

impl std::error::Error for QuorumSizeError {}

impl MembersAndQuorums {
    /// Validates the quorum size that an operator has configured.
    pub(crate) fn validate_accept_size(
        configuration: &Configuration,
        accept: u16,
    ) -> Result<(), QuorumSizeError> {
        let voters = configuration.voters().count();
        let is_good = accept > 0 && usize::from(accept) <= voters;
        if is_good { Ok(()) } else { Err(QuorumSizeError { voters, accept }) }
    }

    /// How many voters must accept a value.
    #[must_use]
    pub fn accept_size(&self) -> usize {
        let voters = self.configuration.voters().count();
        match self.accept {
            0 => voters / 2 + 1,
            size => usize::from(size).min(voters),
        }
    }

    /// How many voters must have promised a ballot before its proposer may propose.
    pub(crate) fn promise_size(&self) -> usize {
        self.configuration.voters().count() + 1 - self.accept_size()
    }

    /// Whether these members form a promise quorum.
    pub(crate) fn is_promise_quorum(&self, is_in: impl Fn(NodeId) -> bool) -> bool {
        self.configuration.voters().filter(|node| is_in(*node)).count() >= self.promise_size()
    }

    /// Whether these members form an accept quorum.
    pub(crate) fn is_accept_quorum(&self, is_in: impl Fn(NodeId) -> bool) -> bool {
        self.accept_quorum_value(|node| u64::from(is_in(node))) == 1
    }

    /// Whether these members can both elect a leader and choose a value.
    pub(crate) fn has_both_quorums(&self, is_in: impl Fn(NodeId) -> bool) -> bool {
        self.is_promise_quorum(&is_in) && self.is_accept_quorum(&is_in)
    }

    /// The largest number that a whole accept quorum has reached. `place` returns each voter's
    /// number.
    pub(crate) fn accept_quorum_value(&self, place: impl Fn(NodeId) -> u64) -> u64 {
        self.configuration.value_reached_by_count(self.accept_size(), place)
    }

    pub(crate) fn is_voter(&self, node: NodeId) -> bool {
        self.configuration.is_voter(node)
    }

    /// Appends the encoding: the quorum size, then the configuration.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.accept.to_le_bytes());
        self.configuration.encode(out);
    }

    /// Decodes the output of [`MembersAndQuorums::encode`], consuming all of `bytes`.
    pub(crate) fn decode(bytes: &[u8]) -> Result<MembersAndQuorums, ConfigurationError> {
        let short = ConfigurationError::Malformed("it is truncated");
        let (accept, rest) = bytes.split_first_chunk().ok_or(short)?;
        let configuration = Configuration::decode(rest)?;
        Ok(MembersAndQuorums { configuration, accept: u16::from_le_bytes(*accept) })
    }
}

#[cfg(test)]
mod tests {
    use super::MembersAndQuorums;
    use base::NodeId;
    use replication::Configuration;

    fn of(voters: u64, accept: u16) -> MembersAndQuorums {
        let member = |id| (NodeId(id), [format!("m{id}:1")].into());
        let configuration = Configuration::new((1..=voters).map(member), []).expect("good");
        MembersAndQuorums { configuration, accept }
    }

    #[test]
    fn scenario_16_46_every_quorum_of_promises_meets_every_quorum_that_accepts() {
        for voters in 1..=7 {
            for accept in 0..=voters as u16 {
                let members = of(voters, accept);
                let sizes = members.accept_size() + members.promise_size();
                assert!(sizes > voters as usize, "{voters} voters, {accept}");
            }
        }
        let four_of_seven_are_gone = |node: NodeId| node.0 <= 3;
        assert!(of(7, 3).is_accept_quorum(four_of_seven_are_gone), "writes continue");
        assert!(!of(7, 3).is_promise_quorum(four_of_seven_are_gone), "a new leader needs five");
        assert!(of(7, 3).is_promise_quorum(|node| node.0 <= 5));
    }

    #[test]
    fn scenario_47_sizes_that_do_not_intersect_are_refused_with_the_reason() {
        let refused = |accept| {
            MembersAndQuorums::validate_accept_size(&of(5, 0).configuration, accept)
                .map_err(|e| e.to_string())
        };
        assert_eq!(refused(2), Ok(()));
        assert!(refused(0).unwrap_err().contains("at least one voter"));
        assert!(refused(6).unwrap_err().starts_with("6 of 5 voters"));
    }

    #[test]
    fn members_round_trip() {
        let mut bytes = Vec::new();
        of(3, 2).encode(&mut bytes);
        assert_eq!(MembersAndQuorums::decode(&bytes).as_ref(), Ok(&of(3, 2)));
        (0..bytes.len()).for_each(|cut| assert!(MembersAndQuorums::decode(&bytes[..cut]).is_err()));
    }
}
