//! The decisions of a server, which is an agent with a Raft member: when it founds or joins the
//! ensemble, asks for a vote, removes a dead server, and sets its data aside.
//!
//! [`ServerSupervisor`] makes them, in rounds. A round starts from an [`Observation`], and may ask
//! the other servers for their [`ServerFacts`]. The members change only through the log, by a
//! [`MemberChange`].
//!
//! # Duties of the host
//!
//! 1. Advertise [`ServerSupervisor::tags`] at the start.
//! 2. Call [`ServerSupervisor::begin_round`] every [`ROUND_INTERVAL`].
//! 3. Perform the [`ServerCommand`]s in order, each to its end, before the next round. If a file
//!    cannot be written, end the process. It may also crash between any two commands.
//!
//! # Invariants
//!
//! - No server founds an ensemble while it knows of another one, or of a server that may have data.
//! - A new name or address costs a server neither its data nor its vote.
//! - Silence alone removes no voter. An operator does, or enough other voters that are in sync.
//! - A server sets data aside only after a leader has shown that the ensemble does without it.

mod changes;
mod cleanup;
mod facts;
mod founding;
mod lines;
mod renaming;
mod supervisor;

pub use changes::MemberChange;
pub use facts::{KnownServer, MemberFacts, MemberRole, Observation, ServerFacts, ServerTags};
pub use lines::{ServerLine, ServerLines};
pub use supervisor::{AsideReason, ROUND_INTERVAL, ServerCommand, ServerSupervisor};

#[cfg(test)]
mod tests;
