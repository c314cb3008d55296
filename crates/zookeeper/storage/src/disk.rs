//! The disk abstraction: a few operations on files and directories, each of which may fail.
//!
//! A server implements it with `std::fs`; tests and the simulator implement it in memory. Nothing
//! is durable until a sync has succeeded: [`DiskFile::sync_data`] for file contents,
//! [`Disk::sync_dir`] for directory entries.

use std::io;
use std::path::Path;

/// A file in a directory's listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedFile {
    /// The name, without the directory.
    pub name: String,
    /// Its length in bytes.
    pub len: u64,
}

/// A file system. A clone is another handle to the same file system.
pub trait Disk: Clone {
    /// An open file.
    type File: DiskFile;

    /// The regular files of `dir`, in any order; names that are not UTF-8 are left out.
    ///
    /// # Errors
    /// `NotFound` if there is no such directory.
    fn list(&self, dir: &Path) -> io::Result<Vec<ListedFile>>;

    /// Whether a file or directory exists at this path.
    ///
    /// # Errors
    /// If that cannot be determined.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Creates a directory and its ancestors. Succeeds if the directory already exists.
    ///
    /// # Errors
    /// If it cannot be created.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// Opens a file for reading and writing. Creates it if it is missing, and truncates it
    /// otherwise.
    ///
    /// # Errors
    /// If it cannot be created.
    fn create(&self, path: &Path) -> io::Result<Self::File>;

    /// Opens for reading.
    ///
    /// # Errors
    /// `NotFound` if it is missing.
    fn open(&self, path: &Path) -> io::Result<Self::File>;

    /// Opens an existing file for reading and writing, without truncating it.
    ///
    /// # Errors
    /// `NotFound` if it is missing.
    fn open_rw(&self, path: &Path) -> io::Result<Self::File>;

    /// Renames a file atomically, replacing any file that has the new name.
    ///
    /// # Errors
    /// `NotFound` if it is missing.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// `NotFound` if it is missing.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes the creations, renames and removals in `dir` durable.
    ///
    /// # Errors
    /// If durability cannot be guaranteed.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// The free space available to `dir`, in bytes; `u64::MAX` if it is unknown.
    fn free_space(&self, dir: &Path) -> u64 {
        let _ = dir;
        u64::MAX
    }

    /// The size of the file system that holds `dir`, in bytes; `u64::MAX` if it is unknown.
    fn capacity(&self, dir: &Path) -> u64 {
        let _ = dir;
        u64::MAX
    }
}

/// An open file. The handle may be sent to another thread.
pub trait DiskFile: Send {
    /// Reads at `offset` into `buffer`. A short read happens only at the end of the file.
    ///
    /// # Errors
    /// If the read fails.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Writes all of `bytes` at `offset`, extending the file if needed.
    ///
    /// # Errors
    /// If not all bytes were written; how many were written is then unknown.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Extends the file with zeros to `len` bytes and reserves the space (`fallocate`). Later
    /// writes in that range then neither change the length nor allocate blocks. Does nothing if the
    /// file is already that long. Only the file's writer may call this method: it may set the
    /// file's length, which would cut off any data that another handle has appended meanwhile.
    ///
    /// # Errors
    /// If there is no space; the file is then unchanged.
    fn allocate(&mut self, len: u64) -> io::Result<()>;

    /// Like `allocate`, for the byte range `from..to`. Unlike `allocate`, this method is safe to
    /// run concurrently with the file's writer, even if the writer has already written past the end
    /// of the range. Existing bytes are preserved, and the file never shrinks.
    ///
    /// # Errors
    /// If there is no space; `Unsupported` if the disk cannot do this in one step.
    fn grow(&mut self, from: u64, to: u64) -> io::Result<()> {
        let _ = (from, to);
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Makes the data and the length durable (`fdatasync`).
    ///
    /// # Errors
    /// If durability cannot be guaranteed. Do not retry: the kernel may have dropped the dirty
    /// pages.
    fn sync_data(&mut self) -> io::Result<()>;

    /// Duplicates the handle. A sync on the duplicate also covers writes made through this handle.
    ///
    /// # Errors
    /// If no more file descriptors are available.
    fn another(&self) -> io::Result<Self>
    where
        Self: Sized;

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// If the operation fails.
    fn set_len(&mut self, len: u64) -> io::Result<()>;

    /// The length in bytes.
    ///
    /// # Errors
    /// If the length cannot be determined.
    fn len(&self) -> io::Result<u64>;

    /// Whether the length is zero.
    ///
    /// # Errors
    /// As [`DiskFile::len`].
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// Reads at `offset` until `buffer` is full or the file ends. Returns the number of bytes read.
pub(crate) fn read_fully<F: DiskFile>(
    file: &F,
    offset: u64,
    buffer: &mut [u8],
) -> io::Result<usize> {
    let mut have = 0;
    while have < buffer.len() {
        match file.read_at(offset + have as u64, &mut buffer[have..])? {
            0 => break,
            read => have += read,
        }
    }
    Ok(have)
}
