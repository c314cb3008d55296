//! A view of a disk that ignores writes and reports them as successful.
//!
//! Recovery writes to the disk to repair the effects of a crash. This view lets it run on data that
//! must not change. Reads return the original contents, never the ignored writes.

use base::Zxid;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use storage::{DataDirs, Disk, DiskFile, Error, ListedFile, list_snapshots};

/// A read-only view of a disk, with a list of files to hide from directory listings. The disk is a
/// trait object, so that recovery is compiled only once for all views.
#[derive(Clone)]
pub(super) struct WriteIgnoringDisk<'a>(&'a dyn ReadOnlyDisk, Vec<PathBuf>);

impl<'a> WriteIgnoringDisk<'a> {
    pub(super) fn new(disk: &'a impl Disk) -> WriteIgnoringDisk<'a> {
        WriteIgnoringDisk(disk, Vec::new())
    }

    /// The view without the snapshots after `zxid`.
    pub(super) fn hide_snapshots_after(
        self,
        dirs: &DataDirs,
        zxid: Zxid,
    ) -> Result<WriteIgnoringDisk<'a>, Error> {
        let later =
            list_snapshots(&self, &dirs.snapshots())?.into_iter().filter(|it| it.zxid > zxid);
        Ok(WriteIgnoringDisk(self.0, later.map(|snapshot| snapshot.path).collect()))
    }
}

/// The methods of [`Disk`] that only read.
trait ReadOnlyDisk {
    fn entries(&self, dir: &Path) -> io::Result<Vec<ListedFile>>;
    fn has(&self, path: &Path) -> io::Result<bool>;
    fn file(&self, path: &Path) -> io::Result<Box<dyn DiskFile + '_>>;
}

impl<D: Disk> ReadOnlyDisk for D {
    fn entries(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        self.list(dir)
    }

    fn has(&self, path: &Path) -> io::Result<bool> {
        self.exists(path)
    }

    fn file(&self, path: &Path) -> io::Result<Box<dyn DiskFile + '_>> {
        Ok(Box::new(self.open(path)?))
    }
}

/// A file on the disk, or `None` for a file whose creation was ignored.
pub(super) struct WriteIgnoringFile<'a>(Option<Arc<Mutex<Box<dyn DiskFile + 'a>>>>);

impl<'a> WriteIgnoringFile<'a> {
    fn lock(&self) -> Option<MutexGuard<'_, Box<dyn DiskFile + 'a>>> {
        self.0.as_ref().map(|file| file.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<'a> Disk for WriteIgnoringDisk<'a> {
    type File = WriteIgnoringFile<'a>;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        let mut entries = self.0.entries(dir)?;
        entries.retain(|file| !self.1.contains(&dir.join(&file.name)));
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.0.has(path)
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create(&self, _: &Path) -> io::Result<Self::File> {
        Ok(WriteIgnoringFile(None))
    }

    fn open(&self, path: &Path) -> io::Result<Self::File> {
        Ok(WriteIgnoringFile(Some(Arc::new(Mutex::new(self.0.file(path)?)))))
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

impl DiskFile for WriteIgnoringFile<'_> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.lock().map_or(Ok(0), |file| file.read_at(offset, buffer))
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
        Ok(WriteIgnoringFile(self.0.clone()))
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        self.lock().map_or(Ok(0), |file| file.len())
    }
}
