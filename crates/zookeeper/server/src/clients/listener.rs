//! Accepts connections on the worker threads, and distributes them among the workers.
//!
//! A connection goes to the worker with the fewest connections. That is usually the accepting
//! worker, in which case no other thread has to be woken. Two workers accept connections, so that
//! clients can connect while one of these workers waits for the disk. With more acceptors, each new
//! connection would wake threads needlessly.

use crate::clients::threads;
use crate::process::log_limiter::LogLimiter;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::state::limits::ConnectionRejection;
use crate::state::ports::ClientListenPort;
use crate::worker::ConnectionCountGuard;
use config::TlsMode;
use rustix::io::Errno;
use sockets::canonical_address;
use std::io;
use std::net::{self, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch::Receiver;

/// An accepted connection that is being handed to another worker.
pub(crate) struct ConnectionHandoff {
    pub(crate) stream: net::TcpStream,
    /// The client's address.
    pub(crate) remote: SocketAddr,
    /// Keeps the connection included in the connection count of the worker that receives it.
    pub(crate) permit: ConnectionCountGuard,
    pub(crate) tls_mode: TlsMode,
}

/// Accepts connections on one worker's thread.
pub(crate) struct ClientAcceptor {
    service: Arc<SharedServerState>,
    tls_mode: TlsMode,
    /// The worker's number.
    worker_number: usize,
    listener: TcpListener,
    /// Receives the new listener after a reconfiguration has changed the address.
    new_listeners: Receiver<Arc<net::TcpListener>>,
    /// The channel to each worker.
    handoff_senders: Vec<UnboundedSender<ConnectionHandoff>>,
    rejection_log: LogLimiter,
    failure_log: LogLimiter,
}

impl ClientAcceptor {
    /// Whether worker `number` accepts connections.
    pub(crate) fn runs_on_worker(number: usize) -> bool {
        number < ACCEPTING_WORKERS
    }

    /// Creates the acceptor of worker `worker_number`. The caller must have entered the worker's
    /// runtime.
    pub(crate) fn new(
        state: &Arc<SharedServerState>,
        port: &ClientListenPort,
        worker_number: usize,
        to: &[UnboundedSender<ConnectionHandoff>],
    ) -> io::Result<ClientAcceptor> {
        let mut new_listeners = port.socket.subscribe();
        let listener = new_listeners.borrow_and_update().try_clone()?;
        Ok(ClientAcceptor {
            service: Arc::clone(state),
            tls_mode: port.tls_mode,
            worker_number,
            listener: TcpListener::from_std(listener)?,
            new_listeners,
            handoff_senders: to.to_vec(),
            rejection_log: LogLimiter::default(),
            failure_log: LogLimiter::default(),
        })
    }

    /// Accepts until the listener is shut down.
    pub(crate) async fn run(mut self) {
        loop {
            let accepted = self.listener.accept().await;
            if self.service.is_stopping() {
                return;
            }
            // The old listener was shut down because the client address has changed.
            if accepted.is_err() && self.new_listeners.has_changed().unwrap_or(false) {
                self.switch_listener();
                continue;
            }
            match accepted {
                Ok((stream, remote)) => {
                    let remote = canonical_address(remote);
                    if admit_connection(&self.service, remote, &mut self.rejection_log) {
                        self.assign_to_worker(stream, remote);
                    }
                }
                Err(error) => handle_accept_error(&error, &mut self.failure_log).await,
            }
        }
    }

    /// Switches to the listener at the new address.
    fn switch_listener(&mut self) {
        let listener = self.new_listeners.borrow_and_update().try_clone();
        match listener.and_then(TcpListener::from_std) {
            Ok(listener) => self.listener = listener,
            Err(error) => tracing::error!(%error, "cannot accept clients at the new address"),
        }
    }

    fn assign_to_worker(&self, stream: TcpStream, remote: SocketAddr) {
        let ClientAcceptor { service: state, handoff_senders, tls_mode, .. } = self;
        let tls_mode = *tls_mode;
        let open = |number: &usize| state.workers[*number].open_connections();
        let least_busy = (0..handoff_senders.len()).min_by_key(open).unwrap_or(self.worker_number);
        let least = open(&least_busy);
        let is_balanced = open(&self.worker_number) <= least + least / IMBALANCE_DIVISOR;
        let number = if is_balanced { self.worker_number } else { least_busy };
        let permit = ConnectionCountGuard::acquire(&state.workers[number]);
        if number == self.worker_number {
            return threads::spawn_connection(state, permit, stream, remote, tls_mode);
        }
        let is_sent = stream.into_std().is_ok_and(|stream| {
            // The send fails only if the worker has exited, which means that the server is
            // stopping.
            handoff_senders[number]
                .send(ConnectionHandoff { stream, remote, permit, tls_mode })
                .is_ok()
        });
        if !is_sent {
            state.limits.remove_connection(remote.ip());
        }
    }
}

fn admit_connection(state: &SharedServerState, remote: SocketAddr, log: &mut LogLimiter) -> bool {
    let Err(rejection) = state.limits.add_connection(remote.ip()) else { return true };
    lock(&state.limits.counters).metrics.counters.connection_rejected += 1;
    let limit = match rejection {
        ConnectionRejection::PerAddress(max) => ("maxClientCnxns", max as usize),
        ConnectionRejection::Total(max) => ("maxCnxns", max as usize),
    };
    state.log_closed_by_limit(limit, base::SessionId::NONE, remote);
    // Operators search their logs for ZooKeeper's wording.
    if let Some(more) = log.try_log() {
        let ip = remote.ip();
        match rejection {
            ConnectionRejection::PerAddress(max) => {
                tracing::warn!(more, "Too many connections from /{ip} - max is {max}");
            }
            ConnectionRejection::Total(max) => {
                tracing::warn!(more, "Too many connections max allowed is {max}");
            }
        }
    }
    false
}

/// When file descriptors or memory run out, the connection stays in the backlog. Retrying
/// immediately would only spin, so this backs off briefly.
async fn handle_accept_error(error: &io::Error, log: &mut LogLimiter) {
    match Errno::from_io_error(error) {
        Some(Errno::INTR | Errno::CONNABORTED | Errno::PROTO) => {}
        Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM) => {
            if let Some(more) = log.try_log() {
                tracing::error!(
                    more, %error,
                    "cannot accept connections; raise the limit of open files (ulimit -n) or \
                     lower maxCnxns"
                );
            }
            tokio::time::sleep(BACK_OFF).await;
        }
        _ => {
            if let Some(more) = log.try_log() {
                tracing::warn!(more, %error, "cannot accept a connection");
            }
            tokio::time::sleep(BACK_OFF).await;
        }
    }
}

/// The tolerated imbalance between workers, as a divisor. The accepting worker keeps a new
/// connection if it has at most an eighth more connections than the least busy worker. Handing the
/// connection to another thread would cost more than such a small imbalance.
const IMBALANCE_DIVISOR: usize = 8;
/// The number of workers that accept connections: see the module documentation.
const ACCEPTING_WORKERS: usize = 2;
/// The delay before a retry after an error that does not clear immediately.
const BACK_OFF: Duration = Duration::from_millis(100);
