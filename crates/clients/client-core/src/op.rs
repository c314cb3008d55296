//! Single writes and reads, as they stand alone or within a multi, and the kinds of node.

use crate::reply::Expect;
use crate::request::{put_acl, usable, valid};
use crate::{Chroot, Error};
use bytes::Bytes;
use jute::{Encode, put_bool, put_buffer, put_int, put_long, put_string};
use std::borrow::Cow;
use std::time::Duration;
use wire::{Acl, MULTI_END, MultiHeader, OpCode, TTL_MAX_MS};

/// How long a node lives, and whether its name gets a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// The node stays until somebody deletes it.
    #[default]
    Persistent,
    /// The node is deleted when the session that created it ends. It cannot have children.
    Ephemeral,
    /// As `Persistent`; the server appends a number of ten digits to the name, larger than that of
    /// each node created there before.
    PersistentSequential,
    /// As `Ephemeral`, with such a number. Locks and queues are built of these.
    EphemeralSequential,
    /// The node is deleted some time after its last child was.
    Container,
    /// The node is deleted when it had no children and no write for this long, which is 1 ms at
    /// least.
    PersistentWithTtl(Duration),
    /// As `PersistentWithTtl`, with a number of ten digits.
    PersistentSequentialWithTtl(Duration),
}

impl Mode {
    fn flags(self) -> i32 {
        match self {
            Mode::Persistent => 0,
            Mode::Ephemeral => 1,
            Mode::PersistentSequential => 2,
            Mode::EphemeralSequential => 3,
            Mode::Container => 4,
            Mode::PersistentWithTtl(_) => 5,
            Mode::PersistentSequentialWithTtl(_) => 6,
        }
    }

    fn ttl(self) -> Option<Duration> {
        match self {
            Mode::PersistentWithTtl(ttl) | Mode::PersistentSequentialWithTtl(ttl) => Some(ttl),
            Mode::Persistent
            | Mode::Ephemeral
            | Mode::PersistentSequential
            | Mode::EphemeralSequential
            | Mode::Container => None,
        }
    }

    fn is_sequential(self) -> bool {
        matches!(
            self,
            Mode::PersistentSequential
                | Mode::EphemeralSequential
                | Mode::PersistentSequentialWithTtl(_)
        )
    }

    fn op(self) -> OpCode {
        match self {
            Mode::Container => OpCode::CreateContainer,
            Mode::PersistentWithTtl(_) | Mode::PersistentSequentialWithTtl(_) => OpCode::CreateTtl,
            Mode::Persistent
            | Mode::Ephemeral
            | Mode::PersistentSequential
            | Mode::EphemeralSequential => OpCode::Create2,
        }
    }
}

/// One write of a multi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Creates a node.
    Create {
        /// The path; a number is appended if the mode asks for one.
        path: String,
        /// Its data; null stays null.
        data: Option<Bytes>,
        /// Its access list; not empty.
        acl: Vec<Acl>,
        /// How long the node lives, and whether its name gets a number.
        mode: Mode,
    },
    /// Deletes a node.
    Delete {
        /// The path of the node.
        path: String,
        /// The data version that the node must have; [`ANY_VERSION`](crate::ANY_VERSION) for any.
        version: i32,
    },
    /// Replaces a node's data.
    SetData {
        /// The path of the node.
        path: String,
        /// The new data; null stays null.
        data: Option<Bytes>,
        /// The data version that the node must have; [`ANY_VERSION`](crate::ANY_VERSION) for any.
        version: i32,
    },
    /// Changes nothing, and fails the whole multi if the node has another version.
    Check {
        /// The path of the node.
        path: String,
        /// The data version that the node must have; [`ANY_VERSION`](crate::ANY_VERSION) asks only
        /// that it exists.
        version: i32,
    },
}

/// One read of a multi-read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadOp {
    /// Reads a node's data.
    Data(String),
    /// Lists a node's children.
    Children(String),
}

impl Op {
    pub(crate) fn validate(&self) -> Result<(), Error> {
        match self {
            Op::Create { path, acl, mode, .. } => {
                // A sequence number makes a name of what ends with a slash.
                let full: Cow<'_, str> =
                    if mode.is_sequential() { format!("{path}1").into() } else { path.into() };
                if wire::validate_path(&full).is_err() {
                    return Err(Error::InvalidPath(path.clone()));
                }
                usable(acl)?;
                match mode.ttl().map(|ttl| ttl.as_millis()) {
                    Some(ms) if ms < 1 || ms > TTL_MAX_MS as u128 => {
                        Err(Error::InvalidArgument("a TTL must be between 1 ms and 2^40 - 1 ms"))
                    }
                    Some(_) | None => Ok(()),
                }
            }
            Op::Delete { path, .. } | Op::SetData { path, .. } | Op::Check { path, .. } => {
                valid(path)
            }
        }
    }

    /// The number of the operation, and the record that answers it.
    pub(crate) fn code(&self) -> (OpCode, Expect) {
        match self {
            Op::Create { mode, .. } => (mode.op(), Expect::Created),
            Op::Delete { .. } => (OpCode::Delete, Expect::Nothing),
            Op::SetData { .. } => (OpCode::SetData, Expect::Stat),
            Op::Check { .. } => (OpCode::Check, Expect::Nothing),
        }
    }

    /// Appends the record to `out`.
    pub(crate) fn encode(&self, chroot: &Chroot, out: &mut Vec<u8>) {
        match self {
            Op::Create { path, data, acl, mode } => {
                put_string(out, &chroot.add(path));
                put_buffer(out, data.as_deref());
                put_acl(out, acl);
                put_int(out, mode.flags());
                if let Some(ttl) = mode.ttl() {
                    put_long(out, i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX));
                }
            }
            Op::SetData { path, data, version } => {
                put_string(out, &chroot.add(path));
                put_buffer(out, data.as_deref());
                put_int(out, *version);
            }
            Op::Delete { path, version } | Op::Check { path, version } => {
                put_string(out, &chroot.add(path));
                put_int(out, *version);
            }
        }
    }
}

pub(crate) fn encode_multi(ops: &[Op], chroot: &Chroot, out: &mut Vec<u8>) {
    for op in ops {
        MultiHeader { op: op.code().0.number(), done: false, err: -1 }.encode(out);
        op.encode(chroot, out);
    }
    MULTI_END.encode(out);
}

pub(crate) fn encode_multi_read(ops: &[ReadOp], chroot: &Chroot, out: &mut Vec<u8>) {
    for op in ops {
        let (code, path) = match op {
            ReadOp::Data(path) => (OpCode::GetData, path),
            ReadOp::Children(path) => (OpCode::GetChildren, path),
        };
        MultiHeader { op: code.number(), done: false, err: -1 }.encode(out);
        put_string(out, &chroot.add(path));
        put_bool(out, false);
    }
    MULTI_END.encode(out);
}
