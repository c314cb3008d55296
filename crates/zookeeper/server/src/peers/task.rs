//! The task of one link: it reads incoming bytes, writes the bytes that the socket did not accept
//! immediately, and closes the link.
//!
//! The task reads into a thread-local buffer, and gives the member a copy of just the received
//! bytes. So if the member keeps a slice of those bytes, the slice does not pin a large buffer in
//! memory.
//!
//! Guarantee: however a link ends, the member is notified exactly once, and only after it has been
//! given all bytes that arrived earlier.

use super::link::{LinkCloseStatus, PeerLink};
use super::link_context::{LinkContext, LinkEvent, WorkerRuntime};
use super::login::LoginStream;
use super::send_queue::write_until_blocked;
use super::socket::LinkSocketParts;
use crate::process::fairness::yield_to_sockets;
use crate::worker::WorkerSharedState;
use broadcast::{LinkId, PortId};
use bytes::Bytes;
use socket2::SockRef;
use sockets::canonical_address;
use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::timeout;

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; SCRATCH_SIZE]);
}

/// A new connection, and what its task needs.
#[derive(Debug)]
pub(super) struct LinkTaskParams {
    pub(super) id: LinkId,
    pub(super) channel: PortId,
    /// The connection, registered with the runtime in which the task will run.
    pub(super) opened: LinkSocketParts,
    /// The peer's host names, if this server still has to authenticate to the peer after sending
    /// the first frame.
    pub(super) logs_in: Option<Vec<String>>,
    /// The connection's slot if it was accepted; `None` if this server dialled.
    pub(super) permit: Option<AcceptPermit>,
}

/// One of the [`ACCEPTED_MAX`] slots for accepted connections. It is released on drop.
#[derive(Debug)]
pub(super) struct AcceptPermit {
    context: Arc<LinkContext>,
    pub(super) listener_generation: u64,
}

impl AcceptPermit {
    /// Takes a slot; `None` if all are in use.
    pub(super) fn acquire(
        context: &Arc<LinkContext>,
        listener_generation: u64,
    ) -> Option<AcceptPermit> {
        let taken = context.open_accepted.fetch_add(1, Ordering::Relaxed);
        let permit = AcceptPermit { context: Arc::clone(context), listener_generation };
        (taken < ACCEPTED_MAX).then_some(permit)
    }
}

impl Drop for AcceptPermit {
    fn drop(&mut self) {
        self.context.open_accepted.fetch_sub(1, Ordering::Relaxed);
    }
}

struct LinkTask {
    context: Arc<LinkContext>,
    worker: Arc<WorkerSharedState>,
    link: Arc<PeerLink>,
    reader: OwnedReadHalf,
    _permit: Option<AcceptPermit>,
    /// Whether the peer has closed its TLS session. The socket may stay open.
    is_at_end: bool,
    /// True once the member knows that the link has ended, so that no notification is needed.
    has_ended: bool,
}

/// How a link ended.
enum LinkEndReason {
    /// The member closed it.
    Closed,
    Down(String),
}

/// Reports a new connection to the member, and starts its task.
pub(super) fn start_link(
    context: &Arc<LinkContext>,
    worker_runtime: &WorkerRuntime,
    made: LinkTaskParams,
) {
    let LinkTaskParams {
        id,
        channel: port_id,
        opened: LinkSocketParts { socket, reader, unread },
        logs_in,
        permit,
    } = made;
    let link = Arc::new(PeerLink::new(id, port_id, socket, context.settings.queue.clone()));
    if logs_in.is_some() {
        link.hold_frames();
    }
    let listening = permit.as_ref().map(|permit| permit.listener_generation);
    context.push_link_event(
        &worker_runtime.worker,
        LinkEvent::Up { link: Arc::clone(&link), listening },
    );
    if !unread.is_empty() {
        link.record_received(unread.len());
        context.push_link_event(
            &worker_runtime.worker,
            LinkEvent::Received { link: id, bytes: unread.into() },
        );
    }
    let (context, worker) = (Arc::clone(context), Arc::clone(&worker_runtime.worker));
    let task = LinkTask {
        context,
        worker,
        link,
        reader,
        _permit: permit,
        is_at_end: false,
        has_ended: false,
    };
    worker_runtime.runtime.spawn(task.run(logs_in));
}

impl LinkTask {
    async fn run(mut self, logs_in: Option<Vec<String>>) {
        if let Some(hosts) = logs_in
            && let Err(error) = self.log_in(&hosts).await
        {
            return self.report_link_down(error.to_string());
        }
        match poll_fn(|cx| self.poll(cx)).await {
            LinkEndReason::Closed => {
                self.has_ended = true;
                self.close().await;
            }
            LinkEndReason::Down(reason) => self.report_link_down(reason),
        }
    }

    /// Sends the first frame, which carries this member's id, and then authenticates. The peer may
    /// be configured to respond only to authenticated members, so all other frames wait until
    /// authentication is complete. A request to close the link waits too.
    async fn log_in(&mut self, hosts: &[String]) -> io::Result<()> {
        let context = Arc::clone(&self.context);
        let Some(logins) = &context.settings.logins else { return Ok(()) };
        let mut unread = Vec::new();
        let login = async {
            let first = poll_fn(|cx| self.link.poll_first_frame(cx)).await;
            LoginStream::write(self, &first).await?;
            logins.log_in(self, &mut unread, hosts).await
        };
        let result = timeout(context.settings.connect_timeout, login).await;
        if let Err(error) = result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            // Log the failure here, because the member is not notified if it has already closed the
            // link.
            let remote = self.link.socket().stream().peer_addr().map(canonical_address)?;
            context.log_login_failure(remote, &error);
            return Err(error);
        }
        self.link.release_frames();
        if !unread.is_empty() {
            self.link.record_received(unread.len());
            let (link, bytes) = (self.link.id, unread.into());
            context.push_link_event(&self.worker, LinkEvent::Received { link, bytes });
        }
        Ok(())
    }

    /// Reads and writes until the link ends.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<LinkEndReason> {
        for _ in 0..TURNS_MAX {
            let LinkCloseStatus { is_closing, failure } = self.link.poll_status(cx.waker());
            if is_closing {
                return Poll::Ready(LinkEndReason::Closed);
            }
            let has_written = matches!(self.write(cx), Poll::Ready(true));
            if self.link.is_receive_backlog_full() {
                if !has_written {
                    return Poll::Pending;
                }
                continue;
            }
            match self.read(cx) {
                Poll::Ready(Ok(bytes)) if bytes.is_empty() => {
                    let reason = failure.unwrap_or_else(|| "closed by the other side".to_owned());
                    return Poll::Ready(LinkEndReason::Down(reason));
                }
                Poll::Ready(Ok(bytes)) => {
                    self.link.record_received(bytes.len());
                    self.context.push_link_event(
                        &self.worker,
                        LinkEvent::Received { link: self.link.id, bytes },
                    );
                }
                Poll::Ready(Err(error)) => {
                    return Poll::Ready(LinkEndReason::Down(
                        failure.unwrap_or_else(|| error.to_string()),
                    ));
                }
                Poll::Pending => match failure {
                    // Everything that had arrived before the failure has been read.
                    Some(reason) => return Poll::Ready(LinkEndReason::Down(reason)),
                    None if has_written => {}
                    None => return Poll::Pending,
                },
            }
        }
        yield_to_sockets(cx)
    }

    /// Writes once. Returns false if there is nothing to write.
    fn write(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        match ready!(self.link.poll_next_write(cx.waker())) {
            Err(reason) => self.link.fail(reason),
            Ok(frames) if frames.is_empty() => return self.flush(cx),
            Ok(frames) => {
                let socket = self.link.socket();
                ready!(socket.stream().poll_write_ready(cx)).unwrap_or_default();
                match write_until_blocked(&frames, |slices| socket.write(slices)) {
                    Ok(size) => self.link.record_written(size),
                    Err(error) => self.link.fail(error.to_string()),
                }
            }
        }
        Poll::Ready(true)
    }

    /// Writes encrypted bytes that the socket did not take before. Returns false if there are none.
    fn flush(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        let socket = self.link.socket();
        if !socket.wants_flush() {
            return Poll::Ready(false);
        }
        ready!(socket.stream().poll_write_ready(cx)).unwrap_or_default();
        match socket.flush() {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                self.link.fail(error.to_string());
            }
            Ok(()) | Err(_) => {}
        }
        Poll::Ready(true)
    }

    /// Reads once. An empty result means end of stream.
    fn read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Bytes>> {
        SCRATCH.with_borrow_mut(|scratch| {
            let size = if self.link.has_read_pacing() { PACED_SIZE } else { SCRATCH_SIZE };
            let mut buffer = ReadBuf::new(&mut scratch[..size]);
            ready!(Pin::new(&mut self.reader).poll_read(cx, &mut buffer))?;
            if !self.link.socket().is_encrypted() {
                return Poll::Ready(Ok(Bytes::copy_from_slice(buffer.filled())));
            }
            self.decrypt(cx, buffer.filled())
        })
    }

    /// Decrypts the bytes that were read. TLS control messages yield no application data, and
    /// `close_notify` ends the stream.
    fn decrypt(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<Bytes>> {
        if bytes.is_empty() || self.is_at_end {
            return Poll::Ready(Ok(Bytes::new()));
        }
        let mut plain = Vec::with_capacity(bytes.len());
        let result = self.link.socket().decrypt(bytes, &mut plain);
        let _ = self.link.socket().flush(); // a TLS control reply; the task retries
        self.is_at_end = result?;
        if plain.is_empty() && !self.is_at_end {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(Ok(plain.into()))
    }

    /// Sends the queued output, ends the stream, and waits until the peer has read everything. The
    /// wait is needed because closing a socket that has unread input discards the output that is
    /// still in flight.
    async fn close(&mut self) {
        let all = async {
            poll_fn(|cx| self.poll_flush(cx)).await;
            self.link.socket().shut_down_write();
            poll_fn(|cx| self.poll_flush(cx)).await;
            if SockRef::from(self.link.socket().stream()).shutdown(Shutdown::Write).is_ok() {
                poll_fn(|cx| self.poll_peer_closed(cx)).await;
            }
        };
        if timeout(CLOSE_MAX, all).await.is_err() {
            tracing::debug!(link = self.link.id.0, "closed a link before all data was sent");
        }
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        for _ in 0..TURNS_MAX {
            if self.link.poll_status(cx.waker()).failure.is_some() || !ready!(self.write(cx)) {
                return Poll::Ready(());
            }
        }
        yield_to_sockets(cx)
    }

    fn poll_peer_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        for _ in 0..TURNS_MAX {
            if ready!(self.read(cx)).map_or(true, |bytes| bytes.is_empty()) {
                return Poll::Ready(());
            }
        }
        yield_to_sockets(cx)
    }

    fn report_link_down(&mut self, reason: String) {
        self.has_ended = true;
        self.context.push_link_event(&self.worker, LinkEvent::Down { link: self.link.id, reason });
    }
}

/// The link during authentication, before it carries the member's frames.
impl LoginStream for LinkTask {
    async fn read(&mut self, inbound: &mut Vec<u8>) -> io::Result<bool> {
        let bytes = poll_fn(|cx| LinkTask::read(self, cx)).await?;
        inbound.extend_from_slice(&bytes);
        Ok(!bytes.is_empty())
    }

    async fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        let socket = self.link.socket();
        while !bytes.is_empty() || socket.wants_flush() {
            socket.stream().writable().await?;
            let written = if bytes.is_empty() {
                socket.flush().map(|()| 0)
            } else {
                socket.write(&[IoSlice::new(bytes)])
            };
            match written {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => bytes = &bytes[result?..],
            }
        }
        Ok(())
    }
}

impl Drop for LinkTask {
    fn drop(&mut self) {
        if !self.has_ended {
            self.report_link_down("its task ended".to_owned());
        }
    }
}

/// Bytes per read: a burst of proposals, or as much of a snapshot as a socket buffer holds.
const SCRATCH_SIZE: usize = 128 << 10;
/// Bytes per read on a paced link (one that is limited to one read per round). The value is small
/// because a Totem token may have to wait while the member loads that many bytes of a snapshot.
const PACED_SIZE: usize = 16 << 10;
/// The number of reads or writes after which the task yields to other tasks and the member.
const TURNS_MAX: usize = 4;
/// How long a link that is being closed may take to send its queued output.
const CLOSE_MAX: Duration = Duration::from_secs(2);
/// The maximum number of open accepted connections. Each member needs only one or two. The
/// remaining slots are for members that reconnect before this server has detected the loss of their
/// old connections.
const ACCEPTED_MAX: usize = 1024;
