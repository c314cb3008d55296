//! Sends and receives datagrams, and gossips updates.

use crate::config::Config;
use crate::contract::Output;
use crate::id::{MemberId, Name, ShortMemberId};
use crate::queue::{EncodedUpdate, UpdateSubject};
use crate::record::MemberClaim;
use crate::swim::{LifecycleStage, Swim, Timer};
use crate::wire::{
    self, DATAGRAM_BUDGET, DatagramHeader, DatagramKind, GossipUpdate, PingReqTarget, RUMOUR_MAX,
    Rumour,
};
use base::Time;
use bytes::Bytes;
use std::net::SocketAddr;

/// The destination of a datagram.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recipient {
    pub(crate) short: ShortMemberId,
    pub(crate) address: SocketAddr,
}

impl Swim {
    pub(crate) fn recipient(&self, id: MemberId) -> Option<Recipient> {
        let member = self.members.get(id)?;
        Some(Recipient { short: id.short(), address: member.record.address })
    }

    /// Sends a datagram, with as many piggybacked updates as fit. If this member considers the
    /// recipient not alive, that claim goes first, so that the recipient can refute it (Lifeguard's
    /// buddy system).
    pub(crate) fn send_datagram(
        &mut self,
        to: Recipient,
        kind: DatagramKind,
        number: u16,
        target: Option<PingReqTarget>,
        out: &mut Vec<Output>,
    ) {
        self.send_claim(to, (kind, number, target), self.non_alive_claim(to), out);
    }

    /// Like `send_datagram`, with a specific claim that the recipient must get.
    pub(crate) fn send_claim(
        &mut self,
        to: Recipient,
        purpose: (DatagramKind, u16, Option<PingReqTarget>),
        claim: Option<MemberClaim>,
        out: &mut Vec<Output>,
    ) {
        let claim = claim.map(|claim| wire::encode(&GossipUpdate::Claim(claim)));
        self.send_encoded(to, purpose, &claim.unwrap_or_default(), out);
    }

    /// Sends a datagram that begins with these encoded updates.
    fn send_encoded(
        &mut self,
        to: Recipient,
        (kind, number, target): (DatagramKind, u16, Option<PingReqTarget>),
        updates: &[u8],
        out: &mut Vec<Output>,
    ) {
        let header = DatagramHeader {
            cluster: self.cluster,
            kind: kind as u8,
            number,
            from: self.me.short(),
            to: to.short,
            digest: self.members.digest(),
            host_state_hash: self.host_state_hash,
            relay: target,
        };
        let mut bytes = Vec::with_capacity(DATAGRAM_BUDGET);
        wire::encode_into(&header, &mut bytes);
        bytes.extend_from_slice(updates);
        let digits = (self.live_member_count() as u64).checked_ilog10().unwrap_or(0) + 1;
        self.queue.fill_datagram(
            &mut bytes,
            DATAGRAM_BUDGET,
            self.config.transmissions * (digits + 1),
        );
        out.push(Output::Datagram { to: to.address, bytes: bytes.into() });
    }

    /// If the recipient is not considered alive, the claim that says so.
    fn non_alive_claim(&self, to: Recipient) -> Option<MemberClaim> {
        let id = self.members.resolve_short_id(to.short, Some(to.address))?;
        let is_alive = self.members.get(id)?.state == crate::MemberLiveness::Alive;
        if is_alive || self.suspicions.get(&id).is_some_and(|suspicion| suspicion.is_private) {
            return None;
        }
        self.current_claim(id)
    }

    pub(crate) fn receive_datagram(
        &mut self,
        now: Time,
        from: SocketAddr,
        bytes: &[u8],
        out: &mut Vec<Output>,
    ) {
        let Some((header, update)) = wire::decode_datagram(bytes) else {
            self.counters.damaged += 1;
            return;
        };
        if header.cluster != self.cluster {
            self.counters.strangers += 1;
            return;
        }
        // Drop a datagram if it is addressed to another member that used this address earlier, or
        // if this member sent it itself.
        if header.to != self.me.short() || header.from == self.me.short() {
            return;
        }
        let sender = self.members.resolve_short_id(header.from, Some(from));
        self.record_datagram_from(now, sender, out);
        for update in update {
            match update {
                GossipUpdate::Claim(claim) => self.handle_claim(now, claim, out),
                GossipUpdate::Rumour(rumour) => self.receive_rumour(now, rumour, out),
            }
        }
        // Waking up for the relay timer would cost about as much as receiving another datagram.
        if self.held.fills_datagram() && self.held.relayed_at + self.config.batch <= now {
            self.relay_held_rumours(now, out);
        }
        let back = Recipient { short: header.from, address: from };
        match DatagramKind::from_number(header.kind) {
            Some(DatagramKind::Ping) => {
                self.send_datagram(back, DatagramKind::Ack, header.number, None, out)
            }
            Some(DatagramKind::Ack) => self.handle_ack(now, &header, sender, out),
            Some(DatagramKind::Relay) => self.handle_ping_req(now, back, &header, out),
            Some(DatagramKind::Nack) => self.handle_nack(header.number),
            Some(DatagramKind::Gossip) | None => {}
        }
        if let Some(id) = sender {
            if DatagramKind::from_number(header.kind) == Some(DatagramKind::Ack) {
                self.compare_digests(now, id, from, header.digest, out);
            }
            if let (Some(hash), Some(name)) = (header.host_state_hash, self.name_of(header.from)) {
                out.push(Output::Knows { name, hash });
            }
        }
    }

    /// Resolves a short ID to a name.
    pub(crate) fn name_of(&self, short: ShortMemberId) -> Option<Name> {
        let id = self.members.resolve_short_id(short, None)?;
        self.members.get(id).map(|member| member.record.name.clone())
    }

    /// Gossips an update: immediately to a few members, and then piggybacked on datagrams for a
    /// while.
    pub(crate) fn queue_update(&mut self, now: Time, update: &GossipUpdate) {
        let EncodedUpdate { subject, version, bytes } = encode_update(update);
        self.queue.put(subject, version, bytes);
        self.timers.set_no_later_than(Timer::Flush, now + self.config.batch);
    }

    /// Sends new updates to a few members.
    pub(crate) fn flush_new_updates(&mut self, now: Time, out: &mut Vec<Output>) {
        self.send_updates(self.config.fanout, 0, out);
        if self.queue.has_unsent() {
            self.timers.set(Timer::Flush, now + self.config.batch);
        }
        if !self.queue.is_empty() {
            self.timers.set_no_later_than(Timer::Gossip, now + self.config.gossip_interval);
        }
    }

    /// Retransmits the queued updates.
    pub(crate) fn retransmit_updates(&mut self, now: Time, out: &mut Vec<Output>) {
        self.send_updates(self.config.fanout.div_ceil(2), 1, out);
        if !self.queue.is_empty() {
            self.timers.set(Timer::Gossip, now + self.config.gossip_interval);
        }
    }

    /// Sends the queued updates to `count` members.
    fn send_updates(&mut self, count: usize, after: usize, out: &mut Vec<Output>) {
        for to in self.gossip_targets(count, after) {
            if !self.queue.is_empty() {
                self.send_datagram(to, DatagramKind::Gossip, 0, None, out);
            }
        }
    }

    /// Sends each batch of held rumours whole to a few members, so that the successor gets all.
    pub(crate) fn relay_held_rumours(&mut self, now: Time, out: &mut Vec<Output>) {
        self.timers.clear(Timer::Relay);
        self.held.relayed_at = now;
        for _ in 0..BATCHES_MAX {
            let batch = self.held.take_batch();
            let mut bytes = Vec::with_capacity(DATAGRAM_BUDGET);
            for update in &batch {
                bytes.extend_from_slice(&update.bytes);
            }
            for to in self.gossip_targets(self.config.fanout, 0) {
                self.send_encoded(to, (DatagramKind::Gossip, 0, None), &bytes, out);
            }
            if self.queue.len() < BACKLOG_MAX {
                let sent = self.config.fanout as u32;
                batch.into_iter().for_each(|update| self.queue.put_sent(update, sent));
                self.timers.set_no_later_than(Timer::Gossip, now + self.config.gossip_interval);
            }
            if !self.held.fills_datagram() {
                break;
            }
        }
        if !self.held.is_empty() {
            self.schedule_relay(now);
        }
    }

    fn schedule_relay(&mut self, now: Time) {
        let Config { batch, gossip_interval, .. } = self.config;
        let delay = if self.held.fills_datagram() { batch } else { gossip_interval };
        self.timers.set_no_later_than(Timer::Relay, now + delay);
    }

    /// Picks `count` members. One is always the member that is `after + 1` places after this one on
    /// the ring, and the others are random. Every member is that many places after some other
    /// member, so none is missed. Purely random targets would miss one member in thousands.
    fn gossip_targets(&mut self, count: usize, after: usize) -> Vec<Recipient> {
        let next = self.members.successors(after + 1).last();
        let mut receivers = self.members.random_live_peers(count - 1, next, &mut self.rng);
        receivers.extend(next);
        receivers.into_iter().filter_map(|id| self.recipient(id)).collect()
    }

    pub(crate) fn spread_rumour(&mut self, now: Time, subject: u64, bytes: Bytes) {
        assert!(bytes.len() <= RUMOUR_MAX, "a rumour has at most {RUMOUR_MAX} bytes");
        self.last_rumour += 1;
        let (origin, generation) = (self.me, self.me().generation);
        let rumour = Rumour { origin, generation, number: self.last_rumour, subject, bytes };
        self.queue_update(now, &GossipUpdate::Rumour(rumour));
    }

    fn receive_rumour(&mut self, now: Time, rumour: Rumour, out: &mut Vec<Output>) {
        let is_known = self.members.get(rumour.origin).is_some();
        let is_bounded =
            self.rumours.origin_count() < self.members.live_peer_count() + NEWCOMERS_MAX;
        if rumour.origin == self.me
            || !(is_known || is_bounded)
            || matches!(self.stage, LifecycleStage::Leaving(_))
            || !self.rumours.record_arrival(&rumour)
        {
            return;
        }
        out.push(Output::Heard(rumour.bytes.clone()));
        let update = GossipUpdate::Rumour(rumour);
        if self.held.count_arrival(now, self.config.gossip_interval) {
            self.held.push(encode_update(&update));
            self.schedule_relay(now);
        } else {
            self.queue_update(now, &update);
        }
    }
}

fn encode_update(update: &GossipUpdate) -> EncodedUpdate {
    let (subject, version, payload) = match update {
        GossipUpdate::Claim(claim) => {
            (UpdateSubject::Member(claim.record.id()), claim.record.version(), &claim.record.meta)
        }
        GossipUpdate::Rumour(rumour) => (
            UpdateSubject::Rumour(rumour.origin, rumour.subject),
            (rumour.generation, rumour.number),
            &rumour.bytes,
        ),
    };
    let mut bytes = Vec::with_capacity(UPDATE_OVERHEAD + payload.len());
    wire::encode_into(update, &mut bytes);
    EncodedUpdate { subject, version, bytes }
}

/// The usual size of an update without its payload, in bytes.
const UPDATE_OVERHEAD: usize = 48;
/// How many batches of held rumours are sent at once. More could overflow the successor's socket.
const BATCHES_MAX: usize = 4;
/// If the queue is this long, relayed rumours are not retransmitted. Their turn would come only
/// after anti-entropy has repaired any loss.
const BACKLOG_MAX: usize = 64;

/// The maximum number of unknown members whose rumours are accepted. The limit bounds memory if the
/// origins of rumours are forged.
pub(crate) const NEWCOMERS_MAX: usize = 256;
