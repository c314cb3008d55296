//! Hosts the [`ServerSupervisor`]: shows it the server's state, and performs its commands.

use super::files::{StoredMember, lines_of, membership_with};
use super::member::{EmbeddedMember, MemberFailure};
use super::requests::ServerReport;
use crate::store::cluster_view::{ClusterView, StoreRole};
use agent_core::servers::{
    MemberFacts, MemberRole, Observation, ROUND_INTERVAL, ServerCommand, ServerFacts,
    ServerSupervisor, ServerTags,
};
use agent_core::{ENSEMBLE_TAG, MEMBER_ID_TAG, STORE_TAG};
use member_status::{MemberStatus, ServerMode};
use tokio::time::sleep;

impl EmbeddedMember {
    /// Runs rounds until the member is stopped for good.
    pub(super) async fn supervise(
        &self,
        mut supervisor: ServerSupervisor,
    ) -> Result<(), MemberFailure> {
        loop {
            let has_stopped = self.0.has_stopped.lock().await;
            if *has_stopped {
                return Ok(());
            }
            self.maintain_running_member().await?;
            self.run_round(&mut supervisor).await?;
            drop(has_stopped);
            sleep(ROUND_INTERVAL).await;
        }
    }

    async fn run_round(&self, supervisor: &mut ServerSupervisor) -> Result<(), MemberFailure> {
        let mut commands = Vec::new();
        supervisor.begin_round(self.0.host.now(), &self.observe(&self.view()), &mut commands);
        while !commands.is_empty() {
            for command in std::mem::take(&mut commands) {
                self.perform(command, supervisor, &mut commands).await?;
            }
        }
        Ok(())
    }

    async fn perform(
        &self,
        command: ServerCommand,
        supervisor: &mut ServerSupervisor,
        further: &mut Vec<ServerCommand>,
    ) -> Result<(), MemberFailure> {
        match command {
            ServerCommand::AskServers => {
                let others =
                    Vec::from_iter(self.ask_other_servers().await.into_iter().map(facts_of));
                // The shared view lags behind gossip, and may lack servers that this one has just
                // met.
                let seen = self.observe(&ClusterView::current(&self.0.host));
                supervisor.handle_reports(self.0.host.now(), &seen, &others, further);
            }
            ServerCommand::AskToJoin(leader) => {
                let failure = self.ask_to_join(&leader).await.err();
                self.wait_for(
                    failure.unwrap_or_else(|| format!("the server {leader} adds this one")),
                );
            }
            ServerCommand::Change(change) => {
                if let Err(error) = self.change_members(&change).await {
                    tracing::debug!(%error, ?change, "cannot change the members yet");
                }
            }
            ServerCommand::Advertise(tags) => self.advertise(&tags),
            ServerCommand::RecordEnsemble => self.record_ensemble().await?,
            ServerCommand::WriteMemberId(id) => self.write_member_id(id).await?,
            ServerCommand::WriteLines(id, lines) => {
                self.write_lines(StoredMember { id, membership: membership_with(&lines) }).await?;
            }
            ServerCommand::PermitFounding => self.permit_founding().await?,
            ServerCommand::StartMember => self.start_member().await?,
            ServerCommand::StopMember => self.stop_member_to_join_again().await,
            ServerCommand::SetAside(reason) => self.set_aside(reason).await?,
            ServerCommand::Wait(why) | ServerCommand::StayOut(why) => self.wait_for(why),
            ServerCommand::ReportNoEnsemble(why) => self.report_no_ensemble(why),
            ServerCommand::ReportOtherEnsemble(leader) => self.report_other_ensemble(&leader),
        }
        Ok(())
    }

    fn observe(&self, view: &ClusterView) -> Observation {
        let host = &self.0.host;
        Observation {
            own: facts_of(self.report_with(view)),
            member_id: self.member_id(),
            is_started: self.is_started(),
            servers: view.servers.clone(),
            has_met_cluster: host.has_met_cluster(),
            has_joined: host.has_joined(),
            is_name_taken: host.with_members(swim::Swim::is_name_taken),
            other_store: require_no_other_store(view).err(),
        }
    }

    /// The id comes first, because a member without one looks like a server of release 1.2.
    pub(super) fn advertise(&self, tags: &ServerTags) {
        let role = if tags.is_member { StoreRole::Member } else { StoreRole::NewServer };
        let member_id = tags.member_id.map(|id| id.to_string());
        self.0.host.with_core(|core, now, out| {
            core.set_tag(now, MEMBER_ID_TAG, member_id.as_deref(), out);
            core.set_tag(now, STORE_TAG, Some(role.tag_value()), out);
            core.set_tag(now, ENSEMBLE_TAG, tags.serves_in.as_deref(), out);
        });
    }
}

fn require_no_other_store(view: &ClusterView) -> Result<(), String> {
    view.require_supported_agents()?;
    let Some(agent) = &view.agent_with_other_store else { return Ok(()) };
    Err(format!(
        "the agent {agent} has an ensemble of its own. Servers start without its keys and tokens: \
         save those, then restart it without --ensemble, or remove it with \
         `quorate agent force-leave`"
    ))
}

fn facts_of(report: ServerReport) -> ServerFacts {
    ServerFacts {
        lines: report.membership().as_ref().map(lines_of),
        member: report.status.and_then(member_facts_of),
        name: report.name,
        expected: report.expected,
        min_quorum: report.min_quorum,
        keeps_dead_servers: report.keeps_dead_servers,
        live_servers: report.live_servers,
        old_data: report.old_data,
        unreached_agent: report.unreached_agent,
    }
}

/// `None` while the member is starting.
fn member_facts_of(status: MemberStatus) -> Option<MemberFacts> {
    let role = match status.mode() {
        None => MemberRole::Waiting,
        Some(ServerMode::Leader) => MemberRole::Leading(status.synced.unwrap_or_default()),
        Some(_) => MemberRole::Following,
    };
    Some(MemberFacts {
        id: status.id?,
        is_empty: status.is_empty && status.identity.is_none(),
        identity: status.identity,
        role,
        is_vote_suspended: status.is_vote_suspended,
    })
}
