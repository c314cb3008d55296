//! Builds the settings of the HTTP ports: the admin server and the metrics endpoint.

use std::time::Duration;

use super::tls;
use crate::keys::{self, Disposition, Key};
use crate::model::{Admin, Certificates, Encryption, HttpAccess, MetricsPort, Web};
use crate::settings::Settings;
use java_config::tls::{ClientAuth, Options, Version};

pub(super) fn web(settings: &mut Settings) -> Web {
    let access = HttpAccess {
        token_file: settings.text("quorate.http.tokenFile").map(Into::into),
        hosts: tls::list(settings, "quorate.http.allowedHosts").unwrap_or_default(),
    };
    Web { admin: admin(settings), metrics: metrics(settings), access }
}

/// Builds the admin server's settings; `None` if it is disabled. ZooKeeper 3.9 starts the admin
/// server on all addresses by default, and 3.10 does not. In Quorate, `admin.enableServer` decides.
/// If that key is not set, setting any other supported `admin.*` key enables the server.
fn admin(settings: &Settings) -> Option<Admin> {
    let is_set = |name: &str| settings.setting(name).is_some();
    let asks = |key: &Key| key.disposition == Disposition::Honoured && is_set(key.name);
    let runs = match is_set(ADMIN_SERVER) {
        true => settings.bool(ADMIN_SERVER),
        false => keys::all().any(|key| key.name.starts_with("admin.") && asks(key)),
    };
    if !runs {
        return None;
    }
    let encryption =
        match (settings.bool("admin.forceHttps"), settings.bool("admin.portUnification")) {
            (true, _) => Encryption::Required,
            (false, true) => Encryption::Optional,
            (false, false) => Encryption::Off,
        };
    Some(Admin {
        address: settings.text("admin.serverAddress").unwrap_or_default(),
        port: port(settings, "admin.serverPort").unwrap_or_default(),
        command_url: settings.text("admin.commandURL").unwrap_or_default(),
        idle_max: settings.millis_unless_off("admin.idleTimeout").unwrap_or(IDLE_LONGEST),
        encryption,
        client_certificates: settings.bool("admin.needClientAuth"),
        restore_interval: settings.millis("admin.rateLimiterIntervalInMS"),
        snapshots: settings.bool("admin.snapshot.enabled"),
        restores: settings.bool("admin.restore.enabled"),
    })
}

fn metrics(settings: &mut Settings) -> Option<MetricsPort> {
    let class = settings.text(METRICS_CLASS).unwrap_or_default();
    if class != PROMETHEUS {
        if !WITHOUT_PORT.contains(&class.as_str()) {
            let text =
                format!("unknown class, so no port is opened; the supported class is {PROMETHEUS}");
            settings.warn_key(METRICS_CLASS, format!("{METRICS_CLASS}: {text}"));
        }
        return None;
    }
    let https = port(settings, "metricsProvider.httpsPort");
    let http = port(settings, "metricsProvider.httpPort");
    Some(MetricsPort {
        address: settings.text("metricsProvider.httpHost").unwrap_or_default(),
        http: http.or(https.is_none().then_some(HTTP_PORT_DEFAULT)),
        https,
        process: settings.bool("metricsProvider.exportJvmInfo"),
        rotation: Duration::from_secs(
            settings.count("metricsProvider.prometheusMetricsSummaryRotateSeconds").max(1).into(),
        ),
        certificates: certificates(settings),
    })
}

/// Returns the certificates of the Prometheus port. Changed files are reloaded, as in Jetty.
fn certificates(settings: &mut Settings) -> Certificates {
    let versions = match settings.text("metricsProvider.ssl.enabledProtocols") {
        Some(_) => tls::versions(settings, "metricsProvider.ssl."),
        None => vec![Version::Tls12, Version::Tls13],
    };
    let needs = settings.bool("metricsProvider.ssl.need.client.auth");
    let wants = settings.bool("metricsProvider.ssl.want.client.auth");
    let options = Options {
        key_store: tls::store(settings, "metricsProvider.ssl.keyStore"),
        trust_store: tls::store(settings, "metricsProvider.ssl.trustStore"),
        versions,
        cipher_suites: tls::list(settings, "metricsProvider.ssl.ciphersuites"),
        client_auth: match (needs, wants) {
            (true, _) => ClientAuth::Need,
            (false, true) => ClientAuth::Want,
            (false, false) => ClientAuth::None,
        },
        check_server_name: false,
        reload: true,
        ..Options::default()
    };
    Certificates { options, detection_timeout: DETECTION_TIMEOUT }
}

fn port(settings: &Settings, name: &str) -> Option<u16> {
    settings.int_if_set(name).and_then(|port| u16::try_from(port).ok())
}

const ADMIN_SERVER: &str = "admin.enableServer";
const METRICS_CLASS: &str = "metricsProvider.className";
const PROMETHEUS: &str = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
/// The metrics providers that do not open a port. Their metrics are always available through
/// `mntr`.
const WITHOUT_PORT: [&str; 2] = [
    "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider",
    "org.apache.zookeeper.metrics.impl.NullMetricsProvider",
];
/// The default port of ZooKeeper's Prometheus provider.
const HTTP_PORT_DEFAULT: u16 = 7000;
/// The idle timeout that applies if `admin.idleTimeout` is off. Without any timeout, an idle
/// connection could stay open forever.
const IDLE_LONGEST: Duration = Duration::from_hours(24);
/// How long a client may take to send its first byte. No key sets it for this port.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(5);
