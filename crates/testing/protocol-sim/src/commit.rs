//! Simulates transactions across several databases.
//!
//! The state machines of `atomic-commit` run unmodified: a coordinator, its participants and, for
//! the replicated protocol, an ensemble of three that decides with `paxos::synod`. [`World`] feeds
//! them their inputs, crashes processes, drops unsynced writes and partitions the network.
//! [`judge`] checks all disks after each step.
//!
//! [`run_fleet`] runs the state machines of `quorate-tx`: several processes transfer money between
//! passive databases, which only vote and apply the decision, and sweep up the transactions that
//! other processes have abandoned.
//!
//! # Invariants
//!
//! - The simulation never reads the wall clock.
//! - The seed is the only source of randomness.

mod ensemble;
mod errands;
mod fleet;
pub mod judge;
mod manual;
mod scene;
mod seeds;
mod shop;
mod stories;

pub use errands::run_fleet;
pub use scene::{COORDINATOR, World, name};
pub use seeds::{Reached, Report, run_seed};
pub use stories::tell;
