//! How the tools of the command line reach an ensemble: identities, TLS and logins, and the session.

use anyhow::{Context, Result, ensure};
use clap::Args;
use quorate_client::{Builder, Client, Error, Properties};
use std::path::PathBuf;
use std::time::Duration;

/// How the ensemble is reached.
#[derive(Clone, Debug, Args)]
pub(crate) struct Access {
    /// Identities: a line each, such as `digest admin:password`
    #[arg(long, value_name = "FILE")]
    auth_file: Option<PathBuf>,
    /// Properties of ZooKeeper's client, for TLS and logins
    #[arg(long, value_name = "FILE")]
    client_configuration: Option<PathBuf>,
    /// How long the ensemble may be silent: the session timeout
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration)]
    timeout: Duration,
}

impl Access {
    /// The identities of the file, each a scheme and credentials.
    ///
    /// # Errors
    /// If the file cannot be read, or a line is something else.
    pub(crate) fn identities(&self) -> Result<Vec<(String, String)>> {
        let Some(path) = &self.auth_file else { return Ok(Vec::new()) };
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        let lines = text.lines().enumerate().map(|(at, line)| (at + 1, line.trim()));
        let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        lines
            .map(|(number, line)| {
                let (scheme, credentials) = line.split_once(' ').unwrap_or((line, ""));
                // The line may be a password: it is not repeated.
                ensure!(
                    !scheme.contains(':'),
                    "{}: line {number}: expected a scheme and credentials, such as `digest \
                     user:password`",
                    path.display()
                );
                Ok((scheme.to_owned(), credentials.trim().to_owned()))
            })
            .collect()
    }

    /// How long the ensemble may be silent: the session time-out.
    #[must_use]
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.clamp(Duration::from_secs(1), TIMEOUT_MAX)
    }

    /// What the file of `--client-configuration` sets.
    ///
    /// # Errors
    /// If it cannot be read.
    pub(crate) fn properties(&self) -> Result<Option<Properties>> {
        Ok(self.client_configuration.as_deref().map(Properties::read).transpose()?)
    }

    /// The settings of a client for these servers.
    ///
    /// # Errors
    /// If a file cannot be read, or has something else.
    pub(crate) fn builder(&self, servers: &str) -> Result<Builder> {
        let mut builder = Client::builder(servers).session_timeout(self.timeout());
        if let Some(properties) = self.properties()? {
            builder = builder.properties(&properties);
        }
        for (scheme, credentials) in self.identities()? {
            builder = builder.auth(&scheme, credentials);
        }
        Ok(builder)
    }

    /// Opens a session, does something with it, and closes it.
    ///
    /// # Errors
    /// If there is no session, or what `action` returns.
    pub(crate) async fn with_client<T>(
        &self,
        servers: &str,
        settings: impl FnOnce(Builder) -> Builder,
        action: impl AsyncFnOnce(&Client) -> Result<T>,
    ) -> Result<T> {
        let builder = settings(self.builder(servers)?);
        let client = builder.connect().await.with_context(|| servers.to_owned())?;
        let outcome = action(&client).await;
        // Without an answer the session ends by its time-out.
        let _ = tokio::time::timeout(self.timeout(), client.close()).await;
        outcome
    }
}

/// Names the node in an error, and says who may do it.
#[must_use]
pub(crate) fn about(error: Error, path: &str) -> anyhow::Error {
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
/// If it is neither, or is negative.
pub(crate) fn duration(text: &str) -> Result<Duration, &'static str> {
    let parsed = match text.parse::<f64>() {
        Ok(seconds) if seconds > DURATION_MAX.as_secs_f64() => Some(DURATION_MAX),
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => text.parse::<jiff::SignedDuration>().ok().and_then(|time| time.try_into().ok()),
    };
    let parsed = parsed.map(|time| time.min(DURATION_MAX));
    parsed.ok_or("expected seconds, or a time such as 500ms, 30s, 5m or 1h30m")
}

/// Longer times mean "for ever", and would overflow clocks.
const DURATION_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);
/// The protocol has 31 bits for the session timeout in milliseconds.
const TIMEOUT_MAX: Duration = Duration::from_millis(i32::MAX as u64);
