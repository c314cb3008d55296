//! Consul's HTTP API, answered from this agent's registry: requests in, answers out.
//!
//! Clients of Consul find services, register their own and report on them as before. What needs a
//! quorum in Consul too, such as its key-value store, is [`Stored`] in an ensemble, if there is one.
//! The host has the connections. It gives each [`Request`] to an [`Api`], and does the [`Act`]s that
//! come out.
//!
//! Modules: `routes` lists all endpoints; `catalog`, `health`, `agent` and `provider` answer them;
//! `stored` is about keys, sessions and locks, `shapes` is the JSON that clients read, `body` and `definition` is what they send, and `filter` the
//! language by which they choose.

mod absent;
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
pub use filter::{Filter, Wrong};
pub use site::{Allowed, Member, Site};
pub use stored::{Stored, Task, Wait, Which};

#[cfg(test)]
mod tests;
