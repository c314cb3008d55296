//! A three-member ensemble in which the test moves messages and deliveries between the members.

use super::harness::Fixture;
use crate::{Config, ReplicaMessage};
use base::{NodeId, SessionId, Time, Zxid};
use broadcast::{LinkId, ReadLevel, RequestTag};
use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::{Index, IndexMut};
use wire::quorum::packet_len;

pub(super) struct Ensemble {
    members: Vec<Fixture>,
    pub(super) primary: usize,
    epoch: i64,
    /// The messages and deliveries in flight from the primary to each replica, in order.
    pub(super) mail: Vec<VecDeque<Downstream>>,
    /// The read index requests to the primary's engine, each with the zxid that was proposed or
    /// committed when the request was made.
    pub(super) reads: VecDeque<(RequestTag, Zxid)>,
}

#[derive(Clone, Debug)]
pub(super) enum Downstream {
    Delivery(Zxid, Bytes),
    Message(Bytes),
}

impl Ensemble {
    /// Three members, the first of which is primary.
    pub(super) fn new() -> Ensemble {
        Ensemble::with(|_| {})
    }

    pub(super) fn with(change: impl Fn(&mut Config)) -> Ensemble {
        let members: Vec<_> = (1..=3).map(|id| Fixture::member(id, &change)).collect();
        let mail = vec![VecDeque::new(); members.len()];
        let mut ensemble =
            Ensemble { members, primary: 0, epoch: -1, mail, reads: VecDeque::new() };
        ensemble.elect(0);
        ensemble
    }

    /// All members leave their roles. Undelivered proposals are dropped.
    pub(super) fn part(&mut self) {
        for of in 0..self.members.len() {
            self.members[of].keeper.lose_quorum();
            self.members[of].order.clear();
            self.members[of].outgoing = crate::EngineRequests::default();
            let mail = std::mem::take(&mut self.mail[of]);
            for mail in mail {
                if let Downstream::Delivery(at, item) = mail {
                    self.members[of].apply(at, &item);
                }
            }
            self.members[of].answer_ready();
        }
        self.reads.clear();
    }

    /// Starts a new epoch, with new links.
    pub(super) fn elect(&mut self, primary: usize) {
        self.part();
        self.epoch += 1;
        self.primary = primary;
        for (of, fixture) in self.members.iter_mut().enumerate() {
            if of == primary {
                fixture.keeper.become_primary(&fixture.tree, Zxid(self.epoch << 32), fixture.now);
            } else {
                fixture.keeper.become_replica(&fixture.tree, fixture.now);
            }
            fixture.answer_ready();
        }
    }

    /// The link of a replica, as the primary knows it.
    pub(super) fn link(&self, of: usize) -> LinkId {
        LinkId::accepted(u64::try_from(self.epoch).unwrap() * 10 + of as u64)
    }

    fn replicas(&self) -> impl Iterator<Item = usize> + use<> {
        let primary = self.primary;
        (0..self.members.len()).filter(move |of| *of != primary)
    }

    /// Delivers one replica's messages to the primary.
    pub(super) fn carry_from(&mut self, of: usize) {
        self.carry_by(of, of);
    }

    /// Delivers the messages of replica `of` over the link of replica `by`, as an observer master
    /// does for an observer.
    pub(super) fn carry_by(&mut self, of: usize, by: usize) {
        let bytes = Bytes::from(std::mem::take(&mut self.members[of].outgoing.messages));
        let (from, node) = (self.link(by), NodeId(by as u64 + 1));
        let mut messages = Vec::new();
        let mut at = 0;
        while at < bytes.len() {
            let end = at + packet_len(&bytes[at..], 1 << 20).unwrap().unwrap();
            messages.push(ReplicaMessage { from, node, bytes: bytes.slice(at..end) });
            at = end;
        }
        let primary = self.primary;
        self.carry_freed();
        self.members[primary].forwarded(&messages);
        self.collect();
    }

    /// Passes a member this packet, as if it had arrived on the link of member 1.
    pub(super) fn inject(&mut self, to: usize, packet: Vec<u8>) {
        let message = ReplicaMessage { from: self.link(1), node: NodeId(1), bytes: packet.into() };
        self.members[to].forwarded(&[message]);
    }

    /// Passes the primary the messages that it had held back until a `sync` was answered.
    fn carry_freed(&mut self) {
        let primary = self.primary;
        let freed = self.members[primary].keeper.take_released_messages();
        if !freed.is_empty() {
            self.members[primary].forwarded(&freed);
        }
    }

    /// Queues the primary's messages until the test delivers them, and records its read index
    /// requests.
    pub(super) fn collect(&mut self) {
        let fixture = &mut self.members[self.primary];
        let decided = fixture.tree.last_zxid();
        let proposed = fixture.order.back().map_or(decided, |last| last.at);
        let must_see = |level| match level {
            ReadLevel::Proposed => proposed,
            ReadLevel::Linearizable => decided,
        };
        let asked = fixture.outgoing.reads.drain(..);
        self.reads.extend(asked.map(|(tag, level)| (tag, must_see(level))));
        for (to, message) in std::mem::take(&mut fixture.outgoing.answers) {
            let of = self.replicas().find(|of| self.link(*of) == to).unwrap();
            self.mail[of].push_back(Downstream::Message(message));
        }
    }

    /// Answers the oldest read index request, as the engine would.
    pub(super) fn answer_read(&mut self) {
        self.collect();
        let Some((tag, at_least)) = self.reads.pop_front() else { return };
        let fixture = &mut self.members[self.primary];
        fixture.with_apply_context(|keeper, apply_context| {
            keeper.handle_read_index(apply_context, tag, at_least)
        });
        self.collect();
    }

    /// Commits the next proposal: the primary applies it, and it is queued for the replicas.
    pub(super) fn decide(&mut self) {
        let fixture = &mut self.members[self.primary];
        let Some(proposal) = fixture.order.pop_front() else { return };
        let (at, item) = (proposal.at, proposal.item);
        for of in self.replicas() {
            self.mail[of].push_back(Downstream::Delivery(at, item.clone()));
        }
        self.members[self.primary].apply(at, &item);
        self.collect();
    }

    /// Passes a replica its next queued delivery or message.
    pub(super) fn receive(&mut self, of: usize) {
        match self.mail[of].pop_front() {
            Some(Downstream::Delivery(at, item)) => self.members[of].apply(at, &item),
            Some(Downstream::Message(message)) => {
                self.members[of].with_apply_context(|keeper, context| {
                    keeper.handle_primary_message(context, &message)
                });
            }
            None => {}
        }
    }

    /// Sends the replicas' session activity to the primary.
    pub(super) fn heartbeat(&mut self) {
        for of in self.replicas() {
            let touches = self.members[of].heartbeat();
            let (from, now) = (self.link(of), self.members[of].now);
            let Fixture { keeper, outgoing: requests, .. } = &mut self.members[self.primary];
            keeper.record_session_activity(from, &touches, now, requests);
            assert!(requests.refused.is_empty());
        }
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.reads.is_empty()
            && self.mail.iter().all(VecDeque::is_empty)
            && self
                .members
                .iter()
                .all(|fixture| fixture.order.is_empty() && fixture.outgoing.is_empty())
    }

    pub(super) fn pass_to(&mut self, now: Time) {
        self.members.iter_mut().for_each(|fixture| fixture.now = now);
    }

    /// Asserts that all members have the same tree.
    pub(super) fn check_agreement(&self) {
        for fixture in &self.members {
            assert_eq!(fixture.tree.digest(), self.members[0].tree.digest());
            assert_eq!(fixture.tree.last_zxid(), self.members[0].tree.last_zxid());
            assert_eq!(fixture.tree.digest_mismatches(), 0);
            assert_eq!(fixture.keeper.outstanding(), 0);
        }
    }
}

impl Cluster for Ensemble {
    fn run(&mut self) {
        loop {
            self.carry_freed();
            self.collect();
            if self.is_quiet() {
                return;
            }
            self.replicas().for_each(|of| self.carry_from(of));
            self.answer_read();
            self.decide();
            self.replicas().for_each(|of| self.receive(of));
        }
    }
}

/// Several members, as their clients use them.
pub(super) trait Cluster: IndexMut<usize, Output = Fixture> {
    /// Runs until nothing is in flight.
    fn run(&mut self);

    /// A connection with an open session.
    fn session(&mut self, of: usize) -> Client {
        let slot = self[of].connect(SessionId::NONE, &[0; 16]);
        self.run();
        let (id, password) = self[of].established(slot);
        Client { of, slot, id, password }
    }

    /// Reconnects the client to another member, asking to resume its session.
    fn reconnect(&mut self, client: Client, of: usize) -> Client {
        let slot = self[of].connect(client.id, &client.password);
        Client { of, slot, ..client }
    }

    /// Reconnects the client, and runs until it has the response.
    fn resume(&mut self, client: Client, of: usize) -> Client {
        let client = self.reconnect(client, of);
        self.run();
        client
    }

    /// Sends a request, runs, and returns what the client received.
    fn call(&mut self, client: Client, frame: Vec<u8>) -> Vec<(i32, i32)> {
        self.send(client, frame);
        self.run();
        self.got(client)
    }

    fn send(&mut self, client: Client, frame: Vec<u8>) {
        self[client.of].send(client.slot, frame);
    }

    /// The xids and errors that the client received.
    fn got(&mut self, client: Client) -> Vec<(i32, i32)> {
        self[client.of].replies(client.slot)
    }

    fn is_closed(&self, client: Client) -> bool {
        self[client.of].closed(client.slot)
    }
}

/// A client: its member, its connection, its session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Client {
    pub(super) of: usize,
    pub(super) slot: usize,
    pub(super) id: SessionId,
    pub(super) password: [u8; 16],
}

impl Index<usize> for Ensemble {
    type Output = Fixture;

    fn index(&self, of: usize) -> &Fixture {
        &self.members[of]
    }
}

impl IndexMut<usize> for Ensemble {
    fn index_mut(&mut self, of: usize) -> &mut Fixture {
        &mut self.members[of]
    }
}
