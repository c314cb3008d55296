//! The gate keeps a session's requests in order, although the connection handles reads and the
//! member handles writes.
//!
//! Writes go to the member immediately, even if earlier reads are waiting, so that the writes of a
//! pipelining client share a batch. A read between two writes runs after the first write is applied
//! and before the second. There is one exception to submitting writes immediately: while a
//! linearizable read waits for its read index, later writes are held back. Otherwise those writes
//! could be applied before the read runs.
//!
//! The bodies of waiting requests share one buffer, so a waiting request needs no allocation.

use super::backpressure::{AWAITED_BYTES_MAX, LARGE_REPLY_BYTES, estimate_result_size};
use super::{Connection, ConnectionContext, ConnectionLimitKind, OUTBOX_PAUSE_BYTES, TURN_WORK};
use crate::submission::{ClientIdentities, SubmissionKind, SubmissionOrigin};
use base::Time;
use jute::Reader;
use std::collections::VecDeque;
use tree::Tree;
use wire::OpCode;

/// The requests of one connection that are not answered yet, oldest first.
///
/// ```text
/// client sends    write 1    read 2    write 3    read 4
/// waiting         submitted  read      submitted  read
///                 ^ when write 1 is applied, read 2 runs; then write 3 is applied, and read 4 runs
/// ```
#[derive(Debug, Default)]
pub(super) struct OrderedRequestQueue {
    waiting: VecDeque<WaitingRequest>,
    /// The bodies of waiting requests, concatenated.
    bodies: Vec<u8>,
    /// The total number of bytes removed from the front of `bodies`. Positions count from the first
    /// byte ever stored.
    bodies_start: usize,
    /// The number of writes submitted to the member and not yet answered.
    submitted_writes: usize,
    /// The total size of those writes, each with its identities.
    pub(super) in_flight_bytes: usize,
    /// The size of the largest write since the gate was last empty.
    write_size_max: usize,
    /// The memory of earlier sets of identities that waiting requests may still refer to.
    retained_bytes: usize,
    /// Whether the oldest request is a read that waits for [`Connection::resume`]. No write is in
    /// flight then, and none may be submitted, because it could be applied before the read.
    pub(super) is_paused: bool,
    /// Whether that read is paused because the host has no room for its reply.
    pub(super) awaits_room: bool,
    /// See [`Connection::awaited_reply_bytes`].
    pub(super) awaited_bytes: u32,
    /// The total weight of the waiting reads, which reflects the possible size of their replies.
    reads_weight: usize,
    /// The number of writes held here and not yet submitted to the member.
    held_writes: usize,
    /// The number of read index rounds that this connection has requested for linearizable reads.
    read_rounds_requested: u64,
    /// The number of those rounds that have completed.
    read_rounds_completed: u64,
}

#[derive(Debug)]
pub(super) struct WaitingRequest {
    pub(super) op: OpCode,
    pub(super) xid: i32,
    pub(super) arrived: Time,
    kind: WaitingRequestKind,
    body: std::ops::Range<usize>,
}

#[derive(Debug)]
enum WaitingRequestKind {
    /// A write that was submitted to the member, with its share of `in_flight_bytes`.
    Submitted { size: usize },
    /// A read. It runs once it is the oldest request and the read index round numbered `round` has
    /// completed. A `round` of 0 means that the read needs no read index.
    Read { ids: ClientIdentities, round: u64, weight: u8 },
    /// A write that is not submitted yet. Either too many earlier reads are waiting, or an earlier
    /// read is waiting for a read index.
    Held(ClientIdentities),
}

impl OrderedRequestQueue {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_paused
            || self.waiting.len() >= WAITING_MAX
            || self.bodies.len() + self.retained_bytes >= BODIES_MAX_BYTES
    }

    /// The memory of the waiting requests.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bodies.capacity()
            + self.retained_bytes
            + self.waiting.len() * size_of::<WaitingRequest>()
    }

    /// Counts the memory of identities that the connection replaces, if requests are waiting.
    pub(super) fn count_replaced_ids(&mut self, bytes: usize) {
        if !self.is_empty() {
            self.retained_bytes += bytes;
        }
    }

    /// Whether a write may be submitted to the member although earlier reads are waiting.
    pub(super) fn can_submit_write(&self) -> bool {
        self.held_writes == 0
            && self.reads_weight <= READS_AHEAD_MAX
            && self.read_rounds_completed == self.read_rounds_requested
    }

    /// Records a write that was submitted to the member.
    fn record_submitted(&mut self, op: OpCode, xid: i32, arrived: Time, size: usize) {
        let kind = self.count_submitted(size);
        let at = self.bodies_start + self.bodies.len();
        self.waiting.push_back(WaitingRequest { op, xid, arrived, kind, body: at..at });
    }

    fn count_submitted(&mut self, size: usize) -> WaitingRequestKind {
        self.submitted_writes += 1;
        self.in_flight_bytes += size;
        WaitingRequestKind::Submitted { size }
    }

    /// Removes the oldest request so that it can be answered; `None` unless it is a submitted
    /// write.
    pub(super) fn pop_submitted(&mut self) -> Option<WaitingRequest> {
        let WaitingRequestKind::Submitted { size } = self.waiting.front()?.kind else {
            return None;
        };
        self.in_flight_bytes -= size;
        self.submitted_writes -= 1;
        let answered = self.waiting.pop_front();
        self.release_buffers();
        answered
    }

    fn enqueue(
        &mut self,
        op: OpCode,
        xid: i32,
        arrived: Time,
        kind: WaitingRequestKind,
        body: &[u8],
    ) {
        match kind {
            WaitingRequestKind::Read { weight, .. } => self.reads_weight += usize::from(weight),
            WaitingRequestKind::Held(_) => self.held_writes += 1,
            WaitingRequestKind::Submitted { .. } => {}
        }
        let start = self.bodies_start + self.bodies.len();
        self.bodies.extend_from_slice(body);
        let body = start..start + body.len();
        self.waiting.push_back(WaitingRequest { op, xid, arrived, kind, body });
    }

    /// Releases buffer space. If no request is waiting, the whole buffer is cleared. Otherwise the
    /// unused bytes before the oldest request are removed once they exceed half of the buffer.
    fn release_buffers(&mut self) {
        match self.waiting.front() {
            None => {
                self.bodies_start += self.bodies.len();
                self.bodies.clear();
                self.bodies.shrink_to(BODIES_KEPT_BYTES);
                (self.write_size_max, self.retained_bytes) = (0, 0);
                if self.waiting.capacity() > WAITING_KEPT {
                    self.waiting.shrink_to(WAITING_KEPT);
                }
            }
            Some(front) => {
                let passed = front.body.start - self.bodies_start;
                if passed > BODIES_KEPT_BYTES && passed > self.bodies.len() / 2 {
                    self.bodies.drain(..passed);
                    self.bodies_start += passed;
                }
            }
        }
    }

    /// How much a read counts towards [`READS_AHEAD_MAX`], by the size that its reply is expected
    /// to have.
    #[inline]
    fn read_weight(&self, op: OpCode, body: &[u8], tree: &Tree, shares_buffers: bool) -> u8 {
        use OpCode::{
            GetChildren, GetChildren2, GetEphemerals, MultiRead, SetWatches, SetWatches2,
        };
        let result = || {
            let path = Reader::new(body).string().ok().flatten();
            path.map_or(0, |path| estimate_result_size(op, &path, tree))
        };
        let size = if op == OpCode::GetData {
            // An earlier write of this session may be about to replace the data.
            let stored = if tree.has_large_nodes() { result() } else { 0 };
            stored.max(self.write_size_max)
        } else if matches!(op, GetChildren | GetChildren2) {
            result()
        } else if matches!(op, MultiRead | GetEphemerals | SetWatches | SetWatches2) {
            usize::MAX
        } else {
            0
        };
        if size >= LARGE_REPLY_BYTES && shares_buffers {
            return u8::MAX;
        }
        u8::try_from(1 + size / BYTES_PER_WEIGHT).unwrap_or(u8::MAX)
    }
}

impl Connection {
    /// Queues a read that has to wait.
    pub(super) fn queue_read(
        &mut self,
        op: OpCode,
        xid: i32,
        body: &[u8],
        context: &ConnectionContext<'_>,
    ) {
        let weight = self.request_queue.read_weight(op, body, context.tree, self.shares_buffers);
        let kind =
            WaitingRequestKind::Read { ids: ClientIdentities::clone(&self.ids), round: 0, weight };
        self.request_queue.enqueue(op, xid, context.now, kind, body);
    }

    /// Queues a linearizable read and requests a read index from the member. Until the member has
    /// picked up that request, later reads share it.
    pub(super) fn queue_linearizable_read(
        &mut self,
        op: OpCode,
        xid: i32,
        body: &[u8],
        context: &mut ConnectionContext<'_>,
    ) {
        if !context.submissions.ends_with_read_index(self.id) {
            self.request_queue.read_rounds_requested += 1;
            let (connection, session, ids) = (self.id, self.session, &self.ids);
            let origin = SubmissionOrigin { connection, session, xid, ids, arrived: context.now };
            context.submissions.push_without_body(origin, SubmissionKind::ReadIndex);
        }
        let weight = self.request_queue.read_weight(op, body, context.tree, self.shares_buffers);
        let kind = WaitingRequestKind::Read {
            ids: ClientIdentities::clone(&self.ids),
            round: self.request_queue.read_rounds_requested,
            weight,
        };
        self.request_queue.enqueue(op, xid, context.now, kind, body);
    }

    /// Handles the member's response to the oldest [`SubmissionKind::ReadIndex`]. The tree now
    /// contains every write that the reads waiting for this response must see.
    pub fn complete_read_round(&mut self, context: &mut ConnectionContext<'_>) {
        self.request_queue.read_rounds_completed = self
            .request_queue
            .read_rounds_requested
            .min(self.request_queue.read_rounds_completed + 1);
        self.drain_request_queue(context);
    }

    /// Submits a write to the member, or holds it here if it must not overtake the earlier reads.
    pub(super) fn submit_or_hold_write(
        &mut self,
        op: OpCode,
        xid: i32,
        body: &[u8],
        context: &mut ConnectionContext<'_>,
    ) {
        self.request_queue.write_size_max = self.request_queue.write_size_max.max(body.len());
        if self.request_queue.can_submit_write() {
            let size = body.len()
                + self.identity_bytes
                + context.submissions.count_pending_memory(op, body);
            self.request_queue.record_submitted(op, xid, context.now, size);
            let ids = &self.ids;
            let (connection, session, arrived) = (self.id, self.session, context.now);
            let origin = SubmissionOrigin { connection, session, xid, ids, arrived };
            context.submissions.push_write(origin, op, body);
        } else {
            let kind = WaitingRequestKind::Held(ClientIdentities::clone(&self.ids));
            self.request_queue.enqueue(op, xid, context.now, kind, body);
        }
    }

    /// Runs the reads at the front of the queue, and submits the writes that were waiting for those
    /// reads.
    ///
    /// If a later write was already submitted, the reads must run now, because that write may be
    /// applied next. If no later write was submitted, the reads are paused when the client is not
    /// consuming its replies, when they have used up a turn, or when the host has no room.
    pub(super) fn drain_request_queue(&mut self, context: &mut ConnectionContext<'_>) {
        (self.request_queue.is_paused, self.request_queue.awaits_room) = (false, false);
        let work_before = self.work;
        while let Some(front) = self.request_queue.waiting.front() {
            let work = self.work - work_before;
            match front.kind {
                WaitingRequestKind::Submitted { .. } => break,
                WaitingRequestKind::Read { round, .. }
                    if round > self.request_queue.read_rounds_completed =>
                {
                    break;
                }
                WaitingRequestKind::Read { .. } if self.request_queue.submitted_writes == 0 => {
                    if work >= TURN_WORK || self.outbox.len() >= OUTBOX_PAUSE_BYTES {
                        self.request_queue.is_paused = true;
                        break;
                    }
                    if self.is_short_of_room && self.pause_for_reply_space(context.tree) {
                        break;
                    }
                }
                // The replies are far larger than their weights predicted, and cannot be delayed.
                WaitingRequestKind::Read { .. }
                    if work.max(self.outbox.len() as u64) > self.limits.output_bytes as u64 =>
                {
                    return self.abort(ConnectionLimitKind::Output);
                }
                WaitingRequestKind::Read { .. } | WaitingRequestKind::Held(_) => {}
            }
            let Some(waiting) = self.request_queue.waiting.pop_front() else { break };
            // The buffer is moved out while the connection processes one of the bodies.
            let bodies = std::mem::take(&mut self.request_queue.bodies);
            let start = self.request_queue.bodies_start;
            let body = &bodies[waiting.body.start - start..waiting.body.end - start];
            self.run_waiting_request(&waiting, body, context);
            if self.is_closed() {
                return;
            }
            self.request_queue.bodies = bodies;
            self.request_queue.release_buffers();
            if self.outbox.len() >= LARGE_REPLY_BYTES && self.request_queue.submitted_writes == 0 {
                self.record_large_output();
            }
        }
    }

    /// Pauses the oldest request, which is a read, if it lacks room. Returns whether it did.
    #[cold]
    fn pause_for_reply_space(&mut self, tree: &Tree) -> bool {
        let Some(WaitingRequest { op, body, .. }) = self.request_queue.waiting.front() else {
            return false;
        };
        let start = self.request_queue.bodies_start;
        let body = &self.request_queue.bodies[body.start - start..body.end - start];
        let size =
            self.estimate_reply_size(*op, body, tree, AWAITED_BYTES_MAX).min(AWAITED_BYTES_MAX);
        let is_large = size >= LARGE_REPLY_BYTES;
        (self.request_queue.awaits_room, self.request_queue.awaited_bytes) =
            (is_large, size as u32);
        self.request_queue.is_paused = is_large || self.outbox.len() >= LARGE_REPLY_BYTES;
        self.request_queue.is_paused
    }

    fn run_waiting_request(
        &mut self,
        waiting: &WaitingRequest,
        body: &[u8],
        context: &mut ConnectionContext<'_>,
    ) {
        match &waiting.kind {
            WaitingRequestKind::Read { ids, weight, .. } => {
                self.request_queue.reads_weight -= usize::from(*weight);
                self.serve_read(waiting.op, waiting.xid, body, ids, waiting.arrived, context);
            }
            WaitingRequestKind::Held(ids) => {
                self.request_queue.held_writes -= 1;
                let changes = context.submissions.count_pending_memory(waiting.op, body);
                let kind =
                    self.request_queue.count_submitted(body.len() + self.identity_bytes + changes);
                let at = waiting.body.end;
                self.request_queue.waiting.push_front(WaitingRequest {
                    op: waiting.op,
                    xid: waiting.xid,
                    arrived: waiting.arrived,
                    kind,
                    body: at..at,
                });
                let (xid, arrived) = (waiting.xid, waiting.arrived);
                let (connection, session) = (self.id, self.session);
                let origin = SubmissionOrigin { connection, session, xid, ids, arrived };
                context.submissions.push_write(origin, waiting.op, body);
            }
            WaitingRequestKind::Submitted { .. } => {}
        }
    }
}

/// A read weighs 1, and 1 more for each this many bytes of its reply.
const BYTES_PER_WEIGHT: usize = 16 << 10;
/// The number of waiting requests for which an idle connection keeps capacity.
const WAITING_KEPT: usize = 256;
/// The maximum number of waiting requests per connection.
const WAITING_MAX: usize = 2048;
/// When the bodies of waiting requests reach this size, the server stops reading from the
/// connection.
const BODIES_MAX_BYTES: usize = 4 << 20;
/// The buffer capacity that an idle connection keeps for bodies.
const BODIES_KEPT_BYTES: usize = 4096;
/// A write is submitted ahead of waiting reads of at most this weight. That bounds memory: those
/// reads must run before the write is applied, so their replies are buffered even if the client is
/// not reading its socket.
const READS_AHEAD_MAX: usize = 64;
