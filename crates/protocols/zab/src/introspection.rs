//! How a running engine reports its state.

use crate::engine::{Role, Zab};
use crate::leader::peers::LearnerStage;
use crate::learner::is_observer;
use crate::status::{EpochStatus, ReconfigState};
use base::{NodeId, Zxid};
use broadcast::LinkId;
use wire::quorum::{PeerState, PeerStatus};

impl Zab {
    /// This member's status. The call copies the configuration, so avoid making it for every entry.
    #[must_use]
    pub fn status(&self) -> PeerStatus {
        let state = &self.core;
        let looking = PeerStatus {
            role: PeerState::Looking,
            leader: None,
            master: None,
            serves_observers: false,
            serving: false,
            synchronizing: false,
            method: None,
            committed: state.history.committed_zxid(),
            followers: Vec::new(),
            observers: Vec::new(),
            learners: 0,
            pending_syncs: 0,
            configuration: state.ensemble.committed.clone(),
        };
        match &self.role {
            Role::Looking(_) => looking,
            Role::Halted => PeerStatus { role: PeerState::Silent, ..looking },
            Role::Learning(learner_state) => PeerStatus {
                role: if is_observer(state) { PeerState::Observing } else { PeerState::Following },
                leader: Some(learner_state.leader),
                master: Some(learner_state.master),
                serves_observers: learner_state.observers.is_some(),
                serving: learner_state.is_active(),
                synchronizing: learner_state.sync_method().is_some() && !learner_state.is_active(),
                method: learner_state.sync_method(),
                observers: learner_state
                    .observers
                    .as_ref()
                    .map_or_default(|o| o.active_observers()),
                ..looking
            },
            Role::Leading(leader_state) => {
                let (followers, observers) = leader_state.active_learners();
                PeerStatus {
                    role: PeerState::Leading,
                    leader: Some(state.me),
                    master: Some(state.me),
                    serving: leader_state.is_established(),
                    synchronizing: leader_state.is_synchronizing(),
                    followers,
                    observers,
                    learners: leader_state.identified_learner_count(),
                    pending_syncs: leader_state.pending_syncs(),
                    ..looking
                }
            }
        }
    }

    /// This member's epochs, last logged zxid and election round.
    #[must_use]
    pub fn epoch_status(&self) -> EpochStatus {
        let state = &self.core;
        EpochStatus {
            accepted_epoch: state.accepted_epoch,
            current_epoch: state.current_epoch,
            last: state.history.last_zxid(),
            round: state.round,
        }
    }

    /// Whether this member takes part in an election. It does not while its history conflicts with
    /// another voter's.
    #[must_use]
    pub fn is_looking(&self) -> bool {
        matches!(self.role, Role::Looking(_)) && !self.core.has_history_conflict()
    }

    /// The zxid up to which this member knows the history to be committed.
    #[must_use]
    pub fn committed(&self) -> Zxid {
        self.core.history.committed_zxid()
    }

    /// The learner on a connection, and the zxid up to which it has acknowledged proposals. `None`
    /// if the learner has not identified itself, or if this member has no learners.
    #[must_use]
    pub fn learner_progress(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        let learners = match &self.role {
            Role::Leading(state) => &state.learners,
            Role::Learning(learner_state) => &learner_state.observers.as_ref()?.observers,
            Role::Looking(_) | Role::Halted => return None,
        };
        let learner =
            learners.get(&link).filter(|learner| learner.stage > LearnerStage::Unidentified)?;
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
    pub fn reconfig_state(&self) -> Option<ReconfigState> {
        let Role::Leading(state) = &self.role else { return None };
        let ensemble = &self.core.ensemble;
        state.is_established().then(|| ReconfigState {
            committed: ensemble.committed.version(),
            last_seen: ensemble.latest_configuration().clone(),
            synced: state.synced_voters(self.core.me),
        })
    }
}
