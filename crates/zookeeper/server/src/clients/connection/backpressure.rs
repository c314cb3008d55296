//! A connection task's part in the backpressure on replies: it waits in the queue for room, and
//! closes its connection if the client holds memory without reading while the buffers are full.

use super::{ClientStream, ConnectionFlowState, ConnectionTask, TaskLoopAction};
use crate::state::limits::buffers::GRANULARITY_BYTES;
use keeper::{ConnectionLimitKind, Frame};
use std::io;
use std::task::Context;
use std::time::Duration;
use tokio::io::ReadBuf;

/// How far a connection is in getting room for a large reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyBufferWait {
    Unneeded,
    /// It joins the queue when it has sent its output and has rested.
    Needed,
    Queued,
    /// The current batch may build large replies.
    Granted,
}

impl ConnectionTask {
    /// Waits for room, and builds the reply in the connection's turn. Returns `None` while it
    /// waits.
    #[cold]
    pub(super) fn poll_reply_space(
        &mut self,
        cx: &mut Context<'_>,
        look: ConnectionFlowState,
        may_join: bool,
    ) -> Option<TaskLoopAction> {
        if !look.awaits_room {
            self.leave_reply_queue();
            return None;
        }
        let buffers = &self.service.shared.buffers;
        if self.reply_space != ReplyBufferWait::Queued {
            self.reply_space = ReplyBufferWait::Needed;
            if !may_join {
                return None;
            }
            let size = self.entry.lock().connection.awaited_reply_bytes();
            buffers.enqueue_for_reply(self.id, size, self.service.clock.now(), cx.waker().clone());
            self.reply_space = ReplyBufferWait::Queued;
        }
        if !buffers.may_build_reply(self.id) {
            self.queue_timer.poll_interval(cx, CHECK_PERIOD);
            return self.answer_pings(cx).err().map(|_| TaskLoopAction::End);
        }
        self.reply_space = ReplyBufferWait::Granted;
        let step = self.feed_buffered_input(&[]);
        self.update_buffer_usage();
        self.leave_reply_queue();
        Some(step)
    }

    /// Answers the client's pings ahead of the waiting requests. A client that gets no response
    /// would drop the connection, and its locks with it.
    fn answer_pings(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        self.read_ahead(cx)?;
        let may_have_pinged = self.input.len() >= READ_AHEAD_BYTES && self.may_have_input();
        let (mut at, connection) = (0, &mut self.entry.lock().connection);
        if may_have_pinged {
            connection.record_activity(self.service.clock.now());
        }
        while let Ok(Frame::Payload(range)) = self.frames.next(&self.input[at..], |_| false) {
            let frame = &self.input[at + range.start..at + range.end];
            if connection.output_bytes() < READ_AHEAD_BYTES && connection.answer_ping(frame) {
                self.input.drain(at..at + range.end);
            } else {
                at += range.end;
            }
        }
        self.has_backlog &= !self.input.is_empty();
        Ok(())
    }

    /// Whether the client may have sent something since the last call. Behind a long pipeline its
    /// pings cannot be read, but they lengthen the socket's queue, unless that is full.
    fn may_have_input(&mut self) -> bool {
        let unread = rustix::io::ioctl_fionread(self.stream.socket()).unwrap_or(SOCKET_FULL_BYTES);
        std::mem::replace(&mut self.unread_input, unread) != unread || unread >= SOCKET_FULL_BYTES
    }

    /// Receives a little input that the connection cannot process yet. It shows that the client is
    /// alive.
    #[cold]
    pub(super) fn read_ahead(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let (mut scratch, before) = ([0; 1024], self.input.len());
        while self.input.len() < READ_AHEAD_BYTES && !self.at_end {
            let mut buffer = ReadBuf::new(&mut scratch);
            if self.stream.poll_read(cx, &mut buffer)?.is_pending() {
                break;
            }
            self.at_end = buffer.filled().is_empty();
            self.input.extend_from_slice(buffer.filled());
        }
        if self.input.len() > before {
            self.input_bytes_needed = 0;
            self.has_backlog = true;
            self.entry.lock().connection.record_activity(self.service.clock.now());
        }
        Ok(())
    }

    pub(super) fn leave_reply_queue(&mut self) {
        if matches!(
            std::mem::replace(&mut self.reply_space, ReplyBufferWait::Unneeded),
            ReplyBufferWait::Queued | ReplyBufferWait::Granted
        ) {
            self.service.shared.buffers.dequeue(self.id);
        }
    }

    /// Checks a client whose socket is full. Returns whether the task must take another turn.
    ///
    /// The task decides this itself, just after an attempt to send, so a busy server does not
    /// mistake its own delay for the client's.
    #[cold]
    pub(super) fn check_slow_reader(&mut self, cx: &mut Context<'_>) -> bool {
        if !self.reader_timer.poll_interval(cx, CHECK_PERIOD)
            || !self.service.shared.buffers.is_low_on_space()
        {
            return false;
        }
        let stall_max = if let ClientStream::Plain(socket) = &self.stream
            && self.outgoing.size() > 0
        {
            self.outgoing.try_write(socket);
            STALL_MAX
        } else {
            UNOBSERVED_STALL_MAX
        };
        // The larger a reply, the faster it must be read while others wait. Otherwise a few slow
        // readers of very large replies would block all large reads for minutes.
        let share =
            if self.service.shared.buffers.has_waiters() { self.outgoing.size() / 8 } else { 0 };
        let step = share.max(PROGRESS_MIN_BYTES);
        if self.outgoing.stalled_for(self.service.clock.now(), step) >= stall_max {
            let connection = &mut self.entry.lock().connection;
            if self.outgoing.memory_bytes() + connection.output_bytes() >= GRANULARITY_BYTES {
                connection.abort(ConnectionLimitKind::TotalBuffers);
            }
        }
        true
    }
}

/// How often a waiting connection and a reader's progress are checked.
const CHECK_PERIOD: Duration = Duration::from_millis(100);
/// How much of its input a waiting connection reads ahead. Buffers of this size are not counted.
const READ_AHEAD_BYTES: usize = GRANULARITY_BYTES / 2;
/// The input from which a socket may accept no more. Linux starts with a window of 64 KiB.
const SOCKET_FULL_BYTES: u64 = 48 << 10;
/// A few bytes at a time are not enough to keep memory that others wait for.
const PROGRESS_MIN_BYTES: usize = 32 << 10;
/// How long a client may hold output without reading while the buffers are full.
const STALL_MAX: Duration = Duration::from_secs(2);
/// The same with TLS, or if the socket has all of the output. Progress then shows only when the
/// kernel reports the socket as writable.
const UNOBSERVED_STALL_MAX: Duration = Duration::from_secs(4);
