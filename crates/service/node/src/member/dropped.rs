//! Keeps a copy of the entries that a member with a journal of slots may have applied before its
//! restart, when its engine drops them.
//!
//! A running member knows which entries are committed, and stops if its leader lacks one. That
//! knowledge is not stored. After a restart, a dropped entry is normally one that was never
//! committed, but it may be the only copy of an acknowledged write if other members have lost data.

use super::Member;
use crate::contract::Output;
use crate::shared::Shared;
use base::Zxid;
use broadcast::{Log, Record};
use trace::{Ensemble, Event, Notice};

/// The last slot with a transaction that the journal had at the start, and still has.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecoveredEnd {
    index: u64,
    period: u64,
    at: Zxid,
}

impl RecoveredEnd {
    pub(super) fn of(log: &Log) -> Option<RecoveredEnd> {
        let slot = log.slots.iter().rfind(|slot| slot.entries().next().is_some())?;
        Some(RecoveredEnd { index: slot.index, period: slot.period, at: slot.at })
    }
}

impl<S: Shared> Member<S> {
    /// Has the host keep a copy if this record removes slots that the journal had at the start.
    #[cold]
    pub(super) fn keep_dropped(&mut self, record: &Record, out: &mut Vec<Output>) {
        let Some(end) = self.recovered_end else { return };
        let kept = if let Record::Cut { from } = record {
            (*from <= end.index).then(|| from - 1)
        } else if let Record::Announced(base) = record {
            // Periods never decrease along a log, so this snapshot is from another history.
            (base.index <= end.index && base.period > end.period).then_some(0)
        } else {
            None
        };
        let Some(kept) = kept else { return };
        self.recovered_end = Some(RecoveredEnd { index: kept, ..end });
        let (lsn, name, value) = (self.persisted, broadcast::DROPPED_AFTER, kept.cast_signed());
        out.push(Output::Register { lsn, name, value });
        let after = self.shared.read(tree::Tree::last_zxid);
        let notice = Notice::Dropped { after, last: end.at, committed: false };
        self.events.push(Event::Ensemble(Ensemble::Notice(notice)));
    }
}
