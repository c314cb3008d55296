//! Elections while the members' configuration files list different voters.
//!
//! Without `reconfigEnabled`, operators scale an ensemble by editing the files and doing a rolling
//! restart. Quorums of the old and the new voter list need not intersect. For example, while three
//! voters grow to five, two members with the old list could elect one leader, and three members
//! with the new list could elect another. However, every notification carries its sender's list. A
//! member therefore knows the lists of all connected voters, and applies these rules:
//!
//! - It adopts a vote only if the candidate is a voter in all lists, or in a list in force.
//! - It does not decide an election while the connected members that disagree with its vote form a
//!   quorum of another list. It also does not decide while a voter with another list has a
//!   different leader.
//! - It follows an existing leader if that leader's followers are a quorum of the leader's own
//!   list.
//!
//! These rules help the members to agree, also if some of them store no lists in force. See
//! `voters` for the rule that holds in a partition.
//!
//! Deviation: ZooKeeper ignores the other lists, and can have two leaders.

use super::mesh::ElectionLinks;
use crate::core::CommonMemberState;
use crate::ensemble::{to_node_id, to_server_id};
use crate::state::join_ids;
use base::NodeId;
use broadcast::{Output, SettingDifference};
use std::collections::{BTreeMap, BTreeSet};
use wire::quorum::Membership;

/// The configurations of connected voters whose set of voters differs from this member's.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct PeerVoterLists(BTreeMap<NodeId, Membership>);

impl PeerVoterLists {
    /// Forgets the list of a disconnected member, which may reconnect with a different file.
    pub(crate) fn remove_peer(&mut self, member: NodeId) {
        self.0.remove(&member);
    }

    /// Whether this voter's file lists different voters than this member's file.
    pub(crate) fn has_different_list(&self, voter: NodeId) -> bool {
        self.0.contains_key(&voter)
    }

    /// The other lists, as differences in the setting `voters`.
    pub(crate) fn differences(&self, ours: &Membership) -> impl Iterator<Item = SettingDifference> {
        self.0.iter().map(|(peer, theirs)| voters_difference(ours, *peer, theirs))
    }

    /// Whether `member` is a voter in all lists, so that all voters can follow it.
    pub(crate) fn is_voter_in_all(&self, member: NodeId) -> bool {
        self.0.values().all(|file| file.is_voter(to_server_id(member)))
    }

    /// Whether `leader` has a different voter list than this member, and `members` are a quorum of
    /// that list.
    pub(crate) fn is_quorum_for(&self, leader: NodeId, members: &BTreeSet<NodeId>) -> bool {
        self.0
            .get(&leader)
            .is_some_and(|file| file.is_quorum(members.iter().copied().map(to_server_id)))
    }

    /// Whether connected members outside `supporters` could elect a leader under another list.
    pub(crate) fn has_competing_quorum(
        &self,
        supporters: &BTreeSet<NodeId>,
        links: &ElectionLinks,
    ) -> bool {
        let is_rival = |id: &i64| {
            links.is_connected(to_node_id(*id)) && !supporters.contains(&to_node_id(*id))
        };
        self.0.values().any(|file| file.is_quorum(file.voters().filter(is_rival)))
    }
}

impl CommonMemberState {
    /// Records the voter list from a notification. Returns whether this reveals a new difference
    /// from this member's list.
    pub(crate) fn record_peer_voters(
        &mut self,
        from: NodeId,
        text: &str,
        out: &mut Vec<Output>,
    ) -> bool {
        // A list stays recorded when its member stops being a voter, so it must stay up to date.
        if self.reconfig
            || !(self.ensemble.is_voter(from) || self.peer_voter_lists.has_different_list(from))
        {
            return false;
        }
        let ours = &self.ensemble.committed;
        let theirs = self.parse_configuration(text);
        let Some(theirs) = theirs.filter(|theirs| !theirs.voters().eq(ours.voters())) else {
            self.peer_voter_lists.remove_peer(from);
            return false;
        };
        if self.peer_voter_lists.0.get(&from) == Some(&theirs) {
            return false;
        }
        out.push(voters_difference(ours, from, &theirs).notice());
        self.peer_voter_lists.0.insert(from, theirs);
        true
    }
}

fn voters_difference(ours: &Membership, peer: NodeId, theirs: &Membership) -> SettingDifference {
    let list = |file: &Membership| join_ids(file.voters());
    SettingDifference { peer, name: "voters".to_owned(), ours: list(ours), theirs: list(theirs) }
}
