//! Passes requests for keys, sessions and ACLs to a server, with the caller's token.
//!
//! An agent without an ensemble begins to forward when it first sees a server. It never stops, so
//! that a partition cannot make it forget the stored tokens.

mod acl_copy;
mod sessions;
mod snapshots;

pub(crate) use snapshots::ForwardedSnapshot;

use super::admission::RequestPriority;
use super::connection::{ServerConnection, ServerDialer};
use super::requests::{ServerRequest, ServerResponse};
use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use crate::host::peer_requests::ForwardedHttpRequest;
use crate::host::start::random_seeded_rng;
use crate::store::acl_passes::AclPasses;
use crate::store::cluster_view::{ClusterView, ClusterWatch, KnownServer};
use crate::store::ensemble::ResponseMemory;
use agent_core::ServerRotation;
use consul::{ApiRequest, ApiResponse, QuorumEndpoint};
use serde::de::DeserializeOwned;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::timeout;

#[derive(Clone, Debug)]
pub(crate) struct Forwarder(Arc<ForwarderInner>);

#[derive(Debug)]
struct ForwarderInner {
    host: GossipHost,
    cluster: ClusterWatch,
    dialer: ServerDialer,
    /// Has connections of its own, so that clients' queries never take that of the heartbeats.
    essential_dialer: ServerDialer,
    datacenter: String,
    is_active: AtomicBool,
    rotation: Mutex<ServerRotation>,
    acl_passes: AclPasses<()>,
    sessions: sessions::CheckedSessions,
    response_memory: Arc<ResponseMemory>,
    /// The agent's own `session_grace`. Without it the servers' applies.
    session_grace: Option<Duration>,
}

/// Why a request has no result.
#[derive(Clone, Debug, thiserror::Error)]
enum ForwardError {
    #[error("No known Consul servers: {0}")]
    Unreachable(String),
    #[error("No cluster leader: {0}")]
    NoQuorum(String),
    #[error("Too many requests: {0}")]
    Full(String),
    /// The request may have been executed.
    #[error("{0}")]
    Failed(String),
}

impl Forwarder {
    /// Call it inside the runtime that will drive the connections.
    pub(crate) fn start(
        options: &AgentOptions,
        host: GossipHost,
        cluster: ClusterWatch,
    ) -> Forwarder {
        let has_seen_servers = host.data_dir().is_some_and(|dir| dir.has_seen_servers());
        let position = random_seeded_rng().below(u64::from(u16::MAX)) as usize;
        let dialer = ServerDialer::new(options).with_data_id(host.data_id());
        let essential_dialer = ServerDialer::new(options).with_data_id(host.data_id());
        let forwarder = Forwarder(Arc::new(ForwarderInner {
            host,
            cluster,
            dialer,
            essential_dialer,
            datacenter: options.datacenter.clone(),
            is_active: AtomicBool::new(false),
            rotation: Mutex::new(ServerRotation::new(position)),
            acl_passes: AclPasses::default(),
            sessions: sessions::CheckedSessions::default(),
            response_memory: ResponseMemory::new(options.has_spare_memory),
            session_grace: options.config.quorate.session_grace,
        }));
        if has_seen_servers || options.config.quorate.embedded_ensemble {
            forwarder.activate();
        }
        tokio::spawn(forwarder.clone().wait_for_servers());
        forwarder
    }

    /// Whether this agent's cluster has servers.
    pub(crate) fn is_active(&self) -> bool {
        self.0.is_active.load(Ordering::SeqCst)
    }

    async fn wait_for_servers(self) {
        if self.0.cluster.clone().wait_for(|view| !view.servers.is_empty()).await.is_err() {
            return;
        }
        if !self.is_active() {
            self.activate();
        }
        let Some(dir) = self.0.host.data_dir().filter(|dir| !dir.has_seen_servers()).cloned()
        else {
            return;
        };
        let saved = tokio::task::spawn_blocking(move || dir.save_servers_seen()).await;
        if let Err(error) = saved.map_err(io::Error::other).flatten() {
            tracing::warn!(%error, "cannot record that this cluster has servers");
        }
    }

    fn activate(&self) {
        self.0.host.load_acl_copy(&self.0.datacenter);
        self.0.is_active.store(true, Ordering::SeqCst);
        tokio::spawn(self.clone().follow_acls());
        tokio::spawn(self.clone().send_heartbeats());
        tokio::spawn(self.clone().end_orphaned_sessions());
        tokio::spawn(self.clone().end_sessions_with_failed_checks());
    }

    /// Has a server handle a client's request.
    pub(crate) async fn forward(&self, request: &ApiRequest<'_>) -> ApiResponse {
        let within = if request.is_blocking_query() { BLOCKING_QUERY_MAX } else { REQUEST_MAX };
        let forwarded = ForwardedHttpRequest::new(request, &self.0.host.acl());
        match self.call(&ServerRequest::Http(forwarded), within).await {
            Err(ForwardError::NoQuorum(_))
                if request.quorum_endpoint() == Some(QuorumEndpoint::Leader) =>
            {
                ApiResponse::json(200, "\"\"".into())
            }
            result => to_api_response(result),
        }
    }

    /// Has a server end the sessions of a failed agent, and remove its vote.
    pub(crate) async fn force_leave(&self, name: &str, token: &str) -> Result<(), ApiResponse> {
        let request = ServerRequest::ForceLeave(name.to_owned(), token.to_owned());
        let response = to_api_response(self.call(&request, REQUEST_MAX).await);
        if response.status == 200 { Ok(()) } else { Err(response) }
    }

    async fn call_json<T: DeserializeOwned>(
        &self,
        request: &ServerRequest,
        within: Duration,
    ) -> Result<T, ForwardError> {
        self.call(request, within).await?.into_json().map_err(ForwardError::Failed)
    }

    /// Tries the servers in turn, each for at most `within`. A client's write goes to the next server
    /// only if the previous one cannot have executed it.
    async fn call(
        &self,
        request: &ServerRequest,
        within: Duration,
    ) -> Result<ServerResponse, ForwardError> {
        let view = Arc::clone(&self.0.cluster.borrow());
        let may_repeat = request.is_read() || !matches!(request, ServerRequest::Http(_));
        let mut failure = ForwardError::no_server();
        for position in self.server_order(&view) {
            let server = &view.servers[position];
            let connection = match self.dialer(request).connect(server.address).await {
                Ok(connection) => connection,
                Err(error) => {
                    failure = failure.or_unreachable(server, &error);
                    continue;
                }
            };
            let exchange = self.exchange(server, connection, request);
            match self.wait_for_server(server, within, exchange).await {
                // The heartbeats may have found a server with a quorum, which stays preferred.
                Ok(result) if result.lacks_leader() => return Ok(result),
                Ok(result @ (ServerResponse::Done(_) | ServerResponse::Http { .. })) => {
                    self.lock_rotation().prefer(position);
                    return Ok(result);
                }
                Ok(ServerResponse::Unavailable(why)) => {
                    failure = ForwardError::NoQuorum(format!("the server {}: {why}", server.name));
                }
                Ok(ServerResponse::Full(why)) => {
                    failure = ForwardError::Full(format!("the server {}: {why}", server.name));
                }
                Ok(ServerResponse::Failed(why)) => return Err(ForwardError::Failed(why)),
                Err(error) if may_repeat => failure = failure.or_unreachable(server, &error),
                Err(error) => {
                    self.lock_rotation().prefer(position + 1);
                    let name = &server.name;
                    return Err(ForwardError::Failed(format!(
                        "the server {name} did not respond, and may have executed the request: {error}"
                    )));
                }
            }
        }
        Err(failure)
    }

    /// The positions of the servers in the view, in the order in which to try them.
    fn server_order(&self, view: &ClusterView) -> Vec<usize> {
        let is_alive: Vec<bool> = view.servers.iter().map(|server| server.is_alive).collect();
        self.lock_rotation().order(&is_alive)
    }

    /// Gives an exchange up after `within`, or when its server fails.
    async fn wait_for_server<T>(
        &self,
        server: &KnownServer,
        within: Duration,
        exchange: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        tokio::select! {
            result = timeout(within, exchange) => result?,
            () = self.failure_of(server) => Err(io::Error::other("it has failed")),
        }
    }

    /// Sends a request to one server, and receives its whole response.
    async fn exchange(
        &self,
        server: &KnownServer,
        mut connection: ServerConnection,
        request: &ServerRequest,
    ) -> io::Result<ServerResponse> {
        let mut response = connection.call(request).await?;
        if let ServerResponse::Http { long_body_bytes, long_body, .. } = &mut response {
            // A write has been executed by now, so its response is never refused.
            let length_to_reserve = if request.is_read() { *long_body_bytes } else { 0 };
            let reservation = match self.0.response_memory.reserve_body(length_to_reserve).await {
                Ok(reservation) => reservation,
                Err(error) => return Ok(ServerResponse::Failed(format!("this agent has {error}"))),
            };
            let body = connection.receive_long_body(*long_body_bytes).await?;
            *long_body = reservation.finish(body.into());
        }
        if !matches!(response, ServerResponse::Full(_)) {
            self.dialer(request).release(server.address, connection);
        }
        Ok(response)
    }

    fn dialer(&self, request: &ServerRequest) -> &ServerDialer {
        match request.priority() {
            RequestPriority::Essential => &self.0.essential_dialer,
            RequestPriority::Ordinary | RequestPriority::BlockingQuery => &self.0.dialer,
        }
    }

    /// Completes when gossip gives up on a server that it has counted as alive. A dead host closes no
    /// connection, so a blocking query would otherwise wait for minutes.
    async fn failure_of(&self, server: &KnownServer) {
        let is_same = |other: &KnownServer| other.is_alive && other.address == server.address;
        let mut cluster = self.0.cluster.clone();
        if !server.is_alive {
            drop(
                timeout(DOUBTFUL_SERVER_MAX, cluster.wait_for(|it| it.servers.iter().any(is_same)))
                    .await,
            );
        }
        drop(cluster.wait_for(|view| !view.servers.iter().any(is_same)).await);
    }

    fn lock_rotation(&self) -> MutexGuard<'_, ServerRotation> {
        self.0.rotation.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ForwardError {
    fn no_server() -> ForwardError {
        ForwardError::Unreachable("this agent has not found a server".to_owned())
    }

    /// A server that has responded says more than one that has not.
    fn or_unreachable(self, server: &KnownServer, error: &io::Error) -> ForwardError {
        match self {
            ForwardError::NoQuorum(_) | ForwardError::Full(_) | ForwardError::Failed(_) => self,
            ForwardError::Unreachable(_) => {
                ForwardError::Unreachable(format!("the server {}: {error}", server.name))
            }
        }
    }
}

fn to_api_response(result: Result<ServerResponse, ForwardError>) -> ApiResponse {
    match result {
        Ok(response) => response.into_http(),
        Err(error) => ApiResponse::text(500, &error.to_string()),
    }
}

/// Deleting a large tree of keys takes a while.
const REQUEST_MAX: Duration = Duration::from_secs(60);
/// The longest wait is ten minutes, plus up to a sixteenth of that as jitter.
const BLOCKING_QUERY_MAX: Duration = Duration::from_secs(700);
/// How long a server that gossip counts as failed may take.
const DOUBTFUL_SERVER_MAX: Duration = Duration::from_secs(10);
/// The delay before a failed background request is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);
