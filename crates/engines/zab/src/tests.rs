//! Scripted scenarios that run whole ensembles of engines in one test harness.
//!
//! Names like `zk_3911` mark regression tests for the ZooKeeper bug with that number.

mod bad_input;
mod basics;
mod broadcast;
mod crashes;
mod defects;
mod discovery;
mod election;
#[expect(clippy::wildcard_enum_match_arm, reason = "it looks at a few of many events")]
mod harness;
mod identity;
mod masters;
mod observers;
mod operators;
mod oracle;
mod pending;
mod reads;
mod reconfiguration;
mod scripts;
mod synchronization;

use base::Zxid;
use sim_kit::cluster::ms;

/// A zxid as a number.
const fn z(epoch: i64, counter: i64) -> i64 {
    epoch << 32 | counter
}

/// A zxid.
const fn at(epoch: i64, counter: i64) -> Zxid {
    Zxid(z(epoch, counter))
}
