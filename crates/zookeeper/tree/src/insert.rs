//! Adds a node to all structures of the tree.

use crate::apply_hints::PreparedNodeHint;
use crate::index;
use crate::tree::{Tree, node_size};
use wire::StatPersisted;

impl Tree {
    /// Adds a node at an unused path whose parent exists.
    pub(crate) fn insert(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
    ) -> u32 {
        let (parent_path, name) = wire::parent_and_name(path).expect("a path with a slash");
        let parent = self.nodes.find_parent(parent_path).expect("the parent exists");
        self.insert_under_parent((parent, name), path, data, acl, stat, None)
    }

    /// Like [`Tree::insert`], for a caller that has found the parent.
    #[inline(always)] // saves a copy of the arguments on the hot path
    pub(crate) fn insert_under_parent(
        &mut self,
        (parent, name): (u32, &str),
        path: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
        hint: Option<PreparedNodeHint>,
    ) -> u32 {
        let node = self.link_new_node((parent, name), path, data, acl, stat, hint);
        self.nodes.add_to_index(index::hash_child(parent, name.as_bytes()), node);
        node
    }

    /// Adds a node at an unused path, and updates the links, the digest, the owner indexes and the
    /// size. The node is not added to the name index. Only a `TreeBuilder` calls this directly; it
    /// adds the node to that index later.
    #[inline(always)] // as for `insert_under_parent`
    pub(crate) fn link_new_node(
        &mut self,
        (parent, name): (u32, &str),
        path: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
        hint: Option<PreparedNodeHint>,
    ) -> u32 {
        self.ensure_parent_record(parent, &path[..path.len() - name.len() - 1]);
        let node = self.nodes.link_new_node(parent, name, data, acl, stat);
        self.recompute_digest(node, path, data, hint);
        self.owned.insert(self.config.owners.kind(stat.ephemeral_owner), node, path.len());
        self.size += node_size(path, data);
        node
    }
}
