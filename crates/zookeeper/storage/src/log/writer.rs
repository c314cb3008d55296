//! Appends to the log. Records accumulate in one buffer. The buffer is written to the file in one
//! call, and made durable by one sync.
//!
//! The thread that writes the log owns the [`TxnLog`]. The log can be moved to a dedicated thread.
//! The steps are separate so that the caller can batch them: it calls [`TxnLog::append`] and
//! [`TxnLog::flush`] as requests arrive, and [`TxnLog::sync`] once for all those requests.
//!
//! Invariants: a file's name and header are durable before its first record is written; at a
//! rollover, the old file is durable before the next is started; after an error nothing more is
//! ever written. Reaching the open file limit does not count as such an error: the records stay
//! buffered until a file can be opened.

use super::current::CurrentLogFile;
use super::preallocation::{PreallocatedFile, PreallocationState, make_spare};
use super::{HEADER_SIZE, PREFIX_SIZE, TRAILER, record_checksum};
use crate::error::IoPathContext;
use crate::names::{BEGUN_LOG_NAME, log_name};
use crate::{DataDirs, Disk, DiskFile, Error, log_marker};
use base::Zxid;
use jute::Encode;
use std::path::PathBuf;
use wire::FileHeader;

/// The settings of a transaction log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// How many bytes of a file are preallocated at a time (`zookeeper.preAllocSize`, which is in
    /// KiB); 0 disables preallocation. Preallocation makes syncs faster, because the file length
    /// does not change.
    pub preallocation: u64,
    /// The file size above which the log rolls over after a sync (`zookeeper.txnLogSizeLimitInKb`),
    /// in bytes including padding. By default there is no limit, and the log rolls over only at
    /// snapshots.
    pub size_limit: Option<u64>,
    /// Whether a sync actually calls fsync (`zookeeper.forceSync`). If not, a power failure can
    /// lose acknowledged writes.
    pub force_sync: bool,
    /// Whether the durable mark is maintained. Without the mark, a batch torn by a crash may be
    /// mistaken for corruption, in which case the server refuses to start.
    pub durable_mark: bool,
}

impl Default for LogOptions {
    fn default() -> Self {
        let preallocation = 64 * 1024 * 1024;
        LogOptions { preallocation, size_limit: None, force_sync: true, durable_mark: true }
    }
}

/// Writes the transaction logs of one directory.
#[derive(Debug)]
pub struct TxnLog<D: Disk> {
    pub(crate) disk: D,
    pub(super) dir: PathBuf,
    /// The directories of the server whose log this is; `None` for a copy of records.
    server_dirs: Option<DataDirs>,
    /// Whether the marker is known to be durable.
    is_marked: bool,
    pub(super) options: LogOptions,
    pub(super) current: Option<CurrentLogFile<D::File>>,
    pub(super) preallocation_state: PreallocationState<D::File>,
    /// The first zxid of a file that has not been created yet.
    next_file_zxid: Option<Zxid>,
    /// Records that are not written to the file yet.
    buffer: Vec<u8>,
    /// The number of records in `buffer`.
    buffered: u64,
    last_appended: Option<Zxid>,
    last_synced: Option<Zxid>,
    /// How many files this log has started.
    files: u64,
    /// How many of those files were started before the last truncation.
    cut_files: u64,
    pub(super) failed: bool,
}

impl<D: Disk> TxnLog<D> {
    /// Creates a log in `dir`, which must exist. No file is touched before the first record, and
    /// existing files are never appended to.
    pub fn new(disk: D, dir: impl Into<PathBuf>, options: LogOptions) -> TxnLog<D> {
        TxnLog {
            disk,
            dir: dir.into(),
            server_dirs: None,
            is_marked: false,
            options,
            current: None,
            preallocation_state: PreallocationState::default(),
            next_file_zxid: None,
            buffer: Vec::new(),
            buffered: 0,
            last_appended: None,
            last_synced: None,
            files: 0,
            cut_files: 0,
            failed: false,
        }
    }

    /// Like [`TxnLog::new`], for a server's own log. Before the first record, it records beside the
    /// snapshots that it exists: see [`check_log_exists`](crate::check_log_exists).
    pub fn of_server(disk: D, dirs: &DataDirs, options: LogOptions) -> TxnLog<D> {
        TxnLog { server_dirs: Some(dirs.clone()), ..TxnLog::new(disk, dirs.logs(), options) }
    }

    /// Appends a record. `payload` consists of a header, a body and an optional digest, and must
    /// not be empty.
    ///
    /// # Errors
    /// [`Error::Io`] if a large buffer could not be written; [`Error::Poisoned`].
    pub fn append(&mut self, zxid: Zxid, payload: &[u8]) -> Result<(), Error> {
        self.append_with(zxid, |out| out.extend_from_slice(payload))
    }

    /// Appends a record whose payload `encode` writes directly into the buffer, avoiding a copy.
    ///
    /// # Errors
    /// As [`TxnLog::append`].
    ///
    /// # Panics
    /// If `encode` appends nothing or more than 2 GiB.
    pub(crate) fn append_with(
        &mut self,
        zxid: Zxid,
        encode: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), Error> {
        self.poison_on_error(|log| log.begin_record(zxid))?;
        let start = self.buffer.len();
        self.buffer.extend_from_slice(&[0; PREFIX_SIZE]);
        let payload_at = self.buffer.len();
        encode(&mut self.buffer);
        let payload = &self.buffer[payload_at..];
        assert!(!payload.is_empty(), "an empty record would read as padding");
        let len = i32::try_from(payload.len()).expect("requests are bounded far below 2 GiB");
        let checksum = record_checksum(payload);
        self.buffer[start..start + 8].copy_from_slice(&checksum.to_be_bytes());
        self.buffer[start + 8..payload_at].copy_from_slice(&len.to_be_bytes());
        self.buffer.push(TRAILER);
        self.buffered += 1;
        self.last_appended = Some(zxid);
        Ok(())
    }

    /// Writes the buffered records in a single call, without syncing them.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`]; [`Error::NoFiles`], which can be retried.
    pub fn flush(&mut self) -> Result<(), Error> {
        self.poison_on_error(TxnLog::write_buffer)
    }

    /// Makes the flushed records durable. If there is a size limit, the log may also roll over.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`]: records that were not yet durable must be considered
    /// lost.
    pub fn sync(&mut self) -> Result<(), Error> {
        self.poison_on_error(|log| {
            log.sync_current()?;
            log.roll_if_large()
        })
    }

    pub(super) fn roll_if_large(&mut self) -> Result<(), Error> {
        match (self.options.size_limit, &self.current) {
            (Some(limit), Some(current)) if current.allocated > limit => {
                self.write_buffer()?;
                self.close_current()
            }
            _ => Ok(()),
        }
    }

    /// Records that a sync of the file with the number `serial` has made all records up to `last`
    /// durable.
    pub(super) fn record_synced(&mut self, serial: u64, last: Option<Zxid>) {
        if serial > self.cut_files {
            self.last_synced = self.last_synced.max(last);
        }
    }

    /// Flushes and syncs: when it returns, every record appended is durable.
    ///
    /// # Errors
    /// As [`TxnLog::flush`].
    pub fn commit(&mut self) -> Result<(), Error> {
        self.flush()?;
        self.sync()
    }

    /// Syncs and closes the current file. The next record starts a new file.
    ///
    /// # Errors
    /// As [`TxnLog::flush`].
    pub fn roll(&mut self) -> Result<(), Error> {
        self.poison_on_error(|log| {
            log.write_buffer()?;
            log.close_current()
        })
    }

    /// Forgets the records appended after `to`, so that they are never reported as durable.
    pub(crate) fn forget_after(&mut self, to: Zxid) {
        self.cut_files = self.files;
        // The marker was removed if no log file is left.
        self.is_marked = false;
        self.last_appended = self.last_appended.min(Some(to));
        self.last_synced = self.last_synced.min(Some(to));
    }

    /// Closes the current file like [`TxnLog::roll`], and removes the spare. Call this at shutdown;
    /// nothing may be written afterwards.
    ///
    /// # Errors
    /// [`Error::Io`]. No data is lost: the next start finishes the cleanup.
    pub fn close(&mut self) -> Result<(), Error> {
        let rolled = if self.failed { Ok(()) } else { self.roll() };
        self.preallocation_state.discard_spare(&self.disk).and(rolled)
    }

    /// The last record that was appended by this process.
    #[must_use]
    pub fn last_appended(&self) -> Option<Zxid> {
        self.last_appended
    }

    /// The last durable record among those appended by this process.
    #[must_use]
    pub fn last_synced(&self) -> Option<Zxid> {
        self.last_synced
    }

    /// Bytes that await a flush.
    #[must_use]
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Size of the current file with its padding, in bytes; 0 if there is none.
    #[must_use]
    pub fn file_size(&self) -> u64 {
        self.current.as_ref().map_or(0, |current| current.allocated)
    }

    /// Poisons the log, so that nothing more is written. Call this when something that the log
    /// depends on has failed.
    pub fn fail(&mut self) {
        self.failed = true;
    }

    /// Whether an error has poisoned this log.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.failed
    }

    /// Runs a step, and poisons the log if the step fails for any reason other than the open file
    /// limit.
    pub(crate) fn poison_on_error<T>(
        &mut self,
        step: impl FnOnce(&mut TxnLog<D>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if self.failed {
            return Err(Error::Poisoned);
        }
        let result = step(self);
        self.failed = result.as_ref().is_err_and(|error| !error.is_transient());
        result
    }

    fn begin_record(&mut self, zxid: Zxid) -> Result<(), Error> {
        if self.current.is_none() && self.next_file_zxid.is_none() {
            self.next_file_zxid = Some(zxid);
        }
        if self.buffer.len() < BUFFER_SIZE_MAX {
            return Ok(());
        }
        match self.write_buffer() {
            Err(error) if error.is_transient() => Ok(()), // the next commit reports it
            other => other,
        }
    }

    /// Creates the file whose first record will have the zxid `first`. An existing file of that
    /// name is replaced. That file cannot hold a record: if it did, `first` would not be the next
    /// zxid. The new file gets its name only once it has a header, because ZooKeeper refuses a
    /// directory with a headerless log.
    fn create_file(&mut self, first: Zxid) -> Result<CurrentLogFile<D::File>, Error> {
        let path = self.dir.join(log_name(first));
        let LogOptions { preallocation, force_sync, durable_mark, .. } = self.options;
        let mut spare = match self.preallocation_state.take_spare() {
            Some(spare) => spare,
            None => {
                let unnamed = self.dir.join(BEGUN_LOG_NAME);
                let size = padded_size(HEADER_SIZE, HEADER_SIZE, preallocation);
                make_spare(
                    &self.disk,
                    unnamed,
                    size,
                    &encode_file_header(durable_mark),
                    force_sync,
                )?
            }
        };
        self.disk.rename(&spare.path, &path).at(&path)?;
        spare.path.clone_from(&path);
        if force_sync && let Err(error) = self.disk.sync_dir(&self.dir).at_opening(&self.dir) {
            // The file is already renamed. It is used as soon as the directory can be opened and
            // synced.
            self.preallocation_state.put_back_spare(spare);
            return Err(error);
        }
        let PreallocatedFile { file, size, .. } = spare;
        self.files += 1;
        Ok(CurrentLogFile::from_new_file(
            (self.files, file, path),
            size,
            preallocation,
            durable_mark,
        ))
    }

    fn write_buffer(&mut self) -> Result<(), Error> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        if let Some(first) = self.next_file_zxid {
            self.current = Some(self.create_file(first)?);
            self.next_file_zxid = None;
        }
        let Some(current) = &mut self.current else { return Ok(()) };
        if !self.is_marked {
            if let Some(dirs) = &self.server_dirs {
                log_marker::write_marker(&self.disk, dirs)?;
            }
            self.is_marked = true;
        }
        assert!(current.synced <= current.position, "synced records are never overwritten");
        let end = current.position + self.buffer.len() as u64;
        current.extend_padding(&self.disk, end, self.options.preallocation)?;
        if self.options.durable_mark {
            current.advance_durable_mark(self.buffered)?;
        }
        current.file.write_at(current.position, &self.buffer).at(&current.path)?;
        current.position = end;
        current.allocated = current.allocated.max(end);
        current.reserved = current.reserved.max(end);
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_SIZE_KEPT);
        self.buffered = 0;
        Ok(())
    }

    pub(super) fn sync_current(&mut self) -> Result<(), Error> {
        let Some(current) = &mut self.current else { return Ok(()) };
        if current.synced < current.position {
            if self.options.force_sync {
                current.file.sync_data().at(&current.path)?;
            }
            current.synced = current.position;
        }
        if self.buffer.is_empty() {
            self.last_synced = self.last_appended;
        }
        Ok(())
    }

    /// Syncs and closes the current file. The file must be durable before the next one is started,
    /// because a gap between the two would be indistinguishable from a lost file.
    fn close_current(&mut self) -> Result<(), Error> {
        self.sync_current()?;
        if let Some(current) = self.current.take() {
            assert_eq!(current.synced, current.position, "a log is durable before the next begins");
            current.close(self.options.durable_mark && self.options.force_sync)?;
        }
        Ok(())
    }
}

/// Encodes a file header. With `durable_mark` the mark is set to the end of the header; otherwise
/// it is zero.
pub(super) fn encode_file_header(durable_mark: bool) -> Vec<u8> {
    let dbid = if durable_mark { HEADER_SIZE as i64 } else { 0 };
    let mut header = Vec::new();
    FileHeader { dbid, ..FileHeader::LOG }.encode(&mut header);
    header
}

/// The size to which ZooKeeper pads a file of `size` bytes before it writes at `position`. The file
/// grows by `step` bytes at a time; a `step` of 0 means no padding. With the default step, a new
/// file is padded to 64 MiB + 16 bytes.
#[must_use]
pub(crate) fn padded_size(position: u64, size: u64, step: u64) -> u64 {
    if step == 0 || position + PADDING_MARGIN < size {
        return size;
    }
    if position > size {
        let size = position + step;
        return size - size % step;
    }
    size + step
}

/// A file is extended when less padding than this remains, in bytes, as in ZooKeeper.
const PADDING_MARGIN: u64 = 4096;
/// When the buffer reaches this many bytes, it is written to the file so that it does not grow
/// further.
const BUFFER_SIZE_MAX: usize = 4 * 1024 * 1024;
/// Capacity that the buffer keeps between writes, in bytes.
const BUFFER_SIZE_KEPT: usize = 1024 * 1024;
