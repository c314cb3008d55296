//! `prepare`: validates a write against the tree and all pending changes, and turns it into a
//! transaction that every replica applies without further checks.
//!
//! In: the tree, the changes that are proposed but not applied, a request.
//! Out: a transaction's body and its pending changes, or the first error in ZooKeeper's order of
//! checks.
//! Invariant: a failed request leaves no pending change behind.
//! Source: ZooKeeper's `PrepRequestProcessor`.

mod changes;
mod create;
mod multi;
mod node;
mod reconfig;
mod session;

pub(crate) use changes::PendingChanges;
pub use multi::{FEW_OPERATIONS_BYTES, SubRequest, decode_multi};
pub(crate) use multi::{creates_ephemeral, pending_memory};
pub(crate) use reconfig::{added_second_voter, next_members};

use crate::auth::{InvalidAcl, NormalizedAcl};
use crate::{ClientIdentities, Config, ReconfigContextFn};
use base::{SessionId, WallTime, Zxid};
use changes::{PathIndexSlot, PendingAcl, PendingDigestPrefix, PendingZnode};
use jute::{Encode, put_int};
use std::collections::BTreeSet;
use trace::Event;
use tree::Tree;
use wire::{Acl, EncodedAclList, ErrorCode, OpCode, Txn, TxnDigest, TxnHeader, validate_path};

/// Everything that one request is checked against.
pub(crate) struct WritePreparer<'a> {
    pub(crate) config: &'a Config,
    pub(crate) tree: &'a Tree,
    pub(crate) changes: &'a mut PendingChanges,
    /// The zxid that the transaction will have.
    pub(crate) zxid: Zxid,
    /// The time that is written into znodes.
    pub(crate) time: WallTime,
    pub(crate) session: SessionId,
    /// Whether the session may send requests through the member that this request came from.
    pub(crate) session_state: Result<(), ErrorCode>,
    /// Whether the session may also create ephemeral znodes.
    pub(crate) ephemeral_state: Result<(), ErrorCode>,
    pub(crate) ids: &'a ClientIdentities,
    pub(crate) members: ReconfigContextFn<'a>,
    /// Whether this server may become the second voter before it has caught up.
    pub(crate) is_joiner: &'a dyn Fn(i64) -> bool,
    /// Whether a reconfiguration is pending.
    pub(crate) reconfiguring: bool,
    /// Events for the operator, for example that the request exceeds a soft quota.
    pub(crate) events: &'a mut Vec<Event>,
    /// The largest transaction that may result, in bytes.
    pub(crate) size_max: usize,
    /// `None` until the request meets an ACL that is not the open one.
    pub(crate) acl_work: Option<Box<AclWorkBudget>>,
}

/// Bounds the work that one request spends on ACLs.
#[derive(Default)]
pub(crate) struct AclWorkBudget {
    /// The bytes of the ACLs that the request has stored.
    stored: usize,
    /// The long ACLs, by address, that have granted these permissions. A multi can check the same
    /// ACL thousands of times. No ACL is freed while a request is prepared.
    granted: BTreeSet<(usize, i32)>,
}

/// The ACLs that one request may store at all, in bytes. Admission control has a far lower limit,
/// but a log of requests from an earlier release can hold any request, and every member must be
/// able to replay that log.
const ACL_BYTES_MAX: usize = 32 << 20;
/// The number of entries from which the result of an ACL check is remembered.
const LONG_ACL_ENTRIES: usize = 8;

type PrepareResult<T = ()> = Result<T, ErrorCode>;

impl WritePreparer<'_> {
    /// Appends the whole transaction: the header, the body that `prepare` writes, and the digest. A
    /// failed request also becomes a transaction, which carries the error to all members. Returns
    /// the type of the transaction.
    pub(crate) fn put_transaction(
        &mut self,
        header: &TxnHeader,
        out: &mut Vec<u8>,
        prepare: impl FnOnce(&mut Self, &mut Vec<u8>) -> PrepareResult<OpCode>,
    ) -> OpCode {
        let start = out.len();
        let before = self.changes.savepoint();
        header.encode(out);
        let code = match prepare(self, out) {
            Ok(op) => {
                out[start + TxnHeader::OP_OFFSET..start + TxnHeader::SIZE]
                    .copy_from_slice(&op.number().to_be_bytes());
                if let Some(digest) = self.digest() {
                    digest.encode(out);
                }
                if out.len() - start <= self.size_max {
                    return op;
                }
                // Admission control estimates sizes. This check sees the real size, so no kind of
                // request can make a record that a reader refuses.
                self.changes.roll_back(before);
                ErrorCode::BadArguments
            }
            Err(code) => code,
        };
        out.truncate(start);
        TxnHeader { op: OpCode::Error.number(), ..*header }.encode(out);
        put_int(out, code.number());
        OpCode::Error
    }

    /// The tree digest once all proposals are applied.
    fn digest(&self) -> Option<TxnDigest> {
        self.config.digest.then(|| TxnDigest {
            version: TxnDigest::VERSION,
            tree: self.changes.digest(self.tree),
        })
    }

    fn check_session(&self) -> PrepareResult {
        self.session_state
    }

    fn check_path(&self, path: &str) -> PrepareResult {
        validate_path(path).map_err(|_| ErrorCode::BadArguments)
    }

    /// Returns the znode as it will be after all pending changes, and the position of its path in
    /// the index of those changes.
    #[inline]
    fn pending_node(&mut self, path: &str) -> PrepareResult<(PendingZnode, PathIndexSlot)> {
        self.changes.get(self.tree, path, self.config)
    }

    /// Like `node`, for a path that was not validated. Validation is unnecessary: every create
    /// validates its path, so an invalid path matches no znode. The exception is the empty path,
    /// which would resolve to the root and must be rejected.
    #[inline]
    fn pending_node_unchecked(
        &mut self,
        path: &str,
    ) -> PrepareResult<(PendingZnode, PathIndexSlot)> {
        let found = self.pending_node(path);
        if found.is_err() || path.is_empty() {
            self.check_path(path)?;
        }
        found
    }

    /// The ACL as it is stored: without duplicates, and with the client's identities in place of
    /// `auth`.
    #[inline]
    fn normalize_acl<'b>(
        &mut self,
        acl: Option<EncodedAclList<'b>>,
    ) -> PrepareResult<NormalizedAcl<'b>> {
        match acl {
            Some(acl) if acl == EncodedAclList::OPEN => Ok(NormalizedAcl::Unchanged(acl)),
            Some(_) | None => self.normalize_non_open_acl(acl),
        }
    }

    fn normalize_non_open_acl<'b>(
        &mut self,
        acl: Option<EncodedAclList<'b>>,
    ) -> PrepareResult<NormalizedAcl<'b>> {
        let stored = &mut self.acl_work.get_or_insert_default().stored;
        let size_max = ACL_BYTES_MAX.max(self.config.field_size_max);
        let mut room = size_max - *stored;
        let normalized_acl = self.config.auth.fix_up_with_size_limit(acl, self.ids, &mut room);
        *stored = size_max - room;
        normalized_acl.map_err(|invalid| match invalid {
            InvalidAcl::Refused => ErrorCode::InvalidAcl,
            InvalidAcl::NullId => ErrorCode::MarshallingError,
        })
    }

    #[inline]
    fn check_permission(&mut self, acl: &PendingAcl, perms: i32) -> PrepareResult {
        match acl {
            PendingAcl::Open => Ok(()),
            PendingAcl::InTree(node) => self.check_acl(self.tree.acl(*node).unwrap_or(&[]), perms),
            PendingAcl::New(list) => self.check_acl(list, perms),
        }
    }

    fn check_acl(&mut self, list: &[Acl], perms: i32) -> PrepareResult {
        let is_known = list.len() >= LONG_ACL_ENTRIES
            && !self.acl_work.get_or_insert_default().granted.insert((list.as_ptr().addr(), perms));
        // A denial ends the request, so an ACL that was checked before has granted the permissions.
        let allowed = is_known || self.config.auth.permits(Some(list), self.ids, perms);
        if allowed { Ok(()) } else { Err(ErrorCode::NoAuth) }
    }

    /// Rejects a write that exceeds a hard quota, and reports one that exceeds a soft quota.
    fn check_quota(&mut self, path: &str, bytes: i64, count: i64) -> PrepareResult {
        if !self.config.enforce_quota {
            return Ok(());
        }
        let Some(quota) = self.tree.quota(path) else { return Ok(()) };
        let (limits, usage) = (quota.limits, quota.usage);
        let mut exceeded = false;
        for (hard, soft, used, more) in [
            (limits.count_hard, limits.count, usage.count, count),
            (limits.bytes_hard, limits.bytes, usage.bytes, bytes),
        ] {
            let limit = if hard > -1 { hard } else { soft };
            if limit > -1 && more != 0 && used.saturating_add(more) > limit {
                if hard > -1 {
                    return Err(ErrorCode::QuotaExceeded);
                }
                exceeded = true;
            }
        }
        if exceeded {
            self.events.push(Event::QuotaExceeded { path: quota.path });
        }
        Ok(())
    }
}

/// Checks `current` against the request's `expected` version, and returns the next version.
fn next_version(current: i32, expected: i32) -> PrepareResult<i32> {
    if expected != -1 && expected != current {
        return Err(ErrorCode::BadVersion);
    }
    // -1 means "any" in requests, so no version may be -1.
    Ok(match current.wrapping_add(1) {
        -1 => 0,
        version => version,
    })
}

/// Appends the transaction. Returns its type, which is not always that of the request.
fn put_txn_body(out: &mut Vec<u8>, txn: &Txn<'_>, in_multi: bool) -> OpCode {
    if in_multi {
        txn.encode_in_multi(out);
    } else {
        txn.encode_body(out);
    }
    txn.op()
}

/// The size of the data as quotas and stats count it.
fn data_size(data: Option<&[u8]>) -> i64 {
    data.map_or(0, |data| i64::try_from(data.len()).unwrap_or(i64::MAX))
}

/// The parent path: the text before the last slash, which is empty for children of the root. A path
/// without a slash is an error.
fn parent_of(path: &str) -> PrepareResult<&str> {
    match wire::parent_and_name(path) {
        Some((parent, _)) if !path.contains('\0') => Ok(parent),
        _ => Err(ErrorCode::BadArguments),
    }
}
