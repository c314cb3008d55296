//! Decides when a snapshot syncs and pauses, so that it shares the disk with the log.
//!
//! A sync of the log waits for a running sync of the snapshot, so the snapshot syncs little at a
//! time. But if every sync takes 50 ms, as on a busy network disk, syncs of 512 KiB would limit the
//! snapshot to 10 MB/s. So they grow until one takes twice as long as a small one.

use std::time::Duration;

/// The pace of one snapshot.
#[derive(Debug)]
pub(super) struct SnapshotPacer {
    /// The bytes from one sync to the next.
    sync_bytes: u64,
    /// About the time of the smallest sync.
    latency: Duration,
    is_log_idle: bool,
}

impl SnapshotPacer {
    pub(super) fn beside_log() -> SnapshotPacer {
        SnapshotPacer { sync_bytes: SYNC_BYTES_MIN, latency: Duration::ZERO, is_log_idle: false }
    }

    /// For a received tree. Its member logs and serves nothing until the snapshot is complete.
    pub(super) fn at_full_speed() -> SnapshotPacer {
        SnapshotPacer { sync_bytes: SYNC_BYTES_MAX, latency: Duration::ZERO, is_log_idle: true }
    }

    pub(super) fn is_sync_due(&self, unsynced_bytes: u64) -> bool {
        unsynced_bytes >= self.sync_bytes
    }

    pub(super) fn record_sync(&mut self, took: Duration) {
        if self.sync_bytes == SYNC_BYTES_MIN || took < self.latency {
            self.latency = took;
        }
        let is_mostly_latency = self.latency > FAST_SYNC_MAX && took < self.latency * 2;
        self.sync_bytes = match is_mostly_latency || self.is_log_idle {
            true => (self.sync_bytes * 2).min(SYNC_BYTES_MAX),
            false => (self.sync_bytes / 2).max(SYNC_BYTES_MIN),
        };
    }

    /// The pause after a step. A log that is behind gets two thirds of the disk's time: its member
    /// would otherwise be dropped at every snapshot.
    pub(super) fn pause_after(&self, step: Duration, is_log_behind: bool) -> Option<Duration> {
        if self.is_log_idle || step < WRITE_TIME_MIN {
            None
        } else if is_log_behind {
            Some((step * 2).min(LONG_PAUSE_MAX))
        } else {
            Some((step / 2).min(PAUSE_MAX))
        }
    }
}

/// About what a fast disk writes in a millisecond.
const SYNC_BYTES_MIN: u64 = 512 << 10;
/// Unsynced pages count toward a container's memory, and the system cannot free them at once.
const SYNC_BYTES_MAX: u64 = 16 << 20;
/// With syncs this fast, even the smallest ones allow 250 MB/s.
const FAST_SYNC_MAX: Duration = Duration::from_millis(2);
/// A shorter step has only encoded znodes, and a pause would take longer than the step did.
const WRITE_TIME_MIN: Duration = Duration::from_micros(400);
/// The pause is capped, because on a slow disk a snapshot is already slow.
const PAUSE_MAX: Duration = Duration::from_millis(2);
/// The same while the log is behind.
const LONG_PAUSE_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{Duration, SYNC_BYTES_MIN, SnapshotPacer};

    /// The MB/s of a snapshot and its longest sync in ms, on a disk with this latency and MB/s.
    fn write(pacer: &mut SnapshotPacer, latency_ms: u64, rate: u64) -> (u64, u64) {
        let (mut bytes, mut micros, mut longest) = (0, 0, 0);
        while bytes < 300_000_000 {
            let took = latency_ms * 1000 + pacer.sync_bytes / rate;
            bytes += pacer.sync_bytes;
            micros += took;
            longest = longest.max(took);
            pacer.record_sync(Duration::from_micros(took));
        }
        (bytes / micros, longest / 1000)
    }

    #[test]
    fn slow_syncs_leave_a_snapshot_half_of_the_bandwidth() {
        for latency_ms in [5, 20, 50, 100] {
            let (rate, longest) = write(&mut SnapshotPacer::beside_log(), latency_ms, 100);
            assert!(rate >= 45 && longest <= 4 * (latency_ms + 5), "{rate} MB/s, {longest} ms");
        }
    }

    #[test]
    fn syncs_stay_small_on_a_fast_disk_and_on_one_with_little_bandwidth() {
        assert_eq!(write(&mut SnapshotPacer::beside_log(), 1, 1000).1, 1);
        assert!(write(&mut SnapshotPacer::beside_log(), 1, 12).1 < 200);
    }

    #[test]
    fn one_stall_does_not_make_the_syncs_large() {
        let mut pacer = SnapshotPacer::beside_log();
        pacer.record_sync(Duration::from_secs(1));
        assert!(write(&mut pacer, 0, 1000).1 <= 1);
        assert!(pacer.is_sync_due(SYNC_BYTES_MIN));
    }

    #[test]
    fn received_tree_is_written_without_pauses() {
        let (mut pacer, step) = (SnapshotPacer::at_full_speed(), Duration::from_millis(200));
        assert!(write(&mut pacer, 10, 100).0 >= 90);
        assert_eq!(pacer.pause_after(step, true), None);
        assert_eq!(SnapshotPacer::beside_log().pause_after(step, true), Some(step * 2));
    }
}
