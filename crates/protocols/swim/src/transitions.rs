//! The membership state machine: which claim about a member wins, and what follows from it.

use crate::contract::{MemberEvent, Output, RequestFailure};
use crate::id::{MemberId, Name};
use crate::members::MemberEntry;
use crate::queue::UpdateSubject;
use crate::record::{ACCUSERS_MAX, MemberClaim, MemberLiveness, SuspicionEvidence};
use crate::round_trip::RttEstimator;
use crate::suspicion::Suspicion;
use crate::swim::{LifecycleStage, Swim, Timer};
use crate::wire::GossipUpdate;
use base::Time;

impl Swim {
    /// This member's current claim about a known member.
    pub(crate) fn current_claim(&self, id: MemberId) -> Option<MemberClaim> {
        let member = self.members.get(id)?;
        let suspicion = self.suspicions.get(&id).filter(|_| member.state != MemberLiveness::Left);
        Some(MemberClaim {
            record: member.record.clone(),
            state: member.state,
            accusation: suspicion.map(|suspicion| suspicion.accusation.clone()),
        })
    }

    /// Handles a gossiped claim.
    pub(crate) fn handle_claim(&mut self, now: Time, claim: MemberClaim, out: &mut Vec<Output>) {
        if !claim.is_valid() {
            self.counters.damaged += 1;
            return;
        }
        let id = claim.record.id();
        if id == self.me {
            return self.handle_claim_about_self(now, claim, out);
        }
        // A suspicion alone does not add a member to the table.
        let is_known = self.members.get(id).is_some();
        if (is_known || claim.state != MemberLiveness::Suspect)
            && self.evaluate_claim(now, id, &claim, out)
        {
            self.apply_claim(now, id, claim.clone(), out);
            self.queue_update(now, &GossipUpdate::Claim(claim));
        }
    }

    /// Whether a claim about another member supersedes the table's entry.
    pub(crate) fn evaluate_claim(
        &mut self,
        now: Time,
        id: MemberId,
        claim: &MemberClaim,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(known) = self.members.get(id) else { return true };
        let is_newer = claim.rank() > (known.record.version(), known.state);
        let is_other =
            known.record.address != claim.record.address || known.record.name != claim.record.name;
        if is_other && known.state.is_living() {
            if is_newer && claim.state.is_living() {
                self.handle_name_conflict(now, id, claim, out);
            }
            return false;
        }
        let suspicion = self.suspicions.get(&id);
        let is_private = suspicion.is_some_and(|suspicion| suspicion.is_private);
        if is_private && claim.record.version() == known.record.version() {
            return claim.state != known.state;
        }
        if !is_newer && claim.rank() == (known.record.version(), MemberLiveness::Suspect) {
            self.merge_confirmation(now, id, claim);
        }
        is_newer
    }

    /// Handles a name conflict by probing the member that had the name first. That member keeps the
    /// name for as long as it is alive.
    fn handle_name_conflict(
        &mut self,
        now: Time,
        id: MemberId,
        claim: &MemberClaim,
        out: &mut Vec<Output>,
    ) {
        self.report_name_conflict(id, &claim.record, out);
        self.start_probe(now, id, out);
    }

    /// Merges a confirmation from another accuser. Each confirmation shortens the suspicion
    /// timeout, so it is gossiped to the other members.
    fn merge_confirmation(&mut self, now: Time, id: MemberId, claim: &MemberClaim) {
        let Some(suspicion) = self.suspicions.get_mut(&id) else { return };
        let evidence = claim.accusation.as_ref();
        if evidence.is_some_and(|evidence| suspicion.accusation.merge(evidence)) {
            self.schedule_suspicion_expiry(id);
            if let Some(claim) = self.current_claim(id) {
                self.queue_update(now, &GossipUpdate::Claim(claim));
            }
        }
    }

    /// Applies a claim to the table, and reports the change to the host.
    pub(crate) fn apply_claim(
        &mut self,
        now: Time,
        id: MemberId,
        claim: MemberClaim,
        out: &mut Vec<Output>,
    ) {
        let MemberClaim { record: descriptor, state: liveness, accusation: evidence } = claim;
        let before = self.members.get(id).cloned();
        let estimator = before.as_ref().map_or(RttEstimator::default(), |before| before.round_trip);
        let since = before.as_ref().filter(|before| before.state == liveness).map(|b| b.since);
        let name = descriptor.name.clone();
        let member = MemberEntry {
            record: descriptor,
            state: liveness,
            since: since.unwrap_or(now),
            round_trip: estimator,
        };
        self.stalled.remove(&id);
        let events = events_for_change(before.as_ref(), &member);
        out.extend(events.into_iter().map(|event| Output::Event(event(name.clone()))));
        self.members.upsert(id, member, &mut self.rng);
        match liveness {
            MemberLiveness::Alive => self.clear_suspicion(id),
            MemberLiveness::Suspect => self.suspect(now, id, evidence, out),
            MemberLiveness::Dead => {
                self.timers.clear(Timer::Suspicion(id));
                self.timers.clear(Timer::PingSuspect(id));
                if let Some(evidence) = evidence {
                    let suspicion = Suspicion {
                        began: now,
                        accusation: evidence,
                        is_witness: false,
                        is_private: false,
                    };
                    self.suspicions.insert(id, suspicion);
                }
                self.timers.set_no_later_than(Timer::PingDead, now + self.config.join_interval);
            }
            MemberLiveness::Left => self.clear_suspicion(id),
        }
        if !liveness.is_living() {
            self.timers.set_no_later_than(Timer::Reap, now + self.config.memory);
        }
    }

    fn clear_suspicion(&mut self, id: MemberId) {
        self.suspicions.remove(&id);
        self.conflicts.remove(&id);
        self.timers.clear(Timer::Suspicion(id));
        self.timers.clear(Timer::PingSuspect(id));
    }

    fn suspect(
        &mut self,
        now: Time,
        id: MemberId,
        evidence: Option<SuspicionEvidence>,
        out: &mut Vec<Output>,
    ) {
        let nobody =
            SuspicionEvidence { failure: RequestFailure::Unreachable, accusers: Vec::new() };
        let evidence = evidence.unwrap_or(nobody);
        let by = evidence.accusers.first().and_then(|by| self.name_of(*by));
        let name = self.members.get(id).map(|member| member.record.name.clone());
        if let (Some(name), Some(by)) = (name, by) {
            out.push(Output::Event(MemberEvent::Suspected { name, by, why: evidence.failure }));
        }
        let is_witness = evidence.accusers == [self.me.short()];
        // A stalled member need not be probed right away: it has a long suspicion timeout, and its
        // neighbours will probe it anyway.
        let is_urgent = evidence.failure != RequestFailure::Stalled;
        let suspicion =
            Suspicion { began: now, accusation: evidence, is_witness, is_private: false };
        self.suspicions.insert(id, suspicion);
        self.schedule_suspicion_expiry(id);
        if is_urgent && !is_witness && self.should_verify_suspect(id) {
            self.start_probe(now, id, out);
        }
    }

    /// Sets the timer at which a suspicion expires.
    pub(crate) fn schedule_suspicion_expiry(&mut self, id: MemberId) {
        let is_suspect = self.members.get(id).is_some_and(|m| m.state == MemberLiveness::Suspect);
        if let Some(suspicion) = self.suspicions.get(&id).filter(|_| is_suspect) {
            let others = self.members.live_peer_count().saturating_sub(2);
            let needed = self.config.confirmations.min(others).min(ACCUSERS_MAX - 1);
            let until = suspicion.expires_at(&self.config.patience, needed);
            self.timers.set(Timer::Suspicion(id), until);
        }
    }

    /// Suspects a member after a failed probe. If this member received no messages at all during
    /// the probe (`is_deaf`), the suspicion is probably wrong, and is not gossiped.
    pub(crate) fn suspect_after_probe(
        &mut self,
        now: Time,
        id: MemberId,
        failure: RequestFailure,
        is_deaf: bool,
        out: &mut Vec<Output>,
    ) {
        let Some(mut claim) = self.current_claim(id).filter(|claim| claim.state.is_living()) else {
            return;
        };
        let mine = SuspicionEvidence { failure, accusers: vec![self.me.short()] };
        let is_first = claim.state == MemberLiveness::Alive;
        if is_first {
            (claim.state, claim.accusation) = (MemberLiveness::Suspect, Some(mine.clone()));
            self.apply_claim(now, id, claim, out);
        }
        let Some(suspicion) = self.suspicions.get_mut(&id) else { return };
        let was_private = is_first || suspicion.is_private;
        suspicion.is_private = was_private && is_deaf;
        suspicion.is_witness = true;
        let is_news = suspicion.accusation.merge(&mine) || was_private;
        self.schedule_suspicion_expiry(id);
        self.timers.set_no_later_than(Timer::PingSuspect(id), now);
        if let Some(claim) = self.current_claim(id).filter(|_| is_news && !is_deaf) {
            self.queue_update(now, &GossipUpdate::Claim(claim));
        }
    }

    /// Declares a member dead when its suspicion expires.
    pub(crate) fn declare_dead(&mut self, now: Time, id: MemberId, out: &mut Vec<Output>) {
        let Some(mut claim) =
            self.current_claim(id).filter(|claim| claim.state == MemberLiveness::Suspect)
        else {
            return;
        };
        let is_private = self.suspicions.get(&id).is_some_and(|suspicion| suspicion.is_private);
        claim.state = MemberLiveness::Dead;
        self.apply_claim(now, id, claim.clone(), out);
        if is_private {
            if let Some(suspicion) = self.suspicions.get_mut(&id) {
                suspicion.is_private = true;
            }
        } else {
            self.queue_update(now, &GossipUpdate::Claim(claim));
        }
    }

    /// Records that a datagram arrived. If this member has a private (never gossiped) suspicion of
    /// the sender, the suspicion is dropped.
    pub(crate) fn record_datagram_from(
        &mut self,
        now: Time,
        sender: Option<MemberId>,
        out: &mut Vec<Output>,
    ) {
        self.last_received = now;
        let Some(id) = sender else { return };
        if let Some(heard) = self.predecessor_last_seen.get_mut(&id) {
            *heard = now;
        }
        self.stalled.remove(&id);
        if self.suspicions.get(&id).is_some_and(|suspicion| suspicion.is_private)
            && let Some(mut claim) = self.current_claim(id)
        {
            (claim.state, claim.accusation) = (MemberLiveness::Alive, None);
            self.apply_claim(now, id, claim, out);
        }
    }

    /// Handles a claim about this member itself, and refutes it if it is wrong.
    fn handle_claim_about_self(&mut self, now: Time, claim: MemberClaim, out: &mut Vec<Output>) {
        if !matches!(self.stage, LifecycleStage::Active) {
            return;
        }
        let mut me = self.me().clone();
        let is_other = claim.record.address != me.address || claim.record.name != me.name;
        if is_other && claim.state.is_living() {
            return self.probe_rival(now, &claim.record, out);
        }
        let is_right = claim.state == MemberLiveness::Alive && *claim.record == me;
        if is_right || claim.record.version() < me.version() {
            // If the claim is outdated, its sender has missed an update, so gossip the current
            // record again.
            if !is_right && !self.queue.has(UpdateSubject::Member(self.me)) {
                self.gossip_own_record(now);
            }
            return;
        }
        if claim.state != MemberLiveness::Alive {
            self.health.degrade(1);
        }
        if claim.record.generation > me.generation {
            (me.generation, me.incarnation) = (claim.record.generation + 1, 0);
        } else {
            me.incarnation = claim.record.incarnation + 1;
        }
        self.store_own_record(now, me, MemberLiveness::Alive);
        self.gossip_own_record(now);
    }

    /// Gossips this member's own record.
    pub(crate) fn gossip_own_record(&mut self, now: Time) {
        if let Some(claim) = self.current_claim(self.me) {
            self.queue_update(now, &GossipUpdate::Claim(claim));
        }
    }
}

/// The events to report to the host for a change.
fn events_for_change(
    before: Option<&MemberEntry>,
    after: &MemberEntry,
) -> Vec<fn(Name) -> MemberEvent> {
    let Some(before) = before else {
        return if after.state.is_living() { vec![MemberEvent::Joined] } else { Vec::new() };
    };
    let (old, new) = (&before.record, &after.record);
    let is_new = old.generation != new.generation || !before.state.is_living();
    let says_more = (&old.meta, old.address) != (&new.meta, new.address);
    match after.state {
        MemberLiveness::Alive | MemberLiveness::Suspect if is_new => vec![MemberEvent::Joined],
        MemberLiveness::Alive | MemberLiveness::Suspect => {
            let is_refuted =
                (before.state, after.state) == (MemberLiveness::Suspect, MemberLiveness::Alive);
            let refuted = is_refuted.then_some(MemberEvent::Refuted as fn(Name) -> MemberEvent);
            refuted.into_iter().chain(says_more.then_some(MemberEvent::Updated as _)).collect()
        }
        MemberLiveness::Dead if before.state.is_living() => vec![MemberEvent::Failed],
        MemberLiveness::Left if before.state != MemberLiveness::Left => vec![MemberEvent::Left],
        MemberLiveness::Dead | MemberLiveness::Left => Vec::new(),
    }
}
