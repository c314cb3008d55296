//! Adapts Paxos to the simulator: how it recovers, and what its frames assert about the disk.

use super::journal_engines::{
    CommonEngineSettings, config_file_addresses, draw_limits, elected_subject, entry_configuration,
};
use crate::engines::adapter::{
    DurabilityClaim, EngineAdapter, EngineProgress, EngineProperties, InitialMembership,
    PersistedNumbers, RunningEngine,
};
use crate::engines::disk::RecoveredState;
use crate::engines::fallback::QuorumFallbackStatus;
use crate::engines::membership_change::Members;
use crate::engines::votes::ballot_number;
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{Output, PortId};
use bytes::Bytes;
use paxos::{Config, PEERS, Paxos, ROUND, Role};
use trace::view::{MessageDescription, RoleDescription};

/// The Paxos engine with the parameters drawn from a seed.
#[derive(Clone, Debug)]
pub struct PaxosAdapter {
    settings: CommonEngineSettings,
    write_quorum_size: u16,
    /// Whether members have different priorities.
    has_priorities: bool,
}

impl EngineAdapter for PaxosAdapter {
    type Engine = Paxos;

    fn properties() -> EngineProperties {
        EngineProperties { votes_by_slot: true, ..super::journal_engines::raft_paxos_properties() }
    }

    elected_subject!();

    fn draw(membership: &InitialMembership, rng: &mut Rng) -> PaxosAdapter {
        let (limits, lease) = draw_limits(rng);
        let write_quorum_size = match rng.one_in(3) {
            true => rng.between(1, membership.voters.len() as u64) as u16,
            false => 0,
        };
        let has_priorities = rng.one_in(4);
        PaxosAdapter {
            settings: CommonEngineSettings::draw(membership, limits, lease, rng),
            write_quorum_size,
            has_priorities,
        }
    }

    fn with_defaults(membership: &InitialMembership) -> PaxosAdapter {
        PaxosAdapter {
            settings: CommonEngineSettings::with_defaults(membership),
            write_quorum_size: 0,
            has_priorities: false,
        }
    }

    fn recover(
        &self,
        node: NodeId,
        state: &RecoveredState,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> Paxos {
        let mut config = Config::new(node, 1, self.settings.initial.clone());
        if self.write_quorum_size > 0 {
            config = config
                .with_accept_quorum(self.write_quorum_size)
                .expect("the random size is valid");
        }
        if state.config_file_members.is_some() {
            config.initial = self.settings.config_file_members(state);
        }
        (config.limits, config.lease) = (self.settings.limits, self.settings.lease);
        (config.priority, config.configuration_parser) = (self.priority(node), entry_configuration);
        config.listen = [InitialMembership::address(node, PEERS)].into();
        let log = state.journal(self.last_replayed(state));
        let engine = if self.settings.stores_identity {
            Paxos::open(config, log, config_file_addresses(node, state), rng.fork(), now, out)
        } else {
            let (bases, slots) = (state.bases.clone(), state.slots.clone());
            let found =
                paxos::PersistedState { bases, slots, is_lost: state.was_wiped, ..log.into() };
            Paxos::recover(config, found, rng.fork(), now, out)
        };
        engine.expect("the simulated disk does not damage data")
    }

    fn write_quorum_size(&self) -> u16 {
        self.write_quorum_size
    }

    fn priority(&self, node: NodeId) -> u32 {
        if self.has_priorities { (node.0.wrapping_mul(7) % 4) as u32 } else { 0 }
    }

    /// With each heartbeat, every voter reports to all others which peers it can reach.
    fn idle_frames_max(&self, _members: u64) -> u64 {
        500
    }

    fn stored_periods(&self, registers: &PersistedNumbers) -> Option<(i64, i64)> {
        Some((registers.get(ROUND).copied().unwrap_or(0), 0))
    }

    fn durability_claims(&self, port_id: PortId, frame: &Bytes) -> Vec<DurabilityClaim> {
        if port_id != PEERS {
            return Vec::new();
        }
        let claim = |claim| match claim {
            paxos::DurabilityClaim::Promised(ballot) => {
                DurabilityClaim::Promised(ballot.round.cast_signed())
            }
            paxos::DurabilityClaim::Accepted(_, slot) => DurabilityClaim::Slots(slot),
        };
        paxos::durability_claims(frame).into_iter().map(claim).collect()
    }

    fn decode(&self, _channel: PortId, frame: &Bytes) -> Vec<MessageDescription> {
        paxos::decode(frame)
    }

    fn describe_parameters(&self) -> String {
        let PaxosAdapter { settings, write_quorum_size, has_priorities } = self;
        let CommonEngineSettings { limits, lease, stores_identity: identity, .. } = settings;
        format!(
            "{limits:?} accept {write_quorum_size} priorities {has_priorities} {lease:?} identity {identity}"
        )
    }
}

impl RunningEngine for Paxos {
    fn may_reconfigure(&self, _target: &Members) -> bool {
        Paxos::may_reconfigure(self)
    }

    fn reset_rng(&mut self, node: NodeId) {
        self.reseed(Rng::new(node.0));
    }

    fn quorum_in_force(&self, accept: u16) -> Option<QuorumFallbackStatus> {
        let status = (accept > 0).then(|| self.status())?;
        let setting = usize::from(accept).min(status.configuration.voters().count());
        let is_fallback = status.accept != setting;
        Some(QuorumFallbackStatus { slot: status.chosen, at: status.chosen_at, is_fallback })
    }

    fn progress(&self) -> Option<EngineProgress> {
        let status = self.status();
        let period = ballot_number(status.promised.round, status.promised.node.0).cast_signed();
        Some(EngineProgress {
            accepted: period,
            current: period,
            established: status.role == Role::Leader,
            logged: Zxid(i64::MAX), // the engine does not report this
            committed: status.chosen_at,
        })
    }

    fn role_view(&self) -> RoleDescription {
        Paxos::view(self)
    }
}

impl PaxosAdapter {
    /// The subject for explorations: the default parameters, with small frames.
    #[must_use]
    pub fn for_exploration(membership: &InitialMembership) -> PaxosAdapter {
        PaxosAdapter {
            settings: CommonEngineSettings::for_exploration(membership),
            write_quorum_size: 0,
            has_priorities: false,
        }
    }
}

#[cfg(test)]
mod tests;
