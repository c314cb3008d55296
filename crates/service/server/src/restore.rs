//! Brings a snapshot from elsewhere back while the server runs.
//!
//! The snapshot is first written to a folder of its own and read from there as at a start, with all
//! checks. So a bad one changes nothing.
//!
//! A server alone puts it in place of its whole tree, which is made durable before any client can
//! see it. The zxid goes on from what clients have seen: they would refuse a server that went back.
//! A member of an ensemble cannot do that, for the others would keep their tree. It writes the
//! differences as the super user, and the ensemble orders them like all writes.

mod ensemble;
mod memory;
mod request;
mod session;
mod turn;

use crate::export;
use crate::handle::Remote;
use crate::service::Service;
use crate::settings::Settings;
use crate::sync::lock;
use base::{WallTime, Zxid};
use session::Operator;
use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use storage::{Compression, Dirs, Outcome, RecoveryOptions, StdDisk};
use tree::Tree;
use wire::{OpCode, Txn, TxnHeader, TxnRecord};

/// Why a snapshot was not restored. Unless it was the disk, everything is as before.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The ensemble has a part of the snapshot. The same snapshot again brings the rest.
    #[error(
        "the restore is incomplete: {0}. Post the same snapshot again, to this or another member, \
         to resume it"
    )]
    Incomplete(String),
    /// A second tree does not fit into the memory.
    #[error(
        "the snapshot needs about {needed} MiB of memory, more than half of the {available} MiB \
         that are free: post it to another member, or use `quorate restore FILE --server HOSTS \
         --path /` on another machine"
    )]
    Memory {
        /// What the tree would take, in MiB.
        needed: u64,
        /// What the machine has left, in MiB.
        available: u64,
    },
    /// The last one has not ended.
    #[error("this server is already restoring another snapshot")]
    Busy,
    /// What came is no whole snapshot, or an empty one.
    #[error("the snapshot is refused: {0}")]
    Bad(String),
    /// It could not be received or kept.
    #[error("the snapshot could not be received: {0}")]
    Io(#[from] io::Error),
    /// The disk has failed.
    #[error("the disk has failed: {0}")]
    Disk(String),
    /// The server has stopped.
    #[error("the server has stopped")]
    Stopped,
}

/// Restores a snapshot that `source` sends, for `remote`, who may do that. Returns the zxid from
/// which the server goes on.
pub(crate) fn restore(
    service: &Arc<Service>,
    source: &mut dyn Read,
    remote: Remote<'_>,
) -> Result<Zxid, RestoreError> {
    let settings = &service.settings;
    let started = Instant::now();
    let folder = Folder::make(&settings.config.storage.data_dir).map_err(|error| {
        let is_busy = error.kind() == io::ErrorKind::AlreadyExists;
        if is_busy { RestoreError::Busy } else { error.into() }
    })?;
    let (file, compression) = receive(source, &folder)?;
    let zxid = if settings.config.ensemble.is_some() {
        memory::check(&file, compression)?;
        let tree = read(settings, &folder, &file)?;
        fs::remove_file(&file)?; // it may be large, and the ensemble may take a while
        bring(service, &tree, remote)?
    } else {
        let tree = read(settings, &folder, &file)?;
        replace(service, tree)?
    };
    let took_ms = crate::counters::millis(started.elapsed());
    tracing::warn!(%zxid, took_ms, "an operator has restored a snapshot");
    lock(&service.limits.counters).metrics.summaries.restore_time.record(took_ms);
    Ok(zxid)
}

/// Puts a tree in place of that of a server alone.
fn replace(service: &Arc<Service>, tree: Tree) -> Result<Zxid, RestoreError> {
    let options = service.settings.snapshot();
    let zxid = service.look(|driver| driver.replace(tree, options)).map_err(RestoreError::Disk)?;
    service.settle();
    Ok(zxid)
}

/// Brings a tree into the ensemble.
fn bring(service: &Arc<Service>, tree: &Tree, remote: Remote<'_>) -> Result<Zxid, RestoreError> {
    // The permission was checked before; these names are for the audit log.
    let (address, ids) = (remote.address, remote.identities(service).unwrap_or_default());
    tracing::warn!(nodes = tree.node_count(), %address, "an operator is restoring a snapshot");
    let requests = ensemble::restore(service, tree, &Operator { address, ids })?;
    tracing::info!(requests, "the snapshot's nodes were restored to the ensemble");
    Ok(service.hub.tree().last_zxid())
}

/// Gives a tree a place behind everything that this server has shown to clients.
pub(crate) fn go_on_after(tree: &mut Tree, last: Zxid, now: WallTime) {
    if tree.last_zxid() > last {
        return;
    }
    let op = OpCode::Error.number();
    let header = TxnHeader { client_id: 0, cxid: 0, zxid: last.0 + 1, time: now.0, op };
    // A transaction that changes nothing: the log of any server may have such ones.
    let record = TxnRecord { header, txn: Txn::Error(0), digest: None };
    tree.apply(&record, &mut |_| {});
}

/// Removes what a crash has left of a restore, or of a snapshot for somebody else.
pub(crate) fn forget(data_dir: &Path) {
    for name in [FOLDER, export::FOLDER] {
        let path = data_dir.join(name);
        if path.exists()
            && let Err(error) = fs::remove_dir_all(&path)
        {
            tracing::warn!(path = %path.display(), %error, "cannot remove files left by a crash");
        }
    }
}

/// A folder for a snapshot that arrives or leaves, until this is dropped.
pub(crate) struct Folder(PathBuf);

impl Folder {
    /// Fails if another restore is under way.
    fn make(data_dir: &Path) -> io::Result<Folder> {
        Folder::named(data_dir, FOLDER)
    }

    /// The folder with this name in the data directory.
    pub(crate) fn named(data_dir: &Path, name: &str) -> io::Result<Folder> {
        let path = data_dir.join(name);
        fs::create_dir(&path)?;
        let folder = Folder(path);
        fs::create_dir(folder.dirs().snapshots())?;
        Ok(folder)
    }

    pub(crate) fn dirs(&self) -> Dirs {
        Dirs::single(&self.0)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(
                path = %self.0.display(), %error, "cannot remove a temporary snapshot directory"
            );
        }
    }
}

/// Keeps the stream as a snapshot file. Its beginning shows how it is compressed.
fn receive(source: &mut dyn Read, folder: &Folder) -> io::Result<(PathBuf, Compression)> {
    let mut beginning = Vec::new();
    source.take(Compression::BEGINNING_SIZE as u64).read_to_end(&mut beginning)?;
    let compression = Compression::of(&beginning);
    let path = folder.dirs().snapshots().join(format!("snapshot.0{}", compression.extension()));
    let mut file = BufWriter::new(File::create(&path)?);
    file.write_all(&beginning)?;
    io::copy(source, &mut file)?;
    file.flush()?;
    Ok((path, compression))
}

/// Reads the tree as a start would.
fn read(settings: &Settings, folder: &Folder, file: &Path) -> Result<Tree, RestoreError> {
    let recovery = settings.recovery();
    let options = RecoveryOptions { create_dirs: false, create_database: false, ..recovery };
    let dirs = folder.dirs();
    match node::recover(&StdDisk, &dirs, options, settings.tree(), settings.snapshot()) {
        Ok(found) if found.restored.outcome == Outcome::Restored => match found.tree.partial() {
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
            Err(bad(file, reason.unwrap_or_else(|| "the snapshot is truncated".to_owned())))
        }
        Err(error) => Err(bad(file, error.to_string())),
    }
}

/// The error of a stream. The name of its file says nothing, for that is gone by then.
fn bad(file: &Path, reason: String) -> RestoreError {
    RestoreError::Bad(reason.replace(&file.display().to_string(), "the stream"))
}

const FOLDER: &str = "quorate.restore";
