//! Waits for sockets with mio, which uses kqueue on macOS.

use crate::{Interest, StreamEvent};
use mio::unix::SourceFd;
use mio::{Events, Poll, Token};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

/// mio is edge-triggered. This poller registers a descriptor again after each event, which repeats
/// the event for as long as the descriptor stays ready. So mio's token also holds the descriptor.
#[derive(Debug)]
pub struct DatagramPoller {
    poll: Poll,
    events: Events,
}

impl DatagramPoller {
    pub fn new() -> io::Result<DatagramPoller> {
        Ok(DatagramPoller { poll: Poll::new()?, events: Events::with_capacity(8) })
    }

    /// A pending error makes a socket readable, so both interests are the same.
    pub fn register(&self, source: impl AsFd, token: u8, _: Interest) -> io::Result<()> {
        let descriptor = source.as_fd().as_raw_fd();
        let token = Token((descriptor as usize) << u8::BITS | usize::from(token));
        self.poll.registry().register(&mut SourceFd(&descriptor), token, READABLE)
    }

    pub fn wait(&mut self, timeout: Duration, mut on_ready: impl FnMut(u8)) -> bool {
        if self.poll.poll(&mut self.events, Some(timeout)).is_err() {
            return false;
        }
        for token in self.events.iter().map(|event| event.token()) {
            let descriptor = (token.0 >> u8::BITS) as RawFd;
            on_ready(token.0 as u8);
            // This fails only if the descriptor has been closed.
            let _ = self.poll.registry().reregister(&mut SourceFd(&descriptor), token, READABLE);
        }
        !self.events.is_empty()
    }
}

impl AsFd for DatagramPoller {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.poll.registry().as_fd()
    }
}

#[derive(Debug)]
pub struct WakeupDescriptor {
    sender: UnixDatagram,
    receiver: UnixDatagram,
}

impl WakeupDescriptor {
    pub fn new() -> io::Result<WakeupDescriptor> {
        let (sender, receiver) = UnixDatagram::pair()?;
        sender.set_nonblocking(true)?;
        receiver.set_nonblocking(true)?;
        Ok(WakeupDescriptor { sender, receiver })
    }

    pub fn set(&self) {
        // The send fails only if the buffer is full, and then the descriptor is readable anyway.
        let _ = self.sender.send(&[1]);
    }

    pub fn clear(&self) {
        while self.receiver.recv(&mut [0]).is_ok() {}
    }
}

impl AsFd for WakeupDescriptor {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.receiver.as_fd()
    }
}

pub struct StreamPoller {
    poll: Poll,
    events: Events,
}

impl StreamPoller {
    pub fn new() -> io::Result<StreamPoller> {
        Ok(StreamPoller { poll: Poll::new()?, events: Events::with_capacity(256) })
    }

    pub fn register(&self, socket: impl AsFd, token: u64) -> io::Result<()> {
        let token = Token(token.try_into().map_err(io::Error::other)?);
        let interest = READABLE | mio::Interest::WRITABLE;
        self.poll.registry().register(&mut SourceFd(&socket.as_fd().as_raw_fd()), token, interest)
    }

    pub fn wait(&mut self, until: u64, now: u64, out: &mut Vec<StreamEvent>) -> io::Result<()> {
        let timeout = Duration::from_nanos(until.saturating_sub(now));
        match self.poll.poll(&mut self.events, Some(timeout)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            result => result?,
        }
        out.extend(self.events.iter().map(|event| {
            let is_closed = event.is_read_closed() || event.is_error();
            StreamEvent {
                token: event.token().0 as u64,
                is_closed,
                readable: is_closed || event.is_readable(),
                writable: event.is_writable() || event.is_write_closed() || event.is_error(),
            }
        }));
        Ok(())
    }
}

const READABLE: mio::Interest = mio::Interest::READABLE;
