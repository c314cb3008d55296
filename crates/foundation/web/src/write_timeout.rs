//! A socket whose writes time out when the client stops reading.
//!
//! Reads need no timeout here: hyper has one for headers, and [`crate::BlockingBodyReader`] has one
//! for bodies.

use crate::permits::ConnectionActivity;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A socket with a write timeout.
#[derive(Debug)]
pub(crate) struct WriteTimeoutSocket<S> {
    socket: S,
    idle_max: Duration,
    activity: Arc<ConnectionActivity>,
    /// The timer that runs while a write is blocked.
    waiting: Option<Pin<Box<Sleep>>>,
}

impl<S> WriteTimeoutSocket<S> {
    pub(crate) fn new(
        socket: S,
        idle_max: Duration,
        activity: Arc<ConnectionActivity>,
    ) -> WriteTimeoutSocket<S> {
        WriteTimeoutSocket { socket, idle_max, activity, waiting: None }
    }

    /// Turns a write that has been blocked for too long into an error.
    fn enforce_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.activity.record_traffic();
            self.waiting = None;
            return result;
        }
        let idle_max = self.idle_max;
        let waiting = self.waiting.get_or_insert_with(|| Box::pin(sleep(idle_max)));
        waiting.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeoutSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let socket = self.get_mut();
        let result = Pin::new(&mut socket.socket).poll_read(cx, buf);
        if result.is_ready() {
            socket.activity.record_traffic();
        }
        result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeoutSocket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let socket = self.get_mut();
        let result = Pin::new(&mut socket.socket).poll_write(cx, buf);
        socket.enforce_timeout(cx, result)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let socket = self.get_mut();
        let result = Pin::new(&mut socket.socket).poll_flush(cx);
        socket.enforce_timeout(cx, result)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let socket = self.get_mut();
        let result = Pin::new(&mut socket.socket).poll_shutdown(cx);
        socket.enforce_timeout(cx, result)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let socket = self.get_mut();
        let result = Pin::new(&mut socket.socket).poll_write_vectored(cx, bufs);
        socket.enforce_timeout(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }
}
