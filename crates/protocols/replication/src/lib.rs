//! Building blocks for engines whose members form a full mesh: Raft, Paxos and Totem.
//!
//! - [`Configuration`]: the members and their quorums.
//! - [`AdmissionState`]: the identity of the ensemble, and whether a member's vote counts.
//! - [`ReplicationLimits`]: timeouts and size limits.
//! - [`PeerLinks`]: the connections, from the greeting to the engine's messages ([`frames`]).
//! - [`MeshEngine`]: the host's access to an engine's connections and admission.
//! - [`ServiceRoleState`]: the service's view, request forwarding and the reads of a follower.
//! - [`ReadQueue`]: read index and leases on the leader.
//! - [`SnapshotFetcher`] and [`LeadershipTransfer`]: snapshot and leadership transfers in progress.
//! - [`log`]: entries in memory and on disk, for engines whose log has one writer at a time.
//! - [`JournalSequencer`], [`CompactionPoints`] and [`select_valid_log()`]: journal sequence
//!   numbers and log bases.
//! - [`InflightWindow`]: flow control for the frames in flight to a follower.
//!
//! This crate implements no consensus protocol: elections and decisions are left to the engines.

mod admission;
mod base_candidates;
mod catch_up;
mod configuration;
mod corrupt;
pub mod frames;
mod identity;
mod introduction;
mod journal_cursor;
mod leader_search;
mod leadership_transfer;
mod limits;
mod links;
pub mod log;
mod mesh_engine;
mod outputs;
mod reads;
mod retention;
mod service;
mod state_transfer;
mod valid_log;
pub mod view;
mod window;

pub use admission::{
    AdmissionState, ConfigFileSummary, LOST, founding_registers, member_registers,
};
pub use base_candidates::CompactionPoints;
pub use broadcast::{MembershipStatus, SettingDifference};
pub use configuration::{Configuration, ConfigurationError, MEMBERS_MAX};
pub use corrupt::{CorruptLogError, halt_diverged};
pub use introduction::{AdmissionMessage, fuzz_control_frame, put_anonymous_introduction};
pub use journal_cursor::{ImportedStateId, JournalSequencer};
pub use leader_search::LeaderSearchTimer;
pub use leadership_transfer::LeadershipTransfer;
pub use limits::{LeaseConfig, ReplicationLimits, random_below};
pub use links::{
    ActiveMembership, EngineMessage, HandshakeGreeting, LISTEN_RETRY, LinkLimits, LinkReadOutcome,
    PEERS, PeerLinks,
};
pub use mesh_engine::MeshEngine;
pub use outputs::{emit, handle_while_halted, reject};
pub use reads::{LeaderReadState, ReadIndexMessage, ReadQueue, ReadRequester};
pub use retention::RetentionPolicy;
pub use service::ServiceRoleState;
pub use state_transfer::SnapshotFetcher;
pub use valid_log::{RecoveredLog, select_valid_log};
pub use window::InflightWindow;
