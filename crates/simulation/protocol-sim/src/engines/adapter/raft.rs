//! Adapts Raft to the simulator: how it recovers, and what its frames assert about the disk.

use super::journal_engines::{
    CommonEngineSettings, config_file_addresses, draw_limits, elected_subject, entry_configuration,
};
use crate::engines::adapter::{
    DurabilityClaim, EngineAdapter, EngineProgress, EngineProperties, InitialMembership,
    PersistedNumbers, RunningEngine,
};
use crate::engines::disk::RecoveredState;
use crate::engines::membership_change::Members;
use base::{NodeId, Rng, Time};
use broadcast::{Output, PortId};
use bytes::Bytes;
use raft::{Config, PEERS, Raft, ReplicationLimits, Role, TERM, VOTE_TERM};
use trace::view::{MessageDescription, RoleDescription};

/// The Raft engine with the parameters drawn from a seed.
#[derive(Clone, Debug)]
pub struct RaftAdapter {
    settings: CommonEngineSettings,
    pre_vote: bool,
}

impl EngineAdapter for RaftAdapter {
    type Engine = Raft;

    fn properties() -> EngineProperties {
        EngineProperties { ranked_by_log: true, ..super::journal_engines::raft_paxos_properties() }
    }

    elected_subject!();

    fn draw(membership: &InitialMembership, rng: &mut Rng) -> RaftAdapter {
        let (limits, lease) = draw_limits(rng);
        RaftAdapter {
            settings: CommonEngineSettings::draw(membership, limits, lease, rng),
            pre_vote: !rng.one_in(8),
        }
    }

    fn with_defaults(membership: &InitialMembership) -> RaftAdapter {
        RaftAdapter { settings: CommonEngineSettings::with_defaults(membership), pre_vote: true }
    }

    fn recover(
        &self,
        node: NodeId,
        state: &RecoveredState,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> Raft {
        let mut config = Config::new(node, 1, self.settings.config_file_members(state));
        (config.limits, config.lease) = (self.settings.limits, self.settings.lease);
        (config.pre_vote, config.configuration_parser) = (self.pre_vote, entry_configuration);
        config.listen = [InitialMembership::address(node, PEERS)].into();
        let log = state.journal(self.last_replayed(state));
        let engine = if self.settings.stores_identity {
            Raft::open(config, log, config_file_addresses(node, state), rng.fork(), now, out)
        } else {
            let (bases, slots) = (state.bases.clone(), state.slots.clone());
            let found =
                raft::PersistedState { bases, slots, is_lost: state.was_wiped, ..log.into() };
            Raft::recover(config, found, rng.fork(), now, out)
        };
        engine.expect("the simulated disk does not damage data")
    }

    fn stored_periods(&self, registers: &PersistedNumbers) -> Option<(i64, i64)> {
        Some((registers.get(TERM).copied().unwrap_or(0), 0))
    }

    fn durability_claims(&self, port_id: PortId, frame: &Bytes) -> Vec<DurabilityClaim> {
        if port_id != PEERS {
            return Vec::new();
        }
        let claims = |claim| match claim {
            raft::DurabilityClaim::Vote(term) => {
                let term = term.cast_signed();
                vec![DurabilityClaim::Promised(term), DurabilityClaim::Register(VOTE_TERM, term)]
            }
            raft::DurabilityClaim::Log(index) => vec![DurabilityClaim::Slots(index)],
        };
        raft::durability_claims(frame).into_iter().flat_map(claims).collect()
    }

    fn decode(&self, _channel: PortId, frame: &Bytes) -> Vec<MessageDescription> {
        raft::decode(frame)
    }

    fn describe_parameters(&self) -> String {
        let CommonEngineSettings { limits, lease, stores_identity, .. } = &self.settings;
        format!("{limits:?} PreVote {} {lease:?} identity {stores_identity}", self.pre_vote)
    }
}

impl RunningEngine for Raft {
    fn may_reconfigure(&self, _target: &Members) -> bool {
        Raft::may_reconfigure(self)
    }

    fn reset_rng(&mut self, node: NodeId) {
        self.reseed(Rng::new(node.0));
    }

    fn progress(&self) -> Option<EngineProgress> {
        let status = self.status();
        Some(EngineProgress {
            accepted: status.term.cast_signed(),
            current: status.term.cast_signed(),
            established: status.role == Role::Leader,
            logged: status.last,
            committed: status.committed_at,
        })
    }

    fn role_view(&self) -> RoleDescription {
        Raft::view(self)
    }
}

impl RaftAdapter {
    /// Draws parameters that make leaders change often and send one entry at a time. With them,
    /// entries of earlier terms often reach a quorum before any entry of the leader's own term
    /// does.
    #[must_use]
    pub fn draw_with_leader_churn(membership: &InitialMembership, rng: &mut Rng) -> RaftAdapter {
        let mut settings = RaftAdapter::draw(membership, rng).settings;
        settings.limits = ReplicationLimits {
            append_size_max: 1,
            inflight_max: 1,
            recent_entries: 500,
            ..settings.limits
        };
        RaftAdapter { settings, pre_vote: false }
    }

    /// The subject for explorations: the default parameters, with small frames.
    #[must_use]
    pub fn for_exploration(membership: &InitialMembership) -> RaftAdapter {
        RaftAdapter { settings: CommonEngineSettings::for_exploration(membership), pre_vote: true }
    }
}
