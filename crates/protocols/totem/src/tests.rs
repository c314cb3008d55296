//! Tests that run whole rings in a simulated network.
//!
//! The tests of the durable log are in `replica/tests`.

mod chaos;
mod checker;
mod cluster;
mod explore;
mod forming;
mod nonsense;
mod packets;
mod partitions;
mod resting;
mod sharing;
mod token;
mod transcripts;

use std::time::Duration;

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}
