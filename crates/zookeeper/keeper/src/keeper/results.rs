//! Encodes the bodies of write replies from the transaction and the result of applying it.

use jute::{Decode, Encode, Reader, put_buffer, put_int, put_string};
use tree::OpResult;
use wire::{
    CreateTxn, ErrorCode, MULTI_END, MultiHeader, MultiTxn, OpCode, PathRequest, Stat, Txn,
};

/// The body of a successful write's reply.
pub(super) fn put_result(op: OpCode, txn: &Txn<'_>, result: Option<&OpResult>, out: &mut Vec<u8>) {
    match txn {
        Txn::Create(CreateTxn { path, .. }) => {
            put_string(out, path);
            if op != OpCode::Create {
                put_stat(result, out);
            }
        }
        Txn::SetData { data, reconfig: true, .. } => {
            put_buffer(out, *data);
            put_stat(result, out);
        }
        Txn::SetData { .. } | Txn::SetAcl { .. } => put_stat(result, out),
        Txn::Delete { .. }
        | Txn::Check { .. }
        | Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Error(_)
        | Txn::Multi(_) => {}
    }
}

pub(super) fn put_multi_results(multi: &MultiTxn<'_>, results: &[OpResult], out: &mut Vec<u8>) {
    let failed = results.iter().any(|result| result.err != 0);
    out.reserve(results.len() * SUB_RESULT_SIZE_EXPECTED);
    for ((op, body), result) in multi.parts().zip(results) {
        if failed {
            put_error_result(result.err, out);
        } else {
            put_sub_result(op, body, result, out);
        }
    }
    MULTI_END.encode(out);
}

/// The body of the reply to a multi that has failed with these results.
pub(super) fn put_failed_multi(results: impl Iterator<Item = ErrorCode>, out: &mut Vec<u8>) {
    results.for_each(|result| put_error_result(result.number(), out));
    MULTI_END.encode(out);
}

fn put_error_result(err: i32, out: &mut Vec<u8>) {
    MultiHeader { op: OpCode::Error.number(), done: false, err }.encode(out);
    put_int(out, err);
}

/// Appends the result of one operation. Only a create's record is decoded, for its path.
fn put_sub_result(op: i32, body: &[u8], result: &OpResult, out: &mut Vec<u8>) {
    let header = |op: OpCode, out: &mut Vec<u8>| {
        MultiHeader { op: op.number(), done: false, err: ErrorCode::Ok.number() }.encode(out);
    };
    match OpCode::from_number(op) {
        Some(OpCode::Create) => {
            header(OpCode::Create, out);
            put_path_of(body, out);
        }
        // Containers and TTL znodes get the same reply as create2.
        Some(OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl) => {
            header(OpCode::Create2, out);
            put_path_of(body, out);
            put_stat(Some(result), out);
        }
        Some(OpCode::SetData) => {
            header(OpCode::SetData, out);
            put_stat(Some(result), out);
        }
        Some(OpCode::Delete) => header(OpCode::Delete, out),
        Some(OpCode::Check) => header(OpCode::Check, out),
        // No proposer puts other operations into a multi.
        _ => put_error_result(ErrorCode::RuntimeInconsistency.number(), out),
    }
}

fn put_stat(result: Option<&OpResult>, out: &mut Vec<u8>) {
    match result.and_then(|result| result.stat.as_ref()) {
        Some(stat) => stat.encode(out),
        None => Stat::default().encode(out),
    }
}

/// Appends the path that is stored at the start of a record, so that the path in the reply matches
/// the log.
fn put_path_of(body: &[u8], out: &mut Vec<u8>) {
    let path = Reader::new(body).string().ok().flatten();
    put_string(out, &path.unwrap_or_default());
}

/// Appends the reply to a sync. The reply consists of the request's path.
pub(super) fn put_sync_reply(path: &PathRequest<'_>, out: &mut Vec<u8>) {
    put_buffer(out, path.path.as_deref().map(str::as_bytes));
}

/// The typical size of a result in a multi: a header, and a stat or a path.
const SUB_RESULT_SIZE_EXPECTED: usize = 9 + Stat::SIZE;

/// Decodes the body of a `sync` request. Called only when it is time to reply.
pub(super) fn decode_sync_request(
    body: &[u8],
    length_max: usize,
) -> Result<PathRequest<'_>, ErrorCode> {
    let mut request = Reader::with_length_max(body, length_max);
    PathRequest::decode(&mut request).map_err(|_| ErrorCode::MarshallingError)
}
