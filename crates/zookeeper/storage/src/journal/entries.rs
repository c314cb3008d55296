//! Reads entries starting at any zxid, for recovery and for lagging peers.

use super::format::PREFIX_SIZE;
use super::recover::segment_name;
use super::state::JournalState;
use super::window::{BufferedSegmentReader, RecordReadOutcome};
use super::{JournalRecoveryError, Record};
use crate::{CorruptionKind, Disk, Error};
use base::Zxid;
use std::path::Path;

/// Reads live entries in their order. It holds one window of a file in memory.
#[derive(Debug)]
pub struct EntryReader<'a, D: Disk> {
    disk: &'a D,
    dir: &'a Path,
    state: &'a JournalState,
    /// The zxid of the next entry that it returns.
    at: Zxid,
    cursor: Option<EntryCursor<D::File>>,
}

/// The position of the next entry.
#[derive(Debug)]
struct EntryCursor<F> {
    window: BufferedSegmentReader<F>,
    offset: u64,
    /// The last entry of the run.
    last: Zxid,
}

impl<'a, D: Disk> EntryReader<'a, D> {
    pub(super) fn new(
        disk: &'a D,
        dir: &'a Path,
        state: &'a JournalState,
        from: Zxid,
    ) -> EntryReader<'a, D> {
        EntryReader { disk, dir, state, at: from, cursor: None }
    }

    /// The next entry; `None` after the last.
    ///
    /// # Errors
    /// [`Error::Io`]; [`JournalRecoveryError::Corrupt`] if the entry has become corrupt on disk.
    pub fn next_entry(&mut self) -> Result<Option<(Zxid, &[u8])>, Error> {
        if self.at >= self.state.next {
            return Ok(None);
        }
        let cursor = self.cursor.take().filter(|cursor| self.at <= cursor.last);
        let cursor = match cursor {
            Some(cursor) => cursor,
            None => self.seek()?,
        };
        let cursor = self.cursor.insert(cursor);
        let (at, len) = cursor.advance_to(self.at)?;
        self.at = self.at.next();
        let bytes = cursor.window.bytes_at(at + ENTRY_AT as u64, len)?;
        Ok(Some((Zxid(self.at.0 - 1), bytes)))
    }

    fn seek(&self) -> Result<EntryCursor<D::File>, Error> {
        let found = self.state.index.find(self.at);
        let (run, point) = found.expect("runs leave no gap from the first entry to the last");
        let path = self.dir.join(segment_name(run.segment));
        let window = BufferedSegmentReader::open(self.disk, &path)?.0;
        Ok(EntryCursor { window, offset: point.offset, last: run.last })
    }
}

impl<F: crate::DiskFile> EntryCursor<F> {
    /// Advances to the entry with this zxid. Returns the offset of its record and the entry's
    /// length in bytes.
    fn advance_to(&mut self, wanted: Zxid) -> Result<(u64, usize), Error> {
        loop {
            let offset = self.offset;
            let corruption_kind = match self.window.read_record_at(offset)? {
                RecordReadOutcome::Record { record, prefix } => {
                    self.offset += prefix.record_size();
                    match record {
                        Record::Entry { at, bytes } if at == wanted => {
                            return Ok((offset, bytes.len()));
                        }
                        Record::Entry { at, .. } if at > wanted => CorruptionKind::Missing,
                        Record::Entry { .. }
                        | Record::Truncate { .. }
                        | Record::Register { .. }
                        | Record::Text { .. }
                        | Record::Checkpoint { .. }
                        | Record::Mark { .. }
                        | Record::Successor { .. } => continue,
                    }
                }
                RecordReadOutcome::Undecodable => CorruptionKind::Malformed,
                RecordReadOutcome::End => CorruptionKind::Missing,
                RecordReadOutcome::Damaged(corruption_kind) => corruption_kind,
            };
            let (path, after) = (self.window.path.clone(), Some(Zxid(wanted.0 - 1)));
            return Err(JournalRecoveryError::Corrupt {
                path,
                offset,
                damage: corruption_kind,
                after,
            }
            .into());
        }
    }
}

/// The offset of an entry's bytes within its record, after the frame and the zxid.
const ENTRY_AT: usize = PREFIX_SIZE + 8;
