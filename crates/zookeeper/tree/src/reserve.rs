//! Memory that another thread prepares for a [`TreeBuilder`](crate::TreeBuilder).
//!
//! The first write to a page of new memory causes a page fault. These faults would take a quarter
//! of the time of the thread that builds a large tree.

use crate::blobs;
use crate::nodes::NodeFields;
use crate::slab;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A handle to the chunks of memory that a builder uses before it allocates any itself.
#[derive(Clone, Default)]
pub struct PrefaultedMemory {
    pub(crate) records: ChunkPool<NodeFields>,
    pub(crate) blobs: ChunkPool<u8>,
}

impl PrefaultedMemory {
    /// Allocates a few chunks and writes to their pages. Returns false if the reserve is full.
    pub fn refill(&self) -> bool {
        // A chunk of zeros would come from the allocator with its pages still untouched.
        let blobs = self.blobs.add(|| vec![1; blobs::CHUNK_SIZE].into());
        self.records.add(slab::new_chunk) || blobs
    }
}

/// Chunks of one kind.
#[derive(Clone)]
pub(crate) struct ChunkPool<T>(Arc<Mutex<Vec<Box<[T]>>>>);

impl<T> Default for ChunkPool<T> {
    fn default() -> ChunkPool<T> {
        ChunkPool(Arc::default())
    }
}

impl<T> ChunkPool<T> {
    pub(crate) fn take(&self) -> Option<Box<[T]>> {
        self.lock().pop()
    }

    /// Adds a chunk, unless there are enough. Returns whether it did.
    fn add(&self, allocate: impl FnOnce() -> Box<[T]>) -> bool {
        let has_room = self.lock().len() < CHUNKS_MAX;
        if has_room {
            let chunk = allocate();
            self.lock().push(chunk);
        }
        has_room
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Box<[T]>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The limit for each kind of chunk: 2 MiB.
const CHUNKS_MAX: usize = 32;
