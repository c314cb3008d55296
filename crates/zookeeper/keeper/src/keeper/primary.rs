//! The primary role: validates requests against the tree and all pending changes, and turns them
//! into transactions.
//!
//! [`InflightRequests`] holds the requests that the primary's own clients wait for. It identifies
//! each write by the zxid of its transaction.

use super::batch::{ProposalBatch, ProposalBatchSize};
use super::engine_requests::EngineRequests;
use super::inflight::InflightRequests;
use super::local_sessions::{LocalWriteAction, SessionCheckResult};
use super::messages::ReplicaMessage;
use super::operator_events::OperatorEventLimiter;
use super::{KeeperState, PrepareContext, ReplyTarget, duration_from_ms};
use crate::admission::{ClientWrite, ProposalProgress, WriteAdmission};
use crate::prepare::{PendingChanges, WritePreparer};
use crate::reaper::ZnodeReaper;
use crate::session::{SessionLocation, SessionOwner};
use crate::submission::{SubmissionKind, SubmissionQueue, SubmittedRequest};
use crate::{ClientConnections, ClientIdentities};
use base::{ConnectionId, SessionId, Time, Zxid};
use broadcast::{ReadLevel, RequestTag};
use jute::put_int;
use trace::Event;
use wire::{ErrorCode, OpCode, TxnHeader};

/// The state of the leading member, which prepares all writes and responds to replicas.
#[derive(Debug)]
pub(super) struct Primary {
    /// The changes that are proposed and not yet applied. The next request is checked against the
    /// tree plus these changes.
    changes: PendingChanges,
    pub(super) admission: WriteAdmission,
    pub(super) reaper: ZnodeReaper,
    /// No further sessions expire until this transaction is applied: see [`super::expiry_batch`].
    expiry_waits_for: Zxid,
    /// The last zxid assigned to a transaction.
    last: Zxid,
    /// The zxid of the last reconfiguration. No other reconfiguration can start until this one is
    /// applied.
    reconfigured: Zxid,
    pub(super) last_batch: ProposalBatchSize,
    /// The in-flight requests of this member's clients, and the read index requests of replicas.
    pub(super) inflight: InflightRequests,
    /// Messages from replicas that are held until an earlier sync is answered.
    pub(super) held_messages: Vec<ReplicaMessage>,
    reports: OperatorEventLimiter,
    no_ids: ClientIdentities,
}

/// The request that a transaction is made for.
pub(super) struct TxnOrigin {
    pub(super) connection: ConnectionId,
    pub(super) session: SessionId,
    pub(super) xid: i32,
    pub(super) op: OpCode,
    pub(super) owner: SessionOwner,
}

impl TxnOrigin {
    /// Creates the `TxnOrigin` for a transaction that no client of this member is waiting for.
    pub(super) fn internal(
        session: SessionId,
        xid: i32,
        op: OpCode,
        owner: SessionOwner,
    ) -> TxnOrigin {
        TxnOrigin { connection: ConnectionId::NONE, session, xid, op, owner }
    }
}

impl Primary {
    /// Creates a primary. `last` is the last applied zxid, and the next transaction follows it.
    pub(super) fn new(state: &KeeperState, last: Zxid, now: Time) -> Primary {
        Primary {
            changes: PendingChanges::default(),
            admission: WriteAdmission::new(state.write_limits),
            reaper: ZnodeReaper::new(state.config.reaper, now),
            expiry_waits_for: last,
            last,
            reconfigured: last,
            last_batch: ProposalBatchSize::default(),
            inflight: InflightRequests::starting_after(last),
            held_messages: Vec::new(),
            reports: OperatorEventLimiter::default(),
            no_ids: ClientIdentities::default(),
        }
    }

    /// Turns the connections' submissions into transactions, in order.
    pub(super) fn prepare_submissions(
        &mut self,
        state: &mut KeeperState,
        context: PrepareContext<'_>,
        submissions: &SubmissionQueue,
        out: &mut EngineRequests,
    ) {
        let mut batch = ProposalBatch::with_capacity_of(self.last_batch);
        for (request, body) in submissions.iter() {
            match &request.ask {
                SubmissionKind::Open { .. } | SubmissionKind::Renew { .. }
                    if state.refuses_clients =>
                {
                    state.reject_not_serving(request)
                }
                SubmissionKind::Write(OpCode::Sync) => {
                    self.handle_sync(state, request, body, context.now, out);
                }
                SubmissionKind::Write(op) => {
                    self.handle_write(state, *op, request, body, context, &mut batch)
                }
                SubmissionKind::Open { timeout_ms, .. } => {
                    self.open_session(state, *timeout_ms, request, context, &mut batch);
                }
                SubmissionKind::Renew { timeout_ms, password, .. } => {
                    let SubmittedRequest { session, connection, .. } = *request;
                    if !state.sessions.is_open(session) && !state.is_local_session(session) {
                        state.refuse_session(session, connection);
                    } else if state.is_password_valid(request, *password) {
                        state.resume_session(session, connection, *timeout_ms, context.now);
                    }
                }
                SubmissionKind::ReadIndex => self.inflight.reads.enqueue(request.connection),
                SubmissionKind::Detach { last_heard } => {
                    let SubmittedRequest { session, connection, .. } = *request;
                    state.handle_disconnect(session, connection, *last_heard);
                }
            }
        }
        self.finish_batch(batch, out);
        self.inflight.begin_read_round(out);
    }

    /// Hands the transactions of a batch to the engine.
    pub(super) fn finish_batch(&mut self, batch: ProposalBatch, out: &mut EngineRequests) {
        self.last_batch = batch.size();
        out.proposals.extend(batch.into_proposals());
    }

    /// Whether the previous slice of expired sessions is closed.
    pub(super) fn may_expire(&self) -> bool {
        self.expiry_waits_for <= self.inflight.last_applied()
    }

    /// Proposes to close expired sessions and delete expired znodes.
    pub(super) fn propose_expirations(
        &mut self,
        state: &mut KeeperState,
        context: PrepareContext<'_>,
        clients: &mut dyn ClientConnections,
        out: &mut EngineRequests,
    ) {
        let mut batch = ProposalBatch::default();
        if self.may_expire() {
            let slice = state.take_expired_batch(context.tree, context.now, clients);
            for session in slice.sessions {
                let head =
                    TxnOrigin::internal(session, 0, OpCode::CloseSession, SessionOwner::Here);
                let ids = ClientIdentities::clone(&self.no_ids);
                self.propose(state, head, &ids, context, &mut batch, |p, out| p.close_session(out));
            }
            if slice.is_full {
                self.expiry_waits_for = self.last;
            }
        }
        for path in self.reaper.take_due_deletions(
            context.tree,
            state.ages.as_ref(),
            context.now,
            context.wall,
        ) {
            let op = OpCode::DeleteContainer;
            let head = TxnOrigin::internal(SessionId::NONE, 0, op, SessionOwner::Here);
            let ids = ClientIdentities::clone(&self.no_ids);
            self.propose(state, head, &ids, context, &mut batch, |p, out| {
                p.delete_expired(&path, out)
            });
            state.events.push(Event::NodeReaped { path });
        }
        out.proposals.extend(batch.into_proposals());
    }

    fn handle_write(
        &mut self,
        state: &mut KeeperState,
        op: OpCode,
        request: &SubmittedRequest,
        body: &[u8],
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
    ) {
        let SubmittedRequest { connection, session, xid, .. } = *request;
        let origin = ReplyTarget { connection, xid, op };
        if state.is_throttled(op, request, context.now) {
            return self.inflight.queue_reply(origin, ErrorCode::ThrottledOp);
        }
        if let Some(trail) = &mut state.auditor {
            trail.record_request(request, op, body, state.config.field_size_max);
        }
        match state.classify_local_write(session, op, body, context.now) {
            // For `LocalWriteAction::Refused`, `admit` rejects the write later, so that the error
            // is sent in request order.
            None | Some(LocalWriteAction::Write | LocalWriteAction::Refused) => {}
            Some(LocalWriteAction::Upgrade { timeout_ms }) => {
                self.upgrade_session(state, session, timeout_ms, context, batch);
            }
            Some(LocalWriteAction::Closed) => {
                return self.inflight.queue_reply(origin, ErrorCode::Ok);
            }
        }
        let head = TxnOrigin { connection, session, xid, op, owner: SessionOwner::Here };
        self.propose_write(state, head, &request.ids, body, context, batch);
    }

    /// Proposes a client's write, or its failure if it exceeds a limit.
    #[inline(always)] // saves passing the arguments on for every write
    pub(super) fn propose_write(
        &mut self,
        state: &mut KeeperState,
        head: TxnOrigin,
        ids: &ClientIdentities,
        body: &[u8],
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
    ) {
        let TxnOrigin { session, op, .. } = head;
        let write = ClientWrite { session, op, body, ids };
        if !self.admission.admit_on_credit(write) {
            let applied = self.inflight.last_applied().0.cast_unsigned();
            let progress = ProposalProgress { proposed: self.last.0.cast_unsigned(), applied };
            if let Err(violation) =
                self.admission.check_and_reserve(write, &state.config, context.tree, progress)
            {
                state.events.push(violation.limit.exceeded_event(self.admission.limits(), write));
                return self.propose(state, head, ids, context, batch, |p, out| {
                    p.prepare_limit_error(violation, out)
                });
            }
        }
        self.propose(state, head, ids, context, batch, |p, out| p.prepare_write(op, body, out));
        if op == OpCode::CloseSession {
            state.sessions.set_closing(session); // reject its later requests
        }
    }

    /// Assigns a zxid to the request, validates it, and appends its transaction. A failed request
    /// also becomes a transaction, which carries the error to all members.
    pub(super) fn propose(
        &mut self,
        state: &mut KeeperState,
        head: TxnOrigin,
        ids: &ClientIdentities,
        prepare_context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
        prepare: impl FnOnce(&mut WritePreparer<'_>, &mut Vec<u8>) -> Result<OpCode, ErrorCode>,
    ) {
        let zxid = self.last.next();
        self.last = zxid;
        let TxnOrigin { connection, session, xid, op, owner } = head;
        let (time, op_number) = (prepare_context.wall.0, op.number());
        let header =
            TxnHeader { client_id: session.0, cxid: xid, zxid: zxid.0, time, op: op_number };
        let SessionCheckResult { any: session_state, ephemeral: ephemeral_state } =
            state.check_session(session, owner);
        let mut events = Vec::new();
        let mut preparer = WritePreparer {
            config: &state.config,
            tree: prepare_context.tree,
            changes: &mut self.changes,
            zxid,
            time: prepare_context.wall,
            session,
            session_state,
            ephemeral_state,
            ids,
            members: prepare_context.members,
            is_joiner: &|id| state.in_force.is_joiner(id),
            reconfiguring: self.reconfigured > self.inflight.last_applied(),
            events: &mut events,
            size_max: state.write_limits.transaction_bytes,
            acl_work: None,
        };
        let prepared = preparer.put_transaction(&header, &mut batch.bytes, prepare);
        drop(preparer);
        if prepared == OpCode::Reconfig {
            self.reconfigured = zxid;
        }
        if !events.is_empty() {
            self.reports.forward(events, prepare_context.now, &mut state.events);
        }
        batch.end_transaction(zxid);
        let tag = RequestTag(zxid.0.cast_unsigned());
        self.inflight.record_proposed(tag, ReplyTarget { connection, xid, op });
    }

    /// Opens a session. Its id is chosen now, and the client receives it when the transaction is
    /// applied.
    fn open_session(
        &mut self,
        state: &mut KeeperState,
        timeout_ms: i32,
        request: &SubmittedRequest,
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
    ) {
        let connection = request.connection;
        if state.try_open_local(context.tree, connection, timeout_ms, context.now) {
            return;
        }
        let session = state.new_session_id(context.tree);
        let place = SessionLocation::on(connection);
        state.sessions.track(session, duration_from_ms(timeout_ms), place, context.now);
        let op = OpCode::CreateSession;
        let head = TxnOrigin { connection, session, xid: 0, op, owner: SessionOwner::Here };
        self.propose(state, head, &request.ids, context, batch, |_, out| {
            put_int(out, timeout_ms);
            Ok(OpCode::CreateSession)
        });
    }

    /// Upgrades a local session of this member to a global one.
    fn upgrade_session(
        &mut self,
        state: &mut KeeperState,
        session: SessionId,
        timeout_ms: i32,
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
    ) {
        let head = TxnOrigin::internal(session, 0, OpCode::CreateSession, SessionOwner::Here);
        let ids = ClientIdentities::clone(&self.no_ids);
        self.propose(state, head, &ids, context, batch, |_, out| {
            put_int(out, timeout_ms);
            Ok(OpCode::CreateSession)
        });
    }

    /// Handles a `sync` request from a client of this member. It is answered when all earlier
    /// requests are answered and the engine has confirmed that this member is still primary.
    fn handle_sync(
        &mut self,
        keeper_state: &mut KeeperState,
        request: &SubmittedRequest,
        body: &[u8],
        now: Time,
        out: &mut EngineRequests,
    ) {
        let SubmittedRequest { connection, session, xid, .. } = *request;
        let origin = ReplyTarget { connection, xid, op: OpCode::Sync };
        let state = if keeper_state.is_throttled(OpCode::Sync, request, now) {
            Err(ErrorCode::ThrottledOp)
        } else {
            keeper_state.check_session(session, SessionOwner::Here).any
        };
        match state {
            Ok(()) => self.inflight.queue_sync(origin, ReadLevel::Proposed, body, out),
            Err(code) => self.inflight.queue_reply(origin, code),
        }
    }

    /// The changes that are proposed and not yet applied.
    pub(super) fn pending_changes(&self) -> &PendingChanges {
        &self.changes
    }

    /// Records that all transactions up to this zxid are in the tree.
    pub(super) fn record_applied(&mut self, at: Zxid) {
        self.changes.drop_applied(at);
        self.inflight.record_applied(at);
    }
}
