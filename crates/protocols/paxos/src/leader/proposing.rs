//! Selects the values for a leader's next slots.

use super::Leader;
use super::replication::EncodedAccept;
use crate::core::CommonMemberState;
use crate::frames::encode_accept_frame;
use crate::proposer::ReportedVotes;
use crate::run::{VALUE_OVERHEAD, VoteRunWriter};
use crate::value::{SlotPayload, SlotValue};
use broadcast::{ItemBytes, Output, Proposal, RequestTag};

/// The kinds of values that a leader can propose next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProposalKind {
    /// Values reported from earlier ballots.
    Reported,
    /// The no-op after which this leader may propose items.
    NoOp,
    /// A reconfiguration that the configuration files require.
    Reconfiguration,
    /// The service's proposals.
    Items,
}

impl Leader {
    /// Proposes everything that may be proposed now: values from earlier ballots, then a no-op,
    /// then the service's items.
    ///
    /// A reconfiguration is also followed by a no-op. Once the new members have chosen that no-op,
    /// they no longer need the old members.
    pub(super) fn propose_pending(&mut self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        while let Some(next) = self.next_proposal_kind(state) {
            let chosen = state.log.last_chosen_slot();
            let is_held = self.barrier.is_some_and(|slot| slot > chosen);
            if is_held || !self.has_promise_quorum(state.log.members().1) {
                return;
            }
            self.propose_run(next, state, out);
        }
    }

    /// The kind of the next proposal. `None` if there is nothing to propose, or if earlier slots
    /// must be chosen first.
    fn next_proposal_kind(&self, state: &CommonMemberState) -> Option<ProposalKind> {
        if self.reports.contains_slot(self.proposed + 1) {
            Some(ProposalKind::Reported)
        } else if !self.may_propose_items {
            // Propose the no-op only when all earlier slots are chosen. Otherwise, if this leader
            // failed, a later leader could fill those slots with different values. This leader's
            // items would then be applied to a different state than the one they were computed
            // from.
            (state.log.last_chosen_slot() == self.proposed).then_some(ProposalKind::NoOp)
        } else if self.transfer.target().is_none() && self.auto_reconfiguration.is_some() {
            Some(ProposalKind::Reconfiguration)
        } else {
            (!self.waiting.is_empty()).then_some(ProposalKind::Items)
        }
    }

    /// Proposes values: writes them to this member's disk, and sends them to the others.
    fn propose_run(
        &mut self,
        next: ProposalKind,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        let (ballot, first, chosen) =
            (self.ballot, self.proposed + 1, state.log.last_chosen_slot());
        let max = state.config.limits.append_size_max;
        let waiting = self.waiting_bytes + self.waiting.len() * VALUE_OVERHEAD;
        let size = if next == ProposalKind::Items { waiting.min(max) } else { 0 };
        let mut tags = Vec::new();
        let (frame, run) = encode_accept_frame(chosen, (ballot, first), size, |run| match next {
            ProposalKind::Reported => self.put_reported_values(state, run),
            ProposalKind::NoOp => {
                // Discard the remaining reports. Logs have no gaps, so if no vote was reported for
                // a slot, no value can have been chosen in a later slot.
                self.reports = ReportedVotes::default();
                if self.first_slot == 0 {
                    self.first_slot = first;
                }
                self.may_propose_items = true;
                self.barrier = None;
                run.add(&SlotValue::<ItemBytes>::no_op(ballot, state.log.delivery_position().at));
            }
            ProposalKind::Reconfiguration => self.put_reconfiguration(state, run),
            ProposalKind::Items => self.put_items(state, run, &mut tags),
        });
        let (last, size) = (run.last(), frame.len());
        assert_eq!(ballot, state.promised, "an acceptor never votes below its promise");
        debug_assert!(first > chosen, "a chosen slot is not proposed again");
        let lsn = state.log.accept_run(run, tags, &mut state.journal, out);
        self.pending_writes.push_back((lsn, last));
        self.proposed = last;
        self.send_new_values(state, &EncodedAccept { first, last, size, frame }, out);
    }

    /// Fills the next slots with reported values, up to the first reconfiguration.
    fn put_reported_values(&mut self, state: &CommonMemberState, run: &mut VoteRunWriter<'_>) {
        self.may_propose_items = false;
        let (first, max) = (self.proposed + 1, state.config.limits.append_size_max);
        let has_room = |value: &SlotValue, run: &VoteRunWriter<'_>| run.has_room(value, max);
        while let Some(value) =
            self.reports.take_if(first + run.len() as u64, |value| has_room(value, run))
        {
            run.add(&value);
            if state.log.members_changed_by(&value).is_some() {
                self.barrier = Some(self.proposed + run.len() as u64);
                return;
            }
        }
    }

    /// Fills the next slots with the service's items, up to the first reconfiguration.
    fn put_items(
        &mut self,
        state: &CommonMemberState,
        run: &mut VoteRunWriter<'_>,
        tags: &mut Vec<Option<RequestTag>>,
    ) {
        let max = state.config.limits.append_size_max;
        tags.reserve(self.waiting.len());
        while let Some(Proposal { context: tag, at, item }) = self.waiting.pop_front() {
            let value = SlotValue { origin: self.ballot, at, payload: SlotPayload::Item(&item) };
            if !run.has_room(&value, max) {
                return self.waiting.push_front(Proposal { context: tag, at, item });
            }
            run.add(&value);
            tags.push(Some(tag));
            self.waiting_bytes -= item.len();
            if (state.config.configuration_parser)(&item).is_some() {
                self.may_propose_items = false;
                self.barrier = Some(self.proposed + run.len() as u64);
                return;
            }
        }
    }
}
