//! The interface of transaction participants: databases, or anything else that can prepare, commit
//! and roll back.

use crate::{BranchName, Error};
use atomic_commit::Outcome;
use std::future::{Future, ready};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// A participant in transactions, such as a database. Clones refer to the same resource.
///
/// Its name must refer to the same resource in all processes, permanently: other processes use the
/// name to finish the branches that this process leaves behind.
pub trait Resource: Clone + Send + Sync + 'static {
    /// The handle that the client works with, such as a connection. If it is dropped before its
    /// branch is prepared, the branch must be rolled back.
    type Work: Send + 'static;

    /// Whether [`Resource::commit_alone`] can atomically commit a branch that has written.
    const COMMITS_ALONE: bool = true;

    /// Whether clients work on its branches over their own connections.
    const IS_LENT: bool = false;

    /// How many of its branches a sweep finishes concurrently.
    const FINISHES_AT_ONCE: usize = 16;

    /// The name of the resource: letters, digits and `-_.`
    fn name(&self) -> &str;

    /// The identity of the database, independent of its name. It consists of letters, digits and
    /// punctuation, without spaces. The identity matters if two processes use the same name for
    /// different databases. Without it, each process would look for the other's branches in the
    /// wrong database, find none, and treat them as finished. An identity may have alternatives
    /// that are separated by `@`; two identities are the same if they share one.
    fn identity(&self) -> impl Future<Output = Result<String, ResourceFailure>> + Send;

    /// Begins a branch, which the database may abort after `time`.
    fn begin(
        &self,
        branch: &BranchName,
        time: Duration,
    ) -> impl Future<Output = Result<Self::Work, ResourceFailure>> + Send;

    /// Whether the branch has written anything. Called after the work has ended. A branch that has
    /// not written is not prepared, and is committed with [`Resource::commit_alone`].
    fn has_written(
        &self,
        _work: &mut Self::Work,
        _branch: &BranchName,
    ) -> impl Future<Output = Result<bool, ResourceFailure>> + Send {
        ready(Ok(true))
    }

    /// Makes the branch durable, so that any process can commit it or roll it back. Returns a
    /// receipt to pass to [`Resource::outcome`]. The receipt consists of letters and digits, and
    /// may be empty.
    fn prepare(
        &self,
        work: &mut Self::Work,
        branch: &BranchName,
    ) -> impl Future<Output = Result<String, ResourceFailure>> + Send;

    /// Commits a branch in one phase, without preparing it.
    fn commit_alone(
        &self,
        work: &mut Self::Work,
        branch: &BranchName,
    ) -> impl Future<Output = Result<(), ResourceFailure>> + Send;

    /// Commits a prepared branch, or rolls back a branch in any state. `work` is `None` if the
    /// handle was lost, or if the branch belongs to another process.
    fn finish(
        &self,
        work: Option<&mut Self::Work>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> impl Future<Output = Result<FinishBranchResult, ResourceFailure>> + Send;

    /// The error to report if the branch is rolled back, because some of its work may remain.
    /// Called after [`Resource::begin`], and after each of the methods that take `work`.
    fn lasting_writes(&self, _work: &Self::Work) -> Option<Error> {
        None
    }

    /// All prepared branches, including those of other software: see [`BranchName::parse`].
    fn prepared(&self)
    -> impl Future<Output = Result<Vec<PreparedBranch>, ResourceFailure>> + Send;

    /// The identity and the prepared branches of one server. A sweep deletes a commit record when
    /// the record's branches are missing from this listing. A server that may lag, such as a
    /// standby, must therefore return an error instead of a listing.
    fn listing(&self) -> impl Future<Output = Result<BranchListing, ResourceFailure>> + Send {
        async {
            Ok(BranchListing { identity: self.identity().await?, branches: self.prepared().await? })
        }
    }

    /// The receipt of a branch that a client has prepared, in the form that [`Resource::prepare`]
    /// returns. `None` if the branch is not prepared.
    fn find(
        &self,
        branch: &BranchName,
    ) -> impl Future<Output = Result<Option<String>, ResourceFailure>> + Send {
        let is_it = |one: &PreparedBranch| {
            BranchName::parse(&one.name).is_some_and(|name| name.is_same(branch))
        };
        async move { Ok(self.prepared().await?.iter().any(is_it).then(String::new)) }
    }

    /// Closes the connection of a client that still works on this branch, to release its locks.
    fn disconnect(
        &self,
        _branch: &BranchName,
    ) -> impl Future<Output = Result<(), ResourceFailure>> + Send {
        ready(Ok(()))
    }

    /// The outcome of a branch that no longer exists, if the database knows it.
    fn outcome(
        &self,
        _receipt: &str,
    ) -> impl Future<Output = Result<Option<Outcome>, ResourceFailure>> + Send {
        ready(Ok(None))
    }

    /// Warnings and diagnostics for the operator.
    fn advice(&self) -> impl Future<Output = Result<DatabaseDiagnostics, ResourceFailure>> + Send {
        ready(Ok(DatabaseDiagnostics::default()))
    }
}

/// The prepared branches of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BranchListing {
    /// As from [`Resource::identity`].
    pub identity: String,
    /// As from [`Resource::prepared`].
    pub branches: Vec<PreparedBranch>,
}

/// What the newest connection has learned about its server, such as its identity.
#[derive(Debug, Default)]
pub(crate) struct CachedServerValue(Mutex<Option<String>>);

impl CachedServerValue {
    pub(crate) fn get(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set(&self, identity: &str) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(identity.to_owned());
    }
}

/// Warnings and diagnostics about a database, for the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DatabaseDiagnostics {
    /// Settings that can lose data, or that prevent transactions from being prepared.
    pub warnings: Vec<String>,
    /// Prepared transactions that block others, each with the blocked statement.
    pub waiting: Vec<(String, String)>,
}

/// The result of [`Resource::finish`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FinishBranchResult {
    /// The branch existed, and is now finished.
    Branch,
    /// The branch did not exist, because it was already finished.
    Nothing,
}

/// A prepared branch, as a database lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedBranch {
    /// The name of the branch.
    pub name: String,
    /// How long it has been prepared, if the database knows.
    pub age: Option<Duration>,
}

/// Why a database operation failed. The texts are human-readable, and contain no passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResourceFailure {
    /// The database rejected the operation.
    #[error("{0}")]
    Refused(String),
    /// It is unknown whether the database executed the operation.
    #[error("{0}")]
    Unclear(String),
}
