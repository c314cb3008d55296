//! Many members of `swim` in one process: a simulated network, faults by seed, invariants, and
//! measurements.
//!
//! [`Swarm`] is the world, which tests use as well. [`simulate`] lets a seed decide what fails in
//! it, and [`measure::Measure`] finds out how quick and how costly the defaults are.

mod chaos;
pub mod host;
mod judge;
mod manual;
pub mod measure;
mod run;
mod swarm;

pub use run::{Reached, Report, simulate};
pub use swarm::{Said, Swarm, Told, Traffic};
