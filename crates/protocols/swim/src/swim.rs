//! One member: its state, and the dispatch of its inputs.
//!
//! The other modules each implement a part of [`Swim`]:
//! [`failure_detector`](crate::failure_detector) probes peers, [`transitions`](crate::transitions)
//! applies claims, [`dissemination`](crate::dissemination) sends and receives datagrams,
//! [`anti_entropy`](crate::anti_entropy) runs anti-entropy, and [`joining`](crate::joining) handles
//! joining and leaving.

use crate::anti_entropy::{AntiEntropyState, extract_host_response};
use crate::config::Config;
use crate::contract::{CallId, Input, Output, RequestFailure};
use crate::failure_detector::{IndirectProbe, Probe};
use crate::health::LocalHealth;
use crate::id::{MemberId, NAME_MAX, Name, hash};
use crate::joining::{LeaveProgress, Seeds};
use crate::members::{MemberEntry, MemberTable};
use crate::name_conflict::NameConflict;
use crate::queue::GossipQueue;
use crate::record::{META_MAX, MemberDescriptor, MemberLiveness};
use crate::relay::HeldRumours;
use crate::round_trip::RttEstimator;
use crate::rumours::ReceivedRumours;
use crate::stalls::StallHistory;
use crate::suspicion::Suspicion;
use crate::timers::Timers;
use base::{Machine, Rng, Time};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// A member of the cluster.
#[derive(Clone, Debug)]
pub struct Swim {
    pub(crate) config: Config,
    pub(crate) rng: Rng,
    /// A hash of the cluster's name, included in all messages.
    pub(crate) cluster: u32,
    pub(crate) me: MemberId,
    pub(crate) stage: LifecycleStage,
    pub(crate) members: MemberTable,
    pub(crate) timers: Timers<Timer>,
    /// The suspicion of each member that is suspect, or that was suspect before it was declared
    /// dead.
    pub(crate) suspicions: BTreeMap<MemberId, Suspicion>,
    pub(crate) queue: GossipQueue,
    pub(crate) probes: BTreeMap<u16, Probe>,
    pub(crate) indirect_probes: BTreeMap<u16, IndirectProbe>,
    /// Members that accept connections but do not respond, and since when.
    pub(crate) stalled: BTreeMap<MemberId, Time>,
    /// The sequence number of the last ping.
    pub(crate) last_sequence_number: u16,
    /// Whether the last period included a round-robin probe in addition to the neighbours.
    pub(crate) did_round_robin_probe: bool,
    /// When a datagram last arrived from each predecessor that should ping this member.
    pub(crate) predecessor_last_seen: BTreeMap<MemberId, Time>,
    pub(crate) health: LocalHealth,
    /// When a message last arrived from any member.
    pub(crate) last_received: Time,
    /// When the current series of acks began, and when its last ack arrived.
    pub(crate) ack_series: Option<(Time, Time)>,
    pub(crate) anti_entropy: AntiEntropyState,
    pub(crate) calls: BTreeMap<CallId, RequestPurpose>,
    pub(crate) last_call: u64,
    pub(crate) seeds: Seeds,
    pub(crate) rumours: ReceivedRumours,
    pub(crate) held: HeldRumours,
    pub(crate) last_rumour: u32,
    /// The latest hash of the host's state.
    pub(crate) host_state_hash: Option<u64>,
    /// Names that a second member has claimed, with that member's address.
    pub(crate) conflicts: BTreeMap<MemberId, SocketAddr>,
    pub(crate) name_conflict: NameConflict,
    pub(crate) stalls: StallHistory,
    pub(crate) counters: Counters,
}

/// The member's lifecycle stage.
#[derive(Clone, Debug)]
pub(crate) enum LifecycleStage {
    Active,
    Leaving(LeaveProgress),
    Gone,
}

/// The kinds of timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// The next protocol period starts.
    ProtocolPeriod,
    /// A predecessor's ping is due.
    PredecessorPing,
    /// A ping has timed out.
    Probe(u16),
    /// A ping sent on behalf of another member has timed out.
    IndirectProbe(u16),
    /// A suspicion expires.
    Suspicion(MemberId),
    /// A suspected member is pinged again.
    PingSuspect(MemberId),
    /// New updates are sent.
    Flush,
    /// Held rumours are relayed.
    Relay,
    /// Queued updates are retransmitted.
    Gossip,
    /// A peer whose digest differed is checked again.
    Compare,
    /// Seeds are retried.
    Seeds,
    /// A dead member is pinged.
    PingDead,
    /// Dead and departed members expire.
    Reap,
    /// This member's leave is announced again.
    AnnounceLeave,
}

/// The purpose of a request over a connection.
#[derive(Clone, Debug)]
pub(crate) enum RequestPurpose {
    /// Finding out why a ping got no ack.
    Probe(u16),
    /// Anti-entropy, with the peer's address and the number of parts.
    Compare(SocketAddr, usize),
    /// Finding out whether another member with this name is alive at this address.
    Rival(SocketAddr),
    /// Pushing newer claims to the peer.
    PushClaims,
    /// A request of the host.
    Host(CallId),
}

/// Counts of dropped messages and local stalls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Messages from other clusters.
    pub strangers: u64,
    /// Messages that were malformed.
    pub damaged: u64,
    /// How often this member's own timers were late.
    pub stalls: u64,
}

/// This member's view of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// Its record.
    pub record: Arc<MemberDescriptor>,
    /// Its state.
    pub state: MemberLiveness,
    /// When it entered that state, by the local clock.
    pub since: Time,
    /// If it is suspect or dead: how its probes failed, and which members reported that.
    pub silence: Option<(RequestFailure, Vec<Name>)>,
    /// Whether the suspicion is private: this member was isolated when the suspicion began, and so
    /// has not gossiped it.
    pub is_private: bool,
    /// Its round-trip time, if it has been measured.
    pub round_trip: Option<Duration>,
}

impl Swim {
    /// Creates a member that knows no peers yet. The record's `generation` must be higher than at
    /// the last start: use the wall time in milliseconds, or a stored value plus one.
    ///
    /// # Panics
    ///
    /// If the name is empty or longer than [`NAME_MAX`], or the metadata is longer than
    /// [`META_MAX`].
    #[must_use]
    pub fn new(config: Config, me: MemberDescriptor, mut rng: Rng, now: Time) -> Swim {
        assert!((1..=NAME_MAX).contains(&me.name.len()), "a name has 1 to {NAME_MAX} bytes");
        assert!(me.is_valid(), "a description has at most {META_MAX} bytes");
        let id = me.id();
        let mut swim = Swim {
            cluster: (hash(config.cluster.as_bytes()) >> 32) as u32,
            me: id,
            stage: LifecycleStage::Active,
            members: MemberTable::new(id),
            timers: Timers::default(),
            suspicions: BTreeMap::new(),
            queue: GossipQueue::default(),
            probes: BTreeMap::new(),
            indirect_probes: BTreeMap::new(),
            stalled: BTreeMap::new(),
            last_sequence_number: rng.next_u64() as u16,
            did_round_robin_probe: false,
            predecessor_last_seen: BTreeMap::new(),
            health: LocalHealth::default(),
            last_received: now,
            ack_series: None,
            anti_entropy: AntiEntropyState::default(),
            calls: BTreeMap::new(),
            last_call: 0,
            seeds: Seeds::default(),
            rumours: ReceivedRumours::default(),
            held: HeldRumours::default(),
            last_rumour: 0,
            host_state_hash: None,
            conflicts: BTreeMap::new(),
            name_conflict: NameConflict::default(),
            stalls: StallHistory::default(),
            counters: Counters::default(),
            config,
            rng,
        };
        swim.store_own_record(now, me, MemberLiveness::Alive);
        let phase = swim.config.period.mul_f64(swim.rng.below(1000) as f64 / 1000.0);
        swim.timers.set(Timer::ProtocolPeriod, now + phase);
        swim.timers.set(Timer::PredecessorPing, now + phase);
        swim
    }

    /// This member's own record. The host may persist its generation.
    #[must_use]
    pub fn me(&self) -> &MemberDescriptor {
        &self.members.get(self.me).expect("it is never removed").record
    }

    /// All known members, including this one and those that are dead or have left.
    pub fn members(&self) -> impl Iterator<Item = MemberView> {
        self.members.all().map(|(id, member)| self.member_view(id, member))
    }

    /// Looks up a member by name.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<MemberView> {
        let id = MemberId::of(name);
        self.members.get(id).map(|member| self.member_view(id, member))
    }

    fn member_view(&self, id: MemberId, member: &MemberEntry) -> MemberView {
        let suspicion = self.suspicions.get(&id);
        let names = |suspicion: &Suspicion| {
            let by = suspicion.accusation.accusers.iter();
            by.filter_map(|short| self.name_of(*short)).collect()
        };
        MemberView {
            record: member.record.clone(),
            state: member.state,
            since: member.since,
            silence: suspicion.map(|suspicion| (suspicion.accusation.failure, names(suspicion))),
            is_private: suspicion.is_some_and(|suspicion| suspicion.is_private),
            round_trip: member.round_trip.estimate(),
        }
    }

    /// The number of live members, including this one.
    #[must_use]
    pub fn live_member_count(&self) -> usize {
        self.members.live_peer_count() + 1
    }

    /// A hash of the live and dead members. Two members with equal digests agree on the membership.
    #[must_use]
    pub fn digest(&self) -> u32 {
        self.members.digest()
    }

    /// The local health score, from 0 (healthy) to 8.
    #[must_use]
    pub fn local_health(&self) -> u8 {
        self.health.score()
    }

    /// When the current series of acks began, and when its last ack arrived. Only an ack shows that
    /// the network works in both directions. A gap of a few protocol periods ends a series.
    #[must_use]
    pub fn ack_series(&self) -> Option<(Time, Time)> {
        self.ack_series
    }

    /// The counters since the start.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.counters
    }

    pub(crate) fn store_own_record(
        &mut self,
        now: Time,
        descriptor: MemberDescriptor,
        liveness: MemberLiveness,
    ) {
        let estimator = RttEstimator::default();
        let member = MemberEntry {
            record: Arc::new(descriptor),
            state: liveness,
            since: now,
            round_trip: estimator,
        };
        self.members.upsert(self.me, member, &mut self.rng);
    }

    fn handle_timer(&mut self, now: Time, timer: Timer, out: &mut Vec<Output>) {
        match timer {
            Timer::ProtocolPeriod => self.run_protocol_period(now, out),
            Timer::PredecessorPing => self.probe_overdue_predecessors(now, out),
            Timer::Probe(number) => self.probe_again(now, number, out),
            Timer::IndirectProbe(number) => self.indirect_probe_failed(number, out),
            Timer::Suspicion(id) => self.declare_dead(now, id, out),
            Timer::PingSuspect(id) => self.ping_suspect_again(now, id, out),
            Timer::Flush => self.flush_new_updates(now, out),
            Timer::Relay => self.relay_held_rumours(now, out),
            Timer::Gossip => self.retransmit_updates(now, out),
            Timer::Compare => self.recheck_digest(out),
            Timer::Seeds => self.contact_seeds(now, out),
            Timer::PingDead => self.ping_dead_member(now, out),
            Timer::Reap => self.reap_old_members(now, out),
            Timer::AnnounceLeave => self.announce_leave(now, out),
        }
    }

    fn handle_call_result(
        &mut self,
        now: Time,
        call: CallId,
        answer: Result<Bytes, RequestFailure>,
        out: &mut Vec<Output>,
    ) {
        match self.calls.remove(&call) {
            Some(RequestPurpose::Probe(number)) => {
                self.handle_tcp_probe_result(now, number, answer, out)
            }
            Some(RequestPurpose::Compare(address, parts)) => {
                self.handle_differences(now, (address, parts), answer, out);
            }
            Some(RequestPurpose::Rival(address)) => {
                self.handle_rival_response(address, answer, out)
            }
            Some(RequestPurpose::Host(call)) => {
                out.push(Output::Answered { call, answer: extract_host_response(answer) });
            }
            Some(RequestPurpose::PushClaims) | None => {}
        }
    }
}

impl Machine for Swim {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if matches!(self.stage, LifecycleStage::Gone) {
            return;
        }
        self.detect_stall(now);
        match input {
            Input::TimerExpired => {
                while let Some(timer) = self.timers.pop_expired(now) {
                    self.handle_timer(now, timer, out);
                }
            }
            Input::Datagram { from, bytes } => self.receive_datagram(now, from, &bytes, out),
            Input::Asked { call, from: _, bytes } => self.handle_request(now, call, &bytes, out),
            Input::Answered { call, answer } => self.handle_call_result(now, call, answer, out),
            Input::Join(seeds) => self.join(now, seeds, out),
            Input::Remember(descriptors) => self.restore_members(now, descriptors, out),
            Input::Leave => self.leave(now, out),
            Input::ForceLeave(name) => self.mark_left(now, MemberId::of(&name), out),
            Input::Describe(meta) => self.set_meta(now, meta),
            Input::Spread { subject, bytes } => self.spread_rumour(now, subject, bytes),
            Input::Knows(hash) => self.host_state_hash = Some(hash),
            Input::Ask(request) => self.send_host_request(request, out),
            Input::Answer(call, bytes) => self.send_host_response(call, bytes, out),
        }
    }

    fn deadline(&self) -> Option<Time> {
        match self.stage {
            LifecycleStage::Active | LifecycleStage::Leaving(_) => self.timers.deadline(),
            LifecycleStage::Gone => None,
        }
    }
}
