//! What the host gives an engine at its start: settings, and what is on the disk.

use base::{NodeId, Zxid};
use broadcast::{Addresses, Base, Log, Slot};
use replication::{Configuration, Lease, Limits};

/// The settings of one member's engine. They do not change while it runs.
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This member's id. It belongs to one disk for good: a member that is started under the id of
    /// another one, or with an empty disk under its own old id, can vote twice in a term. For a
    /// disk that was lost see [`Durable::is_lost`].
    pub me: NodeId,
    /// A number that all members of one ensemble share and no other ensemble has. Connections
    /// between different clusters are refused, so a wrong address does no harm.
    pub cluster: u64,
    /// The addresses on which this member accepts the others. [`Config::new`] takes those by which
    /// `initial` names it.
    pub listen: Addresses,
    /// The members until an entry of the log names others; after that it is not looked at any more.
    ///
    /// The founding members must all be given the same one: with different ones two majorities
    /// could elect two leaders. A member that is added later is given those that are there, without
    /// itself, so that it cannot found an ensemble of its own.
    pub initial: Configuration,
    /// Finds the new members in an item that changes them; `None` for all other items. It is asked
    /// about every item, so it must be quick, and must give the same answer on every member.
    pub names: fn(&[u8]) -> Option<Configuration>,
    /// PreVote: a member asks whether it would be elected before it begins a new term. Default:
    /// yes. Without it a member that was cut off comes back with a later term and ends a leadership
    /// that works (dissertation, section 9.6).
    pub pre_vote: bool,
    /// CheckQuorum: a leader that hears no quorum for an election timeout steps down, and members
    /// that hear their leader elect nobody else. Default: yes. Without it a leader that is cut off
    /// goes on to take proposals that can never be committed.
    pub check_quorum: bool,
    /// Lets a leader answer linearizable reads at once while its lease lasts, and not after a round
    /// of heartbeats. Default: `None`, because it trusts clocks: see [`Lease`].
    pub lease: Option<Lease>,
    /// Times and sizes.
    pub limits: Limits,
}

impl Config {
    /// The defaults for the member `me` of the founding members `initial`: no entry changes the
    /// members, and there are no leases.
    #[must_use]
    pub fn new(me: NodeId, cluster: u64, initial: Configuration) -> Config {
        let listen = initial.addresses(me).cloned().unwrap_or_else(|| [].into());
        let limits = Limits::default();
        let (pre_vote, check_quorum, lease) = (true, true, None);
        let names = |_: &[u8]| None;
        Config { me, cluster, listen, initial, names, pre_vote, check_quorum, lease, limits }
    }

    /// Whether members that hear their leader elect nobody else. Leases rest on that as well.
    pub(crate) fn holds_to_leader(&self) -> bool {
        self.check_quorum || self.lease.is_some()
    }
}

/// What a member finds on its disk when it starts: all that its earlier run had made durable.
/// Nothing of it may be left out; a member that forgets a vote or an entry can undo what was
/// committed.
#[derive(Clone, Debug, Default)]
pub struct Durable {
    /// The register [`TERM`]; 0 if it was never written.
    pub term: i64,
    /// The register [`VOTE`]; it counts only if `vote_term` is `term`.
    pub vote: i64,
    /// The register [`VOTE_TERM`]; 0 if it was never written.
    pub vote_term: i64,
    /// Every [`Record::Base`](broadcast::Record::Base) and
    /// [`Record::Announced`](broadcast::Record::Announced) that is still there, in the order in
    /// which they were written. The engine finds out which of them holds for the state at
    /// `applied`.
    pub bases: Vec<Base>,
    /// The slots of the log by index, without a gap.
    pub slots: Vec<Slot>,
    /// The last zxid in the service's durable state. The engine delivers what follows it.
    pub applied: Zxid,
    /// Whether this member had a disk before, and lost it. It has then forgotten its votes and what
    /// it acknowledged, so it only follows, until a leader has readmitted it. The register
    /// `lost` then becomes 0.
    pub is_lost: bool,
    /// The register [`HISTORY`]; 0 if it was never written.
    pub history: u64,
}

impl From<Log> for Durable {
    fn from(log: Log) -> Durable {
        let register = |name| log.registers.get(name).copied().unwrap_or(0);
        Durable {
            term: register(TERM),
            vote: register(VOTE),
            vote_term: register(VOTE_TERM),
            history: register(HISTORY).cast_unsigned(),
            bases: log.base.into_iter().collect(),
            slots: log.slots,
            applied: log.applied,
            is_lost: log.is_lost,
        }
    }
}

/// The register that holds the current term.
pub const TERM: &str = "term";
/// The register that holds the id of the member this one voted for, in the term that [`VOTE_TERM`]
/// names.
pub const VOTE: &str = "vote";
/// The register that holds the term of the vote.
///
/// The three are written in the order term, vote, term of the vote, and the vote is sent when all
/// are durable. A crash between two of them leaves a vote whose term is not the current one: it
/// counts for nothing, and nobody was told of it.
pub const VOTE_TERM: &str = "voteTerm";
/// The register that tells apart logs that began with different states.
///
/// A log that began with an imported state has a number that only members with the same state
/// share; it is 0, or was never written, if the log began with nothing. Members with different
/// histories refuse each other's connections, since each takes its own beginning for committed.
pub const HISTORY: &str = replication::History::REGISTER;
