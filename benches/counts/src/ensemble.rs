//! Runs the engines of three members and has them commit proposals. The leader makes the proposals.
//! With Totem, the members take turns instead. Links and disks have no latency.
//!
//! Only the engines' instructions are counted, summed over all three. There is no tree, journal or
//! socket.

use crate::batch::{Benchmark, BenchmarkRun};
use crate::harness::NOW;
use crate::requests::DATA;
use base::{Lsn, Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, ItemBytes, LinkId, Output, PortId, Proposal, RequestTag, ServingRole};
use bytes::Bytes;
use raft::Raft;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use totem::replica::{self, Replica};
use wire::quorum::{Membership, MembershipRules};
use zab::Zab;

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    Benchmark::new("zab-broadcast", COUNT, || set_up(start_zab, PROPOSALS_PER_ROUND)),
    Benchmark::new("raft-broadcast", COUNT, || set_up(start_raft, PROPOSALS_PER_ROUND)),
    Benchmark::new("raft-single", COUNT, || set_up(start_raft, 1)),
    Benchmark::new("totem-broadcast", COUNT, || set_up(start_totem, PROPOSALS_PER_ROUND)),
    Benchmark::new("totem-single", COUNT, || set_up(start_totem, 1)),
];

const COUNT: usize = 1000;
/// The number of proposals in one round.
const PROPOSALS_PER_ROUND: usize = 50;

/// One end of a link: the member, and the id that this member uses for the link.
type LinkEnd = (u64, LinkId);

struct EngineNode<E> {
    engine: E,
    listening: BTreeSet<PortId>,
    /// Whether the member is serving, either as leader or as follower.
    serves: bool,
    /// The end of the member's history when it became primary.
    leads_from: Option<Zxid>,
    written: Lsn,
    delivered: usize,
}

struct InMemoryEnsemble<E> {
    now: Time,
    members: BTreeMap<u64, EngineNode<E>>,
    /// For each end of a link, the other end.
    links: BTreeMap<LinkEnd, LinkEnd>,
    accepted: u64,
    events: VecDeque<(u64, Input)>,
    outputs: Vec<Output>,
}

/// Starts an engine with an empty disk.
type StartEngine<E> = fn(NodeId, Time, &mut Vec<Output>) -> E;

fn start_zab(me: NodeId, now: Time, out: &mut Vec<Output>) -> Zab {
    let text = IDS.map(|id| format!("server.{id}=m{id}:2888:3888:participant\n")).concat();
    let config = zab::Config {
        me,
        committed: Membership::parse(&text, &MembershipRules::DEFAULT).expect("a good text"),
        last_seen: None,
        reconfig: false,
        multi_address: false,
        listen_on_all: false,
        observer_port: None,
        limits: zab::ZabLimits::default(),
    };
    Zab::recover(config, zab::PersistedState::default(), now, out)
}

fn start_raft(me: NodeId, now: Time, out: &mut Vec<Output>) -> Raft {
    let config = raft::Config::new(me, 1, voters());
    let engine = Raft::recover(config, raft::PersistedState::default(), Rng::new(me.0), now, out);
    engine.expect("an empty disk is a good one")
}

fn start_totem(me: NodeId, now: Time, out: &mut Vec<Output>) -> Replica {
    let (config, state) =
        (replica::Config::new(me, 1, voters()), replica::PersistedState::default());
    let engine = Replica::recover(config, state, BTreeMap::new(), Rng::new(me.0), now, out);
    engine.expect("an empty disk is a good one")
}

fn voters() -> raft::Configuration {
    let members = IDS.map(|id| (NodeId(id), [format!("m{id}:2888")].into()));
    raft::Configuration::new(members, []).expect("three voters")
}

impl<E: Machine<Input = Input, Output = Output>> InMemoryEnsemble<E> {
    /// Starts three members and runs them until they have elected a leader.
    fn with_elected_leader(start: StartEngine<E>) -> InMemoryEnsemble<E> {
        let mut ensemble = InMemoryEnsemble {
            now: NOW,
            members: BTreeMap::new(),
            links: BTreeMap::new(),
            accepted: 0,
            events: VecDeque::new(),
            outputs: Vec::new(),
        };
        IDS.into_iter().for_each(|id| ensemble.start_member(id, start));
        while !ensemble.members.values().all(|member| member.serves) {
            ensemble.fire_next_timer();
        }
        ensemble
    }

    fn start_member(&mut self, id: u64, start: StartEngine<E>) {
        let engine = start(NodeId(id), self.now, &mut self.outputs);
        let (listening, written) = Default::default();
        let (serves, leads_from, delivered) = (false, None, 0);
        let member = EngineNode { engine, listening, serves, leads_from, written, delivered };
        self.members.insert(id, member);
        self.perform_outputs(id);
    }

    fn fire_next_timer(&mut self) {
        let due = self.members.iter().filter_map(|(id, m)| Some((m.engine.deadline()?, *id)));
        let (at, id) = due.min().expect("a member has a deadline");
        self.now = self.now.max(at);
        self.events.push_back((id, Input::TimerExpired));
        self.run_until_idle();
    }

    /// Handles all events until none is left.
    fn run_until_idle(&mut self) {
        while let Some((id, input)) = self.events.pop_front() {
            let member = self.members.get_mut(&id).expect("no member is removed");
            member.engine.handle(self.now, input, &mut self.outputs);
            self.perform_outputs(id);
        }
    }

    /// Performs the outputs of a member. Each record is durable at once, so no output has to wait
    /// for the disk.
    fn perform_outputs(&mut self, id: u64) {
        let member = self.members.get_mut(&id).expect("no member is removed");
        let written = member.written;
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in &outputs {
            if let Output::Persist { lsn, .. } = output {
                member.written = *lsn;
            }
        }
        if member.written > written {
            self.events.push_back((id, Input::Durable { upto: member.written }));
        }
        outputs.drain(..).for_each(|output| self.perform_output(id, output));
        self.outputs = outputs;
    }

    #[allow(clippy::wildcard_enum_match_arm)] // other outputs do not occur or need no action
    fn perform_output(&mut self, id: u64, output: Output) {
        let member = self.members.get_mut(&id).expect("no member is removed");
        match output {
            Output::Send { link, frame, .. } => self.send((id, link), frame),
            Output::Deliver { .. } => member.delivered += 1,
            Output::View(role) => member.apply_view(role),
            Output::Listen { channel: port_id, .. } => {
                member.listening.insert(port_id);
            }
            Output::Unlisten { channel: port_id } => {
                member.listening.remove(&port_id);
            }
            Output::Dial { link, channel: port_id, addresses } => {
                self.dial((id, link), port_id, &addresses[0]);
            }
            Output::Close { link } => self.close((id, link)),
            Output::HeartbeatDue { link } => {
                self.events.push_back((id, Input::Heartbeat { link, message: Bytes::new() }));
            }
            _ => {}
        }
    }

    fn send(&mut self, from: LinkEnd, bytes: Bytes) {
        if let Some((to, link)) = self.links.get(&from).copied() {
            self.events.push_back((to, Input::Received { link, bytes }));
        }
    }

    fn dial(&mut self, from: LinkEnd, port_id: PortId, address: &str) {
        let host = address.split(':').next().and_then(|host| host.strip_prefix('m'));
        let to: u64 = host.and_then(|id| id.parse().ok()).expect("an address of the ensemble");
        if !self.members.get(&to).is_some_and(|member| member.listening.contains(&port_id)) {
            return self.report_link_down(from, "refused");
        }
        self.accepted += 1;
        let there = (to, LinkId::accepted(self.accepted));
        for (end, other) in [(from, there), (there, from)] {
            self.links.insert(end, other);
        }
        for (id, link) in [there, from] {
            self.events.push_back((id, Input::LinkUp { link, channel: port_id }));
        }
    }

    fn close(&mut self, from: LinkEnd) {
        if let Some(other) = self.links.remove(&from) {
            self.links.remove(&other);
            self.report_link_down(other, "closed by the peer");
        }
    }

    fn report_link_down(&mut self, (id, link): LinkEnd, reason: &str) {
        self.events.push_back((id, Input::LinkDown { link, reason: reason.to_owned() }));
    }
}

impl<E> EngineNode<E> {
    fn apply_view(&mut self, role: ServingRole) {
        self.serves = matches!(role, ServingRole::Primary { .. } | ServingRole::Replica { .. });
        if let ServingRole::Primary { last } = role {
            self.leads_from = Some(last);
        }
    }
}

/// Rounds of proposals. Each round is paired with the primary that makes its proposals.
struct BroadcastBenchmark<E> {
    ensemble: InMemoryEnsemble<E>,
    rounds: Vec<(u64, Vec<Proposal>)>,
}

/// Creates rounds of proposals. `together` is the number of proposals per round.
fn set_up<E: Machine<Input = Input, Output = Output> + 'static>(
    start: StartEngine<E>,
    together: usize,
) -> Box<dyn BenchmarkRun> {
    let mut ensemble = InMemoryEnsemble::with_elected_leader(start);
    let primaries = ensemble.members.iter().filter_map(|(id, m)| Some((*id, m.leads_from?)));
    let (primaries, ends): (Vec<u64>, Vec<Zxid>) = primaries.unzip();
    let (mut turns, mut at) = (primaries.into_iter().cycle(), ends[0]);
    let mut round = || {
        let items = ItemBytes::from(DATA.repeat(together)); // one buffer, as a primary's batch is
        let next = |number| {
            at = at.next();
            let item = items.slice(number * DATA.len()..(number + 1) * DATA.len());
            Proposal { context: RequestTag(at.0.cast_unsigned()), at, item }
        };
        (turns.next().expect("one leads"), (0..together).map(next).collect())
    };
    let (primary, first) = round();
    let rounds = (0..COUNT / together).map(|_| round()).collect();
    ensemble.events.push_back((primary, Input::Proposed(first)));
    ensemble.run_until_idle(); // warms up the buffers
    ensemble.members.values_mut().for_each(|member| member.delivered = 0);
    Box::new(BroadcastBenchmark { ensemble, rounds })
}

impl<E: Machine<Input = Input, Output = Output>> BenchmarkRun for BroadcastBenchmark<E> {
    fn run(&mut self) -> usize {
        for (primary, round) in self.rounds.drain(..) {
            self.ensemble.events.push_back((primary, Input::Proposed(round)));
            self.ensemble.run_until_idle();
        }
        self.ensemble.members[&IDS[0]].delivered
    }

    fn assert_results(&mut self) {
        for (id, member) in &self.ensemble.members {
            assert_eq!(member.delivered, COUNT, "all is decided at member {id}");
        }
    }
}

const IDS: [u64; 3] = [1, 2, 3];
