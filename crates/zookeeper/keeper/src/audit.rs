//! Audit logging of writes. The server that the client is connected to records each write when it
//! responds.
//!
//! An audit record cannot be built from the transaction alone: a failed transaction has no path,
//! and transactions never contain the client's user names. A note is therefore kept for each write
//! that is prepared or forwarded. A connection's writes are answered in order, so its notes are
//! consumed in order. A write is recorded even if its connection has closed. Source: ZooKeeper's
//! `AuditHelper` and `DataTree.deleteNodes`. Deviations: password hashes are omitted from ACLs, and
//! deletions of ephemeral znodes are not recorded again when a restarted server replays its log.

use crate::auth;
use crate::submission::{ClientIdentities, SubmittedRequest};
use base::{ConnectionId, SessionId};
use jute::{Decode, Reader};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::fmt::Write;
use trace::{Actor, AuditRecord, Event, Operation, Outcome};
use tree::Tree;
use wire::{
    CreateMode, CreateRequest, DeleteRequest, EncodedAclList, ErrorCode, MultiIter, OpCode,
    SetAclRequest, SetDataRequest, Txn, perms,
};

/// Notes on the writes in flight.
#[derive(Debug, Default)]
pub(crate) struct WriteAuditor(FxHashMap<ConnectionId, VecDeque<PendingAudit>>);

/// The parts of a request that its audit record needs.
#[derive(Debug)]
struct PendingAudit {
    session: SessionId,
    ids: ClientIdentities,
    /// `None` if the request cannot be decoded. Such a request fails, and ZooKeeper does not record
    /// it.
    details: Option<AuditDetails>,
}

#[derive(Debug, Default)]
struct AuditDetails {
    path: Option<String>,
    znode_type: Option<&'static str>,
    acl: Option<String>,
    /// The types of the znodes that a multi creates, by the paths in the request.
    creates: Vec<(String, &'static str)>,
}

impl WriteAuditor {
    /// Keeps an audit note for a write, until the write is answered.
    pub(crate) fn record_request(
        &mut self,
        request: &SubmittedRequest,
        op: OpCode,
        body: &[u8],
        length_max: usize,
    ) {
        if audit_operation(op).is_none() {
            return;
        }
        let details = decode_details(op, Reader::with_length_max(body, length_max));
        let SubmittedRequest { session, connection, .. } = *request;
        let audit = PendingAudit { session, ids: ClientIdentities::clone(&request.ids), details };
        self.0.entry(connection).or_default().push_back(audit);
    }

    /// Records a write whose transaction is applied.
    pub(crate) fn record_applied(
        &mut self,
        auth: &auth::Config,
        connection: ConnectionId,
        op: OpCode,
        txn: &Txn<'_>,
        events: &mut Vec<Event>,
    ) {
        let Some((operation, audit)) = self.take_pending(connection, op) else { return };
        let Some(details) = audit.details.as_ref() else { return };
        let actor = || audit_actor(auth, &audit);
        let record = |operation, znode, znode_type, acl, outcome| {
            let record = AuditRecord { actor: actor(), operation, znode, znode_type, acl, outcome };
            Event::Audit(Box::new(record))
        };
        match txn {
            Txn::Multi(multi) if multi.has_failed() => {
                events.push(record(operation, None, None, None, Outcome::Failure));
            }
            Txn::Multi(multi) => events.extend(multi.iter().filter_map(|(_, part)| {
                let (operation, path) = audited_multi_op(&part)?;
                let znode_type =
                    details.znode_type_of(path).filter(|_| operation == Operation::Create);
                Some(record(operation, Some(path.to_owned()), znode_type, None, Outcome::Success))
            })),
            Txn::Error(_) => events.push(failure_event(operation, details, actor())),
            Txn::Create(_)
            | Txn::Delete { .. }
            | Txn::SetData { .. }
            | Txn::SetAcl { .. }
            | Txn::Check { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. } => {
                // A sequential znode's path differs from the path in the request.
                let path = path_of(txn).map(str::to_owned);
                let AuditDetails { znode_type, acl, .. } = details;
                events.push(record(operation, path, *znode_type, acl.clone(), Outcome::Success));
            }
        }
    }

    /// Records a write that was refused without a transaction.
    pub(crate) fn record_refused(
        &mut self,
        auth: &auth::Config,
        connection: ConnectionId,
        op: OpCode,
        err: i32,
        events: &mut Vec<Event>,
    ) {
        if err == ErrorCode::ThrottledOp.number() {
            return; // the write never started, so there is no note
        }
        let Some((operation, audit)) = self.take_pending(connection, op) else { return };
        let failure = |details| failure_event(operation, details, audit_actor(auth, &audit));
        events.extend(audit.details.as_ref().map(failure));
    }

    fn take_pending(
        &mut self,
        connection: ConnectionId,
        op: OpCode,
    ) -> Option<(Operation, PendingAudit)> {
        let operation = audit_operation(op)?;
        let audits = self.0.get_mut(&connection)?;
        let audit = audits.pop_front()?;
        if audits.is_empty() {
            self.0.remove(&connection);
        }
        Some((operation, audit))
    }
}

/// Records the deletion of a session's ephemeral znodes. The tree must still contain them.
#[cold]
pub(crate) fn audit_session_end(tree: &Tree, session: SessionId, events: &mut Vec<Event>) {
    events.extend(tree.ephemerals(session).map(|path| {
        Event::Audit(Box::new(AuditRecord {
            actor: Actor::Server { session: Some(session) },
            znode: Some(path),
            ..AuditRecord::of_server(Operation::EphemeralDeletion, Outcome::Success)
        }))
    }));
}

impl AuditDetails {
    fn znode_type_of(&self, path: &str) -> Option<&'static str> {
        self.creates.iter().rev().find(|(created, _)| created == path).map(|(_, name)| *name)
    }
}

fn failure_event(operation: Operation, details: &AuditDetails, actor: Actor) -> Event {
    let AuditDetails { path, znode_type, acl, .. } = details;
    let (znode, znode_type, acl) = (path.clone(), *znode_type, acl.clone());
    let outcome = Outcome::Failure;
    Event::Audit(Box::new(AuditRecord { actor, operation, znode, znode_type, acl, outcome }))
}

fn audit_actor(auth: &auth::Config, audit: &PendingAudit) -> Actor {
    let names = audit.ids.iter().map(|id| auth.user_name(id));
    let users = names.filter(|name| !name.trim().is_empty()).map(str::to_owned).collect();
    // Every connection has an `ip` identity, and it is the first in the list.
    let ip = audit.ids.iter().find(|id| id.scheme == "ip").map(|id| id.id.clone());
    Actor::Client { session: audit.session, users, ip: ip.unwrap_or_default() }
}

/// The name of a write in the audit log; `None` if it is not recorded.
fn audit_operation(op: OpCode) -> Option<Operation> {
    Some(match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
            Operation::Create
        }
        OpCode::Delete | OpCode::DeleteContainer => Operation::Delete,
        OpCode::SetData => Operation::SetData,
        OpCode::SetAcl => Operation::SetAcl,
        OpCode::Multi => Operation::Multi,
        OpCode::Reconfig => Operation::Reconfig,
        OpCode::Error
        | OpCode::Exists
        | OpCode::GetData
        | OpCode::GetAcl
        | OpCode::GetChildren
        | OpCode::Sync
        | OpCode::Ping
        | OpCode::GetChildren2
        | OpCode::Check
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
        | OpCode::WhoAmI
        | OpCode::CreateSession
        | OpCode::CloseSession => return None,
    })
}

fn path_of<'a>(txn: &'a Txn<'_>) -> Option<&'a str> {
    match txn {
        Txn::Create(create) => Some(&create.path),
        Txn::Delete { path, .. }
        | Txn::SetData { path, .. }
        | Txn::SetAcl { path, .. }
        | Txn::Check { path, .. } => Some(path),
        Txn::CreateSession { .. } | Txn::CloseSession { .. } | Txn::Error(_) | Txn::Multi(_) => {
            None
        }
    }
}

/// The audit operation and path of a part of a multi; `None` if the part is not recorded.
fn audited_multi_op<'a>(txn: &'a Txn<'_>) -> Option<(Operation, &'a str)> {
    let operation = match txn {
        Txn::Create(_) => Operation::Create,
        Txn::Delete { .. } => Operation::Delete,
        Txn::SetData { .. } => Operation::SetData,
        Txn::SetAcl { .. }
        | Txn::Check { .. }
        | Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Error(_)
        | Txn::Multi(_) => return None,
    };
    Some((operation, path_of(txn)?))
}

fn decode_details(op: OpCode, mut body: Reader<'_>) -> Option<AuditDetails> {
    let of_path =
        |path: &str| AuditDetails { path: Some(path.to_owned()), ..AuditDetails::default() };
    let of_create = |request: CreateRequest<'_>| {
        let znode_type = Some(znode_type_name(request.flags)?);
        Some(AuditDetails { znode_type, ..of_path(&request.path) })
    };
    match audit_operation(op)? {
        Operation::Create if op == OpCode::CreateTtl => {
            of_create(CreateRequest::decode_ttl(&mut body).ok()?)
        }
        Operation::Create => of_create(CreateRequest::decode(&mut body).ok()?),
        Operation::Delete => Some(of_path(&DeleteRequest::decode(&mut body).ok()?.path)),
        Operation::SetData => Some(of_path(&SetDataRequest::decode(&mut body).ok()?.path)),
        Operation::SetAcl => {
            let request = SetAclRequest::decode(&mut body).ok()?;
            let acl = request.acl.map_or_default(|acl| acl_text(&acl));
            Some(AuditDetails { acl: Some(acl), ..of_path(&request.path) })
        }
        // A multi that cannot be decoded is still recorded, as a failure.
        Operation::Multi => Some(AuditDetails {
            creates: multi_creates(body).unwrap_or_default(),
            ..AuditDetails::default()
        }),
        Operation::Reconfig => Some(AuditDetails::default()),
        Operation::ServerStart | Operation::ServerStop | Operation::EphemeralDeletion => None,
    }
}

/// The path and znode type of each create in a multi. ZooKeeper does not record the type of a TTL
/// znode in a multi.
fn multi_creates(body: Reader<'_>) -> Option<Vec<(String, &'static str)>> {
    let mut creates = Vec::new();
    let mut ops = MultiIter::new(body);
    while let Some(number) = ops.next_op().ok()? {
        let r = &mut ops.reader;
        match OpCode::from_number(number) {
            Some(OpCode::Create | OpCode::Create2 | OpCode::CreateContainer) => {
                let request = CreateRequest::decode(r).ok()?;
                creates.push((request.path.into_owned(), znode_type_name(request.flags)?));
            }
            Some(OpCode::CreateTtl) => drop(CreateRequest::decode_ttl(r).ok()?),
            Some(OpCode::Delete) => drop(DeleteRequest::decode(r).ok()?),
            Some(OpCode::SetData) => drop(SetDataRequest::decode(r).ok()?),
            Some(OpCode::Check) => drop(wire::CheckVersionRequest::decode(r).ok()?),
            _ => return None,
        }
    }
    Some(creates)
}

/// ZooKeeper's name for the znode type that a create requests.
fn znode_type_name(flags: i32) -> Option<&'static str> {
    let CreateMode { ephemeral, sequential, container, ttl } = CreateMode::from_flags(flags)?;
    Some(match (ephemeral, sequential) {
        _ if container => "container",
        (_, true) if ttl => "persistent_sequential_with_ttl",
        (_, false) if ttl => "persistent_with_ttl",
        (true, true) => "ephemeral_sequential",
        (true, false) => "ephemeral",
        (false, true) => "persistent_sequential",
        (false, false) => "persistent",
    })
}

/// Formats an ACL as concatenated `scheme:id:permissions` entries.
fn acl_text(acls: &EncodedAclList<'_>) -> String {
    let mut text = String::new();
    for acl in acls.iter() {
        let acl = auth::mask_password_hash(&acl.to_owned());
        write!(text, "{}:{}:", acl.id.scheme, acl.id.id).expect("a text takes everything");
        let messages = PERMISSION_LETTERS.iter().filter(|(bit, _)| acl.perms & bit != 0);
        text.extend(messages.map(|(_, message)| *message));
    }
    text
}

const PERMISSION_LETTERS: [(i32, char); 5] = [
    (perms::CREATE, 'c'),
    (perms::DELETE, 'd'),
    (perms::READ, 'r'),
    (perms::WRITE, 'w'),
    (perms::ADMIN, 'a'),
];
