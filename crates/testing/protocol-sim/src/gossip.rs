//! Many members of `swim` in one process: a simulated network, faults by seed, invariants, and
//! measurements.
//!
//! [`Swarm`] is the world, which tests use as well. [`run_seed`] lets a seed decide what fails in
//! it, and [`measure::Measure`] finds out how quick and how costly the defaults are.

mod chaos;
mod events;
pub mod host;
mod judge;
pub mod measure;
pub mod net;
mod run;
mod swarm;

pub use run::{Reached, Report, run_seed};
pub use swarm::{Said, Swarm, Told, Traffic};
