//! Adapts Totem's replica to the simulator.
//!
//! The membership never changes in these runs. The checker assumes that new quorums apply from the
//! entry that contains a membership change, but Totem applies the change only several entries
//! later.

use super::journal_engines::{CommonEngineSettings, config_file_addresses};
use crate::engines::adapter::{
    EngineAdapter, EngineProperties, FIRST_WRITE_UNITS, InitialMembership, OtherMembers,
    PersistedNumbers, RunningEngine,
};
use crate::engines::disk::RecoveredState;
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{OrderingMode, Output};
use raft::{PEERS, ReplicationLimits};
use std::collections::BTreeMap;
use std::time::Duration;
use totem::RingTimeouts;
use totem::replica::{self, Config, EPOCH, Replica};
use trace::view::{MessageDescription, RoleDescription};

/// The Totem engine with the parameters drawn from a seed.
#[derive(Clone, Debug)]
pub struct TotemAdapter {
    settings: CommonEngineSettings,
    /// The maximum packet size and the window, in bytes.
    sizes: (usize, usize),
}

impl EngineAdapter for TotemAdapter {
    type Engine = Replica;

    fn properties() -> EngineProperties {
        EngineProperties {
            order: OrderingMode::Requests,
            // An entry that was never decided can be replaced by another one with the same zxid.
            unique_zxids: false,
            announces_leave: true,
            readmits: true,
            ..EngineProperties::default()
        }
    }

    fn draw(membership: &InitialMembership, rng: &mut Rng) -> TotemAdapter {
        let election_timeout = Duration::from_millis(*rng.pick(&[200, 800, 2000]));
        let limits = ReplicationLimits {
            election_timeout,
            heartbeat: election_timeout / *rng.pick(&[4, 10]),
            connect_retry: election_timeout / 10,
            opening: election_timeout * 4,
            snapshot_timeout: election_timeout * 10,
            append_size_max: *rng.pick(&[1, 300, 1 << 20]),
            recent_entries: *rng.pick(&[1, 3, 20, 500]),
            ..ReplicationLimits::default()
        };
        let sizes = *rng.pick(&[(400, 4000), (1344, 128 << 10), USUAL_SIZES]);
        TotemAdapter { settings: CommonEngineSettings::draw(membership, limits, None, rng), sizes }
    }

    fn stores_identity(&self) -> bool {
        self.settings.stores_identity
    }

    fn with_defaults(membership: &InitialMembership) -> TotemAdapter {
        TotemAdapter {
            settings: CommonEngineSettings::with_defaults(membership),
            sizes: USUAL_SIZES,
        }
    }

    fn recover(
        &self,
        node: NodeId,
        state: &RecoveredState,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> Replica {
        let mut config = Config::new(node, 1, self.settings.config_file_members(state));
        (config.limits, config.timing) =
            (self.settings.limits, RingTimeouts::from_token_timeout(self.failure_detection_time()));
        (config.sizes.datagram, config.sizes.window) = self.sizes;
        config.listen = [InitialMembership::address(node, PEERS)].into();
        let log = state.journal(self.last_replayed(state));
        let engine = if self.settings.stores_identity {
            Replica::open(config, log, config_file_addresses(node, state), rng.fork(), now, out)
        } else {
            let (bases, slots) = (state.bases.clone(), state.slots.clone());
            let found =
                replica::PersistedState { bases, slots, is_lost: state.was_wiped, ..log.into() };
            Replica::recover(config, found, BTreeMap::new(), rng.fork(), now, out)
        };
        engine.expect("the simulated disk does not damage data")
    }

    /// The token timeout, derived as in a server.
    fn failure_detection_time(&self) -> Duration {
        self.settings.limits.election_timeout / 2
    }

    /// A ban from before the healing runs its course, because no member can tell that the link which
    /// has caused it works again.
    fn first_write_time_max(&self, _others: OtherMembers) -> Duration {
        let token = self.failure_detection_time();
        token * FIRST_WRITE_UNITS + RingTimeouts::from_token_timeout(token).quarantine
    }

    fn idle_frames_max(&self, members: u64) -> u64 {
        // With each heartbeat, a member reports its live sessions to the ring. Like any message,
        // the report goes to all members, and each member notifies all others once it has stored
        // the report.
        let reports =
            self.failure_detection_time().div_duration_f64(self.settings.limits.heartbeat).ceil();
        super::QUIET_FRAMES + reports as u64 * members * members
    }

    /// The limit is long, because the ring excludes a member that has slowed the others down. That
    /// exclusion lasts a quarter of this limit.
    fn convergence_time_max(&self) -> Duration {
        self.failure_detection_time() * 200
    }

    /// The log does not record which entries are decided, so the state starts from the snapshot.
    fn last_replayed(&self, state: &RecoveredState) -> Zxid {
        state.snapshot_zxid()
    }

    /// A ring adopts the longest history among those of the latest epoch.
    fn election_rank(&self, registers: &PersistedNumbers, last: Zxid) -> Option<(i64, Zxid)> {
        Some((stored_epoch(registers), last))
    }

    fn stored_periods(&self, registers: &PersistedNumbers) -> Option<(i64, i64)> {
        Some((stored_epoch(registers), stored_epoch(registers)))
    }

    fn decode(&self, _channel: broadcast::PortId, frame: &bytes::Bytes) -> Vec<MessageDescription> {
        totem::replica::decode(frame)
    }

    fn describe_parameters(&self) -> String {
        let identity = self.settings.stores_identity;
        format!("{:?} packet and window {:?} identity {identity}", self.settings.limits, self.sizes)
    }
}

impl RunningEngine for Replica {
    fn has_withdrawn(&mut self) -> bool {
        self.take_warning().is_some()
    }

    fn is_in_ring_with(&self, nodes: &[NodeId]) -> bool {
        let status = self.status();
        status.role == replica::Role::Primary
            && nodes.iter().all(|node| status.members.contains(node))
    }

    fn role_view(&self) -> RoleDescription {
        Replica::view(self)
    }
}

fn stored_epoch(registers: &PersistedNumbers) -> i64 {
    registers.get(EPOCH).copied().unwrap_or(0)
}

/// The packet size and window of a ring that runs over TCP.
const USUAL_SIZES: (usize, usize) = (64 << 10, 4 << 20);
