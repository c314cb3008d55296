//! Encodes the steps of a plan as client requests, and interprets the responses.

use jute::{Decode, Encode, Reader, Writer};
use tree::reconcile::ReconcileOp;
use wire::{ErrorCode, MULTI_END, MultiHeader, OpCode, ZnodeLifetime};

/// Encodes all steps as one request. A single step is sent without a multi, because the multi's
/// overhead could push a znode of nearly maximum size over the request size limit.
pub(super) fn encode_steps(ops: &[ReconcileOp]) -> (OpCode, Vec<u8>) {
    let mut body = Vec::new();
    if let [reconcile_op] = ops {
        return (encode_step(reconcile_op, &mut body), body);
    }
    for reconcile_op in ops {
        let start = body.len();
        let header = |op: OpCode| MultiHeader { op: op.number(), done: false, err: -1 };
        header(OpCode::Error).encode(&mut body);
        let record = body.len();
        let op = encode_step(reconcile_op, &mut body);
        let mut bytes = Vec::new();
        header(op).encode(&mut bytes);
        body[start..record].copy_from_slice(&bytes);
    }
    MULTI_END.encode(&mut body);
    (OpCode::Multi, body)
}

fn encode_step(reconcile_op: &ReconcileOp, out: &mut Vec<u8>) -> OpCode {
    match reconcile_op {
        ReconcileOp::Create { path, data, acl, kind } => {
            let (op, flags) = match kind {
                ZnodeLifetime::Persistent => (OpCode::Create, 0),
                ZnodeLifetime::Ephemeral(_) => (OpCode::Create, 1),
                ZnodeLifetime::Container => (OpCode::CreateContainer, 4),
                ZnodeLifetime::Ttl(_) => (OpCode::CreateTtl, 5),
            };
            let with = Writer::new(out).string(path).buffer(data.as_deref());
            let with = with.vector(acl).int(flags);
            if let ZnodeLifetime::Ttl(ms) = kind {
                with.long(*ms);
            }
            op
        }
        ReconcileOp::Set { path, data, version } => {
            Writer::new(out).string(path).buffer(data.as_deref()).int(*version);
            OpCode::SetData
        }
        ReconcileOp::Delete { path, version } => {
            Writer::new(out).string(path).int(*version);
            OpCode::Delete
        }
        ReconcileOp::SetAcl { path, acl, version } => {
            Writer::new(out).string(path).vector(acl).int(*version);
            OpCode::SetAcl
        }
    }
}

/// The error code of a rejected request; `None` if it succeeded.
pub(super) fn error_code(op: OpCode, (err, body): &(i32, Vec<u8>)) -> Option<i32> {
    if *err != 0 || op != OpCode::Multi {
        return Some(*err).filter(|err| *err != 0);
    }
    // The response to a failed multi contains only error codes: 0 for each operation before the one
    // that failed, and a generic code for each operation after it.
    let mut reader = Reader::new(body);
    while let Ok(MultiHeader { op: -1, done: false, .. }) = MultiHeader::decode(&mut reader) {
        match reader.int() {
            Ok(0) => {}
            Ok(err) => return Some(err),
            Err(_) => return Some(ErrorCode::MarshallingError.number()),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::{encode_steps, error_code};
    use jute::{Encode, Reader, put_int};
    use tree::reconcile::ReconcileOp;
    use wire::{Acl, CreateRequest, MULTI_END, MultiHeader, MultiIter, OpCode, ZnodeLifetime};

    #[test]
    fn several_steps_are_one_multi() {
        let path = |name: &str| format!("/{name}");
        let create = |name, kind| ReconcileOp::Create {
            path: path(name),
            data: None,
            acl: Acl::open(),
            kind,
        };
        let reconcile_ops = [
            create("a", ZnodeLifetime::Ttl(9)),
            create("b", ZnodeLifetime::Container),
            ReconcileOp::Delete { path: path("a"), version: -1 },
        ];
        let (op, body) = encode_steps(&reconcile_ops);
        assert_eq!(op, OpCode::Multi);
        let mut ops = MultiIter::new(Reader::new(&body));
        assert_eq!(ops.next_op().unwrap(), Some(OpCode::CreateTtl.number()));
        let ttl = CreateRequest::decode_ttl(&mut ops.reader).unwrap();
        assert_eq!((&*ttl.path, ttl.flags, ttl.ttl_ms), ("/a", 5, 9));
        assert_eq!(ops.next_op().unwrap(), Some(OpCode::CreateContainer.number()));
        assert_eq!(&*CreateRequest::decode(&mut ops.reader).unwrap().path, "/b");
        assert_eq!(encode_steps(&reconcile_ops[2..]).0, OpCode::Delete);
    }

    #[test]
    fn the_cause_of_a_refused_multi_is_found() {
        let mut body = Vec::new();
        for err in [0, -110, -2] {
            MultiHeader { op: -1, done: false, err }.encode(&mut body);
            put_int(&mut body, err);
        }
        MULTI_END.encode(&mut body);
        assert_eq!(error_code(OpCode::Multi, &(0, body)), Some(-110));
        let mut done = Vec::new();
        MultiHeader { op: 2, done: false, err: 0 }.encode(&mut done);
        assert_eq!(error_code(OpCode::Multi, &(0, done)), None);
        assert_eq!(error_code(OpCode::Delete, &(-101, Vec::new())), Some(-101));
    }
}
