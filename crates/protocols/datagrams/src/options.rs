//! Options for opening a port.

use base::NodeId;
use keyring::Keyring;
use std::collections::BTreeMap;
use std::net::{SocketAddr, SocketAddrV4};
use std::time::Duration;

/// Configuration of a port. [`Options::new`] fills in defaults where possible.
#[derive(Clone, Debug)]
pub struct Options {
    /// This member's ID.
    pub me: NodeId,
    /// Must increase with each start of this member. Peers drop datagrams from earlier
    /// incarnations.
    pub incarnation: u64,
    /// The group's name. Datagrams from other groups are dropped, even if they use the same
    /// addresses.
    pub group: String,
    /// The address to listen on. Port 0 picks a free port. A fixed port should be below 32768:
    /// higher ports are in the ephemeral range and may be in use when the member starts.
    pub bind: SocketAddr,
    /// The members' listen addresses, optionally including this member.
    /// [`UdpEndpoint::set_members`] changes them.
    ///
    /// [`UdpEndpoint::set_members`]: crate::UdpEndpoint::set_members
    pub members: BTreeMap<NodeId, SocketAddr>,
    /// How a datagram is sent to all members.
    pub reach: BroadcastMode,
    /// The members' shared keys. With no keys, datagrams are not encrypted.
    pub keys: Keyring,
    /// Interval between probes of an idle link. It limits how long the crash of an idle peer stays
    /// undetected.
    pub probe_every: Duration,
}

/// How a datagram is sent to all members. A datagram for a single member always uses unicast.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BroadcastMode {
    /// Unicast, with one copy per member. Works in every network.
    #[default]
    Each,
    /// IP multicast, with a single copy. The network's switches must allow it.
    Multicast {
        /// The multicast address and port. The port must differ from every member's listen port.
        group: SocketAddr,
        /// The name of the network interface, such as `eth0`. With `None` the kernel chooses.
        interface: Option<String>,
        /// The TTL or hop limit: the number of routers that a datagram may cross, plus one.
        hops: u32,
    },
    /// A single copy to the broadcast address of the local network. The port must differ from every
    /// member's listen port.
    Broadcast(SocketAddrV4),
}

impl BroadcastMode {
    /// The multicast or broadcast address that all members listen on, if any.
    #[must_use]
    pub fn group(&self) -> Option<SocketAddr> {
        match self {
            BroadcastMode::Each => None,
            BroadcastMode::Multicast { group, .. } => Some(*group),
            BroadcastMode::Broadcast(address) => Some(SocketAddr::V4(*address)),
        }
    }
}

impl Options {
    /// Options with no peers, unicast delivery and no keys.
    #[must_use]
    pub fn new(me: NodeId, incarnation: u64, bind: SocketAddr) -> Options {
        Options {
            me,
            incarnation,
            group: String::new(),
            bind,
            members: BTreeMap::new(),
            reach: BroadcastMode::Each,
            keys: Keyring::default(),
            probe_every: Duration::from_millis(20),
        }
    }
}
