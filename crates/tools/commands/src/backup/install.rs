//! Restores a backup into an empty data directory, from which a server can then start.
//!
//! Each member runs this without a token, so the new identity and the snapshot are derived from the
//! backup. [`pending_epoch`] keeps the zxids rising over several restores.

use crate::backup::snapshot::{TreeSnapshot, write};
use crate::backup::{InitialState, wait_for_epoch};
use anyhow::{Result, ensure};
use base::WallTime;
use node::EngineKind;
use node::migration::{EngineDirs, RestoreOrigin, pending_epoch};
use std::path::Path;
use storage::{Compression, DataDirs, DirLock, Disk, StdDisk, make_dir, mark_lost};

/// Writes the state as the first snapshot of the directory.
///
/// # Errors
/// If the directory is in use by a server or already contains a database, or on an I/O error.
pub(crate) fn install_snapshot(
    mut state: InitialState,
    data: &Path,
    log: Option<&Path>,
    requested_epoch: Option<u32>,
) -> Result<()> {
    let mut dirs = DataDirs { data: data.to_owned(), log: log.unwrap_or(data).to_owned() };
    let _locks = DirLock::take_all(&mut dirs, true)?;
    let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
    let of_engine = |engine: EngineKind| {
        let dir = Path::new(engine.capabilities().directory).join(VERSION_DIR);
        [dirs.data.join(&dir), dirs.log.join(dir)]
    };
    for dir in EngineKind::ALL.into_iter().flat_map(of_engine) {
        let is_empty = !dir.exists() || StdDisk.list(&dir)?.is_empty();
        ensure!(
            is_empty,
            "{}: already contains a database: choose an empty directory, or move this one away",
            dir.display()
        );
    }
    make_dir(&StdDisk, &snapshots)?;
    make_dir(&StdDisk, &logs)?;
    let (zxid, time) = (state.snapshot.zxid, WallTime(state.snapshot.latest_mtime()));
    let rule = state.epoch_rule(0);
    let chosen = wait_for_epoch(rule, requested_epoch)?;
    let epoch = requested_epoch.unwrap_or(rule.epoch_from_backup_alone());
    if chosen > epoch {
        pending_epoch::write(&StdDisk, &dirs, chosen)?;
    }
    let identity = base::Rng::new(state.snapshot.tree.digest() ^ zxid.0.cast_unsigned()).next_u64();
    let origin = RestoreOrigin { epoch, identity, time };
    let summary = state.prepare(&origin);
    let mut snapshot = TreeSnapshot { zxid: origin.first_zxid(), ..state.snapshot };
    origin.begin_history(&mut snapshot.tree);
    let path = write(&snapshot, &snapshots, Compression::None)?.file.path;
    origin.write_zab_identity(&StdDisk, &EngineDirs { member: dirs.clone() })?;
    // If the member was marked as having lost its database, clear the mark, so that it may vote
    // again.
    mark_lost(&StdDisk, &dirs, false)?;
    println!("{}: {summary}", path.display());
    if chosen > epoch {
        println!(
            "Quorate moves on to epoch {chosen} when it starts. ZooKeeper does not: if you have \
             restored this backup before, restore all its members with --epoch {chosen}."
        );
    }
    eprintln!("quorate: {UNCHECKED}");
    Ok(())
}

const UNCHECKED: &str = "--data-dir cannot check that the old members and their sessions have ended, \
    nor that all members get this backup. Old logs in a dataLogDir can undo the restore. \
    `quorate restore FILE ZOO_CFG` has none of these limits";
const VERSION_DIR: &str = "version-2";
