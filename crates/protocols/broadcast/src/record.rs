//! The records of an engine's journal.
//!
//! ZAB's log is the total order itself: each entry is stored under its position. Other engines
//! store numbered slots instead, because their log also holds empty and control entries, or because
//! a later leader may overwrite an entry. In both cases, all records become durable in a single
//! order.

use crate::contract::ItemBytes;
use crate::items::RecordItemIter;
use base::Zxid;
use bytes::Bytes;
use std::collections::BTreeMap;

/// A journal record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// An entry of the total order, appended after all existing entries.
    Entry {
        /// Its position in the order.
        at: Zxid,
        /// The entry.
        item: ItemBytes,
    },
    /// Discards every entry after this position.
    Truncate {
        /// The last entry to keep.
        to: Zxid,
    },
    /// Sets a register: a named number that the engine keeps on disk.
    Register {
        /// The name.
        name: &'static str,
        /// The new value.
        value: i64,
    },
    /// Sets or removes a named string that the engine keeps on disk.
    Text {
        /// The name.
        name: &'static str,
        /// The new text, or `None` to remove it.
        text: Option<String>,
    },
    /// Writes a slot of the engine's own log, replacing its previous contents.
    Slot(LogSlot),
    /// Discards every slot at or after this index.
    Cut {
        /// The first slot to discard.
        from: u64,
    },
    /// The engine's own log now starts after this base. A snapshot at the base's position is
    /// durable, and the log continues from there.
    Base(LogBase),
    /// Announces a snapshot that is about to arrive over a link. Once that snapshot is durable, the
    /// engine's own log starts after this base.
    Announced(LogBase),
}

impl Record {
    /// The entries of the total order in this record.
    #[must_use]
    pub fn entries(&self) -> RecordItemIter<'_> {
        match self {
            Record::Entry { at, item } => RecordItemIter::of_item(item, *at),
            Record::Slot(slot) => slot.entries(),
            Record::Truncate { .. }
            | Record::Register { .. }
            | Record::Text { .. }
            | Record::Cut { .. }
            | Record::Base(_)
            | Record::Announced(_) => RecordItemIter::default(),
        }
    }
}

/// The register with which an engine asks the host to keep a copy of the records after a zxid or,
/// in a journal of slots, after an index. It is not read at startup, and another record follows it.
pub const DROPPED_AFTER: &str = "droppedAfter";

/// A slot of an engine's own log. An engine uses slots if its log also holds entries that are not
/// part of the total order, because such entries cannot be identified by a position alone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LogSlot {
    /// The index in that log, starting at 1.
    pub index: u64,
    /// The leadership period in which the slot was written: a term, a ballot or a ring.
    pub period: u64,
    /// The last position of the total order up to and including this slot.
    pub at: Zxid,
    /// The kind of content.
    pub kind: SlotKind,
    /// The item, the items, or the engine's own bytes.
    pub body: Bytes,
}

impl LogSlot {
    /// The entries of the total order in this slot.
    #[must_use]
    #[inline]
    pub fn entries(&self) -> RecordItemIter<'_> {
        match self.kind {
            SlotKind::Item => RecordItemIter::of_item(&self.body, self.at),
            SlotKind::Items => RecordItemIter::of_items(&self.body, self.at),
            SlotKind::Empty | SlotKind::Control => RecordItemIter::default(),
        }
    }
}

/// The kind of content in a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SlotKind {
    /// Nothing.
    Empty,
    /// An entry of the total order.
    Item,
    /// A control entry that is internal to the engine and has no position in the total order.
    Control,
    /// Consecutive entries of the total order, as an [`ItemBatch`](crate::ItemBatch).
    Items,
}

/// A base: the position at which the engine's log starts. A base takes effect once the service's
/// durable state has reached the base's position. If several bases qualify, the one with the
/// largest index applies. The slots up to its index may then be deleted.
///
/// The whole log is discarded if it conflicts with the base. A log conflicts if it starts at or
/// before the base's index, but has no slot whose index and period both equal those of the base.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LogBase {
    /// The index of the last slot before the start of the log.
    pub index: u64,
    /// The period of that slot.
    pub period: u64,
    /// The last position of the total order up to and including that slot.
    pub at: Zxid,
    /// The configuration in effect at that slot, in the engine's own encoding.
    pub configuration: Bytes,
}

/// The state that an engine with its own log recovers from disk at startup: everything it persisted
/// that is still valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredJournal {
    /// The engine's named numbers, including the [extra ones](crate::EXTRA_REGISTERS). Registers
    /// that were never written are absent.
    pub registers: BTreeMap<String, i64>,
    /// The start of the log, if a snapshot has ever replaced its first slots.
    pub base: Option<LogBase>,
    /// The slots after the base, without gaps.
    pub slots: Vec<LogSlot>,
    /// The position of the service's durable state. That state includes all entries up to this
    /// position, so the service has already applied them.
    pub applied: Zxid,
    /// Whether this member has lost its disk. It has then forgotten its promises, so it must not
    /// vote until it has recovered from the other members.
    pub is_lost: bool,
}
