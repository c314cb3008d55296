//! Segments that the engine no longer needs, kept to rebuild earlier states.
//!
//! Such a segment is renamed to `archived.NUMBER.ZXID`, so that recovery does not read it. A
//! snapshot at or after the zxid has all its transactions. Archived segments are purged with the
//! snapshots, as ZooKeeper's logs are.

use super::reader::read_segments;
use super::{PositionedRecord, SegmentFile, list_segments};
use crate::error::IoPathContext;
use crate::{Disk, Error, ListedFile};
use base::Zxid;
use std::path::{Path, PathBuf};

/// Like [`read_journal`](super::read_journal), but begins with the archived segments that precede
/// the journal without a gap.
///
/// # Errors
/// As for [`read_journal`](super::read_journal).
pub fn read_with_archive<D: Disk>(
    disk: &D,
    dir: &Path,
    visit: &mut dyn FnMut(PositionedRecord<'_>),
) -> Result<(), Error> {
    let mut segments = list_segments(disk, dir)?;
    segments.reverse();
    for (segment, _) in list_archive(disk, dir)?.into_iter().rev() {
        if segments.last().is_some_and(|next| next.number.checked_sub(1) == Some(segment.number)) {
            segments.push(segment);
        }
    }
    segments.reverse();
    read_segments(disk, dir, segments, None, visit).map(drop)
}

/// The archived segments that a replay from a snapshot at `zxid` does not need, oldest first.
///
/// # Errors
/// [`Error::Io`].
pub fn archived_up_to<D: Disk>(disk: &D, dir: &Path, zxid: Zxid) -> Result<Vec<PathBuf>, Error> {
    let covered = list_archive(disk, dir)?.into_iter().filter(|(_, last)| *last <= zxid);
    Ok(covered.map(|(segment, _)| segment.path).collect())
}

pub(super) fn archived_name(number: u64, covered: Zxid) -> String {
    format!("{PREFIX}{number:016x}.{:x}", covered.0)
}

fn list_archive<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<(SegmentFile, Zxid)>, Error> {
    let parse = |file: ListedFile| {
        let (number, zxid) = file.name.strip_prefix(PREFIX)?.split_once('.')?;
        let number = u64::from_str_radix(number, 16).ok()?;
        let zxid = Zxid(i64::from_str_radix(zxid, 16).ok()?);
        Some((SegmentFile { path: dir.join(&file.name), number, len: file.len }, zxid))
    };
    let mut all: Vec<_> = disk.list(dir).at(dir)?.into_iter().filter_map(parse).collect();
    all.sort_by_key(|(segment, _)| segment.number);
    Ok(all)
}

const PREFIX: &str = "archived.";
