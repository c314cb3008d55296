//! The active role: with an engine that orders requests, every member proposes its own clients'
//! requests, and there is no primary.
//!
//! Every member, including this one, executes a request when it is delivered (see the `requests`
//! module). This module therefore does not check any condition that could change before delivery.
//! Executing a request also needs some facts about this member's connections, local sessions or
//! clock. Other members cannot know those facts, so this member writes them into the request.
//!
//! The engine begins a new view whenever a member joins or is lost. A proposal that was not
//! delivered before the new view is never delivered on any member. The outcome of every request is
//! therefore known. This member proposes the undelivered requests again, and its clients notice
//! only a delay.

mod expiry;

use super::batch::{ProposalBatch, ProposalBatchSize};
use super::engine_requests::EngineRequests;
use super::inflight::InflightRequests;
use super::local_sessions::LocalWriteAction;
use super::operator_events::OperatorEventLimiter;
use super::reconfig_check::{check_size, checked_reconfig};
use super::session_activity::SessionActivity;
use super::{ConnectionAction, KeeperState, PrepareContext, ReplyTarget, timeout_ms};
use crate::RecordedSettings;
use crate::admission::{ClientWrite, ProposalProgress, WriteAdmission};
use crate::reaper::ZnodeReaper;
use crate::session::decode_holder;
use crate::submission::{SubmissionKind, SubmissionQueue, SubmittedRequest};
use base::{ConnectionId, SessionId, Time, Zxid};
use broadcast::{Proposal, ReadLevel, RequestTag};
use jute::{put_bool, put_buffer, put_int};
use std::collections::{BTreeSet, VecDeque};
use tree::Tree;
use wire::quorum::{OrderedRequest, RequestOriginator, put_touch};
use wire::{AuthId, ErrorCode, OpCode};

/// The state of a member that proposes requests.
#[derive(Debug)]
pub(super) struct ActiveReplica {
    /// The requests that this member's clients are waiting for.
    pub(super) inflight: InflightRequests,
    /// The requests that are proposed and not delivered, oldest first.
    proposed: VecDeque<ProposedRequest>,
    /// The context of the last proposal.
    last_context: RequestTag,
    last_batch: ProposalBatchSize,
    /// True from the moment the engine begins a new view until this member has applied all
    /// deliveries of the previous view. During that time the member proposes nothing new, because
    /// its earlier proposals must be ordered first.
    awaits_view: bool,
    /// Whether this member expires sessions and deletes expired znodes.
    pub(super) is_expiry_leader: bool,
    /// No further sessions expire until this proposal is applied: see [`super::expiry_batch`].
    expiry_waits_for: RequestTag,
    pub(super) admission: WriteAdmission,
    reaper: ZnodeReaper,
    /// Client activity to report to the member that expires sessions.
    pub(super) activity: SessionActivity,
    pub(super) reports: OperatorEventLimiter,
}

/// A request in flight.
#[derive(Debug)]
struct ProposedRequest {
    proposal: Proposal,
    cause: ProposalCause,
    op: i32,
}

impl ProposedRequest {
    /// The proposal to submit to the engine in the current view.
    fn to_proposal(&self, state: &KeeperState) -> Proposal {
        if self.op == OpCode::Reconfig.number() {
            let item = checked_reconfig(&state.in_force, &self.proposal.item);
            return Proposal { item, ..self.proposal };
        }
        self.proposal.clone()
    }
}

/// Why this member has proposed a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProposalCause {
    /// A client sent it, in this session.
    Client(SessionId),
    /// A session is being opened on this member or moved to it.
    Session,
    /// A session or a znode has expired.
    Expiry,
    /// The tree has no settings record.
    FirstSettings,
    /// The settings in the members' files differ from the settings that are in effect.
    OtherSettings,
}

/// The parts of a request other than its body.
struct ProposalHeader<'a> {
    originator: RequestOriginator,
    cause: ProposalCause,
    origin: ReplyTarget,
    session: SessionId,
    ids: &'a [AuthId],
}

impl ActiveReplica {
    pub(super) fn new(state: &KeeperState, applied: Zxid, now: Time) -> ActiveReplica {
        ActiveReplica {
            inflight: InflightRequests::starting_after(applied),
            proposed: VecDeque::new(),
            last_context: RequestTag(0),
            last_batch: ProposalBatchSize::default(),
            awaits_view: false,
            is_expiry_leader: false,
            expiry_waits_for: RequestTag(0),
            admission: WriteAdmission::new(state.write_limits),
            reaper: ZnodeReaper::new(state.config.reaper, now),
            activity: SessionActivity::default(),
            reports: OperatorEventLimiter::default(),
        }
    }

    /// The next expiry deadline; `None` if another member is responsible for expiry.
    pub(super) fn deadline(&self, state: &KeeperState) -> Option<Time> {
        let sessions = state.sessions.deadline().filter(|_| self.may_expire());
        sessions.into_iter().chain([self.reaper.deadline()]).min().filter(|_| self.is_expiry_leader)
    }

    /// Whether the previous slice of expired sessions is closed.
    fn may_expire(&self) -> bool {
        self.expiry_waits_for.0 <= self.proposal_progress().applied
    }

    fn proposal_progress(&self) -> ProposalProgress {
        let oldest = self.proposed.front().map(|request| request.proposal.context.0);
        ProposalProgress {
            proposed: self.last_context.0,
            applied: oldest.map_or(self.last_context.0, |oldest| oldest - 1),
        }
    }

    /// Sets whether this member is responsible for expiry. When a member takes over this duty, it
    /// restarts every session's timeout, because it knows only the activity of its own clients.
    pub(super) fn set_expiry_leader(
        &mut self,
        state: &mut KeeperState,
        keeps_time: bool,
        now: Time,
    ) {
        if keeps_time && !self.is_expiry_leader {
            state.sessions.restart_timeouts(now);
            self.reaper = ZnodeReaper::new(state.config.reaper, now);
        }
        self.is_expiry_leader = keeps_time;
    }

    /// Records that the engine has begun a new view. This member reaches the view when it has
    /// applied all earlier deliveries.
    pub(super) fn await_view(&mut self, out: &mut EngineRequests) {
        self.awaits_view = true;
        out.proposals.clear(); // they are retried with all other undelivered proposals
    }

    /// Begins the new view. Earlier proposals that were not delivered are void on all members, so
    /// this member proposes them again, in order. It skips the proposals of clients that have moved
    /// to another member in the meantime.
    pub(super) fn begin_view(
        &mut self,
        state: &KeeperState,
        tree: &Tree,
        out: &mut EngineRequests,
    ) {
        self.awaits_view = false;
        let me = state.config.server_id;
        let keeps_time = self.is_expiry_leader;
        let mut left = BTreeSet::new();
        self.proposed.retain(|request| {
            let is_wanted = match request.cause {
                ProposalCause::Client(session) => {
                    tree.session_timeout(session).is_none_or(|timeout| decode_holder(timeout) == me)
                }
                ProposalCause::Session | ProposalCause::FirstSettings => true,
                // Do not propose this change again: the members of the new view may have different
                // settings.
                ProposalCause::OtherSettings => false,
                ProposalCause::Expiry => keeps_time,
            };
            if !is_wanted {
                left.insert(request.proposal.context);
            }
            is_wanted
        });
        if !left.is_empty() {
            self.inflight.fail_refused_proposals(&left, ErrorCode::SessionMoved);
        }
        out.proposals.extend(self.proposed.iter().map(|request| request.to_proposal(state)));
        self.inflight.retry_read_indexes(ReadLevel::Linearizable, out);
    }

    /// Finds the client that waits for the proposal with this context.
    pub(super) fn take_reply_target(
        &mut self,
        tag: RequestTag,
        action: &mut Vec<ConnectionAction>,
    ) -> Option<ReplyTarget> {
        self.proposed.pop_front_if(|request| request.proposal.context == tag);
        self.inflight.take_reply_target(tag, action)
    }

    /// Proposes the connections' submissions.
    pub(super) fn propose_submissions(
        &mut self,
        state: &mut KeeperState,
        context: PrepareContext<'_>,
        submissions: &SubmissionQueue,
        out: &mut EngineRequests,
    ) {
        let mut batch = ProposalBatch::with_capacity_of(self.last_batch);
        self.admission.withdraw_credit_if_full(context.tree);
        for (request, body) in submissions.iter() {
            let SubmittedRequest { session, connection, .. } = *request;
            match request.ask {
                SubmissionKind::Write(op) => {
                    self.handle_write(state, op, request, body, context, &mut batch, out);
                }
                SubmissionKind::Open { timeout_ms, .. }
                    if state.try_open_local(context.tree, connection, timeout_ms, context.now) => {}
                SubmissionKind::Open { timeout_ms, .. } => {
                    let session = state.new_session_id(context.tree);
                    self.propose_open_or_resume(
                        state,
                        session,
                        connection,
                        (timeout_ms, false),
                        context,
                        &mut batch,
                    );
                }
                SubmissionKind::Renew { timeout_ms, password, .. } => {
                    if !state.is_password_valid(request, password) {
                        continue;
                    }
                    if state.is_local_session(session) {
                        state.resume_session(session, connection, timeout_ms, context.now);
                        continue;
                    }
                    state.close_old_connection(session, connection, context.now);
                    self.propose_open_or_resume(
                        state,
                        session,
                        connection,
                        (timeout_ms, true),
                        context,
                        &mut batch,
                    );
                }
                SubmissionKind::ReadIndex => self.inflight.reads.enqueue(connection),
                SubmissionKind::Detach { last_heard } => {
                    if let Some(timeout) = state.handle_disconnect(session, connection, last_heard)
                    {
                        self.activity.record_disconnect(session, timeout, last_heard);
                    }
                }
            }
        }
        self.last_batch = batch.size();
        self.finish_batch(state, batch, out);
        self.inflight.begin_read_round(out);
    }

    #[allow(clippy::too_many_arguments)]
    fn handle_write(
        &mut self,
        state: &mut KeeperState,
        op: OpCode,
        request: &SubmittedRequest,
        body: &[u8],
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
        out: &mut EngineRequests,
    ) {
        let SubmittedRequest { connection, session, xid, .. } = *request;
        if state.has_session_moved(request) {
            return;
        }
        let origin = ReplyTarget { connection, xid, op };
        if state.is_throttled(op, request, context.now) {
            return self.inflight.queue_reply(origin, ErrorCode::ThrottledOp);
        }
        if op == OpCode::Sync {
            // Report the client's activity now, because lock holders treat the reply to a `sync` as
            // proof that the session is alive. Waiting for the next periodic report would be
            // unsafe, because this member could fail before sending it.
            if let Some(known) = state.sessions.get(session).filter(|_| !self.is_expiry_leader) {
                put_touch(&mut out.touches, session.0, timeout_ms(known.timeout));
            }
            // The `sync` must also see the writes that other members proposed, so ask the engine
            // for a read index.
            return self.inflight.queue_sync(origin, ReadLevel::Linearizable, body, out);
        }
        if let Some(trail) = &mut state.auditor {
            trail.record_request(request, op, body, state.config.field_size_max);
        }
        let originator = match state.classify_local_write(session, op, body, context.now) {
            None => RequestOriginator::Client,
            Some(LocalWriteAction::Write | LocalWriteAction::Refused) => {
                RequestOriginator::LocalClient
            }
            Some(LocalWriteAction::Upgrade { timeout_ms }) => {
                let connection = ConnectionId::NONE; // no client waits for this part
                self.propose_open_or_resume(
                    state,
                    session,
                    connection,
                    (timeout_ms, false),
                    context,
                    batch,
                );
                RequestOriginator::Client
            }
            Some(LocalWriteAction::Closed) => {
                return self.inflight.queue_reply(origin, ErrorCode::Ok);
            }
        };
        let write = ClientWrite { session, op, body, ids: &request.ids };
        if !self.admission.admit_on_credit(write)
            && let Err(violation) = self.admission.check_and_reserve(
                write,
                &state.in_force.config,
                context.tree,
                self.proposal_progress(),
            )
        {
            state.events.push(violation.limit.exceeded_event(self.admission.limits(), write));
            return self.inflight.queue_limit_error(origin, violation);
        }
        let cause = ProposalCause::Client(session);
        let head = ProposalHeader { originator, cause, origin, session, ids: &request.ids };
        if op != OpCode::Reconfig {
            return self.propose(state, &head, context, batch, |out| out.extend_from_slice(body));
        }
        // Include the membership as this member knows it. Until the first reconfiguration is in the
        // log, the membership exists only in each member's own configuration file.
        let members = (context.members)().map(|reconfig_context| reconfig_context.last_seen);
        if let Err(violation) = check_size(state, members.as_ref(), body) {
            state.events.push(violation.limit.exceeded_event(self.admission.limits(), write));
            return self.inflight.queue_limit_error(origin, violation);
        }
        let members = members.as_ref().map(ToString::to_string);
        self.propose(state, &head, context, batch, |out| {
            put_buffer(out, members.as_deref().map(str::as_bytes));
            out.extend_from_slice(body);
        });
    }

    /// Proposes a report of this member's digest: see [`super::divergence`].
    pub(super) fn propose_digest_report(
        &mut self,
        state: &KeeperState,
        context: PrepareContext<'_>,
        body: &[u8],
        out: &mut EngineRequests,
    ) {
        let origin =
            ReplyTarget { connection: ConnectionId::NONE, xid: 0, op: OpCode::CloseSession };
        // `ProposalCause::Session` makes the member propose the report again in every view, until
        // it is delivered.
        let (originator, cause) = (RequestOriginator::Member, ProposalCause::Session);
        let head = ProposalHeader { originator, cause, origin, session: SessionId::NONE, ids: &[] };
        let mut batch = ProposalBatch::default();
        self.propose(state, &head, context, &mut batch, |out| out.extend_from_slice(body));
        self.finish_batch(state, batch, out);
    }

    /// Proposes to open a session or, if `renews` is set, to resume one on this member. The session
    /// belongs to this member once the request is delivered.
    fn propose_open_or_resume(
        &mut self,
        state: &KeeperState,
        session: SessionId,
        connection: ConnectionId,
        (timeout_ms, renews): (i32, bool),
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
    ) {
        let origin = ReplyTarget { connection, xid: 0, op: OpCode::CreateSession };
        let (originator, cause) = (RequestOriginator::Member, ProposalCause::Session);
        let head = ProposalHeader { originator, cause, origin, session, ids: &[] };
        self.propose(state, &head, context, batch, |out| {
            put_int(out, timeout_ms);
            put_bool(out, renews);
        });
    }

    /// Proposes a settings record: either the initial record or a change. Does nothing if a record
    /// of the same kind is in flight. Only the member that expires sessions proposes changes.
    pub(super) fn propose_settings(
        &mut self,
        state: &KeeperState,
        recorded: &RecordedSettings,
        context: PrepareContext<'_>,
        out: &mut EngineRequests,
    ) {
        let cause = match recorded.changed {
            None => ProposalCause::FirstSettings,
            Some(_) if self.is_expiry_leader => ProposalCause::OtherSettings,
            Some(_) => return,
        };
        if self.proposed.iter().any(|request| request.cause == cause) {
            return;
        }
        let origin = ReplyTarget { connection: ConnectionId::NONE, xid: 0, op: OpCode::Error };
        let head = ProposalHeader {
            originator: RequestOriginator::Member,
            cause,
            origin,
            session: SessionId::NONE,
            ids: &[],
        };
        let mut batch = ProposalBatch::default();
        self.propose(state, &head, context, &mut batch, |out| recorded.encode(out));
        self.finish_batch(state, batch, out);
    }

    /// Appends a request to the batch, with all the facts that other members cannot know.
    fn propose(
        &mut self,
        state: &KeeperState,
        head: &ProposalHeader<'_>,
        prepare_context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
        put_body: impl FnOnce(&mut Vec<u8>),
    ) {
        let ProposalHeader { originator, cause, origin, session, ids } = *head;
        let is_settings =
            matches!(cause, ProposalCause::FirstSettings | ProposalCause::OtherSettings);
        let op = if is_settings { OrderedRequest::SETTINGS } else { origin.op.number() };
        let request = OrderedRequest {
            asker: originator,
            member: state.config.server_id,
            session_id: session.0,
            cxid: origin.xid,
            op,
            time: prepare_context.wall.0,
            seen: prepare_context
                .tree
                .digest_log()
                .last()
                .map_or((0, 0), |(at, digest)| (at.0, digest)),
            body: &[],
        };
        request.encode(ids, &mut batch.bytes);
        put_body(&mut batch.bytes);
        self.last_context = RequestTag(self.last_context.0 + 1);
        batch.end_transaction(Zxid(self.last_context.0.cast_signed()));
        self.inflight.record_proposed(self.last_context, origin);
        let proposal = Proposal {
            context: self.last_context,
            at: Zxid::ZERO,
            item: broadcast::ItemBytes::new(),
        };
        self.proposed.push_back(ProposedRequest { proposal, cause, op });
    }

    /// Passes the requests of a batch to the engine, unless the engine has begun a view that this
    /// member has not reached.
    fn finish_batch(
        &mut self,
        state: &KeeperState,
        batch: ProposalBatch,
        out: &mut EngineRequests,
    ) {
        let first = self.proposed.len() - batch.len();
        for (request, made) in self.proposed.range_mut(first..).zip(batch.into_proposals()) {
            request.proposal.item = made.item;
            if !self.awaits_view {
                out.proposals.push(request.to_proposal(state));
            }
        }
    }
}
