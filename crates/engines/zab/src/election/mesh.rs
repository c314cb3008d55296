//! The connections of an election: one for each pair of members, made by the one with the larger
//! id.
//!
//! If the member with the smaller id has something to send, it connects as well, only says who it
//! is, and closes; the other one then connects to it. Of several messages to a member only the last
//! one counts: it replaces one that could not be sent yet. Source: ZooKeeper's `QuorumCnxManager`.

use super::settings::Settings;
use super::vote::Heard;
use crate::ELECTION;
use crate::core::{Core, tell};
use crate::ensemble::{node, sid};
use crate::identity::Identity;
use base::{Lsn, NodeId, Time};
use broadcast::Inbound;
use broadcast::{Addresses, LinkId, Output};
use bytes::Bytes;
use jute::Encode;
use std::collections::BTreeMap;
use std::time::Duration;
use trace::Ensemble as Event;
use wire::quorum::{
    Address, Notification, Opening, OpeningForm, PeerAddress, message_len, opening_len,
};

/// All connections of the election port.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Mesh {
    links: BTreeMap<LinkId, Link>,
    peers: BTreeMap<NodeId, Peer>,
    /// The next attempt to open the election port, if the last one failed.
    listen_at: Option<Time>,
    /// Whether the configuration has named an address at which to listen.
    listens: bool,
    /// The version of the configuration that was last asked for one.
    version: i64,
    /// This member's own addresses, by the last configuration that named it. They are sent with the
    /// first message on a connection. If a change has left this member out, others have no other
    /// way to reach it, and may still need its vote.
    own: Vec<Address>,
}

#[derive(Clone, Debug, Hash)]
struct Link {
    stage: Stage,
    inbound: Inbound,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Stage {
    /// This member is connecting to that one.
    Dialled(NodeId),
    /// Another member has connected, and must say who it is until this time.
    Nameless(Time),
    /// Votes to and from that member go over it.
    Ready(NodeId),
}

/// The connections to another member, and what must be sent on the next one.
#[derive(Clone, Debug, Default, Hash)]
struct Peer {
    /// The connection that votes go over.
    ready: Option<LinkId>,
    /// The connection that this member is making.
    dialled: Option<LinkId>,
    /// The last message to it in this election, which is sent when there is a new connection.
    last: Option<Bytes>,
    /// The addresses that it named when it connected, for members that are in no known
    /// configuration.
    called_from: Option<Addresses>,
    /// Whether the last connection broke or could not be made.
    failed: bool,
    /// When this member last answered it while looking itself: see [`Mesh::answer`].
    answered: Option<Time>,
}

/// A vote that came, and from whom.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Message {
    pub(crate) from: NodeId,
    pub(crate) heard: Heard,
    /// The text of the sender's configuration.
    pub(crate) configuration: Option<String>,
    pub(crate) identity: Option<Identity>,
    /// The sender's settings as `name=value`; empty if it has sent none.
    pub(crate) settings: Vec<String>,
}

impl Link {
    fn nameless_until(&self) -> Option<Time> {
        match self.stage {
            Stage::Nameless(until) => Some(until),
            Stage::Dialled(_) | Stage::Ready(_) => None,
        }
    }
}

impl Mesh {
    /// Opens the port.
    pub(crate) fn listen(&mut self, core: &Core, out: &mut Vec<Output>) {
        self.listen_at = None;
        self.version = core.ensemble.committed.version();
        self.look_up_own(core);
        if let Some(addresses) = core.ensemble.election_addresses(core.me) {
            self.listens = true;
            let addresses = core.listen_addresses(&addresses);
            out.push(Output::Listen { channel: ELECTION, addresses });
        }
    }

    /// Opens the port when a member that was in no configuration at its start is in one.
    pub(crate) fn follow(&mut self, core: &Core, out: &mut Vec<Output>) {
        let version = core.ensemble.committed.version();
        if std::mem::replace(&mut self.version, version) != version && !self.listens {
            self.listen(core, out);
        }
    }

    fn look_up_own(&mut self, core: &Core) {
        if let Some(hosts) = core.ensemble.hosts(core.me) {
            self.own = hosts.iter().map(PeerAddress::election).collect();
        }
    }

    /// The port could not be opened: it is tried again.
    pub(crate) fn listen_failed(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        tell(Event::ListenFailed { port: "election", reason }, out);
        self.listen_at = Some(now + LISTEN_RETRY);
    }

    /// The next time at which the port must be tried again, or a caller that has not said who it is
    /// be dropped.
    pub(crate) fn deadline(&self) -> Option<Time> {
        let nameless = self.links.values().filter_map(Link::nameless_until);
        nameless.chain(self.listen_at).min()
    }

    /// Time has passed.
    pub(crate) fn expired(&mut self, core: &Core, now: Time, out: &mut Vec<Output>) {
        if self.listen_at.is_some_and(|at| at <= now) {
            self.listen(core, out);
        }
        let is_late = |link: &Link| link.nameless_until().is_some_and(|until| until <= now);
        let late = self.links.iter().filter(|(_, link)| is_late(link)).map(|(id, _)| *id);
        for link in late.collect::<Vec<_>>() {
            let ms = core.limits.opening.as_millis();
            self.refuse(
                link,
                None,
                format!("the peer did not identify itself within {ms} ms"),
                out,
            );
        }
    }

    /// Whether this member cannot be heard: the last connection failed, and none is being made.
    pub(crate) fn is_out_of_reach(&self, node: NodeId) -> bool {
        self.peers
            .get(&node)
            .is_some_and(|peer| peer.ready.is_none() && peer.dialled.is_none() && peer.failed)
    }

    /// Whether there is a connection to this member.
    pub(crate) fn is_linked(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.ready.is_some())
    }

    /// Sends a message to a member, now or when there is a connection.
    pub(crate) fn send(
        &mut self,
        core: &mut Core,
        to: NodeId,
        message: Bytes,
        out: &mut Vec<Output>,
    ) {
        let peer = self.peers.entry(to).or_default();
        peer.last = Some(message.clone());
        match peer.ready {
            Some(link) => out.push(Output::Send { link, frame: message, after: Lsn::ZERO }),
            None => self.dial(core, to, out),
        }
    }

    /// Answers a member that looks, if there is a connection to it. With a pause it is answered
    /// only once in that time; it asks again anyway.
    pub(crate) fn answer(
        &mut self,
        core: &mut Core,
        to: NodeId,
        message: Bytes,
        (now, pause): (Time, Option<Duration>),
        out: &mut Vec<Output>,
    ) {
        let peer = self.peers.entry(to).or_default();
        let Some(link) = peer.ready else { return self.dial(core, to, out) };
        if let Some(pause) = pause {
            if peer.answered.is_some_and(|at| now < at + pause) {
                return;
            }
            peer.answered = Some(now);
        }
        out.push(Output::Send { link, frame: message, after: Lsn::ZERO });
    }

    /// Closes all connections.
    pub(crate) fn end(&mut self, out: &mut Vec<Output>) {
        out.extend(self.links.keys().map(|&link| Output::Close { link }));
        *self = Mesh::default();
    }

    /// The election is over: its messages are not sent again on new connections.
    pub(crate) fn forget(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.last = None);
    }

    fn dial(&mut self, core: &mut Core, to: NodeId, out: &mut Vec<Output>) {
        let peer = self.peers.entry(to).or_default();
        if peer.ready.is_some() || peer.dialled.is_some() {
            return;
        }
        let known = core.ensemble.election_addresses(to);
        let Some(addresses) = known.or_else(|| peer.called_from.clone()) else { return };
        let link = core.next_link();
        peer.dialled = Some(link);
        self.links.insert(link, Link { stage: Stage::Dialled(to), inbound: Inbound::default() });
        out.push(Output::Dial { link, channel: ELECTION, addresses });
    }

    /// This member has connected to another one, or another one has connected.
    pub(crate) fn link_up(
        &mut self,
        core: &mut Core,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(Link { stage: Stage::Dialled(to), .. }) = self.links.get(&link) else {
            if self.links.len() >= LINKS_MAX {
                return out.push(Output::Close { link });
            }
            let stage = Stage::Nameless(now + core.limits.opening);
            let nameless = Link { stage, inbound: Inbound::default() };
            self.links.insert(link, nameless);
            return;
        };
        let to = *to;
        self.look_up_own(core);
        out.push(Output::Send { link, frame: opening(core, &self.own), after: Lsn::ZERO });
        if let Some(peer) = self.peers.get_mut(&to) {
            peer.dialled = None;
        }
        if sid(to) > sid(core.me) {
            // The other one has the larger id and will connect in turn. Until then it still counts
            // as out of reach if it did before: the process that accepted may be about to end.
            self.links.remove(&link);
            out.push(Output::Close { link });
        } else {
            self.attach(to, link, out);
        }
    }

    /// A connection is gone, or could not be made. Returns the member that is without one now.
    pub(crate) fn link_down(&mut self, link: LinkId) -> Option<NodeId> {
        let gone = self.links.remove(&link)?;
        let to = match gone.stage {
            Stage::Dialled(to) => {
                self.peers.get_mut(&to)?.dialled = None;
                to
            }
            Stage::Ready(to) => {
                self.peers.get_mut(&to).filter(|peer| peer.ready == Some(link))?.ready = None;
                to
            }
            Stage::Nameless(_) => return None,
        };
        self.peers.get_mut(&to)?.failed = true;
        Some(to)
    }

    /// Whether the connection belongs to the election port.
    pub(crate) fn has(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    /// Uses this connection for votes from now on, and closes an older one.
    fn attach(&mut self, to: NodeId, link: LinkId, out: &mut Vec<Output>) {
        if let Some(found) = self.links.get_mut(&link) {
            found.stage = Stage::Ready(to);
        }
        let peer = self.peers.entry(to).or_default();
        peer.failed = false;
        if let Some(old) = peer.ready.replace(link) {
            self.links.remove(&old);
            out.push(Output::Close { link: old });
        }
        if let Some(frame) = peer.last.clone() {
            out.push(Output::Send { link, frame, after: Lsn::ZERO });
        }
    }

    /// Bytes came: returns the votes that are complete with them.
    pub(crate) fn received(
        &mut self,
        core: &mut Core,
        link: LinkId,
        bytes: Bytes,
        out: &mut Vec<Output>,
    ) -> Vec<Message> {
        let Some(found) = self.links.get_mut(&link) else { return Vec::new() };
        found.inbound.push(bytes);
        let from = match found.stage {
            Stage::Ready(from) => from,
            Stage::Dialled(_) => return Vec::new(),
            Stage::Nameless(_) => match self.name(core, link, out) {
                Some(from) => from,
                None => return Vec::new(),
            },
        };
        self.messages(link, from, out)
    }

    fn messages(&mut self, link: LinkId, from: NodeId, out: &mut Vec<Output>) -> Vec<Message> {
        let mut messages = Vec::new();
        let Some(found) = self.links.get_mut(&link) else { return messages };
        loop {
            match found.inbound.next(message_len) {
                Ok(Some(frame)) => {
                    // A notification that cannot be read is ignored: its end is known all the same.
                    let Ok(said) = Notification::decode(&frame[MESSAGE_HEAD..]) else { continue };
                    let configuration = said.config.map(str::to_owned);
                    let (heard, (rest, identity)) =
                        (Heard::from_wire(&said), Identity::split(&frame));
                    let settings = Settings::of_suffix(rest).unwrap_or_default();
                    messages.push(Message { from, heard, configuration, identity, settings });
                }
                Ok(None) => return messages,
                Err(error) => {
                    let reason = format!("malformed election message: {error}");
                    self.refuse(link, Some(from), reason, out);
                    return messages;
                }
            }
        }
    }

    /// Reads who has connected. Returns its id if this connection carries votes from now on.
    fn name(&mut self, core: &mut Core, link: LinkId, out: &mut Vec<Output>) -> Option<NodeId> {
        let found = self.links.get_mut(&link)?;
        let opening = match found.inbound.next(opening_len) {
            Ok(Some(frame)) => Opening::decode(&frame),
            Ok(None) => return None,
            Err(error) => Err(error),
        };
        let opening = match opening {
            Ok(opening) => opening,
            Err(error) => {
                self.refuse(link, None, format!("malformed election handshake: {error}"), out);
                return None;
            }
        };
        let from = node(opening.server_id);
        if from == core.me {
            let reason = format!("another server has the same id {}", from.0);
            self.refuse(link, Some(from), reason, out);
            return None;
        }
        if !self.peers.contains_key(&from) && self.peers.len() >= LINKS_MAX {
            self.refuse(link, Some(from), "too many election connections".to_owned(), out);
            return None;
        }
        let peer = self.peers.entry(from).or_default();
        if !opening.addresses.is_empty() {
            peer.called_from = Some(opening.addresses.iter().map(Address::to_string).collect());
        }
        if opening.server_id > sid(core.me) {
            self.attach(from, link, out);
            return Some(from);
        }
        // This member has the larger id, and makes the connection itself. The other one has
        // forgotten an older connection, or it would not have connected.
        let stale = peer.ready.take();
        for link in [Some(link), stale].into_iter().flatten() {
            self.links.remove(&link);
            out.push(Output::Close { link });
        }
        self.dial(core, from, out);
        None
    }

    /// Closes a connection, and reports why.
    pub(crate) fn refuse(
        &mut self,
        link: LinkId,
        peer: Option<NodeId>,
        reason: String,
        out: &mut Vec<Output>,
    ) {
        tell(Event::LinkRefused { link: link.0, peer, reason }, out);
        self.link_down(link);
        out.push(Output::Close { link });
    }
}

/// The first message of the member that connects.
fn opening(core: &Core, own: &[Address]) -> Bytes {
    let mut addresses = own.to_vec();
    let form = match (addresses.is_empty(), core.multi_address) {
        (true, _) => OpeningForm::Bare,
        (false, true) => OpeningForm::V2,
        (false, false) => {
            addresses.truncate(1);
            OpeningForm::V1
        }
    };
    let mut bytes = Vec::new();
    Opening { form, server_id: sid(core.me), addresses }.encode(&mut bytes);
    Bytes::from(bytes)
}

/// The size of the length before each message, in bytes.
const MESSAGE_HEAD: usize = 4;
/// How long to wait before a port is tried again that could not be opened.
const LISTEN_RETRY: Duration = Duration::from_secs(1);
/// The most connections on the election port, and the most members that are remembered.
const LINKS_MAX: usize = 1024;
