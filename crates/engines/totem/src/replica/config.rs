//! What the host gives a replica at its start: settings, and what is on the disk.

use crate::config;
use base::NodeId;
use broadcast::{Addresses, Base, Log, Slot};
use replication::Configuration;

/// The settings of a replica. They do not change while it runs.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member's id. It belongs to one disk for good.
    pub me: NodeId,
    /// A number that all members of one ensemble share and no other ensemble has.
    pub cluster: u64,
    /// The addresses on which this member accepts the others.
    pub listen: Addresses,
    /// The members until an entry of the log names others. A member that is added later is given those
    /// that are there, without itself, so that it cannot found an ensemble of its own.
    pub initial: Configuration,
    /// Times and sizes of connections and of the log in memory.
    pub limits: replication::Limits,
    /// Times of the ring.
    pub timing: config::Timing,
    /// Settings that can never differ between members, in the form `name=value`: members that differ
    /// refuse each other. Settings that the service records in the log go to
    /// [`Replica::set_file_settings`](super::Replica::set_file_settings) instead.
    pub alike: Vec<String>,
    /// Sizes of the ring. Its largest message follows from the largest frame in `limits`, which holds
    /// any item.
    pub sizes: config::Limits,
    /// How the ring's datagrams travel. [`Config::use_udp`] also sets the sizes for it.
    pub transport: Transport,
}

/// How the ring's datagrams travel. Two members that differ in it use their connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transport {
    /// By the connections between the members.
    Connections,
    /// By UDP, a copy for each member.
    Unicast,
    /// By UDP, each packet once to this multicast or broadcast address.
    Group(String),
}

impl Config {
    /// The defaults for the member `me` of the founding members `initial`.
    #[must_use]
    pub fn new(me: NodeId, cluster: u64, initial: Configuration) -> Config {
        let listen = initial.addresses(me).cloned().unwrap_or_else(|| [].into());
        // Connections lose nothing, and take large packets.
        let defaults = config::Limits::default();
        let sizes = config::Limits { datagram: 64 << 10, window: 4 << 20, ..defaults };
        let (limits, timing) = (replication::Limits::default(), config::Timing::default());
        let (alike, transport) = (Vec::new(), Transport::Connections);
        Config { me, cluster, listen, initial, limits, timing, alike, sizes, transport }
    }

    /// Has datagrams travel by UDP, packets to the address of a group if there is one. They then fit
    /// into the frames of a network, and those of a rotation into the buffer of a socket.
    pub fn use_udp(&mut self, group: Option<String>) {
        self.transport = group.map_or(Transport::Unicast, Transport::Group);
        self.sizes = config::Limits::default();
    }

    /// The settings of the ring that these members form.
    pub(super) fn of_ring(&self, members: &Configuration) -> config::Config {
        // With room for what stands around the largest item.
        let message = self.limits.frame_size_max + super::proposing::BATCH;
        config::Config {
            me: self.me,
            known: members.members().chain([self.me]).collect(),
            stores: true,
            carries_over: false,
            timing: self.timing,
            limits: config::Limits { message, ..self.sizes },
        }
    }
}

/// What a member finds on its disk when it starts: all that its earlier run had made durable.
#[derive(Clone, Debug, Default)]
pub struct Durable {
    /// The register [`RING`]; 0 if it was never written.
    pub ring: i64,
    /// The register [`EPOCH`]; 0 if it was never written.
    pub epoch: i64,
    /// The register [`HISTORY`]; 0 if it was never written.
    pub history: u64,
    /// Where the log may begin.
    pub bases: Vec<Base>,
    /// The entries by index, without a gap.
    pub slots: Vec<Slot>,
    /// The last zxid in the service's durable state.
    pub applied: base::Zxid,
    /// Whether this member had a disk before, and lost it. It has forgotten what it has stored, so it
    /// counts for no quorum until it has taken part in an epoch. The register `lost` then becomes 0.
    pub is_lost: bool,
}

impl From<Log> for Durable {
    fn from(log: Log) -> Durable {
        let register = |name| log.registers.get(name).copied().unwrap_or(0);
        Durable {
            ring: register(RING),
            epoch: register(EPOCH),
            history: register(HISTORY).cast_unsigned(),
            bases: log.base.into_iter().collect(),
            slots: log.slots,
            applied: log.applied,
            is_lost: log.is_lost,
        }
    }
}

/// The register with the largest ring number that this member may have used.
pub const RING: &str = "ring";
/// The register with the last epoch whose history this member has: all that was decided before it.
pub const EPOCH: &str = "epoch";
/// The register that tells apart logs that began with different states, as for the other engines.
pub const HISTORY: &str = "history";
