//! A table that makes a TCC or saga service safe against repeated, missing and late calls.
//!
//! [`Barrier::handle_postgres`] and [`Barrier::handle_mysql`] run the work of a call in a local
//! transaction that also records the call. A cancel call inserts its own row, and also the row that
//! the matching try call inserts. The primary key therefore serializes the two calls, even when
//! they run at the same time. The sender of a message and its [`CheckBack`] compete for a row in the
//! same way.

use crate::is_name;
use crate::postgres::{CLOSE_COMMIT_GUARD, DECLARE_COMMIT_GUARD};
use mysql_async::TxOpts;
use mysql_async::prelude::Queryable;
use std::ops::Range;

/// Creates the table in PostgreSQL.
pub const POSTGRES_TABLE: &str = "CREATE TABLE IF NOT EXISTS quorate_barrier (
  transaction_id VARCHAR(64), step VARCHAR(64), action VARCHAR(8),
  created_at TIMESTAMPTZ NOT NULL DEFAULT now(),
  PRIMARY KEY (transaction_id, step, action))";

/// Creates the table in MariaDB or MySQL.
pub const MYSQL_TABLE: &str = "CREATE TABLE IF NOT EXISTS quorate_barrier (
  transaction_id VARBINARY(64), step VARBINARY(64), action VARBINARY(8),
  created_at DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP,
  PRIMARY KEY (transaction_id, step, action)) ENGINE = InnoDB";

/// One call of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Barrier {
    /// The transaction and the step, as SQL literals.
    key: [String; 2],
    action: TccAction,
}

/// How the service must handle a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the work must be done only if the verdict is `Run`"]
pub enum BarrierDecision {
    /// Do the work, and respond with 200.
    Run,
    /// Do nothing, and respond with 200: the call is a duplicate, or a cancel without a try.
    Skip,
    /// Do nothing, and respond with 409: the call is a try that arrived after its cancel.
    Refuse,
}

impl BarrierDecision {
    /// The status of a call without work.
    fn http_status(self) -> Option<u16> {
        match self {
            BarrierDecision::Run => None,
            BarrierDecision::Skip => Some(200),
            BarrierDecision::Refuse => Some(409),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TccAction {
    Try,
    Confirm,
    Cancel,
    /// The local transaction of a message's sender.
    Send,
    Check,
}

/// Tells a server whether the sender of a [message](crate::saga::Message) has committed. If it has
/// not, it never will.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckBack(Barrier);

impl CheckBack {
    /// Takes the header `Quorate-Transaction`. Returns `None` if it is not the id of a message.
    #[must_use]
    pub fn new(message: &str) -> Option<CheckBack> {
        let barrier = Barrier::for_action(message, MESSAGE_STEP, TccAction::Check);
        barrier.filter(|_| message.starts_with("msg-")).map(CheckBack)
    }

    /// Returns the HTTP status to respond with: 200 if the sender has committed, and otherwise 409.
    /// The connection must lead to the sender's database.
    ///
    /// # Errors
    /// If the database fails. Respond with 500 then.
    pub async fn handle_postgres(
        &self,
        client: &mut tokio_postgres::Client,
    ) -> Result<u16, tokio_postgres::Error> {
        let mut status = 409;
        let note_commit = async |_: &mut tokio_postgres::Transaction<'_>| {
            status = 200;
            Ok::<_, tokio_postgres::Error>(status)
        };
        self.0.handle_postgres(client, note_commit).await?;
        Ok(status)
    }

    /// Like [`CheckBack::handle_postgres`], for MariaDB and MySQL.
    ///
    /// # Errors
    /// If the database fails. Respond with 500 then.
    pub async fn handle_mysql(
        &self,
        connection: &mut mysql_async::Conn,
    ) -> Result<u16, mysql_async::Error> {
        let mut status = 409;
        let note_commit = async |_: &mut mysql_async::Transaction<'_>| {
            status = 200;
            Ok::<_, mysql_async::Error>(status)
        };
        self.0.handle_mysql(connection, note_commit).await?;
        Ok(status)
    }
}

impl Barrier {
    /// Creates a barrier from the headers `Quorate-Transaction`, `Quorate-Step` and
    /// `Quorate-Action`. Returns `None` if their values are not valid.
    #[must_use]
    pub fn new(transaction: &str, step: &str, action: &str) -> Option<Barrier> {
        let action = match action {
            "try" => TccAction::Try,
            "confirm" => TccAction::Confirm,
            "cancel" => TccAction::Cancel,
            _ => return None,
        };
        Barrier::for_action(transaction, step, action)
    }

    /// The barrier of a message's local transaction, and the one that admits its key only once.
    pub(crate) fn for_sender(message: &str, key_hash: &str) -> Option<[Barrier; 2]> {
        let key = Barrier::for_action(key_hash, MESSAGE_STEP, TccAction::Confirm)?;
        Some([Barrier::for_action(message, MESSAGE_STEP, TccAction::Send)?, key])
    }

    fn for_action(transaction: &str, step: &str, action: TccAction) -> Option<Barrier> {
        // Valid names contain no quotes, so they can be written as SQL literals. This avoids
        // statement parameters, which PgBouncer would reject.
        let key = [transaction, step].map(|name| format!("'{name}'"));
        (is_name(transaction) && is_name(step)).then_some(Barrier { key, action })
    }

    /// Runs `work` in a transaction unless the call must be skipped, and returns the HTTP status to
    /// respond with. The transaction commits only if `work` returns a 2xx status.
    ///
    /// # Errors
    /// If `work` or the database fails, or `work` has ignored an error or ended the transaction.
    /// Respond with 500 then.
    pub async fn handle_postgres<E: From<tokio_postgres::Error>>(
        &self,
        client: &mut tokio_postgres::Client,
        work: impl AsyncFnOnce(&mut tokio_postgres::Transaction<'_>) -> Result<u16, E>,
    ) -> Result<u16, E> {
        let mut transaction = client.transaction().await?;
        transaction.batch_execute(DECLARE_COMMIT_GUARD).await?;
        let status = match self.postgres(&transaction).await?.http_status() {
            Some(status) => status,
            None => work(&mut transaction).await?,
        };
        if SUCCESS_STATUSES.contains(&status) {
            transaction.batch_execute(CLOSE_COMMIT_GUARD).await?;
            transaction.commit().await?;
        }
        Ok(status)
    }

    /// Like [`Barrier::handle_postgres`], for MariaDB and MySQL. Autocommit is off during the call,
    /// so do not reuse the connection if the future is dropped. A pool resets it by default.
    ///
    /// # Errors
    /// If `work` or the database fails, or a deadlock or `work` has ended the transaction. Respond
    /// with 500 then.
    pub async fn handle_mysql<E: From<mysql_async::Error>>(
        &self,
        connection: &mut mysql_async::Conn,
        work: impl AsyncFnOnce(&mut mysql_async::Transaction<'_>) -> Result<u16, E>,
    ) -> Result<u16, E> {
        // After a deadlock, a statement that is retried must not commit by itself.
        connection.query_drop("SET @quorate_autocommit = @@autocommit, autocommit = 0").await?;
        let handled = async {
            let mut transaction = connection.start_transaction(TxOpts::default()).await?;
            transaction.query_drop("SAVEPOINT quorate_guard").await?;
            let status = match self.mysql(&mut transaction).await?.http_status() {
                Some(status) => status,
                None => work(&mut transaction).await?,
            };
            if SUCCESS_STATUSES.contains(&status) {
                transaction.query_drop("RELEASE SAVEPOINT quorate_guard").await?;
                transaction.commit().await?;
            }
            Ok::<_, E>(status)
        };
        let status = handled.await;
        let restored =
            connection.query_drop("ROLLBACK; SET autocommit = @quorate_autocommit").await;
        let status = status?;
        restored?;
        Ok(status)
    }

    /// Checks the barrier within a PostgreSQL transaction. Call it first, and commit whatever the
    /// verdict is. Roll back if the service refuses the call, and after any error.
    ///
    /// # Errors
    /// If the database fails. In that case, roll back and respond with 500.
    pub async fn postgres(
        &self,
        transaction: &tokio_postgres::Transaction<'_>,
    ) -> Result<BarrierDecision, tokio_postgres::Error> {
        let mut counts = Vec::new();
        for sql in self.check_statements("INSERT", "ON CONFLICT DO NOTHING") {
            let count = transaction.simple_query(&sql).await?.into_iter().find_map(|message| {
                let tokio_postgres::SimpleQueryMessage::CommandComplete(count) = message else {
                    return None;
                };
                Some(count)
            });
            counts.push(count == Some(1));
        }
        Ok(self.decision_from_rows(&counts))
    }

    /// Like [`Barrier::postgres`], for MariaDB and MySQL. A deadlock also rolls back the barrier's
    /// rows, so retry the whole transaction, never a single statement.
    ///
    /// # Errors
    /// If the database fails. In that case, roll back and respond with 500.
    pub async fn mysql(
        &self,
        transaction: &mut mysql_async::Transaction<'_>,
    ) -> Result<BarrierDecision, mysql_async::Error> {
        let mut counts = Vec::new();
        for sql in self.check_statements("INSERT IGNORE", "") {
            let rows: Vec<u8> = transaction.query(&sql).await?;
            let is_query = sql.starts_with("SELECT");
            counts.push(if is_query { !rows.is_empty() } else { transaction.affected_rows() == 1 });
        }
        Ok(self.decision_from_rows(&counts))
    }

    fn check_statements(&self, insert: &str, or_skip: &str) -> Vec<String> {
        let [transaction, step] = &self.key;
        let insert = |action: &str| {
            format!(
                "{insert} INTO quorate_barrier (transaction_id, step, action) \
                 VALUES ({transaction}, {step}, '{action}') {or_skip}"
            )
        };
        let select = |action: &str| {
            format!(
                "SELECT 1 FROM quorate_barrier \
                 WHERE transaction_id = {transaction} AND step = {step} AND action = '{action}'"
            )
        };
        match self.action {
            TccAction::Try => vec![insert("try"), select("cancel")],
            TccAction::Confirm => vec![insert("confirm")],
            TccAction::Cancel => vec![insert("try"), insert("cancel")],
            TccAction::Send => vec![insert("decided"), insert("sent")],
            // A locking read sees the sender's commit, whatever snapshot the transaction has.
            TccAction::Check => vec![insert("decided"), select("sent") + " FOR UPDATE"],
        }
    }

    /// `has_row` says for each statement whether it has inserted or found a row.
    fn decision_from_rows(&self, has_row: &[bool]) -> BarrierDecision {
        match (self.action, has_row) {
            (TccAction::Try, [_, true]) | (TccAction::Send, [false, _]) => BarrierDecision::Refuse,
            (TccAction::Try, [true, false])
            | (TccAction::Confirm, [true])
            | (TccAction::Send | TccAction::Check, [_, true])
            | (TccAction::Cancel, [false, true]) => BarrierDecision::Run,
            _ => BarrierDecision::Skip,
        }
    }
}

const MESSAGE_STEP: &str = "message";
const SUCCESS_STATUSES: Range<u16> = 200..300;
