//! Adapts Raft to the cluster harness.

mod check;
mod transcript;

use crate::frames::Message;
use crate::{
    Config, Configuration, LeaseConfig, PersistedState, Raft, ReplicationLimits, Status, TERM,
    VOTE, VOTE_TERM,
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
use std::time::Duration;

pub(super) type Cluster = sim_kit::cluster::Cluster<Setup>;

/// The configuration that all members start with.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) initial: Configuration,
    pub(super) pre_vote: bool,
    pub(super) check_quorum: bool,
    pub(super) lease: Option<LeaseConfig>,
    pub(super) limits: ReplicationLimits,
    /// Whether the members are started with all their registers, as a server does.
    pub(super) stores_identity: bool,
}

impl ClusterProtocol for Setup {
    type Engine = Raft;
    type Status = Status;
    type Message = Message;
    type Checker = Checker;

    const GROWING: &'static [&'static str] = &[TERM];

    fn new(voters: &[u64], learners: &[u64]) -> Setup {
        let limits = ReplicationLimits { recent_entries: 1000, ..ReplicationLimits::default() };
        let (initial, lease) = (members(voters, learners), None);
        Setup { initial, pre_vote: true, check_quorum: true, lease, limits, stores_identity: false }
    }

    fn recover(
        &self,
        node: NodeId,
        disk: &Disk,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Raft {
        let Setup { initial, pre_vote, check_quorum, lease, limits, stores_identity } =
            self.clone();
        let mut config = Config::new(node, CLUSTER_ID, initial);
        config.listen = [address(node.0)].into();
        config.configuration_parser = item_configuration;
        (config.pre_vote, config.check_quorum) = (pre_vote, check_quorum);
        (config.lease, config.limits) = (lease, limits);
        if stores_identity {
            return Raft::open(config, disk.durable_log(), Default::default(), rng, now, out)
                .expect("a good disk");
        }
        let state = PersistedState { bases: disk.log_bases(), ..disk.durable_log().into() };
        Raft::recover(config, state, rng, now, out).expect("a good disk")
    }

    fn election_timeout(&self) -> Duration {
        self.limits.election_timeout
    }

    fn randomize_settings(&mut self, rng: &mut Rng) {
        self.limits = random_limits(rng);
        self.pre_vote = !rng.one_in(4);
        self.check_quorum = !rng.one_in(4);
    }

    fn status(engine: &Raft) -> Status {
        engine.status()
    }

    fn describe(Raft { core: state, role }: &Raft) -> String {
        let (term, last, committed) = (state.term, state.log.last_index(), state.log.committed());
        let (fetching, now) = (&state.snapshot_fetcher, state.log.configuration());
        format!("{term} {last} {committed} {:?} {fetching:?} {role:?} {now:?}", state.service)
    }

    fn period(engine: &Raft) -> u64 {
        engine.core.term
    }

    fn is_serving(engine: &Raft) -> bool {
        engine.status().serving
    }

    fn members(engine: &Raft) -> Option<Vec<u64>> {
        let configuration = engine.core.configuration();
        (!configuration.is_joint()).then(|| configuration.members().map(|id| id.0).collect())
    }

    fn may_reconfigure(engine: &Raft) -> bool {
        engine.may_reconfigure()
    }

    fn on_start(cluster: &Cluster, checker: &mut Checker, id: u64) {
        check::started(cluster, checker, id);
    }

    fn check_invariants(cluster: &Cluster, checker: &mut Checker, id: u64) {
        check::check(cluster, checker, id);
    }

    fn check_sent(cluster: &Cluster, _: &mut Checker, way: (u64, Option<u64>), message: &Message) {
        check::check_sent(cluster, way, message);
    }

    fn led_period_count(checker: &Checker) -> usize {
        checker.leaders.len()
    }

    fn format_frames(frames: &Bytes) -> String {
        crate::show(frames)
    }

    fn message_text(message: &Message) -> Option<String> {
        transcript::describe_message(message)
    }

    fn record_text(record: &Record) -> String {
        sim_kit::cluster::log_record_text(record, transcript::slot_text)
    }
}

impl LeaderProtocol for Setup {
    fn limits_mut(&mut self) -> &mut ReplicationLimits {
        &mut self.limits
    }

    fn set_lease(&mut self, lease: LeaseConfig) {
        self.lease = Some(lease);
    }

    fn is_synced(engine: &Raft, node: NodeId) -> bool {
        engine.is_synced(node)
    }

    fn log_end(engine: &Raft) -> u64 {
        engine.core.log.last_index()
    }
}

/// Whether the event reports that a leader sends a snapshot.
pub(super) fn is_state(event: &trace::EnsembleEvent) -> bool {
    let snap = trace::SyncMethod::Snap;
    matches!(event, trace::EnsembleEvent::LearnerSynced { method, .. } if *method == snap)
}

fn term(disk: &Disk) -> u64 {
    disk.register_value(TERM).cast_unsigned()
}

/// The durable vote of the durable term.
fn vote(disk: &Disk) -> Option<u64> {
    let is_current = disk.register_value(VOTE_TERM) == disk.register_value(TERM);
    is_current.then_some(disk.register_value(VOTE).cast_unsigned())
}
