//! How the command-line tools connect to an ensemble: identities, TLS, SASL, and the session.

use anyhow::{Context, Result};
use clap::Args;
use quorate_client::{Builder, Client, Error, Properties};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;
use text_files::{Entry, LineError};

/// The chroot of a connection string; empty if it has none.
pub(crate) fn chroot_of(servers: &str) -> &str {
    servers.find('/').map_or("", |at| servers[at..].trim_end_matches('/'))
}

/// Options for connecting to the ensemble.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectOptions {
    /// File with credentials, one identity per line, such as `digest admin:password`
    #[arg(long, value_name = "FILE")]
    auth_file: Option<PathBuf>,
    /// ZooKeeper client properties file, for TLS and SASL authentication
    #[arg(long, value_name = "FILE")]
    client_configuration: Option<PathBuf>,
    /// Session timeout: how long the ensemble may be unresponsive
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    timeout: Duration,
}

/// The contents of the files in [`ConnectOptions`].
pub(crate) struct Credentials {
    pub(crate) properties: Option<Properties>,
    pub(crate) identities: Vec<(String, String)>,
}

impl ConnectOptions {
    /// Reads the identities in the `--auth-file`, each as a scheme and credentials.
    ///
    /// # Errors
    /// If the file cannot be read, or a line is malformed.
    pub(crate) fn identities(&self) -> Result<Vec<(String, String)>> {
        self.auth_file.as_deref().map_or(Ok(Vec::new()), read_identities)
    }

    /// The session timeout, clamped to the supported range.
    #[must_use]
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.clamp(Duration::from_secs(1), TIMEOUT_MAX)
    }

    /// Reads the properties in the `--client-configuration` file.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub(crate) fn properties(&self) -> Result<Option<Properties>> {
        let Some(file) = &self.client_configuration else { return Ok(None) };
        let properties = Properties::read(file)?;
        properties.prepare_kerberos();
        Ok(Some(properties))
    }

    /// See [`prepare_kerberos`].
    #[cfg(feature = "transactions")]
    pub(crate) fn prepare_kerberos(&self) {
        prepare_kerberos(self.client_configuration.as_deref());
    }

    /// Creates a client builder for these servers.
    ///
    /// # Errors
    /// If a file cannot be read, or is malformed.
    pub(crate) fn client_builder(&self, servers: &str) -> Result<Builder> {
        Ok(self.client_builder_with(servers, &self.credentials()?))
    }

    /// Reads both files. Call it only once, because a file may be a pipe.
    pub(crate) fn credentials(&self) -> Result<Credentials> {
        Ok(Credentials { properties: self.properties()?, identities: self.identities()? })
    }

    pub(crate) fn client_builder_with(&self, servers: &str, credentials: &Credentials) -> Builder {
        let mut builder =
            Client::builder(servers).session_timeout(self.timeout()).on_outage(print_advice);
        if let Some(properties) = &credentials.properties {
            builder = builder.properties(properties);
        }
        for (scheme, secret) in &credentials.identities {
            builder = builder.auth(scheme, secret.clone());
        }
        builder
    }

    /// Opens a session, runs `action` with it, and closes it.
    ///
    /// # Errors
    /// If no session can be established, or `action` fails.
    pub(crate) async fn with_client<T>(
        &self,
        servers: &str,
        settings: impl FnOnce(Builder) -> Builder,
        action: impl AsyncFnOnce(&Client) -> Result<T>,
    ) -> Result<T> {
        let builder = settings(self.client_builder(servers)?);
        let client = builder.connect().await.with_context(|| servers.to_owned())?;
        let outcome = action(&client).await;
        // If the server does not respond, the session expires after its timeout.
        let _ = tokio::time::timeout(self.timeout(), client.close()).await;
        outcome
    }
}

/// Sets `KRB5_CONFIG` if the client properties in `file` need that, for a command that starts
/// threads before it reads the file. That later read reports any error.
pub fn prepare_kerberos(file: Option<&Path>) {
    // A pipe can be read only once.
    if let Some(file) = file
        && file.is_file()
        && let Ok(properties) = Properties::read(file)
    {
        properties.prepare_kerberos();
    }
}

/// Prints a line to stderr. A closed stderr must not end the command.
pub(crate) fn print_advice(line: &str) {
    let _ = std::io::stderr().write_all(format!("quorate: {line}\n").as_bytes());
}

/// Runs `work` on a runtime of its own, on this thread.
pub(crate) fn block_on_new_runtime<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(work);
    // A thread may still be blocked in a DNS lookup or on stdin, and cannot be woken.
    runtime.shutdown_background();
    outcome
}

/// Reads a file with one identity per line, each as a scheme and credentials.
///
/// # Errors
/// If the file cannot be read, or a line is malformed.
pub fn read_identities(path: &Path) -> Result<Vec<(String, String)>> {
    let text = text_files::read(path).with_context(|| path.display().to_string())?;
    let identities: Result<_, _> = text_files::entries(&text).map(parse_identity).collect();
    identities.with_context(|| path.display().to_string())
}

fn parse_identity(mut entry: Entry<'_>) -> Result<(String, String), LineError> {
    let scheme = entry.word()?;
    let credentials = entry.last_password()?;
    if scheme.contains(':') || (scheme == "digest" && credentials.is_empty()) {
        return Err(
            entry.error("expected a scheme and credentials, such as `digest user:password`")
        );
    }
    Ok((scheme.to_owned(), credentials.to_owned()))
}

/// Adds the node's path to an error and, for `NoAuth`, advice on which identity to use.
#[must_use]
pub(crate) fn error_with_path(error: Error, path: &str) -> anyhow::Error {
    let advice = if error == Error::NoAuth {
        ": give the identity of its owner or of the super user in --auth-file"
    } else {
        ""
    };
    anyhow::anyhow!("{path}: {error}{advice}")
}

/// Parses a duration on the command line: seconds, or numbers with units.
///
/// # Errors
/// If the text has neither form, or is negative.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let parsed = match text.parse::<f64>() {
        Ok(seconds) if seconds > DURATION_MAX.as_secs_f64() => Some(DURATION_MAX),
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => text.parse::<jiff::SignedDuration>().ok().and_then(|time| time.try_into().ok()),
    };
    let parsed = parsed.map(|time| time.min(DURATION_MAX));
    parsed.ok_or("expected seconds, or a time such as 500ms, 30s, 5m or 1h30m")
}

/// Longer durations are effectively infinite, and would overflow clocks.
const DURATION_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);
/// The protocol has 31 bits for the session timeout in milliseconds.
const TIMEOUT_MAX: Duration = Duration::from_millis(i32::MAX as u64);
