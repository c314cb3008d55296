//! ZooKeeper's atomic broadcast (ZAB), using ZooKeeper's own server-to-server protocol.
//!
//! A member goes through four phases, and starts over whenever it has no leader:
//!
//! ```text
//! phase            what happens                                              in
//! election         the voters agree on the member with the best history      `election`
//! discovery        a quorum promises to take part in a new epoch             `leader`, `learner`
//! synchronization  the followers get the history of the leader               `leader`, `learner`
//! broadcast        the leader orders proposals: PROPOSAL, ACK, COMMIT        `leader`, `learner`
//! ```
//! A zxid is a position in the order: the epoch in its upper 32 bits, a counter in the lower ones.
//! A new leader's proposals are therefore ordered after those of all earlier leaders.
//!
//! # Invariants
//! - All services receive the same entries in the same order, and no entry is delivered twice.
//! - An entry is delivered only after a quorum has it.
//! - An entry that any member has delivered is not lost, as long as the disks of a quorum survive.
//! - A promise or acknowledgement is sent only after the state that it confirms is durable.
//! - A new leader delivers its whole history before it proposes anything.
//!
//! [`wire::quorum::PacketKind`] documents the packets. Source: Junqueira, Reed, Serafini, "Zab:
//! high-performance broadcast for primary-backup systems", DSN 2011, and the wire behaviour of
//! Apache ZooKeeper 3.9. "Deviation" marks where this crate differs from ZooKeeper.

mod admission;
mod config;
mod core;
mod dropped_txns;
mod election;
mod engine;
mod ensemble;
mod forced_recovery;
mod founding;
mod generations;
mod history;
mod identity;
mod introspection;
mod leader;
mod learner;
mod reconfiguration;
mod replaced_hosts;
mod safeguards;
mod state;
mod status;
mod suffix;
mod view;
mod voters;

#[cfg(test)]
mod tests;

pub use config::{
    ACCEPTED_EPOCH, CURRENT_EPOCH, Config, DiskLogSyncLimit, PersistedState, ZabLimits,
};
pub use engine::Zab;
pub use forced_recovery::RECOVERY_EPOCHS_SKIPPED;
pub use identity::ENSEMBLE_ID;
pub use safeguards::SafeguardOptions;
pub use state::{ENSEMBLE_STATE, StoredEnsembleState};
pub use status::{EpochStatus, ReconfigState};
pub use view::decode;

use broadcast::PortId;

/// The election port, on which members exchange votes. In each pair of members, the one with the
/// larger id connects.
pub const ELECTION: PortId = PortId(0);
/// The quorum port, which only a leader opens: followers and observers connect to it.
pub const QUORUM: PortId = PortId(1);
/// The port on which a follower serves observers, to take load off the leader.
pub const OBSERVERS: PortId = PortId(2);
