//! `quorate tx serve`.

use crate::connect::Credentials;
use crate::tx::{ServicePolicyFlags, TxConnectOptions};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tx_server::{DTM_PATH, ServiceCaller, ServiceLimits, TccResource, TransactionService, routes};
use web::{HttpServer, PortConfig, PortSecurityFlags};

#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    #[command(flatten)]
    pub(super) place: TxConnectOptions,
    /// Address on which the HTTP API listens
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8700")]
    http: SocketAddr,
    #[command(flatten)]
    protection: PortSecurityFlags,
    /// URL to which other servers refer their clients when a transaction is open on this server
    /// [default: derived from --http]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    #[command(flatten)]
    services: ServicePolicyFlags,
    /// Maximum number of calls in flight to one service. Retries, and the backlog after an outage,
    /// get an eighth as many
    #[arg(long, value_name = "N", default_value_t = NonZeroUsize::new(ServiceCaller::CALLS_MAX).expect("it is not 0"))]
    service_calls: NonZeroUsize,
    /// Minimum period during which any server can report the outcome of a transaction
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = crate::connect::parse_duration)]
    keep_outcomes: Duration,
    /// Minimum period for which an idempotency key stays valid [default: 1h, or --keep-outcomes if that is
    /// less]
    #[arg(long, value_name = "TIME", value_parser = crate::connect::parse_duration)]
    keep_keys: Option<Duration>,
    /// Number of keys of each kind that stay valid beyond --keep-keys, newest first. Each takes
    /// about 300 bytes in the ensemble
    #[arg(long, value_name = "N", default_value_t = ServiceLimits::default().old_keys, value_parser = clap::value_parser!(u32).range(..=OLD_KEYS_MAX))]
    old_keys: u32,
    /// Let HTTP clients, such as the console, do what `quorate tx resolve` does
    #[arg(long)]
    allow_resolve: bool,
    /// ACL entry for the znodes of transactions, such as sasl:tx:cdrwa; may be repeated [default:
    /// this server's logins]
    #[arg(long, value_name = "SCHEME:ID:PERMS", value_parser = znode_acls::parse_entry)]
    znode_acl: Vec<quorate_client::Acl>,
}

impl ServeArguments {
    /// Serves until a signal arrives.
    pub(crate) async fn run(&self) -> Result<bool> {
        let (policy, mut limits) = (self.services.policy()?, ServiceLimits::default());
        limits.allows_resolve = self.allow_resolve;
        limits.old_keys = self.old_keys;
        let keep = self.keep_outcomes;
        ensure!(keep >= Duration::from_secs(1), "--keep-outcomes must be at least 1s");
        limits.keep_keys = self.keep_keys.unwrap_or(limits.keep_keys.min(keep));
        ensure!(limits.keep_keys <= keep, "--keep-keys must not be above --keep-outcomes");
        let (mode, mut options) = self.protection.load_tls_and_access()?;
        let credentials = self.place.access.credentials()?;
        self.require_no_bypass(&credentials)?;
        options.url_token_path = Some(DTM_PATH);
        let scheme = self.protection.scheme();
        let url = self.url.clone().unwrap_or_else(|| format!("{scheme}://{}", self.http));
        ensure!(
            url.starts_with("http://") || url.starts_with("https://"),
            "--url {url}: expected http:// or https://"
        );
        if self.url.is_none() && self.http.ip().is_unspecified() {
            eprintln!("quorate: other servers will send clients to {url}: set --url");
        }
        let (setup, databases) = self.place.coordinator_builder(&url, &credentials)?;
        let setup = setup.sweep_every(Some(SWEEP_EVERY)).keep_outcomes(keep).record_every_outcome();
        let mut setup = setup.protect_znodes(self.znode_acl.clone());
        if self.protection.credentials_flag().is_some() {
            setup = setup.require_protection();
        }
        let coordinator = setup.start().await.with_context(|| self.place.server.clone())?;
        // The service continues the stored sagas at once, which is wrong if they are outdated.
        coordinator.check_history().await?;
        if self.can_protect_znodes(&credentials) {
            let (client, _) = coordinator.session().client(ACL_CHECK_MAX).await?;
            if znode_acls::are_acls_skipped(&client).await == Ok(true) {
                eprintln!("quorate: warning: {SKIPS_ACLS}");
            }
        }
        let caller = ServiceCaller::new(policy, self.service_calls.get());
        let resource = TccResource::new(coordinator.session(), caller);
        let service = TransactionService::new(coordinator.clone(), databases.0, resource, limits);
        let survey = coordinator.survey().await?;
        for warning in survey.warnings.iter().chain(&survey.failures) {
            eprintln!("quorate: {warning}");
        }
        let (mut stop, mut interrupt) =
            (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        let port = PortConfig {
            name: "transaction API",
            address: self.http.ip().to_string(),
            port: self.http.port(),
            idle_max: IDLE_MAX,
            connections_max: CONNECTIONS_MAX,
            tls_mode: mode,
            access: options,
        };
        let server = HttpServer::start().context("cannot start a thread")?;
        let address = server.open(port, routes(Arc::clone(&service)))?;
        eprintln!("quorate: transactions at {scheme}://{address}");
        tokio::select! {
            _ = stop.recv() => {}
            _ = interrupt.recv() => {}
        }
        // Transactions in progress get some time to finish; other processes recover the rest.
        tokio::task::spawn_blocking(move || server.stop()).await?;
        let _ = tokio::time::timeout(STOP_MAX, service.release_sagas()).await;
        coordinator.close(STOP_MAX).await;
        Ok(true)
    }

    /// Refuses the settings with which a stranger could use the secrets or avoid the API's checks.
    fn require_no_bypass(&self, credentials: &Credentials) -> Result<()> {
        let Some(flag) = self.protection.credentials_flag() else {
            ensure!(
                self.services.secrets.is_none() || self.http.ip().to_canonical().is_loopback(),
                "--http {} lets any host have the --secrets sent to services: require --token-file \
                 or --tls-client-ca",
                self.http
            );
            return Ok(());
        };
        ensure!(
            self.can_protect_znodes(credentials),
            "{flag} cannot be enforced without a login to the ensemble, because any of its clients \
             can read and change the transactions: put a line such as `digest tx:PASSWORD` into a \
             file, and name it in --auth-file on all servers and commands"
        );
        Ok(())
    }

    fn can_protect_znodes(&self, Credentials { properties, identities }: &Credentials) -> bool {
        let schemes = identities.iter().map(|(scheme, _)| scheme.as_str());
        znode_acls::can_protect(&self.znode_acl, properties.as_ref(), schemes)
    }
}

const SKIPS_ACLS: &str = "the ensemble does not check ACLs for this server: unless the server is \
    its superuser, it has skipACL, and any of its clients can read and change the transactions";
const ACL_CHECK_MAX: Duration = Duration::from_secs(30);
/// Old commits and old aborts together must leave room for new keys below `ServiceLimits::keys_max`.
const OLD_KEYS_MAX: i64 = 2_000_000;
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// The idle timeout of a connection. It must be longer than one minute, because a response may take
/// that long.
const IDLE_MAX: Duration = Duration::from_secs(120);
const CONNECTIONS_MAX: usize = 4_096;
const STOP_MAX: Duration = Duration::from_secs(5);
