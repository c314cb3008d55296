//! Keeps the owner of a directory when root writes into it.
//!
//! Operators run repairs with `sudo`, and the server must still be able to open the files. Each new
//! file gets its owner at once, so an interrupted command leaves none that belongs to root.

use rustix::fs::{Mode, OFlags};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

/// Opens a file with `options`, which permit its creation.
pub(super) fn create_file(path: &Path, options: &OpenOptions) -> io::Result<File> {
    let Some(owner) = owner_for(path) else { return options.open(path) };
    // Only a new file is given away: an existing name could be a link to any file of root.
    match options.clone().create_new(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => options.open(path),
        created => created.inspect(|file| set_owner(file, owner)),
    }
}

/// Creates a directory and its missing ancestors.
pub(super) fn create_dir_all(dir: &Path) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.is_empty() && !dir.exists();
    let missing: Vec<&Path> = dir.ancestors().take_while(is_missing).collect();
    fs::create_dir_all(dir)?;
    for dir in missing.into_iter().rev() {
        if let Some(owner) = owner_for(dir) {
            let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            set_owner(&rustix::fs::open(dir, flags, Mode::empty())?.into(), owner);
        }
    }
    Ok(())
}

/// The user and the group of the parent directory, if this process is root and that user is not.
fn owner_for(path: &Path) -> Option<(u32, u32)> {
    let parent = path.parent().filter(|_| rustix::process::geteuid().is_root())?;
    let parent = fs::metadata(Path::new(".").join(parent)).ok()?;
    (parent.uid() != 0).then(|| (parent.uid(), parent.gid()))
}

fn set_owner(file: &File, (user, group): (u32, u32)) {
    // Some containers and network file systems forbid this, and a server still works there.
    let _ = fchown(file, Some(user), Some(group));
}
