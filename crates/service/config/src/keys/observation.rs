//! Keys for the admin server, metrics and diagnostics.

use super::Disposition::{Honoured, Inert};
use super::Fallback::{Derived, Is, Unset};
use super::Kind::{Address, Csv, LenientBool, Path, Secret, Text};
use super::Unit::{Count, Milliseconds, Seconds};
use super::tls::FORMATS;
use super::{Key, NO_COMPONENT, PORT, any_int, ignored, ignored_unless, keys};

pub(super) const ROWS: &[Key] = keys! {
    Property "admin.enableServer" LenientBool, Is("false"), Honoured,
        "Whether the admin HTTP server runs; without this key any other admin.* turns it on";
    Property "admin.serverAddress" Address, Is("0.0.0.0"), Honoured, "Its address";
    Property "admin.serverPort" PORT, Is("8080"), Honoured, "Its port";
    Property "admin.commandURL" Text, Is("/commands"), Honoured, "Path of its commands";
    Property "admin.idleTimeout" any_int(Milliseconds), Is("30000"), Honoured,
        "An idle connection is closed after this time";
    Property "admin.httpVersion" any_int(Count), Is("11"),
        Inert("clients of HTTP/1.0 and 1.1 are served"), "Version of HTTP";
    Property "admin.portUnification" LenientBool, Is("false"), Honoured,
        "HTTP and HTTPS on one port";
    Property "admin.forceHttps" LenientBool, Is("false"), Honoured, "HTTPS only";
    Property "admin.needClientAuth" LenientBool, Is("false"), Honoured,
        "Clients with TLS need a certificate";
    Property "admin.rateLimiterIntervalInMS" any_int(Milliseconds), Is("300000"), Honoured,
        "Time between two restores; a thousandth of it between two snapshots";
    Property "admin.snapshot.enabled" LenientBool, Is("true"), Honoured,
        "Whether snapshots can be fetched";
    Property "admin.restore.enabled" LenientBool, Is("true"), Honoured,
        "Whether snapshots can be restored";
    Own "quorate.http.tokenFile" Path, Unset, Honoured,
        "File with bearer tokens; the admin server and the metrics port require one of them";
    Own "quorate.http.allowedHosts" Csv, Unset, Honoured,
        "Further names that these ports accept in the Host and Origin headers";
    Own "metricsProvider.className" Text, Is("org.apache.zookeeper.metrics.impl.DefaultMetricsProvider"),
        Honoured, "Class that publishes the metrics: there is one with a port, for Prometheus";
    Own "metricsProvider.httpHost" Address, Is("0.0.0.0"), Honoured, "Address for Prometheus";
    Own "metricsProvider.httpPort" PORT, Derived("7000 without httpsPort"), Honoured,
        "Port for Prometheus";
    Own "metricsProvider.httpsPort" PORT, Unset, Honoured, "TLS port for Prometheus";
    Own "metricsProvider.exportJvmInfo" LenientBool, Is("true"), Honoured,
        "Publishes figures of the process";
    Own "metricsProvider.prometheusMetricsSummaryRotateSeconds" any_int(Seconds), Is("60"),
        Honoured, "Window of the summaries' quantiles";
    Own "metricsProvider.workerShutdownTimeoutMs" any_int(Milliseconds), Is("1000"),
        Inert(NO_QUEUE), "Wait for its threads at the end";
    Own "metricsProvider.numWorkerThreads" any_int(Count), Is("10"), Inert(NO_QUEUE),
        "Threads of the provider; deprecated";
    Own "metricsProvider.maxQueueSize" any_int(Count), Is("1000000"), Inert(NO_QUEUE),
        "Queue of the provider; deprecated";
    Own "metricsProvider.ssl.keyStore.location" Text, Unset, Honoured,
        "File with the certificate and its key";
    Own "metricsProvider.ssl.keyStore.password" Secret, Unset, Honoured,
        "Password of the key store";
    Own "metricsProvider.ssl.keyStore.type" FORMATS, Unset, Honoured,
        "Format of the key store, else by its extension";
    Own "metricsProvider.ssl.trustStore.location" Text, Unset, Honoured,
        "File with the trusted certificates";
    Own "metricsProvider.ssl.trustStore.password" Secret, Unset, Honoured,
        "Password of the trust store";
    Own "metricsProvider.ssl.trustStore.type" FORMATS, Unset, Honoured,
        "Format of the trust store, else by its extension";
    Own "metricsProvider.ssl.need.client.auth" LenientBool, Is("true"), Honoured,
        "Clients need a certificate";
    Own "metricsProvider.ssl.want.client.auth" LenientBool, Is("true"), Honoured,
        "Clients are asked for a certificate";
    Own "metricsProvider.ssl.enabledProtocols" Csv, Unset, Honoured, "Versions of TLS";
    Own "metricsProvider.ssl.ciphersuites" Csv, Unset, Honoured, "Cipher suites, by Java's names";
    Own "metricsProvider.*" Text, Unset, ignored(NO_COMPONENT), "What the provider defines";
    Property "messageTracker.Enabled" LenientBool, Is("false"),
        ignored_unless("false", NO_COMPONENT), "Keeps the last messages between servers";
    Property "messageTracker.BufferSize" any_int(Count), Is("10"), ignored(NO_COMPONENT),
        "How many messages it keeps";
    Property "pathStats.enabled" LenientBool, Is("false"), ignored_unless("false", NO_COMPONENT),
        "Counts requests by path";
    Property "pathStats.slotCapacity" any_int(Count), Is("60"), ignored(NO_COMPONENT),
        "Slots of the counts";
    Property "pathStats.slotDuration" any_int(Seconds), Is("15"), ignored(NO_COMPONENT),
        "Time of a slot";
    Property "pathStats.maxDepth" any_int(Count), Is("6"), ignored(NO_COMPONENT),
        "Depth of the counted paths";
    Property "pathStats.sampleRate" Text, Is("0.1"), ignored(NO_COMPONENT),
        "Part of the requests that is counted";
    Property "pathStats.initialDelay" any_int(Seconds), Is("5"), ignored(NO_COMPONENT),
        "Time before the first report";
    Property "pathStats.delay" any_int(Seconds), Is("5"), ignored(NO_COMPONENT),
        "Time between reports";
    Property "pathStats.topPathMax" any_int(Count), Is("20"), ignored(NO_COMPONENT),
        "Paths in a report";
};

const NO_QUEUE: &str = "metrics are counted where they arise, and wait in no queue";
