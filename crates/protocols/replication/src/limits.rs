//! A member's timeouts and size limits.
//!
//! Each of these durations should be several times the previous one:
//!
//! ```text
//! round trip + disk flush  <<  heartbeat  <<  election timeout
//!      a few ms                 100 ms            1 s
//! ```
//! If they are too close together, a slow disk or a short pause deposes a healthy leader.

use crate::links::LinkLimits;
use crate::retention::RetentionPolicy;
use base::Rng;
use std::time::Duration;

/// The bound on clock drift that lease reads depend on.
///
/// After a quorum has acknowledged a heartbeat round, the voters elect no other leader for one
/// election timeout. During that time (the lease), the leader can serve reads without another
/// round. The lease is shortened because the voters' clocks may run faster than the leader's. With
/// a timeout of 1000 ms and a drift of 10 %, it lasts 909 ms.
///
/// A read can be stale if the clocks drift further, or if the process is paused between the
/// engine's response and the read itself, for example during a VM migration. Do not use leases
/// where either can happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LeaseConfig {
    /// The percentage by which one member's clock may run faster than another's.
    pub drift_percent: u32,
}

/// Timeouts and size limits. Use the same values on all members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReplicationLimits {
    /// How long a follower waits for a silent leader. Each follower picks a random timeout between
    /// this value and twice this value, so that followers rarely stand for election simultaneously.
    /// Default: 1 s.
    ///
    /// Choose at least ten heartbeats, and more than the longest pause of a healthy process or
    /// disk. If the timeout is too short, such a pause deposes the leader. If it is long, writes
    /// stall for longer after a machine fails. (A leader whose process exits is replaced sooner,
    /// because its connections break.) With leases, all members need the same timeout, because a
    /// voter with a shorter one could elect a new leader during the lease.
    pub election_timeout: Duration,
    /// The interval between a leader's heartbeats. Default: 100 ms.
    ///
    /// Choose an interval of several round trips, but at most a tenth of the election timeout. When
    /// a leader's connections break, the voters stand for election one after another, half a
    /// heartbeat apart. With an interval below two round trips, their candidacies overlap and split
    /// the votes. A long interval delays the election.
    pub heartbeat: Duration,
    /// The minimum delay before a member redials a peer; the actual delay is random, up to twice
    /// this value. Default: 100 ms. Keep it short, because a disconnected follower receives
    /// nothing.
    pub connect_retry: Duration,
    /// The timeout for the greetings on a new connection. Default: 5 s. If it is shorter than a
    /// round trip under load, members never connect. A long timeout lets unknown peers keep
    /// connections open for that time.
    pub opening: Duration,
    /// How long a snapshot transfer may stall. Default: 10 s. After that the receiver closes the
    /// connection and the transfer restarts, so choose more than the longest pause of the sender's
    /// disk.
    pub snapshot_timeout: Duration,
    /// How many bytes of entries share one frame; a larger entry is sent alone. Default: 1 MiB.
    /// Must be well below `frame_size_max`.
    pub append_size_max: usize,
    /// The largest frame that a member accepts from another one, in bytes. Default: 64 MiB.
    ///
    /// The leader refuses proposals that do not fit. A follower with a smaller limit than its
    /// leader closes the connection every time it receives a larger entry, and never catches up.
    pub frame_size_max: usize,
    /// The maximum number of unacknowledged frames of entries per follower. Default: 256. This
    /// limit and `inflight_bytes_max` define the window. The replication rate is at most the window
    /// size divided by the acknowledgement latency.
    pub inflight_max: usize,
    /// The maximum bytes of unacknowledged entries per follower. Default: 64 MiB. This limits the
    /// memory that a leader uses for a slow follower. The last frame sent may exceed the limit. The
    /// entries that follow a snapshot are exempt: see [`broadcast::Output::SendSnapshot`].
    pub inflight_bytes_max: usize,
    /// The maximum bytes of uncommitted items on the leader. Further proposals are refused as
    /// [`Full`](broadcast::RejectionReason::Full), but a single item is always accepted. Default:
    /// no limit, for hosts that apply their own backpressure.
    pub uncommitted_bytes_max: usize,
    /// How many delivered entries stay in memory for lagging followers. Default: 10 000.
    ///
    /// A follower that needs an older entry gets a snapshot, so choose at least the number of
    /// entries written during a member's restart.
    pub recent_entries: usize,
    /// The maximum total size of the delivered entries in memory, in bytes. Default: 64 MiB. Old
    /// entries are dropped if either this limit or `recent_entries` is exceeded. Totem keeps more
    /// while a member catches up, and the next writes free them in steps: see [`RetentionPolicy`].
    pub recent_bytes: usize,
}

impl ReplicationLimits {
    /// How long a leader waits for a follower that had caught up, before it disconnects it.
    ///
    /// A follower that still receives the leader's messages keeps serving, even if its own are
    /// lost. The leader would expire the sessions of its clients without their knowledge. The value
    /// is the longest time that a follower waits for its leader.
    #[must_use]
    pub fn follower_timeout(&self) -> Duration {
        self.election_timeout * 2
    }

    /// Whether a leader with `uncommitted` bytes in flight must refuse an item of `size` bytes.
    /// `overhead` is the number of bytes that a frame adds to the item.
    #[must_use]
    #[inline]
    pub fn is_full(&self, uncommitted: usize, size: usize, overhead: usize) -> bool {
        let is_over = uncommitted > 0 && uncommitted + size > self.uncommitted_bytes_max;
        is_over || size + overhead > self.frame_size_max
    }

    /// Which delivered entries a log keeps in memory.
    #[must_use]
    pub fn retention(&self) -> RetentionPolicy {
        RetentionPolicy::new(self.recent_entries, self.recent_bytes)
    }

    /// The limits that apply to connections.
    #[must_use]
    pub const fn link_limits(&self) -> LinkLimits {
        let ReplicationLimits { connect_retry, opening, frame_size_max, .. } = *self;
        LinkLimits { connect_retry, opening, frame_size_max }
    }
}

impl Default for ReplicationLimits {
    fn default() -> ReplicationLimits {
        ReplicationLimits {
            election_timeout: Duration::from_secs(1),
            heartbeat: Duration::from_millis(100),
            connect_retry: Duration::from_millis(100),
            opening: Duration::from_secs(5),
            snapshot_timeout: Duration::from_secs(10),
            append_size_max: 1 << 20,
            frame_size_max: 64 << 20,
            inflight_max: 256,
            inflight_bytes_max: 64 << 20,
            uncommitted_bytes_max: usize::MAX,
            recent_entries: 10_000,
            recent_bytes: 64 << 20,
        }
    }
}

/// Draws a duration below `bound`, uniformly.
pub fn random_below(rng: &mut Rng, bound: Duration) -> Duration {
    Duration::from_nanos(rng.below(u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX).max(1)))
}
