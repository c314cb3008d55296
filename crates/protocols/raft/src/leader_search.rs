//! Reports a long search for a leader in the trace, so that operators see which voters are missing.

use crate::engine::{Raft, Role};
use base::{NodeId, Time};
use broadcast::Output;
use replication::{LeaderSearchTimer, emit};
use trace::EnsembleEvent as Event;

impl Raft {
    /// Another election timeout has passed without a leader.
    pub(crate) fn report_leader_search(&mut self, now: Time, out: &mut Vec<Output>) {
        let timeout = self.core.config.limits.election_timeout;
        let Some(since_ms) = LeaderSearchTimer::poll(&mut self.core.leader_search, now, timeout)
        else {
            return;
        };
        let configuration = self.core.configuration();
        let voters = configuration.members().filter(|node| configuration.is_voter(*node));
        let votes = |node: &NodeId| match &self.role {
            Role::Candidate(candidate) => candidate.has_vote_of(*node),
            // This member has not asked for votes, so it counts the voters that could give one.
            Role::Follower(_) => {
                self.core.links.is_able_to_vote(*node) || *node == self.core.me() && self.core.votes
            }
            Role::Leader(_) | Role::Halted => false,
        };
        let (voted, missing) = voters.partition(votes);
        let round = self.core.term.cast_signed();
        emit(Event::ElectionStalled { round, since_ms, voted, missing }, out);
    }
}
