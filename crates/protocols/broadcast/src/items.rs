//! A batch of items in one buffer. An engine sends, logs and stores a batch as a unit.
//!
//! ```text
//! | count: 4 | length: 4 | item | length: 4 | item | ...        numbers are big-endian
//! ```

use crate::contract::ItemBytes;
use base::Zxid;
use bytes::Bytes;

/// A batch of items with consecutive positions. Invariant: the buffer holds exactly as many items
/// as its count says, and at least one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ItemBatch(Bytes);

impl ItemBatch {
    /// Encodes these items and appends them to `out`.
    ///
    /// # Panics
    /// If `items` is empty.
    pub fn put<'a>(items: impl ExactSizeIterator<Item = &'a ItemBytes>, out: &mut Vec<u8>) {
        let word = |number: usize| u32::try_from(number).expect("far below 4 GiB").to_be_bytes();
        assert!(items.len() > 0, "a batch has an item");
        out.extend_from_slice(&word(items.len()));
        for item in items {
            out.extend_from_slice(&word(item.len()));
            out.extend_from_slice(item);
        }
    }

    /// Wraps the output of [`ItemBatch::put`] without copying. Returns `None` if the bytes are
    /// malformed.
    #[must_use]
    pub fn read(bytes: Bytes) -> Option<ItemBatch> {
        let (count, mut rest) = split_u32(&bytes)?;
        for _ in 0..count {
            (_, rest) = split_item(rest)?;
        }
        (count > 0 && rest.is_empty()).then_some(ItemBatch(bytes))
    }

    /// The number of items.
    #[must_use]
    #[inline]
    pub fn count(&self) -> u32 {
        split_u32(&self.0).map_or(0, |(count, _)| count)
    }

    /// The encoded batch, as written by [`ItemBatch::put`].
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// Iterates over the items and their positions, given that the last item is at `last`.
    #[must_use]
    #[inline]
    pub fn iter_ending_at(&self, last: Zxid) -> RecordItemIter<'_> {
        RecordItemIter::of_items(&self.0, last)
    }

    /// The encoding overhead per item, in bytes.
    pub const OVERHEAD: usize = 4;
}

/// An iterator over the total-order entries that a record contains. It yields each entry with its
/// position.
#[derive(Clone, Debug, Default)]
pub struct RecordItemIter<'a> {
    next: Zxid,
    /// A single item that is not part of a batch.
    single: Option<&'a [u8]>,
    /// The remaining length-prefixed items.
    rest: &'a [u8],
}

impl<'a> RecordItemIter<'a> {
    #[inline]
    pub(crate) fn of_item(item: &'a [u8], at: Zxid) -> RecordItemIter<'a> {
        RecordItemIter { next: at, single: Some(item), rest: &[] }
    }

    #[inline]
    pub(crate) fn of_items(bytes: &'a [u8], last: Zxid) -> RecordItemIter<'a> {
        let (count, rest) = split_u32(bytes).unwrap_or_default();
        RecordItemIter { next: Zxid(last.0.wrapping_sub(i64::from(count) - 1)), single: None, rest }
    }
}

impl<'a> Iterator for RecordItemIter<'a> {
    type Item = (Zxid, &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<(Zxid, &'a [u8])> {
        let at = self.next;
        if let Some(single) = self.single.take() {
            return Some((at, single));
        }
        let (item, rest) = split_item(self.rest)?;
        (self.next, self.rest) = (Zxid(at.0.wrapping_add(1)), rest);
        Some((at, item))
    }
}

#[inline]
fn split_u32(bytes: &[u8]) -> Option<(u32, &[u8])> {
    bytes.split_first_chunk().map(|(word, rest)| (u32::from_be_bytes(*word), rest))
}

#[inline]
fn split_item(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = split_u32(bytes)?;
    rest.split_at_checked(length as usize)
}

#[cfg(test)]
mod tests {
    use super::ItemBatch;
    use base::{Rng, Zxid};
    use bytes::Bytes;

    #[test]
    fn items_round_trip_and_wrong_lengths_are_rejected() {
        let mut rng = Rng::new(1);
        for count in (1..20).cycle().take(500) {
            let item = |_| (0..rng.below(9)).map(|_| rng.next_u64() as u8).collect();
            let (items, mut bytes): (Vec<Bytes>, _) = ((0..count).map(item).collect(), Vec::new());
            ItemBatch::put(items.iter(), &mut bytes);
            let read = ItemBatch::read(bytes.clone().into()).unwrap();
            let expected = (101..).map(Zxid).zip(items.iter().map(|item| &item[..]));
            assert!(read.iter_ending_at(Zxid(100 + count)).eq(expected));
            assert_eq!(i64::from(read.count()), count);
            for end in 0..bytes.len() {
                assert_eq!(ItemBatch::read(Bytes::copy_from_slice(&bytes[..end])), None);
            }
            bytes.push(0);
            assert_eq!(ItemBatch::read(bytes.into()), None);
        }
    }

    #[test]
    fn zero_or_excessive_count_is_rejected() {
        assert_eq!(ItemBatch::read(Bytes::from_static(&[0; 4])), None);
        assert_eq!(ItemBatch::read(Bytes::from_static(&[255, 255, 255, 255, 0, 0, 0, 0])), None);
    }
}
