//! The settings of the HTTP ports: the admin server and the metrics. Names in parentheses are the
//! keys of `zoo.cfg`.

use super::Certificates;
use std::path::PathBuf;
use std::time::Duration;

/// The settings of the HTTP ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Web {
    /// The admin server, with the health of the server for orchestrators; `None` if nobody asks for it
    /// (`admin.enableServer`, or any other key `admin.*`).
    pub admin: Option<Admin>,
    /// The port for Prometheus; `None` unless `metricsProvider.className` names that provider.
    pub metrics: Option<MetricsPort>,
    /// Who may use both.
    pub access: HttpAccess,
}

/// Who may use the HTTP ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpAccess {
    /// The bearer tokens of which a request needs one (`quorate.http.tokenFile`).
    pub token_file: Option<PathBuf>,
    /// Further names that are accepted in `Host` and `Origin` (`quorate.http.allowedHosts`).
    pub hosts: Vec<String>,
}

/// The settings of the admin server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admin {
    /// A host name or an IP address of this machine (`admin.serverAddress`). Most commands need no
    /// login, so choose one that only operators reach.
    pub address: String,
    /// The port; 0 takes any free one (`admin.serverPort`).
    pub port: u16,
    /// The path in front of the commands' names (`admin.commandURL`).
    pub command_url: String,
    /// A silent connection is closed after this time (`admin.idleTimeout`).
    pub idle_max: Duration,
    /// Whether connections are encrypted (`admin.portUnification`, `admin.forceHttps`).
    pub encryption: Encryption,
    /// Whether clients with TLS need a certificate (`admin.needClientAuth`).
    pub client_certificates: bool,
    /// The least time between two restores (`admin.rateLimiterIntervalInMS`). Snapshots may follow
    /// each other a thousand times as fast, as in ZooKeeper.
    pub restore_interval: Duration,
    /// Whether snapshots can be fetched (`admin.snapshot.enabled`).
    pub snapshots: bool,
    /// Whether snapshots can be restored (`admin.restore.enabled`).
    pub restores: bool,
}

/// Whether connections to a port are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// No connection is.
    Off,
    /// Those are whose client begins with TLS.
    Optional,
    /// All are.
    Required,
}

/// The settings of the port for Prometheus.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricsPort {
    /// A host name or an IP address of this machine (`metricsProvider.httpHost`).
    pub address: String,
    /// The port without encryption (`metricsProvider.httpPort`).
    pub http: Option<u16>,
    /// The port with TLS (`metricsProvider.httpsPort`).
    pub https: Option<u16>,
    /// Whether figures of the process are among the metrics (`metricsProvider.exportJvmInfo`).
    pub process: bool,
    /// The quantiles of summaries tell of the last one to two of these times
    /// (`metricsProvider.prometheusMetricsSummaryRotateSeconds`).
    pub rotation: Duration,
    /// The certificates of the port with TLS (`metricsProvider.ssl.*`).
    pub certificates: Certificates,
}
