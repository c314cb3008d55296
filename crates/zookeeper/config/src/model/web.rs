//! The settings of the HTTP ports: the admin server and the metrics. Names in parentheses are the
//! keys of `zoo.cfg`.

use super::TlsEndpointConfig;
use std::path::PathBuf;
use std::time::Duration;

/// The settings of the HTTP ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpConfig {
    /// The admin server, which also serves health checks for orchestrators; `None` unless it is
    /// enabled (by `admin.enableServer` or any other `admin.*` key).
    pub admin: Option<AdminServerConfig>,
    /// The port for Prometheus; `None` unless `metricsProvider.className` names that provider, or
    /// `quorate.jmxExporterNames` is set.
    pub metrics: Option<MetricsServerConfig>,
    /// Access control for both ports.
    pub access: HttpAccessControl,
}

/// Access control for the HTTP ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpAccessControl {
    /// The file that lists the valid bearer tokens (`quorate.http.tokenFile`). Every request must
    /// present one of them.
    pub token_file: Option<PathBuf>,
    /// Additional host names accepted in `Host` and `Origin` (`quorate.http.allowedHosts`).
    pub hosts: Vec<String>,
}

/// The settings of the admin server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminServerConfig {
    /// A host name or an IP address of this machine (`admin.serverAddress`). Most commands need no
    /// authentication, so choose an address that only operators can reach.
    pub address: String,
    /// The port; 0 selects any free port (`admin.serverPort`).
    pub port: u16,
    /// The URL path prefix of the commands (`admin.commandURL`).
    pub command_url: String,
    /// An idle connection is closed after this time (`admin.idleTimeout`).
    pub idle_max: Duration,
    /// Whether connections are encrypted (`admin.portUnification`, `admin.forceHttps`).
    pub encryption: HttpTlsMode,
    /// Whether clients with TLS need a certificate (`admin.needClientAuth`).
    pub client_certificates: bool,
    /// The minimum interval between restores (`admin.rateLimiterIntervalInMS`). As in ZooKeeper,
    /// the minimum interval between snapshots is a thousandth of this.
    pub restore_interval: Duration,
    /// Whether snapshots can be fetched (`admin.snapshot.enabled`).
    pub snapshots: bool,
    /// Whether snapshots can be restored (`admin.restore.enabled`).
    pub restores: bool,
}

/// Whether connections to a port are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpTlsMode {
    /// No connection is encrypted.
    Off,
    /// A connection is encrypted if the client starts a TLS handshake.
    Optional,
    /// All connections are encrypted.
    Required,
}

/// The settings of the port for Prometheus.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricsServerConfig {
    /// A host name or an IP address of this machine (`metricsProvider.httpHost`).
    pub address: String,
    /// The port without encryption (`metricsProvider.httpPort`).
    pub http: Option<u16>,
    /// The port with TLS (`metricsProvider.httpsPort`).
    pub https: Option<u16>,
    /// Whether process metrics are exported (`metricsProvider.exportJvmInfo`).
    pub process: bool,
    /// Whether the JMX exporter's names are exported too (`quorate.jmxExporterNames`).
    pub has_jmx_exporter_names: bool,
    /// The rotation period of Prometheus summaries
    /// (`metricsProvider.prometheusMetricsSummaryRotateSeconds`). Their quantiles cover the last
    /// one to two periods.
    pub rotation: Duration,
    /// The certificates of the port with TLS (`metricsProvider.ssl.*`).
    pub certificates: TlsEndpointConfig,
}
