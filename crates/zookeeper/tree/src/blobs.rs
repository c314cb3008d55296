//! Storage for names and data. Short byte strings are stored in an arena of chunks, grouped by size
//! class. Long ones get separate allocations.
//!
//! A blob is `name length and owner flag ‖ owner, if any ‖ name ‖ data length + 1 ‖ data`, with
//! lengths as LEB128 (a stored data length of 0 means null). The name comes before the data and
//! never changes, so new data is written in place as long as the blob stays in the same size class.
//! There are 16 classes per power of two, so at most 7% of a slot larger than 128 bytes is unused.
//! An empty chunk is returned to the allocator.

mod compaction;

use crate::reserve::ChunkPool;
use crate::slab::NONE;

/// Bytes per chunk.
pub(crate) const CHUNK_SIZE: usize = 64 * 1024;
/// Blobs longer than this many bytes have an allocation of their own.
const SMALL_MAX: usize = 4096;
const SLOT_BITS: u32 = 12;
/// The bit that is set in the handle of a long blob. The remaining bits can address 2^19 chunks (32
/// GiB) of short blobs.
const LARGE_BLOB_FLAG: u32 = 1 << 31;
const NO_SLOT: u16 = u16::MAX;
const SIZE_CLASSES: usize = 95;

/// One chunk: slots of one class.
struct ArenaChunk {
    bytes: Box<[u8]>,
    class: u8,
    used: u16,
    /// First slot that was never used.
    fresh: u16,
    /// Head of the free list. Each freed slot stores the next in its first two bytes.
    free: u16,
    /// Links in the list of chunks that belong to this class and have free slots.
    prev: u32,
    next: u32,
}

/// The contents of a blob.
#[derive(Clone, Copy)]
pub(crate) struct NodeBlob<'a> {
    pub(crate) name: &'a [u8],
    /// The stored owner; 0 for plain nodes.
    pub(crate) owner: i64,
    /// `None` is null.
    pub(crate) data: Option<&'a [u8]>,
}

/// The arena.
pub(crate) struct BlobArena {
    chunks: Vec<ArenaChunk>,
    /// Numbers of the chunks whose memory was freed.
    spare: Vec<u32>,
    /// For each class, the first chunk that has free slots.
    with_free_slots: [u32; SIZE_CLASSES],
    /// For each class, the free slots of its chunks. A class may keep one empty chunk, which a
    /// compaction would not free, and which does not count.
    gaps: [usize; SIZE_CLASSES],
    large: Vec<Box<[u8]>>,
    large_spare: Vec<u32>,
    /// Where new chunks come from while a tree is being built.
    pub(crate) reserve: Option<ChunkPool<u8>>,
}

impl BlobArena {
    pub(crate) fn new() -> BlobArena {
        BlobArena {
            chunks: Vec::new(),
            spare: Vec::new(),
            with_free_slots: [NONE; SIZE_CLASSES],
            gaps: [0; SIZE_CLASSES],
            large: Vec::new(),
            large_spare: Vec::new(),
            reserve: None,
        }
    }

    /// Whether any blob is longer than [`SMALL_MAX`].
    pub(crate) fn has_large(&self) -> bool {
        self.large.len() > self.large_spare.len()
    }

    /// Stores a blob, and returns its handle.
    pub(crate) fn insert(&mut self, name: &[u8], owner: i64, data: Option<&[u8]>) -> u32 {
        self.allocate_with(head_size(name, owner) + tail_size(data), |out| {
            let at = write_head(out, name, owner);
            write_tail(&mut out[at..], data);
        })
    }

    /// The name of the blob at `place`.
    #[inline]
    pub(crate) fn name(&self, place: u32) -> &[u8] {
        let bytes = self.slot(place);
        let (flagged, at) = read_varint(bytes);
        let at = at + 8 * (flagged & 1);
        &bytes[at..at + (flagged >> 1)]
    }

    /// The stored owner of the blob at `place`; 0 for plain nodes.
    #[inline(always)] // the call would cost as much as the body
    pub(crate) fn owner(&self, place: u32) -> i64 {
        let bytes = self.slot(place);
        let (flagged, at) = read_varint(bytes);
        if flagged & 1 == 0 {
            return 0;
        }
        i64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"))
    }

    /// The blob at `place`.
    #[inline]
    pub(crate) fn get(&self, place: u32) -> NodeBlob<'_> {
        let bytes = self.slot(place);
        let (flagged, mut at) = read_varint(bytes);
        let mut owner = 0;
        if flagged & 1 == 1 {
            owner = i64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"));
            at += 8;
        }
        let name = &bytes[at..at + (flagged >> 1)];
        at += name.len();
        let (length, size) = read_varint(&bytes[at..]);
        at += size;
        let data = length.checked_sub(1).map(|length| &bytes[at..at + length]);
        NodeBlob { name, owner, data }
    }

    /// Replaces the data of a blob. Returns its new handle and the previous size of its data in
    /// bytes.
    pub(crate) fn set_data(&mut self, place: u32, data: Option<&[u8]>) -> (u32, usize) {
        let bytes = self.slot(place);
        let head = written_head_size(bytes);
        let old = read_varint(&bytes[head..]).0.saturating_sub(1);
        let size = head + tail_size(data);
        if place & LARGE_BLOB_FLAG == 0
            && size <= SMALL_MAX
            && class_of(size) == self.size_class(place)
        {
            write_tail(&mut self.slot_mut(place)[head..], data);
            return (place, old);
        }
        (self.move_to_fit(place, head, size, data), old)
    }

    /// Reallocates a blob to hold `size` bytes, keeping its first `head` bytes.
    fn move_to_fit(&mut self, place: u32, head: usize, size: usize, data: Option<&[u8]>) -> u32 {
        let head_bytes = self.slot(place)[..head].to_vec();
        self.remove(place);
        self.allocate_with(size, |out| {
            out[..head].copy_from_slice(&head_bytes);
            write_tail(&mut out[head..], data);
        })
    }

    /// Allocates a blob of `size` bytes, lets `write` fill it, and returns its handle.
    #[inline]
    fn allocate_with(&mut self, size: usize, write: impl Fn(&mut [u8])) -> u32 {
        if size > SMALL_MAX {
            let mut bytes = vec![0; size].into_boxed_slice();
            write(&mut bytes);
            return self.insert_large(bytes);
        }
        let place = self.allocate_slot(class_of(size));
        write(self.slot_mut(place));
        place
    }

    /// Drops the blob at `place`.
    pub(crate) fn remove(&mut self, place: u32) {
        if place & LARGE_BLOB_FLAG != 0 {
            self.large[(place & !LARGE_BLOB_FLAG) as usize] = Box::default();
            self.large_spare.push(place & !LARGE_BLOB_FLAG);
            return;
        }
        let number = place >> SLOT_BITS;
        let free = self.chunks[number as usize].free;
        self.slot_mut(place)[..2].copy_from_slice(&free.to_le_bytes());
        let chunk = &mut self.chunks[number as usize];
        let (class, slots) = (usize::from(chunk.class), slots_per_chunk(chunk.class));
        let was_full = usize::from(chunk.used) == slots;
        chunk.free = (place & ((1 << SLOT_BITS) - 1)) as u16;
        chunk.used -= 1;
        self.gaps[class] += 1;
        if was_full {
            self.link_free_chunk(number);
        }
        let chunk = &self.chunks[number as usize];
        if chunk.used > 0 {
            return;
        }
        self.gaps[class] -= slots;
        // Free an empty chunk, unless no other chunk of its class has free slots. Without that
        // exception, alternating creates and deletes would allocate a chunk every time.
        if chunk.prev != NONE || chunk.next != NONE {
            self.unlink_free_chunk(number);
            self.chunks[number as usize].bytes = Box::default();
            self.spare.push(number);
        }
    }

    fn size_class(&self, place: u32) -> u8 {
        self.chunks[(place >> SLOT_BITS) as usize].class
    }

    #[inline(always)] // the call would cost as much as the body
    fn slot(&self, place: u32) -> &[u8] {
        if place & LARGE_BLOB_FLAG != 0 {
            return &self.large[(place & !LARGE_BLOB_FLAG) as usize];
        }
        let chunk = &self.chunks[(place >> SLOT_BITS) as usize];
        let size = size_of_class(chunk.class);
        let at = (place as usize & ((1 << SLOT_BITS) - 1)) * size;
        &chunk.bytes[at..at + size]
    }

    fn slot_mut(&mut self, place: u32) -> &mut [u8] {
        let chunk = &mut self.chunks[(place >> SLOT_BITS) as usize];
        let size = size_of_class(chunk.class);
        let at = (place as usize & ((1 << SLOT_BITS) - 1)) * size;
        &mut chunk.bytes[at..at + size]
    }

    fn insert_large(&mut self, bytes: Box<[u8]>) -> u32 {
        if let Some(number) = self.large_spare.pop() {
            self.large[number as usize] = bytes;
            return number | LARGE_BLOB_FLAG;
        }
        let number = u32::try_from(self.large.len()).unwrap_or(LARGE_BLOB_FLAG);
        assert!(number < LARGE_BLOB_FLAG, "there are at most 2^31 long blobs");
        self.large.push(bytes);
        number | LARGE_BLOB_FLAG
    }

    fn allocate_slot(&mut self, class: u8) -> u32 {
        if self.with_free_slots[usize::from(class)] == NONE {
            self.add_chunk(class);
        }
        let number = self.with_free_slots[usize::from(class)];
        let chunk = &mut self.chunks[number as usize];
        let slot = if chunk.free == NO_SLOT {
            chunk.fresh += 1;
            chunk.fresh - 1
        } else {
            let slot = chunk.free;
            let at = usize::from(slot) * size_of_class(class);
            chunk.free = u16::from_le_bytes([chunk.bytes[at], chunk.bytes[at + 1]]);
            slot
        };
        if chunk.used == 0 {
            self.gaps[usize::from(class)] += slots_per_chunk(class);
        }
        self.gaps[usize::from(class)] -= 1;
        chunk.used += 1;
        if usize::from(chunk.used) == slots_per_chunk(class) {
            self.unlink_free_chunk(number);
        }
        number << SLOT_BITS | u32::from(slot)
    }

    fn add_chunk(&mut self, class: u8) {
        let prepared = self.reserve.as_ref().and_then(ChunkPool::take);
        let bytes = prepared.unwrap_or_else(|| vec![0; CHUNK_SIZE].into_boxed_slice());
        let chunk =
            ArenaChunk { bytes, class, used: 0, fresh: 0, free: NO_SLOT, prev: NONE, next: NONE };
        let number = match self.spare.pop() {
            Some(number) => {
                self.chunks[number as usize] = chunk;
                number
            }
            None => {
                assert!(
                    self.chunks.len() < (LARGE_BLOB_FLAG >> SLOT_BITS) as usize,
                    "32 GiB of blobs"
                );
                self.chunks.push(chunk);
                (self.chunks.len() - 1) as u32
            }
        };
        self.link_free_chunk(number);
    }

    /// Inserts a chunk at the front of the list of chunks that belong to its class and have free
    /// slots.
    fn link_free_chunk(&mut self, number: u32) {
        let class = usize::from(self.chunks[number as usize].class);
        let next = std::mem::replace(&mut self.with_free_slots[class], number);
        self.chunks[number as usize].prev = NONE;
        self.chunks[number as usize].next = next;
        if next != NONE {
            self.chunks[next as usize].prev = number;
        }
    }

    fn unlink_free_chunk(&mut self, number: u32) {
        let ArenaChunk { class, prev, next, .. } = self.chunks[number as usize];
        match prev {
            NONE => self.with_free_slots[usize::from(class)] = next,
            prev => self.chunks[prev as usize].next = next,
        }
        if next != NONE {
            self.chunks[next as usize].prev = prev;
        }
        self.chunks[number as usize].prev = NONE;
        self.chunks[number as usize].next = NONE;
    }
}

/// The slot size of a class: 16, 24, .. 128, and then 16 classes per power of two up to 4096.
#[inline]
const fn size_of_class(class: u8) -> usize {
    let class = class as usize;
    if class < 15 {
        return 16 + class * 8;
    }
    let (octave, step) = ((class - 15) / 16, (class - 15) % 16);
    (17 + step) << (octave + 3)
}

const fn class_of(size: usize) -> u8 {
    if size <= 16 {
        return 0;
    }
    if size <= 128 {
        return (size.div_ceil(8) - 2) as u8;
    }
    let octave = (size - 1).ilog2() - 7;
    let steps = size.div_ceil(1 << (octave + 3));
    (15 + octave as usize * 16 + (steps - 17)) as u8
}

/// A table, because every create and delete would otherwise divide.
fn slots_per_chunk(class: u8) -> usize {
    static SLOTS: [u16; SIZE_CLASSES] = {
        let mut slots = [0; SIZE_CLASSES];
        let mut class = 0;
        while class < SIZE_CLASSES {
            slots[class] = (CHUNK_SIZE / size_of_class(class as u8)) as u16;
            class += 1;
        }
        slots
    };
    usize::from(SLOTS[usize::from(class)])
}

fn head_size(name: &[u8], owner: i64) -> usize {
    let owner_size = if owner == 0 { 0 } else { 8 };
    varint_size(name.len() << 1) + owner_size + name.len()
}

/// The size in bytes of the part of a blob that precedes its data.
#[inline]
fn written_head_size(bytes: &[u8]) -> usize {
    let (flagged, at) = read_varint(bytes);
    at + 8 * (flagged & 1) + (flagged >> 1)
}

fn tail_size(data: Option<&[u8]>) -> usize {
    data.map_or(1, |data| varint_size(data.len() + 1) + data.len())
}

fn write_head(out: &mut [u8], name: &[u8], owner: i64) -> usize {
    let mut at = write_varint(out, name.len() << 1 | usize::from(owner != 0));
    if owner != 0 {
        out[at..at + 8].copy_from_slice(&owner.to_le_bytes());
        at += 8;
    }
    out[at..at + name.len()].copy_from_slice(name);
    at + name.len()
}

fn write_tail(out: &mut [u8], data: Option<&[u8]>) {
    let at = write_varint(out, data.map_or(0, |data| data.len() + 1));
    if let Some(data) = data {
        out[at..at + data.len()].copy_from_slice(data);
    }
}

const fn varint_size(value: usize) -> usize {
    if value == 0 { 1 } else { value.ilog2() as usize / 7 + 1 }
}

fn write_varint(out: &mut [u8], mut value: usize) -> usize {
    let mut at = 0;
    while value >= 0x80 {
        out[at] = value as u8 | 0x80;
        value >>= 7;
        at += 1;
    }
    out[at] = value as u8;
    at + 1
}

#[inline]
fn read_varint(bytes: &[u8]) -> (usize, usize) {
    if bytes[0] < 0x80 {
        return (usize::from(bytes[0]), 1);
    }
    let (mut value, mut at) = (0, 0);
    loop {
        let byte = bytes[at];
        value |= usize::from(byte & 0x7f) << (7 * at);
        at += 1;
        if byte < 0x80 {
            return (value, at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{BlobArena, SIZE_CLASSES, SMALL_MAX, class_of, size_of_class};
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    #[test]
    fn every_size_has_the_smallest_class_that_holds_it() {
        for size in 1..=SMALL_MAX {
            let class = class_of(size);
            assert!(usize::from(class) < SIZE_CLASSES);
            assert!(size_of_class(class) >= size);
            assert!(class == 0 || size_of_class(class - 1) < size);
            if size > 128 {
                assert!((size_of_class(class) - size) * 100 <= size * 7, "{size}");
            }
        }
        assert_eq!(size_of_class(SIZE_CLASSES as u8 - 1), SMALL_MAX);
    }

    #[test]
    fn empty_chunk_is_freed() {
        let mut blobs = BlobArena::new();
        let places: Vec<u32> = (0..5000).map(|_| blobs.insert(b"n", 0, Some(&[7; 100]))).collect();
        assert!(blobs.chunks.len() > 5);
        places.iter().for_each(|place| blobs.remove(*place));
        assert_eq!(blobs.spare.len(), blobs.chunks.len() - 1, "one chunk stays");
        blobs.insert(b"other", 0, Some(&[1; 3000]));
        assert_eq!(blobs.spare.len(), blobs.chunks.len() - 2, "a number is used again");
    }

    proptest! {
        #[test]
        fn what_is_stored_is_read_back(
            steps in proptest::collection::vec(
                (0usize..40, 0usize..3, 0usize..6000, any::<bool>(), any::<u8>()), 1..300)
        ) {
            let mut blobs = BlobArena::new();
            type ModelBlob = (u32, Vec<u8>, i64, Option<Vec<u8>>);
            let mut model: BTreeMap<usize, ModelBlob> = BTreeMap::new();
            for (key, action, length, null, fill) in steps {
                let data = (!null).then(|| vec![fill; if fill < 128 { length } else { length % 90 }]);
                match (model.remove(&key), action) {
                    (None, _) => {
                        let name = vec![fill; 1 + length % 200];
                        let owner = if fill % 3 == 0 { i64::MIN + i64::from(fill) } else { 0 };
                        let place = blobs.insert(&name, owner, data.as_deref());
                        model.insert(key, (place, name, owner, data));
                    }
                    (Some((place, ..)), 0) => blobs.remove(place),
                    (Some((place, name, owner, _)), _) => {
                        let (place, _) = blobs.set_data(place, data.as_deref());
                        model.insert(key, (place, name, owner, data));
                    }
                }
                for (place, name, owner, data) in model.values() {
                    let blob = blobs.get(*place);
                    prop_assert_eq!(blob.name, &name[..]);
                    prop_assert_eq!(blob.owner, *owner);
                    prop_assert_eq!(blob.data, data.as_deref());
                }
            }
        }
    }
}
