//! Opens a port and accepts its connections.

use crate::access::{AccessRules, ConnectionAccess};
use crate::connection::{self, PortHandlers, RequestPeer, race};
use crate::permits::ConnectionLimiter;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::watch;

/// A port, and its limits.
#[derive(Clone, Debug)]
pub struct PortConfig {
    /// The port's name in log messages, such as `admin server`.
    pub name: &'static str,
    /// A host name or an IP address of this machine; `0.0.0.0` for all IPv4 and IPv6 addresses.
    pub address: String,
    /// The port number; 0 for any free port.
    pub port: u16,
    /// The idle timeout: a connection is closed after this long without traffic. A request's
    /// headers must also arrive within this time.
    pub idle_max: Duration,
    /// The maximum number of concurrent connections. At this limit, a new connection evicts the one
    /// that has been idle longest.
    pub connections_max: usize,
    /// Whether connections are encrypted.
    pub tls_mode: TlsMode,
    /// The access rules.
    pub access: AccessRules,
}

/// Whether a port accepts plaintext, TLS or both.
#[derive(Clone, Debug)]
pub enum TlsMode {
    /// Plain text only.
    Plain,
    /// TLS only.
    Tls(Arc<tls::Server>),
    /// Both, distinguished by the first byte of a connection.
    Both(Arc<tls::Server>),
}

impl PortConfig {
    /// A plain port on 127.0.0.1, with the usual limits and without tokens.
    #[must_use]
    pub fn on_loopback(name: &'static str, port: u16) -> PortConfig {
        PortConfig {
            name,
            address: "127.0.0.1".to_owned(),
            port,
            idle_max: PortConfig::IDLE_MAX,
            connections_max: PortConfig::CONNECTIONS_MAX,
            tls_mode: TlsMode::Plain,
            access: AccessRules::default(),
        }
    }

    /// The connection limit for ports that operators and monitoring use. Each connection may use
    /// about 50 KiB.
    pub const CONNECTIONS_MAX: usize = 256;
    /// Jetty's default idle timeout.
    pub const IDLE_MAX: Duration = Duration::from_secs(30);

    /// What is unsafe about this port if other hosts can reach it.
    pub(crate) fn exposure_warning(&self) -> Option<&'static str> {
        match (&self.tls_mode, self.access.tokens.is_some() || self.access.has_acl) {
            (TlsMode::Tls(server), _) if server.needs_client_certificate() => None,
            (TlsMode::Tls(_), true) => None,
            (TlsMode::Plain | TlsMode::Both(_), true) => Some("and accepts tokens without TLS"),
            (_, false) => Some("without authentication"),
        }
    }
}

/// Why a port could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("the {name} cannot listen on {address}:{port}: {source}{}", bind_error_hint(source))]
pub struct OpenPortError {
    name: &'static str,
    address: String,
    port: u16,
    source: io::Error,
}

fn bind_error_hint(error: &io::Error) -> &'static str {
    if error.kind() == io::ErrorKind::AddrInUse {
        "; another process is using the port"
    } else if error.kind() == io::ErrorKind::AddrNotAvailable {
        "; this machine has no such address"
    } else {
        ""
    }
}

/// Binds the port. Call it inside the runtime.
pub(crate) fn bind(port: &PortConfig) -> Result<(TcpListener, SocketAddr), OpenPortError> {
    let failed = |source| {
        let PortConfig { name, address, port, .. } = port.clone();
        OpenPortError { name, address, port, source }
    };
    let host = base::resolvable_host(&port.address);
    let mut addresses = (host, port.port).to_socket_addrs().map_err(failed)?;
    let nothing = || io::Error::other("the name has no address");
    let mut address = addresses.next().ok_or_else(|| failed(nothing()))?;
    let listener = sockets::listen(address, BACKLOG, false).and_then(TcpListener::from_std);
    let listener = listener.map_err(failed)?;
    address.set_port(listener.local_addr().map_err(failed)?.port());
    Ok((listener, address))
}

/// Accepts connections until the ports close.
pub(crate) async fn serve_port(
    listener: TcpListener,
    port: PortConfig,
    answers: PortHandlers,
    runtimes: Arc<[Handle]>,
    mut stopping: watch::Receiver<bool>,
) {
    let accept = accept_loop(listener, port, answers, runtimes, stopping.clone());
    race(accept, async { drop(stopping.wait_for(|stopping| *stopping).await) }).await;
}

async fn accept_loop(
    listener: TcpListener,
    port: PortConfig,
    answers: PortHandlers,
    runtimes: Arc<[Handle]>,
    stopping: watch::Receiver<bool>,
) {
    let limiter = Arc::new(ConnectionLimiter::new(port.connections_max));
    let access = Arc::new(port.access.clone());
    for runtime in runtimes.iter().cycle() {
        match listener.accept().await {
            Ok((socket, address)) => {
                let address = sockets::canonical_address(address);
                let Some(permit) = limiter.acquire() else {
                    tracing::debug!(port = port.name, %address, "refused: all connections are busy");
                    continue;
                };
                let socket = match move_to_runtime(socket, runtime) {
                    Ok(socket) => socket,
                    Err(error) => {
                        tracing::debug!(port = port.name, %address, %error, "a connection is lost");
                        continue;
                    }
                };
                let (answers, stopping) = (answers.clone(), stopping.clone());
                let (mode, idle_max) = (port.tls_mode.clone(), port.idle_max);
                let is_loopback = socket.local_addr().map_or(true, is_local);
                let stays_local = is_local(address) && socket.local_addr().is_ok_and(is_local);
                let mut peer = RequestPeer { address, is_loopback: stays_local, subject: None };
                let access = Arc::clone(&access);
                runtime.spawn(async move {
                    let serving =
                        connection::maybe_tls_handshake(socket, &mut peer, mode, idle_max, &permit);
                    let Some(Some((stream, is_encrypted))) = race(serving, permit.evicted()).await
                    else {
                        return;
                    };
                    let client = (peer, ConnectionAccess { access, is_loopback, is_encrypted });
                    connection::serve_http_connection(
                        stream, client, permit, answers, idle_max, stopping,
                    )
                    .await;
                });
            }
            Err(error) => {
                // Usually the process is out of file descriptors.
                tracing::warn!(port = port.name, %error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Whether an address is reachable only from this machine.
pub(crate) fn is_local(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// Moves a connection to the thread that will serve it.
fn move_to_runtime(socket: TcpStream, runtime: &Handle) -> io::Result<TcpStream> {
    if runtime.id() == Handle::current().id() {
        return Ok(socket);
    }
    let socket = socket.into_std()?;
    let _there = runtime.enter();
    TcpStream::from_std(socket)
}

/// The listen backlog. When a process restarts, all its clients reconnect at once. A client that
/// finds the backlog full retries only after a second. The system may impose a lower limit.
const BACKLOG: i32 = 4096;
/// The pause after a failed accept. Without it, the next attempt would fail again immediately.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
