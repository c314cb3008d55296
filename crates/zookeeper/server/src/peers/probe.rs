//! Test connections to another member's ports, for `qsts` and `quorate recover`.
//!
//! An open connection proves nothing, because the connections between followers are idle and
//! outlast a partition. A test therefore opens a new one in the same way as the engine, with TLS
//! and authentication. It sends [`PROBE_REQUEST`], and the other member's driver responds with a
//! [`ProbeResponse`]. Its engine sees only a connection that closes without data.

use super::dial;
use super::link_context::LinkContext;
use super::link_setup::PendingLinkStream;
use super::login::LoginStream;
use broadcast::{Addresses, EngineKind};
use bytes::Bytes;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use wire::quorum::ServerSpec;

/// A member's response to a test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProbeResponse {
    pub(crate) id: i64,
    /// Whether the member is part of a quorum.
    pub(crate) serves: bool,
    /// Whether the member knows of any committed transaction.
    pub(crate) has_data: bool,
}

/// The result of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProbeResult {
    Responded(ProbeResponse),
    /// The port accepted the connection and closed it, as ZooKeeper and earlier releases do.
    Closed,
    /// The test failed, but the port accepts connections. The member may be paused, or may reject
    /// this server's credentials. Only a test before a recovery tells this from `Failed`.
    FailedOnOpenPort(String),
    Failed(String),
}

/// The member to test.
#[derive(Clone, Debug)]
pub(crate) struct ProbeTarget {
    server: ServerSpec,
    engine: EngineKind,
    /// Whether to omit the test of a ZAB member's quorum port. A leader would log that test.
    skips_quorum_port: bool,
    /// The timeout for each port.
    time_max: Duration,
    /// Whether to check after a failure if the port accepts connections.
    detects_open_port: bool,
}

impl ProbeResponse {
    pub(super) fn encode(self) -> Bytes {
        let flags = u8::from(self.serves) | u8::from(self.has_data) << 1;
        [&PROBE_REQUEST[..], &self.id.to_be_bytes(), &[flags]].concat().into()
    }

    fn decode(bytes: &[u8]) -> Option<ProbeResponse> {
        let (id, rest) = bytes.strip_prefix(PROBE_REQUEST)?.split_first_chunk()?;
        let flags = rest.first()?;
        let id = i64::from_be_bytes(*id);
        Some(ProbeResponse { id, serves: flags & 1 != 0, has_data: flags & 2 != 0 })
    }
}

impl ProbeTarget {
    pub(crate) fn new(server: &ServerSpec, engine: EngineKind, leader: Option<i64>) -> ProbeTarget {
        ProbeTarget {
            server: server.clone(),
            engine,
            skips_quorum_port: leader == Some(server.id()),
            time_max: TIME_MAX,
            detects_open_port: false,
        }
    }

    /// For finding out whether the member runs at all. That needs only its first port, and a member
    /// that fails the test must not pass for a stopped one.
    pub(super) fn for_recovery(server: &ServerSpec, engine: EngineKind) -> ProbeTarget {
        ProbeTarget {
            server: server.clone(),
            engine,
            skips_quorum_port: true,
            time_max: RECOVERY_TIME_MAX,
            detects_open_port: true,
        }
    }

    fn timeout_message(&self, address: &str) -> String {
        format!("no response from {address} within {} s", self.time_max.as_secs())
    }

    pub(super) async fn probe(&self, context: &LinkContext) -> ProbeResult {
        let is_zab = self.engine == EngineKind::Zab;
        let all = self.server.addresses().iter();
        let ports = all.map(|it| if is_zab { it.election() } else { it.quorum() }.to_string());
        let ports: Addresses = ports.collect();
        let test = async {
            let (remote, result) = connect_and_probe(context, &ports).await?;
            if let ProbeResult::Responded(ProbeResponse { id, .. }) = result
                && id != self.server.id()
            {
                return Err(format!("{remote} belongs to member {id}"));
            }
            Ok((remote, result))
        };
        let tested = timeout(self.time_max, test).await;
        let tested = tested.unwrap_or_else(|_| Err(self.timeout_message(&ports.join(", "))));
        match tested {
            Ok((remote, result)) if is_zab && !self.skips_quorum_port => {
                self.reach_quorum_port(remote).await.map_or_else(ProbeResult::Failed, |()| result)
            }
            Ok((_, result)) => result,
            Err(reason) if self.detects_open_port && accepts_connections(context, &ports).await => {
                ProbeResult::FailedOnOpenPort(reason)
            }
            Err(reason) => ProbeResult::Failed(reason),
        }
    }

    /// A ZAB member opens its quorum port only when it has been elected. Until then, a refused
    /// connection shows that packets reach the port.
    async fn reach_quorum_port(&self, election: SocketAddr) -> Result<(), String> {
        let mut all = self.server.addresses().iter();
        let Some(address) = all.find(|it| it.election_port == election.port()) else {
            return Ok(());
        };
        let mut port = election;
        port.set_port(address.quorum_port);
        match timeout(self.time_max, TcpStream::connect(port)).await {
            Ok(Err(error)) if error.kind() != ErrorKind::ConnectionRefused => {
                Err(format!("{port}: {error}"))
            }
            Ok(_) => Ok(()),
            Err(_) => Err(self.timeout_message(&port.to_string())),
        }
    }
}

async fn accepts_connections(context: &LinkContext, ports: &Addresses) -> bool {
    matches!(timeout(TIME_MAX, dial::connect_any(&context.resolver, ports)).await, Ok(Ok(_)))
}

/// Returns the address that accepted the connection, and the response.
async fn connect_and_probe(
    context: &LinkContext,
    ports: &Addresses,
) -> Result<(SocketAddr, ProbeResult), String> {
    // ZAB's election port has the same channel number as the only port of the other engines.
    let (mut stream, remote, logs_in) = dial::connect(context, zab::ELECTION, ports).await?;
    match exchange_probe(context, &mut stream, logs_in).await {
        Ok(Some(response)) => Ok((remote, ProbeResult::Responded(response))),
        Err(error) if !CONNECTION_CLOSED_ERRORS.contains(&error.kind()) => {
            Err(format!("{remote}: {error}"))
        }
        Ok(None) | Err(_) => Ok((remote, ProbeResult::Closed)),
    }
}

async fn exchange_probe(
    context: &LinkContext,
    PendingLinkStream { stream, unread }: &mut PendingLinkStream,
    logs_in: Option<Vec<String>>,
) -> io::Result<Option<ProbeResponse>> {
    stream.write(PROBE_REQUEST).await?;
    if let (Some(logins), Some(hosts)) = (&context.settings.logins, logs_in) {
        logins.log_in(stream, unread, &hosts).await?;
    }
    while unread.len() < RESPONSE_BYTES && stream.read(unread).await? {}
    Ok(ProbeResponse::decode(unread))
}

/// No engine begins a connection with these bytes. ZAB reads them as an unknown protocol version,
/// and the other engines as an oversized frame, so an earlier release closes the connection.
pub(super) const PROBE_REQUEST: &[u8; 8] = b"\xffQUORATE";
const RESPONSE_BYTES: usize = PROBE_REQUEST.len() + 9;
/// The usual timeout. It leaves time to retransmit a lost SYN.
const TIME_MAX: Duration = Duration::from_secs(3);
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(10);
/// The errors that mean that the other side has closed the connection.
const CONNECTION_CLOSED_ERRORS: [ErrorKind; 4] = [
    ErrorKind::ConnectionReset,
    ErrorKind::ConnectionAborted,
    ErrorKind::BrokenPipe,
    ErrorKind::UnexpectedEof,
];
