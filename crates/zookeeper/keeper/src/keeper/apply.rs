//! Applies committed transactions: updates the tree, then notifies the watchers, then replies to
//! the client.

use super::results::{
    decode_sync_request, put_failed_multi, put_multi_results, put_result, put_sync_reply,
};
use super::{
    ConnectionAction, EngineRequests, Keeper, KeeperRole, KeeperState, LocalSessionMode,
    ReplyTarget, duration_from_ms,
};
use crate::connection::{AccessMode, AfterReply, Connection, ConnectionContext, ReplyHeaderFields};
use crate::session::SessionLocation;
use crate::{ClientConnections, SubmissionQueue, WatchTable, audit, namespace_metrics};
use base::{ConnectionId, SessionId, Time, Zxid};
use broadcast::RequestTag;
use trace::Event;
use tree::{NodeChangeEvent, OpResult, Tree, TxnResults};
use wire::{ErrorCode, OpCode, Txn, TxnRecord, perms};

/// Exclusive access to everything that changes when a transaction is applied.
#[allow(missing_debug_implementations)]
pub struct ApplyContext<'a> {
    /// The tree.
    pub tree: &'a mut Tree,
    /// The watch table.
    pub watches: &'a mut WatchTable,
    /// The connections.
    pub clients: &'a mut dyn ClientConnections,
    /// Collects the requests that a connection submits after a reply has unblocked it.
    pub submissions: &'a mut SubmissionQueue,
    /// The service's messages and requests for the engine.
    pub outgoing: &'a mut EngineRequests,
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
    pub fn apply(&mut self, context: &mut ApplyContext<'_>, at: Zxid, item: &[u8]) {
        let record = TxnRecord::decode(item).expect("the order holds transactions only");
        assert_eq!(record.header.zxid, at.0, "a transaction stands where it says it does");
        let session = SessionId(record.header.client_id);
        let origin = self.take_reply_target(&record);
        let results = self.apply_to_tree(context, &record, origin.is_some());
        if self.stop_on_digest_mismatch(context) {
            return;
        }
        if let KeeperRole::Primary(primary) = &mut self.role {
            primary.record_applied(at);
        }
        if let Txn::CreateSession { timeout_ms } = record.txn {
            self.begin_session(session, timeout_ms, origin, context.now);
        }
        self.reply_and_end_session(context, origin, &record, &results);
        if let KeeperRole::Replica(replica) = &mut self.role {
            if origin.is_some() {
                replica.release_ready_replies(session, &mut self.service.ready_actions);
            }
            replica.record_applied(
                at,
                &record.header,
                &mut self.service.ready_actions,
                context.outgoing,
            );
        }
        self.send_ready_replies(context);
    }

    /// Updates the tree and notifies the watchers. `is_own` is true if this member prepared the
    /// transaction and still has its pending changes.
    #[inline(always)] // as for `reply_to_applied_write`
    pub(super) fn apply_to_tree(
        &mut self,
        context: &mut ApplyContext<'_>,
        record: &TxnRecord<'_>,
        is_own: bool,
    ) -> TxnResults {
        let at = Zxid(record.header.zxid);
        if !self.service.ready_actions.is_empty() {
            self.perform_ready_actions(context); // before the change becomes visible
        }
        if self.service.auditor.is_some() && matches!(record.txn, Txn::CloseSession { .. }) {
            let session = SessionId(record.header.client_id);
            audit::audit_session_end(context.tree, session, &mut self.service.events);
        }
        let applied = {
            let ApplyContext { tree, watches: table, clients, .. } = context;
            let config = &self.service.config;
            let mut notify =
                |change: NodeChangeEvent<'_>| notify_watchers(config, table, *clients, at, change);
            let changes = match &self.role {
                KeeperRole::Primary(primary) if is_own => primary.pending_changes(),
                KeeperRole::Primary(_)
                | KeeperRole::Replica(_)
                | KeeperRole::Active(_)
                | KeeperRole::WithoutQuorum { .. }
                | KeeperRole::ReadOnly
                | KeeperRole::Failed => &self.executed.changes,
            };
            tree.apply_with_hints(record, changes.apply_hints(at), &mut notify)
        };
        namespace_metrics::count_writes(
            context.watches.metrics(),
            &record.txn,
            applied.results.ops(),
        );
        if applied.digest_mismatch.is_some() {
            self.service.events.push(Event::DigestMismatch { zxid: at });
        }
        applied.results
    }

    /// Replies to the client that requested a transaction. If the transaction ends a session, that
    /// session's connection is closed after the reply.
    #[inline(always)] // as for `reply_to_applied_write`
    pub(super) fn reply_and_end_session(
        &mut self,
        context: &mut ApplyContext<'_>,
        origin: Option<ReplyTarget>,
        record: &TxnRecord<'_>,
        results: &TxnResults,
    ) {
        let session = SessionId(record.header.client_id);
        let ends = matches!(record.txn, Txn::CloseSession { .. });
        let ended = if ends { self.end_session(session) } else { None };
        if let Some(origin) = origin {
            self.reply_to_applied_write(context, origin, record, results);
        }
        if let Some(connection) = ended {
            context.clients.with(connection, &mut |c| {
                if c.session() == session {
                    c.close();
                }
            });
        }
    }

    /// Finds the client that waits for this transaction, if the client is connected to this member.
    /// Any replies that must precede this client's reply are queued for sending.
    fn take_reply_target(&mut self, record: &TxnRecord<'_>) -> Option<ReplyTarget> {
        let action = &mut self.service.ready_actions;
        match &mut self.role {
            KeeperRole::Primary(primary) => {
                let tag = RequestTag(record.header.zxid.cast_unsigned());
                primary.inflight.take_reply_target(tag, action)
            }
            KeeperRole::Replica(replica) => {
                let (session, cxid) = (SessionId(record.header.client_id), record.header.cxid);
                replica.queues.take_answered_write(session, cxid, &record.txn, action)
            }
            KeeperRole::Active(_) // it tracks requests, not transactions
            | KeeperRole::WithoutQuorum { .. }
            | KeeperRole::ReadOnly
            | KeeperRole::Failed => None,
        }
    }

    /// Sends the replies that are now due for requests without a log entry.
    pub fn send_ready_replies(&mut self, context: &mut ApplyContext<'_>) {
        if !self.has_ready_replies() {
            return;
        }
        if let Some(inflight) = self.role.inflight() {
            inflight.release_ready_replies(&mut self.service.ready_actions, context.outgoing);
        }
        self.perform_ready_actions(context);
    }

    fn perform_ready_actions(&mut self, context: &mut ApplyContext<'_>) {
        let access = self.access_mode();
        for action in std::mem::take(&mut self.service.ready_actions) {
            let clients = &mut *context.clients;
            match action {
                ConnectionAction::Established { connection, session, timeout_ms } => {
                    clients.with(connection, &mut |c| {
                        c.complete_handshake(session, timeout_ms, access)
                    });
                }
                ConnectionAction::Refused { connection } => {
                    clients.with(connection, &mut |c| c.reject_handshake(access));
                }
                ConnectionAction::Close { connection } => {
                    clients.with(connection, &mut |c| c.close())
                }
                ConnectionAction::Confirmed { connection } => {
                    self.with_connection(context, connection, |connection, connection_context| {
                        connection.complete_read_round(connection_context);
                    });
                }
                ConnectionAction::ReleaseOutput { connection } => {
                    clients.with(connection, &mut |c| c.release_output())
                }
                ConnectionAction::CloseAll => clients.close_all(),
                ConnectionAction::Answer { origin, err } => {
                    self.record_unlogged_result(context, origin, err);
                    self.send_reply(context, origin, context.tree.last_zxid(), err, &|_| {});
                }
                ConnectionAction::FailedMulti { origin, error, failed } => {
                    self.record_unlogged_result(context, origin, error.number());
                    let body = |out: &mut Vec<u8>| put_failed_multi(failed.results(error), out);
                    self.send_reply(context, origin, context.tree.last_zxid(), 0, &body);
                }
                ConnectionAction::Synced { origin, body } => {
                    self.reply_to_sync(context, origin, &body)
                }
            }
        }
    }

    /// Counts and audits the result of a request that has no log entry.
    fn record_unlogged_result(
        &mut self,
        context: &mut ApplyContext<'_>,
        origin: ReplyTarget,
        err: i32,
    ) {
        if err == ErrorCode::ThrottledOp.number() {
            context.watches.metrics().counters.throttled_ops += 1;
        }
        let KeeperState { auditor, config, events, .. } = &mut self.service;
        if let Some(trail) = auditor {
            trail.record_refused(&config.auth, origin.connection, origin.op, err, events);
        }
    }

    fn reply_to_sync(&self, context: &mut ApplyContext<'_>, origin: ReplyTarget, body: &[u8]) {
        let zxid = context.tree.last_zxid();
        match decode_sync_request(body, self.service.config.field_size_max) {
            Ok(path) => {
                self.send_reply(context, origin, zxid, 0, &|out| put_sync_reply(&path, out))
            }
            Err(code) => self.send_reply(context, origin, zxid, code.number(), &|_| {}),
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
            sessions.track(session, duration_from_ms(timeout_ms), place, now);
        }
        self.service.events.push(Event::SessionOpened { session, timeout_ms });
    }

    /// Removes the session, and returns the connection that it was on.
    fn end_session(&mut self, session: SessionId) -> Option<ConnectionId> {
        self.service.events.push(Event::SessionClosed { session });
        if self.service.config.local_sessions != LocalSessionMode::Off {
            self.service.ended_sessions.insert(session);
        }
        self.service.sessions.remove(session)?.connection
    }

    #[inline(always)] // saves passing the arguments on for every write
    fn reply_to_applied_write(
        &mut self,
        context: &mut ApplyContext<'_>,
        origin: ReplyTarget,
        record: &TxnRecord<'_>,
        results: &TxnResults,
    ) {
        let zxid = Zxid(record.header.zxid);
        if origin.op == OpCode::CreateSession {
            let session = SessionId(record.header.client_id);
            let now = context.now;
            context.clients.with(origin.connection, &mut |c| {
                if let Txn::CreateSession { timeout_ms } = record.txn {
                    c.complete_handshake(session, timeout_ms, AccessMode::Full);
                    c.count_session_creation(zxid, now);
                } else {
                    c.close(); // the id belongs to a session that is being closed
                }
            });
            return;
        }
        let KeeperState { auditor, config, events, .. } = &mut self.service;
        if let Some(trail) = auditor {
            trail.record_applied(&config.auth, origin.connection, origin.op, &record.txn, events);
        }
        let (err, is_multi) = match results {
            TxnResults::One(result) => (result.err, false),
            // A multi reports failure in its results, never in its header.
            TxnResults::Multi(results) => (multi_error_code(results), true),
        };
        self.send_reply(context, origin, zxid, err, &|out| {
            if is_multi {
                if let Txn::Multi(multi) = &record.txn {
                    put_multi_results(multi, results.ops(), out);
                }
            } else if err == 0 {
                put_result(origin.op, &record.txn, results.ops().first(), out);
            }
        });
    }

    fn send_reply(
        &self,
        context: &mut ApplyContext<'_>,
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
            return context.clients.with(origin.connection, &mut |c| c.close());
        }
        let ends = origin.op == OpCode::CloseSession && err == 0;
        let after_reply = if ends { AfterReply::Close } else { AfterReply::KeepOpen };
        let reply = ReplyHeaderFields { xid: origin.xid, zxid, err, then: after_reply };
        let is_there =
            self.with_connection(context, origin.connection, |connection, connection_context| {
                connection.reply_to_oldest_write(connection_context, reply, body);
            });
        if !is_there {
            context.watches.metrics().counters.stale_replies += 1;
        }
    }

    /// Runs `step` on the connection, if it still exists. Returns whether the connection exists.
    fn with_connection(
        &self,
        context: &mut ApplyContext<'_>,
        connection: ConnectionId,
        step: impl Fn(&mut Connection, &mut ConnectionContext<'_>),
    ) -> bool {
        let ApplyContext { tree, watches: table, clients, submissions, now, .. } = context;
        let config = &self.service.config;
        let mut is_there = false;
        clients.with(connection, &mut |connection| {
            is_there = true;
            let mut connection_context =
                ConnectionContext { now: *now, config, tree, watches: &mut **table, submissions };
            step(connection, &mut connection_context);
        });
        is_there
    }
}

fn notify_watchers(
    config: &crate::Config,
    table: &mut WatchTable,
    clients: &mut dyn ClientConnections,
    zxid: Zxid,
    change: NodeChangeEvent<'_>,
) {
    let triggered = table.triggered(change.event, change.path);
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
fn multi_error_code(results: &[OpResult]) -> i32 {
    const MOVED: i32 = ErrorCode::SessionMoved.number();
    if results.iter().any(|result| result.err == MOVED) { MOVED } else { ErrorCode::Ok.number() }
}
