//! What `consul info` shows about a server. Indexes are zxids, like those of keys.

use super::member::EmbeddedMember;
use consul::AgentStats;
use member_status::MemberProgress;
use wire::quorum::{Membership, ServerSpec};

impl EmbeddedMember {
    pub(crate) fn stats(&self) -> AgentStats {
        let progress = self.replica().and_then(|replica| replica.progress()).unwrap_or_default();
        let members = self.report().membership().unwrap_or_default();
        let leader = progress.leader.and_then(|id| members.server(id));
        let other_voters = members.voters().filter(|id| Some(*id) != self.member_id()).count();
        AgentStats::from([
            (("consul", "bootstrap"), (self.0.options.expected_founders() == Some(1)).to_string()),
            (("consul", "leader"), progress.is_leader.to_string()),
            (("consul", "leader_addr"), leader.map_or_default(|it| self.address_text(it))),
            (("raft", "state"), state_name(&progress).to_owned()),
            (("raft", "term"), progress.epoch.unwrap_or(0).to_string()),
            (("raft", "last_contact"), last_contact_text(&progress)),
            (("raft", "last_log_index"), progress.logged.to_string()),
            (("raft", "commit_index"), progress.committed.to_string()),
            (("raft", "applied_index"), progress.applied.to_string()),
            (("raft", "num_peers"), other_voters.to_string()),
            (("raft", "protocol_version"), "3".to_owned()),
            (("raft", "latest_configuration"), self.configuration_text(&members)),
            (("raft", "latest_configuration_index"), members.version().to_string()),
        ])
    }

    /// The members, as Go prints them.
    fn configuration_text(&self, members: &Membership) -> String {
        let describe = |server: &ServerSpec| {
            let suffrage = if members.is_voter(server.id()) { "Voter" } else { "Nonvoter" };
            let address = self.address_text(server);
            format!("{{Suffrage:{suffrage} ID:{} Address:{address}}}", server.id())
        };
        format!("[{}]", members.servers().map(describe).collect::<Vec<_>>().join(" "))
    }
}

fn state_name(progress: &MemberProgress) -> &'static str {
    if progress.is_leader {
        "Leader"
    } else if progress.is_looking {
        "Candidate"
    } else {
        "Follower"
    }
}

fn last_contact_text(progress: &MemberProgress) -> String {
    match progress.last_contact {
        None => "never".to_owned(),
        Some(_) if progress.is_leader => "0".to_owned(),
        Some(age) => consul::format_duration(age),
    }
}
