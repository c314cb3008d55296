//! Ports that take both datagrams and connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;

/// Opens the same port for both. If the port is 0, any that is free for both will do.
pub(crate) async fn open(address: SocketAddr) -> io::Result<(UdpSocket, TcpListener)> {
    let mut tries = if address.port() == 0 { TRIES } else { 1 };
    loop {
        tries -= 1;
        let datagrams = UdpSocket::bind(address).await?;
        match TcpListener::bind(datagrams.local_addr()?).await {
            Ok(streams) => return Ok((datagrams, streams)),
            // Somebody else has a connection at the port that the system has chosen.
            Err(error) if tries > 0 && error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(error),
        }
    }
}

/// Accepts connections for ever, and serves so many at the same time. Further ones wait.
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
                tokio::spawn(async move {
                    serving.await;
                    drop(seat);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// After an error that would come again at once.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);
/// Each fails once in some thousand times on a usual host.
const TRIES: u32 = 16;
