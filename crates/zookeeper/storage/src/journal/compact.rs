//! Compaction: removes segments whose live entries are covered by a durable checkpoint.
//!
//! Segments are removed oldest first, and each removal is durable before the next begins, so a
//! crash always leaves a valid journal. Every segment starts with a copy of the retained state, so
//! earlier segments are needed only for their entries.

use super::recover::segment_name;
use super::writer::Journal;
use crate::error::IoPathContext;
use crate::{Disk, DiskFile, Error};
use base::Zxid;
use std::path::{Path, PathBuf};

/// How many bytes of a removed file are freed at a time. The file system frees each piece in one
/// transaction, and that transaction blocks syncs of other files. So the pieces are kept small.
const PIECE_SIZE: u64 = 4 << 20;

/// A pending removal of segments. It can run on any thread and may be slow.
#[derive(Debug)]
pub struct SegmentRemovalJob<D> {
    disk: D,
    dir: PathBuf,
    from: u64,
    /// The first segment that stays.
    to: u64,
    /// See [`SegmentRemovalJob::archiving`].
    archived_as: Option<Zxid>,
}

impl<D: Disk> SegmentRemovalJob<D> {
    /// Keeps the segments as archived files, which [`purge`](crate::purge()) removes once the oldest
    /// snapshot is at `covered` or later.
    pub fn archiving(self, covered: Zxid) -> SegmentRemovalJob<D> {
        SegmentRemovalJob { archived_as: Some(covered), ..self }
    }

    /// Removes the segments and returns how many were removed.
    ///
    /// # Errors
    /// [`Error::Io`]. Pass the result to [`Journal::end_removal`] even on error.
    pub fn perform(self) -> Result<u64, Error> {
        for number in self.from..self.to {
            let path = self.dir.join(segment_name(number));
            if let Some(covered) = self.archived_as {
                let archived = self.dir.join(super::archive::archived_name(number, covered));
                self.disk.rename(&path, &archived).at(&path)?;
                self.disk.sync_dir(&self.dir).at(&archived)?;
            } else {
                self.remove(&path)?;
            }
        }
        Ok(self.to - self.from)
    }

    fn remove(&self, path: &Path) -> Result<(), Error> {
        let file = match self.disk.open_rw(path).at_opening(path) {
            Err(error) if error.is_transient() => None, // then the space is freed all at once
            other => Some(other?),
        };
        self.disk.remove(path).at(path)?;
        // Make the removal durable before freeing the file's space. Otherwise a crash could bring
        // this segment back truncated, or bring it back while a later segment stays removed.
        self.disk.sync_dir(&self.dir).at(&self.dir)?;
        let Some(mut file) = file else { return Ok(()) };
        let mut len = file.len().at(path)?;
        while len > PIECE_SIZE {
            len -= PIECE_SIZE;
            file.set_len(len).at(path)?;
        }
        Ok(())
    }
}

impl<D: Disk> Journal<D> {
    /// Discards the entries up to the zxid `covered` or up to the last checkpoint, whichever is
    /// lower. Only whole segments are discarded. All appended records are made durable first.
    /// Returns `None` if there is nothing to remove or a removal is in progress.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`].
    pub fn compact(&mut self, covered: Zxid) -> Result<Option<SegmentRemovalJob<D>>, Error> {
        if self.is_removing {
            return Ok(None);
        }
        self.poison_on_error(Journal::sync_all)?;
        let covered = covered.min(self.state.checkpoint_zxid());
        let (from, last) = (self.oldest, self.current.number);
        let is_needed =
            |number: &u64| self.state.index.last_in(*number).is_some_and(|last| last > covered);
        let to = (from..last).find(is_needed).unwrap_or(last);
        if to == from {
            return Ok(None);
        }
        assert_eq!(self.durable, self.appended, "a checkpoint is durable before it frees segments");
        assert!(to <= self.current.number, "the current segment is never removed");
        self.state.index.forget_before(to);
        self.oldest = to;
        self.is_removing = true;
        Ok(Some(SegmentRemovalJob {
            disk: self.disk.clone(),
            dir: self.dir.clone(),
            from,
            to,
            archived_as: None,
        }))
    }

    /// Records the result of [`SegmentRemovalJob::perform`], which ends the removal.
    ///
    /// # Errors
    /// The removal's error. An error also poisons the journal, so that nothing more is written. No
    /// data is lost, and the next start finds a valid journal.
    pub fn end_removal(&mut self, result: Result<u64, Error>) -> Result<u64, Error> {
        self.is_removing = false;
        self.poison_on_error(|_| result)
    }
}
