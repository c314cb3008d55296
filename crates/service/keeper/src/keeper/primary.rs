//! The primary role: validates requests against the tree and all pending changes, and turns them
//! into transactions.
//!
//! [`Inflight`] holds the requests that the primary's own clients wait for. It identifies each
//! write by the zxid of its transaction.

use super::batch::{Batch, BatchSize};
use super::inflight::Inflight;
use super::locals::{Local, SessionState};
use super::messages::Message;
use super::outgoing::Outgoing;
use super::reports::Reports;
use super::{Moment, ReplyTarget, Service, millis};
use crate::admission::{Admission, Progress, Write};
use crate::prepare::{Changes, Preparation};
use crate::reaper::Reaper;
use crate::session::{Owner, SessionLocation};
use crate::submission::{Ask, Submission, Submissions};
use crate::{Clients, Ids};
use base::{ConnectionId, SessionId, Time, Zxid};
use broadcast::{Context, ReadLevel};
use jute::put_int;
use trace::Event;
use wire::{ErrorCode, OpCode, TxnHeader};

/// The state of the leading member, which prepares all writes and responds to replicas.
#[derive(Debug)]
pub(super) struct Primary {
    /// The changes that are proposed and not yet applied. The next request is checked against the
    /// tree plus these changes.
    changes: Changes,
    pub(super) admission: Admission,
    pub(super) reaper: Reaper,
    /// No further sessions expire until this transaction is applied: see [`super::expiry_slice`].
    expiry_waits_for: Zxid,
    /// The last zxid assigned to a transaction.
    last: Zxid,
    /// The zxid of the last reconfiguration. No other reconfiguration can start until this one is
    /// applied.
    reconfigured: Zxid,
    pub(super) last_batch: BatchSize,
    /// The in-flight requests of this member's clients, and the read index requests of replicas.
    pub(super) inflight: Inflight,
    /// Messages from replicas that are held until an earlier sync is answered.
    pub(super) held: Vec<Message>,
    reports: Reports,
    no_ids: Ids,
}

/// The request that a transaction is made for.
pub(super) struct Head {
    pub(super) connection: ConnectionId,
    pub(super) session: SessionId,
    pub(super) xid: i32,
    pub(super) op: OpCode,
    pub(super) owner: Owner,
}

impl Head {
    /// Creates the `Head` for a transaction that no client of this member is waiting for.
    pub(super) fn unasked(session: SessionId, xid: i32, op: OpCode, owner: Owner) -> Head {
        Head { connection: ConnectionId::NONE, session, xid, op, owner }
    }
}

impl Primary {
    /// Creates a primary. `last` is the last applied zxid, and the next transaction follows it.
    pub(super) fn new(service: &Service, last: Zxid, now: Time) -> Primary {
        Primary {
            changes: Changes::default(),
            admission: Admission::new(service.write_limits),
            reaper: Reaper::new(service.config.reaper, now),
            expiry_waits_for: last,
            last,
            reconfigured: last,
            last_batch: BatchSize::default(),
            inflight: Inflight::after(last),
            held: Vec::new(),
            reports: Reports::default(),
            no_ids: Ids::default(),
        }
    }

    /// Turns the connections' submissions into transactions, in order.
    pub(super) fn prepare(
        &mut self,
        service: &mut Service,
        moment: Moment<'_>,
        submissions: &Submissions,
        out: &mut Outgoing,
    ) {
        let mut batch = Batch::like(self.last_batch);
        for (submission, body) in submissions.iter() {
            match &submission.ask {
                Ask::Open { .. } | Ask::Renew { .. } if service.refuses_clients => {
                    service.turn_away(submission)
                }
                Ask::Write(OpCode::Sync) => {
                    self.sync(service, submission, body, moment.now, out);
                }
                Ask::Write(op) => self.write(service, *op, submission, body, moment, &mut batch),
                Ask::Open { timeout_ms, .. } => {
                    self.open(service, *timeout_ms, submission, moment, &mut batch);
                }
                Ask::Renew { timeout_ms, password, .. } => {
                    let Submission { session, connection, .. } = *submission;
                    if !service.sessions.is_open(session) && !service.is_local(session) {
                        service.refuse_session(session, connection);
                    } else if service.is_password(submission, *password) {
                        service.renewed(session, connection, *timeout_ms, moment.now);
                    }
                }
                Ask::ReadIndex => self.inflight.reads.wait(submission.connection),
                Ask::Detach { last_heard } => {
                    let Submission { session, connection, .. } = *submission;
                    service.detach(session, connection, *last_heard);
                }
            }
        }
        self.finish(batch, out);
        self.inflight.begin_round(out);
    }

    /// Hands the transactions of a batch to the engine.
    pub(super) fn finish(&mut self, batch: Batch, out: &mut Outgoing) {
        self.last_batch = batch.size();
        out.proposals.extend(batch.into_proposals());
    }

    /// Whether the previous slice of expired sessions is closed.
    pub(super) fn may_expire(&self) -> bool {
        self.expiry_waits_for <= self.inflight.last_applied()
    }

    /// Proposes to close expired sessions and delete expired znodes.
    pub(super) fn expire(
        &mut self,
        service: &mut Service,
        moment: Moment<'_>,
        clients: &mut dyn Clients,
        out: &mut Outgoing,
    ) {
        let mut batch = Batch::default();
        if self.may_expire() {
            let slice = service.expiry_slice(moment.tree, moment.now, clients);
            for session in slice.sessions {
                let head = Head::unasked(session, 0, OpCode::CloseSession, Owner::Here);
                let ids = Ids::clone(&self.no_ids);
                self.propose(service, head, &ids, moment, &mut batch, |p, out| {
                    p.close_session(out)
                });
            }
            if slice.is_full {
                self.expiry_waits_for = self.last;
            }
        }
        for path in self.reaper.due(moment.tree, service.ages.as_ref(), moment.now, moment.wall) {
            let op = OpCode::DeleteContainer;
            let head = Head::unasked(SessionId::NONE, 0, op, Owner::Here);
            let ids = Ids::clone(&self.no_ids);
            self.propose(service, head, &ids, moment, &mut batch, |p, out| p.reap(&path, out));
            service.events.push(Event::NodeReaped { path });
        }
        out.proposals.extend(batch.into_proposals());
    }

    fn write(
        &mut self,
        service: &mut Service,
        op: OpCode,
        submission: &Submission,
        body: &[u8],
        moment: Moment<'_>,
        batch: &mut Batch,
    ) {
        let Submission { connection, session, xid, .. } = *submission;
        let origin = ReplyTarget { connection, xid, op };
        if service.is_throttled(op, submission, moment.now) {
            return self.inflight.answer(origin, ErrorCode::ThrottledOp);
        }
        if let Some(trail) = &mut service.trail {
            trail.asked(submission, op, body, service.config.field_size_max);
        }
        match service.local_write(session, op, body, moment.now) {
            // For `Local::Refused`, `admit` rejects the write later, so that the error is sent in
            // request order.
            None | Some(Local::Write | Local::Refused) => {}
            Some(Local::Upgrade { timeout_ms }) => {
                self.upgrade(service, session, timeout_ms, moment, batch);
            }
            Some(Local::Closed) => return self.inflight.answer(origin, ErrorCode::Ok),
        }
        let head = Head { connection, session, xid, op, owner: Owner::Here };
        self.propose_write(service, head, &submission.ids, body, moment, batch);
    }

    /// Proposes a client's write, or its failure if it exceeds a limit.
    #[inline(always)] // saves passing the arguments on for every write
    pub(super) fn propose_write(
        &mut self,
        service: &mut Service,
        head: Head,
        ids: &Ids,
        body: &[u8],
        moment: Moment<'_>,
        batch: &mut Batch,
    ) {
        let Head { session, op, .. } = head;
        let write = Write { session, op, body, ids };
        if !self.admission.admit_on_credit(write) {
            let applied = self.inflight.last_applied().0.cast_unsigned();
            let progress = Progress { proposed: self.last.0.cast_unsigned(), applied };
            if let Err(violation) =
                self.admission.check(write, &service.config, moment.tree, progress)
            {
                service.events.push(violation.limit.event(self.admission.limits(), write));
                return self
                    .propose(service, head, ids, moment, batch, |p, out| p.refuse(violation, out));
            }
        }
        self.propose(service, head, ids, moment, batch, |p, out| p.write(op, body, out));
        if op == OpCode::CloseSession {
            service.sessions.set_closing(session); // reject its later requests
        }
    }

    /// Assigns a zxid to the request, validates it, and appends its transaction. A failed request
    /// also becomes a transaction, which carries the error to all members.
    pub(super) fn propose(
        &mut self,
        service: &mut Service,
        head: Head,
        ids: &Ids,
        moment: Moment<'_>,
        batch: &mut Batch,
        prepare: impl FnOnce(&mut Preparation<'_>, &mut Vec<u8>) -> Result<OpCode, ErrorCode>,
    ) {
        let zxid = self.last.next();
        self.last = zxid;
        let Head { connection, session, xid, op, owner } = head;
        let (time, op_number) = (moment.wall.0, op.number());
        let header =
            TxnHeader { client_id: session.0, cxid: xid, zxid: zxid.0, time, op: op_number };
        let SessionState { any: session_state, ephemeral: ephemeral_state } =
            service.admit(session, owner);
        let mut events = Vec::new();
        let mut preparation = Preparation {
            config: &service.config,
            tree: moment.tree,
            changes: &mut self.changes,
            zxid,
            time: moment.wall,
            session,
            session_state,
            ephemeral_state,
            ids,
            members: moment.members,
            is_joiner: &|id| service.in_force.is_joiner(id),
            reconfiguring: self.reconfigured > self.inflight.last_applied(),
            events: &mut events,
            size_max: service.write_limits.transaction_bytes,
            acl_work: None,
        };
        let prepared = preparation.transaction(&header, &mut batch.bytes, prepare);
        drop(preparation);
        if prepared == OpCode::Reconfig {
            self.reconfigured = zxid;
        }
        if !events.is_empty() {
            self.reports.pass(events, moment.now, &mut service.events);
        }
        batch.end(zxid);
        let context = Context(zxid.0.cast_unsigned());
        self.inflight.proposed(context, ReplyTarget { connection, xid, op });
    }

    /// Opens a session. Its id is chosen now, and the client receives it when the transaction is
    /// applied.
    fn open(
        &mut self,
        service: &mut Service,
        timeout_ms: i32,
        submission: &Submission,
        moment: Moment<'_>,
        batch: &mut Batch,
    ) {
        let connection = submission.connection;
        if service.opens_local(moment.tree, connection, timeout_ms, moment.now) {
            return;
        }
        let session = service.fresh_session(moment.tree);
        let place = SessionLocation::on(connection);
        service.sessions.track(session, millis(timeout_ms), place, moment.now);
        let op = OpCode::CreateSession;
        let head = Head { connection, session, xid: 0, op, owner: Owner::Here };
        self.propose(service, head, &submission.ids, moment, batch, |_, out| {
            put_int(out, timeout_ms);
            Ok(OpCode::CreateSession)
        });
    }

    /// Upgrades a local session of this member to a global one.
    fn upgrade(
        &mut self,
        service: &mut Service,
        session: SessionId,
        timeout_ms: i32,
        moment: Moment<'_>,
        batch: &mut Batch,
    ) {
        let head = Head::unasked(session, 0, OpCode::CreateSession, Owner::Here);
        let ids = Ids::clone(&self.no_ids);
        self.propose(service, head, &ids, moment, batch, |_, out| {
            put_int(out, timeout_ms);
            Ok(OpCode::CreateSession)
        });
    }

    /// Handles a `sync` request from a client of this member. It is answered when all earlier
    /// requests are answered and the engine has confirmed that this member is still primary.
    fn sync(
        &mut self,
        service: &mut Service,
        submission: &Submission,
        body: &[u8],
        now: Time,
        out: &mut Outgoing,
    ) {
        let Submission { connection, session, xid, .. } = *submission;
        let origin = ReplyTarget { connection, xid, op: OpCode::Sync };
        let state = if service.is_throttled(OpCode::Sync, submission, now) {
            Err(ErrorCode::ThrottledOp)
        } else {
            service.admit(session, Owner::Here).any
        };
        match state {
            Ok(()) => self.inflight.sync(origin, ReadLevel::Proposed, body, out),
            Err(code) => self.inflight.answer(origin, code),
        }
    }

    /// The changes that are proposed and not yet applied.
    pub(super) fn changes(&self) -> &Changes {
        &self.changes
    }

    /// Records that all transactions up to this zxid are in the tree.
    pub(super) fn applied(&mut self, at: Zxid) {
        self.changes.applied(at);
        self.inflight.applied(at);
    }
}
