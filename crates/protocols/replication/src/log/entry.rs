//! Log entries and their payloads.

use crate::configuration::Configuration;
use base::{Lsn, Zxid};
use broadcast::{ItemBatch, ItemBytes, LogSlot, RequestTag, SlotKind};
use bytes::Bytes;
use std::sync::Arc;

/// The content of an entry: the service's items, a configuration, or nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum EntryPayload {
    /// The first entry of each leader. Committing it also commits all earlier entries, including
    /// those of previous leaders (dissertation, section 3.6.2).
    NoOp,
    /// An item that the service proposed. Only `Item` and `Items` are delivered.
    Item(ItemBytes),
    /// A batch of items, logged and decided together. It contains no reconfiguration.
    Items(ItemBatch),
    /// The configuration that ends a joint configuration, written by the leader. The joint
    /// configuration has no entry of its own: every member derives it from the reconfiguration
    /// item, which lists the new members.
    Configuration(Arc<Configuration>),
}

impl EntryPayload {
    /// The payload's kind, as encoded in frames and journals.
    pub fn kind(&self) -> u8 {
        match self {
            EntryPayload::NoOp => 0,
            EntryPayload::Item(_) => 1,
            EntryPayload::Configuration(_) => 2,
            EntryPayload::Items(_) => 3,
        }
    }

    /// Decodes a payload of this kind.
    ///
    /// # Errors
    /// If the kind is unknown or the body is malformed.
    pub fn read(kind: u8, body: Bytes) -> Result<EntryPayload, &'static str> {
        match kind {
            0 if body.is_empty() => Ok(EntryPayload::NoOp),
            1 => Ok(EntryPayload::Item(body)),
            2 => match Configuration::decode(&body) {
                Ok(configuration) => Ok(EntryPayload::Configuration(Arc::new(configuration))),
                Err(_) => Err("its configuration is invalid"),
            },
            3 => ItemBatch::read(body)
                .map(EntryPayload::Items)
                .ok_or("its batch of items is malformed"),
            _ => Err("unknown entry kind"),
        }
    }

    /// The item bytes that count towards the log's limits; 0 for the engine's own entries.
    pub(super) fn len(&self) -> usize {
        match self {
            EntryPayload::Item(item) => item.len(),
            EntryPayload::Items(items) => items.bytes().len(),
            EntryPayload::NoOp | EntryPayload::Configuration(_) => 0,
        }
    }

    /// How many entries the payload counts as towards the log's limits.
    pub(super) fn entry_count(&self) -> u64 {
        if let EntryPayload::Items(items) = self { items.count().into() } else { 1 }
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
    pub payload: EntryPayload,
    /// The journal record that holds the entry on this member's disk.
    pub lsn: Lsn,
    /// The context of the proposal, if this member's service is waiting for the outcome. For a
    /// batch, this is the first item's context, and the other items have the contexts that follow
    /// it.
    pub context: Option<RequestTag>,
}

impl Entry {
    /// An entry that is not in the journal yet; `Log::append` writes it there.
    pub fn new(term: u64, at: Zxid, payload: EntryPayload) -> Entry {
        Entry { term, at, payload, lsn: Lsn::ZERO, context: None }
    }

    /// The journal slot for this entry at `index`.
    #[must_use]
    #[inline]
    pub fn slot(&self, index: u64) -> LogSlot {
        let (kind, body) = match &self.payload {
            EntryPayload::NoOp => (SlotKind::Empty, Bytes::new()),
            EntryPayload::Item(item) => (SlotKind::Item, item.clone()),
            EntryPayload::Items(items) => (SlotKind::Items, items.bytes().clone()),
            EntryPayload::Configuration(configuration) => {
                let mut body = Vec::new();
                configuration.encode(&mut body);
                (SlotKind::Control, body.into())
            }
        };
        LogSlot { index, period: self.term, at: self.at, kind, body }
    }

    /// Decodes the entry in a slot.
    ///
    /// # Errors
    /// If the slot holds no valid entry.
    pub fn from_slot(slot: &LogSlot) -> Result<Entry, &'static str> {
        let kind = match slot.kind {
            SlotKind::Empty => 0,
            SlotKind::Item => 1,
            SlotKind::Control => 2,
            SlotKind::Items => 3,
        };
        Ok(Entry::new(slot.period, slot.at, EntryPayload::read(kind, slot.body.clone())?))
    }

    /// The encoded size in a frame, in bytes.
    pub fn size(&self) -> usize {
        self.payload.len() + ENTRY_OVERHEAD
    }
}

/// The bytes of an entry in a frame besides its payload: term, zxid, kind and length.
pub const ENTRY_OVERHEAD: usize = 2 * 8 + 1 + 4;
