//! Decides when a read may be served. A linearizable read must see all earlier commits, and a
//! `sync` request must see all earlier proposals.
//!
//! A linearizable read records the last committed zxid and then waits for a round of pings. The
//! pings must be sent after the read arrived. If a quorum responds to them, this proves that no
//! later leader was established when the read arrived. Reads that arrive while a round is in flight
//! share the next round.
//!
//! A `sync` waits for such a round too, once its proposals are committed. Deviation: ZooKeeper's
//! leader answers it alone (ZK-2136). A lock holder treats the response as proof that its session
//! is alive, while a later leader may already have expired that session.

use super::peers::LearnerStage;
use super::{LeaderPhase, LeaderState};
use crate::core::CommonMemberState;
use base::{Lsn, Zxid};
use broadcast::{Output, ReadLevel, RejectionReason, RequestTag, UndeliveredOutcome};
use bytes::Bytes;
use std::collections::VecDeque;
use wire::quorum::{PacketKind, put_packet};

/// The pending reads, with one queue per wait condition, oldest first.
/// Invariant: answered <= round.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct PendingReads {
    /// Pending `sync` requests, each with the last zxid that had been proposed when the request
    /// arrived. A request waits until its zxid is committed.
    awaiting_commit: VecDeque<(RequestTag, Zxid)>,
    /// Pending reads of both levels, each with a zxid and a ping round. Once a quorum has responded
    /// to that round, any member that has applied the zxid can serve the read.
    awaiting_round: VecDeque<(RequestTag, Zxid, u64)>,
    /// The last round of pings that was sent.
    round: u64,
    /// The last round that a quorum has responded to.
    acked_round: u64,
}

impl PendingReads {
    /// The number of `sync` requests that are waiting for earlier proposals to commit.
    pub(super) fn pending_syncs(&self) -> usize {
        self.awaiting_commit.len()
    }
}

impl LeaderState {
    pub(crate) fn handle_read(
        &mut self,
        state: &CommonMemberState,
        tag: RequestTag,
        level: ReadLevel,
        out: &mut Vec<Output>,
    ) {
        if self.phase != LeaderPhase::Broadcast {
            let outcome = UndeliveredOutcome::Rejected(RejectionReason::NotPrimary);
            return out.push(Output::Outcome { context: tag, decision: outcome });
        }
        match level {
            ReadLevel::Proposed => {
                self.reads.awaiting_commit.push_back((tag, state.history.last_zxid()));
            }
            ReadLevel::Linearizable => {
                let next = self.reads.round + 1;
                self.reads.awaiting_round.push_back((tag, state.history.committed_zxid(), next));
            }
        }
        self.advance_reads(state, out);
    }

    /// Releases the reads that are ready, and starts a round of pings if other reads need one.
    pub(super) fn advance_reads(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        let committed = state.history.committed_zxid();
        let reads = &mut self.reads;
        while let Some((tag, at_least)) =
            reads.awaiting_commit.pop_front_if(|(_, at)| *at <= committed)
        {
            reads.awaiting_round.push_back((tag, at_least, reads.round + 1));
        }
        if reads.awaiting_round.is_empty() {
            return;
        }
        self.release_confirmed_reads(state, out);
        let reads = &self.reads;
        // Start the next round only if no read is still waiting for the round in flight.
        if reads.awaiting_round.front().is_some_and(|read| read.2 > reads.round) {
            self.send_ping_round(state, out);
            self.release_confirmed_reads(state, out);
        }
    }

    /// Counts the responses to pings. The leader's own response counts immediately.
    fn count_ping_responses(&mut self, state: &CommonMemberState) {
        let mut answers = vec![(self.reads.round, state.me)];
        for learner in self.learners.values().filter(|learner| learner.counts_for_quorum()) {
            answers.push((learner.acked_ping_round, learner.node));
        }
        if let Some(round) = state.ensemble.quorum_value(answers) {
            self.reads.acked_round = self.reads.acked_round.max(round);
        }
    }

    /// Releases the reads whose round a quorum has responded to.
    fn release_confirmed_reads(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        self.count_ping_responses(state);
        let answered = self.reads.acked_round;
        while let Some((tag, at_least, _)) =
            self.reads.awaiting_round.pop_front_if(|read| read.2 <= answered)
        {
            out.push(Output::ReadReady { context: tag, at_least });
        }
    }

    /// Sends a round of pings. They carry a report if the founding of the ensemble has progressed.
    pub(super) fn send_ping_round(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        self.reads.round += 1;
        let mut frame = Vec::new();
        let mut suffix = Vec::new();
        if self.announced_voters != state.founding.provisional {
            self.announced_voters.clone_from(&state.founding.provisional);
            state.put_history_report(&mut suffix);
        }
        state.put_identity(&mut suffix);
        let data = Some(&suffix[..]).filter(|data| !data.is_empty());
        put_packet(&mut frame, PacketKind::Ping, state.history.last_zxid().0, data);
        let frame = Bytes::from(frame);
        for (&link, learner) in &mut self.learners {
            if learner.receives_new_entries() {
                // A learner that is not serving yet does not respond.
                if learner.stage == LearnerStage::Active {
                    learner.pings.push_back(self.reads.round);
                }
                out.push(Output::Send { link, frame: frame.clone(), after: Lsn::ZERO });
            }
        }
    }
}
