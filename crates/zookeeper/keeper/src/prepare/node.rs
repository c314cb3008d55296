//! Writes to an existing znode: delete, setData, setACL, check, and the reaper's delete.

use super::create::acl_in_record_format;
use super::{
    PathIndexSlot, PendingAcl, PendingZnode, PrepareResult, WritePreparer, data_size, next_version,
    parent_of, put_txn_body,
};
use wire::{
    CheckVersionRequest, DeleteRequest, ErrorCode, OpCode, SetAclRequest, SetDataRequest, Txn,
    ZnodeLifetime, perms,
};

impl WritePreparer<'_> {
    pub(super) fn delete(
        &mut self,
        request: &DeleteRequest<'_>,
        in_multi: bool,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        self.check_session()?;
        let path = &*request.path;
        let parent_path = parent_if_deletable(path)?;
        let parent = self.pending_node(parent_path)?;
        self.check_permission(&parent.0.acl, perms::DELETE)?;
        let node = self.pending_node(path)?;
        next_version(node.0.stat.version, request.version)?;
        if node.0.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        self.record_deletion((path, &node), (parent_path, parent));
        Ok(put_txn_body(out, &Txn::Delete { path: path.into(), by_reaper: false }, in_multi))
    }

    /// Prepares the server's own delete of an empty container or an expired znode. The znode may
    /// have gained a child, or been replaced, since the reaper found it.
    pub(crate) fn delete_expired(
        &mut self,
        path: &str,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        let parent_path = parent_if_deletable(path)?;
        let parent = self.pending_node(parent_path)?;
        let node = self.pending_node(path)?;
        if node.0.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        let kind = self.config.owners.kind(node.0.stat.ephemeral_owner);
        if matches!(kind, ZnodeLifetime::Ephemeral(_)) {
            return Err(ErrorCode::BadVersion);
        }
        self.record_deletion((path, &node), (parent_path, parent));
        Ok(put_txn_body(out, &Txn::Delete { path: path.into(), by_reaper: true }, false))
    }

    /// Records the deletion of the znode, and its effect on the parent.
    pub(super) fn record_deletion(
        &mut self,
        (path, (node, place)): (&str, &(PendingZnode, PathIndexSlot)),
        (parent_path, (mut parent, parent_place)): (&str, (PendingZnode, PathIndexSlot)),
    ) {
        let old_digest = parent.digest;
        parent.children -= 1;
        parent.update_stat(self.tree, parent_path, |stat| stat.pzxid = self.zxid.0);
        let at = (parent_path, parent_place);
        self.changes.record_change(self.tree, self.zxid, at, old_digest, Some(parent));
        self.changes.record_change(self.tree, self.zxid, (path, *place), node.digest, None);
    }

    pub(super) fn set_data(
        &mut self,
        request: &SetDataRequest<'_>,
        in_multi: bool,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        self.check_session()?;
        let path = &*request.path;
        let (mut node, place) = self.pending_node_unchecked(path)?;
        self.check_permission(&node.acl, perms::WRITE)?;
        self.check_quota(path, data_size(request.data) - node.data_size, 0)?;
        let version = next_version(node.stat.version, request.version)?;
        let old_digest = node.digest;
        node.stat.version = version;
        node.stat.mzxid = self.zxid.0;
        node.stat.mtime = self.time.0;
        node.data_size = data_size(request.data);
        node.compute_digest(path, request.data);
        self.changes.record_change(self.tree, self.zxid, (path, place), old_digest, Some(node));
        let data = request.data;
        Ok(put_txn_body(
            out,
            &Txn::SetData { path: path.into(), data, version, reconfig: false },
            in_multi,
        ))
    }

    pub(super) fn set_acl(
        &mut self,
        request: &SetAclRequest<'_>,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        self.check_session()?;
        let path = &*request.path;
        self.check_path(path)?;
        let acl = self.normalize_acl(request.acl)?;
        let (mut node, place) = self.pending_node(path)?;
        self.check_permission(&node.acl, perms::ADMIN)?;
        let version = next_version(node.stat.aversion, request.version)?;
        let old_digest = node.digest;
        node.update_stat(self.tree, path, |stat| stat.aversion = version);
        node.acl = PendingAcl::of(&acl);
        self.changes.record_change(self.tree, self.zxid, (path, place), old_digest, Some(node));
        let mut raw = Vec::new();
        let acl = acl_in_record_format(acl, &mut raw);
        Ok(put_txn_body(out, &Txn::SetAcl { path: path.into(), acl, version }, false))
    }

    /// Prepares a check, which is only allowed in a multi.
    pub(super) fn check_version(
        &mut self,
        request: &CheckVersionRequest<'_>,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        self.check_session()?;
        let path = &*request.path;
        let (node, _) = self.pending_node_unchecked(path)?;
        self.check_permission(&node.acl, perms::READ)?;
        let version = next_version(node.stat.version, request.version)?;
        Ok(put_txn_body(out, &Txn::Check { path: path.into(), version }, true))
    }
}

/// The path of the znode's parent, if the znode may be deleted.
fn parent_if_deletable(path: &str) -> PrepareResult<&str> {
    const KEPT: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"];
    if KEPT.contains(&path) {
        return Err(ErrorCode::BadArguments);
    }
    parent_of(path)
}
