//! Fixed-size records in chunks: growth allocates one more chunk and copies nothing.
//!
//! The free list is threaded through the freed records, so freeing needs no memory.

use crate::reserve::ChunkPool;
use std::ops::{Index, IndexMut};

/// No record: the end of a list, or a null link.
pub(crate) const NONE: u32 = u32::MAX;

/// Records per chunk. That is 64 KiB of node records, or about 20 us of page faults per new chunk.
const RECORDS_PER_CHUNK: usize = 1024;

/// A value that a slab can hold. One of its fields serves as the free-list link while the slot is
/// free.
pub(crate) trait SlabValue: Copy {
    /// The value of a slot that was never used.
    const EMPTY: Self;
    /// The free-list link of a free slot.
    fn link(&self) -> u32;
    /// Marks this slot as free, with this free-list link.
    fn set_free(&mut self, link: u32);
}

/// A growable set of records with stable `u32` indexes.
pub(crate) struct Slab<T> {
    chunks: Vec<Box<[T]>>,
    /// The head of the free list.
    free: u32,
    /// The first slot that was never used.
    fresh: u32,
    /// Where new chunks come from while a tree is being built.
    pub(crate) reserve: Option<ChunkPool<T>>,
}

/// A chunk of unused slots.
pub(crate) fn new_chunk<T: SlabValue>() -> Box<[T]> {
    vec![T::EMPTY; RECORDS_PER_CHUNK].into_boxed_slice()
}

impl<T: SlabValue> Slab<T> {
    pub(crate) fn new() -> Slab<T> {
        Slab { chunks: Vec::new(), free: NONE, fresh: 0, reserve: None }
    }

    /// Stores `value`, and returns its index.
    pub(crate) fn insert(&mut self, value: T) -> u32 {
        let place = if self.free == NONE {
            let place = self.fresh;
            assert!(place < NONE, "the tree holds at most 2^32 - 1 records");
            if place as usize == self.chunks.len() * RECORDS_PER_CHUNK {
                self.grow();
            }
            self.fresh += 1;
            place
        } else {
            let place = self.free;
            self.free = self[place].link();
            place
        };
        self[place] = value;
        place
    }

    #[cold]
    fn grow(&mut self) {
        self.chunks.push(self.reserve.as_ref().and_then(ChunkPool::take).unwrap_or_else(new_chunk));
    }

    /// The first index that was never used.
    pub(crate) fn end(&self) -> u32 {
        self.fresh
    }

    /// Frees a slot.
    pub(crate) fn remove(&mut self, place: u32) {
        let free = self.free;
        self[place].set_free(free);
        self.free = place;
    }
}

impl<T> Index<u32> for Slab<T> {
    type Output = T;
    fn index(&self, place: u32) -> &T {
        &self.chunks[place as usize / RECORDS_PER_CHUNK][place as usize % RECORDS_PER_CHUNK]
    }
}

impl<T> IndexMut<u32> for Slab<T> {
    fn index_mut(&mut self, place: u32) -> &mut T {
        &mut self.chunks[place as usize / RECORDS_PER_CHUNK][place as usize % RECORDS_PER_CHUNK]
    }
}

/// A four-byte value for each slot of a slab; 0 where nothing was written.
#[derive(Default)]
pub(crate) struct SlabSideTable {
    chunks: Vec<Box<[u32]>>,
}

impl SlabSideTable {
    pub(crate) fn get(&self, place: u32) -> u32 {
        self.chunks
            .get(place as usize / RECORDS_PER_CHUNK)
            .map_or(0, |chunk| chunk[place as usize % RECORDS_PER_CHUNK])
    }

    /// Writes a value, and returns the previous one.
    #[inline]
    pub(crate) fn replace(&mut self, place: u32, value: u32) -> u32 {
        if self.chunks.len() <= place as usize / RECORDS_PER_CHUNK {
            self.grow_to(place);
        }
        let chunk = &mut self.chunks[place as usize / RECORDS_PER_CHUNK];
        std::mem::replace(&mut chunk[place as usize % RECORDS_PER_CHUNK], value)
    }

    #[cold]
    fn grow_to(&mut self, place: u32) {
        self.chunks.resize_with(place as usize / RECORDS_PER_CHUNK + 1, || {
            vec![0; RECORDS_PER_CHUNK].into_boxed_slice()
        });
    }
}
