//! Removes log files that have no header, because they prevent ZooKeeper from starting. Such a file
//! remains if ZooKeeper is killed between creating a log and writing its header.
//!
//! ZooKeeper then fails at every start (3.8.0: `EOFException` in `FileTxnIterator.inStreamCreated`)
//! until an operator removes the file, which holds no data. This occasionally happens in tests that
//! kill servers many times. Our server starts despite such files.

use crate::servers::ServerKind;
use anyhow::{Context, Result};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// The size of a log header: the magic number, the version and the database id.
const HEADER_SIZE: u64 = 16;

/// Removes headerless log files from the data directory of a ZooKeeper server that is about to
/// start, and prints a line for each file. Does nothing for a Quorate server.
///
/// # Errors
/// If the directory cannot be read or written.
pub(crate) fn remove_before_start(kind: &ServerKind, data: &Path) -> Result<()> {
    if kind.is_ours() {
        return Ok(());
    }
    let dir = data.join("version-2");
    let entries = match fs::read_dir(&dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries.with_context(|| dir.display().to_string())?,
    };
    for entry in entries {
        let entry = entry?;
        let is_log = entry.file_name().to_string_lossy().starts_with("log.");
        if is_log && entry.metadata()?.len() < HEADER_SIZE {
            println!("{} has no header: removed", entry.path().display());
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_headerless_logs_are_removed() {
        let data = tempfile::tempdir().unwrap();
        remove_before_start(&ServerKind::Reference38, data.path()).unwrap();
        let dir = data.path().join("version-2");
        fs::create_dir(&dir).unwrap();
        let files = [("log.1", 16), ("log.a", 15), ("log.b", 0), ("snapshot.0", 0)];
        for (name, len) in files {
            fs::write(dir.join(name), vec![7; len]).unwrap();
        }
        let left = || files.map(|(name, _)| dir.join(name).exists());
        remove_before_start(&ServerKind::QUORATE, data.path()).unwrap();
        assert_eq!(left(), [true; 4]);
        remove_before_start(&ServerKind::Reference38, data.path()).unwrap();
        assert_eq!(left(), [true, false, false, true]);
    }
}
