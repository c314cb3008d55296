//! Stores Consul's keys, sessions, locks and ACLs in an ensemble. [`consul::kv`] and [`consul::acl`]
//! define how they map to znodes.
//!
//! The agent has one ZooKeeper session with the ensemble. That session shows other agents that this
//! agent is connected. The Consul sessions of the agent's clients outlive the ZooKeeper session:
//! see [`agent_core::SessionExpiryTracker`].

mod acl_copy;
mod acl_requests;
mod default_policy;
mod error;
mod janitor;
mod operations;
mod session_keeper;
mod sessions;

use crate::host::GossipHost;
use crate::options::AgentOptions;
use crate::start::StartError;
use agent_core::SessionExpiryTracker;
use consul::kv::{Operation, SessionRecord, ZnodeLayout};
use consul::{ApiResponse, EnsembleAction, EnsembleRequest};
use error::EnsembleError;
use quorate_client::{Builder, Client, Error};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use znode_acls::ProtectedSubtree;

/// An agent's connection to the ensemble.
#[derive(Clone, Debug)]
pub(crate) struct EnsembleClient(Arc<EnsembleClientInner>);

#[derive(Debug)]
struct EnsembleClientInner {
    /// The servers, as `HOST:PORT,…`.
    servers: String,
    builder: Builder,
    layout: ZnodeLayout,
    /// This agent's [id](SessionRecord::agent_id).
    me: String,
    keeper: Mutex<SessionExpiryTracker>,
    /// Signals that the keeper has new sessions.
    has_sessions: Notify,
    /// Provides the health checks that sessions depend on.
    host: GossipHost,
    connection: Mutex<ConnectionState>,
    /// Limits how many memory-intensive responses are built concurrently.
    large_responses: Semaphore,
    /// The znodes to protect, if the agent has a way to do that.
    subtree: Option<ProtectedSubtree>,
    /// The znode with the default ACL policy of this agent's datacenter.
    policy_path: String,
    has_shared_policy: AtomicBool,
    acl_copy: acl_copy::AclCopyState,
    /// The last ZooKeeper session that was [prepared](EnsembleClient::prepare_session).
    prepared_session: tokio::sync::Mutex<i64>,
}

#[derive(Debug)]
enum ConnectionState {
    /// No connection has been needed yet.
    None,
    Open(Client),
    /// The agent has left.
    Closed,
}

impl EnsembleClient {
    /// Connects to the ensemble, and keeps a connection for as long as the agent runs. The connect
    /// string has the form `HOST:PORT,…/PATH`. Call this method inside the runtime that will drive
    /// the connection.
    pub(crate) fn start(
        name: &str,
        options: &AgentOptions,
        host: GossipHost,
    ) -> Result<EnsembleClient, StartError> {
        let (servers, root) = split_connect_string(name, DEFAULT_ROOT);
        let (layout, acl, credentials) =
            (ZnodeLayout::new(root.trim_end()), options.ensemble_acl()?, &options.login);
        let has_login = credentials.properties.is_some() || !credentials.identities.is_empty();
        let subtree = (has_login || !acl.is_empty()).then(|| ProtectedSubtree {
            root: root.trim_end().to_owned(),
            members: layout.presence_root(),
            children: ZnodeLayout::CHILDREN,
            process_name: |znode, _| ZnodeLayout::agent_of_presence(znode).unwrap_or_default(),
            may_protect: true,
            acl,
        });
        let grace = options.config.quorate.session_grace.unwrap_or(SESSION_TIMEOUT);
        let builder = options.login.builder(servers).session_timeout(grace);
        let me = SessionRecord::agent_id(&options.name, &options.datacenter);
        let ensemble = EnsembleClient(Arc::new(EnsembleClientInner {
            servers: servers.to_owned(),
            builder: builder.request_timeout(REQUEST_MAX).frame_size_max(ANSWER_MAX_BYTES),
            policy_path: layout.policy_epoch_path(&options.datacenter),
            has_shared_policy: AtomicBool::new(false),
            acl_copy: acl_copy::AclCopyState::default(),
            layout,
            subtree,
            prepared_session: tokio::sync::Mutex::new(0),
            keeper: Mutex::new(SessionExpiryTracker::new(me.clone())),
            me,
            has_sessions: Notify::new(),
            host,
            connection: Mutex::new(ConnectionState::None),
            large_responses: Semaphore::new(LARGE_ANSWERS_MAX),
        }));
        tokio::spawn(ensemble.clone().campaign_for_janitor());
        tokio::spawn(ensemble.clone().run_session_keeper());
        tokio::spawn(ensemble.clone().run_presence_and_reaper());
        if options.protects_znodes() {
            ensemble.0.host.load_acl_copy(&options.datacenter);
            tokio::spawn(ensemble.clone().follow_stored_acls());
        }
        Ok(ensemble)
    }

    /// Ends the sessions of this agent's clients at once, since other clients may be waiting for
    /// their locks.
    pub(crate) async fn close(&self) {
        let has_twin = tokio::time::timeout(CONNECT_MAX + REQUEST_MAX, self.has_duplicate_name());
        if !self.0.host.with_members(swim::Swim::is_name_taken) && has_twin.await == Ok(false) {
            self.end_agent_sessions(&self.0.me).await;
        }
        let state = std::mem::replace(&mut *self.lock_connection(), ConnectionState::Closed);
        if let ConnectionState::Open(client) = state {
            // If no server is reachable, the sessions expire by timeout instead.
            let _ = tokio::time::timeout(CONNECT_MAX, client.close()).await;
        }
    }

    /// Ends the sessions of a failed agent that an operator has removed.
    pub(crate) async fn end_sessions_of(&self, node: &str, datacenter: &str) {
        self.end_agent_sessions(&SessionRecord::agent_id(node, datacenter)).await;
    }

    /// Waits for a connection, through which the agent may learn that its cluster denies by
    /// default.
    pub(crate) async fn wait_for_connection(&self) -> Result<(), ApiResponse> {
        self.connected_client()
            .await
            .map(drop)
            .map_err(|problem| problem.http_response(&self.0.servers))
    }

    /// Executes a client's request.
    pub(crate) async fn handle_request(&self, request: &EnsembleRequest) -> ApiResponse {
        let done = self.execute_request(request).await;
        done.unwrap_or_else(|problem| problem.http_response(&self.0.servers))
    }

    async fn execute_request(
        &self,
        request: &EnsembleRequest,
    ) -> Result<ApiResponse, EnsembleError> {
        let client = self.connected_client().await?;
        Ok(match &request.task {
            EnsembleAction::Operations(operations) => {
                if let (Some(wait), [operation]) = (request.wait, &operations[..]) {
                    self.run_blocking_query(operation, wait).await?;
                }
                let is_large = |operation| matches!(operation, &Operation::List(_));
                let _seat = match operations.iter().any(is_large) {
                    true => self.0.large_responses.acquire().await.ok(),
                    false => None,
                };
                request
                    .outcome_response(self.execute_operations(operations, request.is_stale).await?)
            }
            EnsembleAction::CreateSession(session) => {
                request.session_created_response(&self.create_session(&client, session).await?)
            }
            EnsembleAction::EndSession(id) => {
                if let Some((session, _)) = self.read_session(&client, id).await? {
                    request.authorize_session_change(&session).map_err(EnsembleError::Denied)?;
                }
                self.end_session(&client, id, None).await?;
                request.session_ended_response()
            }
            EnsembleAction::RenewSession(id) => {
                let renewed = self.renew_session(&client, id, request).await?;
                request.sessions_response(0, renewed.as_slice())
            }
            EnsembleAction::Sessions(which) => {
                let (index, sessions) =
                    self.list_sessions(which, request.wait, request.is_stale).await?;
                request.sessions_response(index, &sessions)
            }
        })
    }

    fn lock_connection(&self) -> std::sync::MutexGuard<'_, ConnectionState> {
        self.0.connection.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The current client, or a new one if the session has ended.
    fn client(&self) -> Result<Client, EnsembleError> {
        let mut state = self.lock_connection();
        match &*state {
            ConnectionState::Open(client) if !client.status().state.is_final() => {
                return Ok(client.clone());
            }
            ConnectionState::Closed => return Err(Error::Closed.into()),
            ConnectionState::Open(_) | ConnectionState::None => {}
        }
        let client = self.0.builder.clone().start()?;
        *state = ConnectionState::Open(client.clone());
        Ok(client)
    }

    /// A connected client. Waits at most [`CONNECT_MAX`] for the connection.
    async fn connected_client(&self) -> Result<Client, EnsembleError> {
        let client = self.client()?;
        if !client.status().is_connected() {
            let connected = async {
                tokio::select! {
                    connected = client.connected() => connected,
                    error = client.wait_for_security_error() => Err(error),
                }
            };
            let connected = tokio::time::timeout(CONNECT_MAX, connected).await;
            connected.unwrap_or(Err(Error::Unreachable))?;
        }
        self.prepare_session(&client).await?;
        Ok(client)
    }

    /// Makes a new session create its znodes with the ACL that is in force, and learns the default
    /// policy before the session serves any key.
    async fn prepare_session(&self, client: &Client) -> Result<(), Error> {
        let prepared = tokio::time::timeout(REQUEST_MAX, self.0.prepared_session.lock()).await;
        let (mut prepared, session) =
            (prepared.or(Err(Error::Unreachable))?, client.identity().session_id);
        if *prepared == session {
            return Ok(());
        }
        if let Some(subtree) = &self.0.subtree {
            if client.exists(&subtree.root).await?.is_none() {
                client.create_all(&subtree.root).await?;
            }
            subtree.prepare_session(client).await?;
        }
        self.sync_policy_epoch(client).await?;
        *prepared = session;
        tokio::spawn(self.clone().keep_policy_in_sync(client.clone()));
        if let Some(subtree) = self.0.subtree.clone() {
            let client = client.clone();
            tokio::spawn(async move { subtree.maintain_acl(&client).await });
        }
        Ok(())
    }
}

/// Splits a connect string into its servers and its path. If the string has no path, the path is
/// `default`. As in ZooKeeper, the path `/` is the same as no path.
pub(crate) fn split_connect_string<'a>(connect: &'a str, default: &'a str) -> (&'a str, &'a str) {
    let (servers, root) = connect.split_at(connect.find('/').unwrap_or(connect.len()));
    (servers, if root.trim_end().len() > 1 { root } else { default })
}

/// The parent of all znodes if the connect string has no path.
const DEFAULT_ROOT: &str = "/consul";
/// The default ZooKeeper session timeout. Consul sessions that depend on `serfHealth` survive this
/// long while the agent is down or disconnected. A restart or a leader election takes less time.
const SESSION_TIMEOUT: Duration = Duration::from_secs(20);
/// The delay before a failed background operation is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long a request waits for a connection.
const CONNECT_MAX: Duration = Duration::from_secs(2);
/// How long a request waits for one response from a server.
const REQUEST_MAX: Duration = Duration::from_secs(5);
/// The maximum size of a server's response. In practice this limits how many children of a znode
/// can be listed.
const ANSWER_MAX_BYTES: usize = 64 << 20;
/// How many requests may list keys with their values concurrently. Further requests wait.
const LARGE_ANSWERS_MAX: usize = 4;
