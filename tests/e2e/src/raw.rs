//! A client that sends arbitrary bytes, valid or not, and returns every frame that it receives.
//!
//! Reads have a timeout. The end of the stream is a normal result, not an error. This module
//! interprets only the length of a frame.

use crate::missed_commit;
use anyhow::{Context, Result};
use socket2::{Domain, Protocol, Socket, Type};
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// How long a reply may take. A server that is slower than this counts as silent.
pub const REPLY_TIME_MAX: Duration = Duration::from_secs(5);
/// How long a connection attempt may take.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// The maximum plausible frame size. A longer frame means that the server has lost its framing.
const FRAME_SIZE_MAX: usize = 64 << 20;

/// The result of a read from the socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameReadOutcome {
    /// A whole frame, without its length.
    Frame(Vec<u8>),
    /// The server closed, or reset, the connection.
    Closed,
    /// Nothing arrived before the timeout.
    Silence,
}

/// A connection that carries frames.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    /// Bytes that were read. The next frame begins at `start`.
    input: Vec<u8>,
    start: usize,
    /// The server's address, if the server may need to be woken: see the `waking` module.
    sleeper: Option<SocketAddr>,
}

impl Connection {
    /// Connects to a server.
    ///
    /// # Errors
    /// If no server accepts the connection.
    pub fn open(address: SocketAddr) -> Result<Connection> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, Some(Protocol::TCP))?;
        socket.connect_timeout(&address.into(), CONNECT_TIME_MAX).context("connect")?;
        socket.set_tcp_nodelay(true)?;
        let sleeper = missed_commit::may_miss_commit(address).then_some(address);
        let time = if sleeper.is_some() { missed_commit::SILENCE_TIME_MAX } else { REPLY_TIME_MAX };
        socket.set_read_timeout(Some(time))?;
        Ok(Connection { stream: socket.into(), input: Vec::new(), start: 0, sleeper })
    }

    /// Sends bytes unchanged. If the server has closed the connection, the next read reports it.
    pub fn send(&mut self, bytes: &[u8]) {
        // Ignore a write error: later reads return the remaining frames, and then report the end of
        // the stream.
        let _ = self.stream.write_all(bytes);
    }

    /// Reads the next frame.
    ///
    /// # Errors
    /// If the socket fails other than by closing or timing out.
    pub fn receive(&mut self) -> Result<FrameReadOutcome> {
        loop {
            if let Some(frame) = self.take_frame()? {
                return Ok(FrameReadOutcome::Frame(frame));
            }
            match self.fill_buffer()? {
                SocketReadOutcome::Some => {}
                SocketReadOutcome::End => return Ok(FrameReadOutcome::Closed),
                SocketReadOutcome::Silence => return Ok(FrameReadOutcome::Silence),
            }
        }
    }

    /// Reads to the end of the stream without splitting it into frames. The flag is true if the
    /// stream ended before the timeout.
    ///
    /// # Errors
    /// As for [`Connection::receive`].
    pub fn receive_to_end(&mut self) -> Result<(Vec<u8>, bool)> {
        loop {
            match self.fill_buffer()? {
                SocketReadOutcome::Some => {}
                SocketReadOutcome::End => return Ok((self.input.split_off(self.start), true)),
                SocketReadOutcome::Silence => return Ok((self.input.split_off(self.start), false)),
            }
        }
    }

    /// Shuts down the write side of the connection.
    pub fn shutdown_write(&self) {
        let _ = self.stream.shutdown(Shutdown::Write);
    }

    fn take_frame(&mut self) -> Result<Option<Vec<u8>>> {
        let rest = &self.input[self.start..];
        let Some((length, rest)) = rest.split_first_chunk::<4>() else { return Ok(None) };
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        let length = length.filter(|n| *n <= FRAME_SIZE_MAX).context("the server broke framing")?;
        if rest.len() < length {
            return Ok(None);
        }
        let frame = rest[..length].to_vec();
        self.start += 4 + length;
        if self.start == self.input.len() {
            self.input.clear();
            self.start = 0;
        }
        Ok(Some(frame))
    }

    /// Reads some bytes, for at most [`REPLY_TIME_MAX`].
    fn fill_buffer(&mut self) -> Result<SocketReadOutcome> {
        let start = Instant::now();
        loop {
            match (self.read_socket()?, self.sleeper) {
                (SocketReadOutcome::Silence, Some(address)) if start.elapsed() < REPLY_TIME_MAX => {
                    missed_commit::wake_server(address);
                }
                (fill, _) => return Ok(fill),
            }
        }
    }

    fn read_socket(&mut self) -> Result<SocketReadOutcome> {
        let mut chunk = [0; 64 << 10];
        match self.stream.read(&mut chunk) {
            Ok(0) => Ok(SocketReadOutcome::End),
            Ok(n) => {
                self.input.extend_from_slice(&chunk[..n]);
                Ok(SocketReadOutcome::Some)
            }
            Err(e) if matches!(e.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => {
                Ok(SocketReadOutcome::End)
            }
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                Ok(SocketReadOutcome::Silence)
            }
            Err(e) if e.kind() == ErrorKind::Interrupted => Ok(SocketReadOutcome::Some),
            Err(e) => Err(e).context("read"),
        }
    }
}

enum SocketReadOutcome {
    Some,
    End,
    Silence,
}

/// Sends a four-letter word on a new connection, and returns the whole reply.
///
/// # Errors
/// If no server accepts the connection, or the server does not close it.
pub fn four_letter_word(address: SocketAddr, word: &str) -> Result<String> {
    let mut connection = Connection::open(address)?;
    connection.send(word.as_bytes());
    let (bytes, ended) = connection.receive_to_end()?;
    anyhow::ensure!(ended, "{word}: the connection stays open");
    Ok(String::from_utf8_lossy_owned(bytes))
}

/// Sends a four-letter word, and returns the rest of the first line that starts with `label`.
pub fn four_letter_field(address: SocketAddr, name: &str, label: &str) -> Result<String> {
    let reply = four_letter_word(address, name)?;
    let value = reply.lines().find_map(|line| line.strip_prefix(label));
    Ok(value.with_context(|| format!("{name} at {address} shows no {label:?}"))?.to_owned())
}

/// The number of digest mismatches that a server has detected since it started.
pub fn digest_mismatches(address: SocketAddr) -> Result<u64> {
    Ok(four_letter_field(address, "mntr", "zk_digest_mismatches_count\t")?.parse()?)
}

/// Prefixes a payload with its length.
#[must_use]
pub fn framed(payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(payload.len() + 4);
    jute::put_buffer(&mut out, Some(payload));
    out
}
