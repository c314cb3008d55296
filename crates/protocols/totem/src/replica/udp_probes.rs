//! Tests whether this member's datagrams arrive, by multicast and by unicast.
//!
//! With each offer, a member sends a probe on both paths. A peer that misses the probes says so in
//! its announcements, which use the connection. The member then sends that peer a copy of each
//! multicast datagram, until the probes arrive again. A switch that stops forwarding multicast thus
//! costs only bandwidth.
//!
//! A probe is the sender's id with [`PROBE_BIT`] set, and one byte for the path.

use base::{NodeId, Time};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A way in which datagrams reach another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UdpPath {
    /// To the member's own address. The token needs this path.
    Unicast,
    /// To the group's address.
    Multicast,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct UdpProbes {
    /// When the last probe of each peer arrived, or else its first offer.
    received: BTreeMap<(NodeId, UdpPath), Time>,
    /// The paths on which this member misses a peer's probes.
    missed: BTreeSet<(NodeId, UdpPath)>,
    /// The paths on which a peer misses this member's probes.
    pub(super) broken: BTreeSet<(NodeId, UdpPath)>,
    pub(super) warning: Option<String>,
}

impl UdpPath {
    pub(super) fn probe(self, from: NodeId) -> Bytes {
        [&(from.0 | PROBE_BIT).to_le_bytes()[..], &[self as u8]].concat().into()
    }

    fn complaint(self) -> &'static str {
        match self {
            UdpPath::Unicast => "missed=unicast",
            UdpPath::Multicast => "missed=multicast",
        }
    }
}

impl UdpProbes {
    /// Records a datagram if it is a probe. Returns whether it is one.
    pub(super) fn receive(&mut self, sender: u64, body: &[u8], now: Time) -> bool {
        if sender & PROBE_BIT == 0 {
            return false;
        }
        let path =
            if body == [UdpPath::Unicast as u8] { UdpPath::Unicast } else { UdpPath::Multicast };
        self.received.entry((NodeId(sender & !PROBE_BIT), path)).and_modify(|at| *at = now);
        true
    }

    /// Handles the `lines` of a peer's offer, for one path. The offer shows that the peer has been
    /// sending probes, so only now can they count as missed.
    pub(super) fn handle_offer(
        &mut self,
        key @ (peer, path): (NodeId, UdpPath),
        lines: &[String],
        (now, timeout): (Time, Duration),
    ) {
        if now.since(*self.received.entry(key).or_insert(now)) > timeout {
            self.missed.insert(key);
        } else {
            self.missed.remove(&key);
        }
        if !lines.iter().any(|line| line == path.complaint()) {
            self.broken.remove(&key);
        } else if self.broken.insert(key) {
            let advice = match path {
                UdpPath::Unicast => "allow UDP on the quorum port, and compare the key files",
                UdpPath::Multicast => "it gets unicast copies until multicast works again",
            };
            self.warning = Some(format!("datagrams do not reach member {}: {advice}", peer.0));
        }
    }

    /// The lines that tell a peer which of its probes do not arrive.
    pub(super) fn complaints(&self, peer: NodeId) -> impl Iterator<Item = String> {
        let missed = self.missed.iter().filter(move |(node, _)| *node == peer);
        missed.map(|(_, path)| path.complaint().to_owned())
    }

    pub(super) fn remove_member(&mut self, peer: NodeId) {
        self.received.retain(|(node, _), _| *node != peer);
        self.missed.retain(|(node, _)| *node != peer);
        self.broken.retain(|(node, _)| *node != peer);
    }
}

/// No member's id has this bit.
const PROBE_BIT: u64 = 1 << 63;
