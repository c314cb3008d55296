//! The send queue of one link.
//!
//! Invariant: bytes are written in the order in which they were queued. Only the link's task takes
//! from the queue, so the member's driver may write to the socket directly if it finds the queue
//! empty. Frames beyond the limit on memory wait on disk; see [`super::spool`].

use super::chunk_source::ChunkSource;
use super::spool::{FRAME_MEMORY, Spool};
use super::spool_files::SpoolFiles;
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::task::{Poll, Waker, ready};
use std::time::{Duration, Instant};

/// Where a send queue keeps its bytes.
#[derive(Clone, Debug)]
pub(crate) struct SendQueueLimits {
    /// The memory from which further frames go to disk, in bytes.
    pub(crate) memory_bytes: usize,
    /// The directory of the temporary files.
    pub(crate) directory: PathBuf,
}

impl Default for SendQueueLimits {
    fn default() -> SendQueueLimits {
        SendQueueLimits { memory_bytes: 64 << 20, directory: std::env::temp_dir() }
    }
}

/// The send queue of one link.
#[derive(Default)]
pub(super) struct LinkSendQueue {
    pieces: VecDeque<SendQueueItem>,
    /// The bytes of the items `Bytes`.
    size: usize,
    limits: SendQueueLimits,
    /// The expected size of the last snapshot; 0 if there was none.
    snapshot_bytes: u64,
    /// Whether a snapshot, a large batch or a backlog was added since the queue was last empty.
    has_bulk: bool,
    /// The bytes that were written from the queue.
    written: u64,
    /// For each `Mark` that has reached the front of the queue, how long the frames before it
    /// waited.
    waits: Vec<Duration>,
}

enum SendQueueItem {
    Bytes(Bytes),
    Snapshot(Spool),
    /// While this is the last item, it takes all new frames.
    Backlog(Spool),
    /// A timestamp, used to measure how long it takes to write everything queued before this mark.
    /// A mark is never first in the queue.
    Mark(Instant),
}

/// The progress of a queue that holds a snapshot, or a long backlog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BulkProgress {
    /// The bytes that were written from the queue since the link was opened.
    pub(crate) written: u64,
    /// About the bytes that wait.
    pub(crate) remaining: u64,
}

impl LinkSendQueue {
    pub(super) fn new(limits: SendQueueLimits) -> LinkSendQueue {
        LinkSendQueue { limits, ..LinkSendQueue::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// The number of queued frames in memory.
    pub(super) fn len(&self) -> usize {
        self.pieces.len()
    }

    /// `None` unless the queue holds a snapshot, or a long backlog.
    pub(super) fn bulk_progress(&self) -> Option<BulkProgress> {
        let spooled = |item: &SendQueueItem| match item {
            SendQueueItem::Snapshot(spool) | SendQueueItem::Backlog(spool) => {
                spool.remaining_bytes()
            }
            SendQueueItem::Bytes(_) | SendQueueItem::Mark(_) => 0,
        };
        let remaining = || self.size as u64 + self.pieces.iter().map(spooled).sum::<u64>();
        self.has_bulk.then(|| BulkProgress { written: self.written, remaining: remaining() })
    }

    /// Appends frames. One batch may exceed the limit on memory, because it is in memory anyway.
    ///
    /// # Errors
    /// If there is no room for the frames on disk either.
    pub(super) fn push(&mut self, frames: impl Iterator<Item = Bytes>) -> Result<(), String> {
        let is_spooling = matches!(self.pieces.back(), Some(SendQueueItem::Backlog(_)));
        if !is_spooling && self.size + self.pieces.len() * FRAME_MEMORY > self.limits.memory_bytes {
            self.pieces.push_back(SendQueueItem::Backlog(Spool::start(self.new_files(), None)?));
        }
        if let Some(SendQueueItem::Backlog(spool)) = self.pieces.back() {
            self.has_bulk = true;
            return spool.push(frames, self.limits.memory_bytes.max(UNFILED_BYTES_MIN));
        }
        let before = self.size;
        for frame in frames {
            self.size += frame.len();
            self.pieces.push_back(SendQueueItem::Bytes(frame));
        }
        self.has_bulk |= self.size - before >= BULK_SIZE_MIN;
        Ok(())
    }

    /// Adds a snapshot at the end.
    ///
    /// # Errors
    /// If no thread can be started.
    pub(super) fn push_source(&mut self, source: Box<dyn ChunkSource>) -> Result<(), String> {
        self.has_bulk = true;
        self.snapshot_bytes = source.expected_bytes();
        let spool = Spool::start(self.new_files(), Some(source))?;
        self.pieces.push_back(SendQueueItem::Snapshot(spool));
        Ok(())
    }

    fn new_files(&self) -> SpoolFiles {
        SpoolFiles::new(self.limits.directory.clone(), self.snapshot_bytes)
    }

    /// Measures how long it takes to write everything that is queued now, if that is in memory.
    pub(super) fn push_timing_mark(&mut self, now: Instant) {
        if !matches!(self.pieces.back(), None | Some(SendQueueItem::Backlog(_))) {
            self.pieces.push_back(SendQueueItem::Mark(now));
        }
    }

    /// Takes the wait times measured since the last call.
    pub(super) fn take_wait_times(&mut self) -> Vec<Duration> {
        std::mem::take(&mut self.waits)
    }

    /// Takes the first frame out of the queue, if there is one.
    pub(super) fn take_first_frame(&mut self) -> Option<Bytes> {
        let Some(SendQueueItem::Bytes(first)) = self.pieces.front() else { return None };
        let first = first.clone();
        self.consume(first.len());
        Some(first)
    }

    /// Empties the queue.
    pub(super) fn clear(&mut self) {
        self.pieces = VecDeque::new();
        self.size = 0;
        self.has_bulk = false;
    }

    /// The bytes to write next; none if the queue is empty. They stay in the queue until the task
    /// reports them as written with [`LinkSendQueue::consume`].
    pub(super) fn poll_next_write(&mut self, waker: &Waker) -> Poll<Result<Vec<Bytes>, String>> {
        while let Some(SendQueueItem::Snapshot(spool) | SendQueueItem::Backlog(spool)) =
            self.pieces.front()
        {
            let frames = ready!(spool.poll_take(waker))?;
            if frames.is_empty() {
                self.pop_front();
            }
            for frame in frames.into_iter().rev() {
                self.size += frame.len();
                self.pieces.push_front(SendQueueItem::Bytes(frame));
            }
        }
        let items = self.pieces.iter().filter(|item| !matches!(item, SendQueueItem::Mark(_)));
        let bytes = items.map_while(|item| match item {
            SendQueueItem::Bytes(bytes) => Some(bytes.clone()),
            SendQueueItem::Snapshot(_) | SendQueueItem::Backlog(_) | SendQueueItem::Mark(_) => None,
        });
        Poll::Ready(Ok(bytes.take(SLICES_MAX).collect()))
    }

    /// Removes `size` written bytes from the front.
    pub(super) fn consume(&mut self, mut size: usize) {
        self.size = self.size.saturating_sub(size);
        self.written += size as u64;
        while size > 0 {
            let Some(SendQueueItem::Bytes(front)) = self.pieces.front_mut() else { break };
            if size < front.len() {
                front.advance(size);
                break;
            }
            size -= front.len();
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        self.pieces.pop_front();
        while let Some(SendQueueItem::Mark(since)) = self.pieces.front() {
            self.waits.push(since.elapsed());
            self.pieces.pop_front();
        }
        if self.pieces.is_empty() {
            self.clear();
        }
    }
}

/// Writes the frames until all are written or the socket would block. Returns the number of bytes
/// written.
pub(super) fn write_until_blocked(
    frames: &[Bytes],
    mut write: impl FnMut(&[IoSlice<'_>]) -> io::Result<usize>,
) -> io::Result<usize> {
    let (mut total, mut index, mut offset) = (0, 0, 0);
    while index < frames.len() {
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let mut count = 0;
        let rest = frames[index..].iter().take(SLICES_MAX);
        for (slice, frame) in slices.iter_mut().zip(rest) {
            *slice = IoSlice::new(&frame[if count == 0 { offset } else { 0 }..]);
            count += 1;
        }
        let mut written = match write(&slices[..count]) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => written,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(total),
            Err(error) => return Err(error),
        };
        total += written;
        while index < frames.len() && written >= frames[index].len() - offset {
            written -= frames[index].len() - offset;
            index += 1;
            offset = 0;
        }
        offset += written;
    }
    Ok(total)
}

/// The maximum number of frames per write.
const SLICES_MAX: usize = 64;
/// A batch of at least this many bytes is assumed to belong to the synchronization of a member.
const BULK_SIZE_MIN: usize = 4 << 20;
/// This many bytes of a backlog may always wait for the disk: the largest default for writes in
/// flight.
const UNFILED_BYTES_MIN: usize = 16 << 20;

#[cfg(test)]
mod tests;
