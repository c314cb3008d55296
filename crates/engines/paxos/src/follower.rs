//! A follower: votes for what its leader proposes, and gives its service what is chosen.
//!
//! Members without a vote follow in the same way; the leader does not count them. Invariant: a vote is
//! acknowledged only when it is durable, and a slot counts as chosen only if the value here is known
//! to be the leader's: an older vote may be for another value.

use crate::ballot::Ballot;
use crate::core::{Timer, tell};
use crate::engine::{Bad, Paxos, Role};
use crate::message::Message;
use crate::run::Run;
use base::{NodeId, Time, Zxid};
use broadcast::{Context, Decision, LinkId, Output, ReadLevel, Refusal, View};
use bytes::Bytes;
use replication::Whole;
use std::collections::{BTreeMap, VecDeque};
use trace::{Ensemble as Event, SyncMethod};

/// What a follower knows. It forgets all of it when the leader or its connection is gone.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Follower {
    /// The leader, and the connection on which it sends; `None` until it is heard.
    pub(crate) leader: Option<(NodeId, LinkId)>,
    /// The service's reads that the leader was asked about, by the number of the question.
    reads: BTreeMap<u64, Context>,
    /// Messages from the primary's service, oldest first, each with the slot that must be delivered
    /// before it.
    letters: VecDeque<(u64, Bytes)>,
    /// Whether this leader has sent a state in place of the log.
    has_fetched: bool,
    /// How far the log must be applied before the service may serve.
    whole: Whole,
}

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
            Role::Following(follower) => follower.leader != Some((from, link)),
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
        // Messages and reads on an earlier connection are lost, and the service must know that.
        core.say(View::WithoutQuorum, out);
        core.around.settle();
        core.around.note_leader(leader);
        let epoch = core.promised.round.cast_signed();
        tell(Event::EpochPromised { leader, epoch }, out);
        self.role =
            Role::Following(Follower { leader: Some((leader, link)), ..Follower::default() });
        if self.core.fetching.is_none() {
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
        let Role::Following(follower) = &mut self.role else { return Ok(()) };
        let core = &mut self.core;
        if core.fetching.is_some() {
            return Ok(()); // nothing is logged behind a state that is to come
        }
        let (first, last, ballot) = (run.first, run.last(), run.ballot);
        if first > core.matched + 1 || last < first {
            return Err(format!("slots {first} to {last} do not go on from {}", core.matched));
        }
        follower.whole.says(chosen);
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
        let Role::Following(follower) = &mut self.role else { return };
        follower.whole.says(chosen);
        let upto = chosen.min(self.core.matched);
        if self.core.fetching.is_none() && upto > self.core.log.chosen() {
            self.core.choose(upto, out);
            self.open_letters(out);
        }
    }

    /// A message of the primary's service, to be read behind what that service had seen.
    pub(crate) fn answer_came(&mut self, behind: u64, letter: Bytes, out: &mut Vec<Output>) {
        if let (Role::Following(follower), View::Replica { .. }) =
            (&mut self.role, self.core.view())
        {
            follower.letters.push_back((behind, letter));
            self.open_letters(out);
        }
    }

    fn open_letters(&mut self, out: &mut Vec<Output>) {
        let Role::Following(follower) = &mut self.role else { return };
        let chosen = self.core.log.chosen();
        while let Some((_, letter)) = follower.letters.pop_front_if(|(behind, _)| *behind <= chosen)
        {
            out.push(Output::Answered { letter });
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
        if let Role::Following(follower) = &mut self.role {
            follower.whole.heartbeat();
        }
        self.chosen_upto(chosen, out);
        let core = &mut self.core;
        let message = Message::Led { ballot: core.promised, round };
        core.links.send(link, &message, core.hard, out);
        if beat && matches!(core.view(), View::Replica { .. }) {
            out.push(Output::HeartbeatDue { link });
        }
    }

    /// Lets the service begin once it has applied all that was chosen when this member joined, and a
    /// value that the leader itself has proposed first.
    pub(crate) fn settle_follower(&mut self, out: &mut Vec<Output>) {
        let Role::Following(follower) = &mut self.role else { return };
        let core = &mut self.core;
        let Some((leader, link)) = follower.leader else { return };
        let view = View::Replica { primary: leader };
        if core.fetching.is_some() || core.view() == view {
            return;
        }
        if follower.whole == Whole::Fetched {
            core.reads_asked += 1;
            let (number, level) = (core.reads_asked, ReadLevel::Linearizable);
            core.links.send(link, &Message::Read { number, level }, core.hard, out);
            follower.whole = Whole::Asked(number);
        }
        let place = core.log.place();
        let is_whole = follower.whole.is_reached(core.log.chosen(), place.at);
        // Operators take a member that serves for one that votes. Older leaders readmit nobody.
        let is_admitted = core.votes() || core.links.peer_votes(link).is_none();
        if is_whole && is_admitted && core.is_settled() && place.origin == Some(core.promised) {
            let epoch = core.promised.round.cast_signed();
            let method = if follower.has_fetched { SyncMethod::Snap } else { SyncMethod::Diff };
            tell(Event::Joined { leader, epoch, method }, out);
            core.say(view, out);
        }
    }

    /// The leader or its connection is gone. Without leases this member need not hold to it any more.
    pub(crate) fn leader_lost(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        let Role::Following(follower) = &mut self.role else { return };
        let Some((leader, _)) = follower.leader else { return };
        *follower = Follower::default();
        tell(Event::LeaderLost { leader, reason }, out);
        self.core.say(View::WithoutQuorum, out);
        self.core.timers.clear(Timer::Election);
        if self.core.config.lease.is_none() {
            self.core.heard = None;
        } else if let Some(heard) = self.core.heard {
            let free = heard + self.core.config.limits.election_timeout;
            self.core.timers.set(Timer::Election, free.max(now));
        }
    }

    /// A state from this leader is in place of the log.
    pub(crate) fn has_fetched(&mut self, link: LinkId) -> bool {
        let Role::Following(follower) = &mut self.role else { return false };
        let is_leaders = follower.leader.is_some_and(|(_, on)| on == link);
        if is_leaders {
            (follower.has_fetched, follower.whole) = (true, Whole::Fetched);
        }
        is_leaders
    }

    /// A state is coming in place of the log: what messages of the primary's service were waiting for
    /// will not be delivered one by one.
    pub(crate) fn forget_letters(&mut self) {
        if let Role::Following(follower) = &mut self.role {
            follower.letters.clear();
        }
    }

    /// Sends a message of this member's service to the primary's.
    pub(crate) fn forward(&mut self, letter: Bytes, out: &mut Vec<Output>) {
        let ballot = self.core.promised;
        self.write(&Message::Forward { ballot, letter }, out);
    }

    /// Sends the primary's service what this member's service has heard, if the leader that asked
    /// for it is still followed.
    pub(crate) fn touch(&mut self, link: LinkId, letter: Bytes, out: &mut Vec<Output>) {
        if let Role::Following(Follower { leader: Some((_, on)), .. }) = &self.role
            && *on == link
        {
            let ballot = self.core.promised;
            self.write(&Message::Touch { ballot, letter }, out);
        }
    }

    fn write(&mut self, message: &Message, out: &mut Vec<Output>) {
        if let Role::Following(Follower { leader: Some((_, link)), .. }) = &self.role
            && matches!(self.core.view(), View::Replica { .. })
        {
            let after = self.core.hard;
            self.core.links.send(*link, message, after, out);
        }
    }

    /// Asks the leader when a read of this member's service may run.
    pub(crate) fn ask_leader(&mut self, context: Context, level: ReadLevel, out: &mut Vec<Output>) {
        let serves = matches!(self.core.view(), View::Replica { .. });
        if let Role::Following(follower) = &mut self.role
            && serves
        {
            self.core.reads_asked += 1;
            let number = self.core.reads_asked;
            follower.reads.insert(number, context);
            return self.write(&Message::Read { number, level }, out);
        }
        let decision = Decision::Rejected(Refusal::NotPrimary);
        out.push(Output::Outcome { context, decision });
    }

    /// The leader's answer to a question about a read.
    pub(crate) fn read_answered(
        &mut self,
        link: LinkId,
        number: u64,
        at: Option<Zxid>,
        out: &mut Vec<Output>,
    ) {
        let Role::Following(follower) = &mut self.role else { return };
        if follower.leader.is_none_or(|(_, on)| on != link) {
            return; // an earlier leader's answer says nothing about the present one
        }
        if follower.whole.answered(number, at) {
            return;
        }
        let Some(context) = follower.reads.remove(&number) else { return };
        out.push(match at {
            Some(at_least) => Output::ReadReady { context, at_least },
            None => {
                let decision = Decision::Rejected(Refusal::NotPrimary);
                Output::Outcome { context, decision }
            }
        });
    }
}
