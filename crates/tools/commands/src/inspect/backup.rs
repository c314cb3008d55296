//! Backs up a file before it is modified. The copy is fsynced and read back to verify it.

use anyhow::{Context, Result, bail};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::path::Path;

/// Copies the file to `to`, syncs the copy and compares it. An existing file is never overwritten.
///
/// # Errors
/// If `to` exists, cannot be written, or differs when it is read back. The incomplete copy is then
/// removed, since it may have filled the disk.
pub(crate) fn back_up(from: &Path, to: &Path) -> Result<()> {
    let context = || format!("backup to {}", to.display());
    let copy = OpenOptions::new().write(true).create_new(true).open(to).with_context(context)?;
    let copied = copy_to(copy, from, to);
    if copied.is_err() {
        let _ = fs::remove_file(to); // report the first error, not this one
    }
    copied
}

fn copy_to(mut copy: File, from: &Path, to: &Path) -> Result<()> {
    let context = || format!("backup to {}", to.display());
    io::copy(&mut File::open(from)?, &mut copy).with_context(context)?;
    copy.sync_all().with_context(context)?;
    let dir = to.parent().filter(|dir| !dir.is_empty()).unwrap_or(Path::new("."));
    File::open(dir)?.sync_all().with_context(context)?;
    if !have_same_content(from, to).with_context(context)? {
        bail!("{}: the backup differs from the original; nothing was changed", to.display());
    }
    Ok(())
}

fn have_same_content(left: &Path, right: &Path) -> io::Result<bool> {
    let (mut left, mut right) = (File::open(left)?, File::open(right)?);
    if left.metadata()?.len() != right.metadata()?.len() {
        return Ok(false);
    }
    let (mut a, mut b) = (vec![0; CHUNK_SIZE], vec![0; CHUNK_SIZE]);
    loop {
        let size = left.read(&mut a)?;
        if size == 0 {
            return Ok(true);
        }
        right.read_exact(&mut b[..size])?;
        if a[..size] != b[..size] {
            return Ok(false);
        }
    }
}

/// How many bytes are compared at a time.
const CHUNK_SIZE: usize = 1 << 20;
