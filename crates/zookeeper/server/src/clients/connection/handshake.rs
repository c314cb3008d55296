//! TLS handshakes with clients, which run before the connection task starts.
//!
//! A handshake costs a thousand times as much as a request, and any client that connects can
//! trigger one. Handshakes therefore run on dedicated threads, and a worker receives a connection
//! only once it is encrypted.
//!
//! Guarantee: a client that stalls, sends garbage or presents no valid certificate is disconnected
//! within [`HANDSHAKE_TIMEOUT`]. Until then it occupies only a few kilobytes of memory, and counts
//! as one connection towards the limit for its address.

use super::ConnectionTask;
use super::stream::ClientStream;
use super::tls_stream::TlsClientStream;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::state::handshakes::TlsHandshakePool;
use crate::worker::ConnectionCountGuard;
use config::TlsMode;
use member_status::Word;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::timeout;

/// A connection in its handshake. It counts toward the limits, but has no task yet.
struct HandshakingConnection {
    service: Arc<SharedServerState>,
    remote: SocketAddr,
    /// `None` once the connection has a task.
    permit: Option<ConnectionCountGuard>,
}

impl HandshakingConnection {
    fn handshake_pool(&self) -> Option<&TlsHandshakePool> {
        self.service.handshakes.as_ref()
    }

    /// Counts the handshake until this value is dropped. Returns `false` if there are too many, or
    /// if connections are dropped early because the server is not serving.
    fn count_handshake(&self) -> bool {
        let Some(handshakes) = &self.service.handshakes else { return false };
        let counters = || lock(&self.service.limits.counters);
        if handshakes.in_progress.fetch_add(1, Ordering::Relaxed) >= handshakes.max {
            counters().metrics.counters.tls_handshake_exceeded += 1;
            let limit = ("netty.server.outstandingHandshake.limit", handshakes.max);
            self.service.log_closed_by_limit(limit, base::SessionId::NONE, self.remote);
            return false;
        }
        if self.service.settings.config.tls.drop_early && self.service.serving_mode().is_none() {
            counters().metrics.counters.cnxn_closed_without_zk_server_running += 1;
            return false;
        }
        true
    }

    /// Creates the connection's task, which must be spawned on its worker.
    fn into_task(mut self, stream: ClientStream) -> Option<ConnectionTask> {
        let (state, remote) = (Arc::clone(&self.service), self.remote);
        Some(ConnectionTask::new(state, self.permit.take()?, stream, remote))
    }
}

impl Drop for HandshakingConnection {
    fn drop(&mut self) {
        if let Some(handshakes) = self.handshake_pool() {
            handshakes.in_progress.fetch_sub(1, Ordering::Relaxed);
        }
        if self.permit.is_some() {
            self.service.limits.remove_connection(self.remote.ip());
        }
    }
}

/// Detects whether a client uses TLS, and sets up its connection accordingly. Runs on the
/// connection's worker.
pub(crate) async fn detect_tls(
    state: Arc<SharedServerState>,
    permit: ConnectionCountGuard,
    stream: TcpStream,
    remote: SocketAddr,
) {
    let timeouts = state.handshakes.as_ref().map_or(Duration::ZERO, |all| all.detection_timeout);
    match timeout(timeouts, tls::detect(&stream)).await {
        Ok(Ok(true)) => begin_handshake(&state, permit, stream, remote, TlsMode::Both),
        // A client that sends nothing is treated as plaintext. The timeout for connections without
        // a session will close it.
        Ok(Ok(false) | Err(_)) | Err(_) => {
            ConnectionTask::new(state, permit, ClientStream::Plain(stream), remote).await;
        }
    }
}

/// Starts a connection's handshake. Must be called on the connection's worker, which gets the
/// connection back after the handshake. `mode` describes the port that accepted the connection.
pub(crate) fn begin_handshake(
    state: &Arc<SharedServerState>,
    permit: ConnectionCountGuard,
    stream: TcpStream,
    remote: SocketAddr,
    mode: TlsMode,
) {
    let worker = Handle::current();
    let waiting =
        HandshakingConnection { service: Arc::clone(state), remote, permit: Some(permit) };
    if waiting.count_handshake()
        && let Some(handshakes) = &state.handshakes
    {
        handshakes.spawn(run_handshake(waiting, stream, worker, mode));
    }
}

async fn run_handshake(
    waiting: HandshakingConnection,
    stream: TcpStream,
    worker: Handle,
    mode: TlsMode,
) {
    let Some(handshakes) = waiting.handshake_pool() else { return };
    let shaken =
        timeout(HANDSHAKE_TIMEOUT, accept_tls(&handshakes.tls, stream, waiting.remote)).await;
    match shaken.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(stream) => {
            // The worker creates the task, so that the task uses that worker's memory.
            worker.spawn(async move {
                let subject = stream.certificate_subject();
                if let Some(task) = waiting.into_task(ClientStream::Tls(Box::new(stream))) {
                    task.entry.lock().is_at_secure_port = mode == TlsMode::Tls;
                    task.with_x509_identity(subject).await;
                }
            });
        }
        Err(error) => {
            let counters = &mut *lock(&waiting.service.limits.counters);
            counters.metrics.counters.unsuccessful_handshake += 1;
            counters.auth_failures += 1;
            handshakes.log_failure(waiting.remote, &error);
        }
    }
}

async fn accept_tls(
    tls: &tls::Server,
    stream: TcpStream,
    remote: SocketAddr,
) -> io::Result<TlsClientStream> {
    if !tls::detect(&stream).await? {
        let mut word = [0; 4];
        if stream.peek(&mut word).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if Word::parse(&word).is_some() {
            let _ = stream.try_write(ONLY_TLS); // a hint for an operator or a script
        }
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the client sent plaintext"));
    }
    Ok(TlsClientStream::new(tls.accept(stream, remote.ip()).await?))
}

/// The handshake timeout, as in ZooKeeper.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const ONLY_TLS: &[u8] = b"This port accepts only TLS.\n";
