//! Single-decree Paxos: several members propose, and exactly one value is ever chosen.
//!
//! Each member ([`Synod`]) has three roles. As an *acceptor* it votes, and as a *learner* it counts
//! votes. As a *proposer* it leads a ballot, a numbered attempt to win votes for one value. A value
//! is *chosen* when a quorum, normally a majority, has voted for it in the same ballot.
//!
//! Votes alone are not enough. If a proposer fails halfway, the votes that it has won must not
//! block other proposers. But if those votes formed a quorum, they must not be overruled. Each
//! ballot therefore starts by querying the acceptors. In this example, members 1 and 2 vote for
//! "a", so "a" is chosen. Member 1 fails before any member learns that "a" is chosen. Then member 3
//! proposes "b":
//!
//! ```text
//!  member 1                        member 2                         member 3
//!     |------- Prepare 1.1 --------->|                                 |
//!     |<------ Promise 1.1 ----------| has not voted                   |
//!     |------- Accept 1.1 "a" ------>| votes for "a"                   |
//!   stops                            |                                 |
//!                                    |<-------- Prepare 2.3 -----------|
//!                 voted "a" in 1.1   |--------- Promise 2.3 ---------->| is bound to "a"
//!                                    |<-------- Accept 2.3 "a" --------|
//!                 votes for "a"      |--------- Accepted 2.3 "a" ----->| learns "a"
//! ```
//!
//! Ballot 2.3 is round 2 of member 3. Two rules make this safe:
//!
//! - **A promise excludes lower ballots.** The acceptor never again votes in a lower ballot, so the
//!   votes that a quorum reports cannot change afterwards.
//! - **The highest vote is binding.** Any two quorums intersect, so a proposer learns of any value
//!   that may be chosen. It proposes the value of the highest reported vote, and its own only if
//!   there is none.
//!
//! # When to use it alone
//! Use this module for a fact that is decided once and never changes: which member bootstraps a
//! cluster, which configuration is next, whether a transaction commits. The protocol needs no
//! leader, and any member can finish what another one began. For a sequence of values, use an
//! engine of [`broadcast`], whose leader runs phase 1 once rather than for each value.
//!
//! # How to host it
//! Pass a member one [`Input`] at a time, and then perform every [`Output`] in order.
//! `examples/duel.rs` is a small host.
//!
//! - **Disk.** Write [`DurableRecord::FIRST`] once, when you set a member up. Replace the record
//!   atomically with each later [`DurableRecord`], and send [`Input::Durable`] after the fsync. At
//!   each start, pass the stored record to [`Synod::recover`].
//! - **A lost disk.** If the record is missing or unreadable, recover with [`DurableRecord::Lost`].
//!   A member that forgets its votes and votes again can cause a second value to be chosen.
//! - **Messages.** Hold each message until the record that it names in `after` is durable. Messages
//!   may be lost, duplicated and reordered. [`Message::encode`] serializes them. A host with
//!   several decisions has one `Synod` for each, and tags each message with its decision.
//! - **Time.** Pass [`Input::TimerExpired`] to the member when its deadline is reached.
//!
//! Source: Lamport, "Paxos Made Simple", 2001; for the quorum sizes Howard, Malkhi, Spiegelman,
//! "Flexible Paxos", 2016.

mod acceptor;
mod config;
mod learner;
mod member;
mod message;
mod proposer;

#[cfg(test)]
mod tests;

pub use config::{Config, ConfigError};
pub use member::Synod;
pub use message::{BODY_SIZE_MAX, DurableRecord, Message, VALUE_SIZE_MAX, Vote};

use base::{Lsn, NodeId};
use bytes::Bytes;

/// An input of a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// The host proposes this value, and learns whichever value is chosen. The proposal is dropped
    /// while an earlier one is in progress. A member that has lost its disk only queries the
    /// others.
    ///
    /// The host must refuse a value of more than [`VALUE_SIZE_MAX`] bytes, or the member panics.
    Proposed(Bytes),
    /// The host wants to learn the chosen value without proposing. The member queries the others
    /// until it knows. Unlike a proposal, this does not finish an incomplete ballot.
    Asked,
    /// A message has arrived.
    Received {
        /// The sender, which the host has authenticated.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// All records up to this one are durable. The record must be from the member's current run.
    Durable(Lsn),
    /// The deadline has passed.
    TimerExpired,
}

/// A command for the host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Output {
    /// Write this record, which replaces all earlier ones. Of several pending records only the last
    /// needs to be written.
    Persist {
        /// The record's number, which starts at 1 in each run of a member.
        lsn: Lsn,
        /// The member's complete durable state.
        record: DurableRecord,
    },
    /// Send this message as soon as the record numbered `after` is durable.
    Send {
        /// The receiver, which is never this member.
        to: NodeId,
        /// The message.
        message: Message,
        /// The record that must be durable before the message is sent; [`Lsn::ZERO`] if there is
        /// none.
        after: Lsn,
    },
    /// This value is chosen, permanently. It is output when the member learns it, and again for
    /// each later `Proposed` and `Asked`.
    Chosen(Bytes),
}
