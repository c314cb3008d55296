//! The journal with its helper thread `log-space`, which preallocates log space and removes old
//! files. An fsync is faster on a preallocated log file.
//!
//! Invariant: a job is either still with the helper thread, or has finished and its result awaits
//! collection, never both. Dropping the ledger joins the thread and closes the journal's files, so
//! nothing writes to those files afterwards.

use node::{Chore, ChoreDone, Output, Progress, Recorder, SnapshotOptions};
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use storage::{Disk, Error};
use tree::Tree;

/// A [`Recorder`] on any kind of disk, so that the driver needs no type parameter for it.
pub(crate) trait Ledger: Send {
    /// As [`Recorder::perform`].
    fn perform(&mut self, output: Output) -> Result<Option<Output>, Error>;
    /// As [`Recorder::install`].
    fn install(&mut self, tree: &Tree, options: SnapshotOptions) -> Result<(), Error>;
    /// As [`Recorder::commit`].
    fn commit(&mut self) -> Result<Progress, Error>;
    /// Whether there is something to commit.
    fn is_dirty(&self) -> bool;
    /// The size of the current file in bytes, for log messages.
    fn file_size(&self) -> u64;
}

/// A journal with its helper thread.
pub(crate) struct DiskLedger<D: Disk> {
    journal: Recorder<D>,
    chores: Helper<Chore<D>, ChoreDone<D::File>>,
    /// A background job's error that was fatal for the journal. See [`DiskLedger::check_chores`].
    chore_error: Option<Error>,
    /// Whether commits are waiting because the process or the system is out of file descriptors.
    /// This flag ensures that the shortage is logged only once, not on every attempt.
    lacks_files: bool,
}

/// A thread that runs jobs sequentially.
struct Helper<J, R> {
    jobs: Option<Sender<J>>,
    results: Receiver<R>,
    thread: Option<JoinHandle<()>>,
}

impl<J: Send + 'static, R: Send + 'static> Helper<J, R> {
    fn start(name: &str, act: impl Fn(J) -> R + Send + 'static) -> io::Result<Helper<J, R>> {
        let (jobs, to_do) = channel::<J>();
        let (done, results) = channel();
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            for job in to_do {
                if done.send(act(job)).is_err() {
                    return; // the ledger was dropped
                }
            }
        })?;
        Ok(Helper { jobs: Some(jobs), results, thread: Some(thread) })
    }
}

impl<J, R> Helper<J, R> {
    /// Submits a job. Returns the job if the thread has exited.
    fn give(&mut self, job: J) -> Result<(), J> {
        let Some(jobs) = &self.jobs else { return Err(job) };
        jobs.send(job).map_err(|back| {
            self.jobs = None;
            back.0
        })
    }

    fn end(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // a panic was logged where it happened
        }
    }
}

impl<D> DiskLedger<D>
where
    D: Disk + Send + 'static,
    D::File: 'static,
{
    /// Starts the helper thread for `journal`, whose files are on `disk`.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub(crate) fn start(disk: D, journal: Recorder<D>) -> io::Result<DiskLedger<D>> {
        let chores = Helper::start("log-space", move |chore: Chore<D>| chore.perform(&disk))?;
        let mut ledger = DiskLedger { journal, chores, chore_error: None, lacks_files: false };
        ledger.look_ahead();
        Ok(ledger)
    }
}

impl<D: Disk> DiskLedger<D> {
    /// Collects the results of the `log-space` thread, and submits its next job.
    fn look_ahead(&mut self) {
        self.take_results();
        if self.chores.jobs.is_some()
            && let Some(chore) = self.journal.next_chore()
        {
            // Without the thread, the log grows with each write, which is slower but correct.
            let _ = self.chores.give(chore);
        }
    }

    fn take_results(&mut self) {
        while let Ok(done) = self.chores.results.try_recv() {
            self.took(done);
        }
    }

    fn took(&mut self, done: ChoreDone<D::File>) {
        if let ChoreDone::Ahead(Err(error)) = &done {
            tracing::warn!(%error, "cannot preallocate space for the log");
        }
        if let Err(error) = self.journal.chore_done(done) {
            self.chore_error.get_or_insert(error);
        }
    }

    /// Returns the error of a background job that has poisoned the journal. Every use of the
    /// journal checks this first, because the journal's own error does not name the cause.
    fn check_chores(&mut self) -> Result<(), Error> {
        self.chore_error.take().map_or(Ok(()), Err)
    }

    /// If the log needs a new file now and one is being preallocated, waits for that file. Creating
    /// another file would take just as long, and use twice the space.
    fn await_space(&mut self) {
        while self.journal.awaits_space() {
            let Ok(done) = self.chores.results.recv() else { return }; // the thread has exited
            self.took(done);
        }
    }

    /// Treats a shortage of file descriptors as "nothing is durable yet" and not as an error. The
    /// disk has not failed: the records are kept, and a later commit writes them.
    fn defer_if_out_of_files(
        &mut self,
        result: Result<Progress, Error>,
    ) -> Result<Progress, Error> {
        match result {
            Err(error) if error.may_pass() => {
                if !self.lacks_files {
                    tracing::error!(%error, "writes are blocked until a file can be opened");
                }
                self.lacks_files = true;
                Ok(Progress::Idle)
            }
            other => {
                self.lacks_files = false;
                other
            }
        }
    }
}

impl<D> Ledger for DiskLedger<D>
where
    D: Disk + Send,
{
    fn perform(&mut self, output: Output) -> Result<Option<Output>, Error> {
        if matches!(output, Output::Roll) {
            self.await_space();
            self.take_results();
        }
        self.check_chores()?;
        self.journal.perform(output)
    }

    fn install(&mut self, tree: &Tree, options: SnapshotOptions) -> Result<(), Error> {
        self.await_space();
        self.take_results();
        self.check_chores()?;
        self.journal.install(tree, options)
    }

    fn commit(&mut self) -> Result<Progress, Error> {
        self.await_space();
        self.check_chores()?;
        let progress = self.journal.commit();
        self.look_ahead();
        self.defer_if_out_of_files(progress)
    }

    fn is_dirty(&self) -> bool {
        self.journal.is_dirty()
    }

    fn file_size(&self) -> u64 {
        self.journal.file_size()
    }
}

impl<D: Disk> Drop for DiskLedger<D> {
    fn drop(&mut self) {
        self.chores.end();
        self.take_results();
        if let Err(error) = self.journal.close() {
            tracing::debug!(%error, "unused preallocated space will be released at the next start");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DiskLedger, Ledger};
    use node::{Output, Recorder};
    use storage::{Error, LogOptions, StdDisk, TxnLog};

    #[test]
    fn the_next_write_or_commit_reports_why_a_background_job_failed() {
        type Operation = fn(&mut dyn Ledger) -> Option<Error>;
        let operations: [(&str, Operation); 2] = [
            ("perform", |ledger| ledger.perform(Output::Roll).err()),
            ("commit", |ledger| ledger.commit().err()),
        ];
        for (name, operation) in operations {
            let dir = tempfile::tempdir().unwrap();
            let options = LogOptions { preallocation: 0, ..LogOptions::default() };
            let journal = Recorder::new(TxnLog::new(StdDisk, dir.path(), options));
            let mut ledger = DiskLedger::start(StdDisk, journal).unwrap();
            let source = std::io::Error::other("cannot remove");
            ledger.chore_error = Some(Error::Io { path: "segment".into(), source });
            let error = operation(&mut ledger).map(|error| error.to_string());
            assert_eq!(error.as_deref(), Some("segment: cannot remove"), "{name}");
        }
    }
}
