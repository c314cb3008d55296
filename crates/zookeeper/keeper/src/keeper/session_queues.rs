//! The requests that a replica's clients wait for: one queue for each session with requests in
//! flight.
//!
//! A delivered transaction answers the oldest write in its session's queue if both have the same
//! cxid. Otherwise the transaction belongs to a request that is not queued here.
//! Invariant: a session's replies are sent in request order.

use super::{ConnectionAction, ReplyTarget};
use base::SessionId;
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use wire::{OpCode, Txn};

/// An unanswered request of a replica's client.
#[derive(Debug)]
pub(super) enum PendingRequest {
    /// Forwarded, and waiting for its transaction.
    Write { origin: ReplyTarget },
    /// Forwarded, and waiting for the primary's response to the sync with this number.
    Sync { number: u64, origin: ReplyTarget, body: Box<[u8]> },
    /// The reply is known, and waits for the earlier requests.
    Answer { origin: ReplyTarget, err: i32 },
}

impl PendingRequest {
    fn into_ready_action(self) -> Option<ConnectionAction> {
        match self {
            PendingRequest::Write { .. } => None,
            PendingRequest::Sync { origin, body, .. } => {
                Some(ConnectionAction::Synced { origin, body })
            }
            PendingRequest::Answer { origin, err } => {
                Some(ConnectionAction::Answer { origin, err })
            }
        }
    }
}

/// The waiting requests, by session, oldest first.
#[derive(Debug, Default)]
pub(super) struct SessionRequestQueues {
    queues: FxHashMap<SessionId, VecDeque<PendingRequest>>,
    /// Empty queues, kept to reuse their allocations.
    spare: Vec<VecDeque<PendingRequest>>,
    len: usize,
}

impl SessionRequestQueues {
    /// The total number of waiting requests.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Whether the session has a waiting request.
    pub(super) fn has_pending(&self, session: SessionId) -> bool {
        self.queues.contains_key(&session)
    }

    pub(super) fn push(&mut self, session: SessionId, request: PendingRequest) {
        let SessionRequestQueues { queues, spare, len } = self;
        let queue = queues.entry(session).or_insert_with(|| spare.pop().unwrap_or_default());
        queue.push_back(request);
        *len += 1;
    }

    /// Removes the write that this transaction answers. The replies to earlier requests become
    /// ready, because the transaction shows that the primary has handled everything that was sent
    /// before the write.
    pub(super) fn take_answered_write(
        &mut self,
        session: SessionId,
        cxid: i32,
        txn: &Txn<'_>,
        action: &mut Vec<ConnectionAction>,
    ) -> Option<ReplyTarget> {
        let queue = self.queues.get_mut(&session)?;
        let mut writes = queue.iter().enumerate().filter_map(|(place, request)| match request {
            PendingRequest::Write { origin } => Some((place, *origin)),
            PendingRequest::Sync { .. } | PendingRequest::Answer { .. } => None,
        });
        let (place, origin) = writes.next()?;
        if origin.xid != cxid || !can_be_outcome_of(txn, origin.op) {
            return None;
        }
        self.len -= place + 1;
        action.extend(queue.drain(..=place).filter_map(PendingRequest::into_ready_action));
        self.remove_if_empty(session);
        Some(origin)
    }

    /// Releases the replies at the front of the session's queue that are ready. `synced` is the
    /// number of syncs that the primary has answered.
    pub(super) fn release_ready_replies(
        &mut self,
        session: SessionId,
        synced: u64,
        action: &mut Vec<ConnectionAction>,
    ) {
        let Some(queue) = self.queues.get_mut(&session) else { return };
        while let Some(request) = queue.pop_front_if(|request| match request {
            PendingRequest::Write { .. } => false,
            PendingRequest::Sync { number, .. } => *number <= synced,
            PendingRequest::Answer { .. } => true,
        }) {
            self.len -= 1;
            action.extend(request.into_ready_action());
        }
        self.remove_if_empty(session);
    }

    /// Removes the session's queue if it is empty.
    fn remove_if_empty(&mut self, session: SessionId) {
        if self.queues.get(&session).is_some_and(VecDeque::is_empty)
            && let Some(queue) = self.queues.remove(&session)
            && self.spare.len() < SPARE_MAX
        {
            self.spare.push(queue);
        }
    }
}

/// Whether this transaction can be the outcome of the operation. Matching cxids are not enough:
/// clients may reuse them, and servers use 0 for their own requests.
fn can_be_outcome_of(txn: &Txn<'_>, op: OpCode) -> bool {
    match txn {
        Txn::Error(_) => true,
        Txn::CreateSession { .. } => op == OpCode::CreateSession,
        Txn::CloseSession { .. } => op == OpCode::CloseSession,
        Txn::Multi(_) => op == OpCode::Multi,
        Txn::Create(_)
        | Txn::Delete { .. }
        | Txn::SetData { .. }
        | Txn::SetAcl { .. }
        | Txn::Check { .. } => {
            !matches!(op, OpCode::CreateSession | OpCode::CloseSession | OpCode::Multi)
        }
    }
}

/// The maximum number of spare queues. Each session with requests in flight uses one queue.
const SPARE_MAX: usize = 1 << 10;
