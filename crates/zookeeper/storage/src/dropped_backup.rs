//! Keeps a copy of the transactions that a member drops because its leader lacks them.
//!
//! The copy is in ZooKeeper's format, in a directory that no server reads or purges. It stays until
//! an operator removes it.

use crate::disk::read_fully;
use crate::error::IoPathContext;
use crate::names::list_snapshots;
use crate::{
    DataDirs, Disk, DiskFile, Error, LogOptions, LogReader, ReadOptions, TxnLog, last_logged,
    make_dir,
};
use base::Zxid;
use std::path::Path;

/// Copies the records after the zxid `after` to `version-2.dropped.Z` in [`DataDirs::data`], where
/// Z is the last zxid of the history. The newest snapshot is copied too if it is later than
/// `after`, because the log may then lack some of the transactions. The copy is durable on return.
///
/// # Errors
/// [`Error::Io`], or an error for invalid data in the log.
pub fn back_up_dropped<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    after: Zxid,
    read: ReadOptions,
) -> Result<(), Error> {
    let snapshot = list_snapshots(disk, &dirs.snapshots())?.into_iter().next();
    let snapshot = snapshot.filter(|snapshot| snapshot.zxid > after);
    let last = last_logged(disk, &dirs.logs(), read)?.max(snapshot.as_ref().map(|it| it.zxid));
    let Some(last) = last.filter(|last| *last > after) else { return Ok(()) };
    let dir = dirs.snapshots().with_extension(format!("dropped.{:x}", last.0));
    make_dir(disk, &dir)?;
    if let Some(snapshot) = snapshot {
        copy_file(disk, &snapshot.path, &dir.join(snapshot.path.file_name().unwrap_or_default()))?;
    }
    let read = ReadOptions { refuse_gaps: false, ..read };
    let mut reader = LogReader::open(disk.clone(), &dirs.logs(), after.next(), read)?;
    let options = LogOptions { preallocation: 0, ..LogOptions::default() };
    let mut log = TxnLog::new(disk.clone(), &dir, options);
    while let Some(record) = reader.next_record()? {
        log.append(record.zxid(), record.payload)?;
    }
    log.close()?;
    disk.sync_dir(&dir).at(&dir)
}

/// Leaves holes for blocks of zeros, so that preallocated space takes no room in the copy.
pub(crate) fn copy_file<D: Disk>(disk: &D, from: &Path, to: &Path) -> Result<(), Error> {
    let (source, mut target) = (disk.open(from).at(from)?, disk.create(to).at(to)?);
    let (mut buffer, mut offset, mut is_hole) = (vec![0; COPY_BYTES], 0, false);
    while let count @ 1.. = read_fully(&source, offset, &mut buffer).at(from)? {
        is_hole = buffer == ZEROS;
        if !is_hole {
            target.write_at(offset, &buffer[..count]).at(to)?;
        }
        offset += count as u64;
    }
    if is_hole {
        target.set_len(offset).at(to)?;
    }
    target.sync_data().at(to)
}

const COPY_BYTES: usize = 64 * 1024;
static ZEROS: [u8; COPY_BYTES] = [0; COPY_BYTES];

#[cfg(test)]
mod tests {
    use super::{COPY_BYTES, back_up_dropped};
    use crate::testing::{disk, path_in_dir, read_zxids, write_one_by_one};
    use crate::{DataDirs, Disk, LogReader, ReadOptions, write_bytes};
    use base::Zxid;
    use std::path::Path;

    #[test]
    fn later_records_and_a_later_snapshot_are_copied() {
        let snapshot = vec![7; COPY_BYTES + 1];
        for (after, kept) in [(2, &[3, 4, 5][..]), (3, &[4, 5]), (5, &[])] {
            let (disk, read) = (disk(), ReadOptions::default());
            write_one_by_one(&disk, 1..=5);
            write_bytes(&disk, &path_in_dir("snapshot.3"), Some(&snapshot)).unwrap();
            for _ in 0..2 {
                back_up_dropped(&disk, &DataDirs::single("/data"), Zxid(after), read).unwrap();
            }
            let dir = Path::new("/data/version-2.dropped.5");
            assert_eq!(disk.exists(dir).unwrap(), !kept.is_empty());
            assert_eq!(
                disk.contents(&dir.join("snapshot.3")).as_ref() == Some(&snapshot),
                after < 3
            );
            if !kept.is_empty() {
                let mut reader = LogReader::open(disk.clone(), dir, Zxid::ZERO, read).unwrap();
                assert_eq!(read_zxids(&mut reader).unwrap(), kept);
            }
        }
    }
}
