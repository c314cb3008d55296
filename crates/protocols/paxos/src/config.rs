//! The engine's startup inputs: its settings and its durable state.

use crate::members::{MembersAndQuorums, QuorumSizeError};
use base::{NodeId, Zxid};
use broadcast::{Addresses, LogBase, LogSlot, RecoveredJournal};
use replication::{Configuration, LeaseConfig, ReplicationLimits};

/// The settings of one member's engine. They do not change while it runs.
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This member's id, which is permanently tied to one disk. A member that restarts with its old
    /// id and an empty disk has forgotten its promises and votes. To recover from a lost disk, see
    /// [`PersistedState::is_lost`].
    pub me: NodeId,
    /// A number that all members of one ensemble share and no other ensemble has. Connections
    /// between different clusters are refused, so a wrong address does no harm.
    pub cluster: u64,
    /// The addresses on which this member listens for peers.
    pub listen: Addresses,
    /// The initial membership. It is ignored once the log holds a reconfiguration.
    ///
    /// All members of a new ensemble must be given the same value. For a member that is added
    /// later, the value must list only the existing members, so that the new member cannot
    /// bootstrap an ensemble of its own.
    pub initial: Configuration,
    /// How many voters must accept a value; 0 for a majority. See [`Config::with_accept_quorum`].
    pub(crate) accept: u16,
    /// This member's priority in elections. Among the voters that could lead, the one with the
    /// highest priority becomes leader. As soon as that voter has the whole log, it takes over from
    /// any leader with a lower priority. Default: 0.
    pub priority: u32,
    /// A function that extracts the new members from a reconfiguration item, and returns `None` for
    /// all other items. The engine calls it for every item, so it must be fast. It must also return
    /// the same result on every member.
    pub configuration_parser: fn(&[u8]) -> Option<Configuration>,
    /// Lets a leader answer linearizable reads without a heartbeat round while its lease lasts.
    /// Default: `None`, because leases depend on clocks: see [`LeaseConfig`].
    pub lease: Option<LeaseConfig>,
    /// Timeouts and size limits.
    pub limits: ReplicationLimits,
}

impl Config {
    /// The default settings for member `me` of an ensemble that starts with the members `initial`.
    /// Quorums are majorities, no item counts as a reconfiguration, and leases are disabled.
    #[must_use]
    pub fn new(me: NodeId, cluster: u64, initial: Configuration) -> Config {
        let listen = initial.addresses(me).cloned().unwrap_or_else(|| [].into());
        let (accept, priority, lease, limits) = (0, 0, None, ReplicationLimits::default());
        let configuration_parser = |_: &[u8]| None;
        Config {
            me,
            cluster,
            listen,
            initial,
            accept,
            priority,
            configuration_parser,
            lease,
            limits,
        }
    }

    /// Sets how many voters must accept a value; the default is a majority. A smaller quorum makes
    /// writes faster and lets them tolerate more failed voters, but a new leader needs
    /// `voters - accept + 1` promises.
    ///
    /// The quorum size is part of the replicated state, and the leader changes it with a log entry.
    /// If the voters are configured with different sizes, the largest applies. The leader reduces
    /// the size only while all voters are connected.
    ///
    /// # Errors
    /// If the quorums would not intersect.
    pub fn with_accept_quorum(mut self, accept: u16) -> Result<Config, QuorumSizeError> {
        MembersAndQuorums::validate_accept_size(&self.initial, accept)?;
        self.accept = accept;
        Ok(self)
    }
}

/// Everything that a member's previous run made durable. The host must pass all of it: a member
/// that forgets a promise or a vote can undo a chosen value.
#[derive(Clone, Debug, Default)]
pub struct PersistedState {
    /// The register [`ROUND`]; 0 if it was never written.
    pub round: i64,
    /// The register [`NODE`]; 0 if it was never written.
    pub node: i64,
    /// The register [`CHOSEN`]; 0 if it was never written.
    pub chosen: i64,
    /// Every remaining [`DurableRecord::Base`](broadcast::Record::Base) and
    /// [`DurableRecord::Announced`](broadcast::Record::Announced), in write order.
    pub bases: Vec<LogBase>,
    /// The journal records that hold this member's votes, in index order and without gaps.
    pub slots: Vec<LogSlot>,
    /// The last zxid in the service's durable state. The engine delivers the items after that zxid.
    pub applied: Zxid,
    /// Whether this member has lost its disk, and with it its promises and votes. Such a member can
    /// follow a leader but cannot vote, until a leader readmits it. Readmission sets the register
    /// `lost` to 0.
    pub is_lost: bool,
    /// The register [`HISTORY`]; 0 if it was never written.
    pub history: u64,
}

impl From<RecoveredJournal> for PersistedState {
    fn from(journal: RecoveredJournal) -> PersistedState {
        let register = |name| journal.registers.get(name).copied().unwrap_or(0);
        PersistedState {
            round: register(ROUND),
            node: register(NODE),
            chosen: register(CHOSEN),
            history: register(HISTORY).cast_unsigned(),
            bases: journal.base.into_iter().collect(),
            slots: journal.slots,
            applied: journal.applied,
            is_lost: journal.is_lost,
        }
    }
}

/// The register that holds the round of the last promised ballot.
///
/// It is written before [`NODE`], and the promise is sent only when both registers are durable. A
/// crash between the two writes is harmless: the ballot on disk was never sent as a promise, and is
/// not lower than the previous promise.
pub const ROUND: &str = "round";
/// The register that holds the proposer of that ballot.
pub const NODE: &str = "node";
/// The register that holds the last slot of the log's chosen prefix. The number may be out of date.
/// That is harmless, because the register only serves to save work after a restart.
pub const CHOSEN: &str = "chosen";
/// The register that identifies the imported state with which the log began (the log's *history*).
/// It is 0 or unset if the log began empty. Members with different histories refuse each other's
/// connections.
pub const HISTORY: &str = replication::ImportedStateId::REGISTER;
