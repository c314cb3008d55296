//! The setup of a new connection before its link starts: TLS, then authentication.
//!
//! The settings determine whether this server uses TLS on outgoing connections, and which kinds of
//! incoming connection it accepts. While an ensemble is migrating from plaintext to TLS, its
//! members accept both kinds, and distinguish them by their first bytes. As in ZooKeeper, a
//! connection that stays silent for too long is treated as plaintext. From then on, only the
//! member's own timeouts apply to that connection.

use crate::process::sync::lock;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How connections between members are encrypted.
#[derive(Debug)]
pub(crate) struct PeerTlsConfig {
    /// The TLS configuration for outgoing connections; `None` if they are plaintext.
    pub(crate) client: Option<tls::Client>,
    /// The TLS configuration for accepted connections.
    pub(crate) server: tls::Server,
    /// Whether plaintext connections are also accepted.
    pub(crate) accepts_plain: bool,
    /// How long to wait for the first bytes, if both TLS and plaintext are accepted.
    pub(crate) detection_timeout: Duration,
    /// A name that every member's certificate must have.
    pub(crate) member_name: Option<String>,
    /// The hosts in the current server lines.
    pub(crate) hosts: Mutex<Vec<String>>,
}

/// A connection whose link has not started yet. Bytes read past the end of authentication go into
/// `unread`, and become the link's first input.
#[derive(Debug)]
pub(super) struct PendingLinkStream {
    pub(super) stream: PeerStream,
    pub(super) unread: Vec<u8>,
}

/// The stream of a new connection.
#[derive(Debug)]
pub(super) enum PeerStream {
    Plain(TcpStream),
    Tls(Box<tls::Stream<TcpStream>>),
}

/// Sets up an outgoing connection. `host` is the peer's name or address, as written in the
/// configuration.
pub(super) async fn set_up_outgoing(
    tls: Option<&Arc<PeerTlsConfig>>,
    stream: TcpStream,
    host: &str,
) -> io::Result<PendingLinkStream> {
    let stream = match tls.and_then(|tls| tls.client.as_ref()) {
        None => PeerStream::Plain(stream),
        Some(key) => {
            let address = stream.peer_addr()?.ip();
            PeerStream::Tls(Box::new(key.connect_member(stream, host, address).await?.into()))
        }
    };
    require_member_name(tls, &stream)?;
    Ok(PendingLinkStream { stream, unread: Vec::new() })
}

/// Sets up an accepted connection.
pub(super) async fn set_up_incoming(
    tls: Option<&Arc<PeerTlsConfig>>,
    stream: TcpStream,
    remote: SocketAddr,
) -> io::Result<PendingLinkStream> {
    let stream = match tls {
        None => PeerStream::Plain(stream),
        Some(tls) => accept_tls(tls, stream, remote.ip()).await?,
    };
    require_member_name(tls, &stream)?;
    Ok(PendingLinkStream { stream, unread: Vec::new() })
}

fn require_member_name(tls: Option<&Arc<PeerTlsConfig>>, stream: &PeerStream) -> io::Result<()> {
    if let Some(name) = tls.and_then(|tls| tls.member_name.as_ref())
        && let PeerStream::Tls(stream) = stream
    {
        tls::require_peer_name(stream.get_ref().1, name)?;
    }
    Ok(())
}

async fn accept_tls(
    tls: &PeerTlsConfig,
    stream: TcpStream,
    remote: IpAddr,
) -> io::Result<PeerStream> {
    let is_tls = timeout(tls.detection_timeout, tls::detect(&stream)).await;
    if !is_tls.unwrap_or(Ok(false))? {
        if tls.accepts_plain {
            return Ok(PeerStream::Plain(stream));
        }
        let has_ended = stream.peek(&mut [0]).await? == 0;
        return Err(if has_ended {
            io::ErrorKind::UnexpectedEof.into()
        } else {
            plaintext_rejected_error()
        });
    }
    let hosts = lock(&tls.hosts).clone();
    Ok(PeerStream::Tls(Box::new(tls.server.accept_member(stream, remote, &hosts).await?.into())))
}

fn plaintext_rejected_error() -> io::Error {
    let cause = "the peer sent plaintext, but this server accepts only TLS: set sslQuorum=true on \
                 the peer, or portUnification=true here during the transition";
    io::Error::new(io::ErrorKind::InvalidData, cause)
}
