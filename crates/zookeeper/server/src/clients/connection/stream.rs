//! The byte stream of a client connection, plaintext or TLS.

use super::tls_stream::TlsClientStream;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The stream of an admitted connection.
#[derive(Debug)]
pub(crate) enum ClientStream {
    Plain(TcpStream),
    /// Boxed, because the TLS state is large and most connections do not have it.
    Tls(Box<TlsClientStream>),
}

impl ClientStream {
    /// The underlying socket.
    pub(super) fn socket(&self) -> &TcpStream {
        match self {
            ClientStream::Plain(socket) => socket,
            ClientStream::Tls(stream) => stream.socket(),
        }
    }

    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self {
            ClientStream::Plain(socket) => Pin::new(socket).poll_read(cx, buffer),
            ClientStream::Tls(stream) => stream.poll_read(cx, buffer),
        }
    }

    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self {
            ClientStream::Plain(socket) => Pin::new(socket).poll_write(cx, bytes),
            ClientStream::Tls(stream) => stream.poll_write(cx, bytes),
        }
    }

    /// Flushes encrypted bytes that the socket has not accepted yet.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            ClientStream::Plain(_) => Poll::Ready(Ok(())),
            ClientStream::Tls(stream) => stream.poll_flush(cx),
        }
    }

    pub(super) fn close_tls(&mut self) {
        if let ClientStream::Tls(stream) = self {
            stream.close();
        }
    }
}
