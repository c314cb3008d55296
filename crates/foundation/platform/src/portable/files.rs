//! Files and descriptors.

use std::fs::{self, File};
use std::io;

/// Always fails. On macOS, rustix emulates `fallocate` with `ftruncate`, which would cut off the
/// records that another thread has appended meanwhile.
pub fn extend_file(_: &File, _from: u64, _to: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[must_use]
pub fn open_descriptor_count() -> Option<u64> {
    Some(fs::read_dir("/dev/fd").ok()?.count() as u64)
}
