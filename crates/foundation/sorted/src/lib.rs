//! [`SortedMap`] and [`SortedSet`]: replacements for `BTreeMap` and `BTreeSet` that compile to much
//! less code. [`StableSort`] does the same for sorting.
//!
//! The compiler generates a collection's code again for each combination of key and value types,
//! and Quorate has hundreds of combinations. These collections keep their entries in sorted vectors
//! of limited length, called chunks. That takes a fraction of the code of a B-tree. The methods
//! have the same names and behaviour as those in the standard library.
//!
//! # Invariants
//!
//! - Iteration is in the order of the keys, so simulations are reproducible.
//! - A lookup takes logarithmic time. An insertion or a removal also moves part of one chunk. When
//!   chunks split or merge, part of the list of chunks is moved too. That list grows with the
//!   collection, so use a `BTreeMap` where there can be many millions of entries, such as one for
//!   every znode.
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

/// Like `collect`, for use where a public API requires a `BTreeMap` or `BTreeSet`. For those types,
/// `collect` sorts the items first, and the compiler generates the sorting code again for each
/// call.
pub fn insert_all<C: Default + Extend<T>, T>(items: impl IntoIterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}

#[cfg(test)]
mod tests;
