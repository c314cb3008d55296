//! A small in-memory file system (tmpfs) that a server can fill up.

use anyhow::{Result, ensure};
use std::path::Path;
use std::process::Command;

/// A mounted directory. Dropping it unmounts it.
#[derive(Debug)]
pub struct TmpfsVolume(tempfile::TempDir);

impl TmpfsVolume {
    /// Mounts a file system with this many mebibytes.
    ///
    /// # Errors
    /// If this process may not mount file systems.
    pub fn new(mebibytes: u32) -> Result<TmpfsVolume> {
        let dir = tempfile::Builder::new().prefix("quorate-volume-").tempdir()?;
        let size = format!("size={mebibytes}m");
        let mount = ["-t", "tmpfs", "-o", &size, "quorate-volume"];
        let output = Command::new("mount").args(mount).arg(dir.path()).output()?;
        ensure!(output.status.success(), "mount: {}", String::from_utf8_lossy(&output.stderr));
        Ok(TmpfsVolume(dir))
    }

    /// The directory on which the file system is mounted.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for TmpfsVolume {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.0.path()).status();
    }
}
