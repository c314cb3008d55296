//! The iterators of maps and sets.

use crate::chunks::{Muts, Owned, Refs};
use std::fmt;

/// The elements of `front`, of the chunks in `middle`, and of `back`. The standard library's
/// `Flatten` does the same with several times as much code.
#[derive(Clone)]
pub(crate) struct Flat<Outer, Inner> {
    pub(crate) front: Inner,
    pub(crate) middle: Outer,
    pub(crate) back: Inner,
}

impl<Outer: Default, Inner: Default> Flat<Outer, Inner> {
    pub(crate) fn within(chunk: Inner) -> Self {
        Flat { front: chunk, middle: Outer::default(), back: Inner::default() }
    }
}

impl<Outer, Inner> Flat<Outer, Inner>
where
    Outer: DoubleEndedIterator<Item: IntoIterator<IntoIter = Inner>>,
    Inner: DoubleEndedIterator + ExactSizeIterator + Default,
{
    pub(crate) fn over(mut chunks: Outer) -> Self {
        let front = match chunks.next() {
            Some(chunk) => chunk.into_iter(),
            None => Inner::default(),
        };
        Flat { front, middle: chunks, back: Inner::default() }
    }

    fn next(&mut self) -> Option<Inner::Item> {
        loop {
            if let Some(element) = self.front.next() {
                return Some(element);
            }
            let Some(chunk) = self.middle.next() else { return self.back.next() };
            self.front = chunk.into_iter();
        }
    }

    fn next_back(&mut self) -> Option<Inner::Item> {
        loop {
            if let Some(element) = self.back.next_back() {
                return Some(element);
            }
            let Some(chunk) = self.middle.next_back() else { return self.front.next_back() };
            self.back = chunk.into_iter();
        }
    }

    fn size_hint<T>(&self) -> (usize, Option<usize>)
    where
        Outer: AsRef<[Vec<T>]>,
    {
        let mut len = self.front.len() + self.back.len();
        for chunk in self.middle.as_ref() {
            len += chunk.len();
        }
        (len, Some(len))
    }
}

/// Defines an iterator that yields a part of each entry.
macro_rules! iterator {
    ($(#[$doc:meta])* $name:ident<$($a:lifetime,)? K, V>($flat:ty) -> $item:ty,
     |$entry:pat_param| $part:expr) => {
        $(#[$doc])*
        #[must_use]
        pub struct $name<$($a,)? K, V>(pub(crate) $flat);

        impl<$($a,)? K, V> Iterator for $name<$($a,)? K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                let $entry = self.0.next()?;
                Some($part)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                self.0.size_hint()
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<$($a,)? K, V> DoubleEndedIterator for $name<$($a,)? K, V> {
            fn next_back(&mut self) -> Option<$item> {
                let $entry = self.0.next_back()?;
                Some($part)
            }
        }

        impl<$($a,)? K, V> ExactSizeIterator for $name<$($a,)? K, V> {}

        impl<$($a,)? K, V> fmt::Debug for $name<$($a,)? K, V> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    };
}

iterator! {
    /// The entries of a map, or of a range of its keys.
    Iter<'a, K, V>(Refs<'a, (K, V)>) -> (&'a K, &'a V), |(key, value)| (key, value)
}
iterator! {
    /// The entries of a map, or of a range of its keys, with mutable values.
    IterMut<'a, K, V>(Muts<'a, (K, V)>) -> (&'a K, &'a mut V), |(key, value)| (&*key, value)
}
iterator! {
    /// The entries of a consumed map.
    IntoIter<K, V>(Owned<(K, V)>) -> (K, V), |entry| entry
}
iterator! {
    /// The keys of a map, or the elements of a set.
    Keys<'a, K, V>(Refs<'a, (K, V)>) -> &'a K, |(key, _)| key
}
iterator! {
    /// The keys of a consumed map, or the elements of a consumed set.
    IntoKeys<K, V>(Owned<(K, V)>) -> K, |(key, _)| key
}
iterator! {
    /// The values of a map.
    Values<'a, K, V>(Refs<'a, (K, V)>) -> &'a V, |(_, value)| value
}
iterator! {
    /// The mutable values of a map.
    ValuesMut<'a, K, V>(Muts<'a, (K, V)>) -> &'a mut V, |(_, value)| value
}
iterator! {
    /// The values of a consumed map.
    IntoValues<K, V>(Owned<(K, V)>) -> V, |(_, value)| value
}

/// Unlike a derived implementation, this one does not require the keys and values to be `Clone`.
macro_rules! cloneable {
    ($($name:ident),*) => {$(
        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                $name(self.0.clone())
            }
        }
    )*};
}

cloneable!(Iter, Keys, Values);
