//! Adapts the engines to the member. Each engine has a module here, and [`EngineConfig`] selects
//! one.
//!
//! A member passes inputs to its engine and performs the outputs, according to the [`broadcast`]
//! contract. The member gets all other information, such as the membership or the leader, through
//! [`MemberEngine`]. To add an engine, write a module that implements [`StartEngine`] for its
//! configuration, and add an arm to [`EngineConfig::start`].

mod adapter;
mod effective_membership;
mod journal_adapter;
mod journal_engine;
mod paxos;
mod raft;
mod standalone;
#[cfg(test)]
mod tests;
mod totem;
mod zab;

use crate::recovery::RecoverError;
use ::base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{
    BootstrapPolicy, EngineKind, ItemBytes, LinkId, LogSlot, OrderingMode, Output, RecoveredJournal,
};
use bytes::Bytes;
pub(crate) use effective_membership::has_same_members;
use keeper::ReconfigContext;
use std::fmt;
use std::sync::Arc;
use trace::view::{LogEntryDescription, SummarizeItem};
use tree::{CONFIG_PATH, Tree};
use wire::quorum::{Membership, PeerStatus};

pub use paxos::PaxosConfig;
pub use raft::RaftConfig;
use standalone::StandaloneConfig;
pub use totem::TotemConfig;
pub use zab::read_zab_state;

/// The engine of a member, with its configuration.
#[derive(Clone, Debug)]
pub enum EngineConfig {
    /// A standalone server.
    Solo,
    /// ZooKeeper's atomic broadcast.
    Zab(Box<::zab::Config>),
    /// Raft.
    Raft(Box<RaftConfig>),
    /// Multi-Paxos.
    Paxos(Box<PaxosConfig>),
    /// Totem's token ring.
    Totem(Box<TotemConfig>),
    /// An engine that the host provides.
    Other(Arc<dyn StartEngine>),
}

impl EngineConfig {
    pub(crate) fn start(
        &self,
        startup: EngineStartParams<'_>,
    ) -> Result<Box<dyn MemberEngine>, RecoverError> {
        match self {
            EngineConfig::Solo => StandaloneConfig.start(startup),
            EngineConfig::Zab(config) => config.start(startup),
            EngineConfig::Raft(config) => config.start(startup),
            EngineConfig::Paxos(config) => config.start(startup),
            EngineConfig::Totem(config) => config.start(startup),
            EngineConfig::Other(config) => config.start(startup),
        }
    }
}

/// An engine's configuration, from which the engine starts.
pub trait StartEngine: fmt::Debug + Send + Sync {
    /// Starts the engine from its durable state.
    ///
    /// # Errors
    /// If the engine cannot recover from that state.
    fn start(&self, startup: EngineStartParams<'_>) -> Result<Box<dyn MemberEngine>, RecoverError>;
}

/// An engine's startup inputs. Which fields an engine needs depends on its storage
/// ([`broadcast::LogFormat`]).
#[allow(missing_debug_implementations)]
pub struct EngineStartParams<'a> {
    /// The tree that the member starts with.
    pub tree: &'a Tree,
    /// With a transaction log: the largest epoch that the member promised to follow.
    pub accepted_epoch: i64,
    /// With a transaction log: the epoch of the last leader with which the member synchronized.
    pub current_epoch: i64,
    /// With a transaction log: its last entries, without a gap.
    pub recent: Vec<(Zxid, ItemBytes)>,
    /// With a transaction log: whether the member has lost its log, and with it the epochs that it
    /// promised to follow.
    pub is_lost: bool,
    /// With a journal: everything that the engine stored there.
    pub log: RecoveredJournal,
    /// Whether dynamic reconfiguration is enabled; otherwise only the configuration files count.
    pub reconfig_enabled: bool,
    /// Randomness, for example for election timeouts.
    pub rng: &'a mut Rng,
    /// The current time.
    pub now: Time,
    /// Receives the first outputs.
    pub out: &'a mut Vec<Output>,
}

/// A running engine, with the queries that a member needs in addition to the `broadcast` contract.
/// The default implementations are those of a standalone server.
pub trait MemberEngine:
    Machine<Input = broadcast::Input, Output = Output> + fmt::Debug + Send
{
    /// Whether the engine orders transactions or requests. If it orders requests, see
    /// [`OrderingMode::Requests`] for what the service needs, and for which further methods of this
    /// trait apply.
    fn order(&self) -> OrderingMode {
        OrderingMode::Transactions
    }

    /// For an engine that orders requests: whether this member expires sessions and TTL nodes for
    /// the ensemble. In each group of members that can reach each other, one member has this duty,
    /// for example the one with the lowest id. That member's engine polls the others for session
    /// activity ([`Output::HeartbeatDue`]) several times per tick. If two members briefly both
    /// expire sessions, the only harm is that a session may expire early.
    fn keeps_time(&self) -> bool {
        true
    }

    /// The members by which the engine counts quorums, if it keeps them in a log of its own.
    fn logged_members(&self) -> Option<&replication::Configuration> {
        None
    }

    /// For an engine that orders requests: notifies the engine that this member has applied a
    /// reconfiguration request. Every member gets this call once per reconfiguration, in order. The
    /// engine may already have delivered later entries.
    ///
    /// After a start or a snapshot, the membership is taken from the tree
    /// (`client_visible_membership`).
    fn reconfigured(&mut self, members: &Membership) {
        let _ = members;
    }

    /// For an engine that orders requests: the settings in the log disable reconfiguration, so the
    /// membership of the last one no longer counts.
    fn reconfig_disabled(&mut self) {}

    /// For an engine that orders requests: whether the last reconfiguration has taken effect. The
    /// client that requested it gets no response before that.
    fn has_reconfigured(&self) -> bool {
        true
    }

    /// For an engine that orders requests: notifies the engine that this member has applied
    /// everything up to `at`.
    fn applied(&mut self, now: Time, at: Zxid, out: &mut Vec<Output>) {
        let _ = (now, at, out);
    }

    /// Calls `take` for each entry that a journal record holds.
    fn each_item(&self, record: &LogSlot, take: &mut dyn FnMut(Zxid, &[u8])) {
        record.entries().for_each(|(at, item)| take(at, item));
    }

    /// The membership against which a reconfiguration is validated; `None` unless this member leads
    /// an ensemble. Not called on an engine that orders requests. With such an engine, each member
    /// validates the request on delivery, against the current configuration.
    fn members(&self) -> Option<ReconfigContext> {
        None
    }

    /// Tells the engine whether the oracle of a two-server ensemble lets this server continue
    /// alone. Only for engines with an oracle ([`broadcast::Capabilities::has_oracle`]).
    fn oracle_says(&mut self, now: Time, may_go_on: bool, out: &mut Vec<Output>) {
        let _ = (now, may_go_on, out);
    }

    /// The configuration in effect; `None` for a standalone server.
    fn configuration(&self) -> Option<&Membership> {
        None
    }

    /// Returns a configuration that was decided since the last call. Only for engines that do not
    /// write the configuration file themselves.
    fn take_changed(&mut self) -> Option<Membership> {
        None
    }

    /// Returns true if, since the last call, the engine has changed its membership to match the
    /// configuration files.
    fn take_followed(&mut self) -> bool {
        false
    }

    /// Passes the content of this member's configuration file to the engine, for comparison with
    /// the files of its peers.
    fn set_file(&mut self, members: &Membership, settings: Vec<String>, out: &mut Vec<Output>) {
        let _ = (members, settings, out);
    }

    /// Takes new server lines while the member serves; see [`Member::reload_server_lines`]. Returns
    /// false if the engine cannot do that.
    ///
    /// [`Member::reload_server_lines`]: crate::Member::reload_server_lines
    fn reload_server_lines(
        &mut self,
        now: Time,
        lines: &Membership,
        out: &mut Vec<Output>,
    ) -> bool {
        let _ = (now, lines, out);
        false
    }

    /// Sets when this member founds an ensemble if it has no data.
    fn set_bootstrap(&mut self, now: Time, bootstrap: BootstrapPolicy, out: &mut Vec<Output>) {
        let _ = (now, bootstrap, out);
    }

    /// The connected servers that are not members, and that the only voter may add as the second
    /// one although they have not caught up.
    fn joiners(&self) -> Vec<base::NodeId> {
        Vec::new()
    }

    /// Whether the ensemble has admitted this member, and how its configuration differs from that
    /// of its peers; `None` if the engine tracks neither.
    fn relations(&self) -> Option<replication::MembershipStatus> {
        None
    }

    /// Notifies the engine that the tree was replaced by another member's snapshot or by a restore.
    fn replaced(&mut self, tree: &Tree) {
        let _ = tree;
    }

    /// The metrics of Totem's ring; `None` for other engines.
    fn ring(&self) -> Option<::totem::RingMetrics> {
        None
    }

    /// The engine itself if it is Totem; otherwise `None`. Totem needs this direct access because
    /// its members compare their settings.
    fn replica(&self) -> Option<&::totem::replica::Replica> {
        None
    }

    /// As [`MemberEngine::replica`].
    fn replica_mut(&mut self) -> Option<&mut ::totem::replica::Replica> {
        None
    }

    /// The member's role and progress; `None` for a standalone server.
    fn status(&self) -> Option<PeerStatus> {
        None
    }

    /// The member's role in the engine's own terms; `None` if the engine does not describe it.
    fn view(&self) -> Option<trace::view::RoleDescription> {
        None
    }

    /// The last entries of the engine's own log; `None` if the engine does not describe them.
    fn log_view(&self, _count: u64, _: SummarizeItem) -> Option<Vec<LogEntryDescription>> {
        None
    }

    /// Whether this member is looking for a leader or, in a leaderless engine, for a quorum. It may
    /// then serve only reads, if the configuration allows that.
    fn is_looking(&self) -> bool {
        false
    }

    /// Whether the engine delivers the entries that it has recovered only once it has a quorum,
    /// because it does not store which of them are committed.
    fn needs_quorum_to_apply_log(&self) -> bool {
        false
    }

    /// The last position that the ensemble has decided; `None` for a standalone server.
    fn committed(&self) -> Option<Zxid> {
        None
    }

    /// The learner on this connection and its last acknowledged zxid; `None` if the peer is not a
    /// learner of this member.
    fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        let _ = link;
        None
    }

    /// The member on a link, if this member may send it a snapshot or entries.
    fn peer(&self, link: LinkId) -> Option<NodeId> {
        self.learner(link).map(|(node, _)| node)
    }

    /// The member that should lead if this leader stops; `None` if this member is not the leader,
    /// or the engine cannot transfer leadership.
    fn successor(&self) -> Option<NodeId> {
        None
    }

    /// Whether every entry that the engine delivers while the member has a role is on the disks of
    /// a quorum already. The member then need not wait for its own disk.
    fn delivers_after_quorum(&self) -> bool {
        false
    }

    /// Lets another member lead, although this leader keeps running. Returns whether there is one.
    fn give_up_leadership(&mut self, now: Time, out: &mut Vec<Output>) -> bool {
        let Some(to) = self.successor() else { return false };
        self.handle(now, broadcast::Input::TransferRequested { to }, out);
        true
    }
}

/// Offline access to an engine's journal, for `quorate migrate`.
pub(crate) trait OfflineEngineLog {
    /// The period (in Raft the term) and the index of the log's last entry.
    ///
    /// # Errors
    /// If the engine cannot recover from this log.
    fn end(
        &self,
        me: NodeId,
        initial: &Membership,
        journal: &RecoveredJournal,
    ) -> Result<(u64, u64), RecoverError>;

    /// The ballot in which the newest value of the log was first proposed, as round and proposer.
    /// Only for an engine whose [`OfflineEngineLog::end`] reports a promise, which says nothing
    /// about the log.
    fn newest_ballot(&self, journal: &RecoveredJournal) -> Option<(u64, u64)> {
        let _ = journal;
        None
    }

    /// The members, encoded as in the base of the engine's log.
    ///
    /// # Errors
    /// If the engine cannot run with these members.
    fn configuration(&self, membership: &Membership) -> Result<Bytes, RecoverError> {
        let mut encoded = Vec::new();
        journal_adapter::to_engine_configuration(membership)?.encode(&mut encoded);
        Ok(encoded.into())
    }

    /// The valid transactions that follow the snapshot. The whole log is treated as decided,
    /// because an offline tool cannot tell decided entries from undecided ones.
    fn items(
        &self,
        me: NodeId,
        initial: &Membership,
        journal: &RecoveredJournal,
    ) -> Result<Vec<(Zxid, ItemBytes)>, RecoverError> {
        let _ = (me, initial);
        let entries = journal
            .slots
            .iter()
            .flat_map(|slot| slot.entries().map(|(at, item)| (at, slot.body.slice_ref(item))));
        Ok(entries.filter(|(at, _)| *at > journal.applied).collect())
    }

    /// The registers (named values) for a new log that starts from an imported tree. `period` is
    /// the period in which the log starts. Only members with the same `history` accept each other.
    fn registers(&self, period: u64, history: u64) -> Vec<(&'static str, i64)>;
}

/// The period and the index of the last entry, for engines with one entry per slot.
fn last_entry_position(journal: &RecoveredJournal) -> (u64, u64) {
    let last = journal.slots.last().map(|slot| (slot.period, slot.index));
    let base = journal.base.as_ref().map(|base| (base.period, base.index));
    last.or(base).unwrap_or_default()
}

/// Offline access to this engine's journal; `None` if the engine uses ZooKeeper's files.
#[must_use]
pub(crate) fn offline_engine_log(engine: EngineKind) -> Option<&'static dyn OfflineEngineLog> {
    match engine {
        EngineKind::Zab => None,
        EngineKind::Raft => Some(&raft::OfflineRaftLog),
        EngineKind::Paxos => Some(&paxos::OfflinePaxosLog),
        EngineKind::Totem => Some(&totem::OfflineTotemLog),
    }
}

/// The configuration that the tree shows to clients, if an entry has set one.
#[must_use]
pub(crate) fn client_visible_membership(tree: &Tree) -> Option<Membership> {
    membership_in_tree(tree).filter(|membership| membership.version() > 0)
}

/// The configuration in the tree, whether it is from an entry or from a file.
pub(crate) fn membership_in_tree(tree: &Tree) -> Option<Membership> {
    Membership::of_text(tree.data(tree.find(CONFIG_PATH)?)?, true)
}
