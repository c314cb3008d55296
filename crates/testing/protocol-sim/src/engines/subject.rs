//! What the simulator must know of an engine beyond the contract in `broadcast`.

pub(crate) mod paxos;
pub(crate) mod raft;
pub(crate) mod totem;
pub(crate) mod zab;

use crate::engines::change::Members;
use crate::engines::disk::Durable;
use crate::engines::fallback::QuorumInForce;
use base::{NodeId, Rng, Time, Zxid};
use broadcast::{Channel, Engine, Item, Order, Output};
use bytes::Bytes;
use sim_kit::Fault;
use std::collections::BTreeMap;
use std::time::Duration;

/// The numbers that an engine keeps on its disk, by name.
pub type Registers = BTreeMap<&'static str, i64>;

/// The members and their roles at the beginning of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// The members that vote.
    pub voters: Vec<NodeId>,
    /// The members that receive the order and do not vote.
    pub observers: Vec<NodeId>,
    /// Groups of voters with their weights; empty if all votes count the same.
    pub groups: Vec<Vec<(NodeId, u64)>>,
    /// Nodes that run without being members, and may become members.
    pub spares: Vec<NodeId>,
    /// Whether an entry of the order can change the members.
    pub changes: bool,
}

/// The seeds for which an entry of the order can change the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changes {
    /// No seeds.
    Never,
    /// All seeds.
    Always,
    /// Half of the seeds whose voters have no groups.
    Half,
}

impl Setup {
    /// Voters with the IDs from 1 to `count`, which never change.
    #[must_use]
    pub fn voters(count: u64) -> Setup {
        let voters = (1..=count).map(NodeId).collect();
        Setup { voters, observers: vec![], groups: vec![], spares: vec![], changes: false }
    }

    /// All members, voters first.
    #[must_use]
    pub fn members(&self) -> Vec<NodeId> {
        self.voters.iter().chain(&self.observers).copied().collect()
    }

    /// All nodes that run: members and spares.
    #[must_use]
    pub fn everybody(&self) -> Vec<NodeId> {
        self.members().into_iter().chain(self.spares.iter().copied()).collect()
    }

    /// The address at which every member reaches this one for a channel.
    #[must_use]
    pub fn address(node: NodeId, channel: Channel) -> String {
        format!("10.0.0.{}:{}", node.0, 2000 + u16::from(channel.0))
    }
}

/// What an engine shows of itself, for invariants that the contract does not mention. A period is
/// ZAB's epoch or Raft's term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Observation {
    /// The latest period that the member has promised to follow.
    pub accepted: i64,
    /// The latest period whose initial history the member has.
    pub current: i64,
    /// Whether the member leads, with a quorum that follows it.
    pub established: bool,
    /// The last entry in the member's log.
    pub logged: Zxid,
    /// The last entry that the member knows to be committed.
    pub committed: Zxid,
}

/// What a frame says about the disk of its sender. It must be true when the frame leaves, since
/// others rely on it, and a crash could take back what is not durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// All entries up to this one are durable.
    Logged(Zxid),
    /// The register of this name is durable, with this value or a larger one.
    Register(&'static str, i64),
    /// The promise to follow this period is durable.
    Promised(i64),
    /// The initial history of this period is durable, and so is the period itself.
    Installed(i64),
    /// The engine's own log is durable up to this index.
    Slots(u64),
}

/// The purpose of a message between two services. Engines that carry each kind in another packet
/// need it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Letter {
    /// From a replica's service to the primary's.
    Request,
    /// From the primary's service to a replica's.
    Answer,
    /// From a replica's service to the primary's, to show that it is alive.
    Heartbeat,
}

/// An engine under test, with the parameters that a seed has drawn for it.
pub trait Subject: Clone + Send + Sync + 'static {
    /// The engine itself.
    type Engine: Engine;

    /// The name of the engine on the command line.
    const NAME: &'static str;

    /// Whether a zxid belongs to one entry for ever, even if that entry is never delivered. The
    /// judge then checks that no zxid is used twice.
    const UNIQUE_PLACES: bool;

    /// What the engine puts into its order, and so which of the contract's promises are checked.
    const ORDER: Order = Order::Transactions;

    /// Whether a member whose disk fails tells the others that it leaves, before it falls silent.
    const SAYS_FAREWELL: bool = false;

    /// The smallest number of voters with which the engine works.
    const VOTERS_MIN: u64 = 1;

    /// Whether voters may have groups and weights.
    const GROUPS: bool = false;

    /// Whether a voter that lost its disk may come back, and votes again once it has received a
    /// state.
    const LOST_VOTERS: bool = false;

    /// Whether a voter that lost its disk may come back, and votes again once it has set its
    /// register `lost` to 0.
    const READMITS: bool = false;

    /// Whether replicas may ask the engine itself when a read may run. Otherwise a replica's
    /// service asks the primary's with a message.
    const READS_AT_REPLICAS: bool = false;

    /// The seeds for which an entry of the order can change the members.
    const CHANGES: Changes = Changes::Never;

    /// Whether the engine refuses a membership change that it cannot make now, and goes on to
    /// take other proposals.
    const TURNS_BACK: bool = false;

    /// Whether elections compare the ends of the engine's own logs: the later period wins, then the
    /// longer log. Otherwise [`Subject::rank`] returns what they compare.
    const RANKED_BY_LOG: bool = false;

    /// Whether the engine votes for each slot of its log by itself, as Paxos does. Its records then
    /// hold votes, and a slot can be written again while those behind it stay.
    const VOTES_BY_SLOT: bool = false;

    /// Draws the protocol's own parameters.
    fn draw(setup: &Setup, rng: &mut Rng) -> Self;

    /// The engine as a server runs it whose `tickTime` is 2000, and everything else by default.
    fn usual(setup: &Setup) -> Self;

    /// Starts an engine with what is durable on its member's disk.
    fn recover(
        &self,
        node: NodeId,
        durable: &Durable,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> Self::Engine;

    /// Whether the host gives back all registers, so that members know their ensemble's identity.
    fn stores_identity(&self) -> bool {
        false
    }

    /// Whether a member with these registers knows its ensemble, and so refuses strangers.
    fn knows_ensemble(&self, registers: &Registers) -> bool {
        crate::engines::operator::has_identity(registers)
    }

    /// Whether the engine promises to survive this fault with the parameters that were drawn. Other
    /// faults do not happen to it.
    fn bears(&self, _fault: Fault) -> bool {
        true
    }

    /// Whether the service of this primary may now propose these members.
    fn may_reconfigure(&self, _engine: &Self::Engine, _target: &Members) -> bool {
        false
    }

    /// How many voters decide; 0 for a majority. A new leader needs so many that every such quorum
    /// has one of them.
    fn accept_size(&self) -> u16 {
        0
    }

    /// The size of quorums that an engine has in force, if `accept_size` is not 0.
    fn quorum_in_force(&self, _engine: &Self::Engine) -> Option<QuorumInForce> {
        None
    }

    /// A leader hands over to a voter with a higher priority, as soon as that voter can lead.
    fn priority(&self, _node: NodeId) -> u32 {
        0
    }

    /// About how long a member takes to notice that another is lost. All times of a run are drawn
    /// in this unit.
    fn patience(&self) -> Duration;

    /// Whether every replica that serves knows which member is primary.
    fn names_primary(&self) -> bool {
        true
    }

    /// Whether a member has left its ensemble since the last call, because it had been slow.
    fn has_withdrawn(_engine: &mut Self::Engine) -> bool {
        false
    }

    /// The longest interval at which a member without a leader repeats its vote to all others, if
    /// that does not depend on [`Subject::patience`].
    fn repeats_votes_every(&self) -> Option<Duration> {
        None
    }

    /// How long the members may take until they decide again, once faults have ended and a quorum
    /// is connected.
    fn settles_within(&self) -> Duration;

    /// Whether the others must be able to work without this member.
    fn is_replaceable(&self, _node: NodeId) -> bool {
        true
    }

    /// Whether a voter with these registers votes only if all voters are there, because it cannot
    /// tell whether its disk was replaced.
    fn abstains(&self, _registers: &Registers) -> bool {
        false
    }

    /// The state of a member was replaced. `change` is the last membership change in it.
    fn state_replaced(&self, _engine: &mut Self::Engine, _change: Option<(Zxid, Members)>) {}

    /// How many frames a member may send in the time of [`Subject::patience`] while clients ask for
    /// nothing, in an ensemble of this size.
    fn frames_per_unit(&self, _members: u64) -> u64 {
        QUIET_FRAMES
    }

    /// The last entry that a restart applies from the log before the engine runs.
    fn replayed(&self, durable: &Durable) -> Zxid {
        durable.last()
    }

    /// The entry and the registers with which every member begins; `None` if the disks are empty.
    fn begins(&self) -> Option<(Zxid, Registers)> {
        None
    }

    /// Whether an entry with this zxid is the last of its period, because the counter has reached
    /// its limit.
    fn is_end_of_period(&self, _at: Zxid) -> bool {
        false
    }

    /// Replaces the engine's random generator by one that is the same in every state, so that an
    /// exploration recognises states that it has seen.
    fn becalm(&self, _node: NodeId, _engine: &mut Self::Engine) {}

    /// What the engine shows of itself.
    fn observe(&self, _engine: &Self::Engine) -> Option<Observation> {
        None
    }

    /// The value that elections compare: the member with the larger one wins.
    fn rank(&self, _registers: &Registers, _last: Zxid) -> Option<(i64, Zxid)> {
        None
    }

    /// The latest period that the member has promised to follow, and the latest whose initial
    /// history it has, both as its disk has them. Neither may ever become smaller.
    fn periods(&self, _registers: &Registers) -> Option<(i64, i64)> {
        None
    }

    /// Everything that a frame says about the disk of its sender.
    fn claims(&self, _channel: Channel, _frame: &Bytes) -> Vec<Claim> {
        Vec::new()
    }

    /// Makes an entry of the order out of the service's bytes.
    fn item(&self, _at: Zxid, body: Bytes) -> Item {
        body
    }

    /// The service's bytes in an entry; `None` if the entry is not the service's.
    fn contents(&self, item: &Item) -> Option<Bytes> {
        Some(item.clone())
    }

    /// The members that an entry names, if it changes them.
    fn change(&self, item: &Item) -> Option<Members> {
        crate::engines::payload::change(&self.contents(item)?)
    }

    /// Makes a message to another service out of the service's bytes.
    fn letter(&self, _kind: Letter, body: Bytes) -> Bytes {
        body
    }

    /// The service's bytes in a message.
    fn body(&self, letter: &Bytes) -> Option<Bytes> {
        Some(letter.clone())
    }

    /// Describes a frame in a trace.
    fn show(&self, _channel: Channel, _frame: &Bytes) -> String {
        String::new()
    }

    /// Describes the parameters drawn, in one line.
    fn describe(&self) -> String {
        String::new()
    }
}

/// What [`Subject::frames_per_unit`] allows an engine that sends only heartbeats.
const QUIET_FRAMES: u64 = 200;
