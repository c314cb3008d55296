//! Which thread waits for the disk, and what the member does meanwhile.
//!
//! A member that may run ahead of its disk commits on the thread `log-sync`. A standalone server
//! and a Totem member commit within the round, which saves two wake-ups, unless `slow-disk` drives
//! and the batch is large.

use super::MemberDriver;
use crate::driver::commit_queue::JournalCommitQueue;
use crate::handover::scheduler::DrivingThread;
use base::Lsn;
use node::Input;
use std::time::Duration;

impl MemberDriver {
    /// Commits the appended records, or passes them to `log-sync` if that thread is free.
    pub(super) fn commit_batch(&mut self, thread: DrivingThread) {
        if thread == DrivingThread::Worker && !self.member.may_run_ahead() {
            return self.commit_all();
        }
        self.peers.flush();
        let durable = self.end_commit(self.commit_wait_time());
        // The next batch goes to the disk first, and only then is the last one applied.
        if self.should_overlap_commit() {
            self.begin_commit(thread);
        } else if durable.is_none() && !self.is_committing() {
            self.commit_all();
        }
        if let Some(upto) = durable {
            self.report_durable(upto);
        }
    }

    /// Makes everything durable, and has the member apply it and reply. Any records that the member
    /// appends in the process are committed too.
    pub(super) fn commit_all(&mut self) {
        self.peers.flush();
        self.apply_deferred();
        if let Some(upto) = self.end_commit(Duration::MAX) {
            self.report_durable(upto);
        }
        while let Some(upto) = self.commit() {
            self.report_durable(upto);
        }
    }

    /// How long the member stops for the commit in progress.
    fn commit_wait_time(&self) -> Duration {
        let Some(commit) = &self.running_commit else { return Duration::ZERO };
        let is_serving = self.member.keeper().is_serving() && !self.member.is_disk_behind();
        if !is_serving && self.clock.now().since(commit.started) > self.run_ahead.time * 2 {
            // A member that can store nothing must fall silent, or it might keep winning elections.
            Duration::MAX
        } else if self.batch.bytes > self.run_ahead.bytes
            || (!is_serving && self.batch.bytes > catch_up_batch_bytes(self.last_commit))
        {
            // This also stops the links and the clients that fill the queue. The member resumes now
            // and then, so that it notices its time limit.
            self.run_ahead.time
        } else {
            Duration::ZERO
        }
    }

    fn should_overlap_commit(&self) -> bool {
        let records_min =
            if self.member.has_primary() { OVERLAPPED_MIN } else { OVERLAPPED_MIN_WITH_TOKEN };
        self.batch.records >= records_min || self.member.may_run_ahead()
    }

    /// Has the member apply its deferred entries, and sends the resulting messages.
    pub(super) fn apply_deferred(&mut self) {
        if self.member.is_deferring_apply() && !self.has_stopped {
            self.member.apply_deferred(self.clock.now(), self.clock.wall(), &mut self.outputs);
            self.perform_outputs();
            self.peers.flush();
        }
    }

    pub(super) fn is_committing(&self) -> bool {
        self.journal.as_ref().is_some_and(JournalCommitQueue::is_committing)
    }

    fn report_durable(&mut self, upto: Lsn) {
        assert!(upto > self.durable, "commits are reported once, and in order");
        assert!(self.journal.is_some(), "nothing becomes durable after a failure");
        self.durable = upto;
        if let Some((_, waiter)) = self.log_waiter.take_if(|(record, _)| *record <= upto) {
            let _ = waiter.send(());
        }
        self.handle_input(Input::Durable { upto, wall: self.clock.wall() });
        self.peers.flush();
    }
}

/// A member that is catching up receives faster than a slow disk can write. Its batches must be
/// short enough for the leader's timeouts, and large enough for a disk whose every sync is slow. So
/// they double until one takes [`CATCH_UP_COMMIT_TIME`].
fn catch_up_batch_bytes((last_bytes, took): (usize, Duration)) -> usize {
    let factor = CATCH_UP_COMMIT_TIME.div_duration_f64(took).min(2.0);
    ((last_bytes as f64 * factor) as usize).max(CATCH_UP_BATCH_BYTES_MIN)
}

/// The smallest batch that is synced on another thread. Applying fewer records takes less time than
/// the handoff between two threads.
const OVERLAPPED_MIN: u64 = 64;
/// The equivalent of `OVERLAPPED_MIN` for a token ring. The value is lower because, while the token
/// holder waits for its disk, all other members wait for the token.
const OVERLAPPED_MIN_WITH_TOKEN: u64 = 8;
const CATCH_UP_COMMIT_TIME: Duration = Duration::from_secs(2);
const CATCH_UP_BATCH_BYTES_MIN: usize = 2 << 20;

#[cfg(test)]
mod tests {
    use super::{Duration, catch_up_batch_bytes};

    /// The MB of the tenth batch, on a disk with this latency and this many MB/s.
    fn steady_batch(latency_ms: usize, rate: usize) -> usize {
        let took = |bytes| Duration::from_millis((latency_ms + bytes / rate / 1000) as u64);
        (0..10).fold(0, |bytes, _| catch_up_batch_bytes((bytes, took(bytes)))) / 1_000_000
    }

    #[test]
    fn batches_grow_for_a_disk_with_slow_syncs_but_not_for_one_with_little_bandwidth() {
        assert!(steady_batch(1000, 100) > 64);
        assert_eq!(steady_batch(1, 1), 2);
    }
}
