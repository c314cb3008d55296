//! The view of the disk that inspections use. It is read-only by default, and can present one file
//! as if it were alone in its directory.
//!
//! Invariant: a disk created by [`InspectionDisk::read_only`] never modifies a file, whatever the
//! calling code does. Every write operation returns an error.

use crate::progress::progress_line;
use indicatif::ProgressBar;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Disk, DiskFile, ListedFile, StdDisk, StdFile};

/// Smaller files are read too quickly to need progress.
const PROGRESS_SIZE_MIN_BYTES: u64 = 64 << 20;

/// A view of the file system.
#[derive(Clone, Debug)]
pub(crate) struct InspectionDisk {
    is_writable: bool,
    /// If set, the only file that a listing shows. It is listed under a log file name.
    only: Option<Arc<LogFileAlias>>,
}

#[derive(Debug)]
struct LogFileAlias {
    path: PathBuf,
    /// The name in the listing: the file's own name if that is a valid log file name, and otherwise
    /// `log.0`.
    name: String,
}

/// An open file on this disk.
#[derive(Debug)]
pub(crate) struct InspectedFile {
    file: StdFile,
    is_writable: bool,
    progress: ProgressBar,
}

impl InspectionDisk {
    /// A read-only view of all files.
    pub(crate) fn read_only() -> InspectionDisk {
        InspectionDisk { is_writable: false, only: None }
    }

    /// A view of a single log file with any name. Also returns the directory in which it is listed.
    pub(crate) fn one_log(path: &Path) -> (InspectionDisk, PathBuf) {
        let own = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_log = own
            .strip_prefix("log.")
            .is_some_and(|hex| !hex.is_empty() && i64::from_str_radix(hex, 16).is_ok());
        let name = if is_log { own } else { "log.0" }.to_owned();
        let dir = path.parent().map_or_default(Path::to_owned);
        let view = Some(Arc::new(LogFileAlias { path: path.to_owned(), name }));
        (InspectionDisk { is_writable: false, only: view }, dir)
    }

    /// The same view, with writes allowed.
    pub(crate) fn writable(self) -> InspectionDisk {
        InspectionDisk { is_writable: true, ..self }
    }

    /// The real path of a file that a listing shows under another name.
    pub(crate) fn real_path<'a>(&'a self, path: &'a Path) -> &'a Path {
        match &self.only {
            Some(view) if path.file_name().is_some_and(|name| name == view.name.as_str()) => {
                &view.path
            }
            Some(_) | None => path,
        }
    }

    fn wrap(&self, path: &Path, file: StdFile) -> io::Result<InspectedFile> {
        let size = file.len()?;
        let progress = if size >= PROGRESS_SIZE_MIN_BYTES {
            progress_line(&path.display().to_string(), size)
        } else {
            ProgressBar::hidden()
        };
        Ok(InspectedFile { file, is_writable: self.is_writable, progress })
    }
}

fn read_only_error<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::PermissionDenied, "an inspection writes nothing"))
}

impl Disk for InspectionDisk {
    type File = InspectedFile;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        match &self.only {
            Some(view) => {
                let len = StdDisk.open(&view.path)?.len()?;
                Ok(vec![ListedFile { name: view.name.clone(), len }])
            }
            None => StdDisk.list(dir),
        }
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        StdDisk.exists(self.real_path(path))
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        read_only_error()
    }

    fn create(&self, _: &Path) -> io::Result<InspectedFile> {
        read_only_error()
    }

    fn open(&self, path: &Path) -> io::Result<InspectedFile> {
        let path = self.real_path(path);
        self.wrap(path, StdDisk.open(path)?)
    }

    fn open_rw(&self, path: &Path) -> io::Result<InspectedFile> {
        let path = self.real_path(path);
        if self.is_writable { self.wrap(path, StdDisk.open_rw(path)?) } else { read_only_error() }
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        read_only_error()
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        read_only_error()
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if self.is_writable { StdDisk.sync_dir(dir) } else { read_only_error() }
    }
}

impl DiskFile for InspectedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(offset, buffer)?;
        self.progress.set_position(offset + read as u64);
        Ok(read)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if self.is_writable { self.file.write_at(offset, bytes) } else { read_only_error() }
    }

    fn allocate(&mut self, _: u64) -> io::Result<()> {
        read_only_error()
    }

    fn sync_data(&mut self) -> io::Result<()> {
        if self.is_writable { self.file.sync_data() } else { read_only_error() }
    }

    fn another(&self) -> io::Result<InspectedFile> {
        read_only_error()
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        if self.is_writable { self.file.set_len(len) } else { read_only_error() }
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}
