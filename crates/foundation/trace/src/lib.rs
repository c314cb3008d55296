//! Typed events for everything that can happen in a member.
//!
//! Cores report only through these events. A log line, a transcript line and a diagram are views of
//! the same event. Messages are constant, and variable data is in the fields.
//!
//! # Invariants
//!
//! - No event carries znode data or credentials.

mod audit;
mod ensemble;
mod notice;
mod refusal;
pub mod view;

pub use audit::{Actor, AuditRecord, Operation, Outcome};
pub use ensemble::{EnsembleEvent, SyncMethod};
pub use notice::OperatorNotice;
pub use refusal::{KEEP_DATA, Refusal, RefusalReason};

use base::{SessionId, Zxid};
use std::fmt;

/// The severity of an event, which determines its audience.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// An operator must act.
    Error,
    /// Something unusual happened, but correctness is not affected.
    Warn,
    /// A role, the membership or the server's lifecycle state has changed.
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
        /// The negotiated session timeout, in ms.
        timeout_ms: i32,
    },
    /// A client has reconnected and resumed its session.
    SessionRenewed {
        /// The id of the session.
        session: SessionId,
    },
    /// A client tried to resume a session that has ended, or sent the wrong password.
    SessionRefused {
        /// The session id that the client sent.
        session: SessionId,
    },
    /// A session expired because its client sent nothing within the session timeout.
    SessionExpired {
        /// The id of the session.
        session: SessionId,
        /// The session timeout, in ms.
        timeout_ms: u64,
    },
    /// A session has ended, and its ephemeral znodes are deleted.
    SessionClosed {
        /// The id of the session.
        session: SessionId,
    },
    /// A local session is upgraded to a global one, because its client creates an ephemeral znode.
    SessionUpgraded {
        /// The id of the session.
        session: SessionId,
    },
    /// A client has connected to another member, which asks this member to revalidate the session.
    SessionAsked {
        /// The id of the session.
        session: SessionId,
    },
    /// No quorum was found for a long time. The member now serves reads to clients that accept a
    /// read-only server.
    ReadOnlyBegan,
    /// Read-only mode ends because other members have been found, or soon will be. Clients of the
    /// read-only server must reconnect.
    ReadOnlyEnded,
    /// This member begins to write a snapshot.
    SnapshotStarted {
        /// The last transaction that the snapshot is guaranteed to contain. It may also contain
        /// later ones.
        zxid: Zxid,
    },
    /// A snapshot is complete and durable.
    SnapshotTaken {
        /// The last transaction that the snapshot is guaranteed to contain.
        zxid: Zxid,
    },
    /// A snapshot could not be written. Nothing is lost: the log still holds everything.
    SnapshotFailed {
        /// The last transaction that the snapshot would have contained.
        zxid: Zxid,
        /// A human-readable cause.
        reason: String,
    },
    /// A snapshot was due, but the previous one was still being written or was too recent.
    SnapshotSkipped,
    /// The journal could not be written. This member rejects writes from now on.
    DiskFailed {
        /// A human-readable cause.
        reason: String,
    },
    /// The digest of this member's tree differs from that of the member that proposed the
    /// transaction.
    DigestMismatch {
        /// The transaction after which the digests were compared.
        zxid: Zxid,
    },
    /// A znode is about to be deleted, because it is an empty container or its TTL has expired.
    NodeReaped {
        /// The path of the znode.
        path: String,
    },
    /// The leader's service sent a message that cannot be decoded. It is ignored.
    MessageRefused {
        /// What is wrong with the message.
        reason: &'static str,
    },
    /// A write exceeded a soft quota. It was still applied.
    QuotaExceeded {
        /// The path of the znode that has the quota.
        path: String,
    },
    /// A sequential create was rejected because the parent has run out of sequence numbers.
    SequenceExhausted {
        /// The path of the parent.
        path: String,
    },
    /// A record for the audit log, if that log is enabled.
    Audit(Box<AuditRecord>),
    /// Something happened between the members of the ensemble.
    Ensemble(EnsembleEvent),
}

impl Event {
    /// The severity of the event.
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
            // As in ZooKeeper, a failure is logged as an error, because it may indicate an attack.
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
            Event::DiskFailed { .. } => "the journal failed: writes are refused",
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
            Event::Ensemble(event) => event.write_fields(f),
        }
    }
}
