//! Health checks: when they run, and what their results mean.
//!
//! [`Checks`] has those of one host. It says which check is to run now, and its host runs it and
//! tells how that ended. Modules, from what comes in: `definition` is what a provider wants,
//! `accepted` what the agent takes of it, `turns` knows whose turn it is, `thresholds` makes a
//! status of several runs, and `checks` joins them.

mod accepted;
mod checks;
mod contract;
mod definition;
mod thresholds;
mod turns;

pub use accepted::{Accepted, DEREGISTER_MIN, INTERVAL_MIN, Origin, Refused, TIMEOUT_MAX};
pub use checks::{Checks, Config, SWEEP};
pub use contract::{Finding, Input, Output, RunId, Subject};
pub use definition::{Definition, Kind, Tls};

#[cfg(test)]
mod tests;
