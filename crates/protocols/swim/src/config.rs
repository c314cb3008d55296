//! Protocol settings. All members of a cluster should use the same ones.

use crate::RequestFailure;
use std::time::Duration;

/// The complete settings of a member. Start from [`Config::lan`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The cluster's name. Messages from other clusters are dropped.
    pub cluster: String,
    /// The protocol period. Each member pings its neighbours once per period, and one additional
    /// member every second period. On average, a crash is detected after a third of a period.
    pub period: Duration,
    /// How many successors on the ring each member pings. Each member also expects pings from the
    /// same number of predecessors. More neighbours detect a crash sooner, at the cost of more
    /// pings.
    pub neighbours: usize,
    /// Minimum ack timeout, after which a ping is retransmitted. The timeout is longer for members
    /// with a longer round-trip time. It must exceed the scheduling delay on a busy host.
    pub answer_min: Duration,
    /// Maximum ack timeout, before it is scaled by local health.
    pub answer_max: Duration,
    /// How many members are asked to ping an unresponsive member (ping-req).
    pub helpers: usize,
    /// Suspicion timeouts, by the outcome of the connection attempt.
    pub patience: SuspicionTimeouts,
    /// How many randomly chosen members, on average, probe a newly suspected member. The suspect's
    /// predecessors on the ring probe it in any case.
    pub checkers: usize,
    /// How long to wait before suspecting a process that accepts connections but does not respond.
    /// Brief stalls are common, and each suspicion is gossiped to the whole cluster.
    pub hesitation: Duration,
    /// How many confirmations it takes to reduce a suspicion timeout to its minimum. The value is
    /// at most two.
    pub confirmations: usize,
    /// How long an update waits to be batched with others.
    pub batch: Duration,
    /// How many members an update is sent to as soon as it is received.
    pub fanout: usize,
    /// Interval at which queued updates are retransmitted. Each retransmission goes to `fanout / 2`
    /// members, rounded up. While more than one rumour per interval arrives, a member also delays
    /// relaying them by up to this time, to fill its datagrams.
    pub gossip_interval: Duration,
    /// Retransmit multiplier: a member sends each update `transmissions * (digits + 1)` times,
    /// where `digits` is the number of decimal digits of the cluster size.
    pub transmissions: u32,
    /// If a member's timers are late by more than this, the member assumes that it was itself
    /// stalled, and does not suspect its peers because of missing responses. The value must be less
    /// than the time that peers have to respond, which is five times `answer_min`.
    pub lateness: Duration,
    /// How long two members' digests must differ before they start anti-entropy.
    pub settling: Duration,
    /// Interval between attempts to contact seeds that are not live members. Once this member knows
    /// other live members, the interval is ten times as long.
    pub join_interval: Duration,
    /// Within this interval, each dead member is probed once by some live member. The cluster as a
    /// whole makes at least ten attempts per interval, so that a small partitioned group reconnects
    /// as quickly as a large one.
    pub revival_interval: Duration,
    /// How long a dead member is remembered before it counts as having left. A member that has left
    /// is then remembered for the same time again. A member that has been forgotten needs a seed to
    /// rejoin.
    pub memory: Duration,
    /// Maximum time that a leaving member waits for acknowledgements.
    pub farewell: Duration,
}

/// The minimum and maximum suspicion timeout for each way in which a connection attempt can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SuspicionTimeouts {
    /// The connection was refused, so the process has exited. The timeout still leaves time for a
    /// quick restart.
    pub refused: (Duration, Duration),
    /// The host does not respond at all. The minimum must be long enough for a healthy member to
    /// learn of the suspicion and refute it.
    pub unreachable: (Duration, Duration),
    /// The process is stalled. The minimum should exceed a garbage collection pause.
    pub stalled: (Duration, Duration),
}

impl SuspicionTimeouts {
    pub(crate) const fn for_failure(&self, why: RequestFailure) -> (Duration, Duration) {
        match why {
            RequestFailure::Refused => self.refused,
            RequestFailure::Unreachable => self.unreachable,
            RequestFailure::Stalled => self.stalled,
        }
    }
}

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

impl Config {
    /// Settings for a LAN. All members learn of a crash within two seconds.
    #[must_use]
    pub fn lan(cluster: &str) -> Config {
        Config {
            cluster: cluster.to_owned(),
            period: ms(750),
            neighbours: 1,
            answer_min: ms(50),
            answer_max: ms(500),
            helpers: 3,
            patience: SuspicionTimeouts {
                refused: (ms(200), ms(1_000)),
                unreachable: (ms(500), ms(3_000)),
                stalled: (ms(5_000), ms(15_000)),
            },
            checkers: 3,
            hesitation: ms(1_000),
            confirmations: 2,
            batch: ms(5),
            fanout: 4,
            gossip_interval: ms(100),
            transmissions: 3,
            lateness: ms(50),
            settling: ms(300),
            join_interval: ms(1_000),
            revival_interval: ms(10_000),
            memory: Duration::from_secs(24 * 60 * 60),
            farewell: ms(1_000),
        }
    }

    /// Settings for a WAN, with higher latency and more packet loss.
    #[must_use]
    pub fn wan(cluster: &str) -> Config {
        Config {
            period: ms(3_000),
            answer_min: ms(200),
            answer_max: ms(2_000),
            patience: SuspicionTimeouts {
                refused: (ms(1_000), ms(3_000)),
                unreachable: (ms(3_000), ms(15_000)),
                stalled: (ms(10_000), ms(30_000)),
            },
            hesitation: ms(4_000),
            batch: ms(20),
            gossip_interval: ms(500),
            lateness: ms(200),
            settling: ms(2_000),
            join_interval: ms(3_000),
            revival_interval: ms(30_000),
            farewell: ms(3_000),
            ..Config::lan(cluster)
        }
    }

    /// Settings for processes on one machine. The short timeouts also suit tests.
    #[must_use]
    pub fn local(cluster: &str) -> Config {
        Config {
            period: ms(300),
            patience: SuspicionTimeouts {
                refused: (ms(100), ms(300)),
                unreachable: (ms(300), ms(1_000)),
                stalled: (ms(3_000), ms(10_000)),
            },
            batch: ms(1),
            gossip_interval: ms(50),
            settling: ms(100),
            join_interval: ms(200),
            revival_interval: ms(2_000),
            farewell: ms(300),
            ..Config::lan(cluster)
        }
    }
}
