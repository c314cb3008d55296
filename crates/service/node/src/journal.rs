//! Writes a member's records to the disk.
//!
//! The host gives a [`Recorder`] the member's outputs in order, and tells the member how far
//! [`Recorder::commit`] has come. Guarantee: what is reported durable was synced, and after the
//! first failure nothing more is written. Where the records go depends on the engine: to
//! ZooKeeper's transaction log and the files beside it, or to a journal of slots.

mod memory;
mod slots;
#[cfg(test)]
mod tests;
mod txns;

use crate::{Output, SnapshotOptions, SnapshotTask};
use base::Lsn;
use memory::Memory;
use slots::Slots;
pub(crate) use slots::{FoundSlots, find_slots};
use std::fmt;
use std::sync::Arc;
use storage::journal::Removal;
use storage::{
    Ahead, AheadPlan, Dirs, Disk, Error, ReadOptions, SyncDone, SyncJob, TxnLog, write_text,
};
use tree::Tree;
use txns::Txns;

/// Writes a member's records.
#[allow(missing_debug_implementations)]
pub struct Recorder<D: Disk> {
    store: Store<D>,
    appended: Lsn,
    /// The last record that the sync under way covers.
    syncing: Option<Lsn>,
    durable: Lsn,
}

/// The files that hold the records.
enum Store<D: Disk> {
    /// ZooKeeper's transaction log.
    Txns(Box<Txns<D>>),
    /// A journal of slots.
    Slots(Box<Slots<D>>),
    /// Nothing but configurations.
    Memory(Box<Memory<D>>),
}

/// What has happened to an output.
enum Performed {
    /// It was taken, and is durable when everything up to this record is.
    Appended(Lsn),
    /// It was taken, and has no record of its own.
    Done,
    /// It is not for the journal, and goes back.
    NotOurs(Output),
}

/// Where a member of an ensemble keeps what is not in its log: snapshots, epochs and
/// configurations.
#[derive(Clone, Debug)]
pub struct JournalFiles<D> {
    /// The disk.
    pub disk: D,
    /// The directories of snapshots, epoch files and logs.
    pub dirs: Dirs,
    /// How to read records, when some are to be removed.
    pub read: ReadOptions,
    /// Where texts go; without it they are in the data directory under their names.
    pub texts: Option<Arc<dyn Texts>>,
}

impl<D: Disk> JournalFiles<D> {
    fn keep_text(&self, name: &'static str, text: Option<&str>) -> Result<(), Error> {
        match &self.texts {
            Some(texts) if name != storage::DIVERGED => texts.keep(name, text),
            Some(_) | None => write_text(&self.disk, &self.dirs.data.join(name), text),
        }
    }
}

/// Keeps the texts of a member's engine, such as the configuration, where the host wants them.
pub trait Texts: fmt::Debug + Send + Sync {
    /// Writes a text durably, in place of an earlier one with this name. `None` removes it.
    ///
    /// # Errors
    /// If the disk failed.
    fn keep(&self, name: &'static str, text: Option<&str>) -> Result<(), Error>;
}

/// How far a [`Recorder`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Everything is durable up to here.
    Durable(Lsn),
    /// Nothing new is durable.
    Idle,
}

/// Work that may take long, and is done on another thread while the journal goes on.
#[derive(Debug)]
pub enum Chore<D> {
    /// Reserve space for the next records.
    Ahead(AheadPlan),
    /// Remove files that are no longer needed.
    Removal(Removal<D>),
}

/// The result of a [`Chore`].
#[derive(Debug)]
pub enum ChoreDone<F> {
    /// The space, or why none could be reserved. Without it the log is only slower.
    Ahead(Result<Ahead<F>, Error>),
    /// How many files were removed, or why not.
    Removal(Result<u64, Error>),
}

impl<D: Disk> Chore<D> {
    /// Does the work.
    pub fn perform(self, disk: &D) -> ChoreDone<D::File> {
        match self {
            Chore::Ahead(plan) => ChoreDone::Ahead(plan.perform(disk)),
            Chore::Removal(removal) => ChoreDone::Removal(removal.perform()),
        }
    }
}

impl<D: Disk> Recorder<D> {
    /// The records of a server alone, which has only entries, on `log`.
    #[must_use]
    pub fn new(log: TxnLog<D>) -> Recorder<D> {
        Recorder::on(Store::Txns(Box::new(Txns::new(log, None))))
    }

    /// The records of a member over ZooKeeper's files: entries, and what it promises other members.
    #[must_use]
    pub fn of_member(log: TxnLog<D>, files: JournalFiles<D>) -> Recorder<D> {
        Recorder::on(Store::Txns(Box::new(Txns::new(log, Some(files)))))
    }

    /// The records of a member whose engine keeps slots, on the journal that its recovery has
    /// found.
    #[must_use]
    pub fn of_slots(journal: storage::journal::Journal<D>, files: JournalFiles<D>) -> Recorder<D> {
        Recorder::on(Store::Slots(Box::new(Slots::new(journal, files))))
    }

    /// The records of an observer that keeps nothing on its disk but configurations. They count as
    /// durable with the next commit, because nobody rests on what an observer has: see
    /// [`crate::begin_in_memory`].
    #[must_use]
    pub fn of_memory(files: JournalFiles<D>) -> Recorder<D> {
        Recorder::on(Store::Memory(Box::new(Memory::new(files))))
    }

    fn on(store: Store<D>) -> Recorder<D> {
        Recorder { store, appended: Lsn::ZERO, syncing: None, durable: Lsn::ZERO }
    }

    /// Performs an output if it is for the journal, and returns it if not.
    ///
    /// # Errors
    /// If the disk failed. The member must then get [`crate::Input::DiskFailed`], and the journal
    /// cannot be used any more.
    ///
    /// # Panics
    /// If it is for another engine's journal.
    pub fn perform(&mut self, output: Output) -> Result<Option<Output>, Error> {
        let performed = match &mut self.store {
            Store::Txns(txns) => txns.perform(output)?,
            Store::Slots(slots) => slots.perform(output)?,
            Store::Memory(memory) => memory.perform(output)?,
        };
        match performed {
            Performed::Appended(lsn) => self.appended = self.appended.max(lsn),
            Performed::Done => {}
            Performed::NotOurs(output) => return Ok(Some(output)),
        }
        Ok(None)
    }

    /// Replaces everything on the disk by a tree that another member has sent, its snapshot first.
    /// What is durable of later positions is void, and so is the log that led to the old tree.
    /// Nothing of the old tree may be written after that.
    ///
    /// # Errors
    /// If the disk fails. The member must then get [`crate::Input::DiskFailed`], and the journal
    /// cannot be used any more. The next start finds the received tree, or an earlier state of the
    /// old one.
    ///
    /// # Panics
    /// If this is the journal of a standalone server.
    pub fn install(&mut self, tree: &Tree, options: SnapshotOptions) -> Result<(), Error> {
        let at = tree.last_zxid();
        self.perform(Output::BeginInstall { at })?;
        let files = match &self.store {
            Store::Txns(txns) => txns.files(),
            Store::Slots(slots) => slots.files(),
            Store::Memory(memory) => memory.files(),
        };
        let (disk, dir) = (files.disk.clone(), files.dirs.snapshots());
        if let Err(error) = SnapshotTask::take(disk, &dir, tree, options) {
            self.fail();
            return Err(error);
        }
        self.perform(Output::Install { at })?;
        Ok(())
    }

    fn fail(&mut self) {
        match &mut self.store {
            Store::Txns(txns) => txns.fail(),
            Store::Slots(slots) => slots.fail(),
            Store::Memory(memory) => memory.fail(),
        }
    }

    /// Whether there are records that neither are durable nor belong to the sync under way.
    #[must_use]
    pub fn is_dirty(&self) -> bool {
        self.appended > self.syncing.unwrap_or(self.durable)
    }

    /// Whether a sync is under way on another thread.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// Writes everything that was appended, and returns the job that syncs it. Another thread
    /// performs the job, and its result goes to [`Recorder::end_sync`]. `None` if everything is
    /// durable already.
    ///
    /// # Errors
    /// If not everything is certainly written. It is never tried again, with the exception that
    /// [`Recorder::commit`] names.
    ///
    /// # Panics
    /// If a job is under way.
    pub fn begin_sync(&mut self) -> Result<Option<SyncJob<D::File>>, Error> {
        assert!(self.syncing.is_none(), "one sync at a time");
        let job = match &mut self.store {
            Store::Txns(txns) => txns.log.begin_sync()?,
            Store::Slots(slots) => slots.journal.begin_sync()?,
            Store::Memory(memory) => memory.commit().map(|()| None)?,
        };
        match job {
            Some(_) => self.syncing = Some(self.appended),
            None => self.durable = self.appended,
        }
        Ok(job)
    }

    /// Takes the result of the job.
    ///
    /// # Errors
    /// If its records are not certain to be durable. It is never tried again.
    pub fn end_sync(&mut self, done: SyncDone<D::File>) -> Result<Progress, Error> {
        match &mut self.store {
            Store::Txns(txns) => txns.log.end_sync(done)?,
            Store::Slots(slots) => drop(slots.journal.end_sync(done)?),
            Store::Memory(_) => {}
        }
        // An output that was performed meanwhile may have made more durable than the job covers.
        self.durable = self.syncing.take().unwrap_or(self.durable);
        Ok(Progress::Durable(self.durable))
    }

    /// Makes everything durable that was appended, with one write and one sync.
    ///
    /// # Errors
    /// If that is not certain. It is never tried again, because after a failed sync the system may
    /// have dropped the data and report success the next time. The exception is an error that [may
    /// pass](storage::Error::may_pass): then nothing was done, and the next commit does it.
    ///
    /// # Panics
    /// If a job is under way.
    pub fn commit(&mut self) -> Result<Progress, Error> {
        assert!(self.syncing.is_none(), "the sync in progress ends first");
        if !self.is_dirty() {
            return Ok(Progress::Idle);
        }
        match &mut self.store {
            Store::Txns(txns) => txns.log.commit()?,
            Store::Slots(slots) => drop(slots.journal.commit()?),
            Store::Memory(memory) => memory.commit()?,
        }
        self.durable = self.appended;
        Ok(Progress::Durable(self.durable))
    }

    /// Everything is durable up to here.
    #[must_use]
    pub fn durable(&self) -> Lsn {
        self.durable
    }

    /// The next work for another thread, if there is any. Its result goes to
    /// [`Recorder::chore_done`].
    pub fn next_chore(&mut self) -> Option<Chore<D>> {
        match &mut self.store {
            Store::Txns(txns) => txns.log.plan_ahead().map(Chore::Ahead),
            Store::Slots(slots) => slots.next_chore(),
            Store::Memory(_) => None,
        }
    }

    /// Takes the result of such work.
    ///
    /// # Errors
    /// If the disk failed. The journal cannot be used any more.
    pub fn chore_done(&mut self, done: ChoreDone<D::File>) -> Result<(), Error> {
        match (&mut self.store, done) {
            (Store::Txns(txns), ChoreDone::Ahead(result)) => txns.log.done_ahead(result),
            (Store::Slots(slots), ChoreDone::Ahead(result)) => slots.journal.done_ahead(result),
            (Store::Slots(slots), ChoreDone::Removal(result)) => {
                slots.journal.end_removal(result)?;
            }
            (Store::Txns(_), ChoreDone::Removal(_)) | (Store::Memory(_), _) => {}
        }
        Ok(())
    }

    /// Whether the next commit needs a file that another thread is preparing. It is better to wait
    /// for that than to prepare a second one.
    #[must_use]
    pub fn awaits_space(&self) -> bool {
        match &self.store {
            Store::Txns(txns) => txns.log.awaits_spare(),
            Store::Memory(_) => false,
            Store::Slots(_) => false, // the next segment is prepared long before this one is full
        }
    }

    /// Ends the files, and gives back space that was reserved and not used. For a process that
    /// ends: nothing can be written after it. No sync may be under way.
    ///
    /// # Errors
    /// If the disk fails. Nothing is lost: the next start does what was left.
    pub fn close(&mut self) -> Result<(), Error> {
        match &mut self.store {
            Store::Txns(txns) => txns.log.close(),
            Store::Slots(slots) => slots.journal.close(),
            Store::Memory(_) => Ok(()),
        }
    }

    /// The size of the current file, in bytes.
    #[must_use]
    pub fn file_size(&self) -> u64 {
        match &self.store {
            Store::Txns(txns) => txns.log.file_size(),
            Store::Slots(slots) => slots.journal.file_size(),
            Store::Memory(_) => 0,
        }
    }
}
