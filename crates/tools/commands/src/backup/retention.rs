//! `backup --keep`: names backups after their time, and removes the oldest.
//!
//! Names use the time and not the zxid, because zxids go back after a restore. Only files with
//! exactly such a name are ever removed, so the directory may also hold other files.

use crate::backup::snapshot::{TreeSnapshot, load};
use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use jiff::civil::DateTime;
use std::collections::BTreeSet;
use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

/// The path for a backup that is taken now.
///
/// # Errors
/// If `dir` is not a directory.
pub(crate) fn timestamped_path(dir: &Path) -> Result<PathBuf> {
    ensure!(dir.is_dir(), "{}: --keep needs an existing directory", dir.display());
    Ok(dir.join(Timestamp::now().strftime(FILE_NAME_FORMAT).to_string()))
}

/// Removes all but `keep` backups from `dir`. `newest` always stays, even if the clock was set
/// back.
///
/// # Errors
/// If the directory cannot be listed, or a file cannot be removed.
pub(crate) fn remove_old(dir: &Path, newest: &Path, keep: NonZeroUsize) -> Result<()> {
    let mut older = list_backups(dir)?;
    older.remove(newest);
    for path in older.iter().take(older.len().saturating_sub(keep.get() - 1)) {
        fs::remove_file(path).with_context(|| path.display().to_string())?;
        println!("{}: removed", path.display());
    }
    Ok(())
}

/// Refuses an empty state after a backup that had data. A server that has lost its disk would
/// otherwise displace all good backups, just when they are needed.
///
/// # Errors
/// If the state is refused, or the directory cannot be listed.
pub(crate) fn check_data_is_not_lost(dir: &Path, state: &TreeSnapshot) -> Result<()> {
    if is_empty(state)
        && let Some(previous) = list_backups(dir)?.last()
    {
        ensure!(
            load(previous, None).is_ok_and(|previous| is_empty(&previous)),
            "the source has no znodes, unlike {}: it may have lost its data; if it is meant to be \
             empty, move the earlier backups aside",
            previous.display()
        );
    }
    Ok(())
}

fn is_empty(TreeSnapshot { tree, .. }: &TreeSnapshot) -> bool {
    tree.find("/").is_none_or(|root| tree.children(root).all(|name| name == "zookeeper"))
}

fn list_backups(dir: &Path) -> Result<BTreeSet<PathBuf>> {
    let mut backups = BTreeSet::new();
    for entry in fs::read_dir(dir).with_context(|| dir.display().to_string())? {
        let entry = entry?;
        if DateTime::strptime(FILE_NAME_FORMAT, entry.file_name().as_encoded_bytes()).is_ok() {
            backups.insert(entry.path());
        }
    }
    Ok(backups)
}

/// The name of a backup, in UTC. Such names sort by time.
const FILE_NAME_FORMAT: &str = "backup-%Y-%m-%dT%H%M%S%.3fZ.gz";
