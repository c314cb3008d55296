//! Dispatches the requests of an open session. This is the only place that classifies them.

use super::read_level::READS_SCHEME;
use super::{AfterReply, Connection, ConnectionContext, LifecyclePhase, ReplyHeaderFields};
use crate::auth::AuthRejection;
use crate::prepare::pending_memory;
use base::Zxid;
use jute::{Decode, Reader};
use std::sync::Arc;
use wire::{AuthId, AuthPacket, ErrorCode, OpCode, RequestHeader};

/// How an operation is handled.
enum RequestClass {
    /// Answered immediately, ahead of waiting requests.
    Immediate,
    /// Answered from the tree, after the earlier writes of its session.
    Read,
    /// Like `Read`, but the reply contains znode state, so the read is linearizable if the session
    /// has requested linearizable reads.
    ReadNodes,
    /// Submitted to the member for ordering.
    Write,
    /// Not allowed from clients.
    Refused,
}

/// Decides how an operation is handled. On a standalone server a `sync` request is treated as a
/// read, because the server has every committed write.
fn classify_request(op: OpCode, alone: bool) -> RequestClass {
    match op {
        OpCode::Auth | OpCode::Sasl => RequestClass::Immediate,
        OpCode::Exists
        | OpCode::GetData
        | OpCode::GetAcl
        | OpCode::GetChildren
        | OpCode::GetChildren2
        | OpCode::MultiRead
        | OpCode::GetEphemerals
        | OpCode::GetAllChildrenNumber => RequestClass::ReadNodes,
        OpCode::Ping
        | OpCode::CheckWatches
        | OpCode::RemoveWatches
        | OpCode::SetWatches
        | OpCode::SetWatches2
        | OpCode::AddWatch
        | OpCode::WhoAmI => RequestClass::Read,
        OpCode::Sync if alone => RequestClass::Read,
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
        | OpCode::Sync => RequestClass::Write,
        // `CreateSession` and `DeleteContainer` are internal to the server. ZooKeeper accepts them
        // from clients, so there a client can delete znodes without permission, or make its own
        // state inconsistent.
        OpCode::Error | OpCode::Check | OpCode::CreateSession | OpCode::DeleteContainer => {
            RequestClass::Refused
        }
    }
}

impl Connection {
    /// Whether [`Connection::receive`] would treat this frame as a write.
    #[must_use]
    pub fn is_write(&self, frame: &[u8]) -> bool {
        let header = RequestHeader::decode(&mut Reader::new(frame)).ok();
        let op = header.and_then(|header| OpCode::from_number(header.op));
        self.is_open()
            && op.is_some_and(|op| matches!(classify_request(op, false), RequestClass::Write))
    }

    /// What a write counts in flight: its frame, the identities, and the memory for its changes.
    #[must_use]
    pub fn size_in_flight(&self, frame: &[u8]) -> usize {
        let mut reader = Reader::new(frame);
        let header = RequestHeader::decode(&mut reader).ok();
        let op = header.and_then(|header| OpCode::from_number(header.op));
        frame.len() + self.identity_bytes + op.map_or(0, |op| pending_memory(op, reader.rest()))
    }

    pub(super) fn handle_request(&mut self, frame: &[u8], context: &mut ConnectionContext<'_>) {
        let mut reader = Reader::with_length_max(frame, context.config.field_size_max);
        let Ok(header) = RequestHeader::decode(&mut reader) else { return self.close() };
        let op = OpCode::from_number(header.op);
        let is_auth = matches!(op, Some(OpCode::Auth | OpCode::Sasl));
        if !is_auth && !context.config.auth.is_enforced_satisfied(&self.ids) {
            let err = ErrorCode::SessionClosedRequireSaslAuth.number();
            return self.reply_error_and_close(header.xid, Zxid::ZERO, err);
        }
        let body = reader.rest();
        match op.map(|op| (op, classify_request(op, context.config.alone))) {
            Some((op, RequestClass::ReadNodes)) if self.reads_linearizably => {
                self.queue_linearizable_read(op, header.xid, body, context);
            }
            Some((op, RequestClass::Read | RequestClass::ReadNodes)) => {
                self.handle_read(op, header.xid, body, context)
            }
            Some((op, RequestClass::Write)) => self.handle_write(op, header.xid, body, context),
            Some((OpCode::Auth, _)) => self.authenticate(header.xid, reader, context),
            Some((_, RequestClass::Immediate)) => {
                self.handle_sasl_token(header.xid, reader, context)
            }
            Some((_, RequestClass::Refused)) | None => {
                self.reply_error_and_close(header.xid, Zxid(-1), ErrorCode::Unimplemented.number());
            }
        }
    }

    fn handle_read(
        &mut self,
        op: OpCode,
        xid: i32,
        body: &[u8],
        context: &mut ConnectionContext<'_>,
    ) {
        if self.request_queue.is_empty() {
            if self.is_short_of_room && self.must_wait_for_space(op, body, context.tree) {
                self.queue_read(op, xid, body, context);
                return self.drain_request_queue(context);
            }
            let ids = Arc::clone(&self.ids);
            self.serve_read(op, xid, body, &ids, context.now, context);
        } else {
            self.queue_read(op, xid, body, context);
        }
    }

    fn handle_write(
        &mut self,
        op: OpCode,
        xid: i32,
        body: &[u8],
        context: &mut ConnectionContext<'_>,
    ) {
        if op == OpCode::CloseSession {
            self.phase = LifecyclePhase::Ending;
        }
        self.submit_or_hold_write(op, xid, body, context);
    }

    /// Handles an auth packet on arrival, ahead of waiting requests. A malformed packet closes the
    /// connection without a reply.
    fn authenticate(
        &mut self,
        xid: i32,
        mut reader: Reader<'_>,
        context: &mut ConnectionContext<'_>,
    ) {
        let Ok(packet) = AuthPacket::decode(&mut reader) else { return self.close() };
        if packet.scheme.as_deref() == Some(READS_SCHEME) {
            return self.set_read_level(xid, packet.auth.unwrap_or_default(), context);
        }
        self.work += (self.identity_bytes + packet.auth.map_or(0, <[u8]>::len)) as u64 * AUTH_WORK;
        // Of the present identities, only a certificate's affects the result.
        let certificate = self.ids.iter().find(|id| id.scheme == "x509");
        let mut ids = Vec::from_iter(certificate.cloned());
        let scheme = packet.scheme.as_deref().unwrap_or_default();
        let proved =
            context.config.auth.authenticate(scheme, packet.auth, self.remote.ip(), &mut ids);
        match proved {
            Ok(()) => self.add_ids(xid, ids),
            Err(AuthRejection::AuthFailed) => {
                self.counters.auth_failures += 1;
                self.login.refusal =
                    Some(format!("authentication with the scheme {scheme:?} failed"));
                self.reply_error_and_close(xid, Zxid::ZERO, ErrorCode::AuthFailed.number());
            }
            Err(AuthRejection::OtherEnsemble) => self.close(),
        }
    }

    /// Adds the identities that an auth packet has proved, and replies to the packet.
    fn add_ids(&mut self, xid: i32, mut proved: Vec<AuthId>) {
        proved.retain(|id| !self.ids.contains(id));
        if !proved.is_empty()
            && let Err(limit) = self.replace_ids([&self.ids[..], &proved].concat())
        {
            self.record_exceeded_limit(limit);
            self.counters.auth_failures += 1;
            self.login.refusal = Some("the connection has too many identities".to_owned());
            return self.reply_error_and_close(xid, Zxid::ZERO, ErrorCode::AuthFailed.number());
        }
        self.put_reply(ReplyHeaderFields::new(xid, Zxid::ZERO, 0), |_| Ok(()));
    }

    /// Replies with an error and closes the connection.
    pub(super) fn reply_error_and_close(&mut self, xid: i32, zxid: Zxid, err: i32) {
        self.put_reply(ReplyHeaderFields { xid, zxid, err, then: AfterReply::Close }, |_| Ok(()));
        self.close();
    }
}

/// The work of an auth packet per byte of its credentials and of the present identities.
const AUTH_WORK: u64 = 4;
