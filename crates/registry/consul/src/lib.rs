//! Consul's HTTP API, served from this agent's registry. The crate maps requests to responses and
//! does no I/O.
//!
//! Existing Consul clients can discover services, register their own services and report their
//! health. Some features, such as the key-value store, need a quorum, as they do in Consul. Their
//! data is [`Stored`] in an ensemble if one is configured. The host owns the connections. It passes
//! each [`Request`] to an [`Api`], and performs the resulting [`Act`]s.
//!
//! # Invariants
//!
//! - The API never blocks. For a blocking query it returns [`Reply::Wait`], and the host waits.
//! - A cached response is not rendered again while its index is unchanged. The [`Cache`] holds the
//!   responses about a service's health, and the catalog's lists of instances, services and hosts.
//! - An unknown field in a request body is an error, never silently ignored. The one exception is
//!   the creation of a session, where Consul accepts unknown fields too.
//! - Every endpoint checks the request's token, as Consul does: see [`acl`].
//!
//! The [`kv`] module lists the invariants of keys, sessions and locks.
//!
//! Modules: `routes` lists the endpoints that are served from the registry, and modules such as
//! `catalog`, `health`, `agent` and `provider` implement them. `stored` has the endpoints for keys,
//! sessions and locks. `shapes` defines the JSON of responses, `body` and `definition` parse
//! request bodies, and `filter` implements the filter language.

mod absent;
pub mod acl;
mod agent;
mod api;
mod body;
mod cache;
mod catalog;
mod contract;
mod coordinates;
mod definition;
mod external;
mod filter;
mod health;
pub mod kv;
mod maintenance;
mod membership;
mod options;
mod provider;
mod refusal;
mod reports;
mod routes;
mod shapes;
mod site;
mod span;
mod stored;

pub use api::Api;
pub use cache::Cache;
pub use contract::{Act, Answer, Reply, Request};
pub use external::datacenter_in_body;
pub use filter::{Filter, Wrong};
pub use options::no_path;
pub use site::{GossipMember, Site};
pub use stored::{Stored, Task, Wait, Which};

#[cfg(test)]
mod tests;
