//! The statements of a branch that a client runs on its own connection.

use super::dialect::{INCOMPLETE_ROLLBACK, PREPARE};
use super::{MariaDb, format_xid, tables, timeout_seconds};
use crate::{BranchName, BranchStatements};
use std::time::Duration;

impl MariaDb {
    /// The statements with which a client works on a branch on its own connection.
    pub(crate) fn statements(branch: &BranchName, time: Option<Duration>) -> BranchStatements {
        let xid = format_xid(branch);
        let limit =
            time.map_or("@@wait_timeout".to_owned(), |time| timeout_seconds(time).to_string());
        // Do not wait for the lock. It is already taken only if a second client is running the same
        // branch.
        let enter = format!(
            "SET @quorate_lock = GET_LOCK('{branch}', 0), @quorate_wait_timeout = @@wait_timeout, \
             @quorate_open = '{branch}', @quorate_warning = 0, SESSION wait_timeout = {limit}"
        );
        let (is_open, release) =
            (format!("@quorate_open <=> '{branch}'"), format!("RELEASE_LOCK('{branch}')"));
        let timeout = "CAST(COALESCE(@quorate_wait_timeout, @@wait_timeout) AS UNSIGNED)";
        let leave = format!(
            "SET @quorate_lock = {release}, @quorate_open = NULL, SESSION wait_timeout = {timeout}"
        );
        // This does nothing once `leave` has run, and no commit is decided before that. After a
        // deadlock, the branch still occupies the connection although `@@in_transaction` is 0.
        let roll_back = format!(
            "/*M! BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; \
             DECLARE CONTINUE HANDLER FOR {INCOMPLETE_ROLLBACK} \
             SET @quorate_warning = {INCOMPLETE_ROLLBACK}; \
             IF @@in_transaction OR {is_open} THEN XA END {xid}; XA ROLLBACK {xid}; \
             SET @quorate_open = NULL; END IF; END */"
        );
        // On MySQL the branch stays open. It must keep its timeout, and the lock by which the
        // coordinator finds the connection to close.
        let leave_if_ended = format!(
            "SET @quorate_lock = IF({is_open}, NULL, {release}), \
             SESSION wait_timeout = IF({is_open}, @@wait_timeout, {timeout})"
        );
        let end = format!("XA END {xid}");
        BranchStatements {
            begin: vec![format!("XA START {xid}"), enter],
            guard: Vec::new(),
            check_tables: tables::check_statements(),
            release: Vec::new(),
            prepare: vec![end.clone(), format!("{PREPARE} {xid}"), leave.clone()],
            commit_read_only: vec![
                end.clone(),
                format!("XA COMMIT {xid} ONE PHASE"),
                leave.clone(),
            ],
            // MySQL has no conditionals outside of stored programs. On MySQL the first statement
            // fails unless the branch is open, and the client must not run the second statement
            // after such a failure.
            abandon: vec![
                format!("{roll_back} /*!80000 {end} */"),
                format!("/*M! DO 0 */ /*!80000 XA ROLLBACK {xid} */"),
                "/*M! DO 0 */ /*!80000 GET DIAGNOSTICS CONDITION 1 @quorate_warning = MYSQL_ERRNO */".to_owned(),
                leave,
                tables::report_lasting_writes_if(&format!("@quorate_warning = {INCOMPLETE_ROLLBACK}")),
            ],
            roll_back: vec![roll_back, leave_if_ended],
        }
    }

    /// Like [`MariaDb::statements`], without the check that this database's tables do not need.
    pub(crate) fn statements_for_own_tables(
        &self,
        branch: &BranchName,
        time: Duration,
    ) -> BranchStatements {
        let mut statements = MariaDb::statements(branch, Some(time));
        if !self.has_non_transactional_tables() {
            statements.check_tables.clear();
        }
        statements
    }
}
