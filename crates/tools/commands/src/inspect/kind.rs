//! Detects the type of a file from its first bytes. File names are unreliable, since operators
//! rename files.

use anyhow::{Context, Result, bail};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use storage::Compression;

/// The type of the file or directory at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    /// A transaction log.
    Log,
    /// A snapshot, and its compression.
    Snapshot(Compression),
    /// A directory, which is searched for logs.
    Directory,
}

impl FileKind {
    /// Detects the type of `path`.
    ///
    /// # Errors
    /// If the path cannot be read, or is not a log, a snapshot or a directory.
    pub(crate) fn detect(path: &Path) -> Result<FileKind> {
        let name = || path.display().to_string();
        if std::fs::metadata(path).with_context(name)?.is_dir() {
            return Ok(FileKind::Directory);
        }
        let (mut start, size) = (Vec::new(), Compression::BEGINNING_SIZE as u64);
        File::open(path)
            .with_context(name)?
            .take(size)
            .read_to_end(&mut start)
            .with_context(name)?;
        Ok(match &start[..] {
            [b'Z', b'K', b'L', b'G', ..] => FileKind::Log,
            [b'Z', b'K', b'S', b'N', ..] => FileKind::Snapshot(Compression::None),
            b"QUORATEJ" => {
                bail!("{}: a journal segment: see inspect journal", path.display())
            }
            start => match Compression::of(start) {
                Compression::None => {
                    bail!("{}: bad magic number: neither a log nor a snapshot", path.display())
                }
                compressed @ (Compression::Gzip | Compression::Snappy) => {
                    FileKind::Snapshot(compressed)
                }
            },
        })
    }
}

/// Whether a path is a log, a snapshot or a journal segment. The name counts too, because the first
/// bytes may be damaged.
pub(crate) fn is_data_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let has_data_name = ["log.", "snapshot.", "journal."].iter().any(|it| name.starts_with(it));
    path.is_file() && (has_data_name || FileKind::detect(path).is_ok())
}
