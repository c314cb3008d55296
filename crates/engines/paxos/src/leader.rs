//! A leader: has values chosen in consecutive slots of its ballot, and steps down when it hears too
//! few voters to choose anything.
//!
//! Invariants: it proposes one value in a slot of its ballot. It proposes behind a change of the
//! members only when that is chosen, and when enough of the new members have promised its ballot. Its
//! service becomes primary once everything that it inherits is chosen and applied, and a no-op of its
//! own behind that.

mod handover;
mod members;
mod promises;
mod proposing;
mod readmission;
mod reads;
mod replication;

use crate::ballot::Ballot;
use crate::core::{Core, Timer};
use crate::engine::{Bad, Paxos, Role};
use crate::frames::ACCEPT_OVERHEAD;
use crate::message::Message;
use crate::proposer::Reports;
use crate::run::VALUE_OVERHEAD;
use ::replication::{LeadershipTransfer, Reads, emit, reject};
use base::{Lsn, NodeId, Time, Zxid};
use broadcast::{LinkId, Output, Proposal, Refusal};
use bytes::Bytes;
use members::Change;
use replication::Progress;
pub use replication::Replication;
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
    /// Voters whose promises are known to have held at the same time; see [`promises`].
    confirmed: BTreeSet<NodeId>,
    /// The round of heartbeats whose answers confirm `promised`, once it has begun.
    confirming: Option<u64>,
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
    reads: Reads,
    transfer: LeadershipTransfer,
    /// The change of members that `peers` follows, and whether it was settled by then.
    followed: (u64, bool),
    /// Whether some member's admission may have changed, or a readmission is in progress.
    pub(crate) reviews_votes: bool,
    /// A change that the members' files ask for, until it is proposed.
    change: Option<Change>,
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
            confirmed: BTreeSet::new(),
            confirming: Some(1),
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
            transfer: LeadershipTransfer::default(),
            followed: (core.log.members().0, core.is_settled()),
            reviews_votes: true,
            change: None,
        };
        leader.begin_round(core, false, now, out);
        self.role = Role::Leading(Box::new(leader));
        self.settle_leader(now, out);
    }

    /// Stops leading.
    pub(crate) fn step_down(&mut self, reason: String, out: &mut Vec<Output>) {
        let epoch = self.core.promised.round.cast_signed();
        emit(Event::SteppedDown { epoch, reason }, out);
        self.become_follower(out);
    }

    /// Takes what the service proposes, or refuses it item by item.
    pub(crate) fn propose(&mut self, proposals: Vec<Proposal>, out: &mut Vec<Output>) {
        for proposal in proposals {
            let Role::Leading(leader) = &mut self.role else {
                reject(proposal.context, Refusal::NotPrimary, out);
                continue;
            };
            match leader.check(&self.core, &proposal) {
                Some(refusal) => reject(proposal.context, refusal, out),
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
            if leader.reviews_votes {
                leader.review_votes(core);
            }
            leader.confirm_promises(core, now, out);
            leader.extend(core, out);
            leader.choose(core, out);
            leader.follow_members(core, now, out);
            if before == (leader.proposed, core.log.chosen()) {
                break;
            }
        }
        leader.become_primary(core, out);
        if leader.reviews_votes {
            leader.readmit(core, now, out);
        }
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
        let limits = core.config.limits;
        for progress in leader.peers.values_mut() {
            progress.heartbeat(now, limits.election_timeout);
        }
        let heard = leader.reached(core, now.0, |progress| progress.heard.0);
        if now.since(Time(heard)) >= limits.election_timeout {
            let ms = limits.election_timeout.as_millis();
            return self.step_down(format!("no quorum was heard for {ms} ms"), out);
        }
        core.timers.set(Timer::Heartbeat, now + limits.heartbeat);
        leader.begin_round(core, true, now, out);
        leader.ask_missing_promises(core, out);
        leader.follow_files(core, out);
        self.prefer(preferred, now, out);
    }

    /// A message from a replica's service came. It waits until this member's service is primary.
    /// While the leadership is handed over it is dropped: its sender learns that from the next
    /// ballot.
    pub(crate) fn forwarded(
        &mut self,
        node: NodeId,
        from: LinkId,
        letter: Bytes,
        out: &mut Vec<Output>,
    ) {
        let Role::Leading(leader) = &self.role else { return };
        if leader.transfer.target().is_none() {
            self.core.service.forwarded(node, from, letter, out);
        }
    }

    /// Sends a message of this primary's service to a replica's, which reads it behind all that this
    /// service has seen.
    pub(crate) fn answer(&mut self, to: LinkId, letter: Bytes, out: &mut Vec<Output>) {
        if self.core.service.is_primary() && self.core.links.is_ready(to) {
            let (ballot, behind) = (self.core.promised, self.core.log.chosen());
            let message = Message::Answer { ballot, behind, letter };
            self.core.links.send(to, &message, Lsn::ZERO, out);
        }
    }
}

impl Leader {
    /// The largest number that a quorum for accepting has reached, of the members that count.
    #[inline]
    fn reached(&self, core: &Core, own: u64, of: impl Fn(&Progress) -> u64) -> u64 {
        let me = core.me();
        core.log.members().1.accepted(|node| match self.peers.get(&node) {
            _ if node == me => own,
            Some(progress) if progress.votes || core.counts_lost() => of(progress),
            Some(_) | None => 0,
        })
    }

    /// Whether a member that knows `origin`'s value to be chosen in this slot has another log.
    pub(crate) fn contradicts(&self, core: &Core, slot: u64, origin: Ballot) -> bool {
        if slot > self.proposed {
            return self.first > 0; // everything that was chosen comes before that no-op
        }
        core.log.proposer_of(slot).is_some_and(|own| own != origin)
    }

    /// Why a proposal is refused; else prepares for it.
    fn check(&mut self, core: &Core, proposal: &Proposal) -> Option<Refusal> {
        let Proposal { at, item, .. } = proposal;
        if !core.service.is_primary() {
            return Some(Refusal::NotPrimary);
        }
        if *at != self.last_at.next() {
            return Some(Refusal::OutOfOrder);
        }
        let uncommitted = core.log.open_bytes() + self.waiting_bytes;
        if core.config.limits.is_full(uncommitted, item.len(), ACCEPT_OVERHEAD + VALUE_OVERHEAD) {
            return Some(Refusal::Full);
        }
        let target = (core.config.names)(item)?;
        if !self.may_reconfigure(core) {
            return Some(Refusal::Reconfiguring);
        }
        self.prepare_for(target, core);
        None
    }

    /// Whether no change of the members is under way.
    pub(crate) fn may_reconfigure(&self, core: &Core) -> bool {
        let changes = |proposal: &Proposal| (core.config.names)(&proposal.item).is_some();
        self.barrier.is_none()
            && self.change.is_none()
            && core.is_settled()
            && !self.waiting.iter().any(changes)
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
        let accepted = self.reached(core, self.own, |progress| progress.matched);
        core.log.retention.needed_behind =
            self.peers.values().filter_map(Progress::needs_behind).min();
        core.choose(accepted.min(self.proposed), out);
    }

    /// Whether all that this leader has inherited is chosen, and it means to go on.
    fn is_established(&self, core: &Core) -> bool {
        let is_all_chosen = self.first > 0 && core.log.chosen() >= self.first;
        is_all_chosen && self.transfer.target().is_none() && core.is_settled()
    }

    /// Lets the service propose once all that was inherited is chosen, and this leader's own no-op.
    fn become_primary(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if core.service.is_primary() || !self.is_established(core) || self.awaits_quorum(core) {
            return;
        }
        let last = core.log.place().at;
        self.last_at = last;
        let (epoch, supporters) =
            (self.ballot.round.cast_signed(), self.confirmed.iter().copied().collect());
        emit(Event::Established { epoch, supporters }, out);
        core.service.become_primary(last, &core.links, out);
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
    emit(decided, out);
}

/// The result of a member's answer; an error closes its connection.
type Answered = Result<(), Bad>;
