//! A member's current status, for monitoring and tests.

use crate::engine::{Raft, Role as Activity};
use crate::progress::ReplicationState;
use base::{NodeId, Zxid};
use broadcast::{LinkId, Output};
use replication::{ConfigFileSummary, Configuration, MeshEngine, PeerLinks};
use std::collections::BTreeMap;

/// The roles of Raft, and one for a failed disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It follows a leader, or waits for one.
    Follower,
    /// It runs a PreVote, and has not started a new term.
    PreCandidate,
    /// It stands for election in a term of its own.
    Candidate,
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
    /// The leader of its term: this member itself if it leads.
    pub leader: Option<NodeId>,
    /// Whether its service may serve clients, as primary or replica. A leader serves once its whole
    /// log is committed. A follower serves once it has all entries that were committed when it
    /// joined.
    pub serving: bool,
    /// The current term.
    pub term: u64,
    /// The member that it voted for in that term.
    pub vote: Option<NodeId>,
    /// The index of the last entry of its log.
    pub last_index: u64,
    /// The index of the last entry that it knows to be committed.
    pub committed: u64,
    /// The zxid of the last item in its log.
    pub last: Zxid,
    /// The zxid of the last item that it knows to be committed.
    pub committed_at: Zxid,
    /// The last configuration in its log, which is in force whether or not it is committed.
    pub configuration: Configuration,
    /// On a leader: each follower's durable match index and replication state.
    pub followers: BTreeMap<NodeId, (u64, ReplicationState)>,
}

impl Raft {
    /// This member's status. It copies the configuration, so do not call it for every entry.
    #[must_use]
    pub fn status(&self) -> Status {
        let state = &self.core;
        let role = match &self.role {
            Activity::Follower(_) => Role::Follower,
            Activity::Candidate(candidate) if candidate.is_pre_vote() => Role::PreCandidate,
            Activity::Candidate(_) => Role::Candidate,
            Activity::Leader(_) => Role::Leader,
            Activity::Halted => Role::Silent,
        };
        let followers = match &self.role {
            Activity::Leader(leader) => {
                let peers = leader.peers.iter();
                peers.map(|(node, progress)| (*node, (progress.matched, progress.state))).collect()
            }
            Activity::Follower(_) | Activity::Candidate(_) | Activity::Halted => BTreeMap::new(),
        };
        Status {
            role,
            leader: self.leader(),
            serving: state.service.is_serving(),
            term: state.term,
            vote: state.vote,
            last_index: state.log.last_index(),
            committed: state.log.committed(),
            last: state.log.last_at(),
            committed_at: state.log.committed_at(),
            configuration: (*state.configuration()).clone(),
            followers,
        }
    }

    /// The leader of the current term, if this member knows it; this member itself if it leads.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Activity::Follower(_) => self.core.service.leader().map(|(node, _)| node),
            Activity::Leader(_) => Some(self.core.me()),
            Activity::Candidate(_) | Activity::Halted => None,
        }
    }

    /// The zxid of the last item that this member knows to be committed.
    #[must_use]
    pub fn committed_at(&self) -> Zxid {
        self.core.log.committed_at()
    }

    /// The follower on this connection and the last zxid that is durable there; `None` unless this
    /// member is its leader.
    #[must_use]
    pub fn follower_progress(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        let Activity::Leader(leader) = &self.role else { return None };
        let node = self.core.links.node(link)?;
        Some((node, self.core.log.zxid_at(leader.peers.get(&node)?.matched)))
    }

    /// Whether this member leads `node`, and `node` is responsive, has caught up and may vote.
    #[must_use]
    pub fn is_synced(&self, node: NodeId) -> bool {
        let Activity::Leader(leader) = &self.role else { return false };
        leader.peers.get(&node).is_some_and(|progress| progress.is_synced())
    }

    /// Whether [`MeshEngine::members_in_force`] is committed.
    #[must_use]
    pub fn are_members_committed(&self) -> bool {
        self.core.log.configuration().0 <= self.core.log.committed()
    }

    /// Whether the engine would accept a reconfiguration now: this member is primary, and no other
    /// reconfiguration is in progress.
    #[must_use]
    pub fn may_reconfigure(&self) -> bool {
        let (index, configuration) = self.core.log.configuration();
        self.core.service.is_primary()
            && !configuration.is_joint()
            && index <= self.core.log.committed()
    }
}

impl MeshEngine for Raft {
    fn links(&self) -> &PeerLinks {
        &self.core.links
    }

    fn links_mut(&mut self) -> &mut PeerLinks {
        &mut self.core.links
    }

    /// The last configuration in the log, which is in force whether or not it is committed.
    fn members_in_force(&self) -> &Configuration {
        self.core.log.configuration().1
    }

    fn set_config_summary(&mut self, summary: ConfigFileSummary, out: &mut Vec<Output>) {
        self.core.links.set_config_summary(summary, self.core.log.configuration().1, out);
    }
}
