//! How a running engine reports its state.

use crate::engine::{Role, Zab};
use crate::leader::peers::Stage;
use crate::learner::is_observer;
use crate::status::{Marks, Reconfigurable};
use base::{NodeId, Zxid};
use broadcast::LinkId;
use wire::quorum::{PeerState, Status};

impl Zab {
    /// This member's status. The call copies the configuration, so avoid making it for every entry.
    #[must_use]
    pub fn status(&self) -> Status {
        let core = &self.core;
        let (role, leader, serving) = match &self.role {
            Role::Looking(_) => (PeerState::Looking, None, false),
            Role::Learning(learning) => {
                let observes = is_observer(core);
                let role = if observes { PeerState::Observing } else { PeerState::Following };
                (role, Some(learning.leader), learning.is_active())
            }
            Role::Leading(leading) => (PeerState::Leading, Some(core.me), leading.is_established()),
            Role::Silent => (PeerState::Silent, None, false),
        };
        let (followers, observers) = match &self.role {
            Role::Leading(leading) => leading.active(),
            Role::Learning(learning) => {
                let observers = learning.observers.as_ref();
                (Vec::new(), observers.map(|o| o.active()).unwrap_or_default())
            }
            Role::Looking(_) | Role::Silent => Default::default(),
        };
        let (learners, pending_syncs) = match &self.role {
            Role::Leading(leading) => (leading.named(), leading.pending_syncs()),
            Role::Looking(_) | Role::Learning(_) | Role::Silent => (0, 0),
        };
        let (master, serves_observers) = match &self.role {
            Role::Learning(learning) => (Some(learning.master), learning.observers.is_some()),
            Role::Leading(_) => (Some(core.me), false),
            Role::Looking(_) | Role::Silent => (None, false),
        };
        let method = match &self.role {
            Role::Learning(learning) => learning.method(),
            Role::Looking(_) | Role::Leading(_) | Role::Silent => None,
        };
        let synchronizing = match &self.role {
            Role::Leading(leading) => leading.is_synchronizing(),
            Role::Learning(_) => method.is_some() && !serving,
            Role::Looking(_) | Role::Silent => false,
        };
        Status {
            role,
            leader,
            master,
            serves_observers,
            serving,
            synchronizing,
            method,
            committed: core.history.committed(),
            followers,
            observers,
            learners,
            pending_syncs,
            configuration: core.ensemble.committed.clone(),
        }
    }

    /// This member's epochs, last logged zxid and election round.
    #[must_use]
    pub fn marks(&self) -> Marks {
        let core = &self.core;
        Marks {
            accepted_epoch: core.accepted_epoch,
            current_epoch: core.current_epoch,
            last: core.history.last(),
            round: core.round,
        }
    }

    /// The current epoch and last zxid, for tests that script this member's peers.
    #[cfg(test)]
    pub(crate) fn standing(&self) -> (i64, base::Zxid) {
        self.core.standing()
    }

    /// Whether this member takes part in an election.
    #[must_use]
    pub fn is_looking(&self) -> bool {
        matches!(self.role, Role::Looking(_))
    }

    /// The zxid up to which this member knows the history to be committed.
    #[must_use]
    pub fn committed(&self) -> Zxid {
        self.core.history.committed()
    }

    /// The learner on a connection, and the zxid up to which it has acknowledged proposals. `None`
    /// if the learner has not identified itself, or if this member has no learners.
    #[must_use]
    pub fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        let learners = match &self.role {
            Role::Leading(leading) => &leading.learners,
            Role::Learning(learning) => &learning.observers.as_ref()?.observers,
            Role::Looking(_) | Role::Silent => return None,
        };
        let learner = learners.get(&link).filter(|learner| learner.stage > Stage::Nameless)?;
        Some((learner.node, learner.acknowledged))
    }

    /// The committed configuration.
    #[must_use]
    pub fn configuration(&self) -> &wire::quorum::Membership {
        &self.core.ensemble.committed
    }

    /// The state against which to validate a reconfiguration. `None` unless this member is an
    /// established leader.
    #[must_use]
    pub fn reconfigurable(&self) -> Option<Reconfigurable> {
        let Role::Leading(leading) = &self.role else { return None };
        let ensemble = &self.core.ensemble;
        leading.is_established().then(|| Reconfigurable {
            committed: ensemble.committed.version(),
            last_seen: ensemble.last_seen().clone(),
            synced: leading.synced(self.core.me),
        })
    }
}
