//! Plans the changes that make one tree like another, as ordinary requests of a client.
//!
//! Ephemeral nodes belong to living sessions. Those of the wanted tree cannot come back, and those
//! that are there are left alone, with all nodes above them.
//!
//! Guarantee: in the order of a plan each request can be done, if nobody else changes the nodes.
//! Parents are created before their children, and deleted behind them.

mod batch;
mod plan;
mod removals;
mod step;

#[cfg(test)]
mod tests;

pub use batch::batch_len;
pub use plan::{Next, Obstacles, Plan, raising};
pub use removals::{Fate, Removals};
pub use step::{InTheWay, Present, Step, Steps, Wanted, difference};
