//! Changes the ids and roles of the members by reconfigurations, one vote at a time.
//!
//! Dead members leave first, so that they do not raise the size of a quorum. Running ones leave
//! after the new members have joined, and the leader after all others.

use super::server_lines::with_server;
use super::{EnsembleState, Step};
use wire::quorum::{Membership, PeerType, ServerSpec};

impl EnsembleState {
    /// The next step, once no member has to move.
    pub(super) fn next_reconfiguration(&self, wanted: &Membership) -> Step {
        let joining = wanted.servers().find(|server| !self.is_member(server.id()));
        if let Some(server) = joining
            && !self.is_running(server.id())
        {
            return Step::Start(server.id(), with_server(&self.members, server.clone()));
        }
        for id in self.leaving_members(wanted) {
            if !self.is_running(id) {
                return Step::Remove(id);
            }
        }
        // The quorum of the next configuration may need each staying member.
        let staying = self.staying_servers(wanted);
        for server in &staying {
            if !self.is_ready(server.id()) {
                return Step::AwaitMember(server.id());
            }
        }
        for server in staying {
            let gains_vote = wanted.is_voter(server.id()) && !self.members.is_voter(server.id());
            if gains_vote {
                return Step::Add(server.clone());
            }
        }
        match joining {
            Some(server) => self.admit(server),
            None => self.remove_or_demote(wanted),
        }
    }

    /// Adds a running server. It gets no vote before it has caught up.
    fn admit(&self, server: &ServerSpec) -> Step {
        if !self.is_zab {
            // Only a member can catch up. A later step gives the observer its vote.
            return Step::Add(server.clone().with_role(PeerType::Observer));
        }
        if !self.is_ready(server.id()) {
            return Step::AwaitMember(server.id());
        }
        Step::Add(server.clone())
    }

    /// Removes a leaving member, or takes the vote from one that is wanted as an observer.
    fn remove_or_demote(&self, wanted: &Membership) -> Step {
        let mut candidates = self.leaving_members(wanted);
        candidates.extend(self.members.voters().filter(|id| !wanted.is_voter(*id)));
        let Some(id) = self.first_with_leader_last(candidates) else { return Step::Done };
        match wanted.server(id) {
            Some(observer) => Step::Add(observer.clone()),
            None => Step::Remove(id),
        }
    }

    fn leaving_members(&self, wanted: &Membership) -> Vec<i64> {
        let members = self.members.servers().map(ServerSpec::id);
        members.filter(|id| wanted.server(*id).is_none()).collect()
    }
}
