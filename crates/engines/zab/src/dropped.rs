//! Transactions that a member has applied and its leader lacks. The member asks the host to keep a
//! copy before it drops them, and logs that.
//!
//! After a crash these are normally proposals that were never committed, because a member applies
//! its whole log at startup. But if other members have lost data, they may be the only copy of
//! acknowledged writes. A member that has restarted cannot tell the difference.
//!
//! TRUNC says where the histories part, and SNAP does not. A leader therefore adds that zxid to
//! SNAP if its entries in memory show it. Otherwise the learner goes by the end of the history with
//! which the leader was elected. Deviation: ZooKeeper drops the transactions without a trace.

use crate::core::{Core, tell};
use crate::suffix;
use base::Zxid;
use broadcast::{Output, Record};
use trace::{Ensemble as Event, Notice};

/// The register with which the engine asks the host to keep a copy of all transactions after a
/// zxid. It is not read at startup. Only a member with
/// [`Safeguards::with_ensemble_state`](crate::Safeguards::with_ensemble_state) sets it.
pub const DROPPED_AFTER: &str = "droppedAfter";

impl Core {
    /// Has the host keep the applied transactions after this zxid, if there are any. Call it before
    /// they are truncated or replaced.
    pub(crate) fn keep_dropped(&mut self, after: Zxid, out: &mut Vec<Output>) {
        let last = self.history.committed().min(self.history.last_entry());
        let drops = self.keeps_state() && self.has_entries() && after < last && last.counter() > 0;
        // A snapshot transfer may fail and be repeated many times.
        if !drops || self.kept.replace((after, last)) == Some((after, last)) {
            return;
        }
        self.history.persist(Record::Register { name: DROPPED_AFTER, value: after.0 }, out);
        tell(Event::Notice(Notice::Dropped { after, last, committed: self.has_served }), out);
    }

    /// As [`Core::keep_dropped`], before the snapshot of the leader of `epoch`. `data` is that of
    /// the SNAP packet.
    pub(crate) fn keep_replaced(&mut self, epoch: i64, data: Option<&[u8]>, out: &mut Vec<Output>) {
        let told = data.and_then(|data| suffix::split(data, MARKER)?.1.parse().ok()).map(Zxid);
        let is_older = i64::from(self.history.last().epoch()) < epoch;
        if let Some(after) = told.or(is_older.then_some(self.elected.zxid)) {
            self.keep_dropped(after, out);
        }
    }

    /// The data of SNAP for a learner whose history ends at `end`: the last zxid that both have, if
    /// this member's history is known to lack `end`.
    pub(crate) fn snap_data(&self, end: Zxid) -> Option<Vec<u8>> {
        let entries = self.history.entries().iter().map(|entry| entry.at);
        let common = std::iter::once(self.history.before()).chain(entries).rfind(|at| *at <= end);
        let common = common.filter(|common| *common < end && self.keeps_state())?;
        let mut data = Vec::new();
        suffix::put(&mut data, MARKER, &common.0.to_string());
        Some(data)
    }
}

const MARKER: [u8; 4] = *b"\xf5QDR";
