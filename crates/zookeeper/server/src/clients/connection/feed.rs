//! Splits received bytes into frames and feeds them to the connection's core, one batch per
//! acquisition of the tree lock.

use super::backpressure::ReplyBufferWait;
use super::idle::AUTH_FAILURE_DELAY;
use super::resources::ConnectRequestKind;
use super::wrong_protocol;
use super::{ConnectionTask, TaskLoopAction};
use crate::clients::pacing::ConnectionRateLimiter;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::state::shared::TreeAndConnections;
use crate::status::counters::ThreadCounters;
use crate::status::usage::BatchOrigin;
use base::{SessionId, Time, Zxid};
use keeper::{
    Connection, ConnectionContext, Frame, FrameDecoder, SubmissionQueue, WatchTable,
    WatchTableAccess,
};
use member_status::{TELNET_INTERRUPT, Word};
use metrics::Metrics;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::MutexGuard;

thread_local! {
    static SUBMISSIONS: RefCell<SubmissionQueue> = RefCell::default();
}

/// Why a batch of frames ended.
enum BatchEndReason {
    /// The next frame is incomplete: the input must reach this many bytes.
    Incomplete(usize),
    /// The connection accepts no more frames for now, or the batch is full.
    Paused,
    /// The next frame is a large write, and waits until the server has fewer writes in flight, or
    /// until the connection's earlier requests are answered.
    Delayed { has_requests: bool },
    /// A four-letter word with its argument.
    FourLetterWord(Word, Vec<u8>),
    /// The bytes are not ZooKeeper's protocol, or exceed a limit.
    Refused,
}

impl ConnectionTask {
    /// Feeds the connection the bytes left over from an earlier read. If there are none, feeds it
    /// the newly read bytes in `fresh`.
    pub(super) fn feed_buffered_input(&mut self, fresh: &[u8]) -> TaskLoopAction {
        let mut input = std::mem::take(&mut self.input);
        let bytes = if input.is_empty() { fresh } else { &input };
        let (consumed, cut, work) = SUBMISSIONS.with_borrow_mut(|to| {
            to.clear(); // a panic may have left submissions behind
            self.process_frame_batch(bytes, to)
        });
        if input.is_empty() {
            self.input = fresh[consumed..].to_vec();
        } else if consumed < input.len() {
            input.drain(..consumed);
            if consumed > input.len() {
                input.shrink_to_fit();
            }
            self.input = input;
        }
        if consumed > 0 {
            self.release_request_buffer();
            self.has_progressed |= self.outgoing.size() == 0;
        }
        self.input_bytes_needed = 0;
        self.has_backlog = false;
        match cut {
            BatchEndReason::Incomplete(needed) => self.input_bytes_needed = needed,
            BatchEndReason::Paused => self.has_backlog = !self.input.is_empty(),
            BatchEndReason::Delayed { has_requests } => {
                self.has_backlog = true;
                self.pauses_for_replies = has_requests;
                self.delay_input();
            }
            BatchEndReason::FourLetterWord(word, argument) => {
                self.answer_four_letter_word(word, argument)
            }
            BatchEndReason::Refused => return TaskLoopAction::End,
        }
        self.account_work(work);
        TaskLoopAction::Again
    }

    /// Runs one batch. Returns the number of bytes consumed, why the batch ended, and its work.
    fn process_frame_batch(
        &mut self,
        bytes: &[u8],
        submissions: &mut SubmissionQueue,
    ) -> (usize, BatchEndReason, u64) {
        // Borrowed, not cloned: a clone would modify a reference count that all workers share, and
        // its cache line would bounce between their cores.
        let ConnectionTask {
            service: server_state,
            worker,
            entry,
            frames,
            remote,
            large_request_bytes,
            penalty,
            session_request: request,
            ..
        } = self;
        let tree = server_state.shared.tree();
        let mut state = entry.lock();
        let counters = lock(&worker.counters);
        let mut watches =
            LazyWatchTableLock { shared: &server_state.shared, guard: None, counters };
        let mut context = ConnectionContext {
            now: server_state.clock.now(),
            config: &server_state.settings.keeper,
            tree: &tree,
            watches: &mut watches,
            submissions,
        };
        let is_short = server_state.shared.buffers.is_low_on_space()
            && self.reply_space != ReplyBufferWait::Granted;
        state.connection.set_low_on_space(is_short);
        state.connection.resume(&mut context);
        let limiter = (server_state.rate_limits.version() != 0).then_some(&mut self.pacing);
        let (remote, in_flight) = (*remote, server_state.inbox.write_pressure());
        set_in_flight_write_limit(&mut state.connection, server_state, in_flight);
        let mut cutter = FrameSplitter {
            service: server_state,
            frames,
            remote,
            large_request_bytes,
            session_request: request,
            in_flight,
            pacing: limiter,
        };
        let (consumed, cut) = cutter.split_frames(bytes, &mut state.connection, &mut context);
        let is_measuring = server_state.accounting.is_measuring(context.now);
        let LazyWatchTableLock { guard, mut counters, .. } = watches;
        let watch_bytes = guard.map_or(0, |table| table.total_usage().bytes);
        let tally = state.connection.take_counters();
        counters.add_connection_tally(&tally);
        counters.metrics.counters.bytes_received_count += consumed as u64;
        drop(counters);
        let work = state.connection.take_work_spent();
        if is_measuring {
            let origin = BatchOrigin { session: state.connection.session(), remote, tree: &tree };
            let sampled = lock(&worker.samples).sample_batch(&bytes[..consumed], origin);
            state.traffic.work += work + sampled;
            state.traffic.requests += tally.received;
            state.traffic.bytes += consumed as u64;
        }
        if let Some(reason) = state.connection.take_auth_failure() {
            tracing::warn!(%remote, reason, "a client failed to authenticate");
            penalty.begin(AUTH_FAILURE_DELAY);
        }
        // Submit while the connection is still locked, so that its requests stay in order.
        if !submissions.is_empty() {
            server_state.inbox.submit(submissions);
            worker.drive_requested.notify_one();
        }
        drop((state, tree));
        if watch_bytes > server_state.shared.watch_limit() {
            server_state.shared.enforce_watch_limit();
        }
        (consumed, cut, work)
    }
}

/// Sets how many bytes of writes a connection may have in flight, while the server has `total`.
/// Pipelined writes take what is free of half of the server's limit. The rest is for clients that
/// have little in flight.
fn set_in_flight_write_limit(connection: &mut Connection, state: &SharedServerState, total: usize) {
    let limits = &state.shared.limits;
    let own_and_free = || connection.in_flight_bytes() + limits.in_flight_bytes / 2 - total;
    let allowed = if total <= limits.in_flight_bytes / 4 {
        own_and_free()
    } else if total < limits.in_flight_bytes / 2 {
        own_and_free().max(share_of_in_flight_bytes(state)).max(PIPELINED_MIN_BYTES)
    } else if total < usize::MAX {
        share_of_in_flight_bytes(state).max(PIPELINED_MIN_BYTES)
    } else {
        0 // the log is full
    };
    connection.set_in_flight_limit(allowed.min(limits.connection.in_flight_bytes));
}

/// What a connection may have in flight however much the others have. Each write waits for the
/// large writes before it. A client that could submit only one write per such wait would fall
/// behind without bound, and its pings with it.
#[cold]
fn share_of_in_flight_bytes(state: &SharedServerState) -> usize {
    state.shared.limits.in_flight_bytes / 4 / state.limits.open_connections().max(1)
}

/// The fields of a connection task that frame splitting needs while the other fields are borrowed.
struct FrameSplitter<'a> {
    service: &'a SharedServerState,
    frames: &'a mut FrameDecoder,
    remote: SocketAddr,
    large_request_bytes: &'a mut u64,
    session_request: &'a mut ConnectRequestKind,
    /// The size of the server's writes in flight.
    in_flight: usize,
    /// `None` while the server has no rate limits.
    pacing: Option<&'a mut ConnectionRateLimiter>,
}

impl FrameSplitter<'_> {
    fn split_frames(
        &mut self,
        bytes: &[u8],
        connection: &mut Connection,
        context: &mut ConnectionContext<'_>,
    ) -> (usize, BatchEndReason) {
        let mut at = 0;
        for _ in 0..FRAMES_MAX {
            if !connection.wants_more() || connection.is_work_budget_spent() {
                return (at, BatchEndReason::Paused);
            }
            match self.frames.next(&bytes[at..], is_four_letter_word) {
                Ok(Frame::Incomplete { needed }) => {
                    return (at, BatchEndReason::Incomplete(needed));
                }
                Ok(Frame::Word(head)) => {
                    return parse_four_letter_word(head, bytes, self.service, self.remote);
                }
                Ok(Frame::Payload(range)) => {
                    let frame = &bytes[at + range.start..at + range.end];
                    if self.should_delay_large_write(frame, connection, context.now) {
                        connection.record_activity(context.now); // its pings wait behind this frame
                        let has_requests = connection.outstanding() > 0;
                        return (at, BatchEndReason::Delayed { has_requests });
                    }
                    if let Some(limiter) = &mut self.pacing
                        && !limiter.admit_frame(self.service, connection, frame, context.now)
                    {
                        return (at, BatchEndReason::Paused);
                    }
                    if !self.admit_frame(frame, connection, context) {
                        return (at, BatchEndReason::Refused);
                    }
                    connection.receive(frame, context);
                    at += range.end;
                }
                Err(error) if error.length > 0 => {
                    let limit = ("jute.maxbuffer", context.config.frame_size_max);
                    self.service.log_closed_by_limit(limit, connection.session(), self.remote);
                    return (at, BatchEndReason::Refused);
                }
                Err(error) => {
                    tracing::debug!(
                        remote = %self.remote, length = error.length,
                        "closing a connection: invalid frame length"
                    );
                    return (at, BatchEndReason::Refused);
                }
            }
        }
        (at, BatchEndReason::Paused)
    }

    /// Whether a frame must wait because it is a large write. A write that the connection holds
    /// back is later submitted without regard to the server's limit, so large ones wait here.
    #[inline]
    fn should_delay_large_write(&self, frame: &[u8], connection: &Connection, now: Time) -> bool {
        let size = frame.len() + connection.identity_bytes();
        if size <= keeper::FEW_OPERATIONS_BYTES || !connection.is_write(frame) {
            return false;
        }
        let queue = &self.service.inbox.large_writes;
        let room = self.service.shared.limits.in_flight_bytes.saturating_sub(self.in_flight);
        if connection.submits_at_once() && room > 0 && queue.is_empty() {
            return false;
        }
        let size_in_flight = || connection.size_in_flight(frame);
        if size <= SMALL_MAX_BYTES && size_in_flight() <= SMALL_MAX_BYTES {
            return false;
        }
        if !connection.submits_at_once() {
            return true;
        }
        let share =
            if self.in_flight < usize::MAX { share_of_in_flight_bytes(self.service) } else { 0 };
        let own_room = share.saturating_sub(connection.in_flight_bytes());
        !queue.admit(connection.id(), (room, own_room), now, size_in_flight)
    }

    /// Whether the client's address may have the session that a connect request asks for.
    fn admit_session_for_address(&mut self, frame: &[u8], now: Time) -> bool {
        let (session, address) = (SessionId(read_i64_at(frame, SESSION_ID_AT)), self.remote.ip());
        let mut abandoned = lock(&self.service.limits.abandoned);
        let count = abandoned.count(address, now);
        if session != SessionId::NONE {
            if let Some(deadline) = abandoned.resume(address, session) {
                *self.session_request = ConnectRequestKind::Abandoned(session, deadline);
            }
            return true;
        }
        drop(abandoned);
        let max = self.service.settings.config.limits.held.abandoned_sessions as usize;
        if count >= max {
            self.service.log_closed_by_limit(
                ("quorate.maxAbandonedSessions", max),
                session,
                self.remote,
            );
            return false;
        }
        *self.session_request = ConnectRequestKind::NewSession;
        true
    }

    /// Whether the limits admit a frame.
    fn admit_frame(
        &mut self,
        frame: &[u8],
        connection: &Connection,
        context: &mut ConnectionContext<'_>,
    ) -> bool {
        let limits = &self.service.limits;
        let counters = &mut context.watches.metrics().counters;
        if connection.is_fresh() {
            if self.service.serving_mode().is_none() {
                counters.cnxn_closed_without_zk_server_running += 1;
                tracing::debug!(
                    remote = %self.remote,
                    "closing a connection: there is no leader, or the leader does not accept \
                     clients"
                );
                return false;
            }
            counters.connection_request_count += 1;
            let admitted = limits.admit_session(context.now, self.throttle_cost(frame));
            counters.connection_drop_count += u64::from(!admitted);
            let goes_on = !self.has_seen_later_zxid(frame, context.tree.last_zxid()) && admitted;
            let renews = read_i64_at(frame, SESSION_ID_AT) != 0;
            counters.connection_revalidate_count += u64::from(goes_on && renews);
            if !admitted {
                let tokens = self.service.settings.throttle_config().tokens as usize;
                let limit = ("connection_throttle_tokens", tokens);
                self.service.log_closed_by_limit(limit, SessionId::NONE, self.remote);
            }
            return admitted && (!goes_on || self.admit_session_for_address(frame, context.now));
        }
        match limits.admit_large_request(frame.len()) {
            Ok(size) => {
                *self.large_request_bytes += size;
                true
            }
            Err(()) => {
                counters.large_requests_rejected += 1;
                let max = self.service.settings.config.limits.large_requests_max_bytes as usize;
                let limit = ("largeRequestMaxBytes", max);
                self.service.log_closed_by_limit(limit, connection.session(), self.remote);
                false
            }
        }
    }

    /// Checks whether the client has seen a later zxid than this server, and logs it if so. Such a
    /// connection is closed without a reply, so that the client tries another server.
    fn has_seen_later_zxid(&self, frame: &[u8], last: Zxid) -> bool {
        let seen = Zxid(read_i64_at(frame, LAST_ZXID_AT));
        if seen > last {
            let session = SessionId(read_i64_at(frame, SESSION_ID_AT));
            tracing::info!(
                "Refusing session({session}) request for client /{} as it has seen zxid {seen} \
                 our last zxid is {last} client must try another server",
                self.remote
            );
        }
        seen > last
    }

    /// The cost of a connect request in connection throttle tokens.
    fn throttle_cost(&self, frame: &[u8]) -> u32 {
        let throttle = &self.service.settings.config.limits.connection_throttle;
        match (throttle.weights, read_i64_at(frame, SESSION_ID_AT) != 0) {
            (false, _) => 1,
            (true, true) => throttle.renewed_session_tokens,
            (true, false) if self.service.settings.has_local_sessions() => {
                throttle.local_session_tokens
            }
            (true, false) => throttle.global_session_tokens,
        }
    }
}

/// Reads the `i64` at offset `at` of a connect request; 0 if the request is too short.
fn read_i64_at(frame: &[u8], at: usize) -> i64 {
    let bytes = frame.get(at..).and_then(|rest| rest.first_chunk::<8>());
    bytes.map_or(0, |bytes| i64::from_be_bytes(*bytes))
}

/// Whether the first bytes of a connection are something other than the length of a frame.
fn is_four_letter_word(head: [u8; 4]) -> bool {
    head == TELNET_INTERRUPT
        || Word::parse(&head).is_some()
        || wrong_protocol::describe(head).is_some()
}

fn parse_four_letter_word(
    head: [u8; 4],
    bytes: &[u8],
    service: &SharedServerState,
    remote: SocketAddr,
) -> (usize, BatchEndReason) {
    let Some(word) = Word::parse(&head) else {
        wrong_protocol::log(service, head, remote);
        return (0, BatchEndReason::Refused);
    };
    // A word that is not whitelisted is rejected without waiting for its argument.
    let is_allowed = service.settings.allows_word(word, remote.ip());
    let end = head.len() + if is_allowed { word.argument_size() } else { 0 };
    match bytes.get(head.len()..end) {
        Some(argument) => (end, BatchEndReason::FourLetterWord(word, argument.to_vec())),
        None => (0, BatchEndReason::Incomplete(end)),
    }
}

/// The watch table and the worker's counters. The table is locked only when a request needs it,
/// because all workers share it. The counters are locked up front, because their lock is contended
/// only while metrics are being merged.
struct LazyWatchTableLock<'a> {
    shared: &'a TreeAndConnections,
    guard: Option<MutexGuard<'a, WatchTable>>,
    counters: MutexGuard<'a, ThreadCounters>,
}

impl WatchTableAccess for LazyWatchTableLock<'_> {
    fn watches(&mut self) -> &mut WatchTable {
        self.guard.get_or_insert_with(|| lock(&self.shared.watches))
    }

    fn metrics(&mut self) -> &mut Metrics {
        &mut self.counters.metrics
    }
}

/// The maximum number of frames per batch. The tree stays locked for the whole batch, and during
/// that time the member cannot apply the next write.
const FRAMES_MAX: usize = 128;
/// A write of at most this size, with its identities, never waits for other connections' writes.
const SMALL_MAX_BYTES: usize = 4096;
/// A connection may pipeline this much even if its share is smaller. `globalOutstandingLimit`
/// bounds the sum.
const PIPELINED_MIN_BYTES: usize = 16 << 10;
/// Offset in a connect request, after the protocol version.
const LAST_ZXID_AT: usize = 4;
/// Offset in a connect request, after the protocol version, the last zxid and the timeout.
const SESSION_ID_AT: usize = 16;
