//! Durable creation of directories, and removal of their entries.
//!
//! A directory is an entry in its parent. A power failure can lose that entry, and with it
//! everything that was synced inside the directory. So the parent is synced before anything is
//! stored in a new directory.

use crate::error::IoPathContext;
use crate::{Disk, Error};
use std::io;
use std::path::Path;

/// Creates a directory and its missing ancestors, making each durable before creating the next.
///
/// # Errors
/// [`Error::Io`].
pub fn make_dir<D: Disk>(disk: &D, dir: &Path) -> Result<(), Error> {
    let mut missing = Vec::new();
    for ancestor in dir.ancestors().filter(|ancestor| !ancestor.is_empty()) {
        if disk.exists(ancestor).at(ancestor)? {
            if !missing.is_empty() {
                // The process that created this directory may have died before it synced the
                // parent.
                sync_parent_dir(disk, ancestor)?;
            }
            break;
        }
        missing.push(ancestor);
    }
    for new in missing.into_iter().rev() {
        disk.create_dir_all(new).at(new)?;
        sync_parent_dir(disk, new)?;
    }
    Ok(())
}

/// Makes a directory's entry durable by syncing the parent directory. Syncing requires read
/// permission for the parent; without that permission, this function does nothing.
///
/// # Errors
/// [`Error::Io`].
pub(crate) fn sync_parent_dir<D: Disk>(disk: &D, dir: &Path) -> Result<(), Error> {
    let Some(parent) = dir.parent() else { return Ok(()) };
    // A relative path begins in the working directory.
    let parent = if parent.is_empty() { Path::new(".") } else { parent };
    match disk.sync_dir(parent) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        other => other.at(parent),
    }
}

/// Removes a file. It is not an error if the file is missing, for example after a purge.
pub(crate) fn remove_if_present<D: Disk>(disk: &D, path: &Path) -> Result<(), Error> {
    match disk.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.at(path),
    }
}

/// Removes a file of `dir`, and makes the removal durable.
pub(crate) fn remove_durably<D: Disk>(disk: &D, dir: &Path, path: &Path) -> Result<(), Error> {
    disk.remove(path).at(path)?;
    disk.sync_dir(dir).at(dir)
}

#[cfg(test)]
mod tests {
    use super::make_dir;
    use crate::Disk;
    use crate::simulated::{DirCrashMode, SimulatedDisk};
    use base::Rng;
    use std::path::Path;

    #[test]
    fn a_new_directory_outlives_a_power_failure_with_those_above_it() {
        for seed in 0..100 {
            let disk = SimulatedDisk::new(DirCrashMode::Strict);
            let mut rng = Rng::new(seed);
            // An earlier process was killed before it synced this directory's parent.
            disk.create_dir_all(Path::new("/data")).unwrap();
            make_dir(&disk, Path::new("/data/raft/version-2")).unwrap();
            disk.crash(&mut rng);
            assert!(disk.exists(Path::new("/data/raft/version-2")).unwrap(), "seed {seed}");
        }
    }

    #[test]
    fn a_directory_whose_name_was_not_synced_may_be_lost() {
        let is_there = |seed| {
            let disk = SimulatedDisk::default();
            disk.create_dir_all(Path::new("/data/version-2")).unwrap();
            disk.create(Path::new("/data/version-2/log.1")).unwrap();
            disk.crash(&mut Rng::new(seed));
            let is_there = disk.exists(Path::new("/data/version-2")).unwrap();
            assert!(is_there || !disk.exists(Path::new("/data/version-2/log.1")).unwrap());
            is_there
        };
        let kept = (0..100).filter(|seed| is_there(*seed)).count();
        assert!((10..90).contains(&kept), "{kept}");
    }
}
