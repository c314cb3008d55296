//! Prepares the four create operations.

use super::{
    PendingAcl, PendingDigestPrefix, PendingZnode, PrepareResult, WritePreparer, data_size,
    parent_of, put_txn_body,
};
use crate::auth::NormalizedAcl;
use jute::{Reader, Writer};
use std::borrow::Cow;
use std::fmt::Write;
use trace::Event;
use wire::{
    CreateKind, CreateMode, CreateRequest, CreateTxn, EncodedAclList, EphemeralOwnerCodec,
    ErrorCode, OpCode, StatPersisted, TTL_MAX_MS, Txn, ZnodeLifetime, perms,
};

impl WritePreparer<'_> {
    /// create, create2, createContainer or createTTL.
    pub(super) fn create(
        &mut self,
        op: OpCode,
        request: &CreateRequest<'_>,
        in_multi: bool,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        let (mode, kind) = self.create_mode(op, request)?;
        if mode.ephemeral {
            self.ephemeral_state?
        } else {
            self.check_session()?
        }
        let parent_path = parent_of(&request.path)?;
        let acl = self.normalize_acl(request.acl)?;
        let (mut parent, parent_place) = self.pending_node(parent_path)?;
        self.check_permission(&parent.acl, perms::CREATE)?;
        let mut path = Cow::Borrowed(&*request.path);
        if mode.sequential {
            let number = parent.stat.cversion;
            write!(path.to_mut(), "{number:010}").expect("a string takes all");
        }
        self.check_path(&path)?;
        if mode.sequential && parent.stat.cversion == i32::MAX {
            return Err(self.refuse_sequence_overflow(parent_path));
        }
        let place = self.changes.slot_if_absent(self.tree, &path).ok_or(ErrorCode::NodeExists)?;
        let parent_kind = self.config.owners.kind(parent.stat.ephemeral_owner);
        if matches!(parent_kind, ZnodeLifetime::Ephemeral(_)) {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        self.check_quota(&path, data_size(request.data), 1)?;
        // As in the apply step: cversion only ever increases, and pzxid changes with it.
        let parent_cversion = parent.stat.cversion.wrapping_add(1);
        let old_digest = parent.digest;
        parent.children += 1;
        parent.update_stat(self.tree, parent_path, |stat| {
            if parent_cversion > stat.cversion {
                stat.cversion = parent_cversion;
                stat.pzxid = self.zxid.0;
            }
        });
        let child = self.new_pending_znode(&path, request.data, mode, request.ttl_ms, &acl);
        let mut raw = Vec::new();
        let acl = acl_in_record_format(acl, &mut raw);
        let at = (parent_path, parent_place);
        self.changes.record_change(self.tree, self.zxid, at, old_digest, Some(parent));
        self.changes.record_change(self.tree, self.zxid, (&path, place), 0, Some(child));
        if mode.ephemeral {
            self.changes.record_ephemeral(self.session);
        }
        let data = request.data;
        let ephemeral = mode.ephemeral;
        let create = CreateTxn { kind, path, data, acl, ephemeral, parent_cversion };
        Ok(put_txn_body(out, &Txn::Create(create), in_multi))
    }

    /// Rejects a sequential znode because its parent's sequence numbers are exhausted.
    ///
    /// The parent's counter is at its maximum, and transactions can never decrease it. If the last
    /// number were reused after its znode was deleted, two clients could hold the same lock.
    /// ZooKeeper does reuse the last number; it returns this error only while a znode with that
    /// number exists.
    #[cold]
    fn refuse_sequence_overflow(&mut self, parent: &str) -> ErrorCode {
        let path = if parent.is_empty() { "/" } else { parent }.to_owned();
        self.events.push(Event::SequenceExhausted { path });
        ErrorCode::NodeExists
    }

    /// The kind of znode that the operation and the flags together request.
    pub(super) fn create_mode(
        &self,
        op: OpCode,
        request: &CreateRequest<'_>,
    ) -> PrepareResult<(CreateMode, CreateKind)> {
        let mut mode = CreateMode::from_flags(request.flags).ok_or(ErrorCode::BadArguments)?;
        if mode.ttl && !self.config.owners.extended_types {
            return Err(ErrorCode::Unimplemented);
        }
        let ttl_fits =
            if mode.ttl { (1..=TTL_MAX_MS).contains(&request.ttl_ms) } else { request.ttl_ms < 0 };
        if !ttl_fits {
            return Err(ErrorCode::BadArguments);
        }
        // The operation and the flags can contradict each other. In that case ZooKeeper either logs
        // a record that it cannot apply itself, or creates a different kind of znode than it
        // reports. Quorate creates a container if either the operation or the flags request one,
        // and a TTL znode only if both request it.
        if op == OpCode::CreateTtl && !mode.ttl {
            return Err(ErrorCode::BadArguments);
        }
        let kind = if mode.ttl {
            CreateKind::Ttl(request.ttl_ms)
        } else if mode.container || op == OpCode::CreateContainer {
            mode.container = true;
            mode.ephemeral = false;
            CreateKind::Container
        } else if op == OpCode::Create {
            CreateKind::Create
        } else {
            CreateKind::Create2
        };
        Ok((mode, kind))
    }

    fn new_pending_znode(
        &self,
        path: &str,
        data: Option<&[u8]>,
        mode: CreateMode,
        ttl_ms: i64,
        acl: &NormalizedAcl<'_>,
    ) -> PendingZnode {
        let (zxid, time) = (self.zxid.0, self.time.0);
        let mut child = PendingZnode {
            stat: StatPersisted {
                czxid: zxid,
                mzxid: zxid,
                ctime: time,
                mtime: time,
                version: 0,
                cversion: 0,
                aversion: 0,
                ephemeral_owner: EphemeralOwnerCodec::owner_of(mode, self.session, ttl_ms),
                pzxid: zxid,
            },
            children: 0,
            data_size: data_size(data),
            acl: PendingAcl::of(acl),
            digest: 0,
            prefix: if self.config.digest {
                PendingDigestPrefix::FromDigest
            } else {
                PendingDigestPrefix::Off
            },
            hint: None,
        };
        child.compute_digest(path, data);
        child
    }
}

/// The ACL in the format that records use. A modified ACL is encoded into `raw`.
#[inline]
pub(super) fn acl_in_record_format<'a>(
    acl: NormalizedAcl<'a>,
    raw: &'a mut Vec<u8>,
) -> EncodedAclList<'a> {
    match acl {
        NormalizedAcl::Unchanged(acls) => acls,
        NormalizedAcl::Owned(list) => {
            Writer::new(raw).vector(&list);
            EncodedAclList::decode(&mut Reader::new(raw)).expect("written above").expect("not null")
        }
    }
}
