//! The task of a client connection: it reads bytes, feeds frames to the connection's core
//! ([`keeper::Connection`]), and sends the replies.
//!
//! The task is a hand-written future. Each turn sends pending output, feeds buffered input, or
//! reads. If a turn can do none of these, the task waits for its socket, for its timer, or for the
//! member. The member wakes the task after adding output to the connection. Memory is allocated for
//! bytes that have arrived, never for a length that a client claims, and an idle connection keeps
//! almost no buffers.
//!
//! A read request is handled entirely on the connection's worker, and modifies only memory that
//! belongs to that worker or connection. Reads on different cores therefore never contend for cache
//! lines; `cargo xtask readers` checks this. The exception is a read that sets a watch: it takes
//! the watch table's single mutex.

mod backpressure;
mod feed;
mod four_letter_word;
mod handshake;
mod idle;
mod read;
#[cfg(test)]
mod reader_tests;
mod resources;
mod send;
mod stream;
mod tls_stream;
mod wrong_protocol;

pub(crate) use handshake::{begin_handshake, detect_tls};
pub(crate) use stream::ClientStream;

use crate::clients::pacing::ConnectionRateLimiter;
use crate::process::fairness::yield_to_sockets;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::service::accounting;
use crate::state::connection_table::ConnectionEntry;
use crate::state::limits::buffers::ConnectionBufferUsage;
use crate::worker::ConnectionCountGuard;
use backpressure::ReplyBufferWait;
use base::{ConnectionId, SessionId};
use four_letter_word::PendingWordResponse;
use idle::{IdleTimer, IoDelayTimer, OverloadReadPause, ReadPermission};
use keeper::{Connection, FrameDecoder, OUTBOX_PAUSE_BYTES, TURN_WORK};
use resources::{ConnectRequestKind, LargeRequestReservation};
use send::OutputBuffer;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use wire::AuthId;

/// The task of one connection.
#[allow(clippy::struct_excessive_bools)] // they are independent
pub(crate) struct ConnectionTask {
    service: Arc<SharedServerState>,
    worker: ConnectionCountGuard,
    entry: Arc<ConnectionEntry>,
    id: ConnectionId,
    stream: ClientStream,
    remote: SocketAddr,
    frames: FrameDecoder,
    /// Received bytes that do not form a complete frame yet, or that the connection is not ready to
    /// accept.
    input: Vec<u8>,
    /// How long `input` must be before the next frame can be complete.
    input_bytes_needed: usize,
    /// Whether `input` may hold a whole frame.
    has_backlog: bool,
    /// Whether the connection accepted more frames when the task last checked.
    wants_more: bool,
    /// Whether the client has closed its side. It may still be reading.
    at_end: bool,
    outgoing: OutputBuffer,
    word_response: Option<PendingWordResponse>,
    idle: IdleTimer,
    stall: OverloadReadPause,
    /// Delays input and output.
    penalty: IoDelayTimer,
    /// Delays input only.
    input_delay: IoDelayTimer,
    /// Whether `input_delay` ends as soon as all requests of the connection are answered.
    pauses_for_replies: bool,
    /// The work since the task was last polled.
    work: u64,
    /// Whether the client has read all output or completed a request since the buffers were
    /// counted.
    has_progressed: bool,
    reservation: Option<LargeRequestReservation>,
    reply_space: ReplyBufferWait,
    /// Wakes the task while it waits for room.
    queue_timer: IoDelayTimer,
    /// Wakes the task while its socket is full.
    reader_timer: IoDelayTimer,
    /// The bytes in the socket at the last check while the connection waited for room.
    unread_input: u64,
    session_request: ConnectRequestKind,
    pacing: ConnectionRateLimiter,
    /// Bytes of large requests in flight, as counted by [`crate::state::limits`].
    large_request_bytes: u64,
    /// Whether [`ConnectionTask::unregister`] has run.
    is_unregistered: bool,
}

/// What the task does after a turn.
enum TaskLoopAction {
    Again,
    Wait,
    End,
}

/// The connection state from which the task chooses its next step.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools)] // they are independent
struct ConnectionFlowState {
    is_closed: bool,
    /// The number of requests waiting for a reply.
    outstanding: usize,
    wants_more: bool,
    can_resume: bool,
    awaits_room: bool,
    has_exceeded: bool,
    output_bytes: usize,
}

impl ConnectionFlowState {
    fn from_connection(connection: &Connection) -> ConnectionFlowState {
        ConnectionFlowState {
            is_closed: connection.is_closed(),
            outstanding: connection.outstanding(),
            wants_more: connection.wants_more(),
            can_resume: connection.can_resume(),
            awaits_room: connection.awaits_reply_space(),
            has_exceeded: connection.has_exceeded_limits(),
            output_bytes: connection.output_bytes(),
        }
    }
}

impl ConnectionTask {
    /// Creates the task for a connection that the limits have admitted, and adds the connection to
    /// the table.
    pub(crate) fn new(
        server_state: Arc<SharedServerState>,
        worker: ConnectionCountGuard,
        stream: ClientStream,
        remote: SocketAddr,
    ) -> ConnectionTask {
        if matches!(stream, ClientStream::Plain(_)) {
            lock(&worker.counters).count_plaintext_connection(remote.ip());
        }
        let now = server_state.clock.now();
        let keeper = &server_state.settings.keeper;
        let entry = server_state
            .shared
            .table
            .insert(&worker, |id| Connection::new(id, remote, now, keeper));
        let id = {
            let mut state = entry.lock();
            state.connection.set_limits(server_state.shared.connection_limits());
            state.connection.enable_reply_backpressure();
            state.buffer_usage = Some(ConnectionBufferUsage::default());
            state.connection.id()
        };
        ConnectionTask {
            id,
            frames: FrameDecoder::new(keeper.frame_size_max),
            input: Vec::new(),
            input_bytes_needed: 0,
            has_backlog: false,
            wants_more: true,
            at_end: false,
            outgoing: OutputBuffer::default(),
            word_response: None,
            idle: IdleTimer::default(),
            stall: OverloadReadPause::default(),
            penalty: IoDelayTimer::default(),
            input_delay: IoDelayTimer::default(),
            pauses_for_replies: false,
            work: 0,
            has_progressed: false,
            reservation: None,
            reply_space: ReplyBufferWait::Unneeded,
            queue_timer: IoDelayTimer::default(),
            reader_timer: IoDelayTimer::default(),
            unread_input: 0,
            session_request: ConnectRequestKind::Nothing,
            pacing: ConnectionRateLimiter::default(),
            large_request_bytes: 0,
            is_unregistered: false,
            service: server_state,
            worker,
            entry,
            stream,
            remote,
        }
    }

    /// Adds the subject of the client's certificate as an `x509` identity.
    fn with_x509_identity(self, subject: Option<String>) -> ConnectionTask {
        if let Some(subject) = subject {
            let keeper = &self.service.settings.keeper;
            self.entry.lock().connection.add_identity(keeper, AuthId::new("x509", subject));
        }
        self
    }

    fn run_once(&mut self, cx: &mut Context<'_>) -> TaskLoopAction {
        if self.penalty.poll(cx).is_pending() {
            self.update_buffer_usage();
            return TaskLoopAction::Wait;
        }
        let Ok(sent) = self.send_output(cx) else { return TaskLoopAction::End };
        let sent_all = sent.is_some();
        let look = sent
            .unwrap_or_else(|| ConnectionFlowState::from_connection(&self.entry.lock().connection));
        let ConnectionFlowState { is_closed, outstanding, wants_more, .. } = look;
        self.wants_more = wants_more;
        if look.has_exceeded
            && let Some(step) = self.handle_exceeded_limits()
        {
            return step;
        }
        if outstanding == 0 {
            self.end_pause_for_replies();
            self.service
                .limits
                .release_large_requests(std::mem::take(&mut self.large_request_bytes));
        }
        let is_resting = self.input_delay.poll(cx).is_pending();
        if (look.awaits_room || self.reply_space != ReplyBufferWait::Unneeded)
            && let Some(step) = self.poll_reply_space(cx, look, sent_all && !is_resting)
        {
            return step;
        }
        if sent_all && look.can_resume && !is_resting {
            return self.feed_buffered_input(&[]);
        }
        let takes_no_more =
            is_closed || self.service.is_stopping() || (self.at_end && !self.has_backlog);
        if takes_no_more {
            if let Some(step) = self.poll_word_response(cx) {
                return step;
            }
            let is_done = sent_all && (is_closed || outstanding == 0);
            return if is_done {
                TaskLoopAction::End
            } else {
                self.wait_unless_changed(cx, sent_all)
            };
        }
        let is_unread = self.outgoing.size() + look.output_bytes >= OUTBOX_PAUSE_BYTES;
        if is_unread && self.read_ahead(cx).is_err() {
            return TaskLoopAction::End;
        }
        if !wants_more
            || is_resting
            || is_unread
            || self.pacing.poll_slot(cx, &self.service).is_pending()
        {
            return self.wait_unless_changed(cx, sent_all);
        }
        match self.read_permission(cx, outstanding) {
            ReadPermission::Wait => {}
            ReadPermission::Drop => return TaskLoopAction::End,
            ReadPermission::Read if self.has_backlog => return self.feed_buffered_input(&[]),
            ReadPermission::Read => {
                if let Poll::Ready(step) = self.read(cx) {
                    return step;
                }
            }
        }
        self.wait_unless_changed(cx, sent_all)
    }

    /// Waits, unless the connection has changed since the task last checked it. The check and the
    /// waker registration happen under one lock. Otherwise the wakeup for a reply that arrives in
    /// between would be lost.
    fn wait_unless_changed(&mut self, cx: &mut Context<'_>, sent_all: bool) -> TaskLoopAction {
        if !sent_all && self.check_slow_reader(cx) {
            return TaskLoopAction::Again;
        }
        let (deadline, losers) = {
            let mut state = self.entry.lock();
            let connection = &state.connection;
            let has_update = sent_all && (connection.has_output() || connection.is_closed());
            let has_update = has_update
                || connection.has_exceeded_limits()
                || (connection.awaits_reply_space()
                    && self.reply_space == ReplyBufferWait::Unneeded);
            if has_update || connection.wants_more() != self.wants_more {
                return TaskLoopAction::Again;
            }
            let sessionless = self.service.settings.config.limits.sessionless_timeout;
            let deadline = connection.idle_deadline(sessionless);
            state.is_sending = !sent_all;
            if !state.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                state.waker = Some(cx.waker().clone());
            }
            (deadline, self.update_buffer_usage_locked(&mut state))
        };
        self.close_evicted(losers);
        if self.idle.poll(cx, &self.service.clock, deadline).is_ready() {
            self.log_idle_timeout();
            return TaskLoopAction::End;
        }
        TaskLoopAction::Wait
    }

    /// Removes a closed connection from the table, the watches and the limits. This happens before
    /// the client can see the end of its stream. So if the client then sends a four-letter word,
    /// the response no longer lists the connection, as with ZooKeeper.
    fn unregister(&mut self) {
        if std::mem::replace(&mut self.is_unregistered, true) {
            return;
        }
        self.release_request_buffer();
        self.leave_reply_queue();
        let (server_state, id) = (&self.service, self.id);
        let (session, last_heard) = {
            let mut state = self.entry.lock();
            server_state.shared.buffers.remove_connection(&mut state);
            let connection = &mut state.connection;
            self.log_exceeded_limits(connection);
            self.count_abandoned_session(connection);
            (connection.session(), connection.last_heard())
        };
        server_state.inbox.large_writes.leave(id);
        server_state.shared.table.remove(id);
        accounting::record_closed_connection(server_state, &self.entry);
        server_state.shared.remove_connection_watches(id);
        server_state.limits.release_large_requests(std::mem::take(&mut self.large_request_bytes));
        server_state.limits.remove_connection(self.remote.ip());
        server_state.report_connection_closed(&self.worker, id, session, last_heard);
    }

    fn log_idle_timeout(&self) {
        let session = self.entry.lock().connection.session();
        if session == SessionId::NONE {
            let counters = &mut lock(&self.worker.counters).metrics.counters;
            counters.sessionless_connections_expired += 1;
        }
        tracing::debug!(remote = %self.remote, %session, "closing an idle connection");
    }
}

impl Future for ConnectionTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.work = 0;
        for _ in 0..TURNS_MAX {
            match self.run_once(cx) {
                TaskLoopAction::Again if self.work >= TURN_WORK => break,
                TaskLoopAction::Again => {}
                TaskLoopAction::Wait => return Poll::Pending,
                TaskLoopAction::End => return Poll::Ready(()),
            }
        }
        // Sending first keeps the output of a client that reads from counting as buffered.
        if self.penalty.poll(cx).is_ready() && self.send_output(cx).is_err() {
            return Poll::Ready(());
        }
        self.update_buffer_usage();
        yield_to_sockets(cx)
    }
}

/// Releases all state of the connection, no matter how the task ends, even if it panics.
impl Drop for ConnectionTask {
    fn drop(&mut self) {
        self.entry.lock().connection.close();
        self.unregister();
        self.discard_output();
        self.stream.close_tls();
    }
}

/// The number of turns after which a task yields to the other tasks of its worker.
const TURNS_MAX: usize = 16;
