//! Connects to another member. Its host name is resolved on every attempt ([`super::resolver`]).
//!
//! A member with several addresses is dialled at all of them concurrently, and the first connection
//! wins. If a name resolves to several addresses, the next one is tried when the previous one has
//! failed or takes longer than 250 ms.

use super::PeerSettings;
use super::link_context::{LinkContext, LinkEvent, WorkerRuntime};
use super::link_setup::{self, PendingLinkStream};
use super::resolver::Resolver;
use super::socket::LinkSocketParts;
use super::task::{self, LinkTaskParams};
use super::udp;
use broadcast::{Addresses, LinkId, PortId};
use socket2::{SockRef, TcpKeepalive};
use sockets::canonical_address;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Opens a server's connections to the other members. `quorate demo` routes them through a relay
/// that it can cut.
pub trait PeerDialer: std::fmt::Debug + Send + Sync {
    /// Connects to `host:port`.
    fn dial<'a>(&'a self, address: &'a str) -> PeerConnection<'a>;
}

/// A connection attempt of a [`PeerDialer`].
pub type PeerConnection<'a> = Pin<Box<dyn Future<Output = io::Result<TcpStream>> + Send + 'a>>;

/// Connects to the peer. On success it starts the link's task; otherwise it reports the error.
pub(super) async fn dial_peer(
    context: Arc<LinkContext>,
    worker_runtime: WorkerRuntime,
    id: LinkId,
    port_id: PortId,
    to: Addresses,
    own_port: Option<watch::Receiver<bool>>,
) {
    if let Some(mut is_bound) = own_port
        && is_bound.wait_for(|is_bound| *is_bound).await.is_err()
    {
        let reason = "this member's own port is not open".to_owned();
        return context
            .push_link_event(&worker_runtime.worker, LinkEvent::Down { link: id, reason });
    }
    if port_id.carries_datagrams() {
        return udp::track_link_address(&context, &worker_runtime, id, &to).await;
    }
    let made =
        match timeout(context.settings.connect_timeout, open_link_socket(&context, port_id, &to))
            .await
        {
            Ok(result) => result,
            Err(_) => {
                let after_ms = context.settings.connect_timeout.as_millis();
                Err(format!("no response from {} within {after_ms} ms", to.join(", ")))
            }
        };
    match made {
        Ok((opened, logs_in)) => {
            task::start_link(
                &context,
                &worker_runtime,
                LinkTaskParams { id, channel: port_id, opened, logs_in, permit: None },
            );
        }
        Err(reason) => {
            context.push_link_event(&worker_runtime.worker, LinkEvent::Down { link: id, reason })
        }
    }
}

async fn open_link_socket(
    context: &LinkContext,
    port_id: PortId,
    to: &Addresses,
) -> Result<(LinkSocketParts, Option<Vec<String>>), String> {
    let (stream, remote, logs_in) = connect(context, port_id, to).await?;
    Ok((LinkSocketParts::new(stream).map_err(|error| format!("{remote}: {error}"))?, logs_in))
}

/// Connects to the peer, and returns the connection and the peer's address. If the caller is to
/// authenticate later, this also returns the peer's host names, which it needs for that.
pub(super) async fn connect(
    context: &LinkContext,
    port_id: PortId,
    to: &Addresses,
) -> Result<(PendingLinkStream, SocketAddr, Option<Vec<String>>), String> {
    let (stream, address) = match context.settings.dialer.as_ref().zip(to.first()) {
        Some((dialer, first)) => {
            (dialer.dial(first).await.map_err(|error| format!("{first}: {error}"))?, first.as_str())
        }
        None => connect_any(&context.resolver, to).await?,
    };
    let text = |error: io::Error| error.to_string();
    set_socket_options(&stream, &context.settings).map_err(text)?;
    let remote = stream.peer_addr().map(canonical_address).map_err(text)?;
    let host = host_of(address);
    let others = to.iter().map(|address| host_of(address)).filter(|other| *other != host);
    let hosts: Vec<String> = std::iter::once(host).chain(others).map(str::to_owned).collect();
    let opened = async {
        let mut link_stream =
            link_setup::set_up_outgoing(context.settings.tls.as_ref(), stream, host).await?;
        let logs_in = match &context.settings.logins {
            Some(logins) => {
                let dialled = logins.authenticate_outgoing(port_id, &mut link_stream, &hosts).await;
                dialled.inspect_err(|error| context.log_login_failure(remote, error))?
            }
            None => false,
        };
        Ok((link_stream, remote, logs_in.then_some(hosts)))
    };
    opened.await.map_err(|error: io::Error| format!("{address}: {error}"))
}

/// The host in `host:port`, as it was written.
fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Sets the socket options of every link.
pub(super) fn set_socket_options(stream: &TcpStream, settings: &PeerSettings) -> io::Result<()> {
    stream.set_nodelay(true)?;
    platform::set_unacknowledged_timeout(stream, settings.unacknowledged_max)?;
    if settings.tcp_keepalive {
        SockRef::from(stream).set_tcp_keepalive(&TcpKeepalive::new())?;
    }
    Ok(())
}

/// Tries all addresses, and returns the first connection that is established, with its address.
pub(super) async fn connect_any<'a>(
    resolver: &Arc<Resolver>,
    to: &'a Addresses,
) -> Result<(TcpStream, &'a str), String> {
    let mut attempts = JoinSet::new();
    for index in 0..to.len() {
        let (resolver, to) = (Arc::clone(resolver), Arc::clone(to));
        attempts.spawn(async move {
            connect_to_host(&resolver, &to[index]).await.map(|stream| (stream, index))
        });
    }
    let mut reasons = Vec::new();
    while let Some(attempt) = attempts.join_next().await {
        match attempt.map_err(|error| error.to_string()).and_then(|result| result) {
            Ok((stream, index)) => return Ok((stream, &to[index])),
            Err(reason) => reasons.push(reason),
        }
    }
    Err(if reasons.is_empty() { "no address is known".to_owned() } else { reasons.join("; ") })
}

async fn connect_to_host(resolver: &Resolver, address: &str) -> Result<TcpStream, String> {
    let mut untried = resolver.resolve(address).await?.into_iter();
    let mut attempts = JoinSet::new();
    let mut last = String::new();
    loop {
        if let Some(next) = untried.next() {
            attempts.spawn(async move {
                TcpStream::connect(next).await.map_err(|error| format!("{next}: {error}"))
            });
        }
        let timeouts = if untried.len() > 0 { HEAD_START } else { Duration::MAX };
        match timeout(timeouts, attempts.join_next()).await {
            Ok(Some(Ok(Ok(stream)))) => return Ok(stream),
            Ok(Some(Ok(Err(reason)))) => last = reason,
            Ok(Some(Err(error))) => last = error.to_string(),
            Ok(None) => return Err(last),
            Err(_) => {}
        }
    }
}

/// How long to wait for one address of a host name before also trying the next address in parallel.
const HEAD_START: Duration = Duration::from_millis(250);
