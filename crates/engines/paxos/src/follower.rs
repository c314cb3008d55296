//! A follower: votes for what its leader proposes, and gives its service what is chosen.
//!
//! Members without a vote follow in the same way; the leader does not count them. Invariant: a vote is
//! acknowledged only when it is durable, and a slot counts as chosen only if the value here is known
//! to be the leader's: an older vote may be for another value.

use crate::ballot::Ballot;
use crate::core::Timer;
use crate::engine::{Bad, Paxos, Role};
use crate::message::Message;
use crate::run::Run;
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use replication::emit;
use trace::Ensemble as Event;

impl Paxos {
    /// A message came that only a leader sends. Returns whether its ballot counts; this member then
    /// follows the sender.
    ///
    /// # Errors
    /// If no correct member could send it.
    pub(crate) fn hear_leader(
        &mut self,
        from: NodeId,
        link: LinkId,
        ballot: Ballot,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<bool, Bad> {
        if ballot < self.core.promised {
            let message = Message::Nack { ballot, promised: self.core.promised };
            self.core.links.send(link, &message, self.core.hard, out);
            return Ok(false);
        }
        if ballot.node != from || from == self.core.me() {
            return Err(format!("member {} leads in ballot {ballot}", from.0));
        }
        if ballot > self.core.promised {
            self.yield_to(ballot, out);
        }
        let is_new = match &self.role {
            Role::Following => self.core.service.leader() != Some((from, link)),
            Role::Preparing(_) | Role::Leading(_) | Role::Silent => {
                return Err(format!("{ballot} is this member's own ballot"));
            }
        };
        if is_new {
            self.follow(from, link, out);
        }
        (self.core.heard, self.core.search) = (Some(now), None);
        self.core.timers.set(Timer::Election, now + self.core.config.limits.election_timeout);
        Ok(true)
    }

    /// Begins to follow, and tells the leader from where on it must send.
    fn follow(&mut self, leader: NodeId, link: LinkId, out: &mut Vec<Output>) {
        let core = &mut self.core;
        core.service.follow(leader, link, out);
        core.around.settle();
        core.around.note_leader(leader);
        let epoch = core.promised.round.cast_signed();
        emit(Event::EpochPromised { leader, epoch }, out);
        if !self.core.fetching.is_active() {
            self.tell_last_chosen(link, out);
            self.tell_progress(link, out);
        }
    }

    /// Tells the leader how far this member's log is the leader's. That is durable by then.
    pub(crate) fn tell_progress(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let core = &mut self.core;
        core.matched = core.matched.max(core.log.chosen());
        let (ballot, upto, votes) = (core.promised, core.matched, core.votes());
        let message = Message::Follow { ballot, upto, votes };
        core.links.send(link, &message, core.journal.lsn, out);
    }

    /// Votes for a run of values.
    ///
    /// # Errors
    /// If they leave a gap.
    pub(crate) fn accept_came(
        &mut self,
        link: LinkId,
        (chosen, run): (u64, Run),
        out: &mut Vec<Output>,
    ) -> Result<(), Bad> {
        let Role::Following = self.role else { return Ok(()) };
        let core = &mut self.core;
        if core.fetching.is_active() {
            return Ok(()); // nothing is logged behind a state that is to come
        }
        let (first, last, ballot) = (run.first, run.last(), run.ballot);
        if first > core.matched + 1 || last < first {
            return Err(format!("slots {first} to {last} do not go on from {}", core.matched));
        }
        core.service.note_commit(chosen);
        // What is chosen before must count first: see `Core::choose`.
        core.choose(chosen.min(core.matched), out);
        core.log.accept(run, Vec::new(), &mut core.journal, out);
        core.matched = core.matched.max(last);
        self.chosen_upto(chosen, out);
        // The run may go on behind a change of the members. What is written of that must be durable
        // as well: the old members may be gone as soon as this vote counts.
        let core = &mut self.core;
        let after = core.journal.lsn;
        core.links.send(link, &Message::Accepted { ballot, upto: last }, after, out);
        Ok(())
    }

    /// The leader knows that everything up to this slot is chosen. That counts as far as this log is
    /// known to be the leader's.
    pub(crate) fn chosen_upto(&mut self, chosen: u64, out: &mut Vec<Output>) {
        let Role::Following = self.role else { return };
        self.core.service.note_commit(chosen);
        let upto = chosen.min(self.core.matched);
        if !self.core.fetching.is_active() && upto > self.core.log.chosen() {
            self.core.choose(upto, out);
            self.core.service.release_answers(self.core.log.chosen(), out);
        }
    }

    /// Answers the leader's heartbeat.
    pub(crate) fn lead_came(
        &mut self,
        link: LinkId,
        (chosen, round): (u64, u64),
        beat: bool,
        out: &mut Vec<Output>,
    ) {
        self.chosen_upto(chosen, out);
        let core = &mut self.core;
        let message = Message::Led { ballot: core.promised, round };
        core.links.send(link, &message, core.hard, out);
        core.service.heartbeat(beat, out);
    }

    /// Lets the service begin once it has applied all that was chosen when this member joined, and a
    /// value that the leader itself has proposed first.
    pub(crate) fn settle_follower(&mut self, out: &mut Vec<Output>) {
        let core = &mut self.core;
        let Some((_, link)) = core.service.leader() else { return };
        if core.fetching.is_active() || core.service.primary_link().is_some() {
            return;
        }
        let place = core.log.place();
        let position = (core.log.chosen(), place.at);
        let is_whole = core.service.catch_up::<Message>(position, &mut core.links, core.hard, out);
        // Operators take a member that serves for one that votes. Older leaders readmit nobody.
        let is_admitted = core.votes() || core.links.peer_votes(link).is_none();
        if is_whole && is_admitted && core.is_settled() && place.origin == Some(core.promised) {
            core.service.become_replica(core.promised.round, out);
        }
    }

    /// The leader or its connection is gone. Without leases this member need not hold to it any more.
    pub(crate) fn leader_lost(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        self.core.service.report_leader_lost(reason, out);
        self.core.service.reset(out);
        self.core.timers.clear(Timer::Election);
        if self.core.config.lease.is_none() {
            self.core.heard = None;
        } else if let Some(heard) = self.core.heard {
            let free = heard + self.core.config.limits.election_timeout;
            self.core.timers.set(Timer::Election, free.max(now));
        }
    }
}
