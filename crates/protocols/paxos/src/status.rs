//! A member's current status, for monitoring and tests.

use crate::ballot::Ballot;
use crate::engine::{Paxos, Role as Activity};
use crate::leader::ReplicationState;
use base::{NodeId, Zxid};
use broadcast::{LinkId, Output};
use replication::{ConfigFileSummary, Configuration, MeshEngine, PeerLinks};
use std::collections::BTreeMap;

/// A member's role, in addition to being an acceptor and a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It follows a leader, or looks for one.
    Follower,
    /// It prepares a ballot.
    Proposer,
    /// It leads, but might not be serving clients yet: see [`Status::serving`].
    Leader,
    /// Its disk has failed, and it is inactive until it is restarted.
    Silent,
}

/// A member's current status. It may be stale: a partitioned leader considers itself the leader for
/// up to an election timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Its role.
    pub role: Role,
    /// The leader that it follows: this member itself if it leads.
    pub leader: Option<NodeId>,
    /// Whether its service may serve clients, as primary or replica.
    pub serving: bool,
    /// The highest ballot that it has promised.
    pub promised: Ballot,
    /// The last slot for which it has voted.
    pub last_slot: u64,
    /// The last slot up to which it knows all values to be chosen.
    pub chosen: u64,
    /// The zxid of the last item up to the slot `chosen`.
    pub chosen_at: Zxid,
    /// The members as of the last chosen slot.
    pub configuration: Configuration,
    /// How many voters must accept a value.
    pub accept: usize,
    /// On a leader: each other member's last accepted slot and replication state.
    pub followers: BTreeMap<NodeId, (u64, ReplicationState)>,
}

impl Paxos {
    /// This member's status. It copies the configuration, so do not call it for every entry.
    #[must_use]
    pub fn status(&self) -> Status {
        let state = &self.core;
        let role = match &self.role {
            Activity::Following => Role::Follower,
            Activity::Preparing(_) => Role::Proposer,
            Activity::Leading(_) => Role::Leader,
            Activity::Halted => Role::Silent,
        };
        let followers = match &self.role {
            Activity::Leading(leader) => {
                let peers = leader.peers.iter();
                peers.map(|(node, progress)| (*node, (progress.matched, progress.state))).collect()
            }
            Activity::Following | Activity::Preparing(_) | Activity::Halted => BTreeMap::new(),
        };
        let members = state.members();
        Status {
            role,
            leader: self.leader(),
            serving: state.service.is_serving(),
            promised: state.promised,
            last_slot: state.log.last_slot(),
            chosen: state.log.last_chosen_slot(),
            chosen_at: state.log.delivery_position().at,
            configuration: members.configuration.clone(),
            accept: members.accept_size(),
            followers,
        }
    }

    /// The leader that this member follows; this member itself if it leads.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Activity::Following => self.core.service.leader().map(|(node, _)| node),
            Activity::Leading(_) => Some(self.core.me()),
            Activity::Preparing(_) | Activity::Halted => None,
        }
    }

    /// The zxid of the last item that this member knows to be chosen.
    #[must_use]
    pub fn chosen_at(&self) -> Zxid {
        self.core.log.delivery_position().at
    }

    /// The member at the other end of a connection, and the zxid up to which that member has
    /// accepted this leader's values. `None` unless this member is its leader.
    #[must_use]
    pub fn follower_progress(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        let Activity::Leading(leader) = &self.role else { return None };
        let node = self.core.links.node(link)?;
        Some((node, self.core.log.zxid_at(leader.peers.get(&node)?.matched)))
    }

    /// Whether this member leads `node`, and `node` is responsive, has caught up and may vote.
    #[must_use]
    pub fn is_synced(&self, node: NodeId) -> bool {
        let Activity::Leading(leader) = &self.role else { return false };
        leader.peers.get(&node).is_some_and(|progress| progress.is_synced())
    }

    /// Whether the engine would accept a reconfiguration now: this member is primary, and no other
    /// reconfiguration is in progress.
    #[must_use]
    pub fn may_reconfigure(&self) -> bool {
        match &self.role {
            Activity::Leading(leader) => {
                self.core.service.is_primary() && leader.may_reconfigure(&self.core)
            }
            Activity::Following | Activity::Preparing(_) | Activity::Halted => false,
        }
    }
}

impl MeshEngine for Paxos {
    fn links(&self) -> &PeerLinks {
        &self.core.links
    }

    fn links_mut(&mut self) -> &mut PeerLinks {
        &mut self.core.links
    }

    /// The members as of the last chosen slot.
    fn members_in_force(&self) -> &Configuration {
        &self.core.log.members().1.configuration
    }

    fn set_config_summary(&mut self, summary: ConfigFileSummary, out: &mut Vec<Output>) {
        self.core.links.set_config_summary(summary, &self.core.log.members().1.configuration, out);
    }
}
