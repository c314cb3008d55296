//! Keys for the admin server, metrics and diagnostics.

use super::DefaultValue::{Derived, Is, Unset};
use super::KeySupport::{Honoured, Inert};
use super::Unit::{Count, Milliseconds, Seconds};
use super::ValueType::{Address, Csv, LenientBool, Path, Secret, Text};
use super::tls::STORE_FORMATS;
use super::{KeyDefinition, NO_COMPONENT, PORT, ignored, ignored_unless, int_or_off, keys};

pub(super) const ROWS: &[KeyDefinition] = keys! {
    Property "admin.enableServer" LenientBool, Is("false"), Honoured,
        "Enables the admin HTTP server; if unset, any other admin.* key enables it";
    Property "admin.serverAddress" Address, Is("0.0.0.0"), Honoured, "Address of the admin server";
    Property "admin.serverPort" PORT, Is("8080"), Honoured, "Port of the admin server";
    Property "admin.commandURL" Text, Is("/commands"), Honoured, "URL path of the admin commands";
    Property "admin.idleTimeout" int_or_off(Milliseconds), Is("30000"), Honoured,
        "An idle connection is closed after this time";
    Property "admin.httpVersion" int_or_off(Count), Is("11"),
        Inert("HTTP/1.0 and 1.1 are both served"), "HTTP version";
    Property "admin.portUnification" LenientBool, Is("false"), Honoured,
        "HTTP and HTTPS on one port";
    Property "admin.forceHttps" LenientBool, Is("false"), Honoured, "HTTPS only";
    Property "admin.needClientAuth" LenientBool, Is("false"), Honoured,
        "Requires a certificate from TLS clients";
    Property "admin.rateLimiterIntervalInMS" int_or_off(Milliseconds), Is("300000"), Honoured,
        "Minimum time between restores; a thousandth of it applies between snapshots";
    Property "admin.snapshot.enabled" LenientBool, Is("true"), Honoured,
        "Whether snapshots can be fetched";
    Property "admin.restore.enabled" LenientBool, Is("true"), Honoured,
        "Whether snapshots can be restored";
    Own "quorate.http.tokenFile" Path, Unset, Honoured,
        "File with bearer tokens; the admin server and the metrics port require one of them";
    Own "quorate.http.allowedHosts" Csv, Unset, Honoured,
        "Additional names that these ports accept in the Host and Origin headers";
    Own "quorate.zookeeperLogLayout" LenientBool, Is("false"), Honoured,
        "Writes the log and the audit log in ZooKeeper's layout, for log shippers";
    Own "quorate.jmxExporterNames" LenientBool, Is("false"), Honoured,
        "Opens the port for Prometheus, and adds the JMX exporter's zookeeper_* metrics to it";
    Own "metricsProvider.className" Text, Is("org.apache.zookeeper.metrics.impl.DefaultMetricsProvider"),
        Honoured, "Class that publishes the metrics; only the Prometheus class opens a port";
    Own "metricsProvider.httpHost" Address, Is("0.0.0.0"), Honoured, "Address for Prometheus";
    Own "metricsProvider.httpPort" PORT, Derived("7000 without httpsPort"), Honoured,
        "Port for Prometheus";
    Own "metricsProvider.httpsPort" PORT, Unset, Honoured, "TLS port for Prometheus";
    Own "metricsProvider.exportJvmInfo" LenientBool, Is("true"), Honoured,
        "Publishes process metrics";
    Own "metricsProvider.prometheusMetricsSummaryRotateSeconds" int_or_off(Seconds), Is("60"),
        Honoured, "Time window for the quantiles of summaries";
    Own "metricsProvider.workerShutdownTimeoutMs" int_or_off(Milliseconds), Is("1000"),
        Inert(NO_QUEUE), "Shutdown timeout of the provider's threads";
    Own "metricsProvider.numWorkerThreads" int_or_off(Count), Is("10"), Inert(NO_QUEUE),
        "Threads of the provider; deprecated";
    Own "metricsProvider.maxQueueSize" int_or_off(Count), Is("1000000"), Inert(NO_QUEUE),
        "Queue size of the provider; deprecated";
    Own "metricsProvider.ssl.keyStore.location" Text, Unset, Honoured,
        "File with the certificate and its key";
    Own "metricsProvider.ssl.keyStore.password" Secret, Unset, Honoured,
        "Password of the key store";
    Own "metricsProvider.ssl.keyStore.type" STORE_FORMATS, Unset, Honoured,
        "Format of the key store; by default taken from its extension";
    Own "metricsProvider.ssl.trustStore.location" Text, Unset, Honoured,
        "File with the trusted certificates";
    Own "metricsProvider.ssl.trustStore.password" Secret, Unset, Honoured,
        "Password of the trust store";
    Own "metricsProvider.ssl.trustStore.type" STORE_FORMATS, Unset, Honoured,
        "Format of the trust store; by default taken from its extension";
    Own "metricsProvider.ssl.need.client.auth" LenientBool, Is("true"), Honoured,
        "Requires a client certificate";
    Own "metricsProvider.ssl.want.client.auth" LenientBool, Is("true"), Honoured,
        "Requests a client certificate";
    Own "metricsProvider.ssl.enabledProtocols" Csv, Unset, Honoured, "TLS versions";
    Own "metricsProvider.ssl.ciphersuites" Csv, Unset, Honoured,
        "Cipher suites, by their Java names";
    Own "metricsProvider.*" Text, Unset, ignored(NO_COMPONENT), "Provider-specific settings";
    Property "messageTracker.Enabled" LenientBool, Is("false"),
        ignored_unless("false", NO_COMPONENT), "Keeps the last messages between servers";
    Property "messageTracker.BufferSize" int_or_off(Count), Is("10"), ignored(NO_COMPONENT),
        "Number of messages to keep";
    Property "pathStats.enabled" LenientBool, Is("false"), ignored_unless("false", NO_COMPONENT),
        "Counts requests by path";
    Property "pathStats.slotCapacity" int_or_off(Count), Is("60"), ignored(NO_COMPONENT),
        "Number of time slots for the counts";
    Property "pathStats.slotDuration" int_or_off(Seconds), Is("15"), ignored(NO_COMPONENT),
        "Duration of a slot";
    Property "pathStats.maxDepth" int_or_off(Count), Is("6"), ignored(NO_COMPONENT),
        "Depth of the counted paths";
    Property "pathStats.sampleRate" Text, Is("0.1"), ignored(NO_COMPONENT),
        "Fraction of requests that is sampled";
    Property "pathStats.initialDelay" int_or_off(Seconds), Is("5"), ignored(NO_COMPONENT),
        "Time before the first report";
    Property "pathStats.delay" int_or_off(Seconds), Is("5"), ignored(NO_COMPONENT),
        "Time between reports";
    Property "pathStats.topPathMax" int_or_off(Count), Is("20"), ignored(NO_COMPONENT),
        "Number of paths in a report";
};

const NO_QUEUE: &str = "metrics are updated in place, without a queue";
