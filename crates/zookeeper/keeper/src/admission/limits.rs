//! The limits on writes, and how a refusal is reported.

use super::ClientWrite;
use crate::Config;
use trace::{EnsembleEvent, Event, OperatorNotice};
use wire::ErrorCode;

/// The limits on what clients write, in bytes. See [`crate::Keeper::set_write_limits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WriteLimits {
    /// The largest encoded transaction. It must not exceed what any member, log or tool can read.
    pub transaction_bytes: usize,
    /// The largest encoded ACL, after `auth` is replaced by the client's identities.
    pub acl_bytes: usize,
    /// The [`tree::Tree::memory`] at which writes that grow the tree are refused.
    pub tree_bytes: usize,
    /// The ephemeral znodes of one session. Each counts with its path and [`tree::NODE_MEMORY`].
    /// This bounds the time and memory needed to end a session, which happens in one step.
    pub session_ephemeral_bytes: usize,
    /// The ephemeral znodes of all sessions, counted in the same way. Above this limit, sessions
    /// with at least an average share cannot create more.
    pub ephemeral_bytes: usize,
    /// The work that writes in flight cause beyond their own size: ACL entries that replace `auth`,
    /// and recounts of quotas. Backpressure cannot limit this work, because the requests are small.
    pub extra_work_bytes: usize,
}

impl WriteLimits {
    /// Limits only the size of a transaction, to what a ZooKeeper server with the same
    /// `jute.maxbuffer` can read.
    #[must_use]
    pub fn of(config: &Config) -> WriteLimits {
        WriteLimits {
            transaction_bytes: config.field_size_max,
            acl_bytes: usize::MAX,
            tree_bytes: usize::MAX,
            session_ephemeral_bytes: usize::MAX,
            ephemeral_bytes: usize::MAX,
            extra_work_bytes: usize::MAX,
        }
    }
}

/// One of the [`WriteLimits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteLimitKind {
    Transaction,
    Acl,
    Tree,
    SessionEphemerals,
    Ephemerals,
    ExtraWork,
}

impl WriteLimitKind {
    /// The error that the client receives.
    pub(crate) fn error_code(self) -> ErrorCode {
        match self {
            WriteLimitKind::Transaction => ErrorCode::BadArguments,
            WriteLimitKind::Acl => ErrorCode::InvalidAcl,
            WriteLimitKind::Tree
            | WriteLimitKind::SessionEphemerals
            | WriteLimitKind::Ephemerals => ErrorCode::QuotaExceeded,
            WriteLimitKind::ExtraWork => ErrorCode::ThrottledOp,
        }
    }

    /// The event that tells the operator which client has reached this limit.
    pub(crate) fn exceeded_event(self, limits: &WriteLimits, write: ClientWrite<'_>) -> Event {
        let (limit, max) = match self {
            WriteLimitKind::Transaction => ("jute.maxbuffer", limits.transaction_bytes),
            WriteLimitKind::Acl => ("quorate.maxAclBytes", limits.acl_bytes),
            WriteLimitKind::Tree => ("quorate.maxTreeBytes", limits.tree_bytes),
            WriteLimitKind::SessionEphemerals => {
                ("quorate.maxEphemeralBytesPerSession", limits.session_ephemeral_bytes)
            }
            WriteLimitKind::Ephemerals => ("quorate.maxEphemeralBytes", limits.ephemeral_bytes),
            WriteLimitKind::ExtraWork => ("quorate.maxExtraWorkBytes", limits.extra_work_bytes),
        };
        let address =
            write.ids.iter().find(|id| id.scheme == "ip").and_then(|id| id.id.parse().ok());
        let (session, max) = (write.session, max as u64);
        Event::Ensemble(EnsembleEvent::Notice(OperatorNotice::WriteRefused {
            session,
            address,
            limit,
            max,
        }))
    }
}
