//! Background sync: one of the calling program's threads syncs a batch while the next batches are
//! appended.
//!
//! [`TxnLog::begin_sync`] writes the buffered records and returns a job, [`SyncJob::perform`] runs
//! the job on any thread, and [`TxnLog::end_sync`] takes the result. Only one job runs at a time.
//! Invariant: a record is durable only once a sync that started after the record was written has
//! succeeded; after a failed sync nothing more is written.

use super::current::CurrentLogFile;
use super::writer::TxnLog;
use crate::error::IoPathContext;
use crate::{Disk, DiskFile, Error};
use base::Zxid;
use std::io;
use std::path::PathBuf;

/// A pending sync of a file's latest writes.
#[derive(Debug)]
pub struct SyncJob<F> {
    pub(crate) file: F,
    pub(crate) written: SyncJobPosition,
}

/// How much had been written when the job was created.
#[derive(Debug)]
pub(crate) struct SyncJobPosition {
    pub(crate) path: PathBuf,
    pub(crate) serial: u64,
    /// The job covers everything before this position.
    pub(crate) position: u64,
    /// The last record of a transaction log; `None` for a journal.
    pub(crate) last: Option<Zxid>,
}

/// The result of a [`SyncJob`].
#[derive(Debug)]
pub struct SyncJobResult<F> {
    pub(crate) file: F,
    pub(crate) written: SyncJobPosition,
    pub(crate) result: io::Result<()>,
}

impl<F: DiskFile> SyncJob<F> {
    /// Runs the sync. This may be called on any thread and may be slow.
    #[must_use]
    pub fn perform(self) -> SyncJobResult<F> {
        let SyncJob { mut file, written: point } = self;
        let result = file.sync_data();
        SyncJobResult { file, written: point, result }
    }
}

impl<D: Disk> TxnLog<D> {
    /// Writes the buffered records and returns a job that syncs them, or `None` if they are already
    /// durable.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`].
    pub fn begin_sync(&mut self) -> Result<Option<SyncJob<D::File>>, Error> {
        self.flush()?;
        if !self.options.force_sync {
            return self.sync().map(|()| None);
        }
        self.poison_on_error(TxnLog::create_sync_job)
    }

    fn create_sync_job(&mut self) -> Result<Option<SyncJob<D::File>>, Error> {
        let last = self.last_appended();
        let Some(current) = self.current.as_mut().filter(|file| file.synced < file.position) else {
            return Ok(None);
        };
        let file = match current.sync_handle.take().map_or_else(|| current.file.another(), Ok) {
            Ok(file) => file,
            // Out of file descriptors: sync inline with the existing handle.
            Err(_) => return self.sync_current().map(|()| None),
        };
        let CurrentLogFile { path, serial, position, .. } = current;
        let point =
            SyncJobPosition { path: path.clone(), serial: *serial, position: *position, last };
        Ok(Some(SyncJob { file, written: point }))
    }

    /// Records the result of a sync job. If there is a size limit, the log may also roll over.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`]: records that were not yet durable must be considered
    /// lost.
    pub fn end_sync(&mut self, done: SyncJobResult<D::File>) -> Result<(), Error> {
        let SyncJobResult { file, written: point, result } = done;
        self.poison_on_error(|log| {
            result.at(&point.path)?;
            // The log may have rolled over meanwhile. In that case the rollover has already synced
            // and trimmed the whole file.
            let same = |file: &&mut CurrentLogFile<D::File>| file.serial == point.serial;
            if let Some(current) = log.current.as_mut().filter(same) {
                current.synced = current.synced.max(point.position);
                current.sync_handle = Some(file);
            }
            log.record_synced(point.serial, point.last);
            log.roll_if_large()
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::Error;
    use crate::simulated::DiskOperation;
    use crate::testing::{commit_record, log_reader, new_log, read_zxids, set_data_payload};
    use base::{Rng, Zxid};

    #[test]
    fn records_appended_during_a_sync_wait_for_the_next_sync() {
        let (disk, mut log) = new_log();
        log.append(Zxid(1), &set_data_payload(1, 10)).unwrap();
        let job = log.begin_sync().unwrap().expect("something to sync");
        log.append(Zxid(2), &set_data_payload(2, 10)).unwrap();
        assert_eq!(log.last_synced(), None, "not before the job has ended");
        log.end_sync(job.perform()).unwrap();
        assert_eq!(log.last_synced(), Some(Zxid(1)));
        let job = log.begin_sync().unwrap().expect("the second record");
        log.end_sync(job.perform()).unwrap();
        assert_eq!(log.last_synced(), Some(Zxid(2)));
        assert!(log.begin_sync().unwrap().is_none(), "all is durable");
        disk.crash(&mut Rng::new(7));
        assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap(), [1, 2]);
    }

    #[test]
    fn a_failed_sync_poisons_the_log() {
        let (disk, mut log) = new_log();
        commit_record(&mut log, 1, 10);
        log.append(Zxid(2), &set_data_payload(2, 10)).unwrap();
        let job = log.begin_sync().unwrap().expect("something to sync");
        disk.fail_after(DiskOperation::Sync, 0);
        let done = job.perform();
        assert!(matches!(log.end_sync(done), Err(Error::Io { .. })));
        assert!(matches!(log.append(Zxid(3), &set_data_payload(3, 10)), Err(Error::Poisoned)));
        assert_eq!(log.last_synced(), Some(Zxid(1)));
    }

    #[test]
    fn a_roll_meanwhile_makes_all_of_the_old_file_durable_itself() {
        let (disk, mut log) = new_log();
        log.append(Zxid(1), &set_data_payload(1, 10)).unwrap();
        let job = log.begin_sync().unwrap().expect("something to sync");
        log.append(Zxid(2), &set_data_payload(2, 10)).unwrap();
        log.roll().unwrap();
        log.append(Zxid(3), &set_data_payload(3, 10)).unwrap();
        log.end_sync(job.perform()).unwrap();
        assert_eq!(log.last_synced(), Some(Zxid(2)), "not the first record of the new file");
        let job = log.begin_sync().unwrap().expect("the new file");
        log.end_sync(job.perform()).unwrap();
        disk.crash(&mut Rng::new(7));
        assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap(), [1, 2, 3]);
    }
}
