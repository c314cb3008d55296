//! The state of one link, shared by the member's driver and the link's task.
//!
//! While the queue is empty, the driver writes to the socket directly. Bytes that the socket does
//! not accept are queued, and the task writes them later.
//!
//! Invariant: while anything is queued, only the task writes. Otherwise bytes could be reordered.
//!
//! A link's lock cannot be part of a deadlock. A thread holds no other lock when it takes a link's
//! lock. While it holds a link's lock, it takes only those of the link's cipher and spools.

use super::chunk_source::ChunkSource;
use super::queue_stats::{QueueStats, QueueStatsRecorder};
use super::send_queue::{BulkProgress, LinkSendQueue, SendQueueLimits, write_until_blocked};
use super::socket::LinkSocket;
use crate::process::sync::lock;
use broadcast::{LinkId, PortId};
use bytes::Bytes;
use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

/// One connection to another member.
pub(crate) struct PeerLink {
    pub(super) id: LinkId,
    pub(super) channel: PortId,
    socket: LinkSocket,
    state: Mutex<LinkSendState>,
    /// Bytes that the task has read and the member has not handled.
    unhandled_bytes: AtomicUsize,
    /// Whether the task reads only after the member has handled all earlier bytes.
    is_paced: AtomicBool,
}

#[derive(Default)]
struct LinkSendState {
    outgoing: LinkSendQueue,
    /// Wakes the task if it is waiting.
    waker: Option<Waker>,
    is_closing: bool,
    /// Whether the member's frames are held back because the task has not authenticated yet.
    is_held: bool,
    /// Why nothing more can be written.
    failure: Option<String>,
    queue: QueueStatsRecorder,
}

/// The state of a link at one moment.
#[derive(Debug)]
pub(super) struct LinkCloseStatus {
    pub(super) is_closing: bool,
    pub(super) failure: Option<String>,
}

impl fmt::Debug for PeerLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Link").field(&self.id).finish()
    }
}

impl PeerLink {
    pub(super) fn new(
        id: LinkId,
        port_id: PortId,
        socket: LinkSocket,
        limits: SendQueueLimits,
    ) -> PeerLink {
        let outgoing = LinkSendQueue::new(limits);
        let state = Mutex::new(LinkSendState { outgoing, ..LinkSendState::default() });
        let (unhandled_bytes, is_paced) = Default::default();
        PeerLink { id, channel: port_id, socket, state, unhandled_bytes, is_paced }
    }

    pub(super) fn socket(&self) -> &LinkSocket {
        &self.socket
    }

    /// Takes the frames, and sends them after everything sent earlier. Never blocks on the peer.
    pub(super) fn send(&self, frames: &mut Vec<Bytes>) {
        let mut state = lock(&self.state);
        let LinkSendState { outgoing: send_queue, failure, is_held, queue, .. } = &mut *state;
        if failure.is_some() {
            return frames.clear(); // the task reports the failure
        }
        let count = frames.len();
        if send_queue.is_empty() && !*is_held {
            let result = write_until_blocked(frames, |slices| self.socket.write(slices));
            match result {
                Ok(mut written) => {
                    // Keep the bytes that follow the last completely written frame.
                    let whole = frames
                        .iter()
                        .take_while(|frame| {
                            let is_whole = written >= frame.len();
                            written -= if is_whole { frame.len() } else { 0 };
                            is_whole
                        })
                        .count();
                    frames.drain(..whole);
                    if let Some(first) = frames.first_mut() {
                        *first = first.slice(written..);
                    }
                }
                Err(error) => return self.fail_locked(&mut state, error.to_string()),
            }
            if frames.is_empty() {
                queue.record_sent_directly(count);
                // The task flushes encrypted bytes that the socket did not accept.
                if self.socket.wants_flush() {
                    wake_link_task(&mut state);
                }
                return;
            }
        }
        let is_marked = queue.record_queued(count, frames.len(), send_queue.len());
        let pushed = send_queue.push(frames.drain(..));
        if is_marked {
            send_queue.push_timing_mark(Instant::now());
        }
        if let Err(reason) = pushed {
            return self.fail_locked(&mut state, reason);
        }
        wake_link_task(&mut state);
    }

    /// Holds back the member's frames until [`PeerLink::release_frames`].
    pub(super) fn hold_frames(&self) {
        lock(&self.state).is_held = true;
    }

    /// Waits for the member's first frame on a link whose frames are held back.
    pub(super) fn poll_first_frame(&self, cx: &mut Context<'_>) -> Poll<Bytes> {
        let mut state = lock(&self.state);
        match state.outgoing.take_first_frame() {
            Some(first) => Poll::Ready(first),
            None => {
                state.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Lets the task write the frames that were held back.
    pub(super) fn release_frames(&self) {
        lock(&self.state).is_held = false;
    }

    /// Takes the queue statistics collected since the last call.
    pub(super) fn take_queue_stats(&self) -> QueueStats {
        let mut state = lock(&self.state);
        let LinkSendState { outgoing: send_queue, queue, .. } = &mut *state;
        queue.take(send_queue.take_wait_times())
    }

    /// Resets the queue statistics. Called when the peer is not a learner, because the statistics
    /// are reported only for learners.
    pub(super) fn reset_queue_stats(&self) {
        let mut state = lock(&self.state);
        state.outgoing.take_wait_times();
        state.queue = QueueStatsRecorder::default();
    }

    /// Sends the bytes of a source after everything sent earlier.
    pub(super) fn send_chunk_source(&self, source: Box<dyn ChunkSource>) {
        let mut state = lock(&self.state);
        if state.failure.is_none() {
            match state.outgoing.push_source(source) {
                Ok(()) => wake_link_task(&mut state),
                Err(reason) => self.fail_locked(&mut state, reason),
            }
        }
    }

    /// `None` unless a snapshot or a long backlog is being sent.
    pub(super) fn bulk_progress(&self) -> Option<BulkProgress> {
        lock(&self.state).outgoing.bulk_progress()
    }

    /// Records that nothing more can be written. The task reports the failure after it has read the
    /// remaining input.
    pub(super) fn fail(&self, reason: String) {
        self.fail_locked(&mut lock(&self.state), reason);
    }

    fn fail_locked(&self, state: &mut LinkSendState, reason: String) {
        state.failure.get_or_insert(reason);
        state.outgoing.clear();
        wake_link_task(state);
    }

    /// Closes the link once all queued output is written.
    pub(super) fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closing = true;
        wake_link_task(&mut state);
    }

    /// Returns the link's status, and registers `waker` to be woken when the status changes.
    pub(super) fn poll_status(&self, waker: &Waker) -> LinkCloseStatus {
        let mut state = lock(&self.state);
        if !state.waker.as_ref().is_some_and(|known| known.will_wake(waker)) {
            state.waker = Some(waker.clone());
        }
        LinkCloseStatus { is_closing: state.is_closing, failure: state.failure.clone() }
    }

    /// What the task has to write next; nothing if the queue is empty.
    pub(super) fn poll_next_write(&self, waker: &Waker) -> Poll<Result<Vec<Bytes>, String>> {
        lock(&self.state).outgoing.poll_next_write(waker)
    }

    /// Records that the task has written `size` bytes.
    pub(super) fn record_written(&self, size: usize) {
        lock(&self.state).outgoing.consume(size);
    }

    /// Records that `size` bytes were passed to the member.
    pub(super) fn record_received(&self, size: usize) {
        self.unhandled_bytes.fetch_add(size, Ordering::SeqCst);
    }

    /// Whether so many bytes are waiting for the member that the task must stop reading
    /// (backpressure). The task is woken when it may read again.
    pub(super) fn is_receive_backlog_full(&self) -> bool {
        self.unhandled_bytes.load(Ordering::SeqCst) > self.unhandled_bytes_max()
    }

    /// Sets whether the task reads only after the member has handled all earlier bytes.
    pub(super) fn set_read_pacing(&self, is_paced: bool) {
        if self.is_paced.swap(is_paced, Ordering::SeqCst) != is_paced {
            wake_link_task(&mut lock(&self.state));
        }
    }

    pub(super) fn has_read_pacing(&self) -> bool {
        self.is_paced.load(Ordering::SeqCst)
    }

    fn unhandled_bytes_max(&self) -> usize {
        if self.has_read_pacing() { 0 } else { UNHANDLED_MAX }
    }

    /// Records that the member has handled `size` bytes.
    pub(super) fn record_handled(&self, size: usize) {
        let before = self.unhandled_bytes.fetch_sub(size, Ordering::SeqCst);
        let max = self.unhandled_bytes_max();
        if before > max && before - size <= max {
            wake_link_task(&mut lock(&self.state));
        }
    }
}

fn wake_link_task(state: &mut LinkSendState) {
    if let Some(waker) = state.waker.take() {
        waker.wake();
    }
}

/// The maximum number of received bytes per link that may wait for a busy member to handle them.
/// Above this limit the task stops reading, which forces the peer to stop sending.
const UNHANDLED_MAX: usize = 8 << 20;
