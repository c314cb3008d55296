//! Frees the chunks that deletes and changes of size have left partly empty.
//!
//! A blob moves from such a chunk to the first chunk of its class that has a free slot. That chunk
//! stays the first until it is full. So after one pass over all blobs, each class has at most one
//! chunk with free slots.

use super::{BlobArena, CHUNK_SIZE, LARGE_BLOB_FLAG, SLOT_BITS, size_of_class, slots_per_chunk};
use crate::slab::NONE;

impl BlobArena {
    /// The bytes that one pass would free. It visits each chunk that has free slots.
    pub(crate) fn reclaimable_bytes(&self) -> usize {
        let chunk = |number: u32| (number != NONE).then(|| &self.chunks[number as usize]);
        let of_class = |(class, first): (u8, &u32)| {
            let slots = slots_per_chunk(class);
            let chunks = std::iter::successors(chunk(*first), |it| chunk(it.next));
            // A class may keep one empty chunk.
            let free = chunks.filter(|it| it.used > 0).map(|it| slots - usize::from(it.used));
            free.sum::<usize>() / slots * CHUNK_SIZE
        };
        (0..).zip(&self.with_free_slots).map(of_class).sum()
    }

    /// Moves a blob if that helps to free its chunk. Returns its handle.
    pub(crate) fn compact(&mut self, place: u32) -> u32 {
        // Neither a full chunk nor the first one with free slots has a predecessor.
        if place & LARGE_BLOB_FLAG != 0 || self.chunks[(place >> SLOT_BITS) as usize].prev == NONE {
            return place;
        }
        let class = self.size_class(place);
        let moved = self.allocate_slot(class);
        let numbers = [place, moved].map(|it| (it >> SLOT_BITS) as usize);
        let [from, to] = self.chunks.get_disjoint_mut(numbers).expect("only one is the first");
        let size = size_of_class(class);
        let offset = |place: u32| (place as usize & ((1 << SLOT_BITS) - 1)) * size;
        to.bytes[offset(moved)..][..size].copy_from_slice(&from.bytes[offset(place)..][..size]);
        self.remove(place);
        moved
    }
}
