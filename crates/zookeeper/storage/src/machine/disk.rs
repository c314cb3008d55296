//! The real disk: [`Disk`] on the file system.
//!
//! Guarantee: an operation is reported as successful only if the operating system performed it. The
//! exception is a directory that cannot be synced at all, as on many network and VM shares: its
//! entries are only as durable as that file system makes them. Only two things are retried: an
//! interrupted system call, and an open that hits the open file limit. The latter is retried only
//! briefly.

use crate::{Disk, DiskFile, ListedFile};
use rustix::io::Errno;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

/// The file system of this machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct StdDisk;

/// An open file on that file system.
#[derive(Debug)]
pub struct StdFile(File);

impl Disk for StdDisk {
    type File = StdFile;

    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            // Follow symbolic links, as ZooKeeper does. A file may be purged during the listing.
            match fs::metadata(entry.path()) {
                Ok(meta) if meta.is_file() => entries.push(ListedFile { name, len: meta.len() }),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        super::owner::create_dir_all(dir)
    }

    fn create(&self, path: &Path) -> io::Result<StdFile> {
        let options = OpenOptions::new().read(true).write(true).create(true).truncate(true).clone();
        open_with_retry(|| super::owner::create_file(path, &options)).map(StdFile)
    }

    fn open(&self, path: &Path) -> io::Result<StdFile> {
        open_with_retry(|| File::open(path)).map(StdFile)
    }

    fn open_rw(&self, path: &Path) -> io::Result<StdFile> {
        open_with_retry(|| OpenOptions::new().read(true).write(true).open(path)).map(StdFile)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let dir = if dir.is_empty() { Path::new(".") } else { dir };
        match open_with_retry(|| File::open(dir))?.sync_all() {
            Err(error) if !is_real_sync_failure(&error) => {
                DIR_SYNC_FAILURE.get_or_init(|| format!("{}: {error}", dir.display()));
                Ok(())
            }
            other => other.map_err(wrap_sync_error),
        }
    }

    fn free_space(&self, dir: &Path) -> u64 {
        match rustix::fs::statvfs(dir) {
            // Some file systems report no block counts.
            Ok(found) if found.f_blocks > 0 => found.f_bavail.saturating_mul(found.f_frsize),
            Ok(_) | Err(_) => u64::MAX,
        }
    }

    fn capacity(&self, dir: &Path) -> u64 {
        match rustix::fs::statvfs(dir) {
            Ok(found) if found.f_blocks > 0 => found.f_blocks.saturating_mul(found.f_frsize),
            Ok(_) | Err(_) => u64::MAX,
        }
    }
}

/// Keeps a failed sync from passing for a full disk. A write that finds no space leaves the rest of
/// the file intact, but after a failed sync the kernel may have dropped written pages.
pub(super) fn wrap_sync_error(error: io::Error) -> io::Error {
    let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    if is_full { io::Error::other(format!("fsync failed: {error}")) } else { error }
}

/// Opens a file. If the open file limit is reached, retries, because a connection that is closing
/// may soon free a descriptor.
fn open_with_retry(open: impl Fn() -> io::Result<File>) -> io::Result<File> {
    for _ in 0..OPEN_TRIES {
        match open() {
            Err(error) if is_out_of_files(&error) => thread::sleep(OPEN_PAUSE),
            other => return other,
        }
    }
    open()
}

fn is_out_of_files(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Whether the error is a real failure, as opposed to the file system not supporting directory
/// syncs.
fn is_real_sync_failure(error: &io::Error) -> bool {
    use Errno as E;
    let unsupported = [E::INVAL, E::BADF, E::NOSYS, E::OPNOTSUPP, E::NOTSUP];
    !Errno::from_io_error(error).is_some_and(|errno| unsupported.contains(&errno))
}

impl DiskFile for StdFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.0.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        let from = self.len()?;
        if from >= len {
            return Ok(());
        }
        match self.grow(from, len) {
            // Without `fallocate`, the file is extended with zeros but no space is reserved.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => self.0.set_len(len),
            Err(error) => {
                // Undo the allocation: when space runs out partway, some file systems keep the
                // blocks that they have already allocated.
                let _ = self.0.set_len(from);
                Err(error)
            }
            Ok(()) => Ok(()),
        }
    }

    fn grow(&mut self, from: u64, to: u64) -> io::Result<()> {
        platform::extend_file(&self.0, from, to)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.0.sync_data().map_err(wrap_sync_error)
    }

    fn another(&self) -> io::Result<StdFile> {
        self.0.try_clone().map(StdFile)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.metadata().map(|meta| meta.len())
    }
}

/// How many times an open is retried, and the pause between attempts.
const OPEN_TRIES: u32 = 20;
const OPEN_PAUSE: Duration = Duration::from_millis(10);
static DIR_SYNC_FAILURE: OnceLock<String> = OnceLock::new();

/// The first directory that could not be synced, and the reason. On that directory's file system, a
/// power failure may lose new files, and with them acknowledged writes.
#[must_use]
pub fn first_dir_sync_failure() -> Option<&'static str> {
    DIR_SYNC_FAILURE.get().map(String::as_str)
}
