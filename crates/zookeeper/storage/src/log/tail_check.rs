//! Examines the bytes after an invalid record, to distinguish a torn tail from corruption.
//!
//! A crash can tear only unsynced data. So if an intact record follows an invalid one, there are
//! two explanations: both records belong to the same unsynced batch, or the invalid record was
//! corrupted after it was acknowledged. The durable mark shows which explanation is right. Without
//! a mark, corruption is assumed.

use super::PREFIX_SIZE;
use super::scan::{CHUNK_SIZE, LogFileScanner, is_zero, parse_prefix, record_size};
use crate::error::IoPathContext;
use crate::{DiskFile, Error};
use wire::TxnHeader;

impl<F: DiskFile> LogFileScanner<F> {
    /// Whether an intact record begins anywhere after the current position.
    pub(super) fn has_later_record(&self) -> Result<bool, Error> {
        let mut at = self.position() + 1;
        let mut chunk = vec![0; CHUNK_SIZE.min(self.len as usize)];
        while at + PREFIX_SIZE as u64 <= self.len {
            let size = (self.len - at).min(chunk.len() as u64) as usize;
            let read = self.file.read_at(at, &mut chunk[..size]).at(&self.path)?;
            if read < PREFIX_SIZE {
                break;
            }
            if self.has_record_in(&chunk[..read], at)? {
                return Ok(true);
            }
            // A prefix may straddle two chunks.
            at += (read - PREFIX_SIZE + 1) as u64;
        }
        Ok(false)
    }

    fn has_record_in(&self, chunk: &[u8], chunk_at: u64) -> Result<bool, Error> {
        if is_zero(chunk) {
            return Ok(false);
        }
        for (start, prefix) in chunk.windows(PREFIX_SIZE).enumerate() {
            // The checksum's upper half is zero, its lower half is not.
            if prefix[..4] == [0; 4]
                && prefix[4..8] != [0; 4]
                && self.is_record(prefix, chunk_at + start as u64)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_record(&self, prefix: &[u8], offset: u64) -> Result<bool, Error> {
        let (checksum, len) = parse_prefix(prefix);
        let Ok(len) = usize::try_from(len) else { return Ok(false) };
        if len < TxnHeader::SIZE || record_size(len) > self.len - offset {
            return Ok(false);
        }
        self.is_intact(offset, checksum, len)
    }
}
