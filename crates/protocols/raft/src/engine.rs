//! The engine: dispatches each input to the member's current role.
//!
//! After each input the `advance_*` methods perform all work that has become possible: winning an
//! election, committing, replicating and acknowledging. Handlers therefore need not know the
//! consequences of their changes.

use crate::candidate::{CampaignKind, Candidate, VoteRequest};
use crate::config::{Config, PersistedState};
use crate::core::{CommonMemberState, TimerKind};
use crate::follower::{AppendRequest, CloseReason, Follower};
use crate::frames::Message;
use crate::leader::Leader;
use crate::snapshot::SnapshotMetadata;
use base::{Machine, NodeId, Rng, Time};
use broadcast::{Addresses, Input, LinkId, Output, RecoveredJournal, ServingRole};
use bytes::Bytes;
use replication::{
    AdmissionState, CorruptLogError, JournalSequencer, LISTEN_RETRY, LinkReadOutcome, PEERS,
    ReadIndexMessage, ReadRequester, emit,
};
use std::collections::BTreeMap;
use trace::EnsembleEvent as Event;

/// The engine of one member. The [crate documentation](crate) explains how to host it.
#[derive(Clone, Debug, Hash)]
pub struct Raft {
    pub(crate) core: CommonMemberState,
    pub(crate) role: Role,
}

/// A member's role, with the state that only this role has.
#[derive(Clone, Debug, Hash)]
pub(crate) enum Role {
    Follower(Follower),
    Candidate(Candidate),
    Leader(Box<Leader>),
    /// The disk has failed. The member is inactive until it is restarted.
    Halted,
}

impl Raft {
    /// Starts a member from its durable state, as a follower without a leader. A new member starts
    /// from [`PersistedState::default`].
    ///
    /// # Errors
    /// If the log has a gap or cannot be decoded.
    pub fn recover(
        config: Config,
        state: PersistedState,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Raft, CorruptLogError> {
        Raft::recover_at(config, state, BTreeMap::new(), rng, now, out)
    }

    /// Like [`Raft::recover`], but `addresses` override the members' addresses in the log.
    ///
    /// The log holds the addresses that the members had when it was written. If all members have
    /// since moved, for example to a new network, then without the override they could neither
    /// reach each other nor commit an entry with the new addresses. The set of voters is still
    /// taken from the log alone. So is the address of any member that is missing from `addresses`.
    ///
    /// # Errors
    /// As for [`Raft::recover`].
    pub fn recover_at(
        config: Config,
        state: PersistedState,
        addresses: BTreeMap<NodeId, Addresses>,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Raft, CorruptLogError> {
        let admission = AdmissionState::anonymous(config.me, &config.initial, state.is_lost);
        let member_state = CommonMemberState::recover(
            config,
            state,
            (admission, JournalSequencer::default()),
            rng,
            now,
            out,
        );
        Ok(Raft::start_as_follower(member_state.map_err(CorruptLogError)?, addresses, now, out))
    }

    /// Like [`Raft::recover_at`], for a host that passes back every journal register. These
    /// registers give the ensemble an identity, and ensure that a member with an empty disk votes
    /// only if that is safe.
    ///
    /// # Errors
    /// As for [`Raft::recover`].
    pub fn open(
        config: Config,
        recovered_journal: RecoveredJournal,
        addresses: BTreeMap<NodeId, Addresses>,
        mut rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Raft, CorruptLogError> {
        let (mut journal, member) =
            (JournalSequencer::default(), (config.me, &config.initial, &config.limits));
        let admission =
            AdmissionState::recover(member, &recovered_journal, &mut rng, &mut journal, out);
        let state = CommonMemberState::recover(
            config,
            recovered_journal.into(),
            (admission, journal),
            rng,
            now,
            out,
        );
        Ok(Raft::start_as_follower(state.map_err(CorruptLogError)?, addresses, now, out))
    }

    fn start_as_follower(
        mut state: CommonMemberState,
        addresses: BTreeMap<NodeId, Addresses>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Raft {
        state.links.set_addresses(addresses);
        out.push(Output::View(ServingRole::WithoutQuorum));
        out.push(Output::Listen { channel: PEERS, addresses: state.config.listen.clone() });
        state.start_election_timer(now);
        state.update_member_links(now, out);
        let mut raft = Raft { core: state, role: Role::Follower(Follower::default()) };
        raft.handle_admission_change(now, out);
        raft
    }

    /// Replaces the source of randomness, for test hosts that explore every schedule and must
    /// control each random number.
    pub fn reseed(&mut self, rng: Rng) {
        self.core.rng = rng;
    }

    /// Becomes a follower without a leader, in the same term.
    pub(crate) fn become_follower(&mut self, now: Time, out: &mut Vec<Output>) {
        let state = &mut self.core;
        if matches!(self.role, Role::Leader(_)) {
            state.log.forget_contexts();
            state.timers.clear(TimerKind::Heartbeat);
            state.timers.clear(TimerKind::Transfer);
        }
        state.service.reset(out);
        if !state.snapshot_fetcher.is_active() {
            state.reset_election_timer(now);
        }
        self.role = Role::Follower(Follower::default());
    }

    /// Becomes a follower without a leader, in a later term.
    pub(crate) fn become_follower_in_term(&mut self, term: u64, now: Time, out: &mut Vec<Output>) {
        self.enter_later_term(term, out);
        self.become_follower(now, out);
    }

    /// Reports the end of the current term, and begins `term`.
    pub(crate) fn enter_later_term(&mut self, term: u64, out: &mut Vec<Output>) {
        let reason = format!("term {term} has begun");
        if let Role::Leader(_) = &self.role {
            emit(Event::SteppedDown { epoch: self.core.term.cast_signed(), reason }, out);
        } else {
            self.core.service.report_leader_lost(reason, out);
        }
        self.core.enter_term(term, out);
    }

    /// Appends received bytes to the connection's buffer, and handles every message that is now
    /// complete.
    pub(crate) fn handle_bytes(
        &mut self,
        link: LinkId,
        bytes: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if !self.core.service.is_serving() {
            self.record_transfer_progress(link, &bytes, now, out);
        }
        self.core.links.buffer_received(link, bytes);
        loop {
            let result = match self.core.links.read_next(link, now, &mut self.core.journal, out) {
                LinkReadOutcome::Nothing => return,
                LinkReadOutcome::Message(from, message) => {
                    self.handle_message(from, link, message, now, out)
                }
                LinkReadOutcome::Ready(node) => {
                    self.handle_admission_change(now, out);
                    self.link_ready(node, link, out);
                    Ok(())
                }
                LinkReadOutcome::Greeted => {
                    self.handle_admission_change(now, out);
                    self.handle_replaced_links(now, out);
                    Ok(())
                }
                LinkReadOutcome::Changed => {
                    self.handle_admission_change(now, out);
                    Ok(())
                }
                LinkReadOutcome::Note(note) => self.handle_admission_note(link, note, out),
                LinkReadOutcome::Bad(reason) => Err(reason),
            };
            if let Err(reason) = result {
                return self.close_with_reason(link, reason, now, out);
            }
        }
    }

    /// Closes a connection after a protocol error or a timeout.
    pub(crate) fn close_with_reason(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.core.links.close_with_reason(link, reason.clone(), out);
        self.link_down(link, reason, now, out);
    }

    fn link_ready(&mut self, node: NodeId, link: LinkId, out: &mut Vec<Output>) {
        let last = self.core.log.last_index();
        if let Role::Leader(leader) = &mut self.role
            && let Some(progress) = leader.peers.get_mut(&node)
        {
            progress.reconnected(last);
        }
        self.request_vote_on_connect(node, link, out);
    }

    fn link_down(&mut self, link: LinkId, reason: String, now: Time, out: &mut Vec<Output>) {
        let state = &mut self.core;
        let gone = state.links.handle_link_down(link, now, &mut state.rng);
        self.abort_snapshot_fetch(link, now);
        if let (Some((node, true)), Role::Leader(leader)) = (gone, &mut self.role)
            && let Some(progress) = leader.peers.get_mut(&node)
        {
            progress.disconnected();
            emit(Event::LearnerLost { learner: node, reason: reason.clone() }, out);
        }
        self.check_leader_link(reason, now, out);
    }

    /// Checks for connections that were closed because their peer has reconnected. One of them may
    /// have been the connection to the leader, or may have carried an incoming snapshot.
    fn handle_replaced_links(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Some(link) = self.core.snapshot_fetcher.link()
            && !self.core.links.is_ready(link)
        {
            self.abort_snapshot_fetch(link, now);
        }
        self.check_leader_link("the peer reconnected".to_owned(), now, out);
    }

    fn check_leader_link(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        if self.core.service.leader().is_some_and(|(_, link)| !self.core.links.is_ready(link)) {
            self.leader_lost(reason, now, out);
        }
    }

    /// Handles one message. If this returns an error, the caller closes the connection.
    fn handle_message(
        &mut self,
        from: NodeId,
        link: LinkId,
        message: Message,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        if !self.check_message_term(&message, link, now, out)? {
            return Ok(());
        }
        if message.is_from_leader() {
            self.handle_leader_contact(from, link, now, out)?;
        }
        match message {
            Message::Vote { term, last_index, last_term, pre, transfer } => {
                let request = VoteRequest { term, last_index, last_term, pre, transfer };
                self.handle_vote_request(from, link, &request, now, out);
            }
            Message::VoteResponse { term, pre, granted } => {
                self.handle_vote_response((from, link), (term, pre), granted, now, out);
            }
            Message::Append { prev_index, prev_term, commit, entries, .. } => {
                self.handle_append(
                    link,
                    AppendRequest { prev_index, prev_term, commit, entries },
                    out,
                )?;
            }
            Message::AppendResponse { index, hint, .. } => {
                self.handle_append_response(from, index, hint, now, out)?;
            }
            Message::Heartbeat { commit, round, beat, .. } => {
                self.handle_heartbeat(link, (commit, round), beat, out);
            }
            Message::HeartbeatResponse { round, .. } => {
                self.handle_heartbeat_response(from, round, now)
            }
            Message::Commit { commit, .. } => self.commit_upto(commit, out),
            Message::Snapshot { history, index, index_term: term, at, configuration, .. } => {
                let snapshot = SnapshotMetadata { index, term, at, configuration };
                self.fetch_snapshot(link, (history, snapshot), now, out)?;
            }
            Message::TimeoutNow { .. } => {
                if self.may_campaign() {
                    self.campaign(CampaignKind::Transfer, now, out);
                }
            }
            Message::Read(ReadIndexMessage::Request { number, level }) => {
                if self.has_backlog_for(from) {
                    self.core.links.refuse_read::<Message>(link, number, out);
                } else {
                    self.handle_read(ReadRequester::Remote(link, number), level, now, out);
                }
            }
            Message::Read(ReadIndexMessage::Response { number, at }) => {
                self.core.service.read_answered(link, number, at, out);
            }
            Message::Forward { message, .. } => {
                self.handle_forwarded_request(from, link, message, out)
            }
            Message::Touch { message, .. } => {
                self.core.service.handle_session_touch(from, link, message, out)
            }
            Message::Answer { after, message, .. } => {
                self.core.service.queue_answer(after, message);
                self.core.service.release_answers(self.core.log.committed(), out);
            }
        }
        Ok(())
    }

    /// Applies the term rules before any other handling. Returns whether to process the message.
    ///
    /// A later term makes this member a follower in that term. A message of an earlier term is
    /// dropped; if a leader sent it, the response carries the current term.
    fn check_message_term(
        &mut self,
        message: &Message,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<bool, CloseReason> {
        let Some(term) = message.term() else { return Ok(true) };
        let is_vote = matches!(message, Message::Vote { .. } | Message::VoteResponse { .. });
        if is_vote {
            return Ok(true); // a vote must not depose a healthy leader: see `handle_vote_request`
        }
        if term > self.core.term {
            self.become_follower_in_term(term, now, out);
        }
        if term == self.core.term {
            return Ok(true);
        }
        if let Message::Snapshot { .. } = message {
            return Err(format!("term {term} is stale, the current term is {}", self.core.term));
        }
        if message.is_from_leader() {
            let (term, index) = (self.core.term, 0);
            let message = Message::AppendResponse { term, index, hint: Some((0, 0)) };
            let after = self.core.hard_state_lsn;
            self.core.links.send(link, &message, after, out);
        }
        Ok(false)
    }

    fn handle_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        while let Some(timer) = self.core.timers.expired(now) {
            match timer {
                TimerKind::Election => self.handle_election_timeout(now, out),
                TimerKind::Heartbeat => self.heartbeat_due(now, out),
                TimerKind::Transfer => self.handle_transfer_timeout(),
                TimerKind::Fetch => self.handle_fetch_timer(now, out),
                TimerKind::Listen => {
                    let addresses = self.core.config.listen.clone();
                    out.push(Output::Listen { channel: PEERS, addresses });
                }
            }
        }
        for link in self.core.links.timed_out_links(now) {
            self.close_with_reason(link, "the handshake timed out".to_owned(), now, out);
        }
        self.handle_admission_change(now, out);
        self.core.redial(now, out);
    }

    /// Stops all activity, because the content of the disk is unknown after a failed write.
    fn disk_failed(&mut self, out: &mut Vec<Output>) {
        self.role = Role::Halted;
        self.core.links.close_all(out);
        self.core.service.fail(out);
    }

    fn dispatch_input(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::TimerExpired => self.handle_timeout(now, out),
            Input::Proposed(proposals) => self.propose(proposals, out),
            Input::ReadRequested { context, level } => {
                self.handle_read(ReadRequester::Local(context), level, now, out);
            }
            Input::TransferRequested { to } => self.transfer_leadership(to, now, out),
            Input::Forward { message } => {
                let term = self.core.term;
                self.core.send_to_primary(&Message::Forward { term, message }, out);
            }
            Input::Answer { to, message } => self.send_service_response(to, message, out),
            Input::Heartbeat { link, message } => {
                if self.core.service.follows(link) {
                    let term = self.core.term;
                    self.core.send_to_primary(&Message::Touch { term, message }, out);
                }
            }
            Input::LinkUp { link, .. } => self.core.links.handle_link_up::<Message>(link, now, out),
            Input::LinkDown { link, reason } => self.link_down(link, reason, now, out),
            Input::Received { link, bytes } => self.handle_bytes(link, bytes, now, out),
            Input::ListenFailed { reason, .. } => {
                emit(Event::ListenFailed { port: "peers", reason }, out);
                self.core.timers.set(TimerKind::Listen, now + LISTEN_RETRY);
            }
            Input::Durable { upto } => {
                self.core.journal.durable = self.core.journal.durable.max(upto);
            }
            Input::DiskFailed { .. } => self.disk_failed(out),
            Input::Checkpointed { at } => {
                self.core.log.checkpointed(at, &mut self.core.journal, out);
            }
            Input::SnapshotReceived { link } => self.core.snapshot_fetcher.mark_received(link),
            Input::SnapshotInstalled { link, rest, .. } => {
                self.snapshot_installed(link, rest, now, out);
            }
            Input::SnapshotRefused { link, reason } => {
                self.snapshot_refused(link, reason, now, out);
            }
            // Raft never emits the outputs that these inputs respond to. The service's state holds
            // only committed entries and is never rolled back, and followers catch up from memory
            // or from a snapshot.
            Input::ResetDone { .. } | Input::ResetFailed { .. } | Input::LogRead { .. } => {}
        }
    }
}

impl Machine for Raft {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if matches!(self.role, Role::Halted) {
            return replication::handle_while_halted(input, out);
        }
        self.core.links.history = self.core.history_id();
        let before = cfg!(debug_assertions).then(|| self.monotonic_state());
        self.dispatch_input(now, input, out);
        self.check_election_result(now, out);
        self.advance_leader(now, out);
        self.advance_follower(out);
        if !matches!(self.role, Role::Halted) {
            self.core.update_member_links(now, out);
            self.core.links.flush_all(out);
        }
        if let Some(before) = &before {
            self.check_invariants(before);
        }
    }

    fn deadline(&self) -> Option<Time> {
        if matches!(self.role, Role::Halted) {
            return None;
        }
        self.core.timers.deadline().into_iter().chain(self.core.links.deadline()).min()
    }
}
