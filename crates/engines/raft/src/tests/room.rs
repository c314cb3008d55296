//! Adapts Raft to the cluster harness.

mod check;
mod transcript;

use crate::frames::Message;
use crate::{
    Config, Configuration, Durable, HISTORY, Lease, Limits, Raft, Status, TERM, VOTE, VOTE_TERM,
};
use ::room::{Disk, Protocol};
pub(super) use ::room::{item, ms};
use base::{NodeId, Rng, Time};
use broadcast::{Channel, Item, Output, Record};
use bytes::Bytes;
use check::Truth;
use replication::{Greeting, Message as _};
use std::time::Duration;

pub(super) type Room = ::room::Room<Setup>;

/// The configuration that all members start with.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) initial: Configuration,
    pub(super) pre_vote: bool,
    pub(super) check_quorum: bool,
    pub(super) lease: Option<Lease>,
    pub(super) limits: Limits,
    /// Whether the members are started with all their registers, as a server does.
    pub(super) stores_identity: bool,
}

impl Protocol for Setup {
    type Engine = Raft;
    type Status = Status;
    type Message = Message;
    type Seen = Truth;

    const CHANNEL: Channel = crate::PEERS;
    const GROWING: &'static [&'static str] = &[TERM];

    fn new(voters: &[u64], learners: &[u64]) -> Setup {
        let limits = Limits { recent_entries: 1000, ..Limits::default() };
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
        let mut config = Config::new(node, CLUSTER, initial);
        config.listen = [::room::address(node.0)].into();
        config.names =
            |item| ::room::named(item).map(|(voters, learners)| members(&voters, &learners));
        (config.pre_vote, config.check_quorum) = (pre_vote, check_quorum);
        (config.lease, config.limits) = (lease, limits);
        if stores_identity {
            return Raft::open(config, disk.log(), Default::default(), rng, now, out)
                .expect("a good disk");
        }
        let durable = Durable {
            term: disk.register(TERM),
            vote: disk.register(VOTE),
            vote_term: disk.register(VOTE_TERM),
            history: disk.register(HISTORY).cast_unsigned(),
            bases: disk.bases(),
            slots: disk.slots().to_vec(),
            applied: disk.applied(),
            is_lost: disk.is_lost(),
        };
        Raft::recover(config, durable, rng, now, out).expect("a good disk")
    }

    fn election_timeout(&self) -> Duration {
        self.limits.election_timeout
    }

    fn vary(&mut self, rng: &mut Rng) {
        self.limits = Limits {
            append_size_max: *rng.pick(&[1, 100, 1 << 20]),
            inflight_max: *rng.pick(&[1, 2, 256]),
            inflight_bytes_max: *rng.pick(&[50, 1 << 20]),
            recent_entries: *rng.pick(&[1, 4, 1000]),
            ..Limits::default()
        };
        self.pre_vote = !rng.one_in(4);
        self.check_quorum = !rng.one_in(4);
    }

    fn status(engine: &Raft) -> Status {
        engine.status()
    }

    fn describe(Raft { core, role }: &Raft) -> String {
        let (term, last, committed) = (core.term, core.log.last_index(), core.log.committed());
        let (fetching, now) = (&core.fetching, core.log.configuration());
        format!("{term} {last} {committed} {:?} {fetching:?} {role:?} {now:?}", core.service)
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

    fn started(room: &Room, seen: &mut Truth, id: u64) {
        check::started(room, seen, id);
    }

    fn check(room: &Room, seen: &mut Truth, id: u64) {
        check::check(room, seen, id);
    }

    fn check_sent(room: &Room, _: &mut Truth, way: (u64, Option<u64>), message: &Message) {
        check::check_sent(room, way, message);
    }

    fn led(seen: &Truth) -> usize {
        seen.leaders.len()
    }

    fn frame(message: &Message) -> Item {
        message.to_frame()
    }

    fn messages(frames: &Bytes) -> Vec<Message> {
        Message::decode_all(frames)
    }

    fn show(frames: &Bytes) -> String {
        crate::show(frames)
    }

    fn greeting(from: NodeId, to: Option<NodeId>) -> Message {
        Message::Greeting(
            Greeting { version: Message::VERSION, cluster: CLUSTER, history: 0, from },
            to,
        )
    }

    fn said(message: &Message) -> Option<String> {
        transcript::said(message)
    }

    fn recorded(record: &Record) -> String {
        transcript::recorded(record)
    }
}

/// A configuration of these voters and learners, at the harness's addresses.
pub(super) fn members(voters: &[u64], learners: &[u64]) -> Configuration {
    crate::tests::of(voters, learners)
}

/// Whether the event reports that a leader sends a snapshot.
pub(super) fn is_state(event: &trace::Ensemble) -> bool {
    let snap = trace::SyncMethod::Snap;
    matches!(event, trace::Ensemble::LearnerSynced { method, .. } if *method == snap)
}

fn term(disk: &Disk) -> u64 {
    disk.register(TERM).cast_unsigned()
}

/// The durable vote of the durable term.
fn vote(disk: &Disk) -> Option<u64> {
    let is_current = disk.register(VOTE_TERM) == disk.register(TERM);
    is_current.then_some(disk.register(VOTE).cast_unsigned())
}

pub(super) const CLUSTER: u64 = 0xc1;
