//! The epoch to which a server moves at its first start after `restore --data-dir`.
//!
//! Members that are restored without a token must get the same snapshot, so its zxid cannot depend
//! on a clock. If it did, a member that starts late could win an election against acknowledged
//! writes. A second restore of that backup must still lead to higher zxids. So each member also
//! gets an epoch from the clock. A ZAB member promises it, which puts the first leader's epoch
//! above it and does not change the member's rank. A standalone server moves its tree there.
//!
//! A file of our own holds the epoch, not `acceptedEpoch`, because a ZooKeeper member could never
//! join a leader whose epoch is below its promise.

use super::new_ensemble::begin_epoch;
use crate::{SnapshotOptions, SnapshotTask};
use base::{WallTime, Zxid};
use std::path::PathBuf;
use storage::{DataDirs, Disk, Error, highest_epoch, read_number, write_number, write_text};
use tree::Tree;

/// Stores the epoch. Call this before the snapshot is written.
///
/// # Errors
/// If the disk fails.
pub fn write<D: Disk>(disk: &D, dirs: &DataDirs, epoch: u32) -> Result<(), Error> {
    write_number(disk, &path(dirs), epoch.into())
}

/// The epoch, unless a server has moved there.
pub(crate) fn read<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<Option<i64>, Error> {
    read_number(disk, &path(dirs))
}

/// Moves a recovered tree to the epoch, durably.
pub(crate) fn apply_to_standalone<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    tree: &mut Tree,
    snapshot: SnapshotOptions,
) -> Result<(), Error> {
    let Some(epoch) = read(disk, dirs)? else { return Ok(()) };
    // If there is a log, ZooKeeper has served this data, and its sessions must survive.
    let is_unused = storage::list_logs(disk, &dirs.logs())?.is_empty();
    if is_unused && epoch > tree.last_zxid().epoch().into() {
        begin_epoch(tree, Zxid(epoch << 32 | 1), WallTime(0));
        SnapshotTask::take(disk.clone(), &dirs.snapshots(), tree, snapshot)?;
    }
    write_text(disk, &path(dirs), None)
}

/// Promises the epoch, before the epoch files are loaded. `last` ends the member's history.
pub(crate) fn apply_to_member<D: Disk>(disk: &D, dirs: &DataDirs, last: Zxid) -> Result<(), Error> {
    let Some(epoch) = read(disk, dirs)? else { return Ok(()) };
    // If there are epoch files, ZooKeeper has run here, and may still lead the ensemble.
    let is_unused = highest_epoch(disk, &dirs.snapshots())? == 0;
    if is_unused && epoch > last.epoch().into() {
        write_number(disk, &dirs.snapshots().join("acceptedEpoch"), epoch)?;
    }
    write_text(disk, &path(dirs), None)
}

fn path(dirs: &DataDirs) -> PathBuf {
    dirs.snapshots().join("quorate.next-epoch")
}
