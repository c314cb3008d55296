//! Appends to the journal. Records accumulate in one buffer. The buffer is written to the segment
//! in one call, and made durable by one sync that runs either inline or in the background.
//!
//! Invariants: a record is durable only once a sync that started after the record was written has
//! succeeded; a segment is durable to its end before the next segment gets its name; after an error
//! nothing more is ever written.

use super::format::{ALIGNMENT, PREFIX_SIZE, put_record};
use super::recover::SPARE_NAME;
use super::state::JournalState;
use super::{EngineMetadata, EntryReader, JournalOwner, Record, TornTail};
use crate::error::IoPathContext;
use crate::log::{PreallocationState, SyncJobPosition};
use crate::{Disk, DiskFile, Error, PreallocationJob, PreallocationResult, SyncJob, SyncJobResult};
use base::{Lsn, Zxid};
use std::path::PathBuf;

/// The settings of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The size of a segment in bytes. A new segment is fully preallocated if the disk has the
    /// space. A record that is longer than this gets a segment of its own.
    ///
    /// Only whole segments are removed. Large segments therefore keep more data on disk than
    /// needed, while small segments need new files more often, at a cost of several syncs each.
    pub segment_size: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options { segment_size: 64 * 1024 * 1024 }
    }
}

/// The result of a recovery.
#[allow(missing_debug_implementations)]
pub struct RecoveredJournal<D: Disk> {
    /// The journal, ready for appending.
    pub journal: Journal<D>,
    /// The tail that was truncated, if any. The caller should log it.
    pub torn: Option<TornTail>,
    /// Whether the directory was empty, and a new journal was begun.
    pub is_new: bool,
}

/// A journal that is open for appending. It can be moved to another thread.
///
/// ```text
/// records        appended, in the buffer | written to the file | synced
///                         ^appended                              ^durable
/// ```
#[derive(Debug)]
pub struct Journal<D: Disk> {
    pub(super) disk: D,
    pub(super) dir: PathBuf,
    pub(super) identity: JournalOwner,
    pub(super) options: Options,
    /// The number of the oldest segment.
    pub(super) oldest: u64,
    /// Whether old segments are being removed.
    pub(super) is_removing: bool,
    pub(super) current: CurrentSegment<D::File>,
    pub(super) state: JournalState,
    /// Records that are not written to the file yet.
    pub(super) buffer: Vec<u8>,
    pub(super) preallocation_state: PreallocationState<D::File>,
    /// The last record that was appended.
    pub(super) appended: Lsn,
    /// The last record covered by the background sync in progress, if any.
    pub(super) syncing: Option<Lsn>,
    /// The last record that is durable.
    pub(super) durable: Lsn,
    /// Whether a write or a sync has failed. After that nothing more is written.
    pub(super) failed: bool,
}

/// The segment that is being written.
#[derive(Debug)]
pub(super) struct CurrentSegment<F> {
    pub(super) number: u64,
    pub(super) file: F,
    /// A second handle to the file, for background syncs. A running sync job holds it.
    pub(super) sync_handle: Option<F>,
    pub(super) path: PathBuf,
    /// The position in the file at which the buffer will be written.
    pub(super) position: u64,
    /// The size in bytes beyond which the journal rolls over to a new segment.
    pub(super) size_max: u64,
    /// Everything before this position is durable.
    pub(super) synced: u64,
    /// The durable position recorded by the last mark.
    pub(super) marked: u64,
    /// The end of the records that repeat the retained state.
    pub(super) begin: u64,
    pub(super) salt: u32,
    pub(super) chain: u32,
}

impl<D: Disk> Journal<D> {
    /// Appends a record. It is durable once [`Journal::durable`] has reached `lsn`.
    ///
    /// # Errors
    /// [`Error::Io`] if a new segment or a large buffer could not be written; [`Error::Poisoned`].
    ///
    /// # Panics
    /// If `lsn` is not greater than the previous one, or if the record exceeds a limit. Also if the
    /// record is invalid in the current state: an entry that does not follow the last entry, a
    /// truncation or checkpoint before the current checkpoint, or a new register or text beyond the
    /// maximum number.
    pub fn append(&mut self, lsn: Lsn, record: &Record<'_>) -> Result<(), Error> {
        if self.failed {
            return Err(Error::Poisoned);
        }
        assert!(lsn > self.appended, "an lsn is never used twice");
        assert!(
            !matches!(record, Record::Mark { .. } | Record::Successor { .. }),
            "the journal writes its own"
        );
        assert!(record.is_within_limits(), "a {} beyond its limits", record.name());
        assert!(self.state.is_valid_next(record), "a {} that does not follow", record.name());
        self.poison_on_error(|journal| {
            journal.roll_if_full(record)?;
            journal.buffer_record(record);
            journal.appended = lsn;
            Ok(())
        })
    }

    /// Writes the appended records and returns a job that syncs them. Run the job in the background
    /// and pass its result to [`Journal::end_sync`]. Returns `None` if everything is already
    /// durable.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`].
    ///
    /// # Panics
    /// If a sync job is in progress.
    pub fn begin_sync(&mut self) -> Result<Option<SyncJob<D::File>>, Error> {
        assert!(self.syncing.is_none(), "one sync at a time");
        self.poison_on_error(|journal| {
            journal.write_buffer()?;
            let current = &mut journal.current;
            if current.synced == current.position {
                journal.durable = journal.appended;
                return Ok(None);
            }
            let file = match current.sync_handle.take().map_or_else(|| current.file.another(), Ok) {
                Ok(file) => file,
                // Out of file descriptors: sync inline with the existing handle.
                Err(_) => return journal.sync_all().map(|()| None),
            };
            journal.syncing = Some(journal.appended);
            let (path, serial, position) = (current.path.clone(), current.number, current.position);
            Ok(Some(SyncJob {
                file,
                written: SyncJobPosition { path, serial, position, last: None },
            }))
        })
    }

    /// Records the result of a sync job. All records up to the returned LSN are durable.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`]: records that were not yet durable must be considered
    /// lost.
    pub fn end_sync(&mut self, done: SyncJobResult<D::File>) -> Result<Lsn, Error> {
        let SyncJobResult { file, written: SyncJobPosition { path, serial, position, .. }, result } =
            done;
        self.poison_on_error(|journal| {
            result.at(&path)?;
            // The journal may have rolled over meanwhile. In that case the rollover has already
            // made the whole segment durable.
            if journal.current.number == serial {
                journal.current.synced = journal.current.synced.max(position);
                journal.current.sync_handle = Some(file);
            }
            let covered = journal.syncing.take().unwrap_or(journal.durable);
            assert!(covered <= journal.appended, "only appended records become durable");
            journal.durable = journal.durable.max(covered);
            Ok(journal.durable)
        })
    }

    /// Makes all appended records durable, with one write and one sync.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`]: records that were not yet durable must be considered
    /// lost.
    ///
    /// # Panics
    /// If a sync job is in progress.
    pub fn commit(&mut self) -> Result<Lsn, Error> {
        assert!(self.syncing.is_none(), "the sync in progress ends first");
        self.poison_on_error(Journal::sync_all)?;
        Ok(self.durable)
    }

    /// As [`Journal::commit`], but allowed while a sync job is in progress.
    ///
    /// # Errors
    /// As [`Journal::commit`].
    pub fn flush(&mut self) -> Result<(), Error> {
        self.poison_on_error(Journal::sync_all)
    }

    /// Poisons the journal, so that nothing more is written. Call this when something that the
    /// journal depends on has failed.
    pub fn fail(&mut self) {
        self.failed = true;
    }

    /// Makes everything durable and records that in a mark, so that later corruption cannot be
    /// mistaken for a torn tail. Then removes the spare file. Call this at shutdown; nothing may be
    /// appended afterwards.
    ///
    /// # Errors
    /// As [`Journal::commit`], except that an earlier failure of the journal is not reported again.
    pub fn close(&mut self) -> Result<(), Error> {
        let marked =
            if self.failed { Ok(()) } else { self.flush().and_then(|()| self.mark_durable()) };
        self.preallocation_state.discard_spare(&self.disk).and(marked)
    }

    /// Reads live entries from disk, starting at `from`; `None` if `from` is before
    /// [`Journal::first`]. Buffered records are written first.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`].
    pub fn entries(&mut self, from: Zxid) -> Result<Option<EntryReader<'_, D>>, Error> {
        self.poison_on_error(Journal::write_buffer)?;
        let is_there = from >= self.state.first_zxid();
        Ok(is_there.then(|| EntryReader::new(&self.disk, &self.dir, &self.state, from)))
    }

    /// Registers, texts and the last checkpoint, as appended.
    #[must_use]
    pub fn retained_state(&self) -> &EngineMetadata {
        &self.state.retained
    }

    /// The first entry that can be read; [`Journal::next`] if there is none.
    #[must_use]
    pub fn first(&self) -> Zxid {
        self.state.first_zxid()
    }

    /// The zxid that the next entry will get.
    #[must_use]
    pub fn next(&self) -> Zxid {
        self.state.next
    }

    /// The LSN up to which all records are durable.
    #[must_use]
    pub fn durable(&self) -> Lsn {
        self.durable
    }

    /// The last record that was appended.
    #[must_use]
    pub fn appended(&self) -> Lsn {
        self.appended
    }

    /// The size of the current segment, in bytes.
    #[must_use]
    pub fn file_size(&self) -> u64 {
        self.current.position
    }

    /// Whether any records need a sync, excluding those covered by the sync in progress.
    #[must_use]
    pub fn is_dirty(&self) -> bool {
        self.appended > self.syncing.unwrap_or(self.durable)
    }

    /// Whether a background sync is in progress.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// Whether an error has poisoned this journal.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.failed
    }

    /// The numbers of the oldest and the current segment.
    #[must_use]
    pub fn segments(&self) -> (u64, u64) {
        (self.oldest, self.current.number)
    }

    /// Returns a plan to preallocate the next segment, if that is due. Run the plan in the
    /// background and pass its result to [`Journal::finish_preallocation`]. Preallocation is
    /// optional: without it, the journal creates the segment when the segment is needed.
    pub fn plan_preallocation(&mut self) -> Option<PreallocationJob> {
        if self.failed {
            return None;
        }
        self.preallocation_state
            .plan_spare_segment(&self.dir.join(SPARE_NAME), self.options.segment_size)
    }

    /// Records the result of a plan. If the plan failed, the journal later creates the segment
    /// itself. That is slower, but otherwise harmless.
    pub fn finish_preallocation(&mut self, result: Result<PreallocationResult<D::File>, Error>) {
        self.preallocation_state.finish_spare_segment(result);
    }

    /// Runs a step, and poisons the journal if the step fails.
    pub(super) fn poison_on_error<T>(
        &mut self,
        step: impl FnOnce(&mut Journal<D>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if self.failed {
            return Err(Error::Poisoned);
        }
        let result = step(self);
        self.failed = result.is_err();
        result
    }

    /// Puts a record into the buffer.
    pub(super) fn buffer_record(&mut self, record: &Record<'_>) {
        let current = &mut self.current;
        let offset = current.position + self.buffer.len() as u64;
        let seal = (current.salt, current.chain);
        current.chain = put_record(&mut self.buffer, seal, record.kind(), |out| record.encode(out));
        self.state.apply(record, current.number, offset);
    }

    /// Begins another segment if the record would not fit into this one.
    fn roll_if_full(&mut self, record: &Record<'_>) -> Result<(), Error> {
        let size = PREFIX_SIZE as u64 + (record.size() as u64).next_multiple_of(ALIGNMENT);
        let at = self.current.position + self.buffer.len() as u64;
        if at > self.current.begin && at + size + END_SIZE > self.current.size_max {
            self.roll()?;
        }
        if self.buffer.len() >= BUFFER_SIZE_MAX { self.write_buffer() } else { Ok(()) }
    }
}

/// The space for a final mark and the successor record, in bytes.
const END_SIZE: u64 = 2 * (PREFIX_SIZE as u64 + 8);
/// When the buffer reaches this many bytes, it is written to the file so that it does not grow
/// further.
const BUFFER_SIZE_MAX: usize = 4 * 1024 * 1024;
