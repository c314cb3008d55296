//! The walk for a snapshot: lists all nodes, parents first. It works in batches, and writes
//! continue between the batches.
//!
//! A walk copies only the sessions and the ACL table, and does so when it begins. The tree tracks
//! the cursors of all walks in progress, so that a delete can advance them. Dropping a walk ends
//! it, and the tree discards its cursor. A new child is inserted before its siblings. So if a child
//! is created after its parent was listed, the cursor has already passed the child's position, and
//! the child is not listed. A parent's listed stat therefore agrees with its listed children. The
//! exception is children that were deleted during the walk; a replay repeats those deletes.
//!
//! Such a snapshot is *fuzzy*: the transactions after the zxid in its name must be applied again.
//! If the log holds requests instead of transactions, replaying them onto a fuzzy snapshot would
//! give different results. With such a log, walks are therefore *exact*: [`WalkBeforeImages`] saves
//! the nodes that change before they are listed. A fuzzy walk saves only the nodes that a replay
//! could not repair: see [`Tree::save_before_implicit_delete`].

use crate::copy_on_write::WalkBeforeImages;
use crate::nodes::{NodeStore, ROOT};
use crate::slab::NONE;
use crate::tree::Tree;
use base::{SessionId, Zxid};
use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use wire::{Acl, NodeRecord};

/// A batch ends after this many bytes of data, even if it has only a few nodes. The size is limited
/// because writes are blocked during a batch.
const BATCH_SIZE_MAX: usize = 1 << 20;

/// A walk in progress over one tree. Any number of walks may run at once.
#[derive(Debug)]
pub struct SnapshotTraversal {
    cursor: TraversalCursor,
    /// The last transaction that the snapshot fully contains. The snapshot is named after it.
    pub start: Zxid,
    /// The sessions and their timeouts in ms.
    pub sessions: Vec<(SessionId, i32)>,
    /// The ACLs by id, including the one that holds [`Tree::settings`]. Listed nodes may also refer
    /// to ACLs that were added after the walk began.
    pub acls: Vec<(i64, Arc<[Acl]>)>,
    /// The tree's digest when the walk began, with the transaction that it belongs to.
    digest: (Zxid, u64),
}

impl SnapshotTraversal {
    /// Whether every node has been listed.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.cursor.next.load(Ordering::Relaxed) == NONE && self.cursor.saved_nodes().is_done()
    }

    /// The digest of the tree that this walk lists, with the transaction that it belongs to; `None`
    /// if the walk is fuzzy.
    #[must_use]
    pub fn exact_digest(&self) -> Option<(Zxid, u64)> {
        self.cursor.is_exact.then_some(self.digest)
    }
}

/// The progress of a walk, shared between the tree and the walk.
#[derive(Debug)]
struct TraversalState {
    /// The next node to list, or `NONE`. Atomic because a walk has only shared access to the tree;
    /// the lock that guards the tree's writes provides the ordering.
    next: AtomicU32,
    saved: Mutex<WalkBeforeImages>,
    is_exact: bool,
}

impl TraversalState {
    fn saved_nodes(&self) -> MutexGuard<'_, WalkBeforeImages> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

type TraversalCursor = Arc<TraversalState>;

/// The cursors of the walks in progress. They have their own lock, because a walk begins with only
/// shared access to the tree. No code blocks while holding this lock.
#[derive(Debug)]
pub(crate) struct TraversalCursors {
    all: Mutex<Vec<TraversalCursor>>,
    /// See [`Tree::limit_walk_memory`].
    saved_bytes_max: AtomicUsize,
    /// False only if no exact walk is in progress.
    may_be_exact: AtomicBool,
}

impl Default for TraversalCursors {
    fn default() -> TraversalCursors {
        TraversalCursors {
            all: Mutex::default(),
            saved_bytes_max: AtomicUsize::new(usize::MAX),
            may_be_exact: AtomicBool::new(false),
        }
    }
}

impl TraversalCursors {
    /// Advances the cursors past a leaf that is about to be removed.
    pub(crate) fn skip_removed_node(&mut self, nodes: &NodeStore, node: u32) {
        for cursor in self.active() {
            if cursor.next.load(Ordering::Relaxed) == node {
                let next = nodes.next_after_subtree(node, ROOT).unwrap_or(NONE);
                cursor.next.store(next, Ordering::Relaxed);
            }
        }
    }

    /// The walks that are in progress.
    fn active(&mut self) -> &[TraversalCursor] {
        let cursors = self.all.get_mut().unwrap_or_else(PoisonError::into_inner);
        if !cursors.is_empty() {
            remove_dropped_cursors(cursors);
        }
        cursors
    }

    fn begin(&self, start: Zxid, is_exact: bool) -> TraversalCursor {
        let (next, saved) = (AtomicU32::new(ROOT), Mutex::new(WalkBeforeImages::new(start)));
        let cursor = Arc::new(TraversalState { next, saved, is_exact });
        let mut cursors = self.lock();
        remove_dropped_cursors(&mut cursors);
        cursors.push(Arc::clone(&cursor));
        self.may_be_exact.fetch_or(is_exact, Ordering::Relaxed);
        cursor
    }

    fn contains(&self, cursor: &TraversalCursor) -> bool {
        self.lock().iter().any(|known| Arc::ptr_eq(known, cursor))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<TraversalCursor>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Removes the cursors of dropped walks. The tree holds the only remaining reference to such a
/// cursor.
fn remove_dropped_cursors(cursors: &mut Vec<TraversalCursor>) {
    cursors.retain(|cursor| Arc::strong_count(cursor) > 1);
}

impl Tree {
    /// Begins a walk. Other walks may be in progress.
    pub fn begin_walk(&self) -> SnapshotTraversal {
        self.walk_with(self.cursors.begin(self.last_txn, self.is_exact))
    }

    /// Begins a walk that is exact even without [`Tree::walk_exactly`].
    pub fn begin_exact_walk(&self) -> SnapshotTraversal {
        self.walk_with(self.cursors.begin(self.last_txn, true))
    }

    fn walk_with(&self, cursor: TraversalCursor) -> SnapshotTraversal {
        SnapshotTraversal {
            cursor,
            digest: self.digest_applied(),
            start: self.last_txn,
            sessions: self.sessions().collect(),
            acls: self.acls.all().into_iter().chain(self.settings_as_acl()).collect(),
        }
    }

    /// Begins a walk that is not for a snapshot. It is always fuzzy and has no ACLs, so it needs
    /// little memory.
    pub fn begin_stats_walk(&self) -> SnapshotTraversal {
        SnapshotTraversal {
            cursor: self.cursors.begin(self.last_txn, false),
            digest: self.digest_applied(),
            start: self.last_txn,
            sessions: self.sessions().collect(),
            acls: Vec::new(),
        }
    }

    /// Makes later walks list the tree exactly as it was when they began. This takes memory for
    /// nodes that change before they are listed.
    pub fn walk_exactly(&mut self) {
        self.is_exact = true;
    }

    /// The memory of the nodes that are saved for walks, in bytes.
    #[must_use]
    pub fn walk_memory(&self) -> usize {
        self.cursors.lock().iter().map(|cursor| cursor.saved_nodes().memory()).sum()
    }

    /// Limits the memory of all exact walks. A change that needs more makes the tree abandon the
    /// newest of them. By default there is no limit.
    pub fn limit_walk_memory(&self, bytes_max: usize) {
        self.cursors.saved_bytes_max.store(bytes_max, Ordering::Relaxed);
    }

    /// Whether this tree has abandoned the walk, which is then never done.
    #[must_use]
    pub fn has_abandoned(&self, traversal: &SnapshotTraversal) -> bool {
        self.cursors.contains(&traversal.cursor) && traversal.cursor.saved_nodes().is_abandoned()
    }

    /// Saves a node for exact walks. Call this before changing any part of the node that a snapshot
    /// stores.
    #[inline]
    pub(crate) fn save_for_exact_walks(&mut self, node: u32) {
        if *self.cursors.may_be_exact.get_mut() {
            self.save_within_limit(node);
        }
    }

    /// Not inlined, so that a write usually pays only for the test in the caller.
    #[inline(never)]
    fn save_within_limit(&mut self, node: u32) {
        let has_exact = self.cursors.active().iter().any(|cursor| cursor.is_exact);
        *self.cursors.may_be_exact.get_mut() = has_exact;
        let mut room = *self.cursors.saved_bytes_max.get_mut();
        for cursor in self.cursors.active().iter().filter(|cursor| cursor.is_exact) {
            let mut saved = cursor.saved_nodes();
            saved.save(&self.nodes, &self.acls, node);
            if saved.memory() > room {
                saved.abandon();
            }
            room -= saved.memory();
        }
    }

    /// Saves a node for each walk that has already listed the node's parent. Call this before a
    /// transaction deletes a node without naming it. Closing a session does that if
    /// `closeSessionTxn.enabled=false`. Without this call, the snapshot would have the parent's old
    /// state but not the node. A replay would then find nothing to delete, and would leave the
    /// parent's pzxid outdated.
    pub(crate) fn save_before_implicit_delete(&mut self, node: u32) {
        let parent = self.nodes.record(node).parent;
        for mut nodes in self.cursors.active().iter().map(|cursor| cursor.saved_nodes()) {
            if nodes.is_emitted(parent) {
                nodes.save(&self.nodes, &self.acls, node);
            }
        }
    }

    /// Lists up to `nodes_max` nodes, or about 1 MiB. Parents come first, and the root has the
    /// empty path. Returns whether more nodes remain. Also returns false if the walk was
    /// abandoned, or belongs to another tree, such as one that this tree has replaced;
    /// [`SnapshotTraversal::is_done`] then stays false.
    pub fn walk_next(
        &self,
        traversal: &mut SnapshotTraversal,
        nodes_max: usize,
        list: &mut impl FnMut(NodeRecord<'_>),
    ) -> bool {
        if !self.cursors.contains(&traversal.cursor) {
            return false;
        }
        let mut nodes = traversal.cursor.saved_nodes();
        if nodes.is_abandoned() {
            return false;
        }
        let mut next = match traversal.cursor.next.load(Ordering::Relaxed) {
            NONE => return nodes.emit_deleted(nodes_max, BATCH_SIZE_MAX, list),
            node => Some(node),
        };
        let mut path = String::new();
        self.nodes.push_path(next.unwrap_or(ROOT), &mut path);
        let mut size = 0;
        for _ in 0..nodes_max {
            let Some(node) = next else { break };
            let data = self.nodes.blob(node).data;
            let acl_id = self.acls.id(self.nodes.record(node).acl);
            let stat = self.nodes.stat(node);
            let record = NodeRecord { path: Cow::Borrowed(&path), data, acl_id, stat };
            if traversal.cursor.is_exact {
                size += nodes.emit_node(node, record, list);
            } else {
                nodes.mark_emitted(node);
                size += path.len() + data.map_or(0, <[u8]>::len);
                list(record);
            }
            next = self.next_walk_node(node, &mut path);
            if size >= BATCH_SIZE_MAX {
                break;
            }
        }
        traversal.cursor.next.store(next.unwrap_or(NONE), Ordering::Relaxed);
        next.is_some() || !nodes.is_done()
    }

    /// The node after `node`. Updates `path` to that node's path.
    fn next_walk_node(&self, node: u32, path: &mut String) -> Option<u32> {
        let next = self.nodes.next_in_preorder(node, ROOT)?;
        let parent = self.nodes.record(next).parent;
        let mut at = node;
        while at != parent {
            path.truncate(path.rfind('/').unwrap_or(0));
            at = self.nodes.record(at).parent;
        }
        path.push('/');
        path.push_str(self.nodes.name(next));
        Some(next)
    }
}
