//! A sequence that is stored in chunks, so that an insertion or a removal moves few elements.

use crate::iter::Flat;
use std::{mem, slice, vec};

/// The maximum length of a chunk. Tests use short chunks, so that they often split and merge.
pub(crate) const CHUNK_MAX: usize = if cfg!(test) { 16 } else { 128 };

/// The place of an element, or the end of a chunk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) chunk: usize,
    pub(crate) index: usize,
}

/// Invariants: a chunk may be empty only if it is the only chunk. Keeping that chunk saves
/// allocations in a collection that is often empty. Any two adjacent chunks together hold more than
/// `CHUNK_MAX / 2` elements, which limits the memory use and the number of chunks.
#[derive(Clone)]
pub(crate) struct Chunks<T> {
    pub(crate) list: Vec<Vec<T>>,
    pub(crate) len: usize,
}

pub(crate) type Refs<'a, T> = Flat<slice::Iter<'a, Vec<T>>, slice::Iter<'a, T>>;
pub(crate) type Muts<'a, T> = Flat<slice::IterMut<'a, Vec<T>>, slice::IterMut<'a, T>>;
pub(crate) type Owned<T> = Flat<vec::IntoIter<Vec<T>>, vec::IntoIter<T>>;

impl<T> Chunks<T> {
    pub(crate) const fn new() -> Self {
        Chunks { list: Vec::new(), len: 0 }
    }

    pub(crate) fn get(&self, at: Position) -> &T {
        &self.list[at.chunk][at.index]
    }

    pub(crate) fn get_mut(&mut self, at: Position) -> &mut T {
        &mut self.list[at.chunk][at.index]
    }

    pub(crate) fn first(&self) -> Option<Position> {
        if self.len == 0 { None } else { Some(Position::default()) }
    }

    pub(crate) fn last(&self) -> Option<Position> {
        let Position { chunk, index } = self.end();
        Some(Position { chunk, index: index.checked_sub(1)? })
    }

    /// The position after the last element.
    pub(crate) fn end(&self) -> Position {
        match &*self.list {
            [] => Position::default(),
            [before @ .., last] => Position { chunk: before.len(), index: last.len() },
        }
    }

    /// Inserts an element before `at`, and returns its position.
    pub(crate) fn insert(&mut self, mut at: Position, element: T) -> Position {
        if self.list.is_empty() || self.list[at.chunk].len() == CHUNK_MAX {
            at = self.add_chunk(at);
        }
        self.list[at.chunk].insert(at.index, element);
        self.len += 1;
        at
    }

    /// Adds a chunk to make room for an element before `at`. Returns the position at which to
    /// insert the element.
    #[cold]
    fn add_chunk(&mut self, at: Position) -> Position {
        if self.list.is_empty() {
            self.list.reserve_exact(1);
            self.list.insert(0, Vec::new());
            return at;
        }
        // Keys often arrive in ascending order. So when appending at the end, leave the last chunk
        // full instead of splitting it in half.
        let kept = if at == self.end() { CHUNK_MAX } else { CHUNK_MAX / 2 };
        let rest = self.list[at.chunk].split_off(kept);
        self.list.insert(at.chunk + 1, rest);
        if at.index < kept { at } else { Position { chunk: at.chunk + 1, index: at.index - kept } }
    }

    pub(crate) fn remove(&mut self, at: Position) -> T {
        let element = self.list[at.chunk].remove(at.index);
        self.len -= 1;
        if self.list.len() > 1 {
            self.merge(at.chunk + 1);
            self.merge(at.chunk);
        }
        element
    }

    /// Appends a chunk to the previous one, if one of them is empty or both together are too small.
    fn merge(&mut self, chunk: usize) {
        if chunk == 0 || chunk >= self.list.len() {
            return;
        }
        let (previous, this) = (self.list[chunk - 1].len(), self.list[chunk].len());
        if previous == 0 || this == 0 || previous + this <= CHUNK_MAX / 2 {
            let mut elements = self.list.remove(chunk);
            self.list[chunk - 1].append(&mut elements);
        }
    }

    /// Calls `change` for each chunk. The closure may remove elements from the chunk.
    pub(crate) fn filter(&mut self, change: &mut dyn FnMut(&mut Vec<T>)) {
        if let [only] = &mut *self.list {
            change(only);
            self.len = only.len();
            return;
        }
        for mut chunk in mem::replace(self, Chunks::new()).list {
            change(&mut chunk);
            self.len += chunk.len();
            let last = self.list.len();
            self.list.insert(last, chunk);
            self.merge(last);
        }
    }

    /// Removes and returns the elements from `at` on.
    pub(crate) fn split_off(&mut self, at: Position) -> Self {
        let mut rest = Chunks::new();
        if at == self.end() {
            return rest;
        }
        rest.list = self.list.split_off(at.chunk + 1);
        rest.list.insert(0, self.list[at.chunk].split_off(at.index));
        for chunk in &rest.list {
            rest.len += chunk.len();
        }
        self.len -= rest.len;
        self.merge(at.chunk);
        rest.merge(1);
        rest
    }

    /// The elements from `start` up to, but not including, `end`.
    pub(crate) fn between(&self, start: Position, end: Position) -> Refs<'_, T> {
        let chunks = if start < end { &self.list[start.chunk..=end.chunk] } else { &[] };
        match chunks {
            [] => Flat::within([].iter()),
            [only] => Flat::within(only[start.index..end.index].iter()),
            [first, middle @ .., last] => Flat {
                front: first[start.index..].iter(),
                middle: middle.iter(),
                back: last[..end.index].iter(),
            },
        }
    }

    pub(crate) fn between_mut(&mut self, start: Position, end: Position) -> Muts<'_, T> {
        let chunks = if start < end { &mut self.list[start.chunk..=end.chunk] } else { &mut [] };
        match chunks {
            [] => Flat::within([].iter_mut()),
            [only] => Flat::within(only[start.index..end.index].iter_mut()),
            [first, middle @ .., last] => Flat {
                front: first[start.index..].iter_mut(),
                middle: middle.iter_mut(),
                back: last[..end.index].iter_mut(),
            },
        }
    }

    pub(crate) fn refs(&self) -> Refs<'_, T> {
        Flat::over(self.list.iter())
    }

    pub(crate) fn muts(&mut self) -> Muts<'_, T> {
        Flat::over(self.list.iter_mut())
    }

    pub(crate) fn into_elements(self) -> Owned<T> {
        Flat::over(self.list.into_iter())
    }
}
