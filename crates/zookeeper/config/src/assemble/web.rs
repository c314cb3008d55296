//! Builds the settings of the HTTP ports: the admin server and the metrics endpoint.

use std::time::Duration;

use super::tls;
use crate::keys::{self, KeyDefinition, KeySupport};
use crate::model::{
    AdminServerConfig, HttpAccessControl, HttpConfig, HttpTlsMode, MetricsServerConfig,
    TlsEndpointConfig,
};
use crate::settings::ResolvedSettings;
use java_config::tls::{ClientAuth, Options, Version};

pub(super) fn build_http(settings: &mut ResolvedSettings) -> HttpConfig {
    let access = HttpAccessControl {
        token_file: settings.text("quorate.http.tokenFile").map(Into::into),
        hosts: tls::list_setting(settings, "quorate.http.allowedHosts").unwrap_or_default(),
    };
    HttpConfig {
        admin: build_admin_server(settings),
        metrics: build_metrics_server(settings),
        access,
    }
}

/// Builds the admin server's settings; `None` if it is disabled. ZooKeeper 3.9 starts the admin
/// server on all addresses by default, and 3.10 does not. In Quorate, `admin.enableServer` decides.
/// If that key is not set, setting any other supported `admin.*` key enables the server.
fn build_admin_server(settings: &mut ResolvedSettings) -> Option<AdminServerConfig> {
    let is_set = |name: &str| settings.setting(name).is_some();
    let asks = |key: &KeyDefinition| key.disposition == KeySupport::Honoured && is_set(key.name);
    let runs = match is_set(ADMIN_SERVER) {
        true => settings.bool(ADMIN_SERVER),
        false => keys::all().any(|key| key.name.starts_with("admin.") && asks(key)),
    };
    if !runs {
        return None;
    }
    let mode = match (settings.bool("admin.forceHttps"), settings.bool("admin.portUnification")) {
        (true, _) => HttpTlsMode::Required,
        (false, true) => HttpTlsMode::Optional,
        (false, false) => HttpTlsMode::Off,
    };
    if mode == HttpTlsMode::Off {
        warn_of_unused_client_auth(settings, "admin.needClientAuth", "admin.forceHttps");
    }
    Some(AdminServerConfig {
        address: settings.listen_address("admin.serverAddress").unwrap_or_default(),
        port: port_setting(settings, "admin.serverPort").unwrap_or_default(),
        command_url: settings.text("admin.commandURL").unwrap_or_default(),
        idle_max: settings.millis_unless_off("admin.idleTimeout").unwrap_or(IDLE_LONGEST),
        encryption: mode,
        client_certificates: settings.bool("admin.needClientAuth"),
        restore_interval: settings.millis("admin.rateLimiterIntervalInMS"),
        snapshots: settings.bool("admin.snapshot.enabled"),
        restores: settings.bool("admin.restore.enabled"),
    })
}

fn build_metrics_server(settings: &mut ResolvedSettings) -> Option<MetricsServerConfig> {
    let class = settings.text(METRICS_CLASS).unwrap_or_default();
    let has_jmx_exporter_names = settings.bool("quorate.jmxExporterNames");
    if class != PROMETHEUS_PROVIDER && !WITHOUT_PORT.contains(&class.as_str()) {
        let effect = if has_jmx_exporter_names { "ignored" } else { "so no port is opened" };
        let text = format!("unknown class, {effect}; the supported class is {PROMETHEUS_PROVIDER}");
        settings.warn_key(METRICS_CLASS, format!("{METRICS_CLASS}: {text}"));
    }
    if class != PROMETHEUS_PROVIDER && !has_jmx_exporter_names {
        return None;
    }
    let https = port_setting(settings, "metricsProvider.httpsPort");
    let http = port_setting(settings, "metricsProvider.httpPort");
    if https.is_none() {
        let key = "metricsProvider.ssl.need.client.auth";
        warn_of_unused_client_auth(settings, key, "metricsProvider.httpsPort");
    }
    Some(MetricsServerConfig {
        address: settings.listen_address("metricsProvider.httpHost").unwrap_or_default(),
        http: http.or(https.is_none().then_some(HTTP_PORT_DEFAULT)),
        https,
        process: settings.bool("metricsProvider.exportJvmInfo"),
        has_jmx_exporter_names,
        rotation: Duration::from_secs(
            settings.count("metricsProvider.prometheusMetricsSummaryRotateSeconds").max(1).into(),
        ),
        certificates: prometheus_tls_endpoint(settings),
    })
}

/// Warns if `key` asks for client certificates on a port without TLS.
fn warn_of_unused_client_auth(settings: &mut ResolvedSettings, key: &'static str, tls_key: &str) {
    if settings.setting(key).is_some() && settings.bool(key) {
        let text =
            format!("{key}: has no effect, because the port does not use TLS; set {tls_key}");
        settings.warn_key(key, text);
    }
}

/// Returns the certificates of the Prometheus port. Changed files are reloaded, as in Jetty.
fn prometheus_tls_endpoint(settings: &mut ResolvedSettings) -> TlsEndpointConfig {
    let versions = match settings.text("metricsProvider.ssl.enabledProtocols") {
        Some(_) => tls::enabled_versions(settings, "metricsProvider.ssl."),
        None => vec![Version::Tls12, Version::Tls13],
    };
    let needs = settings.bool("metricsProvider.ssl.need.client.auth");
    let wants = settings.bool("metricsProvider.ssl.want.client.auth");
    let options = Options {
        key_store: tls::key_or_trust_store(settings, "metricsProvider.ssl.keyStore"),
        trust_store: tls::key_or_trust_store(settings, "metricsProvider.ssl.trustStore"),
        versions,
        cipher_suites: tls::list_setting(settings, "metricsProvider.ssl.ciphersuites"),
        client_auth: match (needs, wants) {
            (true, _) => ClientAuth::Need,
            (false, true) => ClientAuth::Want,
            (false, false) => ClientAuth::None,
        },
        check_server_name: false,
        reload: true,
        ..Options::default()
    };
    TlsEndpointConfig { options, detection_timeout: DETECTION_TIMEOUT }
}

fn port_setting(settings: &ResolvedSettings, name: &str) -> Option<u16> {
    settings.int_if_set(name).and_then(|port| u16::try_from(port).ok())
}

const ADMIN_SERVER: &str = "admin.enableServer";
const METRICS_CLASS: &str = "metricsProvider.className";
const PROMETHEUS_PROVIDER: &str =
    "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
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
