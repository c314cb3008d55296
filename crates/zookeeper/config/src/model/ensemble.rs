//! The settings of a member of an ensemble. Names in parentheses are the keys of `zoo.cfg`.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use base::NodeId;
use broadcast::EngineKind;
use wire::quorum::{Membership, MembershipRules, PeerType, ServerSpec};

/// The settings of a member of an ensemble.
#[derive(Clone, Debug, PartialEq)]
pub struct EnsembleConfig {
    /// The engine that orders writes, and those of its settings that are Quorate extensions.
    pub engine: EngineSettings,
    /// This server's id (`myid`). The committed configuration includes a server with this id.
    pub me: NodeId,
    /// The last configuration that is known to be committed. Its version is the one in the name of
    /// the dynamic file, or 0.
    pub committed: Membership,
    /// A newer configuration that this server has seen but does not know to be committed. Such a
    /// configuration remains on disk after a crash during a reconfiguration.
    pub last_seen: Option<Membership>,
    /// The rules for parsing a configuration.
    pub rules: MembershipRules,
    /// The configuration files, which are rewritten on reconfiguration; `None` if the server was
    /// started without a file.
    pub files: Option<ConfigFilePaths>,
    /// Whether the peer ports listen on all addresses of the machine, not just those in this
    /// server's line (`quorumListenOnAllIPs`). Use it if peers reach the machine through an address
    /// that the machine does not have itself.
    pub listen_on_all_addresses: bool,
    /// The file that has the members' addresses, in place of DNS (`quorate.hostsFile`). The
    /// registry's servers keep it up to date from gossip.
    pub hosts_file: Option<PathBuf>,
    /// Whether observers persist their state (`syncEnabled`, `observer.syncEnabled`). Otherwise
    /// they fetch it from the ensemble at each start, and write only configurations to disk.
    pub observers_keep: bool,
    /// The port on which followers serve observers (`observerMasterPort`). If it is set, observers
    /// connect to a follower, which takes load off the leader. If it is `None`, they connect to the
    /// leader.
    pub observer_port: Option<u16>,
    /// For an ensemble of two voters: the file in which an external arbiter (the oracle) records
    /// whether this server may continue without the other voter (`oraclePath`). The file begins
    /// with `1` if the server may continue. With `None` both voters are always required. The oracle
    /// must never authorize both servers.
    pub oracle: Option<PathBuf>,
    /// Whether TCP keepalive is on for connections between members (`tcpKeepAlive`).
    pub tcp_keepalive: bool,
    /// Whether a session is known only to the server that opened it, which saves two writes per
    /// session (`localSessionsEnabled`). This setting must be the same on all members.
    pub local_sessions: bool,
    /// Whether a local session becomes global when it creates its first ephemeral node
    /// (`localSessionsUpgradingEnabled`). Otherwise a local session cannot create ephemeral nodes.
    pub local_sessions_upgrade: bool,
    /// Whether the leader serves clients (`leaderServes`). If it does not, it has more time for
    /// writes.
    pub leader_serves: bool,
    /// Whether a leader always sends a snapshot to a lagging member, however small the lag
    /// (`forceSnapshotSync`). This is meant only for tests and repairs, because each restart of a
    /// member then costs a state transfer.
    pub force_snapshot: bool,
    /// The maximum amount of on-disk log that a leader sends to a lagging member; if the member
    /// needs more, the leader sends a snapshot. The value is a fraction (0 to 1) of the snapshot
    /// size (`snapshotSizeFactor`). 0 means no limit. With `None` the leader never sends log
    /// entries from disk.
    pub log_per_snapshot: Option<f64>,
    /// The maximum number of concurrent snapshot transfers (`leader.maxConcurrentSnapSyncs`). Only
    /// observers are made to wait, because followers may be needed for a quorum.
    pub snapshot_syncs_max: u32,
    /// The maximum number of concurrent log (DIFF) transfers (`leader.maxConcurrentDiffSyncs`).
    /// Only observers are made to wait.
    pub difference_syncs_max: u32,
    /// The leader samples one in this many proposals for the `ack_latency` metric
    /// (`leader.ackLoggingFrequency`). `None` disables sampling.
    pub measured_acks: Option<NonZeroU32>,
    /// Timeouts for connections, elections and synchronization.
    pub times: EnsembleTimeouts,
}

impl EnsembleConfig {
    /// This server's own `server.N` line in the committed configuration.
    #[must_use]
    pub fn own_server(&self) -> &ServerSpec {
        let own = self.committed.server(self.me.0.cast_signed());
        own.expect("the committed configuration has this server")
    }

    /// Whether this server is an observer that does not persist its state.
    #[must_use]
    pub fn is_diskless_observer(&self) -> bool {
        !self.observers_keep && self.role() == PeerType::Observer
    }

    /// Whether this server is a voter in the committed configuration; false if that configuration
    /// does not include this server.
    #[must_use]
    pub fn votes(&self) -> bool {
        self.committed.is_voter(self.me.0.cast_signed())
    }

    /// The role given in this server's own line. The `peerType` key does not affect it.
    #[must_use]
    pub fn role(&self) -> PeerType {
        self.own_server().role()
    }
}

/// The engine of an ensemble, and those of its settings that are Quorate extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineSettings {
    /// The protocol. It must be the same on all members.
    pub kind: EngineKind,
    /// When this server founds a new ensemble if it has no data (`quorate.bootstrap`).
    pub bootstrap: broadcast::BootstrapPolicy,
    /// The cluster name (`quorate.cluster`). All engines except ZAB reject members and data that
    /// belong to a cluster with a different name. An address that points to the wrong cluster
    /// therefore does no harm.
    pub cluster: String,
    /// Whether this server stays out of the ensemble until `reconfig` adds it (`quorate.join`). Set
    /// this on a server that joins a running ensemble, unless the engine is ZAB.
    pub joins: bool,
    /// The maximum clock drift between members, in percent (`quorate.leaseDriftPercent`). If set,
    /// the leader serves linearizable reads under its lease. With `None` such reads cost a round of
    /// heartbeats and do not depend on clocks.
    pub lease_drift_percent: Option<u32>,
    /// How many voters must accept a write (`quorate.paxos.writeQuorum`); `None` for a majority.
    pub write_quorum: Option<u16>,
    /// This server's leadership priority (`quorate.paxos.priority`). The voter with the highest
    /// priority leads.
    pub priority: u32,
    /// The UDP settings; `None` if the engine's messages use TCP (`quorate.totem.transport`).
    pub udp: Option<TotemUdpConfig>,
}

/// The UDP transport settings of a Totem ring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TotemUdpConfig {
    /// The multicast or IPv4 broadcast address on which all members listen (`quorate.totem.group`);
    /// `None` to unicast a copy to each member.
    pub group: Option<SocketAddr>,
    /// The network interface for multicast (`quorate.totem.interface`).
    pub interface: Option<String>,
    /// The file with the shared encryption keys (`quorate.totem.keyFile`); `None` for unencrypted
    /// datagrams.
    pub key_file: Option<PathBuf>,
}

/// The configuration files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigFilePaths {
    /// The file that the server was started with.
    pub static_file: PathBuf,
    /// The file that lists the servers; `None` if the static file lists them.
    pub dynamic_file: Option<PathBuf>,
}

/// Timeouts for connections, elections and synchronization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnsembleTimeouts {
    /// How many ticks a member may take to join a ZAB leader, at least 1 (`initLimit`). It must be
    /// long enough to transfer the largest state, or the member times out every time and never
    /// joins. With the other engines it limits how long a state transfer or a connection may stall.
    pub init_ticks: u32,
    /// A ZAB leader and a member that has joined it disconnect after this many ticks without a
    /// message (`syncLimit`). The value is at least 1, and must be longer than any pause of a
    /// healthy process or disk.
    pub sync_ticks: u32,
    /// How long a new ZAB leader keeps waiting for a quorum after a member that voted for it has
    /// started another election (`leader.maxTimeToWaitForEpoch`). With `None` the normal timeout
    /// for gathering a quorum applies.
    pub epoch_wait_after_revote: Option<Duration>,
    /// The maximum delay before a member retries connecting to its leader
    /// (`leaderConnectDelayDuringRetryMs`).
    pub learner_connect_retry: Duration,
    /// The timeout for connecting to another member (`cnxTimeout`).
    pub election_connect: Duration,
    /// How long to wait for the peer to send its id on a new election connection, or on a new
    /// connection between Raft members (`quorumCnxnTimeoutMs`).
    pub election_handshake: Duration,
    /// How long a member in an election waits before it retransmits its vote
    /// (`fastleader.minNotificationInterval`). The interval doubles with each retransmission.
    pub notify_min: Duration,
    /// The maximum interval between vote retransmissions, at least `notify_min`
    /// (`fastleader.maxNotificationInterval`).
    pub notify_max: Duration,
}
