//! An agent of the service registry. Run one on each host, or a few for all hosts.
//!
//! [`AgentCore`] is the agent as a single state machine, which the simulator can also run. [`Host`]
//! gives it sockets, a clock and files. [`Agent`] adds health checks and the client interfaces:
//! Consul's HTTP API and DNS.
//!
//! # Invariants
//!
//! - The agent never holds the lock of a state machine while it waits.
//! - The runtime code makes no protocol decisions. It feeds inputs to the gossip, registry, health
//!   check, API and DNS cores, and performs their commands.
//!
//! The [`bridge`] module lists its own invariants.

mod agent;
pub mod bridge;
mod bridging;
mod call;
mod centres;
mod checking;
mod clock;
mod definitions;
mod dispatcher;
mod ensemble;
mod host;
mod http_api;
mod member;
mod naming;
mod noting;
mod options;
mod peer_requests;
mod ports;
mod rotation;
mod start;
mod store;
mod telemetry;
mod waiters;
mod why;

pub use crate::bridge::Target as Bridge;
pub use agent::Agent;
pub use host::Host;
pub use keyring::{BadKey, KEY, Keyring, NoKeys};
pub use member::{AgentCore, Output};
pub use options::{Options, Pool, Wide};
pub use start::StartError;
pub use why::{Because, Explained};
