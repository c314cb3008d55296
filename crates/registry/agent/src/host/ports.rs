//! Ports that serve both UDP and TCP.
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;

/// Binds the gossip port. It uses one address family, as an agent advertises only one address.
pub(crate) async fn bind_gossip_port(address: SocketAddr) -> io::Result<(UdpSocket, TcpListener)> {
    bind_udp_and_tcp(address, UdpSocket::bind, TcpListener::bind).await
}

/// Binds a port for clients. As in Consul, a wildcard address covers both IPv4 and IPv6.
pub(crate) async fn bind_client_port(address: SocketAddr) -> io::Result<(UdpSocket, TcpListener)> {
    let udp = |at| ready(sockets::bind_udp(at).and_then(UdpSocket::from_std));
    let tcp = |at| ready(sockets::listen(at, BACKLOG, false).and_then(TcpListener::from_std));
    bind_udp_and_tcp(address, udp, tcp).await
}

/// Binds the same port for UDP and TCP. Port 0 picks any port that is free for both.
async fn bind_udp_and_tcp<U, T>(
    address: SocketAddr,
    udp: impl Fn(SocketAddr) -> U,
    tcp: impl Fn(SocketAddr) -> T,
) -> io::Result<(UdpSocket, TcpListener)>
where
    U: Future<Output = io::Result<UdpSocket>>,
    T: Future<Output = io::Result<TcpListener>>,
{
    let mut tries = if address.port() == 0 { BIND_ATTEMPTS } else { 1 };
    loop {
        tries -= 1;
        let datagrams = udp(address).await?;
        match tcp(datagrams.local_addr()?).await {
            Ok(streams) => return Ok((datagrams, streams)),
            // The port that the system chose for UDP is in use for TCP.
            Err(error) if tries > 0 && error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(error),
        }
    }
}

/// Accepts connections indefinitely, and serves several concurrently, up to the limit `at_once`.
/// Further connections wait.
pub(crate) async fn accept_loop<F: Future<Output = ()> + Send + 'static>(
    streams: TcpListener,
    at_once: usize,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) {
    let seats = Arc::new(Semaphore::new(at_once));
    loop {
        let permit = Arc::clone(&seats).acquire_owned().await;
        match streams.accept().await {
            Ok((stream, from)) => {
                let serving = serve(stream, from);
                tokio::spawn(async move {
                    serving.await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(ERROR_BACKOFF).await;
            }
        }
    }
}

/// Appends the default port to a host name or address, unless it already has a port, as in
/// `host:1`, `1.2.3.4:1` or `[::1]:1`.
pub(crate) fn with_default_port(name: &str, port: u16) -> String {
    match name.rsplit_once(':') {
        Some((host, _)) if host.contains(':') && !name.starts_with('[') => {
            format!("[{name}]:{port}")
        }
        Some((_, own)) if own.parse::<u16>().is_ok() => name.to_owned(),
        Some(_) | None => format!("{name}:{port}"),
    }
}

/// The delay after an error that would otherwise recur immediately.
pub(crate) const ERROR_BACKOFF: Duration = Duration::from_millis(100);
/// Attempts to find a free port. On a typical host, one attempt in a few thousand fails.
const BIND_ATTEMPTS: u32 = 16;
const BACKLOG: i32 = 1024;

#[cfg(test)]
mod tests {
    use super::{bind_client_port, with_default_port};
    use std::net::{Ipv4Addr, Ipv6Addr};

    #[tokio::test]
    async fn wildcard_port_for_clients_includes_ipv6() {
        let has_ipv6 = bind_client_port((Ipv6Addr::LOCALHOST, 0).into()).await.is_ok();
        let (udp, tcp) = bind_client_port((Ipv4Addr::UNSPECIFIED, 0).into()).await.unwrap();
        assert_eq!(udp.local_addr().unwrap(), tcp.local_addr().unwrap());
        assert!(udp.local_addr().unwrap().is_ipv6() || !has_ipv6);
    }

    #[test]
    fn default_port_is_added_only_where_there_is_none() {
        for name in ["host:1", "10.0.0.1:8301", "[::1]:8301"] {
            assert_eq!(with_default_port(name, 7), name);
        }
        let completed =
            ["host", "10.0.0.1", "::1", "[::1]", "fe80::1:2"].map(|it| with_default_port(it, 7));
        assert_eq!(completed, ["host:7", "10.0.0.1:7", "[::1]:7", "[::1]:7", "[fe80::1:2]:7"]);
    }
}
