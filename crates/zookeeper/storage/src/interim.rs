//! Interim snapshots: those that a server takes only to bound its log, beyond ZooKeeper's schedule.
//!
//! They can be far more frequent than `snapCount` asks for, so later snapshots replace them. They
//! are ordinary files, which ZooKeeper and earlier releases load. Only the list `quorate.interim`
//! tells them apart, and a snapshot that it does not list is never removed here.
//!
//! Invariants:
//! - The newest snapshot and its predecessor stay, so the fallback for a damaged snapshot has a log
//!   that fits into memory.
//! - The oldest snapshot stays, and no log is removed, so every earlier state can still be rebuilt.
//! - A crash between any two steps can only leave a snapshot too many.

#[cfg(test)]
mod tests;

use crate::directories::remove_if_present;
use crate::disk::read_fully;
use crate::error::IoPathContext;
use crate::snapshot::is_removed;
use crate::snapshot::looks_complete;
use crate::{Disk, Error, SnapshotFile, list_snapshots, read_text, write_text};
use base::Zxid;
use std::path::{Path, PathBuf};

/// Why a snapshot is taken, which decides how long it stays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SnapshotKind {
    /// The schedule, a start or an operator has asked for it. It stays until it is purged.
    #[default]
    Regular,
    /// It only bounds the log. It is removed once two later snapshots exist.
    Interim,
    /// It holds another member's tree, and stays until it is purged.
    Received,
}

/// What the writer of a snapshot knows about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotPlan {
    /// Why it is taken.
    pub kind: SnapshotKind,
    /// The last snapshot that this process has completed. An older file is no proven fallback: the
    /// start may have skipped it as damaged.
    pub fallback: Option<Zxid>,
}

/// Lets one new snapshot replace interim ones. No other snapshot may be written to the directory
/// between [`InterimReplacement::begin`] and [`InterimReplacement::finish`].
#[derive(Debug)]
pub struct InterimReplacement {
    dir: PathBuf,
    plan: SnapshotPlan,
    /// The snapshots that were not interim at the beginning. The new one may get the name of one of
    /// them, which must not turn it into an interim one.
    permanent: Vec<Zxid>,
}

impl InterimReplacement {
    /// Call this before writing the snapshot.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn begin<D: Disk>(disk: &D, dir: &Path, plan: SnapshotPlan) -> Result<Self, Error> {
        let snapshots = list_snapshots(disk, dir)?;
        let mut interim = interim_among(disk, dir, &snapshots)?;
        if plan.kind == SnapshotKind::Received && interim.first() == snapshots.first() {
            // A state transfer leaves a gap in the log. The states before that gap can be rebuilt
            // only up to their newest snapshot, so that one must stay.
            interim = interim.into_iter().skip(1).collect();
            write_list(disk, dir, &interim)?;
        }
        let permanent = snapshots.iter().filter(|it| !interim.contains(it));
        let permanent = permanent.map(|it| it.zxid).collect();
        Ok(InterimReplacement { dir: dir.to_owned(), plan, permanent })
    }

    /// Call this once the snapshot at `zxid` is durable. Returns the paths that were removed.
    ///
    /// # Errors
    /// [`Error::Io`]. The new snapshot is valid nevertheless.
    pub fn finish<D: Disk>(self, disk: &D, zxid: Zxid) -> Result<Vec<PathBuf>, Error> {
        let snapshots = list_snapshots(disk, &self.dir)?;
        let listed = interim_among(disk, &self.dir, &snapshots)?;
        let mut interim = listed.clone();
        interim.retain(|it| it.zxid != zxid);
        if self.plan.kind == SnapshotKind::Interim && !self.permanent.contains(&zxid) {
            interim.extend(snapshots.iter().filter(|it| it.zxid == zxid).cloned());
        }
        // A purge counts the new snapshot as a regular one until it is listed, so that comes first.
        // The lines of removed files match nothing, and disappear with the next change.
        if interim != listed {
            write_list(disk, &self.dir, &interim)?;
        }
        let mut removed = Vec::new();
        for snapshot in interim {
            if self.is_replaced(disk, &snapshot, zxid, &snapshots)? {
                remove_if_present(disk, &snapshot.path)?;
                removed.push(snapshot.path);
            }
        }
        if !removed.is_empty() {
            disk.sync_dir(&self.dir).at(&self.dir)?;
        }
        Ok(removed)
    }

    fn is_replaced<D: Disk>(
        &self,
        disk: &D,
        interim: &SnapshotFile,
        newest: Zxid,
        snapshots: &[SnapshotFile],
    ) -> Result<bool, Error> {
        // A received tree may belong to another history than the fallback.
        if self.plan.kind == SnapshotKind::Received {
            return Ok(false);
        }
        let Some(fallback) = self.plan.fallback else { return Ok(false) };
        if fallback <= interim.zxid || newest <= fallback {
            return Ok(false);
        }
        let has_fallback = any_complete(disk, snapshots.iter().filter(|it| it.zxid == fallback))?;
        let has_older = any_complete(disk, snapshots.iter().filter(|it| it.zxid < interim.zxid))?;
        Ok(has_fallback && has_older)
    }
}

/// Those of `snapshots` that are interim ones, in the same order.
pub(crate) fn interim_among<D: Disk>(
    disk: &D,
    dir: &Path,
    snapshots: &[SnapshotFile],
) -> Result<Vec<SnapshotFile>, Error> {
    let list = read_text(disk, &dir.join(LIST_NAME))?.unwrap_or_default();
    let mut interim = Vec::new();
    for snapshot in snapshots {
        // Comparing the names first avoids opening every file.
        let name = line_start(snapshot);
        let Some(listed) = list.lines().find(|line| line.starts_with(&name)) else { continue };
        let is_interim = match line_of(disk, snapshot) {
            Ok(line) => line == listed,
            Err(error) if is_removed(disk, snapshot, &error) => true,
            Err(error) => return Err(error),
        };
        if is_interim {
            interim.push(snapshot.clone());
        }
    }
    Ok(interim)
}

fn write_list<D: Disk>(disk: &D, dir: &Path, interim: &[SnapshotFile]) -> Result<(), Error> {
    let mut list = String::new();
    for snapshot in interim {
        list += &line_of(disk, snapshot)?;
        list.push('\n');
    }
    write_text(disk, &dir.join(LIST_NAME), Some(&list))
}

/// A snapshot's name, length and last bytes, which include its checksum. ZooKeeper and earlier
/// releases do not update the list, and may write another snapshot under a name that is on it.
fn line_of<D: Disk>(disk: &D, snapshot: &SnapshotFile) -> Result<String, Error> {
    let (path, mut tail) = (&snapshot.path, [0; size_of::<u128>()]);
    let offset = snapshot.len.saturating_sub(tail.len() as u64);
    read_fully(&disk.open(path).at(path)?, offset, &mut tail).at(path)?;
    Ok(format!("{}{:032x}", line_start(snapshot), u128::from_be_bytes(tail)))
}

fn line_start(snapshot: &SnapshotFile) -> String {
    format!("{} {} ", snapshot.path.file_name().unwrap_or_default().display(), snapshot.len)
}

fn any_complete<'a, D: Disk>(
    disk: &D,
    snapshots: impl Iterator<Item = &'a SnapshotFile>,
) -> Result<bool, Error> {
    for snapshot in snapshots {
        if looks_complete(disk, snapshot)? {
            return Ok(true);
        }
    }
    Ok(false)
}

const LIST_NAME: &str = "quorate.interim";
