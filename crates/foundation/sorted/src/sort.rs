//! A sort whose code is compiled only once.

use std::cmp::Ordering;

/// Stable sorts that give the same results as the standard library's slice sorts.
///
/// The compiler generates several kilobytes of code for each call of a standard sort. These methods
/// instead share a single function that sorts indexes. They are slower, because they allocate and
/// call the comparison through a pointer, so use the standard sorts on the request path.
pub trait StableSort<T> {
    /// Like [`slice::sort_by`].
    fn stable_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn stable_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.stable_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Like [`slice::sort`].
    fn stable_sort(&mut self)
    where
        T: Ord,
    {
        self.stable_sort_by(T::cmp);
    }
}

impl<T> StableSort<T> for [T] {
    fn stable_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        if self.len() > 1 {
            let sources = sort_indexes(self.len(), &mut |a, b| compare(&self[a], &self[b]));
            permute(sources, &mut |a, b| self.swap(a, b));
        }
    }
}

fn sort_indexes(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes = Vec::from_iter(0..len);
    indexes.sort_by(|a, b| compare(*a, *b));
    indexes
}

/// Moves the element at `sources[n]` to position `n`, one cycle of the permutation at a time.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut at = start;
        loop {
            let source = std::mem::replace(&mut sources[at], at);
            if source == start {
                break;
            }
            swap(at, source);
            at = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::StableSort;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn sorts_like_the_standard_library(keys in prop::collection::vec(0..20u8, 0..200)) {
            let mut ours = Vec::from_iter(keys.into_iter().enumerate());
            let (original, mut standard) = (ours.clone(), ours.clone());
            ours.stable_sort_by_key(|pair| pair.1);
            standard.sort_by_key(|pair| pair.1);
            prop_assert_eq!(&ours, &standard);
            ours.stable_sort();
            prop_assert_eq!(ours, original);
        }
    }
}
