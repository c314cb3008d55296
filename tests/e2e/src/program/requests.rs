//! Constructors of the well-formed requests that loads and tests send.

use super::{Request, RequestField};
use wire::{Acl, OpCode};

/// The lifetime of the TTL nodes of [`Request::create`], in ms.
const TTL_MS: i64 = 3_600_000;

impl Request {
    /// A create of any of the four opcodes, with an open ACL.
    #[must_use]
    pub fn create(op: OpCode, path: &str, data: RequestField, flags: i32) -> Request {
        let mut fields =
            vec![path.into(), data, RequestField::acl(&Acl::open()), RequestField::Int(flags)];
        fields.extend((op == OpCode::CreateTtl).then_some(RequestField::Long(TTL_MS)));
        Request::new(op, fields)
    }

    /// A setData. The version -1 matches any version.
    #[must_use]
    pub fn set_data(path: &str, data: RequestField, version: i32) -> Request {
        Request::new(OpCode::SetData, vec![path.into(), data, RequestField::Int(version)])
    }

    /// A delete of any version.
    #[must_use]
    pub fn delete(path: &str) -> Request {
        Request::new(OpCode::Delete, vec![path.into(), RequestField::Int(-1)])
    }

    /// One of the reads that can set a watch.
    #[must_use]
    pub fn read(op: OpCode, path: &str, watch: bool) -> Request {
        Request::new(op, vec![path.into(), RequestField::Bool(watch)])
    }

    /// A sync.
    #[must_use]
    pub fn sync(path: &str) -> Request {
        Request::new(OpCode::Sync, vec![path.into()])
    }

    /// A multi of these operations.
    #[must_use]
    pub fn multi(operations: Vec<Request>) -> Request {
        Request::new(OpCode::Multi, vec![RequestField::Operations(operations)])
    }

    /// An addAuth, with its reserved xid.
    #[must_use]
    pub fn auth(scheme: &str, credentials: &str) -> Request {
        let fields =
            vec![RequestField::Int(0), scheme.into(), RequestField::Bytes(credentials.into())];
        Request::new(OpCode::Auth, fields).with_xid(wire::xid::AUTH)
    }
}

impl RequestField {
    /// An encoded ACL.
    #[must_use]
    pub fn acl(list: &[Acl]) -> RequestField {
        let mut bytes = Vec::new();
        jute::Writer::new(&mut bytes).vector(list);
        RequestField::Raw(bytes)
    }
}

impl From<&str> for RequestField {
    fn from(text: &str) -> RequestField {
        RequestField::Text(text.to_owned())
    }
}
