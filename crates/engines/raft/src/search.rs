//! Tells the trace when a member finds no leader for long, so that an operator sees which voters
//! are missing.

use crate::core::tell;
use crate::engine::{Raft, Role};
use base::{NodeId, Time};
use broadcast::Output;
use replication::Search;
use trace::Ensemble as Event;

impl Raft {
    /// Another election timeout has passed without a leader.
    pub(crate) fn search_goes_on(&mut self, now: Time, out: &mut Vec<Output>) {
        let quiet = self.core.config.limits.election_timeout * QUIET_TIMEOUTS;
        let search = self.core.search.get_or_insert(Search::new(now, quiet));
        let Some(lasts) = search.is_due(now) else { return };
        let configuration = self.core.configuration();
        let voters = configuration.members().filter(|node| configuration.is_voter(*node));
        let votes = |node: &NodeId| match &self.role {
            Role::Candidate(candidate) => candidate.has_vote_of(*node),
            Role::Follower(_) | Role::Leader(_) | Role::Silent => false,
        };
        let (voted, missing) = voters.partition(votes);
        let since_ms = u64::try_from(lasts.as_millis()).unwrap_or(u64::MAX);
        let round = self.core.term.cast_signed();
        tell(Event::ElectionStalled { round, since_ms, voted, missing }, out);
    }
}

/// So many election timeouts without a leader are nothing unusual, and not reported.
const QUIET_TIMEOUTS: u32 = 4;
