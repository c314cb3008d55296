//! A member's state at a moment, for monitoring and tests.

use crate::engine::{Raft, Role as Doing};
use crate::progress::Replication;
use base::{NodeId, Zxid};
use broadcast::{LinkId, Output};
use replication::{Configuration, Profile, Relations};
use std::collections::BTreeMap;

/// The roles of Raft, and one for a failed disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It follows a leader, or waits for one.
    Follower,
    /// It asks whether it would be elected, and has not begun a new term for that.
    PreCandidate,
    /// It stands for election in a term of its own.
    Candidate,
    /// It leads. It may not serve yet: see [`Status::serving`].
    Leader,
    /// Its disk has failed, and it takes part in nothing until it is started again.
    Silent,
}

/// What a member knows at a moment. That may be old: a leader that is cut off takes itself for the
/// leader for up to an election timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Its role.
    pub role: Role,
    /// The leader of its term: this member itself if it leads.
    pub leader: Option<NodeId>,
    /// Whether its service may serve clients, as primary or replica. A leader does so once all of
    /// its log is committed, a follower once it has all that was committed when it joined.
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
    /// The last configuration in its log, which counts whether it is committed or not.
    pub configuration: Configuration,
    /// Only of a leader: up to which index each other member has the log on its disk, and how the
    /// leader serves it.
    pub followers: BTreeMap<NodeId, (u64, Replication)>,
}

impl Raft {
    /// This member's state. It copies the configuration, so do not ask for it with every entry.
    #[must_use]
    pub fn status(&self) -> Status {
        let core = &self.core;
        let role = match &self.role {
            Doing::Follower(_) => Role::Follower,
            Doing::Candidate(candidate) if candidate.is_pre() => Role::PreCandidate,
            Doing::Candidate(_) => Role::Candidate,
            Doing::Leader(_) => Role::Leader,
            Doing::Silent => Role::Silent,
        };
        let followers = match &self.role {
            Doing::Leader(leader) => {
                let peers = leader.peers.iter();
                peers.map(|(node, progress)| (*node, (progress.matched, progress.state))).collect()
            }
            Doing::Follower(_) | Doing::Candidate(_) | Doing::Silent => BTreeMap::new(),
        };
        Status {
            role,
            leader: self.leader(),
            serving: core.service.is_serving(),
            term: core.term,
            vote: core.vote,
            last_index: core.log.last_index(),
            committed: core.log.committed(),
            last: core.log.last_at(),
            committed_at: core.log.committed_at(),
            configuration: (*core.configuration()).clone(),
            followers,
        }
    }

    /// The leader of the current term, if this member knows it; this member itself if it leads.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Doing::Follower(_) => self.core.service.leader().map(|(node, _)| node),
            Doing::Leader(_) => Some(self.core.me()),
            Doing::Candidate(_) | Doing::Silent => None,
        }
    }

    /// The zxid of the last item that this member knows to be committed.
    #[must_use]
    pub fn committed_at(&self) -> Zxid {
        self.core.log.committed_at()
    }

    /// The member at the other end of a connection, and the zxid up to which it has the log on its
    /// disk; `None` unless this member leads it.
    #[must_use]
    pub fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        let Doing::Leader(leader) = &self.role else { return None };
        let node = self.core.links.node(link)?;
        Some((node, self.core.log.at(leader.peers.get(&node)?.matched)))
    }

    /// Whether this member leads `node`, and that one answers, has caught up and has its vote.
    #[must_use]
    pub fn is_synced(&self, node: NodeId) -> bool {
        let Doing::Leader(leader) = &self.role else { return false };
        leader.peers.get(&node).is_some_and(|progress| progress.is_synced())
    }

    /// This member's standing in its ensemble.
    #[must_use]
    pub fn relations(&self) -> Relations {
        self.core.links.relations()
    }

    /// Sets what this member's configuration file says, for comparison with the others'.
    pub fn set_profile(&mut self, profile: Profile, out: &mut Vec<Output>) {
        self.core.links.set_profile(profile, self.core.log.configuration().1, out);
    }

    /// The last members in the log, which count whether they are committed or not.
    #[must_use]
    pub fn members_in_force(&self) -> &Configuration {
        self.core.log.configuration().1
    }

    /// Whether a change of the members can be proposed now: this member is primary, and no other
    /// change is under way. Otherwise the engine refuses it.
    #[must_use]
    pub fn may_reconfigure(&self) -> bool {
        let (index, configuration) = self.core.log.configuration();
        self.core.service.is_primary()
            && !configuration.is_joint()
            && index <= self.core.log.committed()
    }
}
