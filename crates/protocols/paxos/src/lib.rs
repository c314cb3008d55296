//! Multi-Paxos: a replicated log in which a quorum chooses one value per slot. The [`synod`] module
//! offers single-decree Paxos on its own.
//!
//! Every member is an acceptor and a learner, and one member at a time is also the proposer, or
//! leader. A write takes these steps from the leader's service to the services of all members:
//!
//! 1. The service proposes an item. The leader assigns the item to the next slot, and sends it to
//!    the acceptors under the leader's [`Ballot`] (`Accept`). In parallel, the leader writes the
//!    item to its own disk.
//! 2. Each acceptor writes its vote to disk and responds once it is durable (`Accepted`).
//! 3. When a quorum has voted in that ballot, the value is chosen: every later leader will propose
//!    the same value for the slot. The leader delivers the item to its service and notifies the
//!    followers, which deliver it to their services.
//!
//! If the leader falls silent, a voter with two-way connections to a quorum starts a higher ballot
//! (`Prepare`). The acceptors promise to ignore lower ballots, and report their votes. The new
//! leader first learns the chosen values. For each remaining slot, it then proposes the value of
//! the highest reported vote. The new leader's own log therefore need not be up to date.
//!
//! Quorums are majorities by default. [`Config::with_accept_quorum`] trades a smaller write quorum
//! for a larger election quorum, and [`Config::priority`] selects a preferred leader.
//!
//! # How to host it
//! [`Paxos`] does no I/O. The host passes it one [`broadcast::Input`] at a time (bytes received, a
//! record is durable, a timer expired, the service proposes) and then performs every
//! [`broadcast::Output`] in order (persist, send, deliver, dial). An output that names a record in
//! `after` waits until that record is durable. The Raft engine has the same contract, so see
//! `examples/replicated_counter.rs` in the `raft` crate for a host's main loop.
//!
//! - **Journal.** Persist every [`broadcast::Record`] in order, and report how far the journal is
//!   durable. The records are votes (one [`VoteRun`] of slots each), bases (where the log starts)
//!   and the registers [`ROUND`], [`NODE`], [`CHOSEN`] and [`HISTORY`]. At the next start, pass all
//!   durable records back as [`PersistedState`].
//! - **Connections.** Listen and dial as requested, on the channel [`PEERS`]. A connection must be
//!   ordered and lossless until it breaks. The engine closes connections from other clusters and
//!   connections with malformed data.
//! - **Time.** Pass `TimerExpired` to the engine when its deadline is reached. Give each member an
//!   [`Rng`](base::Rng) with its own seed.
//! - **Service.** Apply delivered items in order. Propose only while the last view is `Primary`,
//!   and give each item the next zxid. Snapshot the state at any time and then pass `Checkpointed`
//!   to the engine, so that the log on disk can be compacted. A member that lags too far receives a
//!   snapshot.
//! - **Membership.** A reconfiguration is an item that [`Config::configuration_parser`] recognises.
//!   The engine delivers it once the new members have chosen a value of their own.
//!
//! # Guarantees
//! - At most one value is chosen per slot.
//! - All services get the same items in the same order.
//! - An item that was delivered anywhere is durable on an accept quorum.
//! - A linearizable read sees every item that was delivered anywhere before the read was requested.
//!
//! # Invariants
//! - A member never sends a promise or a vote before it is durable.
//! - A follower never treats its vote from an older ballot as the current leader's value.
//! - An item is delivered only if the previous slot holds the value that the item's own proposer
//!   put there. Otherwise the item was computed from a state that never existed. Such an item is
//!   *void*: every member skips it.
//!
//! Sources: Lamport, "Paxos Made Simple", 2001; Howard, Malkhi, Spiegelman, "Flexible Paxos", 2016;
//! Ng, Haridi, Carbone, "Omni-Paxos", 2023. `docs/protocols/paxos.md` lists the messages, and
//! `docs/internals/protocols.md` this implementation's design choices.

mod acceptor;
mod admission;
mod ballot;
mod config;
mod core;
mod election;
mod engine;
mod follower;
mod frames;
mod invariants;
mod leader;
mod log;
mod members;
mod message;
mod proposer;
mod run;
mod snapshot;
mod status;
pub mod synod;
#[cfg(test)]
mod tests;
mod value;
mod view;

pub use ballot::{Ballot, HighestVote};
pub use config::{CHOSEN, Config, HISTORY, NODE, PersistedState, ROUND};
pub use engine::Paxos;
pub use frames::{DurabilityClaim, durability_claims};
pub use leader::ReplicationState;
pub use log::{DeliveryPosition, SlotPosition, imported_state_base};
pub use members::{MembersAndQuorums, QuorumSizeError};
pub use replication::CorruptLogError;
pub use replication::{
    Configuration, ConfigurationError, LeaseConfig, MEMBERS_MAX, PEERS, ReplicationLimits,
};
pub use run::{VoteRun, each_item};
pub use status::{Role, Status};
pub use value::{SlotPayload, SlotValue};
pub use view::{decode, show};
