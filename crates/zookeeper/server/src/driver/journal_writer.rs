//! The journal with its helper thread `log-space`, which preallocates log space and removes old
//! files. An fsync is faster on a preallocated log file.
//!
//! Invariant: a job is either still with the helper thread, or has finished and its result awaits
//! collection, never both. Dropping the journal writer joins the thread and closes the journal's
//! files, so nothing writes to those files afterwards.

use node::{
    JournalCommitOutcome, JournalMaintenanceJob, JournalMaintenanceResult, MemberJournal, Output,
    SnapshotOptions,
};
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use storage::{Disk, Error};
use tree::Tree;

/// A [`MemberJournal`] on any kind of disk, so that the driver needs no type parameter for it.
pub(crate) trait JournalWriter: Send {
    /// As [`MemberJournal::perform`].
    fn perform_output(&mut self, output: Output) -> Result<Option<Output>, Error>;
    /// As [`MemberJournal::install`].
    fn install_tree(&mut self, tree: &Tree, options: SnapshotOptions) -> Result<(), Error>;
    /// As [`MemberJournal::commit`].
    fn commit(&mut self) -> Result<JournalCommitOutcome, Error>;
    /// Whether there is something to commit.
    fn is_dirty(&self) -> bool;
    /// The size of the current file in bytes, for log messages.
    fn file_size(&self) -> u64;
}

/// A journal with its helper thread.
pub(crate) struct DiskJournalWriter<D: Disk> {
    journal: MemberJournal<D>,
    background_jobs: JobThread<JournalMaintenanceJob<D>, JournalMaintenanceResult<D::File>>,
    /// A background job's error that was fatal for the journal. See
    /// [`DiskJournalWriter::check_job_error`].
    job_error: Option<Error>,
    /// Whether commits are waiting because the process or the system is out of file descriptors.
    /// This flag ensures that the shortage is logged only once, not on every attempt.
    is_out_of_files: bool,
}

/// A thread that runs jobs sequentially.
struct JobThread<J, R> {
    jobs: Option<Sender<J>>,
    results: Receiver<R>,
    thread: Option<JoinHandle<()>>,
}

impl<J: Send + 'static, R: Send + 'static> JobThread<J, R> {
    fn start(name: &str, act: impl Fn(J) -> R + Send + 'static) -> io::Result<JobThread<J, R>> {
        let (jobs, to_do) = channel::<J>();
        let (done, results) = channel();
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            for job in to_do {
                if done.send(act(job)).is_err() {
                    return; // the journal writer was dropped
                }
            }
        })?;
        Ok(JobThread { jobs: Some(jobs), results, thread: Some(thread) })
    }
}

impl<J, R> JobThread<J, R> {
    /// Submits a job. Returns the job if the thread has exited.
    fn submit(&mut self, job: J) -> Result<(), J> {
        let Some(jobs) = &self.jobs else { return Err(job) };
        jobs.send(job).map_err(|back| {
            self.jobs = None;
            back.0
        })
    }

    fn stop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // a panic was logged where it happened
        }
    }
}

impl<D> DiskJournalWriter<D>
where
    D: Disk + Send + 'static,
    D::File: 'static,
{
    /// Starts the helper thread for `journal`, whose files are on `disk`.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub(crate) fn start(disk: D, journal: MemberJournal<D>) -> io::Result<DiskJournalWriter<D>> {
        let background_jobs =
            JobThread::start("log-space", move |job: JournalMaintenanceJob<D>| job.perform(&disk))?;
        let mut writer =
            DiskJournalWriter { journal, background_jobs, job_error: None, is_out_of_files: false };
        writer.schedule_background_job();
        Ok(writer)
    }
}

impl<D: Disk> DiskJournalWriter<D> {
    /// Collects the results of the `log-space` thread, and submits its next job.
    fn schedule_background_job(&mut self) {
        self.collect_job_results();
        if self.background_jobs.jobs.is_some()
            && let Some(job) = self.journal.next_background_job()
        {
            // Without the thread, the log grows with each write, which is slower but correct.
            let _ = self.background_jobs.submit(job);
        }
    }

    fn collect_job_results(&mut self) {
        while let Ok(done) = self.background_jobs.results.try_recv() {
            self.handle_job_result(done);
        }
    }

    fn handle_job_result(&mut self, done: JournalMaintenanceResult<D::File>) {
        if let JournalMaintenanceResult::Ahead(Err(error)) = &done {
            tracing::warn!(%error, "cannot preallocate space for the log");
        }
        if let Err(error) = self.journal.finish_background_job(done) {
            self.job_error.get_or_insert(error);
        }
    }

    /// Returns the error of a background job that has poisoned the journal. Every use of the
    /// journal checks this first, because the journal's own error does not name the cause.
    fn check_job_error(&mut self) -> Result<(), Error> {
        self.job_error.take().map_or(Ok(()), Err)
    }

    /// If the log needs a new file now and one is being preallocated, waits for that file. Creating
    /// another file would take just as long, and use twice the space.
    fn await_preallocation(&mut self) {
        while self.journal.awaits_preallocation() {
            let Ok(done) = self.background_jobs.results.recv() else { return }; // the thread has exited
            self.handle_job_result(done);
        }
    }

    /// Treats a shortage of file descriptors as "nothing is durable yet" and not as an error. The
    /// disk has not failed: the records are kept, and a later commit writes them.
    fn defer_if_out_of_files(
        &mut self,
        result: Result<JournalCommitOutcome, Error>,
    ) -> Result<JournalCommitOutcome, Error> {
        match result {
            Err(error) if error.is_transient() => {
                if !self.is_out_of_files {
                    tracing::error!(%error, "writes are blocked until a file can be opened");
                }
                self.is_out_of_files = true;
                Ok(JournalCommitOutcome::Idle)
            }
            other => {
                self.is_out_of_files = false;
                other
            }
        }
    }
}

impl<D> JournalWriter for DiskJournalWriter<D>
where
    D: Disk + Send,
{
    fn perform_output(&mut self, output: Output) -> Result<Option<Output>, Error> {
        if matches!(output, Output::Roll) {
            self.await_preallocation();
            self.collect_job_results();
        }
        self.check_job_error()?;
        self.journal.perform(output)
    }

    fn install_tree(&mut self, tree: &Tree, options: SnapshotOptions) -> Result<(), Error> {
        self.await_preallocation();
        self.collect_job_results();
        self.check_job_error()?;
        self.journal.install(tree, options)
    }

    fn commit(&mut self) -> Result<JournalCommitOutcome, Error> {
        self.await_preallocation();
        self.check_job_error()?;
        let progress = self.journal.commit();
        self.schedule_background_job();
        self.defer_if_out_of_files(progress)
    }

    fn is_dirty(&self) -> bool {
        self.journal.is_dirty()
    }

    fn file_size(&self) -> u64 {
        self.journal.file_size()
    }
}

impl<D: Disk> Drop for DiskJournalWriter<D> {
    fn drop(&mut self) {
        self.background_jobs.stop();
        self.collect_job_results();
        if let Err(error) = self.journal.close() {
            tracing::debug!(%error, "unused preallocated space will be released at the next start");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DiskJournalWriter, JournalWriter};
    use node::{MemberJournal, Output};
    use storage::{Error, LogOptions, StdDisk, TxnLog};

    #[test]
    fn the_next_write_or_commit_reports_why_a_background_job_failed() {
        type Operation = fn(&mut dyn JournalWriter) -> Option<Error>;
        let operations: [(&str, Operation); 2] = [
            ("perform", |writer| writer.perform_output(Output::Roll).err()),
            ("commit", |writer| writer.commit().err()),
        ];
        for (name, operation) in operations {
            let dir = tempfile::tempdir().unwrap();
            let options = LogOptions { preallocation: 0, ..LogOptions::default() };
            let journal = MemberJournal::new(TxnLog::new(StdDisk, dir.path(), options));
            let mut writer = DiskJournalWriter::start(StdDisk, journal).unwrap();
            let source = std::io::Error::other("cannot remove");
            writer.job_error = Some(Error::Io { path: "segment".into(), source });
            let error = operation(&mut writer).map(|error| error.to_string());
            assert_eq!(error.as_deref(), Some("segment: cannot remove"), "{name}");
        }
    }
}
