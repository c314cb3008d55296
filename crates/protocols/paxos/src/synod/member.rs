//! The member: dispatches inputs to its three roles, and holds each message back until the record
//! that it depends on is durable.

use super::acceptor::Acceptor;
use super::learner::Learner;
use super::proposer::ProposerState;
use super::{Config, DurableRecord, Input, Message, Output, VALUE_SIZE_MAX, Vote};
use crate::Ballot;
use base::{Lsn, Machine, NodeId, Rng, Time};
use bytes::Bytes;
use std::time::Duration;

/// A member: proposer, acceptor and learner of one decision.
#[derive(Clone, Debug, Hash)]
pub struct Synod {
    config: Config,
    rng: Rng,
    acceptor: Acceptor,
    learner: Learner,
    attempt: ProposerState,
    /// The value that the host has proposed.
    proposed_value: Bytes,
    /// The highest ballot that this member knows of.
    highest_ballot: Ballot,
    /// How often the member was outbid or timed out.
    failures: u32,
    timer: Option<Time>,
    /// The last durable record.
    durable: Lsn,
    /// Messages from this member to itself. Like messages to other members, each waits until the
    /// record that it depends on is durable. The member's own promise and vote therefore count only
    /// once they are on disk.
    messages_to_self: Vec<(Lsn, Message)>,
}

impl Synod {
    /// Starts a member from its stored record. The member does not resume an earlier proposal, so
    /// after a crash the host must propose again. Each member's `rng` needs a distinct seed;
    /// otherwise two proposers back off for the same time and collide again.
    #[must_use]
    pub fn recover(config: Config, record: DurableRecord, rng: Rng) -> Synod {
        assert!(config.round_trip > Duration::ZERO, "it would repeat its messages without a pause");
        let acceptor = Acceptor::new(record);
        Synod {
            config,
            rng,
            highest_ballot: acceptor.promised(),
            acceptor,
            learner: Learner::default(),
            attempt: ProposerState::Idle,
            proposed_value: Bytes::new(),
            failures: 0,
            timer: None,
            durable: Lsn::ZERO,
            messages_to_self: Vec::new(),
        }
    }

    /// The chosen value, if this member knows it.
    #[must_use]
    pub fn chosen(&self) -> Option<&Bytes> {
        self.learner.chosen.as_ref()
    }

    fn propose(&mut self, now: Time, value: Bytes, out: &mut Vec<Output>) {
        assert!(value.len() <= VALUE_SIZE_MAX, "a value has at most {VALUE_SIZE_MAX} bytes");
        if self.acceptor.has_lost_disk() {
            // A member that has lost its disk must not propose. It has forgotten which ballots it
            // has used, and could reuse one.
            return self.ask_for_chosen(now, out);
        }
        match self.attempt {
            ProposerState::Idle | ProposerState::Asking => {
                self.proposed_value = value;
                self.begin_ballot(now, out);
            }
            ProposerState::BackingOff
            | ProposerState::Preparing { .. }
            | ProposerState::Proposing { .. } => {}
        }
    }

    fn ask_for_chosen(&mut self, now: Time, out: &mut Vec<Output>) {
        if matches!(self.attempt, ProposerState::Idle) {
            self.attempt = ProposerState::Asking;
            self.send_to_unanswered(now, out);
        }
    }

    fn begin_ballot(&mut self, now: Time, out: &mut Vec<Output>) {
        self.highest_ballot = self.highest_ballot.next(self.config.me());
        self.attempt = ProposerState::prepare(self.highest_ballot);
        self.send_to_unanswered(now, out);
    }

    /// Sends the current attempt's message to all members that have not responded yet.
    fn send_to_unanswered(&mut self, now: Time, out: &mut Vec<Output>) {
        let message = match &self.attempt {
            ProposerState::Idle | ProposerState::BackingOff => return,
            ProposerState::Asking => Message::Ask,
            ProposerState::Preparing { ballot, .. } => Message::Prepare { ballot: *ballot },
            ProposerState::Proposing { ballot, value } => {
                Message::Accept { ballot: *ballot, value: value.clone() }
            }
        };
        for to in self.config.members().clone() {
            let has_answered = match &self.attempt {
                ProposerState::Preparing { promises, .. } => promises.contains(&to),
                ProposerState::Proposing { ballot, .. } => self.learner.has_voted(to, *ballot),
                ProposerState::Idle | ProposerState::Asking | ProposerState::BackingOff => false,
            };
            if !has_answered {
                self.send(to, message.clone(), out);
            }
        }
        let timeout = self.config.round_trip.saturating_mul(2).saturating_add(self.max_backoff());
        self.timer = Some(now + timeout);
    }

    /// The longest time to wait before the next attempt.
    fn max_backoff(&self) -> Duration {
        let doubled = self.config.round_trip.saturating_mul(1 << self.failures.min(DOUBLINGS_MAX));
        doubled.min(self.config.back_off_max)
    }

    fn handle_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.timer.is_none_or(|at| at > now) {
            return;
        }
        if matches!(self.attempt, ProposerState::BackingOff) {
            return self.begin_ballot(now, out);
        }
        self.failures += 1;
        self.send_to_unanswered(now, out);
    }

    /// Backs off if this ballot outbids the member's own. The random delay lets one of several
    /// proposers finish before the next one starts.
    fn observe_ballot(&mut self, ballot: Ballot, now: Time) {
        self.highest_ballot = self.highest_ballot.max(ballot);
        if self.attempt.ballot().is_some_and(|own| own < ballot) {
            self.attempt = ProposerState::BackingOff;
            self.failures += 1;
            let nanos = u64::try_from(self.max_backoff().as_nanos()).unwrap_or(u64::MAX);
            self.timer = Some(now + Duration::from_nanos(self.rng.between(0, nanos)));
        }
    }

    fn receive(&mut self, now: Time, from: NodeId, message: Message, out: &mut Vec<Output>) {
        if let Some(value) = self.learner.chosen.clone() {
            return self.send_chosen(from, &message, value, out);
        }
        if let Some(ballot) = message.ballot() {
            self.observe_ballot(ballot, now);
        }
        match message {
            // A member that has lost its disk has forgotten its promises and votes.
            Message::Prepare { .. } | Message::Accept { .. } if self.acceptor.has_lost_disk() => {}
            Message::Prepare { ballot } => {
                let answer = self.acceptor.prepare(ballot, out);
                self.send(from, answer, out);
            }
            Message::Accept { ballot, value } => {
                let answer = self.acceptor.accept(Vote { ballot, value }, out);
                let is_vote = matches!(answer, Message::Accepted(_));
                for to in self.config.members().clone() {
                    if is_vote || to == from {
                        self.send(to, answer.clone(), out);
                    }
                }
            }
            Message::Promise { ballot, vote } => {
                self.attempt.record_promise(from, ballot, vote);
                if self
                    .attempt
                    .try_start_phase_two(self.config.prepare_quorum(), &self.proposed_value)
                {
                    self.send_to_unanswered(now, out);
                }
            }
            Message::Accepted(vote) => {
                let chosen = self.learner.record_vote(from, vote, self.config.accept_quorum());
                chosen.into_iter().for_each(|value| self.learn(value, out));
            }
            Message::Nack { .. } => {} // only its ballot matters
            Message::Ask => {
                let vote = self.acceptor.last_vote().map(Message::Accepted);
                vote.into_iter().for_each(|vote| self.send(from, vote, out));
            }
            Message::Chosen { value } => self.learn(value, out),
        }
    }

    /// Sends the chosen value to a member that is still trying to decide.
    fn send_chosen(&mut self, to: NodeId, message: &Message, value: Bytes, out: &mut Vec<Output>) {
        match message {
            Message::Prepare { .. } | Message::Accept { .. } | Message::Ask => {
                self.send(to, Message::Chosen { value }, out);
            }
            Message::Promise { .. }
            | Message::Accepted(_)
            | Message::Nack { .. }
            | Message::Chosen { .. } => {}
        }
    }

    fn learn(&mut self, value: Bytes, out: &mut Vec<Output>) {
        self.attempt = ProposerState::Idle;
        self.timer = None;
        self.messages_to_self.clear();
        self.learner.chosen = Some(value.clone());
        out.push(Output::Chosen(value));
    }

    fn send(&mut self, to: NodeId, message: Message, out: &mut Vec<Output>) {
        let after = self.required_lsn(&message);
        if to != self.config.me() {
            out.push(Output::Send { to, message, after });
        } else if self.messages_to_self.iter().all(|(_, waits)| *waits != message) {
            self.messages_to_self.push((after, message));
        }
    }

    /// The record that must be durable before this message is sent.
    fn required_lsn(&self, message: &Message) -> Lsn {
        match message {
            // If these were sent before the record is durable, a crash could make this member break
            // its promise, or forget a vote that made a value chosen.
            Message::Promise { .. } | Message::Accepted(_) => self.acceptor.lsn,
            // The member writes its own promise when the ballot begins. If it sent `Accept` before
            // that record is durable, it could reuse the ballot for another value after a crash.
            Message::Accept { ballot, .. } => {
                assert!(self.acceptor.promised() >= *ballot, "its own promise comes first");
                self.acceptor.lsn
            }
            // These do not depend on this member's disk.
            Message::Prepare { .. }
            | Message::Nack { .. }
            | Message::Ask
            | Message::Chosen { .. } => Lsn::ZERO,
        }
    }

    /// The next message from this member to itself that no longer waits for a record to become
    /// durable.
    fn next_message_to_self(&mut self) -> Option<Message> {
        let ready = self.messages_to_self.iter().position(|(after, _)| *after <= self.durable)?;
        Some(self.messages_to_self.remove(ready).1)
    }
}

impl Machine for Synod {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        self.acceptor.persist_disk_loss(out);
        match (input, &self.learner.chosen) {
            (Input::Proposed(_) | Input::Asked, Some(value)) => {
                out.push(Output::Chosen(value.clone()));
            }
            (Input::Proposed(value), None) => self.propose(now, value, out),
            (Input::Asked, None) => self.ask_for_chosen(now, out),
            (Input::Received { from, message }, _) => {
                if self.config.is_valid_sender(from, &message) {
                    self.receive(now, from, message, out);
                }
            }
            (Input::Durable(upto), _) => {
                assert!(upto <= self.acceptor.lsn, "only what was written can be durable");
                self.durable = self.durable.max(upto);
            }
            (Input::TimerExpired, _) => self.handle_timeout(now, out),
        }
        while let Some(message) = self.next_message_to_self() {
            self.receive(now, self.config.me(), message, out);
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.timer
    }
}

/// The back-off stops doubling after this many failures, even if its limit is higher.
const DOUBLINGS_MAX: u32 = 16;
