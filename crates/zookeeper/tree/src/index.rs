//! The index from (parent, name) to node: hash tables with eight bytes per node.
//!
//! The index consists of many small tables, and the hash selects one of them. So growing a table
//! never stalls the writer: with ten million nodes, a table has about 2,400 entries and is rehashed
//! in well under a millisecond. Half of the hash is stored in the entry. So no node record has to
//! be read to grow a table, and a lookup rarely reads the record of a wrong node. Each such read
//! would cost one or two cache misses.

use hashbrown::HashTable;
use rustc_hash::FxHasher;
use std::hash::Hasher;

/// The number of tables. An empty table takes 32 bytes.
pub(crate) const SHARDS: usize = 4096;
/// A table shrinks when less than `1 / SPARSE` of its capacity is in use.
const SHRINK_RATIO: usize = 8;

#[derive(Clone, Copy)]
struct ChildIndexEntry {
    /// The low half of the node's hash. The high half selects the table.
    hash: u32,
    node: u32,
}

/// The sharded table. It stores no keys, so the caller verifies each match.
pub(crate) struct ChildNameIndex {
    shards: Box<[HashTable<ChildIndexEntry>]>,
}

impl ChildNameIndex {
    pub(crate) fn new() -> ChildNameIndex {
        ChildNameIndex { shards: (0..SHARDS).map(|_| HashTable::new()).collect() }
    }

    /// Finds the node that has this hash and satisfies the predicate `is_it`.
    #[inline]
    pub(crate) fn find(&self, hash: u64, mut is_it: impl FnMut(u32) -> bool) -> Option<u32> {
        let half = hash as u32;
        let found = self.shards[shard_of(hash)]
            .find(widen_hash(half), |place| place.hash == half && is_it(place.node));
        found.map(|place| place.node)
    }

    /// Adds a node that is not in the index yet.
    pub(crate) fn insert(&mut self, hash: u64, node: u32) {
        let place = ChildIndexEntry { hash: hash as u32, node };
        let table = &mut self.shards[shard_of(hash)];
        table.insert_unique(widen_hash(place.hash), place, |place| widen_hash(place.hash));
    }

    /// Makes room for `additional` nodes in one table.
    pub(crate) fn reserve(&mut self, shard: usize, additional: usize) {
        self.shards[shard].reserve(additional, |place| widen_hash(place.hash));
    }

    /// Removes a node.
    pub(crate) fn remove(&mut self, hash: u64, node: u32) {
        let table = &mut self.shards[shard_of(hash)];
        if let Ok(entry) = table.find_entry(widen_hash(hash as u32), |place| place.node == node) {
            entry.remove();
        }
        if table.capacity() > 64 && table.len() < table.capacity() / SHRINK_RATIO {
            table.shrink_to(table.len() * 2, |place| widen_hash(place.hash));
        }
    }
}

/// Repeats the stored 32-bit hash in both halves of a `u64`, because the hash table uses both the
/// high and the low bits.
const fn widen_hash(half: u32) -> u64 {
    (half as u64) << 32 | half as u64
}

/// The hash of a node's parent and name.
#[inline]
pub(crate) fn hash_child(parent: u32, name: &[u8]) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(name);
    hasher.write_u32(parent);
    let mixed = hasher.finish();
    let mixed = (mixed ^ (mixed >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ (mixed >> 29)
}

/// The number of the table for a hash.
pub(crate) const fn shard_of(hash: u64) -> usize {
    (hash >> 36) as usize % SHARDS
}
