//! Finds out that `dataDir` or `dataLogDir` has lost its half of the data. It writes nothing, so
//! `serve --check` reports what a start would.

use crate::settings::Settings;
use broadcast::LogFormat;
use storage::journal::list_segments;
use storage::{DataDirs, Disk, Error, LogWriterState, ReadOptions};

/// # Errors
/// If snapshots lack their log, or a transaction log lacks its snapshots.
pub(crate) fn check_both_dirs<D: Disk>(disk: &D, settings: &Settings) -> Result<(), Error> {
    let dirs = settings.dirs();
    let Some(ensemble) = &settings.config.ensemble else {
        return check_txn_log(disk, &dirs, settings);
    };
    // Such a member does not start from its files.
    if settings.is_diskless() || exists(disk, &dirs.data.join(storage::DIVERGED)) {
        return Ok(());
    }
    storage::is_database_lost(disk, &dirs)?;
    if ensemble.engine.kind.capabilities().store != LogFormat::Journal {
        return check_txn_log(disk, &dirs, settings);
    }
    // A member without its journal moves its snapshots aside, and catches up with the other voters.
    let is_only_voter = ensemble.committed.voters().eq([ensemble.me.0.cast_signed()]);
    if is_only_voter
        && exists(disk, &dirs.snapshots())
        && storage::has_database_marker(disk, &dirs)?
        && (!exists(disk, &dirs.logs()) || list_segments(disk, &dirs.logs())?.is_empty())
    {
        storage::refuse_snapshots_without_log(disk, &dirs)?;
    }
    Ok(())
}

fn check_txn_log<D: Disk>(disk: &D, dirs: &DataDirs, settings: &Settings) -> Result<(), Error> {
    storage::check_log_exists(disk, dirs)?;
    let options = settings.recovery_options();
    let has_snapshot = exists(disk, &dirs.snapshots())
        && !storage::list_snapshots(disk, &dirs.snapshots())?.is_empty();
    if has_snapshot || options.trust_empty_snapshot {
        return Ok(());
    }
    let read = ReadOptions { tail: LogWriterState::Live, ..options.read };
    match storage::last_logged(disk, &dirs.logs(), read) {
        Ok(Some(_)) => Err(Error::NoSnapshot(dirs.logs())),
        // The recovery reports a log that cannot be read.
        Ok(None) | Err(_) => Ok(()),
    }
}

/// The check of the directories reports a path that cannot be examined.
fn exists<D: Disk>(disk: &D, path: &std::path::Path) -> bool {
    disk.exists(path).unwrap_or(false)
}
