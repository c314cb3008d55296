//! Measures a transfer to another member: a snapshot, and the writes that wait behind it.
//!
//! The time that remains follows from how fast the rest shrinks, so it allows for new writes.

use crate::peers::BulkProgress;
use base::{NodeId, Time};
use member_status::StateTransfer;
use std::collections::VecDeque;
use std::time::Duration;

/// The recent progress of one transfer.
#[derive(Debug)]
pub(crate) struct TransferMeter {
    first: BulkProgress,
    last: BulkProgress,
    /// One sample per [`SAMPLE_INTERVAL`], oldest first; never empty.
    samples: VecDeque<(Time, BulkProgress)>,
    logged_at: Time,
}

impl TransferMeter {
    pub(crate) fn new(progress: BulkProgress, now: Time) -> TransferMeter {
        let samples = VecDeque::from([(now, progress)]);
        TransferMeter { first: progress, last: progress, samples, logged_at: now }
    }

    /// Returns whether the peer has taken any bytes since the last call.
    pub(crate) fn record(&mut self, progress: BulkProgress, now: Time) -> bool {
        // The size of a snapshot is an estimate until its end. A correction must not hide writes.
        let excess = total(self.last).saturating_sub(total(progress));
        for (_, sample) in &mut self.samples {
            sample.remaining = sample.remaining.saturating_sub(excess);
        }
        if self.samples.back().is_some_and(|(at, _)| now.since(*at) >= SAMPLE_INTERVAL) {
            self.samples.push_back((now, progress));
            self.samples.drain(..self.samples.len().saturating_sub(SAMPLES_MAX));
        }
        std::mem::replace(&mut self.last, progress).written < progress.written
    }

    /// The state of the transfer, which is also logged now and then. `None` during its first
    /// seconds, when it may be a mere burst, and its rates mean little.
    pub(crate) fn report(&mut self, to: NodeId, now: Time) -> Option<StateTransfer> {
        let (since, before) =
            *self.samples.front().filter(|_| self.samples.len() >= SAMPLES_MIN)?;
        let rate = |bytes: u64| (bytes as f64 / now.since(since).as_secs_f64()) as u64;
        let transfer = StateTransfer {
            to: to.0.cast_signed(),
            sent_bytes: self.last.written - self.first.written,
            remaining_bytes: self.last.remaining,
            sent_bytes_per_second: rate(self.last.written - before.written),
            new_bytes_per_second: rate(total(self.last).saturating_sub(total(before))),
        };
        if now.since(self.logged_at) >= LOG_INTERVAL {
            self.logged_at = now;
            log_transfer(&transfer);
        }
        Some(transfer)
    }
}

fn total(progress: BulkProgress) -> u64 {
    progress.written + progress.remaining
}

fn log_transfer(transfer: &StateTransfer) {
    let StateTransfer {
        to: peer,
        sent_bytes,
        remaining_bytes,
        sent_bytes_per_second,
        new_bytes_per_second,
    } = *transfer;
    match transfer.remaining_seconds() {
        Some(remaining_s) => tracing::info!(
            peer,
            sent_bytes,
            remaining_bytes,
            sent_bytes_per_second,
            new_bytes_per_second,
            remaining_s,
            "a member is catching up"
        ),
        None => tracing::warn!(
            peer,
            sent_bytes,
            remaining_bytes,
            sent_bytes_per_second,
            new_bytes_per_second,
            "a member is falling behind, because its link or its disk is slower than the writes; \
             `quorate top` shows who writes"
        ),
    }
}

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const SAMPLES_MIN: usize = 3;
const SAMPLES_MAX: usize = 10;
const LOG_INTERVAL: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::{BulkProgress, NodeId, Time, TransferMeter};

    /// What is reported after `seconds`, for 300 MB and these rates in MB/s.
    fn report_after(seconds: u64, link: u64, writes: u64) -> Option<String> {
        let at = |s: u64| {
            let (written, total) = (s * link * 1_000_000, (300 + s * writes) * 1_000_000);
            (BulkProgress { written, remaining: total - written }, Time::from_millis(s * 1000))
        };
        let mut meter = TransferMeter::new(at(0).0, at(0).1);
        (1..=seconds).for_each(|s| assert_eq!(meter.record(at(s).0, at(s).1), link > 0));
        meter.report(NodeId(3), at(seconds).1).map(|it| it.to_string())
    }

    #[test]
    fn snapshot_that_is_smaller_than_expected_hides_no_writes() {
        let at = |s: u64| {
            let total = if s < 5 { 9000 } else { 5000 } + s * 10;
            BulkProgress { written: s * 100, remaining: total - s * 100 }
        };
        let mut meter = TransferMeter::new(at(0), Time::ZERO);
        (1..=9).for_each(|s| assert!(meter.record(at(s), Time::from_millis(s * 1000))));
        let report = meter.report(NodeId(3), Time::from_millis(9000)).unwrap();
        assert!((8..=10).contains(&report.new_bytes_per_second), "{report:?}");
    }

    #[test]
    fn remaining_time_allows_for_new_writes() {
        assert_eq!(report_after(1, 12, 6), None);
        let expected = "Member 3 is catching up: 240 MB sent, 180 MB and about 30 s to go (12.0 MB/s, \
                        against 6.0 MB/s of new writes)";
        assert_eq!(report_after(20, 12, 6).unwrap(), expected);
        for link in [0, 6] {
            assert!(report_after(20, link, 6).unwrap().contains("slower than the writes"));
        }
    }
}
