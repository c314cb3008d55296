//! Recovery: members that come from the same old ring reach the same state, before any of them
//! delivers a message of the new ring.
//!
//! The commit token lists the packets that each member has. The member with the longest gap-free
//! sequence of packets retransmits the part of that sequence that other members lack. Every member
//! also retransmits any packets that it has beyond the end of that sequence. Packets that all
//! members lack cannot be recovered. The old packets are wrapped in packets of the new ring, so the
//! new token ensures that all members receive them.
//!
//! # After a gap
//! A gap is a packet that no remaining member has, which implies that its sender has left the ring.
//! Later packets from departed nodes may depend on the missing packet, so they are dropped. Later
//! packets from the remaining members cannot depend on the missing packet, because none of these
//! members ever delivered it. The messages in these later packets are delivered after the
//! transitional configuration.
//!
//! A new ring may break when only some members have installed it. Those members have already
//! delivered the messages after the gap. The other members must deliver the same messages, even if
//! the senders of these messages are not in the next ring. Each member therefore records the
//! senders ([`Ring::obligation_set`]) as soon as it has all packets.
//!
//! Source: Amir et al., 1995, section 6.

use crate::contract::Output;
use crate::message::{CommitToken, DataPacket, DataPacketKind, Message, OldRingState, Token};
use crate::ring::{ProtocolState, Ring};
use crate::ring_state::{PacketSource, RingOrderingState};
use crate::token_hold::IdleTokenState;
use base::{NodeId, Time};
use bytes::Bytes;
use std::collections::{BTreeSet, VecDeque};

/// A new ring whose members are not in the same state yet.
#[derive(Clone, Debug, Hash)]
pub(crate) struct RecoveryState {
    pub(crate) new_ring: RingOrderingState,
    /// The members that were in the same old ring as this member.
    old_ring_members: Vec<NodeId>,
    /// The senders whose messages are delivered even after a gap.
    obligation_set: BTreeSet<NodeId>,
    /// All members of the old ring have stored its packets up to here.
    safe: u64,
    /// Packets of the old ring that others may lack.
    old_packets: OldPacketQueue,
    /// The hop number with which the commit token arrived.
    pub(crate) hop: u64,
    /// Whether the regular token has visited this member.
    pub(crate) has_token: bool,
    /// Whether this member has recorded on the token that it has nothing more to retransmit.
    has_reported_done: bool,
    /// The last packet that wraps an old one, once all members have finished retransmitting.
    end: Option<u64>,
    /// Whether all members had all packets at the token's previous visit.
    all_had_all_packets: bool,
}

#[derive(Clone, Debug, Default, Hash)]
struct OldPacketQueue(VecDeque<Bytes>);

impl PacketSource for OldPacketQueue {
    fn backlog(&self) -> u64 {
        self.0.iter().map(|frame| frame.len() as u64).sum()
    }

    fn fill(&mut self, frame: &mut Vec<u8>) -> bool {
        let Some(old) = self.0.pop_front() else { return false };
        frame.extend_from_slice(&old);
        true
    }

    fn kind(&self) -> DataPacketKind {
        DataPacketKind::Recovered
    }
}

impl RecoveryState {
    pub(crate) fn new(ring: &Ring, commit: &CommitToken) -> RecoveryState {
        let states = states_from_same_ring(ring, commit);
        let mut old_ring_members = Vec::new();
        let mut obligation_set = BTreeSet::new();
        let mut safe = 0;
        for (node, state) in &states {
            old_ring_members.push(*node);
            obligation_set.insert(*node);
            obligation_set.extend(&state.obligation_set);
            safe = safe.max(state.safe);
        }
        RecoveryState {
            new_ring: RingOrderingState::new(commit.ring, commit.members()),
            old_ring_members,
            obligation_set,
            safe,
            old_packets: packets_to_retransmit(ring, &states),
            hop: commit.hop,
            has_token: false,
            has_reported_done: false,
            end: None,
            all_had_all_packets: false,
        }
    }

    /// Stores a packet of the new ring, and unwraps the old ring's packet from it.
    pub(crate) fn store_packet(&mut self, packet: DataPacket, old: &mut RingOrderingState) {
        let inner = (packet.kind == DataPacketKind::Recovered).then(|| packet.body());
        if self.new_ring.store.insert(packet)
            && let Some(inner) = inner
            && let Ok(inner) = DataPacket::decode(&inner)
            && inner.ring == old.id
            && old.members.binary_search(&inner.sender).is_ok()
        {
            old.store.insert(inner);
        }
        self.skip_recovered();
    }

    /// Skips packets that wrap old ones, because they hold no messages for the new ring.
    fn skip_recovered(&mut self) {
        let RingOrderingState { store, delivered, .. } = &mut self.new_ring;
        while store
            .get(*delivered + 1)
            .is_some_and(|packet| packet.kind == DataPacketKind::Recovered)
        {
            *delivered += 1;
        }
    }
}

/// The states of the members that come from this member's old ring, in the order of the token.
fn states_from_same_ring<'c>(
    ring: &Ring,
    commit: &'c CommitToken,
) -> Vec<(NodeId, &'c OldRingState)> {
    let old = &ring.installed_ring;
    let mut states = Vec::new();
    for entry in &commit.entries {
        let Some(state) = &entry.old_ring else { continue };
        let was_in_ring = state.ring == old.id && old.members.contains(&entry.node);
        if entry.node == ring.config.me || was_in_ring {
            states.push((entry.node, state));
        }
    }
    states
}

/// This member's part of the old packets that the other members in `states` may lack.
fn packets_to_retransmit(ring: &Ring, states: &[(NodeId, &OldRingState)]) -> OldPacketQueue {
    let mut frames = VecDeque::new();
    if states.len() < 2 {
        return OldPacketQueue(frames);
    }
    let lowest_aru = states.iter().map(|(_, state)| state.aru).min().unwrap_or(0);
    let highest_aru = states.iter().map(|(_, state)| state.aru).max().unwrap_or(0);
    // Only the first member with the highest aru retransmits the packets up to that aru.
    let first_complete = states.iter().find(|(_, state)| state.aru == highest_aru);
    let fills_gaps = first_complete.is_some_and(|(node, _)| *node == ring.config.me);
    let after = if fills_gaps { lowest_aru } else { highest_aru };
    // Skip the packets that this member has already discarded, regardless of what the other members
    // report. A packet is discarded only when all members have it.
    let store = &ring.installed_ring.store;
    for seq in after.max(store.released_seq()) + 1..=store.highest_seq() {
        if let Some(packet) = store.get(seq) {
            frames.push_back(packet.frame.clone());
        }
    }
    OldPacketQueue(frames)
}

impl Ring {
    /// Handles the token of the new ring.
    pub(crate) fn handle_recovery_token(
        &mut self,
        now: Time,
        mut token: Token,
        out: &mut Vec<Output>,
    ) {
        let ProtocolState::Recovery(recovery) = &mut self.state else { return };
        let (me, limits) = (self.config.me, &self.config.limits);
        recovery.has_token = true;
        let mut packets = Vec::new();
        recovery.new_ring.process_token(
            (now, me),
            &mut token,
            limits,
            &mut recovery.old_packets,
            &mut packets,
        );
        recovery.skip_recovered();
        if recovery.old_packets.0.is_empty() && !recovery.has_reported_done {
            recovery.has_reported_done = true;
            token.recovering = token.recovering.saturating_sub(1);
        }
        let mut is_whole = false;
        if token.recovering == 0 {
            // No member sends new messages until all members know that the retransmissions are
            // finished.
            let end = *recovery.end.get_or_insert(token.seq);
            if recovery.new_ring.store.aru() >= end {
                self.obligation_set.clone_from(&recovery.obligation_set);
                is_whole = token.aru.upto >= end;
            }
        }
        let installs = is_whole && recovery.all_had_all_packets;
        recovery.all_had_all_packets = is_whole;
        out.extend(packets.into_iter().map(|datagram| Output::Cast { datagram }));
        let next = recovery.new_ring.successor(me);
        if installs {
            return self.install_ring(now, token, out);
        }
        token.hop += 1;
        if next == me {
            return self.handle_recovery_token(now, token, out);
        }
        self.send_token(now, next, Message::Token(token).encode(), out);
    }

    /// Installs the ring, once all members have all packets and each member knows that.
    fn install_ring(&mut self, now: Time, token: Token, out: &mut Vec<Output>) {
        let ProtocolState::Recovery(recovery) =
            std::mem::replace(&mut self.state, ProtocolState::Operational)
        else {
            return;
        };
        self.deliver(out);
        if !self.installed_ring.members.is_empty() {
            // The other members may report a safe mark beyond the packets that this member has
            // delivered, so cap it.
            let seq = recovery.safe.min(self.installed_ring.delivered).max(self.safe);
            out.push(Output::Safe { seq });
            out.push(Output::Transitional { members: recovery.old_ring_members });
            self.deliver_after_gaps(&recovery.obligation_set, out);
        }
        let RingOrderingState { id, members, .. } = &recovery.new_ring;
        debug_assert!(id.seq > self.installed_ring.id.seq, "ring numbers only grow");
        debug_assert!(members.contains(&self.config.me), "a member is in its own ring");
        self.installed_ring = recovery.new_ring;
        self.installed_ring.stored = if self.config.stores { 0 } else { u64::MAX };
        self.safe = self.installed_ring.delivered;
        self.reported_stored = self.safe;
        self.token_hold = IdleTokenState::default();
        self.obligation_set.clear();
        self.reassembler.reset_for_new_ring();
        if self.config.carries_over {
            self.send_queue.reset_for_new_ring();
        } else {
            self.send_queue = Default::default();
        }
        self.metrics.rings += 1;
        self.ban_counts.retain(|node, _| !self.installed_ring.members.contains(node));
        let (ring, members) = (self.installed_ring.id, self.installed_ring.members.clone());
        out.push(Output::Regular { ring, members });
        self.reserve_ring_numbers(out);
        self.enter_operational(now, token, out);
    }

    fn deliver_after_gaps(&mut self, obliged: &BTreeSet<NodeId>, out: &mut Vec<Output>) {
        for seq in self.installed_ring.delivered + 1..=self.installed_ring.store.highest_seq() {
            if let Some(packet) = self.installed_ring.store.get(seq).cloned()
                && obliged.contains(&packet.sender)
            {
                self.unpack_and_deliver(&packet, out);
            }
        }
    }
}
