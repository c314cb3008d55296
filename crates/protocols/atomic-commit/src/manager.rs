//! A transaction over real databases, which only vote and execute decisions.
//!
//! A database with `PREPARE TRANSACTION` or `XA` never asks for the outcome and never proposes one.
//! The process that began the transaction therefore drives the whole protocol: it is the
//! [`TransactionManager`]. An ensemble stores the commit record and *fences* the process: once the
//! process's session has ended, the process can no longer record anything. Any other process may
//! then finish the branches that were left behind: see [`crate::sweep`].
//!
//! # How to host it
//! The host must perform every [`ManagerCommand`] (a command from the manager), and report its
//! result as a [`ManagerInput`]. A branch has at most one command in flight. A command that gets no
//! response must time out and be reported as [`ManagerInput::Unclear`].
//!
//! # Guarantees
//! - No branch commits before the ensemble has the record, unless it is the only branch that has
//!   written.
//! - The outcome reported to the client is the outcome of all branches. If the outcome cannot be
//!   determined, it is reported as unknown.
//! - The record is deleted only after all branches have committed, because a missing record means
//!   abort.

mod contract;

pub use contract::{AbortReason, BranchIndex, ClientResult, ManagerCommand, ManagerInput};

use crate::contract::Outcome;
use base::{Machine, Time};
use std::time::Duration;

/// The state machine that drives one transaction to completion.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TransactionManager {
    phase: Phase,
    branches: Vec<BranchState>,
    /// The deadline by which all branches must be prepared.
    prepare_deadline: Time,
    /// When to retry, or to stop waiting.
    wake_at: Option<Time>,
    retry_delay: Duration,
    /// Whether a record is needed even if fewer than two branches have written.
    always_records: bool,
    /// Whether the ensemble may have stored a record without acknowledging it.
    may_be_recorded: bool,
    is_recorded: bool,
    is_answered: bool,
    is_aborted: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct BranchState {
    /// A command for this branch is in flight.
    is_busy: bool,
    has_written: bool,
    /// The outcome has been sent to the branch.
    is_outcome_sent: bool,
    /// The branch has failed to apply the outcome, or to respond in time.
    has_failed: bool,
    /// The branch no longer holds locks.
    is_over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// The client is still working.
    Working,
    /// The branches report whether they have written.
    CheckingWrites,
    /// Branches that have written are being prepared, and read-only branches are ending.
    Voting,
    /// The read-only branches are ending, so that the only writer can commit in one phase.
    EndingReadOnly(Option<BranchIndex>),
    /// The only writer is committing in one phase.
    OnePhaseCommit(BranchIndex),
    /// The record is being written to the ensemble.
    Recording,
    /// This process is fenced, and is looking up whether a record exists.
    LookingUp,
    /// The outcome is final, and is being applied to the branches.
    Finishing(Outcome, ClientResult),
    /// The transaction is complete.
    Over,
}

impl TransactionManager {
    /// The manager of a transaction that must be prepared by `prepare_deadline`.
    #[must_use]
    pub const fn new(prepare_deadline: Time) -> TransactionManager {
        TransactionManager {
            phase: Phase::Working,
            branches: Vec::new(),
            prepare_deadline,
            wake_at: None,
            retry_delay: RETRY_DELAY_RANGE.0,
            always_records: false,
            may_be_recorded: false,
            is_recorded: false,
            is_answered: false,
            is_aborted: false,
        }
    }

    /// Makes the manager prepare the branches and record the commit even if fewer than two branches
    /// have written.
    pub fn always_record(&mut self) {
        self.always_records = true;
    }

    /// Adds a branch while the client is working.
    ///
    /// # Panics
    /// If the client has already requested a commit or a rollback.
    pub fn add(&mut self) -> BranchIndex {
        assert_eq!(self.phase, Phase::Working, "a branch comes too late");
        self.branches.push(BranchState::default());
        self.branches.len() - 1
    }

    /// Whether the transaction is complete, so that no work remains.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.phase == Phase::Over
    }

    /// Whether the ensemble may have stored a record without acknowledging it. If so, other
    /// processes may have committed all branches and deleted the record.
    #[must_use]
    pub fn may_be_recorded(&self) -> bool {
        self.may_be_recorded
    }

    /// Whether the branches are rolled back, or are being rolled back.
    #[must_use]
    pub fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    fn issue_command(
        &mut self,
        branch: BranchIndex,
        command: ManagerCommand,
        out: &mut Vec<ManagerCommand>,
    ) {
        self.branches[branch].is_busy = true;
        out.push(command);
    }

    fn are_branches_idle(&self) -> bool {
        !self.branches.iter().any(|state| state.is_busy)
    }

    /// Starts the vote. Called once all branches have reported whether they have written anything.
    fn start_vote(&mut self, out: &mut Vec<ManagerCommand>) {
        let writers: Vec<BranchIndex> =
            (0..self.branches.len()).filter(|at| self.branches[*at].has_written).collect();
        self.phase = match writers[..] {
            [] if !self.always_records => Phase::EndingReadOnly(None),
            [writer] if !self.always_records => Phase::EndingReadOnly(Some(writer)),
            _ => Phase::Voting,
        };
        for at in 0..self.branches.len() {
            if !self.branches[at].has_written {
                self.issue_command(at, ManagerCommand::CommitAlone(at), out);
            } else if self.phase == Phase::Voting {
                self.issue_command(at, ManagerCommand::Prepare(at), out);
            }
        }
    }

    /// Advances to the next phase, once no command is in flight and no branch has failed.
    fn advance_phase(&mut self, now: Time, out: &mut Vec<ManagerCommand>) {
        match self.phase {
            // Check the deadline here too: after it has passed, the host may report the responses
            // of the branches before it reports the timer.
            Phase::CheckingWrites | Phase::Voting | Phase::EndingReadOnly(_)
                if now >= self.prepare_deadline =>
            {
                self.abort(now, AbortReason::Late, out);
            }
            Phase::CheckingWrites => {
                self.start_vote(out);
                if self.are_branches_idle() {
                    self.advance_phase(now, out);
                }
            }
            Phase::EndingReadOnly(Some(writer)) => {
                self.phase = Phase::OnePhaseCommit(writer);
                self.issue_command(writer, ManagerCommand::CommitAlone(writer), out);
            }
            Phase::EndingReadOnly(None) | Phase::OnePhaseCommit(_) => {
                self.finalize_outcome(now, Outcome::Commit, ClientResult::Committed, out);
            }
            Phase::Voting => {
                self.phase = Phase::Recording;
                self.wake_at = None;
                out.push(ManagerCommand::Record);
            }
            Phase::Working
            | Phase::Recording
            | Phase::LookingUp
            | Phase::Finishing(..)
            | Phase::Over => {}
        }
    }

    /// Makes the outcome final, and sends it to all branches that have no command in flight.
    fn finalize_outcome(
        &mut self,
        now: Time,
        outcome: Outcome,
        result: ClientResult,
        out: &mut Vec<ManagerCommand>,
    ) {
        self.phase = Phase::Finishing(outcome, result);
        self.is_aborted = outcome == Outcome::Abort;
        self.retry_delay = RETRY_DELAY_RANGE.0;
        self.wake_at = Some(now + FINISH_WAIT_MAX);
        self.send_outcome_to_idle(outcome, out);
        self.end_if_done(out);
    }

    fn send_outcome_to_idle(&mut self, outcome: Outcome, out: &mut Vec<ManagerCommand>) {
        for at in 0..self.branches.len() {
            if !self.branches[at].is_over && !self.branches[at].is_busy {
                self.send_outcome(at, outcome, out);
            }
        }
    }

    fn send_outcome(
        &mut self,
        branch: BranchIndex,
        outcome: Outcome,
        out: &mut Vec<ManagerCommand>,
    ) {
        self.branches[branch].is_outcome_sent = true;
        self.issue_command(branch, ManagerCommand::Finish(branch, outcome), out);
    }

    fn end_if_done(&mut self, out: &mut Vec<ManagerCommand>) {
        let Phase::Finishing(_, result) = self.phase else { return };
        if self.branches.iter().all(|state| state.is_over) {
            self.reply_to_client(result, out);
            if self.is_recorded {
                out.push(ManagerCommand::Forget);
            }
            self.phase = Phase::Over;
            self.wake_at = None;
        }
    }

    fn reply_to_client(&mut self, result: ClientResult, out: &mut Vec<ManagerCommand>) {
        if !std::mem::replace(&mut self.is_answered, true) {
            out.push(ManagerCommand::Answer(result));
        }
    }

    /// Responds to the client without waiting for unreachable branches. A commit does wait for slow
    /// ones, so that the client can read its own writes.
    fn reply_to_client_early(&mut self, out: &mut Vec<ManagerCommand>) {
        let Phase::Finishing(_, result) = self.phase else { return };
        if result == ClientResult::Committed {
            if self.branches.iter().all(|state| state.is_over || state.has_failed) {
                self.reply_to_client(ClientResult::Committing, out);
            }
        } else {
            self.reply_to_client(result, out);
        }
    }

    fn abort(&mut self, now: Time, reason: AbortReason, out: &mut Vec<ManagerCommand>) {
        self.finalize_outcome(now, Outcome::Abort, ClientResult::Aborted(reason), out);
    }

    /// Handles the result of a branch's command. The branch can then accept the next command.
    fn branch_responded(
        &mut self,
        now: Time,
        input: ManagerInput,
        branch: BranchIndex,
        out: &mut Vec<ManagerCommand>,
    ) {
        self.branches[branch].is_busy = false;
        match (self.phase, input) {
            (Phase::Finishing(outcome, _), _) => {
                if input == ManagerInput::Finished(branch) {
                    self.branches[branch].is_over = true;
                    self.end_if_done(out);
                    if outcome == Outcome::Commit {
                        self.reply_to_client_early(out);
                    }
                } else if self.branches[branch].is_outcome_sent {
                    self.branches[branch].has_failed = outcome == Outcome::Commit;
                    self.reply_to_client_early(out);
                    self.schedule_retry(now);
                } else {
                    // The outcome was decided while this branch had a command in flight. That
                    // command has now completed, so send the outcome.
                    self.send_outcome(branch, outcome, out);
                }
            }
            (Phase::OnePhaseCommit(_), ManagerInput::Unclear(_)) => {
                // The database has decided the one-phase commit by itself, and its decision cannot
                // be queried.
                self.branches[branch].is_over = true;
                self.finalize_outcome(now, Outcome::Commit, ClientResult::Unknown, out);
            }
            (_, ManagerInput::Refused(_) | ManagerInput::Unclear(_)) => {
                self.abort(now, AbortReason::Branch(branch), out)
            }
            (_, ManagerInput::Finished(_)) => {
                self.branches[branch].is_over = true;
                self.advance_if_idle(now, out);
            }
            (_, ManagerInput::Wrote(_, has_written)) => {
                self.branches[branch].has_written = has_written;
                self.advance_if_idle(now, out);
            }
            _ => self.advance_if_idle(now, out),
        }
    }

    fn advance_if_idle(&mut self, now: Time, out: &mut Vec<ManagerCommand>) {
        if self.are_branches_idle() {
            self.advance_phase(now, out);
        }
    }

    /// Handles a response of the ensemble about the record.
    fn on_record_response(
        &mut self,
        now: Time,
        input: ManagerInput,
        out: &mut Vec<ManagerCommand>,
    ) {
        match input {
            ManagerInput::Recorded | ManagerInput::Found(Outcome::Commit) => {
                self.is_recorded = true;
                self.finalize_outcome(now, Outcome::Commit, ClientResult::Committed, out);
            }
            ManagerInput::Found(Outcome::Abort) => {
                self.is_recorded = true;
                self.abort(now, AbortReason::Others, out);
            }
            ManagerInput::Fenced => {
                self.phase = Phase::LookingUp;
                self.wake_at = None;
                out.push(ManagerCommand::LookUp);
            }
            // Other processes may have finished the transaction and deleted its record, so the
            // outcome is unknown. Rolling back is still safe: if the transaction had committed,
            // none of its branches would still be prepared.
            ManagerInput::Absent if self.may_be_recorded => {
                self.finalize_outcome(now, Outcome::Abort, ClientResult::Unknown, out);
            }
            ManagerInput::Absent => self.abort(now, AbortReason::Fenced, out),
            ManagerInput::RecordUnclear => {
                self.may_be_recorded = true;
                self.schedule_retry(now);
            }
            ManagerInput::NotRecorded => self.schedule_retry(now),
            ManagerInput::Commit
            | ManagerInput::GiveUp
            | ManagerInput::Wrote(..)
            | ManagerInput::Prepared(_)
            | ManagerInput::Refused(_)
            | ManagerInput::Finished(_)
            | ManagerInput::Unclear(_)
            | ManagerInput::TimerExpired => {}
        }
    }

    fn on_timeout(&mut self, now: Time, out: &mut Vec<ManagerCommand>) {
        match self.phase {
            Phase::Working | Phase::Over => self.wake_at = None,
            Phase::CheckingWrites | Phase::Voting | Phase::EndingReadOnly(_) => {
                self.abort(now, AbortReason::Late, out)
            }
            Phase::OnePhaseCommit(_) => self.wake_at = None, // the database decides and reports it
            Phase::Recording
                if now >= self.prepare_deadline
                    && !self.may_be_recorded
                    && self.wake_at.is_some() =>
            {
                self.abort(now, AbortReason::Late, out);
            }
            Phase::Recording | Phase::LookingUp => {
                if now >= self.prepare_deadline {
                    self.reply_to_client(ClientResult::Unknown, out);
                }
                if self.wake_at.take().is_some() {
                    let is_fenced = self.phase == Phase::LookingUp;
                    out.push(if is_fenced {
                        ManagerCommand::LookUp
                    } else {
                        ManagerCommand::Record
                    });
                }
            }
            Phase::Finishing(outcome, _) => {
                self.reply_to_client_early(out);
                self.wake_at = None;
                self.send_outcome_to_idle(outcome, out);
            }
        }
    }

    /// Schedules a retry with exponential backoff.
    fn schedule_retry(&mut self, now: Time) {
        self.wake_at = Some(now + self.retry_delay);
        self.retry_delay = (self.retry_delay * 2).min(RETRY_DELAY_RANGE.1);
    }
}

impl Machine for TransactionManager {
    type Input = ManagerInput;
    type Output = ManagerCommand;

    fn handle(&mut self, now: Time, input: ManagerInput, out: &mut Vec<ManagerCommand>) {
        match input {
            ManagerInput::Commit if self.phase == Phase::Working => {
                self.phase = Phase::CheckingWrites;
                (0..self.branches.len())
                    .for_each(|at| self.issue_command(at, ManagerCommand::Ask(at), out));
                self.advance_if_idle(now, out);
            }
            ManagerInput::GiveUp => {
                if matches!(
                    self.phase,
                    Phase::Working
                        | Phase::CheckingWrites
                        | Phase::Voting
                        | Phase::EndingReadOnly(_)
                ) {
                    self.abort(now, AbortReason::GivenUp, out);
                }
            }
            ManagerInput::Wrote(branch, _)
            | ManagerInput::Prepared(branch)
            | ManagerInput::Refused(branch)
            | ManagerInput::Finished(branch)
            | ManagerInput::Unclear(branch) => self.branch_responded(now, input, branch, out),
            ManagerInput::TimerExpired => self.on_timeout(now, out),
            ManagerInput::Recorded
            | ManagerInput::NotRecorded
            | ManagerInput::RecordUnclear
            | ManagerInput::Fenced
            | ManagerInput::Found(_)
            | ManagerInput::Absent => {
                if matches!(self.phase, Phase::Recording | Phase::LookingUp) {
                    self.on_record_response(now, input, out);
                }
            }
            ManagerInput::Commit => {}
        }
    }

    fn deadline(&self) -> Option<Time> {
        let must_vote =
            matches!(self.phase, Phase::CheckingWrites | Phase::Voting | Phase::EndingReadOnly(_));
        let must_answer =
            matches!(self.phase, Phase::Recording | Phase::LookingUp) && !self.is_answered;
        let until = (must_vote || must_answer).then_some(self.prepare_deadline);
        [self.wake_at, until].into_iter().flatten().min()
    }
}

/// The initial and the maximum delay before a retry.
const RETRY_DELAY_RANGE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// How long the client waits for the branches to roll back.
const FINISH_WAIT_MAX: Duration = Duration::from_secs(1);
