//! Exports a point-in-time snapshot while writes continue.
//!
//! The server's own snapshots are fuzzy: they may contain changes made after the zxid in their
//! name. That is safe because recovery replays the log on top of them. The recipient of an export
//! does not have that log. So if any write happened during the snapshot, this module writes a
//! second one, for which the tree keeps a copy of each znode that changes meanwhile.

use crate::jobs::restore::StagingDir;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::service::snapshots;
use base::Zxid;
use node::{SnapshotOptions, SnapshotTask};
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use storage::{Disk, StdDisk};

/// A snapshot as an open file, which may already be unlinked.
#[derive(Debug)]
pub struct ExportedSnapshot {
    /// The last transaction in the snapshot.
    pub zxid: Zxid,
    /// The file's length in bytes.
    pub len: u64,
    /// The file, positioned at its start.
    pub file: File,
}

/// Writes a snapshot to the data directory, and returns a point-in-time snapshot for export.
///
/// # Errors
/// If the disk fails, or there is not enough memory for the znodes that change.
pub(crate) fn export_snapshot(state: &Arc<SharedServerState>) -> Result<ExportedSnapshot, String> {
    let taken = state.snapshots.take_now(state)?;
    if state.shared.tree().last_txn() != taken {
        return export_exactly(state);
    }
    open_snapshot(&state.settings.dirs().snapshots(), taken).map_err(|error| error.to_string())
}

/// Writes a snapshot to the data directory, for this server's own use.
///
/// # Errors
/// If the disk fails.
pub(crate) fn write_local_snapshot(state: &Arc<SharedServerState>) -> Result<(Zxid, u64), String> {
    let taken = state.snapshots.take_now(state)?;
    let snapshot = open_snapshot(&state.settings.dirs().snapshots(), taken)
        .map_err(|error| error.to_string())?;
    Ok((taken, snapshot.len))
}

fn open_snapshot(dir: &Path, zxid: Zxid) -> io::Result<ExportedSnapshot> {
    let all = storage::list_snapshots(&StdDisk, dir);
    let all = all.map_err(io::Error::other)?;
    let found = all.into_iter().find(|snapshot| snapshot.zxid == zxid);
    let file = File::open(found.ok_or(io::ErrorKind::NotFound)?.path)?;
    Ok(ExportedSnapshot { zxid, len: file.metadata()?.len(), file })
}

/// Writes the present state to a temporary file. A slow recipient thus costs no memory.
///
/// # Errors
/// As for [`export_snapshot`].
pub(crate) fn export_exactly(state: &Arc<SharedServerState>) -> Result<ExportedSnapshot, String> {
    let _turn = lock(&state.snapshots.exporting);
    stage_exact_snapshot(state).map_err(|error| error.to_string())
}

fn stage_exact_snapshot(
    state: &Arc<SharedServerState>,
) -> Result<ExportedSnapshot, Box<dyn std::error::Error>> {
    let staging = StagingDir::create_named(&state.settings.config.storage.data_dir, STAGING_DIR)?;
    let dir = staging.dirs().snapshots();
    let zxid = write_exact_snapshot(state, &dir)?;
    Ok(open_snapshot(&dir, zxid)?)
}

/// Writes the present state to a snapshot in `dir`, and returns its zxid.
///
/// # Errors
/// As for [`export_snapshot`].
pub(crate) fn write_exact_snapshot(
    state: &Arc<SharedServerState>,
    dir: &Path,
) -> Result<Zxid, Box<dyn std::error::Error>> {
    let free = StdDisk.free_space(dir);
    let walk = {
        let tree = state.shared.tree();
        if tree.is_fuzzy() {
            return Err("this server has not caught up with its snapshot: try again".into());
        }
        // A full disk would stop the member, which also needs room for its own next snapshot.
        if free / 2 < tree.memory() as u64 {
            return Err("dataDir has no room for a temporary snapshot: use --from-data".into());
        }
        tree.begin_exact_walk()
    };
    let zxid = walk.start;
    let options = SnapshotOptions { last_zxid: true, ..state.settings.snapshot_options() };
    let mut task = SnapshotTask::start(StdDisk, dir, walk, options)?;
    snapshots::write_nodes(&mut task, &state.shared, Some(state))?;
    if task.is_abandoned_by(&state.shared.tree()) {
        return Err(NO_MEMORY.into());
    }
    let end = SnapshotTask::<StdDisk>::end(&state.shared.tree());
    task.finish(end)?;
    Ok(zxid)
}

const NO_MEMORY: &str = "more of the tree changed during the snapshot than fits in memory: try \
                         again, or use `quorate backup --from-data`";
pub(crate) const STAGING_DIR: &str = "quorate.snapshot";
