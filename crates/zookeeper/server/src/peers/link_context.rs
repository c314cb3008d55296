//! State shared by the tasks of all links: the member's inbox, the workers' runtimes and the
//! settings.

use super::dial::PeerDialer;
use super::link::PeerLink;
use super::link_setup::PeerTlsConfig;
use super::login::PeerAuthenticator;
use super::resolver::Resolver;
use super::send_queue::SendQueueLimits;
use super::udp::UdpTransport;
use crate::process::log_limiter::LogLimiter;
use crate::process::sync::lock;
use crate::worker::WorkerSharedState;
use broadcast::{LinkId, PortId};
use bytes::Bytes;
use node::Input;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

/// Settings for connections to other members.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerSettings {
    /// The timeout for establishing a connection, including name resolution.
    pub(crate) connect_timeout: Duration,
    /// Whether the system probes a silent connection (TCP keepalive).
    pub(crate) tcp_keepalive: bool,
    /// How long sent data may stay unacknowledged before the system closes the connection; `None`
    /// if the engine closes silent connections itself. Without it, a connection would resume only
    /// at TCP's next retransmission, up to two minutes after a partition has healed.
    pub(crate) unacknowledged_max: Option<Duration>,
    /// Whether a member dials only while its own port is open. A copy of a member that is started
    /// on another machine cannot bind the address, and so does not pose as the original.
    pub(crate) dials_only_when_bound: bool,
    /// The TLS configuration; `None` if all connections are plaintext.
    pub(crate) tls: Option<Arc<PeerTlsConfig>>,
    /// How members authenticate to each other; `None` if they do not.
    pub(crate) logins: Option<Arc<PeerAuthenticator>>,
    /// The options of the datagram port, except its address; `None` if the engine sends no
    /// datagrams.
    pub(crate) udp: Option<datagrams::Options>,
    pub(crate) queue: SendQueueLimits,
    pub(crate) dialer: Option<Arc<dyn PeerDialer>>,
    /// The file that has the members' addresses, in place of DNS.
    pub(crate) hosts_file: Option<std::path::PathBuf>,
}

/// A link event, or the result of a disk read. The inbox keeps them in order.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// A connection was established.
    Up {
        link: Arc<PeerLink>,
        /// The generation of the listener that accepted the connection; `None` if this server
        /// dialled.
        listening: Option<u64>,
    },
    /// The connection was lost, or could not be established.
    Down { link: LinkId, reason: String },
    /// Bytes have arrived.
    Received { link: LinkId, bytes: Bytes },
    /// The datagram port is open.
    UdpOpened { udp: Box<UdpTransport>, listening: u64 },
    /// The address of a datagram link was resolved, or has changed.
    UdpDialled { link: LinkId, to: SocketAddr },
    /// The datagram port is readable.
    UdpReadable,
    /// A port could not be opened.
    ListenFailed { channel: PortId, listening: u64, reason: String },
    /// The result of a disk read that the member requested.
    DiskReadResult(Input),
}

/// A worker and its runtime, on which link tasks are spawned.
#[derive(Clone, Debug)]
pub(crate) struct WorkerRuntime {
    pub(crate) runtime: Handle,
    pub(crate) worker: Arc<WorkerSharedState>,
}

/// Where the tasks of links queue their events for the member.
pub(crate) trait LinkEventSink: std::fmt::Debug + Send + Sync {
    fn push_link_event(&self, event: LinkEvent);
}

/// State shared by the tasks of all links.
#[derive(Debug)]
pub(crate) struct LinkContext {
    inbox: Arc<dyn LinkEventSink>,
    runtimes: Vec<WorkerRuntime>,
    pub(super) settings: PeerSettings,
    pub(super) resolver: Arc<Resolver>,
    next_runtime_index: AtomicUsize,
    /// The number of connections accepted so far. Link ids for accepted connections are derived
    /// from this counter.
    accepted_count: AtomicU64,
    /// Rate-limits log messages about rejected connections.
    pub(super) rejection_log: Mutex<LogLimiter>,
    /// Rate-limits log messages about this member's failures to authenticate to others.
    pub(super) login_failure_log: Mutex<LogLimiter>,
    /// The number of accepted connections that are open.
    pub(super) open_accepted: AtomicUsize,
}

impl LinkContext {
    pub(crate) fn new(
        inbox: Arc<dyn LinkEventSink>,
        runtimes: Vec<WorkerRuntime>,
        settings: PeerSettings,
    ) -> LinkContext {
        let resolver = Resolver::new(|host| sockets::resolve_host((host, 0)));
        LinkContext {
            inbox,
            runtimes,
            resolver: Arc::new(resolver.with_hosts_file(settings.hosts_file.clone())),
            settings,
            next_runtime_index: AtomicUsize::new(0),
            accepted_count: AtomicU64::new(0),
            rejection_log: Mutex::default(),
            login_failure_log: Mutex::default(),
            open_accepted: AtomicUsize::new(0),
        }
    }

    /// The worker for the next task, chosen round-robin.
    ///
    /// # Panics
    /// If there are no workers. A server without workers has no links either.
    pub(super) fn next_runtime(&self) -> &WorkerRuntime {
        let turn = self.next_runtime_index.fetch_add(1, Ordering::Relaxed);
        &self.runtimes[turn % self.runtimes.len()]
    }

    /// Starts a task that keeps the addresses of these hosts up to date.
    pub(super) fn start_dns_refresh(&self, hosts: Vec<String>) -> Option<AbortHandle> {
        let refresh = Arc::clone(&self.resolver).refresh(hosts);
        Some(self.runtimes.first()?.runtime.spawn(refresh).abort_handle())
    }

    /// Logs that this member failed to authenticate to a peer. Either the peer rejected the
    /// attempt, or this member has no credentials.
    pub(super) fn log_login_failure(&self, remote: SocketAddr, error: &io::Error) {
        if let Some(more) = lock(&self.login_failure_log).try_log() {
            tracing::warn!(more, %remote, %error, "cannot authenticate to another member");
        }
    }

    pub(super) fn next_accepted_link_id(&self) -> LinkId {
        LinkId::accepted(self.accepted_count.fetch_add(1, Ordering::Relaxed))
    }

    /// Puts an event into the inbox, and notifies the worker. The worker first runs its tasks that
    /// are ready, and then drives the member.
    pub(super) fn push_link_event(&self, worker: &WorkerSharedState, event: LinkEvent) {
        self.inbox.push_link_event(event);
        worker.drive_requested.notify_one();
    }
}
