//! The lifecycle of a server.
//!
//! On startup the server locks the data directory, binds the port, recovers, and serves. It binds
//! the port before recovery for two reasons. First, startup fails early if another server is using
//! the port. Second, clients that connect during a long recovery wait instead of being refused.
//!
//! On shutdown the server stops accepting connections and reading requests. It makes the requests
//! that it has already read durable, replies to them, and waits up to 2 s for the clients to
//! receive the replies. Then, if the server is the leader and its engine supports leadership
//! transfer, it transfers leadership to another member. Finally it stops its threads and closes its
//! files.

mod endpoints;
mod full_disk;

use crate::settings::start_error::StartError;

use crate::admin::control::{ConfigLoader, LocalCommand, NO_CONTROL_SOCKET, start_control_thread};
use crate::admin::handle::ServerHandle;
use crate::clients::threads;
use crate::driver::commit_queue::JournalCommitQueue;
use crate::driver::inbox::MemberInbox;
use crate::driver::journal_writer::DiskJournalWriter;
use crate::driver::{MemberDriver, MemberDriverParts, MemberTimerDeadline, MemoryPressureMonitor};
use crate::handover::scheduler::Scheduler;
use crate::jobs::monitors;
use crate::jobs::restore;
use crate::jobs::startup_recovery::{self, RecoveredData, RecoveryTimes};
use crate::peers::{LinkContext, PeerLinks, WorkerRuntime};
use crate::process::clock::Clock;
use crate::process::failure::FatalErrorSignal;
use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use crate::service::helper_threads;
use crate::service::snapshots::SnapshotRunner;
use crate::settings::configuration;
use crate::settings::engine;
use crate::settings::tickets;
use crate::settings::{Settings, udp};
use crate::state::handshakes::TlsHandshakePool;
use crate::state::limits::{AdmissionLimits, ResourceLimits};
use crate::state::ports::{self, ClientListenPort};
use crate::state::shared::{MemberSharedState, TreeAndConnections};
use crate::status::counters::millis;
use crate::status::published::PublishedMemberState;
use config::Config;
use endpoints::NetworkEndpoints;
use metrics::Metrics;
use node::{Member, RecoverError};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use storage::{DirLock, Disk, StdDisk};
use tokio::runtime::Runtime;
use tokio::sync::Notify;

/// Server options that are not in the configuration file.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of threads that run connections. 0 means the number of processors minus one, but
    /// at least one.
    pub workers: usize,
    /// The version that `srvr` shows, in the form of [`member_status::full_version`].
    pub version: String,
    /// `None` connects to the other members directly.
    pub dialer: Option<Arc<dyn crate::peers::PeerDialer>>,
}

/// A running server.
pub struct Server {
    service: Arc<SharedServerState>,
    address: SocketAddr,
    /// The workers' runtimes. The standby thread runs them, too.
    runtimes: Vec<Arc<Runtime>>,
    workers: Vec<JoinHandle<()>>,
    standby_worker: JoinHandle<()>,
    slow_disk_driver: JoinHandle<()>,
    disk_monitors: Vec<PeriodicThread>,
    monitors: Vec<PeriodicThread>,
    control: Option<PeriodicThread>,
    locks: Vec<DirLock>,
}

impl Server {
    /// Starts a server on the file system: standalone, or as a member of the ensemble in `config`.
    ///
    /// # Errors
    /// [`StartError`] describes the problem and what to do about it.
    pub fn start(config: Config, options: Options) -> Result<Server, StartError> {
        Server::recover(config, options)?.serve()
    }

    /// The first half of [`Server::start`]. This half is slow if there is a lot of data. No client
    /// is served before [`RecoveredServer::serve`].
    ///
    /// # Errors
    /// As [`Server::start`].
    pub fn recover(
        mut config: Config,
        options: Options,
    ) -> Result<RecoveredServer<StdDisk>, StartError> {
        let may_create = config.storage.dir_autocreate;
        let locks = engine::lock_dirs(&mut config, may_create)?;
        restore::remove_stale_staging_dirs(&config.storage.data_dir);
        crate::peers::other_members::save_server_lines(&config);
        let recovered = RecoveredServer::recover_on(StdDisk, config, options)?;
        if let Some(error) = storage::first_dir_sync_failure() {
            tracing::warn!(%error, "{UNSYNCED_NAMES}");
        }
        Ok(RecoveredServer { locks, ..recovered })
    }

    /// As [`Server::start`], but on any disk. It locks no directory: the caller must ensure that no
    /// other server uses the data.
    ///
    /// # Errors
    /// As [`Server::start`].
    pub fn start_on<D>(disk: D, config: Config, options: Options) -> Result<Server, StartError>
    where
        D: Disk + Send + Sync + 'static,
    {
        RecoveredServer::recover_on(disk, config, options)?.serve()
    }

    /// The client address, with the actual port if the configured port was 0. A reconfiguration can
    /// change it.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        let main = self.service.ports.first();
        main.and_then(|port| port.socket.borrow().local_addr().ok()).unwrap_or(self.address)
    }

    /// The TLS client address, if there is a separate TLS port in addition to the main port.
    #[must_use]
    pub fn secure_address(&self) -> Option<SocketAddr> {
        self.service.ports.get(1)?.socket.borrow().local_addr().ok()
    }

    /// How many connections each worker has.
    #[cfg(test)]
    pub(crate) fn connections_per_worker(&self) -> Vec<usize> {
        self.service.workers.iter().map(|worker| worker.open_connections()).collect()
    }

    /// A handle that signals when the server must be stopped because its member cannot continue.
    #[must_use]
    pub fn fatal_error_signal(&self) -> FatalErrorSignal {
        self.service.failure.clone()
    }

    /// Completes when a write has failed because the disk was full, and there is enough space
    /// again. To resume, stop this server and start a new one on the same directories. Works in any
    /// async runtime.
    pub async fn wait_for_disk_space(&self) {
        self.service.published.space_freed.notified().await;
    }

    /// A handle for programs that monitor or administer the running server.
    #[must_use]
    pub fn handle(&self) -> ServerHandle {
        ServerHandle::new(&self.service)
    }

    /// Lets local commands reach the server. A server also runs on a file
    /// system that has no sockets, so a failure is only logged.
    pub fn open_control_socket(&mut self, loader: ConfigLoader, run_command: LocalCommand) {
        let runtime = self.runtimes[0].handle().clone();
        match start_control_thread(self.handle(), runtime, (loader, run_command)) {
            Ok(thread) => self.control = Some(thread),
            Err(error) => tracing::warn!(%error, "{NO_CONTROL_SOCKET}"),
        }
    }

    /// Advances the clock, for tests: all timers that expire in the skipped time fire now.
    /// Connected clients count as active, and so keep their sessions. In an ensemble, the other
    /// members will consider this member dead.
    pub fn skip_time(&self, time: Duration) {
        self.service.advance_clock(time);
    }

    /// Stops the server. Requests that were already read are made durable and their replies are
    /// sent, but the server waits at most 2 s for a client that does not read them.
    pub fn stop(self) {
        let Server {
            service: state,
            runtimes,
            workers,
            standby_worker,
            slow_disk_driver,
            disk_monitors,
            monitors,
            control,
            locks,
            ..
        } = self;
        drop(control);
        drop(monitors);
        tracing::info!("stopping: no longer accepting connections or requests");
        state.stopping.store(true, Ordering::SeqCst);
        // Refuse the connections in the backlog now, not only when the process exits.
        state.ports.iter().for_each(ClientListenPort::shut_down);
        state.handshakes.iter().for_each(TlsHandshakePool::abort_all);
        let begun = Instant::now();
        let mut until = begun + DRAIN_MAX;
        loop {
            // A slow fsync must not use up the time that clients have to read its replies.
            let driving_since = Instant::now();
            state.drive_until_idle();
            until = (until + driving_since.elapsed()).min(begun + SLOW_DRAIN_MAX);
            state.shared.table.all().iter().for_each(|entry| entry.wake());
            if state.limits.open_connections() == 0 || Instant::now() >= until {
                break;
            }
            std::thread::sleep(DRAIN_PAUSE);
        }
        transfer_leadership(&state);
        state.workers.iter().for_each(|worker| worker.stop_requested.notify_one());
        for worker in workers {
            let _ = worker.join(); // a panic was logged where it happened
        }
        state.scheduler.standby.thread.stop();
        let _ = standby_worker.join();
        // Do not wait for the runtimes: a thread that is resolving a member's host name may block
        // for longer than a shutdown may take.
        runtimes.into_iter().filter_map(Arc::into_inner).for_each(Runtime::shutdown_background);
        state.scheduler.slow_disk.stop();
        let _ = slow_disk_driver.join();
        state.with_driver(MemberDriver::close_journal);
        drop(disk_monitors);
        drop(locks);
        if state.failure.reason().is_none() {
            tracing::info!("Exiting normally");
        }
    }
}

/// A server that has loaded its data, but is not serving yet.
pub struct RecoveredServer<D> {
    disk: D,
    service: Arc<SharedServerState>,
    address: SocketAddr,
    runtimes: Vec<Runtime>,
    locks: Vec<DirLock>,
}

impl<D: Disk + Send + Sync + 'static> RecoveredServer<D> {
    fn recover_on(
        disk: D,
        config: Config,
        options: Options,
    ) -> Result<RecoveredServer<D>, StartError> {
        let mut settings = Settings::new(config, options.version);
        settings.dialer = options.dialer;
        settings.keeper.auth.validate().map_err(StartError::Auth)?;
        tickets::enable_client_kerberos(&mut settings)?;
        let data_dir = settings.config.storage.data_dir.clone();
        if let Some(ensemble) =
            settings.config.ensemble.as_mut().filter(|_| settings.config.features.reconfig)
        {
            configuration::adopt_stored_config(&disk, &data_dir, ensemble)?;
        }
        let endpoints = NetworkEndpoints::open(&mut settings)?;
        let address = endpoints.address;
        let clock = Clock::start();
        let memory = settings.memory;
        tracing::info!(bytes = memory.bytes, source = memory.source, "memory budget");
        engine::check_data_matches_engine(&disk, &settings)?;
        let recovered_data = startup_recovery::recover(&disk, &settings)?;
        let runtimes =
            (0..worker_count(options.workers)).map(|_| crate::process::build_worker_runtime());
        let runtimes = runtimes.collect::<io::Result<Vec<_>>>().map_err(StartError::System)?;
        let worker_runtimes: Vec<WorkerRuntime> = runtimes.iter().map(worker_runtime).collect();
        let state =
            build_service(&disk, settings, clock, recovered_data, worker_runtimes, endpoints)?;
        Ok(RecoveredServer { disk, service: state, address, runtimes, locks: Vec::new() })
    }

    /// Starts the server's threads.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub fn serve(self) -> Result<Server, StartError> {
        let RecoveredServer { disk, service: state, address, runtimes, locks } = self;
        let disk_monitors = monitors::start_for_disk(disk, &state).map_err(StartError::System)?;
        let slow_disk_driver =
            helper_threads::start_slow_disk(&state).map_err(StartError::System)?;
        let runtimes: Vec<Arc<Runtime>> = runtimes.into_iter().map(Arc::new).collect();
        let standby_worker =
            helper_threads::start_standby(&state, &runtimes).map_err(StartError::System)?;
        let workers = threads::start_workers(&state, &runtimes).map_err(StartError::System)?;
        let monitors = monitors::start_for_member(&state).map_err(StartError::System)?;
        let message = if state.settings.config.ensemble.is_some() {
            "listening; clients are served while there is a leader"
        } else {
            "serving"
        };
        tracing::info!(address = %ports::display_address(address), workers = workers.len(), "{message}");
        Ok(Server {
            service: state,
            address,
            runtimes,
            workers,
            standby_worker,
            slow_disk_driver,
            disk_monitors,
            monitors,
            control: None,
            locks,
        })
    }
}

/// Transfers leadership to another member before this server stops, if the engine supports that.
/// The other members then do not have to wait for a timeout to detect the loss of their leader.
fn transfer_leadership(state: &Arc<SharedServerState>) {
    let until = Instant::now() + HAND_OVER_MAX;
    if !state.with_driver(MemberDriver::step_down) {
        return;
    }
    while state.with_driver(|driver| driver.is_leader()) && Instant::now() < until {
        std::thread::sleep(DRAIN_PAUSE);
        state.drive_until_idle();
    }
}

fn build_service<D>(
    disk: &D,
    settings: Settings,
    clock: Clock,
    recovered_data: RecoveredData<D>,
    worker_runtimes: Vec<WorkerRuntime>,
    endpoints: NetworkEndpoints,
) -> Result<Arc<SharedServerState>, StartError>
where
    D: Disk + Send + Sync + 'static,
{
    let mut rng = crate::process::seeded_rng().map_err(StartError::System)?;
    let NetworkEndpoints { ports, handshakes, mut peers, .. } = endpoints;
    if let Some(options) = &mut peers.udp {
        let taken = udp::next_incarnation(disk, &settings.config.storage.data_dir, clock.wall());
        options.incarnation = taken.map_err(RecoverError::Storage)?;
    }
    let RecoveredData { tree, slots, restore_report, start, times } = recovered_data;
    let has_history = start.replayed || tree.last_zxid() > base::Zxid::ZERO;
    let connections =
        Arc::new(TreeAndConnections::with_limits(tree, ResourceLimits::new(&settings), clock));
    let snapshots = if settings.is_diskless() {
        SnapshotRunner::disabled()
    } else {
        SnapshotRunner::new(disk.clone(), &settings)
    };
    let published = Arc::new(PublishedMemberState::default());
    let mut outputs = Vec::new();
    let mut member = Member::recover(
        MemberSharedState { shared: Arc::clone(&connections), published: Arc::clone(&published) },
        &settings.member_config_for_disk(disk)?,
        start,
        clock.now(),
        clock.wall(),
        rng.fork(),
        &mut outputs,
    )?;
    member.set_snapshot_interval_max(settings.snapshot_interval_max(disk));
    let monitor = MemoryPressureMonitor::new(&settings, worker_runtimes.len());
    engine::pass_file_settings(&mut member, &settings, clock.now(), &mut outputs);
    let (inbox, signal) = (Arc::new(MemberInbox::default()), FatalErrorSignal::default());
    let workers: Vec<_> = worker_runtimes.iter().map(|it| Arc::clone(&it.worker)).collect();
    let journal = DiskJournalWriter::start(
        disk.clone(),
        startup_recovery::build_journal(disk, &settings, slots),
    )
    .and_then(|journal| {
        JournalCommitQueue::start(Box::new(journal), inbox.clone(), workers[0].clone())
    })
    .map_err(StartError::System)?;
    published.counters(|counters| {
        record_startup_metrics(&mut counters.metrics, &times, restore_report.replayed)
    });
    let peer_tls = peers.tls.clone();
    let context = Arc::new(LinkContext::new(inbox.clone(), worker_runtimes, peers));
    let driver = MemberDriver::new(MemberDriverParts {
        member,
        outputs,
        has_history,
        journal,
        shared: Arc::clone(&connections),
        peers: PeerLinks::new(Arc::clone(&context)),
        ensemble: settings.config.ensemble.clone().map(Box::new),
        clock,
        sync_warning: settings.config.storage.sync_warning,
        published: Arc::clone(&published),
        failure: signal.clone(),
        memory_guard: monitor,
        run_ahead: settings.run_ahead_limits(),
    });
    let reader = startup_recovery::build_disk_reader(disk.clone(), &settings);
    let state = Arc::new(SharedServerState {
        limits: AdmissionLimits::new(&settings, workers.len(), clock, rng.fork()),
        instance: rng.next_u64(),
        clock,
        settings,
        shared: connections,
        inbox,
        scheduler: Scheduler::new(driver, workers.len()),
        published,
        deadline: MemberTimerDeadline::default(),
        deadline_changed: Notify::new(),
        peer_tls,
        prober: crate::peers::ReachabilityProber::new(context),
        ports,
        handshakes,
        snapshots,
        disk_reader: reader,
        failure: signal,
        workers,
        stopping: AtomicBool::new(false),
        listing: tokio::sync::Mutex::default(),
        trace_mask: AtomicI64::new(TRACE_MASK),
        wrong_protocol_log: Mutex::default(),
        accounting: crate::service::accounting::UsageAccounting::default(),
        rate_limits: crate::state::rate_limits::RateLimits::default(),
    });
    state.drive_until_idle();
    Ok(state)
}

/// A service on a simulated disk, without the threads that serve it.
#[cfg(test)]
pub(crate) fn build_test_service(runtimes: &[Runtime]) -> Arc<SharedServerState> {
    let (disk, dir) = (storage::simulated::SimulatedDisk::default(), std::path::Path::new("/data"));
    disk.create_dir_all(dir).unwrap();
    let mut settings = Settings::new(crate::tests::config(dir, &[]), String::new());
    let recovered_data = startup_recovery::recover(&disk, &settings).unwrap();
    let endpoints = NetworkEndpoints::open(&mut settings).unwrap();
    let worker_runtimes = runtimes.iter().map(worker_runtime).collect();
    build_service(&disk, settings, Clock::start(), recovered_data, worker_runtimes, endpoints)
        .unwrap()
}

fn record_startup_metrics(metrics: &mut Metrics, took: &RecoveryTimes, replayed: u64) {
    let summaries = &mut metrics.summaries;
    summaries.dbinittime.record(millis(took.total()));
    summaries.startup_snap_load_time.record(millis(took.snapshot));
    summaries.startup_txns_load_time.record(millis(took.replay));
    summaries.startup_txns_loaded.record(replayed);
}

fn worker_runtime(runtime: &Runtime) -> WorkerRuntime {
    WorkerRuntime { runtime: runtime.handle().clone(), worker: Arc::default() }
}

fn worker_count(asked: usize) -> usize {
    if asked > 0 {
        return asked;
    }
    // Leave one processor for the threads that drive the member and sync the log. If a worker had
    // to share a processor, the worker and all of its connections would wait for whole scheduler
    // time slices.
    std::thread::available_parallelism().map_or(1, |processors| (processors.get() - 1).max(1))
}

const UNSYNCED_NAMES: &str = "this file system cannot sync directories: a power failure may lose \
                              new files, including acknowledged writes";
/// How long a shutdown waits for clients to read their replies.
const DRAIN_MAX: Duration = Duration::from_secs(2);
/// The same, including the time for which it waits for the disk.
const SLOW_DRAIN_MAX: Duration = Duration::from_secs(15);
/// How long a shutdown waits for another member to become leader.
const HAND_OVER_MAX: Duration = Duration::from_millis(500);
/// The polling interval while a shutdown waits.
const DRAIN_PAUSE: Duration = Duration::from_millis(2);
/// The initial mask that `gtmk` shows, as in ZooKeeper. It has no effect in Quorate.
const TRACE_MASK: i64 = 306;
