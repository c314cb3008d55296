//! A proposer: prepares a ballot for all open slots at once, and leads when a quorum has promised it.
//!
//! It takes over whatever may have been chosen before: what a quorum knows to be chosen it learns
//! first, and for each slot behind that it takes the value of the highest vote that was reported. So
//! its own log need not be the newest. Source: Lamport, "Paxos Made Simple", 2001, section 3.

use crate::ballot::{Ballot, Highest};
use crate::core::Timer;
use crate::engine::{Bad, Paxos, Role};
use crate::message::{Begin, Message};
use crate::run::Run;
use crate::value::Value;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use replication::emit;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use trace::Ensemble as Event;

/// A ballot that is being prepared.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Proposer {
    pub(crate) ballot: Ballot,
    /// When it began.
    pub(crate) since: Time,
    /// Whether the leader has asked for it: see `Message::Prepare`.
    wanted: bool,
    /// The acceptors that have promised, and up to where each knows that all is chosen. This member
    /// itself is among them once its own promise is durable.
    pub(crate) promises: BTreeMap<NodeId, u64>,
    refused: BTreeSet<NodeId>,
    pub(crate) reports: Reports,
    /// The acceptor that was asked for what this member lacks.
    learns_from: Option<NodeId>,
}

/// The highest vote that was reported for each open slot.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Reports(BTreeMap<u64, Highest<Value>>);

impl Reports {
    pub(crate) fn hear(&mut self, run: &Run) {
        for (slot, value) in run.values() {
            self.0.entry(slot).or_default().hear(run.ballot, value);
        }
    }

    /// The value that must be proposed in a slot, if `fits` says so; `None` if nobody has voted
    /// there.
    pub(crate) fn take_if(
        &mut self,
        slot: u64,
        fits: impl FnOnce(&Value) -> bool,
    ) -> Option<Value> {
        let Entry::Occupied(held) = self.0.entry(slot) else { return None };
        held.get().get().is_some_and(fits).then(|| held.remove())?.value()
    }

    /// Whether somebody has voted in this slot.
    pub(crate) fn has(&self, slot: u64) -> bool {
        !self.0.is_empty() && self.0.contains_key(&slot)
    }

    /// Forgets slots that are chosen.
    pub(crate) fn forget(&mut self, upto: u64) {
        self.0 = self.0.split_off(&(upto + 1));
    }
}

impl Paxos {
    /// Begins a ballot, and asks every voter that can be reached.
    pub(crate) fn prepare(&mut self, wanted: bool, now: Time, out: &mut Vec<Output>) {
        let core = &mut self.core;
        core.service.reset(out);
        let ballot = Ballot { round: core.seen, node: core.me() }.next(core.me());
        core.promise(ballot, out);
        let (zxid, epoch) = (core.log.place().at, core.log.members().0.cast_signed());
        emit(Event::ElectionStarted { round: ballot.round.cast_signed(), zxid, epoch }, out);
        core.heard = None;
        core.timers.set(Timer::Election, now + core.config.limits.election_timeout);
        let (promises, refused, reports) = Default::default();
        let proposer =
            Proposer { ballot, since: now, wanted, promises, refused, reports, learns_from: None };
        self.role = Role::Preparing(Box::new(proposer));
        let members = self.core.members();
        let me = self.core.me();
        for node in members.configuration.voters().filter(|node| *node != me) {
            if let Some(link) = self.core.links.to(node) {
                self.ask_promise(link, out);
            }
        }
    }

    /// Asks one voter to promise the ballot that this member prepares or leads.
    pub(crate) fn ask_promise(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let (ballot, wanted) = match &self.role {
            Role::Preparing(proposer) => (proposer.ballot, proposer.wanted),
            // A leader asks voters that were added: they hear it already.
            Role::Leading(leader) => (leader.ballot, true),
            Role::Following | Role::Silent => return,
        };
        let founds = self.core.log.last() == 0;
        let message = Message::Prepare { ballot, founds, wanted };
        self.core.links.send(link, &message, Lsn::ZERO, out);
    }

    /// An acceptor reports votes.
    pub(crate) fn report_came(&mut self, from: NodeId, ballot: Ballot, run: Run) {
        match &mut self.role {
            Role::Preparing(proposer) if proposer.ballot == ballot => proposer.reports.hear(&run),
            // Once a quorum has promised, the slots are this leader's: what comes late is void. It
            // asks again after a change of the members.
            Role::Leading(leader) if leader.ballot == ballot => {
                if leader.has_promises(self.core.log.members().1) {
                    leader.unheard.insert(from);
                } else {
                    leader.reports.hear(&run);
                }
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Silent => {}
        }
    }

    /// An acceptor has promised, and reported everything.
    pub(crate) fn promise_came(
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
                // One whose votes were not heard may have chosen something among new members, which
                // this leader would overwrite.
                let is_heard = !leader.unheard.remove(&from);
                if !is_heard || leader.has_promises(self.core.log.members().1) {
                    return;
                }
                if chosen > self.core.log.chosen() {
                    return self.step_down(format!("others have chosen slot {chosen}"), out);
                }
                leader.add_promise(from);
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Silent => {}
        }
    }

    /// An acceptor does not take part in a ballot of this member.
    pub(crate) fn nack_came(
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
                if !members.can_promise(|node| !proposer.refused.contains(&node)) {
                    self.ballot_in_vain(now, out);
                }
            }
            Role::Leading(leader) if leader.ballot == ballot && promised > ballot => {
                self.step_down(format!("ballot {promised} has begun"), out);
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Silent => {}
        }
    }

    /// Leads as soon as a quorum has promised and this member knows all that is chosen.
    pub(crate) fn settle_proposer(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Preparing(proposer) = &mut self.role else { return };
        let core = &mut self.core;
        let me = core.me();
        if !core.is_hard_durable() || core.fetching.is_active() {
            return;
        }
        if !proposer.promises.contains_key(&me) {
            let chosen = core.log.chosen();
            let own = core.log.runs_from(chosen + 1, usize::MAX);
            own.iter().for_each(|run| proposer.reports.hear(run));
            proposer.promises.insert(me, chosen);
        }
        let members = core.members();
        if !members.can_promise(|node| proposer.promises.contains_key(&node)) {
            return;
        }
        // After changes of the members others can know more than those who have promised.
        let promised = proposer.promises.iter().map(|(node, chosen)| (*chosen, *node));
        let furthest = promised.chain(core.around.furthest(now, core)).max();
        let (chosen, source) = furthest.unwrap_or((0, me));
        if chosen <= core.log.chosen() {
            return self.lead(now, out);
        }
        if proposer.learns_from.is_none()
            && let Some(link) = core.links.to(source)
        {
            proposer.learns_from = Some(source);
            let message = Message::Learn { ballot: proposer.ballot, chosen: core.log.chosen() };
            core.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// An acceptor sends chosen values that this proposer lacks.
    ///
    /// # Errors
    /// If they leave a gap.
    pub(crate) fn learned(
        &mut self,
        from: NodeId,
        run: Run,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), Bad> {
        let Role::Preparing(proposer) = &mut self.role else { return Ok(()) };
        let core = &mut self.core;
        if proposer.learns_from != Some(from) || run.ballot != proposer.ballot {
            return Ok(()); // it answers an earlier ballot
        }
        proposer.learns_from = None;
        let (first, last) = (run.first, run.last());
        if first != core.log.chosen() + 1 || last < first {
            return Err(format!("slots {first} to {last} do not go on from {}", core.log.chosen()));
        }
        core.log.accept(run, Vec::new(), &mut core.journal, out);
        core.choose(last, out);
        core.timers.set(Timer::Election, now + core.config.limits.election_timeout);
        Ok(())
    }

    /// An acceptor sends its state, since what this proposer lacks is compacted away.
    ///
    /// # Errors
    /// If this member does not wait for it any more: it may lead by now.
    pub(crate) fn learned_state(
        &mut self,
        from: NodeId,
        link: LinkId,
        begin: Begin,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), Bad> {
        match &self.role {
            Role::Preparing(proposer) if proposer.learns_from == Some(from) => {
                self.fetch(link, begin, now, out)
            }
            Role::Preparing(_) | Role::Leading(_) | Role::Following | Role::Silent => {
                Err(format!("nobody waits for the state at {}", begin.mark.slot))
            }
        }
    }

    /// The connection on which a voter has promised is gone, and the voter may lose its disk now.
    pub(crate) fn forget_promise(&mut self, node: NodeId) {
        match &mut self.role {
            Role::Preparing(proposer) => drop(proposer.promises.remove(&node)),
            Role::Leading(leader) => drop(leader.promised.remove(&node)),
            Role::Following | Role::Silent => {}
        }
    }

    /// A connection is gone, or a state that came on it: what was asked for there is asked for again.
    pub(crate) fn learns_anew(&mut self, node: NodeId) {
        if let Role::Preparing(proposer) = &mut self.role {
            proposer.learns_from.take_if(|source| *source == node);
        }
    }
}
