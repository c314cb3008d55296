//! Writes a member's records to disk.
//!
//! The host passes the member's outputs to a [`MemberJournal`] in order, and reports the progress
//! of [`MemberJournal::commit`] back to the member. Guarantee: a record is reported durable only
//! after an fsync, and nothing is written after the first failure. Depending on the engine, the
//! records go either to ZooKeeper's transaction log and its companion files, or to a journal of
//! slots. A slot is an entry keyed by its log index.

mod memory;
mod slots;
#[cfg(test)]
mod tests;
mod txns;

use crate::{Output, SnapshotOptions, SnapshotTask};
use base::Lsn;
use memory::ConfigOnlyStore;
use slots::SlotJournalStore;
pub(crate) use slots::{LoadedSlotJournal, load_slots};
use std::fmt;
use std::sync::Arc;
use storage::journal::SegmentRemovalJob;
use storage::{
    DataDirs, Disk, Error, PreallocationJob, PreallocationResult, ReadOptions, SyncJob,
    SyncJobResult, TxnLog, write_text,
};
use tree::Tree;
use txns::TxnLogStore;

/// Writes a member's records.
#[allow(missing_debug_implementations)]
pub struct MemberJournal<D: Disk> {
    store: JournalBackend<D>,
    appended: Lsn,
    /// The last record covered by the fsync in progress.
    syncing: Option<Lsn>,
    durable: Lsn,
}

/// The files that hold the records.
enum JournalBackend<D: Disk> {
    /// ZooKeeper's transaction log.
    Txns(Box<TxnLogStore<D>>),
    /// A journal of slots.
    Slots(Box<SlotJournalStore<D>>),
    /// No log: only configurations are stored.
    Memory(Box<ConfigOnlyStore<D>>),
}

/// The result of passing an output to a store.
enum OutputDisposition {
    /// The store accepted the output as the record with this LSN. It is durable once all records up
    /// to that LSN are.
    Appended(Lsn),
    /// The store accepted the output, which has no record of its own.
    Done,
    /// The output is not for the journal, and is returned to the caller.
    NotForJournal(Output),
}

/// Where an ensemble member keeps the state outside its log: snapshots, epochs and configurations.
#[derive(Clone, Debug)]
pub struct MemberStateFiles<D> {
    /// The disk.
    pub disk: D,
    /// The directories of snapshots, epoch files and logs.
    pub dirs: DataDirs,
    /// How to read records during truncation.
    pub read: ReadOptions,
    /// Where the engine's texts, such as the configuration, are stored. If `None`, each text is
    /// stored in the data directory, in a file with the text's name.
    pub texts: Option<Arc<dyn ConfigTextStore>>,
}

impl<D: Disk> MemberStateFiles<D> {
    fn write_text(&self, name: &'static str, text: Option<&str>) -> Result<(), Error> {
        if name == zab::ENSEMBLE_STATE {
            return write_text(&self.disk, &self.dirs.snapshots().join(name), text);
        }
        match &self.texts {
            Some(texts) if name != storage::DIVERGED => texts.keep(name, text),
            Some(_) | None => write_text(&self.disk, &self.dirs.data.join(name), text),
        }
    }
}

/// Stores an engine's texts, such as the configuration, in a location that the host chooses.
pub trait ConfigTextStore: fmt::Debug + Send + Sync {
    /// Writes a text durably, replacing any earlier text with this name. `None` removes it.
    ///
    /// # Errors
    /// If the disk failed.
    fn keep(&self, name: &'static str, text: Option<&str>) -> Result<(), Error>;
}

/// The durability progress of a [`MemberJournal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JournalCommitOutcome {
    /// All records up to this LSN are durable.
    Durable(Lsn),
    /// No new record has become durable.
    Idle,
}

/// Slow background work that runs on another thread while the journal continues.
#[derive(Debug)]
pub enum JournalMaintenanceJob<D> {
    /// Preallocate space for the next records.
    Ahead(PreallocationJob),
    /// Remove files that are no longer needed.
    Removal(SegmentRemovalJob<D>),
}

/// The result of a [`JournalMaintenanceJob`].
#[derive(Debug)]
pub enum JournalMaintenanceResult<F> {
    /// The preallocated space, or the error. After an error the log still works, but more slowly.
    Ahead(Result<PreallocationResult<F>, Error>),
    /// The number of files removed, or the error.
    Removal(Result<u64, Error>),
}

impl<D: Disk> JournalMaintenanceJob<D> {
    /// Does the work.
    pub fn perform(self, disk: &D) -> JournalMaintenanceResult<D::File> {
        match self {
            JournalMaintenanceJob::Ahead(plan) => {
                JournalMaintenanceResult::Ahead(plan.perform(disk))
            }
            JournalMaintenanceJob::Removal(removal) => {
                JournalMaintenanceResult::Removal(removal.perform())
            }
        }
    }
}

impl<D: Disk> MemberJournal<D> {
    /// Creates a recorder for a standalone server. It writes entries to `log`, and writes nothing
    /// else.
    #[must_use]
    pub fn new(log: TxnLog<D>) -> MemberJournal<D> {
        MemberJournal::from_store(JournalBackend::Txns(Box::new(TxnLogStore::new(log, None))))
    }

    /// Creates a recorder for a member that uses ZooKeeper's files. It stores log entries, and the
    /// epochs that the member has promised to follow.
    #[must_use]
    pub fn of_member(log: TxnLog<D>, files: MemberStateFiles<D>) -> MemberJournal<D> {
        MemberJournal::from_store(JournalBackend::Txns(Box::new(TxnLogStore::new(
            log,
            Some(files),
        ))))
    }

    /// Creates a recorder for a member whose engine keeps its own log of slots. It writes to the
    /// journal that recovery has opened.
    #[must_use]
    pub fn of_slots(
        journal: storage::journal::Journal<D>,
        files: MemberStateFiles<D>,
    ) -> MemberJournal<D> {
        MemberJournal::from_store(JournalBackend::Slots(Box::new(SlotJournalStore::new(
            journal, files,
        ))))
    }

    /// A recorder for an observer that stores only configurations on disk. Its records count as
    /// durable at the next commit, because no guarantee depends on an observer's data: see
    /// [`crate::diskless_start_state`].
    #[must_use]
    pub fn of_memory(files: MemberStateFiles<D>) -> MemberJournal<D> {
        MemberJournal::from_store(JournalBackend::Memory(Box::new(ConfigOnlyStore::new(files))))
    }

    fn from_store(backend: JournalBackend<D>) -> MemberJournal<D> {
        MemberJournal { store: backend, appended: Lsn::ZERO, syncing: None, durable: Lsn::ZERO }
    }

    /// Performs an output if it is for the journal, and returns it otherwise.
    ///
    /// # Errors
    /// If the disk failed. The host must then report [`crate::Input::DiskFailed`], and the journal
    /// is unusable.
    ///
    /// # Panics
    /// If the output is for another engine's journal.
    pub fn perform(&mut self, output: Output) -> Result<Option<Output>, Error> {
        let outcome = match &mut self.store {
            JournalBackend::Txns(txns) => txns.perform(output)?,
            JournalBackend::Slots(slots) => slots.perform(output)?,
            JournalBackend::Memory(memory) => memory.perform(output)?,
        };
        match outcome {
            OutputDisposition::Appended(lsn) => self.appended = self.appended.max(lsn),
            OutputDisposition::Done => {}
            OutputDisposition::NotForJournal(output) => return Ok(Some(output)),
        }
        Ok(None)
    }

    /// Replaces everything on disk with a tree received from another member. The new tree's
    /// snapshot is written first. From then on the old tree's log is invalid, and so are all
    /// durable records at positions after the new tree's zxid. Nothing from the old tree may be
    /// written afterwards.
    ///
    /// # Errors
    /// If the disk fails. The host must then report [`crate::Input::DiskFailed`], and the journal
    /// is unusable. The next start finds the received tree, or an earlier state of the old tree.
    ///
    /// # Panics
    /// If this is the journal of a standalone server.
    pub fn install(&mut self, tree: &Tree, options: SnapshotOptions) -> Result<(), Error> {
        let at = tree.last_zxid();
        self.perform(Output::BeginInstall { at })?;
        let files = match &self.store {
            JournalBackend::Txns(txns) => txns.files(),
            JournalBackend::Slots(slots) => &slots.files,
            JournalBackend::Memory(memory) => &memory.files,
        };
        let (disk, dir) = (files.disk.clone(), files.dirs.snapshots());
        if let Err(error) = SnapshotTask::take(disk, &dir, tree, options) {
            self.mark_failed();
            return Err(error);
        }
        self.perform(Output::Install { at })?;
        Ok(())
    }

    fn mark_failed(&mut self) {
        match &mut self.store {
            JournalBackend::Txns(txns) => txns.log.fail(),
            JournalBackend::Slots(slots) => slots.journal.fail(),
            JournalBackend::Memory(memory) => memory.has_failed = true,
        }
    }

    /// True if some appended records still need an fsync: they are not durable, and the fsync in
    /// progress does not cover them.
    #[must_use]
    pub fn is_dirty(&self) -> bool {
        self.appended > self.syncing.unwrap_or(self.durable)
    }

    /// Whether an fsync is in progress on another thread.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// Writes all appended records and returns the job that fsyncs them, or `None` if everything is
    /// already durable. Another thread performs the job; pass its result to
    /// [`MemberJournal::end_sync`].
    ///
    /// # Errors
    /// If some of the records may not have been written. The write is never retried, except as
    /// described at [`MemberJournal::commit`].
    ///
    /// # Panics
    /// If a sync job is in progress.
    pub fn begin_sync(&mut self) -> Result<Option<SyncJob<D::File>>, Error> {
        assert!(self.syncing.is_none(), "one sync at a time");
        let job = match &mut self.store {
            JournalBackend::Txns(txns) => txns.log.begin_sync()?,
            JournalBackend::Slots(slots) => slots.journal.begin_sync()?,
            JournalBackend::Memory(memory) => memory.check_not_failed().map(|()| None)?,
        };
        match job {
            Some(_) => self.syncing = Some(self.appended),
            None => self.durable = self.appended,
        }
        Ok(job)
    }

    /// Takes the result of the sync job.
    ///
    /// # Errors
    /// If the job's records may not be durable. The sync is never retried.
    pub fn end_sync(
        &mut self,
        done: SyncJobResult<D::File>,
    ) -> Result<JournalCommitOutcome, Error> {
        match &mut self.store {
            JournalBackend::Txns(txns) => txns.log.end_sync(done)?,
            JournalBackend::Slots(slots) => drop(slots.journal.end_sync(done)?),
            JournalBackend::Memory(_) => {}
        }
        // Report only the records that the job covers. Later records may be durable too, because of
        // an output that was performed while the job ran, but they are not reported here.
        let synced = self.syncing.take().unwrap_or(self.durable);
        debug_assert!(synced >= self.durable, "a durable record stays durable");
        assert!(synced <= self.appended, "only appended records become durable");
        self.durable = synced;
        Ok(JournalCommitOutcome::Durable(self.durable))
    }

    /// Makes all appended records durable, with one write and one fsync.
    ///
    /// # Errors
    /// If the records may not be durable. The commit is never retried: after a failed fsync, the
    /// operating system may drop the data and still report success for the next fsync. The
    /// exception is a [transient error](storage::Error::is_transient). It means that nothing was
    /// written, so the next commit tries again.
    ///
    /// # Panics
    /// If a sync job is in progress.
    pub fn commit(&mut self) -> Result<JournalCommitOutcome, Error> {
        assert!(self.syncing.is_none(), "the sync in progress ends first");
        if !self.is_dirty() {
            return Ok(JournalCommitOutcome::Idle);
        }
        match &mut self.store {
            JournalBackend::Txns(txns) => txns.log.commit()?,
            JournalBackend::Slots(slots) => drop(slots.journal.commit()?),
            JournalBackend::Memory(memory) => memory.check_not_failed()?,
        }
        self.durable = self.appended;
        Ok(JournalCommitOutcome::Durable(self.durable))
    }

    /// The last durable record.
    #[must_use]
    pub fn durable(&self) -> Lsn {
        self.durable
    }

    /// The next background task, if any. Pass its result to
    /// [`MemberJournal::finish_background_job`].
    pub fn next_background_job(&mut self) -> Option<JournalMaintenanceJob<D>> {
        match &mut self.store {
            JournalBackend::Txns(txns) => {
                txns.log.plan_preallocation().map(JournalMaintenanceJob::Ahead)
            }
            JournalBackend::Slots(slots) => slots.next_background_job(),
            JournalBackend::Memory(_) => None,
        }
    }

    /// Takes the result of a background task.
    ///
    /// # Errors
    /// If the disk failed. The journal cannot be used any more.
    pub fn finish_background_job(
        &mut self,
        done: JournalMaintenanceResult<D::File>,
    ) -> Result<(), Error> {
        match (&mut self.store, done) {
            (JournalBackend::Txns(txns), JournalMaintenanceResult::Ahead(result)) => {
                txns.log.finish_preallocation(result)
            }
            (JournalBackend::Slots(slots), JournalMaintenanceResult::Ahead(result)) => {
                slots.journal.finish_preallocation(result)
            }
            (JournalBackend::Slots(slots), JournalMaintenanceResult::Removal(result)) => {
                slots.journal.end_removal(result)?;
            }
            (JournalBackend::Txns(_), JournalMaintenanceResult::Removal(_))
            | (JournalBackend::Memory(_), _) => {}
        }
        Ok(())
    }

    /// Whether the next commit needs a file that another thread is preparing. If so, the caller
    /// should wait for that file instead of letting the commit create a second one.
    #[must_use]
    pub fn awaits_preallocation(&self) -> bool {
        match &self.store {
            JournalBackend::Txns(txns) => txns.log.awaits_spare(),
            JournalBackend::Memory(_) => false,
            JournalBackend::Slots(_) => false, // the next segment is prepared long before this one is full
        }
    }

    /// Closes the files and releases unused preallocated space. Call it at shutdown: nothing can be
    /// written afterwards. No sync may be in progress.
    ///
    /// # Errors
    /// If the disk fails. No data is lost, and the next start finishes the cleanup.
    pub fn close(&mut self) -> Result<(), Error> {
        match &mut self.store {
            JournalBackend::Txns(txns) => txns.log.close(),
            JournalBackend::Slots(slots) => slots.journal.close(),
            JournalBackend::Memory(_) => Ok(()),
        }
    }

    /// The size of the current file, in bytes.
    #[must_use]
    pub fn file_size(&self) -> u64 {
        match &self.store {
            JournalBackend::Txns(txns) => txns.log.file_size(),
            JournalBackend::Slots(slots) => slots.journal.file_size(),
            JournalBackend::Memory(_) => 0,
        }
    }
}
