//! [`SortedMap`] and [`SortedSet`]: replacements for `BTreeMap` and `BTreeSet` that compile to much
//! less code. [`StableSort`] does the same for sorting.
//!
//! The compiler generates a collection's code again for each type of key and value, and Quorate has
//! hundreds of those. These collections keep their entries in sorted vectors of limited length,
//! called chunks, which need a fraction of a B-tree's code. Their methods have the names and the
//! behavior of those in the standard library.
//!
//! # Invariants
//!
//! - Iteration is in the order of the keys, so simulations are reproducible.
//! - A lookup takes logarithmic time. An insertion or a removal also moves part of one chunk and,
//!   when chunks split or merge, part of the list of chunks. That list grows with the collection,
//!   so use a `BTreeMap` where there can be many millions of entries, such as one for every znode.
//! - Comparison, hashing, formatting and serialization give the same results as for `BTreeMap` and
//!   `BTreeSet`.

mod chunks;
mod encoding;
mod entry;
pub mod iter;
mod map;
mod set;
mod sort;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use map::SortedMap;
pub use set::SortedSet;
pub use sort::StableSort;

/// Like `collect`, for a `BTreeMap` or `BTreeSet` that a public API requires. Their `collect`
/// sorts the items first, and the compiler generates that sort again for each call.
pub fn insert_all<C: Default + Extend<T>, T>(items: impl IntoIterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}

#[cfg(test)]
mod tests;
