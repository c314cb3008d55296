//! Requests between agents over TCP: one connection per request, with one frame in each direction.
//!
//! ```text
//! | length of the message 3 | kind 1 | the message, encrypted |   little-endian
//! ```
//!
//! A connection to a server begins with such a header too, and then has
//! [its own frames](crate::servers).

use bytes::Bytes;
use keyring::{Keyring, MessagePurpose};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use swim::RequestFailure;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

/// The component of an agent that a request is addressed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RpcKind {
    Gossip = 0,
    /// A request for the components above gossip: see [`crate::host::peer_requests`].
    PeerMessage = 1,
}

/// How a connection to a server continues after its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerTransport {
    Tcp = 2,
    Tls = 3,
}

impl ServerTransport {
    pub(crate) fn header(self) -> [u8; 4] {
        [0, 0, 0, self as u8]
    }
}

/// What another agent has opened a connection for.
pub(crate) enum IncomingConnection {
    Request(IncomingRequest),
    ToServer(TcpStream, ServerTransport),
}

impl IncomingConnection {
    /// Reads the beginning of a connection. `None` if a request cannot be decrypted or does not
    /// arrive in time.
    pub(crate) async fn read(mut stream: TcpStream, keys: &Keyring) -> Option<IncomingConnection> {
        let head = timeout(IO_TIMEOUT, stream.read_u32_le()).await.ok()?.ok()?;
        for transport in [ServerTransport::Tcp, ServerTransport::Tls] {
            if head.to_le_bytes() == transport.header() {
                return Some(IncomingConnection::ToServer(stream, transport));
            }
        }
        let (kind, sealed) = timeout(IO_TIMEOUT, read_frame(&mut stream, head)).await.ok()?.ok()?;
        let payload = keys.open(kind.encryption_purpose(), &sealed)?.into();
        Some(IncomingConnection::Request(IncomingRequest { stream, sealed, kind, payload }))
    }
}

impl RpcKind {
    const fn encryption_purpose(self) -> MessagePurpose<'static> {
        match self {
            RpcKind::Gossip => MessagePurpose::Question,
            RpcKind::PeerMessage => MessagePurpose::Letter,
        }
    }
}

/// Sends a request to another agent and waits for the response.
///
/// # Errors
/// How the request failed. The kind of failure indicates the state of the other agent.
pub(crate) async fn send_request(
    to: SocketAddr,
    kind: RpcKind,
    question: &[u8],
    within: Duration,
    keys: &Keyring,
) -> Result<Bytes, RequestFailure> {
    let end = Instant::now() + within;
    // The response may take long, but connecting must be quick.
    let mut stream = match timeout(within.min(CONNECT_MAX), TcpStream::connect(to)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            return Err(RequestFailure::Refused);
        }
        Ok(Err(_)) | Err(_) => return Err(RequestFailure::Unreachable),
    };
    let exchange = async {
        let sealed = keys.seal(kind.encryption_purpose(), question);
        write_frame(&mut stream, kind, &sealed).await.ok()?;
        let head = stream.read_u32_le().await.ok()?;
        let (_, answer) = read_frame(&mut stream, head).await.ok()?;
        keys.open(MessagePurpose::Answer(&sealed), &answer)
    };
    let answer = timeout_at(end, exchange).await.ok().flatten();
    answer.map(Bytes::from).ok_or(RequestFailure::Stalled)
}

/// A received request and its connection.
pub(crate) struct IncomingRequest {
    stream: TcpStream,
    sealed: Vec<u8>,
    pub(crate) kind: RpcKind,
    pub(crate) payload: Bytes,
}

impl IncomingRequest {
    /// Sends the response.
    pub(crate) async fn respond(mut self, answer: &[u8], keys: &Keyring) {
        let answer = keys.seal(MessagePurpose::Answer(&self.sealed), answer);
        // If the requester has disconnected, it will retry.
        let _ = timeout(IO_TIMEOUT, write_frame(&mut self.stream, self.kind, &answer)).await;
    }
}

async fn write_frame(stream: &mut TcpStream, kind: RpcKind, message: &[u8]) -> io::Result<()> {
    let length = u32::try_from(message.len()).map_err(io::Error::other)?;
    if length > FRAME_MAX {
        return Err(io::Error::other("the message is too long"));
    }
    let mut frame = Vec::with_capacity(4 + message.len());
    frame.extend_from_slice(&(length | (kind as u32) << 24).to_le_bytes());
    frame.extend_from_slice(message);
    stream.write_all(&frame).await
}

/// Reads the rest of a frame. The buffer grows with the bytes received, not with the declared length.
async fn read_frame(stream: &mut TcpStream, head: u32) -> io::Result<(RpcKind, Vec<u8>)> {
    let kind = match head >> 24 {
        0 => RpcKind::Gossip,
        1 => RpcKind::PeerMessage,
        _ => return Err(io::Error::other("not an agent frame")),
    };
    let length = u64::from(head & FRAME_MAX);
    let mut message = Vec::new();
    stream.take(length).read_to_end(&mut message).await?;
    if message.len() as u64 == length {
        Ok((kind, message))
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

/// The maximum frame length, in bytes: several times the largest response of an agent.
pub(crate) const FRAME_MAX: u32 = (1 << 24) - 1;
/// The connect timeout. It is long enough for the operating system to retry the connection once.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// The timeout for reading a request, and for writing its response.
const IO_TIMEOUT: Duration = Duration::from_secs(10);
