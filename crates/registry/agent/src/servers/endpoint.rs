//! Serves the connections of the agents that forward to this server, and of the other servers.

mod snapshots;

use super::connection::{Caller, IDLE_MAX, REQUEST_MAX_BYTES, ServerAcceptor, ServerConnection};
use super::member::EmbeddedMember;
use super::requests::{ServerRequest, ServerResponse};
use crate::api::http::HttpApi;
use crate::host::peer_requests::ForwardedHttpRequest;
use crate::host::rpc::ServerTransport;
use crate::store::ensemble::{EnsembleClient, EnsembleError};
use consul::kv::SessionRecord;
use consul::{ApiRequest, ApiResponse, QuorumEndpoint};
use serde::Serialize;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;

#[derive(Clone, Debug)]
pub(crate) struct ServerEndpoint(Arc<ServerEndpointInner>);

#[derive(Debug)]
struct ServerEndpointInner {
    acceptor: ServerAcceptor,
    datacenter: String,
    http_api: HttpApi,
    ensemble: EnsembleClient,
    member: EmbeddedMember,
    connections: Arc<Semaphore>,
    connections_max: usize,
    last_refusal_logged: Mutex<Option<Instant>>,
}

impl ServerEndpoint {
    pub(crate) fn new(
        acceptor: ServerAcceptor,
        datacenter: &str,
        http_api: HttpApi,
        member: EmbeddedMember,
        connections_max: usize,
    ) -> ServerEndpoint {
        ServerEndpoint(Arc::new(ServerEndpointInner {
            acceptor,
            datacenter: datacenter.to_owned(),
            http_api,
            ensemble: member.ensemble().clone(),
            member,
            connections: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            last_refusal_logged: Mutex::default(),
        }))
    }

    /// Serves a connection in a task of its own. At the limit the agent tries another server.
    pub(crate) fn accept(&self, socket: TcpStream, transport: ServerTransport) {
        let (endpoint, remote) = (self.clone(), socket.peer_addr().ok());
        let Ok(seat) = Arc::clone(&self.0.connections).try_acquire_owned() else {
            return self.log_refusal(remote, &io::Error::other("too many connections"));
        };
        tokio::spawn(async move {
            let accepted = timeout(IO_TIMEOUT, endpoint.0.acceptor.accept(socket, transport)).await;
            match accepted.map_err(io::Error::from).flatten() {
                // The agent connects again after an error.
                Ok((connection, caller)) => drop(endpoint.serve(connection, &caller, remote).await),
                Err(error) => endpoint.log_refusal(remote, &error),
            }
            drop(seat);
        });
    }

    fn log_refusal(&self, remote: Option<SocketAddr>, error: &io::Error) {
        let mut last = self.0.last_refusal_logged.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|at| at.elapsed() > REFUSAL_LOG_INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!(?remote, %error, "refused another agent's connection");
        }
    }

    async fn serve(
        &self,
        mut connection: ServerConnection,
        caller: &Caller,
        remote: Option<SocketAddr>,
    ) -> io::Result<()> {
        loop {
            let request: ServerRequest =
                timeout(2 * IDLE_MAX, connection.receive(REQUEST_MAX_BYTES)).await??;
            if let Err(why) = self.require_room(&request) {
                self.log_refusal(remote, &io::Error::other(format!("{}: {why}", caller.name)));
                return timeout(IO_TIMEOUT, connection.respond(&full_response(caller, why)))
                    .await?;
            }
            if let ServerRequest::Snapshot(request) = &request {
                return Box::pin(self.serve_snapshot(connection, request)).await;
            }
            let response = tokio::select! {
                response = self.handle(&request, caller) => response,
                () = connection.closed(), if request.is_read() => return Ok(()),
            };
            timeout(SEND_MAX, connection.respond(&response)).await??;
        }
    }

    fn require_room(&self, request: &ServerRequest) -> Result<(), String> {
        let max = self.0.connections_max;
        let open = max - self.0.connections.available_permits();
        if request.priority().is_admitted(open, max) {
            return Ok(());
        }
        Err(format!(
            "{open} of its {max} connections for agents are in use: send fewer blocking queries, \
             or raise the servers' limit on open files"
        ))
    }

    async fn handle(&self, request: &ServerRequest, caller: &Caller) -> ServerResponse {
        let ServerEndpointInner { ensemble, member, datacenter, .. } = &*self.0;
        if let Err(error) = self.require_ensemble(request.needs()).await {
            return ServerResponse::Unavailable(error.to_string());
        }
        let agent = SessionRecord::agent_id(&caller.name, datacenter);
        match request {
            ServerRequest::Http(request) => self.handle_http(request, caller).await,
            ServerRequest::Heartbeat(grace) => {
                repeatable(ensemble.record_heartbeat(&agent, *grace).await)
            }
            ServerRequest::WaitForAcls(revision, within) => {
                ensemble.wait_for_acl_change(*revision, *within).await;
                ServerResponse::json(&())
            }
            ServerRequest::FetchAcls(revision) => {
                repeatable(ensemble.acl_update_for_agent(*revision).await)
            }
            ServerRequest::ListSessions => repeatable(ensemble.sessions_of(&agent).await),
            ServerRequest::EndSession(id) => repeatable(ensemble.end_session_of(&agent, id).await),
            ServerRequest::EndAllSessions => {
                ensemble.end_agent_sessions(&agent).await;
                ServerResponse::json(&())
            }
            ServerRequest::ForceLeave(name, token) => {
                let done = self.0.http_api.force_leave_for_agent(name, token).await;
                ServerResponse::http(done.err().unwrap_or_else(|| ApiResponse::text(200, "")))
            }
            ServerRequest::Snapshot(_) => unreachable!("it is served with its connection"),
            ServerRequest::Describe => ServerResponse::json(&member.describe()),
            ServerRequest::Join if caller.may_be_server => {
                repeatable(member.add_observer(&caller.name).await)
            }
            ServerRequest::Join => {
                ServerResponse::Failed("a server needs a server's certificate".to_owned())
            }
        }
    }

    async fn handle_http(&self, request: &ForwardedHttpRequest, caller: &Caller) -> ServerResponse {
        let request = match request.to_request() {
            Ok(request) => ApiRequest {
                origin: Some(&caller.name),
                origin_data_id: caller.data_id.as_deref(),
                ..request
            },
            Err(response) => return ServerResponse::http(response),
        };
        let ensemble = &self.0.ensemble;
        let needs = match request.quorum_endpoint() {
            // As in Consul, a server lists the voters that it knows even without a leader.
            Some(QuorumEndpoint::Peers) => Needs::Nothing,
            Some(QuorumEndpoint::Configuration | QuorumEndpoint::AutopilotConfiguration)
                if request.parameter("stale").is_some() =>
            {
                Needs::Nothing
            }
            Some(_) => Needs::Quorum,
            None if self.0.http_api.member_for_stale_read(&request).is_some() => Needs::Nothing,
            None => Needs::ChosenStore,
        };
        if let Err(error) = self.require_ensemble(needs).await {
            return ServerResponse::Unavailable(error.to_string());
        }
        let response = self.0.http_api.answer_for_agent(&request).await;
        if request.method == "GET" && response.status == 500 && !ensemble.is_connected() {
            return ServerResponse::Unavailable("the server has lost its quorum".to_owned());
        }
        ServerResponse::http(response)
    }

    async fn require_ensemble(&self, needs: Needs) -> Result<(), EnsembleError> {
        match needs {
            Needs::Nothing => Ok(()),
            Needs::Quorum => self.0.ensemble.connected_client().await.map(drop),
            Needs::ChosenStore => self.0.ensemble.require_chosen_store().await,
        }
    }
}

/// What a server must have for a request. Without that, the agent asks another server.
#[derive(Clone, Copy, Debug)]
enum Needs {
    Nothing,
    Quorum,
    /// A quorum of the ensemble that has the datacenter's keys.
    ChosenStore,
}

impl ServerRequest {
    /// Whether the request changes nothing, and so can be abandoned and repeated.
    pub(super) fn is_read(&self) -> bool {
        if let ServerRequest::Http(request) = self {
            return request.method == "GET";
        }
        // Other callers share the pass of a fetch.
        matches!(self, ServerRequest::WaitForAcls(..))
    }

    fn needs(&self) -> Needs {
        match self {
            // An HTTP request decides that itself.
            ServerRequest::Describe | ServerRequest::Http(_) | ServerRequest::Snapshot(_) => {
                Needs::Nothing
            }
            ServerRequest::Join | ServerRequest::ForceLeave(..) => Needs::Quorum,
            ServerRequest::Heartbeat(_)
            | ServerRequest::WaitForAcls(..)
            | ServerRequest::FetchAcls(_)
            | ServerRequest::ListSessions
            | ServerRequest::EndSession(_)
            | ServerRequest::EndAllSessions => Needs::ChosenStore,
        }
    }
}

fn full_response(caller: &Caller, why: String) -> ServerResponse {
    match caller.data_id {
        Some(_) => ServerResponse::Full(why),
        // An agent of release 1.2 cannot decode `Full`.
        None => ServerResponse::Unavailable(why),
    }
}

/// The response to a request that the agent may send to another server after any failure.
fn repeatable(result: Result<impl Serialize, EnsembleError>) -> ServerResponse {
    match result {
        Ok(value) => ServerResponse::json(&value),
        Err(error) => ServerResponse::Unavailable(error.to_string()),
    }
}

const IO_TIMEOUT: Duration = Duration::from_secs(10);
/// A response may have a hundred megabytes.
const SEND_MAX: Duration = Duration::from_secs(120);
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(10);
