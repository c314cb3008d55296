//! The invariants that relate several parts of a member's state. Builds with debug assertions check
//! them after every input; the others are asserted where the state changes.
//!
//! Source: dissertation, figures 3.1 and 3.2.

use crate::engine::{Raft, Role};
use base::NodeId;

/// The state that no input may take back.
pub(crate) struct MonotonicState {
    term: u64,
    vote: Option<NodeId>,
    committed: u64,
    /// The last index, if this member leads.
    led_upto: Option<u64>,
}

impl Raft {
    pub(crate) fn monotonic_state(&self) -> MonotonicState {
        let state = &self.core;
        MonotonicState {
            term: state.term,
            vote: state.vote,
            committed: state.log.committed(),
            led_upto: matches!(self.role, Role::Leader(_)).then(|| state.log.last_index()),
        }
    }

    pub(crate) fn check_invariants(&self, before: &MonotonicState) {
        let (state, log) = (&self.core, &self.core.log);
        debug_assert!(state.term >= before.term, "the term never falls");
        debug_assert!(log.committed() >= before.committed, "the commit index never falls");
        debug_assert!(log.last_term() <= state.term, "no entry is from a future term");
        debug_assert!(state.matched <= log.last_index(), "only entries in the log can match");
        if state.term == before.term {
            debug_assert!(before.vote.is_none() || state.vote == before.vote, "a vote is final");
            debug_assert!(before.led_upto <= Some(log.last_index()), "a leader only appends");
        }
        match &self.role {
            Role::Leader(leader) => {
                debug_assert_eq!(state.vote, Some(state.me()), "a leader has its own vote");
                debug_assert_eq!(log.last_term(), state.term, "a leader's log ends in its term");
                debug_assert!(!leader.peers.contains_key(&state.me()), "a leader counts once");
                for progress in leader.peers.values() {
                    debug_assert!(progress.matched < progress.next, "next follows matched");
                    debug_assert!(progress.next <= log.last_index() + 1, "only entries are sent");
                }
            }
            Role::Follower(_) | Role::Candidate(_) => {
                debug_assert!(!state.service.is_primary(), "only a leader's service is primary");
            }
            Role::Halted => {}
        }
    }
}
