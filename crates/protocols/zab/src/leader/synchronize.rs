//! Synchronization: gives each learner the leader's history. Once a quorum has it, the leader is
//! established.
//!
//! In a single step, the leader chooses DIFF, TRUNC or SNAP, sends the missing entries, and starts
//! forwarding new entries to the learner. No entry can be proposed in between, so a learner misses
//! nothing, regardless of when it joins. Source: Junqueira, Reed, Serafini, "Zab", DSN 2011, phase
//! 2.

use super::catch_up::REPORTS_WELCOME;
use super::handshake::check_new_leader_ack;
use super::peers::{LearnerConnection, LearnerStage, has_too_many_syncs};
use super::sync::{SyncPlan, choose_sync_plan};
use super::{LeaderPhase, LeaderState};
use crate::config::DiskLogSyncLimit;
use crate::core::{CommonMemberState, emit_event};
use base::{Lsn, NodeId, Zxid};
use broadcast::{ItemBytes, LinkId, Output, ServingRole};
use trace::EnsembleEvent as Event;
use wire::quorum::{PACKET_SIZE_MIN, Packet, PacketKind, put_packet};

impl LeaderState {
    /// Synchronizes a learner, if it is waiting for synchronization.
    pub(super) fn synchronize_learner(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        out: &mut Vec<Output>,
    ) {
        let stage = self.learners.get(&link).map(|learner| learner.stage);
        let Some(LearnerStage::Promised(learner_zxid)) = stage else { return };
        let (last, committed_count) = committed_prefix(state, self.phase);
        let plan = choose_plan_from_memory(state, learner_zxid, (last, committed_count));
        let plan = if (state.limits.force_snapshot
            && !self.snapshot_may_lose_commits(state, learner_zxid))
            || (self.joined_before_promotion(state, link)
                && !is_observer_ack_durable(plan, committed_count))
        {
            SyncPlan::Snap
        } else {
            plan
        };
        if self.must_defer_snapshot(state, learner_zxid, plan)
            || self.is_throttled(state, link, plan)
        {
            return;
        }
        let Some(learner) = self.learners.get_mut(&link) else { return };
        if plan == SyncPlan::ReadLog && state.limits.read_log == DiskLogSyncLimit::Host {
            learner.stage = LearnerStage::ReadingLog(learner_zxid);
            return out.push(Output::ReadLog { link, from: learner_zxid });
        }
        let diff = HistoryDiff { learner_zxid, plan, log: &[], last, committed_count };
        learner.send_history_diff(state, link, self.epoch, diff, out);
    }

    /// Whether a learner joined as an observer although the latest configuration makes it a voter.
    /// Such a learner counts toward the quorum that establishes this leader.
    fn joined_before_promotion(&self, state: &CommonMemberState, link: LinkId) -> bool {
        let votes = |learner: &LearnerConnection| {
            learner.is_observer && state.ensemble.is_voter(learner.node)
        };
        self.learners.get(&link).is_some_and(votes) && !self.is_established()
    }

    /// Whether a snapshot would make the learner discard log entries that may be committed. This
    /// cannot happen with an established leader, whose state includes all earlier commits.
    fn snapshot_may_lose_commits(&self, state: &CommonMemberState, p: Zxid) -> bool {
        self.phase != LeaderPhase::Broadcast && p > applied_zxid(state)
    }

    /// Whether a learner must wait because a snapshot would discard log entries that may be
    /// committed. If the other learners do not form a quorum in time, the leader needs this learner
    /// and sends it the snapshot anyway.
    fn must_defer_snapshot(&self, state: &CommonMemberState, p: Zxid, plan: SyncPlan) -> bool {
        plan == SyncPlan::Snap && self.snapshot_may_lose_commits(state, p) && !self.is_sync_overdue
    }

    /// Whether an observer must wait because too many learners are being synchronized.
    fn is_throttled(&self, state: &CommonMemberState, link: LinkId, plan: SyncPlan) -> bool {
        let observes = self.learners.get(&link).is_some_and(|learner| learner.is_observer);
        observes
            && !self.joined_before_promotion(state, link)
            && has_too_many_syncs(state, &self.learners, plan)
    }

    /// Synchronizes all waiting learners that no longer need to wait.
    pub(super) fn synchronize_all(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        let links: Vec<LinkId> = self.learners.keys().copied().collect();
        for link in links {
            self.synchronize_learner(state, link, out);
        }
    }

    /// Continues a learner's synchronization after the host has read the log for it.
    pub(crate) fn handle_log_read(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        log: &[(Zxid, ItemBytes)],
        out: &mut Vec<Output>,
    ) {
        let Some(learner) = self.learners.get_mut(&link) else { return };
        let LearnerStage::ReadingLog(learner_zxid) = learner.stage else { return };
        let (last, committed_count) = committed_prefix(state, self.phase);
        let (plan, log) = choose_plan_from_disk(state, learner_zxid, log, (last, committed_count));
        let is_throttled = self.is_throttled(state, link, plan);
        let Some(learner) = self.learners.get_mut(&link) else { return };
        if is_throttled {
            learner.stage = LearnerStage::Promised(learner_zxid);
        } else {
            let diff = HistoryDiff { learner_zxid, plan, log, last, committed_count };
            learner.send_history_diff(state, link, self.epoch, diff, out);
        }
    }

    /// ACK of NEWLEADER: a learner has the history and the epoch on its disk.
    pub(super) fn handle_new_leader_ack(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let Some(learner) = self.learners.get_mut(&link) else { return Ok(()) };
        check_new_leader_ack(packet, self.epoch)?;
        learner.stage = LearnerStage::Installed;
        learner.acknowledged = learner.acknowledged.max(learner.synced_upto);
        let who = learner.node;
        if self.is_established() {
            self.activate_unless_lagging(state, link, out);
            self.synchronize_all(state, out);
            return Ok(());
        }
        if state.ensemble.is_voter(who) {
            self.installed.insert(who);
        }
        self.establish_leadership(state, out);
        Ok(())
    }

    /// Establishes this leader once a quorum has its history. The whole history is then committed,
    /// and the service becomes primary.
    pub(super) fn establish_leadership(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        let LeaderPhase::Synchronization(own) = self.phase else { return };
        if !state.history.is_durable(own) {
            return;
        }
        self.installed.insert(state.me);
        if !state.ensemble.can_decide(&self.installed) {
            return;
        }
        assert_eq!(state.accepted_epoch, self.epoch, "a leader has promised no later epoch");
        assert_eq!(state.current_epoch, self.epoch, "a leader has stored its epoch");
        self.phase = LeaderPhase::Broadcast;
        self.rejoining_voters.clear();
        for learner in self.learners.values() {
            if learner.is_observer && self.installed.contains(&learner.node) {
                self.rejoining_voters.insert(learner.node);
            }
        }
        state.history.commit(state.history.last_zxid(), out);
        state.history.begin_epoch(self.epoch_start_zxid());
        state.elected_vote.epoch = self.epoch;
        self.complete_pending_reconfiguration(state, out);
        state.commit_voters(out);
        state.record_epoch_start(self.epoch);
        state.was_deserted = false;
        state.has_served = true;
        self.announced_voters.clone_from(&state.founding.provisional);
        let supporters = self.installed.iter().copied().collect();
        emit_event(Event::Established { epoch: self.epoch, supporters }, out);
        out.push(Output::View(ServingRole::Primary { last: self.epoch_start_zxid() }));
        self.activate_installed_learners(state, out);
        self.synchronize_all(state, out);
    }

    /// Activates a configuration that the history has proposed, and notes whether another member
    /// must lead instead.
    fn complete_pending_reconfiguration(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        let next =
            if state.reconfig { state.ensemble.pending_configuration().cloned() } else { None };
        // The next configuration, or this leader's own file, may not list it as a voter.
        let voters = next.as_ref().unwrap_or(&state.ensemble.committed);
        let designated = state.leader_designated_by(voters, &self.successor_candidates(state));
        self.successor = if designated == state.me { None } else { Some(designated) };
        if let Some(next) = next {
            state.activate_configuration(next, out);
        }
    }

    /// Activates the learners that have the history and were waiting for the quorum.
    fn activate_installed_learners(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        let mut links = Vec::new();
        for (link, learner) in &self.learners {
            if learner.stage == LearnerStage::Installed {
                links.push(*link);
            }
        }
        for link in links {
            self.activate_unless_lagging(state, link, out);
        }
    }

    /// The candidates for leader, best first, if a new configuration takes effect with this epoch.
    /// All candidates have the whole history.
    fn successor_candidates(&self, state: &CommonMemberState) -> Vec<NodeId> {
        let mut candidates = self.followers_with_entry(state.history.last_zxid());
        candidates.extend(self.installed.iter().copied().filter(|node| *node != state.me));
        candidates
    }
}

/// Whether an observer's `Ack` of `NewLeader` proves that the observer has the whole history on
/// disk. This depends on the plan. ZooKeeper's observers acknowledge a DIFF before logging it. They
/// acknowledge a SNAP or TRUNC only after storing a snapshot that includes all entries sent during
/// synchronization.
fn is_observer_ack_durable(plan: SyncPlan, count: usize) -> bool {
    match plan {
        SyncPlan::Diff { from, .. } => from >= count,
        SyncPlan::Trunc { .. } | SyncPlan::Snap => true,
        SyncPlan::ReadLog => false, // reading the log results in a DIFF
    }
}

/// Chooses DIFF, TRUNC or SNAP for a learner whose history ends at `p`, using the entries in
/// memory.
pub(crate) fn choose_plan_from_memory(
    state: &CommonMemberState,
    p: Zxid,
    (last, decided): (Zxid, usize),
) -> SyncPlan {
    let recent = state.history.entries().range(..decided);
    let plan = choose_sync_plan(
        p,
        Some(state.history.zxid_before_entries()),
        recent.clone().map(|entry| entry.at),
        last,
    );
    snapshot_if_oversized(state, plan, recent.map(|entry| &entry.item))
}

/// Replaces the plan with a snapshot if the learner would refuse one of the entries as too large.
/// ZooKeeper and earlier releases can log such an entry.
fn snapshot_if_oversized<'i>(
    state: &CommonMemberState,
    plan: SyncPlan,
    items: impl Iterator<Item = &'i ItemBytes>,
) -> SyncPlan {
    let (SyncPlan::Diff { from, .. } | SyncPlan::Trunc { from, .. }) = plan else { return plan };
    let fits = |item: &ItemBytes| item.len() + PACKET_SIZE_MIN <= state.limits.packet_size_max;
    if items.skip(from).all(fits) { plan } else { SyncPlan::Snap }
}

/// Chooses a plan using the log on disk as well. Also returns the log entries that precede those in
/// memory.
pub(crate) fn choose_plan_from_disk<'l>(
    state: &CommonMemberState,
    learner_zxid: Zxid,
    log: &'l [(Zxid, ItemBytes)],
    (last, decided): (Zxid, usize),
) -> (SyncPlan, &'l [(Zxid, ItemBytes)]) {
    let in_memory = state.history.entries().range(..decided);
    let first_in_memory = in_memory.clone().next().map(|entry| entry.at);
    // There must be no gap between the log and the entries in memory. So the log must hold either
    // the first entry in memory or the entry just before it. After a start from a snapshot alone,
    // no entries are in memory. In that case the log must reach the end of the history.
    let must_reach = first_in_memory.unwrap_or(last);
    let just_before = state.history.zxid_before_entries();
    if !log.iter().any(|(at, _)| *at >= must_reach || *at == just_before) {
        return (SyncPlan::Snap, &[]);
    }
    let only_on_disk = match first_in_memory {
        Some(first) => log.partition_point(|(at, _)| *at < first),
        None => log.partition_point(|(at, _)| *at <= last),
    };
    let log = &log[..only_on_disk];
    if log.is_empty() {
        return (SyncPlan::Snap, log);
    }
    let mut zxids: Vec<Zxid> = log.iter().map(|(at, _)| *at).collect();
    zxids.extend(in_memory.clone().map(|entry| entry.at));
    let plan = choose_sync_plan(learner_zxid, None, zxids.iter().copied(), last);
    let items = log.iter().map(|(_, item)| item).chain(in_memory.map(|entry| &entry.item));
    (snapshot_if_oversized(state, plan, items), log)
}

/// The part of the history that a learner lacks, and how to send it.
#[derive(Clone, Copy)]
pub(crate) struct HistoryDiff<'l> {
    /// The zxid at which the learner's history ends.
    pub(crate) learner_zxid: Zxid,
    pub(crate) plan: SyncPlan,
    /// The entries before those in memory, if the plan uses them.
    pub(crate) log: &'l [(Zxid, ItemBytes)],
    /// The zxid up to which the history is sent as committed.
    pub(crate) last: Zxid,
    /// The number of entries in memory up to `last`.
    pub(crate) committed_count: usize,
}

impl LearnerConnection {
    /// Sends the packets of the difference's plan, up to NEWLEADER for `epoch`.
    pub(crate) fn send_history_diff(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        epoch: i64,
        diff: HistoryDiff<'_>,
        out: &mut Vec<Output>,
    ) {
        let HistoryDiff { learner_zxid, plan, log, last, committed_count } = diff;
        let mut frame = Vec::new();
        let offer = self.has_reported.then_some(REPORTS_WELCOME);
        let from = match plan {
            SyncPlan::Diff { upto, from } => {
                put_packet(&mut frame, PacketKind::Diff, upto.0, offer);
                from
            }
            SyncPlan::Trunc { to, from } => {
                put_packet(&mut frame, PacketKind::Trunc, to.0, offer);
                from
            }
            SyncPlan::Snap | SyncPlan::ReadLog => {
                // The snapshot includes the entries that are committed and locally durable; the
                // rest are sent after it. The snapshot's zxid must belong to a real entry, not to
                // the start of an epoch, so that other members can compare it with their histories.
                let at = last.min(applied_zxid(state)).min(state.history.last_entry_zxid());
                put_packet(&mut frame, PacketKind::Snap, at.0, offer);
                let frame = std::mem::take(&mut frame).into();
                out.push(Output::Send { link, frame, after: Lsn::ZERO });
                out.push(Output::SendSnapshot { link });
                log.len() + state.history.entries().partition_point(|entry| entry.at <= at)
            }
        };
        let entries = state.history.entries();
        let recent = entries.range(..committed_count).map(|entry| (entry.at, &entry.item));
        let all = log.iter().map(|(at, item)| (*at, item)).chain(recent);
        for (at, item) in all.skip(from) {
            put_packet(&mut frame, PacketKind::Proposal, at.0, Some(item));
            put_packet(&mut frame, PacketKind::Commit, at.0, None);
        }
        if !self.is_observer {
            for entry in entries.range(committed_count..) {
                put_packet(&mut frame, PacketKind::Proposal, entry.at.0, Some(&entry.item));
            }
        }
        let text = state.ensemble.latest_configuration().to_string();
        let start = crate::core::epoch_start_zxid(epoch).0;
        put_packet(&mut frame, PacketKind::NewLeader, start, Some(text.as_bytes()));
        self.record_synced_upto(plan, learner_zxid, last, out);
        out.push(Output::Send { link, frame: frame.into(), after: Lsn::ZERO });
    }
}

/// Like [`committed_prefix`], for a member whose leader is established.
pub(crate) fn established_prefix(state: &CommonMemberState) -> (Zxid, usize) {
    committed_prefix(state, LeaderPhase::Broadcast)
}

/// The zxid up to which the history is sent to learners as committed, and the number of in-memory
/// entries up to that zxid. A leader that is not established yet sends its whole history as
/// committed, because its quorum is about to commit all entries.
fn committed_prefix(state: &CommonMemberState, phase: LeaderPhase) -> (Zxid, usize) {
    let entries = state.history.entries();
    if phase == LeaderPhase::Broadcast {
        let committed = state.history.committed_zxid();
        (committed, entries.partition_point(|entry| entry.at <= committed))
    } else {
        (state.history.last_zxid(), entries.len())
    }
}

/// The zxid up to which the history is both delivered and durable. The service has certainly
/// applied these entries.
fn applied_zxid(state: &CommonMemberState) -> Zxid {
    state.history.committed_zxid().min(state.history.durable_zxid())
}
