//! Where a backup is written, and how it gets its final name.

use crate::backup::copy::CopiedSnapshot;
use crate::backup::summary::{SnapshotSummary, summarize};
use anyhow::{Context, Result, ensure};
use base::Zxid;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use storage::{Compression, Disk, SnapshotWriter, StdDisk};
use tempfile::TempDir;

/// A backup file to be written. It gets its final name once it is complete, durable and verified.
#[derive(Debug)]
pub(crate) struct BackupDestination {
    /// The temporary directory in which the file is written first, next to its destination. It is
    /// removed afterwards.
    temp_dir: TempDir,
    /// The directory of the file.
    dir: PathBuf,
    /// The name that the caller chose; `None` for the standard snapshot name.
    name: Option<PathBuf>,
}

/// A backup that has been read back, and does not have its final name yet.
#[derive(Debug)]
pub(crate) struct VerifiedBackup {
    pub(crate) path: PathBuf,
    /// The length of the file in bytes.
    pub(crate) size: u64,
    pub(crate) summary: SnapshotSummary,
}

/// A backup under its final name.
#[derive(Debug)]
pub(crate) struct StoredBackup {
    pub(crate) path: PathBuf,
    /// Whether a file with the same state already existed, and was left unchanged.
    pub(crate) already_existed: bool,
}

impl VerifiedBackup {
    /// # Errors
    /// On an I/O error, or if the file does not have the state that was written.
    pub(crate) fn read_back(CopiedSnapshot { file, state, .. }: CopiedSnapshot) -> Result<Self> {
        let summary = summarize(&file.path, Some(state.zxid))?;
        ensure!(summary.state == state, "{}: differs when read back", file.path.display());
        Ok(VerifiedBackup { path: file.path, size: file.len, summary })
    }
}

impl BackupDestination {
    /// Targets the file `path`, or a file inside `path` if it is a directory. Nothing is ever
    /// overwritten.
    ///
    /// # Errors
    /// If the file already exists, or cannot be created.
    pub(crate) fn new(path: &Path) -> Result<BackupDestination> {
        let (dir, name) = if path.is_dir() {
            (path, None)
        } else {
            ensure!(!path.exists(), "{}: already exists: choose another name", path.display());
            let parent = path.parent().filter(|dir| !dir.is_empty());
            (parent.unwrap_or(Path::new(".")), Some(path.to_owned()))
        };
        Ok(BackupDestination { temp_dir: create_temp_dir(dir)?, dir: dir.to_owned(), name })
    }

    /// Chooses another name in the same directory, with the same extension.
    pub(crate) fn rename(&mut self, path: PathBuf) {
        self.name = Some(path);
    }

    /// A directory for temporary files that are needed only until the backup is written.
    pub(crate) fn temp_dir(&self) -> &Path {
        self.temp_dir.path()
    }

    /// The compression that the name asks for.
    pub(crate) fn compression(&self) -> Compression {
        self.name.as_deref().map_or(Compression::None, compression_by_name)
    }

    /// Starts the temporary file for the state after `zxid`.
    pub(crate) fn create_writer(&self, zxid: Zxid) -> Result<SnapshotWriter<StdDisk>> {
        Ok(SnapshotWriter::create(StdDisk, self.temp_dir(), zxid, self.compression())?)
    }

    /// Gives a backup its final name.
    ///
    /// # Errors
    /// On an I/O error, or if another state has that name.
    pub(crate) fn store(self, backup: &VerifiedBackup) -> Result<StoredBackup> {
        let path = match &self.name {
            Some(name) => name.clone(),
            None => self.dir.join(backup.path.file_name().context("a snapshot has a name")?),
        };
        if path.exists() {
            let state = &backup.summary.state;
            let there = summarize(&path, Some(state.zxid))?;
            ensure!(
                self.name.is_none() && there.state == *state,
                "{}: already exists with different contents: choose another name",
                path.display()
            );
            return Ok(StoredBackup { path, already_existed: true });
        }
        let context = || path.display().to_string();
        fs::set_permissions(&backup.path, Permissions::from_mode(0o600)).with_context(context)?;
        fs::rename(&backup.path, &path).with_context(context)?;
        StdDisk.sync_dir(&self.dir).with_context(context)?;
        Ok(StoredBackup { path, already_existed: false })
    }
}

/// Removes this process's temporary files. Call it before an exit that runs no destructors.
pub fn remove_unfinished_files() {
    for dir in TEMP_DIRS.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let _ = fs::remove_dir_all(dir); // it may have been dropped already
    }
}

/// A temporary directory in `dir`, which [`remove_unfinished_files`] also removes.
pub(crate) fn create_temp_dir(dir: &Path) -> Result<TempDir> {
    // Only the owner may have access: a backup contains all data and all password hashes.
    let private = Permissions::from_mode(0o700);
    let created =
        tempfile::Builder::new().prefix(UNFINISHED_PREFIX).permissions(private).tempdir_in(dir);
    let created = created.with_context(|| dir.display().to_string())?;
    TEMP_DIRS.lock().unwrap_or_else(PoisonError::into_inner).push(created.path().to_owned());
    Ok(created)
}

fn compression_by_name(path: &Path) -> Compression {
    let is = |compression: &Compression| {
        let extension = compression.extension().trim_start_matches('.');
        path.extension().is_some_and(|found| found == extension)
    };
    [Compression::Gzip, Compression::Snappy].into_iter().find(is).unwrap_or_default()
}

static TEMP_DIRS: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
/// The prefix of temporary directories. Leftovers with this prefix are from unfinished backups, and
/// can be removed.
const UNFINISHED_PREFIX: &str = ".quorate-unfinished-";
