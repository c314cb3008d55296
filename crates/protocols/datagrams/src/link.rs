//! The send path to one member or to the whole group: a connected socket and its error state.

use crate::outbox::DatagramBatch;
use crate::port::PortCounters;
use crate::sockets;
use quinn_udp::{Transmit, UdpSocketState};
use rustix::io::Errno;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};

/// Sends to one address.
#[derive(Debug)]
pub(crate) struct SendSocket {
    pub(crate) to: SocketAddr,
    /// `None` while there is no route to the address.
    socket: Option<UdpSocket>,
    /// Datagrams up to this length are sent in batches (GSO). The limit is lowered when a batch
    /// fails because its datagrams exceed the MTU.
    batched_len_max: usize,
    /// Whether something was sent since the last probe.
    is_used: bool,
    /// An error that has not been reported yet.
    unreported_error: Option<io::Error>,
    /// True if an error has been reported, and the member has sent nothing since that report.
    is_error_reported: bool,
}

impl SendSocket {
    pub(crate) fn new(to: SocketAddr, socket: io::Result<UdpSocket>) -> SendSocket {
        let (socket, unreported_error) = match socket {
            Ok(socket) => (Some(socket), None),
            Err(error) => (None, Some(error)),
        };
        SendSocket {
            to,
            socket,
            batched_len_max: usize::MAX,
            is_used: false,
            unreported_error,
            is_error_reported: false,
        }
    }

    pub(crate) fn socket(&self) -> Option<&UdpSocket> {
        self.socket.as_ref()
    }

    /// Retries creating the socket if there is none. Returns whether a new socket was created.
    pub(crate) fn reconnect(&mut self, from: SocketAddr) -> bool {
        if self.socket.is_none() {
            self.socket = sockets::open_connected_socket(from, self.to).ok();
            return self.socket.is_some();
        }
        false
    }

    /// Sends a run of datagrams, in one system call if segmentation offload works. Datagrams that
    /// cannot be sent are counted and dropped.
    pub(crate) fn send(
        &mut self,
        bytes: &[u8],
        batch: &DatagramBatch,
        system: &UdpSocketState,
        metrics: &mut PortCounters,
    ) {
        self.is_used = true;
        let mut rest = &bytes[batch.bytes.clone()];
        if platform::SENDS_DATAGRAM_BATCHES
            && batch.segment_len < rest.len()
            && batch.segment_len <= self.batched_len_max
        {
            match self.send_batch(rest, batch.segment_len, system) {
                Ok(()) => rest = &[],
                // Send these datagrams individually, and all later ones of this length too.
                Err(error) if is_batch_size_error(&error) => {
                    self.batched_len_max = batch.segment_len - 1
                }
                Err(error) => {
                    self.record_error(error);
                    metrics.unsent += rest.len().div_ceil(batch.segment_len) as u64;
                    return;
                }
            }
        }
        let alone = rest.len().div_ceil(batch.segment_len);
        let sent = rest.chunks(batch.segment_len).take_while(|datagram| {
            // Stop at the first failure: further attempts would only block this member.
            self.send_one(datagram)
        });
        let sent = sent.count();
        let joined = batch.bytes.len().div_ceil(batch.segment_len) - alone;
        metrics.sent += (joined + sent) as u64;
        metrics.unsent += (alone - sent) as u64;
    }

    /// Sends an empty datagram if the link was idle. If the member's process has died, its machine
    /// responds that the port is closed.
    pub(crate) fn probe_if_idle(&mut self) {
        if !std::mem::take(&mut self.is_used) {
            self.send_one(&[]);
        }
    }

    fn send_one(&mut self, datagram: &[u8]) -> bool {
        let sent = self.send_with_retry(|socket| socket.send(datagram).map(drop));
        sent.map_err(|error| self.record_error(error)).is_ok()
    }

    fn send_batch(&mut self, bytes: &[u8], each: usize, system: &UdpSocketState) -> io::Result<()> {
        let transmit = Transmit {
            destination: self.to,
            ecn: None,
            contents: bytes,
            segment_size: Some(each),
            src_ip: None,
        };
        self.send_with_retry(|socket| system.try_send(socket.into(), &transmit))
    }

    /// Sends, and retries once after an error. The kernel may be reporting the failure of an
    /// earlier datagram, in which case it did not try to send the current one.
    fn send_with_retry(&mut self, send: impl Fn(&UdpSocket) -> io::Result<()>) -> io::Result<()> {
        let Some(socket) = &self.socket else { return Err(ErrorKind::NotConnected.into()) };
        let Err(error) = send(socket) else { return Ok(()) };
        if error.kind() == ErrorKind::WouldBlock {
            return Err(error);
        }
        let again = send(socket);
        if again.is_ok() {
            self.record_error(error);
        }
        again
    }

    /// Fetches the socket's pending error, if any.
    pub(crate) fn take_error(&mut self) {
        let error = self.socket.as_ref().and_then(|socket| socket.take_error().ok().flatten());
        error.into_iter().for_each(|error| self.record_error(error));
    }

    fn record_error(&mut self, error: io::Error) {
        if !is_link_error(&error) {
            return;
        }
        // The MTU may be different when the network recovers.
        self.batched_len_max = usize::MAX;
        if !self.is_error_reported {
            self.unreported_error = Some(error);
        }
    }

    /// Records that a datagram was received from the member. After that, the next error is reported
    /// even if an earlier one already was.
    pub(crate) fn mark_reachable(&mut self) {
        self.is_error_reported = false;
    }

    pub(crate) fn has_error(&self) -> bool {
        self.unreported_error.is_some()
    }

    /// Takes the error that has not been reported yet. Each error is returned only once.
    pub(crate) fn take_unreported_error(&mut self) -> Option<io::Error> {
        let problem = self.unreported_error.take();
        self.is_error_reported |= problem.is_some();
        problem
    }
}

/// Whether an error concerns the member or the route to it, rather than a single datagram.
fn is_link_error(error: &io::Error) -> bool {
    let is_about_one = matches!(
        Errno::from_io_error(error),
        Some(Errno::AGAIN | Errno::NOBUFS | Errno::NOMEM | Errno::MSGSIZE)
    );
    !is_about_one && error.kind() != ErrorKind::NotConnected
}

/// Whether an error means that the datagrams are too long for the network or its driver to send as
/// a batch.
fn is_batch_size_error(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MSGSIZE | Errno::INVAL | Errno::IO))
}
