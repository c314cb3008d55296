//! One ensemble member: the ZooKeeper service and its replication engine combined into one
//! [`Machine`](base::Machine), plus the helpers that a host needs to run it.
//!
//! The host (the server or the simulator) has these duties:
//! - It recovers the data directory ([`recover_member`], [`recover_slots`], or [`recover`] for a
//!   standalone server), shares the tree through [`Shared`], and starts a [`Member`] on it.
//! - It passes the member one [`Input`] at a time, and performs all [`Output`]s in order before the
//!   next input.
//! - It passes records to a [`Recorder`], commits them, and reports which are durable.
//! - It takes snapshots incrementally with a [`SnapshotTask`], while the member keeps running.
//! - It sends the tree to another member with a [`SnapshotSender`]. The member itself runs the
//!   [`SnapshotReceiver`] for an incoming tree.
//!
//! [`EngineConfig`] selects the engine. A standalone server has an engine too, which only numbers
//! its own writes.
//!
//! # Invariants
//!
//! - A member never applies a transaction before it is durable.
//! - At every point of a [`migration`], exactly one of the old data and the migrated data is valid.

mod backlog;
mod checkpoint;
mod contract;
mod engines;
mod journal;
mod member;
pub mod migration;
mod packets;
mod recent;
mod recovery;
mod sends;
mod shared;
mod snapshot;
#[cfg(test)]
mod testing;
mod transfer;

pub use broadcast::{EngineKind, Order};
pub use checkpoint::CheckpointConfig;
pub use contract::{Input, Output};
pub use engines::{
    Beginning, EngineConfig, MemberEngine, PaxosConfig, RaftConfig, StartEngine, StoppedLog,
    TotemConfig, shown, stopped_log, zab_log,
};
pub use journal::{Chore, ChoreDone, JournalFiles, Progress, Recorder, Texts};
pub use member::{Began, Config, Member, Start};
pub use recent::RecentLimits;
pub use recovery::{
    Durable, RecoverError, Recovered, RecoveredMember, RecoveredSlots, UNKNOWN_STATE,
    begin_in_memory, read_log, recover, recover_member, recover_slots, recover_telling, reload,
};
pub use replication::{Difference, Relations};
pub use shared::{OneThread, Served, Shared};
pub use snapshot::{End, SnapshotOptions, SnapshotTask};
pub use totem::Figures as RingFigures;
pub use transfer::{
    SnapshotError, SnapshotFault, SnapshotProgress, SnapshotReceiver, SnapshotSender,
};
pub use wire::quorum::{PeerState, Status};

/// Writes a member's records.
#[deprecated(note = "renamed to `Recorder`")]
pub type Journal<D> = Recorder<D>;

/// A member's current role.
#[deprecated(note = "renamed to `PeerState`")]
pub type Role = PeerState;
