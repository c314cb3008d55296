//! The server's counters. Each thread has its own block of counters to avoid contention, and the
//! blocks are merged when metrics are requested.

use keeper::{ConnectionCounters, LatencySummary};
use metrics::{Distributions, Metrics, SizeStats, TotemRingGauges, TrafficStats};
use std::net::IpAddr;
use std::time::Duration;

/// The counters of one thread.
#[derive(Clone, Debug, Default)]
pub(crate) struct ThreadCounters {
    pub(crate) traffic: TrafficStats,
    pub(crate) metrics: Metrics,
    pub(crate) auth_failures: u64,
    /// Connections without TLS that were accepted from a loopback address.
    pub(crate) local_plaintext_connections: i64,
    /// The same from other addresses.
    pub(crate) remote_plaintext_connections: i64,
    /// Commits that exceeded the warning threshold.
    pub(crate) slow_syncs: u64,
    /// Sizes of the proposals that this server made as leader.
    pub(crate) proposal_sizes: SizeStats,
    /// The Totem ring's counters as of the last timer or event. Only the driver's `ThreadCounters`
    /// has them.
    pub(crate) ring: Option<TotemRingGauges>,
}

impl ThreadCounters {
    /// Adds the counts of another block.
    pub(crate) fn merge(&mut self, other: &ThreadCounters) {
        self.traffic.merge(&other.traffic);
        self.metrics.merge(&other.metrics);
        self.auth_failures += other.auth_failures;
        self.local_plaintext_connections += other.local_plaintext_connections;
        self.remote_plaintext_connections += other.remote_plaintext_connections;
        self.slow_syncs += other.slow_syncs;
        self.proposal_sizes.merge(&other.proposal_sizes);
        self.ring = self.ring.or(other.ring);
    }

    pub(crate) fn count_plaintext_connection(&mut self, client: IpAddr) {
        if client.to_canonical().is_loopback() {
            self.local_plaintext_connections += 1;
        } else {
            self.remote_plaintext_connections += 1;
        }
    }

    /// Adds a connection's activity since its tally was last taken.
    pub(crate) fn add_connection_tally(&mut self, counters: &ConnectionCounters) {
        let ThreadCounters { traffic, metrics, auth_failures, .. } = self;
        *auth_failures += counters.auth_failures;
        traffic.packets_received += counters.received;
        traffic.packets_sent += counters.sent;
        traffic.response_sizes.merge(&counters.response_sizes);
        metrics.counters.watch_bytes += counters.event_bytes;
        let Distributions { readlatency, updatelatency, .. } = &mut metrics.distributions;
        traffic.latency.record_many(0, counters.reads_at_once);
        readlatency.record_many(0, counters.reads_at_once);
        for (latency, distribution) in
            [(&counters.reads_waited, readlatency), (&counters.writes, updatelatency)]
        {
            if latency.count == 0 {
                continue; // usually there were no such requests
            }
            for (each, times) in duration_distribution(latency) {
                traffic.latency.record_many(each, times);
                distribution.record_many(each, times);
            }
        }
    }
}

/// Approximates the recorded durations as pairs of a duration in milliseconds and a count. Only the
/// minimum, the maximum and the sum were kept, so all other durations are represented by their
/// mean.
pub(crate) fn duration_distribution(latency: &LatencySummary) -> [(u64, u64); 3] {
    let LatencySummary { count, sum, min, max } = *latency;
    let others = count.saturating_sub(2);
    let mean = if others == 0 {
        0
    } else {
        millis(sum.saturating_sub(min + max) / u32::try_from(others).unwrap_or(u32::MAX))
    };
    [(millis(min), count.min(1)), (millis(max), u64::from(count > 1)), (mean, others)]
}

/// Whole milliseconds.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::{ThreadCounters, duration_distribution};
    use keeper::{ConnectionCounters, LatencySummary};
    use std::time::Duration;

    fn latency(millis: &[u64]) -> LatencySummary {
        let mut latency = LatencySummary::default();
        millis.iter().for_each(|ms| latency.record(Duration::from_millis(*ms)));
        latency
    }

    #[test]
    fn a_spread_has_the_extremes_and_the_count() {
        let all = |ms: &[u64]| duration_distribution(&latency(ms));
        let times = |ms: &[u64]| all(ms).map(|(_, times)| times);
        assert_eq!(times(&[]), [0, 0, 0]);
        assert_eq!((times(&[7]), all(&[7])[0]), ([1, 0, 0], (7, 1)));
        assert_eq!(all(&[7, 3])[..2], [(3, 1), (7, 1)]);
        assert_eq!(times(&[7, 3]), [1, 1, 0]);
        assert_eq!(all(&[9, 1, 4, 6]), [(1, 1), (9, 1), (5, 2)]);
        assert_eq!(all(&[2; 100]), [(2, 1), (2, 1), (2, 98)]);
    }

    #[test]
    fn immediate_reads_count_toward_latency_quantiles() {
        let mut counters = ThreadCounters::default();
        let reads_waited = latency(&[40, 60, 50]);
        counters.add_connection_tally(&ConnectionCounters {
            reads_at_once: 7,
            reads_waited,
            ..ConnectionCounters::default()
        });
        let reads = counters.metrics.distributions.readlatency;
        assert_eq!((reads.summary().count(), reads.summary().sum()), (10, 150));
        assert_eq!((reads.quantile(0.5), reads.summary().max()), (0, 60));
    }
}
