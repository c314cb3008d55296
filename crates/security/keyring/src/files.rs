//! Crash-safe file replacement.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Replaces a file atomically: a crash leaves either the old or the new content. An existing file
/// keeps its permissions; a new file is readable only by its owner.
///
/// # Errors
/// If the file cannot be written or renamed. The old file is then unchanged.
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
    // Fsync the directory, or a power loss could undo the rename. A failure is not an error: the
    // file is already replaced, and some file systems cannot fsync a directory.
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = directory.unwrap_or(Path::new("."));
    let _ = OpenOptions::new().read(true).open(directory).and_then(|it| it.sync_all());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::replace_file;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn replacing_a_file_preserves_symlinks_and_permissions() {
        let folder = tempfile::tempdir().expect("there is room");
        let (file, link) = (folder.path().join("a"), folder.path().join("b"));
        replace_file(&file, b"1").expect("it can be written");
        let mode = || fs::metadata(&file).expect("it is there").permissions().mode() & 0o777;
        assert_eq!(mode(), 0o600);
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).expect("it is ours");
        symlink("a", &link).expect("there is room");
        replace_file(&link, b"2").expect("it can be written");
        assert_eq!((fs::read(&file).expect("it is there"), mode()), (b"2".to_vec(), 0o640));
        assert!(fs::symlink_metadata(&link).expect("it is there").is_symlink());
    }
}
