//! The replica role. A replica forwards its clients' writes to the primary, and replies to the
//! clients when it applies those writes.
//!
//! Messages to the primary stay in order on the link, and so do the resulting transactions. When
//! the link is lost the role ends, and the outcome of forwarded requests is unknown.
//! Source: ZooKeeper's `FollowerRequestProcessor`, `CommitProcessor` and `Learner`.

use super::engine_requests::{EngineRequests, InvalidMessage};
use super::local_sessions::LocalWriteAction;
use super::reads::{LinearizableReadQueue, ReadIndexRequest};
use super::session_activity::SessionActivity;
use super::session_queues::{PendingRequest, SessionRequestQueues};
use super::{ApplyContext, ConnectionAction, KeeperState, ReplyTarget};
use crate::submission::{SubmissionKind, SubmissionQueue, SubmittedRequest};
use base::{ConnectionId, SessionId, Time, Zxid};
use jute::{Decode, Encode, Reader};
use std::collections::VecDeque;
use tree::Tree;
use wire::quorum::{
    ForwardedRequest, Packet, PacketKind, RevalidateReply, RevalidateRequest, put_packet_with_data,
    put_request,
};
use wire::{ErrorCode, OpCode, TxnHeader};

/// The state of a member that is not the leader: its outstanding requests to the primary.
#[derive(Debug, Default)]
pub(super) struct Replica {
    /// The requests that its clients wait for, by session.
    pub(super) queues: SessionRequestQueues,
    /// The sessions whose `sync` requests the primary has not answered yet, in the order in which
    /// the requests were sent.
    syncs: VecDeque<SessionId>,
    /// How many syncs the primary has answered.
    syncs_answered: u64,
    /// Clients that wait for the primary to revalidate their sessions, in the order in which the
    /// requests were sent.
    revalidations: VecDeque<PendingRevalidation>,
    /// The linearizable reads of its clients.
    reads: LinearizableReadQueue,
    /// The last read index request that was sent to the primary for `reads`.
    read_index_request: Option<ReadIndexRequest>,
    /// Client activity to report to the primary.
    pub(super) activity: SessionActivity,
}

/// A client that wants to resume its session.
#[derive(Debug)]
struct PendingRevalidation {
    session: SessionId,
    connection: ConnectionId,
    timeout_ms: i32,
}

impl Replica {
    /// Forwards the connections' submissions, in order.
    pub(super) fn forward_submissions(
        &mut self,
        state: &mut KeeperState,
        tree: &Tree,
        now: Time,
        submissions: &SubmissionQueue,
        out: &mut EngineRequests,
    ) {
        for (request, body) in submissions.iter() {
            let SubmittedRequest { session, connection, .. } = *request;
            match request.ask {
                SubmissionKind::Write(op) => self.handle_write(state, op, request, body, now, out),
                SubmissionKind::Open { .. } | SubmissionKind::Renew { .. }
                    if state.refuses_clients =>
                {
                    state.reject_not_serving(request)
                }
                SubmissionKind::Open { timeout_ms, .. }
                    if state.try_open_local(tree, connection, timeout_ms, now) => {}
                SubmissionKind::Open { timeout_ms, .. } => {
                    let session = state.new_session_id(tree);
                    self.open_session(session, connection, timeout_ms, out);
                }
                SubmissionKind::Renew { timeout_ms, password, .. } => {
                    if !state.is_password_valid(request, password) {
                        continue;
                    }
                    if state.is_local_session(session) {
                        state.resume_session(session, connection, timeout_ms, now);
                    } else {
                        state.close_old_connection(session, connection, now);
                        self.request_revalidation(session, connection, timeout_ms, out);
                    }
                }
                SubmissionKind::ReadIndex => {
                    self.reads.enqueue(connection);
                    self.read_index_request.get_or_insert_with(|| ReadIndexRequest {
                        session_id: state.new_session_id(tree).0,
                        number: 0,
                    });
                }
                SubmissionKind::Detach { last_heard } => {
                    if let Some(timeout) = state.handle_disconnect(session, connection, last_heard)
                    {
                        self.activity.record_disconnect(session, timeout, last_heard);
                    }
                }
            }
        }
        self.begin_read_round(out);
    }

    /// Requests a read index from the primary for the waiting linearizable reads, unless a request
    /// is already in flight.
    fn begin_read_round(&mut self, out: &mut EngineRequests) {
        if let Some(question) = &mut self.read_index_request
            && self.reads.begin_round()
        {
            question.number = question.number.wrapping_add(1);
            question.put(&mut out.messages);
        }
    }

    /// Completes the read index request in flight. The primary has answered it, either with a
    /// message or with an error transaction.
    fn end_read_round(&mut self, at_least: Zxid, out: &mut EngineRequests) {
        self.reads.complete_round(at_least);
        self.begin_read_round(out);
    }

    /// Whether `session_id` and `number` identify the read index request in flight.
    fn is_read_index_response(&self, session_id: i64, number: i32) -> bool {
        let is_it = |question: ReadIndexRequest| question.is_answered_by(session_id, number);
        self.reads.is_in_flight() && self.read_index_request.is_some_and(is_it)
    }

    /// Records that all transactions up to this zxid are in the tree.
    pub(super) fn record_applied(
        &mut self,
        at: Zxid,
        header: &TxnHeader,
        action: &mut Vec<ConnectionAction>,
        out: &mut EngineRequests,
    ) {
        if self.is_read_index_response(header.client_id, header.cxid) {
            self.end_read_round(at, out);
        }
        self.reads.release_ready(at, action);
    }

    fn handle_write(
        &mut self,
        state: &mut KeeperState,
        op: OpCode,
        submitted_request: &SubmittedRequest,
        body: &[u8],
        now: Time,
        out: &mut EngineRequests,
    ) {
        let SubmittedRequest { connection, session, xid, .. } = *submitted_request;
        if state.has_session_moved(submitted_request) {
            return;
        }
        let origin = ReplyTarget { connection, xid, op };
        if state.is_throttled(op, submitted_request, now) {
            return self.reply_in_order(state, session, origin, ErrorCode::ThrottledOp);
        }
        if let Some(trail) = &mut state.auditor {
            trail.record_request(submitted_request, op, body, state.config.field_size_max);
        }
        match state.classify_local_write(session, op, body, now) {
            None | Some(LocalWriteAction::Write) => {}
            Some(LocalWriteAction::Upgrade { timeout_ms }) => {
                put_create_session(session, timeout_ms, out)
            }
            // A multi is forwarded anyway, and the primary rejects the offending operation.
            Some(LocalWriteAction::Refused) if op == OpCode::Multi => {}
            Some(LocalWriteAction::Refused) => {
                let err = ErrorCode::EphemeralOnLocalSession;
                return self.reply_in_order(state, session, origin, err);
            }
            Some(LocalWriteAction::Closed) => {
                return self.reply_in_order(state, session, origin, ErrorCode::Ok);
            }
        }
        let op = op.number();
        let request = ForwardedRequest { session_id: session.0, cxid: xid, op, body };
        put_request(&mut out.messages, &request, Some(&submitted_request.ids));
        if origin.op == OpCode::Sync {
            self.syncs.push_back(session);
            let number = self.syncs_answered + self.syncs.len() as u64;
            self.queues.push(session, PendingRequest::Sync { number, origin, body: body.into() });
        } else {
            self.queues.push(session, PendingRequest::Write { origin });
        }
    }

    /// Replies to a request that is not forwarded, after the session's earlier requests.
    fn reply_in_order(
        &mut self,
        state: &mut KeeperState,
        session: SessionId,
        origin: ReplyTarget,
        err: ErrorCode,
    ) {
        let err = err.number();
        if self.queues.has_pending(session) {
            self.queues.push(session, PendingRequest::Answer { origin, err });
        } else {
            state.ready_actions.push(ConnectionAction::Answer { origin, err });
        }
    }

    /// Opens a session. Its id is chosen now, and the client receives it when the transaction is
    /// applied.
    fn open_session(
        &mut self,
        session: SessionId,
        connection: ConnectionId,
        timeout_ms: i32,
        out: &mut EngineRequests,
    ) {
        put_create_session(session, timeout_ms, out);
        let origin = ReplyTarget { connection, xid: 0, op: OpCode::CreateSession };
        self.queues.push(session, PendingRequest::Write { origin });
    }

    /// Asks the primary to revalidate a session that a client wants to resume. Only the primary
    /// knows whether the session is alive.
    fn request_revalidation(
        &mut self,
        session: SessionId,
        connection: ConnectionId,
        timeout_ms: i32,
        out: &mut EngineRequests,
    ) {
        let question = RevalidateRequest { session_id: session.0, timeout_ms };
        put_packet_with_data(&mut out.messages, PacketKind::Revalidate, -1, |out| {
            question.encode(out);
        });
        self.revalidations.push_back(PendingRevalidation { session, connection, timeout_ms });
    }

    /// Handles a message from the primary.
    pub(super) fn handle_primary_message(
        &mut self,
        state: &mut KeeperState,
        message: &[u8],
        context: &mut ApplyContext<'_>,
    ) -> Result<(), InvalidMessage> {
        let packet = Packet::decode(message)?;
        match packet.kind() {
            Some(PacketKind::Revalidate) => {
                let mut data = Reader::new(packet.data.unwrap_or_default());
                self.handle_revalidation(state, RevalidateReply::decode(&mut data)?, context.now)
            }
            Some(PacketKind::Request) => {
                let mut data = Reader::new(packet.data.unwrap_or_default());
                let ForwardedRequest { session_id, cxid, .. } =
                    ForwardedRequest::decode(&mut data)?;
                if !self.is_read_index_response(session_id, cxid) {
                    return Err(InvalidMessage("a response to a read that was not requested"));
                }
                self.end_read_round(Zxid(packet.zxid), context.outgoing);
                self.reads.release_ready(context.tree.last_zxid(), &mut state.ready_actions);
                Ok(())
            }
            Some(PacketKind::Sync) => {
                let session = self
                    .syncs
                    .pop_front()
                    .ok_or(InvalidMessage("a response to a sync that was not requested"))?;
                self.syncs_answered += 1;
                self.release_ready_replies(session, &mut state.ready_actions);
                Ok(())
            }
            Some(_) | None => Err(InvalidMessage("a message type that primaries do not send")),
        }
    }

    fn handle_revalidation(
        &mut self,
        state: &mut KeeperState,
        reply: RevalidateReply,
        now: Time,
    ) -> Result<(), InvalidMessage> {
        let session = SessionId(reply.session_id);
        let asked =
            self.revalidations.iter().position(|revalidation| revalidation.session == session);
        let revalidation = asked.and_then(|place| self.revalidations.remove(place));
        let PendingRevalidation { connection, timeout_ms, .. } = revalidation
            .ok_or(InvalidMessage("a response about a session that was not requested"))?;
        if reply.is_valid {
            state.resume_session(session, connection, timeout_ms, now);
        } else {
            state.refuse_session(session, connection);
        }
        Ok(())
    }

    /// Releases the session's replies that are now due.
    pub(super) fn release_ready_replies(
        &mut self,
        session: SessionId,
        action: &mut Vec<ConnectionAction>,
    ) {
        self.queues.release_ready_replies(session, self.syncs_answered, action);
    }
}

/// Appends a message that requests the creation of a session.
fn put_create_session(session: SessionId, timeout_ms: i32, out: &mut EngineRequests) {
    let (session_id, op) = (session.0, OpCode::CreateSession.number());
    let body = &timeout_ms.to_be_bytes();
    put_request(&mut out.messages, &ForwardedRequest { session_id, cxid: 0, op, body }, None);
}
