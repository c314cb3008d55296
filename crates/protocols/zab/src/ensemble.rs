//! The members of the ensemble: voters, quorums and addresses.
//!
//! During a reconfiguration there are two configurations, the committed one and the next. Every
//! decision then needs a quorum of both, so that the members of one configuration cannot decide
//! without those of the other. The same holds for the lists in force after the configuration file
//! was edited; see `voters`.

use crate::voters::{ActiveVoterLists, VoterList};
use base::NodeId;
use broadcast::Addresses;
use std::collections::BTreeSet;
use wire::quorum::{Address, Membership, PeerAddress};

/// The configurations in effect. Invariant: `next` has a later version than `committed`.
#[derive(Clone, Debug, Hash)]
pub(crate) struct EnsembleMembership {
    pub(crate) me: NodeId,
    pub(crate) committed: Membership,
    next: Option<Membership>,
    /// The voter lists in force. If there are none, only the configurations count.
    in_force: ActiveVoterLists,
    /// The lists in force that differ from that of `committed`.
    earlier: Vec<VoterList>,
    /// Whether the oracle allows this member to continue alone; `None` if there is no oracle.
    pub(crate) oracle: Option<bool>,
}

impl EnsembleMembership {
    pub(crate) fn new(
        me: NodeId,
        committed: Membership,
        next: Option<Membership>,
    ) -> EnsembleMembership {
        let (lists, earlier) = (ActiveVoterLists::default(), Vec::new());
        let mut ensemble = EnsembleMembership {
            me,
            committed,
            next: None,
            in_force: lists,
            earlier,
            oracle: None,
        };
        if let Some(next) = next {
            ensemble.set_next_configuration(next);
        }
        ensemble
    }

    /// Records a configuration that may be committed next. If it is not later than the committed
    /// one, or the lists in force have replaced it, `next` is cleared.
    pub(crate) fn set_next_configuration(&mut self, next: Membership) {
        self.next = Some(next).filter(|next| self.is_newer_configuration(next));
    }

    fn is_newer_configuration(&self, membership: &Membership) -> bool {
        membership.version() > self.committed.version() && !self.in_force.has_replaced(membership)
    }

    /// Makes `membership` the committed configuration if it is later than the current one. Returns
    /// whether the committed configuration changed.
    pub(crate) fn activate_configuration(&mut self, membership: Membership) -> bool {
        if !self.is_newer_configuration(&membership) {
            return false;
        }
        self.next.take_if(|next| next.version() <= membership.version());
        self.committed = membership;
        true
    }

    /// The next configuration if there is one, else the committed one.
    pub(crate) fn latest_configuration(&self) -> &Membership {
        self.next.as_ref().unwrap_or(&self.committed)
    }

    /// The configuration that was seen and is not known to be committed.
    pub(crate) fn pending_configuration(&self) -> Option<&Membership> {
        self.next.as_ref()
    }

    /// The voter lists in force.
    pub(crate) fn active_voter_lists(&self) -> &ActiveVoterLists {
        &self.in_force
    }

    /// The voter lists in force that differ from that of the committed configuration.
    pub(crate) fn earlier_voter_lists(&self) -> &[VoterList] {
        &self.earlier
    }

    pub(crate) fn set_active_voter_lists(&mut self, lists: ActiveVoterLists) {
        let differs =
            |list: &&VoterList| VoterList::from_membership(&self.committed).as_ref() != Some(*list);
        self.earlier = lists.lists.iter().filter(differs).cloned().collect();
        self.next.take_if(|next| lists.has_replaced(next));
        self.in_force = lists;
    }

    /// Whether the member votes in a list in force that differs from the committed configuration.
    pub(crate) fn is_voter_in_earlier_list(&self, node: NodeId) -> bool {
        self.earlier.iter().any(|list| list.contains(node))
    }

    /// Whether `members` are a quorum of every configuration in effect and every list in force.
    pub(crate) fn is_quorum(&self, members: &BTreeSet<NodeId>) -> bool {
        self.is_configured_quorum(members) && self.is_quorum_of_earlier_lists(members)
    }

    /// Whether `members` are a quorum of every list in force that differs from the committed
    /// configuration.
    #[inline]
    pub(crate) fn is_quorum_of_earlier_lists(&self, members: &BTreeSet<NodeId>) -> bool {
        self.earlier.iter().all(|list| list.is_quorum(members))
    }

    /// Whether `members` are a quorum of every configuration in effect.
    pub(crate) fn is_configured_quorum(&self, members: &BTreeSet<NodeId>) -> bool {
        let is_quorum =
            |of: &Membership| of.is_quorum(members.iter().map(|node| to_server_id(*node)));
        is_quorum(&self.committed) && self.next.as_ref().is_none_or(is_quorum)
    }

    /// Whether `members` can make a decision. That is the case if they are a quorum, or if the
    /// oracle allows this member to continue without the other voter. `members` must include all
    /// connected voters, because this member may not decide alone while the other voter is
    /// connected.
    pub(crate) fn can_decide(&self, members: &BTreeSet<NodeId>) -> bool {
        let is_alone = || members.len() == 1 && members.contains(&self.me) && self.has_oracle();
        self.is_quorum(members) || (self.oracle == Some(true) && is_alone())
    }

    /// Whether the oracle has chosen the other voter to continue alone. If so, this member follows
    /// the other voter even if no other member does.
    pub(crate) fn oracle_chose_other(&self) -> bool {
        self.oracle == Some(false) && self.has_oracle()
    }

    /// Whether the oracle applies: there are exactly two voters, and this member is one of them.
    fn has_oracle(&self) -> bool {
        self.voters().len() == 2 && self.is_voter(self.me)
    }

    /// Whether `members` are a quorum of the committed configuration.
    pub(crate) fn is_committed_quorum(&self, members: &BTreeSet<NodeId>) -> bool {
        self.committed.is_quorum(members.iter().map(|node| to_server_id(*node)))
    }

    /// Given a value for each connected member, returns the largest value that has been reached by
    /// enough members to make a decision. For example, if three members have the values 7, 5 and 3,
    /// the result is 5. `None` if the connected members cannot decide.
    pub(crate) fn quorum_value<T: Ord>(&self, mut members: Vec<(T, NodeId)>) -> Option<T> {
        if let [(_, only)] = members[..] {
            return members
                .pop()
                .map(|(value, _)| value)
                .filter(|_| self.can_decide(&[only].into()));
        }
        members.sort_unstable();
        let mut have = BTreeSet::new();
        while let Some((place, who)) = members.pop() {
            have.insert(who);
            if self.is_quorum(&have) {
                return Some(place);
            }
        }
        None
    }

    /// Whether the member votes in one of the configurations or lists in force.
    pub(crate) fn is_voter(&self, node: NodeId) -> bool {
        let votes = |of: &Membership| of.is_voter(to_server_id(node));
        votes(&self.committed)
            || self.next.as_ref().is_some_and(votes)
            || self.is_voter_in_earlier_list(node)
    }

    /// Whether this member votes in the committed configuration or a list in force.
    pub(crate) fn am_voter(&self) -> bool {
        self.committed.is_voter(to_server_id(self.me)) || self.is_voter_in_earlier_list(self.me)
    }

    /// Whether the member may lead. A member with zero weight may not.
    pub(crate) fn may_lead(&self, node: NodeId) -> bool {
        self.committed.weight(to_server_id(node)) != 0
            || self.earlier.iter().any(|list| list.may_lead(node))
    }

    /// The voters of both configurations, and of the lists in force.
    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        let mut voters: BTreeSet<NodeId> = self.committed.voters().map(to_node_id).collect();
        voters.extend(self.next.iter().flat_map(Membership::voters).map(to_node_id));
        voters.extend(self.earlier.iter().flat_map(VoterList::ids));
        voters
    }

    /// The addresses of a member's election port.
    pub(crate) fn election_addresses(&self, of: NodeId) -> Option<Addresses> {
        self.addresses(of, PeerAddress::election)
    }

    /// The addresses at which a member accepts learners while it leads.
    pub(crate) fn quorum_addresses(&self, of: NodeId) -> Option<Addresses> {
        self.addresses(of, PeerAddress::quorum)
    }

    /// The addresses at which a member accepts observers while it follows.
    pub(crate) fn observer_addresses(&self, of: NodeId, port: u16) -> Option<Addresses> {
        self.addresses(of, |peer| Address { port, ..peer.quorum() })
    }

    fn addresses(&self, of: NodeId, which: impl Fn(&PeerAddress) -> Address) -> Option<Addresses> {
        Some(self.peer_addresses(of)?.iter().map(|peer| which(peer).to_string()).collect())
    }

    /// All addresses of a member, from the committed configuration or else from the next one.
    pub(crate) fn peer_addresses(&self, of: NodeId) -> Option<&[PeerAddress]> {
        let server = self.committed.server(to_server_id(of));
        let server =
            server.or_else(|| self.next.as_ref().and_then(|next| next.server(to_server_id(of))));
        server.map(|server| server.addresses())
    }
}

/// Converts a node id to the server id used on the wire.
pub(crate) const fn to_server_id(node: NodeId) -> i64 {
    node.0.cast_signed()
}

/// Converts a server id from the wire to a node id.
pub(crate) const fn to_node_id(sid: i64) -> NodeId {
    NodeId(sid.cast_unsigned())
}
