//! Raft: members keep the same log, which one leader at a time extends.
//!
//! The way of a write, from the service of the leader to the services of all members:
//!
//! 1. The service proposes an item. The leader appends it to its log, and sends it to the followers
//!    while its own disk is still writing.
//! 2. Each follower writes the item to its disk, and acknowledges it when it is durable.
//! 3. When a majority has it on their disks, the item is committed: no later leader can be without
//!    it. The leader delivers it to its service, and tells the followers, which do the same.
//!
//! If the leader is no longer heard, a follower stands for election in a new term. It wins with the
//! votes of a majority, and these vote only for a member whose log is at least as new as theirs.
//!
//! # How to host it
//! [`Raft`] does no I/O. The host gives it one [`broadcast::Input`] at a time (bytes came, a record
//! is durable, time has passed, the service proposes) and then performs every [`broadcast::Output`]
//! in order (persist, send, deliver, dial). An output that names a record in `after` waits until
//! that is durable. `examples/replicated_counter.rs` is a host in a hundred lines.
//!
//! - **Journal.** Persist every [`broadcast::Record`] in order, and say up to where all is durable.
//!   The records are slots of the log, cuts, bases (where the log begins) and the registers
//!   [`TERM`], [`VOTE`], [`VOTE_TERM`] and [`HISTORY`]. At the next start, give all that is durable
//!   back as [`Durable`].
//! - **Connections.** Listen and dial as told, on the one channel [`PEERS`]. A connection keeps the
//!   order and loses nothing until it breaks. The engine itself closes those of other clusters, and
//!   those on which it cannot read what comes.
//! - **Time.** Give `TimerExpired` at the engine's deadline, and an [`Rng`](base::Rng) with a seed
//!   of its own.
//! - **Service.** Apply what is delivered, in order. Propose only while the last view was
//!   `Primary`, and name the zxid after the last one with each item: with Raft these are 1, 2, 3
//!   and so on, and the engine's own entries take none. Store the state when you like and say
//!   `Checkpointed`, so that the log on the disk can be shortened. A member that is far behind is
//!   sent the state itself.
//! - **Members** change by an item that [`Config::names`] recognises; see [`Configuration`].
//!
//! # What is guaranteed
//! - There is at most one leader in a term.
//! - All services get the same items in the same order.
//! - What was delivered anywhere is not lost as long as the disks of a majority are not.
//! - A linearizable read sees everything that was delivered anywhere before it was asked for.
//! - No message claims what is not durable yet.
//!
//! Source: Ongaro, "Consensus: bridging theory and practice", 2014 ("dissertation" in this crate).
//! `docs/protocols/raft.md` lists the messages and where this crate decides for itself.

mod admission;
mod candidate;
mod config;
mod core;
mod engine;
mod follower;
mod frames;
mod leader;
mod non_voter;
mod progress;
mod search;
mod snapshot;
mod status;

#[cfg(test)]
mod tests;

pub use config::{Config, Durable, HISTORY, TERM, VOTE, VOTE_TERM};
pub use engine::Raft;
pub use frames::{Promise, promises, show};
pub use progress::Replication;
pub use replication::Corrupt;
pub(crate) use replication::log;
pub use replication::{Configuration, ConfigurationError, Lease, Limits, MEMBERS_MAX, PEERS};
pub use replication::{Difference, Profile, Relations};
pub use status::{Role, Status};
