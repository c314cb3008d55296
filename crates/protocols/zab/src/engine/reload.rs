//! New server lines for a running member.
//!
//! The member behaves as if it had restarted with them, so the rules of `voters` decide when they
//! count. It keeps its role unless that role depends on what has changed. A follower's lines matter
//! only in elections, so a change of the voters takes one election: that of the leader's reload.

use super::{Role, Zab};
use crate::voters::VoterList;
use base::Time;
use broadcast::Output;
use wire::quorum::Membership;

impl Zab {
    /// Replaces the server lines. The member must be serving, must have the same addresses in both
    /// lists, and must run without [`Config::reconfig`](crate::Config::reconfig).
    pub fn reload_server_lines(&mut self, lines: Membership, now: Time, out: &mut Vec<Output>) {
        assert!(!self.core.reconfig, "only reconfigurations change a dynamic configuration");
        let Some(leader) = self.status().leader else { return };
        let state = &mut self.core;
        let before = state.role_and_leader_addresses(leader);
        let has_new_voters = VoterList::from_membership(&lines)
            != VoterList::from_membership(&state.ensemble.committed);
        state.ensemble.committed = lines;
        state.ensemble.set_active_voter_lists(state.ensemble.active_voter_lists().clone());
        state.log_voter_mismatch(out);
        // A leader that the lines omit is about to stop, and the follower stays with it until then.
        let is_listed = state.ensemble.peer_addresses(leader).is_some();
        let ends_role = match self.role {
            Role::Leading(_) => has_new_voters,
            Role::Learning(_) => is_listed && before != state.role_and_leader_addresses(leader),
            Role::Looking(_) | Role::Halted => false,
        };
        // These were the differences from the old lines. Each notification renews its sender's.
        state.peer_voter_lists = Default::default();
        self.mesh.clear_last_messages();
        if ends_role {
            self.restart_election("the server lines have changed".to_owned(), now, out);
        }
    }
}
