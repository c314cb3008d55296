//! Ends the wait of an elected leader that can no longer get its quorum.
//!
//! A looking member follows a leader only if a quorum reports that leader. So once too many voters
//! have left a leader that is not established, none of them can return, and none can elect another
//! leader without it. The leader then steps down. Only a message or a lost connection shows that a
//! voter has left; for a silent voter the leader waits `initLimit`.
//!
//! Deviation: ZooKeeper always waits `initLimit`, or `leader.maxTimeToWaitForEpoch`.

use super::peers::LearnerStage;
use super::{LeaderPhase, LeaderState, StepDownReason};
use crate::core::{CommonMemberState, emit_event};
use crate::election::{ElectionLinks, ReceivedVote};
use base::{NodeId, Time};
use broadcast::Output;
use std::collections::BTreeSet;
use trace::EnsembleEvent as Event;

/// The voters for which a new leader waits.
#[derive(Clone, Debug, Hash)]
pub(super) struct Supporters {
    /// The voters that have elected this member, or have voted for it since.
    voters: BTreeSet<NodeId>,
    /// The voters whose last notification names another leader or another round.
    departed: BTreeSet<NodeId>,
    elected_at: Time,
}

impl Supporters {
    pub(super) fn new(voters: BTreeSet<NodeId>, now: Time) -> Supporters {
        Supporters { voters, departed: BTreeSet::new(), elected_at: now }
    }
}

impl LeaderState {
    /// Records whether a voter's notification supports this leader.
    pub(crate) fn record_vote(
        &mut self,
        state: &CommonMemberState,
        from: NodeId,
        received: &ReceivedVote,
    ) {
        let is_in_other_round = received.is_looking() && received.round != state.elected_round;
        if received.vote.leader == state.me && !is_in_other_round {
            self.supporters.voters.insert(from);
            self.supporters.departed.remove(&from);
        } else {
            self.supporters.departed.insert(from);
        }
    }

    /// A voter that has left this leader, if the remaining ones cannot establish it.
    pub(crate) fn lost_supporter(
        &self,
        state: &CommonMemberState,
        links: &ElectionLinks,
    ) -> Option<NodeId> {
        if self.is_established() {
            return None;
        }
        let mut remaining = BTreeSet::from([state.me]);
        let mut lost = BTreeSet::new();
        for &voter in &self.supporters.voters {
            if self.supporters.departed.contains(&voter) || links.is_unreachable(voter) {
                lost.insert(voter);
            } else {
                remaining.insert(voter);
            }
        }
        for learner in self.learners.values() {
            let is_voter = state.ensemble.is_voter(learner.node);
            if learner.stage == LearnerStage::Unidentified || !is_voter {
                continue;
            }
            if self.has_void_promise(learner.node, learner.stage) {
                remaining.remove(&learner.node);
                lost.insert(learner.node);
            } else {
                remaining.insert(learner.node);
                lost.remove(&learner.node);
            }
        }
        if self.is_discovery_quorum(state, &remaining) {
            return None;
        }
        lost.first().copied()
    }

    /// Whether a voter has responded to the epoch with a promise that does not count, for example
    /// because it had promised the same epoch to another leader.
    fn has_void_promise(&self, voter: NodeId, stage: LearnerStage) -> bool {
        matches!(self.phase, LeaderPhase::Promising(_))
            && matches!(stage, LearnerStage::Promised(_))
            && !self.promised.contains(&voter)
    }

    /// Handles a voter that elected this leader but is looking. If this leader has waited
    /// `leader.maxTimeToWaitForEpoch` for its quorum, it steps down.
    pub(crate) fn handle_elector_looking(
        &self,
        state: &CommonMemberState,
        who: NodeId,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        let waited = now.since(self.supporters.elected_at);
        let is_over = state.limits.disloyal_wait.is_some_and(|most| waited > most);
        if self.phase == LeaderPhase::Discovery && self.supporters.voters.contains(&who) && is_over
        {
            emit_event(Event::VoterChangedMind { voter: who }, out);
            return Err(format!("server {} is looking for another leader", who.0));
        }
        Ok(())
    }
}
