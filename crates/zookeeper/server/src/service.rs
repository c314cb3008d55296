//! The running service: the state that its threads share, and the rounds that the
//! [`Scheduler`] has them drive.

pub(crate) mod accounting;
pub(crate) mod disk_reader;
pub(crate) mod helper_threads;
pub(crate) mod remote_client;
mod snapshot_pacer;
pub(crate) mod snapshots;

use crate::driver::inbox::MemberInbox;
use crate::driver::{MemberDriver, MemberTimerDeadline};
use crate::handover::scheduler::{DrivingThread, Host, Scheduler};
use crate::peers::{PeerTlsConfig, ReachabilityProber};
use crate::process::clock::Clock;
use crate::process::failure::FatalErrorSignal;
use crate::process::log_limiter::LogLimiter;
use crate::process::sync::{AbortOnPanic, lock};
use crate::settings::Settings;
use crate::state::handshakes::TlsHandshakePool;
use crate::state::limits::AdmissionLimits;
use crate::state::ports::{self, ClientListenPort};
use crate::state::rate_limits::RateLimits;
use crate::state::shared::TreeAndConnections;
use crate::status::counters::ThreadCounters;
use crate::status::limit_log::LimitReached;
use crate::status::published::PublishedMemberState;
use crate::status::role_status::RoleStatus;
use crate::worker::WorkerSharedState;
use accounting::UsageAccounting;
use base::{ConnectionId, SessionId, Time};
use config::TlsMode;
use disk_reader::DiskReader;
use keeper::{ClientIdentities, SubmissionKind, SubmissionOrigin, SubmissionQueue};
use member_status::ServerMode;
use snapshots::SnapshotRunner;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use wire::quorum::Address;

/// The service. It is aligned so that it has cache lines to itself: every worker reads it
/// constantly, and must not be slowed by false sharing.
#[repr(align(128))]
pub(crate) struct SharedServerState {
    pub(crate) clock: Clock,
    pub(crate) settings: Settings,
    /// A random number that tells this run from other servers with the same id.
    pub(crate) instance: u64,
    pub(crate) shared: Arc<TreeAndConnections>,
    pub(crate) inbox: Arc<MemberInbox>,
    pub(crate) scheduler: Scheduler<SharedServerState>,
    pub(crate) published: Arc<PublishedMemberState>,
    pub(crate) deadline: MemberTimerDeadline,
    /// Wakes the member's timer task in two cases: when the deadline has moved earlier, and when
    /// the member has handled the task's latest report of an expired timer.
    pub(crate) deadline_changed: Notify,
    /// The client ports: the main port, and optionally a separate TLS port.
    pub(crate) ports: Vec<ClientListenPort>,
    /// The TLS handshakes of clients; `None` if no port uses TLS.
    pub(crate) handshakes: Option<TlsHandshakePool>,
    /// `None` if no connection between members uses TLS.
    pub(crate) peer_tls: Option<Arc<PeerTlsConfig>>,
    pub(crate) prober: ReachabilityProber,
    pub(crate) limits: AdmissionLimits,
    pub(crate) snapshots: SnapshotRunner,
    pub(crate) disk_reader: DiskReader,
    /// Why the server must be stopped, if the member cannot continue.
    pub(crate) failure: FatalErrorSignal,
    pub(crate) workers: Vec<Arc<WorkerSharedState>>,
    /// Whether the server is stopping. If so, no more requests are read.
    pub(crate) stopping: AtomicBool,
    /// Held while a four-letter word lists connections, sessions or watches.
    pub(crate) listing: tokio::sync::Mutex<()>,
    /// The value that `gtmk` shows and `stmk` sets. It has no other effect.
    pub(crate) trace_mask: AtomicI64,
    pub(crate) accounting: UsageAccounting,
    pub(crate) rate_limits: RateLimits,
    pub(crate) wrong_protocol_log: Mutex<LogLimiter>,
}

impl SharedServerState {
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Logs that a client's connection is closed because of the limit with this key and value.
    #[cold]
    pub(crate) fn log_closed_by_limit(
        &self,
        (limit, max): (&'static str, usize),
        session: SessionId,
        remote: SocketAddr,
    ) {
        let (max, action, address) = (max as u64, "closed the connection", Some(remote.ip()));
        self.published.limit_log.log(LimitReached { limit, max, action, session, address });
    }

    /// Tells the member that the connection `id` has closed, if it had a session.
    pub(crate) fn report_connection_closed(
        &self,
        worker: &WorkerSharedState,
        id: ConnectionId,
        session: SessionId,
        last_heard: Time,
    ) {
        if session != SessionId::NONE && !self.is_stopping() {
            let (mut submissions, ids) = (SubmissionQueue::default(), ClientIdentities::default());
            let arrived = self.clock.now();
            let origin = SubmissionOrigin { connection: id, session, xid: 0, ids: &ids, arrived };
            submissions.push_without_body(origin, SubmissionKind::Detach { last_heard });
            self.inbox.submit(&mut submissions);
            worker.drive_requested.notify_one();
        }
    }

    /// Drives the member until no work is pending, first waiting for any thread that is driving
    /// now. For startup, shutdown and tests.
    pub(crate) fn drive_until_idle(self: &Arc<Self>) {
        loop {
            self.with_driver(|driver| {
                let _stop = AbortOnPanic::new(MEMBER_PANICKED);
                let timer = driver.run_round_to_completion(&self.inbox, self.clock.now());
                self.start_requested_work(driver, timer);
            });
            if !self.inbox.has_pending_work() {
                return;
            }
        }
    }

    /// Locks the driver. This waits for the current round, which may be blocked on the disk.
    pub(crate) fn with_driver<R>(&self, look: impl FnOnce(&mut MemberDriver) -> R) -> R {
        self.scheduler.with_driver(self, look)
    }

    /// Advances the clock, and handles everything that becomes due.
    pub(crate) fn advance_clock(self: &Arc<Self>, time: Duration) {
        // Advance the clock while holding the driver's lock, so that no round is running. A running
        // round would mistake the clock jump for a stall.
        self.with_driver(|_| {
            self.clock.advance(time);
            self.shared.touch_all_clients(self.clock.now());
        });
        self.inbox.timer_expired();
        self.drive_until_idle();
    }

    /// This server's role toward clients, as `srvr` shows it; `None` while it is not serving.
    pub(crate) fn serving_mode(&self) -> Option<ServerMode> {
        let Some(ensemble) = &self.settings.config.ensemble else {
            return Some(ServerMode::Standalone);
        };
        self.published.role_status()?.serving_mode(ensemble.leader_serves)
    }

    /// The member's role and progress in its ensemble, as current as possible without waiting for
    /// the disk; `None` on a standalone server.
    pub(crate) fn role_status(&self) -> Option<Arc<RoleStatus>> {
        self.scheduler.with_idle_driver(self, MemberDriver::publish_role_status);
        self.published.role_status()
    }

    /// Starts the work that the member has asked for, and sets its timer.
    fn start_requested_work(self: &Arc<Self>, driver: &mut MemberDriver, timer: bool) {
        if driver.take_snapshot_request() {
            self.snapshots.start_snapshot(self);
        }
        if let Some(address) = driver.take_new_client_address() {
            self.move_client_port(&address);
        }
        for read in driver.take_disk_read_requests() {
            self.disk_reader.start_read(self, read);
        }
        if self.deadline.set(driver.deadline()) || timer {
            self.deadline_changed.notify_one();
        }
    }

    /// Accepts clients at another address from now on. Existing connections stay open.
    fn move_client_port(&self, address: &Address) {
        // A TLS-only server has no plaintext port to move.
        let Some(port) = self.ports.first().filter(|port| port.tls_mode != TlsMode::Tls) else {
            return;
        };
        let mut listen = self.settings.config.listen.clone();
        listen.address = address.listen_host();
        listen.port = address.port;
        match ports::bind(&listen) {
            Ok(listener) => {
                tracing::info!(%address, "now accepting clients at a new address");
                port.move_to(listener);
            }
            Err(error) => tracing::error!(
                %address, %error,
                "cannot serve clients at the new address, still using the old one: restart the \
                 server"
            ),
        }
    }

    /// The sum of all threads' counters. Each thread's lock is held only while its counters are
    /// copied, because the thread needs that lock for every request.
    pub(crate) fn counters(&self) -> ThreadCounters {
        let mut all = self.published.counters(|counters| counters.clone());
        let of_watches = lock(&self.shared.watches).metrics().clone();
        all.metrics.merge(&of_watches);
        let workers = self.workers.iter().map(|worker| &worker.counters);
        for block in [&self.shared.counters, &self.limits.counters].into_iter().chain(workers) {
            let block = lock(block).clone();
            all.merge(&block);
        }
        all
    }

    /// Resets all counters, for `srst`.
    pub(crate) fn reset_counters(&self) {
        self.published.counters(|counters| *counters = ThreadCounters::default());
        *lock(&self.shared.counters) = ThreadCounters::default();
        *lock(&self.shared.watches).metrics() = metrics::Metrics::default();
        *lock(&self.limits.counters) = ThreadCounters::default();
        for worker in &self.workers {
            *lock(&worker.counters) = ThreadCounters::default();
        }
    }
}

impl Host for SharedServerState {
    type Driver = MemberDriver;

    fn run_round(self: &Arc<Self>, driver: &mut MemberDriver, thread: DrivingThread) {
        let _stop = AbortOnPanic::new(MEMBER_PANICKED);
        let timer = driver.run_round(&self.inbox, thread, self.clock.now());
        self.start_requested_work(driver, timer);
    }

    fn needs_commit(driver: &MemberDriver) -> bool {
        driver.needs_commit()
    }

    fn has_pending_work(&self) -> bool {
        self.inbox.has_pending_work()
    }

    /// A worker serves no connections while it drives the member. If there are many connections,
    /// at least one of them would always be kept waiting, so a lower threshold then applies.
    fn is_disk_slow(&self) -> bool {
        let commit = self.published.commit_latency();
        commit > SLOW_COMMIT
            || (commit > MEDIUM_COMMIT && self.limits.open_connections() > CONNECTIONS_FEW)
    }

    fn wake_worker(&self) {
        self.workers[0].drive_requested.notify_one();
    }
}

const MEMBER_PANICKED: &str = "the member panicked";
/// While commits take longer than this, no worker drives the member.
const SLOW_COMMIT: Duration = Duration::from_millis(5);
/// Replaces `SLOW_COMMIT` on a server with more than `CONNECTIONS_FEW` connections. Waking another
/// thread takes far less time than this.
const MEDIUM_COMMIT: Duration = Duration::from_micros(300);
/// With at most this many connections, all of them are usually waiting for the same commit. A
/// worker can then wait for that commit too, without delaying any connection.
const CONNECTIONS_FEW: usize = 4;
