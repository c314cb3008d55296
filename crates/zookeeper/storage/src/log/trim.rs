//! At startup, frees the preallocated space at the end of existing log files, because those files
//! are never written again.
//!
//! A killed process leaves its last file padded, and older releases left all files padded.
//! ZooKeeper's files are left alone, because their padding is sparse.

use super::HEADER_SIZE;
use super::scan::{LogFileScanner, LogHeaderCheck, RecordScanResult};
use crate::error::IoPathContext;
use crate::names::{LogFile, list_logs};
use crate::space::release_reserved;
use crate::{Disk, DiskFile, Error};
use std::path::Path;

/// Trims the padding of all logs in `dir`. A file that cannot be read or trimmed is skipped. Such a
/// file must not make startup fail, because recovery may not need it.
pub(crate) fn trim_log_padding<D: Disk>(disk: &D, dir: &Path) {
    for log in list_logs(disk, dir).unwrap_or_default() {
        if let Ok(Some(end)) = padding_offset(disk, &log) {
            let path = &log.path;
            let _ = disk
                .open_rw(path)
                .at(path)
                .and_then(|mut file| release_reserved(&mut file, path, end));
        }
    }
}

/// Returns the offset at which a log's padding begins. Returns `None` if the log has no padding, or
/// has other data after its records.
fn padding_offset<D: Disk>(disk: &D, log: &LogFile) -> Result<Option<u64>, Error> {
    let (path, mut last) = (&log.path, [0]);
    let file = disk.open(path).at(path)?;
    // A record never ends in a zero byte, so a file whose last byte is not zero has no padding. For
    // most files, this one byte is all that has to be read.
    if log.len <= HEADER_SIZE || file.read_at(log.len - 1, &mut last).at(path)? != 1 || last != [0]
    {
        return Ok(None);
    }
    let LogHeaderCheck::Log(mut scanner) =
        LogFileScanner::open(disk, path.clone(), i32::MAX as usize)?
    else {
        return Ok(None);
    };
    if !scanner.skip_to_durable_mark() {
        return Ok(None);
    }
    loop {
        match scanner.scan_record()? {
            RecordScanResult::Record { .. } => {}
            RecordScanResult::End => return Ok(Some(scanner.position())),
            RecordScanResult::Bad(_) => return Ok(None),
        }
    }
}
