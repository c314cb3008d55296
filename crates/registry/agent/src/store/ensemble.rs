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
mod forwarded_agents;
mod index_offset;
mod janitor;
mod keys_home;
mod operations;
mod replica_reads;
mod response_memory;
mod restore;
mod session_keeper;
mod sessions;
mod skip_acl;
mod store_comparison;

pub(crate) use error::EnsembleError;
pub(crate) use keys_home::{AbsentNodes, KeysHome};
pub(crate) use response_memory::ResponseMemory;
pub(crate) use restore::RestoreSession;
pub use skip_acl::check_ensemble_acls;
pub(crate) use store_comparison::store_id;

use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use crate::host::start::StartError;
use crate::store::acl_passes::AclPasses;
use crate::store::cluster_view::ClusterWatch;
use crate::store::jwt::JwtVerifier;
use agent_core::{ForwardedPresence, SessionExpiryTracker};
use consul::kv::{IndexOffset, Operation, SessionRecord, ZnodeLayout};
use consul::{ApiResponse, EnsembleAction, EnsembleRequest};
use quorate_client::{Builder, Client, Error};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use store_comparison::{StoreComparison, StoreVerdict};
use tokio::sync::{Notify, Semaphore, SemaphorePermit, watch};
use znode_acls::ProtectedSubtree;

/// An agent's connection to the ensemble.
#[derive(Clone, Debug)]
pub(crate) struct EnsembleClient(Arc<EnsembleClientInner>);

#[derive(Debug)]
struct EnsembleClientInner {
    /// The servers, as `HOST:PORT,…`, or else what messages call them.
    servers: String,
    /// Whether the ensemble consists of the members in the servers of this datacenter.
    is_embedded: bool,
    /// How to connect, or else why this server has no member yet.
    builder: Mutex<Result<Builder, String>>,
    session_grace: Duration,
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
    response_memory: Arc<ResponseMemory>,
    /// The znodes to protect, if the agent has a way to do that.
    subtree: Option<ProtectedSubtree>,
    /// The znode with the default ACL policy of this agent's datacenter.
    policy_path: String,
    has_shared_policy: AtomicBool,
    acl_passes: AclPasses<acl_copy::SeenHead>,
    /// Queues this agent's writes of ACLs, which would otherwise all conflict with each other.
    acl_writes: tokio::sync::Mutex<()>,
    jwt_verifier: JwtVerifier,
    keys_home: Mutex<KeysHome>,
    index_offset: watch::Sender<IndexOffset>,
    /// Whether the keys must stay with Consul until they are imported.
    expects_consul_keys: bool,
    forwarded_agents: Mutex<ForwardedPresence>,
    /// `None` until the agent has compared its store with the other agents'.
    store_verdict: watch::Sender<Option<StoreVerdict>>,
    /// Whether the last verdict was to serve. Unlike the verdict, this outlasts an outage.
    has_served_store: AtomicBool,
    /// Signals that a request waits for that comparison.
    needs_store_verdict: Notify,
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
    /// Connects to the ensemble, and keeps a connection for as long as the agent runs. A server
    /// connects once it [has a member](EnsembleClient::set_member). Call this method inside the
    /// runtime that will drive the connection.
    pub(crate) fn start(
        options: &AgentOptions,
        host: GossipHost,
        cluster: ClusterWatch,
    ) -> Result<EnsembleClient, StartError> {
        let name = options.ensemble.as_deref().unwrap_or(EMBEDDED_NAME);
        let (servers, root) = split_connect_string(name, DEFAULT_ROOT);
        let layout = ZnodeLayout::new(root.trim_end());
        let is_embedded = options.is_server();
        let (builder, subtree) = if is_embedded {
            (Err("this server is starting".to_owned()), None)
        } else {
            (Ok(options.login.builder(servers)), protected_subtree(options, root, &layout)?)
        };
        let me = SessionRecord::agent_id(&options.name, &options.datacenter);
        let ensemble = EnsembleClient(Arc::new(EnsembleClientInner {
            servers: servers.to_owned(),
            is_embedded,
            builder: Mutex::new(builder),
            session_grace: options.session_grace(),
            policy_path: layout.policy_epoch_path(&options.datacenter),
            has_shared_policy: AtomicBool::new(false),
            acl_passes: AclPasses::default(),
            acl_writes: tokio::sync::Mutex::default(),
            jwt_verifier: JwtVerifier::default(),
            keys_home: Mutex::new(KeysHome::Unclaimed),
            index_offset: watch::Sender::default(),
            expects_consul_keys: keys_home::expects_consul_keys(options),
            forwarded_agents: Mutex::default(),
            store_verdict: watch::Sender::new(None),
            has_served_store: AtomicBool::new(false),
            needs_store_verdict: Notify::new(),
            layout,
            subtree,
            prepared_session: tokio::sync::Mutex::new(0),
            keeper: Mutex::new(SessionExpiryTracker::new(me.clone())),
            me,
            has_sessions: Notify::new(),
            host,
            connection: Mutex::new(ConnectionState::None),
            large_responses: Semaphore::new(LARGE_ANSWERS_MAX),
            response_memory: ResponseMemory::new(options.has_spare_memory),
        }));
        tokio::spawn(StoreComparison::new(ensemble.clone(), cluster, options).run());
        tokio::spawn(ensemble.clone().campaign_for_janitor());
        tokio::spawn(ensemble.clone().run_session_keeper());
        tokio::spawn(ensemble.clone().run_presence_and_reaper());
        tokio::spawn(ensemble.clone().end_orphaned_sessions());
        if is_embedded {
            tokio::spawn(ensemble.clone().expire_forwarded_agents());
        }
        if options.protects_znodes() {
            ensemble.0.host.load_acl_copy(&options.datacenter);
            tokio::spawn(ensemble.clone().follow_stored_acls());
        }
        Ok(ensemble)
    }

    /// Connects to this server's member from now on, or says why it has none.
    pub(crate) fn set_member(&self, member: Result<Builder, String>) {
        *self.0.builder.lock().unwrap_or_else(PoisonError::into_inner) = member;
        self.0.has_served_store.store(false, Ordering::SeqCst);
        let mut state = self.lock_connection();
        if let ConnectionState::Open(client) = &*state {
            let client = client.clone();
            *state = ConnectionState::None;
            tokio::spawn(async move { client.close().await });
        }
    }

    /// Whether the ensemble is an external one.
    pub(crate) fn is_external(&self) -> bool {
        !self.0.is_embedded
    }

    /// The response for an error of this ensemble.
    pub(crate) fn error_response(&self, error: &EnsembleError) -> ApiResponse {
        error.http_response(&self.0.servers)
    }

    /// Ends the sessions of this agent's clients at once, since other clients may be waiting for
    /// their locks.
    pub(crate) async fn close(&self) {
        let has_twin = tokio::time::timeout(CONNECT_MAX + REQUEST_MAX, self.has_duplicate_name());
        if !self.0.host.with_members(swim::Swim::is_name_taken)
            && matches!(has_twin.await, Ok(Ok(false) | Err(_)))
        {
            self.end_agent_sessions(&self.0.me).await;
        }
        if self.0.is_embedded {
            // The session holds the presence znodes of agents that have yet to find another server.
            return;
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
        let mut offsets = self.index_offsets();
        loop {
            let request = request.with_index_offset(*offsets.borrow_and_update());
            tokio::select! {
                done = self.execute_request(&request) => {
                    return done.unwrap_or_else(|problem| problem.http_response(&self.0.servers));
                }
                // The query may wait for an index of the ensemble that the snapshot is from.
                Ok(()) = offsets.changed(), if request.is_blocking_read() => {}
            }
        }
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
                self.respond_when_restored(request, operations).await?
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

    /// Waits while a restore is among the keys that the operations list.
    async fn respond_when_restored(
        &self,
        request: &EnsembleRequest,
        operations: &[Operation],
    ) -> Result<ApiResponse, EnsembleError> {
        let until = tokio::time::Instant::now() + restore::LIST_WAIT_MAX;
        loop {
            let attempt = || self.respond_to_operations(request, operations);
            match self.0.response_memory.retry_until_it_fits(attempt).await {
                Err(EnsembleError::HalfRestored) => self.wait_for_restore_step(until).await?,
                done => return done,
            }
        }
    }

    async fn respond_to_operations(
        &self,
        request: &EnsembleRequest,
        operations: &[Operation],
    ) -> Result<ApiResponse, EnsembleError> {
        let _permit = self.permit_for(operations).await;
        let (outcome, reservation) = self.execute_operations(operations, request.is_stale).await?;
        if outcome.is_half_restored() {
            return Err(EnsembleError::HalfRestored);
        }
        let request = request.clone();
        Ok(reservation.build_response(move || request.outcome_response(outcome)).await)
    }

    /// Waits for the turn of these operations, if their response may be large.
    async fn permit_for(&self, operations: &[Operation]) -> Option<SemaphorePermit<'_>> {
        if !operations.iter().any(|operation| matches!(operation, Operation::List(_))) {
            return None;
        }
        self.0.large_responses.acquire().await.ok()
    }

    fn lock_connection(&self) -> std::sync::MutexGuard<'_, ConnectionState> {
        self.0.connection.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the agent has left. `Error::Closed` does not show that, because a server also closes
    /// its client when it replaces its member.
    fn has_left(&self) -> bool {
        matches!(*self.lock_connection(), ConnectionState::Closed)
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
        let builder = self.0.builder.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let builder =
            builder.map_err(EnsembleError::NoServer)?.session_timeout(self.0.session_grace);
        let client =
            builder.request_timeout(REQUEST_MAX).frame_size_max(ANSWER_MAX_BYTES).start()?;
        *state = ConnectionState::Open(client.clone());
        Ok(client)
    }

    /// Whether requests can reach a quorum now.
    pub(crate) fn is_connected(&self) -> bool {
        self.client().is_ok_and(|client| client.status().is_connected())
    }

    /// A connected client. Waits at most [`CONNECT_MAX`] for the connection.
    pub(crate) async fn connected_client(&self) -> Result<Client, EnsembleError> {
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
    /// policy and the home of the keys before the session serves any key.
    async fn prepare_session(&self, client: &Client) -> Result<(), EnsembleError> {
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
        self.learn_keys_home(client).await?;
        self.read_index_offset(client).await?;
        *prepared = session;
        tokio::spawn(self.clone().follow_index_offset(client.clone()));
        tokio::spawn(self.clone().follow_keys_home(client.clone()));
        tokio::spawn(self.clone().keep_policy_in_sync(client.clone()));
        if let Some(subtree) = self.0.subtree.clone() {
            tokio::spawn(skip_acl::log_if_acls_are_skipped(client.clone()));
            let client = client.clone();
            let secrets = self.0.layout.acl_head_path();
            tokio::spawn(async move { subtree.maintain_acl_with_secrets(&client, &secrets).await });
        }
        Ok(())
    }
}

/// The znodes to protect in an external ensemble, if the agent has a way to do that.
fn protected_subtree(
    options: &AgentOptions,
    root: &str,
    layout: &ZnodeLayout,
) -> Result<Option<ProtectedSubtree>, StartError> {
    let acl = options.ensemble_acl()?;
    let has_login = options.login.properties.is_some() || !options.login.identities.is_empty();
    if !has_login && acl.is_empty() {
        return Ok(None);
    }
    Ok(Some(ProtectedSubtree {
        root: root.trim_end().to_owned(),
        members: layout.presence_root(),
        children: ZnodeLayout::CHILDREN,
        process_name: |znode, _| ZnodeLayout::agent_of_presence(znode).unwrap_or_default(),
        may_protect: true,
        is_required: options.api_restriction().is_some(),
        acl,
        acl_setting: "quorate.ensemble_acl",
    }))
}

/// Splits a connect string into its servers and its path. If the string has no path, the path is
/// `default`. As in ZooKeeper, the path `/` is the same as no path.
pub(crate) fn split_connect_string<'a>(connect: &'a str, default: &'a str) -> (&'a str, &'a str) {
    let (servers, root) = connect.split_at(connect.find('/').unwrap_or(connect.len()));
    (servers, if root.trim_end().len() > 1 { root } else { default })
}

/// The parent of all znodes if the connect string has no path.
const DEFAULT_ROOT: &str = "/consul";
/// Follows "the ensemble" in messages.
const EMBEDDED_NAME: &str = "of the servers";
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
