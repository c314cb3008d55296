//! The settings and the durable state that the host passes to a replica at startup.

use crate::config;
use base::NodeId;
use broadcast::{Addresses, LogBase, LogSlot, RecoveredJournal};
use replication::Configuration;

/// The settings of a replica. They do not change while it runs.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member's id. It is permanently tied to one disk.
    pub me: NodeId,
    /// A number that identifies the ensemble. All its members share the number, and no other
    /// ensemble uses it.
    pub cluster: u64,
    /// The addresses on which this member accepts connections from the others.
    pub listen: Addresses,
    /// The configuration that applies until a log entry replaces it. A member that is added later
    /// must be given the list of existing members without itself, so that it cannot bootstrap an
    /// ensemble of its own.
    pub initial: Configuration,
    /// Timeouts and size limits for connections and for the in-memory log.
    pub limits: replication::ReplicationLimits,
    /// The ring's timeouts and intervals.
    pub timing: config::RingTimeouts,
    /// The ring's size limits. The maximum message size is not taken from here: it is derived from
    /// the maximum frame size in `limits`, so that any item fits.
    pub sizes: config::SizeLimits,
    /// The transport for the ring's datagrams. [`Config::use_udp`] also sets matching size limits.
    pub transport: Transport,
}

/// The transport for the ring's datagrams. If two members have different transports, they exchange
/// datagrams over their connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transport {
    /// The connections between the members.
    Connections,
    /// UDP, with one copy per member.
    Unicast,
    /// UDP, with each packet sent once to this multicast or broadcast address.
    Group(String),
}

impl Config {
    /// The default settings for member `me` with the initial configuration `initial`.
    #[must_use]
    pub fn new(me: NodeId, cluster: u64, initial: Configuration) -> Config {
        let listen = initial.addresses(me).cloned().unwrap_or_else(|| [].into());
        // Connections are reliable and can carry large packets.
        let defaults = config::SizeLimits::default();
        let sizes = config::SizeLimits { datagram: 64 << 10, window: 4 << 20, ..defaults };
        let (limits, timeouts) =
            (replication::ReplicationLimits::default(), config::RingTimeouts::default());
        let transport = Transport::Connections;
        Config { me, cluster, listen, initial, limits, timing: timeouts, sizes, transport }
    }

    /// Selects UDP for the ring's datagrams. If `group` is given, packets are sent to that address.
    /// Also lowers the size limits, so that a datagram fits the network's MTU and the data of one
    /// token rotation fits a socket buffer.
    pub fn use_udp(&mut self, group: Option<String>) {
        self.transport = group.map_or(Transport::Unicast, Transport::Group);
        self.sizes = config::SizeLimits::default();
    }

    /// The settings of the ring that these members form.
    pub(super) fn ring_config(&self, members: &Configuration) -> config::Config {
        // Leave room for the headers around the largest item.
        let message = self.limits.frame_size_max + super::proposing::BATCH_BYTES_MAX;
        config::Config {
            me: self.me,
            known: members.members().chain([self.me]).collect(),
            stores: true,
            carries_over: false,
            timing: self.timing,
            limits: config::SizeLimits { message, ..self.sizes },
        }
    }
}

/// The state that a member recovers at startup: everything that its previous run made durable.
#[derive(Clone, Debug, Default)]
pub struct PersistedState {
    /// The register [`RING`]; 0 if it was never written.
    pub ring: i64,
    /// The register [`EPOCH`]; 0 if it was never written.
    pub epoch: i64,
    /// The register [`HISTORY`]; 0 if it was never written.
    pub history: u64,
    /// The candidates for the start of the log.
    pub bases: Vec<LogBase>,
    /// The entries by index, without a gap.
    pub slots: Vec<LogSlot>,
    /// A zxid up to which both the log and the service's durable state have all entries.
    pub applied: base::Zxid,
    /// Whether this member has lost its disk, and with it its stored entries. If so, it does not
    /// count toward quorums until it has taken part in an epoch. At that point the register `lost`
    /// is set to 0.
    pub is_lost: bool,
}

impl From<RecoveredJournal> for PersistedState {
    fn from(journal: RecoveredJournal) -> PersistedState {
        let register = |name| journal.registers.get(name).copied().unwrap_or(0);
        // A received state can be ahead of the log, and says nothing about the entries after the
        // base. They are delivered again, and the service skips those that it has.
        let is_received = journal.applied.0 <= register(RECEIVED_STATE);
        let received_base = journal.base.as_ref().filter(|_| is_received);
        let applied = received_base.map_or(journal.applied, |base| base.at);
        PersistedState {
            ring: register(RING),
            epoch: register(EPOCH),
            history: register(HISTORY).cast_unsigned(),
            bases: journal.base.into_iter().collect(),
            slots: journal.slots,
            applied,
            is_lost: journal.is_lost,
        }
    }
}

/// The register with the largest ring number that this member may have used.
pub const RING: &str = "ring";
/// The register that holds the last epoch whose history this member has. An epoch's history is
/// everything that was committed before the epoch began.
pub const EPOCH: &str = "epoch";
/// The register that distinguishes logs that started from different states, as in the other
/// engines.
pub const HISTORY: &str = replication::ImportedStateId::REGISTER;
/// The register in which the host records the zxid of a received state that is later than its
/// announced base. Without it, a log that ends before the state would look damaged.
pub const RECEIVED_STATE: &str = "received";

#[cfg(test)]
mod tests {
    use super::{LogBase, PersistedState, RECEIVED_STATE, RecoveredJournal};
    use base::Zxid;

    #[test]
    fn only_a_received_state_may_be_ahead_of_the_log() {
        for (received, required) in [(0, 9), (8, 9), (9, 5), (12, 5)] {
            let journal = RecoveredJournal {
                registers: [(RECEIVED_STATE.to_owned(), received)].into(),
                base: Some(LogBase { index: 3, period: 1, at: Zxid(5), configuration: "".into() }),
                applied: Zxid(9),
                ..RecoveredJournal::default()
            };
            assert_eq!(PersistedState::from(journal).applied, Zxid(required), "{received}");
        }
    }
}
