//! The running server: sockets, threads, files, clocks and logging around the sans-I/O state
//! machines (the cores).
//!
//! [`Server::start`] recovers the data directory, binds the port and starts the worker threads.
//! Each worker runs a share of the client connections. One thread at a time drives the member,
//! usually the worker whose connection has just received a request (module `driver`). No other
//! crate does I/O for the service.
//!
//! # Invariants
//!
//! - A client sees a change only after it is on this server's disk.
//! - No client can use more memory, files or connections than the limits allow.
//! - No thread holds a lock while it waits for a socket.
//! - This crate makes no protocol or service decisions. The cores make the decisions, and this
//!   crate executes the commands that they output.

mod alarms;
mod audit;
mod bootstrap;
mod check;
mod clock;
mod commit_queue;
mod configuration;
mod connection;
mod counters;
mod disk_failure;
mod disk_space;
mod driver;
mod elections;
mod engine;
mod environment;
mod events;
mod export;
mod facts;
mod failure;
mod fairness;
mod handle;
mod hub;
mod inbox;
mod inline_commit;
mod journalist;
mod ledger;
mod limit_log;
mod limits;
mod listener;
mod memory;
mod migration;
mod oracle;
mod other_members;
mod peers;
mod periodic;
mod published;
mod purge;
mod reads;
mod recovered;
mod relief;
mod restore;
mod server;
mod service;
mod settings;
mod snapshots;
mod standing;
mod sync;
mod table;
mod threads;
#[cfg_attr(not(feature = "kerberos"), path = "tickets_absent.rs")]
mod tickets;
mod top;
mod tree_source;
mod wakes;

pub use audit::write_audit;
pub use bootstrap::permit_bootstrap;
pub use check::check;
pub use engine::EngineError;
pub use environment::{environment, file_descriptors};
pub use export::Snapshot;
pub use facts::{Facts, Measured};
pub use failure::Failure;
pub use handle::{Handle, Health, Refusal, Remote};
pub use memory::has_little_memory;
pub use migration::{MigrationError, Stopped};
pub use node::EngineKind;
pub use node::migration::{Moved, Rank, Standing, Survivor};
pub use other_members::OtherMembers;
pub use restore::RestoreError;
pub use server::{Options, Recovered, Server, StartError};
pub use storage::{LockError, StdDisk, StdFile};
pub use sync::before_abort;
pub use top::Client;

#[cfg(test)]
mod tests;
