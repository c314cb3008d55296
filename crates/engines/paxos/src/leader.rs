//! A leader: has values chosen in consecutive slots of its ballot, and steps down when it hears too
//! few voters to choose anything.
//!
//! Invariants: it proposes one value in a slot of its ballot. It proposes behind a change of the
//! members only when that is chosen, and when enough of the new members have promised its ballot. Its
//! service becomes primary once everything that it inherits is chosen and applied, and a no-op of its
//! own behind that.

mod handover;
mod members;
mod reads;
mod replication;

use crate::ballot::Ballot;
use crate::core::{Core, Timer, tell};
use crate::engine::{Bad, Paxos, Role};
use crate::frames::{ACCEPT_OVERHEAD, accept_frame};
use crate::members::Members;
use crate::message::Message;
use crate::proposer::Reports;
use crate::run::{VALUE_OVERHEAD, Writer};
use crate::value::{Payload, Value};
use base::{Lsn, NodeId, Time, Zxid};
use broadcast::{Context, Decision, Item, LinkId, Output, Proposal, Refusal, View};
use bytes::Bytes;
use handover::HandOver;
use peers::Reads;
pub(crate) use reads::Asker;
pub use replication::Replication;
use replication::{Progress, Shared};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use trace::Ensemble as Event;

/// What a leader knows. A new leadership begins with none of it.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Leader {
    pub(crate) ballot: Ballot,
    /// All other members, and those that are being removed.
    pub(crate) peers: BTreeMap<NodeId, Progress>,
    /// The voters that have promised the ballot, and of which this leader has heard all votes.
    pub(crate) promised: BTreeSet<NodeId>,
    /// Acceptors of which it has not heard some votes, because it had enough promises. What they
    /// promise next says nothing of these.
    pub(crate) unheard: BTreeSet<NodeId>,
    /// What acceptors have reported for slots that are not proposed in this ballot yet.
    pub(crate) reports: Reports,
    /// The last slot that is proposed in this ballot, or was known to be chosen before it.
    pub(crate) proposed: u64,
    /// The last slot whose value is durable here, as far as this member counts for a quorum.
    own: u64,
    /// Whether nothing has come since it was last counted who has accepted what.
    is_counted: bool,
    /// Records that are on their way to this member's disk, each with its last slot.
    written: VecDeque<(Lsn, u64)>,
    /// The first no-op of this leader; 0 if it is not proposed yet.
    first: u64,
    /// A change of the members that is not settled, in this slot. Nothing is proposed behind it
    /// before it is chosen.
    barrier: Option<u64>,
    /// Whether the last proposed value is this leader's own, and changes no members: then items may
    /// follow it. An item behind another leader's value would be void.
    is_open: bool,
    /// Proposals that wait for that.
    waiting: VecDeque<Proposal>,
    /// The bytes of their items.
    waiting_bytes: usize,
    /// The zxid of the last item that the service has proposed.
    last_at: Zxid,
    reads: Reads<Asker>,
    hand_over: Option<HandOver>,
    /// Whether a member was told to lead in place of this one. That message can arrive at any time,
    /// and voters then follow it although they hear this leader: so there is no lease any more.
    has_let_go: bool,
    /// Whether the service was told that it is primary, and may propose.
    is_primary: bool,
    /// Messages from the services of replicas that came before this service was primary.
    early: Vec<(NodeId, LinkId, Bytes)>,
    /// The change of members that `peers` follows, and whether it was settled by then.
    followed: (u64, bool),
}

/// What a leader can propose next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// What an earlier ballot has left.
    Reported,
    /// The no-op that opens the slots behind it for this leader's items.
    NoOp,
    /// Another size of quorums.
    Quorum,
    /// What the service wants.
    Items,
}

impl Paxos {
    /// A quorum has promised this member's ballot, and it knows all that is chosen: it leads.
    pub(crate) fn lead(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Preparing(proposer) = &mut self.role else { return };
        let mut reports = std::mem::take(&mut proposer.reports);
        let promised: BTreeSet<NodeId> = proposer.promises.keys().copied().collect();
        let (ballot, took) = (proposer.ballot, now.since(proposer.since));
        let core = &mut self.core;
        self::tell_decided(core, &promised, took.as_millis(), out);
        let chosen = core.log.chosen();
        reports.forget(chosen);
        (core.heard, core.search) = (None, None);
        core.around.settle();
        core.timers.clear(Timer::Election);
        core.timers.set(Timer::Heartbeat, now + core.config.limits.heartbeat);
        let me = core.me();
        let members = core.members();
        let others = members.configuration.members().filter(|node| *node != me);
        let peers = others.map(|node| (node, Progress::new(now))).collect();
        let mut leader = Leader {
            ballot,
            peers,
            promised,
            unheard: BTreeSet::new(),
            reports,
            proposed: chosen,
            own: chosen,
            is_counted: false,
            written: VecDeque::new(),
            first: 0,
            barrier: None,
            is_open: false,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            last_at: Zxid::ZERO,
            reads: Reads::default(),
            hand_over: None,
            has_let_go: false,
            is_primary: false,
            early: Vec::new(),
            followed: (core.log.members().0, core.is_settled()),
        };
        leader.begin_round(core, false, now, out);
        self.role = Role::Leading(Box::new(leader));
        self.settle_leader(now, out);
    }

    /// Stops leading.
    pub(crate) fn step_down(&mut self, reason: String, out: &mut Vec<Output>) {
        let epoch = self.core.promised.round.cast_signed();
        tell(Event::SteppedDown { epoch, reason }, out);
        self.become_follower(out);
    }

    /// Takes what the service proposes, or refuses it item by item.
    pub(crate) fn propose(&mut self, proposals: Vec<Proposal>, out: &mut Vec<Output>) {
        let Role::Leading(leader) = &mut self.role else {
            for Proposal { context, .. } in proposals {
                let decision = Decision::Rejected(Refusal::NotPrimary);
                out.push(Output::Outcome { context, decision });
            }
            return;
        };
        for proposal in proposals {
            match leader.refusal(&self.core, &proposal) {
                Some(refusal) => {
                    let (context, decision) = (proposal.context, Decision::Rejected(refusal));
                    out.push(Output::Outcome { context, decision });
                }
                None => {
                    leader.last_at = proposal.at;
                    leader.waiting_bytes += proposal.item.len();
                    leader.waiting.push_back(proposal);
                }
            }
        }
    }

    /// Does all that has become possible with the last input: values are proposed, chosen and
    /// delivered, reads are answered, changes of the members and of the leadership go on.
    pub(crate) fn settle_leader(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Leading(leader) = &mut self.role else { return };
        let core = &mut self.core;
        loop {
            let before = (leader.proposed, core.log.chosen());
            leader.extend(core, out);
            leader.choose(core, out);
            leader.follow_members(core, now, out);
            if before == (leader.proposed, core.log.chosen()) {
                break;
            }
        }
        leader.become_primary(core, out);
        leader.settle_reads(core, now, out);
        leader.replicate(core, out);
        leader.settle_hand_over(core, out);
        self.settle_removal(out);
    }

    /// Sends the next heartbeat; or steps down, if too few voters were heard for an election timeout
    /// to choose anything.
    pub(crate) fn heartbeat_due(&mut self, now: Time, out: &mut Vec<Output>) {
        let preferred = self.preferred(now);
        let Role::Leading(leader) = &mut self.role else { return };
        let core = &mut self.core;
        let (limits, me) = (core.config.limits, core.me());
        let heard = core.log.members().1.accepted(|node| match leader.peers.get(&node) {
            _ if node == me => now.0,
            Some(progress) => progress.heard.0,
            None => 0,
        });
        if now.since(Time(heard)) >= limits.election_timeout {
            let ms = limits.election_timeout.as_millis();
            return self.step_down(format!("no quorum was heard for {ms} ms"), out);
        }
        core.timers.set(Timer::Heartbeat, now + limits.heartbeat);
        leader.begin_round(core, true, now, out);
        self.prefer(preferred, now, out);
    }

    /// A message from a replica's service came. It waits until this member's service is primary.
    /// While the leadership is handed over it is dropped: its sender learns that from the next
    /// ballot.
    pub(crate) fn forward_came(
        &mut self,
        node: NodeId,
        from: LinkId,
        letter: Bytes,
        out: &mut Vec<Output>,
    ) {
        let Role::Leading(leader) = &mut self.role else { return };
        if leader.is_primary {
            out.push(Output::Forwarded { from, node, letter });
        } else if leader.hand_over.is_none() {
            leader.early.push((node, from, letter));
        }
    }

    /// A replica's service says what it has heard since the last heartbeat.
    pub(crate) fn touch_came(
        &self,
        node: NodeId,
        from: LinkId,
        letter: Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.is_primary() {
            out.push(Output::HeartbeatHeard { from, node, letter });
        }
    }

    /// Sends a message of this primary's service to a replica's, which reads it behind all that this
    /// service has seen.
    pub(crate) fn answer(&mut self, to: LinkId, letter: Bytes, out: &mut Vec<Output>) {
        if self.is_primary() && self.core.links.is_ready(to) {
            let (ballot, behind) = (self.core.promised, self.core.log.chosen());
            let message = Message::Answer { ballot, behind, letter };
            self.core.links.send(to, &message, Lsn::ZERO, out);
        }
    }

    pub(crate) fn is_primary(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_primary)
    }
}

impl Leader {
    /// Whether enough of these members have promised the ballot.
    pub(crate) fn has_promises(&self, members: &Members) -> bool {
        members.can_promise(|node| self.promised.contains(&node))
    }

    fn refusal(&self, core: &Core, proposal: &Proposal) -> Option<Refusal> {
        let Proposal { at, item, .. } = proposal;
        let limits = &core.config.limits;
        if !self.is_primary {
            return Some(Refusal::NotPrimary);
        }
        if *at != self.last_at.next() {
            return Some(Refusal::OutOfOrder);
        }
        let under_way = core.log.open_bytes() + self.waiting_bytes;
        let is_over = under_way > 0 && under_way + item.len() > limits.uncommitted_bytes_max;
        if is_over || item.len() + ACCEPT_OVERHEAD + VALUE_OVERHEAD > limits.frame_size_max {
            return Some(Refusal::Full);
        }
        let changes = (core.config.names)(item).is_some();
        (changes && !self.may_reconfigure(core)).then_some(Refusal::Reconfiguring)
    }

    /// Whether no change of the members is under way.
    pub(crate) fn may_reconfigure(&self, core: &Core) -> bool {
        let changes = |proposal: &Proposal| (core.config.names)(&proposal.item).is_some();
        self.barrier.is_none() && core.is_settled() && !self.waiting.iter().any(changes)
    }

    /// Proposes everything that may be proposed now: first what earlier ballots have left, then a
    /// no-op, then what the service wants.
    ///
    /// Behind a change of the members the next value is a no-op as well: when the new members have
    /// chosen that, they need none of the old ones any more.
    fn extend(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        while let Some(next) = self.next(core) {
            let chosen = core.log.chosen();
            let is_held = self.barrier.is_some_and(|slot| slot > chosen);
            if is_held || !self.has_promises(core.log.members().1) {
                return;
            }
            self.put(next, core, out);
        }
    }

    /// What is to be proposed next; `None` if there is nothing, or it must wait for what is open.
    fn next(&self, core: &Core) -> Option<Next> {
        if self.reports.has(self.proposed + 1) {
            Some(Next::Reported)
        } else if !self.is_open {
            // The no-op says that all before it is settled. If this leader died before that, its
            // items could else follow another leader's values, on which they do not rest.
            (core.log.chosen() == self.proposed).then_some(Next::NoOp)
        } else if self.is_primary && core.config.accept != core.log.members().1.accept {
            Some(Next::Quorum)
        } else {
            (!self.waiting.is_empty()).then_some(Next::Items)
        }
    }

    /// Proposes values: writes them to this member's disk, and sends them to the others.
    fn put(&mut self, next: Next, core: &mut Core, out: &mut Vec<Output>) {
        let (ballot, first, chosen) = (self.ballot, self.proposed + 1, core.log.chosen());
        let max = core.config.limits.append_size_max;
        let waiting = self.waiting_bytes + self.waiting.len() * VALUE_OVERHEAD;
        let size = if next == Next::Items { waiting.min(max) } else { 0 };
        let mut contexts = Vec::new();
        let (frame, run) = accept_frame(chosen, (ballot, first), size, |run| match next {
            Next::Reported => self.put_reported(core, run),
            Next::NoOp => {
                // Logs have no gap, so nothing is chosen behind a slot for which nobody has voted.
                self.reports = Reports::default();
                if self.first == 0 {
                    self.first = first;
                }
                (self.is_open, self.barrier) = (true, None);
                run.add(&Value::<Item>::no_op(ballot, core.log.place().at));
            }
            Next::Quorum => {
                (self.is_open, self.barrier) = (false, Some(first));
                let payload = Payload::Quorum(core.config.accept);
                run.add(&Value::<Item> { origin: ballot, at: core.log.place().at, payload });
            }
            Next::Items => self.put_items(core, run, &mut contexts),
        });
        let (last, size) = (run.last(), frame.len());
        let lsn = core.log.accept(run, contexts, &mut core.journal, out);
        self.written.push_back((lsn, last));
        self.proposed = last;
        self.send_new(core, &Shared { first, last, size, frame }, out);
    }

    /// Puts what others have voted for into the next slots, up to the first value that changes the
    /// members.
    fn put_reported(&mut self, core: &Core, run: &mut Writer<'_>) {
        self.is_open = false;
        let (first, max) = (self.proposed + 1, core.config.limits.append_size_max);
        let has_room = |value: &Value, run: &Writer<'_>| run.has_room(value, max);
        while let Some(value) =
            self.reports.take_if(first + run.len() as u64, |value| has_room(value, run))
        {
            run.add(&value);
            if core.log.changed_by(&value).is_some() {
                self.barrier = Some(self.proposed + run.len() as u64);
                return;
            }
        }
    }

    /// Puts what the service wants into the next slots, up to the first item that changes the
    /// members.
    fn put_items(
        &mut self,
        core: &Core,
        run: &mut Writer<'_>,
        contexts: &mut Vec<Option<Context>>,
    ) {
        let max = core.config.limits.append_size_max;
        contexts.reserve(self.waiting.len());
        while let Some(Proposal { context, at, item }) = self.waiting.pop_front() {
            let value = Value { origin: self.ballot, at, payload: Payload::Item(&item) };
            if !run.has_room(&value, max) {
                return self.waiting.push_front(Proposal { context, at, item });
            }
            run.add(&value);
            contexts.push(Some(context));
            self.waiting_bytes -= item.len();
            if (core.config.names)(&item).is_some() {
                (self.is_open, self.barrier) = (false, Some(self.proposed + run.len() as u64));
                return;
            }
        }
    }

    /// Notes what a quorum has accepted.
    fn choose(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let durable = core.journal.durable;
        while let Some((_, last)) = self.written.pop_front_if(|(lsn, _)| *lsn <= durable) {
            (self.own, self.is_counted) = (last, false);
        }
        if std::mem::replace(&mut self.is_counted, true) || core.log.chosen() == self.proposed {
            return;
        }
        let (me, own) = (core.me(), self.own);
        let accepted = core.log.members().1.accepted(|node| match self.peers.get(&node) {
            _ if node == me => own,
            Some(progress) => progress.accepted(),
            None => 0,
        });
        core.log.retention.needed_behind =
            self.peers.values().filter_map(Progress::needs_behind).min();
        core.choose(accepted.min(self.proposed), out);
    }

    /// Lets the service propose once all that was inherited is chosen, and this leader's own no-op.
    fn become_primary(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let is_all_chosen = self.first > 0 && core.log.chosen() >= self.first;
        if self.is_primary || self.hand_over.is_some() || !is_all_chosen || !core.is_settled() {
            return;
        }
        self.is_primary = true;
        let last = core.log.place().at;
        self.last_at = last;
        let (epoch, supporters) =
            (self.ballot.round.cast_signed(), self.promised.iter().copied().collect());
        tell(Event::Established { epoch, supporters }, out);
        core.say(View::Primary { last }, out);
        for (node, from, letter) in self.early.drain(..) {
            if core.links.is_ready(from) {
                out.push(Output::Forwarded { from, node, letter });
            }
        }
    }
}

fn tell_decided(core: &Core, promised: &BTreeSet<NodeId>, took: u128, out: &mut Vec<Output>) {
    let (me, members) = (core.me(), core.members());
    let is_cut_off = |node: &NodeId| *node != me && core.links.to(*node).is_none();
    let decided = Event::ElectionDecided {
        round: core.promised.round.cast_signed(),
        leader: me,
        zxid: core.log.place().at,
        epoch: core.promised.round.cast_signed(),
        supporters: promised.iter().copied().collect(),
        unreachable: members.configuration.voters().filter(is_cut_off).collect(),
        took_ms: u64::try_from(took).unwrap_or(u64::MAX),
    };
    tell(decided, out);
}

/// The result of a member's answer; an error closes its connection.
type Answered = Result<(), Bad>;
