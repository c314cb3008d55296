//! Paxos: the decision of one value ([`synod`]), and Multi-Paxos, an engine that decides one value
//! after the other.

mod acceptor;
mod admission;
mod ballot;
mod config;
mod core;
mod election;
mod engine;
mod follower;
mod frames;
mod leader;
mod log;
mod members;
mod message;
mod proposer;
mod run;
mod state;
mod status;
pub mod synod;
#[cfg(test)]
mod tests;
mod value;

pub use ballot::{Ballot, Highest};
pub use config::{CHOSEN, Config, Durable, HISTORY, NODE, ROUND};
pub use engine::Paxos;
pub use frames::{Claim, claims, show};
pub use leader::Replication;
pub use log::{Mark, Place, beginning};
pub use members::{Members, QuorumError};
pub use replication::Corrupt;
pub use replication::{Configuration, ConfigurationError, Lease, Limits, MEMBERS_MAX, PEERS};
pub use replication::{Difference, Profile, Relations};
pub use run::{Run, each_item};
pub use status::{Role, Status};
pub use value::{Payload, Value};
