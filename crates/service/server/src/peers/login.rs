//! Logins between members, on new connections.
//!
//! A member that connects logs in before it says anything else, as ZooKeeper's members do. Only on
//! the port for elections it first says who it is. The member that accepts hears nothing of a
//! connection before its login is over, so a stranger cannot replace the connection of a member.
//!
//! While an ensemble changes from without logins to with them, a member accepts both. The first
//! bytes tell which.

use super::opening::{Fresh, Transport};
use broadcast::Channel;
use sasl::members::{Accepting, Dialling, Hosts, Next, NoLogin};
use sasl::{Acceptor, Credentials, Initiator};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use wire::quorum::opening_len;

/// How members log in to each other.
#[derive(Debug)]
pub(crate) struct PeerLogins {
    /// The members that can log in here.
    pub(crate) guests: Arc<dyn Acceptor>,
    /// The hosts on which members run. Tickets of others are refused.
    pub(crate) hosts: Hosts,
    /// Whether they must.
    pub(crate) required: bool,
    /// The name of this member, and what proves it; `None` if it does not log in at others.
    pub(crate) own: Option<Arc<dyn Credentials>>,
    /// The channel on which a member first says who it is, and then logs in.
    pub(crate) names_first: Option<Channel>,
    /// How many logins there were here, which numbers them.
    pub(crate) count: AtomicU64,
}

/// A connection during its login.
pub(super) trait Line {
    /// Waits for bytes, and appends them. Returns false at the end of the stream.
    async fn read(&mut self, inbound: &mut Vec<u8>) -> io::Result<bool>;
    /// Sends all of these bytes.
    async fn write(&mut self, bytes: &[u8]) -> io::Result<()>;
}

impl Line for Transport {
    async fn read(&mut self, inbound: &mut Vec<u8>) -> io::Result<bool> {
        let mut bytes = [0; 4096];
        let mut buffer = ReadBuf::new(&mut bytes);
        poll_fn(|cx| Pin::new(&mut *self).poll_read(cx, &mut buffer)).await?;
        inbound.extend_from_slice(buffer.filled());
        Ok(!buffer.filled().is_empty())
    }

    async fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let size = poll_fn(|cx| Pin::new(&mut *self).poll_write(cx, bytes)).await?;
            bytes = &bytes[size..];
        }
        poll_fn(|cx| Pin::new(&mut *self).poll_flush(cx)).await
    }
}

impl PeerLogins {
    /// Logs in on a connection that this server has made to a member with these names. Returns
    /// whether the link has yet to do that, because the member must say first who it is.
    ///
    /// # Errors
    /// If the other side refuses the login, or the connection fails.
    pub(super) async fn dialled(
        &self,
        channel: Channel,
        fresh: &mut Fresh,
        hosts: &[String],
    ) -> io::Result<bool> {
        if self.names_first == Some(channel) {
            return Ok(self.own.is_some());
        }
        self.log_in(&mut fresh.stream, &mut fresh.unread, hosts).await.map(|()| false)
    }

    /// Waits for the login on a connection that this server has accepted.
    ///
    /// # Errors
    /// If the other side does not log in and must, or the connection fails.
    pub(super) async fn accepted(&self, channel: Channel, fresh: &mut Fresh) -> io::Result<()> {
        let is_election = self.names_first == Some(channel);
        self.accept(&mut fresh.stream, &mut fresh.unread, is_election).await
    }

    /// Logs in at the other side, if this member has a name for that. `hosts` are the other's names,
    /// the likeliest one first, and `unread` is what came behind the login.
    ///
    /// # Errors
    /// If the other side refuses it, or the connection fails.
    pub(super) async fn log_in(
        &self,
        line: &mut impl Line,
        unread: &mut Vec<u8>,
        hosts: &[String],
    ) -> io::Result<()> {
        let Some(own) = &self.own else { return Ok(()) };
        let (own, hosts) = (Arc::clone(own), hosts.to_vec());
        // A ticket may have to come from a Kerberos server, and that blocks.
        let begun = spawn_blocking(move || begin(&*own, &hosts));
        let client = match timeout(PROOF_WAIT_MAX, begun).await {
            Ok(begun) => begun??,
            Err(_) => return Err(io::Error::new(io::ErrorKind::TimedOut, NO_PROOF)),
        };
        let (mut login, first) = Dialling::new(client);
        line.write(&first).await?;
        while exchange(line, login.step(unread)).await? {
            if !line.read(unread).await? {
                return Err(io::Error::new(io::ErrorKind::ConnectionAborted, NOT_ANSWERED));
            }
        }
        Ok(())
    }

    /// Waits for the login of the other side. With `is_election`, it first says who it is. `unread`
    /// is everything that it has said besides its login.
    ///
    /// # Errors
    /// If it does not log in and must, or the connection fails.
    async fn accept(
        &self,
        line: &mut impl Line,
        unread: &mut Vec<u8>,
        is_election: bool,
    ) -> io::Result<()> {
        let opening = if is_election { opening(line, unread).await? } else { Vec::new() };
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let mut login = Accepting::new(self.guests.begin(number.into()), self.required);
        while exchange(line, login.step(unread)).await? {
            let is_silent_so_far = unread.is_empty() && !self.required;
            let patience = if is_silent_so_far { SILENCE_MAX } else { Duration::MAX };
            let Ok(read) = timeout(patience, line.read(unread)).await else { break };
            if !read? {
                login.end().map_err(|no_login| io::Error::other(no_login.reason))?;
                break;
            }
        }
        unread.splice(0..0, opening);
        Ok(())
    }
}

/// Begins a login under the first name of the other side that there is proof for.
fn begin(own: &dyn Credentials, hosts: &[String]) -> io::Result<Box<dyn Initiator>> {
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

/// Sends what a side says. Returns whether its login needs more bytes.
async fn exchange(line: &mut impl Line, next: Result<Next, NoLogin>) -> io::Result<bool> {
    let (bytes, goes_on) = match next {
        Ok(Next::Read) => return Ok(true),
        Ok(Next::Send(bytes)) => (bytes, true),
        Ok(Next::GoOn(bytes)) => (bytes, false),
        Err(NoLogin { farewell, reason }) => {
            let _ = line.write(&farewell).await; // the reason counts
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
        }
    };
    if !bytes.is_empty() {
        line.write(&bytes).await?;
    }
    Ok(goes_on)
}

/// Takes the message by which a member says who it is. One that is malformed is left to the engine,
/// which refuses it.
async fn opening(line: &mut impl Line, unread: &mut Vec<u8>) -> io::Result<Vec<u8>> {
    loop {
        match opening_len(unread) {
            Ok(Some(length)) => {
                let rest = unread.split_off(length);
                return Ok(std::mem::replace(unread, rest));
            }
            Ok(None) if line.read(unread).await? => {}
            Ok(None) | Err(_) => return Ok(Vec::new()),
        }
    }
}

const NOT_ANSWERED: &str = "the peer closed the connection during authentication: does it have \
     quorum.auth.enableSasl=true?";
const NO_PROOF: &str = "no Kerberos ticket yet: is the KDC reachable?";
/// How long a login waits for a ticket: less than `cnxTimeout`, so that the log says what is missing.
/// A later login finds the ticket if it has come meanwhile.
const PROOF_WAIT_MAX: Duration = Duration::from_secs(3);
/// How long a member that need not log in may be silent before it is let in without a login. In an
/// election some have nothing more to say; those that log in begin at once.
const SILENCE_MAX: Duration = Duration::from_secs(1);
