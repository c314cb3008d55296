//! Restores an uploaded snapshot while the server is running.
//!
//! The snapshot is first written to a temporary directory, and loaded from there with the same
//! checks as at startup. So an invalid snapshot changes nothing. Before the first change, the present
//! tree is written to a directory that nothing purges, so that an operator can undo the restore.
//!
//! A standalone server replaces its whole tree, and makes the new tree durable before any client
//! can see it. Its zxid continues from the highest zxid that clients have seen, because clients
//! would reject a server whose zxid went backward. A member of an ensemble cannot replace its tree,
//! because the other members would keep theirs. Instead it compares the snapshot with its tree, and
//! submits the differences as writes of the super user. The ensemble orders them like any other
//! writes.

mod ensemble;
mod memory;
mod request;
mod restore_lock;
mod session;

pub(crate) use session::{InternalSession, OperatorIdentity, SessionLost};

use crate::jobs::export;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::service::remote_client::AdminCaller;
use crate::settings::Settings;
use base::Zxid;
use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use storage::{Compression, DataDirState, DataDirs, Disk, RecoveryOptions, StdDisk};
use tree::Tree;

/// Why a snapshot was not restored. Nothing has changed, unless the error reports an incomplete
/// restore or a disk failure.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The ensemble has only part of the snapshot. Restoring the same snapshot again completes it.
    #[error(
        "the restore is incomplete: {0}. Post the same snapshot again, to this or another member, \
         to resume it"
    )]
    Incomplete(String),
    /// There is not enough memory for a second tree.
    #[error(
        "the snapshot needs about {needed} MiB of memory, but this server can spare only \
         {available} MiB: post it to another member, or use `quorate restore FILE --server HOSTS \
         --path /` on another machine"
    )]
    Memory {
        /// The memory that the tree would need, in MiB.
        needed: u64,
        /// The memory that the server can spare, in MiB.
        available: u64,
    },
    /// The data that the restore would replace could not be saved.
    #[error("nothing was restored, because the present data cannot be kept: {0}")]
    NotKept(String),
    /// The previous restore has not finished.
    #[error("this server is already restoring another snapshot")]
    Busy,
    /// The uploaded data is not a complete snapshot, or the snapshot is empty.
    #[error("the snapshot is refused: {0}")]
    Bad(String),
    /// The snapshot could not be received or stored.
    #[error("the snapshot could not be received: {0}")]
    Io(#[from] io::Error),
    /// The disk has failed.
    #[error("the disk has failed: {0}")]
    Disk(String),
    /// The server has stopped.
    #[error("the server has stopped")]
    Stopped,
}

/// Restores the snapshot read from `source` on behalf of `remote`, which must be authorized.
/// Returns the server's zxid after the restore.
pub(crate) fn restore(
    state: &Arc<SharedServerState>,
    source: &mut dyn Read,
    remote: AdminCaller<'_>,
) -> Result<Zxid, RestoreError> {
    let settings = &state.settings;
    let started = Instant::now();
    let data_dir = &settings.config.storage.data_dir;
    let directory = StagingDir::create_named(data_dir, STAGING_DIR).map_err(|error| {
        let is_busy = error.kind() == io::ErrorKind::AlreadyExists;
        if is_busy { RestoreError::Busy } else { error.into() }
    })?;
    let (file, compression) = store_uploaded_snapshot(source, &directory)?;
    memory::check_snapshot_fits(&file, compression, settings.write_limits().tree_bytes)?;
    let tree = load_staged_tree(settings, &directory, &file)?;
    fs::remove_file(&file)?; // the file may be large, and the restore slow
    let kept = prepare_kept_dir(state)?;
    let zxid = if settings.config.ensemble.is_some() {
        restore_into_ensemble(state, &tree, remote, &kept)?
    } else {
        restore_standalone(state, tree, &kept)?
    };
    let took_ms = crate::status::counters::millis(started.elapsed());
    tracing::warn!(%zxid, took_ms, kept = %kept.display(), "an operator has restored a snapshot");
    lock(&state.limits.counters).metrics.summaries.restore_time.record(took_ms);
    Ok(zxid)
}

/// The directory for a snapshot of the tree that the restore replaces.
fn prepare_kept_dir(state: &SharedServerState) -> Result<PathBuf, RestoreError> {
    let dir = state.settings.config.storage.data_dir.join(KEPT_DIR);
    storage::make_dir(&StdDisk, &dir).map_err(|error| RestoreError::NotKept(error.to_string()))?;
    // A full disk would stop the server, which also needs room for its own next snapshot.
    if StdDisk.free_space(&dir) / 2 < state.shared.tree().memory() as u64 {
        return Err(RestoreError::NotKept(format!("{} has no room for it", dir.display())));
    }
    Ok(dir)
}

/// Replaces the tree of a standalone server, and writes the old one to `kept`.
fn restore_standalone(
    state: &Arc<SharedServerState>,
    tree: Tree,
    kept: &Path,
) -> Result<Zxid, RestoreError> {
    let options = state.settings.snapshot_options();
    let zxid = state
        .with_driver(|driver| driver.replace_tree(tree, options, kept))
        .map_err(RestoreError::Disk)?;
    state.drive_until_idle();
    Ok(zxid)
}

/// Restores a tree into the ensemble, after writing the present one to `kept`. Writes that clients
/// make in between are in the log.
fn restore_into_ensemble(
    state: &Arc<SharedServerState>,
    tree: &Tree,
    remote: AdminCaller<'_>,
    kept: &Path,
) -> Result<Zxid, RestoreError> {
    // Authorization was checked earlier. These identities are for the audit log.
    let (address, ids) = (remote.address, remote.identities(state).unwrap_or_default());
    tracing::warn!(nodes = tree.node_count(), %address, "an operator is restoring a snapshot");
    let operator = OperatorIdentity { address, ids };
    InternalSession::open(state, &operator)?.close(); // waits for a leader
    InternalSession::catch_up_with_quorum(state, &operator)
        .map_err(|SessionLost| RestoreError::NotKept("the leader was lost".to_owned()))?;
    export::write_exact_snapshot(state, kept)
        .map_err(|error| RestoreError::NotKept(error.to_string()))?;
    let requests = ensemble::restore(state, tree, &operator)?;
    tracing::info!(requests, "the snapshot's nodes were restored to the ensemble");
    Ok(state.shared.tree().last_zxid())
}

/// Removes the temporary directories that were left behind by a crash during a restore or an
/// export.
pub(crate) fn remove_stale_staging_dirs(data_dir: &Path) {
    for name in [STAGING_DIR, export::STAGING_DIR] {
        let path = data_dir.join(name);
        if path.exists()
            && let Err(error) = fs::remove_dir_all(&path)
        {
            tracing::warn!(path = %path.display(), %error, "cannot remove files left by a crash");
        }
    }
}

/// A temporary directory for a snapshot that is being restored or exported. It is removed on drop.
pub(crate) struct StagingDir(PathBuf);

impl StagingDir {
    /// Creates the directory `name` in the data directory. Fails if it already exists.
    pub(crate) fn create_named(data_dir: &Path, name: &str) -> io::Result<StagingDir> {
        let path = data_dir.join(name);
        fs::create_dir(&path)?;
        let directory = StagingDir(path);
        fs::create_dir(directory.dirs().snapshots())?;
        Ok(directory)
    }

    pub(crate) fn dirs(&self) -> DataDirs {
        DataDirs::single(&self.0)
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(
                path = %self.0.display(), %error, "cannot remove a temporary snapshot directory"
            );
        }
    }
}

/// Stores the stream as a snapshot file, and detects its compression from the first bytes.
fn store_uploaded_snapshot(
    source: &mut dyn Read,
    directory: &StagingDir,
) -> io::Result<(PathBuf, Compression)> {
    let mut beginning = Vec::new();
    source.take(Compression::BEGINNING_SIZE as u64).read_to_end(&mut beginning)?;
    let compression = Compression::of(&beginning);
    let path = directory.dirs().snapshots().join(format!("snapshot.0{}", compression.extension()));
    let mut file = BufWriter::new(File::create(&path)?);
    file.write_all(&beginning)?;
    io::copy(source, &mut file)?;
    file.flush()?;
    Ok((path, compression))
}

/// Loads the tree in the same way as at startup.
fn load_staged_tree(
    settings: &Settings,
    directory: &StagingDir,
    file: &Path,
) -> Result<Tree, RestoreError> {
    let recovery = settings.recovery_options();
    let options = RecoveryOptions { create_dirs: false, create_database: false, ..recovery };
    let dirs = directory.dirs();
    match node::recover(
        &StdDisk,
        &dirs,
        options,
        settings.tree_config(),
        settings.snapshot_options(),
    ) {
        Ok(found) if found.restored.outcome == DataDirState::Restored => match found.tree.partial()
        {
            None => Ok(found.tree),
            Some(partial) => Err(RestoreError::Bad(format!(
                "it is a backup of {partial} only, and all other nodes would be deleted: use \
                 `quorate restore FILE --server HOSTS{} --path {}`",
                partial.chroot, partial.top
            ))),
        },
        Ok(found) => {
            let skipped = found.restored.skipped_snapshots.first();
            let reason = skipped.map(|(_, error)| error.to_string());
            Err(invalid_snapshot_error(
                file,
                reason.unwrap_or_else(|| "the snapshot is truncated".to_owned()),
            ))
        }
        Err(error) => Err(invalid_snapshot_error(file, error.to_string())),
    }
}

/// The error for an invalid stream. It omits the name of the temporary file, which no longer exists
/// when the error is reported.
fn invalid_snapshot_error(file: &Path, reason: String) -> RestoreError {
    RestoreError::Bad(reason.replace(&file.display().to_string(), "the stream"))
}

const STAGING_DIR: &str = "quorate.restore";
/// Its snapshots are named after their zxids, so a repeated restore overwrites no earlier state.
const KEPT_DIR: &str = "quorate.before-restore";
