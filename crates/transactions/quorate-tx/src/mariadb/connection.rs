//! Opens the pool's connections, and runs statements on them.

use super::dialect::{
    INTERRUPTION_CODES, LIST_BRANCHES_QUERY, OLDEST_MARIADB, RESOURCE_MANAGER_ERROR, SESSION_QUERY,
    VARIABLES_QUERY,
};
use super::{MariaDbConnection, MariaDbDriver, identity, tables, variable_value};
use crate::ResourceFailure;
use crate::database_tls::{CA_AS_SERVER_CERTIFICATE, with_certificate_advice};
use crate::pool::{DatabaseDriver, DatabaseError, TextRows};
use futures_core::future::BoxFuture;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, DriverError, Error, IoError, OptsBuilder, Row, Value};
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

impl DatabaseDriver for MariaDbDriver {
    type Connection = MariaDbConnection;

    fn connect(&self) -> BoxFuture<'_, Result<MariaDbConnection, DatabaseError>> {
        Box::pin(async {
            let conn =
                self.open_with_fallback().await.map_err(|error| self.connect_error(&error))?;
            let mut connection = MariaDbConnection {
                conn,
                idle_limit: 0,
                identity: String::new(),
                settings: Vec::new(),
            };
            let rows = MariaDbDriver::run(&mut connection, VARIABLES_QUERY).await?;
            let is_mysql = !variable_value(&rows, "server_uuid").is_empty();
            let is_fit = match is_mysql {
                true => variable_value(&rows, "xa_detach_on_prepare") == "ON",
                false => connection.conn.server_version() >= OLDEST_MARIADB,
            };
            if !is_fit {
                let text = "use MariaDB 10.5 or later, or MySQL 8.0.29 or later with \
                            xa_detach_on_prepare = ON";
                return Err(DatabaseError {
                    code: String::new(),
                    failure: ResourceFailure::Refused(text.into()),
                });
            }
            connection.identity = identity::read_identity(&mut connection, &rows).await?;
            // Sweeps repeat this query.
            if self.identity.get().is_none() {
                self.note_tables(MariaDbDriver::run(&mut connection, tables::TABLES_QUERY).await)?;
            }
            self.identity.set(&connection.identity);
            connection.settings = MariaDbDriver::run(&mut connection, SESSION_QUERY).await?;
            Ok(connection)
        })
    }

    fn run<'a>(
        connection: &'a mut MariaDbConnection,
        sql: &'a str,
    ) -> BoxFuture<'a, Result<TextRows, DatabaseError>> {
        let text = |value| {
            let Value::Bytes(bytes) = value else { return String::new() };
            String::from_utf8_lossy_owned(bytes)
        };
        let run = async move {
            let (mut results, mut rows) = (connection.conn.query_iter(sql).await?, Vec::new());
            while !results.is_empty() {
                let some: Vec<Row> = results.collect().await?;
                rows.extend(
                    some.into_iter().map(|row| row.unwrap().into_iter().map(text).collect()),
                );
            }
            // An error of a later statement surfaces only here.
            results.drop_result().await?;
            // A list of branches is valid only for the server that produced it, so prepend that
            // server's identity.
            if sql.starts_with(LIST_BRANCHES_QUERY) {
                rows.insert(0, vec![connection.identity.clone()]);
            }
            Ok(rows)
        };
        Box::pin(async { run.await.map_err(|error: Error| classify_error(&error)) })
    }

    fn is_closed(connection: &MariaDbConnection) -> bool {
        connection.conn.is_disconnected()
    }

    /// Only compares the settings, because a reset would also undo the server's `init_connect`.
    fn restore_session<'a>(
        &'a self,
        on: &'a mut MariaDbConnection,
    ) -> BoxFuture<'a, Result<bool, DatabaseError>> {
        Box::pin(async { Ok(MariaDbDriver::run(on, SESSION_QUERY).await? == on.settings) })
    }
}

impl MariaDbDriver {
    /// Tries TLS first. The driver abandons the handshake with a server that has none, and a server
    /// blocks a host after 100 such attempts without a login, so that result is kept for a while.
    async fn open_with_fallback(&self) -> Result<Conn, Error> {
        let failed_at = || self.tls_failed_at.lock().unwrap_or_else(PoisonError::into_inner);
        let tries_tls = failed_at().is_none_or(|at| at.elapsed() >= TLS_RETRY_AFTER);
        if tries_tls {
            match Conn::new(self.options.clone()).await {
                Err(error) if self.is_tls_optional && is_tls_failure(&error) => {
                    *failed_at() = Some(Instant::now());
                }
                result => return result,
            }
        }
        let result = Conn::new(OptsBuilder::from_opts(self.options.clone()).ssl_opts(None)).await;
        if matches!(result, Err(Error::Io(_))) {
            // The server may be restarting with TLS.
            *failed_at() = None;
        }
        result
    }

    fn connect_error(&self, error: &Error) -> DatabaseError {
        // Unlike PostgreSQL's, this driver refuses such a certificate even if `sslrootcert` has it.
        if error.to_string().contains(CA_AS_SERVER_CERTIFICATE) {
            let text = format!(
                "{error}: give the database a certificate with basicConstraints CA:FALSE, and name \
                 it or its CA in the URL with sslrootcert=FILE"
            );
            return DatabaseError { code: String::new(), failure: ResourceFailure::Unclear(text) };
        }
        with_certificate_advice(classify_error(error), self.ca_file.as_deref())
    }
}

fn is_tls_failure(error: &Error) -> bool {
    if let Error::Io(IoError::Io(error)) = error {
        return error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>());
    }
    matches!(
        error,
        Error::Driver(DriverError::NoClientSslFlagFromServer) | Error::Io(IoError::Tls(_))
    )
}

/// Fails if the connection has unread responses. After a program has cancelled a query, the driver
/// can take each statement's response for that of the next, and so report a failure as a success.
pub(crate) async fn check_responses(conn: &mut Conn) -> Result<(), Error> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let mark = format!("quorate {}", NEXT.fetch_add(1, Ordering::Relaxed));
    let row: Option<Row> = conn.query_first(format!("SELECT '{mark}'")).await?;
    match row.map(Row::unwrap) == Some(vec![Value::from(mark)]) {
        true => Ok(()),
        false => Err(Error::Other("a cancelled query has left the connection unusable".into())),
    }
}

/// Classifies an error as a rejection or an unknown outcome.
fn classify_error(error: &Error) -> DatabaseError {
    let Error::Server(error) = error else {
        return DatabaseError {
            code: String::new(),
            failure: ResourceFailure::Unclear(error.to_string()),
        };
    };
    let mut text = format!("{} ({})", error.message, error.code);
    if error.code == RESOURCE_MANAGER_ERROR {
        text.push_str("; MySQL reports this if the user lacks the privilege XA_RECOVER_ADMIN");
    }
    let is_unclear = INTERRUPTION_CODES.contains(&error.code);
    let failure =
        if is_unclear { ResourceFailure::Unclear(text) } else { ResourceFailure::Refused(text) };
    DatabaseError { code: error.code.to_string(), failure }
}

const TLS_RETRY_AFTER: Duration = Duration::from_secs(600);
