//! The member table: a ring of members, ordered by the hashes of their names. The order also
//! determines which members monitor each other.
//!
//! The table includes this member, and keeps dead and departed members until they expire.
//! Invariant: [`MemberTable::digest`] is the sum over all current entries, and the probe order
//! `probe_order` contains every other live member exactly once.

use crate::id::{MemberId, ShortMemberId, mix};
use crate::record::{MemberDescriptor, MemberLiveness};
use crate::round_trip::RttEstimator;
use base::{Rng, Time};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

/// The table's entry for one member. Each member has its own table, so a cluster of n members has
/// n² entries in total.
#[derive(Clone, Debug)]
pub(crate) struct MemberEntry {
    pub(crate) record: Arc<MemberDescriptor>,
    pub(crate) state: MemberLiveness,
    /// When it entered this state, by the local clock.
    pub(crate) since: Time,
    pub(crate) round_trip: RttEstimator,
}

impl MemberEntry {
    /// The entry's contribution to the digest. Suspicions are transient, so a suspect contributes
    /// the same as a live member. Members that left contribute nothing, because peers remove them
    /// at different times.
    fn digest(&self) -> u64 {
        match self.state {
            MemberLiveness::Alive | MemberLiveness::Suspect => self.record.hash(),
            MemberLiveness::Dead => mix(self.record.hash()),
            MemberLiveness::Left => 0,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct MemberTable {
    me: MemberId,
    all: BTreeMap<MemberId, MemberEntry>,
    digest: u64,
    /// The other live members, in shuffled probe order.
    probe_order: Vec<MemberId>,
    /// Index of the next member to probe.
    next: usize,
    dead: usize,
}

impl MemberTable {
    pub(crate) fn new(me: MemberId) -> MemberTable {
        MemberTable {
            me,
            all: BTreeMap::new(),
            digest: 0,
            probe_order: Vec::new(),
            next: 0,
            dead: 0,
        }
    }

    pub(crate) fn get(&self, id: MemberId) -> Option<&MemberEntry> {
        self.all.get(&id)
    }

    /// Resolves a short ID to a live or dead member. `address` disambiguates collisions.
    pub(crate) fn resolve_short_id(
        &self,
        short: ShortMemberId,
        address: Option<SocketAddr>,
    ) -> Option<MemberId> {
        let mut found = self
            .all
            .range(MemberId::lowest_with_short(short)..=MemberId::highest_with_short(short));
        let (first, _) = found.next()?;
        let closer = found.find(|(_, member)| Some(member.record.address) == address);
        Some(closer.map_or(*first, |(id, _)| *id))
    }

    /// Inserts or updates a member.
    pub(crate) fn upsert(&mut self, id: MemberId, member: MemberEntry, rng: &mut Rng) {
        let lives = member.state.is_living();
        self.digest = self.digest.wrapping_add(member.digest());
        self.dead += usize::from(member.state == MemberLiveness::Dead);
        let before = self.all.insert(id, member);
        let lived = before.as_ref().is_some_and(|before| before.state.is_living());
        self.subtract_from_totals(before.as_ref());
        if id != self.me && lives && !lived {
            self.add_to_probe_order(id, rng);
        } else if lived && !lives {
            self.remove_from_probe_order(id);
        }
    }

    /// Removes a member.
    pub(crate) fn remove(&mut self, id: MemberId) {
        let before = self.all.remove(&id);
        self.subtract_from_totals(before.as_ref());
        if before.is_some_and(|before| before.state.is_living()) {
            self.remove_from_probe_order(id);
        }
    }

    fn subtract_from_totals(&mut self, before: Option<&MemberEntry>) {
        if let Some(before) = before {
            self.digest = self.digest.wrapping_sub(before.digest());
            self.dead -= usize::from(before.state == MemberLiveness::Dead);
        }
    }

    /// Inserts a new member at a random position of the probe order. Otherwise, members that join
    /// together would all probe the same peer.
    fn add_to_probe_order(&mut self, id: MemberId, rng: &mut Rng) {
        let at = rng.below(self.probe_order.len() as u64 + 1) as usize;
        self.probe_order.push(id);
        let last = self.probe_order.len() - 1;
        self.probe_order.swap(at, last);
    }

    fn remove_from_probe_order(&mut self, id: MemberId) {
        if let Some(at) = self.probe_order.iter().position(|other| *other == id) {
            self.probe_order.remove(at);
            self.next -= usize::from(at < self.next);
        }
    }

    pub(crate) fn record_round_trip(&mut self, id: MemberId, sample: std::time::Duration) {
        if let Some(member) = self.all.get_mut(&id) {
            member.round_trip.add_sample(sample);
        }
    }

    /// A hash of the live members, their versions, and the dead members.
    pub(crate) fn digest(&self) -> u32 {
        (self.digest >> 32) as u32
    }

    /// Divides the ring into equal parts, and returns the hash of each. `parts` is their number,
    /// and must be a power of two.
    pub(crate) fn part_digests(&self, parts: usize) -> Vec<u32> {
        let mut digests = vec![0_u64; parts];
        for (id, member) in &self.all {
            let digest = &mut digests[ring_part_of(*id, parts)];
            *digest = digest.wrapping_add(member.digest());
        }
        digests.into_iter().map(|digest| (digest >> 32) as u32).collect()
    }

    /// How many parts to compare, so that each holds a few members.
    pub(crate) fn digest_part_count(&self) -> usize {
        (self.all.len() / PART_MEMBERS).next_power_of_two().min(PARTS_MAX)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (MemberId, &MemberEntry)> {
        self.all.iter().map(|(id, member)| (*id, member))
    }

    /// The number of other live members.
    pub(crate) fn live_peer_count(&self) -> usize {
        self.probe_order.len()
    }

    pub(crate) fn dead_count(&self) -> usize {
        self.dead
    }

    /// The other members in ring order, beginning with this member's successor.
    fn ring(&self) -> impl DoubleEndedIterator<Item = (&MemberId, &MemberEntry)> {
        self.all.range((Excluded(self.me), Unbounded)).chain(self.all.range(..self.me))
    }

    /// The nearest successors on the ring that are alive and not suspected.
    pub(crate) fn alive_successors(&self, count: usize) -> impl Iterator<Item = MemberId> {
        let alive = self.ring().filter(|(_, member)| member.state == MemberLiveness::Alive);
        alive.map(|(id, _)| *id).take(count)
    }

    /// The nearest predecessors that are alive and not suspected, nearest first.
    pub(crate) fn alive_predecessors(&self, count: usize) -> impl Iterator<Item = MemberId> {
        let alive = self.ring().rev().filter(|(_, member)| member.state == MemberLiveness::Alive);
        alive.map(|(id, _)| *id).take(count)
    }

    /// The nearest live successors on the ring, including suspects.
    pub(crate) fn successors(&self, count: usize) -> impl Iterator<Item = MemberId> {
        self.ring().filter(|(_, member)| member.state.is_living()).map(|(id, _)| *id).take(count)
    }

    /// The next member to probe. The order is reshuffled after each full round.
    pub(crate) fn next_probe_target(&mut self, rng: &mut Rng) -> Option<MemberId> {
        if self.next >= self.probe_order.len() {
            self.next = 0;
            for at in (1..self.probe_order.len()).rev() {
                self.probe_order.swap(at, rng.below(at as u64 + 1) as usize);
            }
        }
        let id = self.probe_order.get(self.next).copied();
        self.next += 1;
        id
    }

    /// Up to `count` distinct random live members, excluding this member and `except`.
    pub(crate) fn random_live_peers(
        &self,
        count: usize,
        except: Option<MemberId>,
        rng: &mut Rng,
    ) -> Vec<MemberId> {
        let mut chosen = Vec::with_capacity(count);
        if self.probe_order.len() <= count * 2 {
            chosen.extend(self.probe_order.iter().copied().filter(|id| Some(*id) != except));
            while chosen.len() > count {
                chosen.swap_remove(rng.below(chosen.len() as u64) as usize);
            }
            return chosen;
        }
        while chosen.len() < count {
            let id = *rng.pick(&self.probe_order);
            if Some(id) != except && !chosen.contains(&id) {
                chosen.push(id);
            }
        }
        chosen
    }
}

/// The part of the ring that contains an ID.
pub(crate) fn ring_part_of(id: MemberId, parts: usize) -> usize {
    debug_assert!(parts.is_power_of_two());
    ((u128::from(id.0) * parts as u128) >> 64) as usize
}

/// Average number of members per part. This is also the number of records that are transferred if a
/// part differs.
const PART_MEMBERS: usize = 8;
/// Maximum number of parts. Their hashes take 5 KiB.
pub(crate) const PARTS_MAX: usize = 1024;
