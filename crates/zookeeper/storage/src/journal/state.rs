//! The state that results from a journal's records. The same code updates this state when a record
//! is appended and when one is read.

use super::index::SparseEntryIndex;
use super::{Checkpoint, NAMES_MAX, Record};
use base::Zxid;
use std::collections::BTreeMap;

/// The retained state: an engine's registers, texts and last checkpoint. It survives the removal of
/// old segments, because each new segment begins with a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EngineMetadata {
    /// The registers, by name.
    pub registers: BTreeMap<String, i64>,
    /// The texts, by name.
    pub texts: BTreeMap<String, String>,
    /// The last checkpoint.
    pub checkpoint: Option<Checkpoint>,
}

/// The result of applying all records so far.
#[derive(Clone, Debug)]
pub(super) struct JournalState {
    pub(super) retained: EngineMetadata,
    pub(super) index: SparseEntryIndex,
    /// The zxid that the next entry must have.
    pub(super) next: Zxid,
}

impl JournalState {
    /// The state before the first record of a journal, or of its oldest remaining segment.
    pub(super) fn new(next: Zxid) -> JournalState {
        JournalState {
            retained: EngineMetadata::default(),
            index: SparseEntryIndex::default(),
            next,
        }
    }

    /// Whether the record is valid in the current state.
    pub(super) fn is_valid_next(&self, record: &Record<'_>) -> bool {
        let is_named = |has: bool, count: usize| has || count < NAMES_MAX;
        let EngineMetadata { registers, texts, .. } = &self.retained;
        match record {
            Record::Entry { at, .. } => *at == self.next,
            Record::Truncate { to } => *to >= self.checkpoint_zxid(),
            Record::Checkpoint { at, .. } => *at >= self.checkpoint_zxid(),
            Record::Register { name, .. } => {
                is_named(registers.contains_key(*name), registers.len())
            }
            Record::Text { name, text } => {
                text.is_none() || is_named(texts.contains_key(*name), texts.len())
            }
            Record::Mark { .. } | Record::Successor { .. } => true,
        }
    }

    /// Applies an accepted record, which begins at `offset` in `segment`.
    pub(super) fn apply(&mut self, record: &Record<'_>, segment: u64, offset: u64) {
        match record {
            Record::Entry { at, .. } => {
                self.index.push(segment, *at, offset);
                self.next = at.next();
            }
            Record::Truncate { to } if to.next() < self.next => {
                self.index.truncate(*to);
                self.next = to.next();
            }
            Record::Register { name, value } => {
                set_named_value(&mut self.retained.registers, name, *value)
            }
            Record::Text { name, text: None } => {
                self.retained.texts.remove(*name);
            }
            Record::Text { name, text: Some(text) } => {
                set_named_value(&mut self.retained.texts, name, (*text).to_owned());
            }
            Record::Checkpoint { at, state } => self.apply_checkpoint(*at, state),
            Record::Truncate { .. } | Record::Mark { .. } | Record::Successor { .. } => {}
        }
    }

    /// The last zxid covered by the last checkpoint; zero if there is no checkpoint.
    pub(super) fn checkpoint_zxid(&self) -> Zxid {
        self.retained.checkpoint.as_ref().map_or(Zxid::ZERO, |checkpoint| checkpoint.at)
    }

    /// The first readable entry, or the next zxid if there is none.
    pub(super) fn first_zxid(&self) -> Zxid {
        self.index.first().unwrap_or(self.next)
    }

    fn apply_checkpoint(&mut self, at: Zxid, state: &[u8]) {
        if at >= self.next {
            self.index.clear();
            self.next = at.next();
        }
        let checkpoint = self.retained.checkpoint.get_or_insert_default();
        checkpoint.at = at;
        checkpoint.state.clear();
        checkpoint.state.extend_from_slice(state);
    }
}

/// Sets a value under a name. The name is copied only if it is new.
fn set_named_value<T>(map: &mut BTreeMap<String, T>, name: &str, value: T) {
    match map.get_mut(name) {
        Some(kept) => *kept = value,
        None => {
            map.insert(name.to_owned(), value);
        }
    }
}
