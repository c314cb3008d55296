//! Finds out what a file is by its first bytes. Names prove nothing, since operators rename files.

use anyhow::{Context, Result, bail};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use storage::Compression;

/// What a path leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A transaction log.
    Log,
    /// A snapshot, and its compression.
    Snapshot(Compression),
    /// A directory, which is searched for logs.
    Directory,
}

impl Kind {
    /// Finds out what a path leads to.
    ///
    /// # Errors
    /// If the path cannot be read, or leads to something else.
    pub(crate) fn of(path: &Path) -> Result<Kind> {
        let name = || path.display().to_string();
        if std::fs::metadata(path).with_context(name)?.is_dir() {
            return Ok(Kind::Directory);
        }
        let (mut start, size) = (Vec::new(), Compression::BEGINNING_SIZE as u64);
        File::open(path)
            .with_context(name)?
            .take(size)
            .read_to_end(&mut start)
            .with_context(name)?;
        Ok(match &start[..] {
            [b'Z', b'K', b'L', b'G', ..] => Kind::Log,
            [b'Z', b'K', b'S', b'N', ..] => Kind::Snapshot(Compression::None),
            b"QUORATEJ" => {
                bail!("{}: a journal segment: see inspect journal", path.display())
            }
            start => match Compression::of(start) {
                Compression::None => {
                    bail!("{}: bad magic number: neither a log nor a snapshot", path.display())
                }
                compressed @ (Compression::Gzip | Compression::Snappy) => {
                    Kind::Snapshot(compressed)
                }
            },
        })
    }
}
