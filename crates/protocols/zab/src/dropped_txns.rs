//! Transactions that a member has applied and its leader lacks. The member asks the host to keep a
//! copy before it drops them, and logs that.
//!
//! After a crash these are normally proposals that were never committed, because a member applies
//! its whole log at startup. But if other members have lost data, they may be the only copy of
//! acknowledged writes. A member that has restarted cannot tell the difference.
//!
//! TRUNC says where the histories part, and SNAP does not. Members therefore remember where their
//! history has moved on to each recent epoch, and the leader reports that with LEADERINFO. The end
//! of the history with which the leader was elected shows the same for the leader's own epoch.
//! Deviation: ZooKeeper drops the transactions without a trace.

use crate::core::{CommonMemberState, emit_event};
use base::Zxid;
use broadcast::{DROPPED_AFTER, Output, Record};
use trace::{EnsembleEvent as Event, OperatorNotice};

/// What a member needs to notice that it drops transactions.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct DroppedTxnTracker {
    /// The starts of recent epochs, oldest first. Some may be missing.
    pub(crate) epoch_starts: Vec<EpochStart>,
    is_unstored: bool,
    /// The last transactions of which the host has kept a copy: after the first zxid, up to the
    /// second.
    backed_up: Option<(Zxid, Zxid)>,
}

impl DroppedTxnTracker {
    pub(crate) fn new(epoch_starts: Vec<EpochStart>) -> DroppedTxnTracker {
        DroppedTxnTracker { epoch_starts, ..DroppedTxnTracker::default() }
    }
}

/// An epoch of a history. The history has no entry between the zxid `after` and that epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EpochStart {
    pub(crate) epoch: i64,
    pub(crate) after: Zxid,
}

impl CommonMemberState {
    /// Has the host keep the applied transactions after this zxid, if there are any. Call it before
    /// they are truncated or replaced.
    pub(crate) fn back_up_dropped_txns(&mut self, after: Zxid, out: &mut Vec<Output>) {
        let last = self.history.committed_zxid().min(self.history.last_entry_zxid());
        let drops = self.stores_ensemble_state()
            && self.has_entries()
            && after < last
            && last.counter() > 0;
        // A snapshot transfer may fail and be repeated many times.
        let covers = |(from, to)| from <= after && to == last;
        if !drops || self.dropped_txns.backed_up.is_some_and(covers) {
            return;
        }
        self.dropped_txns.backed_up = Some((after, last));
        self.history.persist_record(Record::Register { name: DROPPED_AFTER, value: after.0 }, out);
        emit_event(
            Event::Notice(OperatorNotice::Dropped { after, last, committed: self.has_served }),
            out,
        );
    }

    /// As [`CommonMemberState::back_up_dropped_txns`], before the snapshot of the leader of
    /// `epoch`, who has reported these starts.
    pub(crate) fn back_up_replaced_txns(
        &mut self,
        epoch: i64,
        starts: &[EpochStart],
        out: &mut Vec<Output>,
    ) {
        let own = i64::from(self.history.last_zxid().epoch());
        let latest = EpochStart { epoch, after: self.elected_vote.zxid };
        if let Some(next) = starts.iter().chain([&latest]).find(|start| start.epoch > own) {
            self.back_up_dropped_txns(next.after, out);
        }
    }

    /// Remembers that this established leader's epoch follows its present history.
    pub(crate) fn record_epoch_start(&mut self, epoch: i64) {
        let after = self.history.last_entry_zxid();
        let mut starts = std::mem::take(&mut self.dropped_txns.epoch_starts);
        starts.retain(|start| start.after < after);
        starts.push(EpochStart { epoch, after });
        self.adopt_epoch_starts(starts);
    }

    /// Adopts the starts of an established leader's history.
    pub(crate) fn adopt_epoch_starts(&mut self, mut starts: Vec<EpochStart>) {
        if self.stores_ensemble_state() {
            starts.drain(..starts.len().saturating_sub(STARTS_MAX));
            (self.dropped_txns.epoch_starts, self.dropped_txns.is_unstored) = (starts, true);
        }
    }

    /// Persists the starts if they have changed.
    pub(crate) fn store_epoch_starts(&mut self, out: &mut Vec<Output>) {
        if std::mem::take(&mut self.dropped_txns.is_unstored) {
            self.store_ensemble_state(out);
        }
    }
}

/// The number of epochs whose start is remembered. Epochs without entries do not count.
const STARTS_MAX: usize = 32;
