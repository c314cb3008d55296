//! One agent's records: a single-writer map with a version for each record.
//!
//! The owner draws all versions from one counter, so a single number describes how much of its
//! state a replica has.
//! Invariants: a replica reflects every write and deletion up to its `version`; the pair
//! (`collected`, `version`) never decreases within a generation.
//! Source: van Renesse, Dumitriu, Gough, Thomas, "Efficient reconciliation and flow control for
//! anti-entropy protocols", LADIS 2008.
//! Deviation: new records are also applied out of order, because callers need to know immediately
//! that an instance has failed.

use crate::message::{OwnerDelta, OwnerDigest, RecordsRumour, VersionSummary, WireRecord};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A key or a value, as encoded by its owner. Clones share the bytes.
pub(crate) type EncodedKeyOrValue = Arc<[u8]>;

/// A replica of one agent's records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OwnerRecords {
    /// Identifies one run of the agent. A later run begins a new map.
    generation: u64,
    version: u64,
    /// Tombstones up to this version were garbage-collected. A peer whose replica is older than
    /// this version must discard it and start over.
    collected: u64,
    records: BTreeMap<EncodedKeyOrValue, VersionedValue>,
    /// The owner's newest summary of its versions. It is kept until this replica has all records
    /// that the summary lists.
    summary: Option<Box<VersionSummary>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VersionedValue {
    pub(crate) version: u64,
    /// `None` is a tombstone.
    pub(crate) value: Option<EncodedKeyOrValue>,
}

/// A change to a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ValueChange {
    /// The record was created or updated.
    Set { version: u64, value: EncodedKeyOrValue },
    /// Its owner has deleted it.
    Deleted,
    /// Its owner no longer has it, and no deletion was seen.
    Vanished,
}

/// A changed key and its change.
pub(crate) type KeyChange = (EncodedKeyOrValue, ValueChange);

impl OwnerRecords {
    pub(crate) fn new(generation: u64) -> OwnerRecords {
        let values = BTreeMap::new();
        OwnerRecords { generation, version: 0, collected: 0, records: values, summary: None }
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// The version up to which this replica is complete.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn collected_version(&self) -> u64 {
        self.collected
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&VersionedValue> {
        self.records.get(key)
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = (&EncodedKeyOrValue, &VersionedValue)> {
        self.records.iter()
    }

    pub(crate) fn digest<'a>(&self, owner: &'a str) -> OwnerDigest<'a> {
        let OwnerRecords { generation, collected, version, .. } = *self;
        OwnerDigest { owner, generation, collected, version }
    }

    /// Performs a local write by the owner. The new version is greater than the parameter `above`.
    /// Returns the new version, and the version of the overwritten record, if any.
    pub(crate) fn write(
        &mut self,
        key: EncodedKeyOrValue,
        value: Option<EncodedKeyOrValue>,
        above: u64,
    ) -> (u64, Option<u64>) {
        self.version = self.version.max(above) + 1;
        let old = self.records.insert(key, VersionedValue { version: self.version, value });
        (self.version, old.map(|old| old.version))
    }

    /// Starts a new generation on the owner, keeping the current records.
    pub(crate) fn start_generation(&mut self, generation: u64) {
        self.generation = generation;
    }

    /// Applies a rumour from the owner. If an earlier rumour was lost, `version` does not advance
    /// until the records of the lost rumour arrive.
    pub(crate) fn apply_rumour(
        &mut self,
        rumour: &RecordsRumour<'_>,
        changes: &mut Vec<KeyChange>,
    ) {
        if rumour.summary.highest_version() <= self.collected {
            return; // Stale rumour: it could restore records whose tombstones were collected.
        }
        self.apply_newer_items(&rumour.items, changes);
        if self.summary.is_none() && self.is_next_in_order(rumour) {
            // This is the usual case, and it needs no scan of all the owner's records.
            self.version = self.version.max(rumour.summary.highest_version());
            return;
        }
        let older = self
            .summary
            .take()
            .filter(|old| old.highest_version() > rumour.summary.highest_version());
        self.advance_if_complete(older.unwrap_or_else(|| Box::new(rumour.summary.clone())));
    }

    /// Applies a delta from another agent, for the same generation.
    pub(crate) fn merge_delta(&mut self, delta: &OwnerDelta<'_>, changes: &mut Vec<KeyChange>) {
        if delta.known < self.collected {
            return; // Stale delta: it could restore records whose tombstones were collected.
        }
        if self.version < delta.collected && self.collected < delta.collected {
            if delta.since > 0 {
                return; // Starting over needs a delta from version 0.
            }
            // The sender has garbage-collected tombstones that this replica never saw. Discard this
            // replica and start over from the sender's map.
            let old = std::mem::replace(self, OwnerRecords::new(self.generation));
            (self.collected, self.summary) = (delta.collected, old.summary.clone());
            self.apply_newer_items(&delta.items, changes);
            self.report_removed_since(&old, changes);
        } else {
            self.apply_newer_items(&delta.items, changes);
        }
        if delta.since <= self.version {
            self.version = self.version.max(delta.upto);
        }
        if let Some(summary) = self.summary.take() {
            self.advance_if_complete(summary);
        }
    }

    /// Builds the delta for a replica whose state is `digest`. The delta contains the records that
    /// the replica lacks, in version order, until the byte budget `room` is used up. `room` must
    /// not be zero. At least one record is included, whatever its size. Returns `None` if there is
    /// nothing to send.
    pub(crate) fn delta_since<'a>(
        &'a self,
        owner: &'a str,
        digest: &OwnerDigest<'_>,
        room: &mut usize,
    ) -> Option<OwnerDelta<'a>> {
        let same = digest.generation == self.generation;
        if digest.generation > self.generation || (same && digest.version >= self.version) {
            return None;
        }
        if same && digest.collected > self.version {
            return None; // The peer knows of deletions that this replica has not seen.
        }
        let knows_deletions =
            digest.version >= self.collected || digest.collected >= self.collected;
        let since = if same && knows_deletions { digest.version } else { 0 };
        let mut records: Vec<WireRecord<'a>> = self
            .records
            .iter()
            .filter(|(_, value)| since < value.version)
            .map(|(key, value)| to_wire_record(key, value))
            .collect();
        records.sort_by_key(|wire_record| wire_record.version);
        let mut upto = self.version;
        let fits = records.iter().position(|wire_record| {
            let size = wire_record.size();
            let fits = size <= *room;
            *room = room.saturating_sub(size);
            !fits
        });
        if let Some(fits) = fits.map(|fits| fits.max(1)).filter(|fits| *fits < records.len()) {
            records.truncate(fits);
            upto = records.last().map_or(since, |wire_record| wire_record.version).min(upto);
        }
        let OwnerRecords { generation, collected, version: known, .. } = *self;
        Some(OwnerDelta { owner, generation, collected, since, upto, items: records, known })
    }

    /// Garbage-collects tombstones up to version `upto`. If the replica is not complete up to that
    /// version, does nothing and returns `false`. The tombstones are then still needed, because a
    /// record that arrives later might be one that they have deleted.
    pub(crate) fn collect_tombstones(&mut self, upto: u64) -> bool {
        if upto > self.version {
            return false;
        }
        let collected = &mut self.collected;
        self.records.retain(|_, value| {
            let goes = value.value.is_none() && value.version <= upto;
            if goes {
                *collected = value.version.max(*collected);
            }
            !goes
        });
        true
    }

    /// Whether [`OwnerRecords::collect_tombstones`] would change anything.
    pub(crate) fn has_tombstones(&self, upto: u64) -> bool {
        self.records.values().any(|value| value.value.is_none() && value.version <= upto)
    }

    /// Appends a change for each record that is live in `old` but not in this map. The change is
    /// `Deleted` if this map has a tombstone for the record, and otherwise `Vanished`.
    pub(crate) fn report_removed_since(&self, old: &OwnerRecords, changes: &mut Vec<KeyChange>) {
        for (key, _) in old.records.iter().filter(|(_, value)| value.value.is_some()) {
            match self.records.get(key) {
                Some(value) if value.value.is_some() => {}
                Some(_) => changes.push((Arc::clone(key), ValueChange::Deleted)),
                None => changes.push((Arc::clone(key), ValueChange::Vanished)),
            }
        }
    }

    /// Whether a rumour carries every record that its owner has written since `version`.
    fn is_next_in_order(&self, rumour: &RecordsRumour<'_>) -> bool {
        let needed = rumour.summary.live.iter().copied().filter(|version| *version > self.version);
        let carried = rumour.items.iter().map(|record| record.version);
        rumour.summary.floor <= self.version && needed.eq(carried)
    }

    /// Applies the items that are newer than the stored records.
    fn apply_newer_items(&mut self, records: &[WireRecord<'_>], changes: &mut Vec<KeyChange>) {
        for record in records.iter().filter(|record| record.version > self.version) {
            let (key, known) = self.records.get_key_value(record.key).unzip();
            if known.is_some_and(|known| known.version >= record.version) {
                continue;
            }
            let was_there = known.is_some_and(|known| known.value.is_some());
            let value: Option<EncodedKeyOrValue> = record.value.map(EncodedKeyOrValue::from);
            let key = key.cloned().unwrap_or_else(|| EncodedKeyOrValue::from(record.key));
            match &value {
                Some(value) => {
                    let what =
                        ValueChange::Set { version: record.version, value: Arc::clone(value) };
                    changes.push((Arc::clone(&key), what));
                }
                None if was_there => changes.push((Arc::clone(&key), ValueChange::Deleted)),
                None => {}
            }
            self.records.insert(key, VersionedValue { version: record.version, value });
        }
    }

    /// Advances `version` to the end of the statement if this replica has all records that the
    /// statement lists. Otherwise keeps the statement until they arrive.
    fn advance_if_complete(&mut self, summary: Box<VersionSummary>) {
        if summary.highest_version() <= self.version {
            return;
        }
        let needed = summary.live.iter().filter(|version| **version > self.version).count();
        let versions = self.records.values().map(|value| value.version);
        let is_there = |version: &u64| summary.live.binary_search(version).is_ok();
        let held = versions.filter(|version| *version > self.version && is_there(version)).count();
        if summary.floor <= self.version && held == needed {
            self.version = summary.highest_version();
        } else {
            self.summary = Some(summary);
        }
    }
}

fn to_wire_record<'a>(
    key: &'a EncodedKeyOrValue,
    versioned_value: &'a VersionedValue,
) -> WireRecord<'a> {
    WireRecord { version: versioned_value.version, key, value: versioned_value.value.as_deref() }
}

#[cfg(test)]
mod tests;
