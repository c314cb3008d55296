//! A leader: appends, replicates and commits its service's proposals, and steps down when it loses
//! contact with a quorum.
//!
//! Invariants: an entry of the leader's term is committed when it is durable on a quorum, and all
//! earlier entries are committed with it. The leader counts itself towards that quorum only for
//! entries that are durable on its own disk. Its service becomes primary once the whole log,
//! including an entry of the leader's term, is committed and delivered. Sources: dissertation,
//! sections 3.6, 6.4, 3.10, chapter 4.

mod membership;
mod readmission;
mod reads;
mod replication;
mod transfer;

use crate::core::{CommonMemberState, TimerKind};
use crate::engine::{Raft, Role};
use crate::frames::{APPEND_OVERHEAD, HEADER, Message};
use crate::log::{Entry, EntryPayload};
use crate::progress::{Progress, ReadmissionStage};
use ::replication::{LeadershipTransfer, ReadQueue, emit, reject};
use base::{NodeId, Time};
use broadcast::{LinkId, Output, Proposal, RejectionReason};
use bytes::Bytes;
use std::collections::BTreeMap;
use trace::EnsembleEvent as Event;

/// The state of a leader, for the duration of one term.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Leader {
    /// All other members, including learners and members that are being removed.
    pub(crate) peers: BTreeMap<NodeId, Progress>,
    /// The index of the leader's own first entry. The leader does not know what earlier leaders
    /// have committed until this entry is committed.
    first_index: u64,
    reads: ReadQueue,
    transfer: LeadershipTransfer,
    /// The members that voted for this leader, for the trace.
    supporters: Vec<NodeId>,
    /// Whether a leadership transfer has failed: see [`Raft::disconnect_after_failed_transfer`].
    must_disconnect: bool,
    /// The index of the configuration entry from which `peers` was built, and whether that entry
    /// was committed at the time.
    members: (u64, bool),
    /// Whether some member's admission may have changed, or a readmission is in progress.
    pub(crate) reviews_votes: bool,
}

impl Raft {
    pub(crate) fn become_leader(&mut self, now: Time, out: &mut Vec<Output>) {
        let supporters = self.supporters();
        self.report_elected(&supporters, now, out);
        let state = &mut self.core;
        assert!(state.is_hard_state_durable(), "a leader's term is durable");
        assert_eq!(state.vote, Some(state.me()), "a leader has voted for itself");
        debug_assert!(
            state.configuration().is_quorum(|node| supporters.contains(&node)),
            "a quorum has elected the leader"
        );
        debug_assert!(state.log.last_term() < state.term, "a term has one leader");
        state.last_contact = None;
        state.leader_search = None;
        state.timers.clear(TimerKind::Election);
        state.timers.set(TimerKind::Heartbeat, now + state.config.limits.heartbeat);
        let last = state.log.last_index();
        state.log.forget_contexts();
        state.append_control_entry(EntryPayload::NoOp, out);
        let me = state.me();
        let configuration = state.configuration();
        let others = configuration.members().filter(|node| *node != me);
        let peers = others.map(|node| (node, Progress::new(last, now))).collect();
        let members = (state.log.configuration().0, false);
        let leader = Leader {
            peers,
            first_index: last + 1,
            reads: ReadQueue::default(),
            transfer: LeadershipTransfer::default(),
            supporters,
            must_disconnect: false,
            members,
            reviews_votes: true,
        };
        self.role = Role::Leader(Box::new(leader));
        self.advance_leader(now, out);
    }

    fn report_elected(&self, supporters: &[NodeId], now: Time, out: &mut Vec<Output>) {
        let Role::Candidate(candidate) = &self.role else { return };
        let (state, me) = (&self.core, self.core.me());
        let configuration = state.configuration();
        let is_cut_off = |node: &NodeId| *node != me && state.links.link_to(*node).is_none();
        let voters = configuration.members().filter(|node| configuration.is_voter(*node));
        let took = now.since(candidate.since).as_millis();
        let decided = Event::ElectionDecided {
            round: state.term.cast_signed(),
            leader: me,
            zxid: state.log.last_at(),
            epoch: state.log.last_term().cast_signed(),
            supporters: supporters.to_vec(),
            unreachable: voters.filter(is_cut_off).collect(),
            took_ms: u64::try_from(took).unwrap_or(u64::MAX),
        };
        emit(decided, out);
    }

    /// Stops leading, and stays in the term.
    pub(crate) fn step_down(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        emit(Event::SteppedDown { epoch: self.core.term.cast_signed(), reason }, out);
        self.become_follower(now, out);
    }

    /// Appends what the service proposes, or refuses it item by item.
    pub(crate) fn propose(&mut self, proposals: Vec<Proposal>, out: &mut Vec<Output>) {
        for Proposal { context, at, item } in proposals {
            match self.proposal_refusal(at, &item) {
                Some(reason) => reject(context, reason, out),
                None => {
                    let state = &mut self.core;
                    let mut entry = Entry::new(state.term, at, EntryPayload::Item(item));
                    entry.context = Some(context);
                    state.log.append(entry, &mut state.journal, out);
                }
            }
        }
    }

    fn proposal_refusal(&self, at: base::Zxid, item: &Bytes) -> Option<RejectionReason> {
        let state = &self.core;
        if !state.service.is_primary() {
            return Some(RejectionReason::NotPrimary);
        }
        if at != state.log.last_at().next() {
            return Some(RejectionReason::OutOfOrder);
        }
        let uncommitted = state.log.uncommitted_bytes();
        if state.config.limits.is_full(uncommitted, item.len(), APPEND_OVERHEAD + HEADER) {
            return Some(RejectionReason::Full);
        }
        if state.log.configuration_in_item(item).is_some() {
            let (index, current) = state.log.configuration();
            if current.is_joint() || index > state.log.committed() {
                return Some(RejectionReason::Reconfiguring);
            }
        }
        None
    }

    /// Performs all work that the last input made possible: commits, delivers and replicates
    /// entries, answers reads, and advances reconfiguration and leadership transfer.
    pub(crate) fn advance_leader(&mut self, now: Time, out: &mut Vec<Output>) {
        if !matches!(self.role, Role::Leader(_)) {
            return;
        }
        self.disconnect_after_failed_transfer(now, out);
        self.advance_commit_index(out);
        self.advance_reconfiguration(now, out);
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.reviews_votes {
            leader.advance_readmissions(&mut self.core, out);
        }
        leader.become_primary(&mut self.core, out);
        leader.advance_reads(&mut self.core, now, out);
        leader.replicate(&mut self.core, out);
        leader.advance_transfer(&mut self.core, out);
        self.step_down_if_removed(now, out);
    }

    /// Commits the last entry that is durable on a quorum, if it is of this term.
    ///
    /// An entry of an earlier term can be on a majority of disks and still be replaced by a later
    /// leader (dissertation, section 3.6.2). It is safe once a later entry of this term is
    /// committed.
    fn advance_commit_index(&mut self, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let state = &mut self.core;
        if leader.reviews_votes {
            leader.refresh_voting_rights(state);
        }
        if state.log.committed() == state.log.last_index() {
            return;
        }
        let own = state.log.durable_index(&state.journal);
        let reached = leader.quorum_value(state, own, |progress| progress.matched);
        assert!(reached <= state.log.last_index(), "no follower matches beyond the leader's log");
        if reached > state.log.committed() && state.log.term(reached) == Some(state.term) {
            state.log.commit(reached);
            state.log.deliver(&state.journal, out);
        }
    }

    /// Sends the next heartbeat, or steps down if no quorum has responded for an election timeout.
    pub(crate) fn heartbeat_due(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let state = &mut self.core;
        let limits = state.config.limits;
        for progress in leader.peers.values_mut() {
            progress.is_silent = now.since(progress.last_contact) >= limits.election_timeout;
            if let ReadmissionStage::Sent(index) = progress.readmission {
                progress.readmission = ReadmissionStage::Awaits(index);
                leader.reviews_votes = true;
            }
        }
        let last_contact = leader.quorum_value(state, now.0, |progress| progress.last_contact.0);
        if state.config.has_leader_stickiness()
            && now.since(Time(last_contact)) >= limits.election_timeout
        {
            let ms = limits.election_timeout.as_millis();
            return self.step_down(format!("no response from a quorum for {ms} ms"), now, out);
        }
        state.timers.set(TimerKind::Heartbeat, now + limits.heartbeat);
        leader.begin_heartbeat_round(state, true, now, out);
        let progress = |it: &Progress| (it.has_caught_up(), it.last_contact);
        let silent = state.links.timed_out_followers(&leader.peers, progress, &limits, now);
        self.reconfigure_from_files(out);
        for (link, reason) in silent {
            self.close_with_reason(link, reason, now, out);
        }
    }

    /// Handles a follower's response to an `Append`.
    ///
    /// # Errors
    /// If the follower acknowledges an index beyond the log.
    pub(crate) fn handle_append_response(
        &mut self,
        from: NodeId,
        index: u64,
        hint: Option<(u64, u64)>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let Role::Leader(leader) = &mut self.role else { return Ok(()) };
        let log = &self.core.log;
        let Some(progress) = leader.peers.get_mut(&from) else { return Ok(()) };
        progress.last_contact = now;
        if index > log.last_index() {
            return Err(format!(
                "the follower acknowledged index {index}, but the log ends at {}",
                log.last_index()
            ));
        }
        match hint {
            None => {
                let before = progress.state;
                progress.handle_append_accepted(index);
                replication::trace_follower_sync(from, progress, before, &self.core, out);
            }
            Some((hint, term)) => {
                // If the logs diverge before the first entry in memory, move the probe to an index
                // before that entry. The leader then finds that the entries there are compacted
                // away, and sends a snapshot.
                let agreed = log.find_conflict(hint, term).map(|(index, _)| index);
                let compacted = || hint.min(log.base().0.saturating_sub(1));
                progress.handle_append_rejected(index, agreed.unwrap_or_else(compacted));
            }
        }
        Ok(())
    }

    /// Handles a follower's response to a heartbeat.
    pub(crate) fn handle_heartbeat_response(&mut self, from: NodeId, round: u64, now: Time) {
        let Role::Leader(leader) = &mut self.role else { return };
        if let Some(progress) = leader.peers.get_mut(&from) {
            progress.last_contact = now;
            progress.heartbeat_answered(round);
        }
    }

    /// Handles a request from a replica's service. During a leadership transfer the request is
    /// dropped; the sender detects the loss when the term changes or its connection closes.
    pub(crate) fn handle_forwarded_request(
        &mut self,
        node: NodeId,
        from: LinkId,
        message: Bytes,
        out: &mut Vec<Output>,
    ) {
        let Role::Leader(leader) = &self.role else { return };
        if leader.transfer.target().is_none() {
            self.core.service.handle_forwarded_request(node, from, message, out);
        }
    }

    /// Sends an answer from the primary's service to a replica's. It carries the commit index,
    /// because the replica must first deliver everything that the primary has seen.
    pub(crate) fn send_service_response(
        &mut self,
        to: LinkId,
        peer_message: Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.core.service.is_primary() && self.core.links.is_ready(to) {
            let (term, after) = (self.core.term, self.core.log.committed());
            let message = Message::Answer { term, after, message: peer_message };
            self.core.links.send(to, &message, base::Lsn::ZERO, out);
        }
    }
}

impl Leader {
    /// The largest value that a quorum has reached, counting only admitted members.
    #[inline]
    fn quorum_value(
        &self,
        state: &CommonMemberState,
        own: u64,
        of: impl Fn(&Progress) -> u64,
    ) -> u64 {
        let me = state.me();
        state.log.configuration().1.quorum_value(|node| match self.peers.get(&node) {
            _ if node == me => own,
            Some(progress) if progress.votes || state.is_one_of_two_voters() => of(progress),
            Some(_) | None => 0,
        })
    }

    /// Lets the service propose once the whole log is committed. The log always includes an entry
    /// of this term.
    fn become_primary(&self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        let log = &state.log;
        let is_all_committed =
            log.committed() >= self.first_index && log.committed() == log.last_index();
        if !state.service.is_primary() && self.transfer.target().is_none() && is_all_committed {
            assert_eq!(log.last_term(), state.term, "a primary has committed in its own term");
            let (epoch, supporters) = (state.term.cast_signed(), self.supporters.clone());
            emit(Event::Established { epoch, supporters }, out);
            state.service.become_primary(log.last_at(), &state.links, out);
        }
    }
}
