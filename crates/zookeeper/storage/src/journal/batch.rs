//! Writes buffered records to disk, syncs them, and rolls over to the next segment.

use super::format::put_record;
use super::header::HEADER_SIZE;
use super::recover::{SPARE_NAME, segment_name};
use super::state::JournalState;
use super::writer::{CurrentSegment, Journal, Options};
use super::{Checkpoint, EngineMetadata, JournalOwner, Record, SegmentHeader};
use crate::error::IoPathContext;
use crate::log::{PreallocatedFile, make_spare};
use crate::space::release_reserved;
use crate::{Disk, DiskFile, Error};
use std::path::Path;

impl<D: Disk> Journal<D> {
    /// Writes the buffer in a single call. If the durable position has advanced since the last
    /// mark, a new mark is written after the buffered records.
    pub(super) fn write_buffer(&mut self) -> Result<(), Error> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        if self.current.marked < self.current.synced {
            self.put_durable_mark();
        }
        let current = &mut self.current;
        assert!(current.synced <= current.position, "synced records are never overwritten");
        current.file.write_at(current.position, &self.buffer).at(&current.path)?;
        current.position += self.buffer.len() as u64;
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_SIZE_KEPT);
        Ok(())
    }

    /// Makes everything durable, including records covered by a background sync in progress.
    pub(super) fn sync_all(&mut self) -> Result<(), Error> {
        self.write_buffer()?;
        let current = &mut self.current;
        if current.synced < current.position {
            current.file.sync_data().at(&current.path)?;
            current.synced = current.position;
        }
        self.durable = self.appended;
        Ok(())
    }

    /// Appends and syncs a mark that records the current durable position.
    pub(super) fn mark_durable(&mut self) -> Result<(), Error> {
        self.poison_on_error(|journal| {
            journal.put_durable_mark();
            journal.sync_all()
        })
    }

    fn put_durable_mark(&mut self) {
        let durable = self.current.synced;
        assert!(durable <= self.current.position, "a mark claims only what is written");
        self.buffer_record(&Record::Mark { durable });
        self.current.marked = durable;
    }

    /// Ends the current segment and starts the next. A crash at any step leaves one of two states:
    /// the current segment is the last one and is durable to its end, or the next segment exists
    /// with all retained state. If the open file limit prevents creating a new file, the current
    /// segment is extended beyond its normal size instead.
    pub(super) fn roll(&mut self) -> Result<(), Error> {
        let blank = match self.preallocation_state.take_spare() {
            Some(spare) => spare,
            None => match create_blank_segment(&self.disk, &self.dir, self.options) {
                Err(error) if error.is_transient() => {
                    self.current.size_max += SEGMENT_EXTENSION_BYTES;
                    return Ok(());
                }
                other => other?,
            },
        };
        if let Err(error) = self.sync_all() {
            self.preallocation_state.put_back_spare(blank);
            return Err(error);
        }
        let CurrentSegment { number, position, chain, .. } = self.current;
        assert_eq!(self.current.synced, position, "a segment is durable before the next begins");
        assert!(self.buffer.is_empty(), "a record is chained to one segment");
        let start =
            SegmentStart { number: number + 1, previous_end: position, previous_chain: chain };
        let Journal { disk, dir, identity: owner, options, state, .. } = self;
        let next = begin_segment(disk, dir, (*owner, *options), state, start, blank)?;
        let mut ended = std::mem::replace(&mut self.current, next);
        // The successor record is optional and not synced. If it reaches the disk, it lets recovery
        // detect that the next segment has been lost.
        let mut bytes = Vec::new();
        let successor = Record::Successor { number: start.number };
        let seal = (ended.salt, ended.chain);
        put_record(&mut bytes, seal, successor.kind(), |out| successor.encode(out));
        ended.file.write_at(ended.position, &bytes).at(&ended.path)?;
        release_reserved(&mut ended.file, &ended.path, ended.position + bytes.len() as u64)
    }
}

/// Creates the file for the next segment, preallocated as far as free space allows.
pub(super) fn create_blank_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    options: Options,
) -> Result<PreallocatedFile<D::File>, Error> {
    make_spare(disk, dir.join(SPARE_NAME), options.segment_size, &[], false)
}

/// The position of a new segment in the stream, as recorded in its header.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentStart {
    pub(super) number: u64,
    pub(super) previous_end: u64,
    pub(super) previous_chain: u32,
}

/// Turns a blank file into a segment: writes the header and a copy of the retained state, syncs
/// both, and then renames the file to its segment name.
pub(super) fn begin_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    (owner, options): (JournalOwner, Options),
    state: &JournalState,
    start: SegmentStart,
    mut blank: PreallocatedFile<D::File>,
) -> Result<CurrentSegment<D::File>, Error> {
    let (bytes, salt, chain) = encode_segment_start(owner, state, start);
    let begin = bytes.len() as u64;
    let path = dir.join(segment_name(start.number));
    if let Err(error) = write_and_rename_segment(disk, dir, &mut blank, &bytes, &path) {
        // Free the file's space, in case the disk is full. If this fails, recovery removes the
        // file.
        let _ = disk.remove(&blank.path);
        return Err(error);
    }
    let (file, size_max) = (blank.file, segment_size_max(options, blank.size));
    let (number, sync_handle) = (start.number, None);
    let (position, synced, marked) = (begin, begin, begin);
    Ok(CurrentSegment {
        number,
        file,
        sync_handle,
        path,
        position,
        size_max,
        synced,
        marked,
        begin,
        salt,
        chain,
    })
}

fn write_and_rename_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    PreallocatedFile { file, path: unnamed, .. }: &mut PreallocatedFile<D::File>,
    bytes: &[u8],
    path: &Path,
) -> Result<(), Error> {
    file.write_at(0, bytes).at(unnamed)?;
    file.sync_data().at(unnamed)?;
    disk.rename(unnamed, path).at(path)?;
    disk.sync_dir(dir).at(dir)
}

/// Encodes a segment's header and its copy of the retained state. Also returns the salt and the
/// last checksum.
fn encode_segment_start(
    owner: JournalOwner,
    state: &JournalState,
    start: SegmentStart,
) -> (Vec<u8>, u32, u32) {
    let mut records = Vec::new();
    emit_retained_state(&state.retained, |record| {
        put_record(&mut records, (0, 0), record.kind(), |out| record.encode(out));
    });
    let SegmentStart { number, previous_end, previous_chain } = start;
    let repeated_end = HEADER_SIZE + records.len() as u64;
    let next = state.next;
    let header =
        SegmentHeader { identity: owner, number, next, previous_end, previous_chain, repeated_end };
    let (header, salt) = header.encode();
    // Encode the records again, now with the real salt. The salt is the header's checksum, and the
    // header includes the length of the records. So the first encoding was needed only to find that
    // length.
    let (mut bytes, mut chain) = (header.to_vec(), salt);
    emit_retained_state(&state.retained, |record| {
        chain = put_record(&mut bytes, (salt, chain), record.kind(), |out| record.encode(out));
    });
    (bytes, salt, chain)
}

fn emit_retained_state(metadata: &EngineMetadata, mut put: impl FnMut(&Record<'_>)) {
    for (name, value) in &metadata.registers {
        put(&Record::Register { name, value: *value });
    }
    for (name, text) in &metadata.texts {
        put(&Record::Text { name, text: Some(text) });
    }
    if let Some(Checkpoint { at, state }) = &metadata.checkpoint {
        put(&Record::Checkpoint { at: *at, state });
    }
}

/// The maximum size of a segment for which `reserved` bytes were preallocated. On a small disk
/// segments are shorter, because compaction can free space only by removing whole segments.
pub(super) fn segment_size_max(options: Options, reserved: u64) -> u64 {
    options.segment_size.min(reserved.max(SEGMENT_EXTENSION_BYTES))
}

/// The minimum size of a segment on a small disk, in bytes. After a failed rollover, the segment is
/// also extended by this many bytes before the next attempt.
const SEGMENT_EXTENSION_BYTES: u64 = 1024 * 1024;
/// Capacity that the buffer keeps between writes, in bytes.
const BUFFER_SIZE_KEPT: usize = 1024 * 1024;
