//! The status that a replica reports.

use super::Replica;
use super::epochs::EpochPhase;
use crate::ring_id::RingId;
use base::{NodeId, Zxid};
use replication::Configuration;

/// A member's current role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The member takes part in an epoch and may propose.
    Primary,
    /// The member is forming a ring or synchronizing its history.
    Looking,
    /// The member's ring has no quorum.
    Minority,
    /// The member's disk has failed.
    Silent,
}

/// A member's status at one point in time.
#[derive(Clone, Debug)]
pub struct Status {
    /// This member.
    pub me: NodeId,
    /// Its current role.
    pub role: Role,
    /// The installed ring.
    pub ring: RingId,
    /// The members of that ring.
    pub members: Vec<NodeId>,
    /// The configuration according to the log.
    pub configuration: Configuration,
    /// The last epoch that this member has taken part in.
    pub epoch: u64,
    /// The last committed position.
    pub decided_at: Zxid,
}

impl Replica {
    /// This member's current status. The call copies the configuration.
    #[must_use]
    pub fn status(&self) -> Status {
        let role = match &self.phase {
            _ if self.is_halted => Role::Silent,
            EpochPhase::Primary(_) if self.serving_epoch().is_some() => Role::Primary,
            EpochPhase::NoQuorum if self.ring.is_operational() && !self.is_catching_up() => {
                Role::Minority
            }
            EpochPhase::Primary(_)
            | EpochPhase::NoQuorum
            | EpochPhase::Reporting(_)
            | EpochPhase::Filling(_)
            | EpochPhase::Behind(_) => Role::Looking,
        };
        Status {
            me: self.config.me,
            role,
            ring: self.ring.id(),
            members: self.ring.members().to_vec(),
            configuration: Configuration::clone(self.log.configuration().1),
            epoch: self.epoch,
            decided_at: self.log.committed_at(),
        }
    }

    /// The member at the other end of a connection.
    #[must_use]
    pub fn peer_on_link(&self, link: broadcast::LinkId) -> Option<NodeId> {
        self.links.node(link)
    }

    /// The metrics of this member's ring.
    #[must_use]
    pub fn metrics(&self) -> crate::RingMetrics {
        *self.ring.metrics()
    }

    /// Whether this member is in an installed ring, rather than forming a new one.
    #[must_use]
    pub fn is_ring_operational(&self) -> bool {
        self.ring.is_operational()
    }

    /// Whether `members` is exactly the configuration that this member knows to be committed.
    #[must_use]
    pub fn has_members(&self, members: &Configuration) -> bool {
        let (index, configuration) = self.log.configuration();
        // A removed member may learn of the commit from another member rather than from its log.
        let is_reported = index <= self.members.0 && *self.members.1 == *members;
        is_reported || (index <= self.log.committed() && **configuration == *members)
    }

    /// The member that proposes time-driven requests, such as session expiry. `None` outside an
    /// epoch.
    #[must_use]
    pub fn timed_request_proposer(&self) -> Option<NodeId> {
        self.serving_epoch()?.timed_request_proposer
    }

    /// The last committed position.
    #[must_use]
    pub fn decided_at(&self) -> Zxid {
        self.log.committed_at()
    }
}
