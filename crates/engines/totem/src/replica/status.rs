//! What a replica shows of itself.

use super::Replica;
use super::epochs::Phase;
use crate::ring_id::RingId;
use base::{NodeId, Zxid};
use replication::Configuration;

/// What a member does now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It takes part in an epoch, and proposes.
    Primary,
    /// It looks for others, or for their history.
    Looking,
    /// Its ring has no quorum.
    Minority,
    /// Its disk has failed.
    Silent,
}

/// A member at a moment.
#[derive(Clone, Debug)]
pub struct Status {
    /// This member.
    pub me: NodeId,
    /// What it does.
    pub role: Role,
    /// The installed ring.
    pub ring: RingId,
    /// Its members.
    pub members: Vec<NodeId>,
    /// The members that decide, as the log names them.
    pub configuration: Configuration,
    /// The last epoch that it has taken part in.
    pub epoch: u64,
    /// The last position that is decided.
    pub decided_at: Zxid,
}

impl Replica {
    /// The member at this moment. It copies the configuration.
    #[must_use]
    pub fn status(&self) -> Status {
        let role = match &self.phase {
            _ if self.is_silent => Role::Silent,
            Phase::Primary(_) if self.serving_epoch().is_some() => Role::Primary,
            Phase::Apart if self.ring.is_operational() => Role::Minority,
            Phase::Primary(_)
            | Phase::Apart
            | Phase::Reporting(_)
            | Phase::Filling(_)
            | Phase::Behind(_) => Role::Looking,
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

    /// What its ring has counted.
    #[must_use]
    pub fn figures(&self) -> crate::Figures {
        *self.ring.figures()
    }

    /// Whether exactly these members decide, by all that this one knows to be decided.
    #[must_use]
    pub fn has_members(&self, members: &Configuration) -> bool {
        let (index, configuration) = self.log.configuration();
        // A removed member may learn of the decision from another member, and not from its log.
        let is_told = index <= self.members.0 && *self.members.1 == *members;
        is_told || (index <= self.log.committed() && **configuration == *members)
    }

    /// The member that proposes what time brings, while there is an epoch.
    #[must_use]
    pub fn first_voter(&self) -> Option<NodeId> {
        self.serving_epoch()?.first_voter
    }

    /// The last position that is decided.
    #[must_use]
    pub fn decided_at(&self) -> Zxid {
        self.log.committed_at()
    }
}
