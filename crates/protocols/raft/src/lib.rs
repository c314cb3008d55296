//! Raft: a replicated log that one elected leader at a time appends to.
//!
//! The path of a write, from the leader's service to the services of all members:
//!
//! 1. The service proposes an item. The leader appends it to its log and sends it to the followers,
//!    in parallel with its own disk write.
//! 2. Each follower writes the item to disk and acknowledges it once it is durable.
//! 3. When the item is durable on a majority, it is committed: every later leader will have it. The
//!    leader delivers the item to its service and notifies the followers, which deliver it to their
//!    services.
//!
//! If the leader falls silent, a follower stands for election in a new term. It needs the votes of
//! a majority, and each voter requires the candidate's log to be at least as up to date as its own.
//!
//! # How to host it
//! [`Raft`] does no I/O. The host passes it one [`broadcast::Input`] at a time (bytes received, a
//! record is durable, a timer expired, the service proposes) and then performs every
//! [`broadcast::Output`] in order (persist, send, deliver, dial). An output that names a record in
//! `after` waits until that record is durable. `examples/replicated_counter.rs` is a complete host.
//!
//! - **Journal.** Persist every [`broadcast::Record`] in order, and report how far the journal is
//!   durable. The records are log slots, truncations, bases (where the log starts) and the
//!   registers [`TERM`], [`VOTE`], [`VOTE_TERM`] and [`HISTORY`]. At the next start, pass all
//!   durable records back as [`PersistedState`].
//! - **Connections.** Listen and dial as requested, on the channel [`PEERS`]. A connection must be
//!   ordered and lossless until it breaks. The engine closes connections from other clusters and
//!   connections with malformed data.
//! - **Time.** Pass `TimerExpired` to the engine when its deadline is reached. Give each member an
//!   [`Rng`](base::Rng) with its own seed.
//! - **Service.** Apply delivered items in order. Propose only while the last `View` that the
//!   engine reported is `Primary`, and give each item the next zxid. With Raft, the zxids are 1, 2,
//!   3 and so on; the engine's own entries do not use up a zxid. Checkpoint the state at any time
//!   and send `Checkpointed`, so that the log on disk can be compacted. A member that lags too far
//!   receives a snapshot.
//! - **Members.** To change the members, propose an item that [`Config::configuration_parser`]
//!   recognises as a reconfiguration; see [`Configuration`].
//!
//! # Guarantees
//! - There is at most one leader per term.
//! - All services get the same items in the same order.
//! - An item that was delivered anywhere survives as long as the disks of a majority do.
//! - A linearizable read sees every item that was delivered anywhere before the read was requested.
//!
//! # Invariants
//! - A member never leads a term, sends a vote or acknowledges an entry before that term, vote or
//!   entry is durable.
//! - Committed entries are never truncated.
//! - In a joint configuration every decision needs a majority of both the old and the new voters.
//!
//! Source: Ongaro, "Consensus: bridging theory and practice", 2014 ("dissertation" in this crate).
//! `docs/protocols/raft.md` lists the messages, and `docs/internals/protocols.md` this
//! implementation's design choices.

mod admission;
mod candidate;
mod config;
mod core;
mod engine;
mod follower;
mod frames;
mod invariants;
mod leader;
mod leader_search;
mod non_voter;
mod progress;
mod snapshot;
mod status;
mod view;

#[cfg(test)]
mod tests;

pub use config::{Config, HISTORY, PersistedState, TERM, VOTE, VOTE_TERM};
pub use engine::Raft;
pub use frames::{DurabilityClaim, durability_claims};
pub use progress::ReplicationState;
pub use replication::CorruptLogError;
pub(crate) use replication::log;
pub use replication::{
    Configuration, ConfigurationError, LeaseConfig, MEMBERS_MAX, PEERS, ReplicationLimits,
};
pub use status::{Role, Status};
pub use view::{decode, show};
