//! Reads a whole journal without modifying it. This is the first step of recovery and of
//! inspection.
//!
//! The point where valid records stop is either the end of the journal, a torn tail, or corruption.
//! It is corruption if the point lies within data that is known to have been durable:
//!
//! - the copy of the retained state at the start of a segment;
//! - data that a mark declares durable, whether the mark is before or after that point;
//! - any segment but the last, up to the end offset that the next segment's header records.
//!
//! Otherwise the remaining bytes were never acknowledged, with one exception. If the last synced
//! batch is corrupt and nothing was written after it, the damage cannot be distinguished from a
//! torn tail. The batch is then truncated and reported as a torn tail.

use super::header::{HEADER_SIZE, JournalOwner, SegmentHeader};
use super::recover::{SegmentFile, list_segments};
use super::state::JournalState;
use super::window::{BufferedSegmentReader, RecordReadOutcome};
use super::{EngineMetadata, JournalRecoveryError, Record, TornTail};
use crate::{CorruptionKind, Disk, DiskFile, Error};
use base::Zxid;
use std::path::Path;

/// A record, with its position.
#[derive(Clone, Copy, Debug)]
pub struct PositionedRecord<'a> {
    /// The segment that holds it.
    pub path: &'a Path,
    /// The header of the segment.
    pub header: &'a SegmentHeader,
    /// The position of the record in the segment, in bytes.
    pub offset: u64,
    /// Its length with the frame, in bytes.
    pub size: u64,
    /// Whether the record is part of the retained state that is repeated at the start of a segment.
    pub is_repeated: bool,
    /// The record itself.
    pub record: Record<'a>,
}

/// A journal as it was found on the disk.
#[derive(Clone, Debug)]
pub struct ScannedJournal {
    /// Its segments, oldest first; none if there is no journal.
    pub segments: Vec<SegmentFile>,
    /// The member that it belongs to; `None` if there is no journal.
    pub identity: Option<JournalOwner>,
    /// The remains of a write torn by a crash, if any.
    pub torn: Option<TornTail>,
    pub(super) state: JournalState,
    pub(super) end: SegmentEnd,
}

/// The end of the last segment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SegmentEnd {
    pub(super) offset: u64,
    /// The checksum of its last record, or of its header.
    pub(super) chain: u32,
    pub(super) salt: u32,
    /// The position up to which the segment is known to have been durable.
    pub(super) durable: u64,
    pub(super) repeated_end: u64,
}

impl ScannedJournal {
    /// Registers, texts and the last checkpoint.
    #[must_use]
    pub fn retained_state(&self) -> &EngineMetadata {
        &self.state.retained
    }

    /// The first live entry; [`ScannedJournal::next`] if there is none.
    #[must_use]
    pub fn first(&self) -> Zxid {
        self.state.first_zxid()
    }

    /// The zxid that the next entry will get.
    #[must_use]
    pub fn next(&self) -> Zxid {
        self.state.next
    }

    /// Where the records of the last segment end, in bytes.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.end.offset
    }
}

/// Reads the journal in `dir` and passes every record to `visit`, in order.
///
/// # Errors
/// [`JournalRecoveryError`], after all records before the problem have been visited; [`Error::Io`].
pub fn read_journal<D: Disk>(
    disk: &D,
    dir: &Path,
    owner: Option<JournalOwner>,
    visit: impl FnMut(PositionedRecord<'_>),
) -> Result<ScannedJournal, Error> {
    read_segments(disk, dir, list_segments(disk, dir)?, owner, visit)
}

pub(super) fn read_segments<D: Disk>(
    disk: &D,
    dir: &Path,
    segments: Vec<SegmentFile>,
    owner: Option<JournalOwner>,
    mut visit: impl FnMut(PositionedRecord<'_>),
) -> Result<ScannedJournal, Error> {
    let headers = read_headers(disk, &segments, owner)?;
    let first = headers.first().map_or(Zxid(1), |header| header.next);
    let mut state = JournalState::new(first);
    let (mut end, mut torn) = (SegmentEnd::default(), None);
    for (at, (segment, header)) in segments.iter().zip(&headers).enumerate() {
        if state.next != header.next {
            return corruption_error(&segment.path, NEXT_AT, CorruptionKind::Malformed, &state);
        }
        let following = headers.get(at + 1);
        let window = BufferedSegmentReader::open(disk, &segment.path)?.0;
        let mut replay = SegmentReplayer { segment, header, window, state: &mut state };
        (end, torn) = replay.replay_records(following, &mut visit)?;
    }
    if let Some(oldest) = segments.first()
        && state.first_zxid() > state.checkpoint_zxid().next()
    {
        let why = "no checkpoint covers its entries";
        let number = oldest.number.saturating_sub(1);
        return Err(JournalRecoveryError::Missing { dir: dir.to_owned(), number, why }.into());
    }
    let owner = headers.first().map(|header| header.identity);
    Ok(ScannedJournal { segments, identity: owner, torn, state, end })
}

/// Reads the headers of all segments, and checks each against its file name and the expected
/// identity.
fn read_headers<D: Disk>(
    disk: &D,
    segments: &[SegmentFile],
    mut owner: Option<JournalOwner>,
) -> Result<Vec<SegmentHeader>, Error> {
    let mut headers = Vec::with_capacity(segments.len());
    for SegmentFile { path, number, .. } in segments {
        let (_, header) = BufferedSegmentReader::open(disk, path)?;
        let expected = *owner.get_or_insert(header.identity);
        if header.identity != expected {
            let (found, expected) = (header.identity.member.0, expected.member.0);
            return Err(
                JournalRecoveryError::Foreign { path: path.clone(), found, expected }.into()
            );
        }
        if header.number != *number {
            let number = header.number;
            return Err(JournalRecoveryError::Misnamed { path: path.clone(), number }.into());
        }
        headers.push(header);
    }
    Ok(headers)
}

/// Replays one segment into the state.
struct SegmentReplayer<'a, F> {
    segment: &'a SegmentFile,
    header: &'a SegmentHeader,
    window: BufferedSegmentReader<F>,
    state: &'a mut JournalState,
}

impl<F: DiskFile> SegmentReplayer<'_, F> {
    fn replay_records(
        &mut self,
        following: Option<&SegmentHeader>,
        visit: &mut impl FnMut(PositionedRecord<'_>),
    ) -> Result<(SegmentEnd, Option<TornTail>), Error> {
        let (salt, repeated_end) = (self.window.salt, self.header.repeated_end);
        let durable = repeated_end;
        let mut end = SegmentEnd { offset: HEADER_SIZE, chain: salt, salt, durable, repeated_end };
        loop {
            if let Some(next) = following
                && end.offset >= next.previous_end
            {
                let is_same = (end.offset, end.chain) == (next.previous_end, next.previous_chain);
                return if is_same {
                    Ok((end, None))
                } else {
                    self.corruption_error(&end, CorruptionKind::Chain)
                };
            }
            match self.replay_next_record(&mut end, visit)? {
                None => {}
                Some(corruption_kind) if following.is_some() => {
                    return self.corruption_error(&end, corruption_kind);
                }
                Some(corruption_kind) => return self.classify_end(end, corruption_kind),
            }
        }
    }

    /// Reads the record at the current end. If there is no valid record, returns the reason.
    fn replay_next_record(
        &mut self,
        end: &mut SegmentEnd,
        visit: &mut impl FnMut(PositionedRecord<'_>),
    ) -> Result<Option<CorruptionKind>, Error> {
        let SegmentFile { path, number, .. } = self.segment;
        let offset = end.offset;
        let (record, prefix) = match self.window.read_record_at(offset)? {
            RecordReadOutcome::Record { record, prefix } => (record, prefix),
            RecordReadOutcome::Undecodable => {
                return corruption_error(path, offset, CorruptionKind::Malformed, self.state);
            }
            RecordReadOutcome::End => return Ok(Some(CorruptionKind::Missing)),
            RecordReadOutcome::Damaged(corruption_kind) => return Ok(Some(corruption_kind)),
        };
        if prefix.chain != end.chain {
            return Ok(Some(CorruptionKind::Chain));
        }
        let is_possible = match record {
            Record::Mark { durable } => durable <= offset,
            Record::Successor { number: next } => {
                let why = "the previous segment refers to it";
                let dir = path.parent().unwrap_or(path).to_owned();
                return Err(JournalRecoveryError::Missing { dir, number: next, why }.into());
            }
            Record::Entry { .. }
            | Record::Truncate { .. }
            | Record::Register { .. }
            | Record::Text { .. }
            | Record::Checkpoint { .. } => self.state.is_valid_next(&record),
        };
        if !is_possible {
            return corruption_error(path, offset, CorruptionKind::Malformed, self.state);
        }
        if let Record::Mark { durable } = record {
            end.durable = end.durable.max(durable);
        }
        self.state.apply(&record, *number, offset);
        let (header, size) = (self.header, prefix.record_size());
        let is_repeated = offset < header.repeated_end;
        visit(PositionedRecord { path, header, offset, size, is_repeated, record });
        end.offset += size;
        end.chain = prefix.checksum;
        Ok(None)
    }

    /// Classifies the point where the last segment's records stop: a clean end, a torn tail, or
    /// corruption.
    fn classify_end(
        &mut self,
        end: SegmentEnd,
        corruption_kind: CorruptionKind,
    ) -> Result<(SegmentEnd, Option<TornTail>), Error> {
        let behind = self.window.scan_trailing_bytes(end.offset)?;
        if end.offset < end.durable.max(behind.durable) {
            return self.corruption_error(&end, corruption_kind);
        }
        let bytes = behind.end.saturating_sub(end.offset);
        let path = self.segment.path.clone();
        let torn = TornTail { path, offset: end.offset, bytes, damage: corruption_kind };
        Ok((end, (bytes > 0).then_some(torn)))
    }

    fn corruption_error<T>(
        &self,
        end: &SegmentEnd,
        corruption_kind: CorruptionKind,
    ) -> Result<T, Error> {
        corruption_error(&self.segment.path, end.offset, corruption_kind, self.state)
    }
}

fn corruption_error<T>(
    path: &Path,
    offset: u64,
    corruption_kind: CorruptionKind,
    state: &JournalState,
) -> Result<T, Error> {
    let after = (state.next > Zxid(1)).then(|| Zxid(state.next.0 - 1));
    Err(JournalRecoveryError::Corrupt {
        path: path.to_owned(),
        offset,
        damage: corruption_kind,
        after,
    }
    .into())
}

/// The position of [`SegmentHeader::next`] in a header.
const NEXT_AT: u64 = 48;
