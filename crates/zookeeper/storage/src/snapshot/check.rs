//! The quick check of whether a snapshot is worth reading. Like ZooKeeper's check, it looks at only
//! a few bytes.

use super::xerial::MAGIC;
use crate::disk::read_fully;
use crate::error::IoPathContext;
use crate::names::{Compression, SnapshotFile, list_snapshots};
use crate::{Disk, DiskFile, Error};
use std::io;
use std::path::Path;

/// Whether the file passes a basic check for truncation: an uncompressed snapshot must end in the
/// end marker, and a compressed one must start with its magic number.
///
/// # Errors
/// [`Error::Io`].
pub(crate) fn looks_complete<D: Disk>(disk: &D, snapshot: &SnapshotFile) -> Result<bool, Error> {
    let path = &snapshot.path;
    let file = disk.open(path).at(path)?;
    match snapshot.compression {
        Compression::None => {
            let len = file.len().at(path)?;
            Ok(len >= PLAIN_SIZE_MIN
                && has_bytes_at(&file, len - PLAIN_END.len() as u64, &PLAIN_END).at(path)?)
        }
        Compression::Gzip => has_bytes_at(&file, 0, &GZIP_MAGIC).at(path),
        Compression::Snappy => has_bytes_at(&file, 0, &MAGIC).at(path),
    }
}

impl Compression {
    /// How many of a file's first bytes [`Compression::of`] needs.
    pub const BEGINNING_SIZE: usize = MAGIC.len();

    /// Detects a snapshot's compression from its first bytes. The name is not enough, because
    /// operators rename files and a stream has no name.
    #[must_use]
    pub fn of(beginning: &[u8]) -> Compression {
        if beginning.starts_with(&GZIP_MAGIC) {
            Compression::Gzip
        } else if beginning.starts_with(&MAGIC) {
            Compression::Snappy
        } else {
            Compression::None
        }
    }
}

/// Up to `count` snapshots of `dir` that pass the quick check, newest first.
///
/// # Errors
/// [`Error::Io`].
pub fn newest_valid<D: Disk>(
    disk: &D,
    dir: &Path,
    count: usize,
) -> Result<Vec<SnapshotFile>, Error> {
    let mut valid = Vec::new();
    for snapshot in list_snapshots(disk, dir)? {
        if valid.len() == count {
            break;
        }
        match looks_complete(disk, &snapshot) {
            Ok(true) => valid.push(snapshot),
            Ok(false) => {}
            Err(error) if is_removed(disk, &snapshot, &error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(valid)
}

/// Whether the error only means that a running server has removed the snapshot since it was listed.
pub(crate) fn is_removed<D: Disk>(disk: &D, snapshot: &SnapshotFile, error: &Error) -> bool {
    if !matches!(error, Error::Io { source, .. } if source.kind() == io::ErrorKind::NotFound) {
        return false;
    }
    let dir = snapshot.path.parent().unwrap_or(&snapshot.path);
    list_snapshots(disk, dir).is_ok_and(|all| all.iter().all(|it| it.path != snapshot.path))
}

fn has_bytes_at<F: DiskFile>(file: &F, offset: u64, expected: &[u8]) -> io::Result<bool> {
    let mut found = vec![0; expected.len()];
    Ok(read_fully(file, offset, &mut found)? == expected.len() && found == expected)
}

/// The last bytes of an uncompressed snapshot: "/", encoded as a string.
const PLAIN_END: [u8; 5] = [0, 0, 0, 1, b'/'];
const PLAIN_SIZE_MIN: u64 = 10;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
