//! The writes of a load: their requests and their expected replies.

use crate::program::{Request, RequestField};
use anyhow::{Context, Result, ensure};
use jute::{Decode, Reader};
use wire::{Acl, AuthId, MultiHeader, OpCode, ReplyHeader};

/// A write on the subtree of one worker, or on the shared node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WriteOp {
    /// One of ZooKeeper's four operations that create a node.
    Create {
        /// The opcode of the create variant.
        op: OpCode,
        /// The path, to which the server may append a sequence number.
        path: String,
        data: Vec<u8>,
        /// The create mode: persistent, ephemeral, sequential and so on.
        flags: i32,
        /// The index of the ACL in [`permissive_acl`].
        acl: usize,
    },
    /// Deletes a node.
    Delete {
        path: String,
        /// The expected version, or -1 for any.
        version: i32,
    },
    /// Replaces the data of a node.
    Set {
        path: String,
        data: Vec<u8>,
        /// The expected version, or -1 for any.
        version: i32,
    },
    /// Replaces the ACL of a node.
    SetAcl {
        path: String,
        /// The index of the ACL in [`permissive_acl`].
        acl: usize,
        /// The expected ACL version, or -1 for any.
        version: i32,
    },
    /// Compares the version of a node. It is only used in a multi.
    Check {
        path: String,
        /// The expected version, or -1 for any.
        version: i32,
    },
    /// A multi: either all of these writes are applied, or none.
    Multi(Vec<WriteOp>),
    /// Obtains a sequence number by creating a sequential znode below the znode that all workers
    /// share.
    CreateSequential,
    /// Deletes a node created by `Draw`, identified by its name.
    DeleteSequential(String),
    /// Closes the session.
    Close,
}

/// The expected reply to a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ExpectedOutcome {
    /// Failure with this error code.
    Failed(i32),
    /// Success, with this path for the new node.
    Created(String),
    /// Success.
    Done,
    /// The errors of a multi, one for each operation; zeros if it succeeded.
    Multi(Vec<i32>),
    /// Success. The new node may have any path below the shared node, since its sequence number
    /// also depends on other workers.
    SequentialCreated,
}

/// The parent znode under which all workers create sequential znodes.
pub(super) const SHARED_PARENT: &str = "/shared";
/// The lifetime of TTL nodes, in ms. It is longer than any test.
const TTL_MS: i64 = 86_400_000;

/// ACLs that forbid nothing, so that the outcome of a write does not depend on them.
#[must_use]
pub(super) fn permissive_acl(number: usize) -> Vec<Acl> {
    let mut list = Acl::open();
    match number % ACL_COUNT {
        1 => list.push(Acl { perms: 1, id: AuthId::new("ip", "127.0.0.1") }),
        2 => list
            .push(Acl { perms: 31, id: AuthId::new("digest", "u:AAAAAAAAAAAAAAAAAAAAAAAAAAA=") }),
        _ => {}
    }
    list
}

/// The number of distinct ACLs that [`permissive_acl`] returns.
pub(super) const ACL_COUNT: usize = 3;

impl WriteOp {
    /// The request for this write.
    #[must_use]
    pub(super) fn request(&self) -> Request {
        let text = |path: &String| RequestField::Text(path.clone());
        let list = |number: &usize| RequestField::acl(&permissive_acl(*number));
        let versioned = |op, path, version: &i32| {
            Request::new(op, vec![text(path), RequestField::Int(*version)])
        };
        match self {
            WriteOp::Create { op, path, data, flags, acl } => {
                let bytes = RequestField::Bytes(data.clone());
                let mut fields = vec![text(path), bytes, list(acl), RequestField::Int(*flags)];
                fields.extend((*op == OpCode::CreateTtl).then_some(RequestField::Long(TTL_MS)));
                Request::new(*op, fields)
            }
            WriteOp::Delete { path, version } => versioned(OpCode::Delete, path, version),
            WriteOp::Check { path, version } => versioned(OpCode::Check, path, version),
            WriteOp::Set { path, data, version } => {
                Request::set_data(path, RequestField::Bytes(data.clone()), *version)
            }
            WriteOp::SetAcl { path, acl, version } => Request::new(
                OpCode::SetAcl,
                vec![text(path), list(acl), RequestField::Int(*version)],
            ),
            WriteOp::Multi(ops) => Request::multi(ops.iter().map(WriteOp::request).collect()),
            WriteOp::CreateSequential => {
                let path = format!("{SHARED_PARENT}/n-");
                Request::create(OpCode::Create, &path, RequestField::Bytes(Vec::new()), 2)
            }
            WriteOp::DeleteSequential(name) => Request::delete(&format!("{SHARED_PARENT}/{name}")),
            WriteOp::Close => Request::new(OpCode::CloseSession, Vec::new()),
        }
    }
}

impl ExpectedOutcome {
    /// Checks that a reply matches this outcome.
    ///
    /// # Errors
    /// If the reply does not match.
    pub(super) fn check_reply(&self, header: ReplyHeader, body: &[u8]) -> Result<()> {
        let expected = if let ExpectedOutcome::Failed(err) = self { *err } else { 0 };
        ensure!(header.err == expected, "err={}, not {expected}", header.err);
        match self {
            ExpectedOutcome::Failed(_)
            | ExpectedOutcome::Done
            | ExpectedOutcome::SequentialCreated => {}
            ExpectedOutcome::Created(path) => {
                let created = Reader::new(body).string()?.context("no path")?;
                ensure!(created == *path, "created {created}, not {path}");
            }
            ExpectedOutcome::Multi(errors) => {
                let found = multi_errors(body, errors.len())?;
                ensure!(found == *errors, "a multi gave {found:?}, not {errors:?}");
            }
        }
        Ok(())
    }
}

/// The errors in the reply to a multi, one for each operation; zeros if it succeeded.
fn multi_errors(body: &[u8], count: usize) -> Result<Vec<i32>> {
    let mut reader = Reader::new(body);
    let first = MultiHeader::decode(&mut reader)?;
    if first.op != OpCode::Error.number() {
        return Ok(vec![0; count]);
    }
    let mut errors = vec![reader.int()?];
    loop {
        let header = MultiHeader::decode(&mut reader)?;
        if header.done {
            return Ok(errors);
        }
        errors.push(reader.int()?);
    }
}
