//! Tests of the simulator and, through it, of the members that it runs. They form one integration
//! test binary, so that the library is built only once.

// Test helpers may panic, as tests do.
#![allow(clippy::unwrap_used, missing_docs, unreachable_pub)]

mod epochs;
#[expect(dead_code, reason = "its own simulator needs more of it than a member does")]
#[path = "../../protocol-sim/tests/engines/fixed.rs"]
mod fixed;
mod ledger;
mod members;
mod operations;
mod recipes;
mod rounds;
mod scenarios;
mod standalone;
