//! Totem: total-order broadcast on a token ring, without a leader and without a vote on each
//! message.
//!
//! The members form a logical ring and pass a token around it. A message travels from one member to
//! all members like this:
//!
//! 1. The host submits the message, and the member queues it until it holds the token.
//! 2. The token holder takes the next sequence numbers from the token, broadcasts its packets, and
//!    passes the token on.
//! 3. Each member delivers the packets in sequence order (*agreed* delivery). A member that misses
//!    a packet adds a request to the token, and any member that has the packet retransmits it.
//! 4. The token also records the packet up to which each member has stored everything. Once all
//!    members have a message, the ring reports the message as *safe*.
//!
//! When the token is lost, or a node joins or leaves, the nodes form a new ring. They agree on its
//! members (*gather*), confirm it with a commit token (*commit*), and exchange the packets of the
//! old ring that some of them lack (*recovery*). The change is reported in order with the messages:
//! first a *transitional* configuration with the members that continue together, then the *regular*
//! configuration of the new ring. This model is called extended virtual synchrony.
//!
//! The crate has two layers:
//! - [`Ring`] implements the protocol above. It persists only a ring number and needs no quorum, so
//!   every partition continues as a ring of its own.
//! - [`replica::Replica`] builds a durable, replicated log on a ring, and implements the same
//!   [`broadcast`] contract as the other engines. Only a ring with a quorum of the voters commits
//!   entries.
//!
//! # How to host a ring
//! [`Ring`] is a [`Machine`](base::Machine) and does no I/O. The host creates it with
//! [`Ring::start`], gives it one [`Input`] at a time, and performs every [`Output`] in order before
//! the next input.
//!
//! - **Network.** Send [`Output::Cast`] to [`Ring::broadcast_recipients`], [`Output::Announce`] to
//!   all potential members, and [`Output::Send`] to one node. Datagrams may be lost, duplicated or
//!   reordered. Verify the sender of each datagram before passing it in as [`Input::Received`]. If
//!   you can detect that a peer's port has closed, report [`Input::Closed`], which avoids waiting
//!   for the token timeout.
//! - **Time.** Pass [`Input::TimerExpired`] to the ring when its deadline is reached. All members
//!   need the same [`RingTimeouts`] and [`SizeLimits`].
//! - **Disk.** Persist the number from [`Output::Reserve`], confirm it with [`Input::Reserved`],
//!   and pass it to [`Ring::start`] after a restart. If [`Config::stores`] is set, also use
//!   [`Input::Stored`] to report which delivered messages are durable.
//! - **Messages.** Submit them with [`Input::Submitted`], and apply each [`Output::Deliver`] in
//!   order. If a message requests [`DeliveryGuarantee::Safe`], hold it back, along with all later
//!   messages, until [`Output::Safe`] covers it.
//! - **Membership.** [`Output::Transitional`] and [`Output::Regular`] report changes.
//!   [`Input::Allowed`] restricts which nodes may join, and [`Input::Leave`] leaves gracefully.
//!
//! # How to host a replica
//! A replica takes [`broadcast::Input`] and emits [`broadcast::Output`]. The replica acts as the
//! host of its own ring.
//!
//! - **Journal.** Persist every [`broadcast::Record`] in order, and report the last record that is
//!   durable. After a restart, pass the recovered log to [`replica::Replica::open`].
//! - **Connections.** Listen and dial as requested. The ring's datagrams use these connections, or
//!   the channel [`replica::DATAGRAMS`] if UDP is configured.
//! - **Service.** Every member proposes its own clients' requests and executes all delivered
//!   requests in order ([`broadcast::OrderingMode::Requests`]). Each time the replica reports a
//!   `Primary` view, propose again the items that have not been delivered. Report progress with
//!   [`replica::Replica::applied`], and membership changes with
//!   [`replica::Replica::reconfigure`]. A member that is far behind is sent a snapshot.
//!
//! # Invariants
//! - No two rings have the same [`RingId`], even across crashes.
//! - All members deliver the messages of a ring in the same order, and none twice.
//! - Two members that move from one ring to the same next ring have delivered the same messages in
//!   between.
//! - A message that is reported as safe is on every member of the ring. If the ring breaks, each
//!   member that does not crash still delivers it.
//! - A replica commits an entry only in a ring that contains a quorum, and only after all members
//!   of that ring have the entry on disk.
//!
//! # Sources
//! - The ring: Amir, Moser, Melliar-Smith, Agarwal, Ciarfella, "The Totem Single-Ring Ordering and
//!   Membership Protocol", 1995.
//! - The replica: Amir, Tutu, "From Total Order to Database Replication", 2002.
//!
//! `docs/protocols/totem.md` lists the messages and shows transcripts.
//!
//! # Deviations from the 1995 paper
//! - Flow control counts bytes, not messages.
//! - The token records the packet up to which each member has stored everything, so "safe" can mean
//!   "on every disk". Members also send this information to each other directly, without waiting
//!   for the token.
//! - An idle token stays with the last sender, and other members request it when they need it. If
//!   members store messages and only one member is sending, that member keeps the token between its
//!   messages.
//! - A ring is formed only from nodes that can all reach each other.
//! - A node that stalls the ring, or cannot reach all members, is banned for a while.
//!
//! # Modules
//! | module | contents |
//! |---|---|
//! | `ring` | the state machine and its input handling |
//! | `gather`, `commit`, `recovery`, `operational` | the four states |
//! | `ring_state`, `store` | one ring: token processing and packet storage |
//! | `token_hold`, `confirmations` | holding an idle token, and confirming that the ring is intact |
//! | `packing` | packing and fragmenting messages into packets |
//! | `message`, `frames` | the datagrams and their encoding |
//! | [`replica`] | the replicated log |

mod commit;
mod config;
mod confirmations;
mod contract;
mod frames;
mod gather;
mod message;
mod metrics;
mod operational;
mod packing;
mod recovery;
pub mod replica;
mod ring;
mod ring_id;
mod ring_state;
mod store;
#[cfg(test)]
mod tests;
mod token_hold;

pub use config::{Config, RingTimeouts, SizeLimits};
pub use contract::{DeliveredMessage, DiagnosticEvent, Input, Output};
pub use metrics::RingMetrics;
pub use packing::DeliveryGuarantee;
pub use ring::Ring;
pub use ring_id::RingId;
