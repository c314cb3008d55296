//! Keeps a copy of the entries that a member with a journal of slots may have applied before its
//! restart, when its engine drops them.
//!
//! A running member knows which entries are committed, and stops if its leader lacks one. That
//! knowledge is not stored. After a restart, a dropped entry is normally one that was never
//! committed, but it may be the only copy of an acknowledged write if other members have lost data.

use super::Member;
use crate::contract::Output;
use crate::shared::SharedTreeAccess;
use base::Zxid;
use broadcast::{LogBase, RecoveredJournal};
use trace::{EnsembleEvent, Event, OperatorNotice};

/// The last slot with a transaction that the journal had at the start, and still has.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastRecoveredSlot {
    index: u64,
    period: u64,
    at: Zxid,
}

impl LastRecoveredSlot {
    pub(super) fn from_log(journal: &RecoveredJournal) -> Option<LastRecoveredSlot> {
        let slot = journal.slots.iter().rfind(|slot| slot.entries().next().is_some())?;
        Some(LastRecoveredSlot { index: slot.index, period: slot.period, at: slot.at })
    }
}

impl<S: SharedTreeAccess> Member<S> {
    /// Call it before the slots from the index `from` on are removed.
    #[cold]
    pub(super) fn back_up_before_truncate(&mut self, from: u64, out: &mut Vec<Output>) {
        if let Some(end) = self.recovered_end.filter(|end| from <= end.index) {
            self.back_up_slots_after(from - 1, end, out);
        }
    }

    /// Call it before a snapshot with this base is received.
    #[cold]
    pub(super) fn back_up_before_snapshot(&mut self, base: &LogBase, out: &mut Vec<Output>) {
        // Periods never decrease along a log, so such a snapshot is from another history.
        let differs = |end: &LastRecoveredSlot| base.index <= end.index && base.period > end.period;
        if let Some(end) = self.recovered_end.filter(differs) {
            self.back_up_slots_after(0, end, out);
        }
    }

    /// Has the host keep a copy of the slots after the index `kept`.
    fn back_up_slots_after(&mut self, kept: u64, end: LastRecoveredSlot, out: &mut Vec<Output>) {
        self.recovered_end = Some(LastRecoveredSlot { index: kept, ..end });
        let (lsn, name, value) = (self.persisted, broadcast::DROPPED_AFTER, kept.cast_signed());
        out.push(Output::Register { lsn, name, value });
        let after = self.shared.read(tree::Tree::last_zxid);
        let notice = OperatorNotice::Dropped { after, last: end.at, committed: false };
        self.events.push(Event::Ensemble(EnsembleEvent::Notice(notice)));
    }
}
