//! What the simulator must know about an engine beyond the contract in `broadcast`.

mod engine;
mod erased;
mod journal_engines;
pub(crate) mod paxos;
pub(crate) mod raft;
pub(crate) mod totem;
pub(crate) mod zab;

pub(crate) use engine::AnyEngine;
pub use engine::RunningEngine;
pub(crate) use erased::AnyEngineAdapter;

use crate::engines::disk::RecoveredState;
use crate::engines::membership_change::Members;
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, ItemBytes, OrderingMode, Output, PortId};
use bytes::Bytes;
use sim_kit::Fault;
use std::collections::BTreeMap;
use std::time::Duration;
use trace::view::MessageDescription;

/// The numbers that an engine persists, by name.
pub type PersistedNumbers = BTreeMap<&'static str, i64>;

/// The initial members of a run and their roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMembership {
    /// The members that vote.
    pub voters: Vec<NodeId>,
    /// The members that receive entries but do not vote.
    pub observers: Vec<NodeId>,
    /// Groups of voters with their weights; empty if all votes count the same.
    pub groups: Vec<Vec<(NodeId, u64)>>,
    /// Nodes that run without being members, and may become members.
    pub spares: Vec<NodeId>,
    /// Whether log entries can change the membership.
    pub allows_reconfig: bool,
}

/// Which seeds allow log entries to change the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeedsWithReconfig {
    /// No seeds.
    Never,
    /// All seeds.
    Always,
    /// Half of the seeds, among those in which the voters have no groups.
    Half,
}

impl InitialMembership {
    /// A fixed ensemble of voters with the IDs 1 to `count`.
    #[must_use]
    pub fn with_voters(count: u64) -> InitialMembership {
        let voters = (1..=count).map(NodeId).collect();
        InitialMembership {
            voters,
            observers: vec![],
            groups: vec![],
            spares: vec![],
            allows_reconfig: false,
        }
    }

    /// The initial membership.
    pub(crate) fn to_members(&self) -> Members {
        Members {
            voters: self.voters.iter().copied().collect(),
            observers: self.observers.iter().copied().collect(),
        }
    }

    /// All members, voters first.
    #[must_use]
    pub fn members(&self) -> Vec<NodeId> {
        self.voters.iter().chain(&self.observers).copied().collect()
    }

    /// All nodes that run: members and spares.
    #[must_use]
    pub fn all_nodes(&self) -> Vec<NodeId> {
        self.members().into_iter().chain(self.spares.iter().copied()).collect()
    }

    /// The address at which `node` listens on this channel. All members use it to reach `node`.
    #[must_use]
    pub fn address(node: NodeId, port_id: PortId) -> String {
        format!("10.0.0.{}:{}", node.0, 2000 + u16::from(port_id.0))
    }
}

/// The state that an engine exposes, for invariants that the contract does not cover. A period is
/// ZAB's epoch or Raft's term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineProgress {
    /// The latest period that the member has promised to follow.
    pub accepted: i64,
    /// The latest period whose initial history the member has.
    pub current: i64,
    /// Whether the member is the leader and a quorum follows it.
    pub established: bool,
    /// The last entry in the member's log.
    pub logged: Zxid,
    /// The last entry that the member knows to be committed.
    pub committed: Zxid,
}

/// What a frame asserts about its sender's disk. The assertion must already be true when the frame
/// is sent: other members rely on it, and a crash could undo anything that is not durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurabilityClaim {
    /// All entries up to this one are durable.
    Logged(Zxid),
    /// The register of this name is durable, with this value or a larger one.
    Register(&'static str, i64),
    /// The promise to follow this period is durable.
    Promised(i64),
    /// This period's initial history is durable, and so is the period's number.
    Installed(i64),
    /// The engine's own log is durable up to this index.
    Slots(u64),
}

/// The state of the members outside a healthy, connected quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherMembers {
    /// They are reachable too, so no member has to wait for a timeout.
    Reachable,
    /// Some are paused or cut off, which only a timeout reveals.
    Silent,
}

/// The kind of a message between two services. Needed by engines that use a different packet for
/// each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceMessageKind {
    /// From a replica's service to the primary's.
    Request,
    /// From the primary's service to a replica's.
    Answer,
    /// From a replica's service to the primary's, to show that it is alive.
    Heartbeat,
}

/// The properties of a kind of engine, which do not depend on the seed.
#[derive(Clone, Copy, Debug)]
pub struct EngineProperties {
    /// Whether a zxid permanently belongs to one entry, even if that entry is never delivered. The
    /// checker then verifies that no zxid is used twice.
    pub unique_zxids: bool,
    /// Whether the engine orders transactions or requests. This determines which guarantees of the
    /// contract are checked.
    pub order: OrderingMode,
    /// Whether a member whose disk fails announces that it is leaving before it goes silent.
    pub announces_leave: bool,
    /// The smallest number of voters with which the engine works.
    pub voters_min: u64,
    /// Whether voters may have groups and weights.
    pub supports_groups: bool,
    /// Whether a voter that lost its disk may rejoin, and votes again once it has received a state.
    pub lost_voters: bool,
    /// Whether a voter that lost its disk may rejoin, and votes again once it has set its register
    /// `lost` to 0.
    pub readmits: bool,
    /// Whether a replica may ask its own engine which position a read must wait for. Otherwise the
    /// replica's service forwards the read to the primary's service.
    pub reads_at_replicas: bool,
    /// Which seeds allow log entries to change the membership.
    pub seeds_with_reconfig: SeedsWithReconfig,
    /// Whether the engine can refuse a membership change that is not possible now, while it
    /// continues to accept other proposals.
    pub refuses_changes: bool,
    /// Whether elections compare the ends of the engine's own logs: the later period wins, then the
    /// longer log. Otherwise elections compare the value of [`EngineAdapter::election_rank`].
    pub ranked_by_log: bool,
    /// Whether the engine votes on each slot of its log separately, as Paxos does. Its records then
    /// hold votes, and a slot can be rewritten while later slots are kept.
    pub votes_by_slot: bool,
}

impl Default for EngineProperties {
    fn default() -> EngineProperties {
        EngineProperties {
            unique_zxids: true,
            order: OrderingMode::Transactions,
            announces_leave: false,
            voters_min: 1,
            supports_groups: false,
            lost_voters: false,
            readmits: false,
            reads_at_replicas: false,
            seeds_with_reconfig: SeedsWithReconfig::Never,
            refuses_changes: false,
            ranked_by_log: false,
            votes_by_slot: false,
        }
    }
}

/// An engine under test, with the parameters drawn for it from a seed.
///
/// The simulator uses a subject as a trait object. Methods that create a subject or an engine
/// therefore require `Self: Sized`; an implementation need not repeat that bound.
pub trait EngineAdapter: Send + Sync + 'static {
    /// The engine itself.
    type Engine: Machine<Input = Input, Output = Output> + RunningEngine
    where
        Self: Sized;

    /// The engine's properties.
    fn properties() -> EngineProperties
    where
        Self: Sized;

    /// Draws the protocol's own parameters.
    fn draw(membership: &InitialMembership, rng: &mut Rng) -> Self
    where
        Self: Sized;

    /// The engine with a server's default settings and a `tickTime` of 2000.
    fn with_defaults(membership: &InitialMembership) -> Self
    where
        Self: Sized;

    /// Starts an engine with what is durable on its member's disk.
    fn recover(
        &self,
        node: NodeId,
        state: &RecoveredState,
        now: Time,
        rng: &mut Rng,
        out: &mut Vec<Output>,
    ) -> Self::Engine
    where
        Self: Sized;

    /// Whether the host restores all registers, so that members know their ensemble's identity.
    fn stores_identity(&self) -> bool {
        false
    }

    /// Whether a member with these registers knows its ensemble, and so rejects members of other
    /// ensembles.
    fn has_ensemble_identity(&self, registers: &PersistedNumbers) -> bool {
        crate::engines::operator::has_identity(registers)
    }

    /// Whether the engine, with the drawn parameters, guarantees to survive this fault. If not, the
    /// fault is not injected.
    fn tolerates_fault(&self, _fault: Fault) -> bool {
        true
    }

    /// The size of the write quorum; 0 for a majority. A new leader needs enough voters to
    /// intersect every write quorum.
    fn write_quorum_size(&self) -> u16 {
        0
    }

    /// A member's priority. A leader transfers leadership to a voter with a higher priority as soon
    /// as that voter can lead.
    fn priority(&self, _node: NodeId) -> u32 {
        0
    }

    /// Roughly how long a member takes to detect the failure of another. All durations of a run are
    /// drawn in this unit.
    fn failure_detection_time(&self) -> Duration;

    /// Whether every replica that serves knows which member is primary.
    fn replicas_know_primary(&self) -> bool {
        true
    }

    /// The longest interval at which a member without a leader resends its vote to all other
    /// members. Only an engine whose interval is independent of
    /// [`EngineAdapter::failure_detection_time`] returns `Some`.
    fn vote_resend_interval(&self) -> Option<Duration> {
        None
    }

    /// The longest time until the members make progress again, once faults have ended and a quorum
    /// is connected.
    fn convergence_time_max(&self) -> Duration;

    /// The longest time from a healthy, connected quorum to its first write.
    fn first_write_time_max(&self, _others: OtherMembers) -> Duration {
        self.failure_detection_time() * FIRST_WRITE_UNITS
    }

    /// Whether the other members must be able to make progress without this member.
    fn is_replaceable(&self, _node: NodeId) -> bool {
        true
    }

    /// Whether a voter with these registers abstains unless all voters are present. A voter does so
    /// when it cannot determine whether its disk was replaced.
    fn abstains(&self, _registers: &PersistedNumbers) -> bool {
        false
    }

    /// How many frames a member may send per [`EngineAdapter::failure_detection_time`] while an
    /// ensemble of this size is idle.
    fn idle_frames_max(&self, _members: u64) -> u64 {
        QUIET_FRAMES
    }

    /// The last entry that a restarting member applies from its log before its engine runs.
    fn last_replayed(&self, state: &RecoveredState) -> Zxid {
        state.last_zxid()
    }

    /// The entry and the registers with which every member begins; `None` if the disks are empty.
    fn initial_state(&self) -> Option<(Zxid, PersistedNumbers)> {
        None
    }

    /// Whether an entry with this zxid is the last of its period, because the counter has reached
    /// its limit.
    fn is_end_of_period(&self, _at: Zxid) -> bool {
        false
    }

    /// The value that elections compare: the member with the larger one wins.
    fn election_rank(&self, _registers: &PersistedNumbers, _last: Zxid) -> Option<(i64, Zxid)> {
        None
    }

    /// Two periods as stored on the member's disk: the latest period that the member has promised
    /// to follow, and the latest period whose initial history it has. Neither may ever decrease.
    fn stored_periods(&self, _registers: &PersistedNumbers) -> Option<(i64, i64)> {
        None
    }

    /// Everything that a frame asserts about its sender's disk.
    fn durability_claims(&self, _channel: PortId, _frame: &Bytes) -> Vec<DurabilityClaim> {
        Vec::new()
    }

    /// Wraps the service's bytes in a log entry.
    fn wrap_entry(&self, _at: Zxid, body: Bytes) -> ItemBytes {
        body
    }

    /// The service's bytes in an entry; `None` if the entry is not the service's.
    fn entry_payload(&self, item: &ItemBytes) -> Option<Bytes> {
        Some(item.clone())
    }

    /// The new membership, if the entry is a membership change.
    fn membership_change(&self, item: &ItemBytes) -> Option<Members> {
        crate::engines::payload::requested_membership(&self.entry_payload(item)?)
    }

    /// Wraps the service's bytes in a message to another service.
    fn wrap_service_payload(&self, _kind: ServiceMessageKind, body: Bytes) -> Bytes {
        body
    }

    /// The service's bytes in a message.
    fn message_payload(&self, message: &Bytes) -> Option<Bytes> {
        Some(message.clone())
    }

    /// Decodes a frame for a trace.
    fn decode(&self, _channel: PortId, _frame: &Bytes) -> Vec<MessageDescription> {
        Vec::new()
    }

    /// Describes the parameters drawn, in one line.
    fn describe_parameters(&self) -> String {
        String::new()
    }
}

/// The default of [`EngineAdapter::idle_frames_max`], for an engine that sends only heartbeats.
const QUIET_FRAMES: u64 = 200;
/// The default of [`EngineAdapter::first_write_time_max`], in failure detection times. The simulated
/// network takes up to three of them to report a lost connection, and two to fail a dial.
pub const FIRST_WRITE_UNITS: u32 = 15;
