//! A cache of encoded child lists, in reply format, valid until the children change.
//!
//! Listing thousands of children would otherwise touch at least one cache line for each, and
//! clients that watch a parent list it repeatedly. Only large families are cached, and only once
//! they are listed, so the cache takes at most as much memory as their names. Readers share only
//! read access; the first reader after a change stores its encoding.

use rustc_hash::FxHashMap;
use std::sync::OnceLock;

/// The cached listings, by family slot. Used for lookups only, never iterated.
#[derive(Default)]
pub(crate) struct Listings {
    kept: FxHashMap<u32, OnceLock<Box<[u8]>>>,
}

impl Listings {
    /// Invalidates the cached listing of a family that now has this many children.
    #[inline]
    pub(crate) fn changed(&mut self, family: u32, children: u32) {
        if children >= CHILDREN_MIN {
            self.kept.entry(family).or_default().take();
        } else if children == CHILDREN_MIN - 1 {
            self.kept.remove(&family);
        }
    }

    /// The cached listing of a family.
    pub(crate) fn of(&self, family: u32) -> Option<&[u8]> {
        self.kept.get(&family)?.get().map(|bytes| &bytes[..])
    }

    /// Caches an encoded listing, if the family is large.
    pub(crate) fn keep(&self, family: u32, bytes: &[u8]) {
        if let Some(place) = self.kept.get(&family) {
            // Another reader may have been first, with the same bytes.
            let _ = place.set(bytes.into());
        }
    }
}

/// Families with fewer children are encoded each time.
const CHILDREN_MIN: u32 = 128;
