//! Takes and reads the backups of a server's member, through the code of `quorate backup`.

use super::SnapshotError;
use crate::servers::files::MemberFiles;
use crate::servers::member::EmbeddedMember;
use crate::store::ensemble::{EnsembleError, store_id};
use consul::kv::{IndexOffset, RestoreProgress, ZnodeLayout};
use std::fmt::Debug;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use wire::NodeRecord;

/// The backups of a [running member](crate::RunningMember). The methods may block.
pub trait MemberBackups: Debug + Send + Sync {
    /// The member's exact state now. It needs no quorum.
    ///
    /// # Errors
    /// If the disk or the memory has no room for that.
    fn export(&self) -> Result<ExportedBackup, String>;

    /// Passes each znode of a backup to `visit`. `zxid` is that of an export.
    ///
    /// # Errors
    /// If the backup is damaged, which may show only after its last znode.
    fn read(
        &self,
        backup: &File,
        zxid: Option<u64>,
        visit: &mut dyn FnMut(&NodeRecord<'_>),
    ) -> Result<(), String>;

    /// Whether the tree may grow by this many znodes, and bytes of paths and data.
    fn has_room(&self, znodes: i64, bytes: i64) -> bool;
}

/// A backup in a temporary file.
#[derive(Debug)]
pub struct ExportedBackup {
    /// The file.
    pub file: File,
    /// The last transaction that it has.
    pub zxid: u64,
}

/// What a server needs to work with backups.
#[derive(Clone, Debug)]
pub(super) struct BackupFiles {
    pub(super) backups: Arc<dyn MemberBackups>,
    pub(super) layout: ZnodeLayout,
    pub(super) has_spare_memory: fn(usize) -> bool,
    directory: PathBuf,
}

/// What a backup says about its store as a whole.
#[derive(Debug, Default)]
pub(super) struct StoreSummary {
    /// `None` if no agent has used the ensemble.
    pub(super) store_id: Option<String>,
    /// The last transaction of an export.
    pub(super) zxid: u64,
    pub(super) index_offset: IndexOffset,
    /// Set during a restore, and after an interrupted one.
    pub(super) progress: Option<RestoreProgress>,
}

impl BackupFiles {
    pub(super) fn of(member: &EmbeddedMember) -> Result<BackupFiles, SnapshotError> {
        let no_member = || EnsembleError::NoServer("this server has no member".to_owned());
        let options = &member.0.options;
        let files = MemberFiles::in_data_dir(options.data.as_ref().expect("the options are valid"));
        Ok(BackupFiles {
            backups: member.backups().ok_or_else(no_member)?,
            layout: member.ensemble().layout().clone(),
            has_spare_memory: options.has_spare_memory,
            directory: files.directory().to_owned(),
        })
    }

    /// Takes a backup, and verifies it. `visit` gets each znode.
    pub(super) fn export(
        &self,
        visit: impl FnMut(&NodeRecord<'_>) -> Result<(), SnapshotError>,
    ) -> Result<(File, StoreSummary), SnapshotError> {
        let failed = |why| SnapshotError::Failed(format!("cannot take a backup: {why}"));
        let ExportedBackup { file, zxid } = self.backups.export().map_err(failed)?;
        let summary = self.scan(&file, Some(zxid), visit)?.map_err(failed)?;
        Ok((file, StoreSummary { zxid, ..summary }))
    }

    /// Verifies the backup from an archive. `visit` gets each znode.
    pub(super) fn read(
        &self,
        backup: &File,
        visit: impl FnMut(&NodeRecord<'_>) -> Result<(), SnapshotError>,
    ) -> Result<StoreSummary, SnapshotError> {
        self.scan(backup, None, visit)?.map_err(SnapshotError::Refused)
    }

    /// The outer error is that of `visit`, and the inner one says what is wrong with the backup.
    fn scan(
        &self,
        backup: &File,
        zxid: Option<u64>,
        mut visit: impl FnMut(&NodeRecord<'_>) -> Result<(), SnapshotError>,
    ) -> Result<Result<StoreSummary, String>, SnapshotError> {
        let mut summary = StoreSummary::default();
        let mut visited = Ok(());
        let read = self.backups.read(backup, zxid, &mut |znode| {
            summary.add(&self.layout, znode);
            if visited.is_ok() {
                visited = visit(znode);
            }
        });
        visited?;
        if read.is_ok() && summary.store_id.is_none() {
            return Ok(Err("the backup has no data of the registry".to_owned()));
        }
        Ok(read.map(|()| summary))
    }

    /// A file without a name, for this many bytes. A full disk would stop the member, which also
    /// needs room for its log and its own snapshots.
    pub(super) fn create_temporary(&self, bytes: u64) -> Result<File, SnapshotError> {
        let disk = rustix::fs::statvfs(&self.directory).map_err(std::io::Error::from)?;
        // Some file systems report no block counts.
        if disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) / 2 < bytes {
            return Err(SnapshotError::Failed(format!(
                "{} has no room for a temporary file of {} MiB",
                self.directory.display(),
                bytes >> 20
            )));
        }
        Ok(tempfile::tempfile_in(&self.directory)?)
    }
}

impl StoreSummary {
    /// The index of the last write of an export.
    pub(super) fn index(&self) -> u64 {
        self.index_offset.index(self.zxid)
    }

    fn add(&mut self, layout: &ZnodeLayout, znode: &NodeRecord<'_>) {
        let data = znode.data.unwrap_or_default();
        if znode.path == layout.lock_records_root() {
            self.store_id = Some(store_id(znode.stat.ctime, znode.stat.czxid));
        } else if znode.path == layout.index_offset_path() {
            self.index_offset = IndexOffset::decode(data).unwrap_or_default();
        } else if znode.path == layout.restore_marker() {
            self.progress = Some(RestoreProgress::decode(data));
        }
    }
}
