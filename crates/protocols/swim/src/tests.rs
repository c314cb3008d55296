//! Tests of a single member, with the test playing all its peers.
//!
//! Whole clusters are tested in `protocol_sim::gossip`.
//!
//! | scenario | tested in |
//! |---|---|
//! | all members find each other; a seed is down at the start; two clusters merge | simulator |
//! | other clusters; name conflicts; a dead member's name at a new address | `claims`, simulator |
//! | a crash; a lost leave announcement; packet loss | simulator |
//! | leaving while suspect; restarts; refuting a death; stale claims | `claims` |
//! | a suspicion of an unknown member; the largest metadata | `claims` |
//! | one-way loss; only connections work; a paused observer | `pings`, simulator |
//! | slow members; partitions; flapping and churn | simulator |
//! | a clock jump | `pings` |
//! | confirmations | `suspicion::tests` |
//! | too many updates | `queue::tests`, `relay` |
//! | messages from other versions | `bytes` |
//! | malformed datagrams | `bytes`, the fuzz target `gossip_member` |
//! | every member is probed in turn | `table` |

mod bytes;
mod claims;
mod pings;
mod relay;
mod table;

use crate::id::MemberId;
use crate::record::{MemberClaim, SuspicionEvidence};
use crate::wire::{self, DatagramHeader, DatagramKind, GossipUpdate, PingReqTarget};
use crate::{
    Config, Input, MemberDescriptor, MemberEvent, MemberLiveness, OutgoingRequest, Output,
    RequestFailure, Swim,
};
use ::bytes::Bytes;
use base::{Machine, Rng, Time};
use std::net::SocketAddr;
use std::time::Duration;

/// A member named `me`, and its outputs.
struct TestMember {
    swim: Swim,
    now: Time,
    out: Vec<Output>,
}

fn address(last: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, last], 7946))
}

/// The record of the member with this name. Its address is derived from the name's last character.
fn record(name: &str, generation: u64, incarnation: u32) -> MemberDescriptor {
    let address = address(*name.as_bytes().last().unwrap());
    MemberDescriptor { name: name.into(), address, generation, incarnation, meta: Bytes::new() }
}

fn claim(name: &str, incarnation: u32, liveness: MemberLiveness) -> MemberClaim {
    let evidence = SuspicionEvidence {
        failure: RequestFailure::Unreachable,
        accusers: vec![MemberId::of("a").short()],
    };
    let evidence =
        matches!(liveness, MemberLiveness::Suspect | MemberLiveness::Dead).then_some(evidence);
    MemberClaim {
        record: record(name, 1, incarnation).into(),
        state: liveness,
        accusation: evidence,
    }
}

fn header(from: &str, kind: DatagramKind, number: u16) -> DatagramHeader {
    DatagramHeader {
        cluster: (crate::id::hash(b"test") >> 32) as u32,
        kind: kind as u8,
        number,
        from: MemberId::of(from).short(),
        to: MemberId::of("me").short(),
        digest: 0,
        host_state_hash: None,
        relay: None,
    }
}

/// The requests that the member sent over connections.
fn questions(out: &[Output]) -> Vec<OutgoingRequest> {
    let requests = out.iter().filter_map(|output| {
        let Output::Ask(request) = output else { return None };
        Some(request.clone())
    });
    requests.collect()
}

impl TestMember {
    /// Creates a member that knows these peers.
    fn new(others: &[&str]) -> TestMember {
        let now = Time::from_millis(10_000);
        let swim = Swim::new(Config::lan("test"), record("me", 1, 0), Rng::new(1), now);
        let mut lab = TestMember { swim, now, out: Vec::new() };
        others.iter().for_each(|name| lab.receive_claim(claim(name, 0, MemberLiveness::Alive)));
        lab.out.clear();
        lab
    }

    fn give(&mut self, input: Input) {
        self.swim.handle(self.now, input, &mut self.out);
    }

    /// Delivers a datagram from `a`'s address.
    fn datagram(&mut self, header: DatagramHeader, update: &[GossipUpdate]) {
        let mut bytes = wire::encode(&header);
        update.iter().for_each(|update| bytes.extend(wire::encode(update)));
        self.give(Input::Datagram { from: address(b'a'), bytes: bytes.into() });
    }

    /// Delivers a claim gossiped by `a`.
    fn receive_claim(&mut self, claim: MemberClaim) {
        self.datagram(header("a", DatagramKind::Gossip, 0), &[GossipUpdate::Claim(claim)]);
    }

    /// Advances time, firing all timers on schedule.
    fn pass(&mut self, ms: u64) {
        let until = self.now + Duration::from_millis(ms);
        while let Some(due) = self.swim.deadline().filter(|due| *due <= until) {
            self.now = due.max(self.now);
            self.give(Input::TimerExpired);
        }
        self.now = until;
    }

    /// Drains the outputs, and returns the datagrams of one kind with their destinations.
    fn sent(&mut self, kind: DatagramKind) -> Vec<(SocketAddr, DatagramHeader, Vec<GossipUpdate>)> {
        let sent = self.out.drain(..).filter_map(|output| {
            let Output::Datagram { to, bytes } = output else { return None };
            let (header, update) = wire::decode_datagram(&bytes).unwrap();
            (header.kind == kind as u8).then_some((to, header, update))
        });
        sent.collect()
    }

    /// Drains the outputs, and returns the events.
    fn events(&mut self) -> Vec<MemberEvent> {
        let events = self.out.drain(..).filter_map(|output| {
            let Output::Event(event) = output else { return None };
            Some(event)
        });
        events.collect()
    }

    fn state(&self, name: &str) -> Option<MemberLiveness> {
        self.swim.member(name).map(|view| view.state)
    }
}
