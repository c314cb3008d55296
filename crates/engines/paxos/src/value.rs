//! What a slot holds.

use crate::ballot::Ballot;
use base::{NodeId, Zxid};
use broadcast::Item;
use replication::frames::words;

/// The content of a slot. `I` has the bytes of an item: all of it, or a look at where it stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Payload<I = Item> {
    /// Nothing: it fills a gap, or opens a leadership.
    NoOp,
    /// What the service proposed; the only kind that is delivered. With the zxid 0, which no
    /// proposal has, it is the engine's own: a [`Configuration`](replication::Configuration) of the
    /// members from now on.
    Item(I),
    /// How many voters must accept a value from now on.
    Quorum(u16),
}

/// A value with what names it. A leader proposes at most one in a slot, so `origin` and the slot
/// together name a value for ever, also when later leaders propose it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Value<I = Item> {
    /// The ballot in which it was proposed first.
    pub origin: Ballot,
    /// The zxid of an item; else that of the last item before it, as far as its proposer knew.
    pub at: Zxid,
    /// What it holds.
    pub payload: Payload<I>,
}

/// A value that is looked at where it stands.
pub(crate) type Seen<'r> = Value<&'r [u8]>;

impl<I> Value<I> {
    /// The service's item, if it holds one.
    #[inline]
    pub(crate) fn item(&self) -> Option<&I> {
        match &self.payload {
            Payload::Item(item) if self.at != Zxid::ZERO => Some(item),
            Payload::Item(_) | Payload::NoOp | Payload::Quorum(_) => None,
        }
    }
}

impl<I: AsRef<[u8]>> Value<I> {
    pub(crate) const fn no_op(origin: Ballot, at: Zxid) -> Value<I> {
        Value { origin, at, payload: Payload::NoOp }
    }

    /// The bytes of its item, which the limits count.
    pub(crate) fn len(&self) -> usize {
        match &self.payload {
            Payload::Item(item) => item.as_ref().len(),
            Payload::NoOp | Payload::Quorum(_) => 0,
        }
    }

    /// How many bytes it takes in a run at the most.
    pub(crate) fn size(&self) -> usize {
        self.len() + crate::run::VALUE_OVERHEAD
    }

    /// This value, with its item in another form.
    pub(crate) fn map<J>(self, item: impl FnOnce(I) -> J) -> Value<J> {
        let payload = match self.payload {
            Payload::NoOp => Payload::NoOp,
            Payload::Item(held) => Payload::Item(item(held)),
            Payload::Quorum(size) => Payload::Quorum(size),
        };
        Value { origin: self.origin, at: self.at, payload }
    }
}

/// Reads rounds, slots and positions. There is always a next one.
pub(crate) fn numbers<const N: usize>(bytes: &mut &[u8]) -> Result<[u64; N], &'static str> {
    let numbers = words(bytes)?;
    let is_good = numbers.iter().all(|number| *number <= NUMBER_MAX);
    if is_good { Ok(numbers) } else { Err("it has a number that is higher than any may be") }
}

/// Reads a ballot.
pub(crate) fn read_ballot(bytes: &mut &[u8]) -> Result<Ballot, &'static str> {
    let [round] = numbers(bytes)?;
    let [node] = words(bytes)?;
    Ok(Ballot { round, node: NodeId(node) })
}

/// No round, slot or zxid comes near this in the life of an ensemble.
const NUMBER_MAX: u64 = 1 << 62;
