//! Read-only mode: a member that has had no quorum for a long time serves its current state to
//! clients that accept a read-only server.
//!
//! In this mode, sessions are local to the member, and they end when the mode ends. A client that
//! moves to a writable server starts a new session. A global session cannot be resumed here; the
//! rest of the ensemble decides whether it lives or expires. Source: ZooKeeper's
//! `ReadOnlyZooKeeperServer` and `ReadOnlyRequestProcessor`. Deviation: local sessions are granted
//! even if `localSessionsEnabled` is off. ZooKeeper grants no sessions in that case.

use super::{ConnectionAction, Keeper, KeeperRole, KeeperState, ReplyTarget};
use crate::AccessMode;
use crate::submission::{SubmissionKind, SubmittedRequest};
use base::Time;
use trace::Event;
use tree::Tree;
use wire::{ErrorCode, OpCode};

impl Keeper {
    /// Whether this member serves only reads, because it has no quorum.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        matches!(self.role, KeeperRole::ReadOnly)
    }

    /// Reports that the engine is looking for a leader. If the search takes too long, this member
    /// enters read-only mode.
    pub fn leader_search_started(&mut self, now: Time) {
        if self.diverged_at().is_some() {
            return;
        }
        if let KeeperRole::WithoutQuorum { read_only_at } = &mut self.role
            && let Some(after) = self.service.config.read_only_after
        {
            read_only_at.get_or_insert(now + after);
        }
    }

    /// Reports that the engine has found a leader, and may have a quorum soon.
    pub fn leader_found(&mut self) {
        match &mut self.role {
            KeeperRole::WithoutQuorum { read_only_at } => *read_only_at = None,
            KeeperRole::ReadOnly => self.lose_quorum(),
            KeeperRole::Primary(_)
            | KeeperRole::Replica(_)
            | KeeperRole::Active(_)
            | KeeperRole::Failed => {}
        }
    }

    pub(super) fn access_mode(&self) -> AccessMode {
        if self.is_read_only() { AccessMode::ReadOnly } else { AccessMode::Full }
    }

    pub(super) fn enter_read_only_if_due(&mut self, now: Time) {
        if let KeeperRole::WithoutQuorum { read_only_at: Some(at) } = self.role
            && at <= now
        {
            self.role = KeeperRole::ReadOnly;
            self.service.events.push(Event::ReadOnlyBegan);
        }
    }
}

impl KeeperState {
    /// Handles a request on a member that serves only reads.
    pub(super) fn handle_read_only_request(
        &mut self,
        request: &SubmittedRequest,
        tree: &Tree,
        now: Time,
    ) {
        let SubmittedRequest { connection, session, xid, .. } = *request;
        match request.ask {
            SubmissionKind::Write(op) => {
                let err = if op == OpCode::CloseSession && self.is_local_session(session) {
                    self.close_local(session);
                    ErrorCode::Ok
                } else {
                    ErrorCode::NotReadOnly
                };
                let origin = ReplyTarget { connection, xid, op };
                self.ready_actions.push(ConnectionAction::Answer { origin, err: err.number() });
            }
            // This member does not know which writes were acknowledged, so a linearizable read must
            // go to another server.
            SubmissionKind::ReadIndex
            | SubmissionKind::Open { access: AccessMode::Full, .. }
            | SubmissionKind::Renew { access: AccessMode::Full, .. } => {
                self.ready_actions.push(ConnectionAction::Close { connection });
            }
            SubmissionKind::Open { timeout_ms, access: AccessMode::ReadOnly } => {
                self.open_local(tree, connection, timeout_ms, now);
            }
            SubmissionKind::Renew { timeout_ms, access: AccessMode::ReadOnly, password } => {
                if tree.session_timeout(session).is_some() {
                    self.ready_actions.push(ConnectionAction::Close { connection });
                } else if !self.is_local_session(session) {
                    self.refuse_session(session, connection);
                } else if self.is_password_valid(request, password) {
                    self.resume_session(session, connection, timeout_ms, now);
                }
            }
            SubmissionKind::Detach { last_heard } => {
                self.handle_disconnect(session, connection, last_heard);
            }
        }
    }
}
