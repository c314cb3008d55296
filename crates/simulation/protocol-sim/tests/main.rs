//! Tests of the protocol simulators, one module for each.

#![allow(clippy::unwrap_used, missing_docs, unreachable_pub)]

mod agents;
mod commit;
mod dead_hosts;
mod engines;
mod gossip;
mod manual;
mod synod;
