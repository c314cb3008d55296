//! Queues the member's records, and makes them durable on this thread or on `log-sync`.
//!
//! A commit takes the journal along, and does everything that may wait for the disk: it writes,
//! rolls over and syncs. The member can therefore keep working in the meantime. One commit runs at
//! a time, and records reach the journal in the order in which they were queued.

use crate::driver::inbox::MemberInbox;
use crate::driver::journal_writer::JournalWriter;
use crate::handover::commit_thread::CommitThread;
use crate::handover::scheduler::DrivingThread;
use crate::process::sync::AbortOnPanic;
use crate::worker::WorkerSharedState;
use node::{JournalCommitOutcome, Output, SnapshotOptions};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use storage::Error;
use tree::Tree;

/// The journal, and the records that it has not seen yet.
pub(crate) struct JournalCommitQueue {
    /// `None` while a [`JournalCommitJob`] has it.
    journal: Option<Box<dyn JournalWriter>>,
    queued: Vec<Output>,
    /// An empty list, kept to reuse its allocation.
    spare: Vec<Output>,
    /// The result of a commit that has returned the journal.
    result: Option<Result<JournalCommitOutcome, Error>>,
    returns: (Sender<CommitJobResult>, Receiver<CommitJobResult>),
    /// The thread `log-sync`.
    background: Option<CommitThread<JournalCommitJob>>,
}

/// The work of making queued records durable. It must be run.
#[must_use]
pub(crate) struct JournalCommitJob {
    journal: Box<dyn JournalWriter>,
    records: Vec<Output>,
    returns: Sender<CommitJobResult>,
}

struct CommitJobResult {
    journal: Box<dyn JournalWriter>,
    spare: Vec<Output>,
    result: Result<JournalCommitOutcome, Error>,
}

impl JournalCommitJob {
    /// Waits for the disk. [`JournalCommitQueue::take_commit_result`] then has the result.
    fn run(self) {
        let _stop = AbortOnPanic::new("the journal panicked");
        let JournalCommitJob { mut journal, mut records, returns } = self;
        let result = write_records(&mut *journal, &mut records).and_then(|()| journal.commit());
        // The queue waits for the journal before it is dropped.
        drop(returns.send(CommitJobResult { journal, spare: records, result }));
    }
}

impl JournalCommitQueue {
    /// Starts the thread `log-sync`, which marks `inbox` as pending after each commit. `worker`
    /// takes the results of the commits that any worker has begun.
    ///
    /// # Errors
    /// If the thread cannot be spawned.
    pub(crate) fn start(
        journal: Box<dyn JournalWriter>,
        inbox: Arc<MemberInbox>,
        worker: Arc<WorkerSharedState>,
    ) -> io::Result<JournalCommitQueue> {
        let thread = CommitThread::start(
            JournalCommitJob::run,
            move || inbox.commit_ended(),
            move || worker.drive_requested.notify_one(),
        )?;
        Ok(JournalCommitQueue {
            journal: Some(journal),
            queued: Vec::new(),
            spare: Vec::new(),
            result: None,
            returns: channel(),
            background: Some(thread),
        })
    }

    /// Queues a record. The rare outputs that later ones depend on are performed at once, which
    /// waits for the disk. A member that serves clients has none of those, so it can always notice
    /// that its disk hangs.
    #[expect(clippy::wildcard_enum_match_arm, reason = "waiting is safe")]
    pub(crate) fn push(&mut self, output: Output, is_serving: bool) -> Result<(), Error> {
        let can_wait = match &output {
            // ZAB's votes do not wait for the disk. A member that is too slow to store an epoch
            // must be silent meanwhile, or it would win the next election too.
            Output::Register { name: zab::ACCEPTED_EPOCH | storage::CURRENT_EPOCH, .. }
            | Output::Register { name: broadcast::DROPPED_AFTER, .. }
            | Output::Text { name: storage::DIVERGED, .. } => false,
            Output::Text { name: broadcast::EXTRA_REGISTERS, .. } => true,
            // What ZAB stores while it elects and joins must be durable before its next message.
            Output::Register { name: zab::ENSEMBLE_ID, .. } | Output::Text { .. } => is_serving,
            Output::Append { .. }
            | Output::Register { .. }
            | Output::Slot { .. }
            | Output::Cut { .. }
            | Output::Base { .. }
            | Output::Roll => true,
            _ => false,
        };
        self.queued.push(output);
        if can_wait { Ok(()) } else { self.write_queued_records().map(drop) }
    }

    /// As [`JournalWriter::install_tree`].
    pub(crate) fn install_tree(
        &mut self,
        tree: &Tree,
        options: SnapshotOptions,
    ) -> Result<(), Error> {
        self.write_queued_records()?.install_tree(tree, options)
    }

    /// Makes all records durable on this thread. No commit may be in progress.
    pub(crate) fn commit(&mut self) -> Result<JournalCommitOutcome, Error> {
        assert!(!self.is_committing(), "the result of the previous commit is taken first");
        self.write_queued_records()?.commit()
    }

    /// Begins a commit, unless one is in progress or there is nothing to commit.
    pub(crate) fn begin_commit(&mut self) -> Option<JournalCommitJob> {
        if self.is_committing() || !self.is_dirty() {
            return None;
        }
        let records = std::mem::replace(&mut self.queued, std::mem::take(&mut self.spare));
        Some(JournalCommitJob {
            journal: self.journal.take()?,
            records,
            returns: self.returns.0.clone(),
        })
    }

    /// Runs a commit on the thread `log-sync`, which then wakes a thread to take the result.
    pub(crate) fn run_in_background(&self, commit: JournalCommitJob, thread: DrivingThread) {
        assert!(self.journal.is_none(), "the commit has the journal");
        self.background
            .as_ref()
            .expect("it runs until the queue is dropped")
            .submit(commit, thread);
    }

    /// Takes the result of the commit in progress, if it has one within `wait`.
    pub(crate) fn take_commit_result(
        &mut self,
        wait: Duration,
    ) -> Option<Result<JournalCommitOutcome, Error>> {
        self.wait_for_running_commit(wait);
        self.result.take()
    }

    /// Whether a commit has begun, and [`JournalCommitQueue::take_commit_result`] has not returned
    /// its result.
    pub(crate) fn is_committing(&self) -> bool {
        self.journal.is_none() || self.result.is_some()
    }

    /// Whether there are records that no commit covers yet.
    pub(crate) fn is_dirty(&self) -> bool {
        !self.queued.is_empty() || self.journal.as_ref().is_some_and(|journal| journal.is_dirty())
    }

    /// The size of the current file in bytes, for log messages. Zero during a commit.
    pub(crate) fn file_size(&self) -> u64 {
        self.journal.as_ref().map_or(0, |journal| journal.file_size())
    }

    fn wait_for_running_commit(&mut self, wait: Duration) {
        if self.journal.is_some() {
            return;
        }
        let returns = &self.returns.1;
        let finished =
            if wait.is_zero() { returns.try_recv().ok() } else { returns.recv_timeout(wait).ok() };
        if let Some(CommitJobResult { journal, spare, result }) = finished {
            assert!(self.result.is_none(), "no result is overwritten");
            assert!(spare.is_empty(), "no record is written twice");
            self.journal = Some(journal);
            self.spare = spare;
            self.result = Some(result);
            self.spare.shrink_to(RECORDS_KEPT);
        }
    }

    /// Waits for the commit in progress, and passes the queued records to the journal.
    fn write_queued_records(&mut self) -> Result<&mut dyn JournalWriter, Error> {
        self.wait_for_running_commit(Duration::MAX);
        if let Some(Err(error)) = self.result.take_if(|result| result.is_err()) {
            return Err(error);
        }
        let journal = self.journal.as_deref_mut().ok_or(Error::Poisoned)?;
        write_records(journal, &mut self.queued)?;
        Ok(journal)
    }
}

impl Drop for JournalCommitQueue {
    fn drop(&mut self) {
        if let Err(error) = self.write_queued_records() {
            tracing::debug!(%error, "records that were never acknowledged are not written");
        }
        if let Some(thread) = self.background.take() {
            thread.stop();
        }
    }
}

fn write_records(journal: &mut dyn JournalWriter, records: &mut Vec<Output>) -> Result<(), Error> {
    records.drain(..).try_for_each(|record| journal.perform_output(record).map(drop))
}

/// The room for records that a list keeps after a large batch.
const RECORDS_KEPT: usize = 4096;

#[cfg(test)]
mod tests {
    use super::JournalCommitQueue;
    use crate::driver::journal_writer::JournalWriter;
    use crate::handover::scheduler::DrivingThread;
    use base::{Lsn, Zxid};
    use node::{JournalCommitOutcome, Output, SnapshotOptions};
    use std::sync::Arc;
    use std::sync::mpsc::{Sender, channel};
    use std::time::Duration;
    use storage::Error;

    /// Reports what it is asked to write.
    struct ObservedJournal(Sender<Output>);

    impl JournalWriter for ObservedJournal {
        fn perform_output(&mut self, output: Output) -> Result<Option<Output>, Error> {
            self.0.send(output).map(|()| None).or(Err(Error::Poisoned))
        }
        fn install_tree(&mut self, _: &tree::Tree, _: SnapshotOptions) -> Result<(), Error> {
            Err(Error::Poisoned)
        }
        fn commit(&mut self) -> Result<JournalCommitOutcome, Error> {
            Ok(JournalCommitOutcome::Idle)
        }
        fn is_dirty(&self) -> bool {
            false
        }
        fn file_size(&self) -> u64 {
            0
        }
    }

    #[test]
    fn a_serving_member_never_waits_for_the_disk_but_a_promise_does() {
        let (sender, written) = channel();
        let mut queue = JournalCommitQueue::start(
            Box::new(ObservedJournal(sender)),
            Arc::default(),
            Arc::default(),
        )
        .unwrap();
        let lsn = Lsn(1);
        let records = [
            Output::Append { lsn, at: Zxid(1), record: "a".into() },
            Output::Roll,
            Output::Text { lsn, name: wire::quorum::CONFIGURATION, text: None },
            Output::Register { lsn, name: zab::ENSEMBLE_ID, value: 1 },
            Output::Register { lsn, name: zab::ACCEPTED_EPOCH, value: 1 },
        ];
        queue.push(records[0].clone(), true).unwrap();
        let commit = queue.begin_commit().unwrap();
        records[1..4].iter().for_each(|record| queue.push(record.clone(), true).unwrap());
        assert!(written.try_recv().is_err() && queue.begin_commit().is_none());
        queue.run_in_background(commit, DrivingThread::Worker);
        queue.push(records[4].clone(), true).unwrap();
        assert_eq!(written.try_iter().collect::<Vec<_>>(), records);
        queue.push(records[2].clone(), false).unwrap();
        assert_eq!(written.try_recv().as_ref(), Ok(&records[2]), "without a role it waits");
        assert!(
            queue.is_committing()
                && queue.take_commit_result(Duration::ZERO).is_some()
                && !queue.is_dirty()
        );
    }
}
