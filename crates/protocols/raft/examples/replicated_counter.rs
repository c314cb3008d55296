//! A replicated counter: three members in one process, with a host of about a hundred lines.
//!
//! Run it with `cargo run -p raft --example replicated_counter`. This host uses queues as links and
//! a number as its clock, but it performs its steps in the order that a real host must follow.

#![expect(clippy::wildcard_enum_match_arm, reason = "nothing fails in this example")]

use base::{Lsn, Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, LinkId, Output, Proposal, RequestTag, ServingRole};
use bytes::Bytes;
use raft::{Config, Configuration, PersistedState, Raft};
use std::collections::{BTreeMap, VecDeque};

/// A member: its engine, and the counter that its service keeps.
struct CounterServer {
    engine: Raft,
    counter: i64,
    /// While it is primary: the zxid of the last item that it has proposed.
    primary: Option<Zxid>,
    /// The last record that was written to its journal.
    written: Lsn,
    /// The last record that is durable.
    durable: Lsn,
    /// Pending outputs in order. The first one waits until the record that it names is durable.
    gated: VecDeque<Output>,
}

#[derive(Default)]
struct World {
    now: Time,
    members: BTreeMap<u64, CounterServer>,
    /// Maps each end of a connection to the other end: a member and its link id.
    links: BTreeMap<(u64, LinkId), (u64, LinkId)>,
    /// Inputs that are still to be given to a member.
    inbox: VecDeque<(u64, Input)>,
}

impl World {
    fn start(&mut self, id: u64, configuration: &Configuration) {
        let config = Config::new(NodeId(id), 42, configuration.clone());
        let mut out = Vec::new();
        let engine =
            Raft::recover(config, PersistedState::default(), Rng::new(id), self.now, &mut out)
                .expect("an empty disk is valid");
        let (written, durable, gated) = Default::default();
        let member = CounterServer { engine, counter: 0, primary: None, written, durable, gated };
        self.members.insert(id, member);
        self.perform(id, out);
    }

    /// Gives a member one input, and performs all its outputs before the next one.
    fn give(&mut self, id: u64, input: Input) {
        let mut out = Vec::new();
        let member = self.members.get_mut(&id).expect("no member leaves");
        member.engine.handle(self.now, input, &mut out);
        self.perform(id, out);
    }

    fn perform(&mut self, id: u64, out: Vec<Output>) {
        for output in out {
            let member = self.members.get_mut(&id).expect("it acts");
            match output {
                // A real host writes the record to a file here, and fsyncs before it reports
                // Durable.
                Output::Persist { lsn, .. } => member.written = lsn,
                Output::Dial { link, addresses, channel } => {
                    let to: u64 = addresses[0].parse().expect("an address is an id here");
                    let theirs = LinkId::accepted(id << 32 | link.0);
                    self.links.insert((id, link), (to, theirs));
                    self.links.insert((to, theirs), (id, link));
                    self.inbox.push_back((id, Input::LinkUp { link, channel }));
                    self.inbox.push_back((to, Input::LinkUp { link: theirs, channel }));
                }
                Output::HeartbeatDue { link } => {
                    self.inbox.push_back((id, Input::Heartbeat { link, message: Bytes::new() }));
                }
                output => member.gated.push_back(output),
            }
        }
        let member = self.members.get_mut(&id).expect("it acts");
        if member.written > member.durable {
            member.durable = member.written;
            self.inbox.push_back((id, Input::Durable { upto: member.durable }));
        }
        self.open_gates(id);
    }

    fn open_gates(&mut self, id: u64) {
        let member = self.members.get_mut(&id).expect("it acts");
        let durable = member.durable;
        let is_open = |output: &mut Output| match output {
            Output::Send { after, .. } | Output::Deliver { after, .. } => *after <= durable,
            _ => true,
        };
        while let Some(output) = member.gated.pop_front_if(is_open) {
            match output {
                Output::Send { link, frame: bytes, .. } => {
                    let (to, link) = self.links[&(id, link)];
                    self.inbox.push_back((to, Input::Received { link, bytes }));
                }
                Output::Deliver { item, .. } => member.counter += i64::from(item[0]),
                Output::View(ServingRole::Primary { last }) => member.primary = Some(last),
                Output::View(_) => member.primary = None,
                _ => {} // no other outputs occur without disk failures or slow members
            }
        }
    }

    /// Proposes to add to the counter, at the member that is primary.
    fn add(&mut self, amount: u8) {
        let mut members = self.members.iter_mut();
        let (id, last) = members
            .find_map(|(id, member)| Some((*id, member.primary.as_mut()?)))
            .expect("a member leads");
        *last = last.next();
        let item = Bytes::copy_from_slice(&[amount]);
        let proposal = Proposal { context: RequestTag(u64::from(amount)), at: *last, item };
        self.inbox.push_back((id, Input::Proposed(vec![proposal])));
    }

    fn run(&mut self, until: Time) {
        loop {
            while let Some((id, input)) = self.inbox.pop_front() {
                self.give(id, input);
            }
            let due = self.members.iter().filter_map(|(id, m)| Some((m.engine.deadline()?, *id)));
            let Some((at, id)) = due.min().filter(|(at, _)| *at <= until) else { break };
            self.now = self.now.max(at);
            self.give(id, Input::TimerExpired);
        }
        self.now = until;
    }
}

fn main() {
    let member = |id: u64| (NodeId(id), [id.to_string()].into());
    let configuration = Configuration::new([1, 2, 3].map(member), []).expect("three voters");
    let mut world = World::default();
    [1, 2, 3].into_iter().for_each(|id| world.start(id, &configuration));
    world.run(Time::from_millis(5_000));
    (1..=10).for_each(|amount| world.add(amount));
    world.run(Time::from_millis(6_000));
    for (id, member) in &world.members {
        println!("member {id} counts {}", member.counter);
        assert_eq!(member.counter, 55);
    }
}
