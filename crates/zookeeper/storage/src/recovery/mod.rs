//! Recovery: rebuilds a tree from the files on disk, through a visitor.
//!
//! [`Recovery::open`] checks the directories and finds the snapshots. [`Recovery::restore`] feeds
//! the newest valid snapshot, and then every later log record, to a [`RestoreTarget`]. It also
//! repairs the effects of a crash: it rewrites records that may not be durable, truncates a torn
//! tail, removes a headerless log or a half-written snapshot, and completes an interrupted snapshot
//! install. The server and the simulator both recover with this code.
//!
//! Recovery deviates from ZooKeeper only by being stricter. It fails immediately if transactions
//! are missing, either between the snapshot and the log or within an epoch.

mod read_ahead;
mod restore;
#[cfg(test)]
mod tests;

pub use restore::{DataDirState, RestoreError, RestoreReport, RestoreStart, RestoreTarget};

use crate::directories::{make_dir, remove_durably, sync_parent_dir};
use crate::error::IoPathContext;
use crate::log::{LogAnomaly, LogReader, LogWriterState, ReadOptions};
use crate::markers::INITIALIZE;
use crate::names::{DataDirs, SnapshotFile, is_unfinished, list_logs, list_snapshots};
use crate::reset::resume_install;
use crate::snapshot::newest_valid;
use crate::{Disk, Error};
use base::Zxid;
use std::path::Path;

/// The server options that control recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecoveryOptions {
    /// `zookeeper.datadir.autocreate`: missing directories are created.
    pub create_dirs: bool,
    /// `zookeeper.db.autocreate`: a server without data begins with an empty tree.
    pub create_database: bool,
    /// `zookeeper.snapshot.trust.empty`: logs without any snapshot are replayed.
    pub trust_empty_snapshot: bool,
    /// How the log is read.
    pub read: ReadOptions,
}

impl Default for RecoveryOptions {
    fn default() -> Self {
        RecoveryOptions {
            create_dirs: true,
            create_database: true,
            trust_empty_snapshot: false,
            read: ReadOptions::default(),
        }
    }
}

/// A data directory that has passed the first checks.
#[derive(Debug)]
pub struct Recovery<D: Disk> {
    disk: D,
    dirs: DataDirs,
    options: RecoveryOptions,
    /// Snapshots that pass the quick check, newest first.
    candidates: Vec<SnapshotFile>,
}

impl<D: Disk> Recovery<D> {
    /// Checks the directories, creates missing ones, and lists the snapshots.
    ///
    /// # Errors
    /// [`Error::MissingDir`], [`Error::SnapshotsAmongLogs`], [`Error::LogsAmongSnapshots`],
    /// [`Error::Io`].
    pub fn open(disk: D, dirs: DataDirs, options: RecoveryOptions) -> Result<Recovery<D>, Error> {
        let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
        for dir in [&snapshots, &logs] {
            ensure_dir(&disk, dir, options.create_dirs)?;
        }
        if snapshots != logs {
            if !list_snapshots(&disk, &logs)?.is_empty() {
                return Err(Error::SnapshotsAmongLogs(logs));
            }
            if !list_logs(&disk, &snapshots)?.is_empty() {
                return Err(Error::LogsAmongSnapshots(snapshots));
            }
        }
        let candidates = newest_valid(&disk, &snapshots, CANDIDATES_MAX)?;
        Ok(Recovery { disk, dirs, options, candidates })
    }

    /// The snapshots that will be tried, newest first.
    #[must_use]
    pub fn candidates(&self) -> &[SnapshotFile] {
        &self.candidates
    }

    /// Restores `target` to the latest state on disk, and repairs the files.
    ///
    /// # Errors
    /// A storage error, or the error with which `target` rejected a transaction.
    pub fn restore<R: RestoreTarget>(
        &self,
        target: &mut R,
    ) -> Result<RestoreReport, RestoreError<R::Error>> {
        let (snapshots, logs) = (self.dirs.snapshots(), self.dirs.logs());
        remove_temporary_files(&self.disk, &snapshots)?;
        if logs != snapshots {
            remove_temporary_files(&self.disk, &logs)?;
        }
        if resume_install(&self.disk, &self.dirs, self.options.read)? {
            // The install changed the set of snapshots.
            let recovery = Recovery::open(self.disk.clone(), self.dirs.clone(), self.options)?;
            return recovery.restore(target);
        }
        let was_initialized = self.take_initialize_marker()?;
        let mut skipped = Vec::new();
        let start = self.load_newest_snapshot(&self.candidates, None, target, &mut skipped)?;
        if start.is_none() {
            let without_data = self.outcome_without_snapshot(was_initialized)?;
            target.begin(RestoreStart::Empty).map_err(RestoreError::Target)?;
            if let Some(report) = without_data {
                return Ok(report);
            }
        }
        let mut report = self.replay_log(target, start)?;
        report.skipped_snapshots = skipped;
        Ok(report)
    }

    /// Removes the `initialize` marker, and returns whether it existed. The marker allows the
    /// server to start once without data.
    fn take_initialize_marker(&self) -> Result<bool, Error> {
        let marker = self.dirs.log.join(INITIALIZE);
        if !self.disk.exists(&marker).at(&marker)? {
            return Ok(false);
        }
        remove_durably(&self.disk, &self.dirs.log, &marker)?;
        Ok(true)
    }

    /// Determines the initial state when there is no snapshot. `None` means that the whole log is
    /// replayed.
    fn outcome_without_snapshot(
        &self,
        was_initialized: bool,
    ) -> Result<Option<RestoreReport>, Error> {
        let logs = self.dirs.logs();
        if self.has_log_records(&logs)? {
            if self.options.trust_empty_snapshot {
                return Ok(None);
            }
            return Err(Error::NoSnapshot(logs));
        }
        let may_begin = was_initialized || self.options.create_database;
        let state = if may_begin { DataDirState::Empty } else { DataDirState::Unknown };
        for dir in [self.dirs.snapshots(), logs] {
            // An earlier start may have created the directory and crashed before syncing it.
            sync_parent_dir(&self.disk, &dir)?;
        }
        Ok(Some(RestoreReport::without_data(state)))
    }

    /// Whether the logs contain anything other than headers and zeros; even a torn record counts.
    /// If there are records but no snapshot, the snapshot was lost, because a server writes its
    /// first snapshot before its first record.
    fn has_log_records(&self, logs: &Path) -> Result<bool, Error> {
        let options =
            ReadOptions { tail: LogWriterState::Closed, refuse_gaps: false, ..self.options.read };
        let mut reader = LogReader::open(self.disk.clone(), logs, Zxid::ZERO, options)?;
        if reader.next_record()?.is_some() {
            return Ok(true);
        }
        let anomalies = reader.findings();
        if anomalies.iter().any(|anomaly| !matches!(anomaly, LogAnomaly::Unbegun(_))) {
            return Ok(true);
        }
        repair_log_files(&self.disk, logs, anomalies)?;
        Ok(false)
    }
}

/// Repairs the log files after the log has been read to its end.
fn repair_log_files<D: Disk>(disk: &D, logs: &Path, anomalies: &[LogAnomaly]) -> Result<(), Error> {
    for anomaly in anomalies {
        match anomaly {
            LogAnomaly::TornTail { path, offset, .. } => {
                crate::log::truncate_file(disk, path, *offset)?
            }
            LogAnomaly::Unbegun(path) => remove_durably(disk, logs, path)?,
            LogAnomaly::TornMiddle { .. }
            | LogAnomaly::OutOfOrder { .. }
            | LogAnomaly::Gap { .. } => {}
        }
    }
    Ok(())
}

fn ensure_dir<D: Disk>(disk: &D, dir: &Path, may_create: bool) -> Result<(), Error> {
    if disk.exists(dir).at(dir)? {
        return Ok(());
    }
    if !may_create {
        return Err(Error::MissingDir(dir.to_owned()));
    }
    make_dir(disk, dir)
}

fn remove_temporary_files<D: Disk>(disk: &D, dir: &Path) -> Result<(), Error> {
    for file in disk.list(dir).at(dir)? {
        if is_unfinished(&file.name) {
            let path = dir.join(&file.name);
            disk.remove(&path).at(&path)?;
        }
    }
    Ok(())
}

/// The maximum number of snapshots to try, as in ZooKeeper.
const CANDIDATES_MAX: usize = 100;
