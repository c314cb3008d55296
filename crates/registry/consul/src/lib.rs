//! Consul's HTTP API, served from this agent's registry. The crate maps requests to responses and
//! does no I/O.
//!
//! Existing Consul clients can discover services, register their own services and report their
//! health. Some features, such as the key-value store, need a quorum, as they do in Consul. Their
//! data is [`EnsembleRequest`] in an ensemble if one is configured. The host owns the connections.
//! It passes each [`ApiRequest`] to an [`ApiContext`], and performs the resulting [`SideEffect`]s.
//!
//! # Invariants
//!
//! - The API never blocks. For a blocking query it returns [`ResponseOrWait::Wait`], and the host
//!   waits.
//! - A cached response is not rendered again while its index is unchanged. The
//!   [`ResponseBodyCache`] holds the responses about a service's health, and the catalog's lists of
//!   instances, services and hosts.
//! - An unknown field in a request body is an error, never silently ignored. The one exception is
//!   the creation of a session, where Consul accepts unknown fields too.
//! - Every endpoint checks the request's token, as Consul does: see [`acl`].
//!
//! The [`kv`] module lists the invariants of keys, sessions and locks.
//!
//! Modules: `routes` has the table of all endpoints. Modules such as `catalog`, `health` and
//! `agent` implement those that are served from the registry, and `ensemble_request` those for
//! keys, sessions and locks. `json_types` defines the JSON of responses, `body` and
//! `check_definition` parse request bodies, and `filter` implements the filter language.

pub mod acl;
mod agent;
mod agent_info;
mod api;
mod body;
mod cache;
mod catalog;
mod check_definition;
mod check_endpoints;
mod contract;
mod coordinates;
mod ensemble_request;
mod external;
mod filter;
mod go_duration;
mod health;
mod json_types;
pub mod kv;
mod maintenance;
mod membership;
mod options;
mod registration;
mod rejection;
mod routes;
mod service_ports;
mod snapshot;
mod unsupported;

pub use agent_info::{AgentInfo, AgentStats, GossipMember, SERVER_ROLE};
pub use api::ApiContext;
pub use cache::ResponseBodyCache;
pub use contract::{ApiRequest, ApiResponse, ResponseOrWait, SideEffect, percent_decode};
pub use ensemble_request::import::{ConsulKey, ConsulSession, ImportBatch};
pub use ensemble_request::{
    BlockingQueryParams, EnsembleAction, EnsembleRequest, LeaderContact, SessionSelector,
    body_too_large_response,
};
pub use external::datacenter_in_body;
pub use filter::{Filter, FilterError};
pub use go_duration::{format as format_duration, parse_duration};
pub use membership::reported_version;
pub use options::no_path_to_dc_response;
pub use routes::{
    AgentEndpoint, IMPORT_PATH, KEYRING_PATH, QuorumEndpoint, RequestDestination, SNAPSHOT_PATH,
};
pub use snapshot::SnapshotRequest;

#[cfg(test)]
mod tests;
