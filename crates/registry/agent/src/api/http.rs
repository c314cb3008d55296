//! The agent's HTTP interface: Consul's API plus Quorate's own endpoints.

mod console;
mod extra_endpoints;
mod key_import;
mod port;
mod server_endpoints;
mod snapshot_endpoint;
mod stale_reads;
mod stored_endpoints;

use crate::agent::ControlRequest;
use crate::api::datacenters::{self, DatacenterRouter};
use crate::api::notes_endpoint;
use crate::api::server_metrics::ServerMetrics;
use crate::config::options::AgentOptions;
use crate::host::peer_requests;
use crate::host::waiters::QueryWaiter;
use crate::host::{GossipHost, ResolveMode, SaveScope};
use crate::servers::SnapshotTurns;
use crate::store::KeyStore;
use crate::store::cluster_view::{ClusterView, ClusterWatch};
use base::Time;
use consul::acl::TokenPermissions;
use consul::{
    AgentEndpoint, ApiRequest, ApiResponse, RequestDestination, ResponseOrWait, SideEffect,
};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The HTTP API of an agent.
#[derive(Clone, Debug)]
pub(crate) struct HttpApi(Arc<HttpApiInner>);

#[derive(Debug)]
struct HttpApiInner {
    host: GossipHost,
    datacenters: DatacenterRouter,
    store: KeyStore,
    cluster: ClusterWatch,
    /// Whether the agent connects to servers with TLS.
    has_server_tls: bool,
    /// The operator's rules for the HTTP ports.
    config: RwLock<Arc<crate::config::HttpApiConfig>>,
    /// When the WAN member list was last refreshed: the WAN pool's change counter, and the time in
    /// units of [`MEASURED_EVERY`]. The time is needed because round-trip times change without a
    /// membership event.
    wan_members_refreshed: Mutex<Option<(u64, u64)>>,
    control_requests: mpsc::UnboundedSender<ControlRequest>,
    /// Whether the console is served at `/ui`.
    serves_console: bool,
    /// Whether the agent runs with `-dev`.
    is_dev: bool,
    /// Whether gossip is encrypted.
    is_encrypted: bool,
    snapshot_turns: SnapshotTurns,
    server_metrics: ServerMetrics,
}

impl HttpApi {
    pub(crate) fn new(
        datacenters: DatacenterRouter,
        store: KeyStore,
        cluster: ClusterWatch,
        control_requests: mpsc::UnboundedSender<ControlRequest>,
        options: &AgentOptions,
    ) -> HttpApi {
        let (host, config, wan_members_refreshed) =
            (datacenters.lan_host.clone(), RwLock::default(), Mutex::default());
        HttpApi(Arc::new(HttpApiInner {
            host,
            datacenters,
            store,
            cluster,
            has_server_tls: options.config.rpc.is_required(),
            config,
            wan_members_refreshed,
            control_requests,
            serves_console: options.config.ui,
            is_dev: options.config.dev,
            is_encrypted: !options.keys.is_empty(),
            snapshot_turns: SnapshotTurns::default(),
            server_metrics: ServerMetrics::default(),
        }))
    }

    /// Handles a request. A blocking query completes after a change or a timeout.
    pub(crate) async fn handle_request(
        &self,
        method: &str,
        target: &str,
        token: Option<&str>,
        body: &[u8],
    ) -> ApiResponse {
        let request = match ApiRequest::new(method, target, body) {
            Ok(request) => ApiRequest { token, ..request },
            Err(response) => return response,
        };
        let in_body = consul::datacenter_in_body(&request);
        if let Some(datacenter) = self.remote_datacenter(&request, in_body.as_deref()) {
            // The agent in the other datacenter checks the token of a forwarded request. For a
            // keyring request this agent checks the token too, because the request also affects
            // this agent's keys.
            if let Err(response) = self.authorize_keyring(&request) {
                return response;
            }
            let asked = peer_requests::ForwardedHttpRequest::new(&request, &self.0.host.acl());
            if let Some(response) =
                Box::pin(self.0.datacenters.forward_http(datacenter, asked)).await
            {
                return response;
            }
            if let Some(name) = datacenter {
                return consul::no_path_to_dc_response(name, &self.0.datacenters.own);
            }
        }
        self.answer_locally(request, None).await
    }

    /// Handles a request that was forwarded from another datacenter.
    pub(crate) async fn handle_forwarded_request(
        &self,
        request: &peer_requests::ForwardedHttpRequest,
    ) -> ApiResponse {
        let request = match request.to_request() {
            Ok(request) => request,
            Err(response) => return response,
        };
        if let Err(response) = self.require_more_than_gossip_key(&request) {
            return response;
        }
        self.answer_locally(request, Some(datacenters::WAIT_MAX)).await
    }

    fn cluster_view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.0.cluster.borrow())
    }

    /// The datacenter to forward a request to, or `None` if the request is for the local
    /// datacenter. `Some(None)` means that any local gateway can handle the request, because
    /// gateways know all datacenters.
    fn remote_datacenter<'r>(
        &self,
        request: &'r ApiRequest<'_>,
        in_body: Option<&'r str>,
    ) -> Option<Option<&'r str>> {
        let is_about_all = request.path == DATACENTERS_PATH || request.path == consul::KEYRING_PATH;
        if is_about_all && self.0.datacenters.depends_on_gateway() {
            return Some(None);
        }
        let datacenter = request.parameter("dc").or(in_body)?;
        let is_own = datacenter.is_empty() || *datacenter == *self.0.datacenters.own;
        (!is_own && !request.path.starts_with(AGENT_PATH_PREFIX)).then_some(Some(datacenter))
    }

    /// What the token of a request may do.
    fn token_rules(&self, request: &ApiRequest<'_>) -> Result<Arc<TokenPermissions>, ApiResponse> {
        self.0.host.with_core(|core, _, _| {
            core.agent_info().acl.rules_for_secret(request.token_secret()).cloned()
        })
    }

    /// Fails while this agent may belong to a cluster that denies by default, but has not met it
    /// yet. A cluster with ACLs has a gossip key.
    fn require_known_policy(&self) -> Result<(), ApiResponse> {
        let host = &self.0.host;
        if !self.0.is_encrypted
            || host.with_core(|core, _, _| core.knows_default_policy())
            || !host.has_seeds()
        {
            return Ok(());
        }
        let text = "No known Consul servers: this agent has not reached any of its join addresses \
                    yet, so it does not know the cluster's default ACL policy";
        Err(ApiResponse::text(500, text))
    }

    /// Handles a request in the local datacenter. `within` caps the wait of a blocking query.
    ///
    /// The futures of rarely used code paths are boxed to keep this future small, because each
    /// waiting client holds one.
    async fn answer_locally(
        &self,
        mut request: ApiRequest<'_>,
        within: Option<Duration>,
    ) -> ApiResponse {
        if let Some(response) = Box::pin(self.answer_outside_registry(&request, within)).await {
            return response;
        }
        if request.path == "/v1/agent/self" {
            self.refresh_stats();
        }
        let latest = within.map(|within| self.0.host.now() + within);
        let mut effects = Vec::new();
        loop {
            match self.answer_or_wait(&request, &mut effects) {
                Ok(response) if request.method == "GET" => return response,
                Ok(response) => {
                    let completed = Box::pin(self.complete_write(&request, effects)).await;
                    return completed.err().unwrap_or(response);
                }
                Err((place, until)) => {
                    let until = latest.map_or(until, |latest| until.min(latest));
                    request.until = Some(until);
                    self.0.host.wait_for_change(place, until).await;
                }
            }
        }
    }

    /// Handles the requests that the state machine cannot answer from the registry alone.
    async fn answer_outside_registry(
        &self,
        request: &ApiRequest<'_>,
        within: Option<Duration>,
    ) -> Option<ApiResponse> {
        if let Some(response) = self.answer_quorum_request(request).await {
            return Some(response);
        }
        let destination = request.destination();
        let is_shared = request.path.starts_with("/v1/catalog/")
            || matches!(destination, RequestDestination::Agent(AgentEndpoint::Notes, _));
        if is_shared
            && request.method != "GET"
            && let Err(response) = self.require_known_policy()
        {
            return Some(response);
        }
        let host = &self.0.host;
        if host.with_core(|core, _, _| core.require_catalog(request).is_err()) {
            host.wait_for_catalog(CATALOG_WAIT).await;
            if let Err(response) = host.with_core(|core, _, _| core.require_catalog(request)) {
                return Some(response);
            }
        }
        if let Some(response) = self.forward_to_server(request, within).await {
            return Some(response);
        }
        if request.needs_token() {
            self.0.store.look_up_token(host, request.token_secret()).await;
        }
        if let RequestDestination::Agent(endpoint, name) = destination {
            let response = self.answer_extra_endpoint(request, endpoint, name).await;
            return Some(response.unwrap_or_else(|refusal| refusal));
        }
        // If the request has a `seen` token, wait until this agent has the notes that the client
        // has already seen.
        let caught_up = match notes_endpoint::parse_seen_token(request) {
            Ok(Some(seen)) => notes_endpoint::wait_until_caught_up(&self.0.host, &seen).await,
            other => other.map(drop),
        };
        if let Err((status, why)) = caught_up {
            return Some(ApiResponse::text(status, &why));
        }
        match destination {
            RequestDestination::Acls => self.answer_acl_request(request, within).await,
            RequestDestination::Ensemble => self.answer_stored_request(request, within).await,
            RequestDestination::Registry | RequestDestination::Agent(..) => None,
        }
    }

    /// Returns the response to a request, or registers the request as waiting for a change.
    fn answer_or_wait(
        &self,
        request: &ApiRequest<'_>,
        effects: &mut Vec<SideEffect>,
    ) -> Result<ApiResponse, (QueryWaiter<'_>, Time)> {
        self.refresh_wan_members();
        self.0.host.query_or_register_waiter(|core, now, out| {
            match core.handle_api_request(now, request, effects, out) {
                ResponseOrWait::Now(response) => Ok(response),
                ResponseOrWait::Wait { topics, until } => Err((topics, until)),
            }
        })
    }

    /// Completes a write: saves it, and performs the side effects that the state machine cannot.
    async fn complete_write(
        &self,
        request: &ApiRequest<'_>,
        effects: Vec<SideEffect>,
    ) -> Result<(), ApiResponse> {
        let HttpApiInner { host, datacenters, control_requests, .. } = &*self.0;
        host.save_own_state(SaveScope::Records).await;
        for effect in effects {
            let pool = if matches!(effect, SideEffect::Join(_)) {
                Some(host)
            } else {
                datacenters.wan_host.as_ref()
            };
            match effect {
                SideEffect::Join(address) | SideEffect::JoinWan(address) => {
                    let Some(pool) = pool else { continue };
                    if let Some(advice) = pool.consul_seed_advice(&address).await {
                        return Err(ApiResponse::text(500, &advice));
                    }
                    tokio::spawn(pool.clone().join(vec![address], ResolveMode::Once));
                }
                SideEffect::ForceLeave(name) => self.force_leave(&name, request).await?,
                SideEffect::ForceLeaveWan(name) => {
                    pool.inspect(|pool| {
                        pool.feed_gossip(swim::Input::ForceLeave(name.as_str().into()))
                    });
                }
                SideEffect::Leave => drop(control_requests.send(ControlRequest::Leave)),
                SideEffect::Reload => {
                    let (sender, result) = oneshot::channel();
                    drop(control_requests.send(ControlRequest::Reload(sender)));
                    let result =
                        result.await.unwrap_or_else(|_| Err("the agent is stopping".to_owned()));
                    result.map_err(|why| ApiResponse::text(500, &why))?;
                }
                SideEffect::Start(_)
                | SideEffect::Stop(_)
                | SideEffect::Report { .. }
                | SideEffect::SetAgentToken(..) => {
                    unreachable!("the state machine performs these")
                }
            }
        }
        Ok(())
    }

    /// Refreshes the state machine's list of WAN members if it is out of date.
    fn refresh_wan_members(&self) {
        let Some(wide) = &self.0.datacenters.wan_host else { return };
        let changes = Some((wide.membership_version(), self.0.host.now().0 / MEASURED_EVERY));
        let mut listed =
            self.0.wan_members_refreshed.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(&mut *listed, changes) != changes {
            let members = wide.with_core(|core, _, _| core.members());
            let others = self.0.datacenters.remote_names().into_iter().collect();
            self.0.host.with_core(|core, _, _| core.set_wan_members(members, others));
        }
    }
}

/// The interval at which round-trip times are refreshed, in nanoseconds.
const MEASURED_EVERY: u64 = 10_000_000_000;
/// How long a request is held for the catalog. On a sound network it arrives much sooner, so the
/// clients of a new agent see no error.
const CATALOG_WAIT: Duration = Duration::from_secs(2);
/// The endpoint that lists all datacenters.
const DATACENTERS_PATH: &str = "/v1/catalog/datacenters";
/// Endpoints under this prefix always refer to the local agent, whichever datacenter the client
/// names.
const AGENT_PATH_PREFIX: &str = "/v1/agent/";
