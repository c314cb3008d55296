//! Runs: the encoded values of consecutive slots.
//!
//! A run is encoded once. The same bytes go to the leader's journal, to all acceptors and to their
//! journals, and each member's log reads the values in place:
//!
//! ```text
//! | ballot: round 8, node 8 | first slot 8 | then each value: | kind 1 | zxid 8 | origin 16 | length 4 | bytes |
//! ```
//! All numbers are little-endian. `origin` is present only if it differs from the run's ballot, as
//! indicated by the highest bit of the kind.

use crate::ballot::Ballot;
use crate::value::{BorrowedValue, SlotPayload, SlotValue, read_ballot, read_bounded_numbers};
use base::Zxid;
use broadcast::ItemBytes;
use bytes::{BufMut, Bytes};
use replication::frames::{put_bytes, put_words, read_bytes, read_u8};
use std::ops::Range;

/// Votes for consecutive slots, all cast in one ballot: a record of the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteRun {
    /// The ballot in which they were cast.
    pub ballot: Ballot,
    /// The slot of the first value.
    pub first: u64,
    /// The encoded run.
    pub(crate) bytes: Bytes,
    value_locations: Vec<ValueLocation>,
    /// The bytes of all items.
    pub(crate) item_bytes: usize,
}

/// The location of a value in the bytes of its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ValueLocation {
    at: Zxid,
    /// The first byte of the item.
    start: u32,
    len: u32,
    kind: u8,
}

impl VoteRun {
    /// A run of these values.
    pub(crate) fn from_values<I: AsRef<[u8]>>(
        ballot: Ballot,
        first: u64,
        values: impl IntoIterator<Item = SlotValue<I>>,
    ) -> VoteRun {
        let mut out = Vec::new();
        let mut writer = VoteRunWriter::new(&mut out, ballot, first);
        values.into_iter().for_each(|value| writer.add(&value));
        let layout = writer.finish();
        layout.into_run(out.into())
    }

    pub(crate) fn len(&self) -> usize {
        self.value_locations.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.value_locations.is_empty()
    }

    /// The slot of the last value. For an empty run, this is `first - 1`.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.first + self.value_locations.len() as u64 - 1
    }

    /// The zxid of the last value.
    pub(crate) fn last_zxid(&self) -> Zxid {
        self.value_locations.last().map_or(Zxid::ZERO, |location| location.at)
    }

    /// The values at these positions of the run.
    pub(crate) fn range(
        &self,
        range: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = BorrowedValue<'_>> + ExactSizeIterator {
        self.value_locations[range].iter().map(|location| self.value_at(location))
    }

    /// All values, each with its slot.
    pub(crate) fn borrowed_values(&self) -> impl Iterator<Item = (u64, BorrowedValue<'_>)> {
        (self.first..).zip(self.range(0..self.len()))
    }

    /// All values as owned copies, each with its slot.
    pub fn values(&self) -> impl Iterator<Item = (u64, SlotValue)> {
        self.borrowed_values().map(|(slot, value)| (slot, value.map(|item| self.owned_item(item))))
    }

    /// Converts a borrowed item of this run to an owned one, which shares the run's memory.
    pub(crate) fn owned_item(&self, seen: &[u8]) -> ItemBytes {
        self.bytes.slice_ref(seen)
    }

    /// The part of this run that is for these slots, as a run of its own.
    pub(crate) fn slice_slots(&self, slots: Range<u64>) -> VoteRun {
        let end = self.last() + 1;
        let from = slots.start.clamp(self.first, end);
        let to = slots.end.clamp(from, end);
        if (from, to) == (self.first, end) {
            return self.clone();
        }
        let places = (from - self.first) as usize..(to - self.first) as usize;
        VoteRun::from_values(self.ballot, from, self.range(places))
    }

    fn value_at(&self, location: &ValueLocation) -> BorrowedValue<'_> {
        let start = location.start as usize;
        let held = &self.bytes[start..start + location.len as usize];
        let payload = match location.kind & !OTHER_BALLOT_FLAG {
            NO_OP => SlotPayload::NoOp,
            ITEM => SlotPayload::Item(held),
            _ => SlotPayload::Quorum(u16::from_le_bytes(held.try_into().unwrap_or_default())),
        };
        let origin = if location.kind & OTHER_BALLOT_FLAG == 0 {
            self.ballot
        } else {
            let mut origin = &self.bytes[start - ORIGIN_BYTES - LENGTH_BYTES..start - LENGTH_BYTES];
            read_ballot(&mut origin).unwrap_or_default() // validated when the run was decoded
        };
        SlotValue { origin, at: location.at, payload }
    }

    /// Decodes the whole body of a record. Items are slices of it.
    ///
    /// # Errors
    /// If the body is malformed.
    pub fn read(run: &Bytes) -> Result<VoteRun, &'static str> {
        let mut rest = &run[..];
        let ballot = read_ballot(&mut rest)?;
        let [first] = read_bounded_numbers(&mut rest)?;
        if first == 0 {
            return Err("slots begin at 1");
        }
        let (mut locations, mut item_bytes) = (Vec::new(), 0);
        while !rest.is_empty() {
            let kind = read_u8(&mut rest)?;
            let [at] = read_bounded_numbers(&mut rest)?;
            if kind & OTHER_BALLOT_FLAG != 0 {
                read_ballot(&mut rest)?;
            }
            let held = read_bytes(&mut rest)?;
            let end = run.len() - rest.len();
            if locations.is_empty() {
                // Entries usually have the same size as the first one.
                let size = ITEM_HEADER_BYTES + held.len();
                locations.reserve(1 + (rest.len() / size).min(VALUES_AT_ONCE));
            }
            match (kind & !OTHER_BALLOT_FLAG, held.len()) {
                (NO_OP, 0) | (QUORUM, 2) => {}
                (ITEM, len) => item_bytes += len,
                (QUORUM, _) => return Err("a quorum size is malformed"),
                _ => return Err("unknown value kind"),
            }
            locations.push(ValueLocation::new(
                Zxid(at.cast_signed()),
                kind,
                end - held.len()..end,
            )?);
        }
        Ok(VoteRun { ballot, first, bytes: run.clone(), value_locations: locations, item_bytes })
    }
}

impl ValueLocation {
    fn new(at: Zxid, kind: u8, held: Range<usize>) -> Result<ValueLocation, &'static str> {
        let number = |number: usize| u32::try_from(number).map_err(|_| "it is too long");
        Ok(ValueLocation { at, kind, start: number(held.start)?, len: number(held.len())? })
    }
}

/// Calls `take` with the zxid and the bytes of each item in a record of votes, including void
/// items.
pub fn each_item(record: &Bytes, take: &mut dyn FnMut(Zxid, &[u8])) {
    // The record is well-formed, because the engine wrote it itself.
    for (_, value) in VoteRun::read(record).iter().flat_map(VoteRun::values) {
        if let Some(item) = value.item() {
            take(value.at, item);
        }
    }
}

/// Appends a run to a buffer, value by value.
pub(crate) struct VoteRunWriter<'b> {
    out: &'b mut Vec<u8>,
    start: usize,
    written: VoteRunLayout,
}

/// The metadata of a run that a [`VoteRunWriter`] has written.
pub(crate) struct VoteRunLayout {
    ballot: Ballot,
    first: u64,
    value_locations: Vec<ValueLocation>,
    item_bytes: usize,
}

impl<'b> VoteRunWriter<'b> {
    pub(crate) fn new(out: &'b mut Vec<u8>, ballot: Ballot, first: u64) -> VoteRunWriter<'b> {
        let start = out.len();
        put_words(out, &[ballot.round, ballot.node.0, first]);
        VoteRunWriter {
            out,
            start,
            written: VoteRunLayout { ballot, first, value_locations: Vec::new(), item_bytes: 0 },
        }
    }

    /// Appends a value.
    pub(crate) fn add<I: AsRef<[u8]>>(&mut self, value: &SlotValue<I>) {
        let SlotValue { origin, at, payload } = value;
        let kind = match payload {
            SlotPayload::NoOp => NO_OP,
            SlotPayload::Item(_) => ITEM,
            SlotPayload::Quorum(_) => QUORUM,
        };
        let is_foreign = *origin != self.written.ballot;
        let kind = if is_foreign { kind | OTHER_BALLOT_FLAG } else { kind };
        self.out.put_u8(kind);
        put_words(self.out, &[at.0.cast_unsigned()]);
        if is_foreign {
            put_words(self.out, &[origin.round, origin.node.0]);
        }
        match payload {
            SlotPayload::NoOp => put_bytes(self.out, &[]),
            SlotPayload::Item(item) => put_bytes(self.out, item.as_ref()),
            SlotPayload::Quorum(size) => put_bytes(self.out, &size.to_le_bytes()),
        }
        let end = self.out.len() - self.start;
        let len = if let SlotPayload::Quorum(_) = payload { 2 } else { value.len() };
        let location =
            ValueLocation::new(*at, kind, end - len..end).expect("no run is larger than a frame");
        self.written.value_locations.push(location);
        self.written.item_bytes += value.len();
    }

    /// How many values there are.
    pub(crate) fn len(&self) -> usize {
        self.written.value_locations.len()
    }

    /// Whether the run stays within `max` bytes if this value is added. The first value always
    /// fits.
    pub(crate) fn has_room<I: AsRef<[u8]>>(&self, value: &SlotValue<I>, max: usize) -> bool {
        let size = self.written.item_bytes + self.len() * VALUE_OVERHEAD;
        self.len() == 0 || size + value.size() <= max
    }

    pub(crate) fn finish(self) -> VoteRunLayout {
        self.written
    }
}

impl VoteRunLayout {
    /// Combines the metadata with the run's bytes.
    pub(crate) fn into_run(self, bytes: Bytes) -> VoteRun {
        let VoteRunLayout { ballot, first, value_locations: locations, item_bytes } = self;
        VoteRun { ballot, first, bytes, value_locations: locations, item_bytes }
    }
}

const NO_OP: u8 = 0;
const ITEM: u8 = 1;
const QUORUM: u8 = 2;
/// Flags a value that was first proposed in a different ballot than the run's.
const OTHER_BALLOT_FLAG: u8 = 0x80;
/// The size in bytes of the `origin` field of a value that is flagged `OTHER_BALLOT_FLAG`.
const ORIGIN_BYTES: usize = 16;
/// The size in bytes of an item's length field.
const LENGTH_BYTES: usize = 4;
/// Kind, zxid and length, in bytes.
const ITEM_HEADER_BYTES: usize = 1 + 8 + LENGTH_BYTES;
/// The bytes of a value besides its item.
pub(crate) const VALUE_OVERHEAD: usize = ITEM_HEADER_BYTES + ORIGIN_BYTES;
/// The bytes of a run besides its values.
pub(crate) const RUN_OVERHEAD: usize = 3 * 8;
/// The maximum number of values for which the decoder preallocates.
const VALUES_AT_ONCE: usize = 1024;

#[cfg(test)]
mod tests {
    use super::VoteRun;
    use crate::ballot::Ballot;
    use crate::value::{SlotPayload, SlotValue};
    use base::{NodeId, Rng, Zxid};
    use bytes::Bytes;

    fn run() -> (Vec<SlotValue>, VoteRun) {
        let ballot = |round| Ballot { round, node: NodeId(3) };
        let value = |round, at, payload| SlotValue { origin: ballot(round), at: Zxid(at), payload };
        let values = vec![
            value(7, 4, SlotPayload::NoOp),
            value(7, 5, SlotPayload::Item(Bytes::from_static(b"an item"))),
            value(2, 5, SlotPayload::Item(Bytes::new())),
            value(7, 5, SlotPayload::Quorum(0x103)),
        ];
        let run = VoteRun::from_values(ballot(7), 9, values.clone());
        (values, run)
    }

    fn values(run: &VoteRun) -> Vec<SlotValue> {
        run.values().map(|(_, value)| value).collect()
    }

    #[test]
    fn runs_round_trip_and_truncated_ones_are_refused() {
        let (expected, run) = run();
        let read = VoteRun::read(&run.bytes).expect("it was written");
        assert_eq!((read.first, read.last(), values(&read)), (9, 12, expected.clone()));
        assert_eq!(read, run, "the writer and the reader agree on all offsets");
        for cut in 0..run.bytes.len() {
            let held = VoteRun::read(&Bytes::copy_from_slice(&run.bytes[..cut]));
            let held = held.map(|run| run.len()).unwrap_or(0);
            assert!(held < expected.len(), "cut at {cut}");
        }
    }

    #[test]
    fn a_part_holds_the_values_of_its_slots() {
        let (expected, run) = run();
        assert_eq!(run.slice_slots(0..100), run);
        let part = run.slice_slots(10..12);
        assert_eq!((part.first, part.last()), (10, 11));
        assert_eq!(values(&part), expected[1..3]);
        assert!(run.slice_slots(13..20).is_empty());
    }

    #[test]
    fn arbitrary_bytes_are_decoded_or_refused() {
        let (_, run) = run();
        let mut rng = Rng::new(5);
        for _ in 0..20_000 {
            let mut wrong = run.bytes.to_vec();
            for _ in 0..rng.between(1, 4) {
                let at = rng.below(wrong.len() as u64) as usize;
                wrong[at] = rng.next_u64() as u8;
            }
            if let Ok(read) = VoteRun::read(&Bytes::from(wrong)) {
                let held: usize = values(&read).iter().map(SlotValue::len).sum();
                assert!(held == read.item_bytes && held <= run.bytes.len());
            }
        }
    }
}
