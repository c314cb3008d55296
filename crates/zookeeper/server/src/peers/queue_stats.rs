//! The length and wait time of the send queue for another member: ZooKeeper's
//! `learner_handler_qp_size` and `learner_handler_qp_time_ms`.
//!
//! For each frame, this module records how many frames were queued before it. That number is 0 if
//! the socket accepts the frame at once. So as long as the peer keeps up, all frames of a batch
//! have the same number, and one counter update covers them all. ZooKeeper instead samples the
//! queue when a packet leaves it; over time both methods see the same lengths. As in ZooKeeper,
//! wait times are measured for the first frame and then for one frame in a thousand.

use metrics::Summary;
use std::time::Duration;

/// The queue statistics of one link.
#[derive(Debug, Default)]
pub(super) struct QueueStatsRecorder {
    /// The number of frames sent since the peer became a learner.
    sent: u64,
    since: QueueStats,
}

/// The queue statistics of one period.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueStats {
    /// For each frame sent, the number of frames queued before it.
    pub(crate) sizes: Summary,
    /// The wait times of the sampled frames.
    pub(crate) waits: Vec<Duration>,
}

impl QueueStatsRecorder {
    /// Records that the socket accepted `count` frames immediately.
    pub(super) fn record_sent_directly(&mut self, count: usize) {
        self.since.sizes.record_many(0, count as u64);
        if self.should_sample(count) {
            self.since.waits.push(Duration::ZERO);
        }
    }

    /// Records a batch of `count` frames. The socket did not accept the last `rest` frames, so they
    /// join a queue that already holds `length` frames. Returns whether to measure their wait time.
    pub(super) fn record_queued(&mut self, count: usize, rest: usize, length: usize) -> bool {
        self.since.sizes.record_many(0, (count - rest) as u64);
        (length..length + rest).for_each(|before| self.since.sizes.record(before as u64));
        self.should_sample(count)
    }

    /// Takes the statistics since the last call, adding the wait times measured in that period.
    pub(super) fn take(&mut self, waits: Vec<Duration>) -> QueueStats {
        let mut since = std::mem::take(&mut self.since);
        since.waits.extend(waits);
        since
    }

    fn should_sample(&mut self, count: usize) -> bool {
        let before = self.sent;
        self.sent += count as u64;
        before.div_ceil(MEASURED_EVERY) < self.sent.div_ceil(MEASURED_EVERY)
    }
}

/// The sampling interval for wait times, in frames.
const MEASURED_EVERY: u64 = 1000;

#[cfg(test)]
mod tests {
    use super::{MEASURED_EVERY, QueueStatsRecorder};
    use std::time::Duration;

    #[test]
    fn each_frame_records_the_queue_length_before_it() {
        let mut queue = QueueStatsRecorder::default();
        queue.record_sent_directly(3);
        assert!(!queue.record_queued(4, 3, 0)); // 0, then 0, 1, 2
        assert!(!queue.record_queued(2, 2, 3)); // 3, 4
        let metrics = queue.take(vec![Duration::from_millis(7)]);
        let sizes = metrics.sizes;
        assert_eq!((sizes.count(), sizes.sum(), sizes.max()), (9, 10, 4));
        assert_eq!(metrics.waits, [Duration::ZERO, Duration::from_millis(7)]);
        assert_eq!(queue.take(Vec::new()).sizes.count(), 0);
    }

    #[test]
    fn the_first_frame_is_measured_and_then_one_in_a_thousand() {
        let mut queue = QueueStatsRecorder::default();
        assert!(queue.record_queued(1, 1, 0));
        let measured = (0..3 * MEASURED_EVERY).filter(|_| queue.record_queued(1, 1, 0)).count();
        assert_eq!(measured, 3);
        assert!(queue.record_queued(MEASURED_EVERY as usize, 1, 0));
    }
}
