//! The values in slots.

use crate::ballot::Ballot;
use base::{NodeId, Zxid};
use broadcast::ItemBytes;
use replication::frames::read_words;

/// The content of a slot. `I` holds the bytes of an item, owned or borrowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SlotPayload<I = ItemBytes> {
    /// Fills a gap or starts a leadership.
    NoOp,
    /// An item that the service proposed; no other payload is delivered. The service never uses
    /// zxid 0. An item with that zxid comes from the engine itself, and holds a new
    /// [`Configuration`](replication::Configuration).
    Item(I),
    /// How many voters must accept a value from now on.
    Quorum(u16),
}

/// A value with its identity. A leader proposes at most one value per slot, so `origin` and the
/// slot together identify the value permanently, even when later leaders propose it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SlotValue<I = ItemBytes> {
    /// The ballot in which it was proposed first.
    pub origin: Ballot,
    /// For an item, its zxid. For other payloads, the zxid of the last preceding item that the
    /// proposer knew of.
    pub at: Zxid,
    /// The content.
    pub payload: SlotPayload<I>,
}

/// A value that borrows its item from a run.
pub(crate) type BorrowedValue<'r> = SlotValue<&'r [u8]>;

impl<I> SlotValue<I> {
    /// The service's item, if it holds one.
    #[inline]
    pub(crate) fn item(&self) -> Option<&I> {
        match &self.payload {
            SlotPayload::Item(item) if self.at != Zxid::ZERO => Some(item),
            SlotPayload::Item(_) | SlotPayload::NoOp | SlotPayload::Quorum(_) => None,
        }
    }
}

impl<I: AsRef<[u8]>> SlotValue<I> {
    pub(crate) const fn no_op(origin: Ballot, at: Zxid) -> SlotValue<I> {
        SlotValue { origin, at, payload: SlotPayload::NoOp }
    }

    /// The item bytes that count towards the limits.
    pub(crate) fn len(&self) -> usize {
        match &self.payload {
            SlotPayload::Item(item) => item.as_ref().len(),
            SlotPayload::NoOp | SlotPayload::Quorum(_) => 0,
        }
    }

    /// The maximum encoded size in a run, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.len() + crate::run::VALUE_OVERHEAD
    }

    /// This value, with its item converted by the function `item`.
    pub(crate) fn map<J>(self, item: impl FnOnce(I) -> J) -> SlotValue<J> {
        let payload = match self.payload {
            SlotPayload::NoOp => SlotPayload::NoOp,
            SlotPayload::Item(held) => SlotPayload::Item(item(held)),
            SlotPayload::Quorum(size) => SlotPayload::Quorum(size),
        };
        SlotValue { origin: self.origin, at: self.at, payload }
    }
}

/// Reads rounds, slots and positions, and rejects numbers whose successors could overflow.
pub(crate) fn read_bounded_numbers<const N: usize>(
    bytes: &mut &[u8],
) -> Result<[u64; N], &'static str> {
    let numbers = read_words(bytes)?;
    let is_good = numbers.iter().all(|number| *number <= NUMBER_MAX);
    if is_good { Ok(numbers) } else { Err("a number is out of range") }
}

/// Reads a ballot.
pub(crate) fn read_ballot(bytes: &mut &[u8]) -> Result<Ballot, &'static str> {
    let [round] = read_bounded_numbers(bytes)?;
    let [node] = read_words(bytes)?;
    Ok(Ballot { round, node: NodeId(node) })
}

/// No round, slot or zxid comes near this in the life of an ensemble.
const NUMBER_MAX: u64 = 1 << 62;
