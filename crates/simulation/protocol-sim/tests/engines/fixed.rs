//! An engine with a fixed primary, and flawed variants of it that the checkers must detect.
//!
//! The first voter is always the primary. It sends an entry once the entry is durable on its own
//! disk, and decides the entry once a majority has it. Each start of the primary begins a new
//! period.

use base::{Lsn, Machine, NodeId, Rng, Time, Zxid};
use broadcast::{
    Input, ItemBytes, LinkId, Output, PortId, ReadLevel, Record, RequestTag, ServingRole,
};
use bytes::Bytes;
use protocol_sim::engines::{
    DurabilityClaim, EngineAdapter, EngineProperties, InitialMembership, RecoveredState,
    RunningEngine,
};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The flaw of a variant of the engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Flaw {
    #[default]
    None,
    AcknowledgesEarly,
    AcknowledgesEarlyUnseen,
    DecidesAlone,
    SwapsEntries,
    SkipsAnEntry,
    ReadsStale,
    AnswersTwice,
    ForgetsItsPeriod,
    NeverDialsAgain,
    IsLoud,
    SpeaksAfterFailure,
    DeliversTwice,
    ServesUndecided,
}

const PORT: PortId = PortId(0);
const TICK: Duration = Duration::from_millis(50);
const HELLO: u8 = 1;
const ENTRY: u8 = 2;
const ACK: u8 = 3;
const DECIDED: u8 = 4;
const SNAP: u8 = 5;
const MESSAGE: u8 = 6;
const ANSWER: u8 = 7;
const PING: u8 = 8;
const BEAT: u8 = 9;
const READ: u8 = 10;
const READY: u8 = 11;

/// The engine as a subject of the simulator.
#[derive(Clone, Debug)]
pub struct Fixed {
    setup: InitialMembership,
    flaw: Flaw,
}

impl Fixed {
    pub fn of(membership: &InitialMembership, flaw: Flaw) -> Self {
        Fixed { setup: membership.clone(), flaw }
    }
}

impl EngineAdapter for Fixed {
    type Engine = FixedEngine;

    fn properties() -> EngineProperties {
        EngineProperties::default()
    }

    fn draw(membership: &InitialMembership, _rng: &mut Rng) -> Self {
        Fixed::of(membership, Flaw::None)
    }

    fn with_defaults(membership: &InitialMembership) -> Self {
        Fixed::of(membership, Flaw::None)
    }

    fn recover(
        &self,
        node: NodeId,
        state: &RecoveredState,
        now: Time,
        _rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> FixedEngine {
        FixedEngine::recover(&self.setup, node, state, self.flaw, now, out)
    }

    fn failure_detection_time(&self) -> Duration {
        TICK * 10
    }

    fn is_replaceable(&self, node: NodeId) -> bool {
        node != self.setup.voters[0]
    }

    fn convergence_time_max(&self) -> Duration {
        self.failure_detection_time() * 50
    }

    fn durability_claims(&self, _channel: PortId, frame: &Bytes) -> Vec<DurabilityClaim> {
        let unseen = self.flaw == Flaw::AcknowledgesEarlyUnseen;
        match frame[4] {
            HELLO => vec![DurabilityClaim::Installed(0)],
            ACK if !unseen => vec![DurabilityClaim::Logged(Zxid(number(frame, 5)))],
            _ => Vec::new(),
        }
    }
}

#[derive(Clone, Debug, Hash)]
struct Peer {
    acked: Zxid,
    /// Whether a snapshot is being sent to this member. The snapshot may hold entries beyond the
    /// zxid that was announced for it. The member must therefore serve no read until it has
    /// delivered everything that was decided by the time the snapshot arrived.
    fetches: bool,
    votes: bool,
    node: NodeId,
}

/// The engine of one member.
#[derive(Clone, Debug, Default, Hash)]
pub struct FixedEngine {
    flaw: Flaw,
    node: NodeId,
    leader: NodeId,
    observes: bool,
    majority: usize,
    lsn: Lsn,
    durable: Lsn,
    /// The part of the log in memory, which follows `base`.
    log: Vec<(Zxid, ItemBytes, Lsn)>,
    base: Zxid,
    last: Zxid,
    recovered: Zxid,
    delivered: Zxid,
    decided: Zxid,
    period: i64,
    primary: bool,
    replica: bool,
    contexts: BTreeMap<Zxid, RequestTag>,
    peers: BTreeMap<LinkId, Peer>,
    buffers: BTreeMap<LinkId, Vec<u8>>,
    uplink: Option<LinkId>,
    next_link: u64,
    redial: Option<Time>,
    ping: Option<Time>,
    reads: VecDeque<(Option<LinkId>, RequestTag)>,
    failed: bool,
    dialled: bool,
}

impl FixedEngine {
    pub fn recover(
        membership: &InitialMembership,
        node: NodeId,
        state: &RecoveredState,
        flaw: Flaw,
        now: Time,
        out: &mut Vec<Output>,
    ) -> FixedEngine {
        let leader = membership.voters[0];
        let last = state.last_zxid();
        let log = state.entries.iter().map(|(at, item)| (*at, item.clone(), Lsn::ZERO)).collect();
        let first = state.entries.first().map_or(last, |(at, _)| Zxid(at.0 - 1));
        let mut member = FixedEngine {
            flaw,
            node,
            leader,
            observes: membership.observers.contains(&node),
            majority: membership.voters.len() / 2 + 1,
            log,
            base: if state.snapshot.is_some() { first } else { Zxid::ZERO },
            last,
            recovered: last,
            delivered: last,
            period: state.registers.get("currentEpoch").copied().unwrap_or(0),
            ..FixedEngine::default()
        };
        out.push(Output::View(ServingRole::WithoutQuorum));
        if node == leader {
            member.period += 1;
            if flaw != Flaw::ForgetsItsPeriod || member.period == 1 {
                member.keep_period(out);
            } else {
                member.period -= 1;
            }
            member.ping = Some(now + TICK);
            let addresses = [InitialMembership::address(node, PORT)].into();
            out.push(Output::Listen { channel: PORT, addresses });
            member.decide(out);
        } else {
            member.redial = Some(now);
        }
        member
    }

    fn persist(&mut self, record: Record, out: &mut Vec<Output>) -> Lsn {
        self.lsn = Lsn(self.lsn.0 + 1);
        out.push(Output::Persist { lsn: self.lsn, record });
        self.lsn
    }

    /// Advances the period to that of `at`, so that the period in the registers is never older than
    /// any entry's. The registers are named after ZooKeeper's files.
    fn follow_period(&mut self, at: Zxid, out: &mut Vec<Output>) {
        if i64::from(at.epoch()) > self.period {
            self.period = i64::from(at.epoch());
            self.keep_period(out);
        }
    }

    fn keep_period(&mut self, out: &mut Vec<Output>) {
        for name in ["acceptedEpoch", "currentEpoch"] {
            self.persist(Record::Register { name, value: self.period }, out);
        }
    }

    fn append(&mut self, at: Zxid, item: ItemBytes, out: &mut Vec<Output>) -> Lsn {
        self.follow_period(at, out);
        let lsn = self.persist(Record::Entry { at, item: item.clone() }, out);
        self.log.push((at, item, lsn));
        self.last = at;
        lsn
    }

    /// The last entry that is durable on the member's own disk.
    fn own(&self) -> Zxid {
        let durable = self.log.iter().rev().find(|(_, _, lsn)| *lsn <= self.durable);
        durable.map_or(self.recovered, |(at, _, _)| *at)
    }

    /// On the primary, decides all entries that a majority has.
    fn decide(&mut self, out: &mut Vec<Output>) {
        let voters = self.peers.values().filter(|peer| peer.votes);
        let mut acked: Vec<Zxid> = voters.map(|peer| peer.acked).collect();
        acked.push(self.own());
        acked.sort_unstable_by(|a, b| b.cmp(a));
        let majority = if self.flaw == Flaw::DecidesAlone { 1 } else { self.majority };
        let Some(at) = acked.get(majority - 1).copied() else { return };
        let at = at.min(self.own());
        if self.durable == Lsn::ZERO && self.lsn > Lsn::ZERO && self.flaw != Flaw::ForgetsItsPeriod
        {
            return; // the period is not durable yet
        }
        if at >= self.recovered && !self.primary {
            self.primary = true;
            let last = Zxid(self.period << 32).max(self.last);
            out.push(Output::View(ServingRole::Primary { last }));
        }
        if self.primary && at > self.decided {
            self.decided = at;
            self.deliver(out);
            let ready = self.peers.iter().filter(|(_, peer)| !peer.fetches);
            ready.for_each(|(link, _)| send(*link, DECIDED, &[at.0], &[], Lsn::ZERO, out));
        }
        if self.primary {
            for (link, tag) in std::mem::take(&mut self.reads) {
                self.ready(link, tag, out);
            }
        }
    }

    fn ready(&self, link: Option<LinkId>, tag: RequestTag, out: &mut Vec<Output>) {
        let at_least = self.decided;
        match link {
            None => out.push(Output::ReadReady { context: tag, at_least }),
            Some(link) => {
                send(link, READY, &[tag.0 as i64, at_least.0], &[], Lsn::ZERO, out);
            }
        }
    }

    fn deliver(&mut self, out: &mut Vec<Output>) {
        let (from, to) = (self.delivered, self.decided);
        for (at, item, lsn) in self.log.iter().filter(|(at, _, _)| *at > from && *at <= to) {
            let (at, after) = (*at, *lsn);
            let tag = self.contexts.remove(&at);
            out.push(Output::Deliver { at, context: tag, item: item.clone(), after });
            if self.flaw == Flaw::DeliversTwice && at.counter() % 7 == 0 {
                out.push(Output::Deliver { at, context: None, item: item.clone(), after });
            }
            if let Some(tag) = tag.filter(|_| self.flaw == Flaw::AnswersTwice) {
                let outcome = broadcast::UndeliveredOutcome::Unknown;
                out.push(Output::Outcome { context: tag, decision: outcome });
            }
            self.delivered = at;
        }
    }

    fn hello(&mut self, link: LinkId, node: u64, has: Zxid, votes: bool, out: &mut Vec<Output>) {
        // If a member has two connections, keep the newer one, even if the older connection's first
        // frame arrives last.
        if self.peers.iter().any(|(other, peer)| peer.node.0 == node && *other > link) {
            return out.push(Output::Close { link });
        }
        self.peers.retain(|_, peer| peer.node.0 != node);
        let fetches = has < self.base;
        self.peers.insert(link, Peer { acked: has, fetches, votes, node: NodeId(node) });
        let mut from = has;
        if fetches {
            send(link, SNAP, &[self.delivered.0], &[], Lsn::ZERO, out);
            out.push(Output::SendSnapshot { link });
            from = self.delivered;
        }
        for (at, item, lsn) in self.log.iter().filter(|(at, _, _)| *at > from) {
            send(link, ENTRY, &[at.0], item, *lsn, out);
        }
        if (self.primary && !fetches) || self.flaw == Flaw::ServesUndecided {
            let decided = self.decided.max(self.recovered);
            send(link, DECIDED, &[decided.0], &[], Lsn::ZERO, out);
        }
        self.decide(out);
    }

    fn frame(&mut self, link: LinkId, kind: u8, body: &[u8], now: Time, out: &mut Vec<Output>) {
        let word = |at: usize| number(body, at * 8);
        match kind {
            HELLO => self.hello(link, word(0) as u64, Zxid(word(1)), word(2) == 1, out),
            ENTRY => {
                let at = Zxid(word(0));
                if at <= self.last || (self.flaw == Flaw::SkipsAnEntry && at.counter() % 5 == 3) {
                    return;
                }
                let lsn = self.append(at, Bytes::copy_from_slice(&body[8..]), out);
                let early =
                    matches!(self.flaw, Flaw::AcknowledgesEarly | Flaw::AcknowledgesEarlyUnseen);
                send(link, ACK, &[at.0], &[], if early { Lsn::ZERO } else { lsn }, out);
            }
            ACK => {
                let Some(peer) = self.peers.get_mut(&link) else { return };
                peer.acked = Zxid(word(0));
                let has_fetched = std::mem::take(&mut peer.fetches);
                self.decide(out);
                if has_fetched && self.primary {
                    send(link, DECIDED, &[self.decided.max(self.recovered).0], &[], Lsn::ZERO, out);
                }
            }
            DECIDED => {
                self.decided = Zxid(word(0));
                self.deliver(out);
                if !self.replica && self.decided >= self.last.min(self.recovered) {
                    self.replica = true;
                    out.push(Output::View(ServingRole::Replica { primary: self.leader }));
                }
            }
            MESSAGE => {
                let Some(Peer { node, .. }) = self.peers.get(&link) else { return };
                let (from, node, message) = (link, *node, Bytes::copy_from_slice(body));
                out.push(Output::Forwarded { from, node, message });
            }
            ANSWER => out.push(Output::Answered { message: Bytes::copy_from_slice(body) }),
            PING => out.push(Output::HeartbeatDue { link }),
            BEAT => {
                let Some(Peer { node, .. }) = self.peers.get(&link) else { return };
                let (from, node, message) = (link, *node, Bytes::copy_from_slice(body));
                out.push(Output::HeartbeatReceived { from, node, message });
            }
            READ => {
                self.reads.push_back((Some(link), RequestTag(word(0) as u64)));
                self.decide(out);
            }
            READY => {
                let (tag, at_least) = (RequestTag(word(0) as u64), Zxid(word(1)));
                out.push(Output::ReadReady { context: tag, at_least });
            }
            other => panic!("no such frame: {other} at {now:?}"),
        }
    }

    fn bytes(&mut self, link: LinkId, more: &[u8], now: Time, out: &mut Vec<Output>) {
        let mut buffer = self.buffers.remove(&link).unwrap_or_default();
        buffer.extend_from_slice(more);
        while let Some(head) = buffer.get(..4) {
            let len = u32::from_be_bytes(head.try_into().unwrap()) as usize;
            if buffer.len() < 4 + len {
                break;
            }
            let frame: Vec<u8> = buffer.drain(..4 + len).skip(4).collect();
            if frame[0] == SNAP {
                let (at, rest) = (Zxid(number(&frame, 1)), Bytes::from(buffer));
                self.follow_period(at, out);
                // Stop serving, because clients would not be notified of the changes in the new
                // state.
                if std::mem::take(&mut self.replica) {
                    out.push(Output::View(ServingRole::WithoutQuorum));
                }
                out.push(Output::FetchSnapshot { link, at, rest });
                return;
            }
            self.frame(link, frame[0], &frame[1..], now, out);
        }
        self.buffers.insert(link, buffer);
    }

    fn propose(&mut self, proposals: Vec<broadcast::Proposal>, out: &mut Vec<Output>) {
        let mut frames = Vec::new();
        for proposal in proposals {
            assert!(self.primary && proposal.at > self.last, "only a primary proposes, in order");
            self.contexts.insert(proposal.at, proposal.context);
            let lsn = self.append(proposal.at, proposal.item.clone(), out);
            frames.push((proposal.at, proposal.item, lsn));
        }
        if self.flaw == Flaw::SwapsEntries {
            frames.reverse();
        }
        for &link in self.peers.keys() {
            for (at, item, lsn) in &frames {
                send(link, ENTRY, &[at.0], item, *lsn, out);
            }
        }
        self.decide(out);
    }

    fn read(&mut self, tag: RequestTag, out: &mut Vec<Output>) {
        if self.flaw == Flaw::ReadsStale {
            out.push(Output::ReadReady { context: tag, at_least: self.delivered });
        } else if self.node == self.leader {
            self.reads.push_back((None, tag));
            self.decide(out);
        } else if let Some(link) = self.uplink.filter(|_| self.replica) {
            send(link, READ, &[tag.0 as i64], &[], Lsn::ZERO, out);
        }
    }

    fn dial(&mut self, out: &mut Vec<Output>) {
        self.redial = None;
        self.dialled = true;
        self.next_link += 1;
        let link = LinkId(self.next_link);
        let addresses = [InitialMembership::address(self.leader, PORT)].into();
        out.push(Output::Dial { link, channel: PORT, addresses });
    }

    fn down(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        self.peers.remove(&link);
        self.buffers.remove(&link);
        self.reads.retain(|(from, _)| *from != Some(link));
        if self.node == self.leader {
            return;
        }
        self.uplink = None;
        if std::mem::take(&mut self.replica) {
            out.push(Output::View(ServingRole::WithoutQuorum));
        }
        if self.flaw != Flaw::NeverDialsAgain || !self.dialled {
            self.redial = Some(now + TICK);
        }
    }

    fn expired(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.redial.is_some_and(|at| at <= now) {
            self.dial(out);
        }
        if self.ping.is_some_and(|at| at <= now) {
            let loud = self.flaw == Flaw::IsLoud;
            self.ping = Some(now + if loud { TICK / 200 } else { TICK });
            self.peers.keys().for_each(|link| send(*link, PING, &[], &[], Lsn::ZERO, out));
        }
    }
}

impl Machine for FixedEngine {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if self.failed && self.flaw != Flaw::SpeaksAfterFailure {
            return;
        }
        match input {
            Input::TimerExpired => self.expired(now, out),
            Input::Proposed(proposals) => self.propose(proposals, out),
            Input::ReadRequested { context: tag, level: ReadLevel::Linearizable } => {
                self.read(tag, out);
            }
            Input::ReadRequested { context: tag, level: ReadLevel::Proposed } => {
                out.push(Output::ReadReady { context: tag, at_least: self.last });
            }
            Input::Forward { message } => {
                if let Some(link) = self.uplink {
                    send(link, MESSAGE, &[], &message, Lsn::ZERO, out);
                }
            }
            Input::Answer { to, message } => send(to, ANSWER, &[], &message, Lsn::ZERO, out),
            Input::Heartbeat { link, message } => send(link, BEAT, &[], &message, Lsn::ZERO, out),
            Input::LinkUp { link, .. } if link.0 >> 63 == 0 => {
                self.uplink = Some(link);
                let votes = i64::from(!self.observes);
                let words = [self.node.0 as i64, self.last.0, votes];
                send(link, HELLO, &words, &[], self.lsn, out);
                self.recovered = self.last;
            }
            Input::LinkDown { link, .. } => self.down(link, now, out),
            Input::Received { link, bytes } => self.bytes(link, &bytes, now, out),
            Input::Durable { upto } => {
                self.durable = upto;
                if self.node == self.leader {
                    self.decide(out);
                }
            }
            Input::DiskFailed { .. } => {
                self.failed = true;
                out.push(Output::View(ServingRole::Silent));
            }
            Input::SnapshotInstalled { link, at, rest } => {
                (self.last, self.delivered, self.base) = (at, at, at);
                self.log.clear();
                self.recovered = at;
                if self.uplink == Some(link) {
                    send(link, ACK, &[at.0], &[], Lsn::ZERO, out);
                    self.bytes(link, &rest, now, out);
                }
            }
            Input::SnapshotRefused { link, .. } => {
                out.push(Output::Close { link });
                self.down(link, now, out);
            }
            Input::TransferRequested { .. }
            | Input::Checkpointed { .. }
            | Input::LinkUp { .. }
            | Input::ListenFailed { .. }
            | Input::SnapshotReceived { .. }
            | Input::ResetDone { .. }
            | Input::ResetFailed { .. }
            | Input::LogRead { .. } => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        [self.redial, self.ping].into_iter().flatten().min().filter(|_| !self.failed)
    }
}

impl RunningEngine for FixedEngine {}

pub fn send(link: LinkId, kind: u8, words: &[i64], body: &[u8], after: Lsn, out: &mut Vec<Output>) {
    let len = 1 + words.len() * 8 + body.len();
    let mut frame = Vec::with_capacity(4 + len);
    frame.extend_from_slice(&(len as u32).to_be_bytes());
    frame.push(kind);
    words.iter().for_each(|word| frame.extend_from_slice(&word.to_be_bytes()));
    frame.extend_from_slice(body);
    out.push(Output::Send { link, frame: Bytes::from(frame), after });
}

pub fn number(bytes: &[u8], at: usize) -> i64 {
    i64::from_be_bytes(bytes[at..at + 8].try_into().unwrap())
}
