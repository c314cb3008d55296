//! The transport of the ring's datagrams: UDP if both members offer it, otherwise their connection.
//!
//! Members always have connections, for greetings, snapshots and session reports. Each member sends
//! an offer to use UDP on these connections, and repeats the offer as long as its UDP port is open.
//! Two members use UDP while their offers match, so operators can change the transport with a
//! rolling restart.
//!
//! Invariant: a UDP datagram is accepted only while its sender's offers keep arriving. Without this
//! rule, a member with different settings or a different history could join the ring. Also, a
//! member whose connections have stalled would keep serving its clients while their sessions
//! expire.
//!
//! A UDP datagram starts with the sender's id: 8 bytes, little-endian.

use super::config::Transport;
use super::message::LinkMessage;
use super::udp_probes::{UdpPath, UdpProbes};
use super::{Replica, TimerKind};
use crate::contract;
use base::{Lsn, Machine, NodeId, Time};
use broadcast::{Addresses, LinkId, Output, PortId};
use bytes::Bytes;
use replication::EngineMessage;
use std::collections::{BTreeMap, BTreeSet};

/// The UDP port. It has the same address as the port for connections.
pub const DATAGRAMS: PortId = PortId::datagrams(0);

/// The links of the UDP port.
#[derive(Clone, Debug, Default)]
pub(super) struct UdpLinks {
    /// The link that receives from all senders; `None` while the port is closed.
    receiving_link: Option<LinkId>,
    outgoing_links: BTreeMap<UdpDestination, OutgoingUdpLink>,
    /// When each member last sent an offer that matches this member's.
    offers: BTreeMap<NodeId, Time>,
    /// The number of outlets (outgoing links) dialled so far.
    dialled: u64,
    pub(super) probes: UdpProbes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum UdpDestination {
    Group,
    Member(NodeId),
}

#[derive(Clone, Copy, Debug)]
struct OutgoingUdpLink {
    link: LinkId,
    is_up: bool,
}

impl UdpLinks {
    pub(super) fn is_receiving_link(&self, link: LinkId) -> bool {
        self.receiving_link == Some(link)
    }

    /// Forgets a failed outlet (an outgoing UDP link). The outlet is dialled again when the next
    /// offer arrives.
    pub(super) fn link_down(&mut self, link: LinkId) {
        self.outgoing_links.retain(|_, outgoing_link| outgoing_link.link != link);
    }

    /// Forgets a member that has disconnected or changed its offer.
    pub(super) fn remove_member(&mut self, node: NodeId, out: &mut Vec<Output>) {
        self.offers.remove(&node);
        self.probes.remove_member(node);
        self.close_link_to(node, out);
    }

    /// Closes the outlet to a member whose IP address may have changed. The host name is resolved
    /// again when that member's next offer arrives.
    pub(super) fn close_link_to(&mut self, node: NodeId, out: &mut Vec<Output>) {
        if let Some(OutgoingUdpLink { link, .. }) =
            self.outgoing_links.remove(&UdpDestination::Member(node))
        {
            out.push(Output::Close { link });
        }
    }

    /// Closes the port, and with it all its links.
    pub(super) fn close_all(&mut self, out: &mut Vec<Output>) {
        if std::mem::take(self).receiving_link.is_some() {
            out.push(Output::Unlisten { channel: DATAGRAMS });
        }
    }

    fn dial(&mut self, destination: UdpDestination, addresses: &Addresses, out: &mut Vec<Output>) {
        self.outgoing_links.entry(destination).or_insert_with(|| {
            self.dialled += 1;
            let link = LinkId(OUTLETS_FROM + self.dialled);
            out.push(Output::Dial { link, channel: DATAGRAMS, addresses: addresses.clone() });
            OutgoingUdpLink { link, is_up: false }
        });
    }

    fn outgoing_link(&self, destination: UdpDestination) -> Option<LinkId> {
        self.outgoing_links.get(&destination).filter(|link| link.is_up).map(|link| link.link)
    }
}

impl Replica {
    /// The paths on which this member's datagrams do not reach a connected peer.
    pub fn broken_udp_paths(&self) -> impl Iterator<Item = (NodeId, UdpPath)> {
        self.udp.probes.broken.iter().copied()
    }

    /// Opens the ports that are not open yet.
    pub(super) fn listen(&self, out: &mut Vec<Output>) {
        let listen =
            |port_id| Output::Listen { channel: port_id, addresses: self.config.listen.clone() };
        out.push(listen(replication::PEERS));
        if self.config.transport != Transport::Connections {
            out.push(listen(DATAGRAMS));
        }
    }

    /// Handles a UDP link that has become ready: either the port has opened, or an outlet's address
    /// has been resolved.
    pub(super) fn handle_udp_link_up(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        if link.is_accepted() {
            self.udp.receiving_link = Some(link);
            self.repeat_udp_offer(now, out);
        } else if let Some(outgoing_link) =
            self.udp.outgoing_links.values_mut().find(|o| o.link == link)
        {
            outgoing_link.is_up = true;
        }
    }

    /// This member's UDP offer, formatted as a setting.
    pub(super) fn udp_offer(&self) -> Option<String> {
        self.udp.receiving_link?;
        match &self.config.transport {
            Transport::Connections => None,
            Transport::Unicast => Some("udp=".to_owned()),
            Transport::Group(address) => Some(format!("udp={address}")),
        }
    }

    pub(super) fn repeat_udp_offer(&mut self, now: Time, out: &mut Vec<Output>) {
        self.timers.set(TimerKind::Offer, now + self.config.timing.merge);
        for (destination, outgoing) in self.udp.outgoing_links.iter().filter(|(_, it)| it.is_up) {
            let path = match destination {
                UdpDestination::Group => UdpPath::Multicast,
                UdpDestination::Member(_) => UdpPath::Unicast,
            };
            let frame = path.probe(self.config.me);
            out.push(Output::Send { link: outgoing.link, frame, after: Lsn::ZERO });
        }
        for node in self.connected_members() {
            if let Some(link) = self.links.any_link_to(node) {
                self.send_announcement(link, out);
            }
        }
    }

    /// Handles the UDP offer, if any, in a member's compatible announcement.
    pub(super) fn handle_udp_offer(
        &mut self,
        from: NodeId,
        settings: &[String],
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if !self.udp_offer().is_some_and(|own| settings.contains(&own)) {
            return self.udp.remove_member(from, out);
        }
        if self.udp.offers.insert(from, now).is_none()
            && let Some(link) = self.links.any_link_to(from)
        {
            // This member's last offer may have arrived before the peer's port was open. Repeat the
            // offer, or the peer would drop this member's next datagrams.
            self.send_announcement(link, out);
        }
        let times = (now, self.config.timing.merge * OFFERS_MISSED_MAX);
        self.udp.probes.handle_offer((from, UdpPath::Unicast), settings, times);
        if let Transport::Group(address) = &self.config.transport {
            self.udp.probes.handle_offer((from, UdpPath::Multicast), settings, times);
            self.udp.dial(UdpDestination::Group, &[address.clone()].into(), out);
        }
        if let Some(addresses) = self.links.addresses_of(from, &self.ring_candidates) {
            self.udp.dial(UdpDestination::Member(from), addresses, out);
        }
    }

    /// Handles a datagram received over UDP.
    pub(super) fn udp_received(&mut self, bytes: &Bytes, now: Time) {
        let Some((from, datagram)) = bytes.split_first_chunk() else { return };
        let from = NodeId(u64::from_le_bytes(*from));
        if self.udp.probes.receive(from.0, datagram, now) {
            return;
        }
        let lasts = self.config.timing.merge * OFFERS_MISSED_MAX;
        if self.udp.offers.get(&from).is_some_and(|at| now.since(*at) <= lasts) {
            let input = contract::Input::Received { from, datagram: bytes.slice_ref(datagram) };
            self.ring.handle(now, input, &mut self.ring_outputs);
        }
    }

    /// Sends a datagram to the other members of the ring.
    pub(super) fn send_to_ring(&mut self, datagram: &Bytes, out: &mut Vec<Output>) {
        let mut members = self.ring.broadcast_recipients().to_vec();
        if let Some(link) =
            self.udp.outgoing_link(UdpDestination::Group).filter(|_| datagram.len() <= UDP_MAX)
        {
            members.retain(|node| {
                !self.udp.offers.contains_key(node)
                    || self.udp.probes.broken.contains(&(*node, UdpPath::Multicast))
            });
            out.push(Output::Send { link, frame: self.with_sender_id(datagram), after: Lsn::ZERO });
        }
        self.send_datagram_to_each(members, datagram, out);
    }

    /// Sends a datagram to all connected members. The datagram is never multicast, and takes the
    /// same path as a token. If members can agree on a ring through these datagrams, they can
    /// therefore also pass the ring's token.
    pub(super) fn send_to_connected(&mut self, datagram: &Bytes, out: &mut Vec<Output>) {
        if !self.stays_out_of_ring() {
            self.send_datagram_to_each(self.connected_members(), datagram, out);
        }
    }

    /// Sends a datagram to each of these nodes. Each form of the frame is encoded only once.
    pub(super) fn send_datagram_to_each(
        &mut self,
        nodes: impl IntoIterator<Item = NodeId>,
        datagram: &Bytes,
        out: &mut Vec<Output>,
    ) {
        let (mut signed, mut frames) = (None, [None, None]);
        let me = self.config.me;
        for node in nodes.into_iter().filter(|node| *node != me) {
            let outlet = self
                .udp
                .outgoing_link(UdpDestination::Member(node))
                .filter(|_| datagram.len() <= UDP_MAX);
            if let Some(link) = outlet {
                let frame = signed.get_or_insert_with(|| self.with_sender_id(datagram)).clone();
                out.push(Output::Send { link, frame, after: Lsn::ZERO });
            } else if let Some(link) = self.links.any_link_to(node) {
                let is_back = link.is_accepted();
                let frame = frames[usize::from(is_back)].get_or_insert_with(|| {
                    let mut frame = Vec::with_capacity(datagram.len() + 16);
                    LinkMessage::Datagram { datagram: datagram.clone(), is_back }.put(&mut frame);
                    Bytes::from(frame)
                });
                self.links.send_frame(link, frame.clone(), Lsn::ZERO, out);
            }
        }
    }

    fn with_sender_id(&self, datagram: &[u8]) -> Bytes {
        [&self.config.me.0.to_le_bytes(), datagram].concat().into()
    }

    fn connected_members(&self) -> BTreeSet<NodeId> {
        self.links.ready_links().map(|(_, node)| node).collect()
    }
}

/// The start of the outlet ids, far from the ids of connections.
const OUTLETS_FROM: u64 = 1 << 62;
/// An offer expires if it is not repeated within this many offer intervals.
const OFFERS_MISSED_MAX: u32 = 4;
/// The maximum size of a datagram sent over UDP. Together with the sender id, the encryption
/// overhead and the IPv6 headers, such a datagram fills an Ethernet frame. Larger datagrams are
/// sent on the connection. One example is a retransmitted packet whose original sender does not use
/// UDP.
const UDP_MAX: usize = 1388;
