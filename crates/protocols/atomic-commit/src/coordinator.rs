//! The coordinator: collects the votes, decides the outcome, and retransmits a commit until all
//! participants acknowledge it.

use crate::contract::{
    Config, DurableRecord, Input, Message, Outcome, Output, ParticipantStage, Protocol,
};
use crate::outbox::{RecordCounter, send_to_all};
use base::{Lsn, Machine, NodeId, Time};
use std::collections::BTreeSet;

/// The coordinator of one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Coordinator {
    config: Config,
    phase: Phase,
    journal: RecordCounter,
    deadline: Option<Time>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// The client is still working.
    Idle,
    /// These participants have not voted yet.
    Voting(BTreeSet<NodeId>),
    /// In three-phase commit: these participants have not acknowledged `PreCommit`, so they may not
    /// know that all participants have voted yes.
    PreCommitting(BTreeSet<NodeId>),
    /// An outcome was proposed to the ensemble.
    Proposing(Outcome),
    /// In three-phase commit, after a restart: the coordinator asks the participants, because they
    /// may have decided without it.
    Asking,
    /// These participants have not acknowledged the outcome yet.
    Announcing(Outcome, BTreeSet<NodeId>),
    /// The protocol is complete.
    Ended(Outcome),
}

impl Coordinator {
    /// The coordinator of a new transaction.
    #[must_use]
    pub fn new(config: Config) -> Coordinator {
        Coordinator { config, phase: Phase::Idle, journal: RecordCounter::NEW, deadline: None }
    }

    /// Resumes after a restart from the record on disk. The first input must be
    /// [`Input::TimerExpired`].
    #[must_use]
    pub fn recover(config: Config, record: Option<DurableRecord>) -> Coordinator {
        let all = || config.participants.iter().copied().collect();
        let phase = match (config.protocol, record) {
            (_, Some(DurableRecord::Committed)) => Phase::Announcing(Outcome::Commit, all()),
            (_, Some(DurableRecord::Ended)) => Phase::Ended(Outcome::Commit),
            // Another process may have proposed an outcome, so the ensemble must decide.
            (Protocol::Replicated, _) => Phase::Proposing(Outcome::Abort),
            (Protocol::ThreePhase, _) => Phase::Asking,
            // Presumed abort: a commit would have left a record.
            (Protocol::TwoPhase, _) => Phase::Ended(Outcome::Abort),
        };
        let deadline = Some(Time::ZERO);
        Coordinator { config, phase, journal: RecordCounter::NEW, deadline }
    }

    /// The outcome of the transaction, if it is decided.
    #[must_use]
    pub const fn outcome(&self) -> Option<Outcome> {
        match &self.phase {
            Phase::Announcing(outcome, _) | Phase::Ended(outcome) => Some(*outcome),
            Phase::Idle
            | Phase::Voting(_)
            | Phase::PreCommitting(_)
            | Phase::Proposing(_)
            | Phase::Asking => None,
        }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Message, out: &mut Vec<Output>) {
        match (&mut self.phase, message) {
            (Phase::Voting(_), Message::Vote(false)) => self.decide(now, Outcome::Abort, out),
            (Phase::Voting(missing), Message::Vote(true)) => {
                missing.remove(&from);
                if missing.is_empty() {
                    self.on_unanimous_yes(now, out);
                }
            }
            (Phase::PreCommitting(missing), Message::PreCommitted) => {
                missing.remove(&from);
                if missing.is_empty() {
                    self.announce_outcome(now, Outcome::Commit, out);
                }
            }
            (Phase::Asking, Message::Tells(ParticipantStage::Finished(outcome))) => {
                self.announce_outcome(now, outcome, out);
            }
            // A participant has finished the transaction without the coordinator.
            (Phase::Asking | Phase::PreCommitting(_), Message::Decision(outcome)) => {
                self.announce_outcome(now, outcome, out);
            }
            // The restarted coordinator does not know the outcome either, so it responds like a
            // participant that is in doubt.
            (Phase::Asking, Message::Inquiry) => {
                send_to_all([from], Message::Tells(ParticipantStage::Prepared), Lsn::ZERO, out);
            }
            (Phase::Announcing(_, missing), Message::Done) => {
                missing.remove(&from);
                if missing.is_empty() {
                    self.end(out);
                }
            }
            (Phase::Announcing(outcome, _) | Phase::Ended(outcome), Message::Inquiry) => {
                let decision = Message::Decision(*outcome);
                send_to_all([from], decision, self.journal.last(), out);
            }
            // Any other message is late or early. A sender that needs a response retries.
            _ => {}
        }
    }

    /// Handles a unanimous yes vote.
    fn on_unanimous_yes(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.config.protocol != Protocol::ThreePhase {
            return self.decide(now, Outcome::Commit, out);
        }
        let all: BTreeSet<NodeId> = self.config.participants.iter().copied().collect();
        send_to_all(all.iter().copied(), Message::PreCommit, Lsn::ZERO, out);
        self.phase = Phase::PreCommitting(all);
        self.arm_timeout(now);
    }

    /// Decides the outcome, or proposes it to the ensemble.
    fn decide(&mut self, now: Time, outcome: Outcome, out: &mut Vec<Output>) {
        if self.config.protocol == Protocol::Replicated {
            self.phase = Phase::Proposing(outcome);
            out.push(Output::Propose(outcome));
            self.arm_timeout(now);
        } else {
            self.announce_outcome(now, outcome, out);
        }
    }

    /// Announces an outcome that is final, or becomes final once its record is durable.
    fn announce_outcome(&mut self, now: Time, outcome: Outcome, out: &mut Vec<Output>) {
        // With the replicated protocol, the ensemble holds the record.
        let is_recorded =
            outcome == Outcome::Commit && self.config.protocol != Protocol::Replicated;
        let after =
            if is_recorded { self.journal.write(DurableRecord::Committed, out) } else { Lsn::ZERO };
        out.push(Output::Answer { outcome, after });
        let all: BTreeSet<NodeId> = self.config.participants.iter().copied().collect();
        send_to_all(all.iter().copied(), Message::Decision(outcome), after, out);
        if outcome == Outcome::Abort {
            // An abort is not retransmitted. A participant that misses it asks later, and presumes
            // an abort because no commit is recorded.
            self.phase = Phase::Ended(outcome);
            self.deadline = None;
            return;
        }
        self.phase = Phase::Announcing(outcome, all);
        self.arm_timeout(now);
    }

    /// Ends the protocol after all participants have committed. The coordinator can now safely
    /// forget the commit. Without a record it would answer an inquiry with "abort", but no
    /// participant will ask again.
    fn end(&mut self, out: &mut Vec<Output>) {
        if self.config.protocol != Protocol::Replicated {
            self.journal.write(DurableRecord::Ended, out);
        }
        self.phase = Phase::Ended(Outcome::Commit);
        self.deadline = None;
    }

    fn on_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        match &self.phase {
            Phase::Idle | Phase::Ended(_) => self.deadline = None,
            Phase::Voting(_) => self.decide(now, Outcome::Abort, out),
            // Commit, although some participants have not acknowledged `PreCommit`: they did vote
            // yes. They learn the outcome when they recover.
            Phase::PreCommitting(_) => self.announce_outcome(now, Outcome::Commit, out),
            Phase::Proposing(outcome) => {
                out.push(Output::Propose(*outcome));
                self.arm_timeout(now);
            }
            Phase::Asking => {
                send_to_all(
                    self.config.participants.iter().copied(),
                    Message::Inquiry,
                    Lsn::ZERO,
                    out,
                );
                self.arm_timeout(now);
            }
            Phase::Announcing(outcome, missing) => {
                let decision = Message::Decision(*outcome);
                send_to_all(missing.iter().copied(), decision, self.journal.last(), out);
                self.arm_timeout(now);
            }
        }
    }

    fn arm_timeout(&mut self, now: Time) {
        self.deadline = Some(now + self.config.patience);
    }
}

impl Machine for Coordinator {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Begin if self.phase == Phase::Idle => {
                let all: BTreeSet<NodeId> = self.config.participants.iter().copied().collect();
                send_to_all(all.iter().copied(), Message::Prepare, Lsn::ZERO, out);
                self.phase = Phase::Voting(all);
                self.arm_timeout(now);
            }
            // Once a commit has been proposed it may be chosen, so it is too late to abort.
            Input::GiveUp if matches!(self.phase, Phase::Idle | Phase::Voting(_)) => {
                self.decide(now, Outcome::Abort, out);
            }
            Input::Received { from, message } => self.handle_message(now, from, message, out),
            Input::Chosen(outcome) if matches!(self.phase, Phase::Proposing(_)) => {
                self.announce_outcome(now, outcome, out);
            }
            Input::TimerExpired => self.on_timeout(now, out),
            Input::Begin | Input::GiveUp | Input::Durable(_) | Input::Chosen(_) => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.deadline
    }
}
