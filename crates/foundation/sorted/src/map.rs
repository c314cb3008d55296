//! The map.

use crate::chunks::{CHUNK_MAX, Chunks, Position};
use crate::entry::{Entry, OccupiedEntry, VacantEntry};
use crate::iter::{IntoIter, IntoKeys, IntoValues, Iter, IterMut, Keys, Values, ValuesMut};
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Index, RangeBounds};
use std::{fmt, mem};

/// In a map of up to this length, lookups use a linear scan, which is faster than a binary search.
/// Most maps on the request path are this small, with one entry per ensemble member. Only the scan
/// is inlined.
const SCAN_MAX: usize = 8;

// A map that is small enough to be scanned has only one chunk.
const _: () = assert!(SCAN_MAX <= CHUNK_MAX / 2);

/// A map that is sorted by key.
#[derive(Clone)]
pub struct SortedMap<K, V>(pub(crate) Chunks<(K, V)>);

impl<K, V> SortedMap<K, V> {
    /// An empty map, which allocates nothing.
    #[must_use]
    pub const fn new() -> Self {
        SortedMap(Chunks::new())
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len
    }

    /// Whether the map has no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.len == 0
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = SortedMap::new();
    }

    /// Keeps the entries for which `keep` returns true. The entries are visited in the order of the
    /// keys.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.retain_dyn(&mut keep);
    }

    /// Takes a trait object, so that it is compiled once for each type of map and not for each
    /// closure.
    fn retain_dyn(&mut self, keep: &mut dyn FnMut(&K, &mut V) -> bool) {
        self.0.filter(&mut |chunk| chunk.retain_mut(|(key, value)| keep(key, value)));
    }

    /// Removes and returns the entries for which `matches` returns true.
    pub fn remove_where(&mut self, mut matches: impl FnMut(&K, &mut V) -> bool) -> Vec<(K, V)> {
        let mut removed = Vec::new();
        self.0.filter(&mut |chunk| {
            removed.extend(chunk.extract_if(.., |(key, value)| matches(key, value)));
        });
        removed
    }

    /// The entry with the lowest key.
    #[must_use]
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.0.get(self.0.first()?);
        Some((key, value))
    }

    /// The entry with the highest key.
    #[must_use]
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.0.get(self.0.last()?);
        Some((key, value))
    }

    /// The entry with the lowest key, to change or remove it.
    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        Some(OccupiedEntry { at: self.0.first()?, map: self })
    }

    /// Removes the entry with the lowest key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        Some(self.0.remove(self.0.first()?))
    }

    /// Removes the entry with the highest key.
    pub fn pop_last(&mut self) -> Option<(K, V)> {
        Some(self.0.remove(self.0.last()?))
    }

    /// The entries.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.0.refs())
    }

    /// The entries, with mutable values.
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut(self.0.muts())
    }

    /// The keys.
    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.0.refs())
    }

    /// The keys of the consumed map.
    pub fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self.0.into_elements())
    }

    /// The values.
    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.0.refs())
    }

    /// The mutable values.
    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.0.muts())
    }

    /// The values of the consumed map.
    pub fn into_values(self) -> IntoValues<K, V> {
        IntoValues(self.0.into_elements())
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// The position of a key, or else the position at which it would be inserted.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let list = self.0.list.as_slice();
        if list.is_empty() {
            return Err(Position::default());
        }
        // Find the first chunk whose last key is at least `key`, or else the last chunk.
        let (mut chunk, mut high) = (0, list.len() - 1);
        while chunk < high {
            let middle = chunk + (high - chunk) / 2;
            match list[middle].as_slice() {
                [.., (last, _)] if last.borrow().cmp(key).is_lt() => chunk = middle + 1,
                _ => high = middle,
            }
        }
        let entries = list[chunk].as_slice();
        let (mut index, mut high) = (0, entries.len());
        while index < high {
            let middle = index + (high - index) / 2;
            match entries[middle].0.borrow().cmp(key) {
                Ordering::Less => index = middle + 1,
                Ordering::Equal => return Ok(Position { chunk, index: middle }),
                Ordering::Greater => high = middle,
            }
        }
        Err(Position { chunk, index })
    }

    /// The position of the first key in a range, and the position after its last key.
    fn bounds<Q: Ord + ?Sized>(&self, start: Bound<&Q>, end: Bound<&Q>) -> (Position, Position)
    where
        K: Borrow<Q>,
    {
        let position = |key, is_after| match self.search::<Q>(key) {
            Ok(at) if is_after => Position { index: at.index + 1, ..at },
            Ok(at) | Err(at) => at,
        };
        let start = match start {
            Bound::Included(key) => position(key, false),
            Bound::Excluded(key) => position(key, true),
            Bound::Unbounded => Position::default(),
        };
        let end = match end {
            Bound::Included(key) => position(key, true),
            Bound::Excluded(key) => position(key, false),
            Bound::Unbounded => self.0.end(),
        };
        (start, end)
    }

    /// The place of a key, to read, insert or remove its entry.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.search(&key) {
            Ok(at) => Entry::Occupied(OccupiedEntry { map: self, at }),
            Err(at) => Entry::Vacant(VacantEntry { map: self, at, key }),
        }
    }

    /// Sets the value of a key, and returns its previous value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(at) => Some(mem::replace(&mut self.0.get_mut(at).1, value)),
            Err(at) => {
                self.0.insert(at, (key, value));
                None
            }
        }
    }

    /// Whether the map has this key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// The value of a key.
    #[inline]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        if self.0.len > SCAN_MAX {
            return Some(self.get_key_value(key)?.1);
        }
        let mut rest = self.0.list.first()?.as_slice();
        while let [(other, value), after @ ..] = rest {
            if other.borrow() == key {
                return Some(value);
            }
            rest = after;
        }
        None
    }

    /// The stored key and its value.
    #[inline(never)]
    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        let (key, value) = self.0.get(at);
        Some((key, value))
    }

    /// The mutable value of a key.
    #[inline]
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        if self.0.len > SCAN_MAX {
            return self.search_mut(key);
        }
        let mut rest = self.0.list.first_mut()?.as_mut_slice();
        while let [(other, value), after @ ..] = rest {
            if (*other).borrow() == key {
                return Some(value);
            }
            rest = after;
        }
        None
    }

    #[inline(never)]
    fn search_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        Some(&mut self.0.get_mut(at).1)
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        Some(self.0.remove(at).1)
    }

    /// Removes a key, and returns its entry.
    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        Some(self.0.remove(at))
    }

    /// Removes and returns the entries from `key` on.
    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let (Ok(at) | Err(at)) = self.search(key);
        SortedMap(self.0.split_off(at))
    }

    /// The entries in a range of keys. A range whose start is after its end is empty.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let (start, end) = self.bounds(range.start_bound(), range.end_bound());
        Iter(self.0.between(start, end))
    }

    /// The entries in a range of keys, with mutable values.
    pub fn range_mut<Q: Ord + ?Sized, R: RangeBounds<Q>>(&mut self, range: R) -> IterMut<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let (start, end) = self.bounds(range.start_bound(), range.end_bound());
        IterMut(self.0.between_mut(start, end))
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        if self.len() != other.len() {
            return false;
        }
        let mut others = other.iter();
        for entry in self {
            if Some(entry) != others.next() {
                return false;
            }
        }
        true
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: PartialOrd, V: PartialOrd> PartialOrd for SortedMap<K, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.iter().partial_cmp(other)
    }
}

impl<K: Ord, V: Ord> Ord for SortedMap<K, V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl<K: Hash, V: Hash> Hash for SortedMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len());
        for entry in self {
            entry.hash(state);
        }
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    #[track_caller]
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SortedMap::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        SortedMap::from_iter(entries)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        IntoIter(self.0.into_elements())
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> IterMut<'a, K, V> {
        self.iter_mut()
    }
}
