//! Code shared by the subjects of Raft, Paxos and Totem, the engines that have their own log.

use crate::engines::adapter::{EngineProperties, InitialMembership, SeedsWithReconfig};
use crate::engines::disk::RecoveredState;
use crate::engines::membership_change::Members;
use crate::engines::payload;
use base::{NodeId, Rng};
use broadcast::Addresses;
use raft::{Configuration, LeaseConfig, PEERS, ReplicationLimits};
use std::collections::BTreeMap;
use std::time::Duration;

/// The parameters that these engines have in common.
#[derive(Clone, Debug)]
pub(super) struct CommonEngineSettings {
    pub(super) stores_identity: bool,
    /// The initial configuration of all members.
    pub(super) initial: Configuration,
    pub(super) limits: ReplicationLimits,
    /// Always `None` with Totem, which has no leases.
    pub(super) lease: Option<LeaseConfig>,
}

impl CommonEngineSettings {
    /// Draws all parameters except `limits` and `lease`, which the caller supplies.
    pub(super) fn draw(
        membership: &InitialMembership,
        limits: ReplicationLimits,
        lease: Option<LeaseConfig>,
        rng: &mut Rng,
    ) -> CommonEngineSettings {
        CommonEngineSettings {
            stores_identity: !rng.one_in(3),
            limits,
            lease,
            ..CommonEngineSettings::with_defaults(membership)
        }
    }

    /// A server's default settings.
    pub(super) fn with_defaults(membership: &InitialMembership) -> CommonEngineSettings {
        let initial = to_configuration(&membership.to_members());
        CommonEngineSettings {
            stores_identity: true,
            initial,
            limits: default_limits(),
            lease: None,
        }
    }

    /// The settings for explorations. Each entry is sent in its own frame, so that there are more
    /// orderings to try.
    pub(super) fn for_exploration(membership: &InitialMembership) -> CommonEngineSettings {
        let limits = ReplicationLimits { append_size_max: 1, ..ReplicationLimits::default() };
        CommonEngineSettings {
            stores_identity: false,
            limits,
            ..CommonEngineSettings::with_defaults(membership)
        }
    }

    /// The members in the configuration file on this disk.
    pub(super) fn config_file_members(&self, state: &RecoveredState) -> Configuration {
        state.config_file_members.as_ref().map_or_else(|| self.initial.clone(), to_configuration)
    }
}

/// Generates the parts of an `EngineAdapter` implementation that are the same for Raft and Paxos.
/// The subject must have a field `settings`.
macro_rules! elected_subject {
    () => {
        fn stores_identity(&self) -> bool {
            self.settings.stores_identity
        }

        /// A lease is not safe if a clock jumps.
        fn tolerates_fault(&self, fault: sim_kit::Fault) -> bool {
            self.settings.lease.is_none() || fault != sim_kit::Fault::ClockJump
        }

        fn failure_detection_time(&self) -> std::time::Duration {
            self.settings.limits.election_timeout * 2
        }

        fn convergence_time_max(&self) -> std::time::Duration {
            self.settings.limits.election_timeout * 100
        }

        /// A member restarts from its snapshot and replays no entries. With Raft it cannot replay
        /// any, because the log does not record which entries are committed. With Paxos it need
        /// not, because the engine itself delivers the entries that it knows to be chosen.
        fn last_replayed(&self, durable: &super::RecoveredState) -> base::Zxid {
            durable.snapshot_zxid()
        }
    };
}
pub(super) use elected_subject;

/// The addresses in a member's configuration file, which override those in its log.
pub(super) fn config_file_addresses(
    node: NodeId,
    state: &RecoveredState,
) -> BTreeMap<NodeId, Addresses> {
    let own = state.is_test_copy.then(|| (node, [InitialMembership::address(node, PEERS)].into()));
    own.into_iter().collect()
}

/// The new configuration, if the entry is a membership change.
pub(super) fn entry_configuration(item: &[u8]) -> Option<Configuration> {
    payload::requested_membership(item).map(|members| to_configuration(&members))
}

fn to_configuration(members: &Members) -> Configuration {
    let member = |node: &NodeId| {
        let addresses: Addresses = [InitialMembership::address(*node, PEERS)].into();
        (*node, addresses)
    };
    let (voters, learners) = (members.voters.iter(), members.observers.iter());
    Configuration::new(voters.map(member), learners.map(member)).expect("every ensemble has voters")
}

/// The timeouts of a server whose tick is two seconds.
fn default_limits() -> ReplicationLimits {
    let tick = Duration::from_secs(2);
    ReplicationLimits {
        election_timeout: tick,
        heartbeat: tick / 20,
        connect_retry: Duration::from_millis(100),
        opening: Duration::from_secs(5),
        snapshot_timeout: tick * 10,
        ..ReplicationLimits::default()
    }
}

/// Draws the timeouts, sizes and lease that Raft and Paxos share.
pub(super) fn draw_limits(rng: &mut Rng) -> (ReplicationLimits, Option<LeaseConfig>) {
    let election_timeout = Duration::from_millis(*rng.pick(&[100, 400, 1000, 4000]));
    let limits = ReplicationLimits {
        election_timeout,
        heartbeat: election_timeout / *rng.pick(&[4, 10]),
        connect_retry: election_timeout / 10,
        opening: election_timeout * 4,
        snapshot_timeout: election_timeout * 10,
        append_size_max: *rng.pick(&[1, 300, 1 << 20]),
        inflight_max: *rng.pick(&[1, 3, 256]),
        inflight_bytes_max: *rng.pick(&[100, 64 << 20]),
        uncommitted_bytes_max: *rng.pick(&[300, 5000, usize::MAX]),
        recent_entries: *rng.pick(&[1, 3, 20, 500]),
        ..ReplicationLimits::default()
    };
    // Simulated clocks run at half to double speed.
    let lease = rng.one_in(4).then_some(LeaseConfig { drift_percent: 300 });
    (limits, lease)
}

/// The properties that Raft and Paxos share.
pub(super) fn raft_paxos_properties() -> EngineProperties {
    EngineProperties {
        // An entry that was never decided can be replaced by another one with the same zxid.
        unique_zxids: false,
        readmits: true,
        seeds_with_reconfig: SeedsWithReconfig::Always,
        refuses_changes: true,
        reads_at_replicas: true,
        ..EngineProperties::default()
    }
}
