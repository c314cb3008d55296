//! Hints from the prepare step, so that the apply step does not repeat work that was already done.
//!
//! While preparing a transaction, the primary has already looked up the affected nodes in this tree
//! and computed their digests. Reusing these locations and digests is only an optimization: the
//! result is the same without them. Builds with debug assertions, including the simulator's, still
//! compute everything and compare the results with the hints.

use crate::tree::{NodeHandle, Tree};

/// The location of a node that was looked up. It becomes invalid once any node is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeLookupHint {
    node: NodeHandle,
    /// The tree's removal count when the hint was made. Wraparound is harmless, since hints live
    /// for only one or two batches.
    removals: u32,
}

/// The future state of one node that a transaction changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PreparedNodeHint {
    /// The node's location; `None` if it does not exist yet or the location is unknown.
    pub hint: Option<NodeLookupHint>,
    /// The node's digest after the change; 0 for a deleted or excluded node.
    pub digest: u32,
}

/// Caches the last parent that was looked up, so that its other children can be found without a
/// walk from the root. The cache holds a `NodeLookupHint`, so like any hint it may be kept only
/// briefly.
#[derive(Debug, Default)]
pub struct LastParentCache {
    path: String,
    parent: Option<NodeLookupHint>,
}

impl LastParentCache {
    pub(crate) fn clear(&mut self) {
        self.parent = None;
    }
}

impl Tree {
    /// Like [`Tree::find`], but starts from the cached parent if `path` has the same parent as in
    /// the last call.
    pub fn find_with_parent_cache(
        &self,
        path: &str,
        near: &mut LastParentCache,
    ) -> Option<NodeHandle> {
        let (parent_path, name) = match wire::parent_and_name(path) {
            Some((parent, name)) if !parent.is_empty() => (parent, name),
            _ => return self.find(path),
        };
        self.child(self.find_parent_cached(parent_path, near)?, name)
    }

    /// Swaps this tree's cached parent with the caller's. If the caller prepares and applies one
    /// transaction at a time, the parent then has to be looked up only once. The cache must be
    /// swapped back before the tree changes.
    pub fn swap_parent_cache(&mut self, near: &mut LastParentCache) {
        std::mem::swap(&mut self.parent_cache, near);
    }

    /// The parent node at `path`, where `path` is a child's path up to its last slash.
    fn find_parent_cached(&self, path: &str, near: &mut LastParentCache) -> Option<NodeHandle> {
        let known = near.parent.filter(|hint| hint.removals == self.removals);
        if let Some(hint) = known.filter(|_| near.path == path) {
            return Some(hint.node);
        }
        let parent = NodeHandle(self.nodes.find_parent(path)?);
        near.path.clear();
        near.path.push_str(path);
        near.parent = Some(self.hint(parent));
        Some(parent)
    }

    /// A hint for the node, valid until any node is removed.
    #[must_use]
    pub fn hint(&self, node: NodeHandle) -> NodeLookupHint {
        NodeLookupHint { node, removals: self.removals }
    }

    /// The node at `path`, found through the hint if that is still valid.
    #[inline]
    pub(crate) fn find_hinted(
        &mut self,
        path: &str,
        hint: Option<PreparedNodeHint>,
    ) -> Option<u32> {
        self.resolve_hint(path, hint)
            .or_else(|| self.with_parent_cache(|t, near| t.find_with_parent_cache(path, near)))
    }

    /// Like `find_hinted`, for a parent node. `path` is a child's path up to its last slash.
    pub(crate) fn find_parent_hinted(
        &mut self,
        path: &str,
        hint: Option<PreparedNodeHint>,
    ) -> Option<u32> {
        self.resolve_hint(path, hint)
            .or_else(|| self.with_parent_cache(|t, near| t.find_parent_cached(path, near)))
    }

    fn resolve_hint(&self, path: &str, apply_hint: Option<PreparedNodeHint>) -> Option<u32> {
        let hint = apply_hint.and_then(|apply_hint| apply_hint.hint);
        let hint = hint.filter(|hint| hint.removals == self.removals)?;
        debug_assert!(self.nodes.find(path) == Some(hint.node.0), "{path} has moved");
        Some(hint.node.0)
    }

    /// Runs a lookup with the tree's own cached parent. A member that applies transactions without
    /// preparing them has no hints, so this cache is its only way to speed up lookups.
    fn with_parent_cache(
        &mut self,
        find: impl FnOnce(&Tree, &mut LastParentCache) -> Option<NodeHandle>,
    ) -> Option<u32> {
        let mut near = std::mem::take(&mut self.parent_cache);
        let found = find(self, &mut near);
        self.parent_cache = near;
        found.map(|node| node.0)
    }
}
