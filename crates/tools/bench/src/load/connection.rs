//! One connection: its socket, its session, and its requests in flight.

use crate::load::channel::MaybeTlsSocket;
use crate::load::login::SaslLogin;
use crate::load::scan::{FrameHead, FrameScanner};
use crate::load::traffic::GeneratorState;
use crate::security::ConnectionSecurity;
use jute::Encode;
use rustix::fd::AsFd;
use rustix::io::Errno;
use rustix::net::sockopt;
use socket2::{Domain, Socket, Type};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use wire::ConnectRequest;

/// The state of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LoadConnectionState {
    #[default]
    Closed,
    /// The connection requests a session as soon as the socket is connected.
    Opening,
    /// The connection has a session, and is authenticating with SASL.
    LoggingIn,
    /// Requests may be sent.
    Ready,
    /// The connection has sent the request to close its session.
    Closing,
}

/// Whether a connection pipelines its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pipelining {
    /// Requests are sent while earlier requests are still in flight.
    Pipelined,
    /// Each request waits for the reply to the previous request.
    Sequential,
}

/// A request in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InFlightRequest {
    /// The start of the latency measurement, in ns: when the request was sent, or when it was due.
    pub(crate) since: u64,
    pub(crate) xid: i32,
    pub(crate) slot: u8,
}

#[derive(Debug, Default)]
pub(crate) struct Connection {
    pub(crate) state: LoadConnectionState,
    pub(crate) generator_state: GeneratorState,
    pub(crate) pending: VecDeque<InFlightRequest>,
    /// Bytes to send. The field `written` says how many of them have already been sent.
    pub(crate) out: Vec<u8>,
    written: usize,
    pub(crate) scanner: FrameScanner,
    channel: Option<MaybeTlsSocket>,
    /// The SASL exchange in progress.
    pub(crate) login: Option<SaslLogin>,
    /// The xid of the last request.
    pub(crate) xid: i32,
    /// The number of sockets that the connection has opened. An event with a lower generation
    /// belongs to an earlier socket, and is ignored.
    pub(crate) generation: u32,
    /// When the connection attempt started, in ns.
    pub(crate) opened_at: u64,
    /// When bytes were last sent, in ns.
    pub(crate) sent_at: u64,
    /// When the ping in flight was sent, if there is one.
    pub(crate) pinged_at: Option<u64>,
    /// These three fields are used only by a connection that watches a node. Each is the sequence
    /// number of a write to that node:
    /// - `watch_requested`: the write for which the watcher has requested a watch.
    /// - `armed`: the write for which the watch is known to be set.
    /// - `last_notified`: the last write whose event the watcher has received or does not need.
    pub(crate) watch_requested: u64,
    pub(crate) armed: u64,
    pub(crate) last_notified: u64,
}

impl Connection {
    pub(crate) fn new(number: u64) -> Connection {
        // Each lane starts at a different key, so that connections with sequential keys do not use
        // the same key at the same time.
        let state = GeneratorState { number, created: 0, cursor: number.wrapping_mul(7919) };
        Connection { generator_state: state, ..Connection::default() }
    }

    /// Starts connecting, and queues the session request. The socket can be polled afterwards.
    ///
    /// [`Connection::flush`] may be called immediately. If connecting has failed, `flush` returns
    /// that error. A connection to the local machine is already established when this function
    /// returns.
    pub(crate) fn open(
        &mut self,
        (host, name): (SocketAddr, &str),
        security: &ConnectionSecurity,
        manner: Pipelining,
        timeout_ms: u32,
        now: u64,
    ) -> io::Result<()> {
        let socket = Socket::new(Domain::for_address(host), Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        match manner {
            Pipelining::Pipelined => sockopt::set_tcp_nodelay(&socket, true)?,
            Pipelining::Sequential => platform::delay_acks(&socket)?,
        }
        match rustix::net::connect(&socket, &host) {
            Ok(()) | Err(Errno::INPROGRESS) => {}
            Err(error) => return Err(error.into()),
        }
        self.out.extend_from_slice(&connect_request_frame(timeout_ms));
        self.state = LoadConnectionState::Opening;
        self.opened_at = now;
        self.sent_at = now;
        self.generation = self.generation.wrapping_add(1);
        self.channel = Some(MaybeTlsSocket::new(socket.into(), security.tls.as_ref(), name)?);
        Ok(())
    }

    /// Makes reads blocking, with a timeout of [`READ_TIME_MAX`].
    pub(crate) fn set_blocking_reads(&self) -> io::Result<()> {
        let socket = self.channel.as_ref().ok_or_else(closed_error)?.socket();
        sockopt::set_socket_timeout(socket, sockopt::Timeout::Recv, Some(READ_TIME_MAX))?;
        Ok(rustix::io::ioctl_fionbio(socket, false)?)
    }

    /// The socket, to be polled.
    pub(crate) fn socket(&self) -> io::Result<impl AsFd> {
        Ok(self.channel.as_ref().ok_or_else(closed_error)?.socket())
    }

    /// Whether any bytes are still waiting to be sent.
    #[inline]
    pub(crate) fn has_unsent_bytes(&self) -> bool {
        !self.out.is_empty() || self.channel.as_ref().is_some_and(MaybeTlsSocket::has_unsent_bytes)
    }

    /// Sends as much as the socket accepts without blocking.
    pub(crate) fn flush(&mut self, now: u64) -> io::Result<()> {
        let Some(socket) = &mut self.channel else { return Err(closed_error()) };
        while self.written < self.out.len() {
            match socket.send(&self.out[self.written..])? {
                Some(count) => {
                    self.written += count;
                    self.sent_at = now;
                }
                None => return Ok(()),
            }
        }
        self.out.clear();
        self.written = 0;
        socket.flush_tls()
    }

    /// Reads the available bytes. Returns `None` if there are none.
    #[inline]
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.channel.as_mut().ok_or_else(closed_error)?.read(buffer)
    }

    /// Discards the available bytes, up to the buffer's size.
    pub(crate) fn discard(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.channel.as_mut().ok_or_else(closed_error)?.discard(buffer)
    }

    /// The xid for the next request.
    #[inline]
    pub(crate) fn next_xid(&mut self) -> i32 {
        self.xid = if self.xid == i32::MAX { 1 } else { self.xid + 1 };
        self.xid
    }

    /// Closes the socket, and drops all requests in flight.
    pub(crate) fn close(&mut self) {
        self.channel = None;
        self.login = None;
        self.state = LoadConnectionState::Closed;
        self.pending.clear();
        self.out.clear();
        self.written = 0;
        self.scanner = FrameScanner::default();
        self.pinged_at = None;
        (self.watch_requested, self.armed) = (0, 0);
    }
}

fn closed_error() -> io::Error {
    io::ErrorKind::NotConnected.into()
}

/// Builds the frame that requests a new session.
pub(crate) fn connect_request_frame(timeout_ms: u32) -> Vec<u8> {
    let mut body = Vec::new();
    let request = ConnectRequest::new_session(i32::try_from(timeout_ms).unwrap_or(i32::MAX));
    request.encode(&mut body);
    let mut frame = Vec::new();
    jute::put_buffer(&mut frame, Some(&body));
    frame
}

/// The timeout of a blocking read.
const READ_TIME_MAX: Duration = Duration::from_millis(20);

/// Returns the error code of a reply. For a multi, the code is in its results.
#[inline]
pub(crate) fn reply_error_code(frame: &FrameHead, is_multi: bool) -> Option<i32> {
    let err = frame.i32_at(ERR_OFFSET)?;
    if err != 0 || !is_multi || frame.i32_at(FIRST_RESULT_OFFSET) != Some(FAILED_RESULT) {
        return Some(err);
    }
    match frame.i32_at(FIRST_ERROR_OFFSET) {
        // The first operation succeeded, and a later one failed.
        Some(0) | None => Some(wire::ErrorCode::RuntimeInconsistency.number()),
        Some(err) => Some(err),
    }
}

/// Offsets in the payload of a reply. The payload starts with `xid`, `zxid` and `err`. In the reply
/// to a multi, these are followed by the first result: its `type`, `done` and `err`, and then its
/// body.
const ERR_OFFSET: usize = 12;
const FIRST_RESULT_OFFSET: usize = 16;
const FIRST_ERROR_OFFSET: usize = 25;
/// The type of the results of a failed multi.
const FAILED_RESULT: i32 = -1;

#[cfg(test)]
mod tests {
    use super::reply_error_code;
    use crate::load::scan::{FrameHead, FrameScanner};

    fn frame(ints: &[i32], tail: &[u8]) -> FrameHead {
        let mut body: Vec<u8> = ints.iter().flat_map(|int| int.to_be_bytes()).collect();
        body.extend_from_slice(tail);
        let mut bytes = (body.len() as i32).to_be_bytes().to_vec();
        bytes.extend(body);
        FrameScanner::default().next_frame(&mut bytes.as_slice()).unwrap().expect("a whole frame")
    }

    #[test]
    fn failed_multi_is_detected_from_its_first_result() {
        let failed_later = frame(&[1, 0, 9, 0, -1], &[0, 0, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(reply_error_code(&failed_later, true), Some(-2));
        assert_eq!(reply_error_code(&failed_later, false), Some(0));
        let failed_first = frame(&[1, 0, 9, 0, -1], &[0, 255, 255, 255, 155, 255, 255, 255, 155]);
        assert_eq!(reply_error_code(&failed_first, true), Some(-101));
        assert_eq!(reply_error_code(&frame(&[1, 0, 9, 0, 5], &[0; 9]), true), Some(0));
        assert_eq!(reply_error_code(&frame(&[1, 0, 9, -4], &[]), true), Some(-4));
        assert_eq!(reply_error_code(&frame(&[1], &[]), true), None);
    }
}
