//! Changes the members of the servers' ensemble through its log, and answers Consul's questions
//! about them.

use super::files::{find_server, label_of, name_of};
use super::member::EmbeddedMember;
use super::renaming::{holder, lines_with, other_holder};
use crate::store::ensemble::EnsembleError;
use consul::acl::{AccessLevel, ResourceKind};
use consul::{ApiRequest, ApiResponse, QuorumEndpoint};
use member_status::MemberStatus;
use quorate_client::{Client, Error, Reconfig};
use serde_json::{Value, json};
use wire::quorum::{Membership, PeerType, ServerSpec};

impl EmbeddedMember {
    /// Whether the member's line has a vote, and this server's name.
    pub(super) fn is_named_voter(&self, status: &MemberStatus) -> bool {
        let Some((members, id)) = membership_of(status).zip(status.id) else { return false };
        members.is_voter(id)
            && find_server(&members, &self.0.options.name).map(ServerSpec::id) == Some(id)
    }

    /// Whether this server belongs to an ensemble.
    pub(crate) fn has_members(&self) -> bool {
        self.report().lines.is_some()
    }

    /// Adds a new server without a vote. It asks for one when it has caught up.
    pub(super) async fn add_observer(&self, name: &str) -> Result<(), EnsembleError> {
        let (client, members) = self.read_members().await?;
        if find_server(&members, name).is_some() {
            return Ok(());
        }
        let id = next_member_id(&client, &members).await?;
        set_member(&client, &members, id, name, PeerType::Observer).await?;
        tracing::info!(name, id, "added a server");
        Ok(())
    }

    /// Makes this member a voter under this server's name. The next round retries after a failure.
    pub(super) async fn update_own_line(&self, id: i64) {
        let name = &self.0.options.name;
        let update = async {
            let (client, members) = self.read_members().await?;
            let Some(own) = members.server(id) else { return Ok(()) };
            if name_of(own) != *name && other_holder(own, name, &self.view()).is_some() {
                return Ok(());
            }
            set_member(&client, &members, id, name, PeerType::Participant).await
        };
        if let Err(error) = update.await {
            tracing::debug!(%error, "this server cannot update its server line yet");
        }
    }

    /// Gives up this server's vote, unless it is the only one.
    pub(crate) async fn leave(&self) {
        self.stop_supervising().await;
        let Some(id) = self.member_id() else { return };
        if let Err(error) = self.remove_member(|members| members.server(id)).await {
            tracing::warn!(%error, "this server leaves, but remains a voter");
        }
    }

    /// Removes a server's member, unless it has none, or the member runs under a new name.
    pub(crate) async fn remove_server(&self, name: &str) -> Result<(), EnsembleError> {
        let view = self.view();
        let is_not_renamed = |line: &&ServerSpec| other_holder(line, name, &view).is_none();
        self.remove_member(|members| find_server(members, name).filter(is_not_renamed)).await
    }

    async fn remove_member(
        &self,
        select: impl FnOnce(&Membership) -> Option<&ServerSpec>,
    ) -> Result<(), EnsembleError> {
        let (client, members) = self.read_members().await?;
        let Some(server) = select(&members) else { return Ok(()) };
        if members.voters().eq([server.id()]) {
            return Err(refusal("the only voter cannot be removed"));
        }
        let leaving = Some(server.id().to_string());
        reconfigure(&client, &members, Reconfig { leaving, ..Reconfig::default() }).await?;
        tracing::info!(name = name_of(server), "removed a server");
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
        if holder(server, &self.view()).is_some() {
            return Err(refusal("that server is running: run `quorate agent leave` there"));
        }
        self.remove_member(|members| members.server(server.id())).await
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

/// Adds a member, or changes its line. The request lists all members, because a line that joins
/// would need a client port.
async fn set_member(
    client: &Client,
    members: &Membership,
    id: i64,
    name: &str,
    role: PeerType,
) -> Result<(), EnsembleError> {
    let lines = lines_with(members, id, name, role);
    let change = Reconfig { members: Some(lines.join(",")), ..Reconfig::default() };
    reconfigure(client, members, change).await
}

/// The change fails if another one has been made since `members` was read.
async fn reconfigure(
    client: &Client,
    members: &Membership,
    change: Reconfig,
) -> Result<(), EnsembleError> {
    client.reconfig(Reconfig { from_version: Some(members.version()), ..change }).await?;
    Ok(())
}

/// Ids go round, so that a removed server that returns finds no other one under its id.
async fn next_member_id(client: &Client, members: &Membership) -> Result<i64, EnsembleError> {
    match client.create(MEMBER_COUNTER, "").await {
        Ok(_) | Err(Error::NodeExists) => {}
        Err(error) => return Err(error.into()),
    }
    let count = i64::from(client.set(MEMBER_COUNTER, "", None).await?.version);
    let mut ids = (0..MEMBER_ID_MAX).map(|step| (FOUNDERS_MAX + count + step) % MEMBER_ID_MAX + 1);
    ids.find(|id| members.server(*id).is_none())
        .ok_or_else(|| refusal("there are too many servers"))
}

fn refusal(text: &str) -> EnsembleError {
    EnsembleError::Denied(ApiResponse::text(500, text))
}

/// Its version counts the servers that have been added.
const MEMBER_COUNTER: &str = "/added-servers";
/// A session's id has 8 bits for its member.
const MEMBER_ID_MAX: i64 = 255;
/// The first added server gets an id above those of any usual number of founders.
const FOUNDERS_MAX: i64 = 8;
