//! Where datagrams arrive.
//!
//! The system puts them into a buffer that is always the same, so that it stays in the processor's
//! cache, and they are opened there. What they say is then copied once, into memory of its own
//! length.

use crate::port::{Event, Figures};
use bytes::Bytes;
use keyring::{Guard, Opened};
use quinn_udp::{RecvMeta, UdpSocketState};
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::UdpSocket;

/// A socket, and the buffer for what arrives there.
#[derive(Debug)]
pub(crate) struct Inlet {
    pub(crate) socket: UdpSocket,
    pub(crate) system: UdpSocketState,
    buffer: Box<[u8]>,
    /// What was found in the buffer.
    opened: Vec<Opened>,
}

impl Inlet {
    pub(crate) fn new(socket: UdpSocket) -> io::Result<Inlet> {
        let system = UdpSocketState::new((&socket).into())?;
        Ok(Inlet { socket, system, buffer: vec![0; DATAGRAM_MAX].into(), opened: Vec::new() })
    }

    /// Takes in what has come, in order. Returns whether that was all: there is a bound, so that
    /// the host comes to its answers.
    pub(crate) fn read(
        &mut self,
        guard: &mut Guard,
        figures: &mut Figures,
        events: &mut Vec<Event>,
    ) -> bool {
        let mut left = TURN_MAX_BYTES;
        while left > 0 {
            let mut meta = [RecvMeta::default()];
            let mut buffer = [IoSliceMut::new(&mut self.buffer)];
            match self.system.recv((&self.socket).into(), &mut buffer, &mut meta) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return true,
                Err(_) => {
                    // The network has gone, or memory is short. The next turn tries again.
                    figures.unheard += 1;
                    return true;
                }
            }
            let [RecvMeta { len, stride, .. }] = meta;
            left = left.saturating_sub(len.max(TURN_MAX_BYTES / TURN_MAX));
            self.open(len, stride, guard);
            figures.received += self.opened.len() as u64;
            let (Some(first), Some(last)) = (self.opened.first(), self.opened.last()) else {
                continue;
            };
            let begin = first.message.start;
            let messages = Bytes::copy_from_slice(&self.buffer[begin..last.message.end]);
            events.extend(self.opened.drain(..).map(|Opened { from, message }| {
                let message = messages.slice(message.start - begin..message.end - begin);
                Event::Received { from, message }
            }));
        }
        false
    }

    /// Opens what lies in the buffer. The system may have joined several datagrams of one length.
    fn open(&mut self, length: usize, each: usize, guard: &mut Guard) {
        let mut begin = 0;
        while begin < length {
            let end = length.min(begin + each);
            if let Ok(Opened { from, message }) = guard.open(&mut self.buffer[begin..end]) {
                let message = begin + message.start..begin + message.end;
                self.opened.push(Opened { from, message });
            }
            begin = end;
        }
    }
}

/// Room for the longest datagram, or several that the system has joined.
const DATAGRAM_MAX: usize = 1 << 16;
/// What is taken in at once, in bytes and in system calls.
const TURN_MAX_BYTES: usize = 256 << 10;
const TURN_MAX: usize = 256;
