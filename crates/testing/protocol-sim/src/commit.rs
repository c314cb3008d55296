//! Transactions over several databases in simulated time.
//!
//! The machines of `atomic-commit` run as they are: a coordinator, its participants, and for the
//! replicated protocol an ensemble of three that decides with the machines of `paxos::synod`.
//! [`World`] gives them their inputs, and lets processes crash, disks lose what was not synced, and
//! the network fall apart. [`judge`] looks at all disks after each step.
//!
//! [`run_fleet`] has the machines of `quorate-tx`: many processes move money between databases that
//! only vote and obey, and sweep up what the others have left.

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
