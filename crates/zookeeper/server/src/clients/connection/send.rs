//! Sending. Tries to write all output immediately, and waits for the socket only if the write would
//! block.
//!
//! cgroup v2 charges the server for what its sockets hold. So output is complete only when the
//! socket has sent nearly all of it, and until then it counts toward the limit of the buffers.

use super::{ClientStream, ConnectionFlowState, ConnectionTask};
use crate::process::sync::lock;
use crate::state::limits::buffers::GRANULARITY_BYTES;
use crate::state::ports::UNSENT_BYTES_MAX;
use base::Time;
use platform::{SEND_MORE, SEND_NO_SIGNAL};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::net::send;
use socket2::SockRef;
use std::io;
use std::net::Shutdown;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Output that is being sent.
#[derive(Debug, Default)]
pub(super) struct OutputBuffer {
    bytes: Vec<u8>,
    sent: usize,
    /// When the client last made progress with this output, and the value of `sent` then.
    progress: Option<(Time, usize)>,
    /// The bytes of earlier output that the socket has accepted since it was last seen drained.
    queued: usize,
    /// Whether the last attempt to send had to wait for the socket.
    is_blocked: bool,
}

impl OutputBuffer {
    /// Makes the response to a four-letter word the only output.
    pub(super) fn set_word_response(&mut self, text: String) {
        debug_assert!(self.bytes.is_empty(), "a word is the first input of its connection");
        self.bytes = text.into_bytes();
    }

    /// Passes the connection's last bytes to the socket, to be sent together with the end of the
    /// stream. Returns whether the socket accepted all of them. If not,
    /// [`ConnectionTask::send_output`] writes the rest and reports any error.
    fn write_final_bytes(&mut self, stream: &TcpStream) -> bool {
        let sent = send(stream, &self.bytes, SEND_MORE | SEND_NO_SIGNAL);
        self.sent = sent.unwrap_or(0);
        self.sent == self.bytes.len()
    }

    /// Writes what the socket accepts. The kernel reports a socket as writable only when a third of
    /// its buffer is free and few bytes are unsent, which can take a slow reader several seconds.
    pub(super) fn try_write(&mut self, stream: &TcpStream) {
        self.sent += send(stream, &self.bytes[self.sent..], SEND_NO_SIGNAL).unwrap_or(0);
    }

    /// For how long the client has read less than `step` bytes, counted from the first call for
    /// this output.
    pub(super) fn stalled_for(&mut self, now: Time, step: usize) -> Duration {
        let recent = self.progress.filter(|(_, sent)| self.sent < sent + step);
        now.since(self.progress.insert(recent.unwrap_or((now, self.sent))).0)
    }

    /// The size of the output, including the part that was sent.
    pub(super) fn size(&self) -> usize {
        self.bytes.len()
    }

    /// At most this much output waits in the socket of a client that does not keep up.
    fn socket_bytes(&self) -> usize {
        if self.is_blocked { (self.queued + self.sent).min(SOCKET_BYTES_MAX) } else { 0 }
    }

    /// The memory of the output, in the process and in the socket.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.capacity() + self.socket_bytes()
    }

    /// Empties the buffer, after the socket has accepted all of it.
    fn clear(&mut self) {
        self.queued += self.sent;
        self.sent = 0;
        self.progress = None;
        self.bytes.clear();
        if self.bytes.capacity() > KEPT_MAX {
            self.bytes = Vec::new();
        }
    }
}

impl ConnectionTask {
    /// Sends all output, and returns the connection's state at the moment when no output was left;
    /// `None` if the socket would block. The output and the state are read under one lock. Before
    /// the caller waits, it compares the returned state with the current state, so that it does not
    /// miss a later reply.
    pub(super) fn send_output(
        &mut self,
        cx: &mut Context<'_>,
    ) -> io::Result<Option<ConnectionFlowState>> {
        self.outgoing.is_blocked = true;
        loop {
            let OutputBuffer { bytes, sent, .. } = &mut self.outgoing;
            while *sent < bytes.len() {
                match self.stream.poll_write(cx, &bytes[*sent..]) {
                    Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                    Poll::Ready(Ok(written)) => *sent += written,
                    Poll::Ready(Err(error)) => return Err(error),
                    Poll::Pending => {
                        keeper::free_spare_capacity(bytes, KEPT_MAX);
                        return Ok(None);
                    }
                }
            }
            if self.stream.poll_flush(cx)?.is_pending() {
                return Ok(None);
            }
            if *sent > 0 {
                self.has_progressed = true;
                self.outgoing.clear();
            }
            if self.outgoing.queued >= GRANULARITY_BYTES {
                if poll_drained(self.stream.socket(), cx).is_pending() {
                    return Ok(None);
                }
                self.outgoing.queued = 0;
                self.outgoing.progress = None;
            }
            let mut state = self.entry.lock();
            if !state.connection.has_output() {
                state.is_sending = false;
                self.outgoing.is_blocked = false;
                return Ok(Some(ConnectionFlowState::from_connection(&state.connection)));
            }
            let bytes = &mut self.outgoing.bytes;
            state.connection.take_output(bytes);
            state.traffic.bytes += bytes.len() as u64;
            let is_last = state.connection.is_closed();
            drop(state);
            lock(&self.worker.counters).metrics.counters.response_bytes += bytes.len() as u64;
            if is_last {
                self.send_final_bytes();
            }
        }
    }

    /// Gives up the output that is not complete. If there is any, closing the socket resets the
    /// connection. After an orderly close, the kernel would keep the unsent bytes for minutes, for
    /// a client that does not read them.
    pub(super) fn discard_output(&mut self) {
        let OutputBuffer { bytes, sent, queued, .. } = std::mem::take(&mut self.outgoing);
        if sent < bytes.len() || queued >= GRANULARITY_BYTES {
            let _ = SockRef::from(self.stream.socket()).set_linger(Some(Duration::ZERO));
        }
    }

    /// Sends the connection's last bytes in the same TCP segment as the end of the stream (FIN), if
    /// the socket accepts them now. This saves a packet, and wakes the client once instead of
    /// twice.
    fn send_final_bytes(&mut self) {
        // With TLS, the bytes are sent normally and the end of the stream follows separately.
        let ClientStream::Plain(socket) = &self.stream else { return };
        if self.outgoing.write_final_bytes(socket) {
            self.unregister();
            // Shut down instead of closing, because a close drops unsent bytes if the client has
            // sent more data.
            let _ = SockRef::from(self.stream.socket()).shutdown(Shutdown::Write);
        }
    }
}

/// Ready if the socket has less than half of [`UNSENT_BYTES_MAX`] left to send, or has failed.
#[cold]
fn poll_drained(socket: &TcpStream, cx: &mut Context<'_>) -> Poll<()> {
    // Tokio takes a socket for writable until an operation says that it would block.
    if socket.try_io(Interest::WRITABLE, || check_writable(socket)).is_ok() {
        return Poll::Ready(());
    }
    socket.poll_write_ready(cx).map(drop)
}

/// Fails with `WouldBlock` if the kernel does not report the socket as writable now.
fn check_writable(socket: &TcpStream) -> io::Result<()> {
    let mut descriptors = [PollFd::new(socket, PollFlags::OUT)];
    match rustix::event::poll(&mut descriptors, Some(&Timespec::default()))? {
        0 => Err(io::ErrorKind::WouldBlock.into()),
        _ => Ok(()),
    }
}

/// The kernel checks its limit before each segment, and a segment has up to 64 KiB.
const SOCKET_BYTES_MAX: usize = UNSENT_BYTES_MAX as usize + (64 << 10);
/// The largest output buffer that an idle connection keeps, in bytes.
const KEPT_MAX: usize = 1024;
