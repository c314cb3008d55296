//! Applies transactions. This is the only way in which a tree changes, both in live operation and
//! during replay.
//!
//! Nothing is validated here, because a transaction is final and replicas must apply it as it is.
//! An impossible operation is skipped with an error code. This tolerance is needed when a log is
//! replayed onto a fuzzy snapshot, because the tree may already show the effect of the transaction,
//! or of a later one. Source: ZooKeeper's `DataTree.processTxn`.

use crate::apply_hints::PreparedNodeHint;
use crate::change::{ApplyOutcome, DigestMismatch, NodeChangeEvent, OpResult, TxnResults};
use crate::nodes::ROOT;
use crate::quota;
use crate::tree::{NodeHandle, Tree, data_size, node_size};
use base::{SessionId, WallTime, Zxid};
use wire::{
    Acl, CONTAINER_OWNER, CreateKind, CreateTxn, EncodedAclList, EncodedStringList,
    EphemeralOwnerCodec, ErrorCode, EventType, MultiTxn, OpCode, StatPersisted, Txn, TxnHeader,
    TxnRecord,
};

/// The node that holds the configuration of the ensemble.
pub const CONFIG_PATH: &str = "/zookeeper/config";
/// The version of the configuration node when a server writes it locally.
const CONFIG_LOCAL_VERSION: i32 = -1;

impl Tree {
    /// Applies one committed transaction. Calls `on_change` for each change that watchers may be
    /// notified of, in order.
    ///
    /// Transactions must be applied in zxid order, each once. The exception is a replay onto a
    /// fuzzy snapshot, which may apply a transaction a second time.
    pub fn apply(
        &mut self,
        record: &TxnRecord<'_>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> ApplyOutcome {
        self.apply_with_hints(record, std::iter::empty(), on_change)
    }

    /// Like [`Tree::apply`], for a caller that has no watchers to notify.
    pub fn replay(&mut self, record: &TxnRecord<'_>) -> ApplyOutcome {
        self.apply(record, &mut |_| {})
    }

    /// Like [`Tree::apply`], for a caller that has prepared the transaction against this tree.
    /// `foreseen` yields a hint for each node that the transaction changes, in order. For a create
    /// or a delete it yields the parent first, and then the node.
    pub fn apply_with_hints(
        &mut self,
        record: &TxnRecord<'_>,
        mut hint: impl Iterator<Item = PreparedNodeHint>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> ApplyOutcome {
        let hint = &mut hint;
        let results = match &record.txn {
            Txn::Multi(multi) => {
                TxnResults::Multi(self.apply_multi(&record.header, multi, hint, on_change))
            }
            Txn::Create(_)
            | Txn::Delete { .. }
            | Txn::SetData { .. }
            | Txn::SetAcl { .. }
            | Txn::Check { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Error(_) => {
                TxnResults::One(self.apply_single_op(&record.header, &record.txn, hint, on_change))
            }
        };
        let zxid = Zxid(record.header.zxid);
        self.last_zxid = self.last_zxid.max(zxid);
        self.last_txn = self.last_txn.max(zxid);
        let expected = self.digests.record_applied(zxid, record.digest);
        let digest_mismatch =
            expected.map(|expected| DigestMismatch { expected, actual: self.digests.total() });
        ApplyOutcome { results, digest_mismatch }
    }

    /// Begins a new epoch at this zxid. No transaction has this zxid, but replies to reads carry it
    /// from now on.
    pub fn begin_epoch(&mut self, at: Zxid) {
        self.last_zxid = self.last_zxid.max(at);
    }

    /// Removes a session and deletes its ephemeral nodes. This is used, for example, for ephemeral
    /// nodes that have no owning session after a replay.
    pub fn kill_session(
        &mut self,
        session: SessionId,
        zxid: Zxid,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) {
        self.sessions.remove(&session);
        if self.ephemeral_usage(session).count == 0 {
            return;
        }
        let header = TxnHeader { client_id: session.0, cxid: 0, zxid: zxid.0, time: 0, op: 0 };
        let paths: Vec<String> = self.ephemerals(session).collect();
        for path in paths {
            if let Some(node) = self.nodes.find(&path) {
                self.save_before_implicit_delete(node);
            }
            self.apply_delete(&header, &path, None, on_change).ok(); // the index says it exists
        }
    }

    /// Writes a server's configuration to `/zookeeper/config` on this server only, as at startup.
    /// Creates the node if an old snapshot lacks it.
    pub fn init_config(&mut self, data: &[u8], zxid: Zxid, now: WallTime) {
        if self.nodes.find(CONFIG_PATH).is_none() && self.nodes.find("/zookeeper").is_some() {
            self.insert_config_node();
        }
        let header = TxnHeader { client_id: 0, cxid: 0, zxid: zxid.0, time: now.0, op: 0 };
        // This fails if `/zookeeper` is missing. The config node then does not exist, so no client
        // can read it.
        let (data, version) = (Some(data), CONFIG_LOCAL_VERSION);
        self.apply_set_data(&header, CONFIG_PATH, (data, version), None, &mut |_| {}).ok();
    }

    pub(crate) fn insert_config_node(&mut self) {
        let acl = self.acls.intern_list(Acl::read_only());
        let stat = StatPersisted { aversion: -1, ..StatPersisted::default() };
        self.insert(CONFIG_PATH, Some(b""), acl, &stat);
    }

    fn apply_multi(
        &mut self,
        header: &TxnHeader,
        multi: &MultiTxn<'_>,
        hint: &mut impl Iterator<Item = PreparedNodeHint>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> Vec<OpResult> {
        if multi.has_failed() {
            return failed_multi_results(multi);
        }
        let mut results = Vec::with_capacity(multi.len());
        results.extend(
            multi.iter().map(|(_, txn)| self.apply_multi_op(header, &txn, hint, on_change)),
        );
        results
    }

    /// Applies one operation of a successful multi.
    fn apply_multi_op(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        hint: &mut impl Iterator<Item = PreparedNodeHint>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> OpResult {
        match txn {
            Txn::Create(_)
            | Txn::Delete { .. }
            | Txn::SetData { reconfig: false, .. }
            | Txn::Check { .. }
            | Txn::Error(_) => self.apply_single_op(header, txn, hint, on_change),
            // No proposer puts these into a multi.
            Txn::SetData { reconfig: true, .. }
            | Txn::SetAcl { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Multi(_) => op_result(txn.op(), Err(ErrorCode::Unimplemented)),
        }
    }

    fn apply_single_op(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        hint: &mut impl Iterator<Item = PreparedNodeHint>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> OpResult {
        let op = txn.op();
        match txn {
            Txn::Create(create) => {
                let hint = (hint.next(), hint.next());
                let created = self.apply_create(header, create, hint, on_change);
                let wants_stat = op != OpCode::Create;
                // When a quota's usage node is created, the tree immediately rewrites its data. The
                // reply still reports the length of the data that the client sent.
                let data_length = data_size(create.data) as i32;
                let stat = |node| wants_stat.then(|| self.stat_with_data_length(node, data_length));
                op_result(op, created.map(stat))
            }
            Txn::Delete { path, .. } => {
                let hint = (hint.next(), hint.next());
                op_result(op, self.apply_delete(header, path, hint.0, on_change).map(|()| None))
            }
            Txn::SetData { path, data, version, .. } => {
                let set =
                    self.apply_set_data(header, path, (*data, *version), hint.next(), on_change);
                op_result(
                    op,
                    set.map(|node| Some(self.stat_with_data_length(node, data_size(*data) as i32))),
                )
            }
            Txn::SetAcl { path, acl, version } => {
                let set = self.apply_set_acl(path, acl, *version);
                op_result(op, set.map(|node| Some(self.stat(NodeHandle(node)))))
            }
            Txn::CreateSession { timeout_ms } => {
                self.sessions.insert(SessionId(header.client_id), *timeout_ms);
                op_result(op, Ok(None))
            }
            Txn::CloseSession { paths } => {
                self.apply_close_session(header, paths.as_ref(), on_change);
                op_result(op, Ok(None))
            }
            Txn::Error(err) => OpResult { op: op.number(), err: *err, stat: None },
            // Nothing to do here: a multi's parts are applied one by one, and the primary has
            // already evaluated the checks.
            Txn::Check { .. } | Txn::Multi(_) => op_result(op, Ok(None)),
        }
    }

    fn apply_create(
        &mut self,
        header: &TxnHeader,
        create: &CreateTxn<'_>,
        hint: (Option<PreparedNodeHint>, Option<PreparedNodeHint>),
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> Result<u32, ErrorCode> {
        let path = &*create.path;
        let (parent_path, name) = wire::parent_and_name(path).ok_or(ErrorCode::NoNode)?;
        let parent = self.find_parent_hinted(parent_path, hint.0).ok_or(ErrorCode::NoNode)?;
        let acl = self.acls.intern(&create.acl);
        let existing = if path == "/" { Some(ROOT) } else { self.nodes.child(parent, name) };
        if let Some(node) = existing {
            self.replace_acl(node, acl);
            if self.nodes.stat(node).czxid == header.zxid {
                self.reset_to_created_state(node, header, create);
            }
            if create.kind == CreateKind::Create {
                self.raise_cversion(parent, parent_path, create.parent_cversion, header.zxid, None);
            }
            return Err(ErrorCode::NodeExists);
        }
        self.raise_cversion(parent, parent_path, create.parent_cversion, header.zxid, hint.0);
        let stat = StatPersisted {
            czxid: header.zxid,
            mzxid: header.zxid,
            pzxid: header.zxid,
            ctime: header.time,
            mtime: header.time,
            ephemeral_owner: owner_of(header, create),
            ..StatPersisted::default()
        };
        let node = self.insert_under_parent((parent, name), path, create.data, acl, &stat, hint.1);
        self.update_quota_after_create(header, path, parent_path, name, create.data);
        self.report_change(EventType::NodeCreated, path, acl, on_change);
        let parent_acl = self.nodes.record(parent).acl;
        self.report_change(EventType::NodeChildrenChanged, parent_path, parent_acl, on_change);
        Ok(node)
    }

    /// Undoes writes that a replay has applied to this transaction's node, which a fuzzy snapshot
    /// already had. They were meant for an earlier node with the same path. If a session ended
    /// without naming that node, the replay has deleted nothing in between.
    #[cold]
    fn reset_to_created_state(&mut self, node: u32, header: &TxnHeader, create: &CreateTxn<'_>) {
        self.save_for_exact_walks(node);
        self.nodes.record_mut(node).aversion = 0;
        self.recompute_stat_digest(node, &create.path, None);
        if self.nodes.stat(node).mzxid < header.zxid {
            self.apply_set_data(header, &create.path, (create.data, 0), None, &mut |_| {}).ok();
        }
    }

    /// Raises a parent's cversion, and its pzxid with it. Neither ever decreases.
    fn raise_cversion(
        &mut self,
        parent: u32,
        path: &str,
        cversion: i32,
        zxid: i64,
        hint: Option<PreparedNodeHint>,
    ) {
        self.save_for_exact_walks(parent);
        self.ensure_parent_record(parent, path);
        let Some(record) = self.nodes.parent_record_mut(parent) else { return };
        let cversion = if cversion == -1 { record.cversion.wrapping_add(1) } else { cversion };
        if cversion > record.cversion {
            record.cversion = cversion;
            record.pzxid = zxid;
            self.recompute_stat_digest(parent, path, hint);
        }
    }

    fn apply_delete(
        &mut self,
        header: &TxnHeader,
        path: &str,
        hint: Option<PreparedNodeHint>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> Result<(), ErrorCode> {
        if path == "/" {
            return Err(ErrorCode::BadArguments);
        }
        let (parent_path, name) = wire::parent_and_name(path).ok_or(ErrorCode::NoNode)?;
        let parent = self.find_parent_hinted(parent_path, hint).ok_or(ErrorCode::NoNode)?;
        // Update the parent before looking for the node. The node may be missing from a fuzzy
        // snapshot, because it was deleted while the snapshot was being taken.
        if header.zxid > self.nodes.stat(parent).pzxid {
            self.save_for_exact_walks(parent);
            self.ensure_parent_record(parent, parent_path);
            if let Some(record) = self.nodes.parent_record_mut(parent) {
                record.pzxid = header.zxid;
            }
            self.recompute_stat_digest(parent, parent_path, hint);
        }
        let node = self.nodes.child(parent, name).ok_or(ErrorCode::NoNode)?;
        self.remove_descendants(header, node);
        let acl = self.remove_leaf(header, node, path);
        self.report_change(EventType::NodeDeleted, path, acl, on_change);
        self.acls.release(acl);
        let parent_acl = self.nodes.record(parent).acl;
        self.report_change(EventType::NodeChildrenChanged, parent_path, parent_acl, on_change);
        Ok(())
    }

    /// Removes all descendants of a node that is being deleted. Such a node has descendants only
    /// during replay onto a fuzzy snapshot. They were created by transactions that come after the
    /// delete, so the replay will create them again.
    fn remove_descendants(&mut self, header: &TxnHeader, top: u32) {
        while let Some(child) = self.nodes.first_child(top) {
            let mut leaf = child;
            while let Some(child) = self.nodes.first_child(leaf) {
                leaf = child;
            }
            // Go up from the leaf until a node still has other children.
            let mut path = self.path(NodeHandle(leaf));
            while leaf != top && self.nodes.first_child(leaf).is_none() {
                let parent = self.nodes.record(leaf).parent;
                let acl = self.remove_leaf(header, leaf, &path);
                self.acls.release(acl);
                path.truncate(path.rfind('/').unwrap_or(0));
                leaf = parent;
            }
        }
    }

    /// Removes a leaf from the tree and all indexes. Returns its ACL slot, whose reference the
    /// caller must release.
    fn remove_leaf(&mut self, header: &TxnHeader, node: u32, path: &str) -> u32 {
        self.save_for_exact_walks(node);
        let acl = self.nodes.record(node).acl;
        let kind = self.owner_kind(node);
        let data_length = data_size(self.nodes.blob(node).data);
        self.size -= node_size(path, self.nodes.blob(node).data);
        self.cursors.skip_removed_node(&self.nodes, node);
        self.owned.remove(kind, node, path.len());
        self.removals = self.removals.wrapping_add(1);
        self.parent_cache.clear();
        self.digests.set_node_digest(node, 0);
        self.nodes.remove(node);
        self.track_usage(header, path, -(data_length as i64), -1);
        acl
    }

    fn apply_set_data(
        &mut self,
        header: &TxnHeader,
        path: &str,
        (data, version): (Option<&[u8]>, i32),
        hint: Option<PreparedNodeHint>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) -> Result<u32, ErrorCode> {
        let node = self.find_hinted(path, hint).ok_or(ErrorCode::NoNode)?;
        let grown = self.replace_data(node, data);
        let fields = self.nodes.record_mut(node);
        fields.version = version;
        fields.mzxid = header.zxid;
        fields.mtime = header.time;
        let acl = fields.acl;
        self.recompute_digest(node, path, data, hint);
        self.track_usage(header, path, grown, 0);
        if self.is_exact
            && let Some(parent) = path.strip_suffix(quota::STATS_NAME)
            && let Some(subject) = parent.strip_suffix('/').and_then(quota::quota_target_path)
        {
            self.recount_quota(subject);
        }
        self.report_change(EventType::NodeDataChanged, path, acl, on_change);
        Ok(node)
    }

    fn apply_set_acl(
        &mut self,
        path: &str,
        acl: &EncodedAclList<'_>,
        version: i32,
    ) -> Result<u32, ErrorCode> {
        let node = self.nodes.find(path).ok_or(ErrorCode::NoNode)?;
        let acl = self.acls.intern(acl);
        self.replace_acl(node, acl);
        self.nodes.record_mut(node).aversion = version;
        self.recompute_stat_digest(node, path, None);
        Ok(node)
    }

    fn apply_close_session(
        &mut self,
        header: &TxnHeader,
        paths: Option<&EncodedStringList<'_>>,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) {
        let (session, zxid) = (SessionId(header.client_id), Zxid(header.zxid));
        let listed = || paths.iter().flat_map(|paths| paths.iter());
        let owned = self.ephemeral_usage(session).count;
        if owned > 0 && listed().count() < owned {
            // The list was shortened. Watchers still get their events in the order of the paths.
            self.kill_session(session, zxid, on_change);
        }
        for path in listed() {
            // During replay the node may already be deleted.
            self.apply_delete(header, &path, None, on_change).ok();
        }
        self.kill_session(session, zxid, on_change);
    }

    fn replace_acl(&mut self, node: u32, acl: u32) {
        self.save_for_exact_walks(node);
        let old = std::mem::replace(&mut self.nodes.record_mut(node).acl, acl);
        self.acls.release(old);
    }

    /// Replaces a node's data, and returns the change in size in bytes.
    #[inline]
    pub(crate) fn replace_data(&mut self, node: u32, data: Option<&[u8]>) -> i64 {
        self.save_for_exact_walks(node);
        let old = self.nodes.set_data(node, data) as u64;
        let new = data_size(data);
        let copies = if node == ROOT { 2 } else { 1 };
        self.size = self.size + copies * new - copies * old;
        new as i64 - old as i64
    }

    #[inline(always)] // the call would cost as much as the body
    fn report_change(
        &self,
        event: EventType,
        path: &str,
        acl: u32,
        on_change: &mut impl FnMut(NodeChangeEvent<'_>),
    ) {
        let path = if path.is_empty() { "/" } else { path };
        on_change(NodeChangeEvent { event, path, acl: self.acls.acl_in_slot(acl) });
    }
}

fn op_result(op: OpCode, outcome: Result<Option<wire::Stat>, ErrorCode>) -> OpResult {
    match outcome {
        Ok(stat) => OpResult { op: op.number(), err: 0, stat },
        Err(code) => OpResult { op: op.number(), err: code.number(), stat: None },
    }
}

/// The results of a failed multi: 0 for each operation before the failed one, the error code for
/// the failed one, and -2 for each operation after it.
fn failed_multi_results(multi: &MultiTxn<'_>) -> Vec<OpResult> {
    let mut others = ErrorCode::Ok.number();
    let parts = multi.iter().map(|(_, txn)| {
        let err = if let Txn::Error(err) = txn {
            others = ErrorCode::RuntimeInconsistency.number();
            err
        } else {
            others
        };
        OpResult { op: OpCode::Error.number(), err, stat: None }
    });
    parts.collect()
}

fn owner_of(header: &TxnHeader, create: &CreateTxn<'_>) -> i64 {
    match create.kind {
        CreateKind::Create | CreateKind::Create2 if create.ephemeral => header.client_id,
        CreateKind::Create | CreateKind::Create2 => 0,
        CreateKind::Container => CONTAINER_OWNER,
        CreateKind::Ttl(ttl_ms) => EphemeralOwnerCodec::ttl_owner(ttl_ms),
    }
}
