//! Answers the endpoints of Consul's autopilot. Any server can, because it asks the others.

use super::files::name_of;
use super::member::EmbeddedMember;
use super::quorum_health::{QuorumHealth, ServerDescription, term_of};
use super::requests::ServerRequest;
use crate::store::ensemble::EnsembleError;
use consul::acl::AccessLevel;
use consul::{ApiRequest, ApiResponse};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;
use wire::quorum::ServerSpec;

impl EmbeddedMember {
    /// `/v1/operator/autopilot/configuration`, from this server's own settings.
    pub(super) fn autopilot_configuration(
        &self,
        request: &ApiRequest<'_>,
    ) -> Result<Value, EnsembleError> {
        self.authorize(request, AccessLevel::Read)?;
        Ok(json!({
            "CleanupDeadServers": self.0.options.cleanup_dead_servers,
            "LastContactThreshold": consul::format_duration(ELECTION_TIMEOUT),
            // A server is healthy, and gets its vote, as soon as it has caught up.
            "MaxTrailingLogs": 0,
            "ServerStabilizationTime": "0s",
            "MinQuorum": self.0.options.config.min_quorum.unwrap_or(0),
            "RedundancyZoneTag": "",
            "DisableUpgradeMigration": false,
            "UpgradeVersionTag": "",
            "CreateIndex": 0,
            "ModifyIndex": 0,
        }))
    }

    /// `/v1/operator/autopilot/health`.
    pub(super) async fn autopilot_health(&self, request: &ApiRequest<'_>) -> ApiResponse {
        if let Err(error) = self.authorize(request, AccessLevel::Read) {
            return self.0.ensemble.error_response(&error);
        }
        let Some(health) = self.quorum_health().await else {
            return ApiResponse::text(500, "No cluster leader");
        };
        let servers = health.membership.servers().map(|server| self.server_json(&health, server));
        let body = json!({
            "Healthy": health.is_healthy(),
            "FailureTolerance": health.failure_tolerance(),
            "Servers": servers.collect::<Vec<_>>(),
        });
        // As in Consul, so that a check needs only the status.
        let status = if health.is_healthy() { 200 } else { 429 };
        ApiResponse::json(status, body.to_string().into())
    }

    fn server_json(&self, health: &QuorumHealth, server: &ServerSpec) -> Value {
        let id = server.id();
        let no_response = ServerDescription::default();
        let description = health.description(id).unwrap_or(&no_response);
        let progress = description.progress.unwrap_or_default();
        json!({
            "ID": id.to_string(),
            "Name": name_of(server),
            "Address": self.address_text(server),
            "SerfStatus": self.gossip_status(server),
            "Version": description.version.as_deref().unwrap_or_default(),
            "Leader": health.is_leader(id),
            "LastContact": progress.last_contact.map(consul::format_duration),
            "LastTerm": term_of(&description.report).unwrap_or(0),
            "LastIndex": progress.logged,
            "Healthy": health.is_member_healthy(id),
            "Voter": health.membership.is_voter(id),
        })
    }

    fn gossip_status(&self, server: &ServerSpec) -> &'static str {
        let (view, name) = (self.view(), name_of(server));
        match view.servers.iter().find(|known| known.name == name) {
            Some(known) if known.is_alive => "alive",
            Some(_) => "failed",
            None => "none",
        }
    }

    /// Asks all live servers for their state. `None` if none of them leads.
    pub(crate) async fn quorum_health(&self) -> Option<QuorumHealth> {
        let mut calls = JoinSet::new();
        for server in &self.view().servers {
            if !server.is_alive || server.name == self.0.options.name {
                continue;
            }
            let (dialer, address) = (Arc::clone(&self.0.dialer), server.address);
            calls.spawn(async move {
                let call = dialer.call_json(address, &ServerRequest::Describe, DESCRIBE_MAX);
                timeout(DESCRIBE_MAX, call).await.ok()?.ok()
            });
        }
        let others = calls.join_all().await.into_iter().flatten();
        let own = self.describe();
        let identity = own.report.status.as_ref().and_then(|status| status.identity.clone());
        QuorumHealth::new(others.chain([own]).collect(), identity.as_deref())
    }

    pub(super) fn describe(&self) -> ServerDescription {
        let release = self.0.host.with_core(|core, _, _| core.agent_info().version.clone());
        ServerDescription {
            report: self.report(),
            progress: self.replica().and_then(|replica| replica.progress()),
            version: Some(consul::reported_version(&release)),
        }
    }
}

/// The member's `tickTime`. After this silence the leader no longer counts a follower as in sync.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Includes connecting. It is well below the usual timeout of a scrape.
const DESCRIBE_MAX: Duration = Duration::from_secs(2);
