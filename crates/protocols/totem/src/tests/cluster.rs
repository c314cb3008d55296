//! The members of a ring on a simulated network. Datagrams are lost, duplicated and reordered, and
//! members crash, restart, pause and are partitioned. The checker verifies every delivery.

use super::checker::{Checker, MessageId};
use crate::message::Message;
use crate::ring::ProtocolState;
use crate::{
    Config, DeliveryGuarantee, DiagnosticEvent, Input, Output, Ring, RingId, RingTimeouts,
    SizeLimits,
};
use base::{Machine, NodeId, Rng, Time};
use bytes::Bytes;
use sim_kit::TimedEventQueue;
use sim_kit::clock::Clock;
use sim_kit::packets::PacketNet;
use sim_kit::partition::ordered_pairs;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// A member's process, clock and disk. The reserved ring number survives crashes.
#[derive(Default)]
pub(super) struct Host {
    pub(super) ring: Option<Ring>,
    reserved: u64,
    /// The number of starts.
    pub(super) run: u64,
    /// The current ring, and the last packet that the member has stored in that ring.
    pub(super) stored: (RingId, u64),
    paused_until: Time,
    pub(super) clock: Clock,
    /// Inputs that arrived during a pause.
    waiting: Vec<Input>,
    sent: u64,
}

impl Host {
    /// The ring's deadline in simulated time.
    fn deadline(&self) -> Option<Time> {
        Some(self.clock.simulated_time_of(self.ring.as_ref()?.deadline()?))
    }
}

/// A filter's decision about a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FilterDecision {
    Arrives,
    Lost,
    Late(Duration),
    /// The datagram arrives, and a duplicate arrives after this delay.
    Twice(Duration),
}

/// Decides the fate of a datagram, given its sender and receiver.
type Filter = Box<dyn FnMut(usize, usize, &Message) -> FilterDecision>;

/// The token that was sent last on a ring.
struct LastToken {
    hop: u64,
    seq: u64,
    datagram: Bytes,
    /// The bytes of packets that were sent after this token.
    sent: usize,
}

enum ScheduledEvent {
    Datagram { from: usize, to: usize, datagram: Bytes },
    Wake { node: usize },
    Stored { node: usize, run: u64, ring: RingId, seq: u64 },
    Reserved { node: usize, run: u64, number: u64 },
    Closed { node: usize, of: usize },
}

pub(super) struct Cluster {
    pub(super) now: Time,
    pub(super) rng: Rng,
    pub(super) hosts: Vec<Host>,
    pub(super) net: PacketNet,
    /// Whether members detect the closed port of a member that is down.
    pub(super) detects_closed: bool,
    pub(super) disk_latency: Duration,
    pub(super) timing: RingTimeouts,
    pub(super) limits: SizeLimits,
    pub(super) stores: bool,
    /// The member whose disk never stores a delivery.
    pub(super) dead_disk: Option<usize>,
    /// Lets a test drop, delay or duplicate specific datagrams.
    pub(super) filter: Option<Filter>,
    queue: TimedEventQueue<ScheduledEvent>,
    pub(super) checker: Checker,
    pub(super) events: Vec<(NodeId, DiagnosticEvent)>,
    /// The number of confirmation requests, and the requests that were confirmed.
    asked: u64,
    pub(super) confirmed: Vec<u64>,
    tokens: BTreeMap<RingId, LastToken>,
    /// For each visit of a token, the total size of the packets sent, in bytes.
    pub(super) visits: Vec<usize>,
}

pub(super) fn id(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

fn index(node: NodeId) -> usize {
    usize::try_from(node.0).expect("small") - 1
}

impl Cluster {
    pub(super) fn new(count: usize, seed: u64) -> Cluster {
        Cluster {
            now: Time::from_millis(1),
            rng: Rng::new(seed),
            hosts: (0..count).map(|_| Host::default()).collect(),
            net: PacketNet {
                delay: Duration::from_micros(40),
                jitter: Duration::ZERO,
                ..PacketNet::default()
            },
            detects_closed: true,
            disk_latency: Duration::ZERO,
            timing: RingTimeouts::default(),
            limits: SizeLimits::default(),
            stores: false,
            dead_disk: None,
            filter: None,
            queue: TimedEventQueue::default(),
            checker: Checker::new(count),
            events: Vec::new(),
            asked: 0,
            confirmed: Vec::new(),
            tokens: BTreeMap::new(),
            visits: Vec::new(),
        }
    }

    /// Starts all members, and runs until they form one ring.
    pub(super) fn together(count: usize) -> Cluster {
        let mut cluster = Cluster::new(count, 1);
        cluster.start_all();
        cluster.assert_whole_after(Duration::from_secs(1));
        cluster
    }

    pub(super) fn start_all(&mut self) {
        (0..self.hosts.len()).for_each(|node| self.start(node));
    }

    pub(super) fn start(&mut self, node: usize) {
        let all = (0..self.hosts.len()).map(id);
        let mut config = Config::new(id(node), all);
        (config.timing, config.limits, config.stores) = (self.timing, self.limits, self.stores);
        let mut out = Vec::new();
        let host = &mut self.hosts[node];
        host.run += 1;
        host.stored = Default::default();
        host.waiting.clear();
        host.paused_until = Time::ZERO;
        host.ring =
            Some(Ring::start(config, host.reserved, host.clock.local_time(self.now), &mut out));
        self.checker.starts(node);
        self.perform(node, out);
    }

    /// Stops a member gracefully.
    pub(super) fn leave(&mut self, node: usize) {
        self.handle(node, Input::Leave);
        self.hosts[node].ring = None;
    }

    /// Crashes a member.
    pub(super) fn kill(&mut self, node: usize) {
        self.hosts[node].ring = None;
        if self.detects_closed {
            for of in 0..self.hosts.len() {
                if of != node && self.net.is_open(node, of) {
                    self.later(
                        Duration::from_micros(50),
                        ScheduledEvent::Closed { node: of, of: node },
                    );
                }
            }
        }
    }

    pub(super) fn pause(&mut self, node: usize, time: Duration) {
        self.hosts[node].paused_until = self.now + time;
        self.later(time, ScheduledEvent::Wake { node });
    }

    /// Partitions these members from the others.
    pub(super) fn split(&mut self, some: &[usize]) {
        let crosses = |(from, to): &(usize, usize)| some.contains(from) != some.contains(to);
        self.net.blocked.extend(ordered_pairs(self.hosts.len()).filter(crosses));
    }

    /// Sends `count` messages, and returns their names.
    pub(super) fn send(&mut self, node: usize, count: usize, size: usize) -> Vec<MessageId> {
        let host = &mut self.hosts[node];
        let Some(_) = &host.ring else { return Vec::new() };
        let message_ids = (0..count).map(|_| {
            host.sent += 1;
            MessageId(node as u64 + 1, host.run, host.sent)
        });
        let message_ids: Vec<MessageId> = message_ids.collect();
        let message = |message_id: &MessageId| {
            let safe = self.rng.one_in(2);
            let guarantee = if safe { DeliveryGuarantee::Safe } else { DeliveryGuarantee::Agreed };
            (Bytes::from(message_id.text(size)), guarantee)
        };
        let messages = message_ids.iter().map(message).collect();
        self.checker.sends(node, &message_ids);
        self.handle(node, Input::Submitted(messages));
        message_ids
    }

    /// Asks a member to confirm its ring, and returns the request's number.
    pub(super) fn ask(&mut self, node: usize) -> u64 {
        self.asked += 1;
        self.checker.asks(node, self.asked);
        self.handle(node, Input::Confirm { number: self.asked });
        self.asked
    }

    pub(super) fn handle(&mut self, node: usize, input: Input) {
        let host = &mut self.hosts[node];
        let local = host.clock.local_time(self.now);
        let Some(ring) = &mut host.ring else { return };
        if self.now < host.paused_until {
            host.waiting.push(input);
            return;
        }
        let before = gathered(ring);
        let mut out = Vec::new();
        ring.handle(local, input, &mut out);
        let begins_anew =
            |out: &Output| matches!(out, Output::Event(DiagnosticEvent::Gathering { .. }));
        if let (Some(before), Some(after)) = (before, gathered(ring))
            && !out.iter().any(begins_anew)
        {
            let grows = before.0.is_subset(&after.0) && before.1.is_subset(&after.1);
            assert!(grows, "node {node} goes back from {before:?} to {after:?}");
        }
        self.perform(node, out);
        self.check(node);
    }

    /// Checks the internal state of a member that has just handled an input.
    fn check(&self, node: usize) {
        let Some(ring) = &self.hosts[node].ring else { return };
        let state = &ring.installed_ring;
        let (aru, high) = (state.store.aru(), state.store.highest_seq());
        assert!(state.delivered <= aru && aru <= high, "{} {aru} {high}", state.delivered);
        if let Some((nodes, failed)) = gathered(ring) {
            assert!(
                nodes.contains(&id(node)) && !failed.contains(&id(node)),
                "{nodes:?} {failed:?}"
            );
            assert!(failed.is_subset(&nodes), "{nodes:?} {failed:?}");
        }
        for other in state.members.iter().map(|member| index(*member)) {
            let Some(member) = &self.hosts[other].ring else { continue };
            let (has, stored) = match &member.state {
                _ if member.id() == ring.id() => {
                    (member.installed_ring.store.aru(), member.installed_ring.stored_seq())
                }
                ProtocolState::Recovery(recovery) if recovery.new_ring.id == ring.id() => {
                    (recovery.new_ring.store.aru(), recovery.new_ring.delivered)
                }
                ProtocolState::Gather(_)
                | ProtocolState::Commit(_)
                | ProtocolState::Recovery(_)
                | ProtocolState::Operational => {
                    continue; // the member has left this ring
                }
            };
            let released = state.store.released_seq();
            assert!(released <= has, "{node} has released {released}, and {other} has {has}");
            assert!(ring.safe <= stored, "{} is safe at {node}, {other} has {stored}", ring.safe);
        }
    }

    fn later(&mut self, delay: Duration, event: ScheduledEvent) {
        self.queue.push(self.now + delay, event);
    }

    /// Drops the first `count` matching datagrams. Returns a counter of the drops.
    pub(super) fn lose(
        &mut self,
        count: usize,
        matches: impl Fn(usize, usize, &Message) -> bool + 'static,
    ) -> Rc<Cell<usize>> {
        let lost = Rc::new(Cell::new(0));
        let counter = lost.clone();
        self.filter = Some(Box::new(move |from, to, message| {
            if counter.get() == count || !matches(from, to, message) {
                return FilterDecision::Arrives;
            }
            counter.set(counter.get() + 1);
            FilterDecision::Lost
        }));
        lost
    }

    /// Drops a member's datagrams that are in flight.
    pub(super) fn lose_all_of(&mut self, node: usize) {
        let is_from_node = |event: &ScheduledEvent| matches!(event, ScheduledEvent::Datagram { from, .. } if *from == node);
        self.queue.retain(|event| !is_from_node(event));
    }

    /// Checks that a ring has one token, whose numbers never decrease.
    fn watch_token(&mut self, datagram: &Bytes) {
        let Ok(Message::Token(token)) = Message::decode(datagram) else { return };
        let (hop, seq, datagram) = (token.hop, token.seq, datagram.clone());
        let last = self.tokens.get(&token.ring);
        if let Some(last) = last {
            assert!(hop != last.hop || last.datagram == datagram, "two tokens on {}", token.ring);
            assert!(hop <= last.hop || last.seq <= seq, "{} goes back to {seq}", token.ring);
        }
        if last.is_none_or(|last| last.hop < hop) {
            let new = LastToken { hop, seq, datagram, sent: 0 };
            let last = self.tokens.insert(token.ring, new);
            self.visits.extend(last.map(|last| last.sent));
        }
    }

    fn datagram(&mut self, from: usize, to: usize, datagram: &Bytes) {
        if from == to {
            return;
        }
        let decision = self.filter.as_mut().map_or(FilterDecision::Arrives, |filter| {
            filter(from, to, &Message::decode(datagram).expect("members send good datagrams"))
        });
        let is_lost = self.net.draw_loss(&mut self.rng);
        if decision == FilterDecision::Lost || is_lost || !self.net.is_open(from, to) {
            return;
        }
        let delay = if let FilterDecision::Late(more) = decision { more } else { Duration::ZERO };
        self.transmit(from, to, datagram, delay);
        if let FilterDecision::Twice(more) = decision {
            self.transmit(from, to, datagram, more);
        }
        if self.rng.below(1000) < self.net.doubled {
            self.transmit(from, to, datagram, Duration::ZERO);
        }
    }

    fn transmit(&mut self, from: usize, to: usize, datagram: &Bytes, more: Duration) {
        let delay = self.net.draw_latency(&mut self.rng) + more;
        self.later(delay, ScheduledEvent::Datagram { from, to, datagram: datagram.clone() });
    }

    fn perform(&mut self, node: usize, out: Vec<Output>) {
        let run = self.hosts[node].run;
        for output in out {
            match output {
                Output::Cast { datagram } => {
                    let ring = self.member(node);
                    let to: Vec<usize> =
                        ring.broadcast_recipients().iter().map(|id| index(*id)).collect();
                    if let Ok(Message::Packet(_)) = Message::decode(&datagram)
                        && let Some(token) = self.tokens.get_mut(&self.forming(node))
                    {
                        token.sent += datagram.len();
                    }
                    to.into_iter().for_each(|to| self.datagram(node, to, &datagram));
                }
                Output::Announce { datagram } => {
                    (0..self.hosts.len()).for_each(|to| self.datagram(node, to, &datagram));
                }
                Output::Send { to, datagram } => {
                    let to = index(to);
                    self.watch_token(&datagram);
                    self.datagram(node, to, &datagram);
                    if self.hosts[to].ring.is_none() && self.detects_closed {
                        let delay = Duration::from_micros(80);
                        self.later(delay, ScheduledEvent::Closed { node, of: to });
                    }
                }
                Output::Reserve { number } => {
                    self.later(self.disk_latency, ScheduledEvent::Reserved { node, run, number });
                }
                Output::Deliver(message) => {
                    let ring = self.member(node).id();
                    self.checker.delivers(node, &message);
                    if self.stores && self.dead_disk != Some(node) {
                        let seq = message.seq;
                        self.later(
                            self.disk_latency,
                            ScheduledEvent::Stored { node, run, ring, seq },
                        );
                    }
                }
                Output::Safe { seq } => {
                    self.checker.safe(node, seq);
                    self.check_disks(node, seq);
                }
                Output::Confirmed { number } => {
                    self.checker.confirms(node, number);
                    self.confirmed.push(number);
                }
                Output::Transitional { members } => self.checker.transitional(node, &members),
                Output::Regular { ring, members } => {
                    self.hosts[node].stored = (ring, 0);
                    self.checker.regular(node, ring, &members);
                }
                Output::Event(event) => self.events.push((id(node), event)),
            }
        }
        if let Some(deadline) = self.hosts[node].deadline() {
            self.later(deadline.since(self.now), ScheduledEvent::Wake { node });
        }
    }

    /// The ring that a member has installed, or is forming.
    fn forming(&self, node: usize) -> RingId {
        let ring = self.member(node);
        if let ProtocolState::Recovery(recovery) = &ring.state {
            recovery.new_ring.id
        } else {
            ring.id()
        }
    }

    /// Checks that all members have stored the messages that one member reports as safe.
    fn check_disks(&self, node: usize, seq: u64) {
        let ring = self.member(node);
        // A packet that completes no message adds nothing to store.
        let Some(seq) = self.checker.last_message(node, seq).filter(|_| self.stores) else {
            return;
        };
        for other in ring.members().iter().map(|member| index(*member)) {
            let host = &self.hosts[other];
            if host.ring.is_some() && host.stored.0 == self.hosts[node].stored.0 {
                let has = host.stored.1;
                assert!(has >= seq, "{seq} is safe at {node}, and {other} has stored {has}");
            }
        }
    }

    pub(super) fn run(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Runs until a condition holds, for at most `time`. Returns whether it held.
    pub(super) fn run_until(&mut self, time: Duration, holds: impl Fn(&Cluster) -> bool) -> bool {
        let end = self.now + time;
        let mut steps = 0;
        while let Some((at, event)) = self.queue.pop(end) {
            self.now = at;
            self.step(event);
            if holds(self) {
                return true;
            }
            steps += 1;
            let is_busy = steps > 500_000 && self.net.loss == 0;
            assert!(!is_busy, "too many steps until {:?}: {:?}", self.now, self.rings());
        }
        self.now = end;
        false
    }

    fn step(&mut self, event: ScheduledEvent) {
        match event {
            ScheduledEvent::Datagram { from, to, datagram } => {
                self.handle(to, Input::Received { from: id(from), datagram });
            }
            ScheduledEvent::Wake { node } => {
                let host = &mut self.hosts[node];
                if self.now < host.paused_until {
                    return;
                }
                let waiting = std::mem::take(&mut host.waiting);
                if host.deadline().is_some_and(|deadline| deadline <= self.now) {
                    self.handle(node, Input::TimerExpired);
                }
                waiting.into_iter().for_each(|input| self.handle(node, input));
            }
            ScheduledEvent::Stored { node, run, ring, seq } => {
                if self.hosts[node].run == run {
                    let stored = &mut self.hosts[node].stored;
                    if stored.0 == ring {
                        stored.1 = stored.1.max(seq);
                    }
                    self.handle(node, Input::Stored { ring, seq });
                }
            }
            ScheduledEvent::Reserved { node, run, number } => {
                if self.hosts[node].run == run && self.hosts[node].ring.is_some() {
                    self.hosts[node].reserved = number;
                    self.handle(node, Input::Reserved { number });
                }
            }
            ScheduledEvent::Closed { node, of } => {
                if self.hosts[of].ring.is_none() {
                    self.handle(node, Input::Closed { node: id(of) });
                }
            }
        }
    }

    /// The rings that are installed, and their members.
    pub(super) fn rings(&self) -> Vec<Option<(RingId, Vec<NodeId>, bool)>> {
        let shown = |ring: &Ring| (ring.id(), ring.members().to_vec(), ring.is_operational());
        self.hosts.iter().map(|host| host.ring.as_ref().map(shown)).collect()
    }

    fn running(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|node| self.hosts[*node].ring.is_some()).collect()
    }

    /// Runs for `time`, and asserts that all running members are then in one ring.
    #[track_caller]
    pub(super) fn assert_whole_after(&mut self, time: Duration) {
        self.run(time);
        assert!(self.is_whole(), "{:?} {:?}", self.rings(), self.events);
    }

    /// Runs for `time`, and asserts that each of these sets of members then forms a ring.
    #[track_caller]
    pub(super) fn assert_rings_after(&mut self, time: Duration, rings: &[&[usize]]) {
        self.run(time);
        assert!(rings.iter().all(|nodes| self.is_ring(nodes)), "{:?}", self.rings());
    }

    /// Whether all running members are in one ring.
    pub(super) fn is_whole(&self) -> bool {
        self.is_ring(&self.running())
    }

    /// Whether exactly these members form one ring.
    pub(super) fn is_ring(&self, nodes: &[usize]) -> bool {
        let members: Vec<NodeId> = nodes.iter().map(|node| id(*node)).collect();
        let is_in = |node: &usize| {
            let ring = self.member(*node);
            ring.is_operational()
                && ring.id() == self.member(nodes[0]).id()
                && ring.members() == members
        };
        nodes.iter().all(is_in)
    }

    /// A running member.
    pub(super) fn member(&self, node: usize) -> &Ring {
        self.hosts[node].ring.as_ref().expect("it runs")
    }

    /// How often members have entered the gather state.
    pub(super) fn gatherings(&self) -> usize {
        let is_one = |(_, event): &&(NodeId, DiagnosticEvent)| {
            matches!(event, DiagnosticEvent::Gathering { .. })
        };
        self.events.iter().filter(is_one).count()
    }

    /// Checks that every running member has delivered its own messages and knows they are safe.
    pub(super) fn ends(&self) {
        self.running().into_iter().for_each(|node| self.checker.ends(node));
    }
}

/// The known and the failed nodes of a member in the gather state.
fn gathered(ring: &Ring) -> Option<(BTreeSet<NodeId>, BTreeSet<NodeId>)> {
    let ProtocolState::Gather(gather) = &ring.state else { return None };
    Some((gather.nodes.clone(), gather.failed.clone()))
}
