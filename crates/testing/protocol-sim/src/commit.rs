//! Simulates transactions across several databases.
//!
//! The state machines of `atomic-commit` run unmodified: a coordinator, its participants and, for
//! the replicated protocol, an ensemble of three that decides with `paxos::synod`. [`World`] feeds
//! them their inputs, crashes processes, drops unsynced writes and partitions the network.
//! [`judge`] checks all disks after each step.
//!
//! [`run_applications`] runs the state machines of `quorate-tx`: several processes transfer money between
//! passive databases, which only vote and apply the decision, and sweep up the transactions that
//! other processes have abandoned.
//!
//! # Invariants
//!
//! - The simulation never reads the wall clock.
//! - The seed is the only source of randomness.

mod application_seeds;
mod applications;
mod ensemble;
pub mod judge;
mod manual;
mod seeds;
mod stores;
mod view;
mod world;
mod worst_cases;

pub use application_seeds::run_applications;
pub use seeds::{Reached, Report, run_seed};
pub use world::{COORDINATOR, World, name};
pub use worst_cases::describe_worst_cases;
