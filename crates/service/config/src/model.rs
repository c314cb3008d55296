//! The typed configuration of a server. Names in parentheses are the keys of `zoo.cfg`.
//!
//! A `Config` that [`crate::Sources`] has made has passed every check. Its fields are public, so a
//! test or a benchmark can change one afterwards; nothing checks it again. Times are `Duration`s,
//! sizes are in bytes, and `None` means "off" or "no limit".

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use crate::sources::Sources;

mod audit;
mod ensemble;
mod logins;
mod tls;
mod web;

pub use audit::Audit;
pub use ensemble::{Engine, Ensemble, Files, Times, Udp};
pub use logins::{FurtherSchemes, Kerberos, Logins, MemberGuests, MemberLogins, OwnLogin, Users};
pub use tls::{BetweenServers, Certificates, Tls};
pub use web::{Admin, Encryption, HttpAccess, MetricsPort, Web};

/// The configuration of a server.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The data folders, and how logs and snapshots are written.
    pub storage: Storage,
    /// The address and port for clients.
    pub listen: Listen,
    /// The tick, and the session timeouts that clients can get.
    pub sessions: Sessions,
    /// Limits on sizes, connections and requests, and what happens beyond them.
    pub limits: Limits,
    /// The authentication of clients, and whether access lists are checked.
    pub auth: Auth,
    /// The four-letter words that are answered.
    pub words: Words,
    /// How empty containers are found and deleted.
    pub containers: Containers,
    /// Optional features of the service.
    pub features: Features,
    /// TLS: for clients and between servers.
    pub tls: Tls,
    /// SASL logins: of clients and between servers.
    pub logins: Logins,
    /// The HTTP ports: the admin server and the metrics.
    pub web: Web,
    /// The audit log.
    pub audit: Audit,
    /// The other members, and how this server works with them; `None` for a standalone server.
    pub ensemble: Option<Ensemble>,
}

impl Default for Config {
    /// What `quorate serve` uses without any source: port 2181, data in `./quorate-data`, and
    /// otherwise ZooKeeper's defaults.
    fn default() -> Self {
        Sources::new().config().expect("the table's defaults pass every check").config
    }
}

/// The data folders, and how logs and snapshots are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Storage {
    /// The folder with `myid`, and with the snapshots in its `version-2` (`dataDir`).
    pub data_dir: PathBuf,
    /// The folder with the transaction logs in its `version-2` (`dataLogDir`). On a disk of its own
    /// a sync does not wait for the writing of snapshots.
    pub data_log_dir: PathBuf,
    /// Whether missing folders are created (`datadir.autocreate`). Turn it off where the folders
    /// are on a mounted volume: if the mount is missing, the server then refuses to start, and does
    /// not begin a new database beside it.
    pub dir_autocreate: bool,
    /// Whether a server without data is a new one, with an empty tree (`db.autocreate`). Otherwise
    /// that needs a file `initialize` in the folder of the logs, which counts once. Without it a
    /// member may have lost its disk, so it does not vote before it has synchronized with a leader.
    pub database_autocreate: bool,
    /// Whether logs are replayed although there is no snapshot (`snapshot.trust.empty`). Otherwise
    /// a missing snapshot counts as lost data, and the server refuses to start.
    pub trust_empty_snapshot: bool,
    /// A snapshot is taken after so many transactions at the latest, at least 2 (`snapCount`). The
    /// server draws a number between half of this and all of it each time, so that the members do
    /// not take theirs together. More transactions mean fewer writes, and a longer replay at a
    /// start.
    pub snapshot_after_txns: u32,
    /// The same limit in bytes of log (`snapSizeLimitInKb`); the limit that is reached first
    /// counts.
    pub snapshot_after_log_bytes: Option<u64>,
    /// The compression of new snapshots (`snapshot.compression.method`).
    pub snapshot_compression: SnapshotCompression,
    /// Whether snapshots carry the last zxid that was applied
    /// (`serializeLastProcessedZxid.enabled`).
    pub snapshot_last_zxid: bool,
    /// Whether the server computes a digest of the tree, stores it, and compares it with those of
    /// others (`digest.enabled`). It finds members whose trees differ.
    pub digest: bool,
    /// Whether the transaction that ends a session lists the ephemeral nodes that it deletes
    /// (`closeSessionTxn.enabled`).
    pub close_session_lists_paths: bool,
    /// When a log file is longer than this, a new one is begun (`txnLogSizeLimitInKb`). `None`
    /// begins new ones with snapshots only.
    pub log_roll_bytes: Option<u64>,
    /// By how many bytes a log file grows at a time (`preAllocSize`). Syncs are faster while the
    /// length of the file does not change. `None` reserves nothing.
    pub log_preallocate_bytes: Option<u64>,
    /// How many committed transactions stay in memory for members that are behind, at least 500
    /// (`commitLogCount`). Take what is written while a member restarts: a member that lacks more
    /// is sent a part of the log from the disk, or a whole snapshot.
    pub commit_log_txns: u32,
    /// Whether a write is acknowledged only once it is on the disk (`forceSync`). Without it a
    /// crash of the machine loses acknowledged writes.
    pub force_sync: bool,
    /// A sync that takes longer than this is logged (`fsync.warningthresholdms`).
    pub sync_warning: Duration,
    /// How many snapshots remain after a purge, at least 3 (`autopurge.snapRetainCount`). The logs
    /// that these need remain as well.
    pub purge_keep_snapshots: u32,
    /// The time between two purges of old snapshots and logs (`autopurge.purgeInterval`). `None`
    /// purges nothing.
    pub purge_interval: Option<Duration>,
}

/// The compression of new snapshots. The extension of a snapshot's name says how to read it, so
/// this can be changed at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotCompression {
    /// The snapshot is written as it is.
    None,
    /// gzip, extension `gz`.
    Gzip,
    /// snappy-java's stream, extension `snappy`.
    Snappy,
}

/// The address and port for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen {
    /// What clients speak there.
    pub speaks: Speaks,
    /// A host name, or an IP address without brackets; `None` listens on all addresses of the
    /// machine.
    pub address: Option<String>,
    /// The TCP port; 0 takes any free one.
    pub port: u16,
    /// How many new connections the system queues until the server accepts them
    /// (`clientPortListenBacklog`); `None` leaves it to the system.
    pub backlog: Option<u32>,
    /// Whether TCP keepalive is on for connections of clients.
    pub tcp_keepalive: bool,
}

/// What is spoken on a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Speaks {
    /// Plain text.
    Plain,
    /// TLS.
    Tls,
    /// Either, as each client likes (`client.portUnification`).
    Both,
}

/// The tick, and the session timeouts that clients can get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sessions {
    /// The unit of several limits, at least 1 ms (`tickTime`). It must be the same on all members.
    pub tick: Duration,
    /// The shortest session timeout that a client can get (`minSessionTimeout`). If it is too
    /// short, an election or a client's pause ends the session.
    pub timeout_min: Duration,
    /// The longest session timeout that a client can get, not below the shortest and at most
    /// 2147483647 ms (`maxSessionTimeout`). The ephemeral nodes of a client that has died stay for
    /// as long.
    pub timeout_max: Duration,
}

/// Limits on sizes, connections and requests, and what happens beyond them.
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// The most connections from one IP address (`maxClientCnxns`). Clients behind one proxy or NAT
    /// share an address.
    pub connections_per_address: Option<u32>,
    /// The most connections in all (`maxCnxns`). With `None` only the limit of open files counts.
    pub connections: Option<u32>,
    /// How long a connection may stay open before it has a session (`nio.sessionlessCnxnTimeout`).
    pub sessionless_timeout: Duration,
    /// The longest frame that a client may send (`jute.maxbuffer`); a longer one closes its
    /// connection. Set the same limit on all members and clients.
    pub frame_size_max_bytes: u32,
    /// How much longer than a frame a stored record may be, at least 1024
    /// (`jute.maxbuffer.extrasize`). A transaction holds more than the request that it was made
    /// from.
    pub record_size_extra_bytes: u32,
    /// When more requests than this are under way, connections that have one among them are not
    /// read (`globalOutstandingLimit`).
    pub outstanding_requests_max: u32,
    /// A request longer than this counts as large (`largeRequestThreshold`); with `None` none does.
    pub large_request_threshold_bytes: Option<u32>,
    /// How many bytes the large requests under way may have together (`largeRequestMaxBytes`). One
    /// that does not fit closes its connection.
    pub large_requests_max_bytes: u32,
    /// A write that has waited longer than this is not begun, and its client gets an error
    /// (`throttled_op_wait_time`). `None` begins all.
    pub throttled_request_wait: Option<Duration>,
    /// When all connections stop being read, and what becomes of requests whose client is gone.
    pub requests: RequestThrottle,
    /// How fast new sessions may come.
    pub connection_throttle: ConnectionThrottle,
}

/// What happens while the whole server has too many requests under way.
///
/// Unlike [`Limits::outstanding_requests_max`], this also holds up connections that have no request
/// under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestThrottle {
    /// With so many requests under way no connection is read (`request_throttle_max_requests`).
    pub requests_max: Option<u32>,
    /// How long such a connection waits before it looks again (`request_throttle_stall_time`).
    pub stall: Duration,
    /// Whether a stale request is dropped with its connection (`request_throttle_drop_stale`);
    /// otherwise it is only counted.
    pub drop_stale: bool,
    /// Whether a request that has waited is stale if its client has closed the connection meanwhile
    /// (`request_stale_connection_check`).
    pub stale_without_connection: bool,
}

/// A bucket of tokens that pays for new and renewed sessions. It spreads the load when all clients
/// come back at once, for example after a failure of the network.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectionThrottle {
    /// The size of the bucket: how many tokens a burst of clients may take at once. `None` turns
    /// the throttle off.
    pub tokens: Option<u32>,
    /// The time between two refills.
    pub fill_time: Duration,
    /// How many tokens a refill brings. Divided by `fill_time` it is the rate that can last.
    pub fill_count: u32,
    /// How long the drop probability stays before it may change again; `None` drops no connections
    /// at random.
    pub freeze_time: Option<Duration>,
    /// How much the drop probability rises when there were too few tokens, 0 to 1.
    pub drop_increase: f64,
    /// How much the drop probability falls when there are enough again, 0 to 1.
    pub drop_decrease: f64,
    /// The drop probability falls while at most this share of the bucket is used, 0 to 1.
    pub decrease_ratio: f64,
    /// Whether the next three count; otherwise each session costs one token.
    pub weights: bool,
    /// What a new session costs that all members know.
    pub global_session_tokens: u32,
    /// What it costs to go on with a session on a new connection.
    pub renewed_session_tokens: u32,
    /// What a new session costs that only this server knows.
    pub local_session_tokens: u32,
}

/// The authentication of clients, and whether access lists are checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Auth {
    /// Whether access lists are ignored, so that every client may do everything (`skipACL`).
    pub skip_acl: bool,
    /// Whether clients can authenticate with name and password (scheme `digest`).
    pub digest: bool,
    /// The hash of the scheme `digest`. It must be the same on all members and clients, since
    /// access lists hold hashes.
    pub digest_algorithm: DigestAlgorithm,
    /// `super:hash` of the superuser, for whom no access list counts; `None` for no superuser.
    pub super_digest: Option<Secret>,
    /// A connection must authenticate by one of these schemes before it may do anything else
    /// (`enforce.auth.schemes`). Never empty; `None` asks for nothing.
    pub required_schemes: Option<BTreeSet<String>>,
    /// The schemes that a server knows only if it is configured so.
    pub further_schemes: FurtherSchemes,
}

/// The hash of the scheme `digest`.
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

/// A text that `Debug` does not show, so that it cannot get into logs.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Hides a text.
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(text)
    }

    /// The text itself; not for logs.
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

/// The four-letter words that are answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Words {
    /// Every word that the server knows.
    All,
    /// These words as they were written, and always `srvr`. Unknown words may be among them.
    Only(BTreeSet<String>),
}

impl Words {
    /// Whether this word is answered.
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
pub struct Containers {
    /// The time between two searches.
    pub check_interval: Duration,
    /// The most deletions in a minute, so that they do not hold up the writes of clients.
    pub deletions_per_minute_max: u32,
    /// A container that never had a child is deleted after this time; `None` keeps it.
    pub never_used_after: Option<Duration>,
}

/// Optional features of the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Features {
    /// Whether clients can create nodes with a time to live (`extendedTypesEnabled`). It must be
    /// the same on all members: it changes how the owner of a node is read.
    pub extended_types: bool,
    /// Whether owners of nodes with a time to live are read as ZooKeeper 3.5.3 wrote them
    /// (`emulate353TTLNodes`).
    pub ttl_of_353: bool,
    /// Whether writes beyond a hard quota are refused (`enforceQuota`); otherwise they are only
    /// logged.
    pub enforce_quota: bool,
    /// Whether clients can change the members while the ensemble runs (`reconfigEnabled`).
    pub reconfig: bool,
    /// Whether a member without a quorum serves reads to clients that accept a read-only server
    /// (`readonlymode.enabled`). The four-letter word `isro` is allowed with it.
    pub read_only_mode: bool,
    /// Whether reads in an ensemble are linearizable if the session does not say what it wants
    /// (`quorate.reads`). Each then costs a round to a quorum, or to the leader's lease.
    pub linearizable_reads: bool,
}
