//! The sockets, the clock and the tasks of an agent.
//!
//! One lock guards the state machine, and is never held while waiting. The task that feeds an input
//! to the state machine performs the resulting commands right after it releases the lock.

pub(crate) mod clock;
pub(crate) mod dispatcher;
mod events;
mod joining;
pub(crate) mod key_rotation;
pub(crate) mod peer_requests;
mod peers;
mod persistence;
pub(crate) mod ports;
pub(crate) mod rpc;
pub(crate) mod start;
pub(crate) mod state_files;
mod takeover;
pub(crate) mod waiters;

pub(crate) use joining::ResolveMode;
pub(crate) use persistence::SaveScope;

use crate::config::options::{AgentOptions, GossipPool};
use crate::host::clock::{AlarmClock, wall_time};
use crate::host::peer_requests::PeerInbox;
use crate::host::rpc::RpcKind;
use crate::host::start::{StartError, build_core, new_id, own_address};
use crate::host::state_files::DataDir;
use crate::host::waiters::{QueryWaiter, QueryWaiters};
use crate::servers::ServerEndpoint;
use agent_core::{AgentCore, Output, ReloadableConfig, SavedStateVersions};
use base::{Machine, Time};
use bytes::Bytes;
use health::RunId;
use keyring::{Keyring, MessagePurpose};
use probes::TlsClientConfigs;
use registry::{Registry, WatchTopic};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use swim::{CallId, Input, OutgoingRequest, Swim};
use tokio::net::UdpSocket;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::AbortHandle;

/// A running member of a gossip pool, with its registry. It runs until it is asked to leave.
#[derive(Clone, Debug)]
pub struct GossipHost(Arc<GossipHostInner>);

#[derive(Debug)]
struct GossipHostInner {
    core: Mutex<AgentCore>,
    datagrams: UdpSocket,
    keys: Keyring,
    runtime: Handle,
    clock: AlarmClock,
    pending_requests: Mutex<UnansweredPeerRequests>,
    peer_inbox: PeerInbox,
    server: OnceLock<ServerEndpoint>,
    pool: GossipPool,
    /// Whether this agent has an embedded member.
    is_server: bool,
    /// Whether a name to join has not been resolved yet.
    is_resolving: AtomicBool,
    waiters: QueryWaiters,
    /// Counts membership events.
    membership_version: watch::Sender<u64>,
    /// Counts the messages received. `undecryptable` counts those that no key could decrypt.
    messages: AtomicU64,
    undecryptable: AtomicU64,
    /// Becomes true when the member has stopped.
    has_stopped: watch::Sender<bool>,
    /// The checks that are running.
    check_runs: Mutex<BTreeMap<RunId, AbortHandle>>,
    trust: LazyLock<TlsClientConfigs>,
    store: Option<DataDir>,
    /// The id of the data directory. Without a directory, each run has another.
    data_id: String,
    /// The versions up to which this agent's own state has been saved.
    own_saved: tokio::sync::Mutex<SavedStateVersions>,
    /// Signals that this agent's own state has changed and needs to be saved.
    unsaved: Notify,
    has_unsaved_acls: AtomicBool,
}

/// Requests from other agents that this agent has not responded to yet.
#[derive(Debug, Default)]
struct UnansweredPeerRequests {
    open: BTreeMap<CallId, oneshot::Sender<Bytes>>,
    last: u64,
}

impl GossipHost {
    /// Binds the gossip port and joins the other agents. Call it inside the runtime that will run
    /// the agent.
    ///
    /// # Errors
    /// If a port, an address or a directory cannot be used.
    pub async fn start(options: &AgentOptions) -> Result<GossipHost, StartError> {
        let config = ReloadableConfig { meta: options.meta.clone(), ..ReloadableConfig::default() };
        GossipHost::start_with(options, &config).await
    }

    /// Like [`GossipHost::start`], with services and checks.
    pub(crate) async fn start_with(
        options: &AgentOptions,
        config: &ReloadableConfig,
    ) -> Result<GossipHost, StartError> {
        let bind = options.bind;
        let failed = |error| StartError::Bind(bind, error);
        let (datagrams, streams) = ports::bind_gossip_port(bind).await.map_err(failed)?;
        let port = datagrams.local_addr().map_err(failed)?.port();
        let ip = match options.advertise {
            Some(ip) => ip,
            None if !bind.ip().is_unspecified() => bind.ip(),
            None => own_address(bind.ip()).ok_or(StartError::Advertise)?,
        };
        let address = SocketAddr::new(ip, port);
        let (mut member, dir) = build_core(options, address)?;
        let data_id = dir.as_ref().map_or_else(|| Ok(new_id()), DataDir::id)?;
        member.set_api(options.announced_api(ip));
        let inner = Arc::new(GossipHostInner {
            core: Mutex::new(member),
            datagrams,
            keys: options.keys.clone(),
            runtime: Handle::current(),
            clock: AlarmClock::new(),
            pending_requests: Mutex::default(),
            peer_inbox: PeerInbox::new(),
            server: OnceLock::new(),
            pool: options.pool,
            is_server: options.is_server(),
            is_resolving: AtomicBool::new(!options.join.is_empty()),
            waiters: QueryWaiters::default(),
            membership_version: watch::Sender::new(0),
            messages: AtomicU64::new(0),
            undecryptable: AtomicU64::new(0),
            has_stopped: watch::Sender::new(false),
            check_runs: Mutex::default(),
            trust: LazyLock::new(TlsClientConfigs::with_system_roots),
            store: dir,
            data_id,
            own_saved: tokio::sync::Mutex::default(),
            unsaved: Notify::new(),
            has_unsaved_acls: AtomicBool::new(false),
        });
        let host = GossipHost(inner);
        if options.pool == GossipPool::Lan {
            host.take_over_from_consul(options, config)?;
            host.configure(config).await?;
        }
        tracing::info!(name = options.name, %address, "listening for gossip");
        tokio::spawn(host.clone().run_timers());
        tokio::spawn(host.clone().receive_datagrams());
        let listener = host.clone();
        tokio::spawn(ports::accept_loop(streams, QUESTIONS_MAX, move |stream, from| {
            listener.clone().serve_peer_connection(stream, from)
        }));
        tokio::spawn(host.clone().join(options.join.clone(), ResolveMode::Repeatedly));
        tokio::spawn(host.clone().save_periodically());
        tokio::spawn(host.clone().save_own_on_change());
        Ok(host)
    }

    /// Registers this host with the configured services and checks, and saves the result.
    pub(crate) async fn configure(&self, config: &ReloadableConfig) -> Result<(), StartError> {
        self.with_core(|core, now, out| core.configure(now, config, out))
            .map_err(StartError::Invalid)?;
        self.save_own_state(SaveScope::Everything).await;
        Ok(())
    }

    /// Runs a closure that reads or modifies the registry.
    pub fn with_registry<T>(
        &self,
        act: impl FnOnce(&mut Registry, Time, &mut Vec<registry::Output>) -> T,
    ) -> T {
        self.with_core(|member, now, out| {
            member.with_registry(now, out, |registry, commands| act(registry, now, commands))
        })
    }

    /// Queries the agent once by calling `act`. If there is no result yet, `act` returns a deadline
    /// and the topics to wait for, and this method registers the caller as a waiter. The query and
    /// the registration happen under one lock, so no change is missed.
    pub(crate) fn query_or_register_waiter<T>(
        &self,
        act: impl FnOnce(&mut AgentCore, Time, &mut Vec<Output>) -> Result<T, (Vec<WatchTopic>, Time)>,
    ) -> Result<T, (QueryWaiter<'_>, Time)> {
        self.with_core(|core, now, out| {
            act(core, now, out).map_err(|(topics, until)| (self.0.waiters.register(topics), until))
        })
    }

    /// Waits for a change, at most until `until`.
    pub(crate) async fn wait_for_change(&self, place: QueryWaiter<'_>, until: Time) {
        let time = until.since(self.0.clock.now());
        drop(tokio::time::timeout(time, place.changed()).await);
    }

    /// Queries the registry by calling `act` until it returns a result. If there is no result yet,
    /// `act` returns topics, and is called again when one of those topics changes. After the
    /// timeout, `act` is called with `true` and must return a result.
    pub async fn blocking_query<T>(
        &self,
        within: Duration,
        mut act: impl FnMut(&mut Registry, bool) -> Result<T, Vec<WatchTopic>>,
    ) -> T {
        let until = self.0.clock.now() + within;
        loop {
            let asked = self.query_or_register_waiter(|core, now, out| {
                let found = core.with_registry(now, out, |registry, _| act(registry, now >= until));
                found.map_err(|topics| (topics, until))
            });
            match asked {
                Ok(answer) => return answer,
                Err((place, until)) => self.wait_for_change(place, until).await,
            }
        }
    }

    /// Waits until a change of any service or instance makes `has_changed` true, at most for
    /// `within`.
    pub(crate) async fn watch_services(
        &self,
        within: Duration,
        has_changed: impl Fn(&mut Registry) -> bool,
    ) {
        let look = |registry: &mut Registry, is_over: bool| {
            if is_over || has_changed(registry) {
                return Ok(());
            }
            let (_, names) = registry.services();
            let services = names.keys().cloned().map(WatchTopic::Service);
            Err(services.chain([WatchTopic::Services]).collect())
        };
        self.blocking_query(within, look).await;
    }

    /// The counts of messages received so far.
    pub(crate) fn message_counts(&self) -> MessageCounts {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        MessageCounts {
            messages: count(&self.0.messages),
            undecryptable: count(&self.0.undecryptable),
        }
    }

    /// The current time on the state machine's clock.
    pub(crate) fn now(&self) -> Time {
        self.0.clock.now()
    }

    /// A number that changes whenever the membership does.
    pub(crate) fn membership_version(&self) -> u64 {
        *self.0.membership_version.borrow()
    }

    /// Signals each change of that number.
    pub(crate) fn membership_changes(&self) -> watch::Receiver<u64> {
        self.0.membership_version.subscribe()
    }

    /// Runs a closure that reads the gossip membership.
    pub fn with_members<T>(&self, look: impl FnOnce(&Swim) -> T) -> T {
        look(self.0.lock_core().swim())
    }

    /// The tokens and the default policy that apply now. The core's clock advances first, so that
    /// an expired token is never among them.
    pub(crate) fn acl(&self) -> Arc<consul::acl::TokenStore> {
        self.with_core(|core, _, _| Arc::clone(&core.agent_info().acl))
    }

    /// The CAs that health checks trust. They are loaded when first needed.
    pub(crate) fn health_check_tls(&self) -> &TlsClientConfigs {
        &self.0.trust
    }

    /// Feeds an input, such as an operator's command, to the gossip protocol.
    pub fn feed_gossip(&self, input: Input) {
        self.with_core(|member, now, out| member.handle(now, input, out));
    }

    /// Leaves the cluster gracefully. Completes when the other agents have been notified.
    pub async fn leave(&self) {
        // External records must outlive this agent, so hand them over to another agent before
        // leaving.
        self.with_registry(|registry, now, out| registry.begin_handover(now, out));
        while self.with_registry(|registry, now, _| registry.has_unreplicated_writes(now)) {
            tokio::time::sleep(ports::ERROR_BACKOFF).await;
        }
        self.stop().await;
        self.feed_gossip(Input::Leave);
        // The state machine itself stops waiting for the other agents after one second. The timeout
        // here takes effect only if the host is stalled.
        drop(tokio::time::timeout(LEAVE_TIMEOUT, self.wait_until_stopped()).await);
    }

    /// Saves everything, before the process exits.
    pub(crate) async fn stop(&self) {
        self.save_own_state(SaveScope::Everything).await;
        self.save_acl_copy().await;
        self.save_registry().await;
    }

    /// Completes when this member has left, or has lost a name conflict.
    pub(crate) async fn wait_until_stopped(&self) {
        drop(self.0.has_stopped.subscribe().wait_for(|is_gone| *is_gone).await);
    }

    /// Runs a closure on the locked state machine, then performs the resulting commands.
    pub(crate) fn with_core<T>(
        &self,
        act: impl FnOnce(&mut AgentCore, Time, &mut Vec<Output>) -> T,
    ) -> T {
        let mut out = Vec::new();
        let (result, deadline) = {
            let mut member = self.0.lock_core();
            let now = self.0.clock.now();
            member.set_wall_time(now, wall_time());
            let result = act(&mut member, now, &mut out);
            (result, member.deadline())
        };
        out.into_iter().for_each(|output| self.perform_output(output));
        self.0.clock.report_deadline(deadline);
        result
    }

    fn perform_output(&self, output: Output) {
        match output {
            Output::Datagram { to, bytes } => {
                let sealed = self.0.keys.seal(MessagePurpose::Datagram, &bytes);
                // Datagrams can always be lost, and the protocol tolerates that.
                let _ = self.0.datagrams.try_send_to(&sealed, to);
            }
            Output::Ask(question) => {
                self.0.runtime.spawn(self.clone().call_peer(question));
            }
            Output::Answer(call, bytes) => {
                if let Some(asker) = self.0.lock_pending_requests().open.remove(&call) {
                    let _ = asker.send(bytes); // the requester may have left
                }
            }
            Output::Event(event) => {
                self.0.membership_version.send_modify(|version| *version += 1);
                events::log_membership_event(&event);
            }
            Output::Changed(topics) => self.0.waiters.wake(&topics),
            Output::Run(run, check) => {
                let (host, mut runs) = (self.clone(), self.0.lock_check_runs());
                let task = self.0.runtime.spawn(async move {
                    let finding = probes::run_check(&check, &host.0.trust).await;
                    host.0.lock_check_runs().remove(&run);
                    host.with_core(|core, now, out| core.finish_check_run(now, run, finding, out));
                });
                runs.insert(run, task.abort_handle());
            }
            Output::Cancel(run) => {
                self.0.lock_check_runs().remove(&run).iter().for_each(AbortHandle::abort)
            }
            Output::Deregistered(service) => {
                tracing::warn!(service, "deregistered a service that was critical for too long");
            }
            Output::Save => self.0.unsaved.notify_one(),
            Output::Gone => drop(self.0.has_stopped.send_replace(true)),
        }
    }

    async fn call_peer(self, question: OutgoingRequest) {
        let OutgoingRequest { id: call, to, bytes, within } = question;
        let answer = rpc::send_request(to, RpcKind::Gossip, &bytes, within, &self.0.keys).await;
        self.feed_gossip(Input::Answered { call, answer });
    }

    /// Wakes the state machine at its deadlines.
    async fn run_timers(self) {
        loop {
            self.0.clock.sleep_until_deadline(|| self.0.lock_core().deadline()).await;
            if self.0.lock_core().deadline().is_some_and(|due| due <= self.0.clock.now()) {
                self.feed_gossip(Input::TimerExpired);
            }
        }
    }

    /// Receives datagrams. All queued datagrams are handled before the next wait.
    async fn receive_datagrams(self) {
        let mut buffer = vec![0; DATAGRAM_ROOM];
        loop {
            let mut came = self.0.datagrams.recv_from(&mut buffer).await;
            loop {
                match came {
                    Ok((length, from)) => {
                        let opened = self.0.keys.open(MessagePurpose::Datagram, &buffer[..length]);
                        self.0.count_message(opened.is_some());
                        if let Some(bytes) = opened {
                            self.feed_gossip(Input::Datagram { from, bytes: bytes.into() });
                        } else {
                            tracing::debug!(
                                %from, "dropped a datagram encrypted with an unknown key"
                            );
                        }
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => {
                        tracing::warn!(%error, "cannot receive datagrams");
                        tokio::time::sleep(ports::ERROR_BACKOFF).await;
                        break;
                    }
                }
                came = self.0.datagrams.try_recv_from(&mut buffer);
            }
        }
    }
}

/// Counts of the messages received from other agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MessageCounts {
    /// All messages.
    pub(crate) messages: u64,
    /// The messages that no key could decrypt.
    pub(crate) undecryptable: u64,
}

impl GossipHostInner {
    fn count_message(&self, is_opened: bool) {
        self.messages.fetch_add(1, Ordering::Relaxed);
        self.undecryptable.fetch_add(u64::from(!is_opened), Ordering::Relaxed);
    }

    fn lock_core(&self) -> MutexGuard<'_, AgentCore> {
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_check_runs(&self) -> MutexGuard<'_, BTreeMap<RunId, AbortHandle>> {
        self.check_runs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_pending_requests(&self) -> MutexGuard<'_, UnansweredPeerRequests> {
        self.pending_requests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// Gossip datagrams leave enough space for the encryption overhead.
const _: () = assert!(keyring::SEAL <= swim::SEAL_MAX);
/// The size of the receive buffer, which fits any datagram that an agent sends.
const DATAGRAM_ROOM: usize = 2048;
/// How many requests from other agents are served concurrently. Further requests wait.
const QUESTIONS_MAX: usize = 256;
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
