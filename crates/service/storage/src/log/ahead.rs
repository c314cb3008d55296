//! Background preallocation: one of the calling program's threads reserves disk space before a
//! record needs that space.
//!
//! Reserving and syncing 64 MiB takes long enough for clients to notice, so that work is kept off
//! the write path. [`TxnLog::plan_ahead`] returns the work that is due, [`AheadPlan::perform`] runs
//! it in the background, and [`TxnLog::done_ahead`] takes the result. These calls are optional.
//! Without them the log preallocates inline, which is slower but otherwise harmless.
//!
//! There are two kinds of work. The first is to prepare a *spare*: the next log file, under a
//! temporary name that no reader treats as a log. The spare's header and space are already durable.
//! Once the zxid of its first record is known, the log renames the spare and syncs the directory,
//! and only then writes that record. The second kind, *growth*, reserves more space for the current
//! file; the log syncs the records in that space as usual. Some disks cannot grow a file while it
//! is being written. On those, the writer grows the file itself, so that only one thread ever sets
//! the length.

use super::current::Lifetime;
use super::writer::{TxnLog, header};
use super::{HEADER_SIZE, LogOptions, padded_size};
use crate::error::At;
use crate::names::SPARE_LOG_NAME;
use crate::space::{affordable, reserve};
use crate::{Disk, DiskFile, Error};
use std::io;
use std::path::{Path, PathBuf};

/// Preallocation work to run in the background.
#[derive(Clone, Debug)]
pub struct AheadPlan(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Spare { path: PathBuf, size: u64, header: Vec<u8>, force_sync: bool },
    Growth { path: PathBuf, serial: u64, lifetime: Lifetime, from: u64, to: u64 },
}

/// The result of an [`AheadPlan`].
#[derive(Debug)]
pub struct Ahead<F>(Done<F>);

#[derive(Debug)]
enum Done<F> {
    Spare(Spare<F>),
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
pub(crate) struct Spare<F> {
    pub(crate) file: F,
    pub(crate) path: PathBuf,
    /// The file's length, all of it reserved. On a small disk it is less than requested.
    pub(crate) size: u64,
}

/// The preallocation state of a log.
#[derive(Debug)]
pub(crate) struct Preallocation<F> {
    spare: Option<Spare<F>>,
    is_under_way: bool,
    /// Whether a plan has failed. No further plan is made until the next file is started.
    gave_up: bool,
}

impl<F> Default for Preallocation<F> {
    fn default() -> Self {
        Preallocation { spare: None, is_under_way: false, gave_up: false }
    }
}

impl<F> Preallocation<F> {
    /// Takes the spare, if any, for the file that is being started.
    pub(crate) fn begin_file(&mut self) -> Option<Spare<F>> {
        self.gave_up = false;
        self.spare.take()
    }

    /// Puts back a spare that could not be used yet.
    pub(crate) fn put_back(&mut self, spare: Spare<F>) {
        self.spare = Some(spare);
    }

    /// Plans the spare file for a journal's next segment. The file stays blank: it gets its header
    /// only when the segment is started.
    pub(crate) fn plan_blank(&mut self, path: &Path, size: u64) -> Option<AheadPlan> {
        if self.spare.is_some() || self.is_under_way || self.gave_up {
            return None;
        }
        self.is_under_way = true;
        let (path, header) = (path.to_owned(), Vec::new());
        Some(AheadPlan(Kind::Spare { path, size, header, force_sync: true }))
    }

    /// Records the result of a journal's plan.
    pub(crate) fn done_blank(&mut self, result: Result<Ahead<F>, Error>) {
        self.is_under_way = false;
        match result {
            Ok(Ahead(Done::Spare(spare))) => self.spare = Some(spare),
            Ok(Ahead(Done::Growth { .. })) | Err(_) => self.gave_up = true,
        }
    }

    /// Removes the spare and stops further plans.
    pub(crate) fn discard<D: Disk<File = F>>(&mut self, disk: &D) -> Result<(), Error> {
        self.gave_up = true;
        match self.spare.take() {
            Some(spare) => disk.remove(&spare.path).at(&spare.path),
            None => Ok(()),
        }
    }
}

impl AheadPlan {
    /// Runs the plan. This may be called on any thread and may be slow.
    ///
    /// # Errors
    /// [`Error::Io`]. Pass the result to [`TxnLog::done_ahead`] even on error.
    pub fn perform<D: Disk>(&self, disk: &D) -> Result<Ahead<D::File>, Error> {
        match &self.0 {
            Kind::Spare { path, size, header, force_sync } => {
                let made = make_spare(disk, path.clone(), *size, header, *force_sync)?;
                Ok(Ahead(Done::Spare(made)))
            }
            Kind::Growth { path, serial, lifetime, from, to } => {
                let mut file = disk.open_rw(path).at(path)?;
                let (mut size, to) = (*from, from + affordable(disk, path, to - from));
                if size == to {
                    return Err(io::Error::from(io::ErrorKind::StorageFull)).at(path);
                }
                while size < to {
                    // Grow in small steps, because each step locks the file and blocks its writer.
                    let next = (size + GROWTH_STEP).min(to);
                    match lifetime.during(|| file.grow(size, next)) {
                        Some(Err(error)) if error.kind() == io::ErrorKind::Unsupported => break,
                        Some(grown) => grown.at(path)?,
                        None => break, // the file was closed
                    }
                    size = next;
                }
                Ok(Ahead(Done::Growth { serial: *serial, from: *from, to: size }))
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
) -> Result<Spare<D::File>, Error> {
    let make = || {
        let mut file = disk.create(&path).at_opening(&path)?;
        file.write_at(0, header).at(&path)?;
        let begun = header.len() as u64;
        let size = reserve(disk, &path, &mut file, (begun, size.max(begun)))?;
        if force_sync {
            file.sync_data().at(&path)?;
        }
        Ok((file, size))
    };
    match make() {
        Ok((file, size)) => Ok(Spare { file, path, size }),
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
    /// [`TxnLog::done_ahead`]. Returns `None` while a plan is in progress, if preallocation is
    /// disabled, or once the log has failed.
    pub fn plan_ahead(&mut self) -> Option<AheadPlan> {
        let step = self.options.preallocation;
        let ahead = &self.ahead;
        if self.failed || step == 0 || ahead.is_under_way || ahead.gave_up {
            return None;
        }
        let kind = self.growth_wanted(step).or_else(|| self.spare_wanted(step))?;
        self.ahead.is_under_way = true;
        Some(AheadPlan(kind))
    }

    fn growth_wanted(&self, step: u64) -> Option<Kind> {
        let current = self.current.as_ref()?;
        let is_wanted = current.reserved <= current.allocated
            && current.position + step / 4 > current.allocated;
        let (from, to) = (current.reserved, current.allocated + step);
        let (path, serial, lifetime) = (&current.path, current.serial, &current.lifetime);
        is_wanted.then(|| {
            let (path, lifetime) = (path.clone(), lifetime.clone());
            Kind::Growth { path, serial, lifetime, from, to }
        })
    }

    fn spare_wanted(&self, step: u64) -> Option<Kind> {
        if self.ahead.spare.is_some() {
            return None;
        }
        let LogOptions { durable_mark, force_sync, .. } = self.options;
        let size = padded_size(HEADER_SIZE, HEADER_SIZE, step);
        let (path, header) = (self.dir.join(SPARE_LOG_NAME), header(durable_mark));
        Some(Kind::Spare { path, size, header, force_sync })
    }

    /// Records the result of a plan. If the plan failed, the log later does the work inline. That
    /// is slower, but otherwise harmless.
    pub fn done_ahead(&mut self, result: Result<Ahead<D::File>, Error>) {
        self.ahead.is_under_way = false;
        match result {
            Ok(Ahead(Done::Spare(spare))) => self.ahead.spare = Some(spare),
            Ok(Ahead(Done::Growth { serial, from, to })) => {
                // The log may have rolled over meanwhile.
                if let Some(current) = self.current.as_mut().filter(|file| file.serial == serial) {
                    current.reserved = current.reserved.max(to);
                    self.ahead.gave_up = from == to;
                }
            }
            Err(_) => self.ahead.gave_up = true,
        }
    }

    /// True if the next write has to start a new file while a plan is in progress. The plan may be
    /// preparing a spare. Waiting for that spare is no slower than creating another file, and
    /// avoids reserving the space twice.
    #[must_use]
    pub fn awaits_spare(&self) -> bool {
        self.current.is_none() && self.ahead.is_under_way
    }
}

/// Bytes by which a file grows at a time while it is being written.
const GROWTH_STEP: u64 = 4 * 1024 * 1024;
