//! One ensemble member: the ZooKeeper service and its replication engine combined into one
//! [`Machine`](base::Machine), plus the helpers that a host needs to run it.
//!
//! The host (the server or the simulator) has these duties:
//! - It recovers the data directory ([`recover_member`], [`recover_slots`], or [`recover`] for a
//!   standalone server), shares the tree through [`SharedTreeAccess`], and starts a [`Member`] on
//!   it.
//! - It passes the member one [`Input`] at a time, and performs all [`Output`]s in order before the
//!   next input.
//! - It passes records to a [`MemberJournal`], commits them, and reports which are durable.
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
pub mod member_change;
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
mod write_path;

pub use broadcast::{EngineKind, OrderingMode};
pub use checkpoint::CheckpointConfig;
pub use contract::{Input, Output};
pub use engines::{
    EngineConfig, EngineStartParams, MemberEngine, PaxosConfig, RaftConfig, StartEngine,
    TotemConfig, read_zab_state,
};
pub use journal::{
    ConfigTextStore, JournalCommitOutcome, JournalMaintenanceJob, JournalMaintenanceResult,
    MemberJournal, MemberStateFiles,
};
pub use member::{Config, Member, MemberNotice, RecoveredMemberState, SnapshotStartResult};
pub use recent::RecentEntryLimits;
pub use recovery::{
    DurableEpochs, RecoverError, RecoveredMember, RecoveredSlotMember, RecoveredStandalone,
    UNKNOWN_STATE, diskless_start_state, read_log, recover, recover_member, recover_slots,
    recover_with_progress, reload_tree_at,
};
pub use replication::{MembershipStatus, SettingDifference};
pub use shared::{SharedTreeAccess, SingleThreadState, SingleThreadTreeAccess};
pub use snapshot::{SnapshotOptions, SnapshotTask, SnapshotTrailerValues};
pub use totem::RingMetrics;
pub use transfer::{
    SnapshotError, SnapshotErrorKind, SnapshotProgress, SnapshotReceiver, SnapshotSender,
};
pub use wire::quorum::{PeerState, PeerStatus};
