//! Changes the members of the servers' ensemble through its log, and answers Consul's questions
//! about them.

use super::files::{label_of, line_of, line_text, lines_of, name_of};
use super::member::EmbeddedMember;
use crate::store::ensemble::EnsembleError;
use agent_core::servers::{MemberChange, ServerLines};
use consul::acl::{AccessLevel, ResourceKind};
use consul::{ApiRequest, ApiResponse, QuorumEndpoint};
use member_status::MemberStatus;
use quorate_client::{Client, Error, Reconfig};
use serde_json::{Value, json};
use wire::quorum::{Membership, ServerSpec};

impl EmbeddedMember {
    /// Whether this server belongs to an ensemble.
    pub(crate) fn has_members(&self) -> bool {
        self.report().lines.is_some()
    }

    /// Adds a new server without a vote. It asks for one when it has caught up.
    pub(super) async fn add_observer(&self, name: &str) -> Result<(), EnsembleError> {
        let count = count_addition(&self.0.ensemble.connected_client().await?).await?;
        self.change_members(&MemberChange::Add { name: name.to_owned(), count }).await
    }

    /// Gives up this server's vote, unless it is the only one.
    pub(crate) async fn leave(&self) {
        self.stop_supervising().await;
        let Some(id) = self.member_id() else { return };
        if let Err(error) = self.change_members(&MemberChange::Remove(id)).await {
            tracing::warn!(%error, "this server leaves, but remains a voter");
        }
    }

    /// Removes a server's member, unless it has none, or the member runs under a new name.
    pub(crate) async fn remove_server(&self, name: &str) -> Result<(), EnsembleError> {
        self.change_members(&MemberChange::RemoveNamed(name.to_owned())).await
    }

    /// Fails if another change is made at the same time.
    pub(super) async fn change_members(&self, change: &MemberChange) -> Result<(), EnsembleError> {
        let (client, members) = self.read_members().await?;
        let current = lines_of(&members);
        let Some(next) = change.apply(&current, &self.view().servers).map_err(refusal)? else {
            return Ok(());
        };
        // The request lists all members, because a line that joins would need a client port.
        let members = Some(Vec::from_iter(next.members.iter().map(line_text)).join(","));
        let from_version = Some(current.version);
        client.reconfig(Reconfig { members, from_version, ..Reconfig::default() }).await?;
        log_change(change, &current);
        Ok(())
    }

    async fn read_members(&self) -> Result<(Client, Membership), EnsembleError> {
        let client = self.0.ensemble.connected_client().await?;
        let (synced, config) = (client.sync("/"), client.config());
        synced.await?;
        let members = Membership::of_text(&config.await?.0, false);
        Ok((client, members.ok_or_else(|| refusal("the ensemble's configuration is unreadable"))?))
    }

    /// Answers a request about the quorum.
    pub(crate) async fn answer(
        &self,
        request: &ApiRequest<'_>,
        endpoint: QuorumEndpoint,
    ) -> ApiResponse {
        let result = match endpoint {
            QuorumEndpoint::Leader => Ok(json!(self.leader_address().unwrap_or_default())),
            QuorumEndpoint::Peers => Ok(json!(self.voter_addresses())),
            QuorumEndpoint::Configuration => self.list_peers(request).await,
            QuorumEndpoint::RemovePeer => self.remove_peer(request).await.map(|()| json!(true)),
            QuorumEndpoint::AutopilotConfiguration => self.autopilot_configuration(request),
            QuorumEndpoint::AutopilotHealth => return self.autopilot_health(request).await,
        };
        match result {
            Ok(value) => ApiResponse::json(200, value.to_string().into()),
            Err(error) => self.0.ensemble.error_response(&error),
        }
    }

    fn leader_address(&self) -> Option<String> {
        let status = self.status()?;
        Some(self.address_text(membership_of(&status)?.server(leader_id(&status)?)?))
    }

    fn voter_addresses(&self) -> Vec<String> {
        let Some(members) = self.report().membership() else { return Vec::new() };
        let voters = members.servers().filter(|server| members.is_voter(server.id()));
        voters.map(|server| self.address_text(server)).collect()
    }

    pub(super) fn address_text(&self, server: &ServerSpec) -> String {
        match self.advertised_address(label_of(server)) {
            Some(address) => address.to_string(),
            None => server.addresses()[0].quorum().to_string(),
        }
    }

    async fn list_peers(&self, request: &ApiRequest<'_>) -> Result<Value, EnsembleError> {
        self.authorize(request, AccessLevel::Read)?;
        let members = match self.report().membership() {
            Some(members) if request.parameter("stale").is_some() => members,
            Some(_) | None => self.read_members().await?.1,
        };
        let leader = self.status().as_ref().and_then(leader_id);
        let mut servers = Vec::new();
        for server in members.servers() {
            servers.push(json!({
                "ID": server.id().to_string(),
                "Node": name_of(server),
                "Address": self.address_text(server),
                "Leader": leader == Some(server.id()),
                "ProtocolVersion": "3",
                "Voter": members.is_voter(server.id()),
            }));
        }
        Ok(json!({ "Servers": servers, "Index": members.version() }))
    }

    async fn remove_peer(&self, request: &ApiRequest<'_>) -> Result<(), EnsembleError> {
        self.authorize(request, AccessLevel::Write)?;
        let (_, members) = self.read_members().await?;
        let is_named = |server: &&ServerSpec| {
            request.parameter("id") == Some(&server.id().to_string())
                || request.parameter("address") == Some(&self.address_text(server))
        };
        let mut named = members.servers().filter(is_named);
        let (Some(server), None) = (named.next(), named.next()) else {
            return Err(refusal("the peer was not found in the Raft configuration: give its id"));
        };
        // A server that runs would only join again.
        if line_of(server).holder(&self.view().servers).is_some() {
            return Err(refusal("that server is running: run `quorate agent leave` there"));
        }
        self.change_members(&MemberChange::Remove(server.id())).await
    }

    pub(super) fn authorize(
        &self,
        request: &ApiRequest<'_>,
        access: AccessLevel,
    ) -> Result<(), EnsembleError> {
        let store = self.0.host.acl();
        let rules =
            store.rules_for_secret(request.token_secret()).map_err(EnsembleError::Denied)?;
        rules.check_access(ResourceKind::Operator, access, "").map_err(EnsembleError::Denied)
    }
}

fn membership_of(status: &MemberStatus) -> Option<Membership> {
    Membership::of_text(status.membership.as_ref()?.as_bytes(), false)
}

fn leader_id(status: &MemberStatus) -> Option<i64> {
    status.mode()?;
    Some(status.elections.last()?.leader)
}

fn log_change(change: &MemberChange, before: &ServerLines) {
    let name_of = |id: &i64| before.with_id(*id).map(|line| &line.name);
    match change {
        MemberChange::Add { name, .. } => tracing::info!(name, "added a server"),
        MemberChange::Claim { id, name } => tracing::info!(name, id, "this server is a voter"),
        MemberChange::Remove(id) => tracing::info!(name = name_of(id), "removed a server"),
        MemberChange::RemoveNamed(name) => tracing::info!(name, "removed a server"),
        MemberChange::RemoveDead { id, .. } => {
            tracing::info!(name = name_of(id), "removed a dead server");
        }
    }
}

/// Returns the number of attempts to add a server, including this one.
async fn count_addition(client: &Client) -> Result<i64, EnsembleError> {
    match client.create(MEMBER_COUNTER, "").await {
        Ok(_) | Err(Error::NodeExists) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(client.set(MEMBER_COUNTER, "", None).await?.version.into())
}

fn refusal(text: &str) -> EnsembleError {
    EnsembleError::Denied(ApiResponse::text(500, text))
}

/// Its version counts the servers that have been added.
const MEMBER_COUNTER: &str = "/added-servers";
