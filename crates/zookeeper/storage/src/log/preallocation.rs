//! Background preallocation: one of the calling program's threads reserves disk space before a
//! record needs that space.
//!
//! Reserving and syncing 64 MiB takes long enough for clients to notice, so that work is kept off
//! the write path. [`TxnLog::plan_preallocation`] returns the work that is due,
//! [`PreallocationJob::perform`] runs it in the background, and [`TxnLog::finish_preallocation`]
//! takes the result. These calls are optional. Without them the log preallocates inline, which is
//! slower but otherwise harmless.
//!
//! There are two kinds of work. The first is to prepare a *spare*: the next log file, under a
//! temporary name that no reader treats as a log. The spare's header and space are already durable.
//! Once the zxid of its first record is known, the log renames the spare and syncs the directory,
//! and only then writes that record. The second kind, *growth*, reserves more space for the current
//! file; the log syncs the records in that space as usual. Some disks cannot grow a file while it
//! is being written. On those, the writer grows the file itself, so that only one thread ever sets
//! the length.

use super::current::FileClosedFlag;
use super::writer::{TxnLog, encode_file_header};
use super::{HEADER_SIZE, LogOptions, padded_size};
use crate::error::IoPathContext;
use crate::names::SPARE_LOG_NAME;
use crate::space::{reservable_bytes, reserve_space};
use crate::{Disk, DiskFile, Error};
use std::io;
use std::path::{Path, PathBuf};

/// Preallocation work to run in the background.
#[derive(Clone, Debug)]
pub struct PreallocationJob(PreallocationKind);

#[derive(Clone, Debug)]
enum PreallocationKind {
    Spare { path: PathBuf, size: u64, header: Vec<u8>, force_sync: bool },
    Growth { path: PathBuf, serial: u64, lifetime: FileClosedFlag, from: u64, to: u64 },
}

/// The result of a [`PreallocationJob`].
#[derive(Debug)]
pub struct PreallocationResult<F>(PreallocatedSpace<F>);

#[derive(Debug)]
enum PreallocatedSpace<F> {
    Spare(PreallocatedFile<F>),
    /// The file was grown. `from` equals `to` if the disk cannot grow a file while the file is
    /// being written.
    Growth {
        serial: u64,
        from: u64,
        to: u64,
    },
}

/// The next file, still under its temporary name.
#[derive(Debug)]
pub(crate) struct PreallocatedFile<F> {
    pub(crate) file: F,
    pub(crate) path: PathBuf,
    /// The file's length, all of it reserved. On a small disk it is less than requested.
    pub(crate) size: u64,
}

/// The preallocation state of a log.
#[derive(Debug)]
pub(crate) struct PreallocationState<F> {
    spare: Option<PreallocatedFile<F>>,
    is_in_progress: bool,
    /// Whether a plan has failed. No further plan is made until the next file is started.
    gave_up: bool,
}

impl<F> Default for PreallocationState<F> {
    fn default() -> Self {
        PreallocationState { spare: None, is_in_progress: false, gave_up: false }
    }
}

impl<F> PreallocationState<F> {
    /// Takes the spare, if any, for the file that is being started.
    pub(crate) fn take_spare(&mut self) -> Option<PreallocatedFile<F>> {
        self.gave_up = false;
        self.spare.take()
    }

    /// Puts back a spare that could not be used yet.
    pub(crate) fn put_back_spare(&mut self, spare: PreallocatedFile<F>) {
        self.spare = Some(spare);
    }

    /// Plans the spare file for a journal's next segment. The file stays blank: it gets its header
    /// only when the segment is started.
    pub(crate) fn plan_spare_segment(
        &mut self,
        path: &Path,
        size: u64,
    ) -> Option<PreallocationJob> {
        if self.spare.is_some() || self.is_in_progress || self.gave_up {
            return None;
        }
        self.is_in_progress = true;
        let (path, header) = (path.to_owned(), Vec::new());
        Some(PreallocationJob(PreallocationKind::Spare { path, size, header, force_sync: true }))
    }

    /// Records the result of a journal's plan.
    pub(crate) fn finish_spare_segment(&mut self, result: Result<PreallocationResult<F>, Error>) {
        self.is_in_progress = false;
        match result {
            Ok(PreallocationResult(PreallocatedSpace::Spare(spare))) => self.spare = Some(spare),
            Ok(PreallocationResult(PreallocatedSpace::Growth { .. })) | Err(_) => {
                self.gave_up = true
            }
        }
    }

    /// Removes the spare and stops further plans.
    pub(crate) fn discard_spare<D: Disk<File = F>>(&mut self, disk: &D) -> Result<(), Error> {
        self.gave_up = true;
        match self.spare.take() {
            Some(spare) => disk.remove(&spare.path).at(&spare.path),
            None => Ok(()),
        }
    }
}

impl PreallocationJob {
    /// Runs the plan. This may be called on any thread and may be slow.
    ///
    /// # Errors
    /// [`Error::Io`]. Pass the result to [`TxnLog::finish_preallocation`] even on error.
    pub fn perform<D: Disk>(&self, disk: &D) -> Result<PreallocationResult<D::File>, Error> {
        match &self.0 {
            PreallocationKind::Spare { path, size, header, force_sync } => {
                let made = make_spare(disk, path.clone(), *size, header, *force_sync)?;
                Ok(PreallocationResult(PreallocatedSpace::Spare(made)))
            }
            PreallocationKind::Growth { path, serial, lifetime: guard, from, to } => {
                let mut file = disk.open_rw(path).at(path)?;
                let (mut size, to) = (*from, from + reservable_bytes(disk, path, to - from));
                if size == to {
                    return Err(io::Error::from(io::ErrorKind::StorageFull)).at(path);
                }
                while size < to {
                    // Grow in small steps, because each step locks the file and blocks its writer.
                    let next = (size + GROWTH_STEP).min(to);
                    match guard.run_if_open(|| file.grow(size, next)) {
                        Some(Err(error)) if error.kind() == io::ErrorKind::Unsupported => break,
                        Some(grown) => grown.at(path)?,
                        None => break, // the file was closed
                    }
                    size = next;
                }
                Ok(PreallocationResult(PreallocatedSpace::Growth {
                    serial: *serial,
                    from: *from,
                    to: size,
                }))
            }
        }
    }
}

/// Creates a file with its header and reserved space under a temporary name, so that a reader never
/// finds a log without a header.
pub(crate) fn make_spare<D: Disk>(
    disk: &D,
    path: PathBuf,
    size: u64,
    header: &[u8],
    force_sync: bool,
) -> Result<PreallocatedFile<D::File>, Error> {
    let make = || {
        let mut file = disk.create(&path).at_opening(&path)?;
        file.write_at(0, header).at(&path)?;
        let begun = header.len() as u64;
        let size = reserve_space(disk, &path, &mut file, (begun, size.max(begun)))?;
        if force_sync {
            file.sync_data().at(&path)?;
        }
        Ok((file, size))
    };
    match make() {
        Ok((file, size)) => Ok(PreallocatedFile { file, path, size }),
        Err(error) => {
            // Free the file's space, in case the disk is full. If this fails, recovery removes the
            // file.
            let _ = disk.remove(&path);
            Err(error)
        }
    }
}

impl<D: Disk> TxnLog<D> {
    /// Returns the preallocation work that is due. Run it and pass the result to
    /// [`TxnLog::finish_preallocation`]. Returns `None` while a plan is in progress, if
    /// preallocation is disabled, or once the log has failed.
    pub fn plan_preallocation(&mut self) -> Option<PreallocationJob> {
        let step = self.options.preallocation;
        let ahead = &self.preallocation_state;
        if self.failed || step == 0 || ahead.is_in_progress || ahead.gave_up {
            return None;
        }
        let kind = self.plan_growth(step).or_else(|| self.plan_spare_file(step))?;
        self.preallocation_state.is_in_progress = true;
        Some(PreallocationJob(kind))
    }

    fn plan_growth(&self, step: u64) -> Option<PreallocationKind> {
        let current = self.current.as_ref()?;
        let is_wanted = current.reserved <= current.allocated
            && current.position + step / 4 > current.allocated;
        let (from, to) = (current.reserved, current.allocated + step);
        let (path, serial, guard) = (&current.path, current.serial, &current.lifetime);
        is_wanted.then(|| {
            let (path, guard) = (path.clone(), guard.clone());
            PreallocationKind::Growth { path, serial, lifetime: guard, from, to }
        })
    }

    fn plan_spare_file(&self, step: u64) -> Option<PreallocationKind> {
        if self.preallocation_state.spare.is_some() {
            return None;
        }
        let LogOptions { durable_mark, force_sync, .. } = self.options;
        let size = padded_size(HEADER_SIZE, HEADER_SIZE, step);
        let (path, header) = (self.dir.join(SPARE_LOG_NAME), encode_file_header(durable_mark));
        Some(PreallocationKind::Spare { path, size, header, force_sync })
    }

    /// Records the result of a plan. If the plan failed, the log later does the work inline. That
    /// is slower, but otherwise harmless.
    pub fn finish_preallocation(&mut self, result: Result<PreallocationResult<D::File>, Error>) {
        self.preallocation_state.is_in_progress = false;
        match result {
            Ok(PreallocationResult(PreallocatedSpace::Spare(spare))) => {
                self.preallocation_state.spare = Some(spare)
            }
            Ok(PreallocationResult(PreallocatedSpace::Growth { serial, from, to })) => {
                // The log may have rolled over meanwhile.
                if let Some(current) = self.current.as_mut().filter(|file| file.serial == serial) {
                    current.reserved = current.reserved.max(to);
                    self.preallocation_state.gave_up = from == to;
                }
            }
            Err(_) => self.preallocation_state.gave_up = true,
        }
    }

    /// True if the next write has to start a new file while a plan is in progress. The plan may be
    /// preparing a spare. Waiting for that spare is no slower than creating another file, and
    /// avoids reserving the space twice.
    #[must_use]
    pub fn awaits_spare(&self) -> bool {
        self.current.is_none() && self.preallocation_state.is_in_progress
    }
}

/// Bytes by which a file grows at a time while it is being written.
const GROWTH_STEP: u64 = 4 * 1024 * 1024;
