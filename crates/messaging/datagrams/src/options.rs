//! What a port is told when it opens.

use base::NodeId;
use keyring::Keyring;
use std::collections::BTreeMap;
use std::net::{SocketAddr, SocketAddrV4};
use std::time::Duration;

/// What a port needs to know. [`Options::new`] has defaults for all that can have one.
#[derive(Clone, Debug)]
pub struct Options {
    /// This member.
    pub me: NodeId,
    /// Grows with each start of this member. Others drop what comes from an earlier start.
    pub incarnation: u64,
    /// The group's name. Members of other groups are not heard, also if they use the same
    /// addresses.
    pub group: String,
    /// Where this member hears others. Port 0 takes any. A fixed one should lie below 32768: from
    /// there on the system gives ports to whoever asks, so it may be taken when the member starts.
    pub bind: SocketAddr,
    /// Where the members hear; this one may be among them. [`Port::set_members`] changes it.
    ///
    /// [`Port::set_members`]: crate::Port::set_members
    pub members: BTreeMap<NodeId, SocketAddr>,
    /// How a datagram gets to all.
    pub reach: Reach,
    /// The keys that the members share. Without any, datagrams are plain.
    pub keys: Keyring,
    /// How soon a crash of a member is noticed to which nothing is sent.
    pub probe_every: Duration,
}

/// How a datagram gets to all members. What is for one alone always goes straight to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// By a copy for each member. This works in every network.
    #[default]
    Each,
    /// By one copy, which the network spreads. Its switches must allow that.
    Multicast {
        /// The group's address and port. The port must not be one at which a member hears.
        group: SocketAddr,
        /// The name of the network interface, such as `eth0`. `None` leaves it to the system.
        interface: Option<String>,
        /// Routers that the datagram may pass, plus one.
        hops: u32,
    },
    /// By one copy to the broadcast address of the local network. The port must not be one at which
    /// a member hears.
    Broadcast(SocketAddrV4),
}

impl Reach {
    /// The address at which all members hear, if there is one.
    #[must_use]
    pub fn group(&self) -> Option<SocketAddr> {
        match self {
            Reach::Each => None,
            Reach::Multicast { group, .. } => Some(*group),
            Reach::Broadcast(address) => Some(SocketAddr::V4(*address)),
        }
    }
}

impl Options {
    /// A member without others, which reaches each by a copy of its own, and has no keys.
    #[must_use]
    pub fn new(me: NodeId, incarnation: u64, bind: SocketAddr) -> Options {
        Options {
            me,
            incarnation,
            group: String::new(),
            bind,
            members: BTreeMap::new(),
            reach: Reach::Each,
            keys: Keyring::default(),
            probe_every: Duration::from_millis(20),
        }
    }
}
