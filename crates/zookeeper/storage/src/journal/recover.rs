//! Recovery: reads the whole journal, truncates a torn tail, makes the recovered records durable,
//! and resumes appending after them.
//!
//! Recovered records may be sent to peers from now on, so they must be durable. A crashed process
//! may have left them only in the page cache. Another sync would not be enough, because after a
//! failed sync the kernel marks pages as clean even though they never reached the disk. So all
//! records not covered by a mark are rewritten, synced and marked.

use super::batch::{SegmentStart, begin_segment, create_blank_segment, segment_size_max};
use super::reader::{ScannedJournal, read_journal};
use super::writer::{CurrentSegment, Journal, Options, RecoveredJournal};
use super::{JournalOwner, JournalRecoveryError};
use crate::error::IoPathContext;
use crate::log::{PreallocationState, rewrite_range};
use crate::space::reserve_space;
use crate::{Disk, DiskFile, Error};
use base::Lsn;
use std::path::{Path, PathBuf};

/// A file of a journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The segment number, parsed from the file name.
    pub number: u64,
    /// Its length in bytes when it was listed, padding included.
    pub len: u64,
}

/// The segments of `dir`, oldest first. Other files are ignored.
///
/// # Errors
/// [`JournalRecoveryError::Duplicate`]; [`JournalRecoveryError::Missing`] for a gap in the numbers;
/// [`Error::Io`].
pub fn list_segments<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<SegmentFile>, Error> {
    let segment = |file: crate::ListedFile| {
        let number = parse_segment_name(&file.name)?;
        Some(SegmentFile { path: dir.join(&file.name), number, len: file.len })
    };
    let mut segments: Vec<SegmentFile> =
        disk.list(dir).at(dir)?.into_iter().filter_map(segment).collect();
    segments.sort_by(|a, b| (a.number, &a.path).cmp(&(b.number, &b.path)));
    for pair in segments.windows(2) {
        let [before, after] = pair else { continue };
        if before.number == after.number {
            let (first, second) = (before.path.clone(), after.path.clone());
            return Err(JournalRecoveryError::Duplicate { first, second }.into());
        }
        if before.number + 1 != after.number {
            let (dir, number) = (dir.to_owned(), before.number + 1);
            let why = "segments before and after it exist";
            return Err(JournalRecoveryError::Missing { dir, number, why }.into());
        }
    }
    Ok(segments)
}

impl<D: Disk> Journal<D> {
    /// Recovers the journal in `dir` and opens it for appending. The directory must exist. If it is
    /// empty, a new journal is started. The caller must decide whether a new journal is allowed,
    /// because a voter that has lost its journal must not vote (see [`crate::is_database_lost`]).
    ///
    /// # Errors
    /// After a [`JournalRecoveryError`], nothing has been changed. After an [`Error::Io`], recovery
    /// can be retried at the next start, and durable records remain durable.
    ///
    /// # Panics
    /// If the options are invalid.
    pub fn recover(
        disk: D,
        dir: impl Into<PathBuf>,
        owner: JournalOwner,
        options: Options,
    ) -> Result<RecoveredJournal<D>, Error> {
        assert!(
            options.segment_size >= SEGMENT_SIZE_MIN,
            "a segment of so few bytes holds nothing"
        );
        let dir = dir.into();
        let scan = read_journal(&disk, &dir, Some(owner), |_| {})?;
        let spare = dir.join(SPARE_NAME);
        if disk.exists(&spare).at(&spare)? {
            disk.remove(&spare).at(&spare)?;
        }
        let Some(last) = scan.segments.last() else {
            return new_journal(disk, dir, owner, options, scan);
        };
        let current = repair_tail(&disk, &dir, last, &scan, options)?;
        let oldest = scan.segments[0].number;
        let ScannedJournal { state, torn, .. } = scan;
        let mut journal = Journal::from_recovered(disk, dir, owner, options, state, current);
        journal.oldest = oldest;
        journal.mark_durable()?;
        Ok(RecoveredJournal { journal, torn, is_new: false })
    }

    fn from_recovered(
        disk: D,
        dir: PathBuf,
        owner: JournalOwner,
        options: Options,
        state: super::state::JournalState,
        current: CurrentSegment<D::File>,
    ) -> Journal<D> {
        Journal {
            disk,
            dir,
            identity: owner,
            options,
            oldest: current.number,
            is_removing: false,
            current,
            state,
            buffer: Vec::new(),
            preallocation_state: PreallocationState::default(),
            appended: Lsn::ZERO,
            syncing: None,
            durable: Lsn::ZERO,
            failed: false,
        }
    }
}

fn new_journal<D: Disk>(
    disk: D,
    dir: PathBuf,
    owner: JournalOwner,
    options: Options,
    scan: ScannedJournal,
) -> Result<RecoveredJournal<D>, Error> {
    let state = scan.state;
    let start = SegmentStart { number: 1, previous_end: 0, previous_chain: 0 };
    let blank = create_blank_segment(&disk, &dir, options)?;
    let current = begin_segment(&disk, &dir, (owner, options), &state, start, blank)?;
    let journal = Journal::from_recovered(disk, dir, owner, options, state, current);
    Ok(RecoveredJournal { journal, torn: None, is_new: true })
}

/// Truncates a torn tail from the last segment, and makes the segment durable up to its last
/// record.
fn repair_tail<D: Disk>(
    disk: &D,
    dir: &Path,
    segment: &SegmentFile,
    scan: &ScannedJournal,
    options: Options,
) -> Result<CurrentSegment<D::File>, Error> {
    let (path, end) = (&segment.path, &scan.end);
    let mut file = disk.open_rw(path).at(path)?;
    if scan.torn.is_some() {
        // Sync the truncation before appending, so that the torn bytes can never reappear.
        file.set_len(end.offset).at(path)?;
        file.sync_data().at(path)?;
    }
    rewrite_range(&mut file, path, end.durable, end.offset)?;
    let range = (file.len().at(path)?, options.segment_size);
    let reserved = reserve_space(disk, path, &mut file, range)?;
    file.sync_data().at(path)?;
    disk.sync_dir(dir).at(dir)?;
    Ok(CurrentSegment {
        number: segment.number,
        file,
        sync_handle: None,
        path: path.clone(),
        position: end.offset,
        size_max: segment_size_max(options, reserved),
        synced: end.offset,
        marked: end.durable,
        begin: end.repeated_end,
        salt: end.salt,
        chain: end.chain,
    })
}

pub(super) fn segment_name(number: u64) -> String {
    format!("{SEGMENT_NAME_PREFIX}{number:016x}")
}

fn parse_segment_name(name: &str) -> Option<u64> {
    let hex = name.strip_prefix(SEGMENT_NAME_PREFIX)?;
    if !hex.bytes().all(|b| b.is_ascii_hexdigit()) {
        return None; // the parser would accept a sign
    }
    u64::from_str_radix(hex, 16).ok()
}

const SEGMENT_NAME_PREFIX: &str = "journal.";
/// The name of the spare file for the next segment. No reader treats it as a segment.
pub(super) const SPARE_NAME: &str = "new-journal.tmp";
/// The minimum segment size in bytes: one page.
const SEGMENT_SIZE_MIN: u64 = 4096;
