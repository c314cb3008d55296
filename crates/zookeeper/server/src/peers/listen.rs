//! Accepts connections from other members.
//!
//! One task owns all sockets of a channel. The sockets are closed when the task ends, so a new task
//! for the same port only has to wait for the old task to end.

use super::dial::set_socket_options;
use super::link_context::{LinkContext, LinkEvent, WorkerRuntime};
use super::link_setup;
use super::resolver::Resolver;
use super::socket::LinkSocketParts;
use super::task::{self, AcceptPermit, LinkTaskParams};
use super::udp;
use crate::process::log_limiter::LogLimiter;
use crate::process::sync::lock;
use broadcast::{Addresses, LinkId, PortId};
use rustix::io::Errno;
use sockets::canonical_address;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// One generation of a port's listener. It lasts until its task is aborted.
#[derive(Debug)]
pub(super) struct PeerListener {
    pub(super) context: Arc<LinkContext>,
    pub(super) worker_runtime: WorkerRuntime,
    pub(super) channel: PortId,
    pub(super) generation: u64,
    pub(super) addresses: Addresses,
    /// Set once the addresses are bound.
    pub(super) is_bound: watch::Sender<bool>,
}

impl PeerListener {
    /// Waits until the previous listener task (`before`) has closed its sockets, then binds new
    /// sockets and accepts connections.
    pub(super) async fn run(self, before: Option<JoinHandle<()>>) {
        if let Some(before) = before {
            let _ = before.await; // it was aborted
        }
        if let Err(reason) = self.listen().await {
            let PeerListener {
                context,
                worker_runtime,
                channel: port_id,
                generation: listening,
                ..
            } = self;
            context.push_link_event(
                &worker_runtime.worker,
                LinkEvent::ListenFailed { channel: port_id, listening, reason },
            );
        }
    }

    async fn listen(&self) -> Result<(), String> {
        if self.channel.carries_datagrams() {
            return udp::listen(self).await;
        }
        let listeners = bind_all(&self.context.resolver, &self.addresses).await?;
        self.is_bound.send_replace(true);
        self.accept_all(&listeners).await;
        Ok(())
    }

    async fn accept_all(&self, listeners: &[TcpListener]) {
        let mut quiet = LogLimiter::default();
        loop {
            match accept_from_any(listeners).await {
                Ok((stream, remote)) => {
                    let remote = canonical_address(remote);
                    if let Err(error) = self.start_accepted_link(stream, remote, &mut quiet) {
                        tracing::debug!(
                            %remote, %error, "a peer disconnected before it was accepted"
                        );
                    }
                }
                Err(error) => handle_accept_error(&error, &mut quiet).await,
            }
        }
    }

    fn start_accepted_link(
        &self,
        stream: TcpStream,
        remote: SocketAddr,
        quiet: &mut LogLimiter,
    ) -> io::Result<()> {
        let Some(permit) = AcceptPermit::acquire(&self.context, self.generation) else {
            if let Some(more) = quiet.try_log() {
                tracing::warn!(
                    more, %remote, "too many connections to the quorum or election port"
                );
            }
            return Ok(());
        };
        set_socket_options(&stream, &self.context.settings)?;
        let place = self.context.next_runtime().clone();
        let stream = {
            let stream = stream.into_std()?;
            let _there = place.runtime.enter();
            TcpStream::from_std(stream)?
        };
        let id = self.context.next_accepted_link_id();
        tracing::debug!(link = id.0, channel = self.channel.0, %remote, "accepted a connection");
        let accepted = AcceptedConnection {
            context: Arc::clone(&self.context),
            id,
            channel: self.channel,
            permit,
        };
        let runtime = place.runtime.clone();
        runtime.spawn(accepted.open(place, stream, remote));
        Ok(())
    }
}

/// An accepted connection whose link has not started.
struct AcceptedConnection {
    context: Arc<LinkContext>,
    id: LinkId,
    channel: PortId,
    permit: AcceptPermit,
}

impl AcceptedConnection {
    /// Starts the link, after authenticating the peer if that is required. The member is not
    /// notified of a connection that fails before its link starts.
    async fn open(self, place: WorkerRuntime, stream: TcpStream, remote: SocketAddr) {
        let AcceptedConnection { context, id, channel: port_id, permit } = self;
        let settings = &context.settings;
        let opened = async {
            let mut link_stream =
                link_setup::set_up_incoming(settings.tls.as_ref(), stream, remote).await?;
            if let Some(logins) = &settings.logins {
                logins.authenticate_incoming(port_id, &mut link_stream).await?;
            }
            LinkSocketParts::new(link_stream)
        };
        let opened = timeout(settings.connect_timeout, opened).await;
        match opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(opened) => {
                task::start_link(
                    &context,
                    &place,
                    LinkTaskParams {
                        id,
                        channel: port_id,
                        opened,
                        logs_in: None,
                        permit: Some(permit),
                    },
                );
            }
            // Typical of probes that only check whether the port is open.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                tracing::debug!(%remote, "a connection closed during its handshake");
            }
            Err(error) => {
                if let Some(more) = lock(&context.rejection_log).try_log() {
                    tracing::warn!(more, %remote, %error, "refused a member's connection");
                }
            }
        }
    }
}

async fn accept_from_any(listeners: &[TcpListener]) -> io::Result<(TcpStream, SocketAddr)> {
    poll_fn(|cx| {
        let mut accepted = listeners.iter().map(|listener| listener.poll_accept(cx));
        accepted.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

/// Backs off briefly after an error, which may be transient. When file descriptors or memory run
/// out, the connection stays in the backlog.
async fn handle_accept_error(error: &io::Error, quiet: &mut LogLimiter) {
    if let Some(Errno::INTR | Errno::CONNABORTED | Errno::PROTO) = Errno::from_io_error(error) {
        return;
    }
    if let Some(more) = quiet.try_log() {
        tracing::error!(
            more, %error, "cannot accept a member's connection; is the open file limit too low?"
        );
    }
    tokio::time::sleep(BACK_OFF).await;
}

/// Binds all addresses. Fails if another program is using one of them. An address that cannot be
/// bound for any other reason is skipped, as long as at least one remains.
async fn bind_all(resolver: &Resolver, addresses: &Addresses) -> Result<Vec<TcpListener>, String> {
    let (mut listeners, mut missing) = (Vec::new(), Vec::new());
    for address in addresses.iter() {
        let resolved = match resolver.resolve(address).await {
            Ok(resolved) => resolved,
            Err(reason) => {
                missing.push(reason);
                continue;
            }
        };
        for one in resolved {
            match bind(one) {
                Ok(listener) => listeners.push(listener),
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                    return Err(format!("{one}: {error}: is another server using it?"));
                }
                Err(error) => missing.push(format!("{one}: {error}")),
            }
        }
    }
    if listeners.is_empty() {
        return Err(missing.join("; "));
    }
    for reason in missing {
        tracing::warn!(reason, "cannot listen on a quorum or election address");
    }
    Ok(listeners)
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::from_std(sockets::listen(address, LISTEN_BACKLOG, false)?)
}

/// The listen backlog: more than enough for all other members to connect at once.
const LISTEN_BACKLOG: i32 = 128;
/// The delay before a retry after an error that does not clear immediately.
const BACK_OFF: Duration = Duration::from_millis(100);
