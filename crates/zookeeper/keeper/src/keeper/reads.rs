//! Linearizable reads: each waits until this member has applied every write that was acknowledged
//! to any client before the read arrived.
//!
//! The position of the last such write is the read index. The primary's engine determines it in a
//! round trip to a quorum, called a round. It does so both for the primary's own clients and for
//! replicas. All reads that arrive while a round is in flight share the next round.
//!
//! A replica asks for the read index by forwarding a dummy request, which belongs to no session and
//! always fails. A Quorate primary recognizes the request by a special authentication identity, and
//! responds with the read index. A ZooKeeper primary instead commits an error transaction. That
//! works too, because the transaction follows all previously acknowledged writes.
//!
//! Invariant: a read is released by a round that began after the read arrived.

use super::ConnectionAction;
use base::{ConnectionId, NodeId, Zxid};
use bytes::Bytes;
use jute::Encode;
use std::collections::VecDeque;
use wire::quorum::{AuthIds, ForwardedRequest, PacketKind, put_packet_with_data, put_request};
use wire::{AuthId, CheckVersionRequest, OpCode};

/// The connections that have waiting linearizable reads. A connection can appear more than once.
#[derive(Debug, Default)]
pub(super) struct LinearizableReadQueue {
    /// Waiting for the next read index request to start.
    next: Vec<ConnectionId>,
    /// Waiting for the response to the read index request in flight.
    in_flight: Option<Vec<ConnectionId>>,
    /// Waiting until this zxid is applied.
    answered: VecDeque<(Zxid, Vec<ConnectionId>)>,
}

impl LinearizableReadQueue {
    /// Queues a read of this connection.
    pub(super) fn enqueue(&mut self, connection: ConnectionId) {
        self.next.push(connection);
    }

    /// Starts a round if reads are waiting and none is in flight. Returns whether it started one.
    pub(super) fn begin_round(&mut self) -> bool {
        let begins = self.in_flight.is_none() && !self.next.is_empty();
        if begins {
            self.in_flight = Some(std::mem::take(&mut self.next));
        }
        begins
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Completes the round in flight: its reads must see everything up to this zxid.
    pub(super) fn complete_round(&mut self, at_least: Zxid) {
        self.answered.extend(self.in_flight.take().map(|reads| (at_least, reads)));
    }

    /// Whether any reads are ready to run.
    pub(super) fn is_ready(&self, applied: Zxid) -> bool {
        self.answered.front().is_some_and(|(at_least, _)| *at_least <= applied)
    }

    /// Releases the reads that are ready.
    pub(super) fn release_ready(&mut self, applied: Zxid, action: &mut Vec<ConnectionAction>) {
        while let Some((_, reads)) = self.answered.pop_front_if(|(at, _)| *at <= applied) {
            action.extend(
                reads.into_iter().map(|connection| ConnectionAction::Confirmed { connection }),
            );
        }
    }
}

/// A replica's read index request. The response is matched to the request by `session_id` and
/// `number`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReadIndexRequest {
    /// The session id in the request. No real session has this id. It is unique to this member and
    /// its current role.
    pub(super) session_id: i64,
    /// The sequence number of the request, counted since this member entered its current role.
    pub(super) number: i32,
}

impl ReadIndexRequest {
    /// Appends this request to the messages for the primary.
    pub(super) fn put(self, messages: &mut Vec<u8>) {
        let mut body = Vec::new();
        // No znode has this path, and it is invalid in any request.
        CheckVersionRequest { path: "".into(), version: 0 }.encode(&mut body);
        let ReadIndexRequest { session_id, number } = self;
        let op = OpCode::Check.number();
        let request = ForwardedRequest { session_id, cxid: number, op, body: &body };
        put_request(messages, &request, Some(&[AuthId::new(MARKER_SCHEME, MARKER_ID)]));
    }

    /// Recognizes a forwarded request as a read index request. Clients cannot forge one, because no
    /// authentication scheme gives them the required identity.
    pub(super) fn from_forwarded(
        request: &ForwardedRequest<'_>,
        ids: Option<&AuthIds<'_>>,
    ) -> Option<ReadIndexRequest> {
        let mut ids = ids?.iter();
        let is_id =
            ids.next().is_some_and(|(scheme, id)| scheme == MARKER_SCHEME && id == MARKER_ID);
        let is_question = is_id && ids.next().is_none() && request.op == OpCode::Check.number();
        is_question
            .then_some(ReadIndexRequest { session_id: request.session_id, number: request.cxid })
    }

    /// Whether `node` made this request itself, rather than relaying it for an observer. The
    /// session id begins with the requesting member's id.
    pub(super) fn is_from_node(self, node: NodeId) -> bool {
        self.session_id.to_be_bytes()[0] == node.0.to_le_bytes()[0]
    }

    /// The primary's response: the reads must see everything up to this zxid.
    pub(super) fn encode_response(self, at_least: Zxid) -> Bytes {
        let mut message = Vec::new();
        put_packet_with_data(&mut message, PacketKind::Request, at_least.0, |out| {
            let ReadIndexRequest { session_id, number } = self;
            let op = OpCode::Check.number();
            ForwardedRequest { session_id, cxid: number, op, body: &[] }.encode(out);
        });
        Bytes::from(message)
    }

    /// Whether `session_id` and `number` identify this request.
    pub(super) fn is_answered_by(self, session_id: i64, number: i32) -> bool {
        self == ReadIndexRequest { session_id, number }
    }
}

/// The scheme of the identity that marks a read index request.
const MARKER_SCHEME: &str = "quorate";
const MARKER_ID: &str = "read-index";
