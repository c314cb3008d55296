//! Directed and random scenarios on a simulated cluster.
//!
//! The numbers in test names refer to the scenarios in `docs/protocols/raft.md`.

mod admission;
mod bad_input;
mod chaos;
mod elections;
mod files;
mod histories;
mod membership;
mod reads;
mod recovery;
mod replication;
#[expect(clippy::wildcard_enum_match_arm, reason = "only a few message kinds matter here")]
mod room;
mod scripts;
mod serving;
mod snapshots;
mod transfers;

use ::replication::Configuration;
use base::NodeId;

/// A configuration of these voters and learners, at the harness's addresses.
pub(crate) fn of(voters: &[u64], learners: &[u64]) -> Configuration {
    let member = |id: &u64| (NodeId(*id), [format!("m{id}:1")].into());
    Configuration::new(voters.iter().map(member), learners.iter().map(member)).expect("good")
}
