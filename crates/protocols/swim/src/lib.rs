//! SWIM: every member learns which other members are alive, by probes and gossip, without a leader
//! or a quorum.
//!
//! How a crash becomes known, from the first missed ack to all members:
//!
//! 1. The members form a ring, ordered by the hashes of their names. Once per protocol period, each
//!    member pings its successor and expects a ping from its predecessor. Every second period it
//!    also pings the next member of a shuffled list.
//! 2. If no ack arrives, the member retransmits the ping. From the third attempt on, it also asks a
//!    few other members to ping the target (ping-req), and tries a direct connection.
//! 3. If all of that fails, it gossips that the target is *suspect*. A few other members probe the
//!    target too, and each confirmation shortens the suspicion timeout.
//! 4. A target that is alive refutes the suspicion by gossiping its record with a higher
//!    incarnation. Otherwise the timeout expires, and the target is declared *dead*.
//!
//! Updates are sent immediately to a few members, and then piggybacked on all datagrams a limited
//! number of times. A claim is a statement about one member's state. Of two claims about the same
//! member, the newer one wins; they are compared by generation, then incarnation, then
//! [`MemberLiveness`]. Every ack carries a digest of the sender's member table; if two digests stay
//! different, the members repair the difference over a connection (anti-entropy). Live members
//! periodically ping dead ones and retry their seeds, so partitions heal by themselves.
//!
//! # The host's duties
//! [`Swim`] is one member, and does no I/O. The host passes it one [`Input`] at a time, and
//! performs every [`Output`] before the next input. Nothing waits for a disk.
//!
//! - **Start.** Give [`Swim::new`] a [`Config`] (begin with [`Config::lan`]), a [`Rng`](base::Rng)
//!   with its own seed, and a [`MemberDescriptor`] whose generation is higher than at the last
//!   start. Then pass [`Input::Join`] with seed addresses; the list may include this member's own.
//!   After a restart, [`Input::Remember`] restores the members known before.
//! - **Datagrams.** Send every [`Output::Datagram`], and pass received ones as [`Input::Datagram`].
//!   They may be lost, duplicated or reordered. Encryption is the host's job: [`SEAL_MAX`] of the
//!   [`DATAGRAM_MAX`] bytes are reserved for it.
//! - **Connections.** For each [`Output::Ask`], connect, send the request, and always report the
//!   outcome with [`Input::Answered`]. Report the right kind of [`RequestFailure`], because it
//!   selects the suspicion timeout. Pass incoming requests as [`Input::Asked`], and send each
//!   [`Output::Answer`] back.
//! - **Time.** Pass [`Input::TimerExpired`] at the [`deadline`](base::Machine::deadline). If this
//!   input is late by more than [`Config::lateness`], the member assumes that it stalled, and
//!   abandons its probes in progress.
//! - **Application.** Follow the membership through [`Output::Event`] or [`Swim::members`]. The
//!   host can also publish metadata ([`Input::Describe`]), gossip its own messages on a best-effort
//!   basis ([`Input::Spread`]), advertise a hash of its state ([`Input::Knows`]), and send
//!   requests to other hosts ([`Input::Ask`]). Crate `registry` is built on the last three of these
//!   inputs.
//! - **Shutdown.** Pass [`Input::Leave`], and keep running until [`Output::Gone`].
//!
//! # Invariants
//! - A member never suspects peers because it was itself delayed.
//! - Only a member itself raises its generation or incarnation.
//! - Membership is eventually consistent: once faults end, all members agree on which members are
//!   alive.
//!
//! # Sources
//! - Das, Gupta, Motivala, "SWIM", 2002: probing, ping-req, suspicion, incarnations and
//!   piggybacking.
//! - Dadgar, Phillips, Currey, "Lifeguard", 2017: local health, nacks, confirmations that shorten a
//!   suspicion, and the buddy system.
//!
//! # Deviations
//! - Ring neighbours monitor each other, in addition to SWIM's randomized round-robin, so a crash
//!   is detected in about one period.
//! - Updates are sent immediately instead of waiting for the next ping, and digests detect lost
//!   ones.
//! - A restarted member has a higher generation, so it need not remember its incarnation. A member
//!   that was wrongly declared dead returns with a higher incarnation.
//! - The suspicion timeout depends on whether a connection was refused, timed out or stalled
//!   ([`SuspicionTimeouts`]). Confirmations shorten it only on members that probed the suspect
//!   themselves.
//! - An isolated member does not gossip its suspicions, and a death learned through anti-entropy is
//!   only treated as a suspicion.
//! - Poor local health lengthens the ack timeout, but not the protocol period.
//!
//! `docs/protocols/swim.md` lists the messages, and `docs/internals/protocols.md` the reasons for
//! these choices.

mod anti_entropy;
mod config;
mod contract;
mod dissemination;
mod failure_detector;
mod fields;
mod health;
mod id;
mod joining;
mod members;
mod name_conflict;
mod queue;
mod record;
mod relay;
mod round_trip;
mod rumours;
mod stalls;
mod suspicion;
mod swim;
#[cfg(test)]
mod tests;
mod timers;
mod transitions;
pub mod view;
mod wire;

pub use config::{Config, SuspicionTimeouts};
pub use contract::{CallId, Input, MemberEvent, OutgoingRequest, Output, RequestFailure};
pub use id::{NAME_MAX, Name};
pub use record::{META_MAX, MemberDescriptor, MemberLiveness};
pub use swim::{Counters, MemberView, Swim};
pub use wire::{DATAGRAM_MAX, RUMOUR_MAX, SEAL_MAX};
