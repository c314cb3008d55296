//! Opens the configured HTTP ports.

use crate::admin::routes;
use crate::admin::subject::{About, Subject};
use axum::Router;
use config::{Admin, Certificates, Config, Encryption, HttpAccess, MetricsPort};
use server::Handle;
use std::io;
use std::sync::Arc;
use web::{Access, OpenError, Port, Speaks, TokenError, Tokens, Web};

/// The HTTP ports of a server. Dropping it closes them.
#[allow(missing_debug_implementations)]
pub(crate) struct Site {
    /// `None` if no port is configured.
    web: Option<Web>,
    subject: Arc<Subject>,
}

/// Why the ports could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SiteError {
    /// The thread for the HTTP ports cannot be started.
    #[error("cannot start a thread for the HTTP ports: {0}")]
    Thread(#[from] io::Error),
    /// A configured metrics port cannot be opened.
    #[error("cannot boot the metrics provider: {0}")]
    Metrics(#[from] OpenError),
    /// The certificates of the metrics port cannot be used.
    #[error("cannot boot the metrics provider: metricsProvider.ssl: {0}")]
    Certificates(#[from] tls::Error),
    /// The certificates of the admin server cannot be used.
    #[error("the admin server cannot use ssl.quorum: {0}")]
    AdminCertificates(tls::Error),
    /// The token file cannot be used.
    #[error("quorate.http.tokenFile: {0}")]
    Tokens(#[from] TokenError),
}

/// Validates the certificate and token files of the HTTP ports without opening a port. Returns
/// every error.
#[must_use]
pub(crate) fn check(config: &Config) -> Vec<SiteError> {
    let Config { web, tls, .. } = config;
    let admin = web.admin.as_ref().and_then(|admin| speaks(admin, &tls.servers).err());
    let metrics = web.metrics.as_ref().and_then(|metrics| metrics_ports(metrics).err());
    let errors = [
        access(&web.access).err().map(SiteError::Tokens),
        admin.map(SiteError::AdminCertificates),
        metrics.map(SiteError::Certificates),
    ];
    errors.into_iter().flatten().collect()
}

impl Site {
    /// Opens the ports. As in ZooKeeper, failing to open the admin server is not fatal, but failing
    /// to open a metrics port is.
    ///
    /// # Errors
    /// [`SiteError`].
    pub(crate) fn open(config: &Config, about: About) -> Result<Site, SiteError> {
        let Config { web: config, tls, .. } = config;
        let subject = Arc::new(Subject::new(about));
        let mut site = Site { web: None, subject };
        if config.admin.is_none() && config.metrics.is_none() {
            return Ok(site);
        }
        let (web, access) = (Web::start()?, access(&config.access)?);
        if let Some(admin) = &config.admin {
            site.open_admin(&web, admin, &tls.servers, &access);
        }
        if let Some(metrics) = &config.metrics {
            site.open_metrics(&web, metrics, &access)?;
        }
        site.web = Some(web);
        Ok(site)
    }

    /// Attaches the server that the ports report on, once it has started.
    pub(crate) fn started(&self, handle: Handle) {
        self.subject.started(handle);
    }

    /// A function that tells the health probes why no server is running; `None` stands for a
    /// recovery.
    pub(crate) fn absence_reporter(&self) -> impl Fn(Option<String>) + Send + use<> {
        let subject = Arc::clone(&self.subject);
        move |reason| subject.set_absence(reason)
    }

    /// Closes the ports. Responses in flight get one second to complete.
    pub(crate) fn stop(self) {
        if let Some(web) = self.web {
            web.stop();
        }
    }

    fn open_admin(&self, web: &Web, config: &Admin, certificates: &Certificates, access: &Access) {
        let speaks = match speaks(config, certificates) {
            Ok(speaks) => speaks,
            Err(error) => {
                tracing::warn!("the server runs without its admin server: ssl.quorum: {error}");
                return;
            }
        };
        self.subject.presents(&speaks);
        let port = Port {
            name: "admin server",
            address: config.address.clone(),
            port: config.port,
            idle_max: config.idle_max,
            connections_max: Port::CONNECTIONS_MAX,
            speaks,
            access: Access { public_paths: &["/livez", "/readyz", "/startupz"], ..access.clone() },
        };
        match web.open(port, routes::admin(Arc::clone(&self.subject), config.clone())) {
            Ok(address) => {
                tracing::info!(%address, command_url = config.command_url, "admin server started");
            }
            Err(error) => {
                tracing::warn!(
                    "the server runs without its admin server: {error} (admin.serverAddress, \
                     admin.serverPort; admin.enableServer=false turns it off)"
                );
            }
        }
    }

    fn open_metrics(
        &self,
        web: &Web,
        config: &MetricsPort,
        access: &Access,
    ) -> Result<(), SiteError> {
        let routes: Router = crate::admin::prometheus::routes(Arc::clone(&self.subject), config);
        for (port, speaks) in metrics_ports(config)? {
            self.subject.presents(&speaks);
            let port = Port {
                name: "metrics port",
                address: config.address.clone(),
                port,
                idle_max: Port::IDLE_MAX,
                connections_max: Port::CONNECTIONS_MAX,
                speaks,
                access: access.clone(),
            };
            let address = web.open(port, routes.clone())?;
            tracing::info!(%address, "metrics are at /metrics");
        }
        Ok(())
    }
}

/// The TLS mode of the admin server. It uses the same certificates as connections between members.
fn speaks(config: &Admin, certificates: &Certificates) -> Result<Speaks, tls::Error> {
    let secure = || {
        let client_auth = match config.client_certificates {
            true => tls::ClientAuth::Need,
            false => tls::ClientAuth::None,
        };
        // Operators connect from anywhere, so their host names are not verified.
        let options = certificates.options.clone();
        let options = tls::Options { client_auth, check_client_name: false, ..options };
        tls::Server::open(options).map(Arc::new)
    };
    Ok(match config.encryption {
        Encryption::Off => Speaks::Plain,
        Encryption::Optional => Speaks::Both(secure()?),
        Encryption::Required => Speaks::Tls(secure()?),
    })
}

fn metrics_ports(config: &MetricsPort) -> Result<Vec<(u16, Speaks)>, tls::Error> {
    let secure = || tls::Server::open(config.certificates.options.clone()).map(Arc::new);
    Ok(match (config.http, config.https) {
        (Some(http), Some(https)) if http == https => vec![(http, Speaks::Both(secure()?))],
        (http, https) => {
            let https = https.map(|port| secure().map(|server| (port, Speaks::Tls(server))));
            let http = http.map(|port| (port, Speaks::Plain));
            http.into_iter().chain(https.transpose()?).collect()
        }
    })
}

fn access(config: &HttpAccess) -> Result<Access, TokenError> {
    Ok(Access {
        tokens: config.token_file.as_deref().map(Tokens::open).transpose()?,
        hosts: config.hosts.clone(),
        hosts_setting: "quorate.http.allowedHosts",
        ..Access::default()
    })
}
