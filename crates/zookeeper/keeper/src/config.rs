//! The settings of the service. The names in parentheses are those of `zoo.cfg`.

use crate::auth;
use std::sync::Arc;
use std::time::Duration;
use wire::EphemeralOwnerCodec;
use wire::quorum::MembershipRules;

/// The settings of the service. They do not change while it runs.
///
/// Every read request accesses the settings. To avoid false sharing with adjacent data, the struct
/// is aligned to a pair of cache lines.
#[derive(Clone, Debug)]
#[repr(align(128))]
pub struct Config {
    /// The granularity of session expiry (`tickTime`): a session ends up to one tick after its
    /// timeout.
    pub tick: Duration,
    /// The shortest session timeout that a client can negotiate (`minSessionTimeout`). If it is too
    /// short, a client pause or an election expires the session.
    pub session_timeout_min: Duration,
    /// The longest session timeout that a client can negotiate (`maxSessionTimeout`). The ephemeral
    /// znodes of a crashed client can remain for this long.
    pub session_timeout_max: Duration,
    /// Whether new sessions are local to this member. A local session saves two writes. The setting
    /// makes no difference on a standalone server, which knows all sessions anyway.
    pub local_sessions: LocalSessionMode,
    /// How long this member must be without a quorum before it serves reads to clients that accept
    /// a read-only server. `None` disables read-only mode.
    pub read_only_after: Option<Duration>,
    /// Whether this is a standalone server. Such a server has every committed write, so its reads
    /// remain up to date after a disk failure.
    pub alone: bool,
    /// The top byte of new session ids: `myid`, or 1 on a standalone server. Two members with the
    /// same value could give two clients the same session id.
    pub server_id: u8,
    /// The longest frame that is accepted from a client, in bytes (`jute.maxbuffer`).
    pub frame_size_max: usize,
    /// The longest string or buffer inside a record, in bytes.
    pub field_size_max: usize,
    /// How the `ephemeralOwner` field is interpreted, and whether TTL znodes can be created.
    pub owners: EphemeralOwnerCodec,
    /// Whether writes beyond a hard quota are refused (`enforceQuota`); otherwise they are only
    /// reported.
    pub enforce_quota: bool,
    /// Whether clients can reconfigure the ensemble (`reconfigEnabled`).
    pub reconfig_enabled: bool,
    /// The rules for parsing the text of an ensemble configuration.
    pub membership: MembershipRules,
    /// Whether each transaction carries a digest of the tree, which members compare with the digest
    /// of their own tree.
    pub digest: bool,
    /// Whether a transaction that closes a session lists the znodes that it deletes.
    pub close_session_txn: bool,
    /// Authentication and superuser settings.
    pub auth: auth::Config,
    /// The acceptor for SASL authentication of clients; `None` if SASL is disabled.
    pub logins: Option<Arc<dyn sasl::Acceptor>>,
    /// Whether a client stays connected after its SASL authentication fails
    /// (`allowSaslFailedClients`).
    pub keeps_failed_logins: bool,
    /// How often the server scans for empty containers and expired TTL znodes, and how fast it
    /// deletes them.
    pub reaper: ReaperConfig,
    /// How long a write may be queued before this member rejects it as throttled
    /// (`throttled_op_wait_time`); `None` for no limit.
    pub throttled_op_wait: Option<Duration>,
    /// Whether reads are linearizable for sessions that do not choose a read level
    /// (`quorate.reads`). On a standalone server all reads are linearizable.
    pub linearizable_reads: bool,
    /// Whether the service reports every write for the audit log (`audit.enable`).
    pub audit: bool,
}

/// Whether a new session is known to all members, or only to the one that opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalSessionMode {
    /// All members know every session (`localSessionsEnabled=false`).
    Off,
    /// Only the member that opened a session knows it. Such a session cannot have ephemeral znodes.
    Fixed,
    /// Only the member that opened a session knows it, until the session creates an ephemeral znode
    /// (`localSessionsUpgradingEnabled=true`).
    Upgradable,
}

/// The rate at which empty containers and expired TTL znodes are found and deleted.
#[derive(Clone, Copy, Debug)]
pub struct ReaperConfig {
    /// The time between two scans.
    pub interval: Duration,
    /// The maximum number of deletions per minute. The limit keeps deletions from delaying client
    /// writes.
    pub per_minute_max: u32,
    /// The age at which a container that never had a child is deleted; `None` keeps it.
    pub never_used: Option<Duration>,
}

impl Config {
    /// The defaults of a standalone server, with ZooKeeper's tick of 3 s.
    #[must_use]
    pub fn standalone() -> Config {
        let tick = Duration::from_millis(3000);
        Config {
            tick,
            session_timeout_min: tick * 2,
            session_timeout_max: tick * 20,
            local_sessions: LocalSessionMode::Off,
            read_only_after: None,
            alone: true,
            server_id: 1,
            frame_size_max: 0xf_ffff,
            field_size_max: 2 * 0xf_ffff,
            owners: EphemeralOwnerCodec::default(),
            enforce_quota: false,
            reconfig_enabled: false,
            membership: MembershipRules::DEFAULT,
            digest: true,
            close_session_txn: true,
            auth: auth::Config::default(),
            logins: None,
            keeps_failed_logins: false,
            reaper: ReaperConfig {
                interval: Duration::from_mins(1),
                per_minute_max: 10_000,
                never_used: None,
            },
            throttled_op_wait: None,
            linearizable_reads: false,
            audit: false,
        }
    }

    /// The session timeout that a client gets if it requests `ms`.
    #[must_use]
    pub fn negotiate_timeout(&self, ms: i32) -> i32 {
        let bound = |d: Duration| i32::try_from(d.as_millis()).unwrap_or(i32::MAX);
        ms.max(bound(self.session_timeout_min)).min(bound(self.session_timeout_max))
    }
}
