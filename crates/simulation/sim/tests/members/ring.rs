//! A test engine that orders requests and runs the whole service: every member proposes, and none
//! is primary.
//!
//! The first voter is special only in that it assigns each request its position in the order. It
//! starts a new view whenever a member joins or is lost, and drops proposals from earlier views.
//! The service is therefore exposed to every behaviour that [`OrderingMode::Requests`] allows.
//! Members restart from their journals, from snapshots and from another member's state.

use crate::fixed::{number, send};
use base::{Lsn, Machine, NodeId, Time, Zxid};
use broadcast::{
    Input, ItemBytes, LinkId, LogBase, LogFormat, LogSlot, OrderingMode, Output, PortId, Record,
    RequestTag, ServingRole, SlotKind,
};
use bytes::Bytes;
use node::{
    EngineConfig, EngineStartParams, MemberEngine, PeerState, PeerStatus, RecoverError, StartEngine,
};
use protocol_sim::engines::InitialMembership;
use sim::TestEngine;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use wire::quorum::Membership;

pub(super) const RING: TestEngine =
    TestEngine { name: "ring", store: LogFormat::Journal, order: OrderingMode::Requests, config };

fn config(me: NodeId, members: &Membership) -> EngineConfig {
    EngineConfig::Other(Arc::new(Config { me, members: members.clone() }))
}

#[derive(Debug)]
struct Config {
    me: NodeId,
    members: Membership,
}

impl StartEngine for Config {
    fn start(&self, startup: EngineStartParams<'_>) -> Result<Box<dyn MemberEngine>, RecoverError> {
        let EngineStartParams { log, now, out, .. } = startup;
        let base = log.base.as_ref().map_or(0, |base| base.at.0);
        let entries = log.slots.into_iter().map(|slot| Entry {
            at: slot.at.0,
            from: Proposer::default(),
            item: slot.body,
            lsn: Lsn::ZERO,
        });
        let log_entries: Vec<Entry> = entries.collect();
        let last = log_entries.last().map_or(base, |txn| txn.at);
        let voters: Vec<i64> = self.members.voters().collect();
        let mut ring = Ring {
            me: self.me,
            first: NodeId(voters[0].cast_unsigned()),
            majority: voters.len() / 2 + 1,
            members: self.members.clone(),
            base,
            log: log_entries,
            last,
            durable_at: last,
            delivered: log.applied.0.min(last),
            timer: Some(now),
            ..Ring::default()
        };
        if ring.is_first() {
            let addresses = [InitialMembership::address(ring.first, PORT)].into();
            out.push(Output::Listen { channel: PORT, addresses });
            ring.timer = Some(now + TICK);
        }
        Ok(Box::new(ring))
    }
}

const PORT: PortId = PortId(0);
const TICK: Duration = Duration::from_millis(20);

const HELLO: u8 = 1;
const STATE: u8 = 2;
const ENTRY: u8 = 3;
const ACK: u8 = 4;
const DECIDED: u8 = 5;
const VIEW: u8 = 6;
const ALONE: u8 = 7;
const PROPOSE: u8 = 8;
const READ: u8 = 9;
const READY: u8 = 10;
const PING: u8 = 11;
const BEAT: u8 = 12;

/// The origin of an entry: the proposing member, the view, and the proposal's context.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Proposer {
    node: i64,
    view: i64,
    context: i64,
}

#[derive(Clone, Debug)]
struct Entry {
    at: i64,
    from: Proposer,
    item: ItemBytes,
    lsn: Lsn,
}

/// The first voter's record of the member at the other end of a link.
#[derive(Debug)]
struct Peer {
    node: NodeId,
    votes: bool,
    acked: i64,
    /// Whether a state transfer to this peer is in progress. The peer belongs to no view until the
    /// transfer completes.
    fetches: bool,
}

#[derive(Debug, Default)]
struct Ring {
    me: NodeId,
    first: NodeId,
    majority: usize,
    members: Membership,
    base: i64,
    /// The entries after `base`.
    log: Vec<Entry>,
    last: i64,
    durable_at: i64,
    delivered: i64,
    decided: i64,
    lsn: Lsn,
    view: i64,
    /// The next view and a position. The view begins as soon as everything up to that position is
    /// delivered.
    next_view: Option<(i64, i64)>,
    is_serving: bool,
    /// This member's undelivered proposals in the current view.
    mine: VecDeque<RequestTag>,
    peers: BTreeMap<LinkId, Peer>,
    buffers: BTreeMap<LinkId, Vec<u8>>,
    uplink: Option<LinkId>,
    links: u64,
    timer: Option<Time>,
    /// Whether a received snapshot is being written to disk. No other snapshot may be fetched
    /// meanwhile.
    installs: bool,
    has_failed: bool,
}

impl Ring {
    fn is_first(&self) -> bool {
        self.me == self.first
    }

    fn persist(&mut self, record: Record, out: &mut Vec<Output>) -> Lsn {
        self.lsn = Lsn(self.lsn.0 + 1);
        out.push(Output::Persist { lsn: self.lsn, record });
        self.lsn
    }

    fn append(&mut self, at: i64, from: Proposer, item: ItemBytes, out: &mut Vec<Output>) {
        let (index, body) = (at.cast_unsigned(), item.clone());
        let slot = LogSlot { index, period: 1, at: Zxid(at), kind: SlotKind::Item, body };
        let lsn = self.persist(Record::Slot(slot), out);
        self.log.push(Entry { at, from, item, lsn });
        self.last = at;
    }

    fn send_entry(link: LinkId, txn: &Entry, out: &mut Vec<Output>) {
        let Proposer { node, view, context } = txn.from;
        send(link, ENTRY, &[txn.at, node, view, context], &txn.item, txn.lsn, out);
    }

    /// On the first voter, assigns a position to a request.
    fn order(&mut self, from: Proposer, item: ItemBytes, out: &mut Vec<Output>) {
        if self.next_view.is_some() || from.view != self.view || !self.is_serving {
            return; // drop the proposal
        }
        self.append(self.last + 1, from, item, out);
        let Some(txn) = self.log.last() else { return };
        self.peers.keys().for_each(|link| Ring::send_entry(*link, txn, out));
    }

    /// Starts a new view after a member has joined or was lost, if the connected members are a
    /// majority.
    fn begin_view(&mut self, out: &mut Vec<Output>) {
        let ready = || self.peers.iter().filter(|(_, peer)| !peer.fetches);
        let voters = ready().filter(|(_, peer)| peer.votes).count() + 1;
        if voters < self.majority {
            self.next_view = None;
            ready().for_each(|(link, _)| send(*link, ALONE, &[], &[], Lsn::ZERO, out));
            return self.stop_serving(out);
        }
        let number = self.next_view.map_or(self.view, |(number, _)| number) + 1;
        ready().for_each(|(link, _)| {
            send(*link, VIEW, &[number, self.last], &[], Lsn::ZERO, out);
        });
        self.next_view = Some((number, self.last));
        self.decide(out);
        self.enter_view(out);
    }

    fn enter_view(&mut self, out: &mut Vec<Output>) {
        if let Some((number, after)) = self.next_view
            && self.delivered >= after
        {
            (self.view, self.next_view, self.is_serving) = (number, None, true);
            self.mine.clear();
            out.push(Output::View(ServingRole::Primary { last: Zxid(self.delivered) }));
        }
    }

    fn stop_serving(&mut self, out: &mut Vec<Output>) {
        self.next_view = None;
        self.mine.clear();
        if std::mem::take(&mut self.is_serving) {
            out.push(Output::View(ServingRole::WithoutQuorum));
        }
    }

    /// On the first voter, decides the entries that are durable on a majority.
    fn decide(&mut self, out: &mut Vec<Output>) {
        let voters = self.peers.values().filter(|peer| peer.votes);
        let mut acked: Vec<i64> = voters.map(|peer| peer.acked).collect();
        acked.push(self.durable_at);
        acked.sort_unstable_by(|a, b| b.cmp(a));
        let Some(at) = acked.get(self.majority - 1) else { return };
        let at = (*at).min(self.durable_at);
        if at > self.decided {
            self.decided = at;
            let links = self.peers.keys();
            links.for_each(|link| send(*link, DECIDED, &[at], &[], Lsn::ZERO, out));
            self.deliver(out);
        }
    }

    fn deliver(&mut self, out: &mut Vec<Output>) {
        let (from, to) = (self.delivered, self.decided);
        for txn in self.log.iter().filter(|txn| txn.at > from && txn.at <= to) {
            let Entry { at, from, ref item, lsn } = *txn;
            let mark = RequestTag(from.context.cast_unsigned());
            let is_mine = (from.node, from.view) == (self.me.0.cast_signed(), self.view);
            let tag = self.mine.pop_front_if(|tag| is_mine && *tag == mark);
            out.push(Output::Deliver {
                at: Zxid(at),
                context: tag,
                item: item.clone(),
                after: lsn,
            });
            self.delivered = at;
        }
        self.enter_view(out);
    }

    /// Handles the greeting in which a member reports its last position to the first voter.
    fn hello(&mut self, link: LinkId, node: NodeId, has: i64, votes: bool, out: &mut Vec<Output>) {
        if self.peers.iter().any(|(other, peer)| peer.node == node && *other > link) {
            return out.push(Output::Close { link });
        }
        self.peers.retain(|_, peer| peer.node != node);
        let fetches = has < self.base;
        self.peers.insert(link, Peer { node, votes, acked: has, fetches });
        let mut from = has;
        if fetches {
            from = self.delivered;
            send(link, STATE, &[from], &[], Lsn::ZERO, out);
            out.push(Output::SendSnapshot { link });
        }
        let missing = self.log.iter().filter(|txn| txn.at > from);
        missing.for_each(|txn| Ring::send_entry(link, txn, out));
        send(link, DECIDED, &[self.decided], &[], Lsn::ZERO, out);
        self.begin_view(out);
    }

    fn frame(&mut self, link: LinkId, kind: u8, body: &[u8], out: &mut Vec<Output>) {
        let word = |at: usize| number(body, at * 8);
        let rest = |words: usize| Bytes::copy_from_slice(&body[words * 8..]);
        match kind {
            HELLO => self.hello(link, NodeId(word(0) as u64), word(1), word(2) == 1, out),
            ENTRY if word(0) == self.last + 1 => {
                let from = Proposer { node: word(1), view: word(2), context: word(3) };
                self.append(word(0), from, rest(4), out);
                send(link, ACK, &[self.last], &[], self.lsn, out);
                self.deliver(out); // it may be decided already
            }
            ENTRY => {}
            ACK => {
                let Some(peer) = self.peers.get_mut(&link) else { return };
                peer.acked = word(0);
                if std::mem::take(&mut peer.fetches) {
                    self.begin_view(out);
                }
                self.decide(out);
            }
            DECIDED => {
                self.decided = self.decided.max(word(0));
                self.deliver(out);
            }
            VIEW => {
                self.next_view = Some((word(0), word(1)));
                self.enter_view(out);
            }
            ALONE => self.stop_serving(out),
            PROPOSE => {
                let Some(peer) = self.peers.get(&link) else { return };
                let node = peer.node.0.cast_signed();
                self.order(Proposer { node, view: word(0), context: word(1) }, rest(2), out);
            }
            READ => send(link, READY, &[word(0), self.decided], &[], Lsn::ZERO, out),
            READY => {
                let (tag, at_least) = (RequestTag(word(0) as u64), Zxid(word(1)));
                out.push(Output::ReadReady { context: tag, at_least });
            }
            PING => out.push(Output::HeartbeatDue { link }),
            BEAT => {
                let Some(Peer { node, .. }) = self.peers.get(&link) else { return };
                out.push(Output::HeartbeatReceived { from: link, node: *node, message: rest(0) });
            }
            other => panic!("no such frame: {other}"),
        }
    }

    fn bytes(&mut self, link: LinkId, more: &[u8], out: &mut Vec<Output>) {
        let mut buffer = self.buffers.remove(&link).unwrap_or_default();
        buffer.extend_from_slice(more);
        while let Some(head) = buffer.get(..4) {
            let len = u32::from_be_bytes(head.try_into().unwrap()) as usize;
            if buffer.len() < 4 + len {
                break;
            }
            let frame: Vec<u8> = buffer.drain(..4 + len).skip(4).collect();
            if frame[0] == STATE {
                let (at, rest) = (number(&frame, 1), Bytes::from(buffer));
                self.persist(Record::Announced(base_at(at)), out);
                let at = Zxid(at);
                return out.push(Output::FetchSnapshot { link, at, rest });
            }
            self.frame(link, frame[0], &frame[1..], out);
        }
        self.buffers.insert(link, buffer);
    }

    fn propose(&mut self, proposals: Vec<broadcast::Proposal>, out: &mut Vec<Output>) {
        for broadcast::Proposal { context: tag, at, item } in proposals {
            assert_eq!(at, Zxid::ZERO, "only the order gives positions");
            let (view, mark) = (self.view, tag.0.cast_signed());
            if self.next_view.is_none() && self.is_serving {
                self.mine.push_back(tag);
            }
            match self.uplink {
                _ if self.is_first() => {
                    let node = self.me.0.cast_signed();
                    self.order(Proposer { node, view, context: mark }, item, out);
                }
                Some(link) => send(link, PROPOSE, &[view, mark], &item, Lsn::ZERO, out),
                None => {}
            }
        }
    }

    fn down(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        self.buffers.remove(&link);
        if self.is_first() {
            if self.peers.remove(&link).is_some() {
                self.begin_view(out);
            }
            return;
        }
        self.uplink = None;
        self.stop_serving(out);
        self.timer = (!self.installs).then_some(now + TICK);
    }

    fn timer_expired(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.is_first() {
            self.timer = Some(now + TICK);
            let links = self.peers.keys();
            return links.for_each(|link| send(*link, PING, &[], &[], Lsn::ZERO, out));
        }
        self.timer = None;
        self.links += 1;
        let addresses = [InitialMembership::address(self.first, PORT)].into();
        out.push(Output::Dial { link: LinkId(self.links), channel: PORT, addresses });
    }

    fn durable(&mut self, upto: Lsn, out: &mut Vec<Output>) {
        let durable = self.log.iter().rev().find(|txn| txn.lsn <= upto);
        self.durable_at = durable.map_or(self.durable_at, |txn| txn.at.max(self.durable_at));
        if self.is_first() {
            self.decide(out);
        }
    }
}

impl Machine for Ring {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if self.has_failed {
            return;
        }
        match input {
            Input::TimerExpired if self.timer.is_some_and(|at| at <= now) => {
                self.timer_expired(now, out);
            }
            Input::Proposed(proposals) => self.propose(proposals, out),
            Input::ReadRequested { context: tag, .. } if self.is_first() => {
                out.push(Output::ReadReady { context: tag, at_least: Zxid(self.decided) });
            }
            Input::ReadRequested { context: tag, .. } => {
                if let Some(link) = self.uplink {
                    send(link, READ, &[tag.0 as i64], &[], Lsn::ZERO, out);
                }
            }
            Input::Heartbeat { link, message } => send(link, BEAT, &[], &message, Lsn::ZERO, out),
            Input::LinkUp { link, .. } if !link.is_accepted() => {
                self.uplink = Some(link);
                let votes = i64::from(self.members.is_voter(self.me.0.cast_signed()));
                let words = [self.me.0 as i64, self.last, votes];
                send(link, HELLO, &words, &[], self.lsn, out);
            }
            Input::LinkDown { link, .. } => self.down(link, now, out),
            Input::Received { link, bytes } => self.bytes(link, &bytes, out),
            Input::Durable { upto } => self.durable(upto, out),
            Input::DiskFailed { .. } => {
                self.has_failed = true;
                out.push(Output::View(ServingRole::Silent));
            }
            Input::Checkpointed { at } if at.0 > self.base && at.0 <= self.last => {
                self.base = at.0;
                self.log.retain(|txn| txn.at > at.0);
                self.persist(Record::Base(base_at(at.0)), out);
            }
            Input::SnapshotReceived { .. } => self.installs = true,
            Input::SnapshotInstalled { link, at, rest } => {
                self.installs = false;
                (self.base, self.last, self.durable_at) = (at.0, at.0, at.0);
                (self.delivered, self.decided) = (at.0, at.0);
                self.log.clear();
                if self.uplink == Some(link) {
                    send(link, ACK, &[at.0], &[], Lsn::ZERO, out);
                    self.bytes(link, &rest, out);
                } else if self.uplink.is_none() {
                    self.timer = Some(now);
                }
            }
            Input::SnapshotRefused { link, .. } => {
                self.installs = false;
                out.push(Output::Close { link });
                self.down(link, now, out);
            }
            Input::Forward { .. } | Input::Answer { .. } => {
                panic!("there is no primary to talk to")
            }
            Input::TimerExpired
            | Input::Checkpointed { .. }
            | Input::TransferRequested { .. }
            | Input::LinkUp { .. }
            | Input::ListenFailed { .. }
            | Input::ResetDone { .. }
            | Input::ResetFailed { .. }
            | Input::LogRead { .. } => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.timer.filter(|_| !self.has_failed)
    }
}

impl MemberEngine for Ring {
    fn order(&self) -> OrderingMode {
        OrderingMode::Requests
    }

    fn keeps_time(&self) -> bool {
        self.is_first()
    }

    fn configuration(&self) -> Option<&Membership> {
        Some(&self.members)
    }

    fn is_looking(&self) -> bool {
        // A member that is connected but not serving is catching up, so it does not count as
        // looking for a quorum. Otherwise it would serve read-only clients, and those clients would
        // miss the changes that arrive in a state transfer.
        !self.is_serving && self.uplink.is_none()
    }

    fn committed(&self) -> Option<Zxid> {
        Some(Zxid(self.decided))
    }

    fn status(&self) -> Option<PeerStatus> {
        let role = if self.is_serving { PeerState::Following } else { PeerState::Looking };
        Some(PeerStatus {
            role,
            leader: None,
            master: None,
            serves_observers: false,
            serving: self.is_serving,
            synchronizing: false,
            method: None,
            committed: Zxid(self.decided),
            followers: Vec::new(),
            observers: Vec::new(),
            learners: 0,
            pending_syncs: 0,
            configuration: self.members.clone(),
        })
    }
}

fn base_at(at: i64) -> LogBase {
    let configuration = Bytes::new();
    LogBase { index: at.cast_unsigned(), period: 1, at: Zxid(at), configuration }
}
