//! A participant: votes, and finishes with the same outcome as all other participants.
//!
//! Invariant: after voting yes, a participant never guesses the outcome. It accepts an outcome only
//! from a source that is in a position to know it.

use crate::contract::{
    Config, DurableRecord, Input, Message, Outcome, Output, ParticipantStage, Protocol,
};
use crate::outbox::{RecordCounter, send_to_all};
use base::{Lsn, Machine, NodeId, Time};
use std::collections::{BTreeMap, BTreeSet};

/// One participant of one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Participant {
    config: Config,
    stage: ParticipantStage,
    journal: RecordCounter,
    termination: TerminationState,
    /// Whether the participant has restarted. The other processes may have decided while it was
    /// down. So a restarted participant needs a response from all of them before it may conclude
    /// that nothing was decided.
    has_restarted: bool,
    /// The number of inquiries that did not yield the outcome.
    tries: u32,
    deadline: Option<Time>,
}

/// The progress of an in-doubt participant in finding the outcome.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum TerminationState {
    /// It is waiting for the coordinator.
    Waiting,
    /// It has asked the other participants, and collects their stages.
    Inquiring(BTreeMap<NodeId, ParticipantStage>),
    /// In three-phase commit, it has taken over from the coordinator. The set holds the
    /// participants that may not know yet that all have voted yes.
    Leading(BTreeSet<NodeId>),
}

impl Participant {
    /// A participant that starts its work now. It aborts if it is not asked to vote in time.
    #[must_use]
    pub fn new(config: Config, now: Time) -> Participant {
        // The timeout is longer here, because the coordinator begins only after the work is done.
        let deadline = Some(now + config.patience * WORK_TIMEOUT_FACTOR);
        let (counter, termination) = (RecordCounter::NEW, TerminationState::Waiting);
        let stage = ParticipantStage::Working;
        Participant {
            config,
            stage,
            journal: counter,
            termination,
            has_restarted: false,
            tries: 0,
            deadline,
        }
    }

    /// Resumes after a restart from the record on disk. Without a record, the work was lost.
    #[must_use]
    pub fn recover(config: Config, record: Option<DurableRecord>) -> Participant {
        let stage = match record {
            Some(DurableRecord::Participant(stage)) => stage,
            Some(DurableRecord::Committed | DurableRecord::Ended) | None => {
                ParticipantStage::Finished(Outcome::Abort)
            }
        };
        let is_open = !matches!(stage, ParticipantStage::Finished(_));
        let (counter, termination) = (RecordCounter::NEW, TerminationState::Waiting);
        let deadline = is_open.then_some(Time::ZERO);
        Participant {
            config,
            stage,
            journal: counter,
            termination,
            has_restarted: true,
            tries: 0,
            deadline,
        }
    }

    /// The current stage.
    #[must_use]
    pub const fn stage(&self) -> ParticipantStage {
        self.stage
    }

    fn other_participants(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        self.config.participants.iter().copied().filter(|other| *other != self.config.me)
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Message, out: &mut Vec<Output>) {
        match (self.stage, message) {
            (ParticipantStage::Working, Message::Prepare) => {
                self.enter_stage(ParticipantStage::Prepared, out);
                send_to_all([from], Message::Vote(true), self.journal.last(), out);
                self.termination = TerminationState::Waiting;
                self.arm_timeout(now);
            }
            (ParticipantStage::Prepared | ParticipantStage::PreCommitted, Message::Prepare) => {
                send_to_all([from], Message::Vote(true), self.journal.last(), out);
            }
            (ParticipantStage::Finished(outcome), Message::Prepare) => {
                send_to_all(
                    [from],
                    Message::Vote(outcome == Outcome::Commit),
                    self.journal.last(),
                    out,
                );
            }
            (ParticipantStage::Prepared, Message::PreCommit) => {
                self.enter_stage(ParticipantStage::PreCommitted, out);
                send_to_all([from], Message::PreCommitted, self.journal.last(), out);
                self.arm_timeout(now);
            }
            (ParticipantStage::PreCommitted, Message::PreCommit) => {
                send_to_all([from], Message::PreCommitted, self.journal.last(), out);
            }
            (_, Message::Decision(outcome)) => {
                self.apply_outcome(outcome, out);
                send_to_all([from], Message::Done, self.journal.last(), out);
            }
            (_, Message::Inquiry) => {
                // A participant that has not voted can abort the whole transaction.
                if self.stage == ParticipantStage::Working {
                    self.apply_outcome(Outcome::Abort, out);
                }
                send_to_all([from], Message::Tells(self.stage), self.journal.last(), out);
            }
            (
                ParticipantStage::Prepared | ParticipantStage::PreCommitted,
                Message::Tells(stage),
            ) => {
                self.on_peer_stage(from, stage, out);
            }
            (_, Message::PreCommitted) => self.on_pre_commit_ack(from, out),
            _ => {}
        }
    }

    /// Handles the stage that another participant reports.
    fn on_peer_stage(&mut self, from: NodeId, stage: ParticipantStage, out: &mut Vec<Output>) {
        if let ParticipantStage::Finished(outcome) = stage {
            self.apply_outcome(outcome, out);
        } else if let TerminationState::Inquiring(answers) = &mut self.termination {
            answers.insert(from, stage);
        }
    }

    /// Applies the outcome. If a different outcome arrives later, it is ignored: it indicates a
    /// protocol failure, and undoing the first outcome would only spread the damage.
    fn apply_outcome(&mut self, outcome: Outcome, out: &mut Vec<Output>) {
        if matches!(self.stage, ParticipantStage::Finished(_)) {
            return;
        }
        self.enter_stage(ParticipantStage::Finished(outcome), out);
        out.push(Output::Finish(outcome));
        self.deadline = None;
    }

    fn enter_stage(&mut self, stage: ParticipantStage, out: &mut Vec<Output>) {
        self.stage = stage;
        self.journal.write(DurableRecord::Participant(stage), out);
    }

    fn on_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        match self.stage {
            ParticipantStage::Working => return self.apply_outcome(Outcome::Abort, out),
            ParticipantStage::Finished(_) => return self.deadline = None,
            ParticipantStage::Prepared | ParticipantStage::PreCommitted => {}
        }
        self.arm_timeout(now);
        match self.config.protocol {
            // The coordinator may have crashed before it could propose anything.
            Protocol::Replicated => {
                self.back_off(now);
                out.push(Output::Propose(Outcome::Abort));
            }
            Protocol::TwoPhase => {
                self.back_off(now);
                let coordinator = [self.config.coordinator];
                send_to_all(
                    coordinator.into_iter().chain(self.other_participants()),
                    Message::Inquiry,
                    Lsn::ZERO,
                    out,
                );
            }
            Protocol::ThreePhase => self.run_termination_protocol(out),
        }
    }
}

/// Skeen's termination protocol, which the participants of three-phase commit run when they have
/// lost their coordinator.
impl Participant {
    fn run_termination_protocol(&mut self, out: &mut Vec<Output>) {
        match std::mem::replace(&mut self.termination, TerminationState::Waiting) {
            TerminationState::Waiting => {
                self.termination = TerminationState::Inquiring(BTreeMap::new());
                // After a restart, the participant may have missed the coordinator's decision.
                let coordinator = self.has_restarted.then_some(self.config.coordinator);
                send_to_all(
                    self.other_participants().chain(coordinator),
                    Message::Inquiry,
                    Lsn::ZERO,
                    out,
                );
            }
            TerminationState::Inquiring(answers) => self.on_outcome_unknown(&answers, out),
            // Participants that have not responded are assumed to have failed.
            TerminationState::Leading(_) => self.decide_and_announce(Outcome::Commit, out),
        }
    }

    /// Called when none of the participants that responded knows the outcome. The participant with
    /// the lowest id then determines it.
    fn on_outcome_unknown(
        &mut self,
        answers: &BTreeMap<NodeId, ParticipantStage>,
        out: &mut Vec<Output>,
    ) {
        let coordinator = self.config.coordinator;
        let mut others = answers.keys().filter(|other| **other != coordinator);
        let is_first = others.all(|other| self.config.me < *other);
        let is_complete = answers.len() == self.config.participants.len();
        if !is_first || (self.has_restarted && !is_complete) {
            return; // asks again after the timeout
        }
        let stages = answers.values().copied().chain([self.stage]);
        if !stages.into_iter().any(|stage| stage == ParticipantStage::PreCommitted) {
            // None of these participants has pre-committed, so no process can have committed, and
            // aborting is safe.
            return self.decide_and_announce(Outcome::Abort, out);
        }
        let doubts = answers.iter().filter(|(other, stage)| {
            **stage == ParticipantStage::Prepared && **other != coordinator
        });
        let doubting: BTreeSet<NodeId> = doubts.map(|(other, _)| *other).collect();
        if self.stage == ParticipantStage::Prepared {
            self.enter_stage(ParticipantStage::PreCommitted, out);
        }
        send_to_all(doubting.iter().copied(), Message::PreCommit, Lsn::ZERO, out);
        let is_over = doubting.is_empty();
        self.termination = TerminationState::Leading(doubting);
        if is_over {
            self.decide_and_announce(Outcome::Commit, out);
        }
    }

    /// Handles another participant's acknowledgement of `PreCommit`.
    fn on_pre_commit_ack(&mut self, from: NodeId, out: &mut Vec<Output>) {
        if let TerminationState::Leading(doubting) = &mut self.termination {
            doubting.remove(&from);
            if doubting.is_empty() {
                self.decide_and_announce(Outcome::Commit, out);
            }
        }
    }

    fn decide_and_announce(&mut self, outcome: Outcome, out: &mut Vec<Output>) {
        self.apply_outcome(outcome, out);
        send_to_all(
            self.other_participants(),
            Message::Decision(outcome),
            self.journal.last(),
            out,
        );
    }

    fn arm_timeout(&mut self, now: Time) {
        self.deadline = Some(now + self.config.patience);
    }

    /// Doubles the timeout each time: a process that does not respond now may be down for days.
    fn back_off(&mut self, now: Time) {
        self.deadline = Some(now + self.config.patience * (1 << self.tries));
        self.tries = (self.tries + 1).min(TRIES_MAX);
    }
}

impl Machine for Participant {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Received { from, message } => self.handle_message(now, from, message, out),
            Input::GiveUp if self.stage == ParticipantStage::Working => {
                self.apply_outcome(Outcome::Abort, out)
            }
            Input::Chosen(outcome) => self.apply_outcome(outcome, out),
            Input::TimerExpired => self.on_timeout(now, out),
            Input::Begin | Input::GiveUp | Input::Durable(_) => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.deadline
    }
}

/// The maximum number of times that the timeout is doubled.
const TRIES_MAX: u32 = 6;
/// How long a participant waits for the work to end, as a multiple of the message timeout.
const WORK_TIMEOUT_FACTOR: u32 = 10;
