//! Moves members that keep their ids to new addresses, one at a time.
//!
//! A move has three stages: the member stops at its old address, the others learn the new address,
//! and the member starts there. The rules test the later stages first, so a move that has begun is
//! completed before another member stops.

use super::server_lines::{has_wildcard, is_elsewhere, membership_of, with_server};
use super::{EnsembleState, Step};
use wire::quorum::{Membership, ServerSpec};

impl EnsembleState {
    /// The next step of a move. Also starts a staying member that is down, even if it does not move.
    pub(super) fn next_move(&self, wanted: &Membership) -> Option<Step> {
        let staying = self.staying_servers(wanted);
        for server in &staying {
            if !self.is_address_announced(server) && !self.runs_at_old_address(server) {
                return self.announce_address(server, wanted);
            }
        }
        for server in &staying {
            if !self.runs_at_old_address(server)
                && let Some(step) = self.complete_announcement(server, wanted)
            {
                return Some(step);
            }
        }
        for server in &staying {
            if !self.is_running(server.id()) {
                return Some(Step::Start(server.id(), self.announced_lines(wanted)));
            }
        }
        self.stop_next_to_move(&staying)
    }

    /// Tells the ensemble the new address of a member. Its role changes later, if at all.
    fn announce_address(&self, server: &ServerSpec, wanted: &Membership) -> Option<Step> {
        let role = self.members.server(server.id())?.role();
        let moved = server.clone().with_role(role);
        if self.is_dynamic {
            return Some(Step::Add(moved));
        }
        let lines = with_server(&self.announced_lines(wanted), moved);
        let id = self.next_to_reload(&lines)?;
        Some(Step::Reload(id, lines))
    }

    /// Gives an announced address to a member that has missed it. The members may reload at the same
    /// time, so the leader can have the address before a follower.
    fn complete_announcement(&self, server: &ServerSpec, wanted: &Membership) -> Option<Step> {
        if self.is_dynamic {
            return None;
        }
        let lines = self.announced_lines(wanted);
        for running in &self.running {
            let Some(own) = lines.server(running.id) else { continue };
            // A replaced host that has started again cannot take the lines. It is stopped instead.
            let can_reload = !is_elsewhere(&running.lines, own);
            if can_reload && is_elsewhere(&running.lines, server) {
                return Some(Step::Reload(running.id, lines));
            }
        }
        None
    }

    /// Begins a move, once all other staying members have caught up: the quorum may need them.
    fn stop_next_to_move(&self, staying: &[&ServerSpec]) -> Option<Step> {
        let unmoved = staying.iter().filter(|server| self.runs_at_old_address(server));
        let next = self.first_with_leader_last(unmoved.map(|server| server.id()))?;
        for other in staying {
            if other.id() != next && !self.is_ready(other.id()) {
                return Some(Step::AwaitMember(other.id()));
            }
        }
        Some(Step::Stop(next))
    }

    /// The present members with their present roles, and with the new addresses announced so far.
    fn announced_lines(&self, wanted: &Membership) -> Membership {
        let mut servers = Vec::new();
        for present in self.members.servers() {
            if let Some(server) = wanted.server(present.id())
                && self.is_address_announced(server)
            {
                servers.push(server.clone().with_role(present.role()));
            } else {
                servers.push(present.clone());
            }
        }
        membership_of(servers)
    }

    /// Whether the ensemble knows a member by the address in its wanted line.
    fn is_address_announced(&self, wanted: &ServerSpec) -> bool {
        // The leader's file decides, and `complete_announcement` brings the others in line.
        if !self.is_dynamic
            && let Some(leader) = self.running_server(self.leader)
            && leader.lines.server(wanted.id()).is_some()
        {
            return !is_elsewhere(&leader.lines, wanted);
        }
        !is_elsewhere(&self.members, wanted)
    }

    /// Whether a server with this id runs at another address than that in its wanted line.
    fn runs_at_old_address(&self, wanted: &ServerSpec) -> bool {
        for running in self.running.iter().filter(|running| running.id == wanted.id()) {
            if is_elsewhere(&running.lines, wanted) {
                return true;
            }
            // A wildcard does not show on which host a member runs. It cannot have moved before its
            // new address was announced.
            let hides_host = running.lines.server(running.id).is_some_and(has_wildcard);
            if hides_host && !self.is_address_announced(wanted) {
                return true;
            }
        }
        false
    }
}
