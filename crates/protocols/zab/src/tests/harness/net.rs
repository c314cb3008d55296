//! Simulated links. Bytes arrive in order, whole or in chunks, unless a test delays one direction
//! of a link or partitions two members.

use super::{Cluster, ClusterHarness, decode};
use crate::ELECTION;
use broadcast::{Input, PortId};
use bytes::Bytes;
use sim_kit::cluster::{LinkEndId, Packet};
use std::collections::{BTreeMap, BTreeSet};

/// The state that ZAB's three ports need in addition to the connections of `sim_kit`.
#[derive(Default)]
pub(super) struct Ports {
    /// The channel of each end that was ever connected.
    channels: BTreeMap<LinkEndId, PortId>,
    /// Directions in which nothing arrives.
    held: BTreeSet<(u64, u64, PortId)>,
    /// The size of the chunks in which bytes are delivered.
    chunk: Option<usize>,
}

impl Cluster {
    /// Holds back all further packets in this direction until they are released.
    pub(in crate::tests) fn hold(&mut self, from: u64, to: u64, port_id: PortId) {
        self.transcript.note(self.now, &format!("what {from} sends to {to} is held"));
        self.ports.held.insert((from, to, port_id));
    }

    /// Delivers the held packets, and stops holding this direction.
    pub(in crate::tests) fn release(&mut self, from: u64, to: u64, port_id: PortId) {
        self.transcript.note(self.now, &format!("what {from} sent to {to} arrives"));
        self.ports.held.remove(&(from, to, port_id));
        self.release_some(from, to, usize::MAX);
    }

    /// Delivers the next `count` held packets.
    pub(in crate::tests) fn release_some(&mut self, from: u64, to: u64, count: usize) {
        for (end, sender) in self.links(|receiver, sender| (sender, receiver) == (from, to)) {
            if count < usize::MAX || !self.is_held(sender, end) {
                self.forward(end, count);
            }
        }
        self.run_until_idle();
    }

    /// Breaks all links between two members; they cannot connect.
    pub(in crate::tests) fn part(&mut self, a: u64, b: u64) {
        self.transcript.note(self.now, &format!("{a} and {b} are parted"));
        self.net.refuse_dials(a, b);
        self.net.refuse_dials(b, a);
        self.break_links(|from, to| (from, to) == (a, b) || (from, to) == (b, a));
    }

    /// Partitions one member from all others.
    pub(in crate::tests) fn isolate(&mut self, id: u64) {
        self.others(id).into_iter().for_each(|other| self.part(id, other));
    }

    /// Heals all partitions and releases all held packets.
    pub(in crate::tests) fn heal(&mut self) {
        self.transcript.note(self.now, "all links are good");
        self.net.unblock_all();
        for (from, to, _) in std::mem::take(&mut self.ports.held) {
            self.release_some(from, to, usize::MAX);
        }
    }

    fn others(&self, id: u64) -> Vec<u64> {
        let all = self.setup.membership.servers().map(|server| server.id() as u64);
        all.filter(|other| *other != id).collect()
    }

    /// The open ends and their peers, for the pairs of members that `which` selects.
    fn links(&self, which: impl Fn(u64, u64) -> bool) -> Vec<(LinkEndId, LinkEndId)> {
        let links = self.ports.channels.keys().filter_map(|end| Some((*end, self.net.peer(*end)?)));
        links.filter(|(end, other)| which(end.0, other.0)).collect()
    }

    fn is_held(&self, from: LinkEndId, to: LinkEndId) -> bool {
        self.ports.held.contains(&(from.0, to.0, self.ports.channels[&from]))
    }

    pub(super) fn break_links(&mut self, which: impl Fn(u64, u64) -> bool) {
        for (end, other) in self.links(which) {
            let Some((conn, side)) = self.net.find_open(end) else { continue };
            self.net.reset(conn);
            self.net.close_side(conn, side);
            self.events.extend([other, end].map(|end| (end.0, down(end, "connection reset"))));
        }
        self.run_until_idle();
    }

    /// Queues up to `count` of the packets in flight to this end as events.
    fn forward(&mut self, end: LinkEndId, count: usize) {
        let (node, link) = end;
        for packet in std::iter::from_fn(|| self.net.receive(end)).take(count) {
            let inputs = match packet {
                Packet::Up => vec![Input::LinkUp { link, channel: self.ports.channels[&end] }],
                Packet::Bytes(bytes) => {
                    let chunks = bytes.chunks(self.ports.chunk.unwrap_or(usize::MAX));
                    chunks.map(|it| Input::Received { link, bytes: bytes.slice_ref(it) }).collect()
                }
                Packet::Down(_) => vec![down(end, "closed by the peer")],
                Packet::State(_) => unreachable!("ZAB streams snapshots as bytes"),
            };
            self.events.extend(inputs.into_iter().map(|input| (node, input)));
        }
    }

    /// Handles the host's part of an input. Returns the input if the engine must receive it.
    pub(super) fn arrive(&mut self, node: u64, input: Input) -> Option<Input> {
        match &input {
            Input::Received { link, bytes } => {
                if !self.is_open((node, *link)) {
                    return None; // closed on this side
                }
                let fetches = self.members.get(&node).and_then(|m| m.host.fetching.as_ref());
                if fetches.is_some_and(|snapshot| snapshot.link == *link) {
                    self.fetched(node, bytes);
                    if !self.disks.entry(node).or_default().held {
                        self.flush(node, usize::MAX);
                    }
                    return None;
                }
            }
            Input::LinkDown { link, .. } => {
                if let Some((conn, side)) = self.net.find_open((node, *link)) {
                    self.net.close_side(conn, side);
                }
                if let Some(member) = self.members.get_mut(&node) {
                    member.host.fetching.take_if(|snapshot| snapshot.link == *link);
                }
            }
            _ => {}
        }
        match self.peers.get_mut(&node) {
            Some(peer) => {
                peer.take(input);
                None
            }
            None => Some(input),
        }
    }

    pub(super) fn dial(&mut self, from: LinkEndId, port_id: PortId, address: &str) {
        let host = address.split(':').next().and_then(|host| host.strip_prefix('m'));
        let to: u64 = host.and_then(|id| id.parse().ok()).expect("an address of the cluster");
        let member = self.members.get(&to).is_some_and(|m| m.host.listening.contains(&port_id));
        let listens = member || self.peers.contains_key(&to);
        if !listens || !self.net.can_dial(from.0, to) {
            self.transcript.refused(self.now, from.0, to, port_id);
            return self.events.push_back((from.0, down(from, "refused")));
        }
        self.net.dial(from, Some(to));
        self.transcript.connected(self.now, from.0, to, port_id);
        for end in [self.net.peer(from).expect("the link is open"), from] {
            self.ports.channels.insert(end, port_id);
            self.forward(end, 1);
        }
    }

    /// Sends a frame; on the quorum port, packet by packet.
    pub(super) fn send_frame(&mut self, from: LinkEndId, frame: &Bytes) {
        let Some((to, _)) = self.net.peer(from) else { return };
        let port_id = self.ports.channels[&from];
        for piece in decode::pieces(port_id, frame) {
            if port_id != ELECTION {
                self.check_claim(from.0, &piece);
            }
            self.transcript.sent(self.now, from.0, to, port_id, &piece);
            self.transmit(from, piece);
        }
    }

    pub(super) fn transmit(&mut self, from: LinkEndId, bytes: Bytes) {
        let Some(((conn, side), to)) = self.net.find_open(from).zip(self.net.peer(from)) else {
            return;
        };
        self.net.send(conn, side, Packet::Bytes(bytes));
        if !self.is_held(from, to) {
            self.forward(to, usize::MAX);
        }
    }

    /// Closes one side. The other side learns of it after all packets in flight.
    pub(super) fn close(&mut self, from: LinkEndId) {
        let Some(((conn, side), to)) = self.net.find_open(from).zip(self.net.peer(from)) else {
            return;
        };
        self.net.close_side(conn, side);
        if self.is_open(to) && !self.is_held(from, to) {
            self.transcript.closed(self.now, from.0, to.0);
            self.forward(to, usize::MAX);
        }
    }

    pub(super) fn is_open(&self, end: LinkEndId) -> bool {
        self.net.find_open(end).is_some()
    }

    /// Delivers all further bytes in chunks of this size.
    pub(in crate::tests) fn cut_into(&mut self, bytes: usize) {
        self.ports.chunk = Some(bytes);
    }
}

fn down((_, link): LinkEndId, reason: &str) -> Input {
    Input::LinkDown { link, reason: reason.to_owned() }
}
