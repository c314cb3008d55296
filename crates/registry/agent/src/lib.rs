//! An agent of the service registry. Run one on each host, or a few for all hosts.
//!
//! [`agent_core`] is the agent as a single state machine, which the simulator also runs.
//! [`GossipHost`] provides sockets, a clock and files to that state machine, and runs its health
//! checks. [`Agent`] adds the client interfaces (Consul's HTTP API and DNS) and everything that
//! uses an ensemble or a running Consul. [`AgentOptions`] are the agent's settings, and the module
//! `settings` reads the files that the options name.
//!
//! # Invariants
//!
//! - The agent never holds the lock of a state machine while it waits.
//! - The runtime code makes no protocol decisions. It feeds inputs to the cores (gossip, registry,
//!   health checks, API and DNS), and performs their commands.
//!
//! The [`bridge`] module lists its own invariants.

mod acl_files;
mod acl_import;
mod acl_passes;
mod acl_warnings;
mod agent;
pub mod bridge;
mod bridge_runner;
mod clock;
mod cluster_view;
pub mod config;
mod consul_bridge;
mod consul_maintenance;
mod consul_move;
mod consul_registrations;
mod consul_tokens;
mod datacenters;
mod definitions;
mod dispatcher;
mod dns_server;
mod ensemble;
mod explain;
mod host;
mod http_api;
mod key_rotation;
mod key_store;
mod notes_endpoint;
mod options;
mod peer_requests;
mod ports;
mod recursors;
mod rpc;
mod servers;
mod settings;
mod start;
mod store;
mod store_choice;
mod telemetry;
mod waiters;
mod watches;

pub use crate::bridge::BridgeTarget as Bridge;
pub use acl_files::parse_rules;
pub use acl_import::{AclImportReport, import_acls};
pub use agent::{Agent, ControlRequest};
pub use consul_move::{
    ConsulExport, ConsulImportReport, ConsulStopCheck, export_consul, import_consul,
};
pub use ensemble::check_ensemble_acls;
pub use explain::{InstanceExplanation, ReasonJson};
pub use host::GossipHost;
pub use keyring::{InvalidKeyError, KEY, KeyFileError, Keyring};
pub use options::{AgentOptions, EnsembleCredentials, GossipPool, WanOptions};
pub use servers::{
    MemberFailure, MemberRunner, RunningMember, ServerStatusReader, member_config_path,
};
pub use start::{StartError, new_id};
pub use web::percent_encode;
