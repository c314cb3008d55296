//! The port for datagrams between members, with its links.
//!
//! The driver owns the sockets, and both sends and reads. A task only tells it that there is something
//! to read. So no lock is needed, and what a busy member has not taken waits in the system's buffer,
//! which has a bound. Crate `datagrams` seals what leaves, and drops what strangers send.

use super::dial::resolve;
use super::home::Fact;
use super::listen::Listening;
use crate::listener::Quiet;
use base::NodeId;
use broadcast::{Addresses, Channel, LinkId};
use bytes::Bytes;
use datagrams::{Event, Figures, Options, Port};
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
pub(crate) struct Udp {
    pub(super) channel: Channel,
    /// The link by which all datagrams come.
    pub(super) inlet: LinkId,
    port: Port,
    /// The address at which all members hear, if there is one.
    group: Option<SocketAddr>,
    outlets: BTreeMap<LinkId, Outlet>,
    /// Tells the task that the driver has read, so that it may call again.
    was_read: Arc<Notify>,
    /// Empty between two reads; its memory is used again.
    events: Vec<Event>,
    troubles: Quiet,
    /// When the port may report again what it has reported before.
    next_reminder: Instant,
    /// How many datagrams of strangers the log has told of.
    strangers: u64,
}

/// A link that sends to one address.
#[derive(Debug)]
struct Outlet {
    to: SocketAddr,
    /// What the member has sent since the last flush.
    frames: Vec<Bytes>,
}

impl Udp {
    /// Adds a link that sends to this address.
    pub(super) fn add(&mut self, link: LinkId, to: SocketAddr) {
        self.outlets.insert(link, Outlet { to, frames: Vec::new() });
        self.set_addresses();
    }

    /// Closes a link, if it is one of this port.
    pub(super) fn close(&mut self, link: LinkId) {
        if self.outlets.contains_key(&link) {
            self.flush();
            self.outlets.remove(&link);
            self.set_addresses();
        }
    }

    /// Only the engine knows which member a link leads to, so the port knows each by its link's number.
    fn set_addresses(&mut self) {
        let single = self.outlets.iter().filter(|(_, outlet)| Some(outlet.to) != self.group);
        self.port.set_members(&single.map(|(link, outlet)| (NodeId(link.0), outlet.to)).collect());
    }

    /// Collects a datagram; [`Udp::flush`] sends it.
    pub(super) fn send(&mut self, link: LinkId, frame: Bytes) {
        if let Some(outlet) = self.outlets.get_mut(&link) {
            outlet.frames.push(frame);
        }
    }

    /// Sends link by link, so that many datagrams leave by one system call. The group is first, or a
    /// token would overtake the packets before it.
    pub(super) fn flush(&mut self) {
        let Udp { port, group, outlets, .. } = self;
        for outlet in outlets.values_mut().filter(|outlet| Some(outlet.to) == *group) {
            outlet.frames.drain(..).for_each(|frame| port.send_all(&[&frame]).expect(FITS));
        }
        for (link, outlet) in outlets {
            let to = NodeId(link.0);
            outlet.frames.drain(..).for_each(|frame| port.send(to, &[&frame]).expect(FITS));
        }
        port.flush();
    }

    /// Takes what has come, up to the port's bound. The task calls again if there is more.
    pub(super) fn read(&mut self, mut take: impl FnMut(Bytes)) {
        let now = Instant::now();
        if now >= self.next_reminder {
            // The port would wait until it hears the member, which it knows by no link's number.
            self.port.forget_troubles();
            self.next_reminder = now + REMIND_EVERY;
        }
        self.port.wait(Some(now));
        if !self.port.receive(&mut self.events) {
            self.port.waker().wake();
        }
        self.was_read.notify_one();
        for event in self.events.drain(..) {
            match event {
                Event::Received { message, .. } => take(message),
                Event::Closed(_) => {} // its connections tell that, too
                Event::Unreachable(link, error) => {
                    let outlet = link.and_then(|link| self.outlets.get(&LinkId(link.0)));
                    if let Some(remote) = outlet.map(|outlet| outlet.to).or(self.group)
                        && let Some(more) = self.troubles.speak()
                    {
                        tracing::warn!(more, %remote, %error, "datagrams cannot be sent");
                    }
                }
            }
        }
        let count = self.figures().refused.strangers;
        if count > self.strangers && self.troubles.speak().is_some() {
            self.strangers = count;
            tracing::warn!(count, "{STRANGERS}");
        }
    }

    pub(super) fn figures(&self) -> Figures {
        self.port.figures()
    }
}

/// Finds the address of a link: the first one, since datagrams cannot show which of several works.
pub(super) async fn address(addresses: &Addresses) -> Result<SocketAddr, String> {
    Ok(resolve(addresses.first().ok_or("no address is known")?).await?[0])
}

/// Opens the port and gives it to the driver. Then it tells the driver whenever something has come.
///
/// # Errors
/// Why the port cannot be opened.
pub(super) async fn listen(listening: &Listening) -> Result<(), String> {
    let Listening { ref home, ref place, channel, number: listening, ref addresses } = *listening;
    let options = home.settings.udp.as_ref().ok_or(Channel::NO_DATAGRAMS)?;
    let (port, watched) = open(options, address(addresses).await?).map_err(|e| e.to_string())?;
    if let Some(warning) = port.warning() {
        tracing::warn!("{warning}");
    }
    let is_encrypted = !options.keys.is_empty();
    tracing::info!(address = %port.address(), is_encrypted, "listening for datagrams from members");
    let was_read = Arc::new(Notify::new());
    let udp = Udp {
        channel,
        inlet: home.next_accepted(),
        port,
        group: options.reach.group(),
        outlets: BTreeMap::new(),
        was_read: Arc::clone(&was_read),
        events: Vec::new(),
        troubles: Quiet::default(),
        next_reminder: Instant::now(),
        strangers: 0,
    };
    home.tell(&place.worker, Fact::UdpOpened { udp: Box::new(udp), listening });
    let mut beside = JoinSet::new(); // it ends with this task
    if is_encrypted {
        beside.spawn(follow(options.keys.clone()));
    }
    while let Ok(mut ready) = watched.readable().await {
        ready.clear_ready();
        home.tell(&place.worker, Fact::UdpReadable);
        was_read.notified().await;
    }
    Ok(()) // the server stops
}

fn open(options: &Options, bind: SocketAddr) -> io::Result<(Port, AsyncFd<OwnedFd>)> {
    let at = |bind| Port::open(Options { bind, ..options.clone() });
    let port = if bind.ip().is_unspecified() {
        // Both families, as for connections, unless the system has no IPv6.
        at((Ipv6Addr::UNSPECIFIED, bind.port()).into()).or_else(|_| at(bind))?
    } else {
        at(bind)?
    };
    #[allow(deprecated, reason = "sound for an owned descriptor; its successor needs unsafe code")]
    let watched = AsyncFd::with_interest(port.as_fd().try_clone_to_owned()?, Interest::READABLE)?;
    Ok((port, watched))
}

/// Reads the file of the keys again and again, so that operators replace keys without a restart.
async fn follow(keys: Keyring) {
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

/// How often the file of the keys is read.
const KEYS_EVERY: Duration = Duration::from_secs(1);
/// How often the log repeats that datagrams cannot be sent to a member.
const REMIND_EVERY: Duration = Duration::from_secs(60);
const FITS: &str = "an engine sends no datagram that UDP cannot carry";
const STRANGERS: &str = "dropped datagrams with another key or from another cluster: compare \
                         quorate.totem.keyFile and quorate.cluster";
