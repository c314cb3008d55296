//! The invariants that relate several parts of a member's state. Builds with debug assertions check
//! them after every input; the others are asserted where the state changes.
//!
//! Source: Lamport, "Paxos Made Simple", 2001, sections 2.2 and 3.

use crate::ballot::Ballot;
use crate::engine::{Paxos, Role};

/// The state that no input may take back.
pub(crate) struct MonotonicState {
    promised: Ballot,
    chosen: u64,
    last_slot: u64,
}

impl Paxos {
    pub(crate) fn monotonic_state(&self) -> MonotonicState {
        let (promised, log) = (self.core.promised, &self.core.log);
        MonotonicState { promised, chosen: log.last_chosen_slot(), last_slot: log.last_slot() }
    }

    pub(crate) fn check_invariants(&self, before: &MonotonicState) {
        let (state, after) = (&self.core, self.monotonic_state());
        debug_assert!(after.promised >= before.promised, "a promise is never withdrawn");
        debug_assert!(after.chosen >= before.chosen, "a chosen slot stays chosen");
        debug_assert!(after.last_slot >= before.last_slot, "a vote is replaced, never withdrawn");
        debug_assert!(after.chosen <= after.last_slot, "the log has every chosen value");
        debug_assert!(state.log.base_slot() <= after.chosen, "only chosen slots are compacted");
        debug_assert!(state.matched <= after.last_slot, "only slots in the log can match");
        match &self.role {
            Role::Leading(leader) => {
                debug_assert_eq!(leader.ballot, after.promised, "a higher ballot ends leadership");
                debug_assert!(!leader.peers.contains_key(&state.me()), "a leader counts once");
            }
            Role::Following | Role::Preparing(_) => {
                debug_assert!(!state.service.is_primary(), "only a leader's service is primary");
            }
            Role::Halted => {}
        }
    }
}
