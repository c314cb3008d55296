//! Handles the files of a member whose tree has diverged from the rest of the ensemble.
//!
//! The member writes a marker file when it detects the divergence. At the next start, the data
//! files are moved aside, and the member rejoins as if it had lost its disk. The moved files stay
//! until an operator removes them.

use crate::epoch::write_text;
use crate::error::IoPathContext;
use crate::markers::mark_database;
use crate::names::DataDirs;
use crate::{Disk, Error};
use base::Zxid;
use std::path::{Path, PathBuf};

/// The name of the marker file in [`DataDirs::data`].
pub const DIVERGED: &str = "quorate.diverged";

/// The contents of the marker file, for operators.
#[must_use]
pub fn diverged_text(at: Zxid) -> String {
    format!(
        "This member's tree differed from the ensemble's at zxid {at}. The next start renames \
         version-2 to version-2.diverged.N and fetches the ensemble's data. Remove this file to \
         start on the present data instead.\n"
    )
}

/// If the marker file exists, moves the snapshots and logs aside and then removes the marker.
/// Returns the new names of the directories. Calling it again after a crash completes the move.
///
/// # Errors
/// [`Error::Io`].
pub fn set_diverged_aside<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<Vec<PathBuf>, Error> {
    let mark = dirs.data.join(DIVERGED);
    if !disk.exists(&mark).at(&mark)? {
        return Ok(Vec::new());
    }
    // Record that a database existed. Otherwise the member would look like a new member, and new
    // members are allowed to vote.
    mark_database(disk, dirs)?;
    let mut moved = Vec::new();
    for (parent, dir) in [(&dirs.data, dirs.snapshots()), (&dirs.log, dirs.logs())] {
        if disk.exists(&dir).at(&dir)? {
            let aside = unused_backup_name(disk, &dir, "diverged")?;
            disk.rename(&dir, &aside).at(&dir)?;
            moved.push(aside);
        }
        disk.sync_dir(parent).at(parent)?;
    }
    write_text(disk, &mark, None)?;
    Ok(moved)
}

/// The first name `DIR.KIND.N` that does not exist.
pub(crate) fn unused_backup_name<D: Disk>(
    disk: &D,
    dir: &Path,
    kind: &str,
) -> Result<PathBuf, Error> {
    let mut number = 1_u64;
    loop {
        let name = dir.with_extension(format!("{kind}.{number}"));
        if !disk.exists(&name).at(&name)? {
            return Ok(name);
        }
        number += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::{DIVERGED, set_diverged_aside};
    use crate::{DataDirs, Disk, StdDisk, is_database_lost, write_text};

    #[test]
    fn marked_files_are_moved_aside_and_never_replace_earlier_ones() {
        let (root, disk) = (tempfile::tempdir().unwrap(), StdDisk);
        let apart = DataDirs { data: root.path().join("data"), log: root.path().join("log") };
        for (dirs, count) in [(DataDirs::single(root.path().join("one")), 1), (apart, 2)] {
            for number in 1..=2 {
                for dir in [dirs.snapshots(), dirs.logs()] {
                    disk.create_dir_all(&dir).unwrap();
                    write_text(&disk, &dir.join("snapshot.0"), Some("old")).unwrap();
                }
                assert!(set_diverged_aside(&disk, &dirs).unwrap().is_empty(), "there is no mark");
                write_text(&disk, &dirs.data.join(DIVERGED), Some("")).unwrap();
                let moved = set_diverged_aside(&disk, &dirs).unwrap();
                assert_eq!(moved.len(), count);
                for dir in moved {
                    assert!(dir.ends_with(format!("version-2.diverged.{number}")));
                    assert!(disk.exists(&dir.join("snapshot.0")).unwrap());
                }
                assert!(is_database_lost(&disk, &dirs).unwrap());
            }
        }
    }
}
