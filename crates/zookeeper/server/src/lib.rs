//! The running server: sockets, threads, files, clocks and logging around the sans-I/O state
//! machines (the cores).
//!
//! [`Server::start`] recovers the data directory, binds the port and starts the worker threads.
//! Each worker runs a share of the client connections. One thread at a time drives the member,
//! usually the worker whose connection has just received a request (module `driver`). No other
//! crate does I/O for the service.
//!
//! # Modules
//!
//! Each module uses only those above it in this table. `cargo xtask tidy` checks that.
//!
//! | module | role |
//! |---|---|
//! | `process` | clocks, locks, threads, memory and entropy |
//! | `handover` | which thread drives the member, and which takes over when the disk stalls |
//! | `status` | counters, the member's role, alarms and log lines |
//! | `worker` | what other threads can see of a worker thread |
//! | `peers` | links to the other members |
//! | `settings` | the configuration of each component, and why a server cannot start |
//! | `state` | the tree, watches, connection table and limits, which all threads share |
//! | `driver` | one round of the member: inputs, commits to the journal, and outputs |
//! | `service` | connects the driver to the threads; snapshots and disk reads beside it |
//! | `jobs` | recovery, restores, exports, purging and periodic checks |
//! | `admin` | four-letter words, admin commands, the control socket and metrics |
//! | `clients` | client connections and the worker threads |
//! | `server` | starts and stops all of these |
//!
//! # Invariants
//!
//! - A client sees a change only after it is on the disks of a quorum.
//! - No client can use more memory, files or connections than the limits allow.
//! - No thread holds a lock while it waits for a socket.
//! - This crate makes no protocol or service decisions. The cores make the decisions, and this
//!   crate executes the commands that they output.

mod admin;
mod clients;
mod driver;
mod handover;
mod jobs;
mod peers;
mod process;
mod server;
mod service;
mod settings;
mod state;
mod status;
mod worker;

pub use admin::control::{ConfigLoader, LocalCommand};
pub use admin::handle::{Health, ServerHandle};
pub use admin::server_view::{MetricsSnapshot, ServerView};
pub use jobs::bootstrap::permit_bootstrap;
pub use jobs::capacity::{CapacityLimits, connections_for_files};
pub use jobs::data_size::{DataSize, StoredData, estimate_stored_data};
pub use jobs::export::ExportedSnapshot;
pub use jobs::migration::{LockedServerData, MigrationError, random_number};
pub use jobs::offline_restore::RestoreTarget;
pub use jobs::restore::RestoreError;
pub use keeper::{ephemeral_memory, total_watch_memory, watch_memory};
pub use node::migration::{
    DataSummary, MigrateError, MigrationReport, RestoreEpochError, RestoreEpochRule, RestoreOrigin,
    SurvivorData, SurvivorLogPosition,
};
pub use node::{EngineKind, member_change};
pub use peers::other_members::MemberProbeResults;
pub use peers::{PeerConnection, PeerDialer};
pub use process::container::{Container, ContainerRoom};
pub use process::environment::{environment, file_descriptors};
pub use process::failure::FatalErrorSignal;
pub use process::memory::{has_little_memory, has_spare_memory};
pub use process::sync::set_abort_hook;
pub use server::{Options, RecoveredServer, Server};
pub use service::remote_client::{AccessDenied, AdminCaller};
pub use settings::LOCAL_CONSOLE_WORDS;
pub use settings::certificates::CertificateWarning;
pub use settings::check::{StartupCheck, check_startup};
pub use settings::engine::EngineConfigError;
pub use settings::start_error::StartError;
pub use state::rate_limits::RateLimitKey;
pub use status::audit::write_audit;
pub use storage::{LockError, StdDisk, StdFile};
pub use tree::EphemeralUsage;

#[cfg(test)]
mod tests;
