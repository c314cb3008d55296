//! What the tasks of all links share: the member's inbox, the workers' runtimes and the settings.

use super::link::Link;
use super::login::PeerLogins;
use super::opening::PeerTls;
use super::udp::Udp;
use crate::inbox::Inbox;
use crate::listener::Quiet;
use crate::service::Worker;
use crate::sync::lock;
use broadcast::{Channel, LinkId};
use bytes::Bytes;
use node::Input;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Handle;

/// How connections to other members are made.
#[derive(Clone, Debug)]
pub(crate) struct PeerSettings {
    /// Time for a connection to be made, including the look-up of names.
    pub(crate) connect_timeout: Duration,
    /// Whether the system probes a silent connection (TCP keepalive).
    pub(crate) tcp_keepalive: bool,
    /// The encryption; `None` if all connections are plain.
    pub(crate) tls: Option<Arc<PeerTls>>,
    /// How members log in to each other; `None` if they do not.
    pub(crate) logins: Option<Arc<PeerLogins>>,
    /// The port for datagrams, but for its address; `None` if the engine sends none.
    pub(crate) udp: Option<datagrams::Options>,
}

/// An event of the links, or the answer to a read of the disk. The inbox keeps them in order.
#[derive(Debug)]
pub(crate) enum Fact {
    /// A connection was made.
    Up {
        link: Arc<Link>,
        /// The opening of the port that accepted it; `None` if this server has dialled.
        listening: Option<u64>,
    },
    /// The connection is gone, or could not be made.
    Down { link: LinkId, reason: String },
    /// Bytes have arrived.
    Received { link: LinkId, bytes: Bytes },
    /// The port for datagrams is open.
    UdpOpened { udp: Box<Udp>, listening: u64 },
    /// A link for datagrams has its address.
    UdpDialled { link: LinkId, to: SocketAddr },
    /// Datagrams wait at the port.
    UdpReadable,
    /// A port could not be opened.
    ListenFailed { channel: Channel, listening: u64, reason: String },
    /// The result of a read of the disk that the member has asked for.
    Answer(Input),
}

/// A worker, as a place for tasks.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) runtime: Handle,
    pub(crate) worker: Arc<Worker>,
}

/// What the tasks of all links share.
#[derive(Debug)]
pub(crate) struct Home {
    inbox: Arc<Inbox>,
    places: Vec<Place>,
    pub(super) settings: PeerSettings,
    turn: AtomicUsize,
    /// How many connections were accepted so far, which numbers them.
    accepted: AtomicU64,
    /// Limits the log of connections that were refused.
    pub(super) refusals: Mutex<Quiet>,
    /// Limits the log of this member's logins that others have refused.
    pub(super) failures: Mutex<Quiet>,
    /// How many accepted connections are open.
    pub(super) seats: AtomicUsize,
}

impl Home {
    pub(crate) fn new(inbox: Arc<Inbox>, places: Vec<Place>, settings: PeerSettings) -> Home {
        Home {
            inbox,
            places,
            settings,
            turn: AtomicUsize::new(0),
            accepted: AtomicU64::new(0),
            refusals: Mutex::default(),
            failures: Mutex::default(),
            seats: AtomicUsize::new(0),
        }
    }

    /// The worker for the next task, each in its turn.
    ///
    /// # Panics
    /// If there are no workers. A server without them has no links either.
    pub(super) fn place(&self) -> &Place {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        &self.places[turn % self.places.len()]
    }

    /// Logs that another member has refused this one, or would if it had something to show.
    pub(super) fn login_failed(&self, remote: SocketAddr, error: &io::Error) {
        if let Some(more) = lock(&self.failures).speak() {
            tracing::warn!(more, %remote, %error, "cannot authenticate to another member");
        }
    }

    /// The number for the next accepted connection.
    pub(super) fn next_accepted(&self) -> LinkId {
        LinkId::accepted(self.accepted.fetch_add(1, Ordering::Relaxed))
    }

    /// Puts an event into the inbox, and has the worker drive the member once its ready tasks have
    /// had their turn.
    pub(super) fn tell(&self, worker: &Worker, fact: Fact) {
        self.inbox.tell(fact);
        worker.kick.notify_one();
    }
}
