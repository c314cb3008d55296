//! A read-only disk for a data directory that belongs to a server. It rejects all writes, whatever
//! the calling code does.
//!
//! Recovery fsyncs a snapshot before it relies on it. Here fsync is a no-op, because the directory
//! may belong to a running server or be on a read-only file system.

use indicatif::ProgressBar;
use std::io;
use std::path::Path;
use storage::{Disk, DiskFile, ListedFile, StdDisk, StdFile};

/// Read-only access to the file system, which reports the bytes read as progress.
#[derive(Clone, Debug)]
pub(crate) struct ReadOnlyDisk {
    progress: ProgressBar,
}

#[derive(Debug)]
pub(crate) struct ReadOnlyFile {
    file: StdFile,
    progress: ProgressBar,
}

impl ReadOnlyDisk {
    pub(crate) fn new(progress: ProgressBar) -> ReadOnlyDisk {
        ReadOnlyDisk { progress }
    }
}

impl Disk for ReadOnlyDisk {
    type File = ReadOnlyFile;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        StdDisk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        StdDisk.exists(path)
    }

    fn create_dir_all(&self, _dir: &Path) -> io::Result<()> {
        Err(read_only_error())
    }

    fn create(&self, _path: &Path) -> io::Result<ReadOnlyFile> {
        Err(read_only_error())
    }

    fn open(&self, path: &Path) -> io::Result<ReadOnlyFile> {
        Ok(ReadOnlyFile { file: StdDisk.open(path)?, progress: self.progress.clone() })
    }

    fn open_rw(&self, path: &Path) -> io::Result<ReadOnlyFile> {
        self.open(path)
    }

    fn rename(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(read_only_error())
    }

    fn remove(&self, _path: &Path) -> io::Result<()> {
        Err(read_only_error())
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for ReadOnlyFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(offset, buffer)?;
        self.progress.inc(read as u64);
        Ok(read)
    }

    fn write_at(&mut self, _offset: u64, _bytes: &[u8]) -> io::Result<()> {
        Err(read_only_error())
    }

    fn allocate(&mut self, _len: u64) -> io::Result<()> {
        Err(read_only_error())
    }

    fn sync_data(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn another(&self) -> io::Result<ReadOnlyFile> {
        let progress = self.progress.clone();
        Ok(ReadOnlyFile { file: self.file.another()?, progress })
    }

    fn set_len(&mut self, _len: u64) -> io::Result<()> {
        Err(read_only_error())
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}

fn read_only_error() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "a backup only reads this directory")
}
