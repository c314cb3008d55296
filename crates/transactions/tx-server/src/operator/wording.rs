//! The states of transactions and sagas, and their wording. The API, the commands and the console
//! all take them from here.

use crate::{ManualResolution, outcome_name};
use quorate_tx::{InDoubtBranch, Outcome, TransactionOwner, TransactionStatus};
use saga_core::{Saga, SagaPhase};
use serde::ser::{Serialize, SerializeStruct, Serializer};

/// It is serialized as the fields `state` and `description`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Its caller is still working.
    Open,
    /// The ensemble has not confirmed the commit record.
    Unknown,
    /// The commit is decided, but not complete.
    Committing,
    /// The commit is complete.
    Committed,
    /// It will never commit.
    Aborted,
    /// The ensemble has no trace of the transaction.
    NotKnown,
    /// A message waits for its sender.
    MessageHeld,
    /// A message that cannot be compensated waits for a service.
    MessageSending,
    /// A saga waits for a try.
    SagaTrying,
    /// A saga waits for a confirm.
    SagaConfirming,
    /// A saga waits for a cancel.
    SagaCompensating,
    /// A saga from a backup waits for an operator.
    SagaSuspended,
}

impl State {
    /// The value of the field `state`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            State::Open => "open",
            State::Unknown => "unknown",
            State::Committing => "committing",
            State::Committed => "committed",
            State::Aborted => "aborted",
            State::NotKnown => "not known",
            State::MessageHeld
            | State::MessageSending
            | State::SagaTrying
            | State::SagaConfirming
            // Clients know no other word for a saga that may still commit.
            | State::SagaSuspended => "running",
            State::SagaCompensating => "compensating",
        }
    }

    /// The state as a sentence.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            State::Open => "It is in progress, and may still commit or abort.",
            State::Unknown => "Its outcome is not known yet. It may have committed.",
            State::Committing => "Its commit is decided, but a database or service is pending.",
            State::Committed => "It has committed.",
            State::Aborted => "It is aborted, and will never commit.",
            State::NotKnown => "The ensemble has no record of it.",
            State::MessageHeld => "Its steps will run if its sender commits.",
            State::MessageSending => "Its sender has committed, and it waits for a service.",
            State::SagaTrying => "It is running, and waits for a service.",
            State::SagaConfirming => "It will commit when the services have confirmed their steps.",
            State::SagaCompensating => "It is cancelling its steps, and will never commit.",
            State::SagaSuspended => "It is suspended after a restore, and waits for an operator.",
        }
    }

    pub(crate) const fn is_final(self) -> bool {
        matches!(self, State::Committed | State::Aborted)
    }

    pub(crate) const fn of_status(status: &TransactionStatus) -> State {
        match status {
            TransactionStatus::InProgress(_) => State::Open,
            TransactionStatus::Committing => State::Committing,
            TransactionStatus::Committed => State::Committed,
            TransactionStatus::Aborted => State::Aborted,
            TransactionStatus::NotKnown => State::NotKnown,
        }
    }

    pub(crate) const fn of_saga(saga: &Saga) -> State {
        match saga.progress.phase {
            _ if saga.is_suspended => State::SagaSuspended,
            SagaPhase::Open => State::Open,
            SagaPhase::Held(_) => State::MessageHeld,
            SagaPhase::Trying(_) if saga.progress.rules.is_irrevocable => State::MessageSending,
            SagaPhase::Trying(_) => State::SagaTrying,
            SagaPhase::Confirming => State::SagaConfirming,
            SagaPhase::Compensating(_) => State::SagaCompensating,
        }
    }

    /// The state of a saga that has ended. Only an abort has a reason.
    pub(crate) fn of_outcome(reason: Option<&str>) -> State {
        reason.map_or(State::Committed, |_| State::Aborted)
    }

    pub(crate) const fn of_branch(branch: &InDoubtBranch) -> State {
        match (branch.outcome, &branch.owner) {
            (Some(Outcome::Commit), TransactionOwner::Unknown) => State::Committed,
            (Some(Outcome::Commit), _) => State::Committing,
            (Some(Outcome::Abort), _) | (None, TransactionOwner::Gone) => State::Aborted,
            (None, TransactionOwner::Lives(_)) => State::Open,
            (None, TransactionOwner::Unknown) => State::NotKnown,
        }
    }
}

impl Serialize for State {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("State", 2)?;
        fields.serialize_field("state", self.name())?;
        fields.serialize_field("description", self.description())?;
        fields.end()
    }
}

/// What will happen to a branch, and the resolutions to offer. A manual commit is offered only if
/// no process will finish the branch, because another branch may never have been prepared.
#[must_use]
pub fn next_action(branch: &InDoubtBranch) -> (String, &'static [ManualResolution]) {
    use ManualResolution::{Abort, Commit, Discard};
    use TransactionOwner::{Gone, Lives, Unknown};
    match (branch.outcome.map(outcome_name), &branch.owner) {
        (Some(outcome), Lives(who)) => (format!("{outcome}; {who} will finish it"), &[]),
        (Some(outcome), Gone) => (format!("{outcome}; the next sweep will finish it"), &[]),
        (Some(outcome), Unknown) => {
            let text = format!("{outcome} and finished, yet this branch is prepared");
            (
                text,
                if branch.outcome == Some(Outcome::Commit) { &[Commit, Discard] } else { &[Abort] },
            )
        }
        (None, Lives(who)) => (format!("in progress at {who}"), &[Abort]),
        (None, Gone) => {
            ("its process has exited; the next sweep will roll it back".into(), &[Abort])
        }
        (None, Unknown) if branch.transaction.contains('/') => {
            ("from before a reset, or from another root or ensemble".into(), &[Commit, Abort])
        }
        (None, Unknown) => ("the ensemble may have lost its outcome".into(), &[Commit, Abort]),
    }
}
