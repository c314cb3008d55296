//! Times and sizes of a member.
//!
//! Times belong together, each several times the one before:
//!
//! ```text
//! round trip + disk flush  <<  heartbeat  <<  election timeout
//!      a few ms                 100 ms            1 s
//! ```
//! If they are too close to each other, a slow disk or a short pause costs a healthy leader its
//! place.

use crate::links::Patience;
use crate::retention::Retention;
use base::Rng;
use std::time::Duration;

/// How far clocks may differ in speed, on which lease reads rest.
///
/// After a round that a quorum has answered, the voters elect nobody else for an election timeout,
/// so the leader need not ask again. With a timeout of 1000 ms and a drift of 10 % it counts on 909
/// ms: the voters' clocks may run so much faster than its own.
///
/// A read is stale if clocks differ by more than was stated, or if the process stands still between
/// the engine's answer and the read itself, for example while its virtual machine is moved. Do not
/// use leases where either can happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Lease {
    /// By how many percent the clock of one member may run faster than that of another.
    pub drift_percent: u32,
}

/// Times and sizes. Give all members the same ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Limits {
    /// How long a silent leader is waited for: each follower draws a time between this and twice
    /// this, so that they rarely stand for election at once. Default: 1 s.
    ///
    /// Take at least ten heartbeats, and more than the longest pause of a healthy process or disk.
    /// If it is too short, such a pause ends a leadership; if it is long, writes stand still for
    /// longer after a machine has died. A leader whose process ends is replaced sooner, since its
    /// connections break. With leases it must be the same everywhere: a voter with a shorter one
    /// breaks the lease.
    pub election_timeout: Duration,
    /// How often a leader tells its followers that it is alive. Default: 100 ms.
    ///
    /// Take several round trips, and at most a tenth of the election timeout. After a leader has
    /// lost its connections the voters also stand for election half a heartbeat apart, so a
    /// heartbeat shorter than two round trips splits votes, and a long one delays the next leader.
    pub heartbeat: Duration,
    /// How long a member waits before it dials another one again; it draws a time between this and
    /// twice this. Default: 100 ms. A follower without a connection learns nothing, so keep it
    /// short.
    pub connect_retry: Duration,
    /// How long a new connection may take until both sides have greeted. Default: 5 s. If it is
    /// shorter than a round trip under load, members never connect; if it is long, strangers occupy
    /// connections for as long.
    pub opening: Duration,
    /// How long nothing may come of a state that a member is receiving. Default: 10 s. After that
    /// the connection is closed and the transfer starts from the beginning, so take more than the
    /// longest pause of the sender's disk.
    pub snapshot_patience: Duration,
    /// How many bytes of entries share one frame; a larger entry is sent alone. Default: 1 MiB.
    /// Must be well below `frame_size_max`.
    pub append_size_max: usize,
    /// The largest frame that a member accepts from another one, in bytes. Default: 64 MiB.
    ///
    /// The leader refuses proposals that do not fit. If a follower has a smaller limit than its
    /// leader, it closes the connection at the first larger entry, each time, and never catches up.
    pub frame_size_max: usize,
    /// How many frames of entries a follower may be sent ahead of its answers. Default: 256. Together with
    /// the next one it is the window: what it holds, divided by the time to an answer, bounds the
    /// rate at which a follower is served.
    pub inflight_max: usize,
    /// How many bytes of entries a follower may be sent ahead of its answers. Default: 64 MiB. So
    /// much memory a slow follower can cost its leader; the last frame may go beyond it.
    pub inflight_bytes_max: usize,
    /// How many bytes of items the leader takes before they are committed; beyond it proposals are
    /// refused as [`Full`](broadcast::Refusal::Full), but never the only one. Default: no limit,
    /// for hosts that bound their clients' requests themselves.
    pub uncommitted_bytes_max: usize,
    /// How many delivered entries stay in memory for followers that are behind. Default: 10 000.
    ///
    /// A follower that needs an older one is sent the whole state. So take what is written while a
    /// member restarts.
    pub recent_entries: usize,
    /// How many bytes those entries may take. Default: 64 MiB. The limit that is reached first
    /// counts. More stay while a member catches up: see [`Retention`].
    pub recent_bytes: usize,
}

impl Limits {
    /// Whether a leader with `uncommitted` bytes in flight must refuse an item of `size` bytes, to
    /// which a frame adds `overhead`.
    #[must_use]
    #[inline]
    pub fn is_full(&self, uncommitted: usize, size: usize, overhead: usize) -> bool {
        let is_over = uncommitted > 0 && uncommitted + size > self.uncommitted_bytes_max;
        is_over || size + overhead > self.frame_size_max
    }

    /// Which delivered entries a log keeps in memory.
    #[must_use]
    pub fn retention(&self) -> Retention {
        Retention::new(self.recent_entries, self.recent_bytes)
    }

    /// What the connections need of it.
    #[must_use]
    pub const fn patience(&self) -> Patience {
        let Limits { connect_retry, opening, frame_size_max, .. } = *self;
        Patience { connect_retry, opening, frame_size_max }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            election_timeout: Duration::from_secs(1),
            heartbeat: Duration::from_millis(100),
            connect_retry: Duration::from_millis(100),
            opening: Duration::from_secs(5),
            snapshot_patience: Duration::from_secs(10),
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
