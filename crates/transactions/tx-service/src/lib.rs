//! Transactions over several databases and services, by HTTP.
//!
//! [`Service`] has the transactions that this server has begun, and [`routes()`] is its API. [`Calls`]
//! makes services take part: whichever server finishes a transaction sends its confirms or cancels.

mod allowed;
mod calls;
mod delivery;
mod doubts;
mod entry;
mod figures;
mod keys;
mod routes;
mod secrets;
mod service;
mod step;

#[cfg(test)]
mod tests;

pub use allowed::Allowed;
pub use calls::Calls;
pub use delivery::{Remedy, StuckStep};
pub use doubts::{Doubts, outcome_name};
pub use routes::routes;
pub use secrets::Secrets;
pub use service::{Database, Limits, Service};
pub use step::Policy;
