//! A read-only view of files that are held open, so that they stay readable if a server purges
//! them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Disk, DiskFile, Error, ListedFile, StdDisk, StdFile};

/// The files that have been added. Every write fails.
#[derive(Clone, Default)]
pub(super) struct OpenFiles(BTreeMap<PathBuf, Arc<StdFile>>);

pub(super) struct SharedFile(Arc<StdFile>);

impl OpenFiles {
    pub(super) fn add(&mut self, path: &Path) -> Result<(), Error> {
        let file = StdDisk.open(path).map_err(|source| Error::Io { path: path.into(), source })?;
        self.0.insert(path.to_owned(), Arc::new(file));
        Ok(())
    }
}

pub(super) fn exists(path: &Path) -> Result<bool, Error> {
    StdDisk.exists(path).map_err(|source| Error::Io { path: path.into(), source })
}

impl Disk for OpenFiles {
    type File = SharedFile;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        let files = self.0.iter().filter_map(|(path, file)| {
            let name = path.strip_prefix(dir).ok()?.to_str()?.to_owned();
            Some(file.len().map(|len| ListedFile { name, len }))
        });
        files.collect()
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.0.contains_key(path))
    }

    fn open(&self, path: &Path) -> io::Result<Self::File> {
        self.0.get(path).cloned().map(SharedFile).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn create(&self, _: &Path) -> io::Result<Self::File> {
        read_only()
    }

    fn open_rw(&self, _: &Path) -> io::Result<Self::File> {
        read_only()
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        read_only()
    }
}

impl DiskFile for SharedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(offset, buffer)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn another(&self) -> io::Result<Self> {
        Ok(SharedFile(Arc::clone(&self.0)))
    }

    fn write_at(&mut self, _: u64, _: &[u8]) -> io::Result<()> {
        read_only()
    }

    fn allocate(&mut self, _: u64) -> io::Result<()> {
        read_only()
    }

    fn sync_data(&mut self) -> io::Result<()> {
        read_only()
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        read_only()
    }
}

fn read_only<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}
