//! Log entries and their payloads.

use crate::configuration::Configuration;
use base::{Lsn, Zxid};
use broadcast::{Context, Item, Items, Slot, SlotKind};
use bytes::Bytes;
use std::sync::Arc;

/// The content of an entry: the service's items, a configuration, or nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Payload {
    /// The first entry of each leader. Committing it also commits all earlier entries, including
    /// those of previous leaders (dissertation, section 3.6.2).
    NoOp,
    /// An item that the service proposed. Only `Item` and `Items` are delivered.
    Item(Item),
    /// A batch of items, logged and decided together. It contains no reconfiguration.
    Items(Items),
    /// The configuration that ends a joint configuration, written by the leader. The joint
    /// configuration has no entry of its own: every member derives it from the reconfiguration
    /// item, which lists the new members.
    Configuration(Arc<Configuration>),
}

impl Payload {
    /// The payload's kind, as encoded in frames and journals.
    pub fn kind(&self) -> u8 {
        match self {
            Payload::NoOp => 0,
            Payload::Item(_) => 1,
            Payload::Configuration(_) => 2,
            Payload::Items(_) => 3,
        }
    }

    /// Decodes a payload of this kind.
    ///
    /// # Errors
    /// If the kind is unknown or the body is malformed.
    pub fn read(kind: u8, body: Bytes) -> Result<Payload, &'static str> {
        match kind {
            0 if body.is_empty() => Ok(Payload::NoOp),
            1 => Ok(Payload::Item(body)),
            2 => match Configuration::decode(&body) {
                Ok(configuration) => Ok(Payload::Configuration(Arc::new(configuration))),
                Err(_) => Err("its configuration is invalid"),
            },
            3 => Items::read(body).map(Payload::Items).ok_or("its batch of items is malformed"),
            _ => Err("unknown entry kind"),
        }
    }

    /// The item bytes that count towards the log's limits; 0 for the engine's own entries.
    pub(super) fn len(&self) -> usize {
        match self {
            Payload::Item(item) => item.len(),
            Payload::Items(items) => items.bytes().len(),
            Payload::NoOp | Payload::Configuration(_) => 0,
        }
    }

    /// How many entries the payload counts as towards the log's limits.
    pub(super) fn weight(&self) -> u64 {
        if let Payload::Items(items) = self { items.count().into() } else { 1 }
    }
}

/// One entry of the log. Its index is its position there.
///
/// Only items have a zxid of their own, so the zxid (`at`) can stay the same while the index grows:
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
    /// The entry's zxid if it is an item; otherwise the zxid of the last item before it.
    pub at: Zxid,
    /// The content, which is opaque to the log.
    pub payload: Payload,
    /// The journal record that holds the entry on this member's disk.
    pub lsn: Lsn,
    /// The context of the proposal, if this member's service is waiting for the outcome. For a
    /// batch, this is the first item's context, and the other items have the contexts that follow
    /// it.
    pub context: Option<Context>,
}

impl Entry {
    /// An entry that is not in the journal yet; `Log::append` writes it there.
    pub fn new(term: u64, at: Zxid, payload: Payload) -> Entry {
        Entry { term, at, payload, lsn: Lsn::ZERO, context: None }
    }

    /// The journal slot for this entry at `index`.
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

    /// Decodes the entry in a slot.
    ///
    /// # Errors
    /// If the slot holds no valid entry.
    pub fn of(slot: &Slot) -> Result<Entry, &'static str> {
        let kind = match slot.kind {
            SlotKind::Empty => 0,
            SlotKind::Item => 1,
            SlotKind::Control => 2,
            SlotKind::Items => 3,
        };
        Ok(Entry::new(slot.period, slot.at, Payload::read(kind, slot.body.clone())?))
    }

    /// The encoded size in a frame, in bytes.
    pub fn size(&self) -> usize {
        self.payload.len() + ENTRY_OVERHEAD
    }
}

/// The bytes of an entry in a frame besides its payload: term, zxid, kind and length.
pub const ENTRY_OVERHEAD: usize = 2 * 8 + 1 + 4;
