//! Reads the records of a directory's logs in order, starting at a zxid.
//!
//! As in ZooKeeper, the reader starts with the last file whose name has a zxid below the start
//! zxid, and continues with all later files. The reader is stricter about invalid data than
//! ZooKeeper, which silently skips to the next file after most kinds of corruption, and fails on
//! any bad checksum. If a crash could have torn the tail, Quorate truncates the tail and reports
//! that. It treats all other invalid data as an error.

use super::scan::{LogFileScanner, LogHeaderCheck, RecordScanResult};
use super::startup_sync::ScannedFile;
use crate::names::{LogFile, list_logs};
use crate::{CorruptionKind, Disk, Error};
use base::Zxid;
use std::collections::VecDeque;
use std::ops::Range;
use std::path::{Path, PathBuf};
use wire::TxnHeader;

/// Whether a server may be writing the log at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogWriterState {
    /// No writer. Bytes after the last record of the last file are classified as a torn tail or
    /// corruption.
    #[default]
    Closed,
    /// A writer may be active. A torn tail of the last file is its end, and no anomaly. Corruption
    /// is an error only if a second read finds it again.
    Live,
}

/// How logs are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadOptions {
    /// The largest accepted payload, in bytes: the sum of `jute.maxbuffer` and
    /// `zookeeper.jute.maxbuffer.extrasize`. It must not be lowered below the size of existing
    /// records.
    pub record_size_max: usize,
    /// Whether a server may be writing.
    pub tail: LogWriterState,
    /// Whether missing transactions within an epoch are an error; otherwise they are only reported.
    pub refuse_gaps: bool,
}

impl Default for ReadOptions {
    fn default() -> Self {
        ReadOptions {
            record_size_max: 2 * 0xf_ffff,
            tail: LogWriterState::Closed,
            refuse_gaps: true,
        }
    }
}

/// An anomaly that does not stop reading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogAnomaly {
    /// The last file ends in records that were torn by a crash. These records were never
    /// acknowledged.
    TornTail {
        /// The file.
        path: PathBuf,
        /// The end of its valid records, in bytes.
        offset: u64,
        /// What is wrong with the bytes that follow.
        damage: CorruptionKind,
        /// The last valid record.
        after: Zxid,
    },
    /// An earlier file has a torn tail, and the next file continues from its last valid record.
    TornMiddle {
        /// The file.
        path: PathBuf,
        /// The end of its valid records, in bytes.
        offset: u64,
    },
    /// The last file was created but has no header, so it can be removed.
    Unbegun(PathBuf),
    /// A record's zxid is not greater than its predecessor's. The record is returned anyway.
    OutOfOrder {
        /// The zxid of the preceding record.
        after: Zxid,
        /// The zxid of the out-of-order record.
        zxid: Zxid,
    },
    /// Transactions are missing from the log.
    Gap {
        /// The last transaction before the gap.
        after: Zxid,
        /// The first transaction after the gap.
        next: Zxid,
    },
}

/// A record, with its position.
#[derive(Clone, Copy, Debug)]
pub struct LogRecord<'a> {
    /// Its header.
    pub header: TxnHeader,
    /// The whole payload, header included.
    pub payload: &'a [u8],
    /// The file that it is in.
    pub path: &'a Path,
    /// The position of the record in the file, in bytes.
    pub offset: u64,
    /// The position of the next record.
    pub end: u64,
}

impl LogRecord<'_> {
    /// The zxid of its transaction.
    #[must_use]
    pub fn zxid(&self) -> Zxid {
        Zxid(self.header.zxid)
    }
}

/// Reads the logs of a directory.
#[derive(Debug)]
pub struct LogReader<D: Disk> {
    disk: D,
    options: ReadOptions,
    start: Zxid,
    files: VecDeque<LogFile>,
    current: Option<LogFileScanner<D::File>>,
    /// The last record read, even if it is before the start zxid.
    last: Option<Zxid>,
    /// The last record before the start zxid.
    skipped: Option<Zxid>,
    /// An earlier file with a torn tail. The next record must continue from its last valid record.
    torn: Option<TornRecord>,
    findings: Vec<LogAnomaly>,
    visited: Vec<ScannedFile>,
}

#[derive(Debug)]
struct TornRecord {
    path: PathBuf,
    offset: u64,
    damage: CorruptionKind,
}

struct RecordLocation {
    header: TxnHeader,
    payload: Range<usize>,
    offset: u64,
}

impl<D: Disk> LogReader<D> {
    /// A reader of the records of `dir` with zxids from `start` on.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn open(
        disk: D,
        dir: &Path,
        start: Zxid,
        options: ReadOptions,
    ) -> Result<LogReader<D>, Error> {
        let mut files = list_logs(&disk, dir)?;
        let first = files.iter().rposition(|file| file.first < start).unwrap_or(0);
        let files = files.split_off(first).into();
        Ok(LogReader {
            disk,
            options,
            start,
            files,
            current: None,
            last: None,
            skipped: None,
            torn: None,
            findings: Vec::new(),
            visited: Vec::new(),
        })
    }

    /// The anomalies found so far. At most [`FINDINGS_MAX`] gaps and out-of-order records are kept.
    #[must_use]
    pub fn findings(&self) -> &[LogAnomaly] {
        &self.findings
    }

    /// The last record read before the start zxid.
    pub(crate) fn last_skipped(&self) -> Option<Zxid> {
        self.skipped
    }

    /// The files that were read to the end of their records.
    pub(crate) fn scanned_files(&self) -> &[ScannedFile] {
        &self.visited
    }

    /// The next record; `None` after the last.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Gap`], [`Error::RecordTooLong`] or [`Error::Io`].
    pub fn next_record(&mut self) -> Result<Option<LogRecord<'_>>, Error> {
        let Some(location) = self.advance()? else { return Ok(None) };
        let scanner = self.current.as_ref().expect("a record was found in it");
        Ok(Some(LogRecord {
            header: location.header,
            payload: scanner.payload(location.payload),
            path: &scanner.path,
            offset: location.offset,
            end: scanner.position(),
        }))
    }

    fn advance(&mut self) -> Result<Option<RecordLocation>, Error> {
        loop {
            let Some(scanner) = &mut self.current else {
                if self.open_next_file()? {
                    continue;
                }
                self.report_torn_without_successor();
                return Ok(None);
            };
            match scanner.scan_record()? {
                RecordScanResult::Record { header, payload, offset } => {
                    self.check_zxid_order(Zxid(header.zxid))?;
                    if header.zxid >= self.start.0 {
                        return Ok(Some(RecordLocation { header, payload, offset }));
                    }
                    self.skipped = self.skipped.max(Some(Zxid(header.zxid)));
                }
                RecordScanResult::End if !scanner.is_before_durable_mark() => {
                    self.finish_current_file();
                }
                RecordScanResult::End => self.classify_tail(CorruptionKind::Missing)?,
                RecordScanResult::Bad(corruption_kind) => self.classify_tail(corruption_kind)?,
            }
        }
    }

    /// Opens the next file. Returns false if there is none.
    fn open_next_file(&mut self) -> Result<bool, Error> {
        let Some(LogFile { path, .. }) = self.files.pop_front() else { return Ok(false) };
        let corruption_kind =
            match LogFileScanner::open(&self.disk, path.clone(), self.options.record_size_max)? {
                LogHeaderCheck::Log(scanner) => {
                    self.current = Some(scanner);
                    return Ok(true);
                }
                LogHeaderCheck::NoLog { all_zeros: true } | LogHeaderCheck::Short
                    if self.files.is_empty() =>
                {
                    // A file's header is synced before its first record is written, so a file
                    // without a header has no records.
                    self.record_anomaly(LogAnomaly::Unbegun(path));
                    return Ok(false);
                }
                LogHeaderCheck::NoLog { .. } => CorruptionKind::Magic,
                LogHeaderCheck::Short => CorruptionKind::Header,
            };
        Err(Error::Corrupt {
            path,
            offset: 0,
            damage: corruption_kind,
            after: self.last_zxid_or_zero(),
        })
    }

    /// Closes the current file and classifies its invalid tail. Returns an error if reading must
    /// stop.
    fn classify_tail(&mut self, corruption_kind: CorruptionKind) -> Result<(), Error> {
        let scanner = self.finish_current_file().expect("it was just read");
        let (path, offset) = (scanner.path.clone(), scanner.position());
        let is_last = self.files.is_empty();
        let after = self.last_zxid_or_zero();
        // A crash never produces a valid checksum over an invalid transaction.
        let never_torn =
            corruption_kind == CorruptionKind::Malformed || scanner.is_before_durable_mark();
        let is_corrupt = never_torn || (scanner.mark == 0 && scanner.has_later_record()?);
        let is_live = is_last && self.options.tail == LogWriterState::Live;
        if is_live && !(is_corrupt && self.stops_again_at(&path, offset)?) {
            return Ok(());
        }
        if is_corrupt {
            return Err(Error::Corrupt { path, offset, damage: corruption_kind, after });
        }
        if is_last {
            self.record_anomaly(LogAnomaly::TornTail {
                path,
                offset,
                damage: corruption_kind,
                after,
            });
        } else {
            self.torn = Some(TornRecord { path, offset, damage: corruption_kind });
        }
        Ok(())
    }

    /// Whether a new read of the file also stops at `offset`, before the end of its records. A
    /// writer that appends or truncates during a read makes sound records look like corruption.
    fn stops_again_at(&self, path: &Path, offset: u64) -> Result<bool, Error> {
        let opened = LogFileScanner::open(&self.disk, path.into(), self.options.record_size_max)?;
        let LogHeaderCheck::Log(mut scanner) = opened else { return Ok(false) };
        while scanner.position() <= offset {
            let is_invalid = match scanner.scan_record()? {
                RecordScanResult::Record { .. } => continue,
                RecordScanResult::End => scanner.is_before_durable_mark(),
                RecordScanResult::Bad(_) => true,
            };
            return Ok(is_invalid && scanner.position() == offset);
        }
        Ok(false)
    }

    /// Reports a torn tail if the torn file is followed only by empty files. The tail is then
    /// truncated as usual. If Quorate wrote the torn file, those empty files cannot be the result
    /// of a rollover from it: a rollover would have advanced the durable mark to the end of the
    /// torn file.
    fn report_torn_without_successor(&mut self) {
        if let Some(TornRecord { path, offset, damage: corruption_kind }) = self.torn.take() {
            let after = self.last_zxid_or_zero();
            self.record_anomaly(LogAnomaly::TornTail {
                path,
                offset,
                damage: corruption_kind,
                after,
            });
        }
    }

    fn finish_current_file(&mut self) -> Option<LogFileScanner<D::File>> {
        let scanner = self.current.take()?;
        let (path, mark, end) = (scanner.path.clone(), scanner.mark, scanner.position());
        self.visited.push(ScannedFile { path, mark, end });
        Some(scanner)
    }

    /// Compares a record with the one before it.
    fn check_zxid_order(&mut self, zxid: Zxid) -> Result<(), Error> {
        let before_start = Zxid(self.start.0.saturating_sub(1));
        let after = self.last.map_or(before_start, |last| last.max(before_start));
        let is_gap = is_gap(after, zxid);
        if let Some(torn) = self.torn.take() {
            if is_gap {
                let TornRecord { path, offset, damage: corruption_kind } = torn;
                return Err(Error::Corrupt { path, offset, damage: corruption_kind, after });
            }
            self.record_anomaly(LogAnomaly::TornMiddle { path: torn.path, offset: torn.offset });
        }
        if is_gap {
            if self.options.refuse_gaps {
                let path = self.current.as_ref().map_or_default(|scanner| scanner.path.clone());
                return Err(Error::Gap { path, after, next: zxid });
            }
            self.record_anomaly(LogAnomaly::Gap { after, next: zxid });
        }
        if let Some(last) = self.last
            && zxid <= last
        {
            self.record_anomaly(LogAnomaly::OutOfOrder { after: last, zxid });
        }
        self.last = Some(self.last.map_or(zxid, |last| last.max(zxid)));
        Ok(())
    }

    fn last_zxid_or_zero(&self) -> Zxid {
        self.last.unwrap_or_default()
    }

    /// Records a finding. The number of gaps and out-of-order records is capped, because they can
    /// occur for every record. Findings that need a repair are always kept.
    fn record_anomaly(&mut self, anomaly: LogAnomaly) {
        let may_repeat = matches!(anomaly, LogAnomaly::OutOfOrder { .. } | LogAnomaly::Gap { .. });
        if !may_repeat || self.findings.len() < FINDINGS_MAX {
            self.findings.push(anomaly);
        }
    }
}

/// Whether transactions are missing between two zxids. Counters within an epoch are consecutive,
/// and every epoch must begin with its first transaction. Transactions missing at the end of an
/// earlier epoch cannot be detected.
pub(super) fn is_gap(after: Zxid, next: Zxid) -> bool {
    if next.epoch() == after.epoch() {
        next.0 > after.0.saturating_add(1)
    } else {
        next.epoch() > after.epoch() && next.counter() > 1
    }
}

/// Finds the last record in the logs of `dir` by reading the newest file that has records.
///
/// # Errors
/// As [`LogReader::next_record`].
pub fn last_logged<D: Disk>(
    disk: &D,
    dir: &Path,
    options: ReadOptions,
) -> Result<Option<Zxid>, Error> {
    let options = ReadOptions { refuse_gaps: false, ..options };
    for file in list_logs(disk, dir)?.into_iter().rev() {
        let mut reader = LogReader::open(disk.clone(), dir, file.first, options)?;
        let mut last = None;
        while let Some(record) = reader.next_record()? {
            last = last.max(Some(record.zxid()));
        }
        if last.is_some() {
            return Ok(last);
        }
    }
    Ok(None)
}

/// The maximum number of gaps and out-of-order records that a reader keeps.
pub const FINDINGS_MAX: usize = 1000;
