//! Removes files that recovery no longer needs: old snapshots, and the logs before the oldest
//! retained snapshot.

use crate::directories::remove_if_present;
use crate::error::IoPathContext;
use crate::interim::interim_among;
use crate::names::{DataDirs, SnapshotFile, list_logs, list_snapshots};
use crate::snapshot::newest_valid;
use crate::{Disk, Error};
use std::path::PathBuf;

/// The minimum number of snapshots to retain (`autopurge.snapRetainCount`).
pub const RETAIN_MIN: usize = 3;

/// Keeps the newest snapshots that pass the quick check, and the logs needed to replay from the
/// oldest of them. `retain` is the number of snapshots to keep; at least [`RETAIN_MIN`] are kept.
/// Removes older files and returns their paths. If no snapshot passes the check, nothing is
/// removed. The log that is being written is never removed.
///
/// # Errors
/// [`Error::Io`]. Files removed before the error stay removed, which is safe.
pub fn purge<D: Disk>(disk: &D, dirs: &DataDirs, retain: usize) -> Result<Vec<PathBuf>, Error> {
    let kept = newest_valid(disk, &dirs.snapshots(), retain.max(RETAIN_MIN))?;
    purge_before(disk, dirs, &kept)
}

/// Like [`purge`], but [interim](crate::SnapshotKind::Interim) snapshots do not count toward
/// `retain`. The logs then reach as far back as ZooKeeper's would.
///
/// # Errors
/// As for [`purge`].
pub fn purge_by_regular_snapshots<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    retain: usize,
) -> Result<Vec<PathBuf>, Error> {
    let dir = dirs.snapshots();
    let valid = newest_valid(disk, &dir, usize::MAX)?;
    let interim = interim_among(disk, &dir, &valid)?;
    let (mut kept, mut regular) = (Vec::new(), 0);
    for snapshot in valid {
        if regular == retain.max(RETAIN_MIN) {
            break;
        }
        regular += usize::from(!interim.contains(&snapshot));
        kept.push(snapshot);
    }
    purge_before(disk, dirs, &kept)
}

/// Removes what the snapshots in `kept`, newest first, do not need.
fn purge_before<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    kept: &[SnapshotFile],
) -> Result<Vec<PathBuf>, Error> {
    let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
    let Some(oldest) = kept.last().map(|snapshot| snapshot.zxid) else { return Ok(Vec::new()) };

    let mut doomed: Vec<PathBuf> = list_snapshots(disk, &snapshots)?
        .into_iter()
        .filter(|snapshot| snapshot.zxid < oldest)
        .map(|snapshot| snapshot.path)
        .collect();
    let logs_found = list_logs(disk, &logs)?;
    // Keep the last log that begins at or before the oldest retained snapshot, because it holds the
    // first transactions after that snapshot.
    let needed = logs_found.iter().rposition(|log| log.first <= oldest).unwrap_or(0);
    doomed.extend(logs_found.into_iter().take(needed).map(|log| log.path));

    doomed.extend(crate::journal::archived_up_to(disk, &logs, oldest)?);
    for path in &doomed {
        remove_if_present(disk, path)?;
    }
    for dir in [&snapshots, &logs] {
        disk.sync_dir(dir).at(dir)?;
    }
    Ok(doomed)
}

#[cfg(test)]
mod tests {
    use super::purge;
    use crate::testing::{file_names, path_in_dir};
    use crate::{DataDirs, simulated::SimulatedDisk};

    const GOOD: &[u8] = b"0123456789\0\0\0\x01/";

    fn left(files: &[(&str, &[u8])], retain: usize) -> (usize, String) {
        let disk = SimulatedDisk::default();
        for (name, bytes) in files {
            disk.install(&path_in_dir(name), bytes);
        }
        let removed = purge(&disk, &DataDirs::single("/data"), retain).unwrap();
        (removed.len(), file_names(&disk).join(" "))
    }

    #[test]
    fn the_newest_snapshots_and_their_logs_are_kept() {
        let files: Vec<(&str, &[u8])> = vec![
            ("snapshot.0", GOOD),
            ("snapshot.a", GOOD),
            ("snapshot.14", GOOD),
            ("snapshot.16", b"cut short"),
            ("snapshot.1e.gz", &[0x1f, 0x8b]),
            ("snapshot.28", GOOD),
            ("log.1", b""),
            ("log.b", b""),
            ("log.13", b""),
            ("log.15", b""),
            ("log.1f", b""),
            ("currentEpoch", b"1"),
            ("snapshot.2.tmp", b""),
        ];
        // log.13 may hold transactions after snapshot.14.
        let kept = "currentEpoch log.13 log.15 log.1f snapshot.14 snapshot.16 snapshot.1e.gz \
                    snapshot.2.tmp snapshot.28";
        assert_eq!(left(&files, 3), (4, kept.to_owned()));
        assert_eq!(left(&files, 1), (4, kept.to_owned()));
        let (removed, kept) = left(&files, 4);
        assert_eq!(removed, 1);
        assert!(!kept.contains("snapshot.0") && kept.contains("log.1 "), "{kept}");
        assert_eq!(left(&files, 9).0, 0);
    }

    #[test]
    fn nothing_is_purged_without_a_valid_snapshot() {
        assert_eq!(left(&[("snapshot.5", b"bad"), ("log.1", b""), ("log.2", b"")], 3).0, 0);
        assert_eq!(left(&[("log.1", b""), ("log.2", b"")], 3).0, 0);
    }
}
