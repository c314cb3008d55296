//! Tracks which journal records are still needed.
//!
//! A record holds votes for several slots, and a later record may hold new votes for the same
//! slots. A record can be deleted once the log's base covers all slots in that record and in all
//! earlier records.

use std::collections::VecDeque;

/// Numbers the records, from 1 and without a gap.
#[derive(Clone, Debug, Hash)]
pub(super) struct JournalRecordTracker {
    last: u64,
    /// The highest slot in any record so far.
    highest: u64,
    /// A sample of the records, as (record number, highest slot up to that record). Neither number
    /// ever decreases.
    marks: VecDeque<(u64, u64)>,
}

impl JournalRecordTracker {
    /// Continues the numbering after the record `last`.
    pub(super) fn starting_after(last: u64) -> JournalRecordTracker {
        JournalRecordTracker { last, highest: 0, marks: VecDeque::new() }
    }

    pub(super) fn is_next(&self, index: u64) -> bool {
        index == self.last + 1
    }

    /// Adds a record of `size` bytes whose last slot is `slot`, and returns its number.
    pub(super) fn add(&mut self, slot: u64, size: usize) -> u64 {
        self.last += 1;
        self.highest = self.highest.max(slot);
        if size >= LARGE_RECORD_BYTES
            || self.marks.back().is_none_or(|(index, _)| index + MARK_EVERY <= self.last)
        {
            self.marks.push_back((self.last, self.highest));
        }
        self.last
    }

    /// The last record that is obsolete if the log starts after this slot.
    pub(super) fn last_obsolete(&mut self, slot: u64) -> Option<u64> {
        let covered = self.marks.partition_point(|(_, highest)| *highest <= slot);
        self.marks.drain(..covered).next_back().map(|(index, _)| index)
    }

    /// Restarts after a snapshot. The records from before the snapshot are deleted, so none of them
    /// is allowed to become the base later.
    pub(super) fn reset_after_snapshot(&mut self) {
        self.marks.clear();
    }
}

/// The interval between marks, in records. Up to this many obsolete records may stay on disk.
const MARK_EVERY: u64 = 16;
/// A record of this size is always marked, because obsolete records are loaded at startup too.
const LARGE_RECORD_BYTES: usize = 128 << 10;

#[cfg(test)]
mod tests {
    use super::JournalRecordTracker;

    #[test]
    fn a_record_is_deleted_when_all_slots_up_to_it_are_covered() {
        let mut records = JournalRecordTracker::starting_after(7);
        assert!(records.is_next(8));
        records.add(30, 0); // a long tail of an old ballot
        (1..=100).for_each(|slot| {
            records.add(slot, 0);
        });
        assert_eq!(records.last_obsolete(29), None, "slot 30 is in the first record");
        assert_eq!(records.last_obsolete(40), Some(40));
        assert_eq!(records.last_obsolete(40), None, "it is already deleted");
    }

    #[test]
    fn the_base_never_moves_before_a_restart() {
        let mut records = JournalRecordTracker::starting_after(0);
        (1..=20).for_each(|slot| {
            records.add(slot, 0);
        });
        records.reset_after_snapshot();
        assert_eq!(records.last_obsolete(20), None);
        assert_eq!(records.add(21, 0), 21);
        assert_eq!(records.last_obsolete(21), Some(21));
    }
}
