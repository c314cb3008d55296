//! The TLS stream of a client connection.
//!
//! Guarantee: no TLS record holds bytes of two packets, as with ZooKeeper. kazoo reads one packet,
//! and then waits until its socket is readable. A second packet of the same record would stay in
//! OpenSSL's buffer until the response to the next ping arrives.

use std::io::{self, Write};
use std::net::Shutdown;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tls::server::TlsStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

#[derive(Debug)]
pub(crate) struct TlsClientStream {
    stream: TlsStream<TcpStream>,
    /// Encrypted output. rustls would make one system call for every 64 records.
    records: Vec<u8>,
    /// The bytes of `records` that the socket has accepted.
    sent: usize,
    /// The bytes of the current packet that are not encrypted yet.
    packet_rest: usize,
}

impl TlsClientStream {
    pub(super) fn new(stream: TlsStream<TcpStream>) -> TlsClientStream {
        TlsClientStream { stream, records: Vec::new(), sent: 0, packet_rest: 0 }
    }

    pub(super) fn socket(&self) -> &TcpStream {
        self.stream.get_ref().0
    }

    /// The subject of the client's certificate.
    pub(super) fn certificate_subject(&self) -> Option<String> {
        let (_, session) = self.stream.get_ref();
        tls::subject(session.peer_certificates()?.first()?)
    }

    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }

    /// Encrypts the start of `packets`, and returns the number of bytes taken. The next write or
    /// flush sends them. `packets` must end at the end of a packet.
    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        packets: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_flush(cx))?;
        let mut taken = 0;
        while taken < packets.len() && self.records.len() < BATCH_BYTES {
            taken += self.encrypt_record(&packets[taken..])?;
        }
        Poll::Ready(Ok(taken))
    }

    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (socket, _) = self.stream.get_mut();
        while self.sent < self.records.len() {
            let written =
                ready!(Pin::new(&mut *socket).poll_write(cx, &self.records[self.sent..]))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.sent += written;
        }
        // An idle connection keeps no buffer.
        self.records = Vec::new();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }

    /// Ends the stream with `close_notify`, which shows the client that nothing was truncated. The
    /// socket accepts these few bytes unless its send buffer is full.
    pub(super) fn close(&mut self) {
        // The end of a large response may have reached the limit, although the client is reading.
        let _ = platform::limit_unsent_bytes(self.socket(), u32::MAX);
        self.stream.get_mut().1.send_close_notify();
        let _ = self.collect_records();
        let _ = self.socket().try_write(&self.records[self.sent..]);
        let _ = socket2::SockRef::from(self.socket()).shutdown(Shutdown::Write);
    }

    /// Encrypts the next packet, or the part of it that fits a record. Returns the bytes taken.
    fn encrypt_record(&mut self, packets: &[u8]) -> io::Result<usize> {
        if self.packet_rest == 0 {
            self.packet_rest = first_packet_size(packets);
        }
        let size = self.packet_rest.min(RECORD_BYTES_MAX);
        self.stream.get_mut().1.writer().write_all(&packets[..size])?;
        self.packet_rest -= size;
        self.collect_records()?;
        Ok(size)
    }

    fn collect_records(&mut self) -> io::Result<()> {
        let (_, session) = self.stream.get_mut();
        while session.wants_write() {
            session.write_tls(&mut self.records)?;
        }
        Ok(())
    }
}

/// The size of the first packet with its length. The response to a four-letter word has no length.
/// Its text reads as a very large one, and so counts as one packet.
fn first_packet_size(packets: &[u8]) -> usize {
    let Some((length, rest)) = packets.split_first_chunk() else { return packets.len() };
    length.len() + rest.len().min(u32::from_be_bytes(*length) as usize)
}

/// The most plaintext that TLS allows in a record.
const RECORD_BYTES_MAX: usize = 16 << 10;
/// How much output is encrypted for one system call.
const BATCH_BYTES: usize = 64 << 10;
