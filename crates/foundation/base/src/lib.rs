//! Basic types that all other crates use: ids, time, randomness, timers and the interface of a
//! protocol core.
//!
//! # Invariants
//!
//! - This crate does no I/O and does not depend on ZooKeeper's formats.
//! - It never reads a clock or a source of entropy. The driver passes both in as values, so the
//!   same seed reproduces the same run.

mod host;
mod ids;
mod machine;
mod rng;
mod time;
mod timers;

pub use host::resolvable_host;
pub use ids::{ConnectionId, Lsn, NodeId, SessionId, Zxid};
pub use machine::Machine;
pub use rng::{Rng, mix};
pub use time::{Time, WallTime};
pub use timers::Timers;
