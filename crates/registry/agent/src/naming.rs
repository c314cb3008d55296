//! Serves DNS over UDP and TCP.

use crate::centres::Datacenters;
use crate::host::Host;
use crate::peer_requests::Query;
use crate::ports;
use crate::start::StartError;
use dns::{NameServer, Transport};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::Semaphore;

/// The DNS server of an agent.
#[derive(Clone, Debug)]
pub(crate) struct DnsServer(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    host: Host,
    centres: Datacenters,
    names: Mutex<NameServer>,
    /// Limits the UDP queries that are being forwarded to other datacenters.
    away: Arc<Semaphore>,
}

impl DnsServer {
    pub(crate) fn new(host: Host, centres: Datacenters, names: NameServer) -> DnsServer {
        let away = Arc::new(Semaphore::new(AWAY_MAX));
        DnsServer(Arc::new(Shared { host, centres, names: Mutex::new(names), away }))
    }

    /// Binds the DNS port and starts serving.
    pub(crate) async fn open(&self, address: SocketAddr) -> Result<SocketAddr, StartError> {
        let failed = |error| StartError::Names(address, error);
        let (datagrams, streams) = ports::open(address).await.map_err(failed)?;
        let both = datagrams.local_addr().map_err(failed)?;
        tokio::spawn(self.clone().receive_datagrams(datagrams.into()));
        let naming = self.clone();
        tokio::spawn(ports::accept(streams, CONNECTIONS_MAX, move |stream, _| {
            let naming = naming.clone();
            async move {
                // The client has disconnected or timed out.
                let _ = naming.converse(stream).await;
            }
        }));
        Ok(both)
    }

    /// Resolves a query in the local datacenter. `None` if the message needs no response.
    pub(crate) fn look_up(&self, transport: Transport, query: &[u8]) -> Option<Vec<u8>> {
        self.0.host.with_registry(|registry, _, _| self.names().answer(registry, transport, query))
    }

    fn names(&self) -> MutexGuard<'_, NameServer> {
        self.0.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forwards a query to the datacenter that it names.
    async fn ask_others(&self, datacenter: &str, by: Transport, query: &[u8]) -> Option<Vec<u8>> {
        let query = Query { message: query.to_vec().into(), is_by_tcp: by == Transport::Tcp };
        self.0.centres.query(datacenter, query).await
    }

    async fn receive_datagrams(self, datagrams: Arc<UdpSocket>) {
        let mut buffer = vec![0; QUERY_MAX];
        loop {
            match datagrams.recv_from(&mut buffer).await {
                Ok((length, from)) => {
                    self.handle_datagram(&datagrams, from, &buffer[..length]).await
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot receive DNS queries");
                    tokio::time::sleep(ports::PAUSE).await;
                }
            }
        }
    }

    async fn handle_datagram(&self, datagrams: &Arc<UdpSocket>, from: SocketAddr, query: &[u8]) {
        let Some(answer) = self.look_up(Transport::Udp, query) else { return };
        // A client that gets no response retries, so send errors can be ignored.
        if let Some(datacenter) = self.elsewhere(&answer, query)
            && let Ok(seat) = Arc::clone(&self.0.away).try_acquire_owned()
        {
            let (naming, datagrams, query) = (self.clone(), Arc::clone(datagrams), query.to_vec());
            tokio::spawn(async move {
                let told = naming.ask_others(&datacenter, Transport::Udp, &query).await;
                let _ = datagrams.send_to(&told.unwrap_or(answer), from).await;
                drop(seat);
            });
        } else {
            let _ = datagrams.send_to(&answer, from).await;
        }
    }

    /// The name of the remote datacenter to forward a query to. `Some` only if the local server
    /// refused the query because the query names another datacenter.
    fn elsewhere(&self, answer: &[u8], query: &[u8]) -> Option<String> {
        let is_refused = answer.get(3).is_some_and(|flags| flags & RCODE == REFUSED);
        if is_refused { self.names().datacenter(query) } else { None }
    }

    /// Serves the length-prefixed queries of one TCP connection.
    async fn converse(self, mut stream: TcpStream) -> io::Result<()> {
        loop {
            let length = tokio::time::timeout(SILENCE_MAX, stream.read_u16()).await??;
            let mut query = vec![0; usize::from(length)];
            tokio::time::timeout(SILENCE_MAX, stream.read_exact(&mut query)).await??;
            let Some(mut answer) = self.look_up(Transport::Tcp, &query) else { return Ok(()) };
            if let Some(datacenter) = self.elsewhere(&answer, &query)
                && let Some(told) = self.ask_others(&datacenter, Transport::Tcp, &query).await
            {
                answer = told;
            }
            let length = u16::try_from(answer.len()).map_err(io::Error::other)?;
            let framed = [&length.to_be_bytes()[..], &answer].concat();
            tokio::time::timeout(SILENCE_MAX, stream.write_all(&framed)).await??;
        }
    }
}

/// The mask of the response code in the fourth byte of a header, followed by the code REFUSED.
const RCODE: u8 = 15;
const REFUSED: u8 = 5;
/// The largest UDP query that is read, in bytes.
const QUERY_MAX: usize = 4096;
/// The timeout for each read and write on a TCP connection.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The maximum number of concurrent connections. Further connections wait.
const CONNECTIONS_MAX: usize = 256;
/// How many UDP queries may wait for other datacenters. Further queries are refused.
const AWAY_MAX: usize = 256;
