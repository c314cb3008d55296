//! The state machine of a ring member, and its input handling. Each state has its own module.
//!
//! ```text
//!              all agree                 the token of the new ring     all have the same
//!    Gather ──────────────> Commit ──────────────────────> Recovery ───────────────────>
//!    Operational
//!      ^                      │ lost                          │ lost                         │
//!      └──────────────────────┴───────────────────────────────┴──────── lost, or others ─────┘
//! ```

use crate::commit::PendingRing;
use crate::config::Config;
use crate::confirmations::RingConfirmationQueue;
use crate::contract::{DiagnosticEvent, Input, Output};
use crate::gather::{GatherState, NodeBan};
use crate::message::{DataPacket, JoinMessage, Message, Token};
use crate::metrics::RingMetrics;
use crate::packing::{Reassembler, SendQueue};
use crate::recovery::RecoveryState;
use crate::ring_id::RingId;
use crate::ring_state::RingOrderingState;
use crate::token_hold::IdleTokenState;
use base::{Machine, NodeId, Time, Timers};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A member of a ring.
#[derive(Clone, Debug, Hash)]
pub struct Ring {
    pub(crate) config: Config,
    pub(crate) timers: Timers<TimerKind>,
    pub(crate) state: ProtocolState,
    /// The last ring that was installed. Its packets are needed until the next ring is installed.
    pub(crate) installed_ring: RingOrderingState,
    /// The senders whose messages must be delivered even if they follow a missing packet, because
    /// some member may already have delivered them. See `recovery`.
    pub(crate) obligation_set: BTreeSet<NodeId>,
    /// All members of the installed ring have stored all packets up to here.
    pub(crate) safe: u64,
    /// The stored mark that this member last sent to the others.
    pub(crate) reported_stored: u64,
    pub(crate) send_queue: SendQueue,
    pub(crate) reassembler: Reassembler,
    /// The largest ring number that this member has seen.
    pub(crate) highest_ring_number: u64,
    /// Ring numbers up to here are durably reserved.
    pub(crate) reserved: u64,
    /// Ring numbers up to here are reserved or being reserved.
    pub(crate) reserving: u64,
    /// The only nodes that may be in a ring with this member, if the host has set a restriction.
    allowed: Option<BTreeSet<NodeId>>,
    /// The nodes that are temporarily banned.
    pub(crate) bans: BTreeMap<NodeId, NodeBan>,
    /// For each node, how often it has been banned because it did not agree on a ring's members.
    /// The count restarts when the node is in a ring with this member again.
    pub(crate) ban_counts: BTreeMap<NodeId, u32>,
    /// See [`Input::Preferred`].
    pub(crate) preferred: BTreeSet<NodeId>,
    /// The token, while this member holds it.
    pub(crate) held_token: Option<Token>,
    /// The last token sent, and its recipient, for retransmission.
    pub(crate) last_sent_token: Option<(NodeId, Bytes)>,
    /// The member that is delaying the ring, the time at which it got stuck, and the packet that it
    /// is stuck at. The first element tracks received packets, and the second tracks stored
    /// packets.
    pub(crate) stuck: [Option<(NodeId, Time, u64)>; 2],
    pub(crate) confirmations: RingConfirmationQueue,
    pub(crate) token_hold: IdleTokenState,
    /// When this member last passed the token on.
    pub(crate) token_passed_at: Time,
    /// Joins are ignored until this time, because they may be stale ones that queued up while this
    /// process was paused.
    ignore_joins_until: Time,
    has_left: bool,
    pub(crate) metrics: RingMetrics,
}

#[derive(Clone, Debug, Hash)]
pub(crate) enum ProtocolState {
    /// The nodes are agreeing on the members of the next ring.
    Gather(GatherState),
    /// All members have agreed, and the commit token is circulating.
    Commit(PendingRing),
    /// The members are exchanging the missing packets of their old rings.
    Recovery(Box<RecoveryState>),
    /// The ring is installed, and delivers messages.
    Operational,
}

impl ProtocolState {
    /// The members of the current ring, or the candidates for the next one.
    pub(crate) fn members(&self, installed: &RingOrderingState) -> BTreeSet<NodeId> {
        match self {
            ProtocolState::Operational => installed.members.iter().copied().collect(),
            ProtocolState::Gather(gather) => gather.nodes.clone(),
            ProtocolState::Commit(ring) => ring.nodes(),
            ProtocolState::Recovery(recovery) => {
                recovery.new_ring.members.iter().copied().collect()
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum TimerKind {
    TokenLoss,
    Retransmit,
    Join,
    Consensus,
    Settle,
    Hold,
    Merge,
}

impl Ring {
    /// Starts a member. `reserved` is the last number persisted for [`Output::Reserve`], or 0 on a
    /// new disk.
    #[must_use]
    pub fn start(config: Config, reserved: u64, now: Time, out: &mut Vec<Output>) -> Ring {
        let mut ring = Ring {
            config,
            timers: Timers::default(),
            state: ProtocolState::Operational,
            installed_ring: RingOrderingState::default(),
            obligation_set: BTreeSet::new(),
            safe: 0,
            reported_stored: 0,
            send_queue: SendQueue::default(),
            reassembler: Reassembler::default(),
            // The previous run may have used any number that it reserved.
            highest_ring_number: reserved,
            reserved,
            reserving: reserved,
            allowed: None,
            bans: BTreeMap::new(),
            ban_counts: BTreeMap::new(),
            preferred: BTreeSet::new(),
            held_token: None,
            last_sent_token: None,
            stuck: [None; 2],
            confirmations: RingConfirmationQueue::default(),
            token_hold: IdleTokenState::default(),
            token_passed_at: now,
            ignore_joins_until: Time::ZERO,
            has_left: false,
            metrics: RingMetrics::default(),
        };
        ring.reserve_ring_numbers(out);
        let (nodes, failed) = ([ring.config.me].into(), BTreeSet::new());
        ring.enter_gather(now, nodes, failed, "it has started", out);
        ring
    }

    /// The id of the installed ring. Its number is 0 if no ring has been installed yet.
    #[must_use]
    pub fn id(&self) -> RingId {
        self.installed_ring.id
    }

    /// The members of the installed ring.
    #[must_use]
    pub fn members(&self) -> &[NodeId] {
        &self.installed_ring.members
    }

    /// The recipients of [`Output::Cast`]: the members of the installed ring or, during recovery,
    /// of the new ring.
    #[must_use]
    pub fn broadcast_recipients(&self) -> &[NodeId] {
        match &self.state {
            ProtocolState::Recovery(recovery) => &recovery.new_ring.members,
            ProtocolState::Gather(_) | ProtocolState::Commit(_) | ProtocolState::Operational => {
                &self.installed_ring.members
            }
        }
    }

    /// Whether the installed ring is operational.
    #[must_use]
    pub fn is_operational(&self) -> bool {
        matches!(self.state, ProtocolState::Operational)
    }

    /// The ring's metrics.
    #[must_use]
    pub fn metrics(&self) -> &RingMetrics {
        &self.metrics
    }

    /// The number of bytes waiting for the token.
    #[must_use]
    pub fn backlog(&self) -> u64 {
        self.send_queue.backlog_bytes()
    }

    /// Reserves ring numbers in advance, so that a new ring does not wait for the disk.
    pub(crate) fn reserve_ring_numbers(&mut self, out: &mut Vec<Output>) {
        if self.highest_ring_number + RING_NUMBERS_PER_WRITE / 2 > self.reserving {
            self.reserving = self.highest_ring_number + RING_NUMBERS_PER_WRITE;
            out.push(Output::Reserve { number: self.reserving });
        }
    }

    /// Causes a harmless write, with which the host can measure its disk's latency.
    pub(crate) fn probe_disk_latency(&mut self, out: &mut Vec<Output>) {
        self.reserving += 1;
        out.push(Output::Reserve { number: self.reserving });
    }

    fn handle_datagram(
        &mut self,
        now: Time,
        from: NodeId,
        datagram: &Bytes,
        out: &mut Vec<Output>,
    ) {
        if from == self.config.me || !self.is_node_allowed(from) {
            return;
        }
        let message = match Message::decode(datagram) {
            Ok(message) => message,
            Err(why) => return out.push(Output::Event(DiagnosticEvent::Refused { from, why })),
        };
        if message.ring_number() > self.highest_ring_number + RINGS_AHEAD_MAX {
            let why = "the ring number is implausibly high";
            return out.push(Output::Event(DiagnosticEvent::Refused { from, why }));
        }
        if let Message::Join(join) = &message {
            self.lift_expiring_ban(now, from, join);
        }
        let is_expelled = self.bans.get(&from).is_some_and(|ban| now < ban.until);
        if let Message::Join(join) = &message {
            self.reciprocate_ban(now, from, join);
        }
        if is_expelled {
            return;
        }
        match message {
            Message::Packet(packet) => self.handle_packet(from, packet, out),
            Message::Token(token) => self.handle_token(now, from, token, out),
            Message::Join(join) => self.handle_join_if_valid(now, from, join, out),
            Message::Commit(commit) => self.handle_commit_token(now, commit, out),
            Message::Presence(ring) => self.handle_foreign_presence(now, from, ring, out),
            Message::Release(ring) => {
                if ring == self.installed_ring.id {
                    self.release_token(now, out);
                }
            }
            Message::Stored(ring, upto) => {
                if let Some(state) = self.ordering_state_of_ring(ring) {
                    state.record_member_stored(from, upto);
                    self.advance_safe_mark(out);
                }
            }
            Message::Safe(ring, upto) => {
                if let Some(state) = self.ordering_state_of_ring(ring) {
                    state.record_all_stored(upto);
                    self.advance_safe_mark(out);
                }
            }
            Message::Leave(ring) => {
                if ring == self.installed_ring.id {
                    self.handle_node_exit(now, from, out);
                }
            }
        }
    }

    /// Handles a packet. Packets and tokens of other rings are ignored, because they may be long
    /// delayed. Rings discover each other through their representatives' announcements.
    fn handle_packet(&mut self, from: NodeId, packet: DataPacket, out: &mut Vec<Output>) {
        let Some(state) = self.ordering_state_of_ring(packet.ring) else { return };
        if state.members.binary_search(&packet.sender).is_err() {
            let why = "the packet's sender is not a member";
            return out.push(Output::Event(DiagnosticEvent::Refused { from, why }));
        }
        let is_last = packet.seq > state.store.highest_seq();
        if state.proves_token_received(&packet) {
            if self.held_token.is_some() {
                let why = "a new packet arrived while this member holds the token";
                return out.push(Output::Event(DiagnosticEvent::Refused { from, why }));
            }
            self.timers.clear(TimerKind::Retransmit); // a new packet proves the token arrived
            if is_last {
                self.token_hold.record_packet(&packet);
            }
        }
        if let ProtocolState::Recovery(recovery) = &mut self.state {
            recovery.store_packet(packet, &mut self.installed_ring);
        } else {
            self.installed_ring.store.insert(packet);
            self.deliver(out);
        }
    }

    fn handle_token(&mut self, now: Time, from: NodeId, token: Token, out: &mut Vec<Output>) {
        let Some(state) = self.ordering_state_of_ring(token.ring) else { return };
        match state.accept_token_if_new(&token) {
            Ok(false) => {}
            Ok(true) if self.is_operational() => {
                self.metrics.rotations += 1;
                self.metrics.rotation = now.since(self.token_passed_at);
                self.handle_token_visit(now, token, out);
            }
            Ok(true) => self.handle_recovery_token(now, token, out),
            Err(why) => out.push(Output::Event(DiagnosticEvent::Refused { from, why })),
        }
    }

    /// The ring with this id, if this member is using it or about to install it.
    fn ordering_state_of_ring(&mut self, id: RingId) -> Option<&mut RingOrderingState> {
        let state = match &mut self.state {
            ProtocolState::Operational => &mut self.installed_ring,
            ProtocolState::Recovery(recovery) => &mut recovery.new_ring,
            ProtocolState::Gather(_) | ProtocolState::Commit(_) => return None,
        };
        (state.id == id).then_some(state)
    }

    /// Handles the announcement of another ring by starting a merge.
    fn handle_foreign_presence(
        &mut self,
        now: Time,
        from: NodeId,
        ring: RingId,
        out: &mut Vec<Output>,
    ) {
        let (mut nodes, failed) = match &self.state {
            // A member of this ring may have sent the announcement before it joined.
            ProtocolState::Operational
                if ring <= self.installed_ring.id && self.has_member(from) =>
            {
                return;
            }
            ProtocolState::Operational => {
                (self.installed_ring.members.iter().copied().collect(), BTreeSet::new())
            }
            ProtocolState::Gather(gather) => (gather.nodes.clone(), gather.failed.clone()),
            ProtocolState::Commit(_) | ProtocolState::Recovery(_) => return,
        };
        self.highest_ring_number = self.highest_ring_number.max(ring.seq);
        if nodes.insert(from) || self.is_operational() {
            self.enter_gather(now, nodes, failed, "another ring was detected", out);
            if let ProtocolState::Gather(gather) = &mut self.state {
                gather.record_received_from(from);
            }
        }
    }

    /// Whether a node may be in a ring with this member.
    pub(crate) fn is_node_allowed(&self, node: NodeId) -> bool {
        node == self.config.me
            || self.allowed.as_ref().is_none_or(|allowed| allowed.contains(&node))
    }

    pub(crate) fn has_member(&self, node: NodeId) -> bool {
        self.installed_ring.members.binary_search(&node).is_ok()
    }

    /// Handles the exit of another node's process.
    fn handle_node_exit(&mut self, now: Time, node: NodeId, out: &mut Vec<Output>) {
        let nodes = self.state.members(&self.installed_ring);
        let mut failed = match &self.state {
            ProtocolState::Gather(gather) => gather.failed.clone(),
            ProtocolState::Commit(_) | ProtocolState::Recovery(_) | ProtocolState::Operational => {
                BTreeSet::new()
            }
        };
        // Before the first ring, the other node may just not have started yet.
        let has_ring = !self.installed_ring.members.is_empty();
        if has_ring && nodes.contains(&node) && node != self.config.me && failed.insert(node) {
            self.enter_gather(now, nodes, failed, "a process has ended", out);
        }
    }

    fn handle_timeout(&mut self, now: Time, timer: TimerKind, out: &mut Vec<Output>) {
        match timer {
            TimerKind::TokenLoss => {
                out.push(Output::Event(DiagnosticEvent::TokenLost));
                self.metrics.tokens_lost += 1;
                let nodes = self.state.members(&self.installed_ring);
                self.enter_gather(now, nodes, BTreeSet::new(), "the token is lost", out);
            }
            TimerKind::Retransmit => {
                if let Some((to, datagram)) = self.last_sent_token.clone() {
                    self.metrics.tokens_resent += 1;
                    out.push(Output::Send { to, datagram });
                    self.timers.set(TimerKind::Retransmit, now + self.config.timing.retransmit);
                }
            }
            TimerKind::Join => self.send_join(now, out),
            TimerKind::Consensus => self.handle_consensus_timeout(now, out),
            TimerKind::Settle => self.stop_waiting_for_silent(now, out),
            TimerKind::Hold => self.release_token(now, out),
            TimerKind::Merge => self.announce_presence(now, out),
        }
    }

    /// Detects that this process was paused, in which case the datagrams in the socket buffers are
    /// stale.
    fn detect_process_pause(&mut self, now: Time, out: &mut Vec<Output>) {
        let late = self.timers.deadline().map_or(0, |deadline| now.0.saturating_sub(deadline.0));
        if now >= self.ignore_joins_until
            && u128::from(late) > self.config.timing.token.as_nanos() / 2
        {
            self.ignore_joins_until = now + self.config.timing.join;
            out.push(Output::Event(DiagnosticEvent::Paused));
        }
    }

    fn handle_join_if_valid(
        &mut self,
        now: Time,
        from: NodeId,
        join: JoinMessage,
        out: &mut Vec<Output>,
    ) {
        if now >= self.ignore_joins_until && join.nodes.contains(&from) {
            self.handle_join(now, from, &join, out);
        }
    }
}

impl Machine for Ring {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if self.has_left {
            return;
        }
        self.detect_process_pause(now, out);
        match input {
            Input::TimerExpired => {
                while let Some(timer) = self.timers.expired(now) {
                    self.handle_timeout(now, timer, out);
                }
            }
            Input::Received { from, datagram } => self.handle_datagram(now, from, &datagram, out),
            Input::Closed { node } => self.handle_node_exit(now, node, out),
            Input::Opened => self.send_join(now, out),
            Input::Preferred(nodes) => self.preferred = nodes.into_iter().collect(),
            Input::Allowed(nodes) => {
                self.allowed = Some(nodes.into_iter().collect());
                if self
                    .state
                    .members(&self.installed_ring)
                    .iter()
                    .any(|node| !self.is_node_allowed(*node))
                {
                    let nodes = self.state.members(&self.installed_ring);
                    self.enter_gather(now, nodes, BTreeSet::new(), "a member was removed", out);
                }
            }
            Input::Submitted(messages) => {
                for (message, guarantee) in messages {
                    let is_good = message.len() <= self.config.limits.message;
                    assert!(is_good, "no member would take a message of this size");
                    self.send_queue.push(message, guarantee);
                }
                self.request_token_if_needed(now, out);
            }
            Input::Stored { ring, seq } => {
                if ring == self.installed_ring.id {
                    self.installed_ring.stored = self.installed_ring.stored.max(seq);
                    self.send_stored_mark(out);
                }
            }
            Input::Reserved { number } => {
                self.reserved = self.reserved.max(number);
                self.forward_commit_if_durable(now, out);
            }
            Input::Confirm { number } => {
                self.confirmations.request(number);
                self.acquire_token(now, out);
            }
            Input::Leave => {
                let datagram = Message::Leave(self.installed_ring.id).encode();
                out.push(Output::Announce { datagram });
                self.has_left = true;
            }
        }
    }

    fn deadline(&self) -> Option<Time> {
        if self.has_left { None } else { self.timers.deadline() }
    }
}

/// The largest plausible jump in ring numbers. Even a new node that meets a long-running ring sees
/// a smaller jump. Every member persists the largest number that it sees, so without this limit a
/// single bogus number could use up the whole range of ring numbers.
const RINGS_AHEAD_MAX: u64 = 1 << 40;
/// How many ring numbers are reserved with one disk write.
const RING_NUMBERS_PER_WRITE: u64 = 1 << 12;
