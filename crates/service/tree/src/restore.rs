//! Builds a tree from the parts of a snapshot, in file order.
//!
//! A node in a fuzzy snapshot may refer to an ACL that the snapshot does not contain. Replaying the
//! log gives such nodes their ACLs; until then the nodes grant no permissions. Source: ZooKeeper's
//! `DataTree`.

use crate::nodes::{Nodes, ROOT};
use crate::partial::Partial;
use crate::settings::SETTINGS_ACL_ID;
use crate::tree::{Config, Tree, data_size};
use crate::{acl_cache, index, quota};
use base::{SessionId, Zxid};
use rustc_hash::FxHashMap;
use wire::{Acl, Id, NodeRecord, OPEN_ACL_ID};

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

/// The number of nodes that are added to the index together.
const UNINDEXED_MAX: usize = 256;

/// A tree that is being restored. After an error it must be discarded.
pub struct TreeBuilder {
    tree: Tree,
    has_root: bool,
    /// ACL slots by their ids in the snapshot. Used for lookups only, never iterated.
    acls: FxHashMap<i64, u32>,
    /// The parent of the last node, which is usually also the parent of the next.
    parent: (String, u32),
    /// The nodes that are not in the index yet, with their hashes. They are added in batches: in a
    /// large tree each addition misses the CPU cache, and the processor can overlap these misses
    /// only in a tight loop.
    unindexed: Vec<(u64, u32)>,
}

impl TreeBuilder {
    /// An empty builder.
    #[must_use]
    pub fn new(config: Config) -> TreeBuilder {
        TreeBuilder {
            tree: Tree::bare(config),
            has_root: false,
            acls: FxHashMap::default(),
            parent: (String::new(), ROOT),
            unindexed: Vec::new(),
        }
    }

    /// Adds a session, with its timeout in ms.
    pub fn session(&mut self, session: SessionId, timeout_ms: i32) {
        self.tree.sessions.insert(session, timeout_ms);
    }

    /// Adds an ACL.
    pub fn acl(&mut self, id: i64, list: Vec<Acl>) {
        if id == SETTINGS_ACL_ID {
            self.tree.settings = list.into_iter().map(|entry| entry.id.id).collect();
        } else if id == Partial::ACL_ID {
            self.tree.partial = Some(Box::new(Partial::from_acl(&list)));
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
        let path = &*node.path;
        if path.is_empty() {
            return self.root(node);
        }
        let missing = || RestoreError::MissingParent(path.to_owned());
        if !self.has_root {
            return Err(missing());
        }
        let (parent_path, name) = wire::parent_and_name(path).ok_or_else(missing)?;
        let has_other_parent = self.parent.0 != parent_path;
        if has_other_parent || self.unindexed.len() >= UNINDEXED_MAX {
            self.update_index()?;
        }
        if has_other_parent {
            let parent = self.tree.nodes.find_parent(parent_path).ok_or_else(missing)?;
            parent_path.clone_into(&mut self.parent.0);
            self.parent.1 = parent;
        }
        let parent = self.parent.1;
        if path == "/" {
            return Err(RestoreError::Duplicate(path.to_owned()));
        }
        let acl = self.acl_slot(node.acl_id);
        let linked = self.tree.link((parent, name), path, node.data, acl, &node.stat, None);
        self.unindexed.push((index::hash(parent, name.as_bytes()), linked));
        Ok(())
    }

    fn update_index(&mut self) -> Result<(), RestoreError> {
        let nodes = &mut self.tree.nodes;
        // The first pass almost never finds a duplicate. It serves to load the index entries into
        // the CPU cache for the second pass.
        let twin = self.unindexed.iter().position(|&(hash, node)| nodes.has_twin(hash, node));
        let twin = twin.or_else(|| {
            self.unindexed.iter().position(|&(hash, node)| {
                let has_twin = nodes.has_twin(hash, node);
                nodes.add_to_index(hash, node);
                has_twin
            })
        });
        if let Some(twin) = twin {
            let mut path = String::new();
            nodes.push_path(self.unindexed[twin].1, &mut path);
            return Err(RestoreError::Duplicate(path));
        }
        self.unindexed.clear();
        Ok(())
    }

    /// The tree, as of `last_zxid`.
    ///
    /// # Errors
    /// If there was no root, or a node was added twice.
    pub fn finish(mut self, last_zxid: Zxid) -> Result<Tree, RestoreError> {
        if !self.has_root {
            return Err(RestoreError::NoRoot);
        }
        self.update_index()?;
        (self.tree.last_zxid, self.tree.last_txn) = (last_zxid, last_zxid);
        self.tree.acls.purge();
        self.tree.restore_quotas();
        Ok(self.tree)
    }

    fn root(&mut self, node: &NodeRecord<'_>) -> Result<(), RestoreError> {
        if std::mem::replace(&mut self.has_root, true) {
            return Err(RestoreError::Duplicate(String::new()));
        }
        let acl = self.acl_slot(node.acl_id);
        self.tree.nodes = Nodes::new(node.data, acl, &node.stat);
        self.tree.size += 2 * data_size(node.data);
        self.tree.redigest(ROOT, "", node.data, None);
        Ok(())
    }

    fn acl_slot(&mut self, id: i64) -> u32 {
        if id == OPEN_ACL_ID {
            return acl_cache::OPEN;
        }
        match self.acls.get(&id) {
            Some(slot) => {
                self.tree.acls.add_reference(*slot);
                *slot
            }
            None => {
                let nobody = Acl { perms: 0, id: Id::new("world", "anyone") };
                self.tree.acls.intern_list(vec![nobody])
            }
        }
    }
}

impl Tree {
    /// Finds the paths that have quotas, and recomputes their usage.
    fn restore_quotas(&mut self) {
        let Some(top) = self.nodes.find(quota::QUOTA_ROOT) else { return };
        let mut subjects = Vec::new();
        for node in self.nodes.subtree(top) {
            if self.nodes.name(node) == quota::LIMITS_NAME && self.nodes.first_child(node).is_none()
            {
                let mut path = String::new();
                self.nodes.push_path(self.nodes.record(node).parent, &mut path);
                subjects.extend(quota::subject(&path).map(str::to_owned));
            }
        }
        for subject in subjects {
            self.recount_quota(&subject);
            self.quotas.insert(&subject);
        }
    }
}
