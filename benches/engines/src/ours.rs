//! The driver for Quorate's Raft and Paxos engines. Frames pass through queues, and records go to
//! an in-memory log.

use crate::{Applied, Ensemble, Load, RECENT};
use base::{Lsn, Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, LinkId, Output, Proposal, Record, RequestTag, ServingRole};
use bytes::Bytes;
use paxos::Paxos;
use raft::{Configuration, Raft};
use std::collections::VecDeque;

struct EngineNode<E> {
    engine: E,
    journal: VecDeque<Record>,
    written: Lsn,
    /// The last zxid that the member has assigned, while it is primary.
    primary: Option<Zxid>,
    applied: Applied,
    /// The member's links. Each tuple holds the link's id on this member, the peer's index, and the
    /// link's id on the peer.
    links: Vec<(LinkId, usize, LinkId)>,
}

/// An ensemble of three members.
pub(crate) struct Members<E> {
    now: Time,
    members: Vec<EngineNode<E>>,
    inbox: VecDeque<(usize, Input)>,
    outputs: Vec<Output>,
    /// How many of the load's items have been proposed.
    next: usize,
    /// The number of items that the leader had applied before this load.
    before: u64,
    leader: usize,
}

/// Starts a member on an empty disk.
type Start<E> = fn(NodeId, Configuration, &mut Vec<Output>) -> E;

impl Members<Raft> {
    pub(crate) fn raft() -> Self {
        Members::start(|me, members, out| {
            let config = raft::Config::new(me, 42, members);
            Raft::recover(config, raft::PersistedState::default(), Rng::new(me.0), Time::ZERO, out)
                .expect("an empty disk is a good one")
        })
    }
}

impl Members<Paxos> {
    pub(crate) fn paxos() -> Self {
        Members::start(|me, members, out| {
            let config = paxos::Config::new(me, 42, members);
            Paxos::recover(
                config,
                paxos::PersistedState::default(),
                Rng::new(me.0),
                Time::ZERO,
                out,
            )
            .expect("an empty disk is a good one")
        })
    }
}

impl<E: Machine<Input = Input, Output = Output>> Members<E> {
    fn start(start: Start<E>) -> Self {
        let member = |id: u64| (NodeId(id), [id.to_string()].into());
        let configuration = Configuration::new([0, 1, 2].map(member), []).expect("three voters");
        let (inbox, outputs) = Default::default();
        let (now, members) = (Time::ZERO, Vec::new());
        let mut all = Members { now, members, inbox, outputs, next: 0, before: 0, leader: 0 };
        let mut beginnings = Vec::new();
        for id in 0..3 {
            let mut outputs = Vec::new();
            let engine = start(NodeId(id), configuration.clone(), &mut outputs);
            let (journal, written, applied, links) = Default::default();
            all.members.push(EngineNode {
                engine,
                journal,
                written,
                primary: None,
                applied,
                links,
            });
            beginnings.push(outputs);
        }
        for (id, outputs) in beginnings.into_iter().enumerate() {
            all.outputs = outputs;
            all.perform(id);
        }
        let nothing = Load::new(0, 8, 0);
        all.flow(&nothing);
        while all.members.iter().all(|member| member.primary.is_none()) {
            let due = all.members.iter().enumerate();
            let due = due.filter_map(|(id, member)| Some((member.engine.deadline()?, id))).min();
            let (at, id) = due.expect("a member has a deadline");
            all.now = all.now.max(at);
            all.inbox.push_back((id, Input::TimerExpired));
            all.flow(&nothing);
        }
        all.leader = all.members.iter().position(|m| m.primary.is_some()).expect("one leads");
        all
    }

    /// Proposes as many items as the window allows, in one batch, as a host does with all pending
    /// requests.
    fn propose(&mut self, load: &Load) {
        let member = &mut self.members[self.leader];
        let under_way = self.next - (member.applied.items - self.before) as usize;
        let free = (load.window - under_way).min(load.items.len() - self.next);
        let Some(last) = member.primary.as_mut().filter(|_| free > 0) else { return };
        let items = &load.items[self.next..self.next + free];
        let proposals = items.iter().map(|item| {
            *last = last.next();
            Proposal { context: RequestTag(last.0 as u64), at: *last, item: item.clone() }
        });
        self.inbox.push_back((self.leader, Input::Proposed(proposals.collect())));
        self.next += free;
    }

    fn flow(&mut self, load: &Load) {
        while let Some((id, input)) = self.inbox.pop_front() {
            self.members[id].engine.handle(self.now, input, &mut self.outputs);
            let before = self.members[id].applied.items;
            self.perform(id);
            if id == self.leader && self.members[id].applied.items > before {
                self.propose(load);
            }
        }
    }

    /// Performs a member's outputs. Writes are durable at once, so no message is ever held back.
    #[expect(clippy::wildcard_enum_match_arm, reason = "nothing fails in this world")]
    fn perform(&mut self, id: usize) {
        let mut outputs = std::mem::take(&mut self.outputs);
        let written = self.members[id].written;
        for output in outputs.drain(..) {
            let member = &mut self.members[id];
            match output {
                Output::Persist { lsn, record } => {
                    member.written = lsn;
                    member.journal.push_back(record);
                    if member.journal.len() > RECENT {
                        member.journal.pop_front();
                    }
                }
                Output::Send { link, frame: bytes, .. } => {
                    let end = member.links.iter().find(|(own, _, _)| *own == link);
                    let (_, to, link) = *end.expect("no member is removed");
                    self.inbox.push_back((to, Input::Received { link, bytes }));
                }
                Output::Deliver { item, .. } => member.applied.apply(&item),
                Output::View(ServingRole::Primary { last }) => member.primary = Some(last),
                Output::View(_) => member.primary = None,
                Output::Dial { link, channel, addresses } => {
                    let to: usize = addresses[0].parse().expect("an address is a number here");
                    let theirs = LinkId::accepted((id as u64) << 32 | link.0);
                    member.links.push((link, to, theirs));
                    self.inbox.push_back((id, Input::LinkUp { link, channel }));
                    self.inbox.push_back((to, Input::LinkUp { link: theirs, channel }));
                    self.members[to].links.push((theirs, id, link));
                }
                Output::HeartbeatDue { link } => {
                    self.inbox.push_back((id, Input::Heartbeat { link, message: Bytes::new() }));
                }
                _ => {}
            }
        }
        self.outputs = outputs;
        let upto = self.members[id].written;
        if upto > written {
            self.inbox.push_back((id, Input::Durable { upto }));
        }
    }
}

impl<E: Machine<Input = Input, Output = Output>> Ensemble for Members<E> {
    fn run(&mut self, load: &Load) {
        (self.next, self.before) = (0, self.members[self.leader].applied.items);
        self.propose(load);
        self.flow(load);
    }

    fn applied(&self) -> Vec<Applied> {
        self.members.iter().map(|member| member.applied).collect()
    }
}
