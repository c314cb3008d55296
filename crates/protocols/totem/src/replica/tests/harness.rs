//! Adapts Totem's replica to the cluster harness.

use crate::replica::message::LinkMessage;
use crate::replica::{Config, EPOCH, PersistedState, RING, Replica, Role, SettingsSource, Status};
use crate::{RingId, RingTimeouts};
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{ItemBytes, Output, Record};
use bytes::Bytes;
use replication::{Configuration, EngineMessage as _, ReplicationLimits};
use sim_kit::cluster::{
    CLUSTER_ID, ClusterProtocol, Disk, address, configuration, item_configuration,
};
pub(super) use sim_kit::cluster::{ClusterHarness, ms};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) type Cluster = sim_kit::cluster::Cluster<Setup>;

/// The settings with which all members start.
#[derive(Clone, Debug, Default)]
pub(super) struct Setup {
    pub(super) initial: Configuration,
    pub(super) limits: ReplicationLimits,
    pub(super) timing: RingTimeouts,
    /// `files` holds the setting in each member's file. `origins` holds the origin that each
    /// member's service finds at startup.
    pub(super) files: BTreeMap<u64, &'static str>,
    pub(super) origins: BTreeMap<u64, (&'static str, SettingsSource)>,
    /// Whether the members are started with all their registers, as a server does.
    pub(super) stores_identity: bool,
}

/// The observations collected over the whole run.
#[derive(Default)]
pub(super) struct Checker {
    /// The ring of each epoch that has begun.
    epochs: BTreeMap<u64, RingId>,
}

impl ClusterProtocol for Setup {
    type Engine = Replica;
    type Status = Status;
    type Message = LinkMessage;
    type Checker = Checker;

    const GROWING: &'static [&'static str] = &[RING, EPOCH];

    const PROPOSES_AGAIN: bool = true;

    fn new(voters: &[u64], learners: &[u64]) -> Setup {
        let limits = ReplicationLimits { recent_entries: 1000, ..ReplicationLimits::default() };
        Setup { initial: configuration(voters, learners), limits, ..Setup::default() }
    }

    fn recover(
        &self,
        node: NodeId,
        disk: &Disk,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Replica {
        let mut config = Config::new(node, CLUSTER_ID, self.initial.clone());
        config.listen = [address(node.0)].into();
        (config.limits, config.timing) = (self.limits, self.timing);
        let state = PersistedState { bases: disk.log_bases(), ..disk.durable_log().into() };
        let replica = match self.stores_identity {
            true => Replica::open(config, disk.durable_log(), BTreeMap::new(), rng, now, out),
            false => Replica::recover(config, state, BTreeMap::new(), rng, now, out),
        };
        let mut replica = replica.expect("a good disk");
        replica.set_file_settings(self.files.get(&node.0).iter().map(|s| s.to_string()).collect());
        if let Some((origin, source)) = self.origins.get(&node.0) {
            replica.set_origin(now, &[origin.to_string()], *source, out);
        }
        replica
    }

    fn election_timeout(&self) -> Duration {
        self.timing.token
    }

    fn randomize_settings(&mut self, rng: &mut Rng) {
        self.limits = ReplicationLimits {
            append_size_max: *rng.pick(&[1, 100, 1 << 20]),
            recent_entries: *rng.pick(&[1, 4, 1000]),
            ..ReplicationLimits::default()
        };
    }

    fn status(engine: &Replica) -> Status {
        engine.status()
    }

    fn describe(engine: &Replica) -> String {
        format!("{:?} {:?}", engine.status(), engine.phase)
    }

    fn period(engine: &Replica) -> u64 {
        engine.status().epoch
    }

    fn is_serving(engine: &Replica) -> bool {
        engine.status().role == Role::Primary
    }

    fn members(engine: &Replica) -> Option<Vec<u64>> {
        let configuration = engine.status().configuration;
        (!configuration.is_joint()).then(|| configuration.members().map(|id| id.0).collect())
    }

    fn may_reconfigure(engine: &Replica) -> bool {
        !engine.status().configuration.is_joint()
    }

    fn report_applied(
        engine: &mut Replica,
        now: Time,
        at: Zxid,
        item: &ItemBytes,
        out: &mut Vec<Output>,
    ) {
        if let Some(configuration) = item_configuration(item) {
            engine.reconfigure(configuration);
        }
        engine.applied(now, at, out);
    }

    fn on_start(_: &Cluster, _: &mut Checker, _: u64) {}

    fn check_invariants(cluster: &Cluster, checker: &mut Checker, id: u64) {
        let engine = &cluster.members[&id].engine;
        let [durable, reserved] =
            [EPOCH, RING].map(|name| cluster.disks[&id].register_value(name).cast_unsigned());
        assert!(durable >> 16 <= reserved, "{id} has an epoch of a ring that it could make again");
        if engine.status().role == Role::Primary {
            let ring = *checker.epochs.entry(engine.epoch).or_insert(engine.current_ring.0);
            assert_eq!(ring, engine.current_ring.0, "two rings decide in epoch {}", engine.epoch);
            assert!(durable >= engine.epoch, "{id} takes part in an epoch that it could forget");
        }
    }

    fn check_sent(_: &Cluster, _: &mut Checker, _: (u64, Option<u64>), _: &LinkMessage) {}

    fn led_period_count(checker: &Checker) -> usize {
        checker.epochs.len()
    }

    fn format_frames(frames: &Bytes) -> String {
        let show = |message: &LinkMessage| {
            crate::replica::transcript::format_link_message(message)
                .unwrap_or_else(|| format!("{message:?}"))
        };
        let mut text: String = LinkMessage::decode_all(frames).iter().map(show).collect();
        text.truncate(text.floor_char_boundary(300));
        text
    }

    fn message_text(message: &LinkMessage) -> Option<String> {
        crate::replica::transcript::format_link_message(message)
    }

    fn record_text(record: &Record) -> String {
        sim_kit::cluster::log_record_text(record, crate::replica::transcript::format_slot)
    }
}
