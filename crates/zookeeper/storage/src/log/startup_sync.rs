//! Makes recovered records durable at startup, because they may be sent to peers from then on.
//!
//! A process crash without a power failure leaves the last writes in the page cache. Recovery can
//! read them there, but they may still be lost later. Worse, after a failed sync the kernel marks
//! pages as clean even though they never reached the disk, so another sync would not write them. So
//! all records that may not be durable are rewritten.

use super::{HEADER_SIZE, MARK_OFFSET};
use crate::error::IoPathContext;
use crate::{Disk, DiskFile, Error};
use std::path::{Path, PathBuf};

/// A file that was read to the end of its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ScannedFile {
    pub(crate) path: PathBuf,
    /// The durable mark; zero for none.
    pub(crate) mark: u64,
    /// The end of the last record, in bytes.
    pub(crate) end: u64,
}

impl ScannedFile {
    /// Whether the file has no records.
    pub(crate) fn is_empty(&self) -> bool {
        self.end <= HEADER_SIZE
    }
}

/// Makes the records and directory entries of `files` durable. `files` is in reading order.
pub(crate) fn sync_recovered_files<D: Disk>(
    disk: &D,
    dir: &Path,
    files: &[ScannedFile],
) -> Result<(), Error> {
    let Some((last, earlier)) = files.split_last() else { return Ok(()) };
    for ScannedFile { path, .. } in earlier {
        // Earlier files need a sync but no rewrite. None of their syncs can have failed, because
        // after a failed sync the writer would not have started the next file.
        disk.open_rw(path).at(path)?.sync_data().at(path)?;
    }
    rewrite_unsynced_records(disk, last)?;
    disk.sync_dir(dir).at(dir)
}

/// Rewrites the records after the mark in place. This adds no risk: a crash during the rewrite
/// leaves only states that a crash during the original write could also have left.
fn rewrite_unsynced_records<D: Disk>(disk: &D, file: &ScannedFile) -> Result<(), Error> {
    let path = &file.path;
    let mut handle = disk.open_rw(path).at(path)?;
    rewrite_range(&mut handle, path, file.mark.max(HEADER_SIZE), file.end)?;
    handle.sync_data().at(path)?;
    if file.mark != 0 && file.mark < file.end {
        handle.write_at(MARK_OFFSET, &file.end.to_be_bytes()).at(path)?;
        handle.sync_data().at(path)?;
    }
    Ok(())
}

/// Rewrites the bytes from `from` to `end` in place, so that the next sync writes them to disk.
pub(crate) fn rewrite_range<F: DiskFile>(
    handle: &mut F,
    path: &Path,
    from: u64,
    end: u64,
) -> Result<(), Error> {
    let mut at = from;
    let mut chunk = vec![0; CHUNK_SIZE.min(end.saturating_sub(at)) as usize];
    while at < end {
        let size = (end - at).min(CHUNK_SIZE) as usize;
        let read = handle.read_at(at, &mut chunk[..size]).at(path)?;
        if read == 0 {
            return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof)).at(path);
        }
        handle.write_at(at, &chunk[..read]).at(path)?;
        at += read as u64;
    }
    Ok(())
}

/// How much is rewritten at a time, in bytes.
const CHUNK_SIZE: u64 = 1024 * 1024;
