//! Local sessions. Only this member knows them, and it opens, renews and closes them without
//! involving the other members. The writes of a local session are ordered like all other writes.
//!
//! A local session that creates an ephemeral znode is upgraded: a transaction that is ordered
//! before the create makes the session global. A member that leaves its role drops its local
//! sessions.
//! Invariant: a session is either local or global, never both.
//! Source: ZooKeeper's `UpgradeableSessionTracker` and `QuorumZooKeeperServer`.

use super::{ConnectionAction, KeeperState, LocalSessionMode, duration_from_ms};
use crate::ClientConnections;
use crate::prepare::creates_ephemeral;
use crate::session::{SessionLocation, SessionOwner};
use base::{ConnectionId, SessionId, Time};
use rustc_hash::FxHashSet;
use std::collections::VecDeque;
use trace::Event;
use tree::Tree;
use wire::{ErrorCode, OpCode};

/// Whether the requests of a session are accepted.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionCheckResult {
    /// For all requests except creating an ephemeral znode.
    pub(super) any: Result<(), ErrorCode>,
    /// For creating an ephemeral znode, which needs a global session.
    pub(super) ephemeral: Result<(), ErrorCode>,
}

/// How a write of a local session is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LocalWriteAction {
    /// The write is ordered like any other.
    Write,
    /// The write is ordered after a transaction that makes the session global, with this timeout in
    /// ms.
    Upgrade { timeout_ms: i32 },
    /// The write creates an ephemeral znode, which this session may not own.
    Refused,
    /// The write closes the session. No other member needs to know.
    Closed,
}

impl KeeperState {
    /// Whether only this member knows the session.
    pub(super) fn is_local_session(&self, session: SessionId) -> bool {
        !self.local_sessions.is_empty() && self.local_sessions.is_open(session)
    }

    /// Opens a local session if local sessions are enabled. Returns whether it opened one.
    pub(super) fn try_open_local(
        &mut self,
        tree: &Tree,
        connection: ConnectionId,
        timeout_ms: i32,
        now: Time,
    ) -> bool {
        if self.config.local_sessions == LocalSessionMode::Off {
            return false;
        }
        self.open_local(tree, connection, timeout_ms, now);
        true
    }

    /// Opens a session that only this member knows.
    pub(super) fn open_local(
        &mut self,
        tree: &Tree,
        connection: ConnectionId,
        timeout_ms: i32,
        now: Time,
    ) {
        let session = self.new_session_id(tree);
        self.local_sessions.track(
            session,
            duration_from_ms(timeout_ms),
            SessionLocation::on(connection),
            now,
        );
        self.events.push(Event::SessionOpened { session, timeout_ms });
        self.ready_actions.push(ConnectionAction::Established { connection, session, timeout_ms });
    }

    /// Decides how to handle a write of a local session; `None` if the session is not local.
    pub(super) fn classify_local_write(
        &mut self,
        session: SessionId,
        op: OpCode,
        body: &[u8],
        now: Time,
    ) -> Option<LocalWriteAction> {
        if !self.is_local_session(session) {
            return None;
        }
        if op == OpCode::CloseSession {
            self.close_local(session);
            return Some(LocalWriteAction::Closed);
        }
        if !creates_ephemeral(op, body, self.config.field_size_max) {
            return Some(LocalWriteAction::Write);
        }
        if self.config.local_sessions != LocalSessionMode::Upgradable {
            return Some(LocalWriteAction::Refused);
        }
        let liveness = self.local_sessions.remove(session)?;
        let place =
            SessionLocation { connection: liveness.connection, owner: Some(SessionOwner::Here) };
        self.sessions.track(session, liveness.timeout, place, now);
        self.events.push(Event::SessionUpgraded { session });
        Some(LocalWriteAction::Upgrade { timeout_ms: super::timeout_ms(liveness.timeout) })
    }

    /// Closes a local session.
    pub(super) fn close_local(&mut self, session: SessionId) {
        if self.local_sessions.remove(session).is_some() {
            self.events.push(Event::SessionClosed { session });
        }
    }

    /// Ends the expired local sessions, and closes their connections.
    pub(super) fn expire_local_sessions(&mut self, now: Time, clients: &mut dyn ClientConnections) {
        for (session, timeout) in self.local_sessions.expired(now, |c| clients.last_heard(c)) {
            let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            self.events.push(Event::SessionExpired { session, timeout_ms });
            let connection =
                self.local_sessions.get(session).and_then(|liveness| liveness.connection);
            self.ready_actions
                .extend(connection.map(|connection| ConnectionAction::Close { connection }));
            self.close_local(session);
        }
    }

    /// Handles a closed connection. If its session is global and has no other connection, returns
    /// the session timeout.
    pub(super) fn handle_disconnect(
        &mut self,
        session: SessionId,
        connection: ConnectionId,
        last_heard: Time,
    ) -> Option<std::time::Duration> {
        if self.is_local_session(session) {
            self.local_sessions.detach(session, connection, last_heard);
            return None;
        }
        self.sessions.detach(session, connection, last_heard).map(|liveness| liveness.timeout)
    }

    /// Whether the primary accepts this session's requests from `owner`.
    #[inline(always)] // the call would cost as much as the body
    pub(super) fn check_session(
        &mut self,
        session: SessionId,
        owner: SessionOwner,
    ) -> SessionCheckResult {
        let known = self.sessions.check_owner(session, owner);
        if known == Err(ErrorCode::SessionExpired)
            && self.config.local_sessions != LocalSessionMode::Off
        {
            return self.check_local_session(session, owner);
        }
        SessionCheckResult { any: known, ephemeral: known }
    }

    /// Like `check_session`, for a session that is not global. The session may be local to this
    /// member or to the replica that sent the request. A replica validates its own local sessions.
    /// But it may not know that a session has since moved to this member and ended, so this
    /// function checks for that case.
    #[cold]
    fn check_local_session(
        &mut self,
        session: SessionId,
        owner: SessionOwner,
    ) -> SessionCheckResult {
        let expired = Err(ErrorCode::SessionExpired);
        let (lives, ephemeral) = match owner {
            SessionOwner::Here if self.is_local_session(session) => {
                (true, Err(ErrorCode::EphemeralOnLocalSession))
            }
            SessionOwner::Here => (false, expired),
            SessionOwner::Link(_) => {
                let is_elsewhere = server_of(session) != self.config.server_id;
                let may_live = is_elsewhere && !self.ended_sessions.contains(session);
                (may_live && self.sessions.get(session).is_none(), expired)
            }
        };
        SessionCheckResult { any: if lives { Ok(()) } else { expired }, ephemeral }
    }
}

/// The global sessions that ended most recently. A request of such a session may still be in flight
/// from a replica. Without this list, the primary would assume that the unknown session is local to
/// that replica, and accept the request. Deviation: ZooKeeper accepts such a request.
#[derive(Debug, Default)]
pub(super) struct RecentlyEndedGlobalSessions {
    ids: FxHashSet<SessionId>,
    order: VecDeque<SessionId>,
}

impl RecentlyEndedGlobalSessions {
    pub(super) fn insert(&mut self, session: SessionId) {
        if self.ids.insert(session) {
            self.order.push_back(session);
        }
        if self.order.len() > ENDED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.ids.remove(&oldest);
        }
    }

    fn contains(&self, session: SessionId) -> bool {
        self.ids.contains(&session)
    }
}

/// The number of ended sessions to remember. It exceeds the number of sessions that can end while
/// one request travels between members.
const ENDED_MAX: usize = 1 << 14;

/// The member that assigned the session's id.
fn server_of(session: SessionId) -> u8 {
    let [server, ..] = session.0.to_be_bytes();
    server
}
