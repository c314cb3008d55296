//! What can happen in a member, as typed events.
//!
//! Cores emit these and nothing else; a log line, a transcript line and a picture are views of
//! one event. Messages are constant, what varies is in the fields, and no event carries payloads
//! or credentials.

mod audit;
mod ensemble;
mod notice;

pub use audit::{Actor, Audit, Operation, Outcome};
pub use ensemble::{Ensemble, SyncMethod};
pub use notice::Notice;

use base::{SessionId, Zxid};
use std::fmt;

/// The urgency of an event, and so the people whom it is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// A person must act.
    Error,
    /// It is unusual, and everything is still correct.
    Warn,
    /// A role, the membership or the life of the server has changed.
    Info,
    /// A decision that explains what the server does.
    Debug,
}

/// Something that happened in a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A client has a new session.
    SessionOpened {
        /// The id of the session.
        session: SessionId,
        /// The time-out that was agreed with the client, in ms.
        timeout_ms: i32,
    },
    /// A client has connected again and goes on with its session.
    SessionRenewed {
        /// The id of the session.
        session: SessionId,
    },
    /// A client has asked for a session that is over, or named a wrong password for it.
    SessionRefused {
        /// The id that the client named.
        session: SessionId,
    },
    /// Nothing was heard of a client for the time-out of its session, so the session ends.
    SessionExpired {
        /// The id of the session.
        session: SessionId,
        /// The time-out of the session, in ms.
        timeout_ms: u64,
    },
    /// A session has ended, and its ephemeral nodes are deleted.
    SessionClosed {
        /// The id of the session.
        session: SessionId,
    },
    /// A session that only this member knew becomes known to all, because its client creates an
    /// ephemeral node.
    SessionUpgraded {
        /// The id of the session.
        session: SessionId,
    },
    /// The client of a session has connected to another member, which asks whether the session
    /// lives.
    SessionAsked {
        /// The id of the session.
        session: SessionId,
    },
    /// No other members were found for long. Clients that accept a read-only server are served
    /// reads from now on.
    ReadOnlyBegan,
    /// Other members are found, or soon will be. Clients of the read-only server must look for a
    /// server again.
    ReadOnlyEnded,
    /// This member begins to write a snapshot.
    SnapshotStarted {
        /// The last transaction that it certainly holds; later ones may be in it as well.
        zxid: Zxid,
    },
    /// A snapshot is complete and durable.
    SnapshotTaken {
        /// The last transaction that it certainly holds.
        zxid: Zxid,
    },
    /// A snapshot could not be written. Nothing is lost: the log still holds everything.
    SnapshotFailed {
        /// The last transaction that it was to hold.
        zxid: Zxid,
        /// The cause, for people.
        reason: String,
    },
    /// A snapshot was due while another one was being written, or too soon after it.
    SnapshotSkipped,
    /// The journal could not be written: this member refuses writes from now on.
    DiskFailed {
        /// The cause, for people.
        reason: String,
    },
    /// This member's tree differs from that of the member that proposed the transaction: their
    /// digests are not equal.
    DigestMismatch {
        /// The transaction after which they were compared.
        zxid: Zxid,
    },
    /// A node is about to be deleted, because it is an empty container or its time to live is over.
    NodeReaped {
        /// The path of the node.
        path: String,
    },
    /// The leader's service has sent a message that cannot be read. It is ignored.
    MessageRefused {
        /// The fault in the message.
        reason: &'static str,
    },
    /// A write has gone beyond a soft quota. It was made all the same.
    QuotaExceeded {
        /// The path of the node that has the quota.
        path: String,
    },
    /// A sequential node was refused: its parent has given out all numbers that there are.
    SequenceExhausted {
        /// The path of the parent.
        path: String,
    },
    /// A record for the audit log, if there is one.
    Audit(Box<Audit>),
    /// Something happened between the members of the ensemble.
    Ensemble(Ensemble),
}

impl Event {
    /// How much it matters.
    #[must_use]
    pub fn level(&self) -> Level {
        match self {
            Event::SnapshotFailed { .. }
            | Event::DiskFailed { .. }
            | Event::SequenceExhausted { .. } => Level::Error,
            Event::SnapshotSkipped
            | Event::ReadOnlyBegan
            | Event::DigestMismatch { .. }
            | Event::MessageRefused { .. }
            | Event::QuotaExceeded { .. } => Level::Warn,
            Event::SnapshotStarted { .. }
            | Event::SnapshotTaken { .. }
            | Event::ReadOnlyEnded
            | Event::SessionExpired { .. } => Level::Info,
            Event::SessionOpened { .. }
            | Event::SessionRenewed { .. }
            | Event::SessionRefused { .. }
            | Event::SessionClosed { .. }
            | Event::SessionUpgraded { .. }
            | Event::SessionAsked { .. }
            | Event::NodeReaped { .. } => Level::Debug,
            // ZooKeeper's levels: a failure may be an attack.
            Event::Audit(record) if record.outcome == Outcome::Failure => Level::Error,
            Event::Audit(_) => Level::Info,
            Event::Ensemble(event) => event.level(),
        }
    }

    /// The constant message.
    #[must_use]
    pub fn message(&self) -> &'static str {
        match self {
            Event::SessionOpened { .. } => "session opened",
            Event::SessionRenewed { .. } => "session renewed",
            Event::SessionRefused { .. } => {
                "session refused: it has expired or the password is wrong"
            }
            Event::SessionExpired { .. } => "session expired",
            Event::SessionClosed { .. } => "session closed",
            Event::SessionUpgraded { .. } => "local session upgraded to a global session",
            Event::SessionAsked { .. } => "another member asks to revalidate a session",
            Event::ReadOnlyBegan => "Read-only server started: no quorum is found",
            Event::ReadOnlyEnded => "leaving read-only mode: other members are reachable",
            Event::SnapshotStarted { .. } => "snapshot started",
            Event::SnapshotTaken { .. } => "snapshot taken",
            Event::SnapshotFailed { .. } => "snapshot failed; the log still holds everything",
            Event::SnapshotSkipped => {
                "skipped a snapshot: another one is being written or has just finished"
            }
            Event::DiskFailed { .. } => {
                "the journal failed: writes are refused, reads continue; fix the disk and restart"
            }
            Event::DigestMismatch { .. } => "digests are not matching",
            Event::NodeReaped { .. } => "reaping an empty container or an expired node",
            Event::MessageRefused { .. } => "the primary sent an invalid message",
            Event::QuotaExceeded { .. } => "soft quota exceeded",
            Event::SequenceExhausted { .. } => {
                "cannot create a sequential node: its parent has run out of sequence numbers, \
                 which are never reused; clients must use another parent"
            }
            Event::Audit(_) => "audit",
            Event::Ensemble(event) => event.message(),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())?;
        match self {
            Event::SessionOpened { session, timeout_ms } => {
                write!(f, " session={session} timeout_ms={timeout_ms}")
            }
            Event::SessionExpired { session, timeout_ms } => {
                write!(f, " session={session} timeout_ms={timeout_ms}")
            }
            Event::SessionRenewed { session }
            | Event::SessionRefused { session }
            | Event::SessionClosed { session }
            | Event::SessionUpgraded { session }
            | Event::SessionAsked { session } => write!(f, " session={session}"),
            Event::SnapshotStarted { zxid }
            | Event::SnapshotTaken { zxid }
            | Event::DigestMismatch { zxid } => write!(f, " zxid={zxid}"),
            Event::SnapshotFailed { zxid, reason } => write!(f, " zxid={zxid} reason={reason:?}"),
            Event::DiskFailed { reason } => write!(f, " reason={reason:?}"),
            Event::MessageRefused { reason } => write!(f, " reason={reason:?}"),
            Event::NodeReaped { path }
            | Event::QuotaExceeded { path }
            | Event::SequenceExhausted { path } => write!(f, " path={path:?}"),
            Event::SnapshotSkipped | Event::ReadOnlyBegan | Event::ReadOnlyEnded => Ok(()),
            Event::Audit(record) => write!(f, " {}", record.line("server")),
            Event::Ensemble(event) => event.fields(f),
        }
    }
}
