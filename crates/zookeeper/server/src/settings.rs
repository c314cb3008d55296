//! Derives the configuration of each component from the server's configuration.

mod budget;
pub(crate) mod certificates;
pub(crate) mod check;
pub(crate) mod configuration;
pub(crate) mod engine;
pub(crate) mod missing_data;
pub(crate) mod pool;
pub(crate) mod start_error;
#[cfg_attr(not(feature = "kerberos"), path = "settings/tickets_absent.rs")]
pub(crate) mod tickets;
pub(crate) mod udp;

use crate::peers::PeerDialer;
use crate::peers::{self, PeerAuthenticator, PeerSettings};
use crate::process::memory::{MemoryBudget, SystemMemoryLimit};
use crate::process::sync::lock;
use config::{
    AcceptedPeerCredentials, Config, DigestAlgorithm, EnabledFourLetterWords, EnsembleConfig,
    OwnSaslCredentials, SnapshotCompression, TlsMode,
};
use engine::EngineConfigError;
use keeper::ThrottleConfig;
use keeper::auth;
use member_status::{Whitelist, Word};
use node::{CheckpointConfig, EngineKind, RecentEntryLimits, SnapshotOptions};
use sasl::Credentials;
use sasl::members::MemberHosts;
use start_error::StartError;
use std::net::IpAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use storage::{Compression, DataDirs, LogOptions, ReadOptions, RecoveryOptions};
use wire::EphemeralOwnerCodec;
use wire::quorum::MembershipRules;

/// The words that [`Config::has_local_console`] enables.
pub const LOCAL_CONSOLE_WORDS: [Word; 4] = [Word::Cons, Word::Dump, Word::Qtop, Word::Qwch];

/// The configuration, plus derived values that several components need.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) config: Config,
    pub(crate) keeper: Arc<keeper::Config>,
    pub(crate) memory: MemoryBudget,
    /// The only setting here that a reload replaces.
    whitelist: Arc<Mutex<Whitelist>>,
    pub(crate) version: String,
    pub(crate) dialer: Option<Arc<dyn PeerDialer>>,
}

/// When the member may not run further ahead of its disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunAheadLimits {
    pub(crate) time: Duration,
    pub(crate) bytes: usize,
}

impl Settings {
    /// Creates the settings. `version` is the text that `srvr` shows.
    pub(crate) fn new(config: Config, version: String) -> Settings {
        let keeper = Arc::new(keeper_config(&config));
        let whitelist = Arc::new(Mutex::new(whitelist_of(&config, &config.words)));
        let memory =
            MemoryBudget::new(config.limits.memory_budget_bytes, SystemMemoryLimit::read());
        Settings { config, keeper, memory, whitelist, version, dialer: None }
    }

    /// Whether the client at this address may use a four-letter word.
    pub(crate) fn allows_word(&self, word: Word, client: IpAddr) -> bool {
        let is_local_console = self.config.has_local_console && client.to_canonical().is_loopback();
        lock(&self.whitelist).allows(word)
            || (is_local_console && LOCAL_CONSOLE_WORDS.contains(&word))
    }

    /// Takes the whitelist of an edited configuration, and returns the names of its words.
    pub(crate) fn replace_whitelist(&self, edited: &Config) -> Vec<&'static str> {
        let whitelist = whitelist_of(&self.config, &edited.words);
        let allowed = Word::ALL.iter().filter(|word| whitelist.allows(**word));
        let names = allowed.map(|word| word.name()).collect();
        *lock(&self.whitelist) = whitelist;
        names
    }

    /// Whether new sessions start as local sessions, which only this server knows.
    pub(crate) fn has_local_sessions(&self) -> bool {
        self.keeper.local_sessions != keeper::LocalSessionMode::Off
    }

    /// Whether this server is an observer that keeps no state on disk.
    pub(crate) fn is_diskless(&self) -> bool {
        self.config.ensemble.as_ref().is_some_and(EnsembleConfig::is_diskless_observer)
    }

    /// The engine whose data this server stores. A standalone server uses ZooKeeper's file formats,
    /// as the default engine does.
    pub(crate) fn engine(&self) -> EngineKind {
        self.config.ensemble.as_ref().map_or(EngineKind::ALL[0], |ensemble| ensemble.engine.kind)
    }

    /// The TLS-only client port if `is_secure`, otherwise the other client port; -1 if there is no
    /// such port.
    pub(crate) fn client_port_number(&self, is_secure: bool) -> i32 {
        let mut ports = std::iter::once(&self.config.listen).chain(&self.config.tls.listen);
        let port = ports.find(|listen| (listen.tls_mode == TlsMode::Tls) == is_secure);
        port.map_or(-1, |listen| i32::from(listen.port))
    }

    pub(crate) fn dirs(&self) -> DataDirs {
        engine::engine_dirs(self).of(self.engine())
    }

    pub(crate) fn recovery_options(&self) -> RecoveryOptions {
        let storage = &self.config.storage;
        // ZooKeeper and earlier releases can log records that exceed `jute.maxbuffer`. Such a
        // record may be committed, so the server must read it.
        let record_size_max = self.keeper.field_size_max.max(RECORD_BYTES_MAX);
        RecoveryOptions {
            create_dirs: storage.dir_autocreate,
            create_database: storage.database_autocreate,
            trust_empty_snapshot: storage.trust_empty_snapshot,
            read: ReadOptions { record_size_max, ..ReadOptions::default() },
        }
    }

    pub(crate) fn tree_config(&self) -> tree::Config {
        tree::Config { digest: self.config.storage.digest, owners: self.keeper.owners }
    }

    pub(crate) fn snapshot_options(&self) -> SnapshotOptions {
        let storage = &self.config.storage;
        let compression = match storage.snapshot_compression {
            SnapshotCompression::None => Compression::None,
            SnapshotCompression::Gzip => Compression::Gzip,
            SnapshotCompression::Snappy => Compression::Snappy,
        };
        let (digest, last_zxid) = (storage.digest, storage.snapshot_last_zxid);
        SnapshotOptions { compression, digest, last_zxid }
    }

    pub(crate) fn log_options(&self) -> LogOptions {
        let storage = &self.config.storage;
        LogOptions {
            preallocation: storage.log_preallocate_bytes.unwrap_or(0),
            size_limit: storage.log_roll_bytes,
            force_sync: storage.force_sync,
            durable_mark: true,
        }
    }

    /// # Errors
    /// If the engine cannot run with these members.
    pub(crate) fn member_config(&self) -> Result<node::Config, EngineConfigError> {
        let storage = &self.config.storage;
        let checkpoint = CheckpointConfig {
            txns: u64::from(storage.snapshot_after_txns),
            log_bytes: storage.snapshot_after_log_bytes,
        };
        Ok(node::Config {
            keeper: Arc::clone(&self.keeper),
            checkpoint,
            engine: engine::config(self)?,
            tree: self.tree_config(),
            field_size_max: self.keeper.field_size_max,
        })
    }

    /// How many recent transactions are kept in memory, so that a learner that was briefly
    /// disconnected can catch up from them instead of from a snapshot. `None` on a standalone
    /// server.
    pub(crate) fn recent_log_limits(&self) -> Option<RecentEntryLimits> {
        self.config.ensemble.as_ref()?;
        Some(RecentEntryLimits {
            entries: to_usize(self.config.storage.commit_log_txns),
            bytes: self.recent_log_bytes(),
        })
    }

    /// The maximum amount of log to send to a learner instead of a snapshot, as a multiple of the
    /// snapshot's size. If the value is negative, the log on disk is never sent.
    pub(crate) fn snapshot_size_factor(&self) -> f64 {
        let ensemble = self.config.ensemble.as_ref();
        ensemble.and_then(|ensemble| ensemble.log_per_snapshot).unwrap_or(-1.0)
    }

    /// # Errors
    /// If the certificates or the Kerberos keys for connections between servers cannot be used.
    pub(crate) fn peer_settings(&self) -> Result<PeerSettings, StartError> {
        let Some(ensemble) = &self.config.ensemble else {
            return Ok(PeerSettings {
                connect_timeout: CONNECT_TIMEOUT,
                ..PeerSettings::default()
            });
        };
        let members = self.config.logins.members.as_ref();
        let has_journal = self.engine() != EngineKind::Zab;
        Ok(PeerSettings {
            connect_timeout: ensemble.times.election_connect,
            unacknowledged_max: has_journal
                .then(|| self.config.sessions.tick * ensemble.times.init_ticks),
            dials_only_when_bound: has_journal,
            tcp_keepalive: ensemble.tcp_keepalive,
            tls: certificates::load_peer_tls(&self.config.tls, ensemble)?,
            logins: members
                .map(|members| peer_authenticator(&self.config.logins, members, ensemble))
                .transpose()?,
            udp: udp::options(ensemble)?,
            queue: self.send_queue_limits(),
            dialer: self.dialer.clone(),
            hosts_file: ensemble.hosts_file.clone(),
        })
    }

    pub(crate) fn throttle_config(&self) -> ThrottleConfig {
        let throttle = &self.config.limits.connection_throttle;
        ThrottleConfig {
            tokens: throttle.tokens.unwrap_or(0),
            fill_time: throttle.fill_time,
            fill_count: throttle.fill_count,
            freeze_time: throttle.freeze_time,
            drop_increase: throttle.drop_increase,
            drop_decrease: throttle.drop_decrease,
            decrease_ratio: throttle.decrease_ratio,
        }
    }
}

/// The configured `words`, and those that the `running` server needs.
fn whitelist_of(running: &Config, words: &EnabledFourLetterWords) -> Whitelist {
    let names = Word::ALL.iter().map(|word| word.name()).filter(|name| words.allow(name));
    let whitelist = Whitelist::parse(&Vec::from_iter(names).join(","));
    if running.features.read_only_mode { whitelist.with_word(Word::Isro) } else { whitelist }
}

fn keeper_config(config: &Config) -> keeper::Config {
    let Config { sessions, limits, features, containers, storage, .. } = config;
    let frame_size_max = to_usize(limits.frame_size_max_bytes);
    keeper::Config {
        tick: sessions.tick,
        session_timeout_min: sessions.timeout_min,
        session_timeout_max: sessions.timeout_max,
        local_sessions: config
            .ensemble
            .as_ref()
            .map_or(keeper::LocalSessionMode::Off, local_sessions),
        read_only_after: config
            .ensemble
            .as_ref()
            .filter(|_| features.read_only_mode)
            .map(|_| sessions.tick.max(READ_ONLY_AFTER_MIN)),
        alone: config.ensemble.is_none(),
        server_id: config.ensemble.as_ref().map_or(STANDALONE_ID, session_id_byte),
        frame_size_max,
        field_size_max: frame_size_max.saturating_add(to_usize(limits.record_size_extra_bytes)),
        owners: EphemeralOwnerCodec {
            extended_types: features.extended_types,
            emulate_353_ttl: features.ttl_of_353,
        },
        enforce_quota: features.enforce_quota,
        reconfig_enabled: features.reconfig,
        membership: config
            .ensemble
            .as_ref()
            .map_or(MembershipRules::DEFAULT, |ensemble| ensemble.rules),
        digest: storage.digest,
        close_session_txn: storage.close_session_lists_paths,
        auth: auth_config(&config.auth),
        logins: config.logins.clients.as_ref().map(|users| sasl_acceptor(sasl::CLIENTS, users)),
        keeps_failed_logins: config.logins.keeps_failed_clients,
        reaper: keeper::ReaperConfig {
            interval: containers.check_interval,
            per_minute_max: containers.deletions_per_minute_max,
            never_used: containers.never_used_after,
        },
        throttled_op_wait: limits.throttled_request_wait.filter(|wait| *wait > Duration::ZERO),
        linearizable_reads: features.linearizable_reads,
        audit: config.audit.enabled,
    }
}

/// An acceptor for the users that may authenticate to a service.
pub(crate) fn sasl_acceptor(
    service: sasl::DigestService,
    users: &config::UserPasswords,
) -> Arc<dyn sasl::Acceptor> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).expect("a system on which servers run has random bytes");
    Arc::new(sasl::DigestAcceptor::new(service, users.clone(), secret))
}

fn peer_authenticator(
    logins: &config::SaslConfig,
    members: &config::MemberSaslConfig,
    ensemble: &EnsembleConfig,
) -> Result<Arc<PeerAuthenticator>, StartError> {
    let hosts = MemberHosts::default();
    let known = std::iter::once(&ensemble.committed).chain(&ensemble.last_seen);
    hosts.replace(known.flat_map(peers::member_hosts));
    let service = sasl::BETWEEN_SERVERS;
    let acceptor = match &members.guests {
        AcceptedPeerCredentials::Users(users) => sasl_acceptor(service, users),
        AcceptedPeerCredentials::Tickets { keytab, principal } => {
            tickets::member_acceptor(logins, &hosts, keytab, principal.as_deref())?
        }
    };
    let own: Option<Arc<dyn Credentials>> = match &members.own {
        None => None,
        Some(OwnSaslCredentials::Password(user, password)) => {
            let (user, password) = (user.clone(), password.clone());
            Some(Arc::new(sasl::DigestCredentials { service, user, password }))
        }
        Some(OwnSaslCredentials::Tickets { krb5, others, realm, kinit }) => {
            Some(tickets::own_credentials(logins, &hosts, krb5, others, realm.as_deref(), kinit)?)
        }
    };
    let id_before_auth_channel = engine::id_before_auth_channel(ensemble.engine.kind);
    let (required, count) = (members.required, AtomicU64::new(0));
    Ok(Arc::new(PeerAuthenticator {
        acceptor,
        hosts,
        required,
        own_credentials: own,
        id_before_auth_channel,
        count,
    }))
}

fn auth_config(auth: &config::ClientAuthConfig) -> auth::Config {
    let further = &auth.further_schemes;
    auth::Config {
        digest_enabled: auth.digest,
        digest_alg: match auth.digest_algorithm {
            DigestAlgorithm::Md5 => auth::DigestAlg::Md5,
            DigestAlgorithm::Sha1 => auth::DigestAlg::Sha1,
            DigestAlgorithm::Sha224 => auth::DigestAlg::Sha224,
            DigestAlgorithm::Sha256 => auth::DigestAlg::Sha256,
            DigestAlgorithm::Sha384 => auth::DigestAlg::Sha384,
            DigestAlgorithm::Sha512 => auth::DigestAlg::Sha512,
            DigestAlgorithm::Sha512_224 => auth::DigestAlg::Sha512_224,
            DigestAlgorithm::Sha512_256 => auth::DigestAlg::Sha512_256,
            DigestAlgorithm::Sha3_224 => auth::DigestAlg::Sha3_224,
            DigestAlgorithm::Sha3_256 => auth::DigestAlg::Sha3_256,
            DigestAlgorithm::Sha3_384 => auth::DigestAlg::Sha3_384,
            DigestAlgorithm::Sha3_512 => auth::DigestAlg::Sha3_512,
        },
        super_digest: auth.super_digest.as_ref().map(|secret| secret.reveal().to_owned()),
        skip_acl: auth.skip_acl,
        enforce: auth.required_schemes.as_ref().map(|set| set.iter().cloned().collect()),
        x509: further.x509.then(|| auth::X509Config { super_user: further.x509_superuser.clone() }),
        sasl: further.sasl.then(|| auth::SaslConfig { any_user: further.any_sasl_user.clone() }),
        super_users: further.sasl_superusers.clone(),
        ensemble: further.ensemble_names.clone(),
    }
}

fn local_sessions(ensemble: &EnsembleConfig) -> keeper::LocalSessionMode {
    match (ensemble.local_sessions, ensemble.local_sessions_upgrade) {
        (false, _) => keeper::LocalSessionMode::Off,
        (true, false) => keeper::LocalSessionMode::Fixed,
        (true, true) => keeper::LocalSessionMode::Upgradable,
    }
}

/// The part of a server's id that goes into its session ids: the low 8 bits.
fn session_id_byte(ensemble: &EnsembleConfig) -> u8 {
    let [.., last] = ensemble.me.0.to_be_bytes();
    last
}

pub(crate) fn to_usize(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

/// A configured size, or else its default.
pub(crate) fn size_or_default(configured: Option<u64>, default: usize) -> usize {
    configured.map_or(default, |size| usize::try_from(size).unwrap_or(usize::MAX))
}

/// The timeout for connecting to another member, as in ZooKeeper.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The minimum time without a quorum before a member enters read-only mode, as in ZooKeeper. The
/// delay keeps a normal election from triggering that mode.
const READ_ONLY_AFTER_MIN: Duration = Duration::from_secs(2);
/// The server id that a standalone server uses in its session ids.
const STANDALONE_ID: u8 = 1;
/// The largest log record that recovery reads.
const RECORD_BYTES_MAX: usize = 1 << 30;

#[cfg(test)]
mod tests {
    use super::Settings;

    #[test]
    fn standalone_server_uses_the_solo_engine() {
        let alone = Settings::new(config::Config::default(), String::new());
        assert!(matches!(alone.member_config().unwrap().engine, node::EngineConfig::Solo));
        assert_eq!(alone.keeper.server_id, 1);
    }

    #[test]
    fn only_loopback_clients_of_an_unconfigured_server_get_the_consoles_words() {
        use member_status::Word::{Dump, Srst};
        let none = config::ConfigSources::new;
        let member = none().option("server.1", "a:1:2").option("server.2", "b:1:2").my_id(1);
        for (sources, word, client, is_allowed) in [
            (none(), Dump, "127.0.0.1", true),
            (none(), Dump, "::1", true),
            (none(), Dump, "::ffff:127.0.0.1", true),
            (none(), Dump, "192.0.2.1", false),
            (none(), Srst, "127.0.0.1", false),
            (none().file("zoo.cfg", b"dataDir=/d\nclientPort=1"), Dump, "127.0.0.1", false),
            (none().option("4lw.commands.whitelist", "srvr"), Dump, "127.0.0.1", false),
            (none().flags("-Dzookeeper.4lw.commands.whitelist="), Dump, "127.0.0.1", false),
            (member, Dump, "127.0.0.1", false),
        ] {
            let settings = Settings::new(sources.config().unwrap().config, String::new());
            assert_eq!(settings.allows_word(word, client.parse().unwrap()), is_allowed, "{client}");
        }
    }
}
