//! Adapts the engines to the member. Each has a module here, and [`EngineConfig`] chooses one.
//!
//! A member gives its engine inputs and performs its outputs, as [`broadcast`]'s contract says.
//! What else it needs to know, such as the members or the leader, it asks through [`MemberEngine`].
//! To add an engine, write a module that implements [`StartEngine`] for its configuration, and add
//! an arm to [`EngineConfig::start`].

mod elected;
mod in_force;
mod paxos;
mod raft;
mod solo;
#[cfg(test)]
mod tests;
mod totem;
mod zab;

use crate::recovery::RecoverError;
use ::base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{EngineKind, Item, LinkId, Log, Order, Output, Slot};
use bytes::Bytes;
use keeper::Members;
use std::fmt;
use std::sync::Arc;
use tree::{CONFIG_PATH, Tree};
use wire::quorum::{Membership, Status};

pub use paxos::PaxosConfig;
pub use raft::RaftConfig;
use solo::Alone;
pub use totem::TotemConfig;

/// The engine of a member, with its configuration.
#[derive(Clone, Debug)]
pub enum EngineConfig {
    /// A server alone.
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
        beginning: Beginning<'_>,
    ) -> Result<Box<dyn MemberEngine>, RecoverError> {
        match self {
            EngineConfig::Solo => Alone.start(beginning),
            EngineConfig::Zab(config) => config.start(beginning),
            EngineConfig::Raft(config) => config.start(beginning),
            EngineConfig::Paxos(config) => config.start(beginning),
            EngineConfig::Totem(config) => config.start(beginning),
            EngineConfig::Other(config) => config.start(beginning),
        }
    }
}

/// An engine's configuration, from which the engine starts.
pub trait StartEngine: fmt::Debug + Send + Sync {
    /// Starts the engine on what is durable.
    ///
    /// # Errors
    /// If the engine cannot go on with that.
    fn start(&self, beginning: Beginning<'_>) -> Result<Box<dyn MemberEngine>, RecoverError>;
}

/// What an engine starts with. Which parts it needs depends on what it keeps on the disk
/// ([`broadcast::Store`]).
#[allow(missing_debug_implementations)]
pub struct Beginning<'a> {
    /// The tree that the member starts on.
    pub tree: &'a Tree,
    /// Over a transaction log: the largest epoch that the member promised to follow.
    pub accepted_epoch: i64,
    /// Over a transaction log: the epoch whose initial history the member has.
    pub current_epoch: i64,
    /// Over a transaction log: its last entries, without a gap.
    pub recent: Vec<(Zxid, Item)>,
    /// Over a transaction log: whether the log is lost, and with it what the member promised.
    pub is_lost: bool,
    /// Over a journal: everything that the engine kept there.
    pub log: Log,
    /// Whether members can change while they run; else their configuration files alone count.
    pub reconfig_enabled: bool,
    /// Randomness, for election time-outs for example.
    pub rng: &'a mut Rng,
    /// The time.
    pub now: Time,
    /// Takes the first outputs.
    pub out: &'a mut Vec<Output>,
}

/// A running engine, and what a member asks it beside the contract. The default answers are those
/// of a server alone.
pub trait MemberEngine:
    Machine<Input = broadcast::Input, Output = Output> + fmt::Debug + Send
{
    /// What it puts into its order. [`Order::Requests`] says what the service needs then, and what
    /// more of this trait counts.
    fn order(&self) -> Order {
        Order::Transactions
    }

    /// Over an engine that orders requests: whether this member sees to what the time brings, for
    /// all. It ends silent sessions, and deletes nodes that have had their time. One member of a
    /// component does, for example the one with the least number, and its engine asks all others for
    /// signs of life ([`Output::HeartbeatDue`]), several times in a tick. If two do for a moment, no
    /// harm is done but that a session may end too early.
    fn keeps_time(&self) -> bool {
        true
    }

    /// Over an engine that orders requests: a request has changed the members, and this member has
    /// applied it. Every member is told so, of each change once, in the order of the changes. The engine
    /// may have delivered later entries by then.
    ///
    /// After a start, or when another member's state has come, the tree says which members count
    /// ([`shown`]).
    fn reconfigured(&mut self, members: &Membership) {
        let _ = members;
    }

    /// Over an engine that orders requests: whether the members that decide are those that the last
    /// change has named. Only then its client gets the answer.
    fn has_reconfigured(&self) -> bool {
        true
    }

    /// Over an engine that orders requests: this member has applied everything up to `at`.
    fn applied(&mut self, now: Time, at: Zxid, out: &mut Vec<Output>) {
        let _ = (now, at, out);
    }

    /// Calls `take` for each entry of the order that a record of its journal holds.
    fn each_item(&self, record: &Slot, take: &mut dyn FnMut(Zxid, &[u8])) {
        record.entries().for_each(|(at, item)| take(at, item));
    }

    /// What a change of the members is checked against; `None` unless this member leads an
    /// ensemble. Not asked of an engine that orders requests: there the configuration in force and the
    /// order decide.
    fn members(&self) -> Option<Members> {
        None
    }

    /// The oracle of two servers has said whether this one may go on without the other. Only for
    /// engines that have one ([`broadcast::Capabilities::has_oracle`]).
    fn oracle_says(&mut self, now: Time, may_go_on: bool, out: &mut Vec<Output>) {
        let _ = (now, may_go_on, out);
    }

    /// The configuration in force; `None` for a server alone.
    fn configuration(&self) -> Option<&Membership> {
        None
    }

    /// Returns a configuration that was decided since the last call. Only for engines that do not
    /// write it to a text of their own.
    fn take_changed(&mut self) -> Option<Membership> {
        None
    }

    /// Whether the engine has changed its members to follow the files since the last call.
    fn take_followed(&mut self) -> bool {
        false
    }

    /// Sets what this member's configuration file says, for comparison with the other members'.
    fn set_file(&mut self, members: &Membership, settings: Vec<String>, out: &mut Vec<Output>) {
        let _ = (members, settings, out);
    }

    /// The member's standing in its ensemble; `None` for engines whose members do not compare that.
    fn relations(&self) -> Option<replication::Relations> {
        None
    }

    /// Notes that another tree has replaced this one's: of another member, or a restored one.
    fn replaced(&mut self, tree: &Tree) {
        let _ = tree;
    }

    /// What a ring of members has counted; `None` for another engine.
    fn ring(&self) -> Option<::totem::Figures> {
        None
    }

    /// The engine itself, if it is Totem's. Its members compare their settings.
    fn replica(&self) -> Option<&::totem::replica::Replica> {
        None
    }

    /// As [`MemberEngine::replica`].
    fn replica_mut(&mut self) -> Option<&mut ::totem::replica::Replica> {
        None
    }

    /// The member's role and progress; `None` for a server alone.
    fn status(&self) -> Option<Status> {
        None
    }

    /// Whether this member looks for a leader, or without one for others. Without a quorum it may
    /// then serve only reads, if the configuration allows that.
    fn is_looking(&self) -> bool {
        false
    }

    /// The last position that the ensemble has decided; `None` for a server alone.
    fn committed(&self) -> Option<Zxid> {
        None
    }

    /// The learner at the other end of a connection, and up to where it has acknowledged proposals;
    /// `None` if that is no learner of this member's.
    fn learner(&self, link: LinkId) -> Option<(NodeId, Zxid)> {
        let _ = link;
        None
    }

    /// The member that should lead if this leader stops; `None` if it does not lead, or the engine
    /// cannot hand over.
    fn successor(&self) -> Option<NodeId> {
        None
    }
}

/// What `quorate migrate` needs to know of an engine with a journal, while no member runs.
pub trait StoppedLog {
    /// The period (in Raft the term) and the index of the log's last entry.
    ///
    /// # Errors
    /// If the engine could not go on with that log.
    fn end(&self, me: NodeId, initial: &Membership, log: &Log) -> Result<(u64, u64), RecoverError>;

    /// The members, encoded as the engine writes them where its log begins.
    ///
    /// # Errors
    /// If the engine cannot run with these members.
    fn configuration(&self, membership: &Membership) -> Result<Bytes, RecoverError> {
        let mut encoded = Vec::new();
        elected::configuration(membership)?.encode(&mut encoded);
        Ok(encoded.into())
    }

    /// The transactions behind the state, as far as they count. All of the log counts, since nobody
    /// can say any more what of it is decided.
    ///
    /// # Errors
    /// If the engine could not go on with that log.
    fn items(
        &self,
        me: NodeId,
        initial: &Membership,
        log: &Log,
    ) -> Result<Vec<(Zxid, Item)>, RecoverError> {
        let _ = (me, initial);
        let entries = log
            .slots
            .iter()
            .flat_map(|slot| slot.entries().map(|(at, item)| (at, slot.body.slice_ref(item))));
        Ok(entries.filter(|(at, _)| *at > log.applied).collect())
    }

    /// The registers of a log that begins in this period with a tree from elsewhere. Only members
    /// with the same `history` accept each other.
    fn registers(&self, period: u64, history: u64) -> Vec<(&'static str, i64)>;
}

/// The period and the index of the last entry, of engines with an entry in each slot.
fn last_entry(log: &Log) -> (u64, u64) {
    let last = log.slots.last().map(|slot| (slot.period, slot.index));
    let base = log.base.as_ref().map(|base| (base.period, base.index));
    last.or(base).unwrap_or_default()
}

/// These rules for an engine; `None` if it keeps ZooKeeper's files.
#[must_use]
pub fn stopped_log(engine: EngineKind) -> Option<&'static dyn StoppedLog> {
    match engine {
        EngineKind::Zab => None,
        EngineKind::Raft => Some(&raft::Stopped),
        EngineKind::Paxos => Some(&paxos::Stopped),
        EngineKind::Totem => Some(&totem::Stopped),
    }
}

/// The configuration that the tree shows to clients, if an entry has brought one.
#[must_use]
pub fn shown(tree: &Tree) -> Option<Membership> {
    let text = tree.data(tree.find(CONFIG_PATH)?)?;
    Membership::of_text(text, true).filter(|membership| membership.version() > 0)
}
