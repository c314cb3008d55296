//! Reads a segment through a buffered window, one record at a time, verifying each checksum before
//! decoding.

use super::format::{ALIGNMENT, PREFIX_SIZE, RecordPrefix, checksum, read_be_u64};
use super::header::HEADER_SIZE;
use super::record::MARK;
use super::{Record, SegmentHeader};
use crate::disk::read_fully;
use crate::error::IoPathContext;
use crate::{CorruptionKind, Disk, DiskFile, Error};
use std::io;
use std::path::{Path, PathBuf};

/// An open segment, part of which is buffered in memory.
#[derive(Debug)]
pub(super) struct BufferedSegmentReader<F> {
    pub(super) path: PathBuf,
    file: F,
    pub(super) len: u64,
    /// The header's checksum, which seeds the checksums of all records.
    pub(super) salt: u32,
    buffer: Vec<u8>,
    /// The position of the buffer's first byte in the file.
    start: u64,
}

/// The result of reading at a position.
#[derive(Debug)]
pub(super) enum RecordReadOutcome<'a> {
    /// A whole record.
    Record { record: Record<'a>, prefix: RecordPrefix },
    /// A complete record that has a valid checksum, but a payload that cannot be decoded.
    Undecodable,
    /// Zeros or the end of the file.
    End,
    /// Anything else.
    Damaged(CorruptionKind),
}

/// A summary of the bytes after the last valid record. It is used to tell whether those bytes are a
/// torn write or corrupted durable records. Only a torn write may be truncated.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TailScanResult {
    /// The highest durable offset recorded by a mark in these bytes; 0 if there is no mark.
    pub(super) durable: u64,
    /// The offset after the last non-zero byte; 0 if all bytes are zero.
    pub(super) end: u64,
}

impl<F: DiskFile> BufferedSegmentReader<F> {
    /// Opens a segment and reads its header.
    ///
    /// # Errors
    /// [`Error::Io`]; the errors of [`SegmentHeader::decode`].
    pub(super) fn open<D: Disk<File = F>>(
        disk: &D,
        path: &Path,
    ) -> Result<(BufferedSegmentReader<F>, SegmentHeader), Error> {
        let file = disk.open(path).at(path)?;
        let len = file.len().at(path)?;
        let (buffer, path) = (Vec::new(), path.to_owned());
        let mut window = BufferedSegmentReader { path, file, len, salt: 0, buffer, start: 0 };
        window.load_buffer(0, len.min(HEADER_SIZE) as usize)?;
        let (header, salt) = SegmentHeader::decode(&window.path, &window.buffer)?;
        window.salt = salt;
        Ok((window, header))
    }

    /// Reads the record at `offset`. The caller must check the chain.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub(super) fn read_record_at(&mut self, offset: u64) -> Result<RecordReadOutcome<'_>, Error> {
        let left = self.len.saturating_sub(offset);
        if left < PREFIX_SIZE as u64 {
            return Ok(RecordReadOutcome::End);
        }
        let salt = self.salt;
        let prefix = match RecordPrefix::parse(self.bytes_at(offset, PREFIX_SIZE)?) {
            Ok(Some(prefix)) => prefix,
            Ok(None) => return Ok(RecordReadOutcome::End),
            Err(corruption_kind) => return Ok(RecordReadOutcome::Damaged(corruption_kind)),
        };
        if prefix.record_size() > left {
            return Ok(RecordReadOutcome::Damaged(CorruptionKind::Length));
        }
        // The untrusted length was checked against the file size above, which bounds this read.
        let bytes = self.bytes_at(offset, prefix.record_size() as usize)?;
        if checksum(salt, bytes) != prefix.checksum {
            return Ok(RecordReadOutcome::Damaged(CorruptionKind::Checksum));
        }
        let payload = &bytes[PREFIX_SIZE..PREFIX_SIZE + prefix.len as usize];
        Ok(match Record::decode(prefix.kind, payload) {
            Some(record) => RecordReadOutcome::Record { record, prefix },
            None => RecordReadOutcome::Undecodable,
        })
    }

    /// Scans from `offset` to the end of the file for marks and non-zero bytes.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub(super) fn scan_trailing_bytes(&mut self, offset: u64) -> Result<TailScanResult, Error> {
        let mut behind = TailScanResult::default();
        let mut at = offset;
        while at < self.len {
            let size = (self.len - at).min(WINDOW_SIZE as u64) as usize;
            let salt = self.salt;
            let bytes = self.bytes_at(at, size)?;
            if let Some(last) = last_nonzero_byte(bytes) {
                behind.end = at + last as u64 + 1;
                for start in (0..size.saturating_sub(MARK_SIZE - 1)).step_by(ALIGNMENT as usize) {
                    let mark = parse_durable_mark(salt, &bytes[start..start + MARK_SIZE]);
                    behind.durable = behind.durable.max(mark.unwrap_or(0));
                }
            }
            if size < WINDOW_SIZE {
                break;
            }
            // A mark may straddle two windows.
            at += (size - MARK_SIZE + ALIGNMENT as usize) as u64;
        }
        Ok(behind)
    }

    /// Returns `size` bytes at `offset`. The range must lie within the file.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub(super) fn bytes_at(&mut self, offset: u64, size: usize) -> Result<&[u8], Error> {
        let end = self.start + self.buffer.len() as u64;
        if offset < self.start || offset + size as u64 > end {
            let available = self.len.saturating_sub(offset);
            self.load_buffer(offset, (size.max(WINDOW_SIZE) as u64).min(available) as usize)?;
        }
        let start = (offset - self.start) as usize;
        Ok(&self.buffer[start..start + size])
    }

    fn load_buffer(&mut self, offset: u64, size: usize) -> Result<(), Error> {
        self.buffer.resize(size, 0);
        self.start = offset;
        if read_fully(&self.file, offset, &mut self.buffer).at(&self.path)? < size {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof)).at(&self.path);
        }
        Ok(())
    }
}

/// Returns the durable offset if these bytes are a valid mark.
fn parse_durable_mark(salt: u32, bytes: &[u8]) -> Option<u64> {
    let is_one = bytes[..5] == [0, 0, 0, 8, MARK];
    let prefix =
        if is_one { RecordPrefix::parse(&bytes[..PREFIX_SIZE]).ok()?? } else { return None };
    (checksum(salt, bytes) == prefix.checksum).then(|| read_be_u64(&bytes[PREFIX_SIZE..]))
}

/// A mark's length in bytes.
const MARK_SIZE: usize = PREFIX_SIZE + 8;
/// How much is read at a time, in bytes; a multiple of the alignment.
const WINDOW_SIZE: usize = 256 * 1024;

/// Finds the last non-zero byte. Most of a segment is zeros, so they are skipped in blocks, with
/// one comparison per block.
fn last_nonzero_byte(bytes: &[u8]) -> Option<usize> {
    let mut blocks = bytes.chunks(ZEROS.len()).enumerate().rev();
    let (number, block) = blocks.find(|(_, block)| **block != ZEROS[..block.len()])?;
    let last = block.iter().rposition(|byte| *byte != 0)?;
    Some(number * ZEROS.len() + last)
}

const ZEROS: [u8; 4096] = [0; 4096];

#[cfg(test)]
mod tests {
    use super::{ZEROS, last_nonzero_byte};

    #[test]
    fn the_last_byte_that_is_not_zero_is_found_in_every_block() {
        for len in [1, ZEROS.len() - 1, ZEROS.len(), ZEROS.len() + 1, 3 * ZEROS.len()] {
            let mut bytes = vec![0; len];
            assert_eq!(last_nonzero_byte(&bytes), None);
            for at in [0, len / 2, len - 1] {
                bytes[at] = 1;
                assert_eq!(last_nonzero_byte(&bytes), Some(at), "of {len}");
            }
        }
    }
}
