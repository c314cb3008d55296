//! The client's handle on an open transaction.

use crate::coordinator::InProgressGuard;
use crate::driver::CommitDriver;
use crate::lasting_writes::{self, SharedLastingWrites};
use crate::lease::CoordinatorLease;
use crate::slot::{DynBranch, RunningBranch};
use crate::tasks::DetachOnDropFuture;
use crate::{
    AbortCause, BranchName, ClientRunDatabase, Enlisted, Error, OwnConnection, Resource,
    ResourceFailure, show_id,
};
use atomic_commit::manager::ManagerInput;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A transaction over any number of databases. If it is dropped, it is rolled back.
///
/// - A read-only branch is not prepared. If at most one branch writes, the transaction commits in
///   one phase, without the ensemble. Its outcome is then recorded only with
///   [`record_every_outcome`](crate::CoordinatorBuilder::record_every_outcome).
/// - To choose an isolation level, see [`PostgresBranch`](crate::PostgresBranch) and
///   [`MariaDb::with`](crate::MariaDb::with). For a read-only branch in MariaDB or MySQL, use
///   [`MariaDb::reading`](crate::MariaDb::reading).
/// - Session settings, such as `search_path`, the role, `USE` and `sql_mode`, are reset before the
///   next transaction. Behind a pooler, use `SET LOCAL`.
/// - Cancelling a query of `mysql_async` makes the connection unusable, so the transaction aborts.
/// - No rollback undoes writes to a non-transactional table, or writes after the program's own
///   `ROLLBACK`. [`Transaction::commit`] and [`Transaction::roll_back`] then return an error that
///   says so. A transaction that is dropped logs that error.
/// - A rollback waits for a statement that is still running. Limit that with `statement_timeout`.
#[must_use = "a transaction that is dropped is rolled back"]
pub struct Transaction {
    /// `None` only once the transaction is ending.
    inner: Option<TransactionInner>,
    deadline: Instant,
    /// What must have succeeded before a commit: the resource, the method, and whether it has.
    required: Vec<(String, &'static str, Arc<AtomicBool>)>,
    /// One entry for each branch.
    lasting_writes: Vec<SharedLastingWrites>,
}

struct TransactionInner {
    in_progress: InProgressGuard,
    lease: Arc<CoordinatorLease>,
    /// The branches, by the name of their database and their label.
    slots: Vec<((String, String), Box<dyn DynBranch>)>,
    is_shared: bool,
}

/// The progress of a successful commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitCompletion {
    /// All databases have committed.
    Everywhere,
    /// The commit is decided, but some databases are unreachable, or have not responded within the
    /// transaction's timeout. This or another process commits their branches when they do.
    BeingFinished,
}

impl Transaction {
    pub(crate) fn new(
        in_progress: InProgressGuard,
        lease: Arc<CoordinatorLease>,
        time: Duration,
    ) -> Transaction {
        let transaction =
            Some(TransactionInner { in_progress, lease, slots: Vec::new(), is_shared: false });
        Transaction {
            inner: transaction,
            deadline: Instant::now() + time,
            required: Vec::new(),
            lasting_writes: Vec::new(),
        }
    }

    fn inner_mut(&mut self) -> &mut TransactionInner {
        self.inner.as_mut().expect(IS_THERE)
    }

    /// The transaction id, as `quorate tx list` shows it.
    #[must_use]
    pub fn id(&self) -> String {
        self.inner.as_ref().map_or_default(|transaction| show_id(transaction.in_progress.id))
    }

    /// The connection of this transaction to a database. The first call begins a branch there, and
    /// later calls continue it.
    ///
    /// # Errors
    /// If the database rejects the branch, or is unreachable.
    pub async fn on<R: Resource>(&mut self, resource: &R) -> Result<&mut R::Work, Error> {
        self.branch(resource, "").await
    }

    /// Like [`Transaction::on`], but each label has its own branch and connection. Branches in one
    /// database do not share locks: two that change the same row block each other.
    ///
    /// # Errors
    /// If the database rejects the branch, or is unreachable.
    #[expect(clippy::missing_panics_doc, reason = "only the end of the transaction takes `inner`")]
    pub async fn branch<R: Resource>(
        &mut self,
        resource: &R,
        label: &str,
    ) -> Result<&mut R::Work, Error> {
        let time = self.deadline.saturating_duration_since(Instant::now());
        let transaction = self.inner.as_mut().expect(IS_THERE);
        let database = || resource.name().to_owned();
        let fail = |failure| Error::Database { database: database(), failure };
        let known = transaction
            .slots
            .iter()
            .position(|(key, _)| key.0 == resource.name() && key.1 == label);
        transaction.is_shared |= R::IS_LENT && known.is_some();
        let at = match known {
            Some(at) => at,
            None if time.is_zero() && !R::IS_LENT => return Err(Error::Aborted(AbortCause::Late)),
            None => {
                let guard = &transaction.in_progress;
                guard.shared.register_resource(resource);
                let (lease, branch) = (&transaction.lease, transaction.slots.len());
                let name = BranchName::new(lease.domain, lease.claim(guard.id.number), branch);
                let lasting_writes = SharedLastingWrites::default();
                let resource_branch =
                    RunningBranch::begin(resource.clone(), name, time, Arc::clone(&lasting_writes))
                        .await
                        .map_err(fail)?;
                self.lasting_writes.push(lasting_writes);
                transaction.slots.push(((database(), label.to_owned()), Box::new(resource_branch)));
                branch
            }
        };
        let work = transaction.slots[at].1.work().downcast_mut::<Option<R::Work>>();
        let another = || ResourceFailure::Refused("another database has this name".to_owned());
        let lost = || ResourceFailure::Refused("its connection was lost".to_owned());
        work.ok_or_else(|| fail(another()))?.as_mut().ok_or_else(|| fail(lost()))
    }

    /// Begins a branch on the program's own connection to `database`. After the work, call
    /// [`Enlisted::prepare_branch`], and then [`Transaction::commit`].
    ///
    /// [`OwnConnection`] lists the supported pools. An open PostgreSQL transaction becomes the
    /// branch, so choose the isolation level before this call.
    ///
    /// # Errors
    /// If the database rejects the branch, or is unreachable.
    pub async fn enlist<C: OwnConnection + 'static>(
        &mut self,
        database: &C::Database,
        connection: C,
    ) -> Result<Enlisted<C>, Error> {
        let time = self.deadline.saturating_duration_since(Instant::now());
        let label = format!("\0{}", self.inner_mut().slots.len());
        let branch = self.branch(&ClientRunDatabase(database.clone()), &label).await?.clone();
        let is_prepared = self.require(database.name(), "prepare_branch");
        let lasting_writes = Arc::clone(&self.lasting_writes[branch.branch]);
        Enlisted::begin(database, connection, (branch, is_prepared, lasting_writes), time).await
    }

    /// Leaves a branch of a [`ClientRunDatabase`] out of the commit or rollback, which then does not
    /// depend on that database. The client must not have begun the branch, or must have ended it
    /// without a write. Returns the name of the branch, or `None` if there is no such branch.
    pub fn withdraw(&mut self, database: &str, label: &str) -> Option<BranchName> {
        let mut slots = self.inner_mut().slots.iter_mut();
        let (_, branch) = slots.find(|(key, _)| key.0 == database && key.1 == label)?;
        if branch.is_lent() { Some(branch.withdraw()) } else { None }
    }

    /// Makes the commit fail unless the returned flag is set.
    pub(crate) fn require(&mut self, resource: &str, method: &'static str) -> Arc<AtomicBool> {
        let has_succeeded = Arc::default();
        self.required.push((resource.to_owned(), method, Arc::clone(&has_succeeded)));
        has_succeeded
    }

    /// `DOMAIN/ID`, if any process will be able to read the outcome from the ensemble.
    pub(crate) fn name_if_recorded(&mut self) -> Option<String> {
        let TransactionInner { in_progress, lease, .. } = self.inner_mut();
        let retention = &in_progress.shared.store.retention;
        let is_recorded = retention.is_complete && !retention.time.is_zero();
        is_recorded.then(|| format!("{}/{}", lease.domain, show_id(in_progress.id)))
    }

    /// Commits the transaction in all databases, or in none.
    ///
    /// If the future is dropped, the transaction still runs to a commit or an abort.
    ///
    /// The call waits for a slow database for the transaction's timeout, but at least 10 s and at
    /// most 55 s. It then returns [`CommitCompletion::BeingFinished`].
    ///
    /// # Errors
    /// [`Error::Aborted`] if it was rolled back, [`Error::BranchEnded`] if the program has ended a
    /// branch itself, [`Error::PartlyCommitted`] if the rollback has left writes, and
    /// [`Error::Unknown`] if the outcome is not known yet.
    pub async fn commit(mut self) -> Result<CommitCompletion, Error> {
        let missing = self.required.iter().find(|(.., is)| !is.load(Ordering::Acquire)).cloned();
        if let Some((database, method, _)) = missing {
            self.roll_back().await?;
            let failure = ResourceFailure::Refused(format!("{method} has not succeeded"));
            return Err(Error::Aborted(AbortCause::Database { database, failure }));
        }
        self.end(ManagerInput::Commit).await
    }

    /// Rolls the transaction back, and waits until its locks are released.
    ///
    /// # Errors
    /// [`Error::BranchEnded`] or [`Error::PartlyCommitted`] if some of the work may remain.
    pub async fn roll_back(mut self) -> Result<(), Error> {
        match self.end(ManagerInput::GiveUp).await {
            Err(error @ (Error::BranchEnded { .. } | Error::PartlyCommitted { .. })) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    async fn end(&mut self, request: ManagerInput) -> Result<CommitCompletion, Error> {
        let (answer, mut told) = oneshot::channel();
        let id = self.id();
        let Some(driver) = self.take_commit_driver(Some(answer)) else {
            return Err(Error::Unknown { id });
        };
        // If a database is unreachable, the result arrives before `work` completes, and `work`
        // continues in the background.
        let mut work = DetachOnDropFuture::new(driver.run(request));
        let told = tokio::select! {
            biased;
            told = &mut told => told,
            () = &mut work => told.await,
        };
        let result = told.unwrap_or(Err(Error::Unknown { id }));
        if matches!(result, Err(Error::Aborted(_) | Error::BranchEnded { .. }))
            && let Some(error) = lasting_writes::take_error(&self.lasting_writes).await
        {
            return Err(error);
        }
        result
    }

    fn take_commit_driver(
        &mut self,
        result_sender: Option<oneshot::Sender<Result<CommitCompletion, Error>>>,
    ) -> Option<CommitDriver> {
        let TransactionInner { in_progress, lease, slots: branches, is_shared } =
            self.inner.take()?;
        let branches = branches.into_iter().map(|(_, branch)| Some(branch)).collect();
        let prepare_timeout = self.deadline.saturating_duration_since(Instant::now());
        Some(CommitDriver {
            in_progress,
            lease,
            slots: branches,
            is_shared,
            prepare_timeout,
            result_sender,
        })
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        // A message waits for the abort to be recorded, even if there is no branch.
        let has_message = !self.required.is_empty();
        if let Some(driver) =
            self.take_commit_driver(None).filter(|driver| has_message || !driver.slots.is_empty())
        {
            drop(DetachOnDropFuture::new(driver.run(ManagerInput::GiveUp)));
        }
    }
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction").field("id", &self.id()).finish_non_exhaustive()
    }
}

const IS_THERE: &str = "it has its branches until it ends";
