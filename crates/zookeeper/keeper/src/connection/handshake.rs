//! The handshake: a connection's connect request and its response.

use super::{AccessMode, Connection, ConnectionContext, LifecyclePhase, ReplyHeaderFields};
use crate::keeper::duration_from_ms;
use crate::session::password;
use crate::submission::{SubmissionKind, SubmissionOrigin};
use base::{SessionId, Time, Zxid};
use jute::{Encode, Reader};
use wire::{ConnectRequest, ConnectResponse, OpCode};

impl Connection {
    /// True until the first frame is received. That frame either opens a session or causes the
    /// connection to be closed.
    #[must_use]
    pub fn is_fresh(&self) -> bool {
        self.phase == LifecyclePhase::Fresh
    }

    /// The identities that the client has proved so far. A change replaces the `Arc`, if the caller
    /// holds a clone of it.
    #[must_use]
    pub fn identities(&self) -> &crate::ClientIdentities {
        &self.ids
    }

    /// Handles the connect request. If it is malformed, or the client has seen a later zxid than
    /// this server, the connection is closed without a response, so that the client tries another
    /// server.
    pub(super) fn handle_connect_request(
        &mut self,
        frame: &[u8],
        context: &mut ConnectionContext<'_>,
    ) {
        let Ok(request) = ConnectRequest::decode(&mut Reader::new(frame)) else {
            return self.close();
        };
        if request.last_zxid_seen > context.tree.last_zxid().0 {
            return self.close();
        }
        let timeout_ms = context.config.negotiate_timeout(request.timeout_ms);
        self.phase = LifecyclePhase::Establishing { read_only_known: request.read_only.is_some() };
        self.timeout = duration_from_ms(timeout_ms);
        let session = SessionId(request.session_id);
        let access = match request.read_only {
            Some(true) => AccessMode::ReadOnly,
            Some(false) | None => AccessMode::Full,
        };
        let submission_kind = if session == SessionId::NONE {
            SubmissionKind::Open { timeout_ms, access }
        } else {
            SubmissionKind::Renew { timeout_ms, access, password: request.password.try_into().ok() }
        };
        let (connection, ids, arrived) = (self.id, &self.ids, context.now);
        context.submissions.push_without_body(
            SubmissionOrigin { connection, session, xid: 0, ids, arrived },
            submission_kind,
        );
    }

    /// Completes the handshake: the member has opened the session on this connection.
    pub fn complete_handshake(&mut self, session: SessionId, timeout_ms: i32, access: AccessMode) {
        let LifecyclePhase::Establishing { read_only_known } = self.phase else { return };
        self.phase = LifecyclePhase::Open;
        self.session = session;
        self.timeout = duration_from_ms(timeout_ms);
        self.put_connect_response(&ConnectResponse {
            timeout_ms,
            session_id: session.0,
            password: password(session),
            read_only: read_only_known.then_some(access == AccessMode::ReadOnly),
        });
    }

    /// Counts the creation of a new session as a write in the statistics. `zxid` is the transaction
    /// that created the session.
    pub(crate) fn count_session_creation(&mut self, zxid: Zxid, now: Time) {
        let latency = now.since(self.last_heard); // nothing was read since the connect request
        self.counters.writes.record(latency);
        self.stats.record_write(
            OpCode::CreateSession,
            ReplyHeaderFields::new(0, zxid, 0),
            latency,
            now,
        );
    }

    /// Rejects the handshake: the session has ended, or the password is wrong.
    pub fn reject_handshake(&mut self, access: AccessMode) {
        let LifecyclePhase::Establishing { read_only_known } = self.phase else { return };
        let read_only = read_only_known.then_some(access == AccessMode::ReadOnly);
        self.put_connect_response(&ConnectResponse::refused(read_only));
        self.close();
    }

    fn put_connect_response(&mut self, response: &ConnectResponse) {
        let start = self.begin_frame();
        response.encode(&mut self.outbox);
        self.end_frame(start);
    }
}
