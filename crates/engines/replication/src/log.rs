//! The log: entries without a gap, of which the oldest are compacted away. Each one has the term of
//! the leader that wrote it, or whatever else the engine calls such a period: two logs that have an
//! entry of the same index and term are the same up to there.
//!
//! ```text
//!            on the disk only      in memory
//! index   ...  3    4    5    | 6    7    8    9    10   11
//!              ^disk_base  ^base          ^committed     ^last
//!                                         ^delivered
//! ```
//! Invariants: base <= delivered <= committed <= last. What is committed is never cut. What is not
//! delivered, or not durable, stays in memory.
//!
//! Durability goes by record, not by index, because an index can be written more than once: if
//! entry 7 is replaced while its first write is under way, the end of that write says nothing of
//! the new entry 7. So each entry knows its journal record.
//!
//! The configuration in force is the last one in the log, committed or not (dissertation, section
//! 4.1).

mod comparing;
mod entry;

pub use entry::{ENTRY_OVERHEAD, Entry, Payload};

use crate::configuration::Configuration;
use crate::in_force::{InForce, in_force};
use crate::limits::Limits;
use crate::marks::Marks;
use crate::persisted::Persisted;
use crate::retention::Retention;
use base::{Lsn, Zxid};
use broadcast::{Base, Context, Items, Output, Record, Slot};
use std::collections::VecDeque;
use std::sync::Arc;

/// A position in the log whose entry need not be there any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Mark {
    index: u64,
    term: u64,
    at: Zxid,
}

/// The log of one member; the picture above shows its indexes.
#[derive(Clone, Debug, Hash)]
pub struct Log {
    /// The last entry that is not in memory: `entries` begins behind it.
    base: Mark,
    entries: VecDeque<Entry>,
    /// The last entry that this member knows to be committed.
    committed: u64,
    /// The last entry that was given to the service, if it was an item.
    delivered: u64,
    /// Bytes of the entries in memory that are delivered. They stay for followers that are behind.
    delivered_bytes: usize,
    /// How many those are, with each item of an entry counted.
    delivered_weight: u64,
    /// Bytes of the entries that are not committed, which a leader bounds.
    uncommitted_bytes: usize,
    /// Every configuration since the beginning of the log on the disk, by the entry that brought
    /// it. The last is in force; the earlier ones are needed when entries are cut or a state is
    /// sent.
    configurations: VecDeque<(u64, Arc<Configuration>)>,
    /// The last entry before the log on the disk.
    disk_base: u64,
    /// Later positions at which the log on the disk may begin once a stored state has reached them.
    /// They are kept since the entries themselves are no longer in memory then.
    marks: Marks<Mark>,
    /// Which delivered entries stay in memory.
    pub retention: Retention,
    names: fn(&[u8]) -> Option<Configuration>,
}

/// What a member has at its start to make its log of, and the limits of what that keeps in memory.
struct Parts {
    /// Where the log on the disk begins.
    base: Base,
    /// The slots behind that, without a gap.
    slots: Vec<Slot>,
    /// Up to where the service's state goes.
    applied: Zxid,
    /// Which delivered entries stay in memory.
    retention: Retention,
    /// Finds the new members in an item that changes them.
    names: fn(&[u8]) -> Option<Configuration>,
}

/// What the disk of a member holds of its log.
pub struct Stored {
    /// Where the log may begin.
    pub bases: Vec<Base>,
    /// The slots by index, without a gap.
    pub slots: Vec<Slot>,
    /// Up to where the service's state goes.
    pub applied: Zxid,
}

impl Log {
    /// The log with which a member starts. Without one on the disk it begins with the members
    /// `initial`.
    ///
    /// # Errors
    /// If the slots do not follow one another, or something in them cannot be read.
    pub fn open(
        Stored { bases, slots, applied }: Stored,
        initial: &Configuration,
        limits: Limits,
        names: fn(&[u8]) -> Option<Configuration>,
        journal: &mut Persisted,
        out: &mut Vec<Output>,
    ) -> Result<Log, String> {
        let InForce { base, slots, void } = in_force(bases, slots, applied);
        if let Some(from) = void {
            // The old slots must go now: at the next start they would make new ones behind them
            // void.
            journal.persist(Record::Cut { from }, out);
        }
        let base = base.unwrap_or_else(|| {
            let mut configuration = Vec::new();
            initial.encode(&mut configuration);
            let configuration = configuration.into();
            let base = Base { index: 0, period: 0, at: applied, configuration };
            journal.persist(Record::Base(base.clone()), out);
            base
        });
        Log::recover(Parts { base, slots, applied, retention: limits.retention(), names })
    }

    /// The log that the disk holds. What the service's state holds was committed; of the entries
    /// behind that only a leader can tell.
    ///
    /// # Errors
    /// If the slots do not follow one another, or something in them cannot be read.
    fn recover(parts: Parts) -> Result<Log, String> {
        let Parts { base, slots, applied, retention, names } = parts;
        let Base { index, period: term, at, configuration } = base;
        let configuration = Configuration::decode(&configuration).map_err(|e| e.to_string())?;
        let mark = Mark { index, term, at };
        let mut log = Log {
            base: mark,
            entries: VecDeque::new(),
            committed: index,
            delivered: index,
            delivered_bytes: 0,
            delivered_weight: 0,
            uncommitted_bytes: 0,
            configurations: [(index, Arc::new(configuration))].into(),
            disk_base: index,
            marks: Marks::default(),
            retention,
            names,
        };
        for slot in slots {
            if slot.index != log.last_index() + 1 {
                return Err(format!("slot {} behind {}", slot.index, log.last_index()));
            }
            let entry =
                Entry::of(&slot).map_err(|error| format!("slot {}: {error}", slot.index))?;
            log.push(entry);
        }
        if log.last_at() < applied {
            return Err(format!("the state is at {applied}, the log ends at {}", log.last_at()));
        }
        // Several slots can have the state's zxid: the first is the item itself, and the no-ops and
        // configurations behind it were perhaps never committed.
        let held = log.entries.partition_point(|entry| entry.at < applied);
        if applied > at && held < log.entries.len() {
            let held = index + held as u64 + 1;
            log.commit(held);
            // A state may end among the items of an entry. That one is delivered again, and the
            // service passes over what it has.
            log.deliver_silently(held - u64::from(log.at(held) > applied));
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
        self.at(self.committed)
    }

    /// The bytes of the entries that are not committed.
    pub fn uncommitted_bytes(&self) -> usize {
        self.uncommitted_bytes
    }

    /// How many entries there are in memory up to this one, itself included.
    fn offset(&self, index: u64) -> usize {
        (index - self.base.index) as usize
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        let offset = index.checked_sub(self.base.index + 1)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// The term of an entry; `None` if it is compacted away, or not there.
    #[inline]
    pub fn term(&self, index: u64) -> Option<u64> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.entry(index).map(|entry| entry.term)
    }

    /// The zxid at an entry; that of the base if the entry is not in memory.
    pub fn at(&self, index: u64) -> Zxid {
        self.entry(index).map_or(self.base.at, |entry| entry.at)
    }

    /// Entries from this index on.
    pub fn entries_from(&self, index: u64) -> impl Iterator<Item = &Entry> {
        let offset = index.saturating_sub(self.base.index + 1);
        self.entries.range(usize::try_from(offset).unwrap_or(usize::MAX).min(self.entries.len())..)
    }

    /// The last entry that is durable on this member's disk.
    pub fn durable_index(&self, journal: &Persisted) -> u64 {
        // Records are durable in their order, and all but the last ones are: the search begins
        // there.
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

    /// The configuration in force, and the entry that brought it.
    #[inline]
    pub fn configuration(&self) -> (u64, &Arc<Configuration>) {
        let (index, configuration) = self.configurations.back().expect("the base has one");
        (*index, configuration)
    }

    /// The configuration that was in force at an entry.
    pub fn configuration_at(&self, index: u64) -> &Arc<Configuration> {
        let behind = self.configurations.partition_point(|(from, _)| *from <= index);
        &self.configurations[behind - 1].1
    }

    /// The new members, if this item changes them.
    pub fn named(&self, item: &[u8]) -> Option<Configuration> {
        (self.names)(item)
    }

    /// Whether a log that ends so is at least as new as this one: the later term wins, and in the
    /// same term the longer log (dissertation, section 3.6.1).
    pub fn is_up_to_date(&self, last_term: u64, last_index: u64) -> bool {
        (last_term, last_index) >= (self.last_term(), self.last_index())
    }

    /// The last entry up to `from` whose term is not later than `term`, and that entry's term.
    ///
    /// Another log that has an entry of `term` at `from` can agree with this one only up to there.
    /// `None` if that is compacted away.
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

    /// The last entry that is not in memory, and its term. It was committed.
    pub fn base(&self) -> (u64, u64) {
        (self.base.index, self.base.term)
    }

    /// Appends an entry, and has the host write it to the disk.
    pub fn append(&mut self, mut entry: Entry, journal: &mut Persisted, out: &mut Vec<Output>) {
        let slot = entry.slot(self.last_index() + 1);
        entry.lsn = journal.persist(Record::Slot(slot), out);
        self.push(entry);
    }

    #[inline(always)] // it would be copied once more, and this is the path of every entry
    fn push(&mut self, entry: Entry) {
        let index = self.last_index() + 1;
        match &entry.payload {
            Payload::NoOp | Payload::Items(_) => {}
            Payload::Item(item) => {
                let (_, now) = self.configuration();
                // Proposers refuse a change while one is under way.
                if let Some(target) = (self.names)(item).filter(|_| !now.is_joint()) {
                    let next = Arc::new(now.enter(&target));
                    self.configurations.push_back((index, next));
                }
            }
            Payload::Configuration(configuration) => {
                self.configurations.push_back((index, Arc::clone(configuration)));
            }
        }
        self.uncommitted_bytes += entry.payload.len();
        self.entries.push_back(entry);
    }

    /// Removes every entry from this index on, and with them the configurations that they brought.
    pub fn cut(&mut self, from: u64, journal: &mut Persisted, out: &mut Vec<Output>) {
        assert!(from > self.committed, "what is committed is never cut");
        journal.persist(Record::Cut { from }, out);
        let kept = usize::try_from(from - self.base.index - 1).expect("in memory");
        let cut: usize = self.entries.drain(kept..).map(|entry| entry.payload.len()).sum();
        self.uncommitted_bytes -= cut;
        while self.configurations.pop_back_if(|(index, _)| *index >= from).is_some() {}
    }

    /// Notes that everything up to this entry is committed. The log must hold it.
    pub fn commit(&mut self, upto: u64) {
        assert!(upto <= self.last_index(), "only what is there is committed");
        if self.committed < upto {
            // They are in memory until they are delivered.
            let newly = self.offset(self.committed)..self.offset(upto);
            let bytes: usize = self.entries.range(newly).map(|entry| entry.payload.len()).sum();
            self.uncommitted_bytes -= bytes;
            self.committed = upto;
        }
    }

    /// Gives the service what is committed and not delivered yet. An item still waits for its own
    /// record: a quorum of the others may have it before this member's disk does.
    pub fn deliver(&mut self, journal: &Persisted, out: &mut Vec<Output>) {
        let due = self.offset(self.delivered)..self.offset(self.committed);
        self.delivered = self.committed;
        out.reserve(due.len());
        for entry in self.entries.range_mut(due) {
            let context = entry.context.take();
            self.delivered_bytes += entry.payload.len();
            self.delivered_weight += entry.payload.weight();
            let (at, after) = (entry.at, entry.lsn);
            match &entry.payload {
                Payload::Item(item) => {
                    out.push(Output::Deliver { at, context, item: item.clone(), after });
                }
                Payload::Items(items) => deliver_each(items, at, context, after, out),
                Payload::NoOp | Payload::Configuration(_) => {}
            }
        }
        self.trim(journal);
    }

    fn deliver_silently(&mut self, upto: u64) {
        while self.delivered < upto {
            self.delivered += 1;
            let entry = self.entry(self.delivered).expect("it was counted");
            let (bytes, weight) = (entry.payload.len(), entry.payload.weight());
            self.delivered_bytes += bytes;
            self.delivered_weight += weight;
        }
    }

    /// The service is told no outcome of what it has proposed and what is not delivered yet: when
    /// this member stops leading, that is unknown.
    pub fn forget_contexts(&mut self) {
        let delivered = (self.delivered - self.base.index) as usize;
        self.entries.range_mut(delivered..).for_each(|entry| entry.context = None);
    }

    /// Drops delivered entries from memory beyond the limits of [`crate::Limits`].
    fn trim(&mut self, journal: &Persisted) {
        while let Some(first) = self.entries.front().filter(|_| self.delivered > self.base.index)
            && let rest = self.delivered_weight - first.payload.weight()
            && self.retention.lets_go(self.base.index + 1, rest, self.delivered_bytes)
            && let Some(entry) = self.entries.pop_front_if(|entry| entry.lsn <= journal.durable)
        {
            self.delivered_bytes -= entry.payload.len();
            self.delivered_weight = rest;
            self.base = Mark { index: self.base.index + 1, term: entry.term, at: entry.at };
            let last = self.marks.last().map_or(self.disk_base, |mark| mark.index);
            if self.base.index >= last + MARK_EVERY.min(self.retention.entries as u64 + 1) {
                self.marks.push(self.base);
            }
        }
        self.retention.needed_behind = None;
        if self.entries.capacity() > 4 * self.entries.len().max(SPARE_ENTRIES) {
            self.entries.shrink_to(SPARE_ENTRIES);
        }
    }

    /// The service has stored its state up to this zxid, so the log on the disk may begin at the
    /// last mark that the state covers.
    pub fn checkpointed(&mut self, at: Zxid, journal: &mut Persisted, out: &mut Vec<Output>) {
        let Some(mark) = self.marks.take_reached(|mark| mark.at <= at) else { return };
        let configuration = Arc::clone(self.configuration_at(mark.index));
        self.disk_base = mark.index;
        persist_base(mark, &configuration, journal, out);
        while self.configurations.get(1).is_some_and(|(index, _)| *index <= mark.index) {
            self.configurations.pop_front();
        }
    }

    /// Where the log goes on behind this member's state, if that is sent to a follower now: at the
    /// last entry that is delivered and durable, since the service may have applied no more.
    pub fn sendable(&self, journal: &Persisted) -> (u64, u64, Zxid, Arc<Configuration>) {
        let index = self.delivered.min(self.durable_index(journal));
        let term = self.term(index).expect("what is delivered and not durable is in memory");
        (index, term, self.at(index), Arc::clone(self.configuration_at(index)))
    }

    /// Writes where the log will begin once the state that is coming is durable. Until then the old
    /// log counts, so a crash leaves either the old log and state or the new ones.
    pub fn announce(
        (index, term, at): (u64, u64, Zxid),
        configuration: &Configuration,
        journal: &mut Persisted,
        out: &mut Vec<Output>,
    ) {
        journal.persist(Record::Announced(base_of(Mark { index, term, at }, configuration)), out);
    }

    /// The state from the leader is installed: the log begins anew behind it, and is empty.
    pub fn restart(
        &mut self,
        (index, term, at): (u64, u64, Zxid),
        configuration: Arc<Configuration>,
        journal: &mut Persisted,
        out: &mut Vec<Output>,
    ) {
        assert!(index >= self.committed, "a state never goes back");
        if self.last_index() > index {
            // The journal keeps what goes on from the state, and the leader will send it again.
            journal.persist(Record::Cut { from: index + 1 }, out);
        }
        self.base = Mark { index, term, at };
        self.entries.clear();
        self.marks.clear();
        (self.committed, self.delivered, self.disk_base) = (index, index, index);
        (self.delivered_bytes, self.delivered_weight, self.uncommitted_bytes) = (0, 0, 0);
        self.configurations = [(index, configuration)].into();
    }
}

fn deliver_each(
    items: &Items,
    last: Zxid,
    first: Option<Context>,
    after: Lsn,
    out: &mut Vec<Output>,
) {
    out.reserve(items.count() as usize);
    for (number, (at, item)) in (0..).zip(items.ending_at(last)) {
        let context = first.map(|first| Context(first.0 + number));
        out.push(Output::Deliver { at, context, item: items.bytes().slice_ref(item), after });
    }
}

fn persist_base(
    mark: Mark,
    configuration: &Configuration,
    journal: &mut Persisted,
    out: &mut Vec<Output>,
) {
    journal.persist(Record::Base(base_of(mark, configuration)), out);
}

fn base_of(mark: Mark, configuration: &Configuration) -> Base {
    let mut bytes = Vec::new();
    configuration.encode(&mut bytes);
    let Mark { index, term: period, at } = mark;
    Base { index, period, at, configuration: bytes.into() }
}

/// Room for so many entries stays when a member has caught up; the rest is given back.
const SPARE_ENTRIES: usize = 1 << 15;
/// A mark is kept for every so many entries: so much more than needed may stay on the disk.
const MARK_EVERY: u64 = 1024;

#[cfg(test)]
mod tests;
