//! Lent branches: branches that a client runs over its own database connection. The client may be a
//! program in another language, for example.

use crate::{
    BranchListing, BranchName, DatabaseDiagnostics, FinishBranchResult, MariaDb, Postgres,
    PreparedBranch, Resource, ResourceFailure,
};
use atomic_commit::Outcome;
use std::time::Duration;

/// A database in which the client itself begins and prepares the branch, by running
/// [`BranchStatements`]. If the client requests a commit before it has prepared the branch, the
/// transaction is rolled back.
#[derive(Clone, Debug)]
pub struct ClientRunDatabase<R>(pub R);

/// Some of the [`BranchStatements`], for a client that needs no guard and no time limit. Release
/// 1.2 documents this type, which is why it keeps `commit`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BranchSql {
    /// To run before the work.
    pub begin: Vec<String>,
    /// To run after the work, before the transaction commits.
    pub prepare: Vec<String>,
    /// To run if the transaction has committed. Empty, because the coordinator commits the branch.
    pub commit: Vec<String>,
    /// To run if the transaction was rolled back. These statements do not affect a prepared branch,
    /// which the coordinator rolls back.
    pub roll_back: Vec<String>,
}

/// The statements of a branch, which the client runs on its own connection. None of them can
/// contradict the transaction's outcome, because only the coordinator commits or rolls back a
/// prepared branch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BranchStatements {
    /// To run before the work.
    pub begin: Vec<String>,
    /// To run after `begin` and any `SET TRANSACTION`. They are optional, and make the database
    /// refuse a `COMMIT` in the work.
    pub guard: Vec<String>,
    /// To run after the work, even if that has failed. Unless all succeed, the work may have
    /// written to a non-transactional table, which no rollback undoes. The branch can still commit.
    pub check_tables: Vec<String>,
    /// To run before `prepare` if `guard` was run. They fail if the work has ended the branch's
    /// transaction, and they undo a `SET ROLE`.
    pub release: Vec<String>,
    /// To run after the work, before the transaction commits.
    pub prepare: Vec<String>,
    /// May run instead of `prepare` if the database confirms that the branch has written nothing.
    /// The branch must then be [withdrawn](crate::Transaction::withdraw).
    pub commit_read_only: Vec<String>,
    /// To run instead of `prepare` if the work has failed. If one of these fails too, close the
    /// connection. In MariaDB and MySQL, the last one fails if the rollback has left writes.
    pub abandon: Vec<String>,
    /// Rolls back a branch that is not prepared. Safe to run in every state, and never required.
    pub roll_back: Vec<String>,
}

impl From<BranchStatements> for BranchSql {
    fn from(BranchStatements { begin, prepare, roll_back, .. }: BranchStatements) -> BranchSql {
        BranchSql { begin, prepare, commit: Vec::new(), roll_back }
    }
}

impl ClientRunDatabase<Postgres> {
    /// The statements for this branch, without a limit on the client's idle time.
    #[must_use]
    pub fn sql(branch: &BranchName) -> BranchSql {
        Postgres::statements(branch, None, "").into()
    }

    /// The statements for this branch. The database disconnects a client that is idle for `time`.
    #[must_use]
    pub fn statements(branch: &BranchName, time: Duration) -> BranchStatements {
        Postgres::statements(branch, Some(time), "")
    }

    /// Like [`Self::statements`], for a branch that has begun.
    /// [`BranchStatements::release`] switches to the role of this process, which can then finish it
    /// even after the client's `SET ROLE`.
    #[must_use]
    pub fn statements_for_own_role(&self, branch: &BranchName, time: Duration) -> BranchStatements {
        self.0.statements_for_own_role(branch, time)
    }
}

impl ClientRunDatabase<MariaDb> {
    /// The statements for this branch, without a limit on the client's idle time.
    #[must_use]
    pub fn sql(branch: &BranchName) -> BranchSql {
        MariaDb::statements(branch, None).into()
    }

    /// The statements for this branch. The database disconnects a client that is idle for `time`.
    #[must_use]
    pub fn statements(branch: &BranchName, time: Duration) -> BranchStatements {
        MariaDb::statements(branch, Some(time))
    }

    /// Like [`Self::statements`], for a branch that has begun. [`BranchStatements::check_tables`]
    /// is empty if the database has only InnoDB tables.
    #[must_use]
    pub fn statements_for_own_tables(
        &self,
        branch: &BranchName,
        time: Duration,
    ) -> BranchStatements {
        self.0.statements_for_own_tables(branch, time)
    }
}

impl<R: Resource> Resource for ClientRunDatabase<R> {
    type Work = BranchName;

    /// A one-phase commit is impossible, because the client has already prepared the branch.
    const COMMITS_ALONE: bool = false;
    const IS_LENT: bool = true;

    fn name(&self) -> &str {
        self.0.name()
    }

    async fn identity(&self) -> Result<String, ResourceFailure> {
        self.0.identity().await
    }

    async fn begin(
        &self,
        branch: &BranchName,
        _time: Duration,
    ) -> Result<BranchName, ResourceFailure> {
        Ok(branch.clone())
    }

    async fn prepare(
        &self,
        _: &mut BranchName,
        branch: &BranchName,
    ) -> Result<String, ResourceFailure> {
        let receipt = self.0.find(branch).await?;
        receipt.ok_or_else(|| ResourceFailure::Refused("its branch is not prepared".to_owned()))
    }

    async fn commit_alone(
        &self,
        _: &mut BranchName,
        _: &BranchName,
    ) -> Result<(), ResourceFailure> {
        Err(ResourceFailure::Refused("one-phase commit is not supported".to_owned()))
    }

    async fn finish(
        &self,
        _: Option<&mut BranchName>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<FinishBranchResult, ResourceFailure> {
        self.0.finish(None, branch, outcome).await
    }

    async fn prepared(&self) -> Result<Vec<PreparedBranch>, ResourceFailure> {
        self.0.prepared().await
    }

    async fn listing(&self) -> Result<BranchListing, ResourceFailure> {
        self.0.listing().await
    }

    async fn outcome(&self, receipt: &str) -> Result<Option<Outcome>, ResourceFailure> {
        self.0.outcome(receipt).await
    }

    async fn advice(&self) -> Result<DatabaseDiagnostics, ResourceFailure> {
        self.0.advice().await
    }
}
