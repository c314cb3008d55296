//! Exhaustive exploration of a small system: three members, two messages, and a few faults that may
//! occur at any moment. Datagrams arrive in sending order unless one is delayed, and a delay also
//! counts as a fault. The number of faults thus bounds the search, and every execution within the
//! bound is run to its end.

use super::checker::{Checker, MessageId};
use super::cluster::id;
use crate::{Config, DeliveryGuarantee, Input, Output, Ring, RingMetrics};
use base::{Machine, Time};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

/// How many faults of each kind may still happen.
#[derive(Clone, Copy, Hash)]
struct FaultBudget {
    lost: u8,
    late: u8,
    crashes: u8,
    /// Whether closed ports are detected.
    detects_closed: bool,
}

#[derive(Clone, Hash)]
enum PendingEvent {
    Datagram { from: usize, to: usize, datagram: Bytes },
    Closed { to: usize, node: usize },
}

#[derive(Clone, Hash)]
struct ExploredState {
    now: Time,
    members: Vec<Option<Ring>>,
    queue: VecDeque<PendingEvent>,
    checker: Checker,
    /// Whether members have disks. Writes complete immediately.
    stores: bool,
    faults: FaultBudget,
}

impl ExploredState {
    /// Three members in one ring, two of which have just been given a message to send.
    fn new(stores: bool, faults: FaultBudget) -> ExploredState {
        let (members, queue) = (vec![None; MEMBERS], VecDeque::new());
        let (now, checker) = (Time::from_millis(1), Checker::new(MEMBERS));
        let mut state = ExploredState { now, members, queue, checker, stores, faults };
        for node in 0..MEMBERS {
            let mut out = Vec::new();
            let config = Config { stores, ..Config::new(id(node), (0..MEMBERS).map(id)) };
            state.members[node] = Some(Ring::start(config, 0, now, &mut out));
            state.perform(node, out);
        }
        while !state.is_at_rest() {
            state.continue_search();
        }
        for node in 1..MEMBERS {
            let message_id = MessageId(node as u64 + 1, 1, 1);
            state.checker.sends(node, &[message_id]);
            let message = (message_id.text(3).into(), DeliveryGuarantee::Safe);
            state.tell(node, Input::Submitted(vec![message]));
        }
        state
    }

    fn tell(&mut self, node: usize, input: Input) {
        let Some(ring) = &mut self.members[node] else { return };
        let mut out = Vec::new();
        ring.handle(self.now, input, &mut out);
        ring.metrics = RingMetrics::default(); // metrics must not distinguish states
        self.perform(node, out);
    }

    fn perform(&mut self, node: usize, out: Vec<Output>) {
        let others = |to: &usize| *to != node;
        let mut brought = None;
        for output in out {
            match output {
                Output::Cast { datagram } | Output::Announce { datagram } => {
                    for to in (0..MEMBERS).filter(others) {
                        self.datagram(node, to, datagram.clone());
                    }
                }
                Output::Send { to, datagram } => self.datagram(node, to.0 as usize - 1, datagram),
                Output::Reserve { number } => self.tell(node, Input::Reserved { number }),
                Output::Deliver(message) => {
                    brought = Some(message.seq);
                    self.checker.delivers(node, &message);
                }
                Output::Safe { seq } => self.checker.safe(node, seq),
                Output::Confirmed { .. } | Output::Event(_) => {}
                Output::Transitional { members } => self.checker.transitional(node, &members),
                Output::Regular { ring, members } => {
                    brought = None; // that packet belonged to the previous ring
                    self.checker.regular(node, ring, &members);
                }
            }
        }
        if let (true, Some(seq), Some(ring)) = (self.stores, brought, &self.members[node]) {
            let ring = ring.id();
            self.tell(node, Input::Stored { ring, seq });
        }
    }

    fn datagram(&mut self, from: usize, to: usize, datagram: Bytes) {
        if self.members[to].is_some() {
            self.queue.push_back(PendingEvent::Datagram { from, to, datagram });
        } else if self.faults.detects_closed {
            self.queue.push_back(PendingEvent::Closed { to: from, node: to });
        }
    }

    /// Delivers the next datagram. If there is none, advances time to the next deadline.
    fn continue_search(&mut self) {
        match self.queue.pop_front() {
            Some(PendingEvent::Datagram { from, to, datagram }) => {
                self.tell(to, Input::Received { from: id(from), datagram });
            }
            Some(PendingEvent::Closed { to, node }) => {
                self.tell(to, Input::Closed { node: id(node) })
            }
            None => {
                let due = |node: usize| Some((self.members[node].as_ref()?.deadline()?, node));
                let (time, node) =
                    (0..MEMBERS).filter_map(due).min().expect("a member has a deadline");
                self.now = self.now.max(time);
                self.tell(node, Input::TimerExpired);
            }
        }
    }

    /// Whether all surviving members are in one ring and idle.
    fn is_at_rest(&self) -> bool {
        let mut left = (0..MEMBERS).filter(|node| self.members[*node].is_some());
        let count = left.clone().count();
        let rests = |node: usize| {
            let ring = self.members[node].as_ref().expect("it is left");
            let is_done = ring.backlog() == 0 && self.checker.is_all_safe(node);
            ring.is_operational() && ring.members().len() == count && is_done
        };
        let is_held = self.members.iter().flatten().any(|ring| ring.held_token.is_some());
        self.queue.is_empty() && is_held && left.all(rests)
    }

    /// The states that result from each fault that can occur now.
    fn faults(&self) -> Vec<ExploredState> {
        let mut worlds = Vec::new();
        let FaultBudget { lost, late, crashes, detects_closed } = self.faults;
        if lost > 0 && matches!(self.queue.front(), Some(PendingEvent::Datagram { .. })) {
            let mut cluster = self.clone();
            (cluster.faults.lost, _) = (lost - 1, cluster.queue.pop_front());
            worlds.push(cluster);
        }
        if late > 0 && self.queue.len() > 1 {
            let mut cluster = self.clone();
            cluster.faults.late = late - 1;
            cluster.queue.rotate_left(1);
            worlds.push(cluster);
        }
        let left = (0..MEMBERS).filter(|node| crashes > 0 && self.members[*node].is_some());
        worlds.extend(left.map(|node| {
            let mut cluster = self.clone();
            (cluster.faults.crashes, cluster.members[node]) = (crashes - 1, None);
            let others = (0..MEMBERS).filter(|to| detects_closed && *to != node);
            cluster.queue.extend(others.map(|to| PendingEvent::Closed { to, node }));
            cluster
        }));
        worlds
    }

    fn hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        Hash::hash(self, &mut hasher);
        hasher.finish()
    }
}

/// Explores all executions with at most these faults. Returns the total number of states, and the
/// number of final states.
fn explore(stores: bool, faults: FaultBudget) -> (usize, usize) {
    let (mut seen, mut ends) = (BTreeSet::new(), 0);
    let mut worlds = vec![ExploredState::new(stores, faults)];
    while let Some(mut cluster) = worlds.pop() {
        let mut steps = 0;
        while seen.insert(cluster.hash()) {
            worlds.extend(cluster.faults());
            if cluster.is_at_rest() {
                let left = (0..MEMBERS).filter(|node| cluster.members[*node].is_some());
                left.for_each(|node| cluster.checker.ends(node));
                ends += 1;
                break;
            }
            cluster.continue_search();
            steps += 1;
            assert!(steps < 5000, "it never comes to rest");
        }
    }
    (seen.len(), ends)
}

/// Setting `TOTEM_DEEP` explores combinations of more faults, which takes minutes.
#[test]
fn all_executions_with_few_faults_uphold_the_protocol_guarantees() {
    let all = [(1, 1, 1, true), (1, 0, 1, false)];
    let deep =
        [(2, 0, 1, false), (1, 1, 1, false), (2, 1, 1, true), (1, 2, 1, true), (3, 3, 0, true)];
    let is_deep = std::env::var_os("TOTEM_DEEP").is_some();
    for &(lost, late, crashes, detects_closed) in all.iter().chain(deep.iter().filter(|_| is_deep))
    {
        for stores in [false, true] {
            let faults = FaultBudget { lost, late, crashes, detects_closed };
            let (states, ends) = explore(stores, faults);
            println!("{lost} lost, {late} late, {crashes} crashes: {states} states, {ends} ends");
            assert!(ends > 100, "{ends} ends");
        }
    }
}

const MEMBERS: usize = 3;
