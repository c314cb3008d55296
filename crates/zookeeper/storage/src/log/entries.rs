//! Reads a range of the log into memory, for a member that synchronizes learners.
//!
//! The result is all or nothing: either every record from a given zxid on, without a gap, or no
//! records. No records are returned if the log is corrupt, or if a file in the middle of the log
//! was purged. Source: ZooKeeper's `FileTxnLog` and `LearnerHandler`.

use super::reader::{LogReader, LogWriterState, ReadOptions, is_gap};
use crate::{Disk, Error};
use base::Zxid;
use std::path::Path;

/// A record of the log: its zxid and its payload.
pub type LogEntry = (Zxid, Vec<u8>);

/// Returns each record in `dir` at or after the zxid `from` exactly once, including those in the
/// file that is being written. Returns `None` if the records exceed `size_max` bytes or may be
/// incomplete. They are complete if two conditions hold. First, the log reaches back far enough: it
/// has a record at or before that zxid, or it begins with the next zxid of the same epoch. Second,
/// the log has no gap from that record on.
///
/// # Errors
/// [`Error::Io`], and the errors for invalid records.
pub fn read_entries<D: Disk>(
    disk: &D,
    dir: &Path,
    from: Zxid,
    size_max: u64,
    options: ReadOptions,
) -> Result<Option<Vec<LogEntry>>, Error> {
    let options = ReadOptions { tail: LogWriterState::Live, refuse_gaps: false, ..options };
    let mut reader = LogReader::open(disk.clone(), dir, from, options)?;
    let (mut entries, mut size, mut last): (Vec<LogEntry>, u64, Option<Zxid>) = Default::default();
    while let Some(record) = reader.next_record()? {
        let (zxid, payload) = (record.zxid(), record.payload.to_vec());
        if last.is_some_and(|last| zxid <= last) {
            continue;
        }
        let is_next = zxid == from.next() && zxid.epoch() == from.epoch();
        let is_certain = match last {
            Some(last) => !is_gap(last, zxid),
            None if zxid == from || is_next => true,
            None => reader.last_skipped().is_some_and(|skipped| !is_gap(skipped, zxid)),
        };
        size += payload.len() as u64;
        if !is_certain || size > size_max {
            return Ok(None);
        }
        entries.push((zxid, payload));
        last = Some(zxid);
    }
    let reaches_back = last.or(reader.last_skipped()).is_some();
    Ok(reaches_back.then_some(entries))
}

#[cfg(test)]
mod tests {
    use super::read_entries;
    use crate::simulated::SimulatedDisk;
    use crate::testing::{DIR, disk, path_in_dir, set_data_payload, txn_log_on, write_one_by_one};
    use crate::{Disk, Error, ReadOptions};
    use base::Zxid;
    use std::path::Path;

    fn read(disk: &SimulatedDisk, from: i64, size_max: u64) -> Result<Option<Vec<i64>>, Error> {
        let options = ReadOptions::default();
        let entries = read_entries(disk, Path::new(DIR), Zxid(from), size_max, options)?;
        Ok(entries.map(|entries| {
            let size = set_data_payload(0, 50).len();
            let check = |(zxid, payload): &(Zxid, Vec<u8>)| {
                assert_eq!(payload.len(), size);
                zxid.0
            };
            entries.iter().map(check).collect()
        }))
    }

    fn all(disk: &SimulatedDisk, from: i64) -> Option<Vec<i64>> {
        read(disk, from, u64::MAX).unwrap()
    }

    #[test]
    fn the_log_must_reach_back_to_the_requested_zxid() {
        let disk = disk();
        assert_eq!(all(&disk, 1), None);
        let mut log = txn_log_on(&disk);
        for zxid in 5..=9 {
            log.append(Zxid(zxid), &set_data_payload(zxid, 50)).unwrap();
            if zxid % 2 == 0 {
                log.roll().unwrap();
            }
        }
        log.flush().unwrap(); // not synced, and not to the end of the file
        assert_eq!(all(&disk, 3), None);
        assert_eq!(all(&disk, 4), Some(vec![5, 6, 7, 8, 9]), "what follows 4");
        assert_eq!(all(&disk, 5), Some(vec![5, 6, 7, 8, 9]));
        assert_eq!(all(&disk, 7), Some(vec![7, 8, 9]));
        assert_eq!(all(&disk, 8), Some(vec![8, 9]));
        assert_eq!(all(&disk, 9), Some(vec![9]));
        assert_eq!(all(&disk, 10), Some(vec![]), "nothing is later");
        assert_eq!(all(&disk, 0x1_0000_0000), Some(vec![]));
        let size = set_data_payload(0, 50).len() as u64;
        assert_eq!(read(&disk, 7, 3 * size).unwrap(), Some(vec![7, 8, 9]));
        assert_eq!(read(&disk, 7, 3 * size - 1).unwrap(), None);
    }

    #[test]
    fn a_gap_gives_nothing() {
        // ZOOKEEPER-2418, ZOOKEEPER-2846: a file in the middle was purged.
        let disk = disk();
        write_one_by_one(&disk, 1..=3);
        write_one_by_one(&disk, 4..=5);
        write_one_by_one(&disk, 6..=8);
        disk.remove(&path_in_dir("log.4")).unwrap();
        assert_eq!(all(&disk, 2), None);
        assert_eq!(all(&disk, 3), None);
        assert_eq!(all(&disk, 4), None);
        assert_eq!(all(&disk, 6), Some(vec![6, 7, 8]));
        // A log that skips the first transaction of an epoch has a gap.
        let (first, second) = (0x1_0000_0001, 0x1_0000_0002);
        write_one_by_one(&disk, second..=second);
        assert_eq!(all(&disk, 6), None);
        disk.remove(&path_in_dir("log.100000002")).unwrap();
        write_one_by_one(&disk, first..=second);
        assert_eq!(all(&disk, 7), Some(vec![7, 8, first, second]));
        assert_eq!(all(&disk, 0x1_0000_0000), Some(vec![first, second]));
    }

    #[test]
    fn corruption_is_reported() {
        let disk = disk();
        write_one_by_one(&disk, 1..=3);
        assert!(disk.flip_bit(&path_in_dir("log.1"), 8 * 60));
        assert!(matches!(read(&disk, 1, u64::MAX), Ok(None) | Err(Error::Corrupt { .. })));
    }
}
