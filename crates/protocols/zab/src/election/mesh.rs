//! The election connections: one per pair of members, opened by the member with the larger id.
//!
//! If the member with the smaller id has something to send, it connects, sends only its id, and
//! closes the connection; the other member then connects back. Only the latest message to a member
//! matters, so a new message replaces any unsent one. Source: ZooKeeper's `QuorumCnxManager`.

use super::notification::ReceivedNotification;
use crate::ELECTION;
use crate::core::{CommonMemberState, emit_event};
use crate::ensemble::{to_node_id, to_server_id};
use base::{Lsn, NodeId, Time};
use broadcast::InboundFrameBuffer;
use broadcast::{Addresses, LinkId, Output};
use bytes::Bytes;
use jute::Encode;
use std::collections::BTreeMap;
use std::time::Duration;
use trace::EnsembleEvent as Event;
use wire::quorum::{
    Address, InitialMessage, InitialMessageForm, PeerAddress, message_len, opening_len,
};

/// All connections of the election port.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct ElectionLinks {
    links: BTreeMap<LinkId, ElectionLink>,
    peers: BTreeMap<NodeId, PeerLinkState>,
    /// The next attempt to open the election port, if the last one failed.
    listen_at: Option<Time>,
    /// Whether the configuration has provided an address to listen on.
    listens: bool,
    /// The version of the configuration in which the listen address was last looked up.
    config_version: i64,
    /// This member's addresses, from the last configuration that listed it. They are sent in the
    /// first message on a connection. If a reconfiguration has removed this member, these addresses
    /// are the only way for the other members to reach it, and they may still need its vote.
    own_addresses: Vec<Address>,
}

#[derive(Clone, Debug, Hash)]
struct ElectionLink {
    stage: LinkStage,
    inbound: InboundFrameBuffer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum LinkStage {
    /// This member is connecting to the given member.
    Dialled(NodeId),
    /// An incoming connection whose peer must identify itself by this deadline.
    Unidentified(Time),
    /// The connection carries votes to and from the given member.
    Ready(NodeId),
}

/// The connections to another member, and the message to send on the next connection.
#[derive(Clone, Debug, Default, Hash)]
struct PeerLinkState {
    /// The connection that carries votes.
    ready: Option<LinkId>,
    /// The outgoing connection attempt in progress.
    dialled: Option<LinkId>,
    /// The last message to the peer in this election. It is retransmitted on each new connection.
    last_message: Option<Bytes>,
    /// The addresses that the peer sent when it connected. Used for members that are in no known
    /// configuration.
    advertised_addresses: Option<Addresses>,
    /// Whether the last connection was lost or could not be established.
    failed: bool,
    /// When this member last responded to the peer while this member was looking. See
    /// [`ElectionLinks::reply_to_looking_peer`].
    last_reply_at: Option<Time>,
    /// Until when the peer may be setting up the connection that this member has asked it for.
    connects_back_until: Option<Time>,
}

impl ElectionLink {
    fn identification_deadline(&self) -> Option<Time> {
        match self.stage {
            LinkStage::Unidentified(until) => Some(until),
            LinkStage::Dialled(_) | LinkStage::Ready(_) => None,
        }
    }
}

impl ElectionLinks {
    /// Opens the port.
    pub(crate) fn listen(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        self.listen_at = None;
        self.config_version = state.ensemble.committed.version();
        self.refresh_own_addresses(state);
        if let Some(addresses) = state.ensemble.election_addresses(state.me) {
            self.listens = true;
            let addresses = state.listen_addresses(&addresses);
            out.push(Output::Listen { channel: ELECTION, addresses });
        }
    }

    /// Opens the port if this member was not listed at startup and a configuration now lists it.
    /// Returns whether the configuration is new.
    pub(crate) fn listen_if_listed(
        &mut self,
        state: &CommonMemberState,
        out: &mut Vec<Output>,
    ) -> bool {
        let version = state.ensemble.committed.version();
        let is_new = std::mem::replace(&mut self.config_version, version) != version;
        if is_new && !self.listens {
            self.listen(state, out);
        }
        is_new
    }

    fn refresh_own_addresses(&mut self, state: &CommonMemberState) {
        if let Some(hosts) = state.ensemble.peer_addresses(state.me) {
            self.own_addresses = hosts.iter().map(PeerAddress::election).collect();
        }
    }

    /// Handles a failure to open the port by scheduling a retry.
    pub(crate) fn listen_failed(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        emit_event(Event::ListenFailed { port: "election", reason }, out);
        self.listen_at = Some(now + LISTEN_RETRY);
    }

    /// The next time to retry opening the port, or to drop a peer that has not identified itself.
    pub(crate) fn deadline(&self) -> Option<Time> {
        let nameless = self.links.values().filter_map(ElectionLink::identification_deadline);
        nameless.chain(self.listen_at).min()
    }

    /// Handles an expired deadline.
    pub(crate) fn handle_timeout(
        &mut self,
        state: &CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.listen_at.is_some_and(|at| at <= now) {
            self.listen(state, out);
        }
        let is_late =
            |link: &ElectionLink| link.identification_deadline().is_some_and(|until| until <= now);
        let late = self.links.iter().filter(|(_, link)| is_late(link)).map(|(id, _)| *id);
        for link in late.collect::<Vec<_>>() {
            let ms = state.limits.opening.as_millis();
            let reason = format!("the peer did not identify itself within {ms} ms");
            self.close_with_reason(link, None, reason, out);
        }
    }

    /// Whether `node` is unreachable: the last connection failed and no attempt is in progress.
    pub(crate) fn is_unreachable(&self, node: NodeId) -> bool {
        self.peers
            .get(&node)
            .is_some_and(|peer| peer.ready.is_none() && peer.dialled.is_none() && peer.failed)
    }

    /// Whether there is a connection to `node`.
    pub(crate) fn is_connected(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.ready.is_some())
    }

    /// Sends a message to a member, either now or once a connection is established.
    pub(crate) fn send(
        &mut self,
        state: &mut CommonMemberState,
        to: NodeId,
        message: Bytes,
        out: &mut Vec<Output>,
    ) {
        let peer = self.peers.entry(to).or_default();
        peer.last_message = Some(message.clone());
        match peer.ready {
            Some(link) => out.push(Output::Send { link, frame: message, after: Lsn::ZERO }),
            None => self.dial(state, to, out),
        }
    }

    /// Responds to a looking member. If there is no connection to that member, dials it instead. If
    /// `pause` is set, responses are at least `pause` apart. Skipping a response is harmless,
    /// because the member retransmits its vote.
    pub(crate) fn reply_to_looking_peer(
        &mut self,
        state: &mut CommonMemberState,
        to: NodeId,
        message: Bytes,
        (now, pause): (Time, Option<Duration>),
        out: &mut Vec<Output>,
    ) {
        let peer = self.peers.entry(to).or_default();
        let Some(link) = peer.ready else { return self.dial(state, to, out) };
        if let Some(pause) = pause {
            if peer.last_reply_at.is_some_and(|at| now < at + pause) {
                return;
            }
            peer.last_reply_at = Some(now);
        }
        out.push(Output::Send { link, frame: message, after: Lsn::ZERO });
    }

    /// Closes all connections.
    pub(crate) fn close_all(&mut self, out: &mut Vec<Output>) {
        out.extend(self.links.keys().map(|&link| Output::Close { link }));
        *self = ElectionLinks::default();
    }

    /// Forgets the messages of a finished election, so that they are not retransmitted on new
    /// connections.
    pub(crate) fn clear_last_messages(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.last_message = None);
    }

    /// Connects to the other voters that have no connection.
    pub(crate) fn dial_voters(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        for voter in state.ensemble.voters() {
            // Another request would make the peer close the connection that it is setting up.
            let until = self.peers.get(&voter).and_then(|peer| peer.connects_back_until);
            if voter != state.me && until.is_none_or(|until| until <= now) {
                self.dial(state, voter, out);
            }
        }
    }

    fn dial(&mut self, state: &mut CommonMemberState, to: NodeId, out: &mut Vec<Output>) {
        let peer = self.peers.entry(to).or_default();
        if peer.ready.is_some() || peer.dialled.is_some() {
            return;
        }
        let known = state.ensemble.election_addresses(to);
        let Some(addresses) = known.or_else(|| peer.advertised_addresses.clone()) else { return };
        let link = state.allocate_link_id();
        peer.dialled = Some(link);
        self.links.insert(
            link,
            ElectionLink { stage: LinkStage::Dialled(to), inbound: InboundFrameBuffer::default() },
        );
        out.push(Output::Dial { link, channel: ELECTION, addresses });
    }

    /// Handles a newly established connection, outgoing or incoming.
    pub(crate) fn link_up(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(ElectionLink { stage: LinkStage::Dialled(to), .. }) = self.links.get(&link) else {
            if self.links.len() >= LINKS_MAX {
                return out.push(Output::Close { link });
            }
            let stage = LinkStage::Unidentified(now + state.limits.opening);
            let nameless = ElectionLink { stage, inbound: InboundFrameBuffer::default() };
            self.links.insert(link, nameless);
            return;
        };
        let to = *to;
        self.refresh_own_addresses(state);
        out.push(Output::Send {
            link,
            frame: encode_initial_message(state, &self.own_addresses),
            after: Lsn::ZERO,
        });
        let peer = self.peers.entry(to).or_default();
        peer.dialled = None;
        if to_server_id(to) > to_server_id(state.me) {
            peer.connects_back_until = Some(now + state.limits.opening.max(CONNECT_BACK_MIN));
            // The peer has the larger id and will connect back. If the peer was marked unreachable,
            // keep the mark until the peer has actually connected, because the process that
            // accepted this connection may be about to exit.
            self.links.remove(&link);
            out.push(Output::Close { link });
        } else {
            self.set_peer_link(to, link, out);
        }
    }

    /// Handles a lost or failed connection. Returns the member that is now disconnected.
    pub(crate) fn link_down(&mut self, link: LinkId) -> Option<NodeId> {
        let gone = self.links.remove(&link)?;
        let to = match gone.stage {
            LinkStage::Dialled(to) => {
                self.peers.get_mut(&to)?.dialled = None;
                to
            }
            LinkStage::Ready(to) => {
                self.peers.get_mut(&to).filter(|peer| peer.ready == Some(link))?.ready = None;
                to
            }
            LinkStage::Unidentified(_) => return None,
        };
        self.peers.get_mut(&to)?.failed = true;
        Some(to)
    }

    /// Whether the connection belongs to the election port.
    pub(crate) fn owns_link(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    /// Uses this connection for votes from now on, and closes an older one.
    fn set_peer_link(&mut self, to: NodeId, link: LinkId, out: &mut Vec<Output>) {
        if let Some(found) = self.links.get_mut(&link) {
            found.stage = LinkStage::Ready(to);
        }
        let peer = self.peers.entry(to).or_default();
        peer.failed = false;
        if let Some(old) = peer.ready.replace(link) {
            self.links.remove(&old);
            out.push(Output::Close { link: old });
        }
        if let Some(frame) = peer.last_message.clone() {
            out.push(Output::Send { link, frame, after: Lsn::ZERO });
        }
    }

    /// Handles received bytes and returns the votes that they complete.
    pub(crate) fn handle_bytes(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        bytes: Bytes,
        out: &mut Vec<Output>,
    ) -> Vec<ReceivedNotification> {
        let Some(found) = self.links.get_mut(&link) else { return Vec::new() };
        found.inbound.push(bytes);
        let from = match found.stage {
            LinkStage::Ready(from) => from,
            LinkStage::Dialled(_) => return Vec::new(),
            LinkStage::Unidentified(_) => match self.identify_peer(state, link, out) {
                Some(from) => from,
                None => return Vec::new(),
            },
        };
        let notifications = self.decode_notifications(link, from, out);
        // Only a vote shows that the connection works. One that is admitted because it has ended,
        // as happens while SASL is optional, carries nothing but the id.
        if !notifications.is_empty()
            && let Some(peer) = self.peers.get_mut(&from)
        {
            peer.connects_back_until = None;
        }
        notifications
    }

    fn decode_notifications(
        &mut self,
        link: LinkId,
        from: NodeId,
        out: &mut Vec<Output>,
    ) -> Vec<ReceivedNotification> {
        let mut notifications = Vec::new();
        let Some(found) = self.links.get_mut(&link) else { return notifications };
        loop {
            match found.inbound.next(message_len) {
                Ok(Some(frame)) => {
                    // A malformed notification is skipped. The framing is still intact.
                    notifications.extend(ReceivedNotification::decode(from, &frame));
                }
                Ok(None) => return notifications,
                Err(error) => {
                    let reason = format!("malformed election message: {error}");
                    self.close_with_reason(link, Some(from), reason, out);
                    return notifications;
                }
            }
        }
    }

    /// Reads the peer's opening message. Returns the peer's id if this connection carries votes
    /// from now on.
    fn identify_peer(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        out: &mut Vec<Output>,
    ) -> Option<NodeId> {
        let found = self.links.get_mut(&link)?;
        let frame = found.inbound.next(opening_len).transpose()?;
        let message = match frame.and_then(|frame| InitialMessage::decode(&frame)) {
            Ok(message) => message,
            Err(error) => {
                self.close_with_reason(
                    link,
                    None,
                    format!("malformed election handshake: {error}"),
                    out,
                );
                return None;
            }
        };
        let from = to_node_id(message.server_id);
        if from == state.me {
            let reason = format!("another server has the same id {}", from.0);
            self.close_with_reason(link, Some(from), reason, out);
            return None;
        }
        if !self.peers.contains_key(&from) && self.peers.len() >= LINKS_MAX {
            self.close_with_reason(
                link,
                Some(from),
                "too many election connections".to_owned(),
                out,
            );
            return None;
        }
        let peer = self.peers.entry(from).or_default();
        if !message.addresses.is_empty() {
            peer.advertised_addresses =
                Some(message.addresses.iter().map(Address::to_string).collect());
        }
        if message.server_id > to_server_id(state.me) {
            self.set_peer_link(from, link, out);
            return Some(from);
        }
        // This member has the larger id, so it opens the connection itself. Any older connection is
        // stale, or the peer would not have connected.
        let stale = peer.ready.take();
        for link in [Some(link), stale].into_iter().flatten() {
            self.links.remove(&link);
            out.push(Output::Close { link });
        }
        self.dial(state, from, out);
        None
    }

    /// Closes a connection, and reports why.
    pub(crate) fn close_with_reason(
        &mut self,
        link: LinkId,
        peer: Option<NodeId>,
        reason: String,
        out: &mut Vec<Output>,
    ) {
        emit_event(Event::LinkRefused { link: link.0, peer, reason }, out);
        self.link_down(link);
        out.push(Output::Close { link });
    }
}

/// Encodes the first message on an outgoing connection.
fn encode_initial_message(state: &CommonMemberState, own: &[Address]) -> Bytes {
    let mut addresses = own.to_vec();
    let form = match (addresses.is_empty(), state.multi_address) {
        (true, _) => InitialMessageForm::Bare,
        (false, true) => InitialMessageForm::V2,
        (false, false) => {
            addresses.truncate(1);
            InitialMessageForm::V1
        }
    };
    let mut bytes = Vec::new();
    InitialMessage { form, server_id: to_server_id(state.me), addresses }.encode(&mut bytes);
    Bytes::from(bytes)
}

/// The delay before retrying a port that could not be opened.
const LISTEN_RETRY: Duration = Duration::from_secs(1);
/// The least time that a peer gets to connect back. While SASL is optional, a connection without it
/// is admitted only after a second of silence.
const CONNECT_BACK_MIN: Duration = Duration::from_secs(3);
/// The maximum number of connections on the election port, and of remembered peers.
const LINKS_MAX: usize = 1024;
