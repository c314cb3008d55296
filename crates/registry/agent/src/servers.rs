//! Servers: agents that run a Raft member for the keys, sessions and ACLs of their datacenter, and
//! the agents that forward to them.
//!
//! A server uses its own member as any agent uses an external ensemble. The member accepts clients
//! only on loopback, and only with a certificate that the server has just made.
//!
//! | module | role |
//! |---|---|
//! | `connection`, `requests` | what agents send to a server's gossip port, and how |
//! | `forwarder` | the side of an agent that is no server |
//! | `endpoint`, `admission` | the side of the server, and what it refuses when it is full |
//! | `supervision` | hosts the decisions in [`agent_core::servers`] |
//! | `member`, `files` | starts and stops the member, and keeps its files |
//! | `autopilot`, `quorum_health`, `stats` | the servers' health and progress, for Consul's tools |
//! | `known_agents` | finds the other agents after a change of address |
//! | `snapshots` | saves and restores Consul's snapshots |
//! | `voters` | changes the members through the log, and reports them |
//!
//! Invariant: the server checks the token of a forwarded request. No response has another token's
//! secret unless that token may read it.

mod admission;
mod autopilot;
mod connection;
mod endpoint;
mod files;
mod forwarder;
mod known_agents;
mod member;
mod quorum_health;
mod requests;
mod snapshots;
mod stats;
mod status_reader;
mod supervision;
mod voters;

pub(crate) use connection::{ServerAcceptor, ServerDialer};
pub(crate) use endpoint::ServerEndpoint;
pub use files::member_config_path;
pub(crate) use forwarder::{ForwardedSnapshot, Forwarder};
pub(crate) use member::EmbeddedMember;
pub use member::{MemberFailure, MemberRunner, RunningMember};
pub use snapshots::{ExportedBackup, MemberBackups};
pub(crate) use snapshots::{SnapshotResponse, SnapshotTask, SnapshotTurns};
pub use status_reader::ServerStatusReader;
