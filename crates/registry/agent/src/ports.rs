//! Ports that serve both UDP and TCP.

use base::boxed;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;

/// Binds the same port for UDP and TCP. Port 0 picks any port that is free for both.
pub(crate) async fn open(address: SocketAddr) -> io::Result<(UdpSocket, TcpListener)> {
    let mut tries = if address.port() == 0 { TRIES } else { 1 };
    loop {
        tries -= 1;
        let datagrams = UdpSocket::bind(address).await?;
        match TcpListener::bind(datagrams.local_addr()?).await {
            Ok(streams) => return Ok((datagrams, streams)),
            // The port that the system chose for UDP is in use for TCP.
            Err(error) if tries > 0 && error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(error),
        }
    }
}

/// Accepts connections indefinitely, and serves several concurrently, up to the limit `at_once`.
/// Further connections wait.
pub(crate) async fn accept<F: Future<Output = ()> + Send + 'static>(
    streams: TcpListener,
    at_once: usize,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) {
    let seats = Arc::new(Semaphore::new(at_once));
    loop {
        let seat = Arc::clone(&seats).acquire_owned().await;
        match streams.accept().await {
            Ok((stream, from)) => {
                let serving = serve(stream, from);
                tokio::spawn(boxed(async move {
                    serving.await;
                    drop(seat);
                }));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Appends the default port to a host name or address, unless it already has a port, as in
/// `host:1`, `1.2.3.4:1` or `[::1]:1`.
pub(crate) fn with_port(name: &str, port: u16) -> String {
    match name.rsplit_once(':') {
        Some((host, _)) if host.contains(':') && !name.starts_with('[') => {
            format!("[{name}]:{port}")
        }
        Some((_, own)) if own.parse::<u16>().is_ok() => name.to_owned(),
        Some(_) | None => format!("{name}:{port}"),
    }
}

/// The delay after an error that would otherwise recur immediately.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);
/// Attempts to find a free port. On a typical host, one attempt in a few thousand fails.
const TRIES: u32 = 16;

#[cfg(test)]
mod tests {
    use super::with_port;

    #[test]
    fn default_port_is_added_only_where_there_is_none() {
        for name in ["host:1", "10.0.0.1:8301", "[::1]:8301"] {
            assert_eq!(with_port(name, 7), name);
        }
        let completed =
            ["host", "10.0.0.1", "::1", "[::1]", "fe80::1:2"].map(|it| with_port(it, 7));
        assert_eq!(completed, ["host:7", "10.0.0.1:7", "[::1]:7", "[::1]:7", "[fe80::1:2]:7"]);
    }
}
