//! A proposer: runs phase 1 for all open slots at once, and leads when a quorum has promised.
//!
//! It adopts every value that may have been chosen. It first learns the values that the quorum
//! knows to be chosen, and for each later slot takes the highest reported vote. Its own log
//! therefore need not be up to date.
//! Source: Lamport, "Paxos Made Simple", 2001, section 3.

use crate::ballot::{Ballot, HighestVote};
use crate::core::TimerKind;
use crate::engine::{CloseReason, Paxos, Role};
use crate::message::{Message, SnapshotBase};
use crate::run::VoteRun;
use crate::value::SlotValue;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use replication::emit;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use trace::EnsembleEvent as Event;

/// A ballot that is being prepared.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Proposer {
    pub(crate) ballot: Ballot,
    /// When it began.
    pub(crate) since: Time,
    /// Whether the current leader requested this ballot: see `Message::Prepare`.
    is_hand_over: bool,
    /// The acceptors that have promised, each with its last chosen slot. This member is included
    /// once its own promise is durable.
    pub(crate) promises: BTreeMap<NodeId, u64>,
    refused: BTreeSet<NodeId>,
    pub(crate) reports: ReportedVotes,
    /// The acceptor that was asked for the missing chosen values.
    learns_from: Option<NodeId>,
}

/// The highest vote that was reported for each open slot.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct ReportedVotes(BTreeMap<u64, HighestVote<SlotValue>>);

impl ReportedVotes {
    pub(crate) fn add(&mut self, run: &VoteRun) {
        for (slot, value) in run.values() {
            self.0.entry(slot).or_default().record_vote(run.ballot, value);
        }
    }

    /// Takes the value that must be proposed in a slot, if `fits` accepts it; `None` if no vote was
    /// reported for the slot.
    pub(crate) fn take_if(
        &mut self,
        slot: u64,
        fits: impl FnOnce(&SlotValue) -> bool,
    ) -> Option<SlotValue> {
        let Entry::Occupied(held) = self.0.entry(slot) else { return None };
        held.get().get().is_some_and(fits).then(|| held.remove())?.value()
    }

    /// Whether a vote was reported for this slot.
    pub(crate) fn contains_slot(&self, slot: u64) -> bool {
        !self.0.is_empty() && self.0.contains_key(&slot)
    }

    /// Forgets slots that are chosen.
    pub(crate) fn remove_chosen(&mut self, upto: u64) {
        self.0 = self.0.split_off(&(upto + 1));
    }
}

impl Paxos {
    /// Begins a ballot, and asks every voter that can be reached.
    pub(crate) fn start_ballot(&mut self, is_hand_over: bool, now: Time, out: &mut Vec<Output>) {
        let state = &mut self.core;
        state.service.reset(out);
        let ballot = Ballot { round: state.seen, node: state.me() }.next(state.me());
        state.promise_ballot(ballot, out);
        let (zxid, epoch) = (state.log.delivery_position().at, state.log.members().0.cast_signed());
        emit(Event::ElectionStarted { round: ballot.round.cast_signed(), zxid, epoch }, out);
        state.last_contact = None;
        state.timers.set(TimerKind::Election, now + state.config.limits.election_timeout);
        let (promises, refused, votes) = Default::default();
        let proposer = Proposer {
            ballot,
            since: now,
            is_hand_over,
            promises,
            refused,
            reports: votes,
            learns_from: None,
        };
        self.role = Role::Preparing(Box::new(proposer));
        let members = self.core.members();
        let me = self.core.me();
        for node in members.configuration.voters().filter(|node| *node != me) {
            if let Some(link) = self.core.links.link_to(node) {
                self.send_prepare(link, out);
            }
        }
    }

    /// Asks one voter to promise the ballot that this member prepares or leads.
    pub(crate) fn send_prepare(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let (ballot, wanted) = match &self.role {
            Role::Preparing(proposer) => (proposer.ballot, proposer.is_hand_over),
            // A leader asks newly added voters, which already follow it.
            Role::Leading(leader) => (leader.ballot, true),
            Role::Following | Role::Halted => return,
        };
        let founds = self.core.log.last_slot() == 0;
        let message = Message::Prepare { ballot, founds, wanted };
        self.core.links.send(link, &message, Lsn::ZERO, out);
    }

    /// An acceptor reports votes.
    pub(crate) fn handle_vote_report(&mut self, from: NodeId, ballot: Ballot, run: VoteRun) {
        match &mut self.role {
            Role::Preparing(proposer) if proposer.ballot == ballot => proposer.reports.add(&run),
            // Once a quorum has promised, this leader fills the slots itself, and discards late
            // reports. After a reconfiguration, it requests new promises and new reports.
            Role::Leading(leader) if leader.ballot == ballot => {
                if leader.has_promise_quorum(self.core.log.members().1) {
                    leader.unreported.insert(from);
                } else {
                    leader.reports.add(&run);
                }
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Halted => {}
        }
    }

    /// Handles a promise, which follows all of the acceptor's reports.
    pub(crate) fn promise_received(
        &mut self,
        from: NodeId,
        (ballot, chosen): (Ballot, u64),
        out: &mut Vec<Output>,
    ) {
        match &mut self.role {
            Role::Preparing(proposer) if proposer.ballot == ballot => {
                proposer.promises.insert(from, chosen);
            }
            Role::Leading(leader) if leader.ballot == ballot => {
                // Do not count the promise of an acceptor whose reports were discarded. That
                // acceptor may have helped choose a value in a new configuration. Without its
                // reports, this leader would not know the value, and would overwrite it.
                let is_complete = !leader.unreported.remove(&from);
                if !is_complete || leader.has_promise_quorum(self.core.log.members().1) {
                    return;
                }
                if chosen > self.core.log.last_chosen_slot() {
                    return self.step_down(format!("others have chosen slot {chosen}"), out);
                }
                leader.add_promise(from);
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Halted => {}
        }
    }

    /// Handles an acceptor's refusal of this member's ballot.
    pub(crate) fn nack_received(
        &mut self,
        from: NodeId,
        (ballot, promised): (Ballot, Ballot),
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.core.seen = self.core.seen.max(promised.round);
        let members = self.core.members();
        match &mut self.role {
            Role::Preparing(proposer) if proposer.ballot == ballot => {
                proposer.refused.insert(from);
                if !members.is_promise_quorum(|node| !proposer.refused.contains(&node)) {
                    self.abandon_ballot(now, out);
                }
            }
            Role::Leading(leader) if leader.ballot == ballot && promised > ballot => {
                self.step_down(format!("ballot {promised} has begun"), out);
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Halted => {}
        }
    }

    /// Becomes leader as soon as a quorum has promised and this member knows all chosen values.
    pub(crate) fn lead_if_promised(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Preparing(proposer) = &mut self.role else { return };
        let state = &mut self.core;
        let me = state.me();
        if !state.is_promise_durable() || state.snapshot_fetcher.is_active() {
            return;
        }
        if !proposer.promises.contains_key(&me) {
            let chosen = state.log.last_chosen_slot();
            let own = state.log.runs_from(chosen + 1, usize::MAX);
            own.iter().for_each(|run| proposer.reports.add(run));
            proposer.promises.insert(me, chosen);
        }
        let members = state.members();
        if !members.is_promise_quorum(|node| proposer.promises.contains_key(&node)) {
            return;
        }
        // Consider the connectivity reports too. After a reconfiguration, a member that has not
        // promised may know more chosen slots than any of the members that have promised.
        let promised = proposer.promises.iter().map(|(node, chosen)| (*chosen, *node));
        let furthest = promised.chain(state.connectivity.highest_chosen(now, state)).max();
        let (chosen, source) = furthest.unwrap_or((0, me));
        if chosen <= state.log.last_chosen_slot() {
            return self.become_leader(now, out);
        }
        if proposer.learns_from.is_none()
            && let Some(link) = state.links.link_to(source)
        {
            proposer.learns_from = Some(source);
            let message =
                Message::Learn { ballot: proposer.ballot, chosen: state.log.last_chosen_slot() };
            state.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// Handles chosen values that this proposer lacked.
    ///
    /// # Errors
    /// If they would leave a gap in the log.
    pub(crate) fn handle_learned_values(
        &mut self,
        from: NodeId,
        run: VoteRun,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let Role::Preparing(proposer) = &mut self.role else { return Ok(()) };
        let state = &mut self.core;
        if proposer.learns_from != Some(from) || run.ballot != proposer.ballot {
            return Ok(()); // a response to an earlier ballot
        }
        proposer.learns_from = None;
        let (first, last) = (run.first, run.last());
        if first != state.log.last_chosen_slot() + 1 || last < first {
            return Err(format!(
                "slots {first} to {last} do not follow slot {}",
                state.log.last_chosen_slot()
            ));
        }
        state.log.accept_run(run, Vec::new(), &mut state.journal, out);
        state.mark_chosen(last, out);
        state.timers.set(TimerKind::Election, now + state.config.limits.election_timeout);
        Ok(())
    }

    /// Handles an acceptor's snapshot, sent because the missing values are compacted away.
    ///
    /// # Errors
    /// If this member is no longer waiting for the snapshot, for example because it is now the
    /// leader.
    pub(crate) fn handle_learned_snapshot(
        &mut self,
        from: NodeId,
        link: LinkId,
        base: SnapshotBase,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        match &self.role {
            Role::Preparing(proposer) if proposer.learns_from == Some(from) => {
                self.fetch_snapshot(link, base, now, out)
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Halted => {
                Err(format!("the snapshot at {} is no longer expected", base.mark.slot))
            }
        }
    }

    /// Discards a voter's promise when the connection to that voter is lost, because the voter
    /// could lose its disk, and with it the promise, before it reconnects.
    pub(crate) fn forget_promise(&mut self, node: NodeId) {
        match &mut self.role {
            Role::Preparing(proposer) => drop(proposer.promises.remove(&node)),
            Role::Leading(leader) => drop(leader.promised.remove(&node)),
            Role::Following | Role::Halted => {}
        }
    }

    /// Lets the proposer repeat its `Learn` after a lost connection or a finished snapshot
    /// transfer.
    pub(crate) fn retry_learning(&mut self, node: NodeId) {
        if let Role::Preparing(proposer) = &mut self.role {
            proposer.learns_from.take_if(|source| *source == node);
        }
    }
}
