//! Shows how two duelling proposers livelock, and how random back-off ends the livelock.
//!
//! Run it with `cargo run -p paxos --example duel`. Member 1 proposes "red" and member 2 "blue",
//! and each starts a higher ballot as soon as the other has outbid it. Every message takes 10 ms.

use base::{Lsn, Machine, NodeId, Rng, Time};
use bytes::Bytes;
use paxos::Ballot;
use paxos::synod::{Config, DurableRecord, Input, Message, Output, Synod};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The duel is stopped at this round.
const ROUNDS_MAX: u64 = 1000;
/// The number of rounds that are printed.
const ROUNDS_SHOWN: u64 = 6;

struct World {
    now: Time,
    members: BTreeMap<NodeId, Synod>,
    /// Messages in flight: arrival time, sender and receiver.
    network: VecDeque<(Time, NodeId, NodeId, Message)>,
    /// The highest ballot started so far.
    ballot: Ballot,
}

impl World {
    fn new(back_off_max: Duration) -> World {
        let ids = [1, 2, 3].map(NodeId);
        let member = |id: NodeId| {
            let mut config = Config::new(id, ids).expect("it is one of them");
            config.round_trip = Duration::from_millis(20);
            config.back_off_max = back_off_max;
            (id, Synod::recover(config, DurableRecord::FIRST, Rng::new(id.0)))
        };
        let members = ids.map(member).into();
        World { now: Time::ZERO, members, network: VecDeque::new(), ballot: Ballot::ZERO }
    }

    /// Gives a member one input, and performs all its outputs before the next one.
    fn give(&mut self, id: NodeId, input: Input) {
        let mut out = Vec::new();
        self.members.get_mut(&id).expect("no member leaves").handle(self.now, input, &mut out);
        let mut written = Lsn::ZERO;
        for output in out {
            match output {
                // A real host writes the record to a file here and fsyncs it. Until the fsync
                // completes, the host holds back every message whose `after` field names this
                // record or a later one.
                Output::Persist { lsn, .. } => written = lsn,
                Output::Send { to, message, .. } => {
                    self.show(&message);
                    self.network.push_back((self.now + Duration::from_millis(10), id, to, message));
                }
                Output::Chosen(value) => {
                    println!("{:4} ms: member {} learns {value:?}", self.now.as_millis(), id.0);
                }
            }
        }
        if written > Lsn::ZERO {
            self.give(id, Input::Durable(written));
        }
    }

    /// Prints the first ballots, each when it begins.
    fn show(&mut self, message: &Message) {
        if let Message::Prepare { ballot } = message
            && *ballot > self.ballot
        {
            self.ballot = *ballot;
            if ballot.round <= ROUNDS_SHOWN {
                let (now, id) = (self.now.as_millis(), ballot.node.0);
                println!("{now:4} ms: member {id} begins ballot {ballot}");
            }
        }
    }

    /// Runs the next event: a message arrives or a timer expires.
    fn step(&mut self) {
        let due = self.members.iter().filter_map(|(id, member)| Some((member.deadline()?, *id)));
        let due = due.min();
        let is_next = |at: Time| due.is_none_or(|(due, _)| at <= due);
        if let Some((at, from, to, message)) = self.network.pop_front_if(|(at, ..)| is_next(*at)) {
            self.now = at;
            self.give(to, Input::Received { from, message });
        } else if let Some((at, id)) = due {
            self.now = self.now.max(at);
            self.give(id, Input::TimerExpired);
        }
    }
}

/// Returns what each member knows to be chosen at the end.
fn duel(back_off_max: Duration) -> Vec<Option<Bytes>> {
    let mut world = World::new(back_off_max);
    world.give(NodeId(1), Input::Proposed(Bytes::from_static(b"red")));
    world.step(); // member 2 has promised ballot 1.1 when it begins its own
    world.give(NodeId(2), Input::Proposed(Bytes::from_static(b"blue")));
    while world.ballot.round < ROUNDS_MAX && world.members.values().any(|m| m.chosen().is_none()) {
        world.step();
    }
    world.members.values().map(|member| member.chosen().cloned()).collect()
}

fn main() {
    println!("Without back-off:");
    let chosen = duel(Duration::ZERO);
    assert_eq!(chosen, [None, None, None]);
    println!("     ... and so on. After {ROUNDS_MAX} rounds still nothing is chosen.\n");

    println!("With a random back-off:");
    let chosen = duel(Duration::from_secs(1));
    assert!(chosen[0].is_some(), "the duel has ended");
    assert!(chosen.iter().all(|value| *value == chosen[0]), "all know the same value");
}
