//! An agent of the service registry. Run one on each host, or a few for all hosts.
//!
//! [`agent_core`] is the agent as a single state machine, which the simulator also runs.
//! [`GossipHost`] provides sockets, a clock and files to that state machine, and runs its health
//! checks. [`Agent`] adds the client interfaces (Consul's HTTP API and DNS) and everything that
//! uses an ensemble or a running Consul. [`AgentOptions`] are the agent's settings.
//!
//! | module | has |
//! |---|---|
//! | [`config`] | Consul's flags and files, and the options that result from them |
//! | `host` | the sockets, clock and files of the state machine |
//! | `api` | HTTP, DNS, watches and metrics |
//! | `store` | keys, sessions and stored ACLs, in an ensemble |
//! | `servers` | the ensemble that runs inside server agents |
//! | [`bridges`] | copies of instances to and from ZooKeeper and Consul |
//! | `from_consul` | the takeover of Consul's data |
//!
//! # Invariants
//!
//! - The agent never holds the lock of a state machine while it waits.
//! - The runtime code makes no protocol decisions. It feeds inputs to the cores (gossip, registry,
//!   health checks, API and DNS), and performs their commands.
//!
//! The [`bridges::zookeeper`] module lists its own invariants.

mod agent;
mod api;
pub mod bridges;
pub mod config;
mod connection_limits;
mod from_consul;
mod host;
mod servers;
mod store;

pub use crate::bridges::zookeeper::BridgeTarget as Bridge;
pub use agent::{Agent, ControlRequest};
pub use api::explain::{InstanceExplanation, ReasonJson};
pub use config::acl_files::parse_rules;
pub use config::options::{AgentOptions, EnsembleCredentials, GossipPool, WanOptions};
pub use from_consul::acl_import::{AclImportReport, import_acls};
pub use from_consul::key_move::{
    ConsulExport, ConsulImportReport, ConsulStopCheck, ExportOptions, export_consul, import_consul,
};
pub use host::GossipHost;
pub use host::start::{StartError, new_id};
pub use keyring::{InvalidKeyError, KEY, KeyFileError, Keyring};
pub use servers::{
    ExportedBackup, MemberBackups, MemberFailure, MemberRunner, RunningMember, ServerStatusReader,
    member_config_path,
};
pub use store::ensemble::check_ensemble_acls;
pub use store::replica::{MemberReplica, ReplicaUnavailable};
pub use web::percent_encode;
