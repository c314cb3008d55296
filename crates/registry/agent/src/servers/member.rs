//! The Raft member of a server: its state, and the actions on it that a supervisor asks for.

use super::connection::ServerDialer;
use super::files::{MemberFiles, ServerAddresses, StoredMember, host_label, label_of, line_of};
use super::known_agents::remember_agents;
use super::requests::{ServerReport, ServerRequest};
use super::snapshots::MemberBackups;
use crate::agent::ControlRequest;
use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use crate::host::start::StartError;
use crate::store::cluster_view::{ClusterView, ClusterWatch, KnownServer};
use crate::store::ensemble::EnsembleClient;
use crate::store::replica::MemberReplica;
use agent_core::servers::{AsideReason, ServerSupervisor};
use member_status::MemberStatus;
use quorate_client::Client;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::{JoinSet, spawn_blocking};
use wire::quorum::Membership;

/// Runs coordination servers in this process. Its methods may block.
pub trait MemberRunner: Debug + Send + Sync {
    /// Starts the member with this `zoo.cfg`.
    ///
    /// # Errors
    /// Why it cannot start.
    fn start(&self, config: &Path) -> Result<Box<dyn RunningMember>, String>;

    /// Permits the member with this data directory to found an ensemble, as `quorate init` does.
    ///
    /// # Errors
    /// If the directory cannot be written.
    fn permit_founding(&self, data_dir: &Path) -> Result<(), String>;
}

/// A member that a [`MemberRunner`] has started.
pub trait RunningMember: Debug + Send {
    /// The address of its client port.
    fn client_address(&self) -> SocketAddr;
    /// Its response to `qsts`.
    fn status(&self) -> Option<MemberStatus>;
    /// Its backups.
    fn backups(&self) -> Arc<dyn MemberBackups>;
    /// Its own copy of the data.
    fn replica(&self) -> Arc<dyn MemberReplica>;
    /// Why it must be stopped, if it must.
    fn failure(&self) -> Option<MemberFailure>;
    /// Stops it. This blocks.
    fn stop(self: Box<Self>);
}

/// Why a member cannot go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberFailure {
    /// An operator must act.
    Fatal(String),
    /// The cause has passed, so a new process can recover from the files.
    NeedsRestart(String),
}

/// The member of this server, which may not exist yet.
#[derive(Clone, Debug)]
pub(crate) struct EmbeddedMember(pub(super) Arc<EmbeddedMemberInner>);

#[derive(Debug)]
pub(super) struct EmbeddedMemberInner {
    pub(super) options: AgentOptions,
    pub(super) host: GossipHost,
    pub(super) cluster: ClusterWatch,
    pub(super) ensemble: EnsembleClient,
    files: MemberFiles,
    runner: Arc<dyn MemberRunner>,
    pub(super) dialer: Arc<ServerDialer>,
    state: Mutex<MemberState>,
    /// Held for each round of the supervisor. It is true once the member has been stopped for good.
    pub(super) has_stopped: tokio::sync::Mutex<bool>,
}

#[derive(Debug, Default)]
struct MemberState {
    running: Option<Box<dyn RunningMember>>,
    /// The member in the files. Its lines are current for as long as it does not run.
    stored: Option<StoredMember>,
    /// A directory which shows that this server has belonged to an ensemble.
    old_data: Option<PathBuf>,
    waits_for: String,
    /// Why the running member has no ensemble, as last logged.
    no_ensemble_reason: String,
    hosts: BTreeMap<String, ServerAddresses>,
    /// The secrets from which the certificates on disk were derived.
    gossip_secrets: Vec<[u8; keyring::KEY]>,
}

impl EmbeddedMember {
    /// Supervises the member from now on. Reports a failure through `control_requests`.
    pub(crate) fn start(
        options: &AgentOptions,
        host: GossipHost,
        cluster: ClusterWatch,
        ensemble: EnsembleClient,
        control_requests: mpsc::UnboundedSender<ControlRequest>,
    ) -> Result<EmbeddedMember, StartError> {
        let runner = options.member_runner.clone();
        let runner = runner.ok_or_else(|| StartError::Invalid("a server needs a runner".into()))?;
        let files = MemberFiles::in_data_dir(options.data.as_ref().expect("the options are valid"));
        let failed = |error| StartError::Data(files.directory().display().to_string(), error);
        let state = MemberState {
            stored: files.read_member().map_err(failed)?,
            old_data: files.find_old_data().map_err(failed)?,
            hosts: files.read_hosts().map_err(failed)?,
            ..MemberState::default()
        };
        let member = EmbeddedMember(Arc::new(EmbeddedMemberInner {
            options: options.clone(),
            host,
            cluster,
            ensemble,
            files,
            runner,
            dialer: Arc::new(ServerDialer::new(options)),
            state: Mutex::new(state),
            has_stopped: tokio::sync::Mutex::new(false),
        }));
        let supervisor = ServerSupervisor::recover(member.member_id());
        member.advertise(supervisor.tags());
        tokio::spawn(remember_agents(member.0.host.clone(), member.0.files.clone()));
        let supervised = member.clone();
        tokio::spawn(async move {
            if let Err(failure) = supervised.supervise(supervisor).await {
                drop(control_requests.send(ControlRequest::MemberFailed(failure)));
            }
        });
        Ok(member)
    }

    /// Stops the member. It keeps its vote.
    pub(crate) async fn stop(&self) {
        *self.0.has_stopped.lock().await = true;
        self.stop_running_member().await;
    }

    /// Ends the supervision, so that a server that leaves does not join again.
    pub(super) async fn stop_supervising(&self) {
        *self.0.has_stopped.lock().await = true;
    }

    pub(crate) fn ensemble(&self) -> &EnsembleClient {
        &self.0.ensemble
    }

    pub(super) fn status(&self) -> Option<MemberStatus> {
        self.lock_state().running.as_ref()?.status()
    }

    pub(super) fn backups(&self) -> Option<Arc<dyn MemberBackups>> {
        Some(self.lock_state().running.as_ref()?.backups())
    }

    pub(crate) fn replica(&self) -> Option<Arc<dyn MemberReplica>> {
        Some(self.lock_state().running.as_ref()?.replica())
    }

    pub(super) fn member_id(&self) -> Option<i64> {
        self.lock_state().stored.as_ref().map(|stored| stored.id)
    }

    pub(super) fn is_started(&self) -> bool {
        self.lock_state().running.is_some()
    }

    pub(super) fn report(&self) -> ServerReport {
        self.report_with(&self.view())
    }

    pub(super) fn report_with(&self, view: &ClusterView) -> ServerReport {
        let mut unreached_agent = None;
        if self.member_id().is_none() {
            unreached_agent = self.0.host.find_unreached_agent();
        }
        let status = self.status();
        let live_servers = view.servers.iter().filter(|it| it.is_alive).map(|it| it.name.clone());
        let state = self.lock_state();
        let running = status.as_ref().and_then(|status| status.membership.clone());
        ServerReport {
            name: self.0.options.name.clone(),
            expected: self.0.options.expected_founders(),
            min_quorum: self.0.options.config.min_quorum.unwrap_or(0) as usize,
            keeps_dead_servers: !self.0.options.cleanup_dead_servers,
            live_servers: live_servers.collect(),
            lines: running.or_else(|| state.stored.as_ref().map(|it| it.membership.to_string())),
            status,
            old_data: state.old_data.as_ref().map(|path| path.display().to_string()),
            unreached_agent,
            waits_for: state.waits_for.clone(),
        }
    }

    /// The Raft address of the server with this host label, as the others reach it.
    pub(super) fn advertised_address(&self, label: &str) -> Option<SocketAddr> {
        let ServerAddresses { raft, gossip } = *self.lock_state().hosts.get(label)?;
        Some(SocketAddr::new(gossip.ip(), raft.port()))
    }

    pub(super) fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.0.cluster.borrow())
    }

    fn lock_state(&self) -> MutexGuard<'_, MemberState> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn wait_for(&self, why: String) {
        if self.lock_state().waits_for != why {
            tracing::info!("this server is not a member of an ensemble yet: {why}");
            self.0.ensemble.set_member(Err(why.clone()));
            self.lock_state().waits_for = why;
        }
    }

    pub(super) fn report_no_ensemble(&self, why: String) {
        if self.lock_state().no_ensemble_reason != why {
            tracing::info!("this server has no ensemble yet: {why}");
            self.lock_state().no_ensemble_reason = why;
        }
    }

    pub(super) fn report_other_ensemble(&self, leader: &str) {
        tracing::error!(
            directory = %self.0.files.directory().display(),
            "this server has the data of another ensemble than the leader {leader}, as it does after \
             a restore or a recovery: stop it, move this directory aside, and start it"
        );
    }

    /// The reports of the other live servers that respond.
    pub(super) async fn ask_other_servers(&self) -> Vec<ServerReport> {
        let mut calls = JoinSet::new();
        for server in self.view().servers.iter().filter(|it| it.is_alive).cloned() {
            if server.name == self.0.options.name {
                continue;
            }
            let dialer = Arc::clone(&self.0.dialer);
            calls.spawn(async move {
                let report =
                    dialer.call_json(server.address, &ServerRequest::Describe, CALL_MAX).await;
                report.inspect_err(|error| tracing::debug!(server.name, error, "no report")).ok()
            });
        }
        // Gossip may still list this server's address under its old name.
        let reports = calls.join_all().await.into_iter().flatten();
        reports.filter(|report: &ServerReport| report.name != self.0.options.name).collect()
    }

    pub(super) async fn ask_to_join(&self, leader: &str) -> Result<(), String> {
        let view = self.view();
        let server = view.servers.iter().find(|server| server.name == leader);
        let address = server.ok_or_else(|| format!("the server {leader} has left"))?.address;
        let result = self.0.dialer.call_json(address, &ServerRequest::Join, CALL_MAX).await;
        result.map_err(|why| format!("the server {leader} does not add this one: {why}"))
    }

    pub(super) async fn record_ensemble(&self) -> Result<(), MemberFailure> {
        let files = self.0.files.clone();
        self.on_disk(move || files.record_ensemble()).await?;
        self.lock_state().old_data.get_or_insert_with(|| self.0.files.directory().to_owned());
        Ok(())
    }

    pub(super) async fn write_member_id(&self, id: i64) -> Result<(), MemberFailure> {
        let files = self.0.files.clone();
        self.on_disk(move || files.write_member_id(id)).await
    }

    pub(super) async fn write_lines(&self, stored: StoredMember) -> Result<(), MemberFailure> {
        let (files, membership) = (self.0.files.clone(), stored.membership.clone());
        self.on_disk(move || files.write_lines(&membership)).await?;
        self.lock_state().stored = Some(stored);
        Ok(())
    }

    pub(super) async fn permit_founding(&self) -> Result<(), MemberFailure> {
        tracing::info!(voters = ?self.report().lines.unwrap_or_default(), "founding the ensemble");
        let (runner, data_dir) = (Arc::clone(&self.0.runner), self.0.files.member_data_dir());
        self.on_disk(move || runner.permit_founding(&data_dir).map_err(io::Error::other)).await
    }

    pub(super) async fn start_member(&self) -> Result<(), MemberFailure> {
        self.update_files().await?;
        let (files, options) = (self.0.files.clone(), self.0.options.clone());
        let tls = self.on_disk(move || files.write_config(&options)).await?;
        let (runner, config) = (Arc::clone(&self.0.runner), self.0.files.config_path());
        let running = self.on_disk(move || runner.start(&config).map_err(io::Error::other)).await?;
        let builder = Client::builder(&running.client_address().to_string()).tls(tls);
        self.lock_state().running = Some(running);
        self.0.ensemble.set_member(Ok(builder));
        Ok(())
    }

    /// Fails if the member has failed, and otherwise keeps its files current.
    pub(super) async fn maintain_running_member(&self) -> Result<(), MemberFailure> {
        if !self.is_started() {
            return Ok(());
        }
        if let Some(failure) = self.lock_state().running.as_ref().and_then(|it| it.failure()) {
            return Err(failure);
        }
        // A full disk must not stop a member that can ride it out.
        if let Err(MemberFailure::Fatal(error)) = self.update_files().await {
            tracing::debug!(error, "cannot update the server's files");
        }
        Ok(())
    }

    pub(super) async fn stop_member_to_join_again(&self) {
        self.0.ensemble.set_member(Err("this server joins the ensemble again".to_owned()));
        self.stop_running_member().await;
    }

    pub(super) async fn set_aside(&self, reason: AsideReason) -> Result<(), MemberFailure> {
        let files = self.0.files.clone();
        let aside = self.on_disk(move || files.move_aside(reason)).await?;
        let mut state = MemberState::default();
        match reason {
            AsideReason::Removed => {
                tracing::warn!(
                    old_data = %aside.display(),
                    "this server has been removed from the ensemble or replaced, so it joins as a new one"
                );
                state.old_data = Some(aside);
            }
            AsideReason::Withdrawn => tracing::info!(
                empty_member = %aside.display(),
                "the founders of the ensemble have changed, so this server starts over"
            ),
        }
        *self.lock_state() = state;
        Ok(())
    }

    async fn stop_running_member(&self) {
        let Some(running) = self.lock_state().running.take() else { return };
        drop(spawn_blocking(|| running.stop()).await); // a panic was logged where it happened
    }

    /// Writes the servers' current addresses, and the certificates for the current gossip keys.
    async fn update_files(&self) -> Result<(), MemberFailure> {
        let (options, view) = (&self.0.options, self.view());
        let Some((members, id)) = self.report().membership().zip(self.member_id()) else {
            return Ok(());
        };
        let mut servers = servers_by_label(&members, &view);
        // The view may not have this server's id yet.
        let own = view.servers.iter().find(|server| server.name == options.name);
        servers.extend(members.server(id).map(|line| label_of(line).to_owned()).zip(own));
        let mut hosts = self.lock_state().hosts.clone();
        for (label, server) in servers {
            // The member listens on its own entry.
            let is_self = server.name == options.name;
            let ip = if is_self { options.bind.ip() } else { server.address.ip() };
            let raft = SocketAddr::new(ip, server.raft_port);
            hosts.insert(label, ServerAddresses { raft, gossip: server.address });
        }
        if hosts != self.lock_state().hosts {
            let (files, written) = (self.0.files.clone(), hosts.clone());
            self.on_disk(move || files.write_hosts(&written)).await?;
            self.lock_state().hosts = hosts;
        }
        let secrets = options.keys.derive_secrets("quorate raft certificate");
        if secrets != self.lock_state().gossip_secrets {
            let (files, written) = (self.0.files.clone(), secrets.clone());
            self.on_disk(move || files.write_gossip_certificates(&written)).await?;
            self.lock_state().gossip_secrets = secrets;
        }
        Ok(())
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, MemberFailure> {
        let directory = self.0.files.directory().display();
        let result = spawn_blocking(work).await.map_err(io::Error::other).flatten();
        result.map_err(|error| MemberFailure::Fatal(format!("the server in {directory}: {error}")))
    }
}

/// The servers that the host labels stand for. A line's label leads to whichever server has its
/// member. Any other label is a name, which a line may get at any time.
fn servers_by_label<'v>(
    members: &Membership,
    view: &'v ClusterView,
) -> BTreeMap<String, &'v KnownServer> {
    let mut servers = BTreeMap::new();
    for server in &view.servers {
        servers.insert(host_label(&server.name), server);
    }
    for line in members.servers() {
        if let Some(server) = line_of(line).holder(&view.servers) {
            servers.insert(label_of(line).to_owned(), server);
        }
    }
    servers
}

const CALL_MAX: Duration = Duration::from_secs(5);
