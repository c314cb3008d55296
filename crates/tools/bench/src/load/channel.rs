//! The socket of a connection, with or without TLS.
//!
//! Like a plain read, a TLS read continues until the socket is drained or the buffer is full.
//! Otherwise edge-triggered epoll would not report data that arrives later.

use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::RecvFlags;
use std::io::{self, Read, Write};
use std::sync::Arc;
use tls::rustls::pki_types::ServerName;
use tls::rustls::{ClientConfig, ClientConnection};

/// A connected socket, or one that is connecting.
#[derive(Debug)]
pub(crate) struct MaybeTlsSocket {
    socket: OwnedFd,
    tls: Option<Box<ClientConnection>>,
}

/// Adapts the socket to the `Read` and `Write` traits that rustls needs.
struct SocketAdapter<'a>(&'a OwnedFd);

impl MaybeTlsSocket {
    pub(crate) fn new(
        socket: OwnedFd,
        tls: Option<&Arc<ClientConfig>>,
        name: &str,
    ) -> io::Result<MaybeTlsSocket> {
        let Some(config) = tls else { return Ok(MaybeTlsSocket { socket, tls: None }) };
        let tls = ClientConnection::new(Arc::clone(config), server_name(name)?);
        let mut tls = tls.map_err(io::Error::other)?;
        // The request window already bounds the buffered data.
        tls.set_buffer_limit(None);
        Ok(MaybeTlsSocket { socket, tls: Some(Box::new(tls)) })
    }

    pub(crate) fn socket(&self) -> &OwnedFd {
        &self.socket
    }

    /// Whether the TLS layer has buffered bytes to send.
    pub(crate) fn has_unsent_bytes(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.wants_write())
    }

    /// Sends some bytes. Returns `None` if the socket would block.
    #[inline]
    pub(crate) fn send(&mut self, bytes: &[u8]) -> io::Result<Option<usize>> {
        let Some(tls) = &mut self.tls else {
            return none_if_would_block(SocketAdapter(&self.socket).write(bytes));
        };
        let taken = tls.writer().write(bytes)?;
        write_tls_records(tls, &self.socket)?;
        Ok(Some(taken))
    }

    /// Sends the bytes that the TLS layer has buffered.
    pub(crate) fn flush_tls(&mut self) -> io::Result<()> {
        match &mut self.tls {
            Some(tls) => write_tls_records(tls, &self.socket),
            None => Ok(()),
        }
    }

    /// Reads the available bytes. Returns `None` if there are none.
    #[inline]
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match &mut self.tls {
            Some(tls) => read_decrypted(tls, &self.socket, buffer),
            None => none_if_would_block(SocketAdapter(&self.socket).read(buffer)),
        }
    }

    /// Discards the available bytes, up to the buffer's size. Without TLS the kernel does not copy
    /// them.
    pub(crate) fn discard(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match &mut self.tls {
            Some(tls) => read_decrypted(tls, &self.socket, buffer),
            None => none_if_would_block(receive(&self.socket, buffer, platform::RECEIVE_DISCARD)),
        }
    }
}

/// The name that a server's certificate must have.
pub(crate) fn server_name(name: &str) -> io::Result<ServerName<'static>> {
    let name = name.trim_matches(['[', ']']).to_owned();
    ServerName::try_from(name).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}

fn write_tls_records(tls: &mut ClientConnection, socket: &OwnedFd) -> io::Result<()> {
    while tls.wants_write() {
        if none_if_would_block(tls.write_tls(&mut SocketAdapter(socket)))?.is_none() {
            return Ok(());
        }
    }
    Ok(())
}

fn read_decrypted(
    tls: &mut ClientConnection,
    socket: &OwnedFd,
    buffer: &mut [u8],
) -> io::Result<Option<usize>> {
    let mut filled = 0;
    while filled < buffer.len() {
        match tls.reader().read(&mut buffer[filled..]) {
            Ok(0) => return Ok(Some(filled)),
            Ok(read) => {
                filled += read;
                continue;
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            // The peer closed the connection without a TLS close_notify.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(Some(filled)),
            Err(error) => return Err(error),
        }
        match none_if_would_block(tls.read_tls(&mut SocketAdapter(socket)))? {
            None => return Ok((filled > 0).then_some(filled)),
            Some(_) => {
                let processed = tls.process_new_packets().map_err(io::Error::other);
                // Send the handshake response, or the alert that describes the error.
                write_tls_records(tls, socket)?;
                processed?;
            }
        }
    }
    Ok(Some(filled))
}

fn none_if_would_block(outcome: io::Result<usize>) -> io::Result<Option<usize>> {
    match outcome {
        Ok(count) => Ok(Some(count)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        Err(error) => Err(error),
    }
}

#[inline]
fn receive(socket: &OwnedFd, buffer: &mut [u8], flags: RecvFlags) -> io::Result<usize> {
    loop {
        match rustix::net::recv(socket, &mut *buffer, flags) {
            Ok((_, count)) => return Ok(count),
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

impl Read for SocketAdapter<'_> {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        receive(self.0, buffer, RecvFlags::empty())
    }
}

impl Write for SocketAdapter<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match rustix::net::send(self.0, bytes, platform::SEND_NO_SIGNAL) {
                Ok(count) => return Ok(count),
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
