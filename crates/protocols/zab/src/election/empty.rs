//! The vote of a member that starts without any data.
//!
//! Such a member cannot know whether it is new, or has lost entries that it acknowledged. If it has
//! lost entries, its vote could elect a lagging member. Entries that survive only on a third member
//! would then be lost. The empty member therefore abstains once it learns that the ensemble has a
//! history. An abstaining member still follows a leader that the others have elected, and votes as
//! usual after it has synchronized.
//!
//! A server with data must be able to grow into an ensemble. So the member does vote if all other
//! voters take part, and none of them has seen an earlier disk of it (`generations`).
//!
//! A member with an outdated disk abstains too, unless all other voters take part.
//!
//! Deviation: ZooKeeper counts the vote.

use super::vote::{ReceivedVote, Vote};
use crate::core::CommonMemberState;
use base::{NodeId, Zxid};
use std::collections::BTreeMap;

/// The evidence that an empty member has gathered in one election.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct EmptyVoteGuard {
    has_seen_history: bool,
    /// The looking voters, each with the round of its vote, or `None` if it has no vote.
    present_voters: BTreeMap<NodeId, Option<i64>>,
}

impl EmptyVoteGuard {
    /// Records a voter's vote. Returns whether it is the first evidence of an existing history.
    pub(super) fn record_vote(
        &mut self,
        state: &CommonMemberState,
        from: NodeId,
        heard: &ReceivedVote,
    ) -> bool {
        if heard.is_looking() {
            self.present_voters.insert(from, (heard.vote != Vote::NONE).then_some(heard.round));
        }
        if !state.guards_empty_vote || state.is_lost() || state.history_rank() != (0, Zxid::ZERO) {
            return false;
        }
        // A vote for an epoch without entries does not prove that a history exists if this member
        // has already promised an epoch. The vote's epoch may be the same one that this member was
        // helping to establish.
        let Vote { epoch, zxid, .. } = heard.vote;
        let shows_history = epoch > 0 && (zxid.counter() > 0 || state.accepted_epoch == 0);
        shows_history && !std::mem::replace(&mut self.has_seen_history, true)
    }

    /// Forgets the voters whose votes the member has not compared in the round that it has joined.
    pub(super) fn retain_compared_voters(&mut self, is_compared: impl Fn(&NodeId) -> bool) {
        self.present_voters.retain(|voter, round| round.is_none() || is_compared(voter));
    }

    /// Whether this member must abstain. An abstaining member sends no vote, and its promise does
    /// not count.
    pub(super) fn must_abstain(&self, state: &CommonMemberState) -> bool {
        // A voter whose last vote is from an earlier round does not count as present, because that
        // vote has not been compared with this member's.
        let is_counted = |round: &Option<i64>| round.is_none_or(|round| round == state.round);
        let is_present = |voter: &NodeId| {
            *voter == state.me || self.present_voters.get(voter).is_some_and(is_counted)
        };
        state.awaits_other_voters()
            || self.is_unreliable(state) && !state.ensemble.voters().iter().all(is_present)
    }

    /// Whether this member must abstain when it joins a leader that the others have elected. `best`
    /// is the best vote that it has seen.
    ///
    /// That all voters take part helps only if the best history wins. The others may have decided
    /// before the voter with that history arrived.
    pub(super) fn must_abstain_for(
        &self,
        state: &CommonMemberState,
        elected: &Vote,
        best: &Vote,
    ) -> bool {
        let is_behind = (elected.epoch, elected.zxid) < (best.epoch, best.zxid);
        self.must_abstain(state) || self.is_unreliable(state) && is_behind
    }

    /// Whether this member may have lost entries that it has acknowledged.
    fn is_unreliable(&self, state: &CommonMemberState) -> bool {
        self.has_seen_history || state.has_outdated_disk()
    }
}

/// Why an empty member abstains, for the log.
pub(super) fn abstention_reason(state: &CommonMemberState) -> &'static str {
    if state.awaits_other_voters() {
        "its data directory was empty, and the ensemble has data"
    } else {
        "this member has no data, but the ensemble does; it still votes if all voters are up. If \
         it never had data, create the file `initialize` in dataLogDir and restart it"
    }
}
