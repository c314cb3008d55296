//! Directed and random scenarios on a simulated cluster.
//!
//! The numbers in test names refer to the scenarios in `docs/protocols/raft.md`.

mod admission;
mod bad_input;
mod chaos;
mod elections;
mod files;
#[expect(clippy::wildcard_enum_match_arm, reason = "only a few message kinds matter here")]
mod harness;
mod histories;
mod membership;
mod reads;
mod recovery;
mod replication;
mod scripts;
mod serving;
mod snapshots;
mod transfers;

pub(crate) use sim_kit::cluster::configuration as of;
