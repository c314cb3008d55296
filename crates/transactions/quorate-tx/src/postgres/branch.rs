//! The statements that begin and prepare a branch in PostgreSQL.
//!
//! PostgreSQL lets a program end the transaction at any time, and would prepare whichever one the
//! connection is in. A branch therefore has a marker that ends with its transaction. This process
//! marks its own branches by a setting, and checks that before it prepares. A client's branch holds
//! a shared lock instead, which the coordinator can see in the prepared transaction.

use super::Postgres;
use crate::error::ENDED_EARLY;
use crate::{BranchName, BranchStatements};
use std::time::Duration;

impl Postgres {
    /// The statements with which a client works on a branch on its own connection. `role` is as for
    /// [`as_role_sql`].
    pub(crate) fn statements(
        branch: &BranchName,
        time: Option<Duration>,
        role: &str,
    ) -> BranchStatements {
        let mut begin = begin_sql(time);
        begin.push(format!("SET LOCAL application_name = '{branch}'"));
        begin.push(format!("LOCK TABLE {MARKER_TABLE} IN ACCESS SHARE MODE"));
        let (guard, mut release) =
            (vec![DECLARE_COMMIT_GUARD.to_owned()], vec![CLOSE_COMMIT_GUARD.to_owned()]);
        release.extend(as_role_sql(role));
        let (prepare, roll_back) = (vec![prepare_sql(branch)], vec!["ROLLBACK".to_owned()]);
        let commit_read_only = vec!["COMMIT".to_owned()];
        let abandon = roll_back.clone();
        BranchStatements {
            begin,
            guard,
            check_tables: Vec::new(),
            release,
            prepare,
            commit_read_only,
            abandon,
            roll_back,
        }
    }

    /// Like [`Postgres::statements`], for a branch that this process will finish.
    pub(crate) fn statements_for_own_role(
        &self,
        branch: &BranchName,
        time: Duration,
    ) -> BranchStatements {
        let mut statements = Postgres::statements(branch, Some(time), &self.required_owner_role());
        // No process would find and finish a branch that is prepared in another database.
        statements.release.extend(self.pool.driver.is_other_database.get().map(|is_other| {
            format!(
                "DO $$ BEGIN IF {is_other} THEN \
                 RAISE 'the connection is to another database than the enlisted one'; END IF; END $$"
            )
        }));
        statements
    }
}

/// None of these takes a snapshot, so the program can still choose an isolation level. After `time`
/// the idle timeout releases the locks of a program that hangs.
fn begin_sql(time: Option<Duration>) -> Vec<String> {
    let idle_limit = time.map(|time| {
        let seconds = time.as_secs().min(2_000_000) + 1;
        format!("SET LOCAL idle_in_transaction_session_timeout = '{seconds}s'")
    });
    std::iter::once("BEGIN".to_owned()).chain(idle_limit).collect()
}

pub(super) fn begin_own_sql(
    branch: &BranchName,
    time: Duration,
    is_write_protected: bool,
) -> String {
    let access = if is_write_protected { "SET TRANSACTION READ WRITE" } else { "" };
    format!("{}; SET LOCAL quorate.branch = '{branch}'; {access}", begin_sql(Some(time)).join("; "))
}

/// Fails unless the connection is in the branch's transaction. It also fails after an error in that
/// transaction, when `PREPARE TRANSACTION` and `COMMIT` would silently roll back.
pub(super) fn check_in_branch_sql(branch: &BranchName) -> String {
    format!(
        "DO $$ BEGIN IF current_setting('quorate.branch', true) IS DISTINCT FROM '{branch}' THEN \
         RAISE '{ENDED_EARLY}' USING ERRCODE = '{ENDED_EARLY_CODE}'; END IF; END $$"
    )
}

/// Only a superuser, or the role that has prepared a transaction, may finish it. These statements
/// switch to `role`, a quoted name, unless that is empty.
pub(super) fn as_role_sql(role: &str) -> Vec<String> {
    // Deferred triggers must still run as the program's role.
    let statements = ["SET CONSTRAINTS ALL IMMEDIATE".to_owned(), format!("SET LOCAL ROLE {role}")];
    statements.into_iter().filter(|_| !role.is_empty()).collect()
}

pub(super) fn prepare_sql(branch: &BranchName) -> String {
    format!("PREPARE TRANSACTION '{branch}'")
}

/// Queries a client's prepared branch: its 64-bit ID, its owner, and whether it has the marker. The
/// system view has only the low 32 bits of the ID. The rest can be computed, because the ID is less
/// than 2^31 away from the newest ID. This calls the function behind `pg_prepared_xacts`, because
/// planning that view's joins would almost double the query's time.
pub(super) fn find_prepared_sql(branch: &BranchName) -> String {
    format!(
        "SELECT n + ((transaction::text::bigint - n + 2147483648) & 4294967295) - 2147483648, \
         quote_ident(pg_get_userbyid(ownerid)), \
         EXISTS (SELECT FROM pg_locks WHERE granted GROUP BY virtualtransaction \
         HAVING bool_or(transactionid = p.transaction) AND bool_or(relation = '{MARKER_TABLE}'::regclass)) \
         FROM pg_prepared_xact() p, txid_snapshot_xmax(txid_current_snapshot()) n \
         WHERE gid = '{branch}' \
         AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
    )
}

pub(super) const ENDED_EARLY_CODE: &str = "QT001";
/// A catalog that every role may lock, and that ordinary statements do not use.
const MARKER_TABLE: &str = "pg_catalog.pg_transform";
/// Makes `COMMIT` fail, which has to evaluate the query of a holdable cursor. The error for the
/// unknown setting quotes the text.
pub(crate) const DECLARE_COMMIT_GUARD: &str = "DECLARE quorate_guard CURSOR WITH HOLD FOR \
    SELECT current_setting('only Quorate may commit this transaction')";
pub(crate) const CLOSE_COMMIT_GUARD: &str = "CLOSE quorate_guard";
