//! Adapts Multi-Paxos to the cluster harness.

mod check;
mod transcript;

use crate::message::Message;
use crate::{
    Ballot, CHOSEN, Config, Configuration, LeaseConfig, NODE, Paxos, PersistedState, ROUND,
    ReplicationLimits, Status,
};
use base::{NodeId, Rng, Time};
use broadcast::{Output, Record};
use bytes::Bytes;
use check::Checker;
use sim_kit::cluster::scenarios::leaders::LeaderProtocol;
use sim_kit::cluster::{
    CLUSTER_ID, ClusterProtocol, Disk, address, item_configuration, random_limits,
};
pub(super) use sim_kit::cluster::{ClusterHarness, configuration as members, ms, text_item};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) type Cluster = sim_kit::cluster::Cluster<Setup>;

/// The configuration that all members start with.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) initial: Configuration,
    /// How many must accept a value; 0 for a majority.
    pub(super) accept: u16,
    /// The priorities of members that have one.
    pub(super) priorities: BTreeMap<u64, u32>,
    pub(super) lease: Option<LeaseConfig>,
    pub(super) limits: ReplicationLimits,
}

impl ClusterProtocol for Setup {
    type Engine = Paxos;
    type Status = Status;
    type Message = Message;
    type Checker = Checker;

    const GROWING: &'static [&'static str] = &[ROUND, CHOSEN];

    fn new(voters: &[u64], learners: &[u64]) -> Setup {
        let limits = ReplicationLimits { recent_entries: 1000, ..ReplicationLimits::default() };
        let (initial, priorities) = (members(voters, learners), BTreeMap::new());
        Setup { initial, accept: 0, priorities, lease: None, limits }
    }

    fn recover(
        &self,
        node: NodeId,
        disk: &Disk,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Paxos {
        let mut config = Config::new(node, CLUSTER_ID, self.initial.clone());
        if self.accept > 0 {
            config = config.with_accept_quorum(self.accept).expect("a good size");
        }
        config.listen = [address(node.0)].into();
        config.configuration_parser = item_configuration;
        config.priority = self.priorities.get(&node.0).copied().unwrap_or(0);
        (config.lease, config.limits) = (self.lease, self.limits);
        Paxos::recover(config, durable(disk), rng, now, out).unwrap_or_else(|e| {
            panic!(
                "{e} {node:?} {:?} {:?} {:?}",
                disk.log_bases(),
                disk.snapshot_position(),
                disk.slots().iter().map(|s| (s.index, s.period, s.at)).collect::<Vec<_>>()
            )
        })
    }

    fn election_timeout(&self) -> Duration {
        self.limits.election_timeout
    }

    fn randomize_settings(&mut self, rng: &mut Rng) {
        self.limits = random_limits(rng);
        // All members of the harness share one clock.
        self.lease = rng.one_in(4).then_some(LeaseConfig { drift_percent: 10 });
        let voters = self.initial.voters().count() as u64;
        self.accept = if rng.one_in(3) { rng.between(1, voters) as u16 } else { 0 };
        if rng.one_in(4) {
            self.priorities = (1..=voters).map(|id| (id, rng.below(3) as u32)).collect();
        }
    }

    fn status(engine: &Paxos) -> Status {
        engine.status()
    }

    fn describe(Paxos { core: state, role }: &Paxos) -> String {
        let (promised, last, chosen) =
            (state.promised, state.log.last_slot(), state.log.last_chosen_slot());
        let (fetching, now) = (&state.snapshot_fetcher, state.log.members());
        format!("{promised} {last} {chosen} {:?} {fetching:?} {role:?} {now:?}", state.service)
    }

    fn period(engine: &Paxos) -> u64 {
        engine.core.promised.round << 8 | engine.core.promised.node.0
    }

    fn is_serving(engine: &Paxos) -> bool {
        engine.status().serving
    }

    fn members(engine: &Paxos) -> Option<Vec<u64>> {
        let members = engine.core.members();
        let ids = members.configuration.members().map(|id| id.0);
        engine.core.is_reconfiguration_complete().then(|| ids.collect())
    }

    fn may_reconfigure(engine: &Paxos) -> bool {
        engine.may_reconfigure()
    }

    fn on_start(cluster: &Cluster, checker: &mut Checker, id: u64) {
        check::started(cluster, checker, id);
    }

    fn check_invariants(cluster: &Cluster, checker: &mut Checker, id: u64) {
        check::check(cluster, checker, id);
    }

    fn check_sent(
        cluster: &Cluster,
        checker: &mut Checker,
        way: (u64, Option<u64>),
        message: &Message,
    ) {
        check::check_sent(cluster, checker, way.0, message);
    }

    fn led_period_count(checker: &Checker) -> usize {
        checker.led.len()
    }

    fn format_frames(frames: &Bytes) -> String {
        crate::show(frames)
    }

    fn message_text(message: &Message) -> Option<String> {
        transcript::describe_message(message)
    }

    fn record_text(record: &Record) -> String {
        transcript::recorded(record)
    }
}

impl LeaderProtocol for Setup {
    fn limits_mut(&mut self) -> &mut ReplicationLimits {
        &mut self.limits
    }

    fn set_lease(&mut self, lease: LeaseConfig) {
        self.lease = Some(lease);
    }

    fn is_synced(engine: &Paxos, node: NodeId) -> bool {
        engine.is_synced(node)
    }

    fn log_end(engine: &Paxos) -> u64 {
        engine.core.log.last_slot()
    }
}

/// The durable state that a member recovers from this disk.
pub(super) fn durable(disk: &Disk) -> PersistedState {
    PersistedState { bases: disk.log_bases(), ..disk.durable_log().into() }
}

/// The ballot whose promise is on this disk.
fn promised(disk: &Disk) -> Ballot {
    let [round, node] = [ROUND, NODE].map(|name| disk.register_value(name).cast_unsigned());
    Ballot { round, node: NodeId(node) }
}
