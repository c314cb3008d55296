//! The requests that connections pass to the member: in order, with their bodies in one buffer.
//!
//! Many connections add requests to a batch, and the member takes the batch as a whole. The batch's
//! two vectors are reused, so a request costs one copy of its body and no allocation.

use crate::AccessMode;
use crate::connection::limits::encoded_ids_size;
use crate::prepare::pending_memory;
use base::{ConnectionId, SessionId, Time};
use std::ops::Range;
use std::sync::Arc;
use wire::{AuthId, OpCode, PASSWORD_SIZE};

/// The identities that a connection had when the request arrived.
pub type ClientIdentities = Arc<Vec<AuthId>>;

/// A request that a connection cannot answer from the tree, and hands to the keeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubmissionKind {
    /// Add a write of the session to the total order. The `OpCode` is the type of the write.
    Write(OpCode),
    /// Open a session.
    Open {
        /// The negotiated session timeout, in ms.
        timeout_ms: i32,
        /// The minimum access that the client accepts. Some clients accept a read-only server.
        access: AccessMode,
    },
    /// Resume the session that the client names.
    Renew {
        /// The negotiated session timeout, in ms.
        timeout_ms: i32,
        /// The minimum access that the client accepts. Some clients accept a read-only server.
        access: AccessMode,
        /// The password that the client sent.
        password: Option<[u8; PASSWORD_SIZE]>,
    },
    /// Get a read index for the connection's linearizable reads. The response goes to
    /// [`crate::Connection::complete_read_round`].
    ReadIndex,
    /// Record that the connection has closed. The session may resume on another connection.
    Detach {
        /// When the client was last active. Its session timeout counts from then.
        last_heard: Time,
    },
}

/// One request of a connection to the member.
#[derive(Clone, Debug)]
pub struct SubmittedRequest {
    /// The connection that gets the reply.
    pub connection: ConnectionId,
    /// The session that makes the request.
    pub session: SessionId,
    /// The client's number for the request.
    pub xid: i32,
    /// The request itself.
    pub ask: SubmissionKind,
    /// The client's identities, for ACL checks.
    pub ids: ClientIdentities,
    /// When the request arrived. Its latency counts from then.
    pub arrived: Time,
    /// The position of its body in the buffer.
    body: Range<usize>,
}

/// Requests in the order in which they are to be prepared.
#[derive(Debug, Default)]
pub struct SubmissionQueue {
    items: Vec<SubmittedRequest>,
    bodies: Vec<u8>,
    /// What the writes need in flight beyond their bodies.
    pending_memory: usize,
}

impl SubmissionQueue {
    /// Whether there are no requests.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The number of requests.
    #[must_use]
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// The number of writes, and their total size with the identities that each of them carries and
    /// the memory for their changes.
    #[must_use]
    pub fn write_totals(&self) -> (usize, usize) {
        let writes = self.items.iter().filter(|item| matches!(item.ask, SubmissionKind::Write(_)));
        writes.fold((0, self.bodies.len() + self.pending_memory), |(count, bytes), item| {
            // Most clients have only their address, whose size does not matter.
            (count + 1, bytes + if item.ids.len() > 1 { encoded_ids_size(&item.ids) } else { 0 })
        })
    }

    /// The requests with their bodies.
    pub fn iter(&self) -> impl Iterator<Item = (&SubmittedRequest, &[u8])> {
        self.items.iter().map(|item| (item, &self.bodies[item.body.clone()]))
    }

    /// Drops all requests. The memory is kept, unless a burst has made it large.
    pub fn clear(&mut self) {
        self.items.clear();
        self.bodies.clear();
        self.pending_memory = 0;
        self.bodies.shrink_to(BODIES_KEPT_MAX);
        self.items.shrink_to(ITEMS_KEPT_MAX);
    }

    /// Adds a write with its body.
    pub fn push_write(&mut self, from: SubmissionOrigin<'_>, op: OpCode, body: &[u8]) {
        let start = self.bodies.len();
        self.bodies.extend_from_slice(body);
        self.push(from, SubmissionKind::Write(op), start..self.bodies.len());
    }

    /// Counts the memory that a write needs in flight beyond its body, and returns it.
    #[inline]
    pub(crate) fn count_pending_memory(&mut self, op: OpCode, body: &[u8]) -> usize {
        let memory = pending_memory(op, body);
        self.pending_memory += memory;
        memory
    }

    /// Adds a request without a body.
    pub fn push_without_body(
        &mut self,
        from: SubmissionOrigin<'_>,
        submission_kind: SubmissionKind,
    ) {
        let end = self.bodies.len();
        self.push(from, submission_kind, end..end);
    }

    /// Whether the last request is this connection's [`SubmissionKind::ReadIndex`].
    pub(crate) fn ends_with_read_index(&self, connection: ConnectionId) -> bool {
        self.items.last().is_some_and(|last| {
            last.connection == connection && last.ask == SubmissionKind::ReadIndex
        })
    }

    /// Moves all requests of `other` to the end of this batch.
    pub fn append(&mut self, other: &mut SubmissionQueue) {
        let shift = self.bodies.len();
        self.bodies.append(&mut other.bodies);
        self.pending_memory += std::mem::take(&mut other.pending_memory);
        self.items.extend(other.items.drain(..).map(|mut item| {
            item.body = item.body.start + shift..item.body.end + shift;
            item
        }));
    }

    fn push(
        &mut self,
        from: SubmissionOrigin<'_>,
        submission_kind: SubmissionKind,
        body: Range<usize>,
    ) {
        self.items.push(SubmittedRequest {
            connection: from.connection,
            session: from.session,
            xid: from.xid,
            ask: submission_kind,
            ids: Arc::clone(from.ids),
            arrived: from.arrived,
            body,
        });
    }
}

/// The connection and the client of a request.
#[derive(Clone, Copy, Debug)]
pub struct SubmissionOrigin<'a> {
    /// The connection that gets the reply.
    pub connection: ConnectionId,
    /// The session that makes the request.
    pub session: SessionId,
    /// The client's number for the request.
    pub xid: i32,
    /// The client's identities.
    pub ids: &'a ClientIdentities,
    /// When the request arrived. Its latency counts from then.
    pub arrived: Time,
}

/// The capacity of the body buffer that an empty batch keeps, in bytes: the size of a few full
/// socket buffers.
const BODIES_KEPT_MAX: usize = 1 << 20;
/// The number of requests for which an empty batch keeps capacity.
const ITEMS_KEPT_MAX: usize = 1 << 12;
