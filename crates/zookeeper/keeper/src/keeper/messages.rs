//! Messages between the services of members, in ZooKeeper's packet format: the requests that
//! replicas forward to the primary, and the primary's responses.
//!
//! The primary prepares a forwarded request like one from its own clients, using the identities in
//! the message. No client on the primary waits for the result. No client input can cause a replica
//! to send an invalid message. An invalid message is therefore the replica's fault, and the primary
//! closes the link to that replica. Source: ZooKeeper's `LearnerHandler`, `Leader` and `Follower`.

use super::batch::ProposalBatch;
use super::engine_requests::{EngineRequests, InvalidMessage};
use super::primary::{Primary, TxnOrigin};
use super::reads::ReadIndexRequest;
use super::{ApplyContext, Keeper, KeeperRole, KeeperState, PrepareContext, duration_from_ms};
use crate::session::{SessionLocation, SessionOwner};
use crate::{ClientIdentities, ReconfigContextFn};
use base::{NodeId, SessionId, Time, WallTime, Zxid};
use broadcast::{LinkId, ReadLevel, RequestTag};
use bytes::Bytes;
use jute::{Decode, Encode, Reader, put_int};
use trace::Event;
use tree::Tree;
use wire::quorum::{
    ActiveSessionList, ForwardedRequest, Packet, PacketKind, RevalidateReply, RevalidateRequest,
    put_packet_with_data,
};
use wire::{ErrorCode, OpCode};

/// A message from a replica's service, as the primary receives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaMessage {
    /// The link on which it arrived.
    pub from: LinkId,
    /// The replica that sent it.
    pub node: NodeId,
    /// One packet.
    pub bytes: Bytes,
}

impl Keeper {
    /// Handles messages from replicas, in order. Call it only on a primary
    /// ([`Keeper::is_primary`]). After an invalid message, the remaining messages from that link
    /// are ignored.
    ///
    /// Messages that a replica sent after a `sync` request are held until that request is answered
    /// ([`Keeper::take_released_messages`]). The reason is that ZooKeeper's replicas expect the
    /// results of writes and syncs in the order in which they forwarded the requests. If a later
    /// write committed before the sync response was sent, all further requests of that replica
    /// would be blocked permanently.
    pub fn handle_replica_messages(
        &mut self,
        tree: &Tree,
        now: Time,
        wall: WallTime,
        messages: &[ReplicaMessage],
        reconfig_context: ReconfigContextFn<'_>,
        out: &mut EngineRequests,
    ) {
        let KeeperRole::Primary(primary) = &mut self.role else { return };
        let context = PrepareContext { tree, now, wall, members: reconfig_context };
        let mut batch = ProposalBatch::with_capacity_of(primary.last_batch);
        for message in messages {
            if out.is_link_refused(message.from) {
                continue;
            }
            if primary.inflight.syncs.has_pending_from(message.from) {
                primary.held_messages.push(message.clone());
                continue;
            }
            let state = &mut self.service;
            if let Err(bad) = primary.handle_message(state, message, context, &mut batch, out) {
                out.refuse_link(message.from, bad);
            }
        }
        primary.finish_batch(batch, out);
    }

    /// Takes the messages that were held until a sync was answered, and are now released. The
    /// caller must pass them to [`Keeper::handle_replica_messages`] before any messages that
    /// arrived later.
    pub fn take_released_messages(&mut self) -> Vec<ReplicaMessage> {
        let KeeperRole::Primary(primary) = &mut self.role else { return Vec::new() };
        let Primary { held_messages, inflight, .. } = &mut **primary;
        held_messages
            .extract_if(.., |message| !inflight.syncs.has_pending_from(message.from))
            .collect()
    }

    /// Records the session activity that a replica reports ([`Keeper::take_session_activity`]).
    pub fn record_session_activity(
        &mut self,
        from: LinkId,
        touches: &[u8],
        now: Time,
        out: &mut EngineRequests,
    ) {
        if !matches!(self.role, KeeperRole::Primary(_) | KeeperRole::Active(_)) {
            return;
        }
        match ActiveSessionList::decode(Some(touches)) {
            Ok(touches) => touches.iter().for_each(|(session, timeout_ms)| {
                self.service.sessions.touch(SessionId(session), duration_from_ms(timeout_ms), now);
            }),
            Err(error) => out.refuse_link(from, error.into()),
        }
    }

    /// Handles the loss of the link to a replica. The sessions of that replica's clients stay alive
    /// until they expire, because the clients may reconnect to any member.
    pub fn link_lost(&mut self, link: LinkId) {
        if let KeeperRole::Primary(primary) = &mut self.role {
            primary.inflight.syncs.forget_link(link);
            primary.held_messages.retain(|message| message.from != link);
        }
    }

    /// Handles a message from the primary. All earlier deliveries must be applied first, because
    /// the message may depend on them.
    pub fn handle_primary_message(&mut self, context: &mut ApplyContext<'_>, message: &[u8]) {
        let KeeperRole::Replica(replica) = &mut self.role else { return };
        if let Err(InvalidMessage(reason)) =
            replica.handle_primary_message(&mut self.service, message, context)
        {
            self.service.events.push(Event::MessageRefused { reason });
        }
        self.send_ready_replies(context);
    }

    /// Handles the engine's response to a request in [`EngineRequests::reads`]. The read may run
    /// once `at_least` is applied, which may not have happened yet.
    pub fn handle_read_index(
        &mut self,
        apply_context: &mut ApplyContext<'_>,
        tag: RequestTag,
        at_least: Zxid,
    ) {
        let Some(inflight) = self.role.inflight() else { return };
        inflight.set_read_index(tag, at_least, apply_context.outgoing);
        self.send_ready_replies(apply_context);
    }
}

impl Primary {
    fn handle_message(
        &mut self,
        state: &mut KeeperState,
        message: &ReplicaMessage,
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
        out: &mut EngineRequests,
    ) -> Result<(), InvalidMessage> {
        let from = message.from;
        let packet = Packet::decode(&message.bytes)?;
        let mut data = Reader::new(packet.data.unwrap_or_default());
        match packet.kind() {
            Some(PacketKind::Request) => {
                let request = ForwardedRequest::decode(&mut data)?;
                // Answer a read index request directly only if it is the replica's own. If the
                // replica has relayed the request for an observer, order it like any failed write.
                // All members see the resulting error transaction, which serves as the response.
                if let Some(question) =
                    ReadIndexRequest::from_forwarded(&request, packet.auth_ids.as_ref())
                    && question.is_from_node(message.node)
                {
                    out.reads.push(self.inflight.syncs.queue_read_index(from, question));
                    return Ok(());
                }
                let ids = packet.auth_ids.map_or_default(|ids| ids.to_vec());
                self.handle_forwarded_request(
                    state,
                    from,
                    &request,
                    &ClientIdentities::new(ids),
                    context,
                    batch,
                    out,
                )
            }
            Some(PacketKind::Revalidate) => {
                let question = RevalidateRequest::decode(&mut data)?;
                out.answers.push((from, revalidate_session(state, from, question, context.now)));
                Ok(())
            }
            Some(_) | None => Err(InvalidMessage("a message type that replicas do not send")),
        }
    }

    #[allow(clippy::too_many_arguments)]
    fn handle_forwarded_request(
        &mut self,
        state: &mut KeeperState,
        from: LinkId,
        request: &ForwardedRequest<'_>,
        ids: &ClientIdentities,
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
        out: &mut EngineRequests,
    ) -> Result<(), InvalidMessage> {
        let ForwardedRequest { session_id, cxid, op, body } = *request;
        let session = SessionId(session_id);
        if session == SessionId::NONE {
            return Err(InvalidMessage("a request without a session"));
        }
        let op = OpCode::from_number(op).ok_or(InvalidMessage("an unknown operation"))?;
        // Restart the session timeout now. Client recipes treat the reply to a `sync` as proof that
        // the timeout has restarted, and the replica may crash before its next heartbeat reports
        // the client's activity.
        if op == OpCode::Sync {
            state.sessions.record_activity(session, context.now);
        }
        let head = TxnOrigin::internal(session, cxid, op, SessionOwner::Link(from));
        match op {
            OpCode::Create
            | OpCode::Create2
            | OpCode::CreateContainer
            | OpCode::CreateTtl
            | OpCode::Delete
            | OpCode::SetData
            | OpCode::SetAcl
            | OpCode::Multi
            | OpCode::Reconfig
            | OpCode::CloseSession
            // ZooKeeper's replicas forward the next two operations when a client sends them. Both
            // fail here.
            | OpCode::Check
            | OpCode::DeleteContainer => self.propose_write(state, head, ids, body, context, batch),
            OpCode::CreateSession => {
                let timeout_ms = Reader::new(body).int()?;
                self.create_session(state, from, head, timeout_ms, context, batch);
            }
            // The primary does not check the session's owner for a `sync`. If the session has moved
            // to another member, it is left to the replica to tell the client; that replica sees no
            // further writes of the session.
            OpCode::Sync => out.reads.push(self.inflight.syncs.queue_from_replica(ReadLevel::Proposed, from)),
            OpCode::Error
            | OpCode::Exists
            | OpCode::GetData
            | OpCode::GetAcl
            | OpCode::GetChildren
            | OpCode::Ping
            | OpCode::GetChildren2
            | OpCode::CheckWatches
            | OpCode::RemoveWatches
            | OpCode::MultiRead
            | OpCode::Auth
            | OpCode::SetWatches
            | OpCode::Sasl
            | OpCode::GetEphemerals
            | OpCode::GetAllChildrenNumber
            | OpCode::SetWatches2
            | OpCode::AddWatch
            | OpCode::WhoAmI => return Err(InvalidMessage("an operation that replicas handle locally")),
        }
        Ok(())
    }

    /// Opens a session with the id that a replica has chosen. If the session already exists and is
    /// not closing, the session moves to that replica.
    fn create_session(
        &mut self,
        state: &mut KeeperState,
        from: LinkId,
        head: TxnOrigin,
        timeout_ms: i32,
        context: PrepareContext<'_>,
        batch: &mut ProposalBatch,
    ) {
        let session = head.session;
        let closing = state.sessions.get(session).is_some_and(|liveness| liveness.closing);
        if !closing {
            move_session_to_replica(state, session, from, timeout_ms, context.now);
        }
        self.propose(state, head, &ClientIdentities::default(), context, batch, |_, out| {
            if closing {
                return Err(ErrorCode::SessionExpired);
            }
            put_int(out, timeout_ms);
            Ok(OpCode::CreateSession)
        });
    }
}

/// Handles a replica's request to resume a client's session. It succeeds if the session is alive.
fn revalidate_session(
    state: &mut KeeperState,
    from: LinkId,
    question: RevalidateRequest,
    now: Time,
) -> Bytes {
    let RevalidateRequest { session_id, timeout_ms } = question;
    let session = SessionId(session_id);
    state.events.push(Event::SessionAsked { session });
    let is_valid = state.sessions.is_open(session);
    if is_valid {
        move_session_to_replica(state, session, from, timeout_ms, now);
    }
    let mut message = Vec::new();
    put_packet_with_data(&mut message, PacketKind::Revalidate, -1, |out| {
        RevalidateReply { session_id, is_valid }.encode(out);
    });
    Bytes::from(message)
}

/// Moves the session to a replica, and closes its connection on this member if it has one.
fn move_session_to_replica(
    state: &mut KeeperState,
    session: SessionId,
    to: LinkId,
    timeout_ms: i32,
    now: Time,
) {
    let before = state.sessions.get(session).and_then(|liveness| liveness.connection);
    state
        .ready_actions
        .extend(before.map(|connection| super::ConnectionAction::Close { connection }));
    state.sessions.track(
        session,
        duration_from_ms(timeout_ms),
        SessionLocation::on_replica(to),
        now,
    );
}
