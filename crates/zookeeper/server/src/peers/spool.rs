//! A part of a link's send queue that need not fit in memory: a snapshot, or the frames that wait
//! for a member that lags.
//!
//! ```text
//! link's task <-- ready <-- files <-- fresh <-- driver, or a source
//! ```
//! The bytes keep that order. While the files are empty, the task takes fresh frames directly. Each
//! spool has a thread for its files and its source, so neither the driver nor a worker waits for
//! the disk. The thread ends when the spool is dropped.

use super::chunk_source::ChunkSource;
use super::spool_files::SpoolFiles;
use crate::process::sync::{lock, unwrap_or_abort};
use bytes::Bytes;
use std::sync::{Arc, Condvar, Mutex};
use std::task::{Poll, Waker};
use std::time::Instant;

/// The handle that the send queue holds.
pub(super) struct Spool(Arc<SharedSpool>);

#[derive(Default)]
struct SharedSpool {
    state: Mutex<SpoolState>,
    changed: Condvar,
}

#[derive(Default)]
struct SpoolState {
    ready: Frames,
    /// The bytes that the thread has taken from `fresh`, and has not yet added to `ready`.
    filed_bytes: u64,
    fresh: Frames,
    /// About the bytes that the source has yet to produce; `None` if there is no source any more.
    unproduced_bytes: Option<u64>,
    failure: Option<String>,
    is_dropped: bool,
    waker: Option<Waker>,
}

#[derive(Default)]
struct Frames {
    frames: Vec<Bytes>,
    bytes: usize,
}

impl Frames {
    fn push(&mut self, frame: Bytes) {
        self.bytes += frame.len();
        self.frames.push(frame);
    }

    fn memory(&self) -> usize {
        self.bytes + self.frames.len() * FRAME_MEMORY
    }
}

impl Spool {
    /// Starts a spool that holds the stream of `source`, or else the frames that are pushed.
    ///
    /// # Errors
    /// If no thread can be started.
    pub(super) fn start(
        files: SpoolFiles,
        source: Option<Box<dyn ChunkSource>>,
    ) -> Result<Spool, String> {
        let shared = Arc::new(SharedSpool::default());
        lock(&shared.state).unproduced_bytes = source.as_ref().map(|it| it.expected_bytes());
        let takes_frames = source.is_none();
        let thread = SpoolThread { shared: Arc::clone(&shared), files, source, takes_frames };
        let spawned = std::thread::Builder::new().name("spool".to_owned()).spawn(|| thread.run());
        spawned.map(|_| Spool(shared)).map_err(|error| format!("cannot start a thread: {error}"))
    }

    /// Appends frames.
    ///
    /// # Errors
    /// If the files have failed, or more than `memory_max` bytes wait for them.
    pub(super) fn push(
        &self,
        frames: impl Iterator<Item = Bytes>,
        memory_max: usize,
    ) -> Result<(), String> {
        let mut state = lock(&self.0.state);
        if state.fresh.memory() > memory_max {
            return Err("this server's disk is too slow for the backlog of the peer".to_owned());
        }
        frames.for_each(|frame| state.fresh.push(frame));
        if state.fresh.memory() >= BATCH_BYTES {
            self.0.changed.notify_one();
        }
        state.failure.clone().map_or(Ok(()), Err)
    }

    /// Takes the oldest frames. There are none if the spool is drained.
    pub(super) fn poll_take(&self, waker: &Waker) -> Poll<Result<Vec<Bytes>, String>> {
        let state = &mut *lock(&self.0.state);
        let is_filed = state.ready.bytes > 0 || state.filed_bytes > 0;
        let taken = std::mem::take(if is_filed { &mut state.ready } else { &mut state.fresh });
        if taken.bytes == 0 {
            if let Some(failure) = &state.failure {
                return Poll::Ready(Err(failure.clone()));
            } else if is_filed || state.unproduced_bytes.is_some() {
                state.waker = Some(waker.clone());
                return Poll::Pending;
            }
        }
        self.0.changed.notify_one();
        Poll::Ready(Ok(taken.frames))
    }

    /// About the bytes that have not been taken yet.
    pub(super) fn remaining_bytes(&self) -> u64 {
        let state = lock(&self.0.state);
        let in_memory = (state.ready.bytes + state.fresh.bytes) as u64;
        in_memory + state.filed_bytes + state.unproduced_bytes.unwrap_or(0)
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        lock(&self.0.state).is_dropped = true;
        self.0.changed.notify_one();
    }
}

struct SpoolThread {
    shared: Arc<SharedSpool>,
    files: SpoolFiles,
    source: Option<Box<dyn ChunkSource>>,
    takes_frames: bool,
}

impl SpoolThread {
    fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        loop {
            // The end of a source's stream stays in memory, so that it needs no room on disk.
            let is_eager = |it: &dyn ChunkSource| it.holds_memory() && self.files.has_room();
            let may_file = self.takes_frames || self.source.as_deref().is_some_and(is_eager);
            let has_source = self.source.is_some();
            let needs_read = |it: &SpoolState| it.filed_bytes > 0 && it.ready.bytes < BATCH_BYTES;
            let is_full = |it: &SpoolState| it.fresh.memory() >= BATCH_BYTES;
            let is_idle = |it: &mut SpoolState| {
                !it.is_dropped
                    && !needs_read(it)
                    && if is_full(it) { !may_file } else { !has_source }
            };
            let state = unwrap_or_abort(shared.changed.wait_while(lock(&shared.state), is_idle));
            if state.is_dropped {
                return;
            }
            let (needs_read, is_full) = (needs_read(&state), is_full(&state));
            drop(state);
            if let Err(reason) = self.step(needs_read, is_full, may_file) {
                return self.update(|state| state.failure = Some(reason));
            }
        }
    }

    /// Reads and writes in turn, so that neither the link nor the driver has to wait for long.
    fn step(&mut self, needs_read: bool, is_full: bool, may_file: bool) -> Result<(), String> {
        let failed = |error| format!("cannot keep the backlog of the peer on disk: {error}");
        if needs_read {
            let bytes = self.files.read(BATCH_BYTES).map_err(failed)?;
            self.update(|state| {
                state.filed_bytes -= bytes.len() as u64;
                state.ready.push(bytes);
            });
        }
        if !is_full {
            return self.produce();
        } else if !may_file {
            return Ok(());
        } else if self.takes_frames && !self.files.has_room() {
            return Err("the peer is too slow, and its backlog has reached its limit".to_owned());
        }
        let mut state = lock(&self.shared.state);
        let fresh = std::mem::take(&mut state.fresh);
        state.filed_bytes += fresh.bytes as u64;
        drop(state);
        if fresh.bytes == 0 { Ok(()) } else { self.files.write(&fresh.frames).map_err(failed) }
    }

    fn produce(&mut self) -> Result<(), String> {
        let Some(source) = &mut self.source else { return Ok(()) };
        let (began, pauses) = (Instant::now(), source.pauses_between_chunks());
        let Some(chunk) = source.next_chunk(CHUNK_SIZE_MAX)? else {
            self.source = None;
            self.update(|state| state.unproduced_bytes = None);
            return Ok(());
        };
        let took = began.elapsed();
        self.update(|state| {
            let left = state.unproduced_bytes.map(|it| it.saturating_sub(chunk.len() as u64));
            state.unproduced_bytes = left;
            state.fresh.push(chunk);
        });
        if pauses {
            std::thread::sleep(took);
        }
        Ok(())
    }

    fn update(&self, change: impl FnOnce(&mut SpoolState)) {
        let mut state = lock(&self.shared.state);
        change(&mut state);
        state.waker.take().into_iter().for_each(Waker::wake);
    }
}

/// The maximum size of a source's chunk in bytes. The tree is read-locked while a chunk is
/// produced.
pub(super) const CHUNK_SIZE_MAX: usize = 96 << 10;
/// The memory of a queued frame apart from its bytes.
pub(super) const FRAME_MEMORY: usize = 96;
/// The files are written and read in batches of this size.
const BATCH_BYTES: usize = 512 << 10;
