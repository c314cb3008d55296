//! Lets the snapshot reader and writer, which expect files, work on a socket and on stdout.

use indicatif::ProgressBar;
use std::fs::File;
use std::io::ErrorKind::{InvalidInput, Unsupported};
use std::io::{self, Read, Write, stdout};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use storage::{Disk, DiskFile, ListedFile};

/// A disk whose only file is a stream. Paths and offsets are ignored, so the file must be read or
/// written once, in order.
#[derive(Clone)]
pub(crate) enum Stream {
    Input(Arc<Mutex<dyn Read + Send>>),
    Output(Arc<File>),
}

/// Stdout, without its line buffer.
pub(crate) fn stdout_file() -> io::Result<File> {
    Ok(stdout().as_fd().try_clone_to_owned()?.into())
}

/// Like [`io::copy`], but leaves few dirty pages, which count toward a container's limit.
pub(crate) fn copy_and_sync(
    input: &mut impl Read,
    mut output: &File,
    progress: &ProgressBar,
) -> io::Result<u64> {
    let mut total = 0;
    loop {
        let copied = io::copy(&mut input.by_ref().take(UNSYNCED_MAX), &mut output)?;
        if copied == 0 {
            return Ok(total);
        }
        total += copied;
        progress.inc(copied);
        sync_if_regular(output)?;
    }
}

fn sync_if_regular(file: &File) -> io::Result<()> {
    if !file.metadata()?.is_file() {
        return Ok(());
    }
    match file.sync_data() {
        // Some file systems cannot sync.
        Err(error) if matches!(error.kind(), InvalidInput | Unsupported) => Ok(()),
        result => result,
    }
}

impl Disk for Stream {
    type File = Stream;

    fn list(&self, _dir: &Path) -> io::Result<Vec<ListedFile>> {
        unsupported()
    }

    fn exists(&self, _path: &Path) -> io::Result<bool> {
        unsupported()
    }

    fn create_dir_all(&self, _dir: &Path) -> io::Result<()> {
        unsupported()
    }

    fn create(&self, _path: &Path) -> io::Result<Stream> {
        Ok(self.clone())
    }

    fn open(&self, _path: &Path) -> io::Result<Stream> {
        Ok(self.clone())
    }

    fn open_rw(&self, _path: &Path) -> io::Result<Stream> {
        unsupported()
    }

    fn rename(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _path: &Path) -> io::Result<()> {
        unsupported()
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for Stream {
    fn read_at(&self, _offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let Stream::Input(input) = self else { return unsupported() };
        let mut input = input.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            match input.read(buffer) {
                // A socket with a timeout reports this after the process was stopped and continued.
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }

    fn write_at(&mut self, _offset: u64, bytes: &[u8]) -> io::Result<()> {
        let Stream::Output(file) = self else { return unsupported() };
        file.as_ref().write_all(bytes)
    }

    fn allocate(&mut self, _len: u64) -> io::Result<()> {
        unsupported()
    }

    fn sync_data(&mut self) -> io::Result<()> {
        let Stream::Output(file) = self else { return unsupported() };
        sync_if_regular(file)
    }

    fn another(&self) -> io::Result<Stream> {
        unsupported()
    }

    fn set_len(&mut self, _len: u64) -> io::Result<()> {
        unsupported()
    }

    fn len(&self) -> io::Result<u64> {
        unsupported()
    }
}

fn unsupported<T>() -> io::Result<T> {
    Err(Unsupported.into())
}

const UNSYNCED_MAX: u64 = 4 << 20;
