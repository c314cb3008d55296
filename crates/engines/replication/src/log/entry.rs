//! An entry of the log, and what it can hold.

use crate::configuration::Configuration;
use base::{Lsn, Zxid};
use broadcast::{Context, Item, Items, Slot, SlotKind};
use bytes::Bytes;
use std::sync::Arc;

/// The content of an entry: a service's items, a change of the members, or nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Payload {
    /// Nothing: the first entry of each leader. When it is committed, all before it is, too, also
    /// what earlier leaders left behind (dissertation, section 3.6.2).
    NoOp,
    /// What the service proposed. Only this kind and the next are delivered.
    Item(Item),
    /// Several items, which are logged and decided together. They name no members.
    Items(Items),
    /// The configuration that ends a joint one, written by the leader. The joint one itself needs
    /// no entry of its own: every member derives it from the item that names the new members.
    Configuration(Arc<Configuration>),
}

impl Payload {
    /// Its kind, as a number for frames and journals.
    pub fn kind(&self) -> u8 {
        match self {
            Payload::NoOp => 0,
            Payload::Item(_) => 1,
            Payload::Configuration(_) => 2,
            Payload::Items(_) => 3,
        }
    }

    /// Reads the payload of this kind.
    ///
    /// # Errors
    /// Why it is none.
    pub fn read(kind: u8, body: Bytes) -> Result<Payload, &'static str> {
        match kind {
            0 if body.is_empty() => Ok(Payload::NoOp),
            1 => Ok(Payload::Item(body)),
            2 => match Configuration::decode(&body) {
                Ok(configuration) => Ok(Payload::Configuration(Arc::new(configuration))),
                Err(_) => Err("it names no good configuration"),
            },
            3 => Items::read(body).map(Payload::Items).ok_or("its items do not fill it"),
            _ => Err("an entry is of no kind that there is"),
        }
    }

    /// The bytes of its item, which the limits of the log count; the engine's own entries count
    /// none.
    pub(super) fn len(&self) -> usize {
        match self {
            Payload::Item(item) => item.len(),
            Payload::Items(items) => items.bytes().len(),
            Payload::NoOp | Payload::Configuration(_) => 0,
        }
    }

    /// As how many entries the limits of the log count it.
    pub(super) fn weight(&self) -> u64 {
        if let Payload::Items(items) = self { items.count().into() } else { 1 }
    }
}

/// One entry of the log. Its index is its position there.
///
/// Only items have a zxid of their own, so it grows more slowly than the index:
///
/// ```text
/// index    1      2    3    4      5
/// payload  no-op  "a"  "b"  no-op  "c"
/// term     1      1    1    2      2
/// at       0      1    2    2      3
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The term of the leader that made it.
    pub term: u64,
    /// The zxid of the last item up to this entry, its own if it is one.
    pub at: Zxid,
    /// The content, which only the service or the configuration gives a meaning to.
    pub payload: Payload,
    /// The journal record that holds it on this member's disk: the entry is durable when that is.
    pub lsn: Lsn,
    /// The mark of the proposal, if this member's service proposed it and still waits for the
    /// outcome. Of several items it is that of the first one, and the others have the next marks.
    pub context: Option<Context>,
}

impl Entry {
    /// An entry that is not in the journal yet; `Log::append` writes it there.
    pub fn new(term: u64, at: Zxid, payload: Payload) -> Entry {
        Entry { term, at, payload, lsn: Lsn::ZERO, context: None }
    }

    /// The slot that holds it on the disk, at this index.
    #[must_use]
    #[inline]
    pub fn slot(&self, index: u64) -> Slot {
        let (kind, body) = match &self.payload {
            Payload::NoOp => (SlotKind::Empty, Bytes::new()),
            Payload::Item(item) => (SlotKind::Item, item.clone()),
            Payload::Items(items) => (SlotKind::Items, items.bytes().clone()),
            Payload::Configuration(configuration) => {
                let mut body = Vec::new();
                configuration.encode(&mut body);
                (SlotKind::Control, body.into())
            }
        };
        Slot { index, period: self.term, at: self.at, kind, body }
    }

    /// The entry that a slot holds.
    ///
    /// # Errors
    /// If there is something else in it.
    pub fn of(slot: &Slot) -> Result<Entry, &'static str> {
        let kind = match slot.kind {
            SlotKind::Empty => 0,
            SlotKind::Item => 1,
            SlotKind::Control => 2,
            SlotKind::Items => 3,
        };
        Ok(Entry::new(slot.period, slot.at, Payload::read(kind, slot.body.clone())?))
    }

    /// How many bytes it takes in a frame.
    pub fn size(&self) -> usize {
        self.payload.len() + ENTRY_OVERHEAD
    }
}

/// How many bytes an entry takes in a frame beside its payload: term, zxid, kind and length.
pub const ENTRY_OVERHEAD: usize = 2 * 8 + 1 + 4;
