//! A member's history: the entries of its log, and how many of them are committed.
//!
//! ```text
//!        on the disk only    in memory: `entries`
//! zxid   ... (4,7)  (4,8)  | (4,9)  (5,1)  (5,2) | (5,3)  (5,4)
//!                   ^before                ^committed     ^last
//! ```
//! Committed entries stay in memory for learners that reconnect. Uncommitted entries stay until
//! they are committed. Invariant: `entries` has no gaps, begins with the committed entries, and
//! ends at `last`. The exception is an epoch that has no proposals yet. In that case `last` is the
//! zxid (epoch, 0), and `entries` ends earlier.
//!
//! A logged but uncommitted entry survives a role change: it is part of the history with which the
//! member votes. Deviation: ZooKeeper applies such entries to its tree before it votes, and reloads
//! the tree if they are later truncated. This engine does not apply them until a leader has a
//! quorum for them.

use base::{Lsn, Zxid};
use broadcast::{ItemBytes, Output, Record, RequestTag};
use std::collections::VecDeque;

/// An entry of the log.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Entry {
    pub(crate) at: Zxid,
    pub(crate) item: ItemBytes,
    /// The journal record that holds the entry. The entry is locally durable once this record is
    /// durable.
    pub(crate) lsn: Lsn,
    /// The proposal's `RequestTag`, if this member's service proposed the entry and is waiting for
    /// the outcome.
    context: Option<RequestTag>,
}

/// The history of one member. The diagram in the module documentation shows its zxids.
#[derive(Clone, Debug, Hash)]
pub(crate) struct History {
    entries: VecDeque<Entry>,
    /// The length of the prefix of `entries` that is committed and delivered to the service.
    delivered: usize,
    /// The total size of the delivered entries, in bytes.
    delivered_bytes: usize,
    /// The commit point: the zxid of the last delivered entry, or the start of a later epoch.
    committed: Zxid,
    /// The end of the history: the zxid of the last entry, or the start of a later epoch.
    last: Zxid,
    /// The zxid just before `entries`: either the zxid of the preceding entry, or the start of the
    /// first entry's epoch.
    before: Zxid,
    /// The last journal record that was given to the host.
    lsn: Lsn,
    /// The journal record up to which all records are durable.
    durable: Lsn,
    /// The entries that are not durable yet, with their journal records.
    unsynced: VecDeque<(Lsn, Zxid)>,
    /// The end of the history before the first entry in `unsynced`.
    synced: Zxid,
    /// [`crate::ZabLimits::recent_entries`].
    entries_max: usize,
    /// [`crate::ZabLimits::recent_bytes`].
    bytes_max: usize,
}

/// Whether `at` can directly follow `last`. That is the case if `at` is the next zxid, or the first
/// zxid of a later epoch. Deviation: for most gaps, ZooKeeper only warns and writes the entry to
/// its log.
pub(crate) fn is_direct_successor(last: Zxid, at: Zxid) -> bool {
    at == last.next() || (at.counter() == 1 && at.epoch() > last.epoch())
}

impl History {
    /// Restores the history from disk. All of it is already applied.
    pub(crate) fn recover(
        last: Zxid,
        recent: Vec<(Zxid, ItemBytes)>,
        entries_max: usize,
        bytes_max: usize,
    ) -> History {
        let mut history = History {
            entries: VecDeque::new(),
            delivered: 0,
            delivered_bytes: 0,
            committed: last,
            last,
            before: last,
            lsn: Lsn::ZERO,
            durable: Lsn::ZERO,
            unsynced: VecDeque::new(),
            synced: last,
            entries_max,
            bytes_max,
        };
        history.cache_committed(recent);
        history
    }

    /// Whether `entries` ends at `last` and its committed prefix ends at `committed`. Gaps are
    /// checked when entries are appended.
    fn is_consistent(&self) -> bool {
        let ends = |end: Zxid, entry: Zxid| end == entry || (end.counter() == 0 && end > entry);
        let decided = self.delivered.checked_sub(1).map(|last| self.entries[last].at);
        ends(self.last, self.last_entry_zxid())
            && ends(self.committed, decided.unwrap_or(self.before))
    }

    /// Caches committed entries that the log already holds.
    fn cache_committed(&mut self, recent: Vec<(Zxid, ItemBytes)>) {
        if let Some((first, _)) = recent.first() {
            self.before = Zxid(first.0 - 1);
        }
        let mut end = self.before;
        for (at, item) in recent {
            debug_assert!(is_direct_successor(end, at), "{at} comes after {end}");
            end = at;
            self.delivered_bytes += item.len();
            self.entries.push_back(Entry { at, item, lsn: Lsn::ZERO, context: None });
        }
        self.delivered = self.entries.len();
        self.evict_committed();
        debug_assert!(self.is_consistent(), "the entries end where the history does");
    }

    /// The end of the history.
    pub(crate) fn last_zxid(&self) -> Zxid {
        self.last
    }

    /// The zxid of the last entry. Unlike `last`, it is never the start of an epoch.
    pub(crate) fn last_entry_zxid(&self) -> Zxid {
        self.entries.back().map_or(self.before, |entry| entry.at)
    }

    /// The commit point.
    pub(crate) fn committed_zxid(&self) -> Zxid {
        self.committed
    }

    /// All entries that are in memory.
    pub(crate) fn entries(&self) -> &VecDeque<Entry> {
        &self.entries
    }

    /// The zxid right before the entries in memory.
    pub(crate) fn zxid_before_entries(&self) -> Zxid {
        self.before
    }

    /// The uncommitted entries.
    pub(crate) fn uncommitted(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.range(self.delivered..)
    }

    /// Appends an entry and has the host persist it.
    pub(crate) fn append(
        &mut self,
        at: Zxid,
        item: ItemBytes,
        tag: Option<RequestTag>,
        out: &mut Vec<Output>,
    ) {
        assert!(at > self.last, "{at} comes after {}", self.last);
        debug_assert!(is_direct_successor(self.last, at), "{at} comes after {}", self.last);
        let lsn = self.persist_record(Record::Entry { at, item: item.clone() }, out);
        if self.unsynced.is_empty() {
            self.synced = self.last;
        }
        self.unsynced.push_back((lsn, at));
        self.entries.push_back(Entry { at, item, lsn, context: tag });
        self.last = at;
    }

    /// Has the host persist a record. Returns the record's sequence number.
    pub(crate) fn persist_record(&mut self, record: Record, out: &mut Vec<Output>) -> Lsn {
        self.lsn = Lsn(self.lsn.0 + 1);
        out.push(Output::Persist { lsn: self.lsn, record });
        self.lsn
    }

    /// The sequence number of the last record. An output that waits for this LSN is released once
    /// all records written so far are durable.
    pub(crate) fn last_lsn(&self) -> Lsn {
        self.lsn
    }

    /// Whether this record is durable.
    pub(crate) fn is_durable(&self, lsn: Lsn) -> bool {
        lsn <= self.durable
    }

    /// Marks all records up to `upto` as durable. Returns the entries that became durable.
    pub(crate) fn mark_durable(&mut self, upto: Lsn) -> Vec<Zxid> {
        self.durable = self.durable.max(upto);
        let count = self.unsynced.partition_point(|(lsn, _)| *lsn <= self.durable);
        let synced: Vec<Zxid> = self.unsynced.drain(..count).map(|(_, at)| at).collect();
        self.synced = synced.last().copied().unwrap_or(self.synced);
        self.evict_committed();
        synced
    }

    /// The end of the history that is durable on this member's disk.
    pub(crate) fn durable_zxid(&self) -> Zxid {
        if self.unsynced.is_empty() { self.last } else { self.synced }
    }

    /// Commits everything up to this zxid and delivers the newly committed entries. Each delivery
    /// waits until the entry's journal record is durable, because a quorum of other members can
    /// commit an entry before it is on the local disk.
    pub(crate) fn commit(&mut self, upto: Zxid, out: &mut Vec<Output>) {
        debug_assert!(upto <= self.last, "only entries in the history are committed");
        while let Some(entry) = self.entries.get_mut(self.delivered).filter(|e| e.at <= upto) {
            let Entry { at, item, lsn, context: tag } = entry.clone();
            entry.context = None;
            self.delivered += 1;
            self.delivered_bytes += item.len();
            out.push(Output::Deliver { at, context: tag, item, after: lsn });
        }
        self.committed = self.committed.max(upto);
        self.evict_committed();
        debug_assert!(self.is_consistent(), "the entries end where the history does");
    }

    /// Begins a new epoch as its leader. The whole history must be committed by then.
    pub(crate) fn begin_epoch(&mut self, at: Zxid) {
        assert_eq!(self.delivered, self.entries.len(), "a new epoch begins with a decided history");
        assert_eq!(at.counter(), 0, "an epoch begins before its first entry");
        self.last = at;
        self.committed = at;
    }

    /// Ends the epoch that this member has led. If the epoch has no entries, the end of the history
    /// moves back from the zxid (epoch, 0) to the last entry, as it would after a restart. This is
    /// necessary because the leader of another epoch could not compare (epoch, 0) with its own
    /// history.
    pub(crate) fn end_epoch(&mut self) {
        if self.last.counter() == 0 {
            self.last = self.last_entry_zxid();
            self.committed = self.committed.min(self.last);
        }
    }

    /// Removes all entries after this zxid. Returns whether any of them were already applied, in
    /// which case the state must be rolled back too.
    pub(crate) fn truncate(&mut self, to: Zxid, out: &mut Vec<Output>) -> bool {
        self.persist_record(Record::Truncate { to }, out);
        let kept = self.entries.partition_point(|entry| entry.at <= to);
        let reaches_decided = to < self.committed;
        for entry in self.entries.drain(kept..) {
            if self.delivered > kept {
                self.delivered -= 1;
                self.delivered_bytes -= entry.item.len();
            }
        }
        self.unsynced.retain(|(_, at)| *at <= to);
        self.synced = self.synced.min(to);
        self.last = to;
        self.before = self.before.min(to);
        self.committed = self.committed.min(to);
        debug_assert!(self.is_consistent(), "the entries end where the history does");
        reaches_decided
    }

    /// Resets the history after the service's state was replaced by one that includes everything up
    /// to this zxid.
    pub(crate) fn reset(&mut self, at: Zxid, recent: Vec<(Zxid, ItemBytes)>) {
        self.entries.clear();
        self.unsynced.clear();
        self.delivered = 0;
        self.delivered_bytes = 0;
        self.last = at;
        self.committed = at;
        self.before = at;
        self.cache_committed(recent);
    }

    /// Drops the contexts of uncommitted proposals, so that the service gets no outcome for them.
    /// Their outcome is unknown once this member stops leading.
    pub(crate) fn drop_proposal_contexts(&mut self) {
        self.entries.range_mut(self.delivered..).for_each(|entry| entry.context = None);
    }

    /// Evicts committed entries from memory to stay within the limits. Entries that are not locally
    /// durable are kept, because a snapshot sent to a learner would not include them yet.
    fn evict_committed(&mut self) {
        let synced = self.durable_zxid();
        while self.delivered > self.entries_max
            || (self.delivered > 1 && self.delivered_bytes > self.bytes_max)
        {
            let Some(entry) = self.entries.pop_front_if(|entry| entry.at <= synced) else {
                return;
            };
            self.before = entry.at;
            self.delivered -= 1;
            self.delivered_bytes -= entry.item.len();
        }
    }
}
