//! Which thread waits for the disk, and what the member does meanwhile.

use super::MemberDriver;
use crate::driver::commit_queue::{JournalCommitJob, JournalCommitQueue};
use base::Lsn;
use node::Input;
use std::time::Duration;

/// How a round commits its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JournalCommitMode {
    /// The round ends when everything that it prepared is durable, applied and answered.
    Synchronous,
    /// The driving thread waits for the disk. If the member can work meanwhile, the thread does
    /// that after the round: see [`crate::driver::inline_commit`].
    Inline,
    /// The thread `log-sync` commits one batch while the member prepares the next. Small batches on
    /// a fast disk are handled as with `Inline`, because handing them to another thread would cost
    /// more time than it saves.
    Overlapped,
    /// The round begins no commit, because another thread's inline commit is overdue.
    WithoutCommit,
}

impl MemberDriver {
    /// Commits the appended records. Returns a commit that the caller must run.
    pub(super) fn commit_in_mode(&mut self, mode: JournalCommitMode) -> Option<JournalCommitJob> {
        self.peers.flush();
        if mode == JournalCommitMode::Synchronous
            || (mode == JournalCommitMode::Inline && !self.member.may_run_ahead())
        {
            self.commit_all();
            return None;
        }
        let durable = self.end_commit(self.commit_wait_time());
        // The next batch goes to the disk first, and only then is the last one applied.
        if mode == JournalCommitMode::Overlapped
            && self.should_overlap_commit()
            && let Some(commit) = self.begin_commit()
        {
            self.journal.as_ref().expect("it has begun the commit").run_in_background(commit);
        }
        if let Some(upto) = durable {
            self.report_durable(upto);
        } else if mode != JournalCommitMode::WithoutCommit && !self.is_committing() {
            if self.member.may_run_ahead() {
                return self.begin_commit();
            }
            self.commit_all();
        }
        None
    }

    /// Makes everything durable, and has the member apply it and reply. Any records that the member
    /// appends in the process are committed too.
    pub(super) fn commit_all(&mut self) {
        self.peers.flush();
        self.apply_deferred();
        self.collect_commit_result(Duration::MAX);
        while let Some(upto) = self.commit() {
            self.report_durable(upto);
        }
    }

    /// Tells the member the result of the commit in progress, if it has one within `wait`.
    pub(super) fn collect_commit_result(&mut self, wait: Duration) {
        if let Some(upto) = self.end_commit(wait) {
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
        self.batch.records >= records_min
            || (self.member.may_run_ahead() && self.published.commit_latency() > SLOW_COMMIT)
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

/// While commits take longer than this, no worker waits for one.
pub(crate) const SLOW_COMMIT: Duration = Duration::from_millis(5);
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
