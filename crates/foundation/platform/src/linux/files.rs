//! Files and descriptors.

use rustix::fs::FallocateFlags;
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;

/// Reserves the space from `from` to `to`, and extends the file to `to` if it is shorter. This is
/// atomic, so it never cuts off what another thread appends at the same time.
///
/// # Errors
/// [`io::ErrorKind::Unsupported`] if the system or the file system cannot do that.
pub fn extend_file(file: &File, from: u64, to: u64) -> io::Result<()> {
    loop {
        match rustix::fs::fallocate(file, FallocateFlags::empty(), from, to - from) {
            Err(Errno::INTR) => {}
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => return Err(io::ErrorKind::Unsupported.into()),
            result => return Ok(result?),
        }
    }
}

/// The number of descriptors that this process has open.
#[must_use]
pub fn open_descriptor_count() -> Option<u64> {
    // Since Linux 6.2, the directory's size is the number of descriptors. On older kernels the size
    // is 0, so the entries have to be counted, which takes milliseconds if there are many
    // connections.
    let directory = "/proc/self/fd";
    match fs::metadata(directory).ok()?.len() {
        0 => Some(fs::read_dir(directory).ok()?.count() as u64),
        size => Some(size),
    }
}
