//! Runs many `swim` members in one process, with a simulated network, seeded faults, invariant
//! checks and measurements.
//!
//! [`Swarm`] is the simulated cluster, which tests also use directly. [`simulate`] injects the
//! faults that a seed draws, and [`measure::Measure`] measures the latency and cost of the default
//! settings.
//!
//! # Invariants
//!
//! - The simulation never reads the wall clock.
//! - The seed is the only source of randomness.

mod chaos;
pub mod host;
mod judge;
mod manual;
pub mod measure;
mod run;
mod swarm;
mod view;

pub use run::{Reached, Report, simulate};
pub use swarm::{Notification, NotificationKind, Swarm, Traffic};
