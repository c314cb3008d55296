//! Branches on a program's own connections.

mod drivers;

use crate::error::error_chain;
use crate::lasting_writes::SharedLastingWrites;
use crate::mariadb::LASTING_WRITES;
use crate::tasks::DetachOnDropFuture;
use crate::{
    BranchName, BranchStatements, Error, MariaDb, Outcome, Postgres, Resource, ResourceFailure,
};
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A connection that [`Transaction::enlist`](crate::Transaction::enlist) accepts. For another driver
/// or pool, implement this trait on a wrapper type.
///
/// | connection | feature |
/// |---|---|
/// | `pool.begin()` of sqlx 0.9 for PostgreSQL; `begin()` on it is a savepoint | `sqlx-postgres` |
/// | `pool.acquire()` of sqlx 0.9 for MariaDB or MySQL; `begin()` on it fails | `sqlx-mysql` |
/// | `pool.get()` of deadpool-postgres 0.15 | `deadpool-postgres` |
/// | `pool.get_owned()` of bb8-postgres 0.9 | `bb8` |
/// | `tokio_postgres::Client`, `mysql_async::Conn` | none |
#[diagnostic::on_unimplemented(
    note = "enable the feature `sqlx-postgres`, `sqlx-mysql`, `deadpool-postgres` or `bb8`",
    note = "with sqlx, enlist `pool.begin()` for PostgreSQL, and `pool.acquire()` for MySQL"
)]
pub trait OwnConnection: Send + Sized {
    /// [`Postgres`] or [`MariaDb`].
    type Database: sealed::Dialect;
    /// The driver's error.
    type Error: std::error::Error + Send;
    /// Whether the driver has begun a transaction, and expects to end one.
    const IS_TRANSACTION: bool = false;

    /// Runs SQL without preparing it. For PostgreSQL, it may be several statements.
    fn run_sql(&mut self, sql: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Fails if a cancelled query has made the driver's results unreliable.
    fn check(&mut self) -> impl Future<Output = Result<(), Self::Error>> + Send {
        async { Ok(()) }
    }

    /// Closes a connection that cannot be rolled back, so that its pool does not reuse it.
    fn discard(mut self) -> impl Future<Output = ()> + Send {
        // The statement fails even if it has its effect.
        async move { drop(self.run_sql(Self::Database::DISCONNECT).await) }
    }
}

/// A connection that may be borrowed mutably while it is enlisted. That requires that a transaction
/// which the driver begins inside the branch either fails or becomes a savepoint.
pub trait MutableConnection: OwnConnection {}

/// A program's connection while it works on a branch. It dereferences to the connection. If it is
/// dropped, the branch is rolled back before the connection returns to its pool.
#[must_use = "call `prepare_branch` after the work, or the transaction cannot commit"]
pub struct Enlisted<C: OwnConnection + 'static> {
    /// `None` once the branch is prepared.
    connection: Option<C>,
    database: C::Database,
    branch: BranchName,
    /// The transaction cannot commit until this is set, so `drop` may roll the branch back.
    is_prepared: Arc<AtomicBool>,
    statements: BranchStatements,
    /// Whether the program has the connection, and so may end the branch's transaction.
    is_working: bool,
    /// A panic cannot leave this half changed, because every update is one assignment.
    lasting_writes: AssertUnwindSafe<SharedLastingWrites>,
}

mod sealed {
    use super::{BranchName, BranchStatements, Duration, Resource};

    pub trait Dialect: Resource {
        /// Whether every driver accepts several statements in one request.
        const HAS_BATCHES: bool;
        /// Makes the database close the connection.
        const DISCONNECT: &str;
        fn branch_statements(&self, branch: &BranchName, time: Duration) -> BranchStatements;
    }
}

use sealed::Dialect;

impl Dialect for Postgres {
    const HAS_BATCHES: bool = true;
    const DISCONNECT: &str = "ROLLBACK; SELECT pg_terminate_backend(pg_backend_pid())";

    fn branch_statements(&self, branch: &BranchName, time: Duration) -> BranchStatements {
        self.statements_for_own_role(branch, time)
    }
}

impl Dialect for MariaDb {
    const HAS_BATCHES: bool = false;
    const DISCONNECT: &str = "KILL CONNECTION_ID()";

    fn branch_statements(&self, branch: &BranchName, time: Duration) -> BranchStatements {
        self.statements_for_own_tables(branch, time)
    }
}

impl<C: OwnConnection> Enlisted<C> {
    pub(crate) async fn begin(
        database: &C::Database,
        connection: C,
        (branch, is_prepared, lasting_writes): (BranchName, Arc<AtomicBool>, SharedLastingWrites),
        time: Duration,
    ) -> Result<Enlisted<C>, Error> {
        let mut statements = database.branch_statements(&branch, time);
        if C::IS_TRANSACTION {
            statements.begin.retain(|statement| statement != "BEGIN");
            statements.prepare.push("BEGIN".to_owned());
            statements.abandon.push("BEGIN".to_owned());
        }
        let begin = [&statements.begin[..], &statements.guard].concat();
        let (connection, database) = (Some(connection), database.clone());
        let mut enlisted = Enlisted {
            connection,
            database,
            branch,
            is_prepared,
            statements,
            is_working: false,
            lasting_writes: AssertUnwindSafe(lasting_writes),
        };
        enlisted.run(&begin).await?;
        enlisted.is_working = true;
        Ok(enlisted)
    }

    /// Ends the work on the branch, and returns the connection for other uses. The branch keeps its
    /// locks until the transaction ends.
    ///
    /// # Errors
    /// If a statement of the work has failed or ended the branch. The transaction cannot commit.
    #[expect(clippy::missing_panics_doc, reason = "only this method and `drop` take it")]
    pub async fn prepare_branch(mut self) -> Result<C, Error> {
        let connection = self.connection.as_mut().expect(IS_THERE);
        let found = check_tables(connection, &self.statements, self.database.name()).await;
        self.lasting_writes.lock().await.0 = found;
        self.is_working = false;
        let prepared =
            self.run(&[&self.statements.release[..], &self.statements.prepare].concat()).await;
        if let Err(ended @ Error::BranchEnded { .. }) = &prepared {
            self.lasting_writes.lock().await.0 = Some(ended.clone());
        }
        prepared?;
        self.is_prepared.store(true, Ordering::Release);
        Ok(self.connection.take().expect(IS_THERE))
    }

    async fn run(&mut self, statements: &[String]) -> Result<(), Error> {
        let result = run_all(self.connection.as_mut().expect(IS_THERE), statements).await;
        result.map_err(|error| {
            let (database, text) = (self.database.name().to_owned(), error_chain(&error));
            match text.contains(GUARD_NAME) {
                true => Error::BranchEnded { database },
                false => Error::Database { database, failure: ResourceFailure::Unclear(text) },
            }
        })
    }
}

async fn run_all<C: OwnConnection>(on: &mut C, statements: &[String]) -> Result<(), C::Error> {
    on.check().await?;
    for batch in statements.chunks(if C::Database::HAS_BATCHES { usize::MAX } else { 1 }) {
        on.run_sql(&batch.join("; ")).await?;
    }
    Ok(())
}

/// Returns the error to report if the transaction rolls back.
async fn check_tables<C: OwnConnection>(
    on: &mut C,
    statements: &BranchStatements,
    database: &str,
) -> Option<Error> {
    if statements.check_tables.is_empty() || run_all(on, &statements.check_tables).await.is_ok() {
        return None;
    }
    Some(Error::PartlyCommitted { database: database.to_owned() })
}

/// Looks for work that the rollback of a branch will not undo.
async fn check_failed_work<C: OwnConnection>(
    on: &mut C,
    statements: &BranchStatements,
    database: &str,
) -> Option<Error> {
    if let Some(close_guard) = statements.release.first()
        && let Err(error) = on.run_sql(close_guard).await
        && error_chain(&error).contains(GUARD_NAME)
    {
        return Some(Error::BranchEnded { database: database.to_owned() });
    }
    check_tables(on, statements, database).await
}

impl<C: OwnConnection> Drop for Enlisted<C> {
    fn drop(&mut self) {
        let Some(mut connection) = self.connection.take() else { return };
        let (statements, is_working) = (self.statements.clone(), self.is_working);
        // The lock makes the end of the transaction wait for this rollback, so take it at once.
        let shared = Arc::clone(&self.lasting_writes.0);
        let locked = Arc::clone(&shared).try_lock_owned();
        let (database, branch) = (self.database.clone(), self.branch.clone());
        drop(DetachOnDropFuture::new(async move {
            let mut lasting_writes = match locked {
                Ok(locked) => locked,
                Err(_) => shared.lock_owned().await,
            };
            if is_working {
                lasting_writes.0 =
                    check_failed_work(&mut connection, &statements, database.name()).await;
            }
            let abandoned = run_all(&mut connection, &statements.abandon).await;
            match abandoned.map_err(|error| error_chain(&error)) {
                Ok(()) => {}
                Err(text) if text.contains(LASTING_WRITES) => {
                    let database = database.name().to_owned();
                    lasting_writes.0 = Some(Error::PartlyCommitted { database });
                }
                Err(_) => connection.discard().await,
            }
            drop(lasting_writes);
            // A cancelled `prepare_branch` may have prepared the branch after the transaction's own
            // rollback. If this fails too, a sweep finds the branch.
            let _ =
                tokio::time::timeout(ROLLBACK_MAX, database.finish(None, &branch, Outcome::Abort))
                    .await;
        }));
    }
}

impl<C: OwnConnection> Deref for Enlisted<C> {
    type Target = C;
    fn deref(&self) -> &C {
        self.connection.as_ref().expect(IS_THERE)
    }
}

impl<C: MutableConnection> DerefMut for Enlisted<C> {
    fn deref_mut(&mut self) -> &mut C {
        self.connection.as_mut().expect(IS_THERE)
    }
}

impl<C: OwnConnection> fmt::Debug for Enlisted<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Enlisted").field(&self.database.name()).finish()
    }
}

/// An error names the guard if that has disappeared with the branch's transaction.
const GUARD_NAME: &str = "quorate_guard";
const ROLLBACK_MAX: Duration = Duration::from_secs(10);
const IS_THERE: &str = "it has the connection until it is consumed";
