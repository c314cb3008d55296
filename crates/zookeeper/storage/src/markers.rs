//! Marker files that distinguish a member that lost its disk from a new member.
//!
//! A member that has lost acknowledged writes must not vote: it could form a quorum with members
//! that never received those writes. ZooKeeper trusts an empty directory unless
//! `zookeeper.db.autocreate` is false. Quorate is stricter. If a member has no snapshot but has an
//! epoch file or a marker file, it is not new, which means that it has lost its data. The marker
//! file is outside `version-2`, so it remains when that directory is lost or moved aside. The
//! member's database stays marked as lost until the member has fully joined an epoch again.
//! Fetching a snapshot is not enough, because the member also needs the transactions that the
//! leader sends after the snapshot. The `initialize` marker overrides all of this.

use crate::epoch::{highest_epoch, write_text};
use crate::error::IoPathContext;
use crate::log_marker::refuse_snapshots_without_log;
use crate::names::{DataDirs, list_snapshots};
use crate::{Disk, Error};
use std::path::PathBuf;

/// Whether the database is lost. That is true if a database existed but there is no snapshot now.
/// It stays true on later starts, until the member has synchronized with a leader. Call this before
/// recovery creates the directories.
///
/// # Errors
/// [`Error::LostLogs`] if there are snapshots but the log directory is missing; [`Error::Io`].
pub fn is_database_lost<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<bool, Error> {
    let marker = dirs.log.join(INITIALIZE);
    if disk.exists(&marker).at(&marker)? {
        return Ok(false);
    }
    let lost = lost_marker_path(dirs);
    if disk.exists(&lost).at(&lost)? {
        return Ok(true);
    }
    let (mark, snapshots, logs) = (database_marker_path(dirs), dirs.snapshots(), dirs.logs());
    let is_marked = disk.exists(&mark).at(&mark)?;
    let has_dir = disk.exists(&snapshots).at(&snapshots)?;
    if !has_dir || list_snapshots(disk, &snapshots)?.is_empty() {
        return Ok(is_marked || (has_dir && highest_epoch(disk, &snapshots)? > 0));
    }
    if is_marked && !disk.exists(&logs).at(&logs)? {
        refuse_snapshots_without_log(disk, dirs)?;
    }
    Ok(false)
}

/// Whether the marker file shows that a database has existed.
///
/// # Errors
/// [`Error::Io`].
pub fn has_database_marker<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<bool, Error> {
    let mark = database_marker_path(dirs);
    disk.exists(&mark).at(&mark)
}

/// Writes the marker file that records that a database exists.
///
/// # Errors
/// [`Error::Io`].
pub fn mark_database<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<(), Error> {
    let mark = database_marker_path(dirs);
    if disk.exists(&mark).at(&mark)? {
        return Ok(());
    }
    write_text(disk, &mark, Some(MARK_TEXT))
}

/// Marks the database as lost, or clears that marker after the member has started a new database or
/// synchronized.
///
/// # Errors
/// [`Error::Io`].
pub fn mark_lost<D: Disk>(disk: &D, dirs: &DataDirs, is_lost: bool) -> Result<(), Error> {
    let lost = lost_marker_path(dirs);
    if disk.exists(&lost).at(&lost)? == is_lost {
        return Ok(());
    }
    write_text(disk, &lost, is_lost.then_some(LOST_TEXT))
}

fn lost_marker_path(dirs: &DataDirs) -> PathBuf {
    dirs.data.join(LOST_MARKER)
}

fn database_marker_path(dirs: &DataDirs) -> PathBuf {
    dirs.data.join(DATABASE_MARKER)
}

/// The file in `dataLogDir` with which an operator confirms that the server should start empty.
/// Recovery removes it.
pub const INITIALIZE: &str = "initialize";
const DATABASE_MARKER: &str = "quorate.database";
const LOST_MARKER: &str = "quorate.lost";
const LOST_TEXT: &str = "The database in this directory was lost. This member does not vote until \
                         it has synchronized; this file is then removed automatically.\n";
const MARK_TEXT: &str = "This directory has held a database. If version-2 is missing or empty, \
                         this member does not vote until it has synchronized.\n";

#[cfg(test)]
mod tests {
    use super::{is_database_lost, mark_database, mark_lost};
    use crate::simulated::SimulatedDisk;
    use crate::testing::path_in_dir;
    use crate::{DataDirs, Disk, Error, make_dir, write_number};
    use base::Rng;
    use std::path::Path;

    #[test]
    fn a_lost_database_is_distinguished_from_a_new_member() {
        let disk = SimulatedDisk::default();
        let dirs = DataDirs::single("/data");
        disk.install(Path::new("/data/myid"), b"1");
        let lost = |disk: &SimulatedDisk| is_database_lost(disk, &dirs).unwrap();
        assert!(!lost(&disk), "a new member");
        disk.install(&path_in_dir("acceptedEpoch"), b"0");
        assert!(!lost(&disk), "a member that has promised nothing");
        write_number(&disk, &path_in_dir("acceptedEpoch"), 3).unwrap();
        assert!(lost(&disk), "who promised?");
        disk.install(&path_in_dir("snapshot.0"), b"");
        assert!(!lost(&disk));
        mark_database(&disk, &dirs).unwrap();
        mark_database(&disk, &dirs).unwrap();
        assert!(!lost(&disk));
        for name in ["snapshot.0", "acceptedEpoch"] {
            disk.remove(&path_in_dir(name)).unwrap();
        }
        assert!(lost(&disk), "version-2 was moved aside");
        disk.install(Path::new("/data/initialize"), b"");
        assert!(!lost(&disk), "someone says that it is to begin anew");
    }

    #[test]
    fn the_lost_marker_persists_until_cleared() {
        let disk = SimulatedDisk::default();
        let dirs = DataDirs::single("/data");
        disk.install(&path_in_dir("snapshot.0"), b"");
        mark_lost(&disk, &dirs, false).unwrap();
        mark_lost(&disk, &dirs, true).unwrap();
        disk.crash(&mut Rng::new(1));
        assert!(is_database_lost(&disk, &dirs).unwrap(), "a snapshot is not all");
        mark_lost(&disk, &dirs, false).unwrap();
        disk.crash(&mut Rng::new(1));
        assert!(!is_database_lost(&disk, &dirs).unwrap());
    }

    #[test]
    fn snapshots_without_the_directory_of_the_logs_are_refused() {
        let disk = SimulatedDisk::default();
        let dirs = DataDirs { data: "/data".into(), log: "/log".into() };
        disk.install(&path_in_dir("snapshot.5"), b"");
        assert!(!is_database_lost(&disk, &dirs).unwrap(), "nothing shows that logs existed");
        mark_database(&disk, &dirs).unwrap();
        assert!(matches!(is_database_lost(&disk, &dirs), Err(Error::LostLogs { .. })));
        make_dir(&disk, &dirs.logs()).unwrap();
        assert!(!is_database_lost(&disk, &dirs).unwrap());
    }
}
