//! Frees the chunks that deletes and changes of size have left partly empty.
//!
//! A blob moves from such a chunk to the first chunk of its class that has a free slot. That chunk
//! stays the first until it is full. So after one pass over all blobs, each class has at most one
//! chunk with free slots.

use super::{BlobArena, CHUNK_SIZE, LARGE_BLOB_FLAG, SLOT_BITS, size_of_class, slots_per_chunk};
use crate::slab::NONE;

impl BlobArena {
    /// The bytes that one pass would free.
    pub(crate) fn reclaimable_bytes(&self) -> usize {
        let chunks = (0..).zip(&self.gaps).map(|(class, gaps)| gaps / slots_per_chunk(class));
        chunks.sum::<usize>() * CHUNK_SIZE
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

#[cfg(test)]
mod tests {
    use super::{BlobArena, CHUNK_SIZE, size_of_class};
    use crate::blobs::SIZE_CLASSES;
    use base::Rng;

    fn scan_gaps(blobs: &BlobArena) -> [usize; SIZE_CLASSES] {
        let mut gaps = [0; SIZE_CLASSES];
        for chunk in blobs.chunks.iter().filter(|chunk| chunk.used > 0) {
            let slots = CHUNK_SIZE / size_of_class(chunk.class);
            gaps[usize::from(chunk.class)] += slots - usize::from(chunk.used);
        }
        gaps
    }

    #[test]
    fn counted_gaps_equal_a_scan_of_the_chunks() {
        let (mut blobs, mut places, mut rng) = (BlobArena::new(), Vec::new(), Rng::new(0));
        let mut most_reclaimable = 0;
        for step in 0..20_000 {
            let data = vec![0; [10, 1000, 3000, 4000, 5000][rng.below(5) as usize]];
            let is_growing = step / 1000 % 2 == 0;
            if places.is_empty() || (is_growing && rng.below(2) == 0) {
                places.push(blobs.insert(b"n", 0, Some(&data)));
            } else {
                let at = rng.below(places.len() as u64) as usize;
                match rng.below(8) {
                    0 => places[at] = blobs.compact(places[at]),
                    1 => places[at] = blobs.set_data(places[at], Some(&data)).0,
                    _ if is_growing => {}
                    _ => blobs.remove(places.swap_remove(at)),
                }
            }
            assert_eq!(blobs.gaps, scan_gaps(&blobs), "step {step}");
            most_reclaimable = most_reclaimable.max(blobs.reclaimable_bytes());
        }
        assert!(most_reclaimable > 4 * CHUNK_SIZE);
    }
}
