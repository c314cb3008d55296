//! The log file that is being written: its preallocated space, its durable mark, and closing it.
//!
//! Invariant: once a file is closed, neither records nor space are added to it.

use super::{HEADER_SIZE, MARK_OFFSET, padded_size};
use crate::error::IoPathContext;
use crate::space::{release_reserved, reserve_space};
use crate::{Disk, DiskFile, Error};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The file that is being written.
#[derive(Debug)]
pub(super) struct CurrentLogFile<F> {
    /// The file's serial number in this log. File names are not unique, because a name can be
    /// reused after a truncation.
    pub(super) serial: u64,
    pub(super) file: F,
    /// A second handle to the file, for background syncs. A running sync job holds it.
    pub(super) sync_handle: Option<F>,
    pub(super) path: PathBuf,
    /// The position in the file at which the buffer will be written.
    pub(super) position: u64,
    /// The length that the file would have with ZooKeeper's padding.
    pub(super) allocated: u64,
    /// The length actually reserved, which is less on a small disk.
    pub(super) reserved: u64,
    /// Everything before this position is durable.
    pub(super) synced: u64,
    /// The durable mark that the file holds.
    pub(super) mark: u64,
    /// How many records were written since the mark.
    pub(super) unmarked: u64,
    pub(super) lifetime: FileClosedFlag,
}

/// Tracks whether the file is still open for writing. It is shared by the writer and the thread
/// that grows the file.
#[derive(Clone, Debug, Default)]
pub(super) struct FileClosedFlag(Arc<Mutex<bool>>);

impl FileClosedFlag {
    /// Runs a step that grows the file, unless the file is closed. The file cannot be closed during
    /// the step.
    pub(super) fn run_if_open<T>(&self, step: impl FnOnce() -> T) -> Option<T> {
        let has_ended = self.lock();
        if *has_ended { None } else { Some(step()) }
    }

    fn mark_closed(&self) {
        *self.lock() = true;
    }

    fn lock(&self) -> MutexGuard<'_, bool> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<F: DiskFile> CurrentLogFile<F> {
    /// Wraps a new file that starts with a header, as ZooKeeper's files do, and is `reserved` bytes
    /// long.
    pub(super) fn from_new_file(
        (serial, file, path): (u64, F, PathBuf),
        reserved: u64,
        step: u64,
        has_mark: bool,
    ) -> CurrentLogFile<F> {
        CurrentLogFile {
            serial,
            file,
            sync_handle: None,
            path,
            position: HEADER_SIZE,
            allocated: padded_size(HEADER_SIZE, HEADER_SIZE, step),
            reserved,
            synced: HEADER_SIZE,
            mark: if has_mark { HEADER_SIZE } else { 0 },
            unmarked: 0,
            lifetime: FileClosedFlag::default(),
        }
    }

    /// Extends the padding beyond `end`, as far as free space allows.
    pub(super) fn extend_padding<D>(&mut self, disk: &D, end: u64, step: u64) -> Result<(), Error>
    where
        D: Disk<File = F>,
    {
        loop {
            let size = padded_size(end, self.allocated, step);
            if size <= self.allocated {
                return Ok(());
            }
            if size > self.reserved {
                let range = (self.reserved, size);
                self.reserved = reserve_space(disk, &self.path, &mut self.file, range)?;
            }
            self.allocated = size;
        }
    }

    /// Closes a synced file and frees the space after its records. If `seals` is set, the durable
    /// mark is first advanced to the end and synced, so that no corruption in the file can be
    /// mistaken for a torn tail.
    pub(super) fn close(mut self, seals: bool) -> Result<(), Error> {
        if seals && self.mark < self.synced {
            self.file.write_at(MARK_OFFSET, &self.synced.to_be_bytes()).at(&self.path)?;
            self.file.sync_data().at(&self.path)?;
        }
        self.lifetime.mark_closed();
        // The truncation is not synced, because that would take a few milliseconds. If a crash
        // undoes it, recovery trims the padding.
        release_reserved(&mut self.file, &self.path, self.position)
    }

    /// Advances the durable mark, unless only a few records were written since the mark was last
    /// updated. Each update makes the next sync write a second page. Skipping an update is safe,
    /// because a stale mark is still correct, just less precise.
    pub(super) fn advance_durable_mark(&mut self, records: u64) -> Result<(), Error> {
        self.unmarked += records;
        if self.unmarked > MARK_LAG_MAX && self.mark < self.synced {
            self.file.write_at(MARK_OFFSET, &self.synced.to_be_bytes()).at(&self.path)?;
            self.mark = self.synced;
            self.unmarked = records;
        }
        Ok(())
    }
}

/// How many records may follow the durable mark when records arrive one at a time.
const MARK_LAG_MAX: u64 = 8;
