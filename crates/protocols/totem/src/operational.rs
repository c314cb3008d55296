//! Operational: members send and deliver messages.

use crate::confirmations::RingConfirmationQueue;
use crate::contract::{DeliveredMessage, DiagnosticEvent, Output};
use crate::frames::PACKET_HEADER;
use crate::gather::NodeBan;
use crate::message::{DataPacket, DataPacketKind, LowWaterMark, Message, Token};
use crate::packing::{RECORD_HEADER, SendQueue};
use crate::ring::{ProtocolState, Ring, TimerKind};
use crate::ring_state::PacketSource;
use base::Time;
use std::collections::BTreeSet;

/// The source of this member's new messages.
struct SendQueueSource<'a> {
    sending: &'a mut SendQueue,
    size_max: usize,
    kind: DataPacketKind,
}

impl PacketSource for SendQueueSource<'_> {
    fn backlog(&self) -> u64 {
        self.sending.backlog_bytes()
    }

    fn fill(&mut self, frame: &mut Vec<u8>) -> bool {
        let is_there = !self.sending.is_empty();
        self.sending.fill_datagram(frame, self.size_max);
        is_there
    }

    fn kind(&self) -> DataPacketKind {
        self.kind
    }
}

impl Ring {
    /// Starts normal operation in a newly installed ring. This member holds the token.
    pub(crate) fn enter_operational(&mut self, now: Time, token: Token, out: &mut Vec<Output>) {
        self.timers = base::Timers::default();
        if self.installed_ring.members.first() == Some(&self.config.me) {
            self.timers.set(TimerKind::Merge, now + self.config.timing.merge);
        }
        self.confirmations = RingConfirmationQueue::default(); // they concerned the previous ring
        self.deliver(out); // messages from members that installed the ring earlier
        let next = self.installed_ring.successor(self.config.me);
        if next == self.config.me {
            return self.handle_token_visit(now, token, out);
        }
        // Only forward the token, because this member has already processed it. Processing it again
        // would look like a full rotation, and this member would discard packets that others lack.
        self.forward_token(now, token, next, out);
        self.request_token_if_needed(now, out); // the token does not show this backlog yet
    }

    /// Handles the token: sends packets, passes the token on, and only then delivers messages, so
    /// that the next member does not have to wait for the deliveries.
    pub(crate) fn handle_token_visit(
        &mut self,
        now: Time,
        mut token: Token,
        out: &mut Vec<Output>,
    ) {
        let me = self.config.me;
        let next = self.installed_ring.successor(me);
        debug_assert_eq!(token.ring, self.installed_ring.id, "a token orders only its own ring");
        let is_wanted = self.token_hold.take_release_request();
        let is_lone = !is_wanted && self.is_sole_sender(&token);
        loop {
            let limits = self.config.limits;
            let kind = if is_lone { DataPacketKind::Lone } else { DataPacketKind::New };
            let size_max = limits.datagram.max(PACKET_HEADER + RECORD_HEADER + 1);
            let mut source = SendQueueSource { sending: &mut self.send_queue, size_max, kind };
            let mut packets = Vec::new();
            let here = (now, me);
            let visit = self.installed_ring.process_token(
                here,
                &mut token,
                &limits,
                &mut source,
                &mut packets,
            );
            self.metrics.resent += visit.resent;
            let has_sent = !packets.is_empty();
            let is_safer = visit.safe > self.safe;
            self.safe = self.safe.max(visit.safe);
            if next == me {
                token.hop += 1;
                // A single-member ring: process the token again immediately, until nothing changes.
                self.deliver(out);
                self.report_safe_mark(is_safer, out);
                self.confirmations.record_token_visit(visit.has_rotated, token.seq);
                self.emit_confirmations(out);
                if has_sent || is_safer || self.confirmations.need_token() {
                    continue;
                }
                self.held_token = Some(token);
                return;
            }
            out.extend(packets.into_iter().map(|datagram| Output::Cast { datagram }));
            let (marks, seq) = ([token.aru, self.installed_ring.lowest_stored(&token)], token.seq);
            if !is_wanted && self.should_hold_token(&token, &visit, is_lone && has_sent) {
                self.hold_token(now, token, visit.is_safe_known, out);
            } else {
                self.forward_token(now, token, next, out);
            }
            self.deliver(out);
            self.report_safe_mark(is_safer, out);
            self.confirmations.record_token_visit(visit.has_rotated, seq);
            self.emit_confirmations(out);
            if self.confirmations.need_token() {
                self.acquire_token(now, out);
            }
            return self.expel_member_if_stuck(now, marks, out);
        }
    }

    fn report_safe_mark(&self, is_safer: bool, out: &mut Vec<Output>) {
        if is_safer {
            out.push(Output::Safe { seq: self.safe });
        }
    }

    /// Emits `Confirmed` for each confirmation request that is complete.
    pub(crate) fn emit_confirmations(&mut self, out: &mut Vec<Output>) {
        while let Some(number) = self.confirmations.pop_confirmed(self.safe) {
            out.push(Output::Confirmed { number });
        }
    }

    /// Requests the token if this member has something to send.
    pub(crate) fn request_token_if_needed(&mut self, now: Time, out: &mut Vec<Output>) {
        if !self.send_queue.is_empty() {
            self.acquire_token(now, out);
        }
    }

    /// Delivers the next messages, up to the first missing packet.
    pub(crate) fn deliver(&mut self, out: &mut Vec<Output>) {
        while let Some(packet) =
            self.installed_ring.store.get(self.installed_ring.delivered + 1).cloned()
        {
            self.installed_ring.delivered += 1;
            self.unpack_and_deliver(&packet, out);
        }
    }

    /// Unpacks and delivers the messages in a packet.
    pub(crate) fn unpack_and_deliver(&mut self, packet: &DataPacket, out: &mut Vec<Output>) {
        if packet.kind == DataPacketKind::Recovered {
            return;
        }
        let DataPacket { seq, sender, .. } = *packet;
        let mut last_message = None;
        let opened = self.reassembler.unpack(
            sender,
            packet.body(),
            self.config.limits.message,
            |message, guarantee| {
                last_message = Some(seq);
                out.push(Output::Deliver(DeliveredMessage { seq, sender, message, guarantee }));
            },
        );
        if let Some(seq) = last_message {
            self.installed_ring.record_message_end(seq);
        }
        if let Err(why) = opened {
            out.push(Output::Event(DiagnosticEvent::Refused { from: sender, why }));
        }
    }

    /// Tracks the member that is delaying the ring, and expels it if it makes no progress. Progress
    /// in receiving and progress in storing are tracked separately. On a busy ring there is always
    /// some member that briefly lacks a packet, and such a member must not hide another one whose
    /// disk has stalled.
    fn expel_member_if_stuck(
        &mut self,
        now: Time,
        marks: [LowWaterMark; 2],
        out: &mut Vec<Output>,
    ) {
        let me = self.config.me;
        let mut expelled = None;
        for (stuck, mark) in self.stuck.iter_mut().zip(marks) {
            let lags = mark.by.filter(|node| *node != me).map(|node| (node, mark.upto));
            match (lags, *stuck) {
                (Some((node, upto)), Some((before, since, at))) if before == node && at == upto => {
                    if now.since(since) > self.config.timing.stuck {
                        expelled = Some(node);
                    }
                }
                _ => *stuck = lags.map(|(node, upto)| (node, now, upto)),
            }
        }
        if let Some(node) = expelled {
            out.push(Output::Event(DiagnosticEvent::Expelled { node }));
            self.bans.insert(node, NodeBan::new(now, self.config.timing.quarantine));
            let nodes = self.installed_ring.members.iter().copied().collect();
            self.enter_gather(now, nodes, BTreeSet::new(), "a member makes no progress", out);
        }
    }

    /// Announces this ring to new nodes and to nodes of other rings.
    pub(crate) fn announce_presence(&mut self, now: Time, out: &mut Vec<Output>) {
        if matches!(self.state, ProtocolState::Operational) {
            let datagram = Message::Presence(self.installed_ring.id).encode();
            out.push(Output::Announce { datagram });
            self.timers.set(TimerKind::Merge, now + self.config.timing.merge);
        }
    }
}
