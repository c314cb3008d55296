//! The engine: dispatches each input to the member's current role.
//!
//! Every member is an acceptor and a learner; the role determines whether it also proposes. After
//! each input the `advance_*` methods perform all work that has become possible, so handlers need
//! not know the consequences of their changes.

mod connections;

use crate::ballot::Ballot;
use crate::config::{Config, PersistedState};
use crate::core::{CommonMemberState, TimerKind};
use crate::leader::Leader;
use crate::message::Message;
use crate::proposer::Proposer;
use base::{Machine, NodeId, Rng, Time};
use broadcast::{Addresses, Input, LinkId, Output, RecoveredJournal, ServingRole};
use replication::{
    AdmissionState, CorruptLogError, JournalSequencer, LISTEN_RETRY, PEERS, ReadIndexMessage,
    ReadRequester, emit,
};
use std::collections::BTreeMap;
use trace::EnsembleEvent as Event;

/// The engine of one member. The [crate documentation](crate) explains how to host it.
#[derive(Clone, Debug, Hash)]
pub struct Paxos {
    pub(crate) core: CommonMemberState,
    pub(crate) role: Role,
}

/// A member's role, with the state that only this role has.
#[derive(Clone, Debug, Hash)]
pub(crate) enum Role {
    /// The member follows a leader, or looks for one.
    Following,
    /// The member runs phase 1 of a ballot.
    Preparing(Box<Proposer>),
    Leading(Box<Leader>),
    /// The disk has failed. The member is inactive until it is restarted.
    Halted,
}

/// The reason for closing a connection, for the trace.
pub(crate) type CloseReason = String;

impl Paxos {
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
    ) -> Result<Paxos, CorruptLogError> {
        Paxos::recover_at(config, state, BTreeMap::new(), rng, now, out)
    }

    /// Like [`Paxos::recover`], but `addresses` override the addresses in the log. The log's
    /// addresses may be out of date if all members have moved. The set of voters is still taken
    /// from the log alone.
    ///
    /// # Errors
    /// As for [`Paxos::recover`].
    pub fn recover_at(
        config: Config,
        state: PersistedState,
        addresses: BTreeMap<NodeId, Addresses>,
        rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Paxos, CorruptLogError> {
        out.push(Output::View(ServingRole::WithoutQuorum));
        let admission = AdmissionState::anonymous(config.me, &config.initial, state.is_lost);
        let start = (admission, JournalSequencer::default(), config.accept);
        let member_state = CommonMemberState::recover(config, state, start, rng, now, out);
        Ok(Paxos::start_as_follower(member_state.map_err(CorruptLogError)?, addresses, now, out))
    }

    /// Like [`Paxos::recover_at`], for a host that passes back all of the engine's journal
    /// registers in `recovered_journal`. The additional registers give the ensemble an identity,
    /// and ensure that a member with an empty disk votes only if that is safe.
    ///
    /// # Errors
    /// As for [`Paxos::recover`].
    pub fn open(
        config: Config,
        recovered_journal: RecoveredJournal,
        addresses: BTreeMap<NodeId, Addresses>,
        mut rng: Rng,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<Paxos, CorruptLogError> {
        out.push(Output::View(ServingRole::WithoutQuorum));
        let (mut journal, member) =
            (JournalSequencer::default(), (config.me, &config.initial, &config.limits));
        let admission =
            AdmissionState::recover(member, &recovered_journal, &mut rng, &mut journal, out);
        // A new log starts with majority quorums, because the initial members may be configured
        // with different quorum sizes.
        let state = CommonMemberState::recover(
            config,
            recovered_journal.into(),
            (admission, journal, 0),
            rng,
            now,
            out,
        );
        Ok(Paxos::start_as_follower(state.map_err(CorruptLogError)?, addresses, now, out))
    }

    fn start_as_follower(
        mut state: CommonMemberState,
        addresses: BTreeMap<NodeId, Addresses>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Paxos {
        state.links.set_addresses(addresses);
        out.push(Output::Listen { channel: PEERS, addresses: state.config.listen.clone() });
        state.timers.set(TimerKind::ConnectivityReport, now + state.config.limits.heartbeat);
        state.update_member_links(now, out);
        let mut paxos = Paxos { core: state, role: Role::Following };
        paxos.handle_admission_change(now, out);
        paxos
    }

    /// Replaces the source of randomness, for hosts that explore every schedule and must control
    /// each draw.
    pub fn reseed(&mut self, rng: Rng) {
        self.core.rng = rng;
    }

    /// Becomes a follower without a leader.
    pub(crate) fn become_follower(&mut self, out: &mut Vec<Output>) {
        let state = &mut self.core;
        if matches!(self.role, Role::Leading(_)) {
            state.log.drop_proposal_contexts();
            state.timers.clear(TimerKind::Heartbeat);
            state.timers.clear(TimerKind::HandOver);
        }
        state.service.reset(out);
        state.timers.clear(TimerKind::Election);
        self.role = Role::Following;
    }

    /// Promises another member's ballot. If this member was leading or following in a lower ballot,
    /// it stops doing so.
    pub(crate) fn yield_to_ballot(&mut self, ballot: Ballot, out: &mut Vec<Output>) {
        let reason = format!("ballot {ballot} has begun");
        if let Role::Leading(leader) = &self.role {
            emit(Event::SteppedDown { epoch: leader.ballot.round.cast_signed(), reason }, out);
        } else {
            self.core.service.report_leader_lost(reason, out);
        }
        self.core.promise_ballot(ballot, out);
        self.core.last_contact = None;
        self.become_follower(out);
    }

    /// Handles one message. An error closes its connection.
    fn handle_message(
        &mut self,
        from: NodeId,
        link: LinkId,
        message: Message,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        if let Some(ballot) = message.leader_ballot() {
            let counts = self.handle_leader_contact(from, link, ballot, now, out)?;
            // Close the connection: the snapshot that follows this stale message would otherwise be
            // misread as further messages.
            if !counts && matches!(message, Message::State { .. }) {
                return Err(format!("ballot {ballot} is stale"));
            }
            if !counts {
                return Ok(());
            }
        }
        if let Some(ballot) = message.followed_ballot()
            && !matches!(&self.role, Role::Leading(leader) if leader.ballot == ballot)
        {
            return Ok(()); // a response to an earlier ballot
        }
        self.dispatch_message(from, link, message, now, out)
    }

    fn dispatch_message(
        &mut self,
        from: NodeId,
        link: LinkId,
        message: Message,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        match message {
            Message::Reach(report) => {
                self.connectivity_received(from, report, now, out);
                self.reply_with_connectivity(from, link, now, out);
            }
            Message::ReachBack(report) => self.connectivity_received(from, report, now, out),
            Message::Prepare { ballot, founds, wanted } => {
                self.prepare_received(from, link, (ballot, founds, wanted), now, out);
            }
            Message::Report { ballot, run } => self.handle_vote_report(from, ballot, run),
            Message::Promise { ballot, chosen } => {
                self.promise_received(from, (ballot, chosen), out);
            }
            Message::Nack { ballot, promised } => {
                self.nack_received(from, (ballot, promised), now, out);
            }
            Message::Learn { ballot, chosen } => {
                self.handle_learn_request(link, (ballot, chosen), out)
            }
            Message::Learned { run } => self.handle_learned_values(from, run, now, out)?,
            Message::LearnedState(base) => {
                self.handle_learned_snapshot(from, link, *base, now, out)?
            }
            Message::State { begin: base, .. } => self.fetch_snapshot(link, *base, now, out)?,
            Message::Lead { chosen, round, beat, .. } => {
                self.heartbeat_received(link, (chosen, round), beat, out);
            }
            Message::Led { round, .. } => self.heartbeat_response_received(from, round, now),
            Message::Follow { upto, .. } => self.follow_received(from, upto, now, out)?,
            Message::Accept { chosen, run } => self.accept_received((chosen, run), out)?,
            Message::Accepted { upto, .. } => self.accepted_received(from, upto, now, out)?,
            Message::Chosen { chosen, .. } => self.mark_chosen_upto(chosen, out),
            Message::HandOver { .. } => {
                if self.may_start_ballot() {
                    self.start_ballot(true, now, out);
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
                self.core.service.release_answers(self.core.log.last_chosen_slot(), out);
            }
        }
        Ok(())
    }

    fn handle_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        while let Some(timer) = self.core.timers.expired(now) {
            match timer {
                TimerKind::ConnectivityReport => self.connectivity_report_due(now, out),
                TimerKind::Election => self.handle_election_timeout(now, out),
                TimerKind::Heartbeat => self.heartbeat_due(now, out),
                TimerKind::HandOver => self.handle_hand_over_timeout(out),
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

    /// Handles the election timer: the leader is silent, this member's ballot has taken too long,
    /// or it is this member's turn to start a ballot.
    fn handle_election_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        match &self.role {
            Role::Following if self.core.service.leader().is_some() => {
                self.core.last_contact = None;
                self.leader_lost("the leader timed out".to_owned(), now, out);
            }
            Role::Preparing(_) => self.abandon_ballot(now, out),
            Role::Following | Role::Leading(_) | Role::Halted => {}
        }
    }

    /// During a snapshot transfer, prevents the connection to the leader, or this member's own
    /// ballot, from timing out.
    pub(crate) fn keep_alive_during_fetch(
        &mut self,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let state = &mut self.core;
        match &self.role {
            Role::Following if state.service.follows(link) => {
                let message = Message::Led { ballot: state.promised, round: 0 };
                state.links.send(link, &message, state.promise_lsn, out);
            }
            // A proposer keeps its ballot while the transfer makes progress.
            Role::Preparing(_) => {
                let timeout = state.config.limits.election_timeout;
                state.timers.set(TimerKind::Election, now + timeout);
            }
            Role::Following | Role::Leading(_) | Role::Halted => {}
        }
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
            Input::Proposed(proposals) => self.queue_proposals(proposals, out),
            Input::ReadRequested { context, level } => {
                self.handle_read(ReadRequester::Local(context), level, now, out);
            }
            Input::TransferRequested { to } => self.hand_over(to, now, out),
            Input::Forward { message } => {
                let ballot = self.core.promised;
                self.core.send_to_primary(&Message::Forward { ballot, message }, out);
            }
            Input::Answer { to, message } => self.send_service_response(to, message, out),
            Input::Heartbeat { link, message } => {
                if self.core.service.follows(link) {
                    let ballot = self.core.promised;
                    self.core.send_to_primary(&Message::Touch { ballot, message }, out);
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
                self.acknowledge_durable_votes(out);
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
            // Paxos never requests a reset or a log read. The service's state holds only chosen
            // values and is never rolled back, and lagging members are sent values from memory or a
            // snapshot.
            Input::ResetDone { .. } | Input::ResetFailed { .. } | Input::LogRead { .. } => {}
        }
    }
}

impl Machine for Paxos {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        if matches!(self.role, Role::Halted) {
            return replication::handle_while_halted(input, out);
        }
        self.core.links.history = self.core.history_id();
        let before = cfg!(debug_assertions).then(|| self.monotonic_state());
        self.dispatch_input(now, input, out);
        self.lead_if_promised(now, out);
        self.advance_leader(now, out);
        self.advance_follower(out);
        if !matches!(self.role, Role::Halted) {
            self.advance_election(now, out);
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
