//! A leader: proposes values for consecutive slots in its ballot, and replicates them until they
//! are chosen. It steps down when it loses contact with an accept quorum.
//!
//! Invariants:
//! - The leader proposes only one value per slot in its ballot.
//! - It proposes nothing after a reconfiguration until the reconfiguration is chosen and enough of
//!   the new members have promised the ballot.
//! - Its service becomes primary only when two things are chosen and applied: all values inherited
//!   from earlier ballots, and the leader's own no-op that follows them.

mod handover;
mod members;
mod promises;
mod proposing;
mod readmission;
mod reads;
mod replication;

use crate::ballot::Ballot;
use crate::core::{CommonMemberState, TimerKind};
use crate::engine::{CloseReason, Paxos, Role};
use crate::frames::ACCEPT_OVERHEAD;
use crate::message::Message;
use crate::proposer::ReportedVotes;
use crate::run::VALUE_OVERHEAD;
use ::replication::{LeadershipTransfer, ReadQueue, emit, reject};
use base::{Lsn, NodeId, Time, Zxid};
use broadcast::{LinkId, Output, Proposal, RejectionReason};
use bytes::Bytes;
use members::AutoReconfiguration;
use replication::Progress;
pub use replication::ReplicationState;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use trace::EnsembleEvent as Event;

/// The state of a leader, for the duration of one ballot.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Leader {
    pub(crate) ballot: Ballot,
    /// All other members, including those that are being removed.
    pub(crate) peers: BTreeMap<NodeId, Progress>,
    /// The voters that have promised the ballot and whose votes this leader has recorded
    /// completely.
    pub(crate) promised: BTreeSet<NodeId>,
    /// The voters whose promises are confirmed, which means that all of them were valid at the same
    /// time; see [`promises`].
    confirmed: BTreeSet<NodeId>,
    /// The heartbeat round whose responses will confirm the promises in `promised`; `None` until
    /// that round has begun.
    confirming_round: Option<u64>,
    /// Acceptors whose reported votes were discarded because the leader already had enough
    /// promises. The next promise from such an acceptor does not count, because the leader does not
    /// have that acceptor's votes.
    pub(crate) unreported: BTreeSet<NodeId>,
    /// The reported votes for slots that are not yet proposed in this ballot.
    pub(crate) reports: ReportedVotes,
    /// The last slot that has been proposed in this ballot, or that was known to be chosen before
    /// this ballot began.
    pub(crate) proposed: u64,
    /// The last slot that is durable on this member. The leader's own vote counts towards a quorum
    /// up to this slot.
    durable_slot: u64,
    /// True if the chosen slots are up to date: no acknowledgement has changed since the quorum was
    /// last computed.
    is_chosen_current: bool,
    /// Journal records that are not durable yet, each with its last slot.
    pending_writes: VecDeque<(Lsn, u64)>,
    /// The slot of this leader's first no-op; 0 until the no-op is proposed.
    first_slot: u64,
    /// The slot of a reconfiguration that is not settled yet. No later slot is proposed until that
    /// reconfiguration is chosen.
    barrier: Option<u64>,
    /// Whether the next slot may hold an item from the service. True if the last proposed value is
    /// this leader's own and is not a reconfiguration. If an item directly followed another
    /// leader's value, the item would be void, and every member would skip it.
    may_propose_items: bool,
    /// Proposals that wait for a slot.
    waiting: VecDeque<Proposal>,
    /// The total size of the items in `waiting`, in bytes.
    waiting_bytes: usize,
    /// The zxid of the last item that the service has proposed.
    last_at: Zxid,
    reads: ReadQueue,
    transfer: LeadershipTransfer,
    /// The slot of the reconfiguration that `peers` reflects, and whether that reconfiguration was
    /// settled when `peers` was updated.
    peers_version: (u64, bool),
    /// Whether some member's admission may have changed, or a readmission is in progress.
    pub(crate) reviews_votes: bool,
    /// A pending reconfiguration that the members' configuration files require. It is cleared when
    /// it is proposed.
    auto_reconfiguration: Option<AutoReconfiguration>,
}

impl Paxos {
    /// Becomes leader, once a quorum has promised the ballot and this member knows all chosen
    /// values.
    pub(crate) fn become_leader(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Preparing(proposer) = &mut self.role else { return };
        let mut votes = std::mem::take(&mut proposer.reports);
        let promised: BTreeSet<NodeId> = proposer.promises.keys().copied().collect();
        let (ballot, took) = (proposer.ballot, now.since(proposer.since));
        let state = &mut self.core;
        assert_eq!(ballot.node, state.me(), "a member leads only its own ballots");
        debug_assert!(state.is_promise_durable(), "a ballot is never used twice");
        self::report_elected(state, &promised, took.as_millis(), out);
        let chosen = state.log.last_chosen_slot();
        votes.remove_chosen(chosen);
        state.last_contact = None;
        state.leader_search = None;
        state.connectivity.reset_election();
        state.timers.clear(TimerKind::Election);
        state.timers.set(TimerKind::Heartbeat, now + state.config.limits.heartbeat);
        let me = state.me();
        let members = state.members();
        let others = members.configuration.members().filter(|node| *node != me);
        let peers = others.map(|node| (node, Progress::new(now))).collect();
        let mut leader = Leader {
            ballot,
            peers,
            promised,
            confirmed: BTreeSet::new(),
            confirming_round: Some(1),
            unreported: BTreeSet::new(),
            reports: votes,
            proposed: chosen,
            durable_slot: chosen,
            is_chosen_current: false,
            pending_writes: VecDeque::new(),
            first_slot: 0,
            barrier: None,
            may_propose_items: false,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            last_at: Zxid::ZERO,
            reads: ReadQueue::default(),
            transfer: LeadershipTransfer::default(),
            peers_version: (state.log.members().0, state.is_reconfiguration_complete()),
            reviews_votes: true,
            auto_reconfiguration: None,
        };
        leader.begin_heartbeat_round(state, false, now, out);
        self.role = Role::Leading(Box::new(leader));
        self.advance_leader(now, out);
    }

    /// Stops leading.
    pub(crate) fn step_down(&mut self, reason: String, out: &mut Vec<Output>) {
        let epoch = self.core.promised.round.cast_signed();
        emit(Event::SteppedDown { epoch, reason }, out);
        self.become_follower(out);
    }

    /// Queues the service's proposals, or refuses them one by one.
    pub(crate) fn queue_proposals(&mut self, proposals: Vec<Proposal>, out: &mut Vec<Output>) {
        for proposal in proposals {
            let Role::Leading(leader) = &mut self.role else {
                reject(proposal.context, RejectionReason::NotPrimary, out);
                continue;
            };
            match leader.proposal_refusal(&self.core, &proposal) {
                Some(reason) => reject(proposal.context, reason, out),
                None => {
                    leader.last_at = proposal.at;
                    leader.waiting_bytes += proposal.item.len();
                    leader.waiting.push_back(proposal);
                }
            }
        }
    }

    /// Performs all work that the last input made possible: proposes, chooses and delivers values,
    /// answers reads, and advances reconfiguration and handover.
    pub(crate) fn advance_leader(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Leading(leader) = &mut self.role else { return };
        let state = &mut self.core;
        loop {
            let before = (leader.proposed, state.log.last_chosen_slot());
            if leader.reviews_votes {
                leader.refresh_voting_rights(state);
            }
            leader.confirm_promises(state, now, out);
            leader.propose_pending(state, out);
            leader.advance_chosen_slot(state, out);
            leader.update_peers(state, now, out);
            if before == (leader.proposed, state.log.last_chosen_slot()) {
                break;
            }
        }
        leader.become_primary(state, out);
        if leader.reviews_votes {
            leader.advance_readmissions(state, now, out);
        }
        leader.advance_reads(state, now, out);
        leader.replicate(state, out);
        leader.advance_hand_over(state, out);
        self.step_down_if_removed(out);
    }

    /// Sends the next heartbeat, or steps down if no accept quorum has responded for an election
    /// timeout.
    pub(crate) fn heartbeat_due(&mut self, now: Time, out: &mut Vec<Output>) {
        let preferred = self.preferred_leader(now);
        let Role::Leading(leader) = &mut self.role else { return };
        let state = &mut self.core;
        let limits = state.config.limits;
        for progress in leader.peers.values_mut() {
            progress.on_heartbeat_tick(now, limits.election_timeout);
        }
        let last_contact = leader.quorum_value(state, now.0, |progress| progress.last_contact.0);
        if now.since(Time(last_contact)) >= limits.election_timeout {
            let ms = limits.election_timeout.as_millis();
            return self.step_down(format!("no response from a quorum for {ms} ms"), out);
        }
        state.timers.set(TimerKind::Heartbeat, now + limits.heartbeat);
        leader.begin_heartbeat_round(state, true, now, out);
        leader.ask_missing_promises(state, out);
        leader.reconfigure_from_files(state, out);
        let progress = |it: &Progress| (it.has_caught_up(), it.last_contact);
        let silent = state.links.timed_out_followers(&leader.peers, progress, &limits, now);
        self.hand_over_to_preferred(preferred, now, out);
        for (link, reason) in silent {
            self.close_with_reason(link, reason, now, out);
        }
    }

    /// Handles a request from a replica's service. During a handover the request is dropped; the
    /// replica learns of the loss when the next ballot begins.
    pub(crate) fn handle_forwarded_request(
        &mut self,
        node: NodeId,
        from: LinkId,
        message: Bytes,
        out: &mut Vec<Output>,
    ) {
        let Role::Leading(leader) = &self.role else { return };
        if leader.transfer.target().is_none() {
            self.core.service.handle_forwarded_request(node, from, message, out);
        }
    }

    /// Sends a message from the primary's service to a replica's service. The replica passes it on
    /// only after delivering everything that is chosen at this point.
    pub(crate) fn send_service_response(
        &mut self,
        to: LinkId,
        peer_message: Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.core.service.is_primary() && self.core.links.is_ready(to) {
            let (ballot, after) = (self.core.promised, self.core.log.last_chosen_slot());
            let message = Message::Answer { ballot, after, message: peer_message };
            self.core.links.send(to, &message, Lsn::ZERO, out);
        }
    }
}

impl Leader {
    /// The highest number (a slot or a heartbeat round) that an accept quorum has reached. `own` is
    /// the number that this member has reached, and the function `of` returns the number for a
    /// peer. Only members that may vote are counted.
    #[inline]
    fn quorum_value(
        &self,
        state: &CommonMemberState,
        own: u64,
        of: impl Fn(&Progress) -> u64,
    ) -> u64 {
        let me = state.me();
        state.log.members().1.accept_quorum_value(|node| match self.peers.get(&node) {
            _ if node == me => own,
            Some(progress) if progress.votes || state.counts_lost_members() => of(progress),
            Some(_) | None => 0,
        })
    }

    /// Whether a member's log has diverged from this leader's log. The member reports that the
    /// value chosen in `slot` was first proposed in ballot `origin`.
    pub(crate) fn is_peer_diverged(
        &self,
        state: &CommonMemberState,
        slot: u64,
        origin: Ballot,
    ) -> bool {
        if slot > self.proposed {
            return self.first_slot > 0; // older chosen values precede this leader's no-op
        }
        state.log.origin_ballot_at(slot).is_some_and(|own| own != origin)
    }

    /// Returns the reason for refusing a proposal, or `None` to accept it. If an accepted proposal
    /// is a reconfiguration, this also calls `prepare_reconfiguration`.
    fn proposal_refusal(
        &mut self,
        state: &CommonMemberState,
        proposal: &Proposal,
    ) -> Option<RejectionReason> {
        let Proposal { at, item, .. } = proposal;
        if !state.service.is_primary() {
            return Some(RejectionReason::NotPrimary);
        }
        if *at != self.last_at.next() {
            return Some(RejectionReason::OutOfOrder);
        }
        let uncommitted = state.log.unchosen_bytes() + self.waiting_bytes;
        if state.config.limits.is_full(uncommitted, item.len(), ACCEPT_OVERHEAD + VALUE_OVERHEAD) {
            return Some(RejectionReason::Full);
        }
        let target = (state.config.configuration_parser)(item)?;
        if !self.may_reconfigure(state) {
            return Some(RejectionReason::Reconfiguring);
        }
        self.prepare_reconfiguration(target, state);
        None
    }

    /// Whether a reconfiguration may start, which requires that no other is in progress.
    pub(crate) fn may_reconfigure(&self, state: &CommonMemberState) -> bool {
        let changes =
            |proposal: &Proposal| (state.config.configuration_parser)(&proposal.item).is_some();
        self.barrier.is_none()
            && self.auto_reconfiguration.is_none()
            && state.is_reconfiguration_complete()
            && !self.waiting.iter().any(changes)
    }

    /// Marks the slots that a quorum has accepted as chosen.
    fn advance_chosen_slot(&mut self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        let durable = state.journal.durable;
        while let Some((_, last)) = self.pending_writes.pop_front_if(|(lsn, _)| *lsn <= durable) {
            self.durable_slot = last;
            self.is_chosen_current = false;
        }
        if std::mem::replace(&mut self.is_chosen_current, true)
            || state.log.last_chosen_slot() == self.proposed
        {
            return;
        }
        assert!(self.durable_slot <= self.proposed, "only proposed slots become durable");
        let accepted = self.quorum_value(state, self.durable_slot, |progress| progress.matched);
        state.mark_chosen(accepted.min(self.proposed), out);
    }

    /// Whether all inherited values are chosen, and no handover or reconfiguration is pending.
    fn is_established(&self, state: &CommonMemberState) -> bool {
        let is_all_chosen = self.first_slot > 0 && state.log.last_chosen_slot() >= self.first_slot;
        is_all_chosen && self.transfer.target().is_none() && state.is_reconfiguration_complete()
    }

    /// Lets the service propose once all inherited values and this leader's no-op are chosen.
    fn become_primary(&mut self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        if state.service.is_primary()
            || !self.is_established(state)
            || self.must_delay_first_write(state)
        {
            return;
        }
        let last = state.log.delivery_position().at;
        self.last_at = last;
        let (epoch, supporters) =
            (self.ballot.round.cast_signed(), self.confirmed.iter().copied().collect());
        emit(Event::Established { epoch, supporters }, out);
        state.service.become_primary(last, &state.links, out);
    }
}

fn report_elected(
    state: &CommonMemberState,
    promised: &BTreeSet<NodeId>,
    took: u128,
    out: &mut Vec<Output>,
) {
    let (me, members) = (state.me(), state.members());
    let is_cut_off = |node: &NodeId| *node != me && state.links.link_to(*node).is_none();
    let decided = Event::ElectionDecided {
        round: state.promised.round.cast_signed(),
        leader: me,
        zxid: state.log.delivery_position().at,
        epoch: state.promised.round.cast_signed(),
        supporters: promised.iter().copied().collect(),
        unreachable: members.configuration.voters().filter(is_cut_off).collect(),
        took_ms: u64::try_from(took).unwrap_or(u64::MAX),
    };
    emit(decided, out);
}

/// The result of handling a member's response; an error closes its connection.
type ResponseHandlerResult = Result<(), CloseReason>;
