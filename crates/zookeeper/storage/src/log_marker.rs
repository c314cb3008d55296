//! The marker file that records, beside the snapshots, that a transaction log exists.
//!
//! Snapshots without a log look like the data of a server that has written nothing since, as after
//! a restore. The marker tells the two apart. It is in `version-2`, so it is moved aside with the
//! snapshots. It names no directory and no file, because the log may move with its setting, and
//! ZooKeeper may continue and purge the log.
//!
//! Invariant: the marker is durable before a record is, and is removed before the last log file is.

use crate::directories::remove_durably;
use crate::error::IoPathContext;
use crate::names::{DataDirs, LogFile, list_logs, list_snapshots};
use crate::{Disk, Error};
use std::path::{Path, PathBuf};

/// Checks that the transaction log has not vanished. Writes nothing.
///
/// # Errors
/// [`Error::LostLogs`], [`Error::Io`].
pub fn check_log_exists<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<(), Error> {
    let (marker, logs) = (marker_path(dirs), dirs.logs());
    if !disk.exists(&marker).at(&marker)? {
        return Ok(());
    }
    if disk.exists(&logs).at(&logs)? && !list_logs(disk, &logs)?.is_empty() {
        return Ok(());
    }
    refuse_snapshots_without_log(disk, dirs)
}

/// Fails if there is a snapshot. The caller has found that its log is gone.
///
/// # Errors
/// [`Error::LostLogs`], [`Error::Io`], or [`Error::LogsAmongSnapshots`] if the log has stayed behind
/// when `dataLogDir` was set.
pub fn refuse_snapshots_without_log<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<(), Error> {
    if !list_logs(disk, &dirs.snapshots())?.is_empty() {
        return Err(Error::LogsAmongSnapshots(dirs.snapshots()));
    }
    match list_snapshots(disk, &dirs.snapshots())?.into_iter().next() {
        Some(newest) => Err(Error::LostLogs { logs: dirs.logs(), snapshot: newest.path }),
        None => Ok(()),
    }
}

/// Brings the marker up to date after a recovery. ZooKeeper and earlier releases write none.
///
/// # Errors
/// [`Error::Io`], [`Error::NoFiles`].
pub fn update_log_marker<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<(), Error> {
    if list_logs(disk, &dirs.logs())?.is_empty() {
        return remove_marker(disk, dirs);
    }
    if has_marker(disk, dirs)? {
        return Ok(());
    }
    write_marker(disk, dirs)
}

/// Call this before removing the log files that `is_removed` selects.
pub(crate) fn prepare_log_removal<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    is_removed: impl Fn(&LogFile) -> bool,
) -> Result<(), Error> {
    if list_logs(disk, &dirs.logs())?.iter().all(is_removed) {
        remove_marker(disk, dirs)?;
    }
    Ok(())
}

fn has_marker<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<bool, Error> {
    let marker = marker_path(dirs);
    disk.exists(&marker).at(&marker)
}

/// A log file must exist. After [`Error::NoFiles`], the call can be repeated.
pub(crate) fn write_marker<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<(), Error> {
    let sync = |dir: &Path| disk.sync_dir(dir).at_opening(dir);
    // Without `forceSync`, a power failure could otherwise keep the marker and lose the log's name.
    sync(&dirs.logs())?;
    let marker = marker_path(dirs);
    drop(disk.create(&marker).at_opening(&marker)?);
    sync(&dirs.snapshots())
}

fn remove_marker<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<(), Error> {
    if has_marker(disk, dirs)? {
        remove_durably(disk, &dirs.snapshots(), &marker_path(dirs))?;
    }
    Ok(())
}

fn marker_path(dirs: &DataDirs) -> PathBuf {
    dirs.snapshots().join(LOG_MARKER)
}

/// An empty file.
const LOG_MARKER: &str = "quorate.has-log";
