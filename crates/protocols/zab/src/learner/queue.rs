//! Proposals received during synchronization that are not in the log yet.
//!
//! Invariant: the proposals have no gaps. Commits arrive in proposal order, so the committed
//! proposals are a prefix of the queue. `decided` is the length of that prefix.

use super::StopFollowingReason;
use crate::history::is_direct_successor;
use base::Zxid;
use broadcast::ItemBytes;
use std::collections::VecDeque;

/// The queue, oldest first.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct SyncProposalQueue {
    items: VecDeque<(Zxid, ItemBytes)>,
    decided: usize,
    last: Option<Zxid>,
}

impl SyncProposalQueue {
    /// Adds a proposal. `after` is the end of the history, and the first proposal in the queue must
    /// directly follow it.
    pub(super) fn push(
        &mut self,
        after: Zxid,
        at: Zxid,
        item: ItemBytes,
    ) -> Result<(), StopFollowingReason> {
        let last = self.last.unwrap_or(after);
        if !is_direct_successor(last, at) {
            return Err(format!("proposal {at} does not follow {last}"));
        }
        self.last = Some(at);
        self.items.push_back((at, item));
        Ok(())
    }

    /// Marks the next uncommitted proposal as committed. Its zxid must be `at`.
    pub(super) fn mark_committed(&mut self, at: Zxid) -> Result<(), StopFollowingReason> {
        match self.items.get(self.decided) {
            Some((next, _)) if *next == at => {
                self.decided += 1;
                Ok(())
            }
            Some((next, _)) => Err(format!("commit of {at}, but {next} is next")),
            None => Err(format!("commit of {at}, which was not proposed")),
        }
    }

    /// The oldest proposal, if it is committed.
    pub(super) fn first_committed(&self) -> Option<&(Zxid, ItemBytes)> {
        self.items.front().filter(|_| self.decided > 0)
    }

    /// Removes the oldest proposal, if it is committed.
    pub(super) fn pop_committed(&mut self) -> Option<(Zxid, ItemBytes)> {
        self.decided = self.decided.checked_sub(1)?;
        self.items.pop_front()
    }

    /// Removes the oldest proposal. The caller must first remove all committed proposals.
    pub(super) fn pop(&mut self) -> Option<(Zxid, ItemBytes)> {
        debug_assert!(self.decided == 0, "decided ones come first");
        self.items.pop_front()
    }
}
