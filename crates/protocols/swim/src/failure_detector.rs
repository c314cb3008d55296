//! The failure detector: decides when to probe which member, and what to try before suspecting a
//! member.
//!
//! An unacknowledged ping is retransmitted four times. From the third attempt on, the member also
//! tries indirect pings (ping-req) and a request over a connection. The target is suspected only if
//! all of these fail.

use crate::contract::{CallId, OutgoingRequest, Output, RequestFailure};
use crate::dissemination::Recipient;
use crate::id::{MemberId, mix};
use crate::record::MemberLiveness;
use crate::swim::{LifecycleStage, RequestPurpose, Swim, Timer};
use crate::wire::{
    self, DatagramHeader, DatagramKind, PingReqTarget, Request, RequestBody, Response,
};
use base::Time;
use bytes::Bytes;
use std::time::Duration;

/// A ping that has not been acknowledged yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Probe {
    pub(crate) subject: MemberId,
    began: Time,
    /// The time between two attempts.
    retry_interval: Duration,
    /// How many times the ping has been sent. Incremented once more after the last attempt.
    attempts: u8,
    /// How many helpers were sent a ping-req and have not responded with a nack.
    pending_helpers: u8,
    /// How the connection attempt failed, if it did.
    tcp_failure: Option<RequestFailure>,
}

/// How many times a ping is sent. At 5 % packet loss, all attempts fail once in 100,000 probes, not
/// counting the indirect pings and the connection.
const PING_ATTEMPTS: u8 = 5;

/// The number of the attempt at which indirect pings and a connection are also tried. These cost
/// ten times as much as a ping, so the number is chosen such that a single lost datagram does not
/// trigger them.
const ALL_WAYS: u8 = 3;

/// Grace period for acks that arrived in time but are still in the host's buffers. The host may
/// read those buffers only after it has fired the timer.
const LAST_CALL: Duration = Duration::from_millis(5);

/// A predecessor's ping counts as missing when it is late by `period / LATE`.
const LATE_PING_DIVISOR: u32 = 5;

/// The longest gap within a series of acks. A member pings in every period.
const ACK_GAP_MAX_PERIODS: u32 = 3;

/// An indirect ping, sent on behalf of another member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IndirectProbe {
    requester: Recipient,
    number: u16,
    subject: MemberId,
}

/// Maximum number of concurrent indirect pings. Only a malicious peer would cause more.
const ERRANDS_MAX: usize = 1024;

impl Swim {
    /// Pings the successors on the ring and, every second period, the next member in the
    /// round-robin order.
    pub(crate) fn run_protocol_period(&mut self, now: Time, out: &mut Vec<Output>) {
        self.timers.set(Timer::ProtocolPeriod, now + self.config.period);
        if matches!(self.stage, LifecycleStage::Leaving(_)) {
            return;
        }
        let mut subjects: Vec<MemberId> =
            self.members.alive_successors(self.config.neighbours).collect();
        self.did_round_robin_probe = !self.did_round_robin_probe;
        if self.did_round_robin_probe {
            subjects.extend(self.members.next_probe_target(&mut self.rng));
        }
        subjects.into_iter().for_each(|id| self.start_probe(now, id, out));
    }

    /// Probes the predecessors whose pings are overdue. A single ping thus lets two neighbours
    /// monitor each other: the sender expects the ack, and the receiver expects the ping.
    pub(crate) fn probe_overdue_predecessors(&mut self, now: Time, out: &mut Vec<Output>) {
        let before: Vec<MemberId> =
            self.members.alive_predecessors(self.config.neighbours).collect();
        self.predecessor_last_seen.retain(|id, _| before.contains(id));
        let late = self.config.period + self.config.period / LATE_PING_DIVISOR;
        for id in before {
            let heard = self.predecessor_last_seen.entry(id).or_insert(now);
            if now.since(*heard) >= late {
                *heard = now;
                self.start_probe(now, id, out);
            }
        }
        let next = self.predecessor_last_seen.values().min().map_or(now, |heard| *heard);
        self.timers.set(Timer::PredecessorPing, next + late);
    }

    /// Starts a probe of a member, unless one is in progress.
    pub(crate) fn start_probe(&mut self, now: Time, id: MemberId, out: &mut Vec<Output>) {
        if self.probes.values().any(|probe| probe.subject == id) {
            return;
        }
        let (Some(to), Some(member)) = (self.recipient(id), self.members.get(id)) else { return };
        let usual = member.round_trip.ack_timeout();
        let pause = usual.clamp(self.config.answer_min, self.config.answer_max);
        let retry_interval = self.health.scale_timeout(pause);
        let number = self.next_sequence_number();
        let probe = Probe {
            subject: id,
            began: now,
            retry_interval,
            attempts: 1,
            pending_helpers: 0,
            tcp_failure: None,
        };
        self.probes.insert(number, probe);
        self.timers.set(Timer::Probe(number), now + retry_interval);
        self.send_datagram(to, DatagramKind::Ping, number, None, out);
    }

    pub(crate) fn next_sequence_number(&mut self) -> u16 {
        loop {
            self.last_sequence_number = self.last_sequence_number.wrapping_add(1);
            let number = &self.last_sequence_number;
            if !self.probes.contains_key(number) && !self.indirect_probes.contains_key(number) {
                return self.last_sequence_number;
            }
        }
    }

    pub(crate) fn probe_again(&mut self, now: Time, number: u16, out: &mut Vec<Output>) {
        let Some(probe) = self.probes.get_mut(&number) else { return };
        let Probe { subject, retry_interval, .. } = *probe;
        probe.attempts += 1;
        let attempts = probe.attempts;
        if attempts > PING_ATTEMPTS + 1 {
            return self.probe_failed(now, number, out);
        }
        if attempts > PING_ATTEMPTS {
            return self.timers.set(Timer::Probe(number), now + LAST_CALL);
        }
        self.timers.set(Timer::Probe(number), now + retry_interval);
        let Some(to) = self.recipient(subject) else { return };
        self.send_datagram(to, DatagramKind::Ping, number, None, out);
        if attempts == ALL_WAYS {
            let within = retry_interval * u32::from(PING_ATTEMPTS + 1 - ALL_WAYS);
            self.send_ping_reqs(number, subject, within, out);
            self.send_request(to, RequestBody::Alive, within, RequestPurpose::Probe(number), out);
        }
    }

    fn send_ping_reqs(
        &mut self,
        number: u16,
        subject: MemberId,
        within: Duration,
        out: &mut Vec<Output>,
    ) {
        let helpers =
            self.members.random_live_peers(self.config.helpers, Some(subject), &mut self.rng);
        if let Some(probe) = self.probes.get_mut(&number) {
            probe.pending_helpers = helpers.len() as u8;
        }
        let within_ms = u16::try_from(within.as_millis()).unwrap_or(u16::MAX);
        for helper in helpers {
            if let Some(to) = self.recipient(helper) {
                let target = PingReqTarget { subject: subject.short(), within_ms };
                self.send_datagram(to, DatagramKind::Relay, number, Some(target), out);
            }
        }
    }

    /// Handles an ack, either direct or relayed by a helper.
    pub(crate) fn handle_ack(
        &mut self,
        now: Time,
        header: &DatagramHeader,
        sender: Option<MemberId>,
        out: &mut Vec<Output>,
    ) {
        let gap_max = self.config.period * ACK_GAP_MAX_PERIODS;
        self.ack_series = match self.ack_series {
            Some((first, last)) if now.since(last) <= gap_max => Some((first, now)),
            Some(_) | None => Some((now, now)),
        };
        if let Some(indirect_probe) = self.indirect_probes.get(&header.number).copied()
            && Some(indirect_probe.subject) == sender
        {
            self.indirect_probes.remove(&header.number);
            self.timers.clear(Timer::IndirectProbe(header.number));
            let target = PingReqTarget { subject: indirect_probe.subject.short(), within_ms: 0 };
            self.send_datagram(
                indirect_probe.requester,
                DatagramKind::Ack,
                indirect_probe.number,
                Some(target),
                out,
            );
        }
        if let Some(sender) = sender {
            self.handle_leave_ack(sender, header.number, out);
        }
        let Some(probe) = self.probes.get(&header.number).copied() else { return };
        let is_relayed = header.relay.is_some_and(|target| target.subject == probe.subject.short());
        if Some(probe.subject) != sender && !is_relayed {
            return;
        }
        if probe.attempts == 1 {
            self.members.record_round_trip(probe.subject, now.since(probe.began));
        }
        self.health.improve();
        self.end_probe(header.number);
    }

    fn end_probe(&mut self, number: u16) {
        self.probes.remove(&number);
        self.timers.clear(Timer::Probe(number));
    }

    /// Handles a nack: a helper got no ack either.
    pub(crate) fn handle_nack(&mut self, number: u16) {
        if let Some(probe) = self.probes.get_mut(&number) {
            probe.pending_helpers = probe.pending_helpers.saturating_sub(1);
        }
    }

    /// Handles the outcome of a connection to an unresponsive member.
    pub(crate) fn handle_tcp_probe_result(
        &mut self,
        now: Time,
        number: u16,
        answer: Result<Bytes, RequestFailure>,
        out: &mut Vec<Output>,
    ) {
        let Some(probe) = self.probes.get_mut(&number) else { return };
        let response = answer.map(|bytes| minicbor::decode::<Response>(&bytes).ok());
        match response {
            Ok(Some(response)) if response.from == probe.subject => {
                self.stalled.remove(&response.from);
                self.end_probe(number);
            }
            // The process has exited, or a different member has this address now.
            Ok(_) | Err(RequestFailure::Refused) => {
                probe.tcp_failure = Some(RequestFailure::Refused);
                self.probe_failed(now, number, out);
            }
            Err(failure) => probe.tcp_failure = Some(failure),
        }
    }

    fn probe_failed(&mut self, now: Time, number: u16, out: &mut Vec<Output>) {
        let Some(probe) = self.probes.get(&number).copied() else { return };
        self.end_probe(number);
        let has_helpers = self.members.live_peer_count() > 1;
        let is_refused = probe.tcp_failure == Some(RequestFailure::Refused);
        if !is_refused {
            self.health.degrade(if has_helpers { probe.pending_helpers } else { 1 });
        }
        let is_deaf = self.last_received < probe.began && !is_refused;
        let why = probe.tcp_failure.unwrap_or(RequestFailure::Unreachable);
        // Wait before suspecting a stalled member. But do not wait if other members already suspect
        // it: they must learn right away that the member is only stalled.
        let is_alive =
            self.members.get(probe.subject).is_some_and(|m| m.state == MemberLiveness::Alive);
        if why == RequestFailure::Stalled && is_alive {
            let since = *self.stalled.entry(probe.subject).or_insert(probe.began);
            if now.since(since) < self.config.hesitation {
                return;
            }
        }
        self.suspect_after_probe(now, probe.subject, why, is_deaf, out);
    }

    /// Handles a ping-req: pings a member on behalf of another.
    pub(crate) fn handle_ping_req(
        &mut self,
        now: Time,
        requester: Recipient,
        header: &DatagramHeader,
        out: &mut Vec<Output>,
    ) {
        let Some(target) = header.relay else { return };
        let subject = self.members.resolve_short_id(target.subject, None);
        let to = subject.and_then(|id| self.recipient(id)).filter(|_| subject != Some(self.me));
        let (Some(subject), Some(to)) = (subject, to) else {
            return self.send_datagram(requester, DatagramKind::Nack, header.number, None, out);
        };
        if self.indirect_probes.len() >= ERRANDS_MAX {
            return;
        }
        let number = self.next_sequence_number();
        self.indirect_probes
            .insert(number, IndirectProbe { requester, number: header.number, subject });
        // Send the nack after four fifths of the requester's timeout, as in Lifeguard, so that it
        // arrives in time.
        let within = Duration::from_millis(u64::from(target.within_ms)) * 4 / 5;
        self.timers.set(Timer::IndirectProbe(number), now + within);
        self.send_datagram(to, DatagramKind::Ping, number, None, out);
    }

    pub(crate) fn indirect_probe_failed(&mut self, number: u16, out: &mut Vec<Output>) {
        if let Some(probe) = self.indirect_probes.remove(&number) {
            self.send_datagram(probe.requester, DatagramKind::Nack, probe.number, None, out);
        }
    }

    /// Whether this member should probe a member that others suspect. The suspect's nearest
    /// predecessors on the ring probe it. Their number is the number of required confirmations plus
    /// one, because one of them may be the accuser. A few members chosen by hash also probe the
    /// suspect, in case the predecessors are dead too.
    pub(crate) fn should_verify_suspect(&self, subject: MemberId) -> bool {
        if self.members.successors(self.config.confirmations + 1).any(|id| id == subject) {
            return true;
        }
        let incarnation = self.members.get(subject).map_or(0, |m| m.record.incarnation);
        let drawn = mix(self.me.0 ^ mix(subject.0 ^ u64::from(incarnation)));
        let place = (u128::from(drawn) * self.live_member_count() as u128) >> 64;
        place < self.config.checkers as u128
    }

    /// Keeps pinging a suspected member. If the member is alive, its ack carries the refutation.
    pub(crate) fn ping_suspect_again(&mut self, now: Time, id: MemberId, out: &mut Vec<Output>) {
        let is_suspect =
            self.members.get(id).is_some_and(|member| member.state == MemberLiveness::Suspect);
        if let Some(to) = self.recipient(id).filter(|_| is_suspect) {
            let since = self.suspicions.get(&id).map_or(now, |suspicion| suspicion.began);
            let pause = (self.config.answer_min * 2).max(now.since(since) / 4);
            self.timers.set(Timer::PingSuspect(id), now + pause);
            let number = self.next_sequence_number();
            self.send_datagram(to, DatagramKind::Ping, number, None, out);
        }
    }

    /// Sends a request over a connection.
    pub(crate) fn send_request(
        &mut self,
        to: Recipient,
        body: RequestBody,
        within: Duration,
        purpose: RequestPurpose,
        out: &mut Vec<Output>,
    ) {
        self.last_call += 1;
        let id = CallId(self.last_call);
        self.calls.insert(id, purpose);
        let request = Request { cluster: self.cluster, to: to.short, body };
        let bytes = wire::encode(&request).into();
        out.push(Output::Ask(OutgoingRequest { id, to: to.address, bytes, within }));
    }
}
