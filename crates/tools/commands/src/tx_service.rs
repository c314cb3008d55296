//! Transactions over several databases and services, through an HTTP API.
//!
//! [`Service`] holds the transactions that this server has begun, and [`routes()`] is its API.
//! [`Calls`] lets services take part: whichever server finishes a transaction sends its confirms or
//! cancels.
//!
//! # Invariants
//! - A server never calls a URL that its operator has not allowed (see [`Allowed`]).

mod allowed;
mod calls;
mod delivery;
mod doubts;
mod entry;
mod figures;
mod keys;
mod resolve;
mod routes;
mod saga;
mod sagas;
mod secrets;
mod service;
mod step;
mod step_list;

#[cfg(test)]
mod tests;

pub use allowed::Allowed;
pub use calls::Calls;
pub use delivery::{Remedy, StuckStep};
pub use doubts::{Doubts, outcome_name};
pub use resolve::{Resolution, Unresolved, parse_name, resolve};
pub use routes::routes;
pub(crate) use sagas::{Sagas, saga_name};
pub use secrets::Secrets;
pub use service::{Database, Limits, Service};
pub use step::Policy;
