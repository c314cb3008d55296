//! Splits received bytes into frames and feeds them to the connection's core, one batch per
//! acquisition of the tree lock.

use super::{ConnectionTask, Turn};
use crate::counters::Counters;
use crate::hub::Hub;
use crate::service::Service;
use crate::sync::lock;
use crate::top::Pacing;
use base::{SessionId, Zxid};
use four_letter_words::{TELNET_INTERRUPT, Word};
use keeper::{Connection, Desk, Frame, Frames, Submissions, WatchSource, Watches};
use metrics::Metrics;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::MutexGuard;

thread_local! {
    static SUBMISSIONS: RefCell<Submissions> = RefCell::default();
}

/// Why a batch of frames ended.
enum BatchEnd {
    /// The next frame is incomplete: the input must reach this many bytes.
    Incomplete(usize),
    /// The connection accepts no more frames for now, or the batch is full.
    Paused,
    /// A four-letter word with its argument.
    Word(Word, Vec<u8>),
    /// The bytes are not ZooKeeper's protocol, or exceed a limit.
    Refused,
}

impl ConnectionTask {
    /// Feeds the connection the bytes left over from an earlier read. If there are none, feeds it
    /// the newly read bytes in `fresh`.
    pub(super) fn feed(&mut self, fresh: &[u8]) -> Turn {
        let mut input = std::mem::take(&mut self.input);
        let bytes = if input.is_empty() { fresh } else { &input };
        let (consumed, cut) = SUBMISSIONS.with_borrow_mut(|to| {
            to.clear(); // a panic may have left submissions behind
            self.cut(bytes, to)
        });
        if input.is_empty() {
            self.input = fresh[consumed..].to_vec();
        } else if consumed < input.len() {
            input.drain(..consumed);
            self.input = input;
        }
        (self.needed, self.has_backlog) = (0, false);
        match cut {
            BatchEnd::Incomplete(needed) => self.needed = needed,
            BatchEnd::Paused => self.has_backlog = !self.input.is_empty(),
            BatchEnd::Word(word, argument) => self.answer(word, argument),
            BatchEnd::Refused => return Turn::End,
        }
        Turn::Again
    }

    fn cut(&mut self, bytes: &[u8], submissions: &mut Submissions) -> (usize, BatchEnd) {
        // Borrowed, not cloned: a clone would modify a reference count that all workers share, and
        // its cache line would bounce between their cores.
        let ConnectionTask { service, worker, entry, frames, remote, large, penalty, .. } = self;
        let tree = service.hub.tree();
        let mut state = entry.lock();
        let counters = lock(&worker.counters);
        let mut watches = LazyWatches { hub: &service.hub, guard: None, counters };
        let mut desk = Desk {
            now: service.clock.now(),
            config: &service.settings.keeper,
            tree: &tree,
            watches: &mut watches,
            submissions,
        };
        state.connection.resume(&mut desk);
        let pacing = (service.rate_limits.version() != 0).then_some(&mut self.pacing);
        let mut cutter = FrameSplitter { service, frames, remote: *remote, large, pacing };
        let (consumed, cut) = cutter.cut_frames(bytes, &mut state.connection, &mut desk);
        let is_measuring = service.accounting.is_measuring(desk.now);
        let LazyWatches { guard, mut counters, .. } = watches;
        drop(guard);
        let tally = state.connection.take_tally();
        counters.connection_did(&tally);
        counters.metrics.counters.bytes_received_count += consumed as u64;
        drop(counters);
        state.traffic.requests += tally.received;
        state.traffic.bytes += consumed as u64;
        if is_measuring {
            lock(&worker.samples).take(&bytes[..consumed], &tree);
        }
        if let Some(reason) = state.connection.take_refusal() {
            tracing::warn!(%remote, reason, "a client failed to authenticate");
            penalty.begin();
        }
        // Submit while the connection is still locked, so that its requests stay in order.
        if !submissions.is_empty() {
            service.inbox.submit(submissions);
            worker.kick.notify_one();
        }
        (consumed, cut)
    }
}

/// The fields of a connection task that frame splitting needs while the other fields are borrowed.
struct FrameSplitter<'a> {
    service: &'a Service,
    frames: &'a mut Frames,
    remote: SocketAddr,
    large: &'a mut u64,
    /// `None` while the server has no rate limits.
    pacing: Option<&'a mut Pacing>,
}

impl FrameSplitter<'_> {
    fn cut_frames(
        &mut self,
        bytes: &[u8],
        connection: &mut Connection,
        desk: &mut Desk<'_>,
    ) -> (usize, BatchEnd) {
        let mut at = 0;
        for _ in 0..FRAMES_MAX {
            if !connection.wants_more() {
                return (at, BatchEnd::Paused);
            }
            match self.frames.next(&bytes[at..], is_word) {
                Ok(Frame::Incomplete { needed }) => return (at, BatchEnd::Incomplete(needed)),
                Ok(Frame::Word(head)) => {
                    return word(head, bytes, &self.service.settings.whitelist);
                }
                Ok(Frame::Payload(range)) => {
                    let frame = &bytes[at + range.start..at + range.end];
                    if let Some(pacing) = &mut self.pacing
                        && !pacing.admit(self.service, connection, frame, desk.now)
                    {
                        return (at, BatchEnd::Paused);
                    }
                    if !self.admit(frame, connection, desk) {
                        return (at, BatchEnd::Refused);
                    }
                    connection.receive(frame, desk);
                    at += range.end;
                }
                Err(error) => {
                    tracing::debug!(
                        remote = %self.remote, length = error.length,
                        "closing a connection: invalid frame length"
                    );
                    return (at, BatchEnd::Refused);
                }
            }
        }
        (at, BatchEnd::Paused)
    }

    /// Whether the limits admit a frame.
    fn admit(&mut self, frame: &[u8], connection: &Connection, desk: &mut Desk<'_>) -> bool {
        let limits = &self.service.limits;
        let counters = &mut desk.watches.metrics().counters;
        if connection.is_fresh() {
            if self.service.mode().is_none() {
                counters.cnxn_closed_without_zk_server_running += 1;
                tracing::debug!(
                    remote = %self.remote,
                    "closing a connection: there is no leader, or the leader does not accept \
                     clients"
                );
                return false;
            }
            counters.connection_request_count += 1;
            let admitted = limits.admit_session(desk.now, self.tokens(frame));
            counters.connection_drop_count += u64::from(!admitted);
            let goes_on = !self.is_future(frame, desk.tree.last_zxid()) && admitted;
            let renews = long_at(frame, SESSION_ID_AT) != 0;
            counters.connection_revalidate_count += u64::from(goes_on && renews);
            return admitted;
        }
        match limits.admit_large(frame.len()) {
            Ok(size) => {
                *self.large += size;
                true
            }
            Err(()) => {
                counters.large_requests_rejected += 1;
                tracing::warn!(
                    remote = %self.remote, size = frame.len(),
                    "closing a connection: large requests use too much memory"
                );
                false
            }
        }
    }

    /// Checks whether the client has seen a later zxid than this server, and logs it if so. Such a
    /// connection is closed without a reply, so that the client tries another server.
    fn is_future(&self, frame: &[u8], last: Zxid) -> bool {
        let seen = Zxid(long_at(frame, LAST_ZXID_AT));
        if seen > last {
            let session = SessionId(long_at(frame, SESSION_ID_AT));
            tracing::info!(
                "Refusing session({session}) request for client /{} as it has seen zxid {seen} \
                 our last zxid is {last} client must try another server",
                self.remote
            );
        }
        seen > last
    }

    /// The cost of a connect request in connection throttle tokens.
    fn tokens(&self, frame: &[u8]) -> u32 {
        let throttle = &self.service.settings.config.limits.connection_throttle;
        match (throttle.weights, long_at(frame, SESSION_ID_AT) != 0) {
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
fn long_at(frame: &[u8], at: usize) -> i64 {
    let bytes = frame.get(at..).and_then(|rest| rest.first_chunk::<8>());
    bytes.map_or(0, |bytes| i64::from_be_bytes(*bytes))
}

fn is_word(head: [u8; 4]) -> bool {
    head == TELNET_INTERRUPT || Word::parse(&head).is_some()
}

fn word(
    head: [u8; 4],
    bytes: &[u8],
    whitelist: &four_letter_words::Whitelist,
) -> (usize, BatchEnd) {
    let Some(word) = Word::parse(&head) else { return (0, BatchEnd::Refused) };
    // A word that is not whitelisted is rejected without waiting for its argument.
    let end = head.len() + if whitelist.allows(word) { word.argument_size() } else { 0 };
    match bytes.get(head.len()..end) {
        Some(argument) => (end, BatchEnd::Word(word, argument.to_vec())),
        None => (0, BatchEnd::Incomplete(end)),
    }
}

/// The watch table and the worker's counters. The table is locked only when a request needs it,
/// because all workers share it. The counters are locked up front, because their lock is contended
/// only while metrics are being merged.
struct LazyWatches<'a> {
    hub: &'a Hub,
    guard: Option<MutexGuard<'a, Watches>>,
    counters: MutexGuard<'a, Counters>,
}

impl WatchSource for LazyWatches<'_> {
    fn watches(&mut self) -> &mut Watches {
        self.guard.get_or_insert_with(|| lock(&self.hub.watches))
    }

    fn metrics(&mut self) -> &mut Metrics {
        &mut self.counters.metrics
    }
}

/// The maximum number of frames per batch. The tree stays locked for the whole batch, and during
/// that time the member cannot apply the next write.
const FRAMES_MAX: usize = 128;
/// Offset in a connect request, after the protocol version.
const LAST_ZXID_AT: usize = 4;
/// Offset in a connect request, after the protocol version, the last zxid and the timeout.
const SESSION_ID_AT: usize = 16;
