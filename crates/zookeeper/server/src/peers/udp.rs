//! The datagram port between members, and its links.
//!
//! The driver owns the sockets, and does all sending and reading. A task does nothing but notify
//! the driver when the sockets are readable. So no lock is needed. While the member is busy, unread
//! datagrams wait in the kernel's bounded buffer. The `datagrams` crate encrypts outgoing
//! datagrams, and drops incoming ones from unknown senders.

use super::link_context::{LinkContext, LinkEvent, WorkerRuntime};
use super::listen::PeerListener;
use super::resolver::REFRESH_INTERVAL;
use crate::process::log_limiter::LogLimiter;
use base::NodeId;
use broadcast::{Addresses, LinkId, PortId};
use bytes::Bytes;
use datagrams::{Options, PortCounters, PortEvent, UdpEndpoint};
use keyring::Keyring;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_blocking};

/// An open port.
#[derive(Debug)]
pub(crate) struct UdpTransport {
    pub(super) channel: PortId,
    /// The link on which all datagrams are received.
    pub(super) receive_link: LinkId,
    port: UdpEndpoint,
    /// The group address on which all members receive, if there is one.
    group: Option<SocketAddr>,
    send_links: BTreeMap<LinkId, UdpSendLink>,
    /// Signals to the task that the driver has read from the port, so that the task may notify the
    /// driver again.
    was_read: Arc<Notify>,
    /// Empty between reads. Kept to reuse its allocation.
    events: Vec<PortEvent>,
    error_log: LogLimiter,
    /// When the port may repeat errors that it has already reported.
    next_reminder: Instant,
    /// The number of datagrams from unknown senders that have been logged.
    unknown_senders: u64,
}

/// A link that sends to one address.
#[derive(Debug)]
struct UdpSendLink {
    to: SocketAddr,
    /// The frames that the member has sent since the last flush.
    frames: Vec<Bytes>,
}

impl UdpTransport {
    /// Adds a link that sends to this address, or changes the link's address. Returns whether the
    /// link is new.
    pub(super) fn add_link(&mut self, link: LinkId, to: SocketAddr) -> bool {
        let before = self.send_links.insert(link, UdpSendLink { to, frames: Vec::new() });
        self.set_addresses();
        before.is_none()
    }

    /// Closes a link, if it belongs to this port.
    pub(super) fn close_link(&mut self, link: LinkId) {
        if self.send_links.contains_key(&link) {
            self.flush();
            self.send_links.remove(&link);
            self.set_addresses();
        }
    }

    /// Gives the port the addresses of the links. The port expects member ids, but only the engine
    /// knows which member a link leads to. So link ids are passed in their place.
    fn set_addresses(&mut self) {
        let single =
            self.send_links.iter().filter(|(_, send_link)| Some(send_link.to) != self.group);
        self.port
            .set_members(&single.map(|(link, send_link)| (NodeId(link.0), send_link.to)).collect());
    }

    /// Buffers a datagram; [`UdpTransport::flush`] sends it.
    pub(super) fn send(&mut self, link: LinkId, frame: Bytes) {
        if let Some(send_link) = self.send_links.get_mut(&link) {
            send_link.frames.push(frame);
        }
    }

    /// Sends the buffered datagrams link by link, so that one system call sends many datagrams.
    /// Datagrams for the group address are sent first, because otherwise a token would overtake the
    /// packets that precede it.
    pub(super) fn flush(&mut self) {
        let UdpTransport { port: endpoint, group, send_links, .. } = self;
        for send_link in send_links.values_mut().filter(|send_link| Some(send_link.to) == *group) {
            send_link
                .frames
                .drain(..)
                .for_each(|frame| endpoint.send_all(&[&frame]).expect(DATAGRAM_FITS_MESSAGE));
        }
        for (link, send_link) in send_links {
            let to = NodeId(link.0);
            send_link
                .frames
                .drain(..)
                .for_each(|frame| endpoint.send(to, &[&frame]).expect(DATAGRAM_FITS_MESSAGE));
        }
        endpoint.flush();
    }

    /// Reads pending datagrams, up to the port's limit. The task notifies the driver again if there
    /// are more.
    pub(super) fn read(&mut self, mut take: impl FnMut(Bytes)) {
        let now = Instant::now();
        if now >= self.next_reminder {
            // Let the port report its errors again. After reporting an error for a member, the port
            // suppresses further errors until it receives a datagram from that member. But the port
            // never recognizes such a datagram: it was given link ids in place of member ids,
            // whereas datagrams carry the sender's real member id.
            self.port.reset_link_errors();
            self.next_reminder = now + REMIND_EVERY;
        }
        self.port.wait(Some(now));
        if !self.port.receive(&mut self.events) {
            self.port.waker().wake();
        }
        self.was_read.notify_one();
        for event in self.events.drain(..) {
            match event {
                PortEvent::Received { message, .. } => take(message),
                PortEvent::Closed(_) => {} // the TCP connections report that too
                PortEvent::Unreachable(link, error) => {
                    let send_link = link.and_then(|link| self.send_links.get(&LinkId(link.0)));
                    if let Some(remote) = send_link.map(|send_link| send_link.to).or(self.group)
                        && let Some(more) = self.error_log.try_log()
                    {
                        tracing::warn!(more, %remote, %error, "datagrams cannot be sent");
                    }
                }
            }
        }
        let count = self.counters().refused.strangers;
        if count > self.unknown_senders && self.error_log.try_log().is_some() {
            self.unknown_senders = count;
            tracing::warn!(count, "{FOREIGN_DATAGRAMS}");
        }
    }

    pub(super) fn counters(&self) -> PortCounters {
        self.port.counters()
    }
}

/// Reports the address of a link, and every later change, until the link is closed. A datagram link
/// never fails, so nothing else would replace an outdated address.
pub(super) async fn track_link_address(
    context: &LinkContext,
    worker_runtime: &WorkerRuntime,
    link: LinkId,
    to: &Addresses,
) {
    let mut reported = None;
    loop {
        match resolve_link_address(context, to).await {
            Ok(to) if reported == Some(to) => {}
            Ok(to) => {
                reported = Some(to);
                context.push_link_event(&worker_runtime.worker, LinkEvent::UdpDialled { link, to });
            }
            Err(reason) => {
                return context
                    .push_link_event(&worker_runtime.worker, LinkEvent::Down { link, reason });
            }
        }
        tokio::time::sleep(REFRESH_INTERVAL).await;
    }
}

/// Resolves the address of a link. The first address is used, because UDP has no handshake that
/// would show which of several addresses works.
async fn resolve_link_address(
    context: &LinkContext,
    addresses: &Addresses,
) -> Result<SocketAddr, String> {
    Ok(context.resolver.resolve(addresses.first().ok_or("no address is known")?).await?[0])
}

/// Opens the port, hands it to the driver, and then notifies the driver whenever it is readable.
///
/// # Errors
/// The reason why the port cannot be opened.
pub(super) async fn listen(listener: &PeerListener) -> Result<(), String> {
    let PeerListener {
        ref context,
        ref worker_runtime,
        channel: port_id,
        generation: listening,
        ref addresses,
        ..
    } = *listener;
    let options = context.settings.udp.as_ref().ok_or(PortId::NO_DATAGRAMS)?;
    let (endpoint, watched) = open_port(options, resolve_link_address(context, addresses).await?)
        .map_err(|e| e.to_string())?;
    if let Some(warning) = endpoint.warning() {
        tracing::warn!("{warning}");
    }
    let is_encrypted = !options.keys.is_empty();
    tracing::info!(address = %endpoint.address(), is_encrypted, "listening for datagrams from members");
    let was_read = Arc::new(Notify::new());
    let udp = UdpTransport {
        channel: port_id,
        receive_link: context.next_accepted_link_id(),
        port: endpoint,
        group: options.reach.group(),
        send_links: BTreeMap::new(),
        was_read: Arc::clone(&was_read),
        events: Vec::new(),
        error_log: LogLimiter::default(),
        next_reminder: Instant::now(),
        unknown_senders: 0,
    };
    context.push_link_event(
        &worker_runtime.worker,
        LinkEvent::UdpOpened { udp: Box::new(udp), listening },
    );
    let mut beside = JoinSet::new(); // aborted when this task ends
    if is_encrypted {
        beside.spawn(watch_key_file(options.keys.clone()));
    }
    while let Ok(mut ready) = watched.readable().await {
        ready.clear_ready();
        context.push_link_event(&worker_runtime.worker, LinkEvent::UdpReadable);
        was_read.notified().await;
    }
    Ok(()) // the server is stopping
}

fn open_port(options: &Options, bind: SocketAddr) -> io::Result<(UdpEndpoint, AsyncFd<OwnedFd>)> {
    let at = |bind| UdpEndpoint::open(Options { bind, ..options.clone() });
    let endpoint = if bind.ip().is_unspecified() {
        // Dual-stack, as for TCP connections, unless the system has no IPv6.
        at((Ipv6Addr::UNSPECIFIED, bind.port()).into()).or_else(|_| at(bind))?
    } else {
        at(bind)?
    };
    #[allow(deprecated, reason = "sound for an owned descriptor; its successor needs unsafe code")]
    let watched =
        AsyncFd::with_interest(endpoint.as_fd().try_clone_to_owned()?, Interest::READABLE)?;
    Ok((endpoint, watched))
}

/// Reloads the key file periodically, so that operators can rotate keys without a restart.
async fn watch_key_file(keys: Keyring) {
    let mut has_failed = false;
    loop {
        tokio::time::sleep(KEYS_EVERY).await;
        let keys = keys.clone();
        let Ok(read) = spawn_blocking(move || keys.reload()).await else { return };
        match &read {
            Ok(true) => tracing::info!("reloaded the datagram keys"),
            Err(error) if !has_failed => {
                tracing::warn!(
                    %error, "quorate.totem.keyFile is invalid: keeping the current keys"
                );
            }
            Ok(false) | Err(_) => {}
        }
        has_failed = read.is_err();
    }
}

/// How often the key file is reloaded.
const KEYS_EVERY: Duration = Duration::from_secs(1);
/// How often the log repeats that datagrams cannot be sent to a member.
const REMIND_EVERY: Duration = Duration::from_secs(60);
const DATAGRAM_FITS_MESSAGE: &str = "an engine sends no datagram that UDP cannot carry";
const FOREIGN_DATAGRAMS: &str = "dropped datagrams with another key or from another cluster: compare \
                         quorate.totem.keyFile and quorate.cluster";
