//! The settings and the durable state that the host passes to the engine at startup.
//!
//! Names in parentheses are `zoo.cfg` keys. The defaults are ZooKeeper's.

use base::{NodeId, Zxid};
use broadcast::ItemBytes;
use std::time::Duration;
use wire::quorum::Membership;

/// The settings of one member's engine. They do not change while it runs.
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This member's id (`myid`). It must be unique: a second server with the same id is rejected.
    pub me: NodeId,
    /// The last configuration known to be committed; its version is 0 if it has never changed. The
    /// initial configuration must be the same on all members, or two groups could each elect a
    /// leader.
    pub committed: Membership,
    /// A later configuration that this member has seen but does not know to be committed. While
    /// such a configuration exists, decisions need a quorum of both configurations.
    pub last_seen: Option<Membership>,
    /// Whether dynamic reconfiguration is enabled (`reconfigEnabled`). If not, entries that contain
    /// a configuration are treated as ordinary entries.
    pub reconfig: bool,
    /// Whether a member may have several addresses (`multiAddress.enabled`). ZooKeeper servers
    /// older than 3.6 cannot read the resulting messages.
    pub multi_address: bool,
    /// Whether the peer ports are bound on all interfaces, not only on the configured addresses
    /// (`quorumListenOnAllIPs`). Use it if the other members reach this machine through an address
    /// that is not on one of its interfaces.
    pub listen_on_all: bool,
    /// The port on which followers serve observers (`observerMasterPort`). If it is set, observers
    /// connect to a follower, which takes load off the leader. `None` if observers connect to the
    /// leader.
    pub observer_port: Option<u16>,
    /// Timeouts and size limits.
    pub limits: ZabLimits,
}

/// Timeouts and size limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ZabLimits {
    /// The time unit of the timeouts `init` and `sync` (`tickTime`). Default: 2 s. A leader pings
    /// its learners twice per tick.
    pub tick: Duration,
    /// The timeout, in ticks, for each phase before broadcast (`initLimit`). It also applies to a
    /// silent learner that has not joined yet. Default: 10.
    ///
    /// It must be long enough to transfer and store the largest snapshot. If it is too short, a
    /// member that is far behind times out on every attempt to join, and a new leader cannot gather
    /// a quorum.
    pub init: u32,
    /// The timeout for silence during broadcast, in ticks (`syncLimit`). After this time a leader
    /// drops a silent learner that has joined, and a learner leaves a silent leader. A follower
    /// must also acknowledge each proposal within this time. Default: 5.
    ///
    /// It must be longer than any pause of a healthy process or disk, or members are dropped
    /// needlessly. It is also the time needed to detect a machine that fails silently. A process
    /// that exits is detected immediately, because its connections close.
    pub sync: u32,
    /// How long an election continues after a quorum agrees, in case a voter that has not responded
    /// yet has a better history. Default: 200 ms. The wait should exceed one round trip, or a
    /// member that lacks entries may be elected. Such a leader has to reject the members that have
    /// those entries. If the remaining members do not form a quorum, another election follows. The
    /// election does not wait for unreachable voters.
    pub finalize_wait: Duration,
    /// How long a looking member waits before it retransmits its vote. The interval doubles with
    /// each retransmission. Default: 200 ms.
    pub notify_min: Duration,
    /// The maximum interval between retransmissions of a vote. Default: 1 min. A changed vote is
    /// sent immediately, so this interval matters only if a failed connection has lost a message.
    pub notify_max: Duration,
    /// The maximum backoff before a member tries again to connect to its leader. Default: 100 ms.
    /// The initial backoff is 2 ms, because a new leader opens its port immediately.
    pub connect_retry: Duration,
    /// How long the peer on a new election connection may take to send its id. Default: 10 s.
    pub opening: Duration,
    /// The number of committed entries kept in memory for lagging learners (`commitLogCount`).
    /// Default: 500. A learner that needs older entries is served from the log on disk or with a
    /// snapshot, so choose about the number of writes that occur while a member restarts.
    pub recent_entries: usize,
    /// The maximum total size of those entries, in bytes. Default: 64 MiB. Whichever limit is
    /// reached first applies.
    pub recent_bytes: usize,
    /// The maximum size of a packet from another member, in bytes. Default: 4 MiB. It must fit the
    /// largest transaction and be the same on all members: a follower with a smaller limit closes
    /// the connection every time it receives such a transaction, and never catches up.
    pub packet_size_max: usize,
    /// Whether learners always receive a snapshot, however few entries they lack
    /// (`forceSnapshotSync`). Intended for tests and repairs, because every restart of a member
    /// then costs a state transfer.
    pub force_snapshot: bool,
    /// Whether a learner may be synchronized from the log on disk when the entries that it needs
    /// are no longer in memory.
    pub read_log: DiskLogSyncLimit,
    /// The maximum number of concurrent snapshot transfers to learners
    /// (`leader.maxConcurrentSnapSyncs`). Default: 10. It bounds the load on the leader after an
    /// election. Only observers are throttled, because followers may be needed for a quorum.
    pub snapshots_max: usize,
    /// The maximum number of concurrent DIFF synchronizations (`leader.maxConcurrentDiffSyncs`).
    /// Default: 100. Only observers are throttled.
    pub differences_max: usize,
    /// How long a new leader keeps waiting for a quorum after one of its voters has started a new
    /// election (`leader.maxTimeToWaitForEpoch`). Default: `None`, which means
    /// [`ZabLimits::post_election_timeout`].
    pub disloyal_wait: Option<Duration>,
    /// The value of the zxid counter at which a leader steps down, so that a new epoch restarts the
    /// counter at 1. The last batch may overshoot this value slightly, so leave headroom below
    /// `u32::MAX`.
    pub counter_max: u32,
}

/// Whether learners may be synchronized from the log on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DiskLogSyncLimit {
    /// Never. A learner that is too far behind receives a snapshot.
    Never,
    /// The host decides how far back to read, and reads nothing if a snapshot would be smaller.
    Host,
}

impl Default for ZabLimits {
    /// ZooKeeper's defaults.
    fn default() -> ZabLimits {
        ZabLimits {
            tick: Duration::from_secs(2),
            init: 10,
            sync: 5,
            finalize_wait: Duration::from_millis(200),
            notify_min: Duration::from_millis(200),
            notify_max: Duration::from_mins(1),
            connect_retry: Duration::from_millis(100),
            opening: Duration::from_secs(10),
            recent_entries: 500,
            recent_bytes: 64 << 20,
            packet_size_max: 4 << 20,
            force_snapshot: false,
            read_log: DiskLogSyncLimit::Host,
            snapshots_max: 10,
            differences_max: 100,
            disloyal_wait: None,
            counter_max: 0xffff_0000,
        }
    }
}

impl ZabLimits {
    /// The timeout for each phase before broadcast: `init` ticks.
    #[must_use]
    pub fn init_time(&self) -> Duration {
        self.tick * self.init
    }

    /// How long a member waits for its leader or its quorum after it has decided an election. The
    /// time includes [`ZabLimits::finalize_wait`], because the other members may still be waiting
    /// that long for a better vote. Deviation: ZooKeeper's members time out after
    /// [`ZabLimits::init_time`]. If that timeout is shorter than the wait for a better vote,
    /// ZooKeeper's members never connect.
    #[must_use]
    pub fn post_election_timeout(&self) -> Duration {
        self.init_time() + self.finalize_wait
    }

    /// The timeout for a silent member that has joined: `sync` ticks.
    #[must_use]
    pub fn sync_time(&self) -> Duration {
        self.tick * self.sync
    }
}

/// The state that a member recovers from disk at startup. The state must be complete: if a member
/// forgets a promise or an entry, committed entries can be lost.
#[derive(Clone, Debug, Default, Hash)]
pub struct PersistedState {
    /// The largest epoch that this member has promised to take part in (file `acceptedEpoch`).
    pub accepted_epoch: i64,
    /// The last epoch whose initial history this member has completely adopted (file
    /// `currentEpoch`). Never larger than the accepted epoch.
    pub current_epoch: i64,
    /// The zxid of the last entry in the log. The service has applied the whole log.
    pub last: Zxid,
    /// The most recent log entries, without gaps, for lagging learners. May be empty.
    pub recent: Vec<(Zxid, ItemBytes)>,
    /// Whether this member has lost its disk. Such a member has forgotten its promises, so it does
    /// not vote until it has adopted a leader's history. If it has received a snapshot since the
    /// loss, it fetches a snapshot again, because the earlier one may be incomplete.
    pub is_lost: bool,
    /// The version of the configuration stored in the service's state, or 0 if there is none. This
    /// member ignores earlier configurations that other members report.
    pub configuration: i64,
}

/// The register that holds the largest promised epoch, and the name of its file.
pub const ACCEPTED_EPOCH: &str = "acceptedEpoch";
/// The register that holds the last epoch whose initial history this member has, and the name of
/// its file.
pub const CURRENT_EPOCH: &str = "currentEpoch";
