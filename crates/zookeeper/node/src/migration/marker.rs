//! The marker file of an incomplete migration, called the note. At startup, the note determines
//! which engine's data is valid.
//!
//! The note is written before any new data, and removed after the old data has been moved aside.
//! While the note exists, the snapshot of the new data decides: if that snapshot exists, the new
//! data is valid, and otherwise the old data is valid. Without a note, only one engine has data.

use super::MigrateError;
use broadcast::EngineKind;
use std::path::{Path, PathBuf};
use storage::{DataDirs, Disk, DiskFile, Error, list_snapshots, write_text};

/// Locates each engine's data. The data is either directly in the member's directories, or in a
/// subdirectory of them ([`broadcast::Capabilities::directory`]).
#[derive(Clone, Debug)]
pub struct EngineDirs {
    /// The member's `dataDir` and `dataLogDir`.
    pub member: DataDirs,
}

/// Describes a migration that is in progress or was interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MigrationMarker {
    /// The target engine.
    pub(super) to: EngineKind,
    /// The number that appears in the names of the directories to which the old data is moved.
    pub(super) number: u32,
}

impl EngineDirs {
    /// The directories of one engine.
    #[must_use]
    pub fn of(&self, engine: EngineKind) -> DataDirs {
        let place = |dir: &Path| match engine.capabilities().directory {
            "" => dir.to_owned(),
            directory => dir.join(directory),
        };
        DataDirs { data: place(&self.member.data), log: place(&self.member.log) }
    }

    /// The engine whose data is valid here; `None` if there is no data.
    ///
    /// # Errors
    /// [`MigrateError::TwoData`] if there is data of two engines without a note;
    /// [`MigrateError::Storage`] if the disk fails.
    pub fn active_engine<D: Disk>(&self, disk: &D) -> Result<Option<EngineKind>, MigrateError> {
        match *self.engines_with_data(disk)? {
            [] => Ok(None),
            [only] => Ok(Some(only)),
            [one, other, ..] => match self.read_marker(disk)? {
                Some(marker) => Ok(Some(marker.to)),
                None => Err(self.conflicting_data_error(one, other)),
            },
        }
    }

    /// The one engine other than `to` whose data is here.
    pub(super) fn other_engine_with_data<D: Disk>(
        &self,
        disk: &D,
        to: EngineKind,
    ) -> Result<EngineKind, MigrateError> {
        let mut found = self.engines_with_data(disk)?;
        found.retain(|engine| *engine != to);
        match *found {
            [] => Err(self.no_data_error(Some(to))),
            [only] => Ok(only),
            [one, other, ..] => Err(self.conflicting_data_error(one, other)),
        }
    }

    fn engines_with_data<D: Disk>(&self, disk: &D) -> Result<Vec<EngineKind>, Error> {
        let mut found = Vec::new();
        for engine in EngineKind::ALL {
            if has_data(disk, &self.of(engine))? {
                found.push(engine);
            }
        }
        Ok(found)
    }

    /// The error for directories that have no data, or only data of `to`.
    pub(super) fn no_data_error(&self, to: Option<EngineKind>) -> MigrateError {
        let others: Vec<EngineKind> =
            EngineKind::ALL.into_iter().filter(|engine| Some(*engine) != to).collect();
        let names: Vec<&str> = others.iter().map(|engine| engine.name()).collect();
        let dir = others.first().map_or_else(PathBuf::new, |first| self.of(*first).snapshots());
        MigrateError::NoData { dir, engine: names.join(" or ") }
    }

    fn conflicting_data_error(&self, one: EngineKind, other: EngineKind) -> MigrateError {
        let with_place = |engine| (engine, self.of(engine).snapshots());
        MigrateError::TwoData(Box::new([one, other].map(with_place)))
    }

    /// Reads the note; `None` if there is none.
    pub(super) fn read_marker<D: Disk>(&self, disk: &D) -> Result<Option<MigrationMarker>, Error> {
        let path = self.marker_path();
        let failed = |source| Error::Io { path: path.clone(), source };
        if !disk.exists(&path).map_err(failed)? {
            return Ok(None);
        }
        let (file, mut bytes) = (disk.open(&path).map_err(failed)?, [0; NOTE_SIZE_MAX]);
        let mut have = 0;
        while have < bytes.len() {
            match file.read_at(have as u64, &mut bytes[have..]).map_err(failed)? {
                0 => break,
                read => have += read,
            }
        }
        let migration_marker =
            std::str::from_utf8(&bytes[..have]).ok().and_then(MigrationMarker::parse);
        let what = "is not a marker file of `quorate migrate`: restore it, or remove it if only \
                    one engine's data exists";
        migration_marker.map(Some).ok_or(Error::BadFile { path, what })
    }

    /// Writes the note durably, or removes it.
    pub(super) fn write_marker<D: Disk>(
        &self,
        disk: &D,
        marker: Option<MigrationMarker>,
    ) -> Result<(), Error> {
        let text = marker.map(|marker| format!("{} {}\n", marker.to, marker.number));
        write_text(disk, &self.marker_path(), text.as_deref())
    }

    fn marker_path(&self) -> PathBuf {
        self.member.data.join(MARKER_FILE)
    }

    /// A number that is not yet used in the name of any directory for old data.
    pub(super) fn unused_archive_number<D: Disk>(&self, disk: &D) -> Result<u32, Error> {
        for number in 1.. {
            let mut is_taken = false;
            let places = EngineKind::ALL.into_iter().flat_map(|engine| {
                let dirs = self.of(engine);
                let beside = [&dirs.data, &dirs.log].map(|root| archive_dir(root, number));
                let inside = [dirs.snapshots(), dirs.logs()];
                beside.into_iter().chain(inside.map(|dir| fallback_archive_dir(&dir, number)))
            });
            for path in places {
                let exists = disk.exists(&path);
                is_taken |= exists.map_err(|source| Error::Io { path, source })?;
            }
            if !is_taken {
                return Ok(number);
            }
        }
        unreachable!("there are not so many directories")
    }
}

impl MigrationMarker {
    fn parse(text: &str) -> Option<MigrationMarker> {
        let (to, number) = text.trim_end().split_once(' ')?;
        Some(MigrationMarker { to: EngineKind::from_name(to)?, number: number.parse().ok()? })
    }
}

/// The directory next to `version-2` into which the old files of `version-2` are moved. Servers
/// ignore it.
pub(super) fn archive_dir(root: &Path, number: u32) -> PathBuf {
    root.join(format!("{ARCHIVE_DIR_PREFIX}{number}"))
}

/// The fallback directory for the old files, inside `version-2`. Files can only be renamed within a
/// file system. The fallback is needed if `version-2` is on a different file system than its
/// parent, or is a link to another file system. Servers ignore subdirectories of `version-2`.
pub(super) fn fallback_archive_dir(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("{FALLBACK_ARCHIVE_PREFIX}{number}"))
}

/// Whether data exists. A migration writes the snapshot last, so if a snapshot exists, everything
/// else is complete too.
pub(super) fn has_data<D: Disk>(disk: &D, dirs: &DataDirs) -> Result<bool, Error> {
    let dir = dirs.snapshots();
    let failed = |source| Error::Io { path: dir.clone(), source };
    Ok(disk.exists(&dir).map_err(failed)? && !list_snapshots(disk, &dir)?.is_empty())
}

/// The file name of the note, in `dataDir`.
const MARKER_FILE: &str = "quorate.migration";
/// The name prefix of a directory for old data next to `version-2`.
const ARCHIVE_DIR_PREFIX: &str = "version-2.moved-";
/// The name prefix of a directory for old data inside `version-2`.
const FALLBACK_ARCHIVE_PREFIX: &str = "moved-";
/// An upper limit on the size of a note, in bytes.
const NOTE_SIZE_MAX: usize = 64;
