//! A disk: what is written becomes durable in order, when it is synced; the rest a crash loses.
//!
//! A log can begin behind a state from another member. Such a base is announced before the state
//! comes, and counts once the state is installed. If a crash comes in between, the next start finds
//! out whether it counts.

use base::{Lsn, Zxid};
use broadcast::{Base, Item, LinkId, Log, Record, Slot};
use std::collections::{BTreeMap, VecDeque};

/// The disk of one member: a journal of records, and one state.
#[derive(Clone, Default)]
pub struct Disk {
    /// Whether nothing becomes durable by itself, but only by [`Room::sync`](crate::Room::sync).
    pub held: bool,
    written: VecDeque<Written>,
    registers: BTreeMap<&'static str, i64>,
    /// Where the log begins.
    base: Option<Base>,
    /// Where it will begin once a state is there that is to come.
    announced: Option<Base>,
    slots: Vec<Slot>,
    /// The last durable snapshot of the state.
    pub(crate) state: Vec<(Zxid, Item)>,
    at: Zxid,
    is_lost: bool,
}

#[derive(Clone)]
enum Written {
    Record(Lsn, Record),
    State { state: Vec<(Zxid, Item)>, link: LinkId, at: Zxid },
}

/// What a sync came to.
#[derive(Default)]
pub(crate) struct Synced {
    pub(crate) upto: Option<Lsn>,
    pub(crate) installed: Vec<(LinkId, Zxid)>,
}

impl Disk {
    /// A durable number of the engine's; 0 if it was never written.
    #[must_use]
    pub fn register(&self, name: &str) -> i64 {
        self.registers.get(name).copied().unwrap_or(0)
    }

    /// Where the log begins, and where a state that was announced would make it begin. An engine that
    /// starts finds out which of them counts for the state at [`Disk::applied`].
    #[must_use]
    pub fn bases(&self) -> Vec<Base> {
        self.base.iter().chain(&self.announced).cloned().collect()
    }

    /// The durable slots of the log.
    #[must_use]
    pub fn slots(&self) -> &[Slot] {
        &self.slots
    }

    /// The position of the durable state.
    #[must_use]
    pub const fn applied(&self) -> Zxid {
        self.at
    }

    /// Whether the member had another disk before, lost it ([`Room::lose_disk`]), and is not readmitted.
    ///
    /// [`Room::lose_disk`]: crate::Room::lose_disk
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.registers.get("lost").map_or(self.is_lost, |lost| *lost != 0)
    }

    /// Everything that is durable, as a server gives it to its engine.
    #[must_use]
    pub fn log(&self) -> Log {
        let registers = self.registers.iter().map(|(name, value)| ((*name).to_owned(), *value));
        let (base, slots) = (self.base.clone(), self.slots.clone());
        Log {
            registers: registers.collect(),
            base,
            slots,
            applied: self.at,
            is_lost: self.is_lost(),
        }
    }

    /// The index of the last durable slot, or of the base if there is none behind it.
    #[must_use]
    pub fn last(&self) -> u64 {
        let slot = self.slots.last().map(|slot| slot.index);
        slot.or(self.base.as_ref().map(|base| base.index)).unwrap_or(0)
    }

    /// Whether the durable log, or the state, holds this slot.
    #[must_use]
    pub fn holds(&self, index: u64, period: u64) -> bool {
        self.base.as_ref().is_some_and(|base| index <= base.index) || self.has_slot(index, period)
    }

    fn has_slot(&self, index: u64, period: u64) -> bool {
        self.slots.iter().any(|slot| slot.index == index && slot.period == period)
    }

    /// How many writes are not durable yet.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.written.len()
    }

    /// Begins with a state from elsewhere, and with these registers.
    pub fn begin(
        &mut self,
        base: Base,
        registers: impl IntoIterator<Item = (&'static str, i64)>,
        state: Vec<(Zxid, Item)>,
    ) {
        self.registers = registers.into_iter().collect();
        (self.at, self.state) = (base.at, state);
        self.base = Some(base);
    }

    pub(crate) fn write(&mut self, lsn: Lsn, record: Record) {
        self.written.push_back(Written::Record(lsn, record));
    }

    pub(crate) fn store(&mut self, state: Vec<(Zxid, Item)>, link: LinkId, at: Zxid) {
        self.written.push_back(Written::State { state, link, at });
    }

    pub(crate) fn has_state(&self, of: LinkId) -> bool {
        let is_state = |w: &Written| matches!(w, Written::State { link, .. } if *link == of);
        self.written.iter().any(is_state)
    }

    /// Makes the next writes durable. The registers of these names must only grow.
    pub(crate) fn sync(&mut self, count: usize, growing: &[&str]) -> Synced {
        let mut synced = Synced::default();
        let count = count.min(self.written.len());
        for written in self.written.drain(..count).collect::<Vec<_>>() {
            match written {
                Written::Record(lsn, record) => {
                    assert!(Some(lsn) > synced.upto, "an lsn is never used twice");
                    synced.upto = Some(lsn);
                    self.take(record, growing);
                }
                Written::State { state, link, at } => {
                    self.install(state, at);
                    synced.installed.push((link, at));
                }
            }
        }
        synced
    }

    /// Loses what is not durable, but for the first `kept` records.
    pub(crate) fn crash(&mut self, kept: usize, growing: &[&str]) {
        let kept = kept.min(self.written.len());
        // A state is whole or not there: it counts when it was synced.
        for written in self.written.drain(..).take(kept).collect::<Vec<_>>() {
            let Written::Record(_, record) = written else { break };
            self.take(record, growing);
        }
        self.held = false;
    }

    /// Everything is gone, and the member knows that there was something.
    pub(crate) fn lose(&mut self) {
        *self = Disk { is_lost: true, ..Disk::default() };
    }

    /// The member stores its own state.
    pub(crate) fn checkpoint(&mut self, state: &[(Zxid, Item)]) -> Zxid {
        self.state = state.to_vec();
        self.at = state.last().map_or(self.at, |(at, _)| *at);
        self.at
    }

    /// A member has started from what is here. If the announced base counts, it does so for good.
    pub(crate) fn started(&mut self) {
        let index = self.base.as_ref().map(|base| base.index);
        let announced = self.announced.take();
        if let Some(base) = announced.filter(|base| base.at <= self.at && Some(base.index) > index)
        {
            self.begin_behind(base);
        }
    }

    /// A state from another member takes the place of this one's.
    fn install(&mut self, state: Vec<(Zxid, Item)>, at: Zxid) {
        (self.state, self.at) = (state, at);
        let announced = self.announced.take().filter(|base| base.at == at);
        self.begin_behind(announced.expect("a state is announced before it comes"));
    }

    /// The log begins behind another member's state. The slots behind it stay if the log holds the
    /// slot at which it begins; otherwise they belong to another history, and all are void.
    fn begin_behind(&mut self, base: Base) {
        let stay = self.has_slot(base.index, base.period);
        self.slots.retain(|slot| stay && slot.index > base.index);
        self.base = Some(base);
    }

    fn take(&mut self, record: Record, growing: &[&str]) {
        match record {
            Record::Register { name, value } => {
                let old = self.registers.insert(name, value).unwrap_or(0);
                assert!(!growing.contains(&name) || old < value, "{name} only grows");
            }
            Record::Slot(slot) => {
                let last = self.last();
                assert!(slot.index == last + 1, "{slot:?} behind {last}");
                self.slots.push(slot);
            }
            Record::Cut { from } => self.slots.retain(|slot| slot.index < from),
            Record::Base(base) => {
                assert!(base.at <= self.at, "{base:?} without a state: that is at {}", self.at);
                self.slots.retain(|slot| slot.index > base.index);
                self.base = Some(base);
            }
            Record::Announced(base) => self.announced = Some(base),
            Record::Entry { .. } | Record::Truncate { .. } | Record::Text { .. } => {
                panic!("engines in the room keep slots")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Disk;
    use base::{Lsn, Zxid};
    use broadcast::{Base, LinkId, Record, Slot, SlotKind};
    use bytes::Bytes;

    /// Slots 1 to 5 of period 1. The state from elsewhere is at 9, behind slot 3 of a period.
    fn announced(period: u64) -> Disk {
        let mut disk = Disk::default();
        for index in 1..=5 {
            let (at, kind, body) = (Zxid::ZERO, SlotKind::Control, Bytes::new());
            let slot = Slot { index, period: 1, at, kind, body };
            disk.write(Lsn(index), Record::Slot(slot));
        }
        let base = Base { index: 3, period, at: Zxid(9), configuration: Bytes::new() };
        disk.write(Lsn(6), Record::Announced(base));
        disk.sync(usize::MAX, &[]);
        disk
    }

    fn indexes(disk: &Disk) -> Vec<u64> {
        disk.slots().iter().map(|slot| slot.index).collect()
    }

    #[test]
    fn slots_behind_a_state_stay_if_the_log_holds_what_it_ends_with() {
        for (period, left, last) in [(1, vec![4, 5], 5), (2, vec![], 3)] {
            let mut disk = announced(period);
            assert_eq!(indexes(&disk), [1, 2, 3, 4, 5], "the state is still to come");
            disk.store(Vec::new(), LinkId(1), Zxid(9));
            disk.sync(usize::MAX, &[]);
            assert_eq!((indexes(&disk), disk.last()), (left, last), "slot 3 of period {period}");
        }
    }

    #[test]
    fn a_start_finds_out_whether_an_announced_base_counts() {
        let mut disk = announced(1);
        disk.started();
        assert_eq!(indexes(&disk), [1, 2, 3, 4, 5], "its state never came");
        assert!(disk.bases().is_empty());
        let mut disk = announced(1);
        disk.checkpoint(&[(Zxid(9), Bytes::new())]);
        disk.started();
        assert_eq!(indexes(&disk), [4, 5], "the member has come there by itself");
    }

    #[test]
    fn a_register_that_must_grow_may_not_stay_as_it_is() {
        let twice = |growing: &[&str]| {
            let mut disk = Disk::default();
            for lsn in [1, 2] {
                disk.write(Lsn(lsn), Record::Register { name: "term", value: 7 });
            }
            disk.sync(usize::MAX, growing);
            disk.register("term")
        };
        assert_eq!(twice(&[]), 7);
        assert!(std::panic::catch_unwind(|| twice(&["term"])).is_err());
    }
}
