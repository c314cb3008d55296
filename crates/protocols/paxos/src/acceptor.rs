//! An acceptor: promises ballots and reports its votes.
//!
//! Invariants: an acceptor never votes in a ballot below the one that it has promised. So that this
//! holds across crashes, the acceptor sends a promise only once the promise is durable. Before the
//! promise, it reports its votes in all open slots (slots not known to be chosen). It also reports
//! its last chosen slot. The proposer learns the values up to that slot before it proposes, and so
//! never mistakes a chosen slot for an empty one. Source: Lamport, "Paxos Made Simple", 2001,
//! section 2.

use crate::ballot::Ballot;
use crate::engine::{Paxos, Role};
use crate::message::{Message, SnapshotBase};
use crate::run::VoteRunWriter;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};

impl Paxos {
    /// Handles a `Prepare`. The acceptor promises or refuses the ballot, or ignores the message if
    /// the proposer is not allowed to lead.
    pub(crate) fn prepare_received(
        &mut self,
        from: NodeId,
        link: LinkId,
        (ballot, founds, wanted): (Ballot, bool, bool),
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.core.seen = self.core.seen.max(ballot.round);
        let is_outsider = founds && !self.core.log.members().1.is_voter(from);
        if !self.core.may_vote() || is_outsider || ballot.node != from {
            return;
        }
        let holds = !wanted && ballot > self.core.promised && self.refuses_new_leader(now);
        if ballot < self.core.promised || holds {
            let message = Message::Nack { ballot, promised: self.core.promised };
            return self.core.links.send(link, &message, self.core.promise_lsn, out);
        }
        if ballot > self.core.promised {
            self.yield_to_ballot(ballot, out);
            let timeout = self.core.config.limits.election_timeout;
            self.core.connectivity.defer_ballot(now + timeout);
        }
        self.send_votes_and_promise(link, ballot, out);
    }

    /// Whether this member leads or has had recent contact with its leader, and so accepts no other
    /// leader.
    fn refuses_new_leader(&self, now: Time) -> bool {
        match &self.role {
            Role::Leading(_) => true,
            Role::Following | Role::Preparing(_) => self.core.has_live_leader(now),
            Role::Halted => false,
        }
    }

    /// Sends this member's votes in all slots that it does not know to be chosen, and then the
    /// promise.
    fn send_votes_and_promise(&mut self, link: LinkId, ballot: Ballot, out: &mut Vec<Output>) {
        let state = &mut self.core;
        assert_eq!(ballot, state.promised, "a promise is recorded before it is sent");
        let chosen = state.log.last_chosen_slot();
        for run in state.log.runs_from(chosen + 1, state.config.limits.append_size_max) {
            state.links.send(link, &Message::Report { ballot, run }, state.promise_lsn, out);
        }
        let message = Message::Promise { ballot, chosen };
        state.links.send(link, &message, state.promise_lsn, out);
    }

    /// Sends a proposer the chosen values that it lacks.
    pub(crate) fn handle_learn_request(
        &mut self,
        link: LinkId,
        (ballot, chosen): (Ballot, u64),
        out: &mut Vec<Output>,
    ) {
        let state = &mut self.core;
        if chosen >= state.log.last_chosen_slot() || state.snapshot_fetcher.is_active() {
            return;
        }
        if chosen < state.log.base_slot() {
            let (position, members) = state.log.snapshot_base(&state.journal);
            let base = SnapshotBase {
                history: state.history_id(),
                mark: position,
                members: (*members).clone(),
            };
            return state.links.send_snapshot(link, &Message::LearnedState(Box::new(base)), out);
        }
        let known = usize::try_from(state.log.last_chosen_slot() - chosen).unwrap_or(usize::MAX);
        let mut bytes = Vec::new();
        let mut run = VoteRunWriter::new(&mut bytes, ballot, chosen + 1);
        let max = state.config.limits.append_size_max;
        for vote in state.log.votes_from(chosen + 1).take(known) {
            if !run.has_room(&vote.value, max) {
                break;
            }
            run.add(&vote.value);
        }
        let run = run.finish().into_run(bytes.into());
        state.links.send(link, &Message::Learned { run }, Lsn::ZERO, out);
    }
}
