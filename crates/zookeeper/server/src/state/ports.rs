//! The listening sockets for clients.

use config::{ClientListener, TlsMode};
use socket2::SockRef;
use sockets::resolve_host;
use std::io;
use std::net::{self, IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::sync::Arc;
use tokio::sync::watch;

/// A client port.
pub(crate) struct ClientListenPort {
    pub(crate) tls_mode: TlsMode,
    /// The listening socket. A reconfiguration may replace it.
    pub(crate) socket: watch::Sender<Arc<net::TcpListener>>,
}

impl ClientListenPort {
    pub(crate) fn new(tls_mode: TlsMode, listener: net::TcpListener) -> ClientListenPort {
        ClientListenPort { tls_mode, socket: watch::Sender::new(Arc::new(listener)) }
    }

    /// Refuses all further connections, including those in the backlog.
    pub(crate) fn shut_down(&self) {
        shut_down(&self.socket.borrow());
    }

    /// Switches to another listening socket.
    pub(crate) fn move_to(&self, listener: net::TcpListener) {
        shut_down(&self.socket.send_replace(Arc::new(listener)));
    }
}

fn shut_down(listener: &net::TcpListener) {
    if let Err(error) = SockRef::from(listener).shutdown(Shutdown::Both) {
        tracing::debug!(%error, "the listener could not be shut down");
    }
}

/// Binds the client port. Clients can connect from now on, and are served once an acceptor
/// runs.
pub(crate) fn bind(listen: &ClientListener) -> io::Result<net::TcpListener> {
    let backlog = listen
        .backlog
        .map_or(DEFAULT_LISTEN_BACKLOG, |backlog| i32::try_from(backlog).unwrap_or(i32::MAX));
    let addresses = match &listen.address {
        Some(host) => resolve_host((base::resolvable_host(host), listen.port))?,
        None => vec![SocketAddr::from((Ipv4Addr::UNSPECIFIED, listen.port))],
    };
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    for address in addresses {
        match sockets::listen(address, backlog, listen.tcp_keepalive) {
            Ok(listener) => {
                if let Err(error) = platform::limit_unsent_bytes(&listener, UNSENT_BYTES_MAX) {
                    tracing::debug!(%error, "cannot limit the unsent bytes of client sockets");
                }
                return Ok(listener);
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// The address as ZooKeeper's log shows it, with `0.0.0.0` for the wildcard address.
pub(crate) fn display_address(address: SocketAddr) -> String {
    if address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED) {
        return format!("/0.0.0.0:{}", address.port());
    }
    format!("/{address}")
}

/// The kernel would otherwise keep megabytes for each client that does not read, and cgroup v2
/// charges them to the server. The rest of the output stays in buffers that have a limit. A socket
/// is writable below half of this, which is the size up to which buffers are not counted.
pub(crate) const UNSENT_BYTES_MAX: u32 = 32 << 10;
/// The default listen backlog.
const DEFAULT_LISTEN_BACKLOG: i32 = 1024;

#[cfg(test)]
mod tests {
    use super::bind;
    use socket2::SockRef;
    use std::net::TcpStream;
    use std::path::Path;
    use tokio::net::TcpListener;
    use tokio::runtime::Builder;

    #[test]
    fn accepted_sockets_inherit_listener_options() {
        let runtime = Builder::new_current_thread().enable_io().build().unwrap();
        for tcp_keepalive in [false, true] {
            let mut listen = crate::tests::config(Path::new("/"), &[]).listen;
            listen.tcp_keepalive = tcp_keepalive;
            let listener = bind(&listen).unwrap();
            let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (stream, _) = runtime
                .block_on(async { TcpListener::from_std(listener).unwrap().accept().await })
                .unwrap();
            assert!(stream.nodelay().unwrap());
            assert_eq!(SockRef::from(&stream).keepalive().unwrap(), tcp_keepalive);
        }
    }
}
