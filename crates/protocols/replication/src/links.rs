//! Connections to the other members. Every member dials all others, and sends its requests on the
//! connections that it dialled.
//!
//! A pair of members therefore has two connections and needs no tie-breaking rule. A connection
//! starts with introductions, `Hello` and `Welcome`. It is closed, with a reason in the trace, if
//! the peer belongs to another ensemble, uses another protocol version, is not the expected member,
//! or sends no introduction or a malformed frame.

mod admission_state;
mod greeting;
mod members;
mod sending;

pub use greeting::HandshakeGreeting;
pub use members::ActiveMembership;

use crate::admission::{AdmissionOutputs, AdmissionState};
use crate::configuration::Configuration;
use crate::frames::{frame_len, split_frames};
use crate::introduction::{AdmissionMessage, ControlFrame, MemberIntroduction};
use crate::journal_cursor::JournalSequencer;
use crate::limits::{ReplicationLimits, random_below};
use crate::outputs::emit;
use base::{Lsn, NodeId, Rng, Time};
use broadcast::{Addresses, InboundFrameBuffer, LinkId, Output, PortId};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The port that carries all messages between members.
pub const PEERS: PortId = PortId(0);
/// How long a member waits before it retries a port that it could not bind.
pub const LISTEN_RETRY: Duration = Duration::from_secs(1);

/// The messages of an engine. The first byte of each body is its kind, from 3 to `0xef`: the other
/// kinds are those of greetings and control frames.
pub trait EngineMessage: Sized {
    /// The bytes by which a greeting identifies the engine.
    const MAGIC: [u8; 4];

    /// The protocol version. Members with different versions refuse each other.
    const VERSION: u16;

    /// Appends the message as a frame.
    fn put(&self, out: &mut Vec<u8>);

    /// Decodes a frame.
    ///
    /// # Errors
    /// If the frame is not a valid message.
    fn decode(frame: &Bytes) -> Result<Self, &'static str>;

    /// Whether only the dialling side may send this message. If the accepting side sends it, the
    /// connection is closed for a protocol violation.
    fn is_sent_by_dialler(&self) -> bool;

    /// Encodes the message as a frame of its own.
    fn to_frame(&self) -> Bytes {
        let mut bytes = Vec::new();
        self.put(&mut bytes);
        bytes.into()
    }

    /// Decodes all complete frames in `bytes`, and skips those that are not messages of the engine.
    fn decode_all(bytes: &Bytes) -> Vec<Self> {
        split_frames(bytes).filter_map(|frame| Self::decode(&frame).ok()).collect()
    }
}

/// The timeouts and the frame size limit of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LinkLimits {
    /// The minimum delay before a member redials a peer; the actual delay is up to twice this.
    pub connect_retry: Duration,
    /// The timeout for the greetings on a new connection.
    pub opening: Duration,
    /// The largest frame, in bytes.
    pub frame_size_max: usize,
}

/// The progress of a connection, from dialling to the first message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum LinkStage {
    /// The host was asked to connect.
    #[default]
    Dialling,
    /// Bytes can be sent. The dialler waits for `Welcome`, the acceptor for `Hello`, each for
    /// [`LinkLimits::opening`] at most.
    Greeting,
    /// Both sides have greeted: all other messages may be sent.
    Ready,
}

#[derive(Clone, Debug, Default, Hash)]
struct PeerLink {
    /// The member at the other end; `None` for an accepted connection before `Hello`.
    node: Option<NodeId>,
    stage: LinkStage,
    /// When this member began to dial, or the greeting began.
    since: Time,
    /// Received bytes that do not form a complete frame yet.
    inbound: InboundFrameBuffer,
    /// Messages produced while handling the current input. They are sent together once the input is
    /// handled, or earlier if a new message has to wait for a journal record other than `gate`.
    outgoing: Vec<u8>,
    /// The journal record that must be durable before `outgoing` is sent.
    gate: Lsn,
    /// The other side's latest introduction. A connection that is ready always has one.
    peer: Option<Box<MemberIntroduction>>,
    /// When this connection was found to lead to a process that no longer runs.
    retired: Option<Time>,
}

/// The result of reading the next frame of a connection.
pub enum LinkReadOutcome<M> {
    /// The member with this id sent a message.
    Message(NodeId, M),
    /// The connection that this member dialled to the member with this id is ready for requests.
    Ready(NodeId),
    /// A peer that dialled this member has sent its greeting. That peer's earlier connections are
    /// now closed.
    Greeted,
    /// The peer has sent a new introduction, because the admission state of the peer or of this
    /// member has changed.
    Changed,
    /// The other member sent a note.
    Note(AdmissionMessage),
    /// No complete frame has arrived yet.
    Nothing,
    /// The connection must be closed, for this reason.
    Bad(String),
}

impl<M> LinkReadOutcome<M> {
    fn unreadable(error: &str) -> Self {
        LinkReadOutcome::Bad(format!("a frame cannot be read: {error}"))
    }

    fn missing_greeting() -> Self {
        LinkReadOutcome::Bad("the peer did not send a greeting".to_owned())
    }
}

/// All connections of a member.
#[derive(Clone, Debug, Hash)]
pub struct PeerLinks {
    me: NodeId,
    cluster: u64,
    /// The history announced in greetings: see [`HandshakeGreeting::history`].
    pub history: u64,
    /// Addresses that override those in the configuration, for members that have moved.
    pub(crate) addresses: BTreeMap<NodeId, Addresses>,
    /// The members in this member's configuration file, until the first dial.
    listed: Option<BTreeSet<NodeId>>,
    /// The members that are not dialled until they have dialled this one; see
    /// [`PeerLinks::set_addresses`].
    unconfirmed: BTreeSet<NodeId>,
    /// This member's admission state.
    pub admission: AdmissionState,
    limits: LinkLimits,
    links: BTreeMap<LinkId, PeerLink>,
    /// For each other member, the connection that this member dialled to it, ready or not. A member
    /// is in this map or in `redial_at`, never in both.
    dialled: BTreeMap<NodeId, LinkId>,
    /// The next time at which [`PeerLinks::dial`] has a member to dial, assuming that the
    /// membership does not change.
    dial_at: Option<Time>,
    /// The log index of the configuration that the connections match, and whether that
    /// configuration is final.
    membership_version: Option<(u64, bool)>,
    /// When to redial the members that were unreachable or whose connection broke.
    redial_at: BTreeMap<NodeId, Time>,
    /// The number of the last connection that was dialled.
    last_link_id: u64,
    /// Whether the `outgoing` buffer of any connection may hold messages.
    has_unsent: bool,
}

impl PeerLinks {
    /// Creates the set of connections, initially empty.
    #[must_use]
    pub fn new(
        me: NodeId,
        cluster: u64,
        limits: LinkLimits,
        admission: AdmissionState,
    ) -> PeerLinks {
        let (addresses, links, dialled, redial_at) = Default::default();
        let (history, last_link_id, has_unsent) = (0, 0, false);
        PeerLinks {
            dial_at: Some(Time::ZERO),
            membership_version: None,
            listed: None,
            unconfirmed: BTreeSet::new(),
            me,
            cluster,
            history,
            addresses,
            admission,
            limits,
            links,
            dialled,
            redial_at,
            last_link_id,
            has_unsent,
        }
    }

    /// Stops dialling members that could not be reached.
    pub(crate) fn forget_retries(&mut self) {
        self.redial_at.clear();
        self.dial_at = self.dial_at.and(Some(Time::ZERO));
    }

    /// Dials every member that has no connection, except those whose retry delay is still running.
    pub fn dial(&mut self, members: &Configuration, now: Time, out: &mut Vec<Output>) {
        self.find_unlisted_members(members);
        let awaited =
            self.admission.awaited_members().filter(|_| members.voters().eq([self.me])).cloned();
        let members = awaited.as_ref().unwrap_or(members);
        self.redial_at.retain(|node, _| members.is_member(*node));
        let me = self.me;
        for node in members.members().filter(|node| *node != me) {
            let waits = self.redial_at.get(&node).is_some_and(|at| *at > now);
            if waits || self.dialled.contains_key(&node) || self.unconfirmed.contains(&node) {
                continue;
            }
            self.redial_at.remove(&node);
            self.last_link_id += 1;
            let link = LinkId(self.last_link_id);
            self.dialled.insert(node, link);
            self.insert(link, Some(node), LinkStage::Dialling, now);
            let addresses = self.addresses_of(node, members).expect("a member").clone();
            out.push(Output::Dial { link, channel: PEERS, addresses });
        }
        self.dial_at = self.redial_at.values().min().copied();
    }

    /// Whether [`PeerLinks::dial`] may do anything if called with the same members again.
    #[must_use]
    #[inline]
    pub fn is_dial_due(&self, now: Time) -> bool {
        self.dial_at.is_some_and(|at| at <= now)
    }

    /// The addresses at which a member is dialled.
    pub fn addresses_of<'a>(
        &'a self,
        node: NodeId,
        members: &'a Configuration,
    ) -> Option<&'a Addresses> {
        self.addresses.get(&node).or_else(|| members.addresses(node))
    }

    /// Closes the dialled connections to nodes that are no longer members.
    pub fn disconnect_removed(&mut self, members: &Configuration, out: &mut Vec<Output>) {
        // A member with a new disk dials even before it is added, to learn which ensemble it
        // belongs to, and to show that it is running.
        let belongs = members.is_member(self.me) || self.admission.is_joining();
        let awaited = self.admission.awaited_members();
        let is_awaited = |node| awaited.is_some_and(|file| file.is_member(node));
        let is_member = |node: NodeId| belongs && members.is_member(node) || is_awaited(node);
        self.redial_at.retain(|node, _| is_member(*node));
        self.dial_at = self.dial_at.and(Some(Time::ZERO));
        let gone = self.dialled.iter().filter(|(node, _)| !is_member(**node));
        let gone: Vec<LinkId> = gone.map(|(_, link)| *link).collect();
        gone.into_iter().for_each(|link| self.close(link, out));
    }

    fn insert(&mut self, link: LinkId, node: Option<NodeId>, stage: LinkStage, since: Time) {
        self.links.insert(link, PeerLink { node, stage, since, ..PeerLink::default() });
    }

    /// The next time at which a redial, a greeting timeout or the founding of the ensemble is due.
    pub fn deadline(&self) -> Option<Time> {
        let opening = self.links.values().filter_map(|link| self.close_deadline(link)).min();
        let retry = self.redial_at.values().min().copied();
        opening.into_iter().chain(retry).chain(self.admission.deadline()).min()
    }

    /// Connections that must be closed because their greeting is late or incomplete.
    pub fn timed_out_links(&self, now: Time) -> Vec<LinkId> {
        let is_late = |link: &PeerLink| self.close_deadline(link).is_some_and(|at| at <= now);
        self.links.iter().filter(|(_, link)| is_late(link)).map(|(id, _)| *id).collect()
    }

    fn close_deadline(&self, link: &PeerLink) -> Option<Time> {
        if link.stage == LinkStage::Greeting {
            Some(link.since + self.limits.opening)
        } else {
            link.retired
        }
    }

    /// Handles a lost connection, and schedules a redial if this member had dialled it. If the
    /// connection was ready, returns the peer and whether this member had dialled it.
    pub fn handle_link_down(
        &mut self,
        id: LinkId,
        now: Time,
        rng: &mut Rng,
    ) -> Option<(NodeId, bool)> {
        let link = self.links.remove(&id)?;
        let node = link.node?;
        let is_dialled = self.dialled.get(&node) == Some(&id);
        if is_dialled {
            self.dialled.remove(&node);
            self.dial_at = Some(Time::ZERO);
            let retry = self.limits.connect_retry;
            self.redial_at.insert(node, now + retry + random_below(rng, retry));
        }
        (link.stage == LinkStage::Ready).then_some((node, is_dialled))
    }

    /// Closes a connection and reports why. The engine then handles it like any lost connection.
    pub fn close_with_reason(&mut self, id: LinkId, reason: String, out: &mut Vec<Output>) {
        self.flush(id, out);
        out.push(Output::Close { link: id });
        emit(trace::EnsembleEvent::LinkRefused { link: id.0, peer: self.node(id), reason }, out);
    }

    /// Flushes and closes a connection, without a redial.
    fn close(&mut self, id: LinkId, out: &mut Vec<Output>) {
        self.flush(id, out);
        if let Some(node) = self.links.remove(&id).and_then(|link| link.node) {
            self.dialled.retain(|_, link| *link != id);
            self.dial_at = Some(Time::ZERO);
            self.redial_at.remove(&node);
        }
        out.push(Output::Close { link: id });
    }

    /// Buffers received bytes, which may end anywhere in a frame.
    #[inline]
    pub fn buffer_received(&mut self, id: LinkId, bytes: Bytes) {
        if let Some(link) = self.links.get_mut(&id) {
            link.inbound.push(bytes);
        }
    }

    /// Takes the buffered bytes after the last decoded message. These bytes are the start of a
    /// snapshot.
    pub fn take_rest(&mut self, id: LinkId) -> Bytes {
        self.links.get_mut(&id).map_or_default(|link| link.inbound.take_rest())
    }

    /// Reads the next frame of a connection.
    pub fn read_next<M: EngineMessage>(
        &mut self,
        id: LinkId,
        now: Time,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) -> LinkReadOutcome<M> {
        let max = self.limits.frame_size_max;
        let (frame, node) = loop {
            let Some(link) = self.links.get_mut(&id) else { return LinkReadOutcome::Nothing };
            let node = link.node.filter(|_| link.stage == LinkStage::Ready);
            let max = |bytes: &[u8]| {
                if node.is_some() { max } else { greeting::handshake_frame_size_max(bytes) }
            };
            let frame = match link.inbound.next(|bytes| frame_len(bytes, max(bytes))) {
                Ok(Some(frame)) => frame,
                Ok(None) => return LinkReadOutcome::Nothing,
                Err(error) => return LinkReadOutcome::unreadable(error),
            };
            if !ControlFrame::is_control_frame(&frame) {
                break (frame, node);
            }
            if let Some(outcome) =
                self.handle_control_frame(id, &frame, now, &mut AdmissionOutputs { journal, out })
            {
                return outcome;
            }
        };
        if HandshakeGreeting::is_greeting(&frame) {
            return self.handle_greeting(id, &frame, now, &mut AdmissionOutputs { journal, out });
        }
        let message = match M::decode(&frame) {
            Ok(message) => message,
            Err(error) => return LinkReadOutcome::unreadable(error),
        };
        let Some(node) = node else { return LinkReadOutcome::missing_greeting() };
        if message.is_sent_by_dialler() != id.is_accepted() {
            return LinkReadOutcome::Bad(
                "the peer sent a message in the wrong direction".to_owned(),
            );
        }
        LinkReadOutcome::Message(node, message)
    }

    /// Whether messages can be sent on a connection.
    pub fn is_ready(&self, id: LinkId) -> bool {
        self.links.get(&id).is_some_and(|link| link.stage == LinkStage::Ready)
    }

    /// The member at the other end of a connection, if it is known.
    pub fn node(&self, id: LinkId) -> Option<NodeId> {
        self.links.get(&id)?.node
    }

    /// The ready connection that this member dialled to `node`.
    pub fn link_to(&self, node: NodeId) -> Option<LinkId> {
        self.dialled.get(&node).copied().filter(|link| self.is_ready(*link))
    }

    /// The connections to those followers that have been silent for `timeout`, each with the reason
    /// to close it. `contacts` has each follower's last response.
    pub(crate) fn to_silent_followers(
        &self,
        contacts: impl Iterator<Item = (NodeId, Time)>,
        timeout: Duration,
        now: Time,
    ) -> Vec<(LinkId, String)> {
        let silent = contacts.filter(|(_, last_contact)| now.since(*last_contact) >= timeout);
        let reason = || format!("no response for {} ms", timeout.as_millis());
        silent.filter_map(|(node, _)| Some((self.link_to(node)?, reason()))).collect()
    }

    /// The connections that a leader closes after [`ReplicationLimits::follower_timeout`].
    /// `progress` returns whether a follower has caught up, and its last response. One that is
    /// catching up serves no clients, and may need longer for one message.
    pub fn timed_out_followers<P>(
        &self,
        followers: &BTreeMap<NodeId, P>,
        progress: impl Fn(&P) -> (bool, Time),
        limits: &ReplicationLimits,
        now: Time,
    ) -> Vec<(LinkId, String)> {
        let all = followers.iter().map(|(node, follower)| (*node, progress(follower)));
        let serving = all.filter_map(|(node, (serves, contact))| serves.then_some((node, contact)));
        self.to_silent_followers(serving, limits.follower_timeout(), now)
    }

    /// Any ready connection to `node`, preferring the one that this member dialled.
    pub fn any_link_to(&self, node: NodeId) -> Option<LinkId> {
        let accepted = || {
            let is_its = |(_, link): &(&LinkId, &PeerLink)| {
                link.node == Some(node) && link.stage == LinkStage::Ready
            };
            self.links.iter().find(is_its).map(|(id, _)| *id)
        };
        self.link_to(node).or_else(accepted)
    }

    /// All connections that are ready, with the members at their other ends.
    pub fn ready_links(&self) -> impl Iterator<Item = (LinkId, NodeId)> + '_ {
        let ready = self.links.iter().filter(|(_, link)| link.stage == LinkStage::Ready);
        ready.filter_map(|(id, link)| Some((*id, link.node?)))
    }

    /// Closes the port and every connection.
    pub fn close_all(&mut self, out: &mut Vec<Output>) {
        out.push(Output::Unlisten { channel: PEERS });
        out.extend(self.links.keys().map(|link| Output::Close { link: *link }));
        self.links.clear();
        self.dialled.clear();
        self.redial_at.clear();
        self.dial_at = self.dial_at.and(Some(Time::ZERO));
    }
}
