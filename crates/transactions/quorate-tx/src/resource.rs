//! What takes part in transactions: databases, or anything else that can prepare, commit and roll back.

use crate::BranchName;
use atomic_commit::Outcome;
use std::future::{Future, ready};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Something that takes part in transactions, such as a database. A clone is the same one.
///
/// Its name must mean the same in all processes, and for ever: other processes finish by it what this
/// one leaves behind.
pub trait Resource: Clone + Send + Sync + 'static {
    /// What the client works with, such as a connection. When it is dropped before its branch is
    /// prepared, the branch must be rolled back.
    type Work: Send + 'static;

    /// Whether [`Resource::commit_alone`] can commit a branch that has written, in one step that cannot
    /// end in the middle.
    const COMMITS_ALONE: bool = true;

    /// Whether clients work on its branches with connections of their own.
    const IS_LENT: bool = false;

    /// Its name: letters, digits and `-_.`
    fn name(&self) -> &str;

    /// Which database it is, whatever it is called: letters, digits and signs without spaces. If two
    /// processes give one name to two databases, neither takes the other's branches for finished.
    fn identity(&self) -> impl Future<Output = Result<String, Failure>> + Send;

    /// Begins a branch, which the database may give up after this time.
    fn begin(
        &self,
        branch: &BranchName,
        time: Duration,
    ) -> impl Future<Output = Result<Self::Work, Failure>> + Send;

    /// Whether the branch has written anything. No further work comes. One that has not will only be
    /// committed alone.
    fn has_written(
        &self,
        _work: &mut Self::Work,
        _branch: &BranchName,
    ) -> impl Future<Output = Result<bool, Failure>> + Send {
        ready(Ok(true))
    }

    /// Makes the branch durable, so that it can go both ways, and from any process. Returns what
    /// [`Resource::outcome`] needs, or an empty text: letters and digits.
    fn prepare(
        &self,
        work: &mut Self::Work,
        branch: &BranchName,
    ) -> impl Future<Output = Result<String, Failure>> + Send;

    /// Commits a branch that is not prepared.
    fn commit_alone(
        &self,
        work: &mut Self::Work,
        branch: &BranchName,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Commits a prepared branch, or rolls back any. `work` is missing if it was lost, or belongs to
    /// another process.
    fn finish(
        &self,
        work: Option<&mut Self::Work>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> impl Future<Output = Result<Found, Failure>> + Send;

    /// All branches that are prepared, by whatever software: see [`BranchName::parse`].
    fn prepared(&self) -> impl Future<Output = Result<Vec<Prepared>, Failure>> + Send;

    /// The identity and the prepared branches of one server. A record is deleted when its branches are
    /// missing here, so a server that may lag must fail instead.
    fn listing(&self) -> impl Future<Output = Result<Listing, Failure>> + Send {
        async { Ok(Listing { identity: self.identity().await?, branches: self.prepared().await? }) }
    }

    /// The receipt of a branch that a client has prepared, as from [`Resource::prepare`]. `None` if it
    /// is not prepared.
    fn find(
        &self,
        branch: &BranchName,
    ) -> impl Future<Output = Result<Option<String>, Failure>> + Send {
        let is_it =
            |one: &Prepared| BranchName::parse(&one.name).is_some_and(|name| name.is_same(branch));
        async move { Ok(self.prepared().await?.iter().any(is_it).then(String::new)) }
    }

    /// Closes the connection of a client that still works on this branch, to release its locks.
    fn disconnect(&self, _branch: &BranchName) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// What has become of a branch that is not there any more, if anybody knows.
    fn outcome(
        &self,
        _receipt: &str,
    ) -> impl Future<Output = Result<Option<Outcome>, Failure>> + Send {
        ready(Ok(None))
    }

    /// What a person should know.
    fn advice(&self) -> impl Future<Output = Result<Advice, Failure>> + Send {
        ready(Ok(Advice::default()))
    }
}

/// What one server has prepared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// As from [`Resource::identity`].
    pub identity: String,
    /// As from [`Resource::prepared`].
    pub branches: Vec<Prepared>,
}

/// The identity of the server that the newest connection has reached.
#[derive(Debug, Default)]
pub(crate) struct LastSeen(Mutex<Option<String>>);

impl LastSeen {
    pub(crate) fn get(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set(&self, identity: &str) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(identity.to_owned());
    }
}

/// What a person should know of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// Settings that lose data, or keep transactions from being prepared.
    pub warnings: Vec<String>,
    /// Prepared transactions that others wait for, each with the statement that waits.
    pub waiting: Vec<(String, String)>,
}

/// What [`Resource::finish`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// The branch, which is finished now.
    Branch,
    /// Nothing: it was finished before, by whomever.
    Nothing,
}

/// A prepared branch, as a database lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepared {
    /// Its name.
    pub name: String,
    /// How long it has been prepared, if the database knows.
    pub age: Option<Duration>,
}

/// Why something did not work at a database. The texts are for people, and have no passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The database has refused it.
    #[error("{0}")]
    Refused(String),
    /// It may have done it, or not: nobody has heard.
    #[error("{0}")]
    Unclear(String),
}
