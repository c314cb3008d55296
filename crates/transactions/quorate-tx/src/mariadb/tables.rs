//! Notices writes to non-transactional tables, such as MyISAM's, which no rollback undoes.
//!
//! The database cannot be made to refuse such writes. It warns of them at a rollback, but only on
//! the connection of a branch that is still active. So a branch is also checked before it is
//! prepared, and counts as having such writes if the check fails or its connection is lost. That
//! costs round trips and false alarms, and is done only in a database that has such tables.

use super::dialect::{DEADLOCK, INCOMPLETE_ROLLBACK};
use super::{MariaDb, MariaDbBranch, MariaDbDriver, finish_statement, format_xid};
use crate::pool::{DatabaseError, TextRows};
use crate::{BranchName, ResourceFailure};
use atomic_commit::Outcome;
use std::sync::atomic::Ordering;

impl MariaDb {
    /// The answer is as old as the last sweep.
    pub(super) fn has_non_transactional_tables(&self) -> bool {
        self.pool.driver.has_non_transactional_tables.load(Ordering::Relaxed)
    }
}

impl MariaDbDriver {
    /// Takes the result of [`TABLES_QUERY`].
    pub(super) fn note_tables(
        &self,
        answer: Result<TextRows, DatabaseError>,
    ) -> Result<(), DatabaseError> {
        let has_some = match answer {
            Ok(rows) => !rows.is_empty(),
            // The database has too many tables to answer in time.
            Err(DatabaseError { failure: ResourceFailure::Refused(_), .. }) => true,
            Err(error) => return Err(error),
        };
        self.has_non_transactional_tables.store(has_some, Ordering::Relaxed);
        Ok(())
    }
}

impl MariaDbBranch {
    /// Clears the suspicion of writes to non-transactional tables if the branch has none.
    pub(super) async fn check_tables(&mut self) -> Result<(), DatabaseError> {
        if !self.may_have_lasting_writes {
            return Ok(());
        }
        match self.connection.run(&check_statements().join("; ")).await {
            Ok(_) => self.may_have_lasting_writes = false,
            Err(DatabaseError { failure: ResourceFailure::Refused(_), .. }) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub(super) async fn roll_back_active(
        &mut self,
        branch: &BranchName,
    ) -> Result<TextRows, DatabaseError> {
        // A deadlock has rolled the branch back already, so its error carries the warning.
        let warnings = self.connection.run("SHOW WARNINGS").await?;
        if has_code(&warnings, DEADLOCK) {
            self.may_have_lasting_writes = has_code(&warnings, INCOMPLETE_ROLLBACK);
        } else {
            self.check_tables().await?;
        }
        // This fails if the branch has already ended, but the rollback still works.
        let end = format!("{CLEAR_WARNINGS}; XA END {}", format_xid(branch));
        let _ = self.connection.run(&end).await;
        let roll_back = format!("{}; SHOW WARNINGS", finish_statement(branch, Outcome::Abort));
        let warnings = self.connection.run(&roll_back).await?;
        self.may_have_lasting_writes |= has_code(&warnings, INCOMPLETE_ROLLBACK);
        Ok(warnings)
    }
}

/// These succeed only in an active branch without lasting writes. They undo nothing, but even an
/// empty rollback to a savepoint warns of such writes.
pub(super) fn check_statements() -> Vec<String> {
    vec![
        CLEAR_WARNINGS.to_owned(),
        "SAVEPOINT quorate_tables".to_owned(),
        "ROLLBACK TO SAVEPOINT quorate_tables".to_owned(),
        report_lasting_writes_if("@@warning_count"),
    ]
}

/// A statement that fails if `condition` holds, and otherwise has no effect. MySQL has no
/// conditionals, but its error for an invalid setting quotes the text.
pub(super) fn report_lasting_writes_if(condition: &str) -> String {
    format!("SET SESSION sql_mode = IF({condition}, '{LASTING_WRITES}', @@sql_mode)")
}

/// `warnings` is the result of `SHOW WARNINGS`.
fn has_code(warnings: &TextRows, code: &str) -> bool {
    warnings.iter().any(|row| row.get(1).is_some_and(|found| found == code))
}

pub(crate) const LASTING_WRITES: &str = "writes to a non-transactional table cannot be rolled back";
pub(super) const TABLES_QUERY: &str = "/*M! SET STATEMENT max_statement_time = 1 FOR */ \
    SELECT /*+ MAX_EXECUTION_TIME(1000) */ 1 FROM information_schema.tables \
    WHERE table_schema = DATABASE() AND engine <> 'InnoDB' LIMIT 1";
/// MariaDB keeps the warnings of earlier statements until a statement uses a table.
const CLEAR_WARNINGS: &str = "DO (SELECT 1 FROM (SELECT 1) one)";
