//! Builds a tree from the parts of a snapshot, in file order.
//!
//! A node in a fuzzy snapshot may refer to an ACL that the snapshot does not contain. Replaying the
//! log gives such nodes their ACLs; until then the nodes grant no permissions. Source: ZooKeeper's
//! `DataTree`.

use crate::apply_hints::PreparedNodeHint;
use crate::nodes::{NodeStore, ROOT};
use crate::partial_backup::PartialBackupMarker;
use crate::reserve::PrefaultedMemory;
use crate::settings::SETTINGS_ACL_ID;
use crate::tree::{Config, NodeHandle, Tree, data_size};
use crate::unindexed::{DuplicateNode, UnindexedNodes};
use crate::{CONFIG_PATH, acl_cache, index};
use base::{SessionId, Zxid};
use rustc_hash::FxHashMap;
use wire::{Acl, AuthId, NodeRecord, OPEN_ACL_ID};

/// Why a snapshot cannot be restored. The snapshot is corrupt; an older one may be intact.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// A node appears before its parent, or without it.
    #[error("the parent of node \"{0}\" does not precede it in the snapshot")]
    MissingParent(String),
    /// A node appears twice.
    #[error("node \"{0}\" is in the snapshot twice")]
    Duplicate(String),
    /// There is no root.
    #[error("the snapshot has no root")]
    NoRoot,
}

/// A tree that is being restored. After an error it must be discarded.
pub struct TreeBuilder {
    tree: Tree,
    has_root: bool,
    /// ACL slots by their ids in the snapshot. Used for lookups only, never iterated.
    acls: FxHashMap<i64, u32>,
    /// The path of the last node in `branch`.
    path: String,
    /// The last node and its known ancestors, starting with the root. Each has the length of its
    /// path, which is a prefix of `path`.
    branch: Vec<(usize, u32)>,
    unindexed: UnindexedNodes,
}

impl TreeBuilder {
    /// An empty builder whose calls take only a short time, even if the tree is large. It suits a
    /// member that must respond to other members meanwhile.
    #[must_use]
    pub fn new(config: Config) -> TreeBuilder {
        TreeBuilder {
            tree: Tree::with_placeholder_root(config),
            has_root: false,
            acls: FxHashMap::default(),
            path: String::new(),
            branch: vec![(0, ROOT)],
            unindexed: UnindexedNodes::bounded(),
        }
    }

    /// An empty builder that needs less time in total. In exchange, one call, usually
    /// [`TreeBuilder::finish`], indexes all nodes.
    #[must_use]
    pub fn bulk(config: Config) -> TreeBuilder {
        TreeBuilder { unindexed: UnindexedNodes::unbounded(), ..TreeBuilder::new(config) }
    }

    /// Returns a handle with which another thread can prepare memory for the nodes that follow.
    /// Call it after the root has been added.
    pub fn reserve(&mut self) -> PrefaultedMemory {
        let reserve = PrefaultedMemory::default();
        self.tree.nodes.set_memory_reserve(Some(&reserve));
        reserve
    }

    /// Adds a session, with its timeout in ms.
    pub fn session(&mut self, session: SessionId, timeout_ms: i32) {
        self.tree.sessions.insert(session, timeout_ms);
    }

    /// Adds an ACL.
    pub fn acl(&mut self, id: i64, list: Vec<Acl>) {
        if id == SETTINGS_ACL_ID {
            self.tree.settings = list.into_iter().map(|entry| entry.id.id).collect();
        } else if id == PartialBackupMarker::ACL_ID {
            self.tree.partial = Some(Box::new(PartialBackupMarker::from_acl(&list)));
        } else if id != OPEN_ACL_ID {
            let slot = self.tree.acls.restore(id, list);
            self.acls.insert(id, slot);
        }
    }

    /// Adds a node. The root has the path "" and must be added first.
    ///
    /// # Errors
    /// If the node's parent has not been added, or a node was added twice. A duplicate may be
    /// reported only by a later call, or by [`TreeBuilder::finish`].
    pub fn node(&mut self, node: &NodeRecord<'_>) -> Result<(), RestoreError> {
        self.add_node(node, None)
    }

    /// Like [`TreeBuilder::node`], for a caller that has computed [`digest_of`](crate::digest_of)
    /// the node, for example on another thread.
    ///
    /// # Errors
    /// As for [`TreeBuilder::node`].
    pub fn node_with_digest(
        &mut self,
        node: &NodeRecord<'_>,
        digest: u32,
    ) -> Result<(), RestoreError> {
        self.add_node(node, Some(PreparedNodeHint { hint: None, digest }))
    }

    fn add_node(
        &mut self,
        node: &NodeRecord<'_>,
        digest: Option<PreparedNodeHint>,
    ) -> Result<(), RestoreError> {
        let path = &*node.path;
        let changed = Zxid(node.stat.mzxid.max(node.stat.pzxid));
        // The configuration's zxid is its version, which need not be that of a transaction.
        if changed > self.tree.restored_zxid_max && path != CONFIG_PATH {
            self.tree.restored_zxid_max = changed;
        }
        if path.is_empty() {
            return self.add_root(node);
        }
        let missing = || RestoreError::MissingParent(path.to_owned());
        if !self.has_root {
            return Err(missing());
        }
        let (parent_path, name) = wire::parent_and_name(path).ok_or_else(missing)?;
        let parent = self.set_current_branch(parent_path)?.ok_or_else(missing)?;
        if path == "/" {
            return Err(RestoreError::Duplicate(path.to_owned()));
        }
        let acl = self.acl_slot(node.acl_id);
        let linked =
            self.tree.link_new_node((parent, name), path, node.data, acl, &node.stat, digest);
        self.path.push_str(&path[parent_path.len()..]);
        self.branch.push((path.len(), linked));
        let hash = index::hash_child(parent, name.as_bytes());
        let queued = self.unindexed.push(&mut self.tree.nodes, hash, linked);
        queued.map_err(|duplicate_node| self.duplicate_error(&duplicate_node))
    }

    /// Finds the node at `path`, and makes it the end of the current branch. Snapshots list nodes
    /// in pre-order, so a parent is almost always on that branch. Only another order needs the
    /// index.
    fn set_current_branch(&mut self, path: &str) -> Result<Option<u32>, RestoreError> {
        let depth = self.branch.iter().rposition(|&(len, _)| len <= path.len());
        let depth = depth.expect("the branch begins with the root");
        let (len, node) = self.branch[depth];
        if self.path[..len] == *path {
            self.branch.truncate(depth + 1);
            self.path.truncate(len);
            return Ok(Some(node));
        }
        self.update_index()?;
        let Some(node) = self.tree.nodes.find_parent(path) else { return Ok(None) };
        self.branch.truncate(1);
        self.branch.push((path.len(), node));
        path.clone_into(&mut self.path);
        Ok(Some(node))
    }

    fn update_index(&mut self) -> Result<(), RestoreError> {
        self.unindexed.flush(&mut self.tree.nodes).map_err(|node| self.duplicate_error(&node))
    }

    fn duplicate_error(&self, node: &DuplicateNode) -> RestoreError {
        RestoreError::Duplicate(self.tree.path(NodeHandle(node.0)))
    }

    /// The tree, as of `last_zxid`.
    ///
    /// # Errors
    /// If there was no root, or a node was added twice.
    pub fn finish(mut self, last_zxid: Zxid) -> Result<Tree, RestoreError> {
        if !self.has_root {
            return Err(RestoreError::NoRoot);
        }
        self.tree.nodes.set_memory_reserve(None);
        self.update_index()?;
        (self.tree.last_zxid, self.tree.last_txn) = (last_zxid, last_zxid);
        self.tree.acls.purge_unreferenced();
        self.tree.restore_quotas();
        Ok(self.tree)
    }

    fn add_root(&mut self, node: &NodeRecord<'_>) -> Result<(), RestoreError> {
        if std::mem::replace(&mut self.has_root, true) {
            return Err(RestoreError::Duplicate(String::new()));
        }
        let acl = self.acl_slot(node.acl_id);
        self.tree.nodes = NodeStore::new(node.data, acl, &node.stat);
        self.tree.size += 2 * data_size(node.data);
        self.tree.recompute_digest(ROOT, "", node.data, None);
        Ok(())
    }

    fn acl_slot(&mut self, id: i64) -> u32 {
        if id == OPEN_ACL_ID {
            return acl_cache::OPEN_ACL_SLOT;
        }
        match self.acls.get(&id) {
            Some(slot) => {
                self.tree.acls.add_reference(*slot);
                *slot
            }
            None => {
                let nobody = Acl { perms: 0, id: AuthId::new("world", "anyone") };
                self.tree.acls.intern_list(vec![nobody])
            }
        }
    }
}
