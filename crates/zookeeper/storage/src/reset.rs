//! Discards obsolete history: after a leader's TRUNC, and when installing a snapshot sent by a
//! leader.
//!
//! A member's history may end in transactions that no leader has. [`TxnLog::truncate`] removes
//! them. A member may also receive a snapshot that belongs to an entirely different history. The
//! member calls [`TxnLog::begin_install`] before writing that snapshot, and
//! [`TxnLog::finish_install`] afterwards. The old files then have to be made unusable. Otherwise
//! recovery would fall back to them if it found the new snapshot corrupt.
//!
//! Each step is durable before the next begins. A crash between steps leaves either a prefix of the
//! old history or the new state, never a mixture or a new gap. The order of the steps ensures this:
//! first read the data that stays, then remove snapshots, and finally remove records, newest first.
//! A marker file exists as long as an install is incomplete, and recovery completes an interrupted
//! install. The caller must not start a new snapshot during a truncation or an install. The file of
//! any half-written snapshot is removed.

#[cfg(test)]
mod tests;

use crate::directories::remove_if_present;
use crate::error::IoPathContext;
use crate::log::remove_after;
use crate::log_marker::prepare_log_removal;
use crate::names::{SPARE_LOG_NAME, is_unfinished, list_logs, list_snapshots};
use crate::{
    DataDirs, Disk, Error, LogReader, ReadOptions, Recovery, RecoveryOptions, RestoreError,
    RestoreStart, RestoreTarget, SnapshotTrailer, TxnLog, read_number, write_number, write_text,
};
use base::{SessionId, Zxid};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use wire::{EncodedAclList, NodeRecord, TxnRecord};

/// The result of a truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TruncateOutcome {
    /// The data on disk now ends at exactly the requested zxid.
    Done,
    /// The requested zxid cannot be reached from any snapshot and the log. Nothing was changed.
    NotThere,
}

impl<D: Disk> TxnLog<D> {
    /// Removes every record after the zxid `to`, and every snapshot that may include the effects of
    /// those records. The next record starts a new file. The history is read first, and nothing is
    /// changed if it does not reach that zxid.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`], or an error for invalid data at the point of truncation.
    /// Corruption before `to` yields [`TruncateOutcome::NotThere`].
    pub fn truncate(
        &mut self,
        dirs: &DataDirs,
        to: Zxid,
        read: ReadOptions,
    ) -> Result<TruncateOutcome, Error> {
        self.roll()?;
        let outcome = self.poison_on_error(|log| truncate(&log.disk, dirs, to, read))?;
        if outcome == TruncateOutcome::Done {
            self.forget_after(to);
        }
        Ok(outcome)
    }

    /// Call this before writing a received snapshot whose zxid is `at`. Removes every record after
    /// `at`, so that none is mistaken for part of the new history.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`], or an error for invalid data in the last file that
    /// stays.
    pub fn begin_install(
        &mut self,
        dirs: &DataDirs,
        at: Zxid,
        read: ReadOptions,
    ) -> Result<(), Error> {
        self.roll()?;
        self.poison_on_error(|log| {
            write_number(&log.disk, &install_marker_path(dirs), at.0)?;
            let base = open_recovery(&log.disk, dirs, read)?.newest_snapshot_up_to(at)?;
            remove_records_after(&log.disk, dirs, (base, at), read)
        })?;
        self.forget_after(at);
        Ok(())
    }

    /// Call this once a received snapshot is complete. Removes all other snapshots and all records,
    /// because they belong to a different history.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`].
    pub fn finish_install(&mut self, dirs: &DataDirs, at: Zxid) -> Result<(), Error> {
        self.poison_on_error(|log| complete_install(&log.disk, dirs, at))
    }
}

/// Whether an install has begun and is not complete.
///
/// # Errors
/// [`Error::Io`].
pub fn has_unfinished_install<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<bool, Error> {
    let note = install_marker_path(dirs);
    disk.exists(&note).at(&note)
}

/// Completes an install that a crash interrupted, if its snapshot is valid. Returns whether it did.
pub(crate) fn resume_install<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    read: ReadOptions,
) -> Result<bool, Error> {
    let note = install_marker_path(dirs);
    let at = match read_number(disk, &note) {
        Ok(None) => return Ok(false),
        Ok(Some(at)) => Some(Zxid(at)),
        Err(Error::BadFile { .. }) => None,
        Err(error) => return Err(error),
    };
    if let Some(at) = at
        && open_recovery(disk, dirs, read)?.has_valid_snapshot(at)?
    {
        complete_install(disk, dirs, at)?;
        return Ok(true);
    }
    write_text(disk, &note, None)?;
    Ok(false)
}

fn complete_install<D: Disk>(disk: &D, dirs: &DataDirs, at: Zxid) -> Result<(), Error> {
    remove_all_but_snapshot(disk, dirs, at)?;
    write_text(disk, &install_marker_path(dirs), None)
}

fn open_recovery<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    read: ReadOptions,
) -> Result<Recovery<D>, Error> {
    let options = RecoveryOptions { create_dirs: false, read, ..RecoveryOptions::default() };
    Recovery::open(disk.clone(), dirs.clone(), options)
}

fn install_marker_path(dirs: &DataDirs) -> PathBuf {
    dirs.snapshots().join(INSTALL_NOTE)
}

fn truncate<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    to: Zxid,
    read: ReadOptions,
) -> Result<TruncateOutcome, Error> {
    let report = open_recovery(disk, dirs, read)?.restore_to(&mut NullTarget, to);
    let base = match report {
        Ok(report) => report.snapshot,
        Err(RestoreError::Storage(error @ Error::Io { .. })) => return Err(error),
        // Corruption before `to` need not be reported here, because the next read of that data
        // reports it.
        Err(RestoreError::Storage(_)) => return Ok(TruncateOutcome::NotThere),
    };
    remove_records_after(disk, dirs, (base, to), read)?;
    // Remove any snapshots after `base` that remain. `remove_records_after` leaves them if records
    // after `base` are missing or corrupt.
    remove_snapshots(disk, dirs, |zxid| Some(zxid) > base)?;
    Ok(TruncateOutcome::Done)
}

/// Removes the records after the zxid `to`. `base` is the zxid of a snapshot. If the log is
/// complete from that snapshot on, this function first removes all later snapshots. Each of them is
/// either corrupt or includes effects of the removed records.
fn remove_records_after<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    (base, to): (Option<Zxid>, Zxid),
    read: ReadOptions,
) -> Result<(), Error> {
    remove_unfinished_snapshots(disk, &dirs.snapshots())?;
    if let Some(base) = base
        && is_log_readable_after(disk, &dirs.logs(), base, read)?
    {
        remove_snapshots(disk, dirs, |zxid| zxid > base)?;
    }
    prepare_log_removal(disk, dirs, |log| log.first > to)?;
    remove_after(disk, &dirs.logs(), to, read)
}

/// Whether all records after `base` can be read.
fn is_log_readable_after<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Zxid,
    read: ReadOptions,
) -> Result<bool, Error> {
    let read = ReadOptions { refuse_gaps: true, ..read };
    let mut reader = LogReader::open(disk.clone(), dir, base.next(), read)?;
    loop {
        match reader.next_record() {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(true),
            Err(error @ Error::Io { .. }) => return Err(error),
            Err(_) => return Ok(false),
        }
    }
}

/// Removes all logs, and all snapshots except the one whose zxid is `at`. Snapshots are removed
/// first. Otherwise, after a crash, recovery could replay the old history from an older snapshot,
/// or prefer a later snapshot to the one that is kept.
fn remove_all_but_snapshot<D: Disk>(disk: &D, dirs: &DataDirs, at: Zxid) -> Result<(), Error> {
    remove_unfinished_snapshots(disk, &dirs.snapshots())?;
    remove_snapshots(disk, dirs, |zxid| zxid != at)?;
    prepare_log_removal(disk, dirs, |_| true)?;
    let logs = dirs.logs();
    for log in list_logs(disk, &logs)?.iter().rev() {
        remove_if_present(disk, &log.path)?;
        disk.sync_dir(&logs).at(&logs)?;
    }
    Ok(())
}

/// Removes snapshots, newest first and each durably.
fn remove_snapshots<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    is_void: impl Fn(Zxid) -> bool,
) -> Result<(), Error> {
    let dir = dirs.snapshots();
    for snapshot in list_snapshots(disk, &dir)? {
        if is_void(snapshot.zxid) {
            remove_if_present(disk, &snapshot.path)?;
            disk.sync_dir(&dir).at(&dir)?;
        }
    }
    Ok(())
}

/// Removes the temporary files of snapshots in progress, so that their final rename fails.
fn remove_unfinished_snapshots<D: Disk>(disk: &D, dir: &Path) -> Result<(), Error> {
    for file in disk.list(dir).at(dir)? {
        if is_unfinished(&file.name) && file.name != SPARE_LOG_NAME {
            remove_if_present(disk, &dir.join(&file.name))?;
        }
    }
    disk.sync_dir(dir).at(dir)
}

/// The marker file of an install in progress. It contains the snapshot's zxid as a number.
const INSTALL_NOTE: &str = "quorate.install";

/// A restore target that accepts and discards everything.
pub(crate) struct NullTarget;

impl RestoreTarget for NullTarget {
    type Error = Infallible;

    fn begin(&mut self, _: RestoreStart) -> Result<(), Infallible> {
        Ok(())
    }

    fn session(&mut self, _: SessionId, _: i32) -> Result<(), Infallible> {
        Ok(())
    }

    fn acl(&mut self, _: i64, _: &EncodedAclList<'_>) -> Result<(), Infallible> {
        Ok(())
    }

    fn node(&mut self, _: &NodeRecord<'_>) -> Result<(), Infallible> {
        Ok(())
    }

    fn snapshot_done(&mut self, _: Zxid, _: &SnapshotTrailer) -> Result<(), Infallible> {
        Ok(())
    }

    fn txn(&mut self, _: &TxnRecord<'_>, _: &[u8]) -> Result<(), Infallible> {
        Ok(())
    }
}
