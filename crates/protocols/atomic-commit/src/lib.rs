//! Atomic commitment: all participants of a transaction commit, or none does.
//!
//! Each participant first makes its changes durable and votes. After voting yes it can still commit
//! or roll back, but must not decide by itself: it is *in doubt* until it learns the outcome. The
//! protocols differ in what happens if the [`Coordinator`] crashes at this point:
//!
//! | [`Protocol`] | the outcome is final when | the coordinator crashes | the network is partitioned |
//! |---|---|---|---|
//! | `TwoPhase` | the coordinator's record is durable | participants block | participants block |
//! | `ThreePhase` | no participant is in doubt any more | participants finish without it | **the two sides may decide differently** |
//! | `Replicated` | an ensemble has chosen it | any process asks the ensemble | each side that reaches a quorum asks the ensemble |
//!
//! Two-phase commit uses presumed abort: an abort is not recorded, and a missing record means
//! abort. Three-phase commit is included for study only. Use the replicated protocol.
//!
//! # Invariants
//! - No outcome is reported while a crash could still change it.
//! - A participant that has voted yes never decides unilaterally, except in the termination
//!   protocol of three-phase commit.
//!
//! # How to host it
//! There is one state machine for each role and each transaction. Give it one input at a time, and
//! then perform every output in order.
//!
//! - **Disk.** Write each record in place of the previous one, and report `Durable` after the
//!   fsync. At startup, pass the record on disk to `recover`.
//! - **Messages.** Do not send a message until the record named in its `after` field is durable.
//!   Messages may be lost, duplicated and reordered.
//! - **The ensemble.** [`Output::Propose`] is a compare-and-set that only the first proposer wins,
//!   such as creating a znode. Whichever value the ensemble holds afterwards is the outcome; report
//!   that value with `Chosen`. A proposal that is not acknowledged may still be chosen, so no
//!   outcome is announced before `Chosen`.
//! - **A lost disk.** Never recover a `TwoPhase` coordinator without its disk: it would report
//!   committed transactions as aborted.
//!
//! # Real databases
//! Real databases only vote and execute decisions. For them, [`manager`] implements the replicated
//! protocol entirely on the coordinator's side. [`sweep`] decides what to do with the prepared
//! branches that a coordinator has left behind.
//!
//! Sources: Gray, "Notes on data base operating systems", 1978; Mohan, Lindsay, Obermarck,
//! "Transaction management in the R* distributed database management system", 1986; Skeen,
//! "Nonblocking commit protocols", 1981; Gray, Lamport, "Consensus on transaction commit", 2006.

mod contract;
mod coordinator;
pub mod manager;
mod outbox;
mod participant;
pub mod sweep;

#[cfg(test)]
mod tests;

pub use contract::{
    Config, DurableRecord, Input, Message, Outcome, Output, ParticipantStage, Protocol,
};
pub use coordinator::Coordinator;
pub use participant::Participant;
