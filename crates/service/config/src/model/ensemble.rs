//! The settings of a member of an ensemble. Names in parentheses are the keys of `zoo.cfg`.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use base::NodeId;
use broadcast::EngineKind;
use wire::quorum::{Membership, PeerType, Rules, Server};

/// The settings of a member of an ensemble.
#[derive(Clone, Debug, PartialEq)]
pub struct Ensemble {
    /// The engine that puts the writes into one order, and the settings that ZooKeeper does not
    /// have.
    pub engine: Engine,
    /// This server's id (`myid`). The committed configuration has a server with it.
    pub me: NodeId,
    /// The last configuration that is known to be committed. Its version is the one in the name of
    /// the dynamic file, or 0.
    pub committed: Membership,
    /// A later configuration that this server has seen, whose commit it does not know of. A crash
    /// during a change of the members leaves one.
    pub last_seen: Option<Membership>,
    /// The rules by which the text of a configuration is read.
    pub rules: Rules,
    /// The files that keep the configuration, and are written when the members change; `None` if
    /// the server was started without a file.
    pub files: Option<Files>,
    /// Whether the ports for other members are open on all addresses of the machine, and not only
    /// on those of this server's line (`quorumListenOnAllIPs`). For machines that are reached by an
    /// address that is not their own.
    pub listen_on_all_addresses: bool,
    /// Whether observers keep their state on the disk (`syncEnabled`, `observer.syncEnabled`).
    /// Otherwise they fetch it from the ensemble at each start, and write configurations alone.
    pub observers_keep: bool,
    /// The port on which followers serve observers (`observerMasterPort`). An observer then looks
    /// for such a follower, which takes load off the leader. `None` if observers connect to the
    /// leader.
    pub observer_port: Option<u16>,
    /// The file in which the oracle of an ensemble with two voters writes whether this one may go on
    /// without the other (`oraclePath`): it begins with `1` if so. `None` if both are always needed.
    /// The oracle must never say yes to both.
    pub oracle: Option<PathBuf>,
    /// Whether TCP keepalive is on for connections between members (`tcpKeepAlive`).
    pub tcp_keepalive: bool,
    /// Whether only the server that opens a session knows it, which saves two writes for each
    /// (`localSessionsEnabled`). It must be the same on all members.
    pub local_sessions: bool,
    /// Whether a local session becomes global when it creates its first ephemeral node
    /// (`localSessionsUpgradingEnabled`). Otherwise it cannot create any.
    pub local_sessions_upgrade: bool,
    /// Whether the leader serves clients (`leaderServes`). If it does not, it has more time for
    /// writes.
    pub leader_serves: bool,
    /// Whether a leader always sends a snapshot to members that are behind, however little they
    /// lack (`forceSnapshotSync`). For tests and repairs: each restart of a member costs a
    /// transfer.
    pub force_snapshot: bool,
    /// How much of the log on the disk a leader may send to a member in place of a snapshot, as a
    /// part of the snapshot's size, 0 to 1 (`snapshotSizeFactor`). 0 sets no limit, and `None`
    /// never sends from the disk.
    pub log_per_snapshot: Option<f64>,
    /// How many members may be sent a snapshot at a time (`leader.maxConcurrentSnapSyncs`). Only
    /// observers wait for their turn: followers may be needed for a quorum.
    pub snapshot_syncs_max: u32,
    /// How many members may be sent a part of the log at a time (`leader.maxConcurrentDiffSyncs`).
    /// Again only observers wait.
    pub difference_syncs_max: u32,
    /// A leader measures how fast voters acknowledge one proposal in so many
    /// (`leader.ackLoggingFrequency`); `None` measures none. For the metric `ack_latency`.
    pub measured_acks: Option<NonZeroU32>,
    /// Limits on the time that connections, elections and synchronization may take.
    pub times: Times,
}

impl Ensemble {
    /// This server's own line.
    #[must_use]
    pub fn own(&self) -> &Server {
        let own = self.committed.server(self.me.0.cast_signed());
        own.expect("the committed configuration has this server")
    }

    /// Whether this server is an observer that keeps no state on its disk.
    #[must_use]
    pub fn keeps_nothing(&self) -> bool {
        !self.observers_keep && self.role() == PeerType::Observer
    }

    /// Whether this server votes by the committed configuration, which may have left it out.
    #[must_use]
    pub fn votes(&self) -> bool {
        self.committed.is_voter(self.me.0.cast_signed())
    }

    /// The role in this server's own line. Only its own line decides that; the key `peerType` does not.
    #[must_use]
    pub fn role(&self) -> PeerType {
        self.own().role()
    }
}

/// The engine of an ensemble, with the settings that ZooKeeper does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Engine {
    /// All members must have the same.
    pub kind: EngineKind,
    /// The name of the cluster (`quorate.cluster`). All engines but ZAB refuse members and data of a
    /// cluster with another name, so a wrong address does no harm.
    pub cluster: String,
    /// Whether this server has no part in the ensemble until `reconfig` adds it (`quorate.join`).
    /// For a server that is new to a running ensemble, but for one over ZAB.
    pub joins: bool,
    /// By how many percent one member's clock may run faster than another's
    /// (`quorate.leaseDriftPercent`). A leader then answers linearizable reads by its lease.
    /// With `None` they cost a round of heartbeats, and do not depend on clocks.
    pub lease_drift_percent: Option<u32>,
    /// How many voters must have a write (`quorate.paxos.writeQuorum`); `None` for a majority.
    pub write_quorum: Option<u16>,
    /// Which voter leads (`quorate.paxos.priority`): the one with the largest number.
    pub priority: u32,
    /// `None` if the engine's messages take connections (`quorate.totem.transport`).
    pub udp: Option<Udp>,
}

/// How the members of a ring send datagrams by UDP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Udp {
    /// The multicast address or IPv4 broadcast address at which all members hear
    /// (`quorate.totem.group`); `None` for a copy to each.
    pub group: Option<SocketAddr>,
    /// The network interface for multicast (`quorate.totem.interface`).
    pub interface: Option<String>,
    /// The keys that the members share (`quorate.totem.keyFile`); `None` for plain datagrams.
    pub key_file: Option<PathBuf>,
}

/// The files that keep the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The file that the server was started with.
    pub static_file: PathBuf,
    /// The file that lists the servers; `None` if the static file lists them.
    pub dynamic_file: Option<PathBuf>,
}

/// Limits on the time that connections, elections and synchronization may take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Times {
    /// How many ticks a member may take to join a ZAB leader, at least 1 (`initLimit`). It must
    /// cover the transfer of the largest state: a member that is given up before that never joins.
    /// Under Raft it says how long a transfer may stand still.
    pub init_ticks: u32,
    /// After how many silent ticks a ZAB leader and a member that has joined give each other up, at
    /// least 1 (`syncLimit`). It must be longer than any pause of a healthy process or disk.
    pub sync_ticks: u32,
    /// How long a new ZAB leader goes on waiting for a quorum when a voter that elected it has
    /// begun to look for another one (`leader.maxTimeToWaitForEpoch`); `None` is as long as it
    /// waits for any quorum.
    pub disloyal_wait: Option<Duration>,
    /// The longest pause before a member tries to connect to its leader again
    /// (`leaderConnectDelayDuringRetryMs`).
    pub learner_connect_retry: Duration,
    /// How long it may take to connect to another member (`cnxTimeout`).
    pub election_connect: Duration,
    /// How long a new connection for an election, or between two Raft members, may take until the
    /// other side has said its id (`quorumCnxnTimeoutMs`).
    pub election_opening: Duration,
    /// How long a member that looks for a leader waits before it repeats its vote
    /// (`fastleader.minNotificationInterval`). The time doubles with each repetition.
    pub notify_min: Duration,
    /// The longest time between two repetitions of a vote, not below the shortest
    /// (`fastleader.maxNotificationInterval`).
    pub notify_max: Duration,
}
