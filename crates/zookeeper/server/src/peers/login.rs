//! SASL authentication between members, on new connections.
//!
//! As in ZooKeeper, a connecting member authenticates before it sends anything else. The exception
//! is the election port, where it first sends its id. The accepting member is not notified of a
//! connection until authentication is complete, so an unauthenticated peer cannot replace a
//! member's connection.
//!
//! While authentication is being rolled out in an ensemble, a member accepts both authenticated and
//! unauthenticated connections, and distinguishes them by their first bytes.

use super::link_setup::{PeerStream, PendingLinkStream};
use super::probe::PROBE_REQUEST;
use broadcast::PortId;
use sasl::members::{
    AuthStep, MemberAuthAcceptor, MemberAuthError, MemberAuthInitiator, MemberHosts,
};
use sasl::{Acceptor, Credentials, Initiator};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use wire::quorum::opening_len;

/// How members authenticate to each other.
#[derive(Debug)]
pub(crate) struct PeerAuthenticator {
    /// Verifies the credentials of connecting members.
    pub(crate) acceptor: Arc<dyn Acceptor>,
    /// The hosts on which members run. Kerberos tickets of other hosts are rejected.
    pub(crate) hosts: MemberHosts,
    /// Whether connecting members must authenticate.
    pub(crate) required: bool,
    /// This member's name and credentials; `None` if it does not authenticate to others.
    pub(crate) own_credentials: Option<Arc<dyn Credentials>>,
    /// The channel on which a member sends its id before it authenticates.
    pub(crate) id_before_auth_channel: Option<PortId>,
    /// The number of authentication attempts by peers so far, used to number them.
    pub(crate) count: AtomicU64,
}

/// A connection during authentication.
pub(super) trait LoginStream {
    /// Waits for bytes, and appends them. Returns false at the end of the stream.
    async fn read(&mut self, inbound: &mut Vec<u8>) -> io::Result<bool>;
    /// Sends all of these bytes.
    async fn write(&mut self, bytes: &[u8]) -> io::Result<()>;
}

impl LoginStream for PeerStream {
    async fn read(&mut self, inbound: &mut Vec<u8>) -> io::Result<bool> {
        let mut bytes = [0; 4096];
        let size = match self {
            PeerStream::Plain(stream) => stream.read(&mut bytes).await?,
            PeerStream::Tls(stream) => stream.read(&mut bytes).await?,
        };
        inbound.extend_from_slice(&bytes[..size]);
        Ok(size > 0)
    }

    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            PeerStream::Plain(stream) => stream.write_all(bytes).await,
            PeerStream::Tls(stream) => {
                stream.write_all(bytes).await?;
                stream.flush().await
            }
        }
    }
}

impl PeerAuthenticator {
    /// Authenticates on an outgoing connection. `hosts` are the peer's host names. Returns `true`
    /// if authentication is postponed because this member must send its id first. The link's task
    /// then has to authenticate.
    ///
    /// # Errors
    /// If the peer rejects the authentication, or the connection fails.
    pub(super) async fn authenticate_outgoing(
        &self,
        port_id: PortId,
        stream: &mut PendingLinkStream,
        hosts: &[String],
    ) -> io::Result<bool> {
        if self.id_before_auth_channel == Some(port_id) {
            return Ok(self.own_credentials.is_some());
        }
        self.log_in(&mut stream.stream, &mut stream.unread, hosts).await.map(|()| false)
    }

    /// Authenticates to the peer, if this member has credentials. `hosts` are the peer's names, the
    /// most likely first. `unread` receives any bytes that follow the authentication.
    ///
    /// # Errors
    /// If the peer rejects the authentication, or the connection fails.
    pub(super) async fn log_in(
        &self,
        stream: &mut impl LoginStream,
        unread: &mut Vec<u8>,
        hosts: &[String],
    ) -> io::Result<()> {
        let Some(own) = &self.own_credentials else { return Ok(()) };
        let (own, hosts) = (Arc::clone(own), hosts.to_vec());
        // Fetching a ticket from the Kerberos server may block.
        let begun = spawn_blocking(move || begin_login(&*own, &hosts));
        let client = match timeout(TICKET_WAIT_MAX, begun).await {
            Ok(begun) => begun??,
            Err(_) => return Err(io::Error::new(io::ErrorKind::TimedOut, NO_PROOF)),
        };
        let (mut login, first) = MemberAuthInitiator::new(client);
        stream.write(&first).await?;
        while send_login_step(stream, login.step(unread)).await? {
            if !stream.read(unread).await? {
                return Err(io::Error::new(io::ErrorKind::ConnectionAborted, NOT_ANSWERED));
            }
        }
        Ok(())
    }

    /// Waits for the peer to authenticate on an accepted connection. `fresh.unread` receives
    /// everything that the peer has sent apart from the authentication.
    ///
    /// # Errors
    /// If authentication is required and the peer does not authenticate, or the connection fails.
    pub(super) async fn authenticate_incoming(
        &self,
        port_id: PortId,
        link_stream: &mut PendingLinkStream,
    ) -> io::Result<()> {
        let PendingLinkStream { stream: line, unread } = link_stream;
        let is_election = self.id_before_auth_channel == Some(port_id);
        let opening =
            if is_election { read_opening_message(line, unread).await? } else { Vec::new() };
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let mut login = MemberAuthAcceptor::new(self.acceptor.begin(number.into()), self.required);
        while send_login_step(line, login.step(unread)).await? {
            let is_silent_so_far = unread.is_empty() && !self.required;
            let timeouts = if is_silent_so_far { SILENCE_MAX } else { Duration::MAX };
            let Ok(read) = timeout(timeouts, line.read(unread)).await else { break };
            if !read? {
                login.end().map_err(|error| io::Error::other(error.reason))?;
                break;
            }
        }
        unread.splice(0..0, opening);
        Ok(())
    }
}

/// Starts authentication, using the first of the peer's host names for which credentials are
/// available.
fn begin_login(own: &dyn Credentials, hosts: &[String]) -> io::Result<Box<dyn Initiator>> {
    let mut first = None;
    for host in hosts {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(io::Error::other)?;
        match own.begin(host, random) {
            Ok(client) => return Ok(client),
            Err(error) => first = first.or(Some(error)),
        }
    }
    Err(first.map_or_else(|| io::ErrorKind::NotFound.into(), io::Error::other))
}

/// Sends the output of one authentication step. Returns whether the exchange needs more bytes.
async fn send_login_step(
    stream: &mut impl LoginStream,
    step: Result<AuthStep, MemberAuthError>,
) -> io::Result<bool> {
    let (bytes, goes_on) = match step {
        Ok(AuthStep::Read) => return Ok(true),
        Ok(AuthStep::Send(bytes)) => (bytes, true),
        Ok(AuthStep::Proceed(bytes)) => (bytes, false),
        Err(MemberAuthError { final_packet, reason }) => {
            let _ = stream.write(&final_packet).await; // the rejection is the error to report
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
        }
    };
    if !bytes.is_empty() {
        stream.write(&bytes).await?;
    }
    Ok(goes_on)
}

/// Takes the opening message, in which a member sends its id. A malformed message is passed on, so
/// that the engine rejects it.
async fn read_opening_message(
    stream: &mut impl LoginStream,
    unread: &mut Vec<u8>,
) -> io::Result<Vec<u8>> {
    loop {
        let is_test = unread.starts_with(PROBE_REQUEST);
        match if is_test { Ok(Some(PROBE_REQUEST.len())) } else { opening_len(unread) } {
            Ok(Some(length)) => {
                let rest = unread.split_off(length);
                return Ok(std::mem::replace(unread, rest));
            }
            Ok(None) if stream.read(unread).await? => {}
            Ok(None) | Err(_) => return Ok(Vec::new()),
        }
    }
}

const NOT_ANSWERED: &str = "the peer closed the connection during authentication: does it have \
     quorum.auth.enableSasl=true?";
const NO_PROOF: &str = "no Kerberos ticket yet: is the KDC reachable?";
/// How long authentication waits for a Kerberos ticket. This is shorter than `cnxTimeout`, so that
/// the log reports the missing ticket instead of a connection timeout. If the ticket arrives later,
/// the next attempt uses it.
const TICKET_WAIT_MAX: Duration = Duration::from_secs(3);
/// If authentication is optional, how long to wait for a silent peer before admitting it
/// unauthenticated. On the election port some peers send nothing after their id, whereas a peer
/// that authenticates starts to do so immediately.
const SILENCE_MAX: Duration = Duration::from_secs(1);
