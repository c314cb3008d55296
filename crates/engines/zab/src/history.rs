//! A member's history: the entries of its log, and how many of them are decided.
//!
//! ```text
//!        on the disk only    in memory: `entries`
//! zxid   ... (4,7)  (4,8)  | (4,9)  (5,1)  (5,2) | (5,3)  (5,4)
//!                   ^before                ^committed     ^last
//! ```
//! Decided entries stay in memory for learners that come back, the others until they are decided.
//! Invariant: `entries` has no gap, begins with the decided ones, and ends at `last`; or before it,
//! if `last` is (e, 0), the beginning of an epoch in which nothing was proposed yet.
//!
//! An entry that is logged and not decided stays when this member's role changes: it is part of the
//! history with which the member votes. Deviation: ZooKeeper applies such entries to its tree
//! before it votes, and loads the tree anew if they turn out to be void; here they wait until a
//! leader has a quorum for them.

use base::{Lsn, Zxid};
use broadcast::{Context, Item, Output, Record};
use std::collections::VecDeque;

/// An entry of the log.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Entry {
    pub(crate) at: Zxid,
    pub(crate) item: Item,
    /// The journal record that holds it: the entry is durable here when that is.
    pub(crate) lsn: Lsn,
    /// The mark of the proposal, if this member's service proposed it and waits for the outcome.
    context: Option<Context>,
}

/// The history of one member; the picture above shows its zxids.
#[derive(Clone, Debug, Hash)]
pub(crate) struct History {
    entries: VecDeque<Entry>,
    /// How many of `entries` are decided, and so delivered to the service: always the first ones.
    delivered: usize,
    /// The bytes of those.
    delivered_bytes: usize,
    /// The end of what is decided: the zxid of the last delivered entry, or the beginning of an
    /// epoch behind it.
    committed: Zxid,
    /// The end of the history: the zxid of the last entry, or the beginning of an epoch behind it.
    last: Zxid,
    /// The zxid right before `entries`: that of the entry there, or the beginning of their epoch.
    before: Zxid,
    /// The last journal record that was given to the host.
    lsn: Lsn,
    /// The last journal record that is durable, and all before it.
    durable: Lsn,
    /// The entries that are not durable yet, with their journal records.
    unsynced: VecDeque<(Lsn, Zxid)>,
    /// The end of the history before the first of those.
    synced: Zxid,
    /// [`crate::Limits::recent_entries`].
    entries_max: usize,
    /// [`crate::Limits::recent_bytes`].
    bytes_max: usize,
}

/// Whether `at` can be the entry right behind `last`: the next one, or the first of a later epoch.
/// Deviation: ZooKeeper only warns of most gaps, and logs them.
pub(crate) fn follows(last: Zxid, at: Zxid) -> bool {
    at == last.next() || (at.counter() == 1 && at.epoch() > last.epoch())
}

impl History {
    /// The history that was on the disk. All of it is applied.
    pub(crate) fn recover(
        last: Zxid,
        recent: Vec<(Zxid, Item)>,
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
        history.remember(recent);
        history
    }

    /// Whether `entries` ends where the history does, and its decided part where that of the
    /// history does. That there is no gap is checked as it grows.
    fn is_whole(&self) -> bool {
        let ends = |end: Zxid, entry: Zxid| end == entry || (end.counter() == 0 && end > entry);
        let decided = self.delivered.checked_sub(1).map(|last| self.entries[last].at);
        ends(self.last, self.last_entry()) && ends(self.committed, decided.unwrap_or(self.before))
    }

    /// Keeps decided entries in memory that the log holds.
    fn remember(&mut self, recent: Vec<(Zxid, Item)>) {
        if let Some((first, _)) = recent.first() {
            self.before = Zxid(first.0 - 1);
        }
        let mut end = self.before;
        for (at, item) in recent {
            debug_assert!(follows(end, at), "{at} comes after {end}");
            end = at;
            self.delivered_bytes += item.len();
            self.entries.push_back(Entry { at, item, lsn: Lsn::ZERO, context: None });
        }
        self.delivered = self.entries.len();
        self.trim();
        debug_assert!(self.is_whole(), "the entries end where the history does");
    }

    /// The end of the history.
    pub(crate) fn last(&self) -> Zxid {
        self.last
    }

    /// The zxid of the last entry: never the beginning of an epoch.
    pub(crate) fn last_entry(&self) -> Zxid {
        self.entries.back().map_or(self.before, |entry| entry.at)
    }

    /// The end of what is decided.
    pub(crate) fn committed(&self) -> Zxid {
        self.committed
    }

    /// All entries that are in memory.
    pub(crate) fn entries(&self) -> &VecDeque<Entry> {
        &self.entries
    }

    /// The zxid right before the entries in memory.
    pub(crate) fn before(&self) -> Zxid {
        self.before
    }

    /// The entries that are not decided.
    pub(crate) fn undecided(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.range(self.delivered..)
    }

    /// Appends an entry, and has the host write it to the disk.
    pub(crate) fn append(
        &mut self,
        at: Zxid,
        item: Item,
        context: Option<Context>,
        out: &mut Vec<Output>,
    ) {
        assert!(at > self.last, "{at} comes after {}", self.last);
        debug_assert!(follows(self.last, at), "{at} comes after {}", self.last);
        let lsn = self.persist(Record::Entry { at, item: item.clone() }, out);
        if self.unsynced.is_empty() {
            self.synced = self.last;
        }
        self.unsynced.push_back((lsn, at));
        self.entries.push_back(Entry { at, item, lsn, context });
        self.last = at;
    }

    /// Has the host write a record to the disk; returns its number.
    pub(crate) fn persist(&mut self, record: Record, out: &mut Vec<Output>) -> Lsn {
        self.lsn = Lsn(self.lsn.0 + 1);
        out.push(Output::Persist { lsn: self.lsn, record });
        self.lsn
    }

    /// The number of the last record. What names it as its gate waits for everything written so
    /// far.
    pub(crate) fn lsn(&self) -> Lsn {
        self.lsn
    }

    /// Whether this record is durable.
    pub(crate) fn is_durable(&self, lsn: Lsn) -> bool {
        lsn <= self.durable
    }

    /// All records up to `upto` are durable. Returns the entries among them that were not before.
    pub(crate) fn durable(&mut self, upto: Lsn) -> Vec<Zxid> {
        self.durable = self.durable.max(upto);
        let count = self.unsynced.partition_point(|(lsn, _)| *lsn <= self.durable);
        let synced: Vec<Zxid> = self.unsynced.drain(..count).map(|(_, at)| at).collect();
        self.synced = synced.last().copied().unwrap_or(self.synced);
        self.trim();
        synced
    }

    /// The end of what is durable on this member's disk.
    pub(crate) fn synced(&self) -> Zxid {
        if self.unsynced.is_empty() { self.last } else { self.synced }
    }

    /// Everything up to this zxid is decided: delivers what was not yet. An entry waits for its own
    /// record, since a quorum of the others may have it before this member's disk does.
    pub(crate) fn commit(&mut self, upto: Zxid, out: &mut Vec<Output>) {
        while let Some(entry) = self.entries.get_mut(self.delivered).filter(|e| e.at <= upto) {
            let Entry { at, item, lsn, context } = entry.clone();
            entry.context = None;
            self.delivered += 1;
            self.delivered_bytes += item.len();
            out.push(Output::Deliver { at, context, item, after: lsn });
        }
        self.committed = self.committed.max(upto);
        self.trim();
        debug_assert!(self.is_whole(), "the entries end where the history does");
    }

    /// Begins a new epoch, as its leader. All of the history is decided by then.
    pub(crate) fn begin_epoch(&mut self, at: Zxid) {
        assert_eq!(self.delivered, self.entries.len(), "a new epoch begins with a decided history");
        self.last = at;
        self.committed = at;
    }

    /// Ends the epoch that this member has led. Its history ends with an entry again, as it would
    /// after a restart: a leader of another epoch could not compare (e, 0) with its own history.
    pub(crate) fn end_epoch(&mut self) {
        if self.last.counter() == 0 {
            self.last = self.last_entry();
            self.committed = self.committed.min(self.last);
        }
    }

    /// Cuts all entries behind this zxid. Returns whether some of them were applied already, so
    /// that the state must go back, too.
    pub(crate) fn truncate(&mut self, to: Zxid, out: &mut Vec<Output>) -> bool {
        self.persist(Record::Truncate { to }, out);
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
        debug_assert!(self.is_whole(), "the entries end where the history does");
        reaches_decided
    }

    /// The service has another state now, which holds everything up to this zxid.
    pub(crate) fn reset(&mut self, at: Zxid, recent: Vec<(Zxid, Item)>) {
        self.entries.clear();
        self.unsynced.clear();
        (self.delivered, self.delivered_bytes) = (0, 0);
        (self.last, self.committed, self.before) = (at, at, at);
        self.remember(recent);
    }

    /// The service is told no outcome of what it has proposed and what is not decided yet: when
    /// this member stops leading, that is unknown.
    pub(crate) fn forget_contexts(&mut self) {
        self.entries.range_mut(self.delivered..).for_each(|entry| entry.context = None);
    }

    /// Drops decided entries from memory beyond the limits. Entries that are not durable here stay,
    /// for a state that is sent to a learner does not hold them yet.
    fn trim(&mut self) {
        let synced = self.synced();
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
