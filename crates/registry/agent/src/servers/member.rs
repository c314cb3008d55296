//! Starts and supervises the Raft member of a server.

use super::connection::ServerDialer;
use super::files::{MemberFiles, ServerAddresses, StoredMember, find_server, label_of};
use super::founding::{FirstStep, first_step};
use super::known_agents::remember_agents;
use super::renaming::{has_lost_member, reason_to_stay_out, reason_to_wait, servers_by_label};
use super::requests::{ServerReport, ServerRequest};
use super::snapshots::MemberBackups;
use crate::agent::ControlRequest;
use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use crate::host::start::StartError;
use crate::store::cluster_view::{ClusterView, ClusterWatch, StoreRole};
use crate::store::ensemble::EnsembleClient;
use crate::store::replica::MemberReplica;
use agent_core::{ENSEMBLE_TAG, MEMBER_ID_TAG, STORE_TAG};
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
use tokio::time::{Instant, sleep};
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
    has_stopped: tokio::sync::Mutex<bool>,
}

#[derive(Debug, Default)]
struct MemberState {
    running: Option<Box<dyn RunningMember>>,
    /// The member in the files. Its lines are current for as long as it does not run.
    stored: Option<StoredMember>,
    /// Whether another server has run that member since this one started.
    is_copy: bool,
    /// Where the data of an earlier member is.
    old_data: Option<PathBuf>,
    waits_for: String,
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
            old_data: files.find_moved_aside().map_err(failed)?,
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
        if let Some(id) = member.member_id() {
            member.set_tag(MEMBER_ID_TAG, Some(&id.to_string()));
            member.set_tag(STORE_TAG, Some(StoreRole::Member.tag_value()));
        }
        tokio::spawn(remember_agents(member.0.host.clone(), member.0.files.clone()));
        let supervised = member.clone();
        tokio::spawn(async move {
            if let Err(failure) = supervised.supervise().await {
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

    pub(super) fn report(&self) -> ServerReport {
        let mut unreached_agent = None;
        if self.member_id().is_none() {
            unreached_agent = self.0.host.find_unreached_agent();
        }
        let status = self.status();
        let view = self.view();
        let live_servers = view.servers.iter().filter(|it| it.is_alive).map(|it| it.name.clone());
        let state = self.lock_state();
        let running = status.as_ref().and_then(|status| status.membership.clone());
        ServerReport {
            name: self.0.options.name.clone(),
            expected: self.0.options.expected_founders(),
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

    fn set_tag(&self, tag: &str, value: Option<&str>) {
        self.0.host.with_core(|core, now, out| core.set_tag(now, tag, value, out));
    }

    async fn supervise(&self) -> Result<(), MemberFailure> {
        let mut compared_at = Instant::now();
        loop {
            let has_stopped = self.0.has_stopped.lock().await;
            if *has_stopped {
                return Ok(());
            }
            let is_running = self.lock_state().running.is_some();
            let stored = self.lock_state().stored.clone();
            match stored {
                Some(stored) if is_running => {
                    self.watch_running_member(stored.id, &mut compared_at).await?;
                }
                Some(stored) => self.start_member(&stored).await?,
                None => self.take_first_step().await?,
            }
            drop(has_stopped);
            sleep(ROUND_INTERVAL).await;
        }
    }

    async fn take_first_step(&self) -> Result<(), MemberFailure> {
        let host = &self.0.host;
        if host.with_members(swim::Swim::is_name_taken) {
            self.wait_for("another agent has this name".to_owned());
            return Ok(());
        }
        let view = self.view();
        let step = first_step(&self.report(), &self.ask_other_servers().await, &view);
        let membership = match step {
            FirstStep::Found(_) if !host.has_joined() => {
                self.wait_for("this server has not joined its cluster yet".to_owned());
                return Ok(());
            }
            // The shared view lags behind gossip, and may lack the servers that this one has just
            // met. The next round decides again.
            FirstStep::Found(_) if *view != ClusterView::current(host) => return Ok(()),
            FirstStep::Found(membership) => {
                tracing::info!(voters = ?membership.file_text(), "founding the ensemble");
                self.create_files(membership.clone()).await?;
                let (runner, files) = (Arc::clone(&self.0.runner), self.0.files.clone());
                let permit = move || runner.permit_founding(&files.member_data_dir());
                return self.on_disk(move || permit().map_err(io::Error::other)).await;
            }
            FirstStep::Adopt(membership) => membership,
            FirstStep::AskToJoin(leader) => {
                let failure = self.ask_to_join(&leader).await.err();
                self.wait_for(
                    failure.unwrap_or_else(|| format!("the server {leader} adds this one")),
                );
                return Ok(());
            }
            FirstStep::Wait(why) => {
                self.wait_for(why);
                return Ok(());
            }
        };
        self.create_files(membership).await
    }

    fn wait_for(&self, why: String) {
        if self.lock_state().waits_for != why {
            tracing::info!("this server is not a member of an ensemble yet: {why}");
            self.0.ensemble.set_member(Err(why.clone()));
            self.lock_state().waits_for = why;
        }
    }

    /// The reports of the other live servers that respond.
    async fn ask_other_servers(&self) -> Vec<ServerReport> {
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

    async fn ask_to_join(&self, leader: &str) -> Result<(), String> {
        let view = self.view();
        let server = view.servers.iter().find(|server| server.name == leader);
        let address = server.ok_or_else(|| format!("the server {leader} has left"))?.address;
        let result = self.0.dialer.call_json(address, &ServerRequest::Join, CALL_MAX).await;
        result.map_err(|why| format!("the server {leader} does not add this one: {why}"))
    }

    async fn create_files(&self, membership: Membership) -> Result<(), MemberFailure> {
        let id = find_server(&membership, &self.0.options.name).expect("the lines list it").id();
        let stored = StoredMember { id, membership };
        let (files, written) = (self.0.files.clone(), stored.clone());
        self.on_disk(move || files.create(&written)).await?;
        self.lock_state().stored = Some(stored);
        self.set_tag(MEMBER_ID_TAG, Some(&id.to_string()));
        Ok(())
    }

    async fn start_member(&self, stored: &StoredMember) -> Result<(), MemberFailure> {
        let Some(line) = stored.membership.server(stored.id) else {
            return self.start_over().await;
        };
        if self.lock_state().is_copy {
            return Ok(());
        }
        let host = &self.0.host;
        let view = host.has_met_cluster().then(|| ClusterView::current(host));
        if let Some(why) = reason_to_wait(line, &self.0.options.name, view.as_ref()) {
            let final_reason = reason_to_stay_out(stored.id, &self.ask_other_servers().await);
            self.lock_state().is_copy = final_reason.is_some();
            self.wait_for(final_reason.unwrap_or(why));
            return Ok(());
        }
        self.update_files(stored.id).await?;
        let (files, options) = (self.0.files.clone(), self.0.options.clone());
        let tls = self.on_disk(move || files.write_config(&options)).await?;
        let (runner, config) = (Arc::clone(&self.0.runner), self.0.files.config_path());
        let running = self.on_disk(move || runner.start(&config).map_err(io::Error::other)).await?;
        let builder = Client::builder(&running.client_address().to_string()).tls(tls);
        self.lock_state().running = Some(running);
        self.0.ensemble.set_member(Ok(builder));
        Ok(())
    }

    async fn watch_running_member(
        &self,
        id: i64,
        compared_at: &mut Instant,
    ) -> Result<(), MemberFailure> {
        if let Some(failure) = self.lock_state().running.as_ref().and_then(|it| it.failure()) {
            return Err(failure);
        }
        // A full disk must not stop a member that can ride it out.
        if let Err(MemberFailure::Fatal(error)) = self.update_files(id).await {
            tracing::debug!(error, "cannot update the server's files");
        }
        let Some(status) = self.status() else { return Ok(()) };
        if status.identity.is_some() {
            self.set_tag(STORE_TAG, Some(StoreRole::Member.tag_value()));
        }
        let is_serving = status.mode().is_some();
        self.set_tag(ENSEMBLE_TAG, status.identity.as_deref().filter(|_| is_serving));
        let is_voter = self.is_named_voter(&status);
        if is_serving && !is_voter {
            self.update_own_line(id).await;
        }
        if (is_serving && is_voter) || compared_at.elapsed() < COMPARE_INTERVAL {
            return Ok(());
        }
        *compared_at = Instant::now();
        if self.was_removed(id, &status).await { self.start_over().await } else { Ok(()) }
    }

    /// Whether an operator has removed or replaced this member while it was away.
    async fn was_removed(&self, id: i64, own: &MemberStatus) -> bool {
        let reports = self.ask_other_servers().await;
        let Some(leader) = reports.iter().find(|report| report.is_leader()) else { return false };
        let identity = leader.status.as_ref().and_then(|status| status.identity.as_ref());
        if own.identity.is_some() && own.identity.as_ref() != identity {
            tracing::error!(
                directory = %self.0.files.directory().display(),
                "this server has the data of another ensemble than the leader {}, as it does after \
                 a restore or a recovery: stop it, move this directory aside, and start it",
                leader.name
            );
            return false;
        }
        leader.membership().is_some_and(|lines| has_lost_member(id, &lines, &reports))
    }

    /// Gives up a member that the ensemble no longer has, so that the server joins as a new one.
    async fn start_over(&self) -> Result<(), MemberFailure> {
        self.0.ensemble.set_member(Err("this server joins the ensemble again".to_owned()));
        self.stop_running_member().await;
        let files = self.0.files.clone();
        let aside = self.on_disk(move || files.move_aside()).await?;
        *self.lock_state() = MemberState { old_data: Some(aside.clone()), ..Default::default() };
        self.set_tag(MEMBER_ID_TAG, None);
        self.set_tag(STORE_TAG, Some(StoreRole::NewServer.tag_value()));
        self.set_tag(ENSEMBLE_TAG, None);
        tracing::warn!(
            old_data = %aside.display(),
            "this server has been removed from the ensemble or replaced, so it joins as a new one"
        );
        Ok(())
    }

    async fn stop_running_member(&self) {
        let Some(running) = self.lock_state().running.take() else { return };
        drop(spawn_blocking(|| running.stop()).await); // a panic was logged where it happened
    }

    /// Writes the servers' current addresses, and the certificates for the current gossip keys.
    async fn update_files(&self, id: i64) -> Result<(), MemberFailure> {
        let (options, view) = (&self.0.options, self.view());
        let Some(members) = self.report().membership() else { return Ok(()) };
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

const ROUND_INTERVAL: Duration = Duration::from_millis(250);
/// How often a member that does not serve as a voter compares its lines with the leader's.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);
const CALL_MAX: Duration = Duration::from_secs(5);
