//! The inputs and commands of a transaction manager.

use crate::contract::Outcome;

/// The index of a branch in its transaction.
pub type BranchIndex = usize;

/// An event that the host reports to the [`TransactionManager`](super::TransactionManager).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ManagerInput {
    /// The work is done, and the client requests a commit.
    Commit,
    /// The client requests a rollback.
    GiveUp,
    /// Whether the branch has written anything.
    Wrote(BranchIndex, bool),
    /// The branch is durable, and can still commit or roll back.
    Prepared(BranchIndex),
    /// The branch cannot commit: its work is lost, or the database rejects it.
    Refused(BranchIndex),
    /// The branch has committed or rolled back as instructed, and holds no locks.
    Finished(BranchIndex),
    /// It is unknown whether the database executed the command.
    Unclear(BranchIndex),
    /// The ensemble has stored the record.
    Recorded,
    /// The ensemble has not stored the record, but a retry may succeed.
    NotRecorded,
    /// It is unknown whether the ensemble has stored the record.
    RecordUnclear,
    /// The ensemble no longer accepts records from this process.
    Fenced,
    /// The ensemble has a record with this outcome. Any process may have written the record.
    Found(Outcome),
    /// The ensemble has no record, and will never have one.
    Absent,
    /// The deadline has passed.
    TimerExpired,
}

/// A command that the host must perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ManagerCommand {
    /// Find out whether this branch has written anything, and report [`ManagerInput::Wrote`].
    Ask(BranchIndex),
    /// Make the branch durable, so that it can still commit or roll back.
    Prepare(BranchIndex),
    /// Commit the branch in one phase, without preparing it.
    CommitAlone(BranchIndex),
    /// Commit or roll back the branch, in whatever state it is. A branch that no longer exists
    /// counts as finished.
    Finish(BranchIndex, Outcome),
    /// Record the commit, unless a record exists or this process is fenced.
    Record,
    /// Look up the record, with a read that sees all earlier writes to the ensemble.
    LookUp,
    /// The record may be deleted.
    Forget,
    /// Report the result to the client.
    Answer(ClientResult),
}

/// The result that the client receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClientResult {
    /// All branches have committed.
    Committed,
    /// The transaction has committed, but some branches are unreachable and will commit later.
    Committing,
    /// No change has taken effect.
    Aborted(AbortReason),
    /// The transaction will either commit or abort, but the outcome is not known yet.
    Unknown,
}

/// The reason for an abort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AbortReason {
    /// The client requested the rollback.
    GivenUp,
    /// The deadline passed before all branches were prepared.
    Late,
    /// This branch could not be prepared.
    Branch(BranchIndex),
    /// The session with the ensemble was lost.
    Fenced,
    /// Another process has recorded an abort.
    Others,
}
