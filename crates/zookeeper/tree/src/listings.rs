//! Lists the children of parents that have many: in pages, as excerpts of lock queues, or from a
//! cache.
//!
//! The cache holds child lists that are already encoded in reply format. A list is valid until the
//! children change.
//!
//! Clients that watch a parent list its children repeatedly. Without the cache, each listing of
//! thousands of children would touch at least one CPU cache line per child. A list is cached only
//! if the parent has many children, and only after a client has requested it. The cache takes at
//! most as much memory as the children's names. The first reader after a change stores the encoded
//! list, and needs only shared access to do so.
//!
//! An excerpt is a selection from a parent's sequential children, in sequence order. The first
//! request for an excerpt sorts these children into a queue. Writes then keep that queue sorted.
//! The queue takes eight bytes per child.

use crate::{NodeHandle, Tree};
use rustc_hash::FxHashMap;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::OnceLock;
use wire::{LockQueueFilter, split_sequential};

impl Tree {
    /// Like [`Tree::put_children`], but stops and returns false as soon as the vector exceeds
    /// `size_max` bytes. The caller then discards what was appended.
    #[must_use]
    pub fn put_children_within(
        &self,
        node: NodeHandle,
        size_max: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        self.nodes.put_children(node.0, size_max, out)
    }

    /// The names that follow the given child (`after`) in [`Tree::children`]; `None` if there is no
    /// such child. The order of existing children never changes.
    pub fn children_after(
        &self,
        node: NodeHandle,
        after: Option<&str>,
    ) -> Option<impl Iterator<Item = &str> + use<'_>> {
        let first = match after {
            Some(name) => Some(self.nodes.child(node.0, name)?),
            None => self.nodes.first_child(node.0),
        };
        let children = self.nodes.siblings_from(first).skip(usize::from(after.is_some()));
        Some(children.map(|child| self.nodes.name(child)))
    }

    /// The names that an excerpt selects, and the number of children that it omits.
    #[must_use]
    pub fn excerpt(&self, node: NodeHandle, excerpt: LockQueueFilter) -> (Vec<&str>, usize) {
        let sort = || {
            let entry = |child| sequence_entry(self.nodes.name(child).as_bytes(), child);
            let mut entries: Vec<_> = self.nodes.children(node.0).filter_map(entry).collect();
            entries.sort_unstable();
            ChildrenBySequence::from(entries)
        };
        let queue = match self.nodes.cached_children(node.0) {
            Some(cached) => Cow::Borrowed(cached.queue.get_or_init(sort)),
            None => Cow::Owned(sort()),
        };
        let eligible = queue.partition_point(|(number, _)| *number <= excerpt.upto);
        let omitted = excerpt.omitted(eligible);
        let selected = (0..omitted.start).chain(omitted.end..eligible);
        (selected.map(|at| self.nodes.name(queue[at].1)).collect(), omitted.len())
    }
}

/// Sequence numbers with their nodes, sorted. Lock queues grow at the back and shrink at the front.
type ChildrenBySequence = VecDeque<(i32, u32)>;

fn sequence_entry(name: &[u8], node: u32) -> Option<(i32, u32)> {
    Some((split_sequential(str::from_utf8(name).ok()?)?.1, node))
}

/// What readers have computed about the children of one large parent.
#[derive(Default)]
pub(crate) struct CachedChildren {
    /// All names, in reply format.
    pub(crate) listing: OnceLock<Box<[u8]>>,
    queue: OnceLock<ChildrenBySequence>,
}

/// The caches, keyed by the slot of the parent's `ParentFields` record. Used for lookups only,
/// never iterated.
#[derive(Default)]
pub(crate) struct ChildListCaches {
    cached: FxHashMap<u32, CachedChildren>,
}

impl ChildListCaches {
    /// Updates the cache of a parent after `child` was added. `children` is the new number of
    /// children.
    #[inline]
    pub(crate) fn child_added(&mut self, family: u32, children: u32, child: u32, name: &[u8]) {
        if let Some(queue) = self.invalidate(family, children)
            && let Some(entry) = sequence_entry(name, child)
        {
            queue.insert(queue.partition_point(|other| *other < entry), entry);
        }
    }

    /// Updates the cache of a parent after `child` was removed. `children` is the new number of
    /// children.
    #[inline]
    pub(crate) fn child_removed(&mut self, family: u32, children: u32, child: u32, name: &[u8]) {
        if children == CHILDREN_MIN - 1 {
            self.cached.remove(&family);
        } else if let Some(queue) = self.invalidate(family, children)
            && let Some(entry) = sequence_entry(name, child)
        {
            queue.remove(
                queue.binary_search(&entry).expect("the queue has all sequential children"),
            );
        }
    }

    /// Drops the listing of a large parent, and returns its queue if it has one.
    #[inline(always)] // every create and delete runs the first check
    fn invalidate(&mut self, family: u32, children: u32) -> Option<&mut ChildrenBySequence> {
        if children < CHILDREN_MIN {
            return None;
        }
        let cached = self.cached.entry(family).or_default();
        cached.listing.take();
        cached.queue.get_mut()
    }

    /// The cache of the parent with this `ParentFields` slot, if the parent has enough children.
    pub(crate) fn cache_for(&self, family: u32) -> Option<&CachedChildren> {
        self.cached.get(&family)
    }
}

/// The listing of a parent with fewer children than this is not cached, but encoded each time.
const CHILDREN_MIN: u32 = 128;
