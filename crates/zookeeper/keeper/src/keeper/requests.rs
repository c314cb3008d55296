//! Request execution for engines that order requests instead of transactions: each request is
//! executed when it is delivered.
//!
//! Every member executes every request, whatever its role. A member executes a request in the same
//! way as a primary prepares one, and then applies the resulting transaction immediately.
//! Invariant: all members produce the same transaction. To ensure this, the transaction depends
//! only on the tree, the request and the settings in the log. It never depends on this member's
//! configuration file, clock, connections or requests in flight.

use super::{
    AccessMode, ApplyContext, ConnectionAction, Keeper, KeeperRole, ReplyTarget, duration_from_ms,
};
use crate::prepare::{PendingChanges, WritePreparer};
use crate::session::{SessionLocation, decode_holder, encode_holder};
use crate::{ClientIdentities, Config, ReconfigContext};
use base::{ConnectionId, SessionId, WallTime, Zxid};
use broadcast::{ItemBytes, RequestTag};
use jute::Reader;
use trace::Event;
use tree::{CONFIG_PATH, Tree};
use wire::quorum::{AuthIds, Membership, OrderedRequest, RequestOriginator};
use wire::{ErrorCode, OpCode, Txn, TxnHeader, TxnRecord};

/// The result of the last executed request. Its buffers are reused.
#[derive(Debug, Default)]
pub(super) struct RequestExecutor {
    /// The transaction's changes, until it is applied. Empty with an engine that orders
    /// transactions.
    pub(super) changes: PendingChanges,
    txn: Vec<u8>,
    /// The identities of the client.
    ids: ClientIdentities,
    /// The same identities, as encoded in the request.
    written_ids: Vec<u8>,
    events: Vec<Event>,
    /// The membership that a reconfiguration has set. It is kept until
    /// [`Keeper::take_reconfigured`] returns it.
    reconfigured: Option<(Zxid, Membership)>,
    /// The connections of clients that requested a reconfiguration and are waiting for it to
    /// complete.
    await_members: Vec<ConnectionId>,
    /// All transactions since the last [`Keeper::take_transactions`], if they are being kept.
    kept: Option<Vec<(Zxid, ItemBytes)>>,
}

/// A request to open or resume a session on the proposing member.
#[derive(Clone, Copy, Debug)]
struct OpenOrResumeSession {
    /// The timeout negotiated with the client.
    timeout_ms: i32,
    /// Whether the session exists already.
    renews: bool,
}

impl Keeper {
    /// Executes the next delivered request, applies the result, notifies the watchers, and replies
    /// to the client. `context` is set if this member proposed the request. A request that the tree
    /// already contains is skipped, because state transferred from another member can be ahead of
    /// the engine's deliveries.
    ///
    /// # Panics
    /// If `item` is not a request. The log should contain only requests, so the member must then
    /// stop.
    pub fn deliver(
        &mut self,
        apply_context: &mut ApplyContext<'_>,
        at: Zxid,
        tag: Option<RequestTag>,
        item: &[u8],
    ) {
        if at <= apply_context.tree.last_zxid() {
            return;
        }
        let (request, ids) = OrderedRequest::decode(item).expect("the order holds requests only");
        if request.op == OrderedRequest::SETTINGS {
            // A settings entry also yields an error transaction, as it does on members of 1.2 and
            // in stored logs.
            self.apply_settings(apply_context.tree, request.body);
        }
        if self.service.in_force.unknown.is_some() {
            return;
        }
        self.executed.set_identities(ids);
        let origin = match &mut self.role {
            KeeperRole::Active(active) => {
                tag.and_then(|tag| active.take_reply_target(tag, &mut self.service.ready_actions))
            }
            KeeperRole::Primary(_)
            | KeeperRole::Replica(_)
            | KeeperRole::WithoutQuorum { .. }
            | KeeperRole::ReadOnly
            | KeeperRole::Failed => None,
        };
        self.compare_digest(apply_context, &request);
        self.executed.changes.swap_parent_cache(apply_context.tree);
        self.executed.execute(&self.service.in_force.config, apply_context.tree, at, &request);
        self.executed.changes.swap_parent_cache(apply_context.tree);
        self.forward_operator_events(origin.is_some(), apply_context);
        let txn = std::mem::take(&mut self.executed.txn);
        let record = TxnRecord::decode(&txn).expect("it was written just now");
        let results = self.apply_to_tree(apply_context, &record, origin.is_some());
        self.executed.changes.clear();
        if let Some(kept) = &mut self.executed.kept {
            kept.push((at, ItemBytes::copy_from_slice(&txn)));
        }
        if let Txn::SetData { data: Some(text), reconfig: true, .. } = record.txn {
            let members = Membership::of_text(text, true);
            self.executed.reconfigured = members.map(|members| (at, members));
            if let Some(ReplyTarget { connection, .. }) = origin {
                // Hold the reply until the engine has switched to the new membership, because the
                // client may stop the removed members as soon as it receives the reply.
                apply_context.clients.with(connection, &mut |c| c.hold_output());
                self.executed.await_members.push(connection);
            }
        }
        match OpenOrResumeSession::from_request(&request) {
            Some(claim) => self.handle_open_or_resume(apply_context, claim, &record, origin),
            None => self.reply_and_end_session(apply_context, origin, &record, &results),
        }
        self.executed.txn = txn;
        if let KeeperRole::Active(active) = &mut self.role {
            active.inflight.record_applied(at);
        }
        self.send_ready_replies(apply_context);
    }

    /// From now on, keeps the transactions that requests produce, until
    /// [`Keeper::take_transactions`] takes them.
    pub fn keep_transactions(&mut self) {
        self.executed.kept.get_or_insert_default();
    }

    /// The transactions since the last call, in their order. None are kept before
    /// [`Keeper::keep_transactions`].
    pub fn take_transactions(&mut self) -> Vec<(Zxid, ItemBytes)> {
        self.executed.kept.as_mut().map_or_default(std::mem::take)
    }

    /// Takes the membership that a reconfiguration has set since the last call, with its position.
    pub fn take_reconfigured(&mut self) -> Option<(Zxid, Membership)> {
        self.executed.reconfigured.take()
    }

    /// Whether a client is waiting for a reconfiguration to complete.
    #[must_use]
    pub fn awaits_reconfig(&self) -> bool {
        !self.executed.await_members.is_empty()
    }

    /// Reports that the last reconfiguration has taken effect. [`Keeper::send_ready_replies`] then
    /// releases the replies to the clients that requested it.
    pub fn members_changed(&mut self) {
        let waiting = self.executed.await_members.drain(..);
        self.service
            .ready_actions
            .extend(waiting.map(|connection| ConnectionAction::ReleaseOutput { connection }));
    }

    /// Reports the operator events that a request has produced. Only the member whose client sent
    /// the request reports them.
    fn forward_operator_events(&mut self, is_own: bool, context: &ApplyContext<'_>) {
        if self.executed.events.is_empty() {
            return;
        }
        let events = std::mem::take(&mut self.executed.events);
        if let KeeperRole::Active(active) = &mut self.role
            && is_own
        {
            active.reports.forward(events, context.now, &mut self.service.events);
        }
    }

    /// Handles the outcome of an [`OpenOrResumeSession`]: the session now belongs to this or
    /// another member, or it was refused.
    fn handle_open_or_resume(
        &mut self,
        context: &mut ApplyContext<'_>,
        claim: OpenOrResumeSession,
        record: &TxnRecord<'_>,
        origin: Option<ReplyTarget>,
    ) {
        let OpenOrResumeSession { timeout_ms, renews } = claim;
        let session = SessionId(record.header.client_id);
        let asked = origin.map(|origin| origin.connection);
        let connection = asked.filter(|connection| *connection != ConnectionId::NONE);
        let state = &mut self.service;
        if !matches!(record.txn, Txn::CreateSession { .. }) {
            if let Some(connection) = connection {
                state.refuse_session(session, connection);
            }
            return;
        }
        let before = state.sessions.get(session).and_then(|liveness| liveness.connection);
        // A local session that is upgraded to a global one keeps its connection.
        let stays = asked.is_some() && connection.is_none();
        let place = connection
            .or(before.filter(|_| stays))
            .map_or(SessionLocation::default(), SessionLocation::on);
        let left = before.filter(|before| place.connection != Some(*before));
        state.ready_actions.extend(left.map(|connection| ConnectionAction::Close { connection }));
        state.sessions.track(session, duration_from_ms(timeout_ms), place, context.now);
        if !renews {
            state.events.push(Event::SessionOpened { session, timeout_ms });
        } else if connection.is_some() {
            state.events.push(Event::SessionRenewed { session });
        }
        if let Some(connection) = connection {
            let (zxid, now) = (Zxid(record.header.zxid), context.now);
            context.clients.with(connection, &mut |c| {
                c.complete_handshake(session, timeout_ms, AccessMode::Full);
                if !renews {
                    c.count_session_creation(zxid, now);
                }
            });
        }
    }
}

impl RequestExecutor {
    /// Sets the client's identities. They are usually the same as for the previous request.
    fn set_identities(&mut self, ids: AuthIds<'_>) {
        if ids.as_bytes() != self.written_ids {
            ids.as_bytes().clone_into(&mut self.written_ids);
            self.ids = ClientIdentities::new(ids.to_vec());
        }
    }

    /// Executes the request and encodes the resulting transaction.
    fn execute(&mut self, config: &Config, tree: &Tree, at: Zxid, request: &OrderedRequest<'_>) {
        let OrderedRequest { asker: originator, session_id, cxid, op, time, body, .. } = *request;
        let session = SessionId(session_id);
        let known = tree.session_timeout(session);
        let state = match (originator, known) {
            (RequestOriginator::Client, None) => Err(ErrorCode::SessionExpired),
            // The proposing member did not yet know that the client had moved.
            (RequestOriginator::Client, Some(timeout))
                if decode_holder(timeout) != request.member =>
            {
                Err(ErrorCode::SessionMoved)
            }
            (
                RequestOriginator::Client
                | RequestOriginator::LocalClient
                | RequestOriginator::Member,
                _,
            ) => Ok(()),
        };
        let ephemeral_state = match originator {
            RequestOriginator::LocalClient => Err(ErrorCode::EphemeralOnLocalSession),
            RequestOriginator::Client | RequestOriginator::Member => state,
        };
        let is_reconfig = op == OpCode::Reconfig.number()
            || op < 0 && map_internal_op(op) == Ok(OpCode::Reconfig);
        let (context, body) = if is_reconfig {
            split_reconfig_request(tree, op, body).unwrap_or_default()
        } else {
            (None, body)
        };
        let header = TxnHeader { client_id: session_id, cxid, zxid: at.0, time, op };
        self.txn.clear();
        let mut preparer = WritePreparer {
            config,
            tree,
            changes: &mut self.changes,
            zxid: at,
            time: WallTime(time),
            session,
            session_state: state,
            ephemeral_state,
            ids: &self.ids,
            members: &|| context.clone(),
            is_joiner: &|_| op == OrderedRequest::RECONFIG_WITH_JOINER,
            reconfiguring: false,
            events: &mut self.events,
            // The log holds the request, not this transaction, and the proposer has admitted it.
            size_max: usize::MAX,
            acl_work: None,
        };
        preparer.put_transaction(&header, &mut self.txn, |preparer, out| {
            if let Some(OpenOrResumeSession { timeout_ms, renews }) =
                OpenOrResumeSession::from_request(request)
            {
                if renews != known.is_some() {
                    return Err(ErrorCode::SessionExpired);
                }
                jute::put_int(out, encode_holder(timeout_ms, request.member, known));
                return Ok(OpCode::CreateSession);
            }
            match (originator, OpCode::from_number(op).map_or_else(|| map_internal_op(op), Ok)?) {
                (RequestOriginator::Member, OpCode::CloseSession) => {
                    let is_same = known.is_some() && Reader::new(body).int().ok() == known;
                    if !is_same {
                        return Err(ErrorCode::SessionMoved); // the client has reconnected
                    }
                    preparer.close_session(out)
                }
                (RequestOriginator::Member, _) => {
                    let path = std::str::from_utf8(body).map_err(|_| ErrorCode::BadArguments)?;
                    preparer.delete_expired(path, out)
                }
                (RequestOriginator::Client | RequestOriginator::LocalClient, op) => {
                    if op == OpCode::CloseSession && state == Err(ErrorCode::SessionMoved) {
                        return Err(ErrorCode::SessionMoved);
                    }
                    preparer.prepare_write(op, body, out)
                }
            }
        });
    }
}

impl OpenOrResumeSession {
    fn from_request(request: &OrderedRequest<'_>) -> Option<OpenOrResumeSession> {
        if request.op != OpCode::CreateSession.number() {
            return None;
        }
        let mut body = Reader::new(request.body);
        // Members never write a malformed body. Even if one did, all members would decode it
        // identically.
        let (timeout_ms, renews) = (body.int().unwrap_or(0), body.bool().unwrap_or(false));
        Some(OpenOrResumeSession { timeout_ms, renews })
    }
}

/// Maps an internal operation number, which clients cannot send, to an operation or an error. A
/// reconfiguration that lacks a quorum is still validated like any other, so that its client gets
/// errors in the usual order.
#[cold]
fn map_internal_op(op: i32) -> Result<OpCode, ErrorCode> {
    match op {
        OrderedRequest::RECONFIG_WITHOUT_QUORUM | OrderedRequest::RECONFIG_WITH_JOINER => {
            Ok(OpCode::Reconfig)
        }
        OrderedRequest::RECONFIG_DISABLED => Err(ErrorCode::ReconfigDisabled),
        _ => Err(ErrorCode::Unimplemented),
    }
}

/// Returns the membership that a reconfiguration is validated against, and the client's request.
///
/// The request carries the membership that its proposer knew, because before the first
/// reconfiguration each member's tree may show a different membership. A newer membership from the
/// log takes precedence. Only the proposer checks that enough members are connected (see
/// `reconfig_check`), because members can disagree about which of them are connected. The only
/// check here is that the current members include a quorum of the new configuration.
fn split_reconfig_request<'a>(
    tree: &Tree,
    op: i32,
    body: &'a [u8],
) -> Option<(Option<ReconfigContext>, &'a [u8])> {
    let mut reader = Reader::new(body);
    let proposers_text = reader.buffer().ok()?;
    let request = reader.rest();
    let Some(mut last_seen) = proposers_text.and_then(|text| Membership::of_text(text, true))
    else {
        return Some((None, request));
    };
    if let Some(logged) = logged_membership(tree)
        && logged.version() > last_seen.version()
    {
        last_seen = logged;
    }
    let synced = if op == OrderedRequest::RECONFIG_WITHOUT_QUORUM {
        Default::default()
    } else {
        last_seen.voters().chain(last_seen.observers()).collect()
    };
    let committed = last_seen.version();
    Some((Some(ReconfigContext { committed, synced, last_seen, knows_groups: false }), request))
}

/// The membership in the tree, if a reconfiguration in the log has written it.
fn logged_membership(tree: &Tree) -> Option<Membership> {
    let text = tree.data(tree.find(CONFIG_PATH)?)?;
    let shown = Membership::of_text(text, true)?;
    if Zxid(shown.version()).counter() == 0 {
        // A membership whose version is the first zxid of an epoch is from this member's file.
        return None;
    }
    Some(shown)
}
