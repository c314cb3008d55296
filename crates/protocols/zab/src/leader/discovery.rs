//! Discovery: a quorum promises to take part in an epoch that no earlier leader has used.
//!
//! Each voter sends FOLLOWERINFO with the largest epoch that it has promised. The leader responds
//! with LEADERINFO, which proposes a larger epoch. Once a quorum has sent ACKEPOCH, no earlier
//! leader can commit anything, because every quorum includes at least one of these voters. Source:
//! Junqueira, Reed, Serafini, "Zab", DSN 2011, phase 1.

use super::handshake::{read_epoch_ack, read_learner_info, sender_identity, write_leader_info};
use super::peers::{LearnerStage, replaced_link};
use super::{LeaderPhase, LeaderState};
use crate::admission::report_refusal;
use crate::core::{CommonMemberState, NOT_INITIALISED, emit_event, epoch_start_zxid};
use crate::ensemble::to_node_id;
use crate::founding::{EMPTY_HISTORY_RANK, two_histories};
use crate::state::{PeerHistoryReport, join_ids};
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use std::collections::BTreeSet;
use std::time::Duration;
use trace::{EnsembleEvent as Event, OperatorNotice};
use wire::quorum::{Packet, PacketKind, decode_epoch_ack};

impl LeaderState {
    /// Handles FOLLOWERINFO or OBSERVERINFO, with which a learner identifies itself.
    pub(super) fn handle_learner_info(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        kind: Option<PacketKind>,
        packet: &Packet<'_>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let observes = match kind {
            Some(PacketKind::FollowerInfo) => false,
            Some(PacketKind::ObserverInfo) => true,
            Some(_) | None => return Err(format!("unexpected first packet {}", packet.kind)),
        };
        let (info, accepted) = read_learner_info(state, packet, out)?;
        let who = to_node_id(info.server_id);
        let quiet = if self.is_established() { state.limits.tick } else { Duration::ZERO };
        if let Some(old) = replaced_link(state, &self.learners, who, (now, quiet))? {
            self.learners.remove(&old);
            out.push(Output::Close { link: old });
        }
        let Some(learner) = self.learners.get_mut(&link) else { return Ok(()) };
        (learner.node, learner.is_observer, learner.stage) =
            (who, observes, LearnerStage::Registered);
        let report =
            PeerHistoryReport::from_packet(packet.data).filter(|_| state.stores_ensemble_state());
        (learner.identity, learner.has_reported) = (sender_identity(packet), report.is_some());
        if let Some(report) = report {
            self.admit_learner(state, who, &report, out)?;
        }
        if !observes {
            self.rejoining_voters.remove(&who);
        }
        if state.ensemble.is_voter(who) {
            state.highest_reported_epoch = state.highest_reported_epoch.max(accepted);
        }
        if self.is_established() && accepted > self.epoch && state.ensemble.is_voter(who) {
            // The voter has promised a later epoch, so it cannot join this leader. Record its
            // promise, so that this leader steps down and a later epoch begins.
            self.later_epoch_voter = Some((who, accepted));
        }
        if self.phase > LeaderPhase::Discovery {
            self.send_leader_info(state, link, out);
            return Ok(());
        }
        // Count a voter even if it connected as an observer: it may not yet know the configuration
        // that makes it a voter.
        if state.ensemble.is_voter(who) {
            self.connected.insert(who, accepted);
        }
        self.try_propose_epoch(state, now, out);
        Ok(())
    }

    /// Completes a founding after a reconfiguration, which can remove the last missing voter, or
    /// make a voter of a learner that stays connected.
    pub(super) fn record_promoted_learners(
        &self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        if state.reconfig && self.is_established() {
            let active = self.learners.values().filter(|it| it.stage == LearnerStage::Active);
            let voters: Vec<NodeId> =
                active.map(|it| it.node).filter(|node| state.ensemble.is_voter(*node)).collect();
            state.record_joined_voters(voters.into_iter(), out);
        }
    }

    /// Compares a learner's history with that of a new ensemble, and counts the learner as joined.
    ///
    /// # Errors
    /// If the learner is a voter with another history. This leader then steps down.
    fn admit_learner(
        &mut self,
        state: &mut CommonMemberState,
        who: NodeId,
        report: &PeerHistoryReport,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        if !state.ensemble.is_voter(who) {
            return Ok(());
        }
        let is_founding =
            self.phase == LeaderPhase::Discovery && self.initial_rank == EMPTY_HISTORY_RANK;
        if state.check_history_conflict(who, report, out) || (is_founding && report.has_entries) {
            self.conflicting_voter = Some(who);
            return Err(report_refusal(who, two_histories(who), out));
        }
        state.record_joined_voters([who].into_iter(), out);
        if self.is_established() && self.announced_voters != state.founding.provisional {
            self.send_ping_round(state, out);
        }
        Ok(())
    }

    /// Whether `members` can complete a step of discovery.
    pub(super) fn is_discovery_quorum(
        &self,
        state: &CommonMemberState,
        members: &BTreeSet<NodeId>,
    ) -> bool {
        let is_quorum = state.ensemble.can_decide(members) || state.can_skip_next_quorum(members);
        is_quorum && state.may_found(self.initial_rank, members)
    }

    /// Proposes the new epoch once a quorum has connected. The new epoch is one higher than the
    /// highest epoch that any of these voters has promised.
    pub(super) fn try_propose_epoch(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let here = self.connected.keys().copied().collect();
        if self.phase != LeaderPhase::Discovery || !self.is_discovery_quorum(state, &here) {
            return;
        }
        let largest = self.connected.values().copied().max().unwrap_or_default();
        self.epoch = largest.max(state.accepted_epoch).max(state.highest_reported_epoch) + 1;
        emit_event(Event::EpochProposed { epoch: self.epoch }, out);
        if self.initial_rank == EMPTY_HISTORY_RANK {
            state.found_provisionally();
        }
        // A learner that has sent no report counts as joined only when ACKEPOCH shows its history.
        let reported = self.learners.values().filter(|learner| learner.has_reported);
        state.record_joined_voters(reported.map(|learner| learner.node), out);
        state.propose_voters(out);
        state.choose_identity(self.learners.values().filter_map(|learner| learner.identity), out);
        self.phase = LeaderPhase::Promising(state.promise_epoch(self.epoch, out));
        self.start_phase_timeout(state, now);
        let links: Vec<LinkId> = self.learners.keys().copied().collect();
        for link in links {
            self.send_leader_info(state, link, out);
        }
    }

    /// Sends LEADERINFO to a learner, when this member's own promise is durable.
    fn send_leader_info(&mut self, state: &CommonMemberState, link: LinkId, out: &mut Vec<Output>) {
        let registered = |stage| stage == LearnerStage::Registered;
        let Some(learner) = self.learners.get_mut(&link).filter(|l| registered(l.stage)) else {
            return;
        };
        learner.stage = LearnerStage::EpochOffered;
        self.send_frame(link, write_leader_info(state, self.epoch), state.history.last_lsn(), out);
    }

    /// Handles ACKEPOCH, with which a learner promises the epoch and reports its last zxid.
    pub(super) fn handle_epoch_ack(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        packet: &Packet<'_>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let last = read_epoch_ack(packet)?;
        let epoch = decode_epoch_ack(packet.data).map_err(|error| error.to_string())?;
        let Some(learner) = self.learners.get_mut(&link) else { return Ok(()) };
        learner.stage = LearnerStage::Promised(last);
        let who = learner.node;
        if !learner.has_reported {
            let report =
                PeerHistoryReport::inferred(i64::from(epoch.unwrap_or(last.epoch())), last);
            self.admit_learner(state, who, &report, out)?;
        }
        if let Some(epoch) = epoch {
            let status = (i64::from(epoch), last);
            // A learner whose history ends at the start of this leader's current epoch is not
            // ahead: its history is a prefix of the leader's.
            let is_start = status == (self.initial_rank.0, epoch_start_zxid(self.initial_rank.0));
            if status > self.initial_rank && !is_start {
                let (own_epoch, own_last) = self.initial_rank;
                return Err(format!(
                    "the learner is ahead: it has {epoch:#x} and {last}, the leader {own_epoch:#x} \
                     and {own_last}"
                ));
            }
            if state.ensemble.is_voter(who) && last != NOT_INITIALISED {
                self.promised.insert(who);
            }
        }
        if self.phase >= LeaderPhase::Synchronization(base::Lsn::ZERO) {
            self.synchronize_learner(state, link, out);
        }
        self.try_finish_discovery(state, now, out);
        Ok(())
    }

    /// Ends discovery, once a quorum that includes this member has promised the epoch.
    pub(super) fn try_finish_discovery(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let LeaderPhase::Promising(own) = self.phase else { return };
        if !state.history.is_durable(own) {
            return;
        }
        self.promised.insert(state.me);
        if !self.is_discovery_quorum(state, &self.promised) {
            return;
        }
        let promised = self.promised.iter().copied().collect();
        emit_event(Event::EpochAgreed { epoch: self.epoch, promised }, out);
        state.discard_orphaned_config(out);
        self.propose_configuration(state, out);
        self.phase = LeaderPhase::Synchronization(state.set_current_epoch(self.epoch, out));
        self.start_phase_timeout(state, now);
        self.synchronize_all(state, out);
    }

    /// Tells the operator if discovery has failed only for want of the next configuration's voters.
    pub(crate) fn warn_if_reconfiguration_blocks(
        &self,
        state: &CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        if let Some(next) = state.ensemble.pending_configuration()
            && matches!(self.phase, LeaderPhase::Promising(_))
            && state.ensemble.is_committed_quorum(&self.promised)
            && !state.ensemble.is_configured_quorum(&self.promised)
        {
            let (old, new) = (join_ids(state.ensemble.committed.voters()), join_ids(next.voters()));
            emit_event(Event::Notice(OperatorNotice::ReconfigurationStalled { old, new }), out);
        }
    }

    /// Starts the timeout of the next phase. Learners that were only waiting for this leader get
    /// the full timeout again.
    fn start_phase_timeout(&mut self, state: &CommonMemberState, now: Time) {
        self.phase_deadline = now + state.limits.init_time();
        for learner in self.learners.values_mut() {
            if matches!(learner.stage, LearnerStage::Registered | LearnerStage::Promised(_)) {
                learner.last_contact = now;
            }
        }
    }

    /// Confirms the ensemble's identity once all voters have stored it, or adopts the confirmed
    /// identity of a learner that has joined. The next PING announces the result.
    pub(super) fn confirm_identity(&self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        if !self.is_established() || state.identity.is_none_or(|ours| ours.is_confirmed()) {
            return;
        }
        // Such a learner has not stored this leader's identity, and would be refused for good if
        // that were confirmed.
        let joined = self
            .learners
            .values()
            .filter(|it| it.counts_for_quorum() || it.stage == LearnerStage::Active);
        if let Some(confirmed) = joined.filter_map(|it| it.identity).find(|it| it.is_confirmed()) {
            return state.adopt_identity(confirmed, out);
        }
        let has_stored = |voter: &NodeId| {
            let mut learners = self.learners.values();
            *voter == state.me
                || learners
                    .any(|l| l.node == *voter && l.counts_for_quorum() && l.identity.is_some())
        };
        if state.ensemble.voters().iter().all(has_stored) {
            state.confirm_identity(out);
        }
    }

    /// Assigns the configuration a version in the first epoch with reconfiguration enabled, and
    /// after an edit of its voters. The learners adopt it only if it is later than theirs.
    fn propose_configuration(&self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        let ensemble = &state.ensemble;
        let is_edited = ensemble.pending_configuration().is_none()
            && !ensemble.earlier_voter_lists().is_empty();
        if state.reconfig && (is_edited || ensemble.latest_configuration().version() == 0) {
            let first = ensemble.committed.clone().with_version(self.epoch_start_zxid().0);
            state.store_next_configuration(first, out);
        }
    }
}
