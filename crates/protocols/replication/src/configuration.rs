//! The members of an ensemble and their quorums.
//!
//! A change of voters passes through a joint configuration, in which every decision needs a
//! majority of the old voters and a majority of the new ones (dissertation, section 4.3). The two
//! sets can therefore never decide independently:
//!
//! ```text
//! configuration     decisions take                        takes effect when
//! 1 2 3             two of 1 2 3
//! 1 2 3 and 3 4 5   two of 1 2 3, and two of 3 4 5        the item that names 3 4 5 is in the log
//! 3 4 5             two of 3 4 5                          the leader ends it by an entry
//! ```
//! A change of learners alone takes one step.
//! Invariants: there is at least one voter; no member is both voter and learner; a voter that is
//! being demoted votes until the joint configuration ends.

use base::NodeId;
use broadcast::Addresses;
use bytes::{Buf, BufMut};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The members of an ensemble: voters, and learners that follow without a vote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Configuration {
    /// Every member of the sets below, with the addresses to dial.
    members: BTreeMap<NodeId, Addresses>,
    /// The voters; in a joint configuration, the new voters.
    voters: BTreeSet<NodeId>,
    /// The old voters of a joint configuration; else empty.
    outgoing: BTreeSet<NodeId>,
    learners: BTreeSet<NodeId>,
    /// Old voters that become learners when the joint configuration ends.
    learners_next: BTreeSet<NodeId>,
}

/// Why a configuration is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigurationError {
    /// There is no voter.
    NoVoters,
    /// There are more than [`MEMBERS_MAX`] members.
    TooMany(usize),
    /// This member is named twice.
    Twice(NodeId),
    /// The bytes were not written by [`Configuration::encode`].
    Malformed(&'static str),
}

impl fmt::Display for ConfigurationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigurationError::NoVoters => write!(f, "a configuration needs a voter"),
            ConfigurationError::TooMany(count) => {
                write!(f, "a configuration has at most {MEMBERS_MAX} members, not {count}")
            }
            ConfigurationError::Twice(node) => write!(f, "member {} is named twice", node.0),
            ConfigurationError::Malformed(what) => write!(f, "malformed configuration: {what}"),
        }
    }
}

impl std::error::Error for ConfigurationError {}

/// Whether this is the wildcard address, which a member often lists as its own.
pub(crate) fn is_wildcard(address: &str) -> bool {
    ["0.0.0.0:", "[::]:"].iter().any(|any| address.starts_with(any))
}

impl Configuration {
    /// A configuration of these voters and learners, each with the addresses of its peer port.
    ///
    /// # Errors
    /// If there is no voter, there are too many members, or a member is listed twice.
    pub fn new(
        voters: impl IntoIterator<Item = (NodeId, Addresses)>,
        learners: impl IntoIterator<Item = (NodeId, Addresses)>,
    ) -> Result<Configuration, ConfigurationError> {
        let mut configuration = Configuration::default();
        let voters = voters.into_iter().map(|member| (member, true));
        for ((node, addresses), votes) in
            voters.chain(learners.into_iter().map(|member| (member, false)))
        {
            if configuration.members.insert(node, addresses).is_some() {
                return Err(ConfigurationError::Twice(node));
            }
            let these = if votes { &mut configuration.voters } else { &mut configuration.learners };
            these.insert(node);
        }
        configuration.validated()
    }

    fn validated(self) -> Result<Configuration, ConfigurationError> {
        if self.voters.is_empty() {
            return Err(ConfigurationError::NoVoters);
        }
        if self.members.len() > MEMBERS_MAX {
            return Err(ConfigurationError::TooMany(self.members.len()));
        }
        Ok(self)
    }

    /// The voters; in a joint configuration, the new voters.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.iter().copied()
    }

    /// The old voters of a joint configuration; none if it is not joint.
    pub fn outgoing(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.outgoing.iter().copied()
    }

    /// The members that follow and do not vote.
    pub fn learners(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.learners.iter().copied()
    }

    /// All members, old voters of a joint configuration included.
    pub fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members.keys().copied()
    }

    /// The addresses of a member's peer port.
    #[must_use]
    pub fn addresses(&self, node: NodeId) -> Option<&Addresses> {
        self.members.get(&node)
    }

    /// Whether the node is a voter or a learner.
    #[must_use]
    pub fn is_member(&self, node: NodeId) -> bool {
        self.members.contains_key(&node)
    }

    /// Whether the node is a voter; in a joint configuration, an old or a new one.
    #[must_use]
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.outgoing.contains(&node)
    }

    /// Whether every decision needs a majority of the old voters and a majority of the new voters.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether there are exactly two voters. Both are then in every quorum, so each holds every
    /// decided entry. If one voter loses its disk, the other still has all decided entries, so the
    /// lost voter's vote may still count. The same holds while the second voter is being added.
    #[must_use]
    #[inline]
    pub fn is_pair(&self) -> bool {
        self.voters.len() == 2 && self.outgoing().all(|node| self.voters.contains(&node))
    }

    /// The first step from this configuration to `target`. It is a joint configuration if the
    /// voters change, and otherwise `target` itself.
    #[must_use]
    pub fn enter_joint(&self, target: &Configuration) -> Configuration {
        assert!(!self.is_joint() && !target.is_joint(), "one change at a time");
        if target.voters == self.voters {
            return target.clone();
        }
        let mut members = target.members.clone();
        for voter in &self.voters {
            let addresses = self.members[voter].clone();
            members.entry(*voter).or_insert(addresses);
        }
        Configuration {
            members,
            voters: target.voters.clone(),
            learners: &target.learners - &self.voters,
            learners_next: &target.learners & &self.voters,
            outgoing: self.voters.clone(),
        }
    }

    /// This configuration, plus the members that only the configuration `more` has, added as
    /// learners.
    #[must_use]
    pub fn with_learners_from(mut self, more: &Configuration) -> Configuration {
        for (node, addresses) in &more.members {
            if !self.members.contains_key(node) {
                self.members.insert(*node, addresses.clone());
                self.learners.insert(*node);
            }
        }
        self
    }

    /// A configuration that keeps the current voters, and has all other members of `target` as
    /// learners. The learners can then catch up before they vote.
    #[must_use]
    pub fn with_target_as_learners(&self, target: &Configuration) -> Configuration {
        let mut members = target.members.clone();
        for voter in &self.voters {
            members.entry(*voter).or_insert_with(|| self.members[voter].clone());
        }
        let learners = members.keys().filter(|node| !self.voters.contains(node)).copied().collect();
        let (outgoing, learners_next) = Default::default();
        Configuration { members, voters: self.voters.clone(), learners, outgoing, learners_next }
    }

    /// The configuration that ends this joint one: the new voters decide alone.
    #[must_use]
    pub fn leave_joint(&self) -> Configuration {
        let learners = &self.learners | &self.learners_next;
        let stays = |node: &NodeId| self.voters.contains(node) || learners.contains(node);
        let mut members = self.members.clone();
        members.retain(|node, _| stays(node));
        let (outgoing, learners_next) = Default::default();
        Configuration { members, voters: self.voters.clone(), learners, outgoing, learners_next }
    }

    /// Whether the members for which `is_in` holds are a quorum.
    pub fn is_quorum(&self, is_in: impl Fn(NodeId) -> bool) -> bool {
        self.quorum_value(|node| u64::from(is_in(node))) == 1
    }

    /// The largest value that a quorum has reached, where `place` returns each voter's value.
    ///
    /// For three voters whose logs end at 7, 5 and 3 the result is 5, because two of them have
    /// entry 5. Commit indexes, heartbeat rounds and last-contact times are all computed this way.
    pub fn quorum_value(&self, place: impl Fn(NodeId) -> u64) -> u64 {
        let new = majority_value(&self.voters, &place);
        if self.is_joint() { new.min(majority_value(&self.outgoing, &place)) } else { new }
    }

    /// The largest value that `count` voters have reached, for protocols with non-majority quorums.
    /// The configuration must not be joint.
    pub fn value_reached_by_count(&self, count: usize, place: impl Fn(NodeId) -> u64) -> u64 {
        value_reached_by(&self.voters, count, place)
    }

    /// Appends the configuration as bytes, for the log and for messages.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_u16_le(u16::try_from(self.members.len()).expect("bounded"));
        for (node, addresses) in &self.members {
            out.put_u64_le(node.0);
            let has = |set: &BTreeSet<NodeId>, bit: u8| u8::from(set.contains(node)) << bit;
            out.put_u8(
                has(&self.voters, 0)
                    | has(&self.outgoing, 1)
                    | has(&self.learners, 2)
                    | has(&self.learners_next, 3),
            );
            out.put_u8(u8::try_from(addresses.len()).expect("few addresses"));
            for address in addresses.iter() {
                out.put_u16_le(
                    u16::try_from(address.len()).expect("an address is shorter than its limit"),
                );
                out.put_slice(address.as_bytes());
            }
        }
    }

    /// Decodes the output of [`Configuration::encode`], consuming all of `bytes`.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(mut bytes: &[u8]) -> Result<Configuration, ConfigurationError> {
        let short = |_| ConfigurationError::Malformed("it is truncated");
        let count = bytes.try_get_u16_le().map_err(short)?;
        let mut configuration = Configuration::default();
        for _ in 0..count {
            let node = NodeId(bytes.try_get_u64_le().map_err(short)?);
            let roles = bytes.try_get_u8().map_err(short)?;
            let mut addresses = Vec::new();
            for _ in 0..bytes.try_get_u8().map_err(short)? {
                let len = usize::from(bytes.try_get_u16_le().map_err(short)?);
                let (address, rest) = bytes
                    .split_at_checked(len)
                    .ok_or(ConfigurationError::Malformed("it is truncated"))?;
                let address = std::str::from_utf8(address)
                    .map_err(|_| ConfigurationError::Malformed("an address is not UTF-8"))?;
                addresses.push(address.to_owned());
                bytes = rest;
            }
            configuration.add_decoded_roles(node, roles)?;
            if configuration.members.insert(node, addresses.into()).is_some() {
                return Err(ConfigurationError::Twice(node));
            }
        }
        if !bytes.is_empty() {
            return Err(ConfigurationError::Malformed("it has trailing bytes"));
        }
        configuration.validated()
    }

    fn add_decoded_roles(&mut self, node: NodeId, roles: u8) -> Result<(), ConfigurationError> {
        // A voter is never also a learner, and only an old voter can be demoted to one.
        if !matches!(roles, 0b0001 | 0b0010 | 0b0011 | 0b0100 | 0b1010) {
            return Err(ConfigurationError::Malformed("a member has conflicting roles"));
        }
        let sets = [&mut self.voters, &mut self.outgoing, &mut self.learners];
        for (bit, set) in sets.into_iter().chain([&mut self.learners_next]).enumerate() {
            if roles >> bit & 1 == 1 {
                set.insert(node);
            }
        }
        Ok(())
    }
}

/// The largest number that a majority of these voters has reached.
fn majority_value(voters: &BTreeSet<NodeId>, place: impl Fn(NodeId) -> u64) -> u64 {
    value_reached_by(voters, voters.len() / 2 + 1, place)
}

/// The largest value that `count` of these voters have reached; 0 if there are fewer voters.
fn value_reached_by(voters: &BTreeSet<NodeId>, count: usize, place: impl Fn(NodeId) -> u64) -> u64 {
    let (mut few, mut many) = ([0; INLINE_VOTERS_MAX], Vec::new());
    let places = few.get_mut(..voters.len()).unwrap_or_else(|| {
        many.resize(voters.len(), 0);
        &mut many
    });
    places.iter_mut().zip(voters).for_each(|(at, voter)| *at = place(*voter));
    places.sort_unstable_by(|a, b| b.cmp(a));
    places.get(count - 1).copied().unwrap_or(0)
}

/// Quorums of up to this many voters are computed without allocating, because the computation runs
/// for every entry.
const INLINE_VOTERS_MAX: usize = 16;

/// The maximum number of members. It is several times the size of the largest real ensembles.
pub const MEMBERS_MAX: usize = 255;

#[cfg(test)]
pub(crate) mod tests {
    use super::{Configuration, ConfigurationError};
    use base::{NodeId, Rng};
    use std::collections::BTreeMap;

    pub(crate) fn test_configuration(voters: &[u64], learners: &[u64]) -> Configuration {
        let member = |id: &u64| (NodeId(*id), [format!("m{id}:1")].into());
        Configuration::new(voters.iter().map(member), learners.iter().map(member)).expect("good")
    }

    /// A joint configuration needs a majority of both the old and the new voters.
    #[test]
    fn scenarios_42_95_a_position_is_reached_by_majorities() {
        let reached = |configuration: &Configuration, places: &[u64]| {
            let of: BTreeMap<u64, u64> = (1..).zip(places.iter().copied()).collect();
            configuration.quorum_value(|node| of.get(&node.0).copied().unwrap_or(0))
        };
        assert_eq!(reached(&test_configuration(&[1], &[]), &[7]), 7);
        assert_eq!(reached(&test_configuration(&[1, 2], &[]), &[7, 5]), 5);
        assert_eq!(reached(&test_configuration(&[1, 2, 3], &[]), &[7, 5, 3]), 5);
        assert_eq!(reached(&test_configuration(&[1, 2, 3, 4], &[]), &[7, 5, 3, 9]), 5);
        assert_eq!(reached(&test_configuration(&[1, 2, 3, 4, 5], &[]), &[7, 5, 3, 9, 1]), 5);
        assert_eq!(
            reached(&test_configuration(&[1, 2, 3], &[4, 5]), &[1, 1, 1, 9, 9]),
            1,
            "learners do not count"
        );
        let joint =
            test_configuration(&[1, 2, 3], &[]).enter_joint(&test_configuration(&[4, 5, 6], &[]));
        assert_eq!(reached(&joint, &[7, 7, 7, 2, 3, 1]), 2, "disjoint halves");
        let joint =
            test_configuration(&[1, 2, 3], &[]).enter_joint(&test_configuration(&[3, 4], &[]));
        assert_eq!(reached(&joint, &[9, 9, 4, 6]), 4, "halves that overlap");
        assert!(joint.is_quorum(|node| node.0 >= 2), "2, 3 of the old and 3, 4 of the new");
        assert!(!joint.is_quorum(|node| node.0 != 4), "all of the old, half of the new");
    }

    #[test]
    fn scenario_91_a_voter_becomes_a_learner_when_the_joint_configuration_is_left() {
        let joint =
            test_configuration(&[1, 2, 3], &[4]).enter_joint(&test_configuration(&[1, 2, 4], &[3]));
        assert!(joint.is_joint() && joint.is_voter(NodeId(3)) && joint.is_voter(NodeId(4)));
        assert_eq!(joint.learners().count(), 0, "3 votes until the end");
        assert_eq!(joint.leave_joint(), test_configuration(&[1, 2, 4], &[3]));
        let learners_only =
            test_configuration(&[1, 2, 3], &[]).enter_joint(&test_configuration(&[1, 2, 3], &[4]));
        assert!(!learners_only.is_joint(), "no decision changes");
    }

    /// Every change through a joint configuration ends at its target.
    #[test]
    fn scenario_96_changes_end_at_their_target_and_codecs_round_trip() {
        let mut rng = Rng::new(96);
        let mut draw = || {
            let (mut voters, mut learners) = (vec![rng.between(1, 8)], Vec::new());
            for id in (1..=8).filter(|id| *id != voters[0]).collect::<Vec<_>>() {
                match rng.below(3) {
                    0 => voters.push(id),
                    1 => learners.push(id),
                    _ => {}
                }
            }
            test_configuration(&voters, &learners)
        };
        let mut now = draw();
        for _ in 0..500 {
            let target = draw();
            let entered = now.enter_joint(&target);
            let mut bytes = Vec::new();
            entered.encode(&mut bytes);
            assert_eq!(Configuration::decode(&bytes).as_ref(), Ok(&entered));
            (0..bytes.len()).for_each(|cut| {
                assert!(Configuration::decode(&bytes[..cut]).is_err(), "cut at {cut}");
            });
            now = if entered.is_joint() { entered.leave_joint() } else { entered };
            assert_eq!(now, target);
        }
    }

    #[test]
    fn invalid_configurations_are_refused() {
        let member = |id| (NodeId(id), ["a:1".to_owned()].into());
        let twice = Configuration::new([member(1)], [member(1)]);
        assert_eq!(twice, Err(ConfigurationError::Twice(NodeId(1))));
        assert_eq!(Configuration::new([], [member(1)]), Err(ConfigurationError::NoVoters));
        let many = Configuration::new((0..256).map(member), []);
        assert_eq!(many, Err(ConfigurationError::TooMany(256)));
        let roles = [1, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0b101, 0];
        assert!(matches!(Configuration::decode(&roles), Err(ConfigurationError::Malformed(_))));
    }
}
