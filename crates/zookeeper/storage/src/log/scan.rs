//! Reads one log file record by record, and reports why reading stopped.
//!
//! Reads go through a window of about one mebibyte. A length field is checked against the file size
//! before the window grows to hold the record.

use super::{HEADER_SIZE, PREFIX_SIZE, TRAILER, record_checksum};
use crate::disk::read_fully;
use crate::error::IoPathContext;
use crate::{CorruptionKind, Disk, DiskFile, Error};
use jute::{Decode, Reader};
use std::ops::Range;
use std::path::PathBuf;
use wire::{FileHeader, TxnHeader};

/// A file that is being read.
#[derive(Debug)]
pub(super) struct LogFileScanner<F> {
    pub(super) file: F,
    pub(super) path: PathBuf,
    /// The file's length when it was opened. This value is not updated if the writer later appends
    /// data or trims the padding.
    pub(super) len: u64,
    /// The durable mark; zero for none.
    pub(super) mark: u64,
    /// Longest payload that is accepted, in bytes.
    record_size_max: usize,
    window: Vec<u8>,
    /// The position of the window's first byte in the file.
    window_at: u64,
    /// How many bytes of the window have been consumed.
    done: usize,
}

/// The result of reading at the current position.
#[derive(Debug)]
pub(super) enum RecordScanResult {
    /// A valid record, with its header and the position of its payload in the window.
    Record { header: TxnHeader, payload: Range<usize>, offset: u64 },
    /// The end of the file, or zeros.
    End,
    /// Bytes that are not a valid record.
    Bad(CorruptionKind),
}

/// The classification of a file by its first bytes.
#[derive(Debug)]
pub(super) enum LogHeaderCheck<F> {
    /// A log.
    Log(LogFileScanner<F>),
    /// Too short for a header.
    Short,
    /// The magic number is not that of a log. `all_zeros` is true if the file contains only zeros.
    NoLog { all_zeros: bool },
}

impl<F: DiskFile> LogFileScanner<F> {
    pub(super) fn open<D: Disk<File = F>>(
        disk: &D,
        path: PathBuf,
        record_size_max: usize,
    ) -> Result<LogHeaderCheck<F>, Error> {
        let file = disk.open(&path).at(&path)?;
        let len = file.len().at(&path)?;
        if len < HEADER_SIZE {
            return Ok(LogHeaderCheck::Short);
        }
        let mut scanner = LogFileScanner {
            file,
            path,
            len,
            mark: 0,
            record_size_max,
            window: Vec::new(),
            window_at: 0,
            done: 0,
        };
        scanner.fill_window(HEADER_SIZE as usize)?;
        let mut reader = Reader::new(&scanner.window);
        match FileHeader::decode(&mut reader) {
            Ok(header) if header.magic == FileHeader::LOG_MAGIC => {
                // A mark of zero guarantees nothing. The same goes for any other value that another
                // implementation may have written in this field.
                scanner.mark = u64::try_from(header.dbid).unwrap_or(0);
                scanner.done = HEADER_SIZE as usize;
                Ok(LogHeaderCheck::Log(scanner))
            }
            Ok(_) | Err(_) => Ok(LogHeaderCheck::NoLog { all_zeros: scanner.rest_is_zero()? }),
        }
    }

    /// The file offset of the next unread byte.
    pub(super) fn position(&self) -> u64 {
        self.window_at + self.done as u64
    }

    /// Whether the current position was once durable. If so, invalid data there cannot be a torn
    /// write. The mark is ignored if it lies beyond the end of the file, because that means that an
    /// implementation that does not use marks has truncated the file deliberately.
    pub(super) fn is_before_durable_mark(&self) -> bool {
        self.position() < self.mark && self.mark <= self.len
    }

    /// Seeks to the durable mark, which is a record boundary. Returns false if there is no mark or
    /// it lies outside the file.
    pub(super) fn skip_to_durable_mark(&mut self) -> bool {
        let is_there = self.mark >= HEADER_SIZE && self.mark <= self.len;
        if is_there {
            self.window.clear();
            (self.window_at, self.done) = (self.mark, 0);
        }
        is_there
    }

    pub(super) fn payload(&self, range: Range<usize>) -> &[u8] {
        &self.window[range]
    }

    /// Reads at the current position, and advances if there is a valid record.
    pub(super) fn scan_record(&mut self) -> Result<RecordScanResult, Error> {
        let offset = self.position();
        let left = self.len - offset;
        if left < PREFIX_SIZE as u64 {
            let all_zeros = self.rest_is_zero()?;
            return Ok(if all_zeros {
                RecordScanResult::End
            } else {
                RecordScanResult::Bad(CorruptionKind::Missing)
            });
        }
        self.fill_window(PREFIX_SIZE)?;
        let prefix = &self.window[self.done..self.done + PREFIX_SIZE];
        let (checksum, len) = parse_prefix(prefix);
        if len == 0 {
            let all_zeros = checksum == 0 && self.rest_is_zero()?;
            return Ok(if all_zeros {
                RecordScanResult::End
            } else {
                RecordScanResult::Bad(CorruptionKind::Missing)
            });
        }
        let Ok(len) = usize::try_from(len) else {
            return Ok(RecordScanResult::Bad(CorruptionKind::Length));
        };
        if record_size(len) > left {
            return Ok(RecordScanResult::Bad(CorruptionKind::Missing));
        }
        if len > self.record_size_max {
            return self.handle_oversized_record(offset, checksum, len);
        }
        self.fill_window(PREFIX_SIZE + len + 1)?;
        self.verify_record(offset, checksum, len)
    }

    fn verify_record(
        &mut self,
        offset: u64,
        checksum: u64,
        len: usize,
    ) -> Result<RecordScanResult, Error> {
        let start = self.done + PREFIX_SIZE;
        let payload = start..start + len;
        if self.window[payload.end] != TRAILER {
            return Ok(RecordScanResult::Bad(CorruptionKind::Trailer));
        }
        let bytes = &self.window[payload.clone()];
        if record_checksum(bytes) != checksum {
            return Ok(RecordScanResult::Bad(CorruptionKind::Checksum));
        }
        let Ok(header) = TxnHeader::decode(&mut Reader::new(bytes)) else {
            return Ok(RecordScanResult::Bad(CorruptionKind::Malformed));
        };
        self.done = payload.end + 1;
        Ok(RecordScanResult::Record { header, payload, offset })
    }

    /// Handles a record whose length exceeds the limit. If the record is otherwise valid, then the
    /// file is not corrupt: the configured limit is just too low.
    fn handle_oversized_record(
        &self,
        offset: u64,
        checksum: u64,
        len: usize,
    ) -> Result<RecordScanResult, Error> {
        if self.is_intact(offset, checksum, len)? {
            let (path, limit) = (self.path.clone(), self.record_size_max);
            return Err(Error::RecordTooLong { path, offset, len: len as u64, limit });
        }
        Ok(RecordScanResult::Bad(CorruptionKind::Length))
    }

    /// Whether the record at `offset`, whose payload has `len` bytes, has its trailer and this
    /// checksum. The payload is read in chunks.
    pub(super) fn is_intact(&self, offset: u64, checksum: u64, len: usize) -> Result<bool, Error> {
        let start = offset + PREFIX_SIZE as u64;
        let end = start + len as u64;
        let mut last = [0];
        if self.file.read_at(end, &mut last).at(&self.path)? != 1 || last != [TRAILER] {
            return Ok(false);
        }
        let mut adler = simd_adler32::Adler32::new();
        self.for_each_chunk(start, end, |chunk| {
            adler.write(chunk);
            true
        })?;
        Ok(u64::from(adler.finish()) == checksum)
    }

    pub(super) fn rest_is_zero(&self) -> Result<bool, Error> {
        let mut all_zeros = true;
        self.for_each_chunk(self.position(), self.len, |chunk| {
            all_zeros = is_zero(chunk);
            all_zeros
        })?;
        Ok(all_zeros)
    }

    /// Calls `visit` with successive chunks of the range until it returns false.
    fn for_each_chunk(
        &self,
        start: u64,
        end: u64,
        mut visit: impl FnMut(&[u8]) -> bool,
    ) -> Result<(), Error> {
        let mut at = start;
        let mut chunk = vec![0; end.saturating_sub(start).min(CHUNK_SIZE as u64) as usize];
        while at < end {
            let size = (end - at).min(chunk.len() as u64) as usize;
            let read = self.file.read_at(at, &mut chunk[..size]).at(&self.path)?;
            if read == 0 || !visit(&chunk[..read]) {
                break;
            }
            at += read as u64;
        }
        Ok(())
    }

    /// Fills the window with `size` bytes from the current position. The caller has checked that
    /// the file is long enough.
    fn fill_window(&mut self, size: usize) -> Result<(), Error> {
        if self.window.len() - self.done >= size {
            return Ok(());
        }
        self.window.drain(..self.done);
        self.window_at += self.done as u64;
        self.done = 0;
        let left = (self.len - self.window_at).min(size.max(CHUNK_SIZE) as u64) as usize;
        let have = self.window.len();
        self.window.resize(left, 0);
        // The read is short if the writer closed and trimmed the file meanwhile. The removed bytes
        // were zeros, like the rest of the window.
        let at = self.window_at + have as u64;
        read_fully(&self.file, at, &mut self.window[have..]).at(&self.path)?;
        Ok(())
    }
}

/// Parses a record's checksum and length.
pub(super) fn parse_prefix(prefix: &[u8]) -> (u64, i32) {
    let mut reader = Reader::new(prefix);
    let checksum = reader.long().expect("the caller has 12 bytes") as u64;
    (checksum, reader.int().expect("the caller has 12 bytes"))
}

/// The size in the file of a record with a payload of this size.
pub(super) fn record_size(payload: usize) -> u64 {
    (PREFIX_SIZE + payload + 1) as u64
}

pub(super) fn is_zero(bytes: &[u8]) -> bool {
    let (words, rest) = bytes.as_chunks::<64>();
    rest.iter().all(|byte| *byte == 0) && words.iter().all(|word| word == &[0; 64])
}

/// How much is read at a time, in bytes.
pub(super) const CHUNK_SIZE: usize = 1024 * 1024;
