//! The requests that involve [servers](crate::servers): what an agent forwards to them, and what a
//! server accepts from it.

use super::HttpApi;
use crate::servers::Forwarder;
use crate::store::KeyStore;
use consul::acl::{AccessLevel, AclRequest, ResourceKind};
use consul::{
    AgentEndpoint, AgentStats, ApiRequest, ApiResponse, EnsembleAction, EnsembleRequest,
    QuorumEndpoint, RequestDestination,
};
use std::time::Duration;

impl HttpApi {
    /// Handles a request about the quorum, if the cluster has servers.
    pub(super) async fn answer_quorum_request(
        &self,
        request: &ApiRequest<'_>,
    ) -> Option<ApiResponse> {
        let endpoint = request.quorum_endpoint()?;
        let KeyStore::Embedded(member) = &self.0.store else {
            return Some(self.0.store.forwarder()?.forward(request).await);
        };
        if !matches!(endpoint, QuorumEndpoint::Leader | QuorumEndpoint::Peers) {
            self.0.store.look_up_token(&self.0.host, request.token_secret()).await;
        }
        Some(member.answer(request, endpoint).await)
    }

    /// Gives the state machine what `consul info` shows about the servers.
    pub(super) fn refresh_stats(&self) {
        let (is_server, mut stats) = match &self.0.store {
            KeyStore::Embedded(member) => (true, member.stats()),
            KeyStore::External(_) | KeyStore::Servers(_) => (false, AgentStats::new()),
        };
        if !is_server {
            let live_servers = self.cluster_view().servers.iter().filter(|it| it.is_alive).count();
            stats.insert(("consul", "known_servers"), live_servers.to_string());
        }
        stats.insert(("consul", "server"), is_server.to_string());
        stats.insert(("serf_lan", "encrypted"), self.0.is_encrypted.to_string());
        self.0.host.with_core(|core, _, _| core.set_stats(stats));
    }

    /// Forwards a request, if it needs the ensemble and this agent has servers in place of one.
    pub(super) async fn forward_to_server(
        &self,
        request: &ApiRequest<'_>,
        within: Option<Duration>,
    ) -> Option<ApiResponse> {
        if !needs_ensemble(request) {
            return None;
        }
        if matches!(&self.0.store, KeyStore::Servers(it) if !it.is_active()) {
            // An agent that has just started may be about to find servers.
            self.0.host.wait_for_catalog(super::CATALOG_WAIT).await;
        }
        let forwarder = self.0.store.forwarder()?;
        if let Err(response) = self.require_one_store().await {
            return Some(response);
        }
        let mut request = request.clone();
        if let Some(within) = within {
            request.limit_wait(within);
        }
        if request.destination() == RequestDestination::Acls {
            return Some(self.forward_acl_request(forwarder, &request).await);
        }
        Some(match self.parse_new_session(&request) {
            Some(EnsembleRequest { task: EnsembleAction::CreateSession(session), .. }) => {
                forwarder.create_session(&request, session).await
            }
            Some(_) | None => forwarder.forward(&request).await,
        })
    }

    /// The parsed request if it creates a session, which may depend on this host's checks. Only the
    /// server decides whether its token is valid.
    fn parse_new_session(&self, request: &ApiRequest<'_>) -> Option<EnsembleRequest> {
        if request.path != "/v1/session/create" {
            return None;
        }
        self.0.host.with_core(|core, now, _| {
            let unrestricted = consul::AgentInfo {
                name: core.agent_info().name.clone(),
                datacenter: core.agent_info().datacenter.clone(),
                ..consul::AgentInfo::default()
            };
            EnsembleRequest::parse(request, &unrestricted, now)?.ok()
        })
    }

    /// A write takes effect on this agent before the client learns of it.
    async fn forward_acl_request(
        &self,
        forwarder: &Forwarder,
        request: &ApiRequest<'_>,
    ) -> ApiResponse {
        // A server of release 1.2 would refuse an auth method with a misleading error.
        let parsed = self
            .0
            .host
            .with_core(|core, now, _| AclRequest::parse(request, core.agent_info(), now));
        if let Some(Ok(parsed)) = &parsed
            && let Err(response) = self.require_support_for(parsed)
        {
            return response;
        }
        let response = forwarder.forward(request).await;
        if request.method != "GET" && response.status == 200 {
            forwarder.try_refresh_acls().await;
            let may_revoke = !matches!(parsed, Some(Ok(parsed)) if !parsed.may_revoke());
            if may_revoke {
                self.0.host.save_acl_copy().await;
            }
        }
        response
    }

    /// Handles a request that another agent has forwarded to this server.
    pub(crate) async fn answer_for_agent(&self, request: &ApiRequest<'_>) -> ApiResponse {
        if !needs_ensemble(request) && request.quorum_endpoint().is_none() {
            return ApiResponse::text(
                403,
                "a server serves only keys, sessions and ACLs to agents",
            );
        }
        self.answer_locally(request.clone(), None).await
    }

    /// Ends the sessions of a failed agent that an operator has removed, and takes its vote.
    pub(super) async fn force_leave(
        &self,
        name: &str,
        request: &ApiRequest<'_>,
    ) -> Result<(), ApiResponse> {
        if let Some(forwarder) = self.0.store.forwarder() {
            let token = self.0.host.acl().effective_secret(request.token_secret()).to_owned();
            return forwarder.force_leave(name, &token).await;
        }
        let Some(ensemble) = self.0.store.ensemble() else { return Ok(()) };
        if let KeyStore::Embedded(member) = &self.0.store {
            if !member.has_members() {
                return Ok(());
            }
            member.remove_server(name).await.map_err(|error| ensemble.error_response(&error))?;
        }
        ensemble.end_sessions_of(name, &self.0.datacenters.own).await;
        Ok(())
    }

    /// The same for another agent, which has made sure that the named one has failed.
    pub(crate) async fn force_leave_for_agent(
        &self,
        name: &str,
        token: &str,
    ) -> Result<(), ApiResponse> {
        let request = ApiRequest::new("PUT", "/", b"")?.forwarded(Some(token));
        self.0.store.look_up_token(&self.0.host, request.token_secret()).await;
        self.token_rules(&request)?.check_access(ResourceKind::Operator, AccessLevel::Write, "")?;
        self.force_leave(name, &request).await
    }

    /// Requests between datacenters are authenticated only by the gossip key. Where the servers have
    /// TLS, that key alone must not be enough to reach what they store.
    pub(super) fn require_more_than_gossip_key(
        &self,
        request: &ApiRequest<'_>,
    ) -> Result<(), ApiResponse> {
        let has_servers =
            matches!(self.0.store, KeyStore::Embedded(_)) || self.0.store.forwarder().is_some();
        let changes_voters = request.quorum_endpoint() == Some(QuorumEndpoint::RemovePeer)
            || request.path.starts_with("/v1/agent/");
        if !has_servers || !self.0.has_server_tls || !(needs_ensemble(request) || changes_voters) {
            return Ok(());
        }
        if self.0.host.acl().denies_by_default() && !request.path.starts_with("/v1/acl/bootstrap") {
            return Ok(());
        }
        let text = "Permission denied: servers with TLS serve other datacenters only with a token, \
                    and only if acl.default_policy is deny";
        Err(ApiResponse::text(403, text))
    }
}

fn needs_ensemble(request: &ApiRequest<'_>) -> bool {
    matches!(
        request.destination(),
        RequestDestination::Ensemble
            | RequestDestination::Acls
            | RequestDestination::Agent(AgentEndpoint::Import, _)
    )
}
