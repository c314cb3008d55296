//! A disk that accepts all writes and stores only file lengths, so that only Quorate's own work is
//! counted.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::{Disk, DiskFile, ListedFile};

/// A disk without content.
#[derive(Clone, Debug, Default)]
pub(crate) struct NullDisk {
    lengths: Rc<RefCell<BTreeMap<PathBuf, Arc<AtomicU64>>>>,
    /// Bytes that were written to all files.
    written: Arc<AtomicU64>,
}

/// A file without content.
#[derive(Clone, Debug)]
pub(crate) struct NullFile {
    length: Arc<AtomicU64>,
    written: Arc<AtomicU64>,
}

impl NullDisk {
    /// The number of bytes that were written to all files.
    pub(crate) fn bytes_written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    fn find(&self, path: &Path) -> io::Result<NullFile> {
        let length = self.lengths.borrow().get(path).cloned().ok_or(io::ErrorKind::NotFound)?;
        Ok(NullFile { length, written: Arc::clone(&self.written) })
    }
}

impl Disk for NullDisk {
    type File = NullFile;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        let lengths = self.lengths.borrow();
        let inside = lengths.iter().filter(|(path, _)| path.parent() == Some(dir));
        let file = |(path, len): (&PathBuf, &Arc<AtomicU64>)| {
            let name = path.file_name()?.to_str()?.to_owned();
            Some(ListedFile { name, len: len.load(Ordering::Relaxed) })
        };
        Ok(inside.filter_map(file).collect())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.lengths.borrow().contains_key(path))
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create(&self, path: &Path) -> io::Result<NullFile> {
        self.lengths.borrow_mut().insert(path.to_owned(), Arc::default());
        self.find(path)
    }

    fn open(&self, path: &Path) -> io::Result<NullFile> {
        self.find(path)
    }

    fn open_rw(&self, path: &Path) -> io::Result<NullFile> {
        self.find(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut lengths = self.lengths.borrow_mut();
        let length = lengths.remove(from).ok_or(io::ErrorKind::NotFound)?;
        lengths.insert(to.to_owned(), length);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.lengths.borrow_mut().remove(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(())
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for NullFile {
    fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.length.fetch_max(offset + bytes.len() as u64, Ordering::Relaxed);
        self.written.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Ok(())
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        self.length.fetch_max(len, Ordering::Relaxed);
        Ok(())
    }

    fn sync_data(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn another(&self) -> io::Result<NullFile> {
        Ok(self.clone())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.length.store(len, Ordering::Relaxed);
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.length.load(Ordering::Relaxed))
    }
}
