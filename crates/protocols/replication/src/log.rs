//! The log: consecutive entries, of which the oldest are compacted away. Each entry has the term
//! (or the engine's equivalent) of the leader that wrote it. If two logs have an entry with the
//! same index and term, the logs are identical up to that entry.
//!
//! ```text
//!            on the disk only      in memory
//! index   ...  3    4    5    | 6    7    8    9    10   11
//!              ^disk_base  ^base          ^committed     ^last
//!                                         ^delivered
//! ```
//! Invariants: base <= delivered <= committed <= last. Committed entries are never truncated.
//! Entries stay in memory until they are delivered and durable.
//!
//! Durability is tracked by journal record, because an index can be written more than once: if
//! entry 7 is replaced while its first write is in flight, the completion of that write does not
//! make the new entry 7 durable.
//!
//! The last configuration in the log is in force, committed or not (dissertation, section 4.1).

mod consistency;
mod entry;
mod snapshots;

pub use entry::{ENTRY_OVERHEAD, Entry, EntryPayload};

use crate::base_candidates::CompactionPoints;
use crate::configuration::Configuration;
use crate::journal_cursor::JournalSequencer;
use crate::limits::ReplicationLimits;
use crate::retention::RetentionPolicy;
use crate::valid_log::{RecoveredLog, select_valid_log};
use base::{Lsn, Zxid};
use broadcast::{ItemBatch, LogBase, LogSlot, Output, Record, RequestTag};
use std::collections::VecDeque;
use std::sync::Arc;

/// A log position whose entry may already be compacted away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct LogPosition {
    index: u64,
    term: u64,
    at: Zxid,
}

/// The log of one member; the module documentation shows its indexes.
#[derive(Clone, Debug, Hash)]
pub struct Log {
    /// The last entry that is not in memory: `entries` starts after it.
    base: LogPosition,
    entries: VecDeque<Entry>,
    /// The last entry that this member knows to be committed.
    committed: u64,
    /// The last entry that has been delivered. The service receives only the entries that are
    /// items.
    delivered: u64,
    /// Bytes of the delivered entries that stay in memory for lagging followers.
    delivered_bytes: usize,
    /// The number of those entries, counting each item of a batch.
    delivered_weight: u64,
    /// The total size of the uncommitted entries, in bytes. A leader limits this size.
    uncommitted_bytes: usize,
    /// Every configuration since the start of the log on disk, with the index that introduced it.
    /// The last configuration is in force. Earlier ones are needed after a truncation, and for
    /// sending a snapshot.
    configurations: VecDeque<(u64, Arc<Configuration>)>,
    /// The last entry before the log on the disk.
    disk_base: u64,
    /// Positions after `disk_base` that can become the base on disk once a checkpoint covers them.
    /// They are recorded here because, by the time of the checkpoint, their entries are no longer
    /// in memory.
    base_candidates: CompactionPoints<LogPosition>,
    /// Which delivered entries stay in memory.
    pub retention: RetentionPolicy,
    configuration_parser: fn(&[u8]) -> Option<Configuration>,
}

/// A member's log as stored on disk.
pub struct StoredLog {
    /// The positions at which the log may start. [`Log::open`] uses the latest position that is not
    /// after `applied`.
    pub bases: Vec<LogBase>,
    /// The slots by index, without a gap.
    pub slots: Vec<LogSlot>,
    /// The last zxid in the service's state.
    pub applied: Zxid,
}

impl Log {
    /// Opens the log at startup. If the disk has no log, creates one whose initial configuration is
    /// `initial`.
    ///
    /// # Errors
    /// If the slots are not consecutive or cannot be decoded.
    pub fn open(
        StoredLog { bases, slots, applied }: StoredLog,
        initial: &Configuration,
        limits: ReplicationLimits,
        configuration_parser: fn(&[u8]) -> Option<Configuration>,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) -> Result<Log, String> {
        let RecoveredLog { base, slots, void } = select_valid_log(bases, slots, applied);
        if let Some(from) = void {
            // Truncate the old slots now. Otherwise the next start would truncate them, together
            // with all new slots that were appended after them.
            journal.persist(Record::Cut { from }, out);
        }
        let base = base.unwrap_or_else(|| {
            let base = base_record(LogPosition { index: 0, term: 0, at: applied }, initial);
            journal.persist(Record::Base(base.clone()), out);
            base
        });
        Log::recover(base, slots, applied, limits.retention(), configuration_parser)
    }

    /// Recovers the log from disk. The entries that the service has already applied count as
    /// committed. Only a leader can tell whether later entries are committed.
    ///
    /// # Errors
    /// If the slots are not consecutive or cannot be decoded.
    fn recover(
        base: LogBase,
        slots: Vec<LogSlot>,
        applied: Zxid,
        retention: RetentionPolicy,
        configuration_parser: fn(&[u8]) -> Option<Configuration>,
    ) -> Result<Log, String> {
        let LogBase { index, period: term, at, configuration } = base;
        let configuration = Configuration::decode(&configuration).map_err(|e| e.to_string())?;
        let position = LogPosition { index, term, at };
        let mut log = Log {
            base: position,
            entries: VecDeque::new(),
            committed: index,
            delivered: index,
            delivered_bytes: 0,
            delivered_weight: 0,
            uncommitted_bytes: 0,
            configurations: [(index, Arc::new(configuration))].into(),
            disk_base: index,
            base_candidates: CompactionPoints::default(),
            retention,
            configuration_parser,
        };
        for slot in slots {
            if slot.index != log.last_index() + 1 {
                return Err(format!("slot {} follows slot {}", slot.index, log.last_index()));
            }
            let entry =
                Entry::from_slot(&slot).map_err(|error| format!("slot {}: {error}", slot.index))?;
            log.push(entry);
        }
        if log.last_at() < applied {
            return Err(format!("the state is at {applied}, the log ends at {}", log.last_at()));
        }
        // Several slots can carry the zxid that the service last applied. Only the first of them
        // holds the item with that zxid. The others are no-ops and configurations, and it is
        // possible that they were never committed.
        let held = log.entries.partition_point(|entry| entry.at < applied);
        if applied > at && held < log.entries.len() {
            let held = index + held as u64 + 1;
            log.commit(held);
            // The service's state may end within a batch of items. That entry is delivered again,
            // and the service skips the items that it already has.
            log.mark_delivered(held - u64::from(log.zxid_at(held) > applied));
        }
        Ok(log)
    }

    /// The index of the last entry.
    pub fn last_index(&self) -> u64 {
        self.base.index + self.entries.len() as u64
    }

    /// The term of the last entry.
    #[inline]
    pub fn last_term(&self) -> u64 {
        self.entries.back().map_or(self.base.term, |entry| entry.term)
    }

    /// The zxid of the last item in the log.
    #[inline]
    pub fn last_at(&self) -> Zxid {
        self.entries.back().map_or(self.base.at, |entry| entry.at)
    }

    /// The last entry that is known to be committed.
    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// The zxid up to which the log is committed.
    pub fn committed_at(&self) -> Zxid {
        self.zxid_at(self.committed)
    }

    /// The bytes of the entries that are not committed.
    pub fn uncommitted_bytes(&self) -> usize {
        self.uncommitted_bytes
    }

    /// The number of entries in memory up to and including this index.
    fn memory_offset(&self, index: u64) -> usize {
        (index - self.base.index) as usize
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        let offset = index.checked_sub(self.base.index + 1)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// The term of an entry; `None` if it is compacted away or beyond the end.
    #[inline]
    pub fn term(&self, index: u64) -> Option<u64> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.entry(index).map(|entry| entry.term)
    }

    /// The zxid at an entry, or the base's zxid if the entry is not in memory.
    pub fn zxid_at(&self, index: u64) -> Zxid {
        self.entry(index).map_or(self.base.at, |entry| entry.at)
    }

    /// Entries from this index on.
    pub fn entries_from(&self, index: u64) -> impl Iterator<Item = &Entry> {
        let offset = index.saturating_sub(self.base.index + 1);
        self.entries.range(usize::try_from(offset).unwrap_or(usize::MAX).min(self.entries.len())..)
    }

    /// The last entry that is durable on this member's disk.
    pub fn durable_index(&self, journal: &JournalSequencer) -> u64 {
        // Records become durable in order, and usually all but the last few are, so search from the
        // end.
        let is_durable = |offset: usize| self.entries[offset].lsn <= journal.durable;
        let (mut high, mut reach) = (self.entries.len(), 1);
        while reach <= high && !is_durable(high - reach) {
            high -= reach;
            reach *= 2;
        }
        let mut low = high.saturating_sub(reach);
        while low < high {
            let middle = low.midpoint(high);
            if is_durable(middle) { low = middle + 1 } else { high = middle }
        }
        self.base.index + low as u64
    }

    /// The configuration in force, and the index that introduced it.
    #[inline]
    pub fn configuration(&self) -> (u64, &Arc<Configuration>) {
        let (index, configuration) =
            self.configurations.back().expect("the base has a configuration");
        (*index, configuration)
    }

    /// The configuration that was in force at an entry.
    pub fn configuration_at(&self, index: u64) -> &Arc<Configuration> {
        let later = self.configurations.partition_point(|(from, _)| *from <= index);
        &self.configurations[later - 1].1
    }

    /// The new members, if this item changes them.
    pub fn configuration_in_item(&self, item: &[u8]) -> Option<Configuration> {
        (self.configuration_parser)(item)
    }

    /// Whether a log with this last term and index is at least as up to date as this one: the later
    /// term wins, then the longer log (dissertation, section 3.6.1).
    pub fn is_up_to_date(&self, last_term: u64, last_index: u64) -> bool {
        (last_term, last_index) >= (self.last_term(), self.last_index())
    }

    /// The index and term of the last entry whose index is at most `from` and whose term is at most
    /// `term`. `None` if that entry is compacted away.
    ///
    /// If another log's entry at the index `from` has the term `term`, the two logs can match only
    /// up to the returned entry.
    pub fn find_conflict(&self, from: u64, term: u64) -> Option<(u64, u64)> {
        let mut index = from.min(self.last_index());
        loop {
            let of = self.term(index)?;
            if of <= term {
                return Some((index, of));
            }
            index = index.checked_sub(1)?;
        }
    }

    /// The index and term of the last entry that is no longer in memory. That entry is committed.
    pub fn base(&self) -> (u64, u64) {
        (self.base.index, self.base.term)
    }

    /// Appends an entry, and has the host write it to the disk.
    pub fn append(
        &mut self,
        mut entry: Entry,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        let slot = entry.slot(self.last_index() + 1);
        entry.lsn = journal.persist(Record::Slot(slot), out);
        self.push(entry);
    }

    #[inline(always)] // saves a copy of the entry on the hot path
    fn push(&mut self, entry: Entry) {
        let index = self.last_index() + 1;
        match &entry.payload {
            EntryPayload::NoOp | EntryPayload::Items(_) => {}
            EntryPayload::Item(item) => {
                let (_, current) = self.configuration();
                // Proposers refuse a reconfiguration while another is in progress.
                if let Some(target) =
                    (self.configuration_parser)(item).filter(|_| !current.is_joint())
                {
                    let next = Arc::new(current.enter_joint(&target));
                    self.configurations.push_back((index, next));
                }
            }
            EntryPayload::Configuration(configuration) => {
                self.configurations.push_back((index, Arc::clone(configuration)));
            }
        }
        self.uncommitted_bytes += entry.payload.len();
        self.entries.push_back(entry);
    }

    /// Truncates the log from this index on, including the configurations in those entries.
    pub fn truncate_from(
        &mut self,
        from: u64,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        assert!(from > self.committed, "committed entries are never truncated");
        assert!(from <= self.last_index() + 1, "a truncation leaves no gap");
        journal.persist(Record::Cut { from }, out);
        let kept = usize::try_from(from - self.base.index - 1).expect("in memory");
        let cut: usize = self.entries.drain(kept..).map(|entry| entry.payload.len()).sum();
        self.uncommitted_bytes -= cut;
        while self.configurations.pop_back_if(|(index, _)| *index >= from).is_some() {}
        assert!(!self.configurations.is_empty(), "a committed configuration is never truncated");
    }

    /// Notes that everything up to this entry is committed. The log must hold it.
    pub fn commit(&mut self, upto: u64) {
        assert!(upto <= self.last_index(), "only entries in the log can be committed");
        if self.committed < upto {
            // Entries stay in memory until they are delivered.
            let newly = self.memory_offset(self.committed)..self.memory_offset(upto);
            let bytes: usize = self.entries.range(newly).map(|entry| entry.payload.len()).sum();
            self.uncommitted_bytes -= bytes;
            self.committed = upto;
            debug_assert!(upto < self.last_index() || self.uncommitted_bytes == 0, "bytes add up");
        }
    }

    /// Delivers the newly committed entries. Each delivery still waits until the entry is durable
    /// in this member's journal. A quorum of other members can commit an entry before this member
    /// has stored it.
    pub fn deliver(&mut self, journal: &JournalSequencer, out: &mut Vec<Output>) {
        debug_assert!(self.base.index <= self.delivered, "only delivered entries are evicted");
        debug_assert!(self.delivered <= self.committed, "only committed entries are delivered");
        let due = self.memory_offset(self.delivered)..self.memory_offset(self.committed);
        self.delivered = self.committed;
        let drops_max = RetentionPolicy::drops_max(due.len());
        out.reserve(due.len());
        for entry in self.entries.range_mut(due) {
            let tag = entry.context.take();
            self.delivered_bytes += entry.payload.len();
            self.delivered_weight += entry.payload.entry_count();
            let (at, after) = (entry.at, entry.lsn);
            match &entry.payload {
                EntryPayload::Item(item) => {
                    out.push(Output::Deliver { at, context: tag, item: item.clone(), after });
                }
                EntryPayload::Items(items) => deliver_items(items, at, tag, after, out),
                EntryPayload::NoOp | EntryPayload::Configuration(_) => {}
            }
        }
        self.evict_delivered(drops_max, journal);
    }

    fn mark_delivered(&mut self, upto: u64) {
        while self.delivered < upto {
            self.delivered += 1;
            let entry = self.entry(self.delivered).expect("it was counted");
            let (bytes, weight) = (entry.payload.len(), entry.payload.entry_count());
            self.delivered_bytes += bytes;
            self.delivered_weight += weight;
        }
    }

    /// Stops reporting outcomes for undelivered proposals, because a former leader cannot know
    /// their outcomes.
    pub fn forget_contexts(&mut self) {
        let delivered = (self.delivered - self.base.index) as usize;
        self.entries.range_mut(delivered..).for_each(|entry| entry.context = None);
    }

    /// Drops the oldest delivered entries from memory while they exceed
    /// [`crate::ReplicationLimits`].
    fn evict_delivered(&mut self, drops_max: usize, journal: &JournalSequencer) {
        let limit = self.base.index + drops_max as u64;
        let upto = self.delivered.min(limit);
        while let Some(first) = self.entries.front().filter(|_| self.base.index < upto)
            && let rest = self.delivered_weight - first.payload.entry_count()
            && self.retention.may_drop(self.base.index + 1, rest, self.delivered_bytes)
            && let Some(entry) = self.entries.pop_front_if(|entry| entry.lsn <= journal.durable)
        {
            self.delivered_bytes -= entry.payload.len();
            self.delivered_weight = rest;
            self.base = LogPosition { index: self.base.index + 1, term: entry.term, at: entry.at };
            let last =
                self.base_candidates.last().map_or(self.disk_base, |position| position.index);
            if self.base_candidates.count_evicted_bytes(entry.payload.len())
                || self.base.index >= last + MARK_EVERY.min(self.retention.entries as u64 + 1)
            {
                self.base_candidates.push(self.base);
            }
        }
        self.retention.needed_after = None;
        // Shrinking moves the remaining entries, so it waits until the last step.
        if self.base.index < limit
            && self.entries.capacity() > 4 * self.entries.len().max(SPARE_ENTRIES)
        {
            self.entries.shrink_to(SPARE_ENTRIES);
        }
    }
}

fn deliver_items(
    items: &ItemBatch,
    last: Zxid,
    first: Option<RequestTag>,
    after: Lsn,
    out: &mut Vec<Output>,
) {
    out.reserve(items.count() as usize);
    for (number, (at, item)) in (0..).zip(items.iter_ending_at(last)) {
        let tag = first.map(|first| RequestTag(first.0 + number));
        out.push(Output::Deliver { at, context: tag, item: items.bytes().slice_ref(item), after });
    }
}

fn persist_base(
    position: LogPosition,
    configuration: &Configuration,
    journal: &mut JournalSequencer,
    out: &mut Vec<Output>,
) {
    journal.persist(Record::Base(base_record(position, configuration)), out);
}

fn base_record(position: LogPosition, configuration: &Configuration) -> LogBase {
    let mut bytes = Vec::new();
    configuration.encode(&mut bytes);
    let LogPosition { index, term: period, at } = position;
    LogBase { index, period, at, configuration: bytes.into() }
}

/// Capacity for this many entries is kept after a member has caught up; the rest is freed.
const SPARE_ENTRIES: usize = 1 << 15;
/// The interval between marks, in entries. Up to this many obsolete entries may stay on disk.
const MARK_EVERY: u64 = 1024;

#[cfg(test)]
mod tests;
