//! Per-connection statistics for `cons` and the metrics. [`Stats`] covers the time since the
//! connection was accepted, and [`ConnectionCounters`] the time since the driver last collected the
//! counters.

use super::ReplyHeaderFields;
use base::{Time, Zxid};
use metrics::SizeStats;
use std::time::Duration;
use wire::OpCode;

/// Counts and latencies of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stats {
    /// When the connection was accepted.
    pub established: Time,
    /// Frames received.
    pub received: u64,
    /// Frames sent.
    pub sent: u64,
    /// The operation that was answered last.
    pub last_op: Option<OpCode>,
    /// The xid that was answered last, other than that of a ping; -1 if none.
    pub last_xid: i32,
    /// The zxid of the last reply; -1 if there was none since the counts were reset.
    pub last_zxid: Zxid,
    /// The time of the last reply.
    pub last_response: Time,
    /// The time from the arrival of the last request to its reply.
    pub last_latency: Duration,
    /// The times from the arrival of reads to their replies.
    pub reads: LatencySummary,
    /// The times from the arrival of writes to their replies.
    pub writes: LatencySummary,
}

/// The counters that a connection accumulates for the server's metrics. The driver collects them
/// periodically.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionCounters {
    /// Frames received.
    pub received: u64,
    /// Frames sent.
    pub sent: u64,
    /// Sizes in bytes of replies and events, without length prefixes. Connect responses are not
    /// counted.
    pub response_sizes: SizeStats,
    /// Total bytes of watch events.
    pub event_bytes: u64,
    /// Failed authentication attempts.
    pub auth_failures: u64,
    /// Reads that were answered immediately on arrival.
    pub reads_at_once: u64,
    /// For reads that had to wait, the times from their arrival to their replies.
    pub reads_waited: LatencySummary,
    /// The times from the arrival of writes to their replies.
    pub writes: LatencySummary,
}

impl ConnectionCounters {
    /// Records a served read.
    pub(super) fn record_read(&mut self, latency: Duration) {
        if latency.is_zero() {
            self.reads_at_once += 1;
        } else {
            self.reads_waited.record(latency);
        }
    }
}

/// A summary of latencies, without the individual samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LatencySummary {
    /// The number of samples.
    pub count: u64,
    /// The sum of the samples.
    pub sum: Duration,
    /// The shortest sample; zero if there is none.
    pub min: Duration,
    /// The longest sample.
    pub max: Duration,
}

impl LatencySummary {
    /// Adds one sample.
    pub fn record(&mut self, latency: Duration) {
        self.min = if self.count == 0 { latency } else { self.min.min(latency) };
        self.max = self.max.max(latency);
        self.sum += latency;
        self.count += 1;
    }

    /// Adds all samples of another summary.
    pub fn merge(&mut self, other: &LatencySummary) {
        if other.count > 0 {
            self.min = if self.count == 0 { other.min } else { self.min.min(other.min) };
            self.max = self.max.max(other.max);
            self.sum += other.sum;
            self.count += other.count;
        }
    }
}

impl Stats {
    /// The statistics of a new connection.
    #[must_use]
    pub fn new(now: Time) -> Stats {
        Stats {
            established: now,
            received: 0,
            sent: 0,
            last_op: None,
            last_xid: -1,
            last_zxid: Zxid::ZERO,
            last_response: Time::ZERO,
            last_latency: Duration::ZERO,
            reads: LatencySummary::default(),
            writes: LatencySummary::default(),
        }
    }

    /// Resets the statistics (`crst`).
    pub fn reset(&mut self) {
        *self = Stats { last_zxid: Zxid(-1), ..Stats::new(self.established) };
    }

    /// Records an answered write.
    pub(super) fn record_write(
        &mut self,
        op: OpCode,
        reply: ReplyHeaderFields,
        latency: Duration,
        now: Time,
    ) {
        self.writes.record(latency);
        self.record_request(op, reply.xid, reply.zxid, latency, now);
    }

    /// Records a served read.
    pub(super) fn record_read(
        &mut self,
        op: OpCode,
        xid: i32,
        zxid: Zxid,
        latency: Duration,
        now: Time,
    ) {
        self.reads.record(latency);
        self.record_request(op, xid, zxid, latency, now);
    }

    fn record_request(&mut self, op: OpCode, xid: i32, zxid: Zxid, latency: Duration, now: Time) {
        self.last_op = Some(op);
        // Pings have a negative xid, and parsers of `cons` expect `lcxid` to stay.
        if xid >= 0 {
            self.last_xid = xid;
        }
        self.last_zxid = zxid;
        self.last_latency = latency;
        self.last_response = now;
    }
}
