//! The connection that a program works on, which refuses the program's own `COMMIT`.
//!
//! The guard takes a snapshot, after which PostgreSQL refuses `SET TRANSACTION`. So it is declared
//! as late as possible: before a statement that could commit, or when the program gets the client.

use super::branch::ENDED_EARLY_CODE;
use super::{DECLARE_COMMIT_GUARD, PostgresDriver};
use crate::pool::{DatabaseError, PooledConnection, TextRows};
use std::ops::Deref;
use std::pin::pin;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Waker};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Error, SimpleQueryMessage, ToStatement};

/// A connection with an open transaction. It dereferences to a [`Client`] of `tokio_postgres`.
///
/// A `COMMIT` on it fails, and rolls the branch back. To choose an isolation level, first send
/// `SET TRANSACTION` with one of the methods of this type, before you use it as a `&Client`.
#[derive(Debug)]
pub struct PostgresBranch {
    pub(super) connection: PooledConnection<PostgresDriver>,
    pub(super) is_prepared: bool,
    /// PostgreSQL's transaction ID, once the branch has written.
    pub(super) transaction_id: String,
    /// Whether the program has ended the transaction, and nothing has refused its later writes.
    pub(super) may_have_lasting_writes: bool,
    /// Whether the work is over, so that only this crate can have ended the transaction since.
    pub(super) is_ending: bool,
    is_used: AtomicBool,
    guard: Once,
}

impl PostgresBranch {
    pub(super) fn new(connection: PooledConnection<PostgresDriver>) -> PostgresBranch {
        PostgresBranch {
            connection,
            is_prepared: false,
            transaction_id: String::new(),
            may_have_lasting_writes: false,
            is_ending: false,
            is_used: AtomicBool::new(false),
            guard: Once::new(),
        }
    }

    /// See [`Client::execute`].
    ///
    /// # Errors
    /// If the statement fails.
    pub async fn execute<T: ?Sized + ToStatement>(
        &self,
        statement: &T,
        parameters: &[&(dyn ToSql + Sync)],
    ) -> Result<u64, Error> {
        // This is a single statement, so as the first one it has nothing to commit.
        let may_commit = self.is_used.swap(true, Ordering::Relaxed);
        self.client(may_commit).execute(statement, parameters).await
    }

    /// See [`Client::batch_execute`].
    ///
    /// # Errors
    /// If a statement fails.
    pub async fn batch_execute(&self, sql: &str) -> Result<(), Error> {
        self.client(needs_guard(sql)).batch_execute(sql).await
    }

    /// See [`Client::simple_query`].
    ///
    /// # Errors
    /// If a statement fails.
    pub async fn simple_query(&self, sql: &str) -> Result<Vec<SimpleQueryMessage>, Error> {
        self.client(needs_guard(sql)).simple_query(sql).await
    }

    /// Runs statements that begin with [`check_in_branch_sql`](super::branch::check_in_branch_sql).
    pub(super) async fn run_after_work(&mut self, sql: &str) -> Result<TextRows, DatabaseError> {
        self.is_ending = true;
        let result = self.connection.run(sql).await;
        let has_ended = result.as_ref().is_err_and(|error| error.code == ENDED_EARLY_CODE);
        self.may_have_lasting_writes = has_ended && !self.connection.is_write_protected;
        result
    }

    fn client(&self, needs_guard: bool) -> &Client {
        let client = &self.connection.client;
        self.is_used.store(true, Ordering::Relaxed);
        if needs_guard {
            // The driver sends requests in the order of their first polls. The response is not
            // needed, because a failure aborts the transaction.
            self.guard.call_once(|| {
                let request = pin!(client.batch_execute(DECLARE_COMMIT_GUARD));
                let _ = request.poll(&mut Context::from_waker(Waker::noop()));
            });
        }
        client
    }
}

impl Deref for PostgresBranch {
    type Target = Client;
    fn deref(&self) -> &Client {
        self.client(true)
    }
}

/// A rollback to a savepoint would remove a guard that is declared after the savepoint.
fn needs_guard(sql: &str) -> bool {
    let mut words = sql.split(|it: char| !it.is_alphanumeric() && it != '_');
    let keywords = ["commit", "end", "prepare", "savepoint"];
    words.any(|word| keywords.iter().any(|keyword| word.eq_ignore_ascii_case(keyword)))
}
