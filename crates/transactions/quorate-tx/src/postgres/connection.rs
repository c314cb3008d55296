//! Opens the pool's connections, and restores their sessions after a program has used them.

use super::{IDENTITY_QUERY, PostgresDriver, branch};
use crate::ResourceFailure;
use crate::database_tls::with_certificate_advice;
use crate::error::{ENDED_EARLY, error_chain};
use crate::pool::{DatabaseDriver, DatabaseError, TextRows, first_value};
use futures_core::future::BoxFuture;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

pub(super) struct PostgresConnection {
    pub(super) client: Client,
    /// Whether the session belongs to this connection alone. A pooler shares it with other clients,
    /// so its settings must not be touched.
    is_direct: bool,
    /// Whether only branches may write. Otherwise, writes that follow a program's `ROLLBACK` would
    /// commit by themselves.
    pub(super) is_write_protected: bool,
}

impl DatabaseDriver for PostgresDriver {
    type Connection = PostgresConnection;

    fn connect(&self) -> BoxFuture<'_, Result<PostgresConnection, DatabaseError>> {
        Box::pin(async {
            let advise = |error| with_certificate_advice(error, self.ca_file.as_deref());
            let client = self.open_with_fallback().await.map_err(advise)?;
            let mut on = PostgresConnection { client, is_direct: false, is_write_protected: false };
            if !self.setup.is_empty() {
                Self::run(&mut on, &self.setup).await?;
            }
            self.role.set(first_value(&Self::run(&mut on, ROLE_QUERY).await?));
            let is_other_database = Self::run(&mut on, OTHER_DATABASE_QUERY).await?;
            self.is_other_database.set(first_value(&is_other_database));
            self.identity.set(first_value(&Self::run(&mut on, IDENTITY_QUERY).await?));
            if let [name, is_read_only] = &Self::run(&mut on, SESSION_QUERY).await?.concat()[..] {
                on.is_direct = self.config.get_application_name() == Some(name) && !name.is_empty();
                on.is_write_protected = on.is_direct && is_read_only == "off";
            }
            if on.is_write_protected {
                Self::run(&mut on, PROTECT).await?;
            }
            Ok(on)
        })
    }

    fn run<'a>(
        on: &'a mut PostgresConnection,
        sql: &'a str,
    ) -> BoxFuture<'a, Result<TextRows, DatabaseError>> {
        Box::pin(async {
            let messages =
                on.client.simple_query(sql).await.map_err(|error| classify_error(&error))?;
            let rows = messages.iter().filter_map(|message| {
                let SimpleQueryMessage::Row(row) = message else { return None };
                Some((0..row.len()).map(|at| row.get(at).unwrap_or_default().to_owned()).collect())
            });
            Ok(rows.collect())
        })
    }

    fn is_closed(connection: &PostgresConnection) -> bool {
        connection.client.is_closed()
    }

    fn restore_session<'a>(
        &'a self,
        on: &'a mut PostgresConnection,
    ) -> BoxFuture<'a, Result<bool, DatabaseError>> {
        Box::pin(async {
            if on.is_direct {
                let protect = if on.is_write_protected { PROTECT } else { "" };
                // The setup may end with a comment.
                Self::run(on, &format!("{RESET}; {}\n; {protect}", self.setup)).await?;
            }
            Ok(true)
        })
    }
}

impl PostgresDriver {
    /// As in libpq, `sslmode=prefer` tries plain text if a server that offers TLS does not work
    /// with it. The library does so only for a server that offers none.
    async fn open_with_fallback(&self) -> Result<Client, DatabaseError> {
        let error = match open_connection(&self.config, self.tls.clone()).await {
            Ok(client) => return Ok(client),
            Err(error) => error,
        };
        if self.config.get_ssl_mode() != SslMode::Prefer || !may_be_caused_by_tls(&error) {
            return Err(classify_error(&error));
        }
        let mut plain = self.config.clone();
        plain.ssl_mode(SslMode::Disable);
        match open_connection(&plain, self.tls.clone()).await {
            Ok(client) => Ok(client),
            // The server admits no plain text, so the first error is the one to repair.
            Err(second) if is_not_admitted(&second) => Err(classify_error(&error)),
            Err(second) => Err(classify_error(&second)),
        }
    }
}

fn may_be_caused_by_tls(error: &tokio_postgres::Error) -> bool {
    // The library shows the kind of an error only in its text.
    is_not_admitted(error) || error.to_string().contains("TLS handshake")
}

/// Whether `pg_hba.conf` may have refused the connection.
fn is_not_admitted(error: &tokio_postgres::Error) -> bool {
    error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
}

async fn open_connection(
    config: &Config,
    tls: MakeRustlsConnect,
) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = config.connect(tls).await?;
    tokio::spawn(async move {
        // The client gets the error, too.
        let _ = connection.await;
    });
    Ok(client)
}

/// Classifies an error as a rejection or an unknown outcome.
fn classify_error(error: &tokio_postgres::Error) -> DatabaseError {
    let Some(reason) = error.as_db_error() else {
        return DatabaseError {
            code: String::new(),
            failure: ResourceFailure::Unclear(error_chain(error)),
        };
    };
    let code = reason.code().code();
    let text = match code {
        branch::ENDED_EARLY_CODE => ENDED_EARLY.to_owned(),
        _ => format!("{} ({code})", reason.message()),
    };
    // These codes mean that the connection has ended, that another connection is finishing the
    // branch, or that the server is a standby.
    let classes = ["57", "08", "55", "53", "25P03", "25006"];
    let is_unclear = classes.iter().any(|class| code.starts_with(class));
    let failure =
        if is_unclear { ResourceFailure::Unclear(text) } else { ResourceFailure::Refused(text) };
    DatabaseError { code: code.to_owned(), failure }
}

/// Queries the role of this process, unless it is a superuser.
const ROLE_QUERY: &str =
    "SELECT quote_ident(rolname) FROM pg_roles WHERE rolname = current_user AND NOT rolsuper";
/// Builds the condition with which each client's branch checks its database. The condition reads no
/// table, so it needs no plan. The name is in hex, because it may contain any quotes.
const OTHER_DATABASE_QUERY: &str = "SELECT format('(pg_control_system()).system_identifier <> %s \
    OR convert_to(current_database(), ''UTF8'') <> decode(%L, ''hex'')', system_identifier, \
    encode(convert_to(current_database(), 'UTF8'), 'hex')) FROM pg_control_system()";
/// A pooler does not pass a client's name on in the startup message, but sets it later.
const SESSION_QUERY: &str = "SELECT reset_val, current_setting('transaction_read_only') \
    FROM pg_settings WHERE name = 'application_name'";
const PROTECT: &str = "SET default_transaction_read_only = on";
/// `DISCARD ALL` would also drop the statements that the driver has prepared.
const RESET: &str =
    "RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL; SELECT pg_advisory_unlock_all()";
