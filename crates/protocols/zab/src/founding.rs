//! Founding an ensemble: who may do it, and what happens if it was founded without a voter's data.
//!
//! With [`BootstrapPolicy::All`] and [`BootstrapPolicy::Never`], a leader without a history needs
//! all voters, unless its own weight is a quorum. With `Never`, an empty member is no candidate
//! either.
//!
//! With [`BootstrapPolicy::Quorum`], empty members cannot tell a voter that is new from one that
//! has all the data and is late. Their ensemble is therefore *provisional* until every voter has
//! joined:
//!
//! - A provisional voter that meets a voter with another history records a *conflict*. From then on
//!   it neither votes nor follows, until that voter is empty or has joined this ensemble.
//! - A member with a history ignores the votes and the leader of a provisional ensemble, unless it
//!   has that ensemble's identity.
//!
//! ZooKeeper servers and earlier releases do not say where their history is from. Once such a voter
//! has joined, it could pass the history on unnoticed, so the ensemble is no longer provisional.
//! Deviation: in ZooKeeper, the history with the higher epoch and zxid overwrites the other.

use crate::core::{CommonMemberState, emit_event};
use crate::identity::EnsembleIdentity;
use crate::state::{PeerHistoryReport, StoredEnsembleState};
use base::{NodeId, Zxid};
use broadcast::{BootstrapPolicy, Output};
use std::collections::BTreeSet;
use trace::{EnsembleEvent as Event, KEEP_DATA, OperatorNotice, Refusal, RefusalReason};

/// How far the founding of a member's ensemble has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FoundingStage {
    /// Some voters have not joined.
    Provisional,
    /// A voter has another history, so this member does not serve.
    Conflict,
    /// No voter is missing.
    Complete,
}

/// A member's part in the founding of its ensemble.
#[derive(Clone, Debug, Hash)]
pub(crate) struct FoundingState {
    pub(crate) bootstrap: BootstrapPolicy,
    /// The voters that have joined, for as long as the ensemble is provisional.
    pub(crate) provisional: Option<BTreeSet<NodeId>>,
    /// The voters that have shown another history.
    pub(crate) conflicts: BTreeSet<NodeId>,
    /// The epoch in which the ensemble was started from one survivor, or 0.
    pub(crate) recovery_epoch: i64,
}

/// The history rank of a member without a history.
pub(crate) const EMPTY_HISTORY_RANK: (i64, Zxid) = (0, Zxid::ZERO);

impl CommonMemberState {
    /// Whether this member is empty and must not be the leader that founds an ensemble.
    pub(crate) fn must_not_found(&self) -> bool {
        self.founding.bootstrap == BootstrapPolicy::Never
            && self.history_rank() == EMPTY_HISTORY_RANK
    }

    /// Whether `members` suffice for a leader with this rank, as far as founding is concerned. A
    /// member whose own weight is a quorum commits without the others, so like a single voter, it
    /// does not wait for them.
    pub(crate) fn may_found(&self, rank: (i64, Zxid), members: &BTreeSet<NodeId>) -> bool {
        let takes_part = |voter: &NodeId| *voter == self.me || members.contains(voter);
        rank != EMPTY_HISTORY_RANK
            || self.founding.bootstrap == BootstrapPolicy::Quorum
            || self.ensemble.voters().iter().all(takes_part)
            || self.ensemble.is_quorum(&[self.me].into())
    }

    /// Whether this member is a candidate for founding an ensemble, and needs all voters for that.
    pub(crate) fn founds_with_all_voters(&self) -> bool {
        self.founding.bootstrap == BootstrapPolicy::All && self.history_rank() == EMPTY_HISTORY_RANK
    }

    /// Whether this member must not serve, because a voter has another history.
    pub(crate) fn has_history_conflict(&self) -> bool {
        self.founding_stage() == FoundingStage::Conflict
    }

    pub(crate) fn founding_stage(&self) -> FoundingStage {
        if self.founding.conflicts.iter().any(|other| self.ensemble.is_voter(*other)) {
            FoundingStage::Conflict
        } else if self.founding.provisional.is_some() {
            FoundingStage::Provisional
        } else {
            FoundingStage::Complete
        }
    }

    /// Makes the ensemble that this empty leader founds provisional.
    pub(crate) fn found_provisionally(&mut self) {
        assert!(!self.has_entries(), "only an empty member founds an ensemble");
        self.founding.provisional = self.stores_ensemble_state().then(|| [self.me].into());
    }

    /// Records, on the leader, that voters have joined. The founding is complete when all have.
    pub(crate) fn record_joined_voters(
        &mut self,
        new: impl Iterator<Item = NodeId>,
        out: &mut Vec<Output>,
    ) {
        let Some(joined) = &mut self.founding.provisional else { return };
        joined.extend(new);
        if self.ensemble.voters().iter().all(|voter| joined.contains(voter)) {
            self.founding.provisional = None;
        }
        self.store_ensemble_state(out);
    }

    /// Adopts the leader's knowledge of whether the ensemble is provisional, or was recovered.
    pub(crate) fn adopt_founding_state(
        &mut self,
        state: Option<&StoredEnsembleState>,
        out: &mut Vec<Output>,
    ) {
        let recovery_epoch = state.map_or(0, |state| state.recovery_epoch);
        self.founding.recovery_epoch = self.founding.recovery_epoch.max(recovery_epoch);
        let provisional = state.and_then(|state| state.provisional.clone());
        self.founding.provisional = provisional.filter(|_| self.stores_ensemble_state());
        self.founding.conflicts.clear();
        self.store_ensemble_state(out);
    }

    /// Compares a voter's history with that of this member, if this member's ensemble is
    /// provisional. Returns whether the voter has another history.
    pub(crate) fn check_history_conflict(
        &mut self,
        who: NodeId,
        peer: &PeerHistoryReport,
        out: &mut Vec<Output>,
    ) -> bool {
        let is_voter = self.ensemble.is_voter(who);
        let Some(joined) = self.founding.provisional.as_ref().filter(|_| is_voter) else {
            return false;
        };
        let is_ours = if peer.state.is_some() {
            self.has_identity(peer.identity)
        } else {
            joined.contains(&who)
        };
        let is_other = peer.has_entries && !is_ours;
        if is_other {
            self.handle_other_history(who, peer, out);
        } else {
            self.founding.conflicts.remove(&who);
            let is_complete = match &peer.state {
                Some(state) => peer.has_entries && state.provisional.is_none(),
                None => self.founding.conflicts.is_empty(),
            };
            if is_complete {
                self.adopt_founding_state(None, out);
            }
        }
        self.store_ensemble_state(out);
        is_other
    }

    /// A member without entries has nothing to lose, and may be left over from a founding that
    /// failed. It joins the other history if that has a leader, or will win the election.
    fn handle_other_history(
        &mut self,
        who: NodeId,
        peer: &PeerHistoryReport,
        out: &mut Vec<Output>,
    ) {
        let gives_way = !self.has_served && empty_member_loses(self.current_epoch, peer.epoch);
        if !self.has_entries() && peer.leads {
            self.founding.conflicts.clear();
        } else if (self.has_entries() || !gives_way)
            && self.ensemble.am_voter()
            && self.founding.conflicts.insert(who)
        {
            emit_event(Event::Notice(OperatorNotice::FoundedWithout { peer: who }), out);
        }
    }

    /// Whether a peer is a provisional member without entries that will vote for this member's
    /// history. Its identity is then of no concern.
    pub(crate) fn outranks_empty_peer(&self, peer: &PeerHistoryReport) -> bool {
        let is_free =
            |state: &StoredEnsembleState| state.provisional.is_some() && state.conflicts.is_empty();
        peer.state.as_ref().is_some_and(is_free)
            && !peer.has_entries
            && empty_member_loses(peer.epoch, self.current_epoch)
    }

    /// Checks that a peer does not belong to an ensemble that was founded without this member's
    /// history.
    ///
    /// # Errors
    /// The reason to log if it does.
    pub(crate) fn check_peer_founding(
        &self,
        peer: Option<&PeerHistoryReport>,
    ) -> Result<(), Refusal> {
        let is_other =
            |peer: &PeerHistoryReport| peer.is_provisional() && !self.has_identity(peer.identity);
        if self.stores_ensemble_state() && self.has_entries() && peer.is_some_and(is_other) {
            return Err(RefusalReason::TwoHistories.with_text(format!(
                "empty members have founded an ensemble without this member, whose data may be \
                 the only copy. {KEEP_DATA}"
            )));
        }
        Ok(())
    }

    /// Logs why this member waits, if the founding of its ensemble is the reason.
    pub(crate) fn log_founding_wait(&self, out: &mut Vec<Output>) {
        for peer in self.founding.conflicts.iter().filter(|peer| self.ensemble.is_voter(**peer)) {
            emit_event(Event::Notice(OperatorNotice::FoundedWithout { peer: *peer }), out);
        }
    }

    pub(crate) fn has_identity(&self, number: u64) -> bool {
        number != 0 && self.identity.map(EnsembleIdentity::number) == Some(number)
    }
}

/// The reason for which a member leaves its role after it has met a voter with another history.
pub(crate) fn history_conflict_reason(who: NodeId) -> String {
    format!("server {} has a history, and this ensemble was founded without it", who.0)
}

/// The refusal of a voter with another history.
pub(crate) fn two_histories(who: NodeId) -> Refusal {
    RefusalReason::TwoHistories.with_text(history_conflict_reason(who))
}

/// Whether a member without entries, in the epoch `own`, loses an election against a member with
/// entries, in the epoch `other`, that cannot be of the same founding.
fn empty_member_loses(own: i64, other: i64) -> bool {
    own == 0 || own < other
}
