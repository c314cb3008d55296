//! Broadcast: the leader sends its service's proposals and commits them in the same order.
//!
//! All packets of a batch go into one frame, which is encoded once for all learners.

use super::{LeaderPhase, LeaderState, StepDownReason};
use crate::core::CommonMemberState;
use crate::ensemble::to_server_id;
use base::{Lsn, NodeId, Time, Zxid};
use broadcast::{Output, Proposal, RejectionReason, UndeliveredOutcome};
use bytes::Bytes;
use jute::Encode;
use wire::quorum::{
    PACKET_SIZE_MIN, PacketKind, ReconfigCommit, is_reconfig, put_packet, put_packet_with_data,
};

impl LeaderState {
    /// Persists and sends the service's proposals. Invalid proposals are rejected individually.
    ///
    /// # Errors
    /// If the epoch has run out of zxids. A new epoch must then begin.
    pub(crate) fn propose(
        &mut self,
        state: &mut CommonMemberState,
        proposals: Vec<Proposal>,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        debug_assert!(
            self.phase != LeaderPhase::Broadcast || state.accepted_epoch == self.epoch,
            "a leader proposes only in the latest epoch that it has promised"
        );
        let size = proposals.iter().map(|proposal| proposal.item.len() + PACKET_SIZE_MIN).sum();
        let mut frame = Vec::with_capacity(size);
        for Proposal { context, at, item } in proposals {
            let is_next = at == state.history.last_zxid().next()
                && at.epoch() == self.epoch_start_zxid().epoch();
            // Allow only one reconfiguration at a time. With two in progress, a commit would need
            // quorums of three configurations.
            let is_second = state.ensemble.pending_configuration().is_some()
                && state.changes_configuration(&item);
            if self.phase != LeaderPhase::Broadcast || !is_next || is_second {
                let outcome = UndeliveredOutcome::Rejected(RejectionReason::OutOfOrder);
                out.push(Output::Outcome { context, decision: outcome });
                continue;
            }
            put_packet(&mut frame, PacketKind::Proposal, at.0, Some(&item));
            state.append_entry(at, item, Some(context), out);
        }
        self.send_to_learners(frame, |observes| !observes, out);
        if state.history.last_zxid().counter() >= state.limits.counter_max {
            return Err("the zxid counter of this epoch is exhausted".to_owned());
        }
        Ok(())
    }

    /// Sends a frame to all learners that receive new entries. `to` selects followers or observers.
    fn send_to_learners(&self, frame: Vec<u8>, to: impl Fn(bool) -> bool, out: &mut Vec<Output>) {
        if frame.is_empty() {
            return;
        }
        let frame = Bytes::from(frame);
        for (&link, learner) in &self.learners {
            if learner.receives_new_entries() && to(learner.is_observer) {
                out.push(Output::Send { link, frame: frame.clone(), after: Lsn::ZERO });
            }
        }
    }

    /// Commits the entries that a quorum has on disk. A reconfiguration entry is committed
    /// separately from the entries after it, because those entries need a quorum of the new
    /// configuration only.
    ///
    /// # Errors
    /// If a new configuration takes effect and designates another leader.
    pub(super) fn commit_acknowledged(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        if let Some(designated) = self.successor.take() {
            state.set_designated_leader(to_server_id(designated));
            let designated = designated.0;
            return Err(format!("the completed reconfiguration makes {designated} the leader"));
        }
        while self.phase == LeaderPhase::Broadcast {
            let before = state.history.committed_zxid();
            let Some(upto) = self.committable_zxid(state).filter(|upto| *upto > before) else {
                break;
            };
            let open = state.history.uncommitted().take_while(|entry| entry.at <= upto);
            match open.take_while(|entry| !is_reconfig(&entry.item)).last().map(|entry| entry.at) {
                Some(upto) => self.commit(state, upto, out),
                None => self.commit_reconfiguration(state, out)?,
            }
            self.advance_reads(state, out);
        }
        Ok(())
    }

    fn commit(&self, state: &mut CommonMemberState, upto: Zxid, out: &mut Vec<Output>) {
        assert!(self.phase == LeaderPhase::Broadcast, "only an established leader commits");
        assert_eq!(upto.epoch(), self.epoch_start_zxid().epoch(), "earlier epochs are committed");
        let (undecided, _) = state.history.uncommitted().size_hint();
        let mut commits = Vec::with_capacity(undecided * PACKET_SIZE_MIN);
        let mut informs = Vec::new();
        let observed = self.learners.values().any(|l| l.is_observer && l.receives_new_entries());
        for entry in state.history.uncommitted().take_while(|entry| entry.at <= upto) {
            put_packet(&mut commits, PacketKind::Commit, entry.at.0, None);
            if observed {
                put_packet(&mut informs, PacketKind::Inform, entry.at.0, Some(&entry.item));
            }
        }
        self.send_to_learners(commits, |observes| !observes, out);
        self.send_to_learners(informs, |observes| observes, out);
        state.history.commit(upto, out);
    }

    /// Commits the next entry, which is a reconfiguration, and designates the leader of the new
    /// configuration.
    fn commit_reconfiguration(
        &self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        let Some(entry) = state.history.uncommitted().next() else { return Ok(()) };
        let (at, item) = (entry.at, entry.item.clone());
        let designated = state.designated_leader(&item, &self.followers_with_entry(at));
        let designated_leader = to_server_id(designated);
        let (mut commits, mut informs) = (Vec::new(), Vec::new());
        put_packet_with_data(&mut commits, PacketKind::CommitAndActivate, at.0, |data| {
            ReconfigCommit { designated_leader, txn: &[] }.encode(data);
        });
        put_packet_with_data(&mut informs, PacketKind::InformAndActivate, at.0, |data| {
            ReconfigCommit { designated_leader, txn: &item }.encode(data);
        });
        self.send_to_learners(commits, |observes| !observes, out);
        self.send_to_learners(informs, |observes| observes, out);
        state.commit_next_entry(at, out);
        if designated == state.me {
            return Ok(());
        }
        state.set_designated_leader(designated_leader);
        Err(format!("the new configuration makes {designated_leader} the leader"))
    }

    /// The followers that have the entry with the zxid `at` on disk. Those with the longest history
    /// come first.
    pub(super) fn followers_with_entry(&self, at: Zxid) -> Vec<NodeId> {
        let have = self.learners.values().filter(|l| l.counts_for_quorum() && l.acknowledged >= at);
        let mut best: Vec<(Zxid, NodeId)> = have.map(|l| (l.acknowledged, l.node)).collect();
        best.sort_unstable();
        best.into_iter().rev().map(|(_, node)| node).collect()
    }

    /// The last zxid up to which a quorum has all entries on disk.
    fn committable_zxid(&self, state: &CommonMemberState) -> Option<Zxid> {
        let mut acknowledged = vec![(state.history.durable_zxid(), state.me)];
        for learner in self.learners.values().filter(|learner| learner.counts_for_quorum()) {
            acknowledged.push((learner.acknowledged, learner.node));
        }
        state.ensemble.quorum_value(acknowledged).map(|at| at.min(state.history.last_zxid()))
    }

    /// Handles newly durable records on this leader's disk, which may complete a quorum in any
    /// phase.
    ///
    /// # Errors
    /// See [`LeaderState::commit_acknowledged`].
    pub(crate) fn handle_durable(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        self.try_finish_discovery(state, now, out);
        self.establish_leadership(state, out);
        self.commit_acknowledged(state, out)
    }
}
