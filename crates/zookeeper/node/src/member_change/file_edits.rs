//! Changes the ids and roles of the members by editing their files, without `reconfigEnabled`.
//!
//! The new members start, the followers reload the new lines, the leaving members stop, and the
//! leader reloads last. With ZAB, that is the one election of the change.

use super::server_lines::{has_same_roles, with_server};
use super::{EnsembleState, Step};
use wire::quorum::{Membership, PeerType, ServerSpec};

impl EnsembleState {
    /// The next step, once no member has to move.
    pub(super) fn next_file_edit(&self, wanted: &Membership) -> Step {
        let lines = self.next_lines(wanted);
        let listed: Vec<i64> = lines.servers().map(ServerSpec::id).collect();
        for &id in &listed {
            if !self.is_running(id) {
                return Step::Start(id, lines);
            }
        }
        let outdated = self.next_to_reload(&lines);
        if let Some(id) = outdated
            && id != self.leader
        {
            return Step::Reload(id, lines);
        }
        // The next two rules stop a member or interrupt the leader. The quorum then needs the others.
        let can_join_early = self.can_join_before_leader_reloads(&lines);
        for &id in &listed {
            let can_catch_up = can_join_early || self.members.is_voter(id);
            if can_catch_up && !self.is_ready(id) {
                return Step::AwaitMember(id);
            }
        }
        let running = self.running.iter().map(|running| running.id);
        if let Some(id) = self.first_with_leader_last(running.filter(|id| !listed.contains(id))) {
            return Step::Stop(id);
        }
        if let Some(leader) = outdated {
            return Step::Reload(leader, lines);
        }
        for &id in &listed {
            if !self.is_ready(id) {
                return Step::AwaitMember(id);
            }
        }
        // Intermediate lines cannot end the change: once the members have their roles, `next_lines`
        // returns later ones.
        if has_same_roles(&self.members, &lines) { Step::Done } else { Step::AwaitLeader }
    }

    /// The lines that the files get next. If the staying voters are no quorum, the leaving ones must
    /// take part: they first admit the new members, and then become observers.
    fn next_lines(&self, wanted: &Membership) -> Membership {
        let mut lines = wanted.clone();
        if self.members.is_quorum_where(|id| wanted.is_voter(id) && self.is_running(id)) {
            return lines;
        }
        let adds_voters = wanted.voters().any(|id| !self.members.is_voter(id));
        let role = if adds_voters { PeerType::Participant } else { PeerType::Observer };
        for server in self.members.servers() {
            let id = server.id();
            let loses_vote = self.members.is_voter(id) && !wanted.is_voter(id);
            if loses_vote && self.is_running(id) {
                lines = with_server(&lines, server.clone().with_role(role));
            }
        }
        lines
    }

    /// Whether a new server with these lines can catch up while the leader has its old lines.
    fn can_join_before_leader_reloads(&self, lines: &Membership) -> bool {
        // A new member cannot follow a leader that its file lacks.
        let lists_leader = lines.server(self.leader).is_some();
        // Until a single ZAB voter lists others, it does not tell them that it leads.
        let has_several_voters = self.members.voters().count() > 1;
        self.is_zab && lists_leader && has_several_voters
    }
}
