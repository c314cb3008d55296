//! Members in one room: directed scenarios, and random ones.
//!
//! The numbers in the names of tests are those of the scenarios that `docs/protocols/raft.md` lists.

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
#[expect(clippy::wildcard_enum_match_arm, reason = "it looks at a few of many messages")]
mod room;
mod scripts;
mod serving;
mod snapshots;
mod transfers;

use ::replication::Configuration;
use base::NodeId;

/// These voters and learners, at the addresses that the room knows.
pub(crate) fn of(voters: &[u64], learners: &[u64]) -> Configuration {
    let member = |id: &u64| (NodeId(*id), [format!("m{id}:1")].into());
    Configuration::new(voters.iter().map(member), learners.iter().map(member)).expect("good")
}
