//! The in-flight requests of a member that proposes its clients' writes itself.
//!
//! One queue holds the requests in the order in which they were prepared. The queue also holds
//! requests that did not come from this member's clients, and so need no reply here. `sync`
//! requests and linearizable reads are tracked separately, and wait for the engine to report a read
//! index. Invariant: every request ahead of a write in the queue is answered before that write is
//! applied.

use super::engine_requests::EngineRequests;
use super::reads::LinearizableReadQueue;
use super::syncs::PendingSyncs;
use super::{ConnectionAction, ReplyTarget};
use crate::admission::{FailedMultiOp, LimitViolation};
use base::Zxid;
use broadcast::{ReadLevel, RequestTag};
use std::collections::{BTreeSet, VecDeque};
use wire::ErrorCode;

/// The requests that are prepared and not answered, oldest first.
#[derive(Debug)]
pub(super) struct InflightRequests {
    entries: VecDeque<InflightRequest>,
    /// Syncs, and read index requests from replicas.
    pub(super) syncs: PendingSyncs,
    /// Linearizable reads of this member's clients.
    pub(super) reads: LinearizableReadQueue,
    /// The context of the last read index request that was made for `reads`.
    round: RequestTag,
    /// The last zxid that is applied.
    applied: Zxid,
}

/// A request that was prepared and is not answered.
#[derive(Debug)]
enum InflightRequest {
    /// Waits until the proposal with this context is applied.
    Proposed { context: RequestTag, origin: ReplyTarget },
    /// Has no log entry, and waits until all earlier requests are answered.
    Answer { origin: ReplyTarget, err: ErrorCode, in_multi: Option<FailedMultiOp> },
    /// A `sync` request from a client of this member. Its details are in [`PendingSyncs`], which
    /// keeps the same order as this queue. The request waits until all earlier requests are
    /// answered and its read index is applied.
    Sync { origin: ReplyTarget },
}

impl InflightRequests {
    /// An empty queue of a member that has applied everything up to `applied`.
    pub(super) fn starting_after(applied: Zxid) -> InflightRequests {
        InflightRequests {
            entries: VecDeque::new(),
            syncs: PendingSyncs::default(),
            reads: LinearizableReadQueue::default(),
            round: RequestTag(0),
            applied,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The last zxid that is applied.
    pub(super) fn last_applied(&self) -> Zxid {
        self.applied
    }

    /// Abandons all requests in flight and closes their connections, because their outcome is
    /// unknown.
    pub(super) fn abandon(&mut self, action: &mut Vec<ConnectionAction>) {
        action.extend(self.entries.drain(..).map(|request| {
            let (InflightRequest::Proposed { origin, .. }
            | InflightRequest::Answer { origin, .. }
            | InflightRequest::Sync { origin }) = request;
            ConnectionAction::Close { connection: origin.connection }
        }));
    }

    /// Records a request that was proposed with this context.
    pub(super) fn record_proposed(&mut self, tag: RequestTag, origin: ReplyTarget) {
        self.entries.push_back(InflightRequest::Proposed { context: tag, origin });
    }

    /// Queues the reply to a request that needs no log entry. It is sent in request order.
    pub(super) fn queue_reply(&mut self, origin: ReplyTarget, err: ErrorCode) {
        self.entries.push_back(InflightRequest::Answer { origin, err, in_multi: None });
    }

    /// Like [`InflightRequests::queue_reply`], for a write that exceeds a limit.
    pub(super) fn queue_limit_error(&mut self, origin: ReplyTarget, violation: LimitViolation) {
        let LimitViolation { limit, in_multi } = violation;
        self.entries.push_back(InflightRequest::Answer {
            origin,
            err: limit.error_code(),
            in_multi,
        });
    }

    /// Queues a `sync` request from a client of this member. It is answered when all earlier
    /// requests are answered and this member has applied the engine's read index.
    pub(super) fn queue_sync(
        &mut self,
        origin: ReplyTarget,
        level: ReadLevel,
        body: &[u8],
        out: &mut EngineRequests,
    ) {
        out.reads.push(self.syncs.queue_local_sync(level, body));
        self.entries.push_back(InflightRequest::Sync { origin });
    }

    /// Replaces the proposals whose contexts are in `refused` with error replies. The replies are
    /// sent in request order. The proposals are not in the log and will not be proposed again.
    pub(super) fn fail_refused_proposals(
        &mut self,
        refused: &BTreeSet<RequestTag>,
        err: ErrorCode,
    ) {
        for request in &mut self.entries {
            if let InflightRequest::Proposed { context: tag, origin } = request
                && refused.contains(tag)
            {
                *request = InflightRequest::Answer { origin: *origin, err, in_multi: None };
            }
        }
    }

    /// Requests a read index from the engine for the waiting linearizable reads, unless a request
    /// is already in flight.
    pub(super) fn begin_read_round(&mut self, out: &mut EngineRequests) {
        if self.reads.begin_round() {
            self.request_read_index(out);
        }
    }

    fn request_read_index(&mut self, out: &mut EngineRequests) {
        self.round = self.syncs.next_context();
        out.reads.push((self.round, ReadLevel::Linearizable));
    }

    /// Repeats all unanswered read index requests, because the engine has dropped them.
    pub(super) fn retry_read_indexes(&mut self, level: ReadLevel, out: &mut EngineRequests) {
        self.syncs.retry_read_indexes(level, out);
        if self.reads.is_in_flight() {
            self.request_read_index(out);
        }
    }

    /// Handles the engine's read index for linearizable reads or a sync.
    pub(super) fn set_read_index(
        &mut self,
        tag: RequestTag,
        at_least: Zxid,
        out: &mut EngineRequests,
    ) {
        if tag == self.round && self.reads.is_in_flight() {
            self.reads.complete_round(at_least);
            self.begin_read_round(out);
        } else {
            self.syncs.set_read_index(tag, at_least);
        }
    }

    /// Finds the client that waits for the proposal with this context. The replies to earlier
    /// requests that have no log entry become ready to send.
    pub(super) fn take_reply_target(
        &mut self,
        tag: RequestTag,
        action: &mut Vec<ConnectionAction>,
    ) -> Option<ReplyTarget> {
        match self.entries.front() {
            Some(InflightRequest::Proposed { context: proposed, origin }) if *proposed == tag => {
                let origin = *origin;
                self.entries.pop_front();
                Some(origin)
            }
            Some(InflightRequest::Proposed { .. }) | None => None, // proposed by another member
            Some(InflightRequest::Answer { .. } | InflightRequest::Sync { .. }) => {
                self.take_target_after_replies(tag, action)
            }
        }
    }

    #[cold]
    fn take_target_after_replies(
        &mut self,
        tag: RequestTag,
        action: &mut Vec<ConnectionAction>,
    ) -> Option<ReplyTarget> {
        let is_next =
            |request: &&InflightRequest| matches!(request, InflightRequest::Proposed { .. });
        let next = self.entries.iter().find(is_next)?;
        if !matches!(next, InflightRequest::Proposed { context: proposed, .. } if *proposed == tag)
        {
            return None;
        }
        loop {
            match self.entries.pop_front()? {
                InflightRequest::Proposed { origin, .. } => return Some(origin),
                InflightRequest::Answer { origin, err, in_multi } => {
                    action.push(error_reply_action(origin, err, in_multi))
                }
                InflightRequest::Sync { origin } => {
                    let body = self.syncs.take_local_sync();
                    action.push(ConnectionAction::Synced { origin, body });
                }
            }
        }
    }

    /// Records that all transactions up to this zxid are in the tree.
    pub(super) fn record_applied(&mut self, at: Zxid) {
        self.applied = at;
    }

    /// Whether any reply is ready to be sent.
    pub(super) fn has_ready_replies(&self) -> bool {
        self.syncs.has_replica_response(self.applied)
            || self.reads.is_ready(self.applied)
            || match self.entries.front() {
                Some(InflightRequest::Answer { .. }) => true,
                Some(InflightRequest::Sync { .. }) => self.syncs.is_local_sync_ready(self.applied),
                Some(InflightRequest::Proposed { .. }) | None => false,
            }
    }

    /// Releases the replies that are ready, and notifies replicas of their completed syncs.
    pub(super) fn release_ready_replies(
        &mut self,
        action: &mut Vec<ConnectionAction>,
        out: &mut EngineRequests,
    ) {
        while self.has_ready_replies() {
            self.syncs.answer_replicas(self.applied, out);
            self.reads.release_ready(self.applied, action);
            match self.entries.front() {
                Some(InflightRequest::Answer { origin, err, in_multi }) => {
                    action.push(error_reply_action(*origin, *err, *in_multi));
                }
                Some(InflightRequest::Sync { origin })
                    if self.syncs.is_local_sync_ready(self.applied) =>
                {
                    let origin = *origin;
                    let body = self.syncs.take_local_sync();
                    action.push(ConnectionAction::Synced { origin, body });
                }
                Some(InflightRequest::Sync { .. } | InflightRequest::Proposed { .. }) | None => {
                    return;
                }
            }
            self.entries.pop_front();
        }
    }
}

fn error_reply_action(
    origin: ReplyTarget,
    error: ErrorCode,
    in_multi: Option<FailedMultiOp>,
) -> ConnectionAction {
    match in_multi {
        Some(failed) => ConnectionAction::FailedMulti { origin, error, failed },
        None => ConnectionAction::Answer { origin, err: error.number() },
    }
}
