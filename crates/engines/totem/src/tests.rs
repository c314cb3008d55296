//! Whole rings in a simulated network.
//!
//! A test `sNN` shows a scenario that a ring must stand, and a `pitfall` one that other rings did not.
//! Those of the durable log are in `replica/tests`.

mod chaos;
mod explore;
mod forming;
mod judge;
mod nonsense;
mod packets;
mod partitions;
mod resting;
mod sharing;
mod token;
mod transcripts;
mod world;

use std::time::Duration;

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}
