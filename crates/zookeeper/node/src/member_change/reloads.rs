//! Finds the members that must reload their server lines, and those that may do so together.
//!
//! A reload is *quiet* if it interrupts neither the member nor its leader. That depends only on the
//! member's own file and on who leads, and a quiet reload changes neither for another member. So
//! quiet reloads are safe in any order, at the same time, and if only some of them happen.

use super::server_lines::{has_same_lines, has_same_roles, is_elsewhere};
use super::{EnsembleState, RunningMember};
use wire::quorum::Membership;

impl EnsembleState {
    /// The members that may perform [`Step::Reload`](super::Step::Reload) of `id` and `lines` at the
    /// same time. The first one is `id`.
    #[must_use]
    pub fn simultaneous_reloads(&self, id: i64, lines: &Membership) -> Vec<i64> {
        let mut quiet = Vec::new();
        for running in self.outdated_servers(lines) {
            if self.is_reload_quiet(running, lines) {
                quiet.push(running.id);
            }
        }
        let mut together = vec![id];
        if quiet.contains(&id) {
            together.extend(quiet.into_iter().filter(|other| *other != id));
        }
        together
    }

    /// The running server that reloads `lines` next. `None` if all that they list have them.
    pub(super) fn next_to_reload(&self, lines: &Membership) -> Option<i64> {
        self.first_with_leader_last(self.outdated_servers(lines).iter().map(|running| running.id))
    }

    /// The running servers that `lines` list, and whose files have other lines.
    fn outdated_servers(&self, lines: &Membership) -> Vec<&RunningMember> {
        let mut outdated = Vec::new();
        for running in &self.running {
            if lines.server(running.id).is_some() && !has_same_lines(&running.lines, lines) {
                outdated.push(running);
            }
        }
        outdated
    }

    fn is_reload_quiet(&self, running: &RunningMember, lines: &Membership) -> bool {
        let file = &running.lines;
        let Some(own) = lines.server(running.id) else { return false };
        // These need a restart.
        if !running.is_ready || is_elsewhere(file, own) {
            return false;
        }
        // The leader's file puts other members in force. With ZAB that takes an election, during
        // which the others would refuse to reload.
        if running.id == self.leader {
            return has_same_roles(file, lines);
        }
        // A ZAB follower joins again if its role or its leader's address changes.
        if file.is_voter(running.id) != lines.is_voter(running.id) {
            return false;
        }
        match lines.server(self.leader) {
            Some(leader) => file.server(self.leader).is_some() && !is_elsewhere(file, leader),
            None => true,
        }
    }
}
