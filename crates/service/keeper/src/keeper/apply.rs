//! Applies committed transactions: updates the tree, then notifies the watchers, then replies to
//! the client.

use super::results::{put_failed_multi, put_multi_results, put_result, put_synced, read_sync};
use super::{Keeper, LocalSessions, Outgoing, Ready, ReplyTarget, Service, Serving, millis};
use crate::connection::{Access, Connection, Desk, Reply, Then};
use crate::session::SessionLocation;
use crate::{Clients, Submissions, Watches, audit, namespaces};
use base::{ConnectionId, SessionId, Time, Zxid};
use broadcast::Context;
use trace::Event;
use tree::{Change, OpResult, Results, Tree};
use wire::{ErrorCode, OpCode, Txn, TxnRecord, perms};

/// Exclusive access to everything that changes when a transaction is applied.
#[allow(missing_debug_implementations)]
pub struct Section<'a> {
    /// The tree.
    pub tree: &'a mut Tree,
    /// The watch table.
    pub watches: &'a mut Watches,
    /// The connections.
    pub clients: &'a mut dyn Clients,
    /// Collects the requests that a connection submits after a reply has unblocked it.
    pub submissions: &'a mut Submissions,
    /// The service's messages and requests for the engine.
    pub outgoing: &'a mut Outgoing,
    /// The current time.
    pub now: Time,
}

impl Keeper {
    /// Applies the next delivered transaction, notifies the watchers, and replies to the client
    /// that requested it.
    ///
    /// # Panics
    /// If `item` is not a transaction. The log should contain only transactions, so the member must
    /// then stop.
    pub fn apply(&mut self, section: &mut Section<'_>, at: Zxid, item: &[u8]) {
        let record = TxnRecord::decode(item).expect("the order holds transactions only");
        assert_eq!(record.header.zxid, at.0, "a transaction stands where it says it does");
        let session = SessionId(record.header.client_id);
        let origin = self.take(&record);
        let results = self.change(section, &record, origin.is_some());
        if self.stops_if_disputed(section) {
            return;
        }
        if let Serving::Primary(primary) = &mut self.role {
            primary.applied(at);
        }
        if let Txn::CreateSession { timeout_ms } = record.txn {
            self.begin_session(session, timeout_ms, origin, section.now);
        }
        self.answer_and_end(section, origin, &record, &results);
        if let Serving::Replica(replica) = &mut self.role {
            if origin.is_some() {
                replica.release(session, &mut self.service.ready);
            }
            replica.applied(at, &record.header, &mut self.service.ready, section.outgoing);
        }
        self.answer_ready(section);
    }

    /// Updates the tree and notifies the watchers. `is_own` is true if this member prepared the
    /// transaction and still has its pending changes.
    #[inline(always)] // as for `answer_applied`
    pub(super) fn change(
        &mut self,
        section: &mut Section<'_>,
        record: &TxnRecord<'_>,
        is_own: bool,
    ) -> Results {
        let at = Zxid(record.header.zxid);
        if !self.service.ready.is_empty() {
            self.perform_ready(section); // before the change becomes visible
        }
        if self.service.trail.is_some() && matches!(record.txn, Txn::CloseSession { .. }) {
            let session = SessionId(record.header.client_id);
            audit::session_ends(section.tree, session, &mut self.service.events);
        }
        let applied = {
            let Section { tree, watches, clients, .. } = section;
            let config = &self.service.config;
            let mut notify = |change: Change<'_>| notify(config, watches, *clients, at, change);
            let changes = match &self.role {
                Serving::Primary(primary) if is_own => primary.changes(),
                Serving::Primary(_)
                | Serving::Replica(_)
                | Serving::Active(_)
                | Serving::WithoutQuorum { .. }
                | Serving::ReadOnly
                | Serving::Silent => &self.worked_out.changes,
            };
            tree.apply_foreseen(record, changes.foreseen(at), &mut notify)
        };
        namespaces::written(section.watches.metrics(), &record.txn, applied.results.ops());
        if applied.digest_mismatch.is_some() {
            self.service.events.push(Event::DigestMismatch { zxid: at });
        }
        applied.results
    }

    /// Replies to the client that requested a transaction. If the transaction ends a session, that
    /// session's connection is closed after the reply.
    #[inline(always)] // as for `answer_applied`
    pub(super) fn answer_and_end(
        &mut self,
        section: &mut Section<'_>,
        origin: Option<ReplyTarget>,
        record: &TxnRecord<'_>,
        results: &Results,
    ) {
        let session = SessionId(record.header.client_id);
        let ends = matches!(record.txn, Txn::CloseSession { .. });
        let ended = if ends { self.end_session(session) } else { None };
        if let Some(origin) = origin {
            self.answer_applied(section, origin, record, results);
        }
        if let Some(connection) = ended {
            section.clients.with(connection, &mut |c| {
                if c.session() == session {
                    c.close();
                }
            });
        }
    }

    /// Finds the client that waits for this transaction, if the client is connected to this member.
    /// Any replies that must precede this client's reply are queued for sending.
    fn take(&mut self, record: &TxnRecord<'_>) -> Option<ReplyTarget> {
        let ready = &mut self.service.ready;
        match &mut self.role {
            Serving::Primary(primary) => {
                let context = Context(record.header.zxid.cast_unsigned());
                primary.inflight.take(context, ready)
            }
            Serving::Replica(replica) => {
                let (session, cxid) = (SessionId(record.header.client_id), record.header.cxid);
                replica.queues.take(session, cxid, &record.txn, ready)
            }
            Serving::Active(_) // it tracks requests, not transactions
            | Serving::WithoutQuorum { .. }
            | Serving::ReadOnly
            | Serving::Silent => None,
        }
    }

    /// Sends the replies that are now due for requests without a log entry.
    pub fn answer_ready(&mut self, section: &mut Section<'_>) {
        if !self.has_ready() {
            return;
        }
        if let Some(inflight) = self.role.inflight() {
            inflight.release(&mut self.service.ready, section.outgoing);
        }
        self.perform_ready(section);
    }

    fn perform_ready(&mut self, section: &mut Section<'_>) {
        let access = self.access();
        for ready in std::mem::take(&mut self.service.ready) {
            let clients = &mut *section.clients;
            match ready {
                Ready::Established { connection, session, timeout_ms } => {
                    clients.with(connection, &mut |c| c.established(session, timeout_ms, access));
                }
                Ready::Refused { connection } => {
                    clients.with(connection, &mut |c| c.refused(access));
                }
                Ready::Close { connection } => clients.with(connection, &mut |c| c.close()),
                Ready::Confirmed { connection } => {
                    self.with_desk(section, connection, |connection, desk| {
                        connection.confirmed(desk);
                    });
                }
                Ready::LetGo { connection } => clients.with(connection, &mut |c| c.let_go()),
                Ready::CloseAll => clients.close_all(),
                Ready::Answer { origin, err } => {
                    self.record_unlogged(section, origin, err);
                    self.answer(section, origin, section.tree.last_zxid(), err, &|_| {});
                }
                Ready::FailedMulti { origin, error, failed } => {
                    self.record_unlogged(section, origin, error.number());
                    let body = |out: &mut Vec<u8>| put_failed_multi(failed.results(error), out);
                    self.answer(section, origin, section.tree.last_zxid(), 0, &body);
                }
                Ready::Synced { origin, body } => self.answer_sync(section, origin, &body),
            }
        }
    }

    /// Counts and audits the result of a request that has no log entry.
    fn record_unlogged(&mut self, section: &mut Section<'_>, origin: ReplyTarget, err: i32) {
        if err == ErrorCode::ThrottledOp.number() {
            section.watches.metrics().counters.throttled_ops += 1;
        }
        let Service { trail, config, events, .. } = &mut self.service;
        if let Some(trail) = trail {
            trail.refused(&config.auth, origin.connection, origin.op, err, events);
        }
    }

    fn answer_sync(&self, section: &mut Section<'_>, origin: ReplyTarget, body: &[u8]) {
        let zxid = section.tree.last_zxid();
        match read_sync(body, self.service.config.field_size_max) {
            Ok(path) => self.answer(section, origin, zxid, 0, &|out| put_synced(&path, out)),
            Err(code) => self.answer(section, origin, zxid, code.number(), &|_| {}),
        }
    }

    fn begin_session(
        &mut self,
        session: SessionId,
        timeout_ms: i32,
        origin: Option<ReplyTarget>,
        now: Time,
    ) {
        let sessions = &mut self.service.sessions;
        if sessions.get(session).is_none() {
            // The session is not tracked yet if it was opened through a replica, or before this
            // member became primary.
            let place = origin.map_or(SessionLocation::default(), |origin| {
                SessionLocation::on(origin.connection)
            });
            sessions.track(session, millis(timeout_ms), place, now);
        }
        self.service.events.push(Event::SessionOpened { session, timeout_ms });
    }

    /// Removes the session, and returns the connection that it was on.
    fn end_session(&mut self, session: SessionId) -> Option<ConnectionId> {
        self.service.events.push(Event::SessionClosed { session });
        if self.service.config.local_sessions != LocalSessions::Off {
            self.service.ended.note(session);
        }
        self.service.sessions.remove(session)?.connection
    }

    #[inline(always)] // saves passing the arguments on for every write
    fn answer_applied(
        &mut self,
        section: &mut Section<'_>,
        origin: ReplyTarget,
        record: &TxnRecord<'_>,
        results: &Results,
    ) {
        let zxid = Zxid(record.header.zxid);
        if origin.op == OpCode::CreateSession {
            let session = SessionId(record.header.client_id);
            let now = section.now;
            section.clients.with(origin.connection, &mut |c| {
                if let Txn::CreateSession { timeout_ms } = record.txn {
                    c.established(session, timeout_ms, Access::Full);
                    c.count_opening(zxid, now);
                } else {
                    c.close(); // the id belongs to a session that is being closed
                }
            });
            return;
        }
        let Service { trail, config, events, .. } = &mut self.service;
        if let Some(trail) = trail {
            trail.applied(&config.auth, origin.connection, origin.op, &record.txn, events);
        }
        let (err, is_multi) = match results {
            Results::One(result) => (result.err, false),
            // A multi reports failure in its results, never in its header.
            Results::Multi(results) => (moved(results), true),
        };
        self.answer(section, origin, zxid, err, &|out| {
            if is_multi {
                if let Txn::Multi(multi) = &record.txn {
                    put_multi_results(multi, results.ops(), out);
                }
            } else if err == 0 {
                put_result(origin.op, &record.txn, results.ops().first(), out);
            }
        });
    }

    fn answer(
        &self,
        section: &mut Section<'_>,
        origin: ReplyTarget,
        zxid: Zxid,
        err: i32,
        body: &dyn Fn(&mut Vec<u8>),
    ) {
        if origin.connection == ConnectionId::NONE {
            return; // an internal request, or one forwarded by a replica
        }
        if err == ErrorCode::SessionMoved.number() {
            // The client has moved to another member. Close the old connection without a reply,
            // because the client would mistake a reply for one from its new member.
            return section.clients.with(origin.connection, &mut |c| c.close());
        }
        let ends = origin.op == OpCode::CloseSession && err == 0;
        let then = if ends { Then::Close } else { Then::GoOn };
        let reply = Reply { xid: origin.xid, zxid, err, then };
        let is_there = self.with_desk(section, origin.connection, |connection, desk| {
            connection.answer(desk, reply, body);
        });
        if !is_there {
            section.watches.metrics().counters.stale_replies += 1;
        }
    }

    /// Runs `step` on the connection, if it still exists. Returns whether the connection exists.
    fn with_desk(
        &self,
        section: &mut Section<'_>,
        connection: ConnectionId,
        step: impl Fn(&mut Connection, &mut Desk<'_>),
    ) -> bool {
        let Section { tree, watches, clients, submissions, now, .. } = section;
        let config = &self.service.config;
        let mut is_there = false;
        clients.with(connection, &mut |connection| {
            is_there = true;
            let mut desk = Desk { now: *now, config, tree, watches: &mut **watches, submissions };
            step(connection, &mut desk);
        });
        is_there
    }
}

fn notify(
    config: &crate::Config,
    watches: &mut Watches,
    clients: &mut dyn Clients,
    zxid: Zxid,
    change: Change<'_>,
) {
    let triggered = watches.triggered(change.event, change.path);
    if triggered.is_empty() {
        return;
    }
    // If the znode is world-readable, skip the ACL check for what may be thousands of watchers.
    let list = change.acl.filter(|list| !config.auth.permits(Some(list), &[], perms::READ));
    for &connection in triggered {
        clients.with(connection, &mut |c| {
            c.notify(config, zxid, change.event, change.path, list);
        });
    }
}

/// The error code for a multi as a whole. There is only one such error: the session has moved to
/// another member.
fn moved(results: &[OpResult]) -> i32 {
    const MOVED: i32 = ErrorCode::SessionMoved.number();
    if results.iter().any(|result| result.err == MOVED) { MOVED } else { ErrorCode::Ok.number() }
}
