//! One client connection: the handshake, requests, replies and watch events.
//!
//! A connection does no I/O. It has two callers, which never run at the same time. The connection's
//! own task passes in frames and takes the bytes to send ([`Connection::receive`],
//! [`Connection::take_output`]). The member answers writes and delivers events
//! ([`Connection::reply_to_oldest_write`], [`Connection::notify`]).
//!
//! Guarantees:
//! - Replies are sent in request order.
//! - A read runs after the earlier writes of its session, and before the later ones.
//! - A watch event is sent before any reply that reflects the change that triggered the event. Both
//!   are appended to the same outbox while the tree cannot change.
//! - A linearizable read sees every write that was acknowledged before the read arrived.

mod backpressure;
mod handshake;
pub(crate) mod limits;
mod multi_read;
mod read_level;
mod reads;
mod request_queue;
mod requests;
mod sasl;
mod set_watches;
mod stats;

pub use backpressure::{estimate_result_size, free_spare_capacity};
pub use limits::{ConnectionLimitKind, ConnectionLimits, TURN_WORK};
pub use multi_read::multi_operations;
pub use stats::{ConnectionCounters, LatencySummary, Stats};

use crate::{ClientIdentities, Config, SubmissionQueue, WatchTable};
use base::{ConnectionId, SessionId, Time, Zxid};
use jute::Encode;
use metrics::Metrics;
use read_level::ReadLevel;
use request_queue::OrderedRequestQueue;
use sasl::SaslState;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tree::Tree;
use wire::{Acl, AuthId, ErrorCode, EventType, ReplyHeader, encode_event, perms};

/// The lifecycle phases of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LifecyclePhase {
    /// Nothing was received yet.
    Fresh,
    /// The client has requested a session. Nothing more is read until the request is answered.
    Establishing {
        /// Whether the connect request contained the read-only field. Only in that case does the
        /// response say whether this server is read-only.
        read_only_known: bool,
    },
    /// The session is open, and requests are read.
    Open,
    /// The client has requested to close the session. Later input is not read.
    Ending,
    /// The connection is closed once its output has been sent.
    Closed,
}

/// The access mode that a server offers or a client accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessMode {
    /// Reads and writes.
    Full,
    /// Reads and watches, on the state of a member without a quorum.
    ReadOnly,
}

/// The context that the driver provides to a connection for one step.
#[allow(missing_debug_implementations)]
pub struct ConnectionContext<'a> {
    /// The current time.
    pub now: Time,
    /// The settings of the service.
    pub config: &'a Config,
    /// The tree, which does not change during the step.
    pub tree: &'a Tree,
    /// The watch table. The driver may lock it lazily, on first access.
    pub watches: &'a mut dyn WatchTableAccess,
    /// Requests that the member must handle are added here.
    pub submissions: &'a mut SubmissionQueue,
}

/// Gives access to the watch table.
pub trait WatchTableAccess {
    /// Returns the watch table.
    fn watches(&mut self) -> &mut WatchTable;

    /// The metrics that a step updates. By default these are the metrics in the watch table. A
    /// driver can provide separate metrics to avoid lock contention.
    fn metrics(&mut self) -> &mut Metrics {
        self.watches().metrics()
    }
}

impl WatchTableAccess for WatchTable {
    fn watches(&mut self) -> &mut WatchTable {
        self
    }
}

/// One client connection, with its session.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools)] // they are independent
pub struct Connection {
    id: ConnectionId,
    remote: SocketAddr,
    phase: LifecyclePhase,
    session: SessionId,
    timeout: Duration,
    ids: ClientIdentities,
    /// The encoded size of `ids`.
    identity_bytes: usize,
    limits: ConnectionLimits,
    /// The limits of the refusals that the host has not taken yet.
    exceeded_limits: Vec<ConnectionLimitKind>,
    aborted: Option<ConnectionLimitKind>,
    /// See [`Connection::enable_reply_backpressure`].
    shares_buffers: bool,
    /// See [`Connection::set_low_on_space`].
    is_short_of_room: bool,
    /// See [`Connection::take_large_output_flag`].
    has_used_room: bool,
    /// The work that the host has not taken yet.
    work: u64,
    /// The state of SASL authentication.
    login: SaslState,
    /// The read level that the session has requested, if any.
    read_level: ReadLevel,
    /// Whether the session's reads are linearizable. Such a read waits until a quorum has confirmed
    /// the leader.
    reads_linearizably: bool,
    /// The requests that are not answered yet.
    request_queue: OrderedRequestQueue,
    /// Replies and events that are not sent yet, as frames.
    outbox: Vec<u8>,
    /// How many bytes at the start of the outbox may be sent; `None` if nothing is held back. The
    /// held part starts with a reply whose result is not confirmed yet.
    held_from: Option<usize>,
    last_heard: Time,
    /// The statistics that `cons` shows.
    pub stats: Stats,
    /// The counters accumulated since the driver last took them.
    counters: ConnectionCounters,
}

impl Connection {
    /// A connection that was just accepted.
    #[must_use]
    pub fn new(id: ConnectionId, remote: SocketAddr, now: Time, config: &Config) -> Connection {
        let ids = config.auth.initial_ids(remote.ip());
        Connection {
            id,
            remote,
            phase: LifecyclePhase::Fresh,
            session: SessionId::NONE,
            timeout: Duration::ZERO,
            identity_bytes: limits::encoded_ids_size(&ids),
            ids: Arc::new(ids),
            limits: ConnectionLimits::default(),
            exceeded_limits: Vec::new(),
            aborted: None,
            shares_buffers: false,
            is_short_of_room: false,
            has_used_room: false,
            work: 0,
            login: SaslState::default(),
            read_level: ReadLevel::Unspecified,
            reads_linearizably: ReadLevel::Unspecified.is_linearizable(config),
            request_queue: OrderedRequestQueue::default(),
            outbox: Vec::new(),
            held_from: None,
            last_heard: now,
            stats: Stats::new(now),
            counters: ConnectionCounters::default(),
        }
    }

    /// The id of this connection.
    #[must_use]
    pub fn id(&self) -> ConnectionId {
        self.id
    }

    /// The client's address.
    #[must_use]
    pub fn remote(&self) -> SocketAddr {
        self.remote
    }

    /// Adds an identity that the client has proved to the host. For a TLS certificate, for example,
    /// the scheme is `x509` and the id is the subject in Java's format (RFC 2253). The identity
    /// applies to all later requests. If it exceeds a limit, the connection is aborted.
    pub fn add_identity(&mut self, config: &Config, id: AuthId) {
        let mut ids = Vec::clone(&self.ids);
        config.auth.add_proven_identity(id, &mut ids);
        if let Err(limit) = self.replace_ids(ids) {
            self.abort(limit);
        }
    }

    /// The session; [`SessionId::NONE`] while there is none.
    #[must_use]
    pub fn session(&self) -> SessionId {
        self.session
    }

    /// The negotiated session timeout; zero while there is no session.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// When the last frame arrived. The session timeout counts from this time.
    #[must_use]
    pub fn last_heard(&self) -> Time {
        self.last_heard
    }

    /// Records activity of the client at this time.
    pub fn record_activity(&mut self, now: Time) {
        self.last_heard = self.last_heard.max(now);
    }

    /// The time at which the driver must close the connection, unless a frame arrives first. By
    /// then the client has either failed to open a session in time, or been silent for longer than
    /// its session timeout.
    #[must_use]
    pub fn idle_deadline(&self, sessionless: Duration) -> Time {
        match self.phase {
            LifecyclePhase::Fresh => self.last_heard + sessionless,
            LifecyclePhase::Establishing { .. }
            | LifecyclePhase::Open
            | LifecyclePhase::Ending
            | LifecyclePhase::Closed => self.last_heard + self.timeout.max(sessionless),
        }
    }

    /// Whether the connection has an open session.
    #[must_use]
    pub fn is_open(&self) -> bool {
        matches!(self.phase, LifecyclePhase::Open | LifecyclePhase::Ending)
    }

    /// Whether the connection must be closed once its output has been sent.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.phase == LifecyclePhase::Closed
    }

    /// Whether [`Connection::receive`] may be called with another frame. False while the session is
    /// being opened, while too many requests are waiting, while the client is not reading its
    /// replies, or while reads wait for [`Connection::resume`].
    #[must_use]
    pub fn wants_more(&self) -> bool {
        matches!(self.phase, LifecyclePhase::Fresh | LifecyclePhase::Open)
            && !self.request_queue.is_full()
            && self.request_queue.in_flight_bytes <= self.limits.in_flight_bytes
            && self.outbox.len() < OUTBOX_PAUSE_BYTES
    }

    /// Whether [`Connection::resume`] would run a paused read.
    #[must_use]
    pub fn can_resume(&self) -> bool {
        self.request_queue.is_paused
            && !self.request_queue.awaits_room
            && self.outbox.len() < OUTBOX_PAUSE_BYTES
    }

    /// Whether a write would be submitted at once, instead of waiting for earlier reads.
    #[must_use]
    pub fn submits_at_once(&self) -> bool {
        self.request_queue.can_submit_write()
    }

    /// The number of requests that have no reply yet.
    #[must_use]
    pub fn outstanding(&self) -> usize {
        self.request_queue.len()
    }

    /// Whether there are bytes to send.
    #[must_use]
    pub fn has_output(&self) -> bool {
        self.held_from.unwrap_or(self.outbox.len()) > 0
    }

    /// Hands the bytes to send to the caller, by swapping the output buffer with `empty`. The
    /// allocation of `empty` is reused for later output.
    pub fn take_output(&mut self, empty: &mut Vec<u8>) {
        empty.clear();
        std::mem::swap(&mut self.outbox, empty);
        if let Some(from) = &mut self.held_from {
            self.outbox.extend_from_slice(&empty[*from..]);
            empty.truncate(std::mem::take(from));
        }
    }

    /// Holds back all further output until [`Connection::release_output`].
    pub fn hold_output(&mut self) {
        self.held_from.get_or_insert(self.outbox.len());
    }

    /// Releases the output that was held back.
    pub fn release_output(&mut self) {
        self.held_from = None;
    }

    /// Takes the counters accumulated since the last call.
    pub fn take_counters(&mut self) -> ConnectionCounters {
        std::mem::take(&mut self.counters)
    }

    /// Takes the reason why the client's authentication failed, for the server's log.
    pub fn take_auth_failure(&mut self) -> Option<String> {
        self.login.refusal.take()
    }

    /// Handles one frame, without its length prefix. Call it only while [`Connection::wants_more`]
    /// is true.
    pub fn receive(&mut self, frame: &[u8], context: &mut ConnectionContext<'_>) {
        self.last_heard = context.now;
        self.stats.received += 1;
        self.counters.received += 1;
        match self.phase {
            LifecyclePhase::Fresh => self.handle_connect_request(frame, context),
            LifecyclePhase::Open => self.handle_request(frame, context),
            LifecyclePhase::Establishing { .. }
            | LifecyclePhase::Ending
            | LifecyclePhase::Closed => {}
        }
    }

    /// Runs the reads that were paused because the client was not reading its replies, or because
    /// they had used up a turn. The driver calls this after it has sent the output.
    pub fn resume(&mut self, context: &mut ConnectionContext<'_>) {
        self.drain_request_queue(context);
    }

    /// Answers the oldest submitted write, by appending the member's reply to the output. `write`
    /// appends the body of the reply.
    pub fn reply_to_oldest_write(
        &mut self,
        context: &mut ConnectionContext<'_>,
        reply: ReplyHeaderFields,
        write: impl FnOnce(&mut Vec<u8>),
    ) {
        let Some(submitted) = self.request_queue.pop_submitted() else {
            // The connection was closed meanwhile.
            context.watches.metrics().counters.stale_replies += 1;
            return;
        };
        self.put_reply(reply, |out| {
            write(out);
            Ok(())
        });
        let latency = context.now.since(submitted.arrived);
        self.counters.writes.record(latency);
        self.stats.record_write(submitted.op, reply, latency, context.now);
        match reply.then {
            AfterReply::KeepOpen => self.drain_request_queue(context),
            AfterReply::Close => self.close(),
        }
    }

    /// Sends a watch event if `acl` allows this client to read the znode.
    #[inline] // thousands of clients may watch one znode
    pub fn notify(
        &mut self,
        config: &Config,
        zxid: Zxid,
        event: EventType,
        path: &str,
        acl: Option<&[Acl]>,
    ) {
        if self.is_open() && config.auth.permits(acl, &self.ids, perms::READ) {
            self.put_watch_event(zxid.0, event, path);
            if self.outbox.len() > self.limits.output_bytes {
                self.abort(ConnectionLimitKind::Output);
            }
        }
    }

    /// Closes the connection once its output has been sent. Nothing more is read, and output that
    /// is held back is discarded.
    pub fn close(&mut self) {
        self.phase = LifecyclePhase::Closed;
        if let Some(from) = self.held_from.take() {
            self.outbox.truncate(from);
        }
        self.request_queue = OrderedRequestQueue::default();
    }

    #[inline]
    fn put_watch_event(&mut self, zxid: i64, event: EventType, path: &str) {
        let start = self.begin_frame();
        encode_event(&mut self.outbox, zxid, event, path);
        let size = self.end_frame(start);
        self.counters.event_bytes += size as u64;
        self.counters.response_sizes.record(size);
    }

    /// Appends a reply. If `body` fails, the bytes that it has written are discarded and the reply
    /// carries its error instead.
    fn put_reply(
        &mut self,
        reply: ReplyHeaderFields,
        body: impl FnOnce(&mut Vec<u8>) -> Result<(), ErrorCode>,
    ) {
        let ReplyHeaderFields { xid, zxid, err, .. } = reply;
        let start = self.begin_frame();
        ReplyHeader { xid, zxid: zxid.0, err }.encode(&mut self.outbox);
        if let Err(code) = body(&mut self.outbox) {
            self.outbox.truncate(start + FRAME_LENGTH_SIZE);
            ReplyHeader { xid, zxid: zxid.0, err: code.number() }.encode(&mut self.outbox);
        }
        let size = self.end_frame(start);
        self.counters.response_sizes.record(size);
    }

    fn begin_frame(&mut self) -> usize {
        let start = self.outbox.len();
        self.outbox.reserve(FRAME_SIZE_EXPECTED);
        self.outbox.extend_from_slice(&[0; FRAME_LENGTH_SIZE]);
        start
    }

    /// Fills in the frame's length prefix, and returns the length.
    fn end_frame(&mut self, start: usize) -> usize {
        let size = self.outbox.len() - start - FRAME_LENGTH_SIZE;
        let length = i32::try_from(size).expect("a reply is bounded by the tree's node sizes");
        self.outbox[start..start + FRAME_LENGTH_SIZE].copy_from_slice(&length.to_be_bytes());
        self.stats.sent += 1;
        self.counters.sent += 1;
        size
    }
}

/// The header of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyHeaderFields {
    /// The request's xid.
    pub xid: i32,
    /// The zxid in the header. The client uses it to track the last zxid it has seen.
    pub zxid: Zxid,
    /// The error code; 0 for success.
    pub err: i32,
    /// Whether the connection stays open after the reply.
    pub then: AfterReply,
}

/// Whether a connection stays open after a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterReply {
    /// The connection continues with the next requests.
    KeepOpen,
    /// The connection is closed.
    Close,
}

impl ReplyHeaderFields {
    /// The header of a reply after which the connection stays open.
    #[must_use]
    pub fn new(xid: i32, zxid: Zxid, err: i32) -> ReplyHeaderFields {
        ReplyHeaderFields { xid, zxid, err, then: AfterReply::KeepOpen }
    }
}

/// Backpressure limit: when this many bytes of replies are waiting to be sent, no more requests are
/// read. This amount is enough to fill any socket buffer several times.
pub const OUTBOX_PAUSE_BYTES: usize = 1 << 20;
/// The default of [`ConnectionLimits::output_bytes`].
pub const OUTBOX_MAX_BYTES: usize = 64 << 20;
const FRAME_LENGTH_SIZE: usize = 4;
/// Enough for most replies with their length prefix, so that the first reply needs no repeated
/// reallocation.
const FRAME_SIZE_EXPECTED: usize = 64;
