//! PostgreSQL as a resource, using `PREPARE TRANSACTION`.
//!
//! All statements use the simple query protocol, and behind a pooler no setting outlasts its
//! transaction, so that PgBouncer may be in transaction mode.

mod branch;
mod connection;
mod handle;

pub(crate) use branch::{CLOSE_COMMIT_GUARD, DECLARE_COMMIT_GUARD};
pub use handle::PostgresBranch;

use crate::database_tls::TlsParameters;
use crate::error::{ENDED_EARLY, SetupError, error_chain, validate_resource_name};
use crate::pool::{DatabaseError, Pool, first_value, two_column_rows};
use crate::resource::CachedServerValue;
use crate::{
    BranchListing, BranchName, DatabaseDiagnostics, Error, FinishBranchResult, PreparedBranch,
    Resource, ResourceFailure,
};
use atomic_commit::Outcome;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio_postgres::Config;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres_rustls::MakeRustlsConnect;

/// A PostgreSQL database, of version 10 or later, with `max_prepared_transactions` above 0.
///
/// A branch that has written nothing need not be prepared. PostgreSQL refuses to prepare a branch
/// that uses temporary tables, `LISTEN` or `NOTIFY`.
#[derive(Clone)]
pub struct Postgres {
    pool: Arc<Pool<PostgresDriver>>,
}

struct PostgresDriver {
    name: String,
    config: Config,
    /// The TLS settings. They verify the server only if `config` requires encryption.
    tls: MakeRustlsConnect,
    ca_file: Option<PathBuf>,
    /// Statements to run on each new connection.
    setup: String,
    identity: CachedServerValue,
    /// An SQL condition that is true on a connection to any other database.
    is_other_database: CachedServerValue,
    role: CachedServerValue,
    /// Whether the last transaction wrote anything. If so, the next transaction is assumed to write
    /// too. The assumption saves a round trip; if it is wrong, a read-only branch is prepared
    /// needlessly.
    did_last_write: AtomicBool,
}

impl Postgres {
    /// A database with this name and these `tokio_postgres` connection parameters: a string such as
    /// `host=db1 user=app dbname=bank`, or a URL. If several hosts are given, the primary is used.
    ///
    /// By default, connections use TLS if the server offers it, and accept any certificate. With
    /// `sslmode=require` or `sslrootcert=FILE` they need TLS, and a certificate for the host's name
    /// from a CA in that file, or else from a CA that the operating system trusts. With that file,
    /// `sslmode=verify-ca` accepts any name.
    ///
    /// # Errors
    /// If the name or the parameters are invalid.
    pub fn new(name: &str, parameters: &str) -> Result<Postgres, SetupError> {
        Postgres::with(name, parameters, "", CONNECTIONS_MAX)
    }

    /// Like [`Postgres::new`], with statements to run on each new connection, such as `SET
    /// default_transaction_isolation = serializable`, and with a limit on open branches. Up to 10
    /// additional connections list and finish branches. The statements run again whenever the pool
    /// resets a session.
    ///
    /// # Errors
    /// As for [`Postgres::new`].
    pub fn with(
        name: &str,
        parameters: &str,
        setup: &str,
        connections_max: usize,
    ) -> Result<Postgres, SetupError> {
        let name = validate_resource_name(name)?;
        let parameters = TlsParameters::extract(parameters);
        let fail = |text| SetupError::Parameters(name.clone(), text);
        // The library's error does not quote any parameter value.
        let mut config =
            parameters.rest.parse::<Config>().map_err(|error| fail(error_chain(&error)))?;
        let hosts = config.get_hosts().len().max(config.get_hostaddrs().len());
        if hosts > 1 && config.get_target_session_attrs() == TargetSessionAttrs::Any {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }
        if hosts > 1 && config.get_connect_timeout().is_none() {
            config.connect_timeout(NEXT_HOST_AFTER);
        }
        if config.get_application_name().is_none() {
            config.application_name("quorate");
        }
        if config.get_hosts().is_empty() {
            // The library refuses TLS to an address without a name.
            for address in config.get_hostaddrs().to_vec() {
                config.host(address.to_string());
            }
        }
        if parameters.root.is_some() {
            config.ssl_mode(SslMode::Require);
        }
        let tls = if config.get_ssl_mode() == SslMode::Require {
            parameters.verifying_config()
        } else {
            tls::unverified_client_config().map_err(|error| error.to_string())
        };
        let tls = MakeRustlsConnect::new(tls.map_err(fail)?);
        let driver = PostgresDriver {
            name,
            config,
            tls,
            ca_file: parameters.root,
            setup: setup.to_owned(),
            identity: CachedServerValue::default(),
            is_other_database: CachedServerValue::default(),
            role: CachedServerValue::default(),
            did_last_write: AtomicBool::new(true),
        };
        Ok(Postgres { pool: Pool::new(driver, connections_max) })
    }

    /// Whether this process has connected to the database at least once.
    #[must_use]
    pub fn has_connected(&self) -> bool {
        self.pool.driver.identity.get().is_some()
    }

    /// The role that must own a prepared branch, quoted; empty if this process may finish any.
    fn required_owner_role(&self) -> String {
        self.pool.driver.role.get().unwrap_or_default()
    }

    /// The outcome of the PostgreSQL transaction with this ID. `None` if the ID is too old.
    async fn transaction_outcome(&self, number: &str) -> Result<Option<Outcome>, ResourceFailure> {
        // The ID is taken from a record in the ensemble, which may hold any text, so it must be
        // validated.
        let Ok(number) = number.parse::<u64>() else { return Ok(None) };
        for _ in 0..STATUS_TRIES {
            let sql = format!("SELECT txid_status({number}), pg_is_in_recovery()");
            let rows = self.pool.query(&sql).await?;
            if rows.first().and_then(|row| row.get(1)).is_none_or(|standby| standby != "f") {
                return Err(self.pool.not_primary_failure(STANDBY_ERROR));
            }
            match first_value(&rows) {
                "committed" => return Ok(Some(Outcome::Commit)),
                "aborted" => return Ok(Some(Outcome::Abort)),
                "in progress" => tokio::time::sleep(STATUS_PAUSE).await,
                _ => return Ok(None),
            }
        }
        Err(ResourceFailure::Unclear("its transaction is still in progress".to_owned()))
    }

    /// Checks that the connection is still in the branch, closes the guard, queries the transaction
    /// ID, and runs `command`, all in one request.
    async fn end_branch_with(
        &self,
        (work, branch): (&mut PostgresBranch, &BranchName),
        command: &str,
    ) -> Result<(), ResourceFailure> {
        let sql = format!(
            "{}; CLOSE ALL; SELECT txid_current_if_assigned(); {command}",
            branch::check_in_branch_sql(branch)
        );
        let rows = work.run_after_work(&sql).await?;
        first_value(&rows).clone_into(&mut work.transaction_id);
        self.pool.driver.did_last_write.store(!work.transaction_id.is_empty(), Ordering::Relaxed);
        Ok(())
    }
}

impl Resource for Postgres {
    type Work = PostgresBranch;

    fn name(&self) -> &str {
        &self.pool.driver.name
    }

    async fn identity(&self) -> Result<String, ResourceFailure> {
        match self.pool.driver.identity.get() {
            Some(identity) => Ok(identity),
            None => Ok(first_value(&self.pool.query(IDENTITY_QUERY).await?).to_owned()),
        }
    }

    async fn begin(
        &self,
        branch: &BranchName,
        time: Duration,
    ) -> Result<PostgresBranch, ResourceFailure> {
        let begun =
            self.pool.begin(|on| branch::begin_own_sql(branch, time, on.is_write_protected));
        Ok(PostgresBranch::new(begun.await?))
    }

    async fn has_written(
        &self,
        work: &mut PostgresBranch,
        branch: &BranchName,
    ) -> Result<bool, ResourceFailure> {
        if self.pool.driver.did_last_write.load(Ordering::Relaxed) {
            return Ok(true);
        }
        self.end_branch_with((work, branch), "").await?;
        Ok(!work.transaction_id.is_empty())
    }

    async fn prepare(
        &self,
        work: &mut PostgresBranch,
        branch: &BranchName,
    ) -> Result<String, ResourceFailure> {
        let statements =
            [branch::as_role_sql(&self.required_owner_role()), vec![branch::prepare_sql(branch)]]
                .concat();
        self.end_branch_with((work, branch), &statements.join("; ")).await?;
        work.is_prepared = true;
        Ok(work.transaction_id.clone())
    }

    async fn commit_alone(
        &self,
        work: &mut PostgresBranch,
        branch: &BranchName,
    ) -> Result<(), ResourceFailure> {
        // Get the transaction ID first. If this connection is lost during the commit, another
        // connection can use the ID to query the outcome.
        if work.transaction_id.is_empty() {
            self.end_branch_with((work, branch), "").await?;
        }
        let Err(DatabaseError { failure, .. }) =
            work.connection.run_final_statements("COMMIT").await
        else {
            return Ok(());
        };
        let ResourceFailure::Unclear(why) = &failure else { return Err(failure) };
        // If the status cannot be read, the commit may still have happened.
        match self.transaction_outcome(&work.transaction_id).await {
            Ok(Some(Outcome::Commit)) => Ok(()),
            Ok(Some(Outcome::Abort)) => Err(ResourceFailure::Refused(why.clone())),
            Ok(None) | Err(_) => Err(failure),
        }
    }

    async fn finish(
        &self,
        work: Option<&mut PostgresBranch>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<FinishBranchResult, ResourceFailure> {
        let command = match (outcome, work.as_ref().is_none_or(|work| work.is_prepared)) {
            (Outcome::Commit, _) => format!("COMMIT PREPARED '{branch}'"),
            (Outcome::Abort, true) => format!("ROLLBACK PREPARED '{branch}'"),
            (Outcome::Abort, false) => "ROLLBACK".to_owned(),
        };
        // A standby rejects both the commit and the rollback, but with a different error code than
        // for a missing branch. So the two cases cannot be confused.
        let done = match work {
            Some(work) => {
                if !work.is_ending && !work.connection.is_write_protected {
                    // The rollback is needed whatever this finds.
                    let _ = work.run_after_work(&branch::check_in_branch_sql(branch)).await;
                }
                work.connection.run_final_statements(&command).await
            }
            None => self.pool.execute(&command).await,
        };
        match done {
            Ok(_) => Ok(FinishBranchResult::Branch),
            Err(error) if error.code == SqlState::UNDEFINED_OBJECT.code() => {
                Ok(FinishBranchResult::Nothing)
            }
            Err(error) => Err(error.failure),
        }
    }

    fn lasting_writes(&self, work: &PostgresBranch) -> Option<Error> {
        work.may_have_lasting_writes
            .then(|| Error::BranchEnded { database: self.name().to_owned() })
    }

    async fn prepared(&self) -> Result<Vec<PreparedBranch>, ResourceFailure> {
        Ok(self.listing().await?.branches)
    }

    async fn listing(&self) -> Result<BranchListing, ResourceFailure> {
        let mut rows =
            self.pool.query(&format!("{IDENTITY_QUERY}; {LIST_BRANCHES_QUERY}")).await?.into_iter();
        let Some(Ok([identity, is_standby])) = rows.next().map(<[String; 2]>::try_from) else {
            return Err(ResourceFailure::Unclear(
                "the database did not report its identity".to_owned(),
            ));
        };
        if is_standby != "f" {
            return Err(self.pool.not_primary_failure(STANDBY_ERROR));
        }
        let branches = rows.filter_map(|row| {
            let [name, age]: [String; 2] = row.try_into().ok()?;
            Some(PreparedBranch { name, age: age.parse().ok().map(Duration::from_millis) })
        });
        Ok(BranchListing { identity, branches: branches.collect() })
    }

    async fn find(&self, branch: &BranchName) -> Result<Option<String>, ResourceFailure> {
        let rows = self.pool.query(&branch::find_prepared_sql(branch)).await?;
        let Some([receipt, owner, is_marked]) = rows.first().map(Vec::as_slice) else {
            return Ok(None);
        };
        if is_marked != "t" {
            return Err(ResourceFailure::Refused(ENDED_EARLY.to_owned()));
        }
        let role = self.required_owner_role();
        if !role.is_empty() && role != *owner {
            let why =
                format!("the role {owner} has prepared its branch, so {role} cannot finish it");
            return Err(ResourceFailure::Refused(why));
        }
        Ok(Some(receipt.clone()))
    }

    async fn disconnect(&self, branch: &BranchName) -> Result<(), ResourceFailure> {
        // A client sets `application_name` to the branch's name only for the duration of the
        // transaction. So this does not disconnect a client that is no longer working on the
        // branch.
        let sql = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name =";
        self.pool.query(&format!("{sql} '{branch}'")).await?;
        Ok(())
    }

    async fn outcome(&self, receipt: &str) -> Result<Option<Outcome>, ResourceFailure> {
        self.transaction_outcome(receipt).await
    }

    async fn advice(&self) -> Result<DatabaseDiagnostics, ResourceFailure> {
        let mut diagnostics = DatabaseDiagnostics::default();
        for (setting, bad, text) in UNSUITABLE_SETTINGS {
            if first_value(&self.pool.query(&format!("SHOW {setting}")).await?) == bad {
                diagnostics.warnings.push(format!("{setting} = {bad}: {text}"));
            }
        }
        if first_value(&self.pool.query(ASYNC_STANDBYS_QUERY).await?) == "t" {
            let text = "replication is asynchronous: a failover can lose prepared transactions; \
                        set synchronous_standby_names";
            diagnostics.warnings.push(text.to_owned());
        }
        diagnostics.waiting = two_column_rows(self.pool.query(LOCK_WAITERS_QUERY).await?);
        Ok(diagnostics)
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The parameters may contain a password.
        f.debug_tuple("Postgres").field(&self.pool.driver.name).finish()
    }
}

/// The error text for a server that is refused because it is a standby. A standby has the same
/// identity as its primary, but it lags and lists no prepared transactions.
const STANDBY_ERROR: &str = "a standby";
/// The default limit on open branches. PostgreSQL accepts 100 connections in total by default.
const CONNECTIONS_MAX: usize = 50;
/// The connect timeout for each host. Without it, a host that is powered off would delay the
/// attempt on the next host by minutes.
const NEXT_HOST_AFTER: Duration = Duration::from_secs(3);
/// Queries the server's identity. `initdb` assigns each cluster a system identifier, and the
/// cluster's standbys have the same one.
const IDENTITY_QUERY: &str = "SELECT system_identifier || '.' || (SELECT oid FROM pg_database \
    WHERE datname = current_database()), pg_is_in_recovery() FROM pg_control_system()";
/// Whether there are standbys, and no commit waits for one. A logical replica is never promoted.
const ASYNC_STANDBYS_QUERY: &str = "SELECT current_setting('synchronous_standby_names') = '' AND \
    EXISTS (SELECT FROM pg_stat_replication WHERE pid NOT IN (SELECT active_pid \
    FROM pg_replication_slots WHERE slot_type = 'logical' AND active))";
/// Unsuitable settings: the name, the bad value, and the reason.
const UNSUITABLE_SETTINGS: [(&str, &str, &str); 3] = [
    (
        "max_prepared_transactions",
        "0",
        "no transaction can be prepared; set it to the number of connections",
    ),
    ("fsync", "off", "a machine crash loses committed transactions"),
    ("full_page_writes", "off", "a machine crash can corrupt the database"),
];
/// Lists the statements that prepared transactions block. A client that needs a row changed by a
/// prepared transaction waits for a lock on that transaction's ID, and further clients wait for
/// the first.
const LOCK_WAITERS_QUERY: &str = "WITH RECURSIVE blocked AS (SELECT pid, \
    pg_blocking_pids(pid) AS blockers FROM pg_stat_activity WHERE wait_event_type = 'Lock'), \
    waiting AS (SELECT p.gid, l.pid FROM pg_locks l JOIN pg_prepared_xacts p \
    ON l.transactionid = p.transaction WHERE NOT l.granted AND p.database = current_database() \
    UNION SELECT gid, blocked.pid FROM waiting JOIN blocked ON waiting.pid = ANY(blockers)) \
    SELECT gid, left(query, 200) FROM waiting JOIN pg_stat_activity USING (pid) ORDER BY pid";
const LIST_BRANCHES_QUERY: &str = "SELECT gid, (extract(epoch FROM now() - prepared) * 1000)::bigint \
    FROM pg_prepared_xacts WHERE database = current_database()";
/// How many times a transaction's status is queried after its connection was lost. The queries are
/// [`STATUS_PAUSE`] apart.
const STATUS_TRIES: u32 = 20;
const STATUS_PAUSE: Duration = Duration::from_millis(50);
