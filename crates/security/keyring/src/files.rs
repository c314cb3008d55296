//! Crash-safe file replacement.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Replaces a file atomically: a crash leaves either the old or the new content. An existing file
/// keeps its permissions; a new file is readable only by its owner.
///
/// # Errors
/// If the file cannot be written or renamed; the old file is then unchanged. It is also an error if
/// the directory cannot be synced. In that case the file has been replaced, but a power loss could
/// restore the old one.
pub fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // If the path is a symbolic link, replace its target.
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let new = path.with_file_name(name);
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    if let Ok(old) = fs::metadata(&path) {
        file.set_permissions(old.permissions())?;
    }
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&new, &path)?;
    // Fsync the directory, or a power loss could undo the rename.
    let directory = path.parent().filter(|parent| !parent.is_empty());
    match OpenOptions::new().read(true).open(directory.unwrap_or(Path::new(".")))?.sync_all() {
        // Some file systems cannot fsync a directory.
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
            Ok(())
        }
        synced => synced,
    }
}

#[cfg(test)]
mod tests {
    use super::replace_file;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn replacing_a_file_preserves_symlinks_and_permissions() {
        let directory = tempfile::tempdir().expect("there is room");
        let (file, link) = (directory.path().join("a"), directory.path().join("b"));
        replace_file(&file, b"1").expect("it can be written");
        let mode = || fs::metadata(&file).expect("it is there").permissions().mode() & 0o777;
        assert_eq!(mode(), 0o600);
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).expect("it is ours");
        symlink("a", &link).expect("there is room");
        replace_file(&link, b"2").expect("it can be written");
        assert_eq!((fs::read(&file).expect("it is there"), mode()), (b"2".to_vec(), 0o640));
        assert!(fs::symlink_metadata(&link).expect("it is there").is_symlink());
    }

    #[test]
    fn failure_to_sync_the_directory_is_reported() {
        let directory = tempfile::tempdir().expect("there is room");
        let set_mode = |mode| fs::set_permissions(&directory, fs::Permissions::from_mode(mode));
        set_mode(0o300).expect("it is ours");
        // The directory has no read permission, so only root can open and sync it.
        let can_sync = fs::OpenOptions::new().read(true).open(&directory).is_ok();
        let replaced = replace_file(&directory.path().join("a"), b"1");
        set_mode(0o700).expect("it is ours");
        assert_eq!(replaced.is_ok(), can_sync);
    }
}
