//! The tree itself: its state, and all read operations.

use crate::acl_cache::{self, AclCache};
use crate::apply_hints::{LastParentCache, PreparedNodeHint};
use crate::auto_delete::{AutoDeleteIndexes, ContainerReapRules, REAPABLE_MAX};
use crate::digest::{DigestTracker, PartialNodeDigest, digest_of, is_in_digest};
use crate::nodes::{NodeStore, ROOT};
use crate::quota::{self, Quota, QuotaNodeData, QuotaPaths};
use crate::walk::TraversalCursors;
use base::{SessionId, WallTime, Zxid};
use std::collections::BTreeMap;
use wire::{Acl, EphemeralOwnerCodec, Stat, StatPersisted, ZnodeLifetime};

/// Settings that must be the same on every server of an ensemble, or their trees diverge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// `zookeeper.digest.enabled`: whether digests are computed and compared.
    pub digest: bool,
    /// How the `ephemeralOwner` field is interpreted. The interpretation determines which nodes are
    /// containers and which have a TTL.
    pub owners: EphemeralOwnerCodec,
}

impl Default for Config {
    fn default() -> Config {
        Config { digest: true, owners: EphemeralOwnerCodec::default() }
    }
}

/// A handle to a node, valid until that node is deleted. After that, the handle may refer to
/// another node, or using it may panic. So do not keep a handle across a [`Tree::apply`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeHandle(pub(crate) u32);

/// The replicated state.
pub struct Tree {
    pub(crate) config: Config,
    pub(crate) nodes: NodeStore,
    pub(crate) acls: AclCache,
    pub(crate) owned: AutoDeleteIndexes,
    pub(crate) quotas: QuotaPaths,
    pub(crate) growth: Option<Box<crate::GrowthTally>>,
    /// Whether there are `quotas` or `growth`, so that a write tests only this field.
    pub(crate) tracks_usage: bool,
    pub(crate) sessions: BTreeMap<SessionId, i32>,
    pub(crate) settings: Vec<String>,
    pub(crate) partial: Option<Box<crate::PartialBackupMarker>>,
    pub(crate) digests: DigestTracker,
    pub(crate) last_zxid: Zxid,
    /// Like `last_zxid`, but not advanced by the beginning of an epoch.
    pub(crate) last_txn: Zxid,
    /// The highest zxid in the stats of the snapshot from which the tree was built.
    pub(crate) restored_zxid_max: Zxid,
    /// The total size of all paths and data. The root counts twice, once as "" and once as "/".
    pub(crate) size: u64,
    pub(crate) cursors: TraversalCursors,
    /// Whether walks list the tree as it was when they began. If so, a tree restored from a walk is
    /// required to behave exactly like this one. In particular, it has to reject the same requests
    /// for exceeding a quota. Quota usage is therefore always kept at the value that a restore
    /// would compute, even if a client overwrites the usage node.
    pub(crate) is_exact: bool,
    /// A wrapping count of removed nodes. Hints are valid only while it does not change.
    pub(crate) removals: u32,
    /// The cached parent of the most recently changed nodes. The next lookup starts there.
    pub(crate) parent_cache: LastParentCache,
}

impl std::fmt::Debug for Tree {
    /// Prints only the node count and the last zxid, because a tree is large.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (nodes, last_zxid) = (self.node_count(), self.last_zxid());
        f.debug_struct("Tree")
            .field("nodes", &nodes)
            .field("last_zxid", &last_zxid)
            .finish_non_exhaustive()
    }
}

impl Tree {
    /// An empty tree: the root, `/zookeeper`, and `/zookeeper/quota` and `/zookeeper/config`.
    #[must_use]
    pub fn new(config: Config) -> Tree {
        let stat = StatPersisted::default();
        let mut tree = Tree::with_placeholder_root(config);
        tree.nodes = NodeStore::new(Some(b""), acl_cache::OPEN_ACL_SLOT, &stat);
        tree.recompute_digest(ROOT, "", Some(b""), None);
        for path in ["/zookeeper", quota::QUOTA_ROOT] {
            tree.insert(path, Some(b""), acl_cache::OPEN_ACL_SLOT, &stat);
        }
        tree.insert_config_node();
        tree
    }

    /// A tree with only a placeholder root, which the caller replaces.
    pub(crate) fn with_placeholder_root(config: Config) -> Tree {
        Tree {
            config,
            nodes: NodeStore::new(None, acl_cache::OPEN_ACL_SLOT, &StatPersisted::default()),
            acls: AclCache::new(),
            owned: AutoDeleteIndexes::default(),
            quotas: QuotaPaths::default(),
            growth: None,
            tracks_usage: false,
            sessions: BTreeMap::new(),
            settings: Vec::new(),
            partial: None,
            digests: DigestTracker::new(config.digest),
            last_zxid: Zxid::ZERO,
            last_txn: Zxid::ZERO,
            restored_zxid_max: Zxid::ZERO,
            size: 1,
            cursors: TraversalCursors::default(),
            is_exact: false,
            removals: 0,
            parent_cache: LastParentCache::default(),
        }
    }

    /// The node at `path`. "" and "/" are the root. Other paths are taken verbatim, so "/a/" does
    /// not find "/a".
    #[must_use]
    pub fn find(&self, path: &str) -> Option<NodeHandle> {
        self.nodes.find(path).map(NodeHandle)
    }

    /// The child of `parent` with that name.
    #[must_use]
    pub fn child(&self, parent: NodeHandle, name: &str) -> Option<NodeHandle> {
        self.nodes.child(parent.0, name).map(NodeHandle)
    }

    /// The parent; `None` for the root.
    #[must_use]
    pub fn parent(&self, node: NodeHandle) -> Option<NodeHandle> {
        (node.0 != ROOT).then(|| NodeHandle(self.nodes.record(node.0).parent))
    }

    /// The full path; "/" for the root.
    #[must_use]
    pub fn path(&self, node: NodeHandle) -> String {
        let mut path = String::new();
        self.nodes.push_path(node.0, &mut path);
        if path.is_empty() { "/".to_owned() } else { path }
    }

    /// The data; `None` is null.
    #[must_use]
    #[inline]
    pub fn data(&self, node: NodeHandle) -> Option<&[u8]> {
        self.nodes.blob(node.0).data
    }

    /// The stat as clients see it.
    #[must_use]
    #[inline]
    pub fn stat(&self, node: NodeHandle) -> Stat {
        let blob = self.nodes.blob(node.0);
        self.build_stat(node.0, blob.owner, data_size(blob.data) as i32)
    }

    /// Like [`Tree::stat`], for a caller that knows the length of the data.
    #[inline]
    pub(crate) fn stat_with_data_length(&self, node: u32, data_length: i32) -> Stat {
        self.build_stat(node, self.nodes.owner(node), data_length)
    }

    #[inline]
    fn build_stat(&self, node: u32, owner: i64, data_length: i32) -> Stat {
        let fields = self.nodes.record(node);
        let parent_fields = self.nodes.parent_record(node);
        let num_children = parent_fields.map_or(0, |parent_fields| parent_fields.children as i32);
        let created = parent_fields.map_or(0, |parent_fields| parent_fields.cversion);
        Stat {
            czxid: fields.czxid,
            mzxid: fields.mzxid,
            ctime: fields.ctime,
            mtime: fields.mtime,
            version: fields.version,
            // Each child counts once when it is created and again when it is deleted.
            cversion: created.wrapping_mul(2).wrapping_sub(num_children),
            aversion: fields.aversion,
            ephemeral_owner: self.config.owners.visible(owner),
            data_length,
            num_children,
            pzxid: parent_fields.map_or(fields.czxid, |parent_fields| parent_fields.pzxid),
        }
    }

    /// The stat as it is stored, and as it goes into the digest.
    #[must_use]
    #[inline]
    pub fn stat_persisted(&self, node: NodeHandle) -> StatPersisted {
        self.nodes.stat(node.0)
    }

    /// The number of children.
    #[must_use]
    pub fn num_children(&self, node: NodeHandle) -> usize {
        self.nodes.parent_record(node.0).map_or(0, |record| record.children as usize)
    }

    /// The names of the children, in unspecified order.
    pub fn children(&self, node: NodeHandle) -> impl Iterator<Item = &str> {
        self.nodes.children(node.0).map(|child| self.nodes.name(child))
    }

    /// Appends the vector of the children's names in reply format, in unspecified order.
    pub fn put_children(&self, node: NodeHandle, out: &mut Vec<u8>) {
        self.nodes.put_children(node.0, usize::MAX, out);
    }

    /// The node's ACL; `None` is the implicit open ACL, which allows everything.
    #[must_use]
    pub fn acl(&self, node: NodeHandle) -> Option<&[Acl]> {
        self.acls.acl_in_slot(self.nodes.record(node.0).acl)
    }

    /// Whether the node has the open ACL, as most nodes do.
    #[must_use]
    pub fn has_open_acl(&self, node: NodeHandle) -> bool {
        self.acls.is_open_acl(self.nodes.record(node.0).acl)
    }

    /// Whether the node is ephemeral, a container, has a time to live, or is none of these.
    #[must_use]
    pub fn owner(&self, node: NodeHandle) -> ZnodeLifetime {
        self.owner_kind(node.0)
    }

    /// The node's part of the digest; 0 for an excluded node, or if digests are disabled.
    #[must_use]
    pub fn node_digest(&self, node: NodeHandle) -> u32 {
        self.digests.node_digest(node.0)
    }

    /// The digest of the node's path and data. `path` must be the node's own path.
    #[must_use]
    pub fn digest_prefix(&self, node: NodeHandle, path: &str) -> PartialNodeDigest {
        match self.nodes.parent_record(node.0) {
            Some(record) if self.digests.enabled && is_in_digest(path) => {
                PartialNodeDigest::from_crc(record.digest_prefix)
            }
            _ => PartialNodeDigest::new(path, self.nodes.blob(node.0).data),
        }
    }

    /// The number of descendants. Takes constant time.
    #[must_use]
    pub fn descendants(&self, node: NodeHandle) -> usize {
        self.nodes.descendant_count(node.0)
    }

    /// The digest of the whole tree; 0 if digests are disabled.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.digests.total()
    }

    /// The last transaction at which the digest was known, and that digest. A snapshot records this
    /// pair. It is zero before the first transaction, and does not advance while the tree is fuzzy.
    #[must_use]
    pub fn digest_applied(&self) -> (Zxid, u64) {
        self.digests.last
    }

    /// The digests at the last 1024 zxids that are divisible by 128, oldest first.
    pub fn digest_log(&self) -> impl Iterator<Item = (Zxid, u64)> {
        self.digests.history()
    }

    /// How many times a transaction's digest differed from the tree's.
    #[must_use]
    pub fn digest_mismatches(&self) -> u64 {
        self.digests.mismatches
    }

    /// The highest zxid that was applied.
    #[must_use]
    pub fn last_zxid(&self) -> Zxid {
        self.last_zxid
    }

    /// The zxid of the last transaction that was applied. If none has been applied since a restore,
    /// this is the zxid of the restored state. Snapshots are named after this zxid and not after
    /// `last_zxid`, because `last_zxid` may be the start of an epoch, and other members cannot
    /// compare such a zxid.
    #[must_use]
    pub fn last_txn(&self) -> Zxid {
        self.last_txn
    }

    /// The sessions and their timeouts in ms, by id.
    pub fn sessions(&self) -> impl Iterator<Item = (SessionId, i32)> {
        self.sessions.iter().map(|(session, timeout_ms)| (*session, *timeout_ms))
    }

    /// The timeout of a session in ms, if the session exists.
    #[must_use]
    pub fn session_timeout(&self, session: SessionId) -> Option<i32> {
        self.sessions.get(&session).copied()
    }

    /// The paths of a session's ephemeral nodes, sorted.
    pub fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = String> {
        self.sorted_paths(self.owned.ephemerals_of(session)).into_iter()
    }

    /// The number of ephemeral nodes.
    #[must_use]
    pub fn ephemerals_count(&self) -> usize {
        self.owned.ephemerals_count()
    }

    /// The sessions that have ephemeral nodes, by id.
    pub fn sessions_with_ephemerals(&self) -> impl Iterator<Item = SessionId> {
        self.owned.sessions()
    }

    /// The sessions that own ephemeral nodes but no longer exist. A replay can leave such nodes
    /// behind.
    pub fn orphan_sessions(&self) -> impl Iterator<Item = SessionId> {
        self.owned.sessions().filter(|session| !self.sessions.contains_key(session))
    }

    /// The containers and TTL nodes that are due for deletion, sorted by path; at most
    /// [`REAPABLE_MAX`].
    #[must_use]
    pub fn reapable(&self, now: WallTime, rules: ContainerReapRules) -> Vec<String> {
        self.reapable_by(rules, |(_, mtime), limit_ms| now.0.saturating_sub(mtime.0) > limit_ms)
    }

    /// Like [`Tree::reapable`], but the caller measures the time. The callback `is_older` gets the
    /// `mzxid` and `mtime` of a node's last write, and a limit in ms. It returns whether that write
    /// is older than the limit.
    #[must_use]
    pub fn reapable_by(
        &self,
        rules: ContainerReapRules,
        is_older: impl Fn((Zxid, WallTime), i64) -> bool,
    ) -> Vec<String> {
        let is_idle = |node: u32, limit_ms: i64| {
            let fields = self.nodes.record(node);
            limit_ms != 0 && is_older((Zxid(fields.mzxid), WallTime(fields.mtime)), limit_ms)
        };
        let childless = |node: &u32| self.num_children(NodeHandle(*node)) == 0;
        let containers = self.owned.containers().filter(childless).filter(|node| {
            self.nodes.stat(*node).cversion > 0 || is_idle(*node, rules.never_used_ms)
        });
        let ttls = self.owned.ttl_nodes().filter(childless).filter(
            |node| matches!(self.owner_kind(*node), ZnodeLifetime::Ttl(ttl) if is_idle(*node, ttl)),
        );
        self.sorted_paths(containers.chain(ttls).take(REAPABLE_MAX))
    }

    /// The quota that applies to `path`: the deepest one, if it has a usage node.
    #[must_use]
    pub fn quota(&self, path: &str) -> Option<Quota> {
        let path = self.quotas.longest_prefix(path)?;
        self.nodes.find(&quota::stats_path(path)).and_then(|_| self.quota_of(path))
    }

    /// All quotas, by path.
    pub fn quotas(&self) -> impl Iterator<Item = Quota> {
        self.quotas.iter().filter_map(|path| self.quota_of(path))
    }

    /// The number of nodes. As in ZooKeeper, the root counts twice.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.nodes.len() + 1
    }

    /// The number of characters in all paths plus the number of bytes in all data; the root counts
    /// twice.
    #[must_use]
    pub fn approximate_data_size(&self) -> u64 {
        self.size
    }

    /// The number of distinct ACLs that clients have set.
    #[must_use]
    pub fn acl_count(&self) -> usize {
        self.acls.len()
    }

    pub(crate) fn owner_kind(&self, node: u32) -> ZnodeLifetime {
        self.config.owners.kind(self.nodes.owner(node))
    }

    fn sorted_paths(&self, nodes: impl Iterator<Item = u32>) -> Vec<String> {
        let mut paths: Vec<String> = nodes.map(|node| self.path(NodeHandle(node))).collect();
        paths.sort_unstable();
        paths
    }

    fn quota_of(&self, path: &str) -> Option<Quota> {
        let stats = self.nodes.find(&quota::stats_path(path));
        let text = stats.and_then(|node| self.nodes.blob(node).data);
        let usage = QuotaNodeData::parse_usage(text).usage();
        Some(Quota { path: path.to_owned(), limits: self.quotas.limits(path)?, usage })
    }

    /// Recomputes a node's digest from its path, data and stat. The caller passes in the path and
    /// the data.
    pub(crate) fn recompute_digest(
        &mut self,
        node: u32,
        path: &str,
        data: Option<&[u8]>,
        hint: Option<PreparedNodeHint>,
    ) {
        if !self.digests.enabled || !is_in_digest(path) {
            return;
        }
        if let Some(PreparedNodeHint { digest, .. }) = hint
            && self.nodes.parent_record(node).is_none()
        {
            let stat = || self.nodes.stat(node);
            debug_assert!(digest == digest_of(path, data, &stat()), "{path} was foreseen wrongly");
            return self.digests.set_node_digest(node, digest);
        }
        let digest = match self.nodes.parent_record_mut(node) {
            None => digest_of(path, data, &self.nodes.stat(node)),
            Some(record) => {
                let prefix = PartialNodeDigest::new(path, data);
                record.digest_prefix = prefix.crc();
                prefix.with_stat(&self.nodes.stat(node))
            }
        };
        self.digests.set_node_digest(node, digest);
    }

    /// Recomputes a node's digest after only its stat has changed.
    pub(crate) fn recompute_stat_digest(
        &mut self,
        node: u32,
        path: &str,
        hint: Option<PreparedNodeHint>,
    ) {
        if !self.digests.enabled || !is_in_digest(path) {
            return;
        }
        let compute = |tree: &Tree| {
            tree.digest_prefix(NodeHandle(node), path).with_stat(&tree.nodes.stat(node))
        };
        let digest = match hint {
            Some(PreparedNodeHint { digest, .. }) => {
                debug_assert!(digest == compute(self), "{path} was foreseen wrongly");
                digest
            }
            None => compute(self),
        };
        self.digests.set_node_digest(node, digest);
    }

    /// Makes a node ready to have children.
    #[inline]
    pub(crate) fn ensure_parent_record(&mut self, node: u32, path: &str) {
        if self.nodes.parent_record(node).is_none() {
            self.add_parent_record(node, path);
        }
    }

    #[cold]
    fn add_parent_record(&mut self, node: u32, path: &str) {
        let prefix = if self.digests.enabled {
            PartialNodeDigest::new(path, self.nodes.blob(node).data).crc()
        } else {
            0
        };
        self.nodes.add_parent_record(node, prefix);
    }
}

/// A node's contribution to the approximate size. Path characters are counted in UTF-16, as in
/// ZooKeeper.
#[must_use]
pub fn node_size(path: &str, data: Option<&[u8]>) -> u64 {
    let characters = if path.is_ascii() { path.len() } else { path.encode_utf16().count() };
    characters as u64 + data_size(data)
}

pub(crate) fn data_size(data: Option<&[u8]>) -> u64 {
    data.map_or(0, |data| data.len() as u64)
}
