//! Opens the configured HTTP ports.

use crate::admin::routes;
use crate::admin::server_ref::{ServerRef, StaticServerInfo};
use axum::Router;
use config::{
    AdminServerConfig, Config, HttpAccessControl, HttpTlsMode, MetricsServerConfig,
    TlsEndpointConfig,
};
use server::ServerHandle;
use std::io;
use std::sync::Arc;
use web::{AccessRules, HttpServer, OpenPortError, PortConfig, TlsMode, TokenFile, TokenFileError};

/// The HTTP ports of a server. Dropping it closes them.
#[allow(missing_debug_implementations)]
pub(crate) struct HttpPorts {
    /// `None` if no port is configured.
    web: Option<HttpServer>,
    server_ref: Arc<ServerRef>,
}

/// Why the ports could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpPortsError {
    /// The thread for the HTTP ports cannot be started.
    #[error("cannot start a thread for the HTTP ports: {0}")]
    Thread(#[from] io::Error),
    /// A configured metrics port cannot be opened.
    #[error("cannot boot the metrics provider: {0}")]
    Metrics(#[from] OpenPortError),
    /// The certificates of the metrics port cannot be used.
    #[error("cannot boot the metrics provider: metricsProvider.ssl: {0}")]
    Certificates(#[from] tls::Error),
    /// The certificates of the admin server cannot be used.
    #[error("the admin server cannot use ssl.quorum: {0}")]
    AdminCertificates(tls::Error),
    /// The token file cannot be used.
    #[error("quorate.http.tokenFile: {0}")]
    Tokens(#[from] TokenFileError),
}

impl HttpPortsError {
    /// Whether a restart would fail again. An address, in contrast, may still come up.
    pub(crate) fn is_bad_config(&self) -> bool {
        matches!(self, Self::Certificates(_) | Self::AdminCertificates(_) | Self::Tokens(_))
    }
}

/// Validates the certificate and token files of the HTTP ports without opening a port. Returns
/// every error.
#[must_use]
pub(crate) fn check_certs_and_tokens(config: &Config) -> Vec<HttpPortsError> {
    let Config { web: server, tls, .. } = config;
    let admin = server.admin.as_ref().and_then(|admin| tls_mode(admin, &tls.servers).err());
    let metrics = server.metrics.as_ref().and_then(|metrics| metrics_ports(metrics).err());
    let errors = [
        load_access_tokens(&server.access).err().map(HttpPortsError::Tokens),
        admin.map(HttpPortsError::AdminCertificates),
        metrics.map(HttpPortsError::Certificates),
    ];
    errors.into_iter().flatten().collect()
}

impl HttpPorts {
    /// Opens the ports. As in ZooKeeper, failing to open the admin server is not fatal, but failing
    /// to open a metrics port is.
    ///
    /// # Errors
    /// [`HttpPortsError`].
    pub(crate) fn open(
        config: &Config,
        server_info: StaticServerInfo,
    ) -> Result<HttpPorts, HttpPortsError> {
        let Config { web: config, tls, .. } = config;
        let server_ref = Arc::new(ServerRef::new(server_info));
        let mut ports = HttpPorts { web: None, server_ref };
        if config.admin.is_none() && config.metrics.is_none() {
            return Ok(ports);
        }
        let (server, access) = (HttpServer::start()?, load_access_tokens(&config.access)?);
        if let Some(admin) = &config.admin {
            ports.open_admin(&server, admin, &tls.servers, &access);
        }
        if let Some(metrics) = &config.metrics {
            ports.open_metrics(&server, metrics, &access)?;
        }
        ports.web = Some(server);
        Ok(ports)
    }

    /// Attaches the server that the ports report on, once it has started.
    pub(crate) fn attach_server(&self, handle: ServerHandle) {
        self.server_ref.set_started(handle);
    }

    /// A function that tells the health probes why no server is running; `None` stands for a
    /// recovery.
    pub(crate) fn down_reason_reporter(&self) -> impl Fn(Option<String>) + Send + use<> {
        let server_ref = Arc::clone(&self.server_ref);
        move |reason| server_ref.set_down_reason(reason)
    }

    /// Closes the ports. Responses in flight get one second to complete.
    pub(crate) fn stop(self) {
        if let Some(server) = self.web {
            server.stop();
        }
    }

    fn open_admin(
        &self,
        http_server: &HttpServer,
        config: &AdminServerConfig,
        endpoint_config: &TlsEndpointConfig,
        access: &AccessRules,
    ) {
        let mode = match tls_mode(config, endpoint_config) {
            Ok(mode) => mode,
            Err(error) => {
                tracing::warn!("the server runs without its admin server: ssl.quorum: {error}");
                return;
            }
        };
        self.server_ref.record_certificate(&mode);
        let port = PortConfig {
            name: "admin server",
            address: config.address.clone(),
            port: config.port,
            idle_max: config.idle_max,
            connections_max: PortConfig::CONNECTIONS_MAX,
            tls_mode: mode,
            access: AccessRules {
                public_paths: &["/livez", "/readyz", "/startupz"],
                ..access.clone()
            },
        };
        match http_server
            .open(port, routes::admin_routes(Arc::clone(&self.server_ref), config.clone(), access))
        {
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
        server: &HttpServer,
        config: &MetricsServerConfig,
        access: &AccessRules,
    ) -> Result<(), HttpPortsError> {
        let routes: Router = crate::admin::prometheus::routes(Arc::clone(&self.server_ref), config);
        for (port, mode) in metrics_ports(config)? {
            self.server_ref.record_certificate(&mode);
            let port = PortConfig {
                name: "metrics port",
                address: config.address.clone(),
                port,
                idle_max: PortConfig::IDLE_MAX,
                connections_max: PortConfig::CONNECTIONS_MAX,
                tls_mode: mode,
                access: access.clone(),
            };
            let address = server.open(port, routes.clone())?;
            tracing::info!(%address, "metrics are at /metrics");
        }
        Ok(())
    }
}

/// The TLS mode of the admin server. It uses the same certificates as connections between members.
fn tls_mode(
    config: &AdminServerConfig,
    endpoint_config: &TlsEndpointConfig,
) -> Result<TlsMode, tls::Error> {
    let secure = || {
        let client_auth = match config.client_certificates {
            true => tls::ClientAuth::Need,
            false => tls::ClientAuth::None,
        };
        // Operators connect from anywhere, so their host names are not verified.
        let options = endpoint_config.options.clone();
        let options = tls::Options { client_auth, check_client_name: false, ..options };
        tls::Server::open(options).map(Arc::new)
    };
    Ok(match config.encryption {
        HttpTlsMode::Off => TlsMode::Plain,
        HttpTlsMode::Optional => TlsMode::Both(secure()?),
        HttpTlsMode::Required => TlsMode::Tls(secure()?),
    })
}

fn metrics_ports(config: &MetricsServerConfig) -> Result<Vec<(u16, TlsMode)>, tls::Error> {
    let secure = || tls::Server::open(config.certificates.options.clone()).map(Arc::new);
    Ok(match (config.http, config.https) {
        (Some(http), Some(https)) if http == https => vec![(http, TlsMode::Both(secure()?))],
        (http, https) => {
            let https = https.map(|port| secure().map(|server| (port, TlsMode::Tls(server))));
            let http = http.map(|port| (port, TlsMode::Plain));
            http.into_iter().chain(https.transpose()?).collect()
        }
    })
}

fn load_access_tokens(config: &HttpAccessControl) -> Result<AccessRules, TokenFileError> {
    Ok(AccessRules {
        tokens: config.token_file.as_deref().map(TokenFile::open).transpose()?,
        hosts: config.hosts.clone(),
        hosts_setting: "quorate.http.allowedHosts",
        ..AccessRules::default()
    })
}
