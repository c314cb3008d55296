//! Listings of large parents: pages, and a cache.
//!
//! The cache holds encoded child lists, in reply format, valid until the children change.
//!
//! Listing thousands of children would otherwise touch at least one cache line for each, and
//! clients that watch a parent list it repeatedly. A list is cached only if the parent has many
//! children, and only after a client has requested it. So the cache takes at most as much memory as
//! the children's names. The first reader after a change stores the encoded list, and needs only
//! shared access to do so.

use crate::{NodeIndex, Tree};
use rustc_hash::FxHashMap;
use std::sync::OnceLock;

impl Tree {
    /// The names that follow the child `after` in [`Tree::children`]; `None` if there is no such
    /// child. The order of existing children never changes.
    pub fn children_after(
        &self,
        node: NodeIndex,
        after: Option<&str>,
    ) -> Option<impl Iterator<Item = &str> + use<'_>> {
        let first = match after {
            Some(name) => Some(self.nodes.child(node.0, name)?),
            None => self.nodes.first_child(node.0),
        };
        let children = self.nodes.siblings_from(first).skip(usize::from(after.is_some()));
        Some(children.map(|child| self.nodes.name(child)))
    }
}

/// The cached listings, keyed by the slot of the parent's `Family` record. Used for lookups only,
/// never iterated.
#[derive(Default)]
pub(crate) struct Listings {
    kept: FxHashMap<u32, OnceLock<Box<[u8]>>>,
}

impl Listings {
    /// Invalidates the cached listing of a parent whose children have changed. `children` is their
    /// new number.
    #[inline]
    pub(crate) fn changed(&mut self, family: u32, children: u32) {
        if children >= CHILDREN_MIN {
            self.kept.entry(family).or_default().take();
        } else if children == CHILDREN_MIN - 1 {
            self.kept.remove(&family);
        }
    }

    /// The cached listing of the parent with this `Family` slot.
    pub(crate) fn of(&self, family: u32) -> Option<&[u8]> {
        self.kept.get(&family)?.get().map(|bytes| &bytes[..])
    }

    /// Caches an encoded listing, if the parent has enough children.
    pub(crate) fn keep(&self, family: u32, bytes: &[u8]) {
        if let Some(place) = self.kept.get(&family) {
            // Another reader may have been first, with the same bytes.
            let _ = place.set(bytes.into());
        }
    }
}

/// The listing of a parent with fewer children than this is not cached, but encoded each time.
const CHILDREN_MIN: u32 = 128;
