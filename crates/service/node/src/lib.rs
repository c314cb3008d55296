//! One member: the service and its engine as one [`Machine`](base::Machine), and what a host needs
//! around it.
//!
//! A host, which is the server or the simulator, has these duties:
//! - It recovers the data directory ([`recover_member`], [`recover_slots`], or [`recover`] for a
//!   server alone), keeps the tree behind [`Shared`], and starts a [`Member`] on it.
//! - It gives the member one [`Input`] at a time, and performs all [`Output`]s in order before the
//!   next.
//! - It hands records to a [`Recorder`], commits them, and reports what is durable.
//! - It takes snapshots step by step with a [`SnapshotTask`], while the member goes on.
//! - It sends the tree to another member with a [`SnapshotSender`]; the member itself has the
//!   [`SnapshotReceiver`] for one that arrives.
//!
//! The engine is chosen by [`EngineConfig`]. A server alone has one, too, which only numbers its
//! own writes.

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
    TotemConfig, shown, stopped_log,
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
pub use snapshot::{SnapshotOptions, SnapshotTask};
pub use totem::Figures as RingFigures;
pub use transfer::{
    SnapshotError, SnapshotFault, SnapshotProgress, SnapshotReceiver, SnapshotSender,
};
pub use wire::quorum::{PeerState, Status};

/// Writes a member's records.
#[deprecated(note = "renamed to `Recorder`")]
pub type Journal<D> = Recorder<D>;

/// What a member does at a moment.
#[deprecated(note = "renamed to `PeerState`")]
pub type Role = PeerState;
