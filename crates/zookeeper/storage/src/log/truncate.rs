//! Truncates the log after a transaction, as a leader requests with TRUNC.
//!
//! Later files are removed first, newest first, and each removal is made durable. A crash therefore
//! leaves a log that is merely too long, and the leader repeats the request. Deviation: if the zxid
//! is not in the log, ZooKeeper keeps one record too many, whereas Quorate changes nothing.

use super::reader::{LogReader, ReadOptions};
use super::{HEADER_SIZE, MARK_OFFSET};
use crate::directories::remove_durably;
use crate::error::IoPathContext;
use crate::names::list_logs;
use crate::{Disk, DiskFile, Error};
use base::Zxid;
use std::path::Path;

/// Removes every record after `zxid`, durably. No writer may have the log open.
///
/// # Errors
/// [`Error::NotInLog`] if there is no record `zxid`; otherwise as [`LogReader::next_record`].
pub fn truncate_log<D: Disk>(
    disk: &D,
    dir: &Path,
    zxid: Zxid,
    options: ReadOptions,
) -> Result<(), Error> {
    let options = ReadOptions { refuse_gaps: false, ..options };
    let mut reader = LogReader::open(disk.clone(), dir, zxid, options)?;
    let not_in_log = || Error::NotInLog { dir: dir.to_owned(), zxid };
    let record = reader.next_record()?.ok_or_else(not_in_log)?;
    if record.zxid() != zxid {
        return Err(not_in_log());
    }
    let (path, end) = (record.path.to_owned(), record.end);
    truncate_from_file(disk, dir, &path, end)
}

/// Removes every record after `zxid`, which need not be in the log.
pub(crate) fn remove_after<D: Disk>(
    disk: &D,
    dir: &Path,
    zxid: Zxid,
    options: ReadOptions,
) -> Result<(), Error> {
    let options = ReadOptions { refuse_gaps: false, ..options };
    let mut reader = LogReader::open(disk.clone(), dir, zxid.next(), options)?;
    match reader.next_record()? {
        Some(record) => {
            let (path, begin) = (record.path.to_owned(), record.offset);
            truncate_from_file(disk, dir, &path, begin)
        }
        None => Ok(()),
    }
}

/// Removes all files after `path`, and truncates `path` at `end`.
fn truncate_from_file<D: Disk>(disk: &D, dir: &Path, path: &Path, end: u64) -> Result<(), Error> {
    let logs = list_logs(disk, dir)?;
    for log in logs.iter().rev().take_while(|log| log.path != path) {
        remove_durably(disk, dir, &log.path)?;
    }
    // If no record would remain, remove the file, because the next file may need the same name.
    if end <= HEADER_SIZE {
        remove_durably(disk, dir, path)
    } else {
        truncate_file(disk, path, end)
    }
}

/// Truncates a file at `end`, which also removes its padding. The file is never appended to again.
pub(crate) fn truncate_file<D: Disk>(disk: &D, path: &Path, end: u64) -> Result<(), Error> {
    let mut file = disk.open_rw(path).at(path)?;
    let mut mark = [0; 8];
    let read = file.read_at(MARK_OFFSET, &mut mark).at(path)?;
    let mark = u64::from_be_bytes(mark);
    if read == size_of_val(&mark) && mark != 0 && mark != end && end >= HEADER_SIZE {
        file.write_at(MARK_OFFSET, &end.to_be_bytes()).at(path)?;
    }
    file.set_len(end).at(path)?;
    file.sync_data().at(path)
}
