//! A view of a disk that ignores writes and reports them as successful.
//!
//! Recovery writes to the disk to repair the effects of a crash. This view lets it run on data that
//! must not change. Reads return the original contents, never the ignored writes.

use base::Zxid;
use std::io;
use std::path::{Path, PathBuf};
use storage::{Dirs, Disk, DiskFile, Entry, Error, list_snapshots};

/// A read-only view of a disk, and the files that it hides from listings.
#[derive(Clone, Debug)]
pub(super) struct Frozen<D>(D, Vec<PathBuf>);

impl<D: Disk> Frozen<D> {
    pub(super) fn new(disk: &D) -> Frozen<D> {
        Frozen(disk.clone(), Vec::new())
    }

    /// A view without the snapshots after `zxid`.
    pub(super) fn until(disk: &D, dirs: &Dirs, zxid: Zxid) -> Result<Frozen<D>, Error> {
        let later =
            list_snapshots(disk, &dirs.snapshots())?.into_iter().filter(|it| it.zxid > zxid);
        Ok(Frozen(disk.clone(), later.map(|snapshot| snapshot.path).collect()))
    }
}

/// A file on the disk, or `None` for a file whose creation was ignored.
#[derive(Debug)]
pub(super) struct FrozenFile<F>(Option<F>);

impl<D: Disk> Disk for Frozen<D> {
    type File = FrozenFile<D::File>;

    fn list(&self, dir: &Path) -> io::Result<Vec<Entry>> {
        let mut entries = self.0.list(dir)?;
        entries.retain(|entry| !self.1.contains(&dir.join(&entry.name)));
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.0.exists(path)
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create(&self, _: &Path) -> io::Result<Self::File> {
        Ok(FrozenFile(None))
    }

    fn open(&self, path: &Path) -> io::Result<Self::File> {
        Ok(FrozenFile(Some(self.0.open(path)?)))
    }

    fn open_rw(&self, path: &Path) -> io::Result<Self::File> {
        self.open(path)
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
}

impl<F: DiskFile> DiskFile for FrozenFile<F> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.as_ref().map_or(Ok(0), |file| file.read_at(offset, buffer))
    }

    fn write_at(&mut self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn allocate(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync_data(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn another(&self) -> io::Result<Self> {
        self.0.as_ref().map(DiskFile::another).transpose().map(FrozenFile)
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        self.0.as_ref().map_or(Ok(0), DiskFile::len)
    }
}
