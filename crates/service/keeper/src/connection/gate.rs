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

use super::{Connection, Desk, OUTBOX_PAUSE_BYTES};
use crate::submission::{Ask, Ids, Origin};
use base::Time;
use std::collections::VecDeque;
use wire::OpCode;

/// The requests of one connection that are not answered yet, oldest first.
///
/// ```text
/// client sends    write 1    read 2    write 3    read 4
/// waiting         submitted  read      submitted  read
///                 ^ when write 1 is applied, read 2 runs; then write 3 is applied, and read 4 runs
/// ```
#[derive(Debug, Default)]
pub(super) struct Gate {
    waiting: VecDeque<Waiting>,
    /// The bodies of waiting requests, concatenated.
    bodies: Vec<u8>,
    /// The total number of bytes removed from the front of `bodies`. Positions count from the first
    /// byte ever stored.
    bodies_start: usize,
    /// The number of writes submitted to the member and not yet answered.
    submitted: usize,
    /// The total weight of the waiting reads, which reflects the possible size of their replies.
    reads_weight: usize,
    /// The number of writes held here and not yet submitted to the member.
    held: usize,
    /// The number of read index rounds that this connection has requested for linearizable reads.
    asked: u64,
    /// The number of those rounds that have completed.
    confirmed: u64,
}

#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) op: OpCode,
    pub(super) xid: i32,
    pub(super) arrived: Time,
    kind: Kind,
    body: std::ops::Range<usize>,
}

#[derive(Debug)]
enum Kind {
    /// A write that was submitted to the member.
    Submitted,
    /// A read. It runs once it is the oldest request and the read index round numbered `round` has
    /// completed. A `round` of 0 means that the read needs no read index.
    Read { ids: Ids, round: u64 },
    /// A write that is not submitted yet. Either too many earlier reads are waiting, or an earlier
    /// read is waiting for a read index.
    Held(Ids),
}

impl Gate {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= WAITING_MAX || self.bodies.len() >= BODIES_MAX_BYTES
    }

    /// Whether a write may be submitted to the member although earlier reads are waiting.
    pub(super) fn is_open_for_writes(&self) -> bool {
        self.held == 0 && self.reads_weight <= READS_AHEAD_MAX && self.confirmed == self.asked
    }

    /// Records a write that was submitted to the member.
    pub(super) fn submitted(&mut self, op: OpCode, xid: i32, arrived: Time) {
        self.submitted += 1;
        let at = self.bodies_start + self.bodies.len();
        self.waiting.push_back(Waiting { op, xid, arrived, kind: Kind::Submitted, body: at..at });
    }

    /// Removes the oldest request so that it can be answered; `None` unless it is a submitted
    /// write.
    pub(super) fn answer(&mut self) -> Option<Waiting> {
        if !matches!(self.waiting.front()?.kind, Kind::Submitted) {
            return None;
        }
        self.submitted -= 1;
        let answered = self.waiting.pop_front();
        self.release();
        answered
    }

    fn keep(&mut self, op: OpCode, xid: i32, arrived: Time, kind: Kind, body: &[u8]) {
        match kind {
            Kind::Read { .. } => self.reads_weight += weight(op),
            Kind::Held(_) => self.held += 1,
            Kind::Submitted => {}
        }
        let start = self.bodies_start + self.bodies.len();
        self.bodies.extend_from_slice(body);
        let body = start..start + body.len();
        self.waiting.push_back(Waiting { op, xid, arrived, kind, body });
    }

    /// Releases buffer space. If no request is waiting, the whole buffer is cleared. Otherwise the
    /// unused bytes before the oldest request are removed once they exceed half of the buffer.
    fn release(&mut self) {
        match self.waiting.front() {
            None => {
                self.bodies_start += self.bodies.len();
                self.bodies.clear();
                self.bodies.shrink_to(BODIES_KEPT_BYTES);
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
}

impl Connection {
    /// Queues a read that has to wait.
    pub(super) fn keep_read(&mut self, op: OpCode, xid: i32, body: &[u8], now: Time) {
        let kind = Kind::Read { ids: Ids::clone(&self.ids), round: 0 };
        self.gate.keep(op, xid, now, kind, body);
    }

    /// Queues a linearizable read and requests a read index from the member. Until the member has
    /// picked up that request, later reads share it.
    pub(super) fn keep_linearizable_read(
        &mut self,
        op: OpCode,
        xid: i32,
        body: &[u8],
        desk: &mut Desk<'_>,
    ) {
        if !desk.submissions.ends_with_read_index(self.id) {
            self.gate.asked += 1;
            let (connection, session, ids) = (self.id, self.session, &self.ids);
            let origin = Origin { connection, session, xid, ids, arrived: desk.now };
            desk.submissions.ask(origin, Ask::ReadIndex);
        }
        let kind = Kind::Read { ids: Ids::clone(&self.ids), round: self.gate.asked };
        self.gate.keep(op, xid, desk.now, kind, body);
    }

    /// Handles the member's response to the oldest [`Ask::ReadIndex`]. The tree now contains every
    /// write that the reads waiting for this response must see.
    pub fn confirmed(&mut self, desk: &mut Desk<'_>) {
        self.gate.confirmed = self.gate.asked.min(self.gate.confirmed + 1);
        self.drain_gate(desk);
    }

    /// Submits a write to the member, or holds it here if it must not overtake the earlier reads.
    pub(super) fn submit(&mut self, op: OpCode, xid: i32, body: &[u8], desk: &mut Desk<'_>) {
        if self.gate.is_open_for_writes() {
            self.gate.submitted(op, xid, desk.now);
            let ids = &self.ids;
            let (connection, session, arrived) = (self.id, self.session, desk.now);
            let origin = Origin { connection, session, xid, ids, arrived };
            desk.submissions.write(origin, op, body);
        } else {
            let kind = Kind::Held(Ids::clone(&self.ids));
            self.gate.keep(op, xid, desk.now, kind, body);
        }
    }

    /// Runs the reads at the front of the queue, and submits the writes that were waiting for those
    /// reads.
    ///
    /// If a later write was already submitted, the reads must run now, because that write may be
    /// applied next. If no later write was submitted, the reads stay paused for as long as the
    /// client is not consuming its replies.
    pub(super) fn drain_gate(&mut self, desk: &mut Desk<'_>) {
        while let Some(front) = self.gate.waiting.front() {
            match front.kind {
                Kind::Submitted => break,
                Kind::Read { round, .. } if round > self.gate.confirmed => break,
                Kind::Read { .. }
                    if self.gate.submitted == 0 && self.outbox.len() >= OUTBOX_PAUSE_BYTES =>
                {
                    break;
                }
                Kind::Read { .. } | Kind::Held(_) => {}
            }
            let Some(waiting) = self.gate.waiting.pop_front() else { break };
            // The buffer is moved out while the connection processes one of the bodies.
            let bodies = std::mem::take(&mut self.gate.bodies);
            let start = self.gate.bodies_start;
            let body = &bodies[waiting.body.start - start..waiting.body.end - start];
            self.pass(&waiting, body, desk);
            if self.gate.bodies_start == start {
                self.gate.bodies = bodies;
            }
            self.gate.release();
        }
    }

    fn pass(&mut self, waiting: &Waiting, body: &[u8], desk: &mut Desk<'_>) {
        match &waiting.kind {
            Kind::Read { ids, .. } => {
                self.gate.reads_weight -= weight(waiting.op);
                self.read(waiting.op, waiting.xid, body, ids, waiting.arrived, desk);
            }
            Kind::Held(ids) => {
                self.gate.held -= 1;
                self.gate.submitted += 1;
                let at = waiting.body.end;
                self.gate.waiting.push_front(Waiting {
                    op: waiting.op,
                    xid: waiting.xid,
                    arrived: waiting.arrived,
                    kind: Kind::Submitted,
                    body: at..at,
                });
                let (xid, arrived) = (waiting.xid, waiting.arrived);
                let (connection, session) = (self.id, self.session);
                let origin = Origin { connection, session, xid, ids, arrived };
                desk.submissions.write(origin, waiting.op, body);
            }
            Kind::Submitted => {}
        }
    }
}

/// How much a read counts towards [`READS_AHEAD_MAX`]. One multiRead can return as much data as
/// many reads.
fn weight(op: OpCode) -> usize {
    if op == OpCode::MultiRead { READS_AHEAD_MAX + 1 } else { 1 }
}

/// The maximum number of waiting requests per connection.
const WAITING_MAX: usize = 2048;
/// When the bodies of waiting requests reach this size, the server stops reading from the
/// connection.
const BODIES_MAX_BYTES: usize = 4 << 20;
/// The buffer capacity that an idle connection keeps for bodies.
const BODIES_KEPT_BYTES: usize = 4096;
/// A write is submitted ahead of at most this many waiting reads. The limit bounds memory: those
/// reads must run before the write is applied, so their replies are buffered even if the client is
/// not reading its socket.
const READS_AHEAD_MAX: usize = 64;
