//! How a leader detects failed or slow learners, and the loss of its quorum.
//!
//! The leader steps down as soon as it and its remaining followers are no longer a quorum. A
//! partitioned leader thus stops serving while the other members elect a new one.

use super::peers::{LearnerStage, timed_out_links};
use super::{LeaderPhase, LeaderState, StepDownReason};
use crate::core::CommonMemberState;
use base::{NodeId, Time};
use broadcast::Output;
use std::collections::BTreeSet;
use std::time::Duration;

impl LeaderState {
    /// The next time at which [`LeaderState::handle_timeout`] has something to do.
    pub(crate) fn deadline(&self) -> Time {
        let mut at = self.tick_at;
        if self.phase != LeaderPhase::Broadcast {
            at = at.min(self.phase_deadline);
        }
        self.listen_at.map_or(at, |listen| at.min(listen))
    }

    /// Handles an expired deadline.
    pub(crate) fn handle_timeout(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        if self.listen_at.is_some_and(|at| at <= now) {
            self.listen(state, out);
        }
        if self.phase != LeaderPhase::Broadcast && self.phase_deadline <= now {
            self.learners.values().for_each(|learner| learner.warn_if_sync_timed_out(state, out));
            self.warn_if_reconfiguration_blocks(state, out);
            return Err(match self.phase {
                LeaderPhase::Discovery => "no quorum connected in time".to_owned(),
                LeaderPhase::Promising(_) => "no quorum promised the epoch in time".to_owned(),
                LeaderPhase::Synchronization(_) | LeaderPhase::Broadcast => {
                    "no quorum synchronized in time".to_owned()
                }
            });
        }
        if self.tick_at > now {
            return Ok(());
        }
        if self.phase_deadline <= now {
            self.rejoining_voters.clear();
        }
        self.tick_at = now + state.limits.tick / 2;
        self.ticks += 1;
        self.confirm_identity(state, out);
        self.record_promoted_learners(state, out);
        state.persist_deferred_state(out);
        if self.phase >= LeaderPhase::Synchronization(base::Lsn::ZERO) {
            self.send_ping_round(state, out);
        }
        if matches!(self.phase, LeaderPhase::Synchronization(_)) && self.ticks > 2 {
            self.is_sync_overdue = true;
            self.synchronize_all(state, out);
        }
        self.sample_commit_point(state);
        self.drop_silent_learners(state, now, out)?;
        self.drop_slow_followers(state, now, out)?;
        // Members of the quorum may have left before this leader was established.
        self.check_quorum(state)?;
        self.commit_by_oracle(state, out)
    }

    /// Handles a change in the oracle's decision. If the oracle no longer lets this leader continue
    /// alone, the leader may lose its quorum. If the oracle now allows it, the leader stops waiting
    /// for the other voter and proceeds.
    pub(crate) fn oracle_changed(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        self.check_quorum(state)?;
        self.try_propose_epoch(state, now, out);
        self.try_finish_discovery(state, now, out);
        self.establish_leadership(state, out);
        self.commit_by_oracle(state, out)
    }

    /// Commits the entries that were waiting for a lost follower, if the oracle allows it.
    pub(super) fn commit_by_oracle(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        if state.ensemble.oracle == Some(true) {
            self.commit_acknowledged(state, out)
        } else {
            Ok(())
        }
    }

    /// Closes the connections of learners that have been silent for too long.
    fn drop_silent_learners(
        &mut self,
        state: &CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        for (link, silence) in timed_out_links(state, &self.learners, now) {
            let reason = format!("no message from the learner for {} ms", silence.as_millis());
            self.learners[&link].warn_if_sync_timed_out(state, out);
            self.drop_learner(state, link, reason, out)?;
        }
        Ok(())
    }

    /// Closes the connections of followers that do not acknowledge a proposal within `syncLimit`.
    /// For a follower that is catching up, that time counts from its last progress.
    fn drop_slow_followers(
        &mut self,
        state: &CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        let last = state.history.last_zxid();
        let mut slow = Vec::new();
        for (&link, learner) in &mut self.learners {
            if learner.is_observer || learner.stage != LearnerStage::Active {
                continue;
            }
            let progressed_at = learner.last_catch_up_progress(now).unwrap_or(Time::ZERO);
            let is_late = |since: Time| now.since(since) > state.limits.sync_time();
            match learner.awaited_ack {
                Some((at, since)) if learner.acknowledged < at => {
                    if is_late(since.max(progressed_at)) {
                        slow.push(link);
                    }
                }
                awaited => {
                    learner.catch_up.take_if(|_| awaited.is_some_and(|(_, since)| !is_late(since)));
                    learner.awaited_ack = (last.counter() > 0).then_some((last, now))
                }
            }
        }
        for link in slow {
            let reason = "the learner did not acknowledge in time".to_owned();
            self.drop_learner(state, link, reason, out)?;
        }
        Ok(())
    }

    /// The member that the followers would elect. All have the same proposals, so the id decides.
    pub(crate) fn likely_successor(&self, state: &CommonMemberState) -> Option<NodeId> {
        let active = self
            .learners
            .values()
            .filter(|it| it.counts_for_quorum() && it.stage == LearnerStage::Active);
        let followers: BTreeSet<NodeId> = active.map(|learner| learner.node).collect();
        let is_stable = self.phase == LeaderPhase::Broadcast
            && state.ensemble.pending_configuration().is_none();
        followers
            .iter()
            .next_back()
            .copied()
            .filter(|_| is_stable && state.ensemble.can_decide(&followers))
    }

    /// Returns an error if this leader is established and no longer forms a quorum with its
    /// remaining followers.
    pub(super) fn check_quorum(&self, state: &CommonMemberState) -> Result<(), StepDownReason> {
        if self.phase != LeaderPhase::Broadcast {
            return Ok(());
        }
        let mut alive = self.rejoining_voters.clone();
        alive.insert(state.me);
        let learners = self.learners.values().filter(|learner| learner.counts_for_quorum());
        alive.extend(learners.map(|learner| learner.node));
        if state.ensemble.can_decide(&alive) {
            return Ok(());
        }
        let ids: Vec<String> = alive.iter().map(|node| node.0.to_string()).collect();
        Err(format!("not enough followers are synced: the ids left are {}", ids.join(",")))
    }
}

/// The delay before retrying a port that could not be opened.
pub(crate) const LISTEN_RETRY: Duration = Duration::from_millis(100);
