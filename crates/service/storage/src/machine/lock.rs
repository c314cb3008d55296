//! The data directory is one process's own.

use super::StdDisk;
use crate::{Dirs, make_dir};
use rustix::fs::FlockOperation;
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Holds a data directory for as long as it lives.
#[derive(Debug)]
pub struct DirLock {
    _file: File,
}

/// Why a directory cannot be had.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process has it.
    #[error(
        "{} is in use by another Quorate process: stop that one, or choose another dataDir",
        .0.display()
    )]
    InUse(PathBuf),
    /// It is missing and may not be made.
    #[error("{}: missing, and automatic creation is off: create it or correct dataDir", .0.display())]
    Missing(PathBuf),
    /// It cannot be made.
    #[error("{0}: check dataDir and its write permissions")]
    Unmade(#[from] crate::Error),
    /// It cannot be used.
    #[error("{}: {source}: check dataDir and its write permissions", path.display())]
    Unusable {
        /// The directory or the lock file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

impl DirLock {
    /// Takes the directories of a server, which are made if they may be. If the logs' directory is
    /// that of the data by another name, a link or another spelling, it has that one's name from now
    /// on: to all else it is one directory, in which logs and snapshots may lie side by side.
    ///
    /// # Errors
    /// Why one of them cannot be had.
    pub fn take_all(dirs: &mut Dirs, may_create: bool) -> Result<Vec<DirLock>, LockError> {
        let mut locks = vec![DirLock::take(&dirs.data, may_create)?];
        if dirs.log != dirs.data {
            ensure(&dirs.log, may_create)?;
            if is_same(&dirs.data, &dirs.log)? {
                dirs.log.clone_from(&dirs.data);
            } else {
                locks.push(DirLock::take(&dirs.log, may_create)?);
            }
        }
        Ok(locks)
    }

    fn take(dir: &Path, may_create: bool) -> Result<DirLock, LockError> {
        ensure(dir, may_create)?;
        let path = dir.join(LOCK_NAME);
        let file = File::options().create(true).truncate(false).write(true).open(&path);
        let file = file.map_err(|error| unusable(&path, error))?;
        match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(DirLock { _file: file }),
            Err(Errno::WOULDBLOCK) => Err(LockError::InUse(dir.to_owned())),
            Err(errno) => Err(unusable(&path, errno.into())),
        }
    }
}

fn unusable(path: &Path, source: io::Error) -> LockError {
    LockError::Unusable { path: path.to_owned(), source }
}

fn ensure(dir: &Path, may_create: bool) -> Result<(), LockError> {
    if dir.try_exists().map_err(|error| unusable(dir, error))? {
        return Ok(());
    }
    if !may_create {
        return Err(LockError::Missing(dir.to_owned()));
    }
    Ok(make_dir(&StdDisk, dir)?)
}

fn is_same(one: &Path, other: &Path) -> Result<bool, LockError> {
    let identity = |dir: &Path| match fs::metadata(dir) {
        Ok(meta) => Ok((meta.dev(), meta.ino())),
        Err(error) => Err(unusable(dir, error)),
    };
    Ok(identity(one)? == identity(other)?)
}

/// Beside `version-2`, where no ZooKeeper looks.
const LOCK_NAME: &str = "quorate.lock";
