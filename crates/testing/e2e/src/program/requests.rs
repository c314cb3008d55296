//! Constructors of the well-formed requests that loads and tests send.

use super::{Request, Value};
use wire::{Acl, OpCode};

/// The lifetime of the TTL nodes of [`Request::create`], in ms.
const TTL_MS: i64 = 3_600_000;

impl Request {
    /// A create of any of the four opcodes, with an open ACL.
    #[must_use]
    pub fn create(op: OpCode, path: &str, data: Value, flags: i32) -> Request {
        let mut values = vec![path.into(), data, Value::acl(&Acl::open()), Value::Int(flags)];
        values.extend((op == OpCode::CreateTtl).then_some(Value::Long(TTL_MS)));
        Request::new(op, values)
    }

    /// A setData. The version -1 matches any version.
    #[must_use]
    pub fn set_data(path: &str, data: Value, version: i32) -> Request {
        Request::new(OpCode::SetData, vec![path.into(), data, Value::Int(version)])
    }

    /// A delete of any version.
    #[must_use]
    pub fn delete(path: &str) -> Request {
        Request::new(OpCode::Delete, vec![path.into(), Value::Int(-1)])
    }

    /// One of the reads that can set a watch.
    #[must_use]
    pub fn read(op: OpCode, path: &str, watch: bool) -> Request {
        Request::new(op, vec![path.into(), Value::Bool(watch)])
    }

    /// A sync.
    #[must_use]
    pub fn sync(path: &str) -> Request {
        Request::new(OpCode::Sync, vec![path.into()])
    }

    /// A multi of these operations.
    #[must_use]
    pub fn multi(operations: Vec<Request>) -> Request {
        Request::new(OpCode::Multi, vec![Value::Operations(operations)])
    }

    /// An addAuth, with its reserved xid.
    #[must_use]
    pub fn auth(scheme: &str, credentials: &str) -> Request {
        let values = vec![Value::Int(0), scheme.into(), Value::Bytes(credentials.into())];
        Request::new(OpCode::Auth, values).with_xid(wire::xid::AUTH)
    }
}

impl Value {
    /// An encoded ACL.
    #[must_use]
    pub fn acl(list: &[Acl]) -> Value {
        let mut bytes = Vec::new();
        jute::Writer::new(&mut bytes).vector(list);
        Value::Raw(bytes)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.to_owned())
    }
}
