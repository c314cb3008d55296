//! A follower: writes what its leader sends, and acknowledges what is durable.
//!
//! Invariants: an entry is acknowledged only when the entry, all before it and the term are
//! durable, and only if it is known to be the leader's; what is committed is never replaced. A
//! member that does not vote follows in the same way (`non_voter`). Source: dissertation, sections
//! 3.5 and 3.8.

use crate::core::{Core, tell};
use crate::engine::{Raft, Role};
use crate::frames::Message;
use crate::log::{Entry, Payload};
use base::{NodeId, Time, Zxid};
use broadcast::{Context, Decision, LinkId, Output, ReadLevel, Refusal, View};
use bytes::Bytes;
use replication::Whole;
use std::collections::{BTreeMap, VecDeque};
use trace::{Ensemble as Event, SyncMethod};

/// What a follower knows. It forgets all of it when the leader or its connection is gone.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Follower {
    /// The leader of this term, and the connection on which it sends; `None` until it is heard.
    pub(crate) leader: Option<(NodeId, LinkId)>,
    /// The last index that was acknowledged on that connection.
    acknowledged: u64,
    /// Whether an `Append` came that is not fully acknowledged. One that brought nothing new is
    /// answered as well: the leader may wait for the answer to a probe.
    owes: bool,
    /// The service's reads that the leader was asked about, by the number of the question.
    reads: BTreeMap<u64, Context>,
    /// Messages from the primary's service, oldest first, each with the index that must be
    /// delivered before it.
    letters: VecDeque<(u64, Bytes)>,
    /// Whether this leader has sent a state in place of the log.
    has_fetched: bool,
    /// Whether entries of this leader were ignored while an earlier leader's state was installed.
    has_ignored_entries: bool,
    /// How far the log must be applied before the service may serve.
    whole: Whole,
}

/// The fields of an `Append`, without its term.
pub(crate) struct Append {
    pub(crate) prev_index: u64,
    pub(crate) prev_term: u64,
    pub(crate) commit: u64,
    pub(crate) entries: Vec<Entry>,
}

/// Why a connection must be closed, in words for the trace.
pub(crate) type Bad = String;

impl Follower {
    /// The leader's connection is gone.
    pub(crate) fn leader_lost(&mut self) {
        *self = Follower::default();
    }

    /// Drops the messages of the primary's service: a state is coming in place of the log, and what
    /// they were waiting for will not be delivered one by one.
    pub(crate) fn forget_letters(&mut self) {
        self.letters.clear();
    }

    /// A state is installed in place of the log. Returns whether it came from the present leader.
    pub(crate) fn installed(&mut self, link: LinkId) -> bool {
        let is_leaders = self.leader.is_some_and(|(_, on)| on == link);
        if is_leaders {
            (self.acknowledged, self.owes, self.has_fetched) = (0, true, true);
            self.whole = Whole::Fetched;
        }
        is_leaders
    }
}

impl Raft {
    /// A message came that only the leader of this term sends: follows its sender.
    ///
    /// # Errors
    /// If another member is known to lead this term, which a correct one never claims.
    pub(crate) fn hear_leader(
        &mut self,
        from: NodeId,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), Bad> {
        match &mut self.role {
            Role::Follower(follower) => match follower.leader {
                Some((leader, _)) if leader != from => {
                    let (term, leader, from) = (self.core.term, leader.0, from.0);
                    return Err(format!("{leader} leads term {term}, {from} says that it does"));
                }
                Some((_, on)) if on == link => {}
                Some(_) => {
                    // The leader begins anew on a new connection. Messages and reads on the old one
                    // are lost, and the service must know that.
                    let leader = Some((from, link));
                    *follower = Follower { leader, ..Follower::default() };
                    self.core.say(View::WithoutQuorum, out);
                    self.begin_following(from, link, out);
                }
                None => {
                    follower.leader = Some((from, link));
                    self.begin_following(from, link, out);
                }
            },
            Role::Candidate(_) => {
                self.become_follower(now, out);
                self.set_leader(from, link);
                self.begin_following(from, link, out);
            }
            Role::Leader(_) => {
                let (term, from) = (self.core.term, from.0);
                return Err(format!("this member leads term {term}, {from} says that it does"));
            }
            Role::Silent => {}
        }
        (self.core.heard, self.core.search) = (Some(now), None);
        self.core.reset_election(now);
        Ok(())
    }

    /// This leader brings the member up to date from now on.
    fn begin_following(&mut self, leader: NodeId, link: LinkId, out: &mut Vec<Output>) {
        self.tell_last_committed(link, out);
        tell(Event::EpochPromised { leader, epoch: self.core.term.cast_signed() }, out);
    }

    fn set_leader(&mut self, from: NodeId, link: LinkId) {
        if let Role::Follower(follower) = &mut self.role {
            follower.leader = Some((from, link));
        }
    }

    /// Takes entries from the leader, or answers from where it must send them.
    ///
    /// # Errors
    /// If no correct leader could send them.
    pub(crate) fn append(
        &mut self,
        link: LinkId,
        append: Append,
        out: &mut Vec<Output>,
    ) -> Result<(), Bad> {
        let Role::Follower(follower) = &mut self.role else { return Ok(()) };
        let core = &mut self.core;
        if core.fetching.is_some() {
            follower.has_ignored_entries |= !append.entries.is_empty();
            return Ok(()); // nothing is logged behind a state that is to come
        }
        // The leader takes it that nothing is lost on a connection, and would not send them again.
        if follower.has_ignored_entries {
            return Err("its entries came while an earlier leader's state was installed".to_owned());
        }
        let Append { prev_index, prev_term, commit, entries } = append;
        follower.whole.says(commit);
        let committed = core.log.committed();
        if core.log.contradicts(prev_index, prev_term) {
            return Err(diverged(core, prev_index, out));
        }
        let agrees =
            prev_index <= committed || core.log.term(prev_index).is_some_and(|t| t == prev_term);
        if !agrees {
            let hint = core.log.find_conflict(prev_index, prev_term);
            let hint = Some(hint.unwrap_or(core.log.base()));
            let message = Message::AppendResponse { term: core.term, index: prev_index, hint };
            core.links.send(link, &message, core.hard, out);
            return Ok(());
        }
        let end = prev_index + entries.len() as u64;
        for (index, entry) in (prev_index + 1..).zip(entries) {
            take(core, index, entry, out)?;
        }
        // What is committed is in the log of every later leader, so it is equal there.
        core.matched = core.matched.max(end).max(core.log.committed());
        follower.owes = true;
        self.commit_upto(commit, out);
        Ok(())
    }

    /// The leader has committed up to this index. That counts as far as this log is known to be the
    /// leader's: behind that it may hold other entries.
    pub(crate) fn commit_upto(&mut self, commit: u64, out: &mut Vec<Output>) {
        let Role::Follower(_) = &self.role else { return };
        let upto = commit.min(self.core.matched);
        if self.core.fetching.is_none() && upto > self.core.log.committed() {
            self.core.log.commit(upto);
            self.core.log.deliver(&self.core.journal, out);
            self.open_letters(out);
        }
    }

    /// A message of the primary's service. It is handed over behind the entries that the service
    /// had seen when it wrote it.
    pub(crate) fn answered(&mut self, behind: u64, letter: Bytes, out: &mut Vec<Output>) {
        if let (Role::Follower(follower), View::Replica { .. }) = (&mut self.role, self.core.view())
        {
            follower.letters.push_back((behind, letter));
            self.open_letters(out);
        }
    }

    fn open_letters(&mut self, out: &mut Vec<Output>) {
        let Role::Follower(follower) = &mut self.role else { return };
        let committed = self.core.log.committed();
        while let Some((_, letter)) =
            follower.letters.pop_front_if(|(behind, _)| *behind <= committed)
        {
            out.push(Output::Answered { letter });
        }
    }

    /// Answers the leader's heartbeat.
    pub(crate) fn heartbeat(
        &mut self,
        link: LinkId,
        (commit, round): (u64, u64),
        beat: bool,
        out: &mut Vec<Output>,
    ) {
        if let Role::Follower(follower) = &mut self.role {
            follower.whole.says(commit);
            follower.whole.heartbeat();
        }
        self.commit_upto(commit, out);
        let core = &mut self.core;
        let message = Message::HeartbeatResponse { term: core.term, round };
        core.links.send(link, &message, core.hard, out);
        if beat && matches!(core.view(), View::Replica { .. }) {
            out.push(Output::HeartbeatDue { link });
        }
    }

    /// Acknowledges what has become durable, and lets the service begin once it has applied all
    /// that was committed when this member joined, and an entry of the leader's own term.
    pub(crate) fn settle_follower(&mut self, out: &mut Vec<Output>) {
        let Role::Follower(follower) = &mut self.role else { return };
        let core = &mut self.core;
        let Some((leader, link)) = follower.leader else { return };
        if core.fetching.is_some() {
            return;
        }
        let upto = core.matched.min(core.log.durable_index(&core.journal));
        let is_new = upto > follower.acknowledged || (follower.owes && upto == core.matched);
        if is_new && core.is_hard_durable() {
            follower.owes = upto < core.matched;
            follower.acknowledged = upto;
            let message = Message::AppendResponse { term: core.term, index: upto, hint: None };
            core.links.send(link, &message, core.journal.durable, out);
        }
        if follower.whole == Whole::Fetched {
            core.reads_asked += 1;
            let (number, level) = (core.reads_asked, ReadLevel::Linearizable);
            core.links.send(link, &Message::Read { number, level }, core.hard, out);
            follower.whole = Whole::Asked(number);
        }
        let (view, committed) = (View::Replica { primary: leader }, core.log.committed());
        let is_whole = follower.whole.is_reached(committed, core.log.committed_at());
        // Operators take a member that serves for one that votes. Older leaders readmit nobody.
        let is_admitted = || core.votes || core.links.peer_votes(link).is_none();
        let is_current = || core.log.term(committed) == Some(core.term);
        if core.view() != view && is_whole && is_current() && is_admitted() {
            let epoch = core.term.cast_signed();
            let method = if follower.has_fetched { SyncMethod::Snap } else { SyncMethod::Diff };
            tell(Event::Joined { leader, epoch, method }, out);
            core.say(view, out);
        }
    }

    /// The leader's connection is gone. Without leases this member need not hold to it any more.
    pub(crate) fn leader_lost(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        let Role::Follower(follower) = &mut self.role else { return };
        let Some((leader, _)) = follower.leader else { return };
        follower.leader_lost();
        tell(Event::LeaderLost { leader, reason }, out);
        self.core.say(View::WithoutQuorum, out);
        if self.core.config.lease.is_none() {
            self.core.heard = None;
            self.core.hasten_election(leader, now);
        }
    }

    /// Sends a message of this member's service to the primary's.
    pub(crate) fn forward(&mut self, letter: Bytes, out: &mut Vec<Output>) {
        let term = self.core.term;
        self.write(&Message::Forward { term, letter }, out);
    }

    /// Sends the primary's service what this member's service has heard, if the leader that asked
    /// for it is still followed.
    pub(crate) fn touch(&mut self, link: LinkId, letter: Bytes, out: &mut Vec<Output>) {
        if let Role::Follower(Follower { leader: Some((_, on)), .. }) = &self.role
            && *on == link
        {
            let term = self.core.term;
            self.write(&Message::Touch { term, letter }, out);
        }
    }

    fn write(&mut self, message: &Message, out: &mut Vec<Output>) {
        if let Role::Follower(Follower { leader: Some((_, link)), .. }) = &self.role
            && matches!(self.core.view(), View::Replica { .. })
        {
            let after = self.core.hard;
            self.core.links.send(*link, message, after, out);
        }
    }

    /// Asks the leader when a read of this member's service may run.
    pub(crate) fn ask_leader(&mut self, context: Context, level: ReadLevel, out: &mut Vec<Output>) {
        let serves = matches!(self.core.view(), View::Replica { .. });
        if let Role::Follower(follower) = &mut self.role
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
        let Role::Follower(follower) = &mut self.role else { return };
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

/// Takes one entry from the leader. One that is there already stays; a different one is cut, with
/// all behind it.
fn take(core: &mut Core, index: u64, entry: Entry, out: &mut Vec<Output>) -> Result<(), Bad> {
    if index <= core.log.committed() {
        let differs = core.log.contradicts(index, entry.term);
        return if differs { Err(diverged(core, index, out)) } else { Ok(()) };
    }
    match core.log.term(index) {
        Some(term) if term == entry.term => return Ok(()),
        Some(_) => core.log.cut(index, &mut core.journal, out),
        None => {}
    }
    let (term, at) = (core.log.last_term(), core.log.last_at());
    let follows = match entry.payload {
        Payload::Item(_) => entry.at > at,
        Payload::Items(_) => false, // no leader writes them, and released members could not read them
        Payload::NoOp | Payload::Configuration(_) => entry.at == at,
    };
    if !follows || entry.term < term || entry.term > core.term {
        let (now, next) = (entry.term, entry.at);
        return Err(format!("entry {index} of term {now} at {next} cannot be behind {at}"));
    }
    core.log.append(entry, &mut core.journal, out);
    Ok(())
}

/// The leader has another entry where this member has committed one. Stops this member.
pub(crate) fn diverged(core: &mut Core, index: u64, out: &mut Vec<Output>) -> Bad {
    core.say(View::WithoutQuorum, out);
    replication::diverged(index, core.log.committed_at(), out)
}
