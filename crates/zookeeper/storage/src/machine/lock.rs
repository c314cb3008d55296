//! An exclusive lock on a data directory.

use super::StdDisk;
use crate::{DataDirs, make_dir};
use rustix::fs::FlockOperation;
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Holds the lock on a data directory until it is dropped.
#[derive(Debug)]
pub struct DirLock {
    _file: File,
}

/// Why a directory cannot be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process holds the lock.
    #[error(
        "{} is in use by another Quorate process: stop that one, or choose another dataDir",
        .0.display()
    )]
    InUse(PathBuf),
    /// The directory is missing and automatic creation is disabled.
    #[error("{}: missing, and automatic creation is off: create it or correct dataDir", .0.display())]
    Missing(PathBuf),
    /// The directory cannot be created.
    #[error("{0}: check dataDir and its write permissions")]
    Unmade(#[from] crate::Error),
    /// The directory or its lock file cannot be accessed.
    #[error("{}: {source}: check dataDir and its write permissions", path.display())]
    Unusable {
        /// The directory or the lock file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

impl DirLock {
    /// Locks a server's directories, creating them if `may_create` allows. If the log directory is
    /// the data directory under another name (a link or a different spelling), `dirs.log` is set to
    /// `dirs.data`. All other code then sees a single directory, which may contain both logs and
    /// snapshots.
    ///
    /// # Errors
    /// If one of the directories cannot be locked.
    pub fn take_all(dirs: &mut DataDirs, may_create: bool) -> Result<Vec<DirLock>, LockError> {
        let mut locks = vec![DirLock::acquire(&dirs.data, may_create)?];
        if dirs.log != dirs.data {
            ensure_dir(&dirs.log, may_create)?;
            if is_same_dir(&dirs.data, &dirs.log)? {
                dirs.log.clone_from(&dirs.data);
            } else {
                locks.push(DirLock::acquire(&dirs.log, may_create)?);
            }
        }
        Ok(locks)
    }

    fn acquire(dir: &Path, may_create: bool) -> Result<DirLock, LockError> {
        ensure_dir(dir, may_create)?;
        let path = dir.join(LOCK_NAME);
        let file = super::owner::create_file(
            &path,
            File::options().create(true).truncate(false).write(true),
        );
        let file = file.map_err(|error| unusable_dir_error(&path, error))?;
        match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(DirLock { _file: file }),
            Err(Errno::WOULDBLOCK) => Err(LockError::InUse(dir.to_owned())),
            Err(errno) => Err(unusable_dir_error(&path, errno.into())),
        }
    }
}

fn unusable_dir_error(path: &Path, source: io::Error) -> LockError {
    LockError::Unusable { path: path.to_owned(), source }
}

fn ensure_dir(dir: &Path, may_create: bool) -> Result<(), LockError> {
    if dir.try_exists().map_err(|error| unusable_dir_error(dir, error))? {
        return Ok(());
    }
    if !may_create {
        return Err(LockError::Missing(dir.to_owned()));
    }
    Ok(make_dir(&StdDisk, dir)?)
}

fn is_same_dir(one: &Path, other: &Path) -> Result<bool, LockError> {
    let identity = |dir: &Path| match fs::metadata(dir) {
        Ok(meta) => Ok((meta.dev(), meta.ino())),
        Err(error) => Err(unusable_dir_error(dir, error)),
    };
    Ok(identity(one)? == identity(other)?)
}

/// The lock file's name. It is next to `version-2`, where ZooKeeper ignores it.
const LOCK_NAME: &str = "quorate.lock";
