//! Handling of sessions and their connections that is common to all roles.

use super::{ConnectionAction, KeeperState, ReplyTarget, duration_from_ms};
use crate::session::{SessionLiveness, SessionLocation, SessionTracker, password};
use crate::submission::{SubmissionKind, SubmittedRequest};
use base::{ConnectionId, SessionId, Time};
use trace::Event;
use tree::Tree;
use wire::{ErrorCode, OpCode, PASSWORD_SIZE};

impl super::Keeper {
    /// Sets whether this member closes its connections and refuses new ones, although it keeps its
    /// role. The sessions move to other members.
    pub fn refuse_clients(&mut self, refuses: bool) {
        self.service.refuses_clients = refuses;
        self.service.ready_actions.extend(refuses.then_some(ConnectionAction::CloseAll));
    }
}

impl KeeperState {
    /// Restarts tracking of all sessions in the tree. Each session starts without a connection, and
    /// its timeout restarts at `now`.
    pub(super) fn track_all_sessions(&mut self, tree: &Tree, now: Time) {
        self.sessions = SessionTracker::new(self.config.tick);
        for (session, timeout_ms) in tree.sessions() {
            self.sessions.track(
                session,
                duration_from_ms(timeout_ms),
                SessionLocation::default(),
                now,
            );
        }
    }

    /// An id for a new session.
    pub(super) fn new_session_id(&mut self, tree: &Tree) -> SessionId {
        let KeeperState { sessions, local_sessions, session_ids, .. } = self;
        session_ids.fresh(|id| {
            sessions.get(id).is_some()
                || local_sessions.get(id).is_some()
                || tree.session_timeout(id).is_some()
        })
    }

    /// Checks the password that a client has given for its session. If it is wrong, the connection
    /// is refused.
    pub(super) fn is_password_valid(
        &mut self,
        request: &SubmittedRequest,
        given: Option<[u8; PASSWORD_SIZE]>,
    ) -> bool {
        let is_right = given == Some(password(request.session));
        if !is_right {
            self.refuse_session(request.session, request.connection);
        }
        is_right
    }

    /// Rejects this connection's request for the session.
    pub(super) fn refuse_session(&mut self, session: SessionId, connection: ConnectionId) {
        self.events.push(Event::SessionRefused { session });
        self.ready_actions.push(ConnectionAction::Refused { connection });
    }

    /// Resumes the session on this connection, and closes its old connection.
    pub(super) fn resume_session(
        &mut self,
        session: SessionId,
        connection: ConnectionId,
        timeout_ms: i32,
        now: Time,
    ) {
        self.close_old_connection(session, connection, now);
        let sessions = if self.is_local_session(session) {
            &mut self.local_sessions
        } else {
            &mut self.sessions
        };
        sessions.track(session, duration_from_ms(timeout_ms), SessionLocation::on(connection), now);
        self.events.push(Event::SessionRenewed { session });
        self.ready_actions.push(ConnectionAction::Established { connection, session, timeout_ms });
    }

    /// Closes the old connection of a session that reconnects. In the meantime the client may have
    /// made writes through another member. Writes that are still queued on the old connection must
    /// not be ordered after those.
    pub(super) fn close_old_connection(
        &mut self,
        session: SessionId,
        connection: ConnectionId,
        now: Time,
    ) {
        let sessions = if self.is_local_session(session) {
            &mut self.local_sessions
        } else {
            &mut self.sessions
        };
        let before = sessions.get(session).and_then(|liveness| liveness.connection);
        if let Some(before) = before.filter(|before| *before != connection) {
            sessions.detach(session, before, now);
            self.ready_actions.push(ConnectionAction::Close { connection: before });
        }
    }

    /// Whether the session has moved to another connection. If so, the submitting connection is
    /// closed.
    pub(super) fn has_session_moved(&mut self, request: &SubmittedRequest) -> bool {
        let SubmittedRequest { connection, session, .. } = *request;
        let sessions =
            if self.is_local_session(session) { &self.local_sessions } else { &self.sessions };
        let is_elsewhere = |liveness: &SessionLiveness| liveness.connection != Some(connection);
        let has_left = sessions.get(session).is_some_and(is_elsewhere);
        if has_left {
            self.ready_actions.push(ConnectionAction::Close { connection });
        }
        has_left
    }

    /// Whether a write has been queued for too long and must be rejected.
    pub(super) fn is_throttled(&self, op: OpCode, request: &SubmittedRequest, now: Time) -> bool {
        let limit = self.config.throttled_op_wait;
        op != OpCode::CloseSession && limit.is_some_and(|limit| now.since(request.arrived) > limit)
    }

    /// Rejects a request because this member is not serving.
    pub(super) fn reject_not_serving(&mut self, request: &SubmittedRequest) {
        if !matches!(request.ask, SubmissionKind::Detach { .. }) {
            self.ready_actions.push(ConnectionAction::Close { connection: request.connection });
        }
    }

    /// Handles a request after a disk failure, when nothing can be written.
    pub(super) fn handle_after_disk_failure(&mut self, request: &SubmittedRequest, now: Time) {
        let SubmittedRequest { connection, session, xid, .. } = *request;
        match request.ask {
            SubmissionKind::Write(op) => {
                let origin = ReplyTarget { connection, xid, op };
                let err = ErrorCode::SystemError.number();
                self.ready_actions.push(ConnectionAction::Answer { origin, err });
            }
            SubmissionKind::Open { .. } => {
                self.ready_actions.push(ConnectionAction::Close { connection })
            }
            SubmissionKind::Renew { timeout_ms, password, .. } => {
                if !self.sessions.is_open(session) {
                    self.refuse_session(session, connection);
                } else if self.is_password_valid(request, password) {
                    self.resume_session(session, connection, timeout_ms, now);
                }
            }
            // A standalone server has every write that was ever acknowledged.
            SubmissionKind::ReadIndex => {
                self.ready_actions.push(ConnectionAction::Confirmed { connection })
            }
            SubmissionKind::Detach { last_heard } => {
                self.sessions.detach(session, connection, last_heard);
            }
        }
    }
}
