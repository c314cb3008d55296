//! An agent of the service registry without its sockets, files and clocks. The `agent` crate and
//! the simulator drive the same code.
//!
//! [`AgentCore`] connects gossip, the registry, the health checks and Consul's API.
//! [`SessionExpiryTracker`] decides when the sessions in an ensemble end.
//! [`ServerRotation`] and [`ForwardedPresence`] keep the sessions of agents that forward to servers.
//! [`servers`] decides when a server founds or joins their ensemble, and which members it has.
//!
//! # Duties of the host
//!
//! 1. Create the core from a [`StartupSettings`] and the [`SavedAgentState`] files, and call
//!    [`AgentCore::configure`].
//! 2. Feed it gossip inputs, timer expiries, the results of check runs and HTTP requests. Perform
//!    the [`Output`]s in order.
//! 3. Write [`AgentCore::own_state_to_save`] to disk before you respond to a client's write, and
//!    also soon after each [`Output::Save`].
//!
//! # Invariants
//!
//! - A change of the configuration is atomic: a client sees either the old definitions or the new
//!   ones.
//! - A check keeps its status when it is redefined. It also keeps its status across a restart,
//!   provided that the saved files are loaded.

mod access;
mod checks;
mod configuration;
mod failures;
mod forwarding;
mod machine;
mod requests;
mod saved_state;
pub mod servers;
mod sessions;
mod startup;
mod stored_acls;

pub use access::{
    AclConsistencyReport, ENSEMBLE_TAG, MEMBER_ID_TAG, SNAPSHOTS_TAG, STORE_CLAIM_TAG, STORE_TAG,
};
pub use configuration::{FileRegistration, ReloadableConfig};
pub use forwarding::{ForwardedPresence, HEARTBEATS_PER_GRACE, ServerRotation, heartbeat_interval};
pub use machine::{AgentCore, Output, StartupSettings, member_tags};
pub use saved_state::{SavedAgentState, SavedStateVersions, UnreplicatedState};
pub use sessions::{
    ORPHANED_MESSAGE, REAPER_COUNT, SessionExpiryRequest, SessionExpiryTracker,
    failed_check_message, is_orphaned,
};
pub use startup::ExpectedPeers;

#[cfg(test)]
mod tests;
