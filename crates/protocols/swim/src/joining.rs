//! Joining, reconnecting and leaving.

use crate::contract::{MemberEvent, Output};
use crate::dissemination::{NEWCOMERS_MAX, Recipient};
use crate::id::MemberId;
use crate::record::{META_MAX, MemberClaim, MemberDescriptor, MemberLiveness};
use crate::swim::{LifecycleStage, Swim, Timer};
use crate::wire::{DatagramKind, GossipUpdate};
use base::Time;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

/// The seed addresses through which the member finds its cluster. Each address is stored with the
/// member that last responded there.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seeds(BTreeMap<SocketAddr, Seed>);

#[derive(Clone, Copy, Debug, Default)]
struct Seed {
    id: Option<MemberId>,
    is_asked: bool,
}

/// The progress of a graceful leave: which peers have acknowledged it.
#[derive(Clone, Debug)]
pub(crate) struct LeaveProgress {
    until: Time,
    acknowledged: BTreeSet<MemberId>,
    asked: BTreeSet<u16>,
}

/// Minimum number of probes of dead members per `revival_interval`, summed over the whole cluster,
/// however small the cluster is.
const REVIVALS_MIN: u64 = 10;

/// How many peers must acknowledge a leave before the member may exit. They gossip it to the rest.
const LEAVE_ACKS: usize = 3;

impl Swim {
    /// The addresses from [`Input::Join`](crate::Input::Join), except this member's own. Each comes
    /// with whether a member has ever responded there.
    pub fn seeds(&self) -> impl Iterator<Item = (SocketAddr, bool)> {
        self.seeds.0.iter().map(|(address, seed)| (*address, seed.id.is_some()))
    }

    /// How many of the [`seeds`](Swim::seeds) belong to a member that is alive or suspect.
    #[must_use]
    pub fn live_seed_count(&self) -> usize {
        let members = self.seeds.0.values().filter_map(|seed| self.members.get(seed.id?));
        members.filter(|member| member.state.is_living()).count()
    }

    /// Stops contacting a seed address. A member at that address stays a member.
    pub fn forget_seed(&mut self, address: SocketAddr) {
        self.seeds.0.remove(&address);
    }

    pub(crate) fn join(&mut self, now: Time, seeds: Vec<SocketAddr>, out: &mut Vec<Output>) {
        let mine = self.me().address;
        let seeds = seeds.into_iter().filter(|address| *address != mine);
        for address in seeds {
            self.seeds.0.entry(address).or_default();
        }
        self.contact_seeds(now, out);
    }

    /// Contacts all seeds that are not live members. They may have been down when this member
    /// started, or be on the other side of a partition.
    pub(crate) fn contact_seeds(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.seeds.0.is_empty() {
            return;
        }
        let is_alone = self.members.live_peer_count() == 0;
        let wait = self.config.join_interval * if is_alone { 1 } else { 10 };
        // Jitter, so that members that started together do not all retry at once.
        let wait = wait.mul_f64(0.75 + self.rng.below(500) as f64 / 1000.0);
        self.timers.set(Timer::Seeds, now + wait);
        let lives = |id| self.members.get(id).is_some_and(|member| member.state.is_living());
        let missing = self.seeds.0.iter_mut().filter(|(_, seed)| !seed.is_asked);
        let missing = missing.filter(|(_, seed)| !seed.id.is_some_and(lives)).map(|(to, seed)| {
            seed.is_asked = true;
            *to
        });
        for address in missing.collect::<Vec<_>>() {
            self.request_differences(Recipient { short: 0, address }, out);
        }
    }

    pub(crate) fn record_seed_response(&mut self, address: SocketAddr, id: Option<MemberId>) {
        if id == Some(self.me) {
            self.seeds.0.remove(&address);
        } else if let Some(seed) = self.seeds.0.get_mut(&address) {
            *seed = Seed { id: id.or(seed.id), is_asked: false };
        }
    }

    /// Adds the members that were known before a restart, and synchronizes with a few of them. They
    /// count as alive until probes show otherwise.
    pub(crate) fn restore_members(
        &mut self,
        now: Time,
        descriptors: Vec<Arc<MemberDescriptor>>,
        out: &mut Vec<Output>,
    ) {
        let claim = |descriptor| MemberClaim {
            record: descriptor,
            state: MemberLiveness::Alive,
            accusation: None,
        };
        let others = descriptors.into_iter().filter(|descriptor| descriptor.id() != self.me);
        let claims: Vec<MemberClaim> = others.map(claim).collect();
        for claim in claims.into_iter().filter(MemberClaim::is_valid) {
            let id = claim.record.id();
            if self.members.get(id).is_none() {
                self.apply_claim(now, id, claim, out);
            }
        }
        for id in self.members.random_live_peers(LEAVE_ACKS, None, &mut self.rng) {
            if let Some(to) = self.recipient(id) {
                self.request_differences(to, out);
            }
        }
    }

    pub(crate) fn set_meta(&mut self, now: Time, meta: Bytes) {
        assert!(meta.len() <= META_MAX, "a description has at most {META_MAX} bytes");
        let mut me = self.me().clone();
        if me.meta != meta && matches!(self.stage, LifecycleStage::Active) {
            (me.meta, me.incarnation) = (meta, me.incarnation + 1);
            self.store_own_record(now, me, MemberLiveness::Alive);
            self.gossip_own_record(now);
        }
    }

    pub(crate) fn leave(&mut self, now: Time, out: &mut Vec<Output>) {
        if !matches!(self.stage, LifecycleStage::Active) {
            return;
        }
        let until = now + self.config.farewell;
        let progress =
            LeaveProgress { until, acknowledged: BTreeSet::new(), asked: BTreeSet::new() };
        self.stage = LifecycleStage::Leaving(progress);
        self.store_own_record(now, self.me().clone(), MemberLiveness::Left);
        self.gossip_own_record(now);
        self.announce_leave(now, out);
    }

    /// Announces the leave to a few more members, until enough have acknowledged it.
    pub(crate) fn announce_leave(&mut self, now: Time, out: &mut Vec<Output>) {
        let LifecycleStage::Leaving(progress) = &self.stage else { return };
        if self.members.live_peer_count() == 0 || now >= progress.until {
            return self.finish_leave(out);
        }
        self.timers.set(Timer::AnnounceLeave, now + self.config.answer_min * 2);
        for id in self.members.random_live_peers(LEAVE_ACKS + 1, None, &mut self.rng) {
            let number = self.next_sequence_number();
            if let LifecycleStage::Leaving(progress) = &mut self.stage {
                progress.asked.insert(number);
            }
            if let Some(to) = self.recipient(id) {
                self.send_claim(
                    to,
                    (DatagramKind::Ping, number, None),
                    self.current_claim(self.me),
                    out,
                );
            }
        }
    }

    pub(crate) fn handle_leave_ack(&mut self, id: MemberId, number: u16, out: &mut Vec<Output>) {
        let LifecycleStage::Leaving(progress) = &mut self.stage else { return };
        if progress.asked.contains(&number) {
            progress.acknowledged.insert(id);
            if progress.acknowledged.len() >= LEAVE_ACKS.min(self.members.live_peer_count()) {
                self.finish_leave(out);
            }
        }
    }

    pub(crate) fn finish_leave(&mut self, out: &mut Vec<Output>) {
        self.stage = LifecycleStage::Gone;
        out.push(Output::Gone);
    }

    /// Marks a failed member as having left.
    pub(crate) fn mark_left(&mut self, now: Time, id: MemberId, out: &mut Vec<Output>) {
        if let Some(mut claim) =
            self.current_claim(id).filter(|claim| claim.state == MemberLiveness::Dead)
        {
            (claim.state, claim.accusation) = (MemberLiveness::Left, None);
            self.apply_claim(now, id, claim.clone(), out);
            self.queue_update(now, &GossipUpdate::Claim(claim));
        }
    }

    /// Pings a random dead member, which may in fact be alive and reachable again after a partition
    /// has healed. Together, the live members ping each dead member about once per
    /// `revival_interval`, and send at least `REVIVALS_MIN` such pings in that time.
    pub(crate) fn ping_dead_member(&mut self, now: Time, out: &mut Vec<Output>) {
        let (dead, living) = (self.members.dead_count() as u64, self.live_member_count() as u64);
        if dead == 0 {
            return;
        }
        let (shortest, longest) = (self.config.join_interval, self.config.revival_interval);
        let tries = dead.max(REVIVALS_MIN);
        let wait = longest.mul_f64(living as f64 / tries as f64);
        self.timers.set(Timer::PingDead, now + wait.min(longest).max(shortest));
        if self.rng.below(living) >= tries {
            return;
        }
        let chosen = self.rng.below(dead) as usize;
        let dead = self.members.all().filter(|(_, member)| member.state == MemberLiveness::Dead);
        let subject = dead.map(|(id, _)| id).nth(chosen);
        if let Some(to) = subject.and_then(|id| self.recipient(id)) {
            let number = self.next_sequence_number();
            self.send_datagram(to, DatagramKind::Ping, number, None, out);
        }
    }

    /// Marks long-dead members as having left, and removes members that left long ago.
    pub(crate) fn reap_old_members(&mut self, now: Time, out: &mut Vec<Output>) {
        let memory = self.config.memory;
        let gone = self.members.all().filter(|(id, m)| *id != self.me && !m.state.is_living());
        let (old, rest): (Vec<_>, Vec<_>) = gone
            .map(|(id, member)| (id, member.state, member.since + memory))
            .partition(|(_, _, until)| *until <= now);
        if let Some(next) = rest.into_iter().map(|(_, _, until)| until).min() {
            self.timers.set_no_later_than(Timer::Reap, next);
        }
        for (id, liveness, _) in old {
            if liveness == MemberLiveness::Dead {
                self.mark_left(now, id, out);
            } else {
                self.members.remove(id);
                self.suspicions.remove(&id);
            }
        }
        // A partition can delay a rumour for a long time. So keep the windows that detect duplicate
        // rumours even for removed members, until there are too many windows.
        let members = &self.members;
        if self.rumours.origin_count() > members.live_peer_count() + NEWCOMERS_MAX / 2 {
            self.rumours.retain(|id| members.get(id).is_some());
        }
    }

    /// Reports a name conflict to the host, once per address.
    pub(crate) fn report_name_conflict(
        &mut self,
        id: MemberId,
        descriptor: &MemberDescriptor,
        out: &mut Vec<Output>,
    ) {
        let (name, address) = (descriptor.name.clone(), descriptor.address);
        if self.conflicts.insert(id, address) != Some(address) {
            out.push(Output::Event(MemberEvent::Conflict { name, address }));
        }
    }
}
