//! The typed configuration of a server. Names in parentheses are the keys of `zoo.cfg`.
//!
//! A `Config` built by [`crate::ConfigSources`] has passed all validation. Its fields are public so
//! that a test or benchmark can change them; such changes are not validated. Times are `Duration`s,
//! sizes are in bytes, and `None` means "off" or "no limit".

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use crate::sources::ConfigSources;

mod audit;
mod ensemble;
mod sasl;
mod tls;
mod web;

pub use audit::AuditLogConfig;
pub use ensemble::{
    ConfigFilePaths, EngineSettings, EnsembleConfig, EnsembleTimeouts, TotemUdpConfig,
};
pub use sasl::{
    AcceptedPeerCredentials, ClientKerberosConfig, MemberSaslConfig, OptionalAclSchemes,
    OwnSaslCredentials, SaslConfig, UserPasswords,
};
pub use tls::{QuorumTlsMode, TlsConfig, TlsEndpointConfig};
pub use web::{AdminServerConfig, HttpAccessControl, HttpConfig, HttpTlsMode, MetricsServerConfig};

/// The configuration of a server.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The data directories, and how logs and snapshots are written.
    pub storage: StorageConfig,
    /// The address and port for clients.
    pub listen: ClientListener,
    /// The tick and the range of session timeouts.
    pub sessions: SessionTimeouts,
    /// Limits on sizes, connections and requests, and what happens when they are exceeded.
    pub limits: Limits,
    /// Client authentication, and whether ACLs are checked.
    pub auth: ClientAuthConfig,
    /// The enabled four-letter words.
    pub words: EnabledFourLetterWords,
    /// Whether clients on this machine may also use the words that the console needs. That is so
    /// for a standalone server without a file and without a whitelist.
    pub has_local_console: bool,
    /// How empty containers are found and deleted.
    pub containers: ContainerReaperConfig,
    /// Optional features of the service.
    pub features: Features,
    /// TLS: for clients and between servers.
    pub tls: TlsConfig,
    /// SASL authentication, of clients and between servers.
    pub logins: SaslConfig,
    /// The HTTP ports: the admin server and the metrics.
    pub web: HttpConfig,
    /// The audit log.
    pub audit: AuditLogConfig,
    /// Whether text logs have ZooKeeper's layout (`quorate.zookeeperLogLayout`).
    pub has_zookeeper_log_layout: bool,
    /// The ensemble's members and replication settings; `None` for a standalone server.
    pub ensemble: Option<EnsembleConfig>,
}

impl Default for Config {
    /// The configuration that `quorate serve` uses if it is given no file, flag or option: port
    /// 2181 on loopback, data in `./quorate-data`, and otherwise ZooKeeper's defaults.
    fn default() -> Self {
        ConfigSources::new().config().expect("the table's defaults pass every check").config
    }
}

/// The data directories, and how logs and snapshots are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageConfig {
    /// The directory that contains `myid` and, under `version-2`, the snapshots (`dataDir`).
    pub data_dir: PathBuf,
    /// The directory that contains the transaction logs, under `version-2` (`dataLogDir`). If it is
    /// on a dedicated disk, an fsync does not wait for snapshot writes.
    pub data_log_dir: PathBuf,
    /// Whether missing directories are created (`datadir.autocreate`). Turn this off if the
    /// directories are on a mounted volume. If the mount is ever missing, the server then refuses
    /// to start instead of creating a new database.
    pub dir_autocreate: bool,
    /// Whether a server without data starts as a new server with an empty tree (`db.autocreate`).
    /// If false, a new server needs a file named `initialize` in the log directory; the file is
    /// valid for one start. A member that has no data and no such file may have lost its disk, so
    /// it does not vote until it has synchronized with a leader.
    pub database_autocreate: bool,
    /// Whether logs are replayed even if there is no snapshot (`snapshot.trust.empty`). Otherwise a
    /// missing snapshot is treated as data loss, and the server refuses to start.
    pub trust_empty_snapshot: bool,
    /// The maximum number of transactions between snapshots, at least 2 (`snapCount`). For each
    /// snapshot, the server picks a random number between half of this value and the full value, so
    /// that members do not take snapshots simultaneously. A larger value means fewer disk writes
    /// and a longer replay at startup.
    pub snapshot_after_txns: u32,
    /// The maximum number of log bytes between snapshots (`snapSizeLimitInKb`). A snapshot is taken
    /// when either this limit or `snapshot_after_txns` is reached.
    pub snapshot_after_log_bytes: Option<u64>,
    /// The compression of new snapshots (`snapshot.compression.method`).
    pub snapshot_compression: SnapshotCompression,
    /// Whether snapshots record the last applied zxid (`serializeLastProcessedZxid.enabled`).
    pub snapshot_last_zxid: bool,
    /// Whether the server computes and stores a digest of the tree and compares it with the digests
    /// of other members (`digest.enabled`). This detects members whose trees have diverged.
    pub digest: bool,
    /// Whether the transaction that ends a session lists the ephemeral nodes that it deletes
    /// (`closeSessionTxn.enabled`).
    pub close_session_lists_paths: bool,
    /// The size above which the log rolls over to a new file (`txnLogSizeLimitInKb`). With `None`
    /// it rolls over only at snapshots.
    pub log_roll_bytes: Option<u64>,
    /// How many bytes of a log file are preallocated at a time (`preAllocSize`). An fsync is faster
    /// if the file length does not change. `None` disables preallocation.
    pub log_preallocate_bytes: Option<u64>,
    /// How many committed transactions are kept in memory for lagging members, at least 500
    /// (`commitLogCount`). The number should cover the writes made while a member restarts. A
    /// member that lags further receives transactions from the on-disk log, or a full snapshot.
    pub commit_log_txns: u32,
    /// Whether a write is acknowledged only after fsync (`forceSync`). If not, a machine crash
    /// loses acknowledged writes.
    pub force_sync: bool,
    /// An fsync that takes longer than this is logged (`fsync.warningthresholdms`).
    pub sync_warning: Duration,
    /// How many snapshots a purge retains, at least 3 (`autopurge.snapRetainCount`). The logs that
    /// those snapshots need are retained too.
    pub purge_keep_snapshots: u32,
    /// The interval between purges of old snapshots and logs (`autopurge.purgeInterval`). `None`
    /// disables purging.
    pub purge_interval: Option<Duration>,
}

/// The compression of new snapshots. A snapshot's file extension determines how it is read, so this
/// setting can be changed at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotCompression {
    /// No compression.
    None,
    /// gzip, extension `gz`.
    Gzip,
    /// snappy-java's stream, extension `snappy`.
    Snappy,
}

/// The address and port for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientListener {
    /// Whether the port accepts plaintext, TLS or both.
    pub tls_mode: TlsMode,
    /// A host name, or an IP address without brackets; `None` listens on all addresses of the
    /// machine.
    pub address: Option<String>,
    /// The TCP port; 0 selects any free port.
    pub port: u16,
    /// The listen backlog: how many connections the OS queues until the server accepts them
    /// (`clientPortListenBacklog`). `None` uses the server's default.
    pub backlog: Option<u32>,
    /// Whether TCP keepalive is enabled on client connections.
    pub tcp_keepalive: bool,
}

/// Whether a port accepts plaintext, TLS or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// Plain text.
    Plain,
    /// TLS.
    Tls,
    /// Plaintext or TLS, at each client's choice (`client.portUnification`).
    Both,
}

/// The tick and the range of session timeouts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionTimeouts {
    /// The time unit of several timeouts, at least 1 ms (`tickTime`). It must be the same on all
    /// members.
    pub tick: Duration,
    /// The shortest session timeout granted to a client (`minSessionTimeout`). If it is too short,
    /// an election or a client pause expires the session.
    pub timeout_min: Duration,
    /// The longest session timeout granted to a client, from `timeout_min` to 2147483647 ms
    /// (`maxSessionTimeout`). The ephemeral nodes of a dead client can remain for this long.
    pub timeout_max: Duration,
}

/// Limits on what connections hold. Sizes are in bytes. The server derives those that are `None`
/// from its memory budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionResourceLimits {
    /// The watches of all connections (`quorate.maxWatchBytes`).
    pub watch_bytes: Option<u64>,
    /// The watches of one connection (`quorate.maxWatchBytesPerSession`).
    pub session_watch_bytes: Option<u64>,
    /// The buffers of all connections (`quorate.maxBufferBytes`).
    pub buffer_bytes: Option<u64>,
    /// The unread output of one connection (`quorate.maxUnreadBytes`).
    pub unread_bytes: Option<u64>,
    /// One reply (`quorate.maxReplyBytes`).
    pub reply_bytes: Option<u64>,
    /// The unanswered writes of all connections (`quorate.maxInFlightBytes`).
    pub in_flight_bytes: Option<u64>,
    /// The number of identities of one connection (`quorate.maxIdentities`).
    pub identities: u32,
    /// The encoded identities of one connection (`quorate.maxIdentityBytes`).
    pub identity_bytes: u32,
    /// The number of abandoned sessions of one address (`quorate.maxAbandonedSessions`).
    pub abandoned_sessions: u32,
}

/// Limits on sizes, connections and requests, and what happens when they are exceeded.
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// The memory that the server may use (`quorate.memoryBudget`). With `None`, the server derives
    /// it from the system's limits.
    pub memory_budget_bytes: Option<u64>,
    /// The limits on what clients store in the tree.
    pub writes: WriteLimits,
    /// What connections may hold.
    pub held: ConnectionResourceLimits,
    /// The maximum number of connections from one IP address (`maxClientCnxns`). Clients behind the
    /// same proxy or NAT share an address.
    pub connections_per_address: Option<u32>,
    /// The maximum total number of connections (`maxCnxns`). With `None` only the open file limit
    /// applies.
    pub connections: Option<u32>,
    /// How long a connection may stay open before it has a session (`nio.sessionlessCnxnTimeout`).
    pub sessionless_timeout: Duration,
    /// The largest frame that a client may send (`jute.maxbuffer`). The server closes a connection
    /// that sends a larger one. Set the same limit on all members and clients.
    pub frame_size_max_bytes: u32,
    /// How much larger than a frame a stored record may be, at least 1024
    /// (`jute.maxbuffer.extrasize`). A transaction is larger than the request it was created from.
    pub record_size_extra_bytes: u32,
    /// The limit on requests in flight (`globalOutstandingLimit`). Above the limit, the server
    /// reads only from connections that have no request in flight.
    pub outstanding_requests_max: u32,
    /// A request above this size counts as large (`largeRequestThreshold`). With `None`, no request
    /// counts as large.
    pub large_request_threshold_bytes: Option<u32>,
    /// The maximum total size of large requests in flight (`largeRequestMaxBytes`). If a request
    /// would exceed it, the server closes that request's connection.
    pub large_requests_max_bytes: u32,
    /// A write that has waited longer than this is not started, and its client gets an error
    /// (`throttled_op_wait_time`). `None` disables the limit.
    pub throttled_request_wait: Option<Duration>,
    /// Backpressure: when the server stops reading from all connections, and how it handles
    /// requests of disconnected clients.
    pub requests: RequestThrottle,
    /// The rate limit for new sessions.
    pub connection_throttle: ConnectionThrottle,
}

/// The limits on what clients store in the tree, in bytes. The server derives those that are `None`
/// from its memory budget.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteLimits {
    /// The memory of the tree (`quorate.maxTreeBytes`).
    pub tree_bytes: Option<u64>,
    /// One encoded ACL (`quorate.maxAclBytes`).
    pub acl_bytes: u64,
    /// The ephemeral znodes of one session (`quorate.maxEphemeralBytesPerSession`).
    pub session_ephemeral_bytes: Option<u64>,
    /// The ephemeral znodes of all sessions (`quorate.maxEphemeralBytes`).
    pub ephemeral_bytes: Option<u64>,
    /// The work of writes in flight beyond their own size (`quorate.maxExtraWorkBytes`).
    pub extra_work_bytes: Option<u64>,
}

/// Backpressure for when the whole server has too many requests in flight.
///
/// Unlike [`Limits::outstanding_requests_max`], this also stalls connections that have no request
/// in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestThrottle {
    /// Once this many requests are in flight, the server stops reading from any connection
    /// (`request_throttle_max_requests`).
    pub requests_max: Option<u32>,
    /// How long a stalled connection waits before checking again (`request_throttle_stall_time`).
    pub stall: Duration,
    /// Whether the server drops a stale request and closes its connection
    /// (`request_throttle_drop_stale`). Otherwise the server only counts the request.
    pub drop_stale: bool,
    /// Whether a waiting request becomes stale when its client closes the connection
    /// (`request_stale_connection_check`).
    pub stale_without_connection: bool,
}

/// A token bucket that limits the rate of new and renewed sessions. It spreads the load when all
/// clients reconnect at once, for example after a network failure.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectionThrottle {
    /// The bucket's capacity: how many tokens a burst of clients may use at once. `None` disables
    /// the throttle.
    pub tokens: Option<u32>,
    /// The time between two refills.
    pub fill_time: Duration,
    /// How many tokens a refill adds. Divided by `fill_time`, this is the sustainable rate.
    pub fill_count: u32,
    /// The minimum time between changes of the drop probability. `None` disables random dropping of
    /// connections.
    pub freeze_time: Option<Duration>,
    /// How much the drop probability rises when there were too few tokens, 0 to 1.
    pub drop_increase: f64,
    /// How much the drop probability falls when there are enough tokens again, 0 to 1.
    pub drop_decrease: f64,
    /// A threshold from 0 to 1. The drop probability falls as long as the used fraction of the
    /// bucket is at most this threshold.
    pub decrease_ratio: f64,
    /// Whether the next three weights apply. Otherwise each session costs one token.
    pub weights: bool,
    /// The cost of a new global session.
    pub global_session_tokens: u32,
    /// The cost of resuming a session on a new connection.
    pub renewed_session_tokens: u32,
    /// The cost of a new local session.
    pub local_session_tokens: u32,
}

/// Client authentication, and whether ACLs are checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientAuthConfig {
    /// Whether ACL checks are skipped, so that every client may do everything (`skipACL`).
    pub skip_acl: bool,
    /// Whether clients can authenticate with name and password (scheme `digest`).
    pub digest: bool,
    /// The hash algorithm of the `digest` scheme. It must be the same on all members and clients,
    /// because ACLs contain hashes.
    pub digest_algorithm: DigestAlgorithm,
    /// The identity of the superuser, in the form `super:hash`; `None` for no superuser. The
    /// superuser bypasses all ACLs.
    pub super_digest: Option<Secret>,
    /// A connection must authenticate with one of these schemes before it may do anything else
    /// (`enforce.auth.schemes`). Never empty. With `None` authentication is optional.
    pub required_schemes: Option<BTreeSet<String>>,
    /// The schemes that are available only if configured.
    pub further_schemes: OptionalAclSchemes,
}

/// The hash algorithm of the `digest` scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigestAlgorithm {
    /// MD5.
    Md5,
    /// SHA-1, the default.
    Sha1,
    /// SHA-224.
    Sha224,
    /// SHA-256.
    Sha256,
    /// SHA-384.
    Sha384,
    /// SHA-512.
    Sha512,
    /// SHA-512/224.
    Sha512_224,
    /// SHA-512/256.
    Sha512_256,
    /// SHA3-224.
    Sha3_224,
    /// SHA3-256.
    Sha3_256,
    /// SHA3-384.
    Sha3_384,
    /// SHA3-512.
    Sha3_512,
}

/// A string that `Debug` redacts, so that it cannot leak into logs.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a secret string.
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(text)
    }

    /// Returns the secret. Do not log it.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(***)")
    }
}

/// The enabled four-letter words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EnabledFourLetterWords {
    /// Every word that the server knows.
    All,
    /// The configured words, plus `srvr`. The set may include unknown words.
    Only(BTreeSet<String>),
}

impl EnabledFourLetterWords {
    /// Whether this word is enabled.
    #[must_use]
    pub fn allow(&self, word: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(words) => words.contains(word),
        }
    }
}

/// How empty containers are found and deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerReaperConfig {
    /// The interval between checks for empty containers.
    pub check_interval: Duration,
    /// The maximum number of deletions per minute. The limit keeps deletions from delaying client
    /// writes.
    pub deletions_per_minute_max: u32,
    /// A container that never had a child is deleted after this time; `None` keeps it.
    pub never_used_after: Option<Duration>,
}

/// Optional features of the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Features {
    /// Whether clients can create TTL nodes (`extendedTypesEnabled`). It must be the same on all
    /// members, because it changes how a node's owner field is interpreted.
    pub extended_types: bool,
    /// Whether the owner field of TTL nodes is interpreted in the format of ZooKeeper 3.5.3
    /// (`emulate353TTLNodes`).
    pub ttl_of_353: bool,
    /// Whether writes beyond a hard quota are refused (`enforceQuota`); otherwise they are only
    /// logged.
    pub enforce_quota: bool,
    /// Whether clients can reconfigure the running ensemble (`reconfigEnabled`).
    pub reconfig: bool,
    /// Whether a member without a quorum serves reads to clients that accept a read-only server
    /// (`readonlymode.enabled`). This also enables the four-letter word `isro`.
    pub read_only_mode: bool,
    /// Whether reads in an ensemble are linearizable unless the session requests otherwise
    /// (`quorate.reads`). Each read then costs a round trip to a quorum, or to the leader if it
    /// holds a lease.
    pub linearizable_reads: bool,
}
