//! The socket of a link, plaintext or TLS.
//!
//! Both the driver and the link's task write, so a lock protects the TLS session. A plaintext link
//! needs no lock: its bytes go straight from the frames to the socket.

use super::link_setup::{PeerStream, PendingLinkStream};
use crate::process::sync::lock;
use std::io::{self, IoSlice};
use std::sync::Mutex;
use tls::{NonBlockingWriter, Session};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

/// The part of a link's socket that the driver and the task share.
#[derive(Debug)]
pub(super) struct LinkSocket {
    writer: OwnedWriteHalf,
    session: Option<Mutex<Session>>,
}

/// A socket at the start of its link.
#[derive(Debug)]
pub(super) struct LinkSocketParts {
    pub(super) socket: LinkSocket,
    pub(super) reader: OwnedReadHalf,
    /// Bytes that were already received.
    pub(super) unread: Vec<u8>,
}

impl LinkSocketParts {
    /// # Errors
    /// If the peer sent invalid data after its handshake.
    pub(super) fn new(link_stream: PendingLinkStream) -> io::Result<LinkSocketParts> {
        let PendingLinkStream { stream, mut unread } = link_stream;
        let (stream, session) = match stream {
            PeerStream::Plain(stream) => (stream, None),
            PeerStream::Tls(stream) => {
                let (stream, connection) = match *stream {
                    tls::Stream::Client(stream) => {
                        let (stream, connection) = stream.into_inner();
                        (stream, connection.into())
                    }
                    tls::Stream::Server(stream) => {
                        let (stream, connection) = stream.into_inner();
                        (stream, connection.into())
                    }
                };
                let mut session = Session::new(connection);
                session.read(&[], &mut unread)?;
                (stream, Some(Mutex::new(session)))
            }
        };
        let (reader, writer) = stream.into_split();
        Ok(LinkSocketParts { socket: LinkSocket { writer, session }, reader, unread })
    }
}

impl LinkSocket {
    pub(super) fn stream(&self) -> &TcpStream {
        self.writer.as_ref()
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.session.is_some()
    }

    /// Writes without blocking. With TLS, the accepted bytes may still need a
    /// [`LinkSocket::flush`].
    pub(super) fn write(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match &self.session {
            None => self.stream().try_write_vectored(slices),
            Some(session) => lock(session).write(slices, &mut NonBlockingWriter(self.stream())),
        }
    }

    /// Whether there are encrypted bytes that have not been written to the socket yet.
    pub(super) fn wants_flush(&self) -> bool {
        self.session.as_ref().is_some_and(|session| lock(session).wants_flush())
    }

    /// Writes encrypted bytes without blocking.
    pub(super) fn flush(&self) -> io::Result<()> {
        let Some(session) = &self.session else { return Ok(()) };
        lock(session).flush(&mut NonBlockingWriter(self.stream()))
    }

    /// Decrypts bytes read from the socket, and appends them to `plain`. Returns whether the peer
    /// has ended the stream.
    pub(super) fn decrypt(&self, bytes: &[u8], plain: &mut Vec<u8>) -> io::Result<bool> {
        match &self.session {
            None => {
                plain.extend_from_slice(bytes);
                Ok(false)
            }
            Some(session) => lock(session).read(bytes, plain),
        }
    }

    /// Signals that nothing more will be sent. Call [`LinkSocket::flush`] afterwards.
    pub(super) fn shut_down_write(&self) {
        if let Some(session) = &self.session {
            lock(session).close();
        }
    }
}
