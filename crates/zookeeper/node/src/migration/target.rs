//! Writes the migrated data to its new directories, and moves the old data aside.

use super::MigrateError;
use super::marker::{archive_dir, fallback_archive_dir};
use super::source::{DataSummary, LastLogPosition, MigrationSourceData};
use crate::engines::OfflineEngineLog;
use crate::{SnapshotOptions, SnapshotTask};
use base::Lsn;
use broadcast::LogBase;
use fnv::FnvHasher;
use std::collections::BTreeSet;
use std::hash::Hasher;
use std::io;
use std::path::{Path, PathBuf};
use storage::journal::{Journal, JournalOwner, Options, Record};
use storage::{
    DataDirs, Disk, Error, Recovery, RecoveryOptions, is_unfinished, make_dir, write_number,
};

/// The first of these directories that is not empty. A server would treat the contents of such a
/// directory as data.
pub(super) fn first_non_empty_dir<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
) -> Result<Option<PathBuf>, Error> {
    for dir in distinct_dirs(dirs) {
        if !file_names(disk, &dir)?.is_empty() {
            return Ok(Some(dir));
        }
    }
    Ok(None)
}

/// Creates the directories durably.
pub(super) fn make_dirs<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
) -> Result<(), Error> {
    let options = RecoveryOptions { create_dirs: true, ..options };
    Recovery::open(disk.clone(), dirs.clone(), options).map(|_| ())
}

/// Removes the files in the directories. Snapshots are removed first, because without them the
/// other files do not count as data.
pub(super) fn clear_dirs<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<(), Error> {
    for dir in distinct_dirs(dirs) {
        let is_snapshot = |name: &String| name.starts_with("snapshot.");
        let (snapshots, rest): (Vec<_>, Vec<_>) =
            file_names(disk, &dir)?.into_iter().partition(is_snapshot);
        for left in [snapshots, rest].into_iter().filter(|left| !left.is_empty()) {
            for path in left.iter().map(|name| dir.join(name)) {
                disk.remove(&path).map_err(|source| Error::Io { path, source })?;
            }
            sync_dir(disk, &dir)?;
        }
    }
    Ok(())
}

/// Writes ZooKeeper's epoch files to match the end of the source's log.
pub(super) fn write_epochs<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    source: &MigrationSourceData,
) -> Result<(), MigrateError> {
    let of_zxid = u64::from(source.summary.zxid.epoch());
    let term = match source.summary.end {
        LastLogPosition::Epoch(_) => 0,
        LastLogPosition::Entry { term, .. } => term,
    };
    let epoch = term.max(of_zxid);
    // The next leader increments the epoch, and the result must still fit in an `i32`.
    let Some(number) = i32::try_from(epoch).ok().filter(|epoch| *epoch < i32::MAX) else {
        return Err(MigrateError::Term(epoch));
    };
    for name in ["acceptedEpoch", "currentEpoch"] {
        write_number(disk, &dirs.snapshots().join(name), i64::from(number))?;
    }
    Ok(())
}

/// Writes a journal whose log begins after the source's state.
pub(super) fn write_journal<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    (rules, more): (&dyn OfflineEngineLog, &[(&'static str, i64)]),
    (owner, options): (JournalOwner, Options),
    source: &MigrationSourceData,
) -> Result<(), MigrateError> {
    let zxid = source.summary.zxid;
    let period = u64::from(zxid.epoch()).max(1);
    let configuration = rules.configuration(&source.membership)?;
    let index = zxid.0.cast_unsigned();
    let base = LogBase { index, period, at: zxid, configuration };
    let history = history_hash(&source.summary, period);
    let found = Journal::recover(disk.clone(), dirs.logs(), owner, options)?;
    let mut journal = found.journal;
    let state = base.encode();
    let registers = rules.registers(period, history).into_iter().chain(more.iter().copied());
    let registers = registers.map(|(name, value)| Record::Register { name, value });
    let beginning = [Record::Checkpoint { at: zxid, state: &state }];
    for (lsn, record) in (1..).zip(registers.chain(beginning)) {
        journal.append(Lsn(lsn), &record)?;
    }
    Ok(journal.close()?)
}

/// Writes the snapshot of the tree. The new data is valid from then on.
pub(super) fn write_tree<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    source: &MigrationSourceData,
    options: SnapshotOptions,
) -> Result<(), Error> {
    SnapshotTask::take(disk.clone(), &dirs.snapshots(), &source.tree, options)?;
    storage::mark_database(disk, dirs)
}

/// Moves the files in `dirs` to directories that servers ignore. Returns the destination
/// directories.
pub(super) fn archive_files<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    number: u32,
) -> Result<Vec<PathBuf>, Error> {
    let mut places = Vec::new();
    let mut roots = vec![&dirs.data];
    if dirs.log != dirs.data {
        roots.push(&dirs.log);
    }
    for (root, dir) in roots.into_iter().zip(distinct_dirs(dirs)) {
        let place = choose_archive_dir(disk, root, &dir, number)?;
        let left = file_names(disk, &dir)?;
        let is_begun = disk.exists(&place);
        if !left.is_empty()
            || is_begun.map_err(|source| Error::Io { path: place.clone(), source })?
        {
            places.push(move_files(disk, &dir, left, (place, fallback_archive_dir(&dir, number)))?);
        }
    }
    Ok(places)
}

/// Moves the files of `dir` to `place`, and removes unfinished files. The first rename may reveal a
/// file system boundary between `dir` and `place`, for example because of a subvolume or a project
/// quota. The files are then moved to the directory `inside`, which is a subdirectory of `dir`.
fn move_files<D: Disk>(
    disk: &D,
    dir: &Path,
    mut names: Vec<String>,
    (mut place, inside): (PathBuf, PathBuf),
) -> Result<PathBuf, Error> {
    // Snapshots are moved first. The remaining files are then harmless, because no server builds a
    // state from logs alone.
    names.sort_by_key(|name| (!name.starts_with("snapshot."), name.clone()));
    // A killed server may have created a file without syncing the directory. That entry must not
    // reach the disk after the move, where a power loss would bring it back.
    if !names.is_empty() {
        sync_dir(disk, dir)?;
    }
    make_archive_dir(disk, &place)?;
    for name in names {
        let path = dir.join(&name);
        let mut moved = if is_unfinished(&name) {
            disk.remove(&path)
        } else {
            disk.rename(&path, &place.join(&name))
        };
        if is_cross_device(&moved) && place != inside {
            place.clone_from(&inside);
            make_archive_dir(disk, &place)?;
            moved = disk.rename(&path, &place.join(&name));
        }
        moved.map_err(|source| Error::Io { path, source })?;
    }
    sync_dir(disk, &place)?;
    sync_dir(disk, dir)?;
    Ok(place)
}

fn make_archive_dir<D: Disk>(disk: &D, place: &Path) -> Result<(), Error> {
    make_dir(disk, place)?;
    // Fsync the parent even if the directory exists. An earlier call may have created the
    // directory, and stopped before the directory was durable.
    place.parent().map_or(Ok(()), |above| sync_dir(disk, above))
}

/// Chooses the destination for the files of `dir`, which is the `version-2` directory in `root`.
/// The destination is next to `dir` if files can be renamed there, and otherwise inside `dir`.
fn choose_archive_dir<D: Disk>(
    disk: &D,
    root: &Path,
    dir: &Path,
    number: u32,
) -> Result<PathBuf, Error> {
    let inside = fallback_archive_dir(dir, number);
    let failed = |source| Error::Io { path: inside.clone(), source };
    if disk.exists(&inside).map_err(failed)? {
        return Ok(inside);
    }
    // Probe by renaming a file that does not exist. The kernel compares the file systems before it
    // looks for the file, so the error shows whether they differ.
    match disk.rename(&dir.join(NO_FILE), &root.join(NO_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(archive_dir(root, number)),
        renamed if is_cross_device(&renamed) => Ok(inside),
        renamed => renamed.map_err(failed).map(|()| archive_dir(root, number)),
    }
}

fn is_cross_device(renamed: &io::Result<()>) -> bool {
    renamed.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::CrossesDevices)
}

/// An FNV-1a hash of the log's starting point: its state and its voters. Members with the same hash
/// share a history. The highest bit of the hash is set, so that it never equals one of the small
/// reserved numbers.
fn history_hash(summary: &DataSummary, period: u64) -> u64 {
    let mut hasher = FnvHasher::default();
    hasher.write(&summary.zxid.0.to_be_bytes());
    hasher.write(&period.to_be_bytes());
    hasher.write(&summary.digest.to_be_bytes());
    let sorted_voters: BTreeSet<i64> = summary.voters.iter().copied().collect();
    for voter in sorted_voters {
        hasher.write(&voter.to_be_bytes());
    }
    hasher.finish() | 1 << 63
}

/// The snapshot directory, and then the log directory if it is different.
fn distinct_dirs(dirs: &DataDirs) -> Vec<PathBuf> {
    let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
    if snapshots == logs { vec![snapshots] } else { vec![snapshots, logs] }
}

/// The files of a directory; none if it is missing.
fn file_names<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<String>, Error> {
    let failed = |source| Error::Io { path: dir.to_owned(), source };
    if !disk.exists(dir).map_err(failed)? {
        return Ok(Vec::new());
    }
    Ok(disk.list(dir).map_err(failed)?.into_iter().map(|entry| entry.name).collect())
}

fn sync_dir<D: Disk>(disk: &D, dir: &Path) -> Result<(), Error> {
    disk.sync_dir(dir).map_err(|source| Error::Io { path: dir.to_owned(), source })
}

/// A name that no file has.
const NO_FILE: &str = "new-none.tmp";

#[cfg(test)]
mod tests {
    use super::{DataSummary, LastLogPosition, history_hash};

    #[test]
    fn the_history_hash_is_that_of_earlier_releases() {
        let summary = DataSummary {
            engine: broadcast::EngineKind::Zab,
            end: LastLogPosition::Epoch(3),
            zxid: base::Zxid(0x3_0000_0005),
            digest: 0x1234_5678_9abc,
            nodes: 5,
            sessions: 0,
            voters: vec![300, 1, 2],
        };
        assert_eq!(history_hash(&summary, 4), 0xb644_37da_a9f1_e9d5);
    }
}
