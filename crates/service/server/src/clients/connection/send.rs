//! Sending. Tries to write all output immediately, and waits for the socket only if the write would
//! block.

use super::{ClientStream, ConnectionFlowState, ConnectionTask};
use crate::process::sync::lock;
use base::Time;
use platform::{SEND_MORE, SEND_NO_SIGNAL};
use rustix::net::send;
use socket2::SockRef;
use std::io;
use std::net::Shutdown;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::TcpStream;

/// Output that is being sent.
#[derive(Debug, Default)]
pub(super) struct OutputBuffer {
    bytes: Vec<u8>,
    sent: usize,
    /// When the client last made progress with this output, and the value of `sent` then.
    progress: Option<(Time, usize)>,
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

    /// The memory of the output.
    pub(super) fn capacity(&self) -> usize {
        self.bytes.capacity()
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
        loop {
            let OutputBuffer { bytes, sent, progress } = &mut self.outgoing;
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
            self.has_progressed |= *sent > 0;
            *sent = 0;
            *progress = None;
            bytes.clear();
            if bytes.capacity() > KEPT_MAX {
                *bytes = Vec::new();
            }
            let mut state = self.entry.lock();
            if !state.connection.has_output() {
                state.is_sending = false;
                return Ok(Some(ConnectionFlowState::from_connection(&state.connection)));
            }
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

    /// Gives up the output that the socket has not accepted. If there is any, closing the socket
    /// resets the connection. After an orderly close, the kernel would keep the unsent bytes for
    /// minutes, for a client that does not read them.
    pub(super) fn discard_output(&mut self) {
        let OutputBuffer { bytes, sent, .. } = std::mem::take(&mut self.outgoing);
        if sent < bytes.len() {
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

/// The largest output buffer that an idle connection keeps, in bytes.
const KEPT_MAX: usize = 1024;
