//! Decides when a member without a quorum may serve reads.

use super::Member;
use crate::shared::SharedTreeAccess;
use base::Time;
use tree::Tree;

impl<S: SharedTreeAccess> Member<S> {
    /// Why clients must not see this member's tree in read-only mode; `None` if they may.
    #[must_use]
    pub fn read_only_refusal(&self) -> Option<&'static str> {
        if self.has_unapplied_log {
            Some("it has had no quorum since its start, and cannot tell which writes are committed")
        } else if self.shared.read(Tree::may_be_fuzzy) {
            Some("its snapshot may hold parts of transactions that it has not applied")
        } else {
            None
        }
    }

    /// Starts or cancels the service's wait for read-only mode.
    pub(super) fn update_read_only_mode(&mut self, now: Time) {
        self.has_unapplied_log &= !self.is_tree_committed;
        let is_alone = self.engine.is_looking() && !self.transfer.is_in_progress();
        if is_alone && self.read_only_refusal().is_none() {
            self.keeper.leader_search_started(now);
        } else {
            self.keeper.leader_found();
        }
    }
}
