//! The engine's startup inputs: its settings and its durable state.

use base::{NodeId, Zxid};
use broadcast::{Addresses, LogBase, LogSlot, RecoveredJournal};
use replication::{Configuration, LeaseConfig, ReplicationLimits};

/// The settings of one member's engine. They do not change while it runs.
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This member's id, which is permanently tied to one disk. A member started with another
    /// member's id, or with its own id and an empty disk, can vote twice in a term. For a lost disk
    /// see [`PersistedState::is_lost`].
    pub me: NodeId,
    /// A number that all members of one ensemble share and no other ensemble has. Connections
    /// between different clusters are refused, so a wrong address does no harm.
    pub cluster: u64,
    /// The addresses on which this member listens for peers. [`Config::new`] takes them from
    /// `initial`.
    pub listen: Addresses,
    /// The initial membership. This field is ignored once a log entry has changed the membership.
    ///
    /// All founding members must be given the same value; otherwise two majorities could elect two
    /// leaders. For a member that is added later, the value must list only the existing members, so
    /// that the new member cannot bootstrap an ensemble of its own.
    pub initial: Configuration,
    /// A function that extracts the new members from a reconfiguration item, and returns `None` for
    /// all other items. The engine calls it for every item, so it must be fast. It must also return
    /// the same result on every member.
    pub configuration_parser: fn(&[u8]) -> Option<Configuration>,
    /// PreVote: a member checks that it would be elected before it starts a new term. Default:
    /// true. Without it, a partitioned member returns with a later term and deposes a healthy
    /// leader (dissertation, section 9.6).
    pub pre_vote: bool,
    /// CheckQuorum: a leader steps down after an election timeout without responses from a quorum,
    /// and members in contact with their leader elect no other. Default: true. Without it, a
    /// partitioned leader keeps accepting proposals that can never be committed.
    pub check_quorum: bool,
    /// Lets a leader answer linearizable reads without a heartbeat round while its lease lasts.
    /// Default: `None`, because leases depend on clocks: see [`LeaseConfig`].
    pub lease: Option<LeaseConfig>,
    /// Timeouts and size limits.
    pub limits: ReplicationLimits,
}

impl Config {
    /// The default settings for the member `me`, with `initial` as the founding members. By default
    /// no entry changes the members, and leases are off.
    #[must_use]
    pub fn new(me: NodeId, cluster: u64, initial: Configuration) -> Config {
        let listen = initial.addresses(me).cloned().unwrap_or_else(|| [].into());
        let limits = ReplicationLimits::default();
        let (pre_vote, check_quorum, lease) = (true, true, None);
        let configuration_parser = |_: &[u8]| None;
        Config {
            me,
            cluster,
            listen,
            initial,
            configuration_parser,
            pre_vote,
            check_quorum,
            lease,
            limits,
        }
    }

    /// Whether members in contact with their leader refuse to elect another. Leases depend on this
    /// too.
    pub(crate) fn has_leader_stickiness(&self) -> bool {
        self.check_quorum || self.lease.is_some()
    }
}

/// Everything that a member's previous run made durable. The host must pass all of it: a member
/// that forgets a vote or an entry can undo a commit.
#[derive(Clone, Debug, Default)]
pub struct PersistedState {
    /// The register [`TERM`]; 0 if it was never written.
    pub term: i64,
    /// The register [`VOTE`]. It is valid only if `vote_term` equals `term`.
    pub vote: i64,
    /// The register [`VOTE_TERM`]; 0 if it was never written.
    pub vote_term: i64,
    /// Every remaining [`Record::Base`](broadcast::Record::Base) and
    /// [`Record::Announced`](broadcast::Record::Announced), in write order. The engine selects the
    /// one that matches the state at `applied`.
    pub bases: Vec<LogBase>,
    /// The slots of the log by index, without a gap.
    pub slots: Vec<LogSlot>,
    /// The last zxid in the service's durable state. The engine delivers what follows it.
    pub applied: Zxid,
    /// Whether this member has lost its disk, and with it its votes and acknowledgements. Such a
    /// member only follows a leader, until a leader readmits it. Readmission sets the register
    /// `lost` to 0.
    pub is_lost: bool,
    /// The register [`HISTORY`]; 0 if it was never written.
    pub history: u64,
}

impl From<RecoveredJournal> for PersistedState {
    fn from(journal: RecoveredJournal) -> PersistedState {
        let register = |name| journal.registers.get(name).copied().unwrap_or(0);
        PersistedState {
            term: register(TERM),
            vote: register(VOTE),
            vote_term: register(VOTE_TERM),
            history: register(HISTORY).cast_unsigned(),
            bases: journal.base.into_iter().collect(),
            slots: journal.slots,
            applied: journal.applied,
            is_lost: journal.is_lost,
        }
    }
}

/// The register that holds the current term.
pub const TERM: &str = "term";
/// The register that holds the id of the candidate for which this member voted. The term of that
/// vote is in [`VOTE_TERM`].
pub const VOTE: &str = "vote";
/// The register that holds the term of the vote.
///
/// The registers are written in the order [`TERM`], [`VOTE`], `VOTE_TERM`, and the vote is sent
/// when all are durable. After a crash between the writes, `VOTE_TERM` still holds an older term,
/// so the vote is ignored. That is safe, because the vote was never sent.
pub const VOTE_TERM: &str = "voteTerm";
/// The register that identifies the imported state with which the log began (the log's *history*).
///
/// Two members have the same number only if they imported the same state. The register is 0 or
/// unset if the log began empty. Members with different histories refuse each other's connections,
/// because each considers its own initial state committed.
pub const HISTORY: &str = replication::ImportedStateId::REGISTER;
