//! `backup --keep`: names backups after their time, and removes the oldest.
//!
//! Names use the time and not the zxid, because zxids go back after a restore. Only files with
//! exactly such a name are ever removed, so the directory may also hold other files.

use crate::backup::snapshot::{TreeSnapshot, load};
use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use std::fs::{self, File, TryLockError};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

/// A directory of backups, locked so that overlapping jobs do not remove each other's files.
#[derive(Debug)]
pub(crate) struct Retention {
    /// The path for the new backup.
    pub(crate) path: PathBuf,
    /// The existing backups, sorted by time.
    existing: Vec<PathBuf>,
    keep: NonZeroUsize,
    _lock: File,
}

impl Retention {
    /// Locks `dir`, and lists its backups.
    ///
    /// # Errors
    /// If `dir` is not a readable directory, or another job is using it.
    pub(crate) fn open(dir: &Path, keep: NonZeroUsize) -> Result<Retention> {
        let name = dir.display();
        ensure!(dir.is_dir(), "{name}: --keep needs an existing directory");
        let lock = File::open(dir).with_context(|| name.to_string())?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => bail!("{name}: another backup is running here"),
            // Some network file systems have no locks. The last job's file survives even there,
            // because a job removes only files that it has listed before writing its own.
            Err(TryLockError::Error(error)) => eprintln!("quorate: {name}: not locked: {error}"),
        }
        let mut existing = Vec::new();
        for entry in fs::read_dir(dir).with_context(|| name.to_string())? {
            let path = entry?.path();
            if backup_time(&path).is_some() {
                existing.push(path);
            }
        }
        existing.sort();
        let path = dir.join(Timestamp::now().strftime(FILE_NAME_FORMAT).to_string());
        Ok(Retention { path, existing, keep, _lock: lock })
    }

    /// Checks that `state` is a successor of the newest readable backup. A server that has lost its
    /// disk would otherwise displace all good backups, just when they are needed.
    ///
    /// # Errors
    /// If it is not.
    pub(crate) fn check_successor(&self, state: &TreeSnapshot, is_from_files: bool) -> Result<()> {
        // A wrong clock may have dated some backups in the future. The latest state can then be in
        // either group.
        let (past, future) =
            self.existing.split_at(self.existing.partition_point(|path| *path < self.path));
        for path in future {
            eprintln!("quorate: {}: dated in the future: check the clock", path.display());
        }
        compare_with_newest(past, state, is_from_files)?;
        compare_with_newest(future, state, is_from_files)
    }

    /// Removes the oldest backups. The new one always stays, even if the clock was set back.
    ///
    /// # Errors
    /// If a file cannot be removed.
    pub(crate) fn remove_old(self) -> Result<()> {
        for path in &self.existing[..self.existing.len().saturating_sub(self.keep.get() - 1)] {
            fs::remove_file(path).with_context(|| path.display().to_string())?;
            println!("{}: removed", path.display());
        }
        Ok(())
    }
}

/// Fails unless `state` may replace the last readable file in `backups`.
fn compare_with_newest(
    backups: &[PathBuf],
    state: &TreeSnapshot,
    is_from_files: bool,
) -> Result<()> {
    for path in backups.iter().rev() {
        let previous = load(path, None).inspect_err(|e| eprintln!("quorate: {e:#}")).ok();
        let cause = match previous {
            Some(previous) if previous.partial != state.partial => "covers a different subtree",
            _ if is_empty(state) && !previous.as_ref().is_some_and(is_empty) => {
                "has no znodes, and may have lost its data"
            }
            Some(previous) if is_from_files && is_older(state, &previous, path) => {
                "is older (a stale member, a wrong --log-dir, or no new znode since a restore)"
            }
            Some(_) => break,
            // A damaged file must neither stop new backups nor expose the intact ones.
            None => continue,
        };
        bail!(
            "cannot replace {}: the source {cause}; if that is intended, use another directory \
             or move the earlier backups aside",
            path.display()
        );
    }
    Ok(())
}

/// The time in the name of a backup; `None` for any other file.
fn backup_time(path: &Path) -> Option<Timestamp> {
    let time = DateTime::strptime(FILE_NAME_FORMAT, path.file_name()?.as_encoded_bytes()).ok()?;
    Offset::UTC.to_timestamp(time).ok()
}

/// The zxid alone does not decide: it goes back in a restore, and later writes need backups too.
fn is_older(state: &TreeSnapshot, backup: &TreeSnapshot, path: &Path) -> bool {
    // The job's clock may have been behind the leader's, which sets the mtimes.
    let written = backup_time(path).map_or(0, Timestamp::as_millisecond);
    state.zxid < backup.zxid && state.latest_mtime() <= written.max(backup.latest_mtime())
}

fn is_empty(TreeSnapshot { tree, .. }: &TreeSnapshot) -> bool {
    tree.find("/").is_none_or(|root| tree.children(root).all(|name| name == "zookeeper"))
}

/// The name of a backup, in UTC. Such names sort by time.
const FILE_NAME_FORMAT: &str = "backup-%Y-%m-%dT%H%M%S%.3fZ.gz";
