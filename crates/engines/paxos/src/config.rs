//! What the host gives an engine at its start: settings, and what is on the disk.

use crate::members::{Members, QuorumError};
use base::{NodeId, Zxid};
use broadcast::{Addresses, Base, Log, Slot};
use replication::{Configuration, Lease, Limits};

/// The settings of one member's engine. They do not change while it runs.
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This member's id. It belongs to one disk for good: a member that is started with an empty
    /// disk under its old id has forgotten its promises and votes. For a disk that was lost see
    /// [`Durable::is_lost`].
    pub me: NodeId,
    /// A number that all members of one ensemble share and no other ensemble has. Connections
    /// between different clusters are refused, so a wrong address does no harm.
    pub cluster: u64,
    /// The addresses on which this member accepts the others.
    pub listen: Addresses,
    /// The members until an item of the log names others; after that it is not looked at any more.
    ///
    /// The founding members must all be given the same one. A member that is added later is given
    /// those that are there, without itself, so that it cannot found an ensemble of its own.
    pub initial: Configuration,
    /// How many voters must accept a value; 0 for a majority. See [`Config::with_accept`].
    pub(crate) accept: u16,
    /// Among voters that could lead, the one with the largest number does. It takes over from a
    /// leader with a smaller one as soon as it has all of the log. Default: 0.
    pub priority: u32,
    /// Finds the new members in an item that changes them; `None` for all other items. It is asked
    /// about every item, so it must be quick, and must give the same answer on every member.
    pub names: fn(&[u8]) -> Option<Configuration>,
    /// Lets a leader answer linearizable reads at once while its lease lasts, and not after a round
    /// of heartbeats. Default: `None`, because it trusts clocks: see [`Lease`].
    pub lease: Option<Lease>,
    /// Times and sizes.
    pub limits: Limits,
}

impl Config {
    /// The defaults for the member `me` of the founding members `initial`: majorities decide, no
    /// item changes the members, and there are no leases.
    #[must_use]
    pub fn new(me: NodeId, cluster: u64, initial: Configuration) -> Config {
        let listen = initial.addresses(me).cloned().unwrap_or_else(|| [].into());
        let (accept, priority, lease, limits) = (0, 0, None, Limits::default());
        let names = |_: &[u8]| None;
        Config { me, cluster, listen, initial, accept, priority, names, lease, limits }
    }

    /// Has so many voters accept a value before it is chosen, instead of a majority. The fewer they
    /// are, the sooner writes are done and the more voters may be away; but so many more must be
    /// there when a new leader begins: all but one less than this number.
    ///
    /// The ensemble remembers the number, and the leader changes it by an entry of the order. If
    /// the voters differ, the largest number counts, and it shrinks only while all are connected.
    ///
    /// # Errors
    /// If the quorums would not intersect.
    pub fn with_accept(mut self, accept: u16) -> Result<Config, QuorumError> {
        Members::check(&self.initial, accept)?;
        self.accept = accept;
        Ok(self)
    }
}

/// What a member finds on its disk when it starts: all that its earlier run had made durable.
/// Nothing of it may be left out; a member that forgets a promise or a vote can undo what was
/// chosen.
#[derive(Clone, Debug, Default)]
pub struct Durable {
    /// The register [`ROUND`]; 0 if it was never written.
    pub round: i64,
    /// The register [`NODE`]; 0 if it was never written.
    pub node: i64,
    /// The register [`CHOSEN`]; 0 if it was never written.
    pub chosen: i64,
    /// Every [`Record::Base`](broadcast::Record::Base) and
    /// [`Record::Announced`](broadcast::Record::Announced) that is still there, in the order in
    /// which they were written.
    pub bases: Vec<Base>,
    /// The records of votes by index, without a gap.
    pub slots: Vec<Slot>,
    /// The last zxid in the service's durable state. The engine delivers what follows it.
    pub applied: Zxid,
    /// Whether this member had a disk before, and lost it. It has then forgotten its promises and
    /// votes, so it only follows, until a leader has readmitted it. The register `lost` then
    /// becomes 0.
    pub is_lost: bool,
    /// The register [`HISTORY`]; 0 if it was never written.
    pub history: u64,
}

impl From<Log> for Durable {
    fn from(log: Log) -> Durable {
        let register = |name| log.registers.get(name).copied().unwrap_or(0);
        Durable {
            round: register(ROUND),
            node: register(NODE),
            chosen: register(CHOSEN),
            history: register(HISTORY).cast_unsigned(),
            bases: log.base.into_iter().collect(),
            slots: log.slots,
            applied: log.applied,
            is_lost: log.is_lost,
        }
    }
}

/// The register that holds the round of the ballot that was promised last.
///
/// It is written before [`NODE`], and the promise is sent when both are durable. A crash between
/// them leaves a promise of a ballot that nobody was told of, and that is not lower than the one
/// before.
pub const ROUND: &str = "round";
/// The register that holds the proposer of that ballot.
pub const NODE: &str = "node";
/// The register that holds a slot up to which this member's log holds what is chosen. It may be
/// older than what the member knew: it saves work after a restart.
pub const CHOSEN: &str = "chosen";
/// The register that tells apart logs that began with different states. It is 0, or was never
/// written, if the log began with nothing. Members with different histories refuse each other.
pub const HISTORY: &str = replication::History::REGISTER;
