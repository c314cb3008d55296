//! The receive path.
//!
//! The kernel writes every datagram into the same buffer, so the buffer stays in the CPU cache.
//! Each datagram is verified and decrypted in place. The payload is then copied once, into an
//! allocation of the exact size.

use crate::port::{PortCounters, PortEvent};
use bytes::Bytes;
use keyring::{DatagramCipher, DecryptedDatagram};
use quinn_udp::{RecvMeta, UdpSocketState};
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::UdpSocket;

/// A socket and its receive buffer.
#[derive(Debug)]
pub(crate) struct ReceiveSocket {
    pub(crate) socket: UdpSocket,
    pub(crate) socket_state: UdpSocketState,
    buffer: Box<[u8]>,
    /// The valid messages found in the buffer.
    decrypted: Vec<DecryptedDatagram>,
}

impl ReceiveSocket {
    pub(crate) fn new(socket: UdpSocket) -> io::Result<ReceiveSocket> {
        let socket_state = UdpSocketState::new((&socket).into())?;
        Ok(ReceiveSocket {
            socket,
            socket_state,
            buffer: vec![0; DATAGRAM_MAX].into(),
            decrypted: Vec::new(),
        })
    }

    /// Reads pending datagrams in order. Returns true if the socket was drained. Each call reads
    /// only a limited amount, so that the host has time to respond.
    pub(crate) fn read(
        &mut self,
        guard: &mut DatagramCipher,
        metrics: &mut PortCounters,
        events: &mut Vec<PortEvent>,
    ) -> bool {
        let mut left = TURN_MAX_BYTES;
        while left > 0 {
            let mut meta = [RecvMeta::default()];
            let mut buffer = [IoSliceMut::new(&mut self.buffer)];
            match self.socket_state.recv((&self.socket).into(), &mut buffer, &mut meta) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return true,
                Err(_) => {
                    // The network is down or memory is low. The next call retries.
                    metrics.unheard += 1;
                    return true;
                }
            }
            let [RecvMeta { len, stride, .. }] = meta;
            left = left.saturating_sub(len.max(TURN_MAX_BYTES / TURN_MAX));
            self.decrypt_datagrams(len, stride, guard);
            metrics.received += self.decrypted.len() as u64;
            let (Some(first), Some(last)) = (self.decrypted.first(), self.decrypted.last()) else {
                continue;
            };
            let begin = first.message.start;
            let messages = Bytes::copy_from_slice(&self.buffer[begin..last.message.end]);
            events.extend(self.decrypted.drain(..).map(|DecryptedDatagram { from, message }| {
                let message = messages.slice(message.start - begin..message.end - begin);
                PortEvent::Received { from, message }
            }));
        }
        false
    }

    /// Verifies and decrypts the datagrams in the buffer. The kernel may have coalesced several
    /// datagrams of equal length (GRO).
    fn decrypt_datagrams(&mut self, length: usize, each: usize, guard: &mut DatagramCipher) {
        let mut begin = 0;
        while begin < length {
            let end = length.min(begin + each);
            if let Ok(DecryptedDatagram { from, message }) =
                guard.open(&mut self.buffer[begin..end])
            {
                let message = begin + message.start..begin + message.end;
                self.decrypted.push(DecryptedDatagram { from, message });
            }
            begin = end;
        }
    }
}

/// Buffer size: fits the longest datagram, or several that the kernel has coalesced.
const DATAGRAM_MAX: usize = 1 << 16;
/// Upper limits of one `read` call, in bytes and in system calls.
const TURN_MAX_BYTES: usize = 256 << 10;
const TURN_MAX: usize = 256;
