//! The structure of the tree: records, names and data, and the links between them.
//!
//! Invariants:
//! - The root is node 0 and is never removed.
//! - Every other node is in the index, keyed by its parent and name. It is also in its parent's
//!   list of children. Only a `TreeBuilder` delays adding nodes to the index.
//! - A node has a `ParentFields` record only if it has had children, or if a snapshot or a replayed
//!   delete shows that it once had some.
//! - A node has no children when it is removed.

use crate::blobs::{BlobArena, NodeBlob};
use crate::index::{self, ChildNameIndex};
use crate::listings::{CachedChildren, ChildListCaches};
use crate::reserve::PrefaultedMemory;
use crate::slab::{NONE, Slab, SlabValue};
use jute::{put_buffer, put_int};
use std::sync::OnceLock;
use wire::StatPersisted;

/// The index of the root.
pub(crate) const ROOT: u32 = 0;

/// The fields that every node has, in one cache line.
#[derive(Clone, Copy)]
#[repr(align(64))]
pub(crate) struct NodeFields {
    pub(crate) czxid: i64,
    pub(crate) mzxid: i64,
    pub(crate) ctime: i64,
    pub(crate) mtime: i64,
    pub(crate) version: i32,
    pub(crate) aversion: i32,
    pub(crate) parent: u32,
    /// Links in the parent's list of children, newest first.
    prev: u32,
    next: u32,
    /// A slot of the ACL cache.
    pub(crate) acl: u32,
    blob: u32,
    parent_record: u32,
}

/// The fields that a node needs only if it has, or had, children.
#[derive(Clone, Copy)]
#[repr(C, packed(4))] // 28 bytes instead of 32
pub(crate) struct ParentFields {
    pub(crate) pzxid: i64,
    pub(crate) cversion: i32,
    pub(crate) children: u32,
    /// The number of all nodes below this one. It is not maintained for the root.
    descendants: u32,
    first: u32,
    /// The CRC-32 of the parent's path and data, so that adding a child need not rehash them.
    pub(crate) digest_prefix: u32,
}

impl SlabValue for NodeFields {
    const EMPTY: NodeFields = NodeFields {
        czxid: 0,
        mzxid: 0,
        ctime: 0,
        mtime: 0,
        version: 0,
        aversion: 0,
        parent: NONE,
        prev: NONE,
        next: NONE,
        acl: 0,
        blob: 0,
        parent_record: NONE,
    };

    fn link(&self) -> u32 {
        self.next
    }

    fn set_free(&mut self, link: u32) {
        *self = NodeFields { next: link, ..NodeFields::EMPTY };
    }
}

impl SlabValue for ParentFields {
    const EMPTY: ParentFields = ParentFields {
        pzxid: 0,
        cversion: 0,
        children: 0,
        descendants: 0,
        first: NONE,
        digest_prefix: 0,
    };

    fn link(&self) -> u32 {
        self.first
    }

    fn set_free(&mut self, link: u32) {
        self.first = link;
    }
}

/// All nodes of a tree.
pub(crate) struct NodeStore {
    records: Slab<NodeFields>,
    parent_records: Slab<ParentFields>,
    blobs: BlobArena,
    index: ChildNameIndex,
    listings: ChildListCaches,
    len: usize,
    /// The node at which the compaction of `blobs` continues.
    next_to_compact: u32,
}

impl NodeStore {
    /// A tree that has only its root.
    pub(crate) fn new(data: Option<&[u8]>, acl: u32, stat: &StatPersisted) -> NodeStore {
        let mut nodes = NodeStore {
            records: Slab::new(),
            parent_records: Slab::new(),
            blobs: BlobArena::new(),
            index: ChildNameIndex::new(),
            listings: ChildListCaches::default(),
            len: 0,
            next_to_compact: ROOT,
        };
        let root = nodes.add_record(NONE, "", data, acl, stat);
        assert!(root == ROOT, "the first record is the root's");
        nodes
    }

    /// Sets where new chunks of memory come from first.
    pub(crate) fn set_memory_reserve(&mut self, reserve: Option<&PrefaultedMemory>) {
        self.records.reserve = reserve.map(|reserve| reserve.records.clone());
        self.blobs.reserve = reserve.map(|reserve| reserve.blobs.clone());
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(crate) fn record(&self, node: u32) -> &NodeFields {
        &self.records[node]
    }

    #[inline]
    pub(crate) fn record_mut(&mut self, node: u32) -> &mut NodeFields {
        &mut self.records[node]
    }

    #[inline]
    pub(crate) fn parent_record(&self, node: u32) -> Option<&ParentFields> {
        match self.records[node].parent_record {
            NONE => None,
            family => Some(&self.parent_records[family]),
        }
    }

    #[inline(always)] // the call would cost as much as the body
    pub(crate) fn parent_record_mut(&mut self, node: u32) -> Option<&mut ParentFields> {
        match self.records[node].parent_record {
            NONE => None,
            family => Some(&mut self.parent_records[family]),
        }
    }

    /// Gives a node a `ParentFields` record, so that it can have children.
    pub(crate) fn add_parent_record(&mut self, node: u32, digest_prefix: u32) {
        let pzxid = self.records[node].czxid;
        let record = ParentFields { pzxid, digest_prefix, ..ParentFields::EMPTY };
        self.records[node].parent_record = self.parent_records.insert(record);
    }

    #[inline]
    pub(crate) fn blob(&self, node: u32) -> NodeBlob<'_> {
        self.blobs.get(self.records[node].blob)
    }

    /// The stored owner; 0 for plain nodes.
    #[inline]
    pub(crate) fn owner(&self, node: u32) -> i64 {
        self.blobs.owner(self.records[node].blob)
    }

    pub(crate) fn name(&self, node: u32) -> &str {
        std::str::from_utf8(self.blob(node).name).expect("names are stored from strings")
    }

    /// Replaces a node's data; returns how many bytes it had.
    pub(crate) fn set_data(&mut self, node: u32, data: Option<&[u8]>) -> usize {
        let fields = &mut self.records[node];
        let (blob, old) = self.blobs.set_data(fields.blob, data);
        fields.blob = blob;
        old
    }

    /// The child of `parent` with that name.
    #[inline]
    pub(crate) fn child(&self, parent: u32, name: &str) -> Option<u32> {
        self.child_named(parent, name.as_bytes())
    }

    #[inline]
    fn child_named(&self, parent: u32, name: &[u8]) -> Option<u32> {
        self.index.find(index::hash_child(parent, name), |node| {
            let fields = &self.records[node];
            fields.parent == parent && self.blobs.name(fields.blob) == name
        })
    }

    /// The node at `path`, taken verbatim; "" and "/" are the root.
    pub(crate) fn find(&self, path: &str) -> Option<u32> {
        if path.is_empty() || path == "/" {
            return Some(ROOT);
        }
        let mut names = path.as_bytes().strip_prefix(b"/")?.split(|byte| *byte == b'/');
        names.try_fold(ROOT, |node, name| self.child_named(node, name))
    }

    /// The parent node at `path`, where `path` is a child's path up to its last slash. So the
    /// root's path is the empty string, and "/" finds nothing.
    pub(crate) fn find_parent(&self, path: &str) -> Option<u32> {
        if path == "/" { None } else { self.find(path) }
    }

    /// Adds a new node to the tree, without adding it to the index. Its parent must have a
    /// `ParentFields` record.
    pub(crate) fn link_new_node(
        &mut self,
        parent: u32,
        name: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
    ) -> u32 {
        let node = self.add_record(parent, name, data, acl, stat);
        let record = self.expect_parent_record(parent);
        let next = std::mem::replace(&mut record.first, node);
        record.children += 1;
        let children = record.children;
        self.listings.child_added(
            self.records[parent].parent_record,
            children,
            node,
            name.as_bytes(),
        );
        self.adjust_descendant_counts(parent, 1);
        self.records[node].next = next;
        if next != NONE {
            self.records[next].prev = node;
        }
        node
    }

    /// Makes a linked node findable. `hash` is [`index::hash_child`] of its parent and name.
    #[inline]
    pub(crate) fn add_to_index(&mut self, hash: u64, node: u32) {
        self.index.insert(hash, node);
    }

    /// Makes room for `additional` nodes in one table of the index.
    pub(crate) fn grow_index(&mut self, shard: usize, additional: usize) {
        self.index.reserve(shard, additional);
    }

    /// Whether the index already has another node with the same parent and name as this linked
    /// node.
    #[inline]
    pub(crate) fn has_duplicate(&self, hash: u64, node: u32) -> bool {
        let key = |node: u32| (self.records[node].parent, self.blobs.name(self.records[node].blob));
        self.index.find(hash, |other| key(other) == key(node)).is_some()
    }

    /// Removes a node that has no children and is not the root.
    pub(crate) fn remove(&mut self, node: u32) {
        assert!(node != ROOT && self.first_child(node).is_none(), "only leaves are removed");
        let NodeFields { parent, prev, next, blob, parent_record, .. } = self.records[node];
        if prev == NONE {
            self.expect_parent_record(parent).first = next;
        } else {
            self.records[prev].next = next;
        }
        if next != NONE {
            self.records[next].prev = prev;
        }
        self.adjust_descendant_counts(parent, -1);
        let siblings = self.expect_parent_record(parent);
        siblings.children -= 1;
        let children = siblings.children;
        let name = self.blobs.name(blob);
        self.listings.child_removed(self.records[parent].parent_record, children, node, name);
        self.index.remove(index::hash_child(parent, name), node);
        self.blobs.remove(blob);
        if parent_record != NONE {
            self.parent_records.remove(parent_record);
        }
        self.records.remove(node);
        self.len -= 1;
    }

    /// Adds `change` to the number of descendants of `node` and of its ancestors.
    #[inline]
    fn adjust_descendant_counts(&mut self, mut node: u32, change: i32) {
        while node != ROOT {
            let NodeFields { parent, parent_record, .. } = self.records[node];
            let count = &mut self.parent_records[parent_record].descendants;
            *count = count.wrapping_add_signed(change);
            node = parent;
        }
    }

    pub(crate) fn descendant_count(&self, node: u32) -> usize {
        if node == ROOT {
            return self.len - 1;
        }
        self.parent_record(node).map_or(0, |record| record.descendants as usize)
    }

    pub(crate) fn reclaimable_bytes(&self) -> usize {
        self.blobs.reclaimable_bytes()
    }

    /// Compacts the blobs of the next `count` records. Returns whether more follow.
    pub(crate) fn compact_next(&mut self, count: u32) -> bool {
        let end = self.next_to_compact.saturating_add(count).min(self.records.end());
        for node in self.next_to_compact..end {
            let fields = &mut self.records[node];
            let is_free = fields.parent == NONE && node != ROOT;
            if !is_free {
                fields.blob = self.blobs.compact(fields.blob);
            }
        }
        self.next_to_compact = if end < self.records.end() { end } else { ROOT };
        self.next_to_compact != ROOT
    }

    pub(crate) fn has_large_blobs(&self) -> bool {
        self.blobs.has_large()
    }

    pub(crate) fn first_child(&self, node: u32) -> Option<u32> {
        self.parent_record(node).and_then(|record| link_to_option(record.first))
    }

    /// The children, newest first.
    pub(crate) fn children(&self, node: u32) -> impl Iterator<Item = u32> + use<'_> {
        self.siblings_from(self.first_child(node))
    }

    /// A node and its older siblings.
    pub(crate) fn siblings_from(&self, first: Option<u32>) -> impl Iterator<Item = u32> + use<'_> {
        std::iter::successors(first, |child| link_to_option(self.records[*child].next))
    }

    /// Appends the children's names as a jute vector. Stops and returns false if the vector takes
    /// more than `size_max` bytes.
    pub(crate) fn put_children(&self, node: u32, size_max: usize, out: &mut Vec<u8>) -> bool {
        let Some(record) = self.parent_record(node) else {
            put_int(out, 0);
            return true;
        };
        let listing = self.cached_children(node).map(|cached| &cached.listing);
        if let Some(kept) = listing.and_then(OnceLock::get) {
            if kept.len() > size_max {
                return false;
            }
            // Otherwise the stat that may follow would double the buffer.
            out.reserve(kept.len() + size_of::<wire::Stat>());
            out.extend_from_slice(kept);
            return true;
        }
        let start = out.len();
        put_int(out, i32::try_from(record.children).unwrap_or(i32::MAX));
        let end_max = start.saturating_add(size_max);
        for child in self.children(node) {
            put_buffer(out, Some(self.blobs.name(self.records[child].blob)));
            if out.len() > end_max {
                return false;
            }
        }
        if let Some(listing) = listing {
            listing.get_or_init(|| out[start..].into());
        }
        true
    }

    pub(crate) fn cached_children(&self, node: u32) -> Option<&CachedChildren> {
        self.listings.cache_for(self.records[node].parent_record)
    }

    /// The next node below `top` in pre-order.
    pub(crate) fn next_in_preorder(&self, node: u32, top: u32) -> Option<u32> {
        self.first_child(node).or_else(|| self.next_after_subtree(node, top))
    }

    /// The next node in a pre-order traversal of the subtree at `top`, skipping the descendants of
    /// `node`.
    pub(crate) fn next_after_subtree(&self, mut node: u32, top: u32) -> Option<u32> {
        while node != top {
            if let Some(next) = link_to_option(self.records[node].next) {
                return Some(next);
            }
            node = self.records[node].parent;
        }
        None
    }

    /// `top` and all its descendants, parents first.
    pub(crate) fn subtree(&self, top: u32) -> impl Iterator<Item = u32> + use<'_> {
        std::iter::successors(Some(top), move |node| self.next_in_preorder(*node, top))
    }

    /// Appends the path of a node; nothing for the root.
    pub(crate) fn push_path(&self, node: u32, path: &mut String) {
        let mut ancestors = Vec::new();
        let mut at = node;
        while at != ROOT {
            ancestors.push(at);
            at = self.records[at].parent;
        }
        for at in ancestors.into_iter().rev() {
            path.push('/');
            path.push_str(self.name(at));
        }
    }

    #[inline]
    pub(crate) fn stat(&self, node: u32) -> StatPersisted {
        let fields = &self.records[node];
        let (cversion, pzxid) =
            self.parent_record(node).map_or((0, fields.czxid), |parent_fields| {
                (parent_fields.cversion, parent_fields.pzxid)
            });
        StatPersisted {
            czxid: fields.czxid,
            mzxid: fields.mzxid,
            ctime: fields.ctime,
            mtime: fields.mtime,
            version: fields.version,
            cversion,
            aversion: fields.aversion,
            ephemeral_owner: self.blobs.owner(fields.blob),
            pzxid,
        }
    }

    fn expect_parent_record(&mut self, parent: u32) -> &mut ParentFields {
        self.parent_record_mut(parent).expect("a parent has a family")
    }

    fn add_record(
        &mut self,
        parent: u32,
        name: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
    ) -> u32 {
        let blob = self.blobs.insert(name.as_bytes(), stat.ephemeral_owner, data);
        self.len += 1;
        let node = self.records.insert(NodeFields {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime: stat.ctime,
            mtime: stat.mtime,
            version: stat.version,
            aversion: stat.aversion,
            parent,
            prev: NONE,
            next: NONE,
            acl,
            blob,
            parent_record: NONE,
        });
        if stat.cversion != 0 || stat.pzxid != stat.czxid {
            self.add_parent_record(node, 0);
            let record = self.expect_parent_record(node);
            (record.cversion, record.pzxid) = (stat.cversion, stat.pzxid);
        }
        node
    }
}

fn link_to_option(link: u32) -> Option<u32> {
    (link != NONE).then_some(link)
}
