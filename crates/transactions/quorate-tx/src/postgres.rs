//! PostgreSQL, by `PREPARE TRANSACTION`.

use crate::error::{SetupError, resource_name};
use crate::pool::{Lease, Pool};
use crate::trust;
use crate::{Advice, BranchName, Failure, Found, Prepared, Resource};
use atomic_commit::Outcome;
use std::fmt;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage, Socket, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

/// A PostgreSQL database, of version 10 or later, with `max_prepared_transactions` above 0.
///
/// A transaction that has written nothing there is not prepared. One with temporary tables, `LISTEN`
/// or `NOTIFY` cannot be: PostgreSQL refuses that.
#[derive(Clone)]
pub struct Postgres {
    shared: Arc<Shared>,
}

struct Shared {
    name: String,
    config: Config,
    /// How to encrypt connections, if they have to be.
    tls: Option<MakeRustlsConnect>,
    /// Statements for each new connection.
    setup: String,
    identity: OnceCell<String>,
    /// The last transaction has written something. Then the next one will have, too: it is not asked,
    /// and if that was wrong, it is only prepared for nothing.
    writes: AtomicBool,
    pool: Arc<Pool<Link>>,
}

/// A connection.
#[derive(Debug)]
struct Link {
    client: Client,
    /// Asks for the number of the transaction.
    number: Statement,
    /// How many seconds PostgreSQL waits for this process within a transaction.
    patience: u64,
}

/// A connection with an open transaction. It is a [`Client`] of `tokio_postgres`.
#[derive(Debug)]
pub struct PostgresWork {
    lease: Lease<Link>,
    is_prepared: bool,
    /// The number of the transaction, once it has written.
    number: String,
}

impl Postgres {
    /// A database with this name, and what `tokio_postgres` needs to reach it: a text such as
    /// `host=db1 user=app dbname=bank`, or a URL. With `sslmode=require` or `sslrootcert=FILE` its
    /// connections are encrypted, and the server must have a certificate that these authorities vouch
    /// for, or those that the operating system trusts.
    ///
    /// # Errors
    /// If one of them cannot be used.
    pub fn new(name: &str, parameters: &str) -> Result<Postgres, SetupError> {
        Postgres::with(name, parameters, "", CONNECTIONS_MAX)
    }

    /// The same with statements for each new connection, such as `SET
    /// default_transaction_isolation = serializable`, and with a limit on connections.
    ///
    /// # Errors
    /// As for [`Postgres::new`].
    pub fn with(
        name: &str,
        parameters: &str,
        setup: &str,
        connections_max: usize,
    ) -> Result<Postgres, SetupError> {
        let name = resource_name(name)?;
        let trust::Split { rest, root } = trust::split(parameters);
        let fail = |text| SetupError::Parameters(name.clone(), text);
        // The error of the library repeats no value.
        let config = rest.parse::<Config>().map_err(|error| fail(words(&error)))?;
        let is_secure = config.get_ssl_mode() == SslMode::Require || root.is_some();
        let tls = is_secure.then(|| trust::config(root.as_deref()).map(MakeRustlsConnect::new));
        let tls = tls.transpose().map_err(fail)?;
        let (setup, pool) = (setup.to_owned(), Pool::new(connections_max));
        let (identity, writes) = (OnceCell::new(), AtomicBool::new(true));
        Ok(Postgres {
            shared: Arc::new(Shared { name, config, tls, setup, identity, writes, pool }),
        })
    }

    /// Boxed, or each crate that awaits it would compile the driver's whole handshake again.
    fn connect(
        &self,
    ) -> Pin<Box<dyn Future<Output = Result<Link, tokio_postgres::Error>> + Send + '_>> {
        Box::pin(self.new_link())
    }

    async fn new_link(&self) -> Result<Link, tokio_postgres::Error> {
        let client = match &self.shared.tls {
            Some(tls) => {
                open(self.shared.config.clone().ssl_mode(SslMode::Require), tls.clone()).await?
            }
            None => open(self.shared.config.clone().ssl_mode(SslMode::Disable), NoTls).await?,
        };
        if !self.shared.setup.is_empty() {
            client.batch_execute(&self.shared.setup).await?;
        }
        let number = client.prepare("SELECT txid_current_if_assigned()").await?;
        Ok(Link { client, number, patience: 0 })
    }

    /// A connection for one statement outside of any transaction.
    async fn visit(&self) -> Result<Lease<Link>, Failure> {
        let pool = &self.shared.pool;
        let taken = pool.take_at_once(|link| !link.client.is_closed(), self.connect()).await;
        taken.map_err(|error| failure(&error))
    }

    /// Whether the transaction of this number has committed. `None` if it is too old to tell.
    async fn status(&self, number: &str) -> Result<Option<Outcome>, Failure> {
        for _ in 0..STATUS_TRIES {
            let mut lease = self.visit().await?;
            let answer = first(&lease.client, &format!("SELECT txid_status({number})")).await;
            lease.is_clean = answer.is_ok();
            match answer.map_err(|error| failure(&error))?.as_deref() {
                Some("committed") => return Ok(Some(Outcome::Commit)),
                Some("aborted") => return Ok(Some(Outcome::Abort)),
                Some("in progress") => tokio::time::sleep(STATUS_PAUSE).await,
                _ => return Ok(None),
            }
        }
        Err(Failure::Unclear("its transaction is still in progress".to_owned()))
    }

    /// Asks for the number of the transaction, and sends what comes next right behind it. Alone, `PREPARE
    /// TRANSACTION` and `COMMIT` roll back if an earlier statement has failed, and report no error; the
    /// question does.
    async fn end_with(&self, work: &mut PostgresWork, command: &str) -> Result<(), Failure> {
        let Link { client, number, .. } = &*work.lease;
        let ask = client.query_one(number, &[]);
        let (asked, done) = if command.is_empty() {
            (ask.await, Ok(()))
        } else {
            tokio::join!(ask, client.batch_execute(command))
        };
        let number: Option<i64> = asked.map_err(|error| failure(&error))?.get(0);
        done.map_err(|error| failure(&error))?;
        self.shared.writes.store(number.is_some(), Ordering::Relaxed);
        work.number = number.map(|number| number.to_string()).unwrap_or_default();
        Ok(())
    }
}

impl Resource for Postgres {
    type Work = PostgresWork;

    fn name(&self) -> &str {
        &self.shared.name
    }

    async fn identity(&self) -> Result<String, Failure> {
        let ask = async || {
            let mut lease = self.visit().await?;
            let answer = first(&lease.client, IDENTITY).await.map_err(|error| failure(&error))?;
            lease.is_clean = true;
            Ok(answer.unwrap_or_default())
        };
        self.shared.identity.get_or_try_init(ask).await.cloned()
    }

    async fn begin(&self, _branch: &BranchName, time: Duration) -> Result<PostgresWork, Failure> {
        let pool = &self.shared.pool;
        let taken = pool.take(|link| !link.client.is_closed(), self.connect()).await;
        let mut lease = taken.map_err(|error| failure(&error))?;
        // If this process stands still, its locks must not last for ever. Whole seconds mostly are those of
        // the last transaction, and need not be set again.
        let patience = (time.as_secs() + 1).min(2_000_000);
        let begin = if lease.patience == patience {
            "BEGIN".to_owned()
        } else {
            lease.patience = patience;
            format!("SET idle_in_transaction_session_timeout = '{patience}s'; BEGIN")
        };
        lease.client.batch_execute(&begin).await.map_err(|error| failure(&error))?;
        Ok(PostgresWork { lease, is_prepared: false, number: String::new() })
    }

    async fn has_written(
        &self,
        work: &mut PostgresWork,
        _branch: &BranchName,
    ) -> Result<bool, Failure> {
        if self.shared.writes.load(Ordering::Relaxed) {
            return Ok(true);
        }
        self.end_with(work, "").await?;
        Ok(!work.number.is_empty())
    }

    async fn prepare(
        &self,
        work: &mut PostgresWork,
        branch: &BranchName,
    ) -> Result<String, Failure> {
        self.end_with(work, &format!("PREPARE TRANSACTION '{branch}'")).await?;
        work.is_prepared = true;
        Ok(work.number.clone())
    }

    async fn commit_alone(
        &self,
        work: &mut PostgresWork,
        _branch: &BranchName,
    ) -> Result<(), Failure> {
        // With its number, anybody can ask what has become of it if the connection is lost now.
        if work.number.is_empty() {
            self.end_with(work, "").await?;
        }
        let Err(error) = work.lease.client.batch_execute("COMMIT").await else {
            work.lease.is_clean = true;
            return Ok(());
        };
        let failure = failure(&error);
        let (Failure::Unclear(why), false) = (&failure, work.number.is_empty()) else {
            return Err(failure);
        };
        match self.status(&work.number).await? {
            Some(Outcome::Commit) => Ok(()),
            Some(Outcome::Abort) => Err(Failure::Refused(why.clone())),
            None => Err(failure),
        }
    }

    async fn finish(
        &self,
        work: Option<&mut PostgresWork>,
        branch: &BranchName,
        outcome: Outcome,
    ) -> Result<Found, Failure> {
        let mut visit;
        let (lease, is_prepared) = match work {
            Some(work) => (&mut work.lease, work.is_prepared),
            None => {
                visit = self.visit().await?;
                (&mut visit, true)
            }
        };
        let command = match (outcome, is_prepared) {
            (Outcome::Commit, _) => format!("COMMIT PREPARED '{branch}'"),
            (Outcome::Abort, true) => format!("ROLLBACK PREPARED '{branch}'"),
            (Outcome::Abort, false) => "ROLLBACK".to_owned(),
        };
        let done = lease.client.batch_execute(&command).await;
        lease.is_clean = !lease.client.is_closed();
        match done {
            Ok(()) => Ok(Found::Branch),
            Err(error) if error.code() == Some(&SqlState::UNDEFINED_OBJECT) => Ok(Found::Nothing),
            Err(error) => Err(failure(&error)),
        }
    }

    async fn prepared(&self) -> Result<Vec<Prepared>, Failure> {
        let mut lease = self.visit().await?;
        let rows = lease.client.simple_query(PREPARED).await.map_err(|error| failure(&error))?;
        lease.is_clean = true;
        let rows = rows.iter().filter_map(|message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            let age = row.get(1).and_then(|age| age.parse().ok());
            Some(Prepared { name: row.get(0)?.to_owned(), age: age.map(Duration::from_millis) })
        });
        Ok(rows.collect())
    }

    async fn outcome(&self, receipt: &str) -> Result<Option<Outcome>, Failure> {
        if receipt.is_empty() { Ok(None) } else { self.status(receipt).await }
    }

    async fn advice(&self) -> Result<Advice, Failure> {
        let mut lease = self.visit().await?;
        let mut advice = Advice::default();
        for (setting, bad, text) in SETTINGS {
            let value = first(&lease.client, &format!("SHOW {setting}")).await;
            if value.map_err(|error| failure(&error))?.as_deref() == Some(bad) {
                advice.warnings.push(format!("{setting} = {bad}: {text}"));
            }
        }
        let rows = lease.client.simple_query(WAITING).await.map_err(|error| failure(&error))?;
        advice.waiting.extend(rows.iter().filter_map(|message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            Some((row.get(0)?.to_owned(), row.get(1)?.to_owned()))
        }));
        lease.is_clean = true;
        Ok(advice)
    }
}

impl Deref for PostgresWork {
    type Target = Client;
    fn deref(&self) -> &Client {
        &self.lease.client
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The parameters may have a password.
        f.debug_tuple("Postgres").field(&self.shared.name).finish()
    }
}

async fn open<T>(config: &Config, tls: T) -> Result<Client, tokio_postgres::Error>
where
    T: MakeTlsConnect<Socket>,
    T::Stream: Send + 'static,
{
    let (client, connection) = config.connect(tls).await?;
    tokio::spawn(async move {
        // The client gets the error, too.
        let _ = connection.await;
    });
    Ok(client)
}

/// The first value of the first row.
async fn first(client: &Client, query: &str) -> Result<Option<String>, tokio_postgres::Error> {
    let rows = client.simple_query(query).await?;
    Ok(rows.iter().find_map(|message| {
        let SimpleQueryMessage::Row(row) = message else { return None };
        row.get(0).map(str::to_owned)
    }))
}

/// Whether the database has refused it, or nobody knows.
fn failure(error: &tokio_postgres::Error) -> Failure {
    let Some(reason) = error.as_db_error() else { return Failure::Unclear(words(error)) };
    let code = reason.code().code();
    let text = format!("{} ({code})", reason.message());
    // These end the connection, or say that somebody else is at it.
    let is_unclear = ["57", "08", "55", "53"].iter().any(|class| code.starts_with(class));
    if is_unclear { Failure::Unclear(text) } else { Failure::Refused(text) }
}

/// An error with its causes: the library keeps these apart.
fn words(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |error| error.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

/// PostgreSQL itself takes 100 by default, from all its clients.
const CONNECTIONS_MAX: usize = 50;
/// A cluster has its number from `initdb`, and its standbys have the same.
const IDENTITY: &str = "SELECT system_identifier || '.' || (SELECT oid FROM pg_database \
    WHERE datname = current_database()) FROM pg_control_system()";
/// Settings that are wrong for this, and why.
const SETTINGS: [(&str, &str, &str); 3] = [
    (
        "max_prepared_transactions",
        "0",
        "no transaction can be prepared; take as many as connections",
    ),
    ("fsync", "off", "a crash of the machine loses transactions that have committed"),
    ("full_page_writes", "off", "a crash of the machine can destroy the database"),
];
/// Who waits for a row that a prepared transaction has changed, waits for its number.
const WAITING: &str = "SELECT p.gid, left(a.query, 200) FROM pg_locks l \
    JOIN pg_prepared_xacts p ON l.locktype = 'transactionid' AND l.transactionid = p.transaction \
    JOIN pg_stat_activity a ON a.pid = l.pid WHERE NOT l.granted";
const PREPARED: &str = "SELECT gid, (extract(epoch FROM now() - prepared) * 1000)::bigint \
    FROM pg_prepared_xacts WHERE database = current_database()";
/// So often, and with such pauses, it asks for a transaction whose connection was lost.
const STATUS_TRIES: u32 = 20;
const STATUS_PAUSE: Duration = Duration::from_millis(50);
