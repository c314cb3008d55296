//! A queue of bytes in temporary files. The files have no names, so a crash leaves nothing behind.

use bytes::Bytes;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use storage::{Disk, StdDisk};

/// One file is read while the other is written. A file is freed when it has been read to its end.
#[derive(Debug)]
pub(super) struct SpoolFiles {
    directory: PathBuf,
    /// The size of the tree. The server needs that much free space for its next snapshot.
    tree_bytes: u64,
    reading: Option<SpoolFile>,
    writing: Option<SpoolFile>,
}

#[derive(Debug)]
struct SpoolFile {
    file: File,
    size: u64,
    read: u64,
}

impl SpoolFiles {
    pub(super) fn new(directory: PathBuf, tree_bytes: u64) -> SpoolFiles {
        SpoolFiles { directory, tree_bytes, reading: None, writing: None }
    }

    /// Whether the files may grow. They take at most half of the space that a snapshot would leave,
    /// and stop where a new transfer would be much cheaper than their contents.
    pub(super) fn has_room(&self) -> bool {
        let size: u64 = self.reading.iter().chain(&self.writing).map(|it| it.size).sum();
        let free = StdDisk.free_space(&self.directory).saturating_sub(self.tree_bytes);
        size < free.min(self.tree_bytes.saturating_mul(TREES_MAX) + SIZE_BESIDE_TREES)
    }

    /// Appends the frames.
    pub(super) fn write(&mut self, frames: &[Bytes]) -> io::Result<()> {
        let last = match &mut self.writing {
            Some(last) => last,
            none => {
                let file = tempfile::tempfile_in(&self.directory)?;
                none.insert(SpoolFile { file, size: 0, read: 0 })
            }
        };
        let mut writer = BufWriter::with_capacity(WRITE_BUFFER_BYTES, &last.file);
        for frame in frames {
            writer.write_all(frame)?;
            last.size += frame.len() as u64;
        }
        writer.flush()
    }

    /// Takes the oldest bytes, at most `size_max` of them. The result is empty if there are none.
    pub(super) fn read(&mut self, size_max: usize) -> io::Result<Bytes> {
        self.reading = self.reading.take().or_else(|| self.writing.take());
        let Some(first) = &mut self.reading else { return Ok(Bytes::new()) };
        let mut bytes = vec![0; (first.size - first.read).min(size_max as u64) as usize];
        first.file.read_exact_at(&mut bytes, first.read)?;
        first.read += bytes.len() as u64;
        self.reading.take_if(|it| it.read == it.size);
        Ok(bytes.into())
    }
}

/// A member whose link and disk are faster than the writes has a backlog of less than two trees
/// when it has stored its snapshot. The files can be twice as large as the backlog.
const TREES_MAX: u64 = 4;
/// Lets a member with a small tree get through a stall.
const SIZE_BESIDE_TREES: u64 = 1 << 30;
const WRITE_BUFFER_BYTES: usize = 64 << 10;
