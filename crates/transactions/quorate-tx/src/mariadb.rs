//! MariaDB and MySQL as resources, using `XA`.
//!
//! A branch is detached from its connection as part of `XA PREPARE`. MySQL does that by default.
//! MariaDB does it under `pseudo_slave_mode`, which `mariadb-binlog` uses for the same purpose.
//!
//! Without that mode, MariaDB detaches a branch when its connection closes, in two steps. First
//! `THD::cleanup` makes the XID available to other connections, and later `THD::free_connection`
//! releases InnoDB's transaction. An `XA COMMIT` between the two steps finds nothing in InnoDB,
//! returns OK, and removes the XID. The branch keeps its locks, and reappears at the next restart.
//! No query shows when the second step is done.
//!
//! With that mode, `XA PREPARE` takes the same two steps, but completes both before it returns. A
//! named lock (`GET_LOCK`) protects the gap between the steps. A client that works on its own
//! connection holds the lock until `XA PREPARE` has returned, and no other connection finishes the
//! branch while the lock is held.

mod connection;
mod dialect;
mod handle;
mod identity;
mod statements;
mod tables;
mod url;

pub(crate) use connection::check_responses;
pub use handle::MariaDbBranch;
pub(crate) use tables::LASTING_WRITES;

use crate::error::{SetupError, validate_resource_name};
use crate::pool::{DatabaseError, Pool, TextRows, first_value, two_column_rows};
use crate::resource::CachedServerValue;
use crate::{
    BranchListing, BranchName, DatabaseDiagnostics, Error, FinishBranchResult, PreparedBranch,
    Resource, ResourceFailure,
};
use atomic_commit::Outcome;
use dialect::{
    DETACHED_COUNT_QUERY, DUPLICATE_XID, DURABILITY_QUERY, IDLE_LIMIT, LIST_BRANCHES_QUERY,
    LOCK_WAITERS_QUERY, PREPARE, ROLLED_BACK, UNKNOWN_CONNECTION, UNKNOWN_XID,
    UNSYNCED_BINLOG_QUERY, VARIABLES_QUERY, XID_FORMAT_ID,
};
use handle::BranchStage;
use mysql_async::{Conn, Opts, OptsBuilder};
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use url::MariaDbUrl;

/// A database of MariaDB 10.5 or later, or of MySQL 8.0.29 or later. Only InnoDB tables take part.
#[derive(Clone)]
pub struct MariaDb {
    pool: Arc<Pool<MariaDbDriver>>,
    reads_only: bool,
}

/// MySQL is handled by the same type as MariaDB. The database user needs the privilege
/// `XA_RECOVER_ADMIN`.
pub type MySql = MariaDb;

struct MariaDbDriver {
    name: String,
    options: Opts,
    is_tls_optional: bool,
    ca_file: Option<PathBuf>,
    /// When the server last turned out to have no usable TLS.
    tls_failed_at: Mutex<Option<Instant>>,
    identity: CachedServerValue,
    has_non_transactional_tables: AtomicBool,
}

/// A connection.
struct MariaDbConnection {
    conn: Conn,
    /// This connection's current timeout for being idle within a transaction, in seconds.
    idle_limit: u64,
    /// The identity of the connected server.
    identity: String,
    /// The settings of the new session.
    settings: TextRows,
}

impl MariaDb {
    /// A database with this name at this URL: `mysql://user:password@host:3306/database`.
    ///
    /// By default, connections use TLS if the server offers it, and accept any certificate. With
    /// `?ssl-mode=REQUIRED` or `?sslrootcert=FILE` they need TLS, and a certificate for the host's
    /// name from a CA in that file, or else from a CA that Mozilla trusts.
    ///
    /// # Errors
    /// If the name or the URL is invalid.
    pub fn new(name: &str, url: &str) -> Result<MariaDb, SetupError> {
        MariaDb::with(name, url, &[], CONNECTIONS_MAX)
    }

    /// Like [`MariaDb::new`], with statements to run on each new connection, such as `SET SESSION
    /// TRANSACTION ISOLATION LEVEL SERIALIZABLE`, and with a limit on open branches. Up to 10
    /// additional connections list and finish branches.
    ///
    /// # Errors
    /// As for [`MariaDb::new`].
    pub fn with(
        name: &str,
        url: &str,
        setup: &[&str],
        connections_max: usize,
    ) -> Result<MariaDb, SetupError> {
        let name = validate_resource_name(name)?;
        let MariaDbUrl { options, is_tls_optional, ca_file } =
            MariaDbUrl::parse(url).map_err(|text| SetupError::Parameters(name.clone(), text))?;
        // Without autocommit a connection cannot finish a detached branch.
        let setup = setup.iter().chain(&["SET autocommit = 1"]).map(|line| (*line).to_owned());
        let driver = MariaDbDriver {
            name,
            options: OptsBuilder::from_opts(options).setup(setup.collect()).into(),
            is_tls_optional,
            ca_file,
            tls_failed_at: Mutex::new(None),
            identity: CachedServerValue::default(),
            has_non_transactional_tables: AtomicBool::new(false),
        };
        Ok(MariaDb { pool: Pool::new(driver, connections_max), reads_only: false })
    }

    /// Returns the same database for use in a read-only branch, which needs no `XA`. The caller
    /// must declare that the branch is read-only, because the database does not report whether a
    /// branch has written anything.
    #[must_use]
    pub fn reading(&self) -> MariaDb {
        MariaDb { reads_only: true, ..self.clone() }
    }

    /// Whether this process has connected to the database at least once.
    #[must_use]
    pub fn has_connected(&self) -> bool {
        self.pool.driver.identity.get().is_some()
    }

    /// The name under which the branch is listed, and whether a client is still preparing it.
    async fn find_prepared_branch(
        &self,
        branch: &BranchName,
    ) -> Result<Option<(BranchName, bool)>, ResourceFailure> {
        // Check the lock after listing the branches. A client takes the lock before it prepares its
        // branch, so a listed branch whose lock is free is completely prepared.
        let sql = format!("{LIST_BRANCHES_QUERY}; SELECT IS_USED_LOCK('{branch}')");
        let rows = self.pool.query(&sql).await?;
        let names = self.parse_branch_list(&rows)?.branches.into_iter();
        let name = names.filter_map(|one| BranchName::parse(&one.name)).find(|n| n.is_same(branch));
        let is_locked = rows.last().is_some_and(|row| row.iter().any(|holder| !holder.is_empty()));
        Ok(name.map(|name| (name, is_locked)))
    }

    /// Parses the result of [`LIST_BRANCHES_QUERY`].
    fn parse_branch_list(&self, rows: &TextRows) -> Result<BranchListing, ResourceFailure> {
        if !["0", "OFF"].contains(&variable_value(rows, "read_only")) {
            return Err(self.pool.not_primary_failure("read-only"));
        }
        let branches = rows.iter().filter_map(|row| {
            let [format, length, _, data] = &row[..] else { return None };
            let (transaction, part) =
                data.split_at_checked(length.parse().ok()?).unwrap_or((data, ""));
            // For an XID of other software, include its format number in the name, so that it is
            // not mistaken for one of Quorate's.
            let prefix = if format == XID_FORMAT_ID { String::new() } else { format!("{format}:") };
            Some(PreparedBranch { name: format!("{prefix}{transaction}/{part}"), age: None })
        });
        Ok(BranchListing { identity: first_value(rows).to_owned(), branches: branches.collect() })
    }

    /// Commits a branch that this process has no connection for. A commit is decided only after the
    /// branch is completely prepared, so the usual case needs no listing.
    async fn commit_detached_branch(
        &self,
        branch: &BranchName,
    ) -> Result<FinishBranchResult, ResourceFailure> {
        let commit = finish_statement(branch, Outcome::Commit);
        let sql = format!("{}; {commit}", fail_if_read_only_or_locked_sql(branch));
        match to_finish_result(self.pool.execute(&sql).await) {
            Ok(FinishBranchResult::Nothing) | Err(ResourceFailure::Refused(_)) => {
                self.finish_orphaned_branch(branch, Outcome::Commit).await
            }
            result @ (Ok(FinishBranchResult::Branch) | Err(ResourceFailure::Unclear(_))) => result,
        }
    }

    /// Finishes a branch that this process has no connection for.
    async fn finish_orphaned_branch(
        &self,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<FinishBranchResult, ResourceFailure> {
        let Some((name, is_locked)) = self.find_prepared_branch(branch).await? else {
            return Ok(FinishBranchResult::Nothing);
        };
        if !is_locked {
            let result =
                to_finish_result(self.pool.execute(&finish_statement(&name, outcome)).await)?;
            if result == FinishBranchResult::Branch
                || self.find_prepared_branch(branch).await?.is_none()
            {
                return Ok(result);
            }
        }
        Err(ResourceFailure::Unclear(
            "the connection that prepared the branch still holds it".to_owned(),
        ))
    }
}

impl Resource for MariaDb {
    type Work = MariaDbBranch;

    fn name(&self) -> &str {
        &self.pool.driver.name
    }

    async fn identity(&self) -> Result<String, ResourceFailure> {
        if self.pool.driver.identity.get().is_none() {
            self.pool.query("DO 0").await?; // connects
        }
        Ok(self.pool.driver.identity.get().unwrap_or_default())
    }

    async fn begin(
        &self,
        branch: &BranchName,
        time: Duration,
    ) -> Result<MariaDbBranch, ResourceFailure> {
        let (stage, begin) = match self.reads_only {
            true => (
                BranchStage::ReadOnly,
                "START TRANSACTION READ ONLY; SAVEPOINT quorate_guard".to_owned(),
            ),
            false => (BranchStage::Active, format!("XA START {}", format_xid(branch))),
        };
        // If this process hangs, the idle timeout makes the database release the branch's locks.
        let limit = timeout_seconds(time);
        let sql = |connection: &mut MariaDbConnection| match std::mem::replace(
            &mut connection.idle_limit,
            limit,
        ) == limit
        {
            true => begin.clone(),
            false => format!("SET SESSION {IDLE_LIMIT} = {limit}; {begin}"),
        };
        let connection = self.pool.begin(sql).await?;
        let may_have_lasting_writes = !self.reads_only && self.has_non_transactional_tables();
        Ok(MariaDbBranch { connection, stage, may_have_lasting_writes })
    }

    async fn has_written(
        &self,
        work: &mut MariaDbBranch,
        _branch: &BranchName,
    ) -> Result<bool, ResourceFailure> {
        check_responses(work).await.map_err(|error| ResourceFailure::Unclear(error.to_string()))?;
        if work.stage != BranchStage::ReadOnly {
            return Ok(true);
        }
        work.end_reading().await?;
        Ok(false)
    }

    async fn prepare(
        &self,
        work: &mut MariaDbBranch,
        branch: &BranchName,
    ) -> Result<String, ResourceFailure> {
        let xid = format_xid(branch);
        work.check_tables().await?;
        work.connection.run(&format!("XA END {xid}; {PREPARE} {xid}")).await?;
        work.stage = BranchStage::Prepared;
        Ok(String::new())
    }

    async fn commit_alone(
        &self,
        work: &mut MariaDbBranch,
        branch: &BranchName,
    ) -> Result<(), ResourceFailure> {
        let xid = format_xid(branch);
        let sql = match work.stage {
            BranchStage::ReadOnly | BranchStage::HasRead => "COMMIT".to_owned(),
            BranchStage::Active | BranchStage::Prepared => {
                format!("XA END {xid}; XA COMMIT {xid} ONE PHASE")
            }
        };
        work.connection.run(&sql).await?;
        work.connection.is_clean = true;
        Ok(())
    }

    async fn finish(
        &self,
        work: Option<&mut MariaDbBranch>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<FinishBranchResult, ResourceFailure> {
        let Some(work) = work else {
            return match outcome {
                Outcome::Commit => self.commit_detached_branch(branch).await,
                Outcome::Abort => self.finish_orphaned_branch(branch, outcome).await,
            };
        };
        if work.stage == BranchStage::ReadOnly {
            let _ = work.end_reading().await; // the rollback is needed whatever this finds
        }
        let result = to_finish_result(match work.stage {
            BranchStage::ReadOnly | BranchStage::HasRead => work.connection.run("ROLLBACK").await,
            BranchStage::Active => work.roll_back_active(branch).await,
            BranchStage::Prepared => work.connection.run(&finish_statement(branch, outcome)).await,
        })?;
        work.connection.is_clean = true;
        if result == FinishBranchResult::Nothing && work.stage == BranchStage::Prepared {
            // The database also reports an unknown XID while another connection is finishing the
            // branch, so the branch may still exist.
            return self.finish_orphaned_branch(branch, outcome).await;
        }
        Ok(result)
    }

    fn lasting_writes(&self, work: &MariaDbBranch) -> Option<Error> {
        work.lasting_writes(self.name())
    }

    async fn prepared(&self) -> Result<Vec<PreparedBranch>, ResourceFailure> {
        Ok(self.listing().await?.branches)
    }

    async fn listing(&self) -> Result<BranchListing, ResourceFailure> {
        self.pool.driver.note_tables(self.pool.query(tables::TABLES_QUERY).await)?;
        self.parse_branch_list(&self.pool.query(LIST_BRANCHES_QUERY).await?)
    }

    async fn find(&self, branch: &BranchName) -> Result<Option<String>, ResourceFailure> {
        Ok(matches!(self.find_prepared_branch(branch).await?, Some((_, false))).then(String::new))
    }

    async fn disconnect(&self, branch: &BranchName) -> Result<(), ResourceFailure> {
        let sql = format!("SELECT IS_USED_LOCK('{branch}')");
        if first_value(&self.pool.query(&sql).await?).is_empty() {
            return Ok(());
        }
        // A held lock does not prove that the branch is open: a client may have rolled back with
        // its own statements and kept the lock. So try to start the branch, which fails if it is
        // open.
        let xid = format_xid(branch);
        match self.pool.query(&format!("XA START {xid}; XA END {xid}; XA ROLLBACK {xid}")).await {
            Err(error) if error.code == DUPLICATE_XID => {}
            other => return Ok(other.map(drop)?),
        }
        // Look up the connection id and kill the connection in one request. With two requests, the
        // database could restart in between, and the id could then belong to another connection.
        let kill = format!("SET @quorate_holder = IS_USED_LOCK('{branch}'); KILL @quorate_holder");
        match self.pool.execute(&kill).await {
            Err(error) if error.code != UNKNOWN_CONNECTION => Err(error.failure),
            _ => Ok(()),
        }
    }

    async fn advice(&self) -> Result<DatabaseDiagnostics, ResourceFailure> {
        let mut diagnostics = DatabaseDiagnostics::default();
        let rows = self.pool.query(DURABILITY_QUERY).await?;
        if first_value(&rows) != "1" {
            let text = "a machine crash loses committed transactions; set it to 1";
            diagnostics.warnings.push(format!("innodb_flush_log_at_trx_commit: {text}"));
        }
        if first_value(&self.pool.query(UNSYNCED_BINLOG_QUERY).await?) == "1" {
            let text = "a machine crash can lose prepared transactions; set it to 1";
            diagnostics.warnings.push(format!("sync_binlog: {text}"));
        }
        let variables = self.pool.query(VARIABLES_QUERY).await?;
        diagnostics
            .warnings
            .extend(identity::host_dependence_warning(&self.identity().await?, &variables));
        // The following queries need the PROCESS privilege, so ignore their errors.
        diagnostics.waiting =
            two_column_rows(self.pool.query(LOCK_WAITERS_QUERY).await.unwrap_or_default());
        let listed = self.prepared().await?.len();
        let detached =
            first_value(&self.pool.query(DETACHED_COUNT_QUERY).await.unwrap_or_default()).parse();
        if detached.is_ok_and(|detached: usize| detached > listed) {
            let text = "InnoDB has prepared transactions that XA RECOVER does not list; they keep \
                        their locks, and reappear when the database restarts";
            diagnostics.warnings.push(text.to_owned());
        }
        Ok(diagnostics)
    }
}

fn finish_statement(branch: &BranchName, outcome: Outcome) -> String {
    let verb = if outcome == Outcome::Commit { "XA COMMIT" } else { "XA ROLLBACK" };
    format!("{verb} {}", format_xid(branch))
}

/// Fails, and so skips the rest of its request, on a replica or while a client holds the branch's
/// lock. MySQL has no conditionals, but a scalar subquery fails if it returns a second row.
fn fail_if_read_only_or_locked_sql(branch: &BranchName) -> String {
    format!(
        "SELECT (SELECT 1 UNION ALL SELECT 2 FROM DUAL WHERE @@innodb_read_only OR \
         CONCAT(@@read_only) NOT IN ('0', 'OFF') OR IS_USED_LOCK('{branch}') IS NOT NULL)"
    )
}

/// Interprets the result of the statement from [`finish_statement`].
fn to_finish_result(
    answer: Result<TextRows, DatabaseError>,
) -> Result<FinishBranchResult, ResourceFailure> {
    match answer {
        Ok(_) => Ok(FinishBranchResult::Branch),
        Err(error) if error.code == UNKNOWN_XID => Ok(FinishBranchResult::Nothing),
        // MariaDB returns this for a detached branch that has written nothing.
        Err(error) if error.code == ROLLED_BACK => Ok(FinishBranchResult::Branch),
        Err(error) => Err(error.failure),
    }
}

fn variable_value<'a>(rows: &'a TextRows, name: &str) -> &'a str {
    rows.iter().find(|row| row.len() == 2 && row[0] == name).map_or("", |row| &row[1])
}

/// The XID of a branch, in the syntax of `XA` statements.
fn format_xid(branch: &BranchName) -> String {
    format!("'{}','{}',{XID_FORMAT_ID}", branch.transaction_prefix(), branch.branch_suffix())
}

fn timeout_seconds(time: Duration) -> u64 {
    time.as_secs().min(2_000_000) + 1
}

impl fmt::Debug for MariaDb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The options may contain a password.
        f.debug_tuple("MariaDb").field(&self.pool.driver.name).finish()
    }
}

/// The default limit on open branches. The databases accept 151 connections in total by default.
const CONNECTIONS_MAX: usize = 50;
