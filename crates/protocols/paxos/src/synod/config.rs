//! The members of a decision, their quorums and their timeouts.

use super::Message;
use base::NodeId;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// A member's configuration. The members and quorum sizes must be the same on all members for as
/// long as the decision is needed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Config {
    // Invariant: `me` is among the members, and any two quorums of the two phases share a member.
    me: NodeId,
    members: BTreeSet<NodeId>,
    prepare: usize,
    accept: usize,
    /// The duration of a request, its response and one fsync. Members retransmit an unanswered
    /// message after twice this time, and then less often.
    pub round_trip: Duration,
    /// The maximum back-off of a proposer that was outbid by a higher ballot. The delay is random;
    /// its upper limit starts at `round_trip` and doubles until it reaches this value. Zero
    /// disables back-off, which allows two proposers to livelock.
    pub back_off_max: Duration,
}

impl Config {
    /// The configuration of member `me`, which is one of `members`. In both phases, a quorum is a
    /// majority of the members.
    ///
    /// # Errors
    /// If `me` is not in `members`.
    pub fn new(
        me: NodeId,
        members: impl IntoIterator<Item = NodeId>,
    ) -> Result<Config, ConfigError> {
        let members: BTreeSet<NodeId> = members.into_iter().collect();
        if !members.contains(&me) {
            return Err(ConfigError::NotAMember(me));
        }
        let majority = members.len() / 2 + 1;
        let (prepare, accept) = (majority, majority);
        let (round_trip, back_off_max) = (Duration::from_millis(50), Duration::from_secs(2));
        Ok(Config { me, members, prepare, accept, round_trip, back_off_max })
    }

    /// Sets how many members must promise (phase 1) and how many must vote (phase 2).
    ///
    /// If fewer votes are required, a value is chosen sooner, and can be chosen while more members
    /// are down. In return more members must be up when a second proposer takes over. Seven members
    /// can decide with 3 votes if a proposer needs 5 promises.
    ///
    /// # Errors
    /// If the sizes do not guarantee that the two quorums intersect, or if a size is 0 or exceeds
    /// the number of members.
    pub fn with_quorums(self, prepare: usize, accept: usize) -> Result<Config, ConfigError> {
        let members = self.members.len();
        if let Some(size) = [prepare, accept].into_iter().find(|size| !(1..=members).contains(size))
        {
            return Err(ConfigError::NoQuorum { size, members });
        }
        if prepare + accept <= members {
            return Err(ConfigError::Disjoint { prepare, accept, members });
        }
        Ok(Config { prepare, accept, ..self })
    }

    /// This member.
    #[must_use]
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// All members, including this one.
    #[must_use]
    pub fn members(&self) -> &BTreeSet<NodeId> {
        &self.members
    }

    /// Whether the sender is a member, and uses only its own ballots in this message.
    pub(super) fn is_valid_sender(&self, from: NodeId, message: &Message) -> bool {
        let leader = match message {
            Message::Prepare { ballot } | Message::Accept { ballot, .. } => ballot.node,
            Message::Promise { .. }
            | Message::Accepted(_)
            | Message::Nack { .. }
            | Message::Ask
            | Message::Chosen { .. } => from,
        };
        leader == from && from != self.me && self.members.contains(&from)
    }

    /// How many promises let a proposer propose.
    pub(super) fn prepare_quorum(&self) -> usize {
        self.prepare
    }

    /// How many votes in one ballot make a value chosen.
    pub(super) fn accept_quorum(&self) -> usize {
        self.accept
    }
}

/// Why a configuration is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigError {
    /// This node is not among the members.
    NotAMember(NodeId),
    /// A quorum of this size is impossible.
    NoQuorum {
        /// The size that was asked for.
        size: usize,
        /// How many members there are.
        members: usize,
    },
    /// The two quorums are not guaranteed to intersect. A proposer could then miss a chosen value
    /// and get another one chosen.
    Disjoint {
        /// The requested phase 1 quorum size.
        prepare: usize,
        /// The requested phase 2 quorum size.
        accept: usize,
        /// How many members there are.
        members: usize,
    },
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigError::NotAMember(node) => write!(f, "node {} is not among the members", node.0),
            ConfigError::NoQuorum { size, members } => {
                write!(f, "a quorum of {size} is impossible with {members} members")
            }
            ConfigError::Disjoint { prepare, accept, members } => write!(
                f,
                "quorums of {prepare} (prepare) and {accept} (accept) of {members} members need \
                 not share a member; the sizes must add up to more than {members}"
            ),
        }
    }
}

impl std::error::Error for ConfigError {}
