//! Preallocation of disk space: how much to reserve, and what happens if there is too little.
//!
//! Preallocation is only an optimization: without reserved space, a record simply extends its file.
//! So it is not an error if there is too little space to preallocate. Reserved space may never be
//! used, so it must not fill the disk. Each reservation therefore takes at most a fraction of the
//! free space, which leaves room for snapshots and epoch files.

use crate::error::IoPathContext;
use crate::{Disk, DiskFile, Error};
use std::io;
use std::path::Path;

/// Extends a file from its current length (`from`) to the requested length (`to`), or as far as
/// free space allows. Returns the new length. Only the file's writer may call this.
///
/// # Errors
/// [`Error::Io`], except for lack of space.
pub(crate) fn reserve_space<D: Disk>(
    disk: &D,
    path: &Path,
    file: &mut D::File,
    (from, to): (u64, u64),
) -> Result<u64, Error> {
    let len = from + reservable_bytes(disk, path, to.saturating_sub(from));
    if len == from {
        return Ok(from);
    }
    match file.allocate(len) {
        Ok(()) => Ok(len),
        Err(error) if is_disk_full_error(&error) => Ok(from),
        Err(error) => Err(error).at(path),
    }
}

/// How many bytes may be reserved for the file at `path`; at most `wanted`.
pub(crate) fn reservable_bytes<D: Disk>(disk: &D, path: &Path, wanted: u64) -> u64 {
    let share = disk.free_space(path.parent().unwrap_or(path)) / FREE_SPACE_DIVISOR;
    if wanted <= share { wanted } else { share - share % PAGE_SIZE }
}

/// Frees the reserved space after the last record of a file that is being closed.
///
/// # Errors
/// [`Error::Io`], except for lack of space: some file systems need space to truncate a file.
pub(crate) fn release_reserved<F: DiskFile>(
    file: &mut F,
    path: &Path,
    end: u64,
) -> Result<(), Error> {
    match file.set_len(end) {
        Err(error) if !is_disk_full_error(&error) => Err(error).at(path),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Whether the error means a full disk, an exceeded quota or a file size limit.
fn is_disk_full_error(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// A reservation takes at most the free space divided by this number. So the log reserves its full
/// 64 MiB only if at least 512 MiB are free.
const FREE_SPACE_DIVISOR: u64 = 8;
/// The page size in bytes. A reduced reservation is rounded down to whole pages.
const PAGE_SIZE: u64 = 4096;
