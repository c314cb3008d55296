//! `backup --keep`: names backups after their time, and removes the oldest.
//!
//! The name of a backup that a quorum has confirmed also has the ensemble's identity and the zxid.
//! Those two decide which backups it replaces. Other sources may be stale or have lost their data,
//! so their contents are compared. Only files with exactly such names are ever removed.

use crate::backup::summary::{SnapshotSummary, summarize};
use anyhow::{Context, Result, bail, ensure};
use base::Zxid;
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
    /// The confirmed backups, with their identities and zxids. They are not in `existing`.
    confirmed: Vec<(u64, Zxid, PathBuf)>,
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
        let files =
            fs::read_dir(dir)?.flatten().map(|entry| entry.path()).filter(|it| it.is_file());
        let mut confirmed = Vec::from_iter(files.filter_map(parse_confirmed));
        confirmed.sort();
        Ok(Retention { path, existing, confirmed, keep, _lock: lock })
    }

    /// Finds the backups that a confirmed state may replace, and returns the path for its own.
    pub(crate) fn select_predecessors(&mut self, new: &SnapshotSummary, identity: u64) -> PathBuf {
        let all = self.existing.len() + self.confirmed.len();
        let is_earlier = |it: &&(u64, Zxid, PathBuf)| it.0 == identity && it.1 <= new.state.zxid;
        let earlier =
            Vec::from_iter(self.confirmed.iter().filter(is_earlier).map(|it| it.2.clone()));
        // Backups without an identity are from before the job used --local.
        if earlier.len() < self.confirmed.len() || self.check_successor(new, true).is_err() {
            self.existing.clear();
        }
        self.existing.extend(earlier);
        if let others @ 1.. = all - self.existing.len() {
            eprintln!(
                "quorate: {others} backups may be of another ensemble: they stay until you remove them"
            );
        }
        let time = self.path.file_stem().unwrap_or_default().display();
        self.path.with_file_name(format!("{time}-{identity:016x}-{:x}.gz", new.state.zxid.0))
    }

    /// Checks that `new` is a successor of the newest readable backup. A server that has lost its
    /// disk would otherwise displace all good backups, just when they are needed.
    ///
    /// # Errors
    /// If it is not.
    pub(crate) fn check_successor(&self, new: &SnapshotSummary, is_from_files: bool) -> Result<()> {
        // A wrong clock may have dated some backups in the future. The latest state can then be in
        // either group.
        let (past, future) =
            self.existing.split_at(self.existing.partition_point(|path| *path < self.path));
        for path in future {
            eprintln!("quorate: {}: dated in the future: check the clock", path.display());
        }
        compare_with_newest(past, new, is_from_files)?;
        compare_with_newest(future, new, is_from_files)
    }

    /// The path for a backup that must not count as one. No job compares or removes such a file.
    pub(crate) fn suspect_path(&self) -> PathBuf {
        self.path.with_extension("suspect.gz")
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

/// Fails unless `new` may replace the last readable file in `backups`.
fn compare_with_newest(
    backups: &[PathBuf],
    new: &SnapshotSummary,
    is_from_files: bool,
) -> Result<()> {
    for path in backups.iter().rev() {
        let previous = summarize(path, None).inspect_err(|e| eprintln!("quorate: {e:#}")).ok();
        let cause = match previous {
            Some(previous) if previous.state.partial != new.state.partial => {
                "covers a different subtree"
            }
            _ if is_empty(new) && !previous.as_ref().is_some_and(is_empty) => {
                "has no znodes, and may have lost its data"
            }
            Some(previous) if is_from_files && is_older(new, &previous, path) => {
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

/// The identity and the zxid in the name of a confirmed backup.
fn parse_confirmed(path: PathBuf) -> Option<(u64, Zxid, PathBuf)> {
    let mut parts = path.file_name()?.to_str()?.strip_suffix(".gz")?.rsplitn(3, '-');
    let zxid = i64::from_str_radix(parts.next()?, 16).ok()?;
    let identity = u64::from_str_radix(parts.next().filter(|it| it.len() == 16)?, 16).ok()?;
    backup_time(format!("{}.gz", parts.next()?).as_ref())?;
    Some((identity, Zxid(zxid), path))
}

/// The time in the name of a backup; `None` for any other file.
fn backup_time(path: &Path) -> Option<Timestamp> {
    let time = DateTime::strptime(FILE_NAME_FORMAT, path.file_name()?.as_encoded_bytes()).ok()?;
    Offset::UTC.to_timestamp(time).ok()
}

/// The zxid alone does not decide: it goes back if ZooKeeper's tools restore a backup.
fn is_older(new: &SnapshotSummary, backup: &SnapshotSummary, path: &Path) -> bool {
    // The job's clock may have been behind the leader's, which sets the mtimes.
    let written = backup_time(path).map_or(0, Timestamp::as_millisecond);
    new.state.zxid < backup.state.zxid && new.latest_mtime <= written.max(backup.latest_mtime)
}

fn is_empty(backup: &SnapshotSummary) -> bool {
    !backup.has_client_znodes
}

/// The name of a backup, in UTC. Such names sort by time.
const FILE_NAME_FORMAT: &str = "backup-%Y-%m-%dT%H%M%S%.3fZ.gz";
