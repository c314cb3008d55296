//! Builds the typed configuration from the settings: derives values, applies minimums, and runs the
//! checks that involve more than one key.
//!
//! Every configuration key that the key table marks as `Honoured` is read here exactly once. The
//! rules are ZooKeeper's: session timeouts are derived from the tick, counts that are too small are
//! raised to their minimum, and logs go to the data directory unless `dataLogDir` is set.

mod access;
mod audit;
mod implausible;
mod sasl;
mod tls;
mod web;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::directories;
use crate::ensemble::{self, ExternalInputs, OwnClientAddress};
use crate::error::{Error, SourceLocation};
use crate::model::{
    ClientListener, Config, ConnectionResourceLimits, ConnectionThrottle, ContainerReaperConfig,
    EnabledFourLetterWords, Features, Limits, RequestThrottle, SessionTimeouts,
    SnapshotCompression, StorageConfig, TlsMode,
};
use crate::settings::{ResolvedSettings, millis};

/// Builds the configuration. Errors are collected in `settings`.
pub(crate) fn build_config(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
) -> Config {
    let file = outside.must_be_complete.as_ref();
    let storage = build_storage(settings, outside);
    let (clients, ensemble) = ensemble::read_ensemble(settings, outside, &storage.data_dir);
    settings.mark_ensemble_member();
    let (listen, second) = client_ports(settings, clients, file);
    let config = Config {
        storage,
        listen,
        sessions: build_session_timeouts(settings),
        limits: build_limits(settings),
        auth: access::build_auth(settings),
        words: four_letter_words(settings),
        has_local_console: ensemble.is_none()
            && outside.static_file.is_none()
            && !settings.is_mentioned("4lw.commands.whitelist"),
        has_zookeeper_log_layout: settings.bool("quorate.zookeeperLogLayout"),
        containers: ContainerReaperConfig {
            check_interval: settings.millis("znode.container.checkIntervalMs"),
            deletions_per_minute_max: settings.count("znode.container.maxPerMinute"),
            never_used_after: settings.millis_unless_off("znode.container.maxNeverUsedIntervalMs"),
        },
        features: Features {
            extended_types: settings.bool("extendedTypesEnabled"),
            ttl_of_353: settings.bool("emulate353TTLNodes"),
            enforce_quota: settings.bool("enforceQuota"),
            reconfig: settings.bool("reconfigEnabled"),
            read_only_mode: settings.bool("readonlymode.enabled"),
            linearizable_reads: settings.text("quorate.reads").as_deref() == Some("linearizable"),
        },
        tls: tls::build_tls(settings, second, ensemble.is_some()),
        logins: sasl::build_sasl(settings, outside, ensemble.is_some()),
        web: web::build_http(settings),
        audit: audit::build_audit(settings),
        ensemble,
    };
    implausible::warn_of_implausible_values(settings, &config);
    config
}

fn build_storage(settings: &mut ResolvedSettings, outside: &ExternalInputs<'_>) -> StorageConfig {
    let data_dir = data_dir(settings, outside);
    let data_log_dir = data_log_dir(settings, outside, &data_dir);
    let compression = settings.text("snapshot.compression.method");
    let interval = settings.interval("autopurge.purgeInterval");
    StorageConfig {
        data_dir,
        data_log_dir,
        dir_autocreate: settings.bool("datadir.autocreate"),
        database_autocreate: settings.bool("db.autocreate"),
        trust_empty_snapshot: settings.bool("snapshot.trust.empty"),
        snapshot_after_txns: count_at_least(settings, "snapCount", SNAP_COUNT_MIN),
        snapshot_after_log_bytes: settings.kib_unless_off("snapSizeLimitInKb"),
        snapshot_compression: match compression.as_deref() {
            Some("gz") => SnapshotCompression::Gzip,
            Some("snappy") => SnapshotCompression::Snappy,
            Some(_) | None => SnapshotCompression::None,
        },
        snapshot_last_zxid: settings.bool("serializeLastProcessedZxid.enabled"),
        digest: settings.bool("digest.enabled"),
        close_session_lists_paths: settings.bool("closeSessionTxn.enabled"),
        log_roll_bytes: settings.kib_unless_off("txnLogSizeLimitInKb"),
        log_preallocate_bytes: settings.kib_unless_off("preAllocSize"),
        commit_log_txns: count_at_least(settings, "commitLogCount", COMMIT_LOG_COUNT_MIN),
        force_sync: settings.bool("forceSync"),
        sync_warning: settings.millis("fsync.warningthresholdms"),
        purge_keep_snapshots: count_at_least(
            settings,
            "autopurge.snapRetainCount",
            RETAIN_COUNT_MIN,
        ),
        purge_interval: Some(interval).filter(|interval| !interval.is_zero()),
    }
}

fn data_dir(settings: &mut ResolvedSettings, outside: &ExternalInputs<'_>) -> PathBuf {
    if let Some(path) =
        directories::resolve_directory(settings, "dataDir", outside.inspect_directory)
    {
        return path;
    }
    if let Some(file) = &outside.must_be_complete
        && !settings.is_mentioned("dataDir")
    {
        report_missing_key(
            settings,
            file,
            "dataDir",
            "a path, such as dataDir=/var/lib/zookeeper".to_owned(),
        );
    }
    PathBuf::from(DATA_DIR_DEFAULT)
}

/// Resolves the transaction log directory. If `dataDir` and `dataLogDir` are two names for the same
/// directory, `dataLogDir` is treated as unset: logs and snapshots are found either way, and the
/// server locks the directory only once.
fn data_log_dir(
    settings: &mut ResolvedSettings,
    outside: &ExternalInputs<'_>,
    data_dir: &Path,
) -> PathBuf {
    let named = directories::resolve_directory(settings, "dataLogDir", outside.inspect_directory);
    let other = named.filter(|dir| {
        (outside.inspect_directory)(dir).path != (outside.inspect_directory)(data_dir).path
    });
    other.unwrap_or_else(|| data_dir.to_owned())
}

/// Returns the client ports. There are two if both a plaintext port and a TLS port are configured,
/// and otherwise one.
fn client_ports(
    settings: &mut ResolvedSettings,
    from_member: OwnClientAddress,
    file: Option<&Arc<str>>,
) -> (ClientListener, Option<ClientListener>) {
    let secure = secure_port(settings);
    let is_in_file = settings.is_mentioned("clientPort");
    if let Some(file) = file.filter(|_| !is_in_file) {
        report_missing_client_port(settings, &from_member, file);
    }
    match secure {
        // The TLS port can be the only port, but that requires a configuration file. Without a
        // file, the default plaintext port is always opened.
        Some(secure)
            if file.is_some() && !is_in_file && from_member == OwnClientAddress::Unspecified =>
        {
            (secure, None)
        }
        secure => (plain_port(settings, from_member), secure),
    }
}

/// Reports a missing `clientPort`, unless a TLS port is set or this server's `server.N` line has a
/// client port.
fn report_missing_client_port(
    settings: &mut ResolvedSettings,
    from_member: &OwnClientAddress,
    file: &Arc<str>,
) {
    if settings.setting("clientPortAddress").is_some() {
        let allowed = "an address together with clientPort";
        settings.reject_key("clientPortAddress", "clientPort is not set", allowed);
    } else if *from_member == OwnClientAddress::Unspecified
        && !settings.is_mentioned("secureClientPort")
    {
        report_missing_key(
            settings,
            file,
            "clientPort",
            "a port, such as clientPort=2181".to_owned(),
        );
    }
}

fn plain_port(settings: &mut ResolvedSettings, from_member: OwnClientAddress) -> ClientListener {
    let own_port = settings.int_if_set("clientPort").and_then(|port| u16::try_from(port).ok());
    let (address, port) = match from_member {
        OwnClientAddress::At(client) => (client.address, client.port),
        OwnClientAddress::Unspecified | OwnClientAddress::Invalid => {
            (settings.listen_address("clientPortAddress"), own_port.unwrap_or(CLIENT_PORT_DEFAULT))
        }
    };
    let mode = if settings.bool("client.portUnification") { TlsMode::Both } else { TlsMode::Plain };
    build_listener(settings, mode, address, port)
}

fn secure_port(settings: &mut ResolvedSettings) -> Option<ClientListener> {
    let port = settings.int_if_set("secureClientPort").and_then(|port| u16::try_from(port).ok());
    if port.is_none() && !settings.is_mentioned("secureClientPort") {
        let allowed = "an address together with secureClientPort";
        settings.reject_key("secureClientPortAddress", "secureClientPort is not set", allowed);
    }
    let address = settings.listen_address("secureClientPortAddress");
    Some(build_listener(settings, TlsMode::Tls, address, port?))
}

fn build_listener(
    settings: &ResolvedSettings,
    mode: TlsMode,
    address: Option<String>,
    port: u16,
) -> ClientListener {
    let address = address.map(|address| address.trim_matches(['[', ']']).to_owned());
    ClientListener {
        tls_mode: mode,
        address: address.filter(|address| !ensemble::is_wildcard_address(address)),
        port,
        backlog: settings.count_unless_off("clientPortListenBacklog"),
        tcp_keepalive: settings.bool("clientTcpKeepAlive"),
    }
}

fn build_session_timeouts(settings: &mut ResolvedSettings) -> SessionTimeouts {
    let tick_ms = settings.int("tickTime");
    let timeout_ms = |settings: &ResolvedSettings, name: &str, ticks: i64| {
        let set = settings.int_if_set(name).filter(|&ms| ms != -1);
        set.unwrap_or((tick_ms * ticks).min(i64::from(i32::MAX)))
    };
    let min_ms = timeout_ms(settings, "minSessionTimeout", SESSION_TICKS_MIN);
    let max_ms = timeout_ms(settings, "maxSessionTimeout", SESSION_TICKS_MAX);
    let is_max_set = settings.int_if_set("maxSessionTimeout").is_some_and(|ms| ms != -1);
    check_min_below_max(
        settings,
        ("minSessionTimeout", min_ms),
        ("maxSessionTimeout", max_ms),
        is_max_set,
    );
    SessionTimeouts {
        tick: millis(tick_ms),
        timeout_min: millis(min_ms),
        timeout_max: millis(max_ms),
    }
}

/// Checks that a minimum time does not exceed its maximum. The error is about the key of the
/// maximum if that is set, and otherwise about the key of the minimum.
pub(crate) fn check_min_below_max(
    settings: &mut ResolvedSettings,
    (min, min_ms): (&str, i64),
    (max, max_ms): (&str, i64),
    is_max_set: bool,
) {
    if min_ms > max_ms && is_max_set {
        let wrong = format!("less than {min}, which is {min_ms} milliseconds");
        settings.reject_key(max, &wrong, &format!("{min_ms} or more"));
    } else if min_ms > max_ms {
        let wrong = format!("greater than {max}, which is {max_ms} milliseconds");
        settings.reject_key(min, &wrong, &format!("{max_ms} or less"));
    }
}

fn build_limits(settings: &ResolvedSettings) -> Limits {
    let frame_size_max_bytes = settings.count("jute.maxbuffer");
    let extra = settings.int_if_set("jute.maxbuffer.extrasize");
    let extra = extra.map_or(frame_size_max_bytes, |extra| u32::try_from(extra).unwrap_or(0));
    Limits {
        memory_budget_bytes: settings.size_if_set("quorate.memoryBudget"),
        writes: crate::model::WriteLimits {
            tree_bytes: settings.size_if_set("quorate.maxTreeBytes"),
            acl_bytes: settings.int("quorate.maxAclBytes").unsigned_abs(),
            session_ephemeral_bytes: settings.size_if_set("quorate.maxEphemeralBytesPerSession"),
            ephemeral_bytes: settings.size_if_set("quorate.maxEphemeralBytes"),
            extra_work_bytes: settings.size_if_set("quorate.maxExtraWorkBytes"),
        },
        held: ConnectionResourceLimits {
            watch_bytes: settings.size_if_set("quorate.maxWatchBytes"),
            session_watch_bytes: settings.size_if_set("quorate.maxWatchBytesPerSession"),
            buffer_bytes: settings.size_if_set("quorate.maxBufferBytes"),
            unread_bytes: settings.size_if_set("quorate.maxUnreadBytes"),
            reply_bytes: settings.size_if_set("quorate.maxReplyBytes"),
            in_flight_bytes: settings.size_if_set("quorate.maxInFlightBytes"),
            identities: settings.count("quorate.maxIdentities"),
            identity_bytes: settings.count("quorate.maxIdentityBytes"),
            abandoned_sessions: settings.count("quorate.maxAbandonedSessions"),
        },
        connections_per_address: settings.count_unless_off("maxClientCnxns"),
        connections: settings.count_unless_off("maxCnxns"),
        sessionless_timeout: settings.millis("nio.sessionlessCnxnTimeout"),
        frame_size_max_bytes,
        record_size_extra_bytes: extra.max(EXTRA_SIZE_MIN_BYTES),
        outstanding_requests_max: settings.count("globalOutstandingLimit"),
        large_request_threshold_bytes: settings.count_unless_off("largeRequestThreshold"),
        large_requests_max_bytes: settings.count("largeRequestMaxBytes"),
        throttled_request_wait: settings.millis_unless_off("throttled_op_wait_time"),
        requests: RequestThrottle {
            requests_max: settings.count_unless_off("request_throttle_max_requests"),
            stall: settings.millis("request_throttle_stall_time"),
            drop_stale: settings.bool("request_throttle_drop_stale"),
            stale_without_connection: settings.bool("request_stale_connection_check"),
        },
        connection_throttle: build_connection_throttle(settings),
    }
}

fn build_connection_throttle(settings: &ResolvedSettings) -> ConnectionThrottle {
    let freeze_ms = settings.int("connection_throttle_freeze_time");
    ConnectionThrottle {
        tokens: settings.count_unless_off("connection_throttle_tokens"),
        fill_time: settings.millis("connection_throttle_fill_time"),
        fill_count: settings.count("connection_throttle_fill_count"),
        freeze_time: (freeze_ms >= 0).then(|| millis(freeze_ms)),
        drop_increase: settings.ratio("connection_throttle_drop_increase"),
        drop_decrease: settings.ratio("connection_throttle_drop_decrease"),
        decrease_ratio: settings.ratio("connection_throttle_decrease_ratio"),
        weights: settings.bool("connection_throttle_weight_enabled"),
        global_session_tokens: settings.count("connection_throttle_global_session_weight"),
        renewed_session_tokens: settings.count("connection_throttle_renew_session_weight"),
        local_session_tokens: settings.count("connection_throttle_local_session_weight"),
    }
}

fn four_letter_words(settings: &ResolvedSettings) -> EnabledFourLetterWords {
    let mut words = split_csv(&settings.text("4lw.commands.whitelist").unwrap_or_default());
    if words.contains("*") {
        return EnabledFourLetterWords::All;
    }
    if settings.bool("readonlymode.enabled") {
        words.insert("isro".to_owned());
    }
    // Always enable `srvr`, because ZooKeeper's own scripts use it to get the status.
    words.insert("srvr".to_owned());
    EnabledFourLetterWords::Only(words)
}

fn split_csv(text: &str) -> BTreeSet<String> {
    text.split(',').map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Reads a count. A count below `min` is raised to `min`, with a warning.
fn count_at_least(settings: &mut ResolvedSettings, name: &str, min: u32) -> u32 {
    let count = settings.count(name);
    if count >= min {
        return count;
    }
    if let Some(setting) = settings.setting(name) {
        let (location, shown) = (setting.entry.at.clone(), &setting.entry.value);
        let text = format!("{name}={shown}: too small, using {min}");
        settings.warn(&location, text);
    }
    min
}

/// Reports that the file lacks a key.
pub(crate) fn report_missing_key(
    settings: &mut ResolvedSettings,
    file: &Arc<str>,
    key: &'static str,
    mut allowed: String,
) {
    if let Some((line, written)) = settings.misspelt.get(key) {
        allowed.push_str(&format!("; line {line} has {written}"));
    }
    let location = SourceLocation { source: Arc::clone(file), line: None };
    settings.errors.push(Error::Missing { at: location, key, allowed });
}

/// The client port when there is no configuration file.
const CLIENT_PORT_DEFAULT: u16 = 2181;
/// The data directory when there is no configuration file.
const DATA_DIR_DEFAULT: &str = "./quorate-data";
/// The default minimum session timeout, in ticks.
const SESSION_TICKS_MIN: i64 = 2;
/// The default maximum session timeout, in ticks.
const SESSION_TICKS_MAX: i64 = 20;
/// The minimum `snapCount`. A snapshot after every single transaction would leave no time for
/// anything else.
const SNAP_COUNT_MIN: u32 = 2;
/// The minimum number of retained snapshots. Fewer would leave too little to fall back on.
const RETAIN_COUNT_MIN: u32 = 3;
/// The minimum `commitLogCount`. With fewer transactions in memory, every learner would need a
/// snapshot.
const COMMIT_LOG_COUNT_MIN: u32 = 500;
/// The minimum `jute.maxbuffer.extrasize`. A stored record holds a header and a stat in addition to
/// its request, and this minimum leaves room for both.
const EXTRA_SIZE_MIN_BYTES: u32 = 1024;
