//! Decides when a leader has enough promises to propose.
//!
//! Counting promises is not enough. Suppose that a voter promises a new leader's ballot, and then
//! loses its disk, and with it the promise. Before a second voter promises, an old leader with a
//! lower ballot readmits the first voter. The new leader now counts a quorum of promises, yet both
//! leaders can get values chosen.
//!
//! A promise therefore counts only after the voter has acknowledged a later heartbeat on the same
//! connection. This proves that all the promises were still valid when the last of them was made.
//! If the leader needs a promise from only one other member, no confirmation is needed.

use super::Leader;
use crate::core::CommonMemberState;
use crate::members::MembersAndQuorums;
use crate::message::Message;
use base::{Lsn, NodeId, Time};
use broadcast::Output;

impl Leader {
    /// Whether enough of these members have promised the ballot.
    pub(crate) fn has_promise_quorum(&self, members: &MembersAndQuorums) -> bool {
        members.is_promise_quorum(|node| self.confirmed.contains(&node))
    }

    pub(crate) fn add_promise(&mut self, node: NodeId) {
        if self.promised.insert(node) {
            self.confirming_round = None;
        }
    }

    /// Confirms the promises, if the leader needs them to propose.
    #[inline]
    pub(super) fn confirm_promises(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        // If `is_open` is set, the leader has already proposed in the current configuration, so it
        // has enough promises.
        if !self.may_propose_items && !self.has_promise_quorum(state.log.members().1) {
            self.count_promises(state, now, out);
        }
    }

    fn count_promises(&mut self, state: &mut CommonMemberState, now: Time, out: &mut Vec<Output>) {
        let (members, me) = (state.members(), state.me());
        if !members.is_promise_quorum(|node| self.promised.contains(&node)) {
            return;
        }
        let is_immediate = members.promise_size() <= 1 + usize::from(members.is_voter(me));
        if !is_immediate && self.confirming_round.is_none() {
            self.begin_heartbeat_round(state, false, now, out);
            self.confirming_round = Some(self.reads.round());
        }
        let has_answered = |node: &NodeId| {
            let round = self.peers.get(node).map(|progress| progress.round);
            *node == me || self.confirming_round.is_some() && round >= self.confirming_round
        };
        let held = self.promised.iter().filter(|node| is_immediate || has_answered(node));
        let held: std::collections::BTreeSet<NodeId> = held.copied().collect();
        if members.is_promise_quorum(|node| held.contains(&node)) {
            self.confirmed = held;
        }
    }

    /// Sends a `Prepare` to the connected voters that have not promised yet, if their promises are
    /// needed.
    pub(super) fn ask_missing_promises(
        &self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        let members = state.members();
        if members.is_promise_quorum(|node| self.promised.contains(&node))
            || self.has_promise_quorum(&members)
        {
            return;
        }
        let message = Message::Prepare { ballot: self.ballot, founds: false, wanted: true };
        for node in members.configuration.voters().filter(|node| !self.promised.contains(node)) {
            if let Some(link) = state.links.link_to(node) {
                state.links.send(link, &message, Lsn::ZERO, out);
            }
        }
    }
}
