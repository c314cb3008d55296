//! An agent of the service registry: one on each host, or a few for all.
//!
//! [`Member`] is the agent as one machine, which the simulator can run as well. [`Host`] gives it
//! sockets, a clock and files, and [`Agent`] adds health checks, and what callers see: Consul's HTTP
//! API and names over DNS.

mod agent;
pub mod bridge;
mod bridging;
mod call;
mod centres;
mod checking;
mod clock;
mod definitions;
mod desk;
mod ensemble;
mod face;
mod figures;
mod host;
mod letters;
mod member;
mod naming;
mod noting;
mod options;
mod ports;
mod rotation;
mod start;
mod store;
mod waiters;
mod why;

pub use crate::bridge::Target as Bridge;
pub use agent::Agent;
pub use host::Host;
pub use keyring::{BadKey, KEY, Keyring, NoKeys};
pub use member::{Member, Output};
pub use options::{Options, Pool, Wide};
pub use start::StartError;
pub use why::{Because, Explained};
