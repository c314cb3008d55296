//! multiRead: several reads in one request, each with its own result.

use super::reads::{ReadHandler, ServeReadResult};
use super::{Connection, ConnectionContext, ReplyHeaderFields};
use crate::prepare::SubRequest;
use base::Zxid;
use jute::{Encode, Error, Reader, put_int};
use std::borrow::Cow;
use tree::Tree;
use wire::{ErrorCode, MULTI_END, MultiHeader, MultiIter, OpCode};

/// The decoded operations of a multiRead.
enum MultiReadOps<'a> {
    /// All operations are reads. They are run in order until one has a null path, because ZooKeeper
    /// detects a null path only when it reaches that read.
    Reads(Vec<(OpCode, Option<Cow<'a, str>>)>),
    /// All operations are writes, which is an error. ZooKeeper detects it only when it runs the
    /// first operation.
    Writes,
}

impl Connection {
    pub(super) fn multi_read(
        &mut self,
        xid: i32,
        zxid: Zxid,
        request: Reader<'_>,
        client: &ReadHandler<'_>,
        context: &mut ConnectionContext<'_>,
    ) {
        let malformed = ErrorCode::MarshallingError;
        match decode_ops(request) {
            Err(_) => self.put_reply(ReplyHeaderFields::new(xid, zxid, 0), |_| Err(malformed)),
            Ok(MultiReadOps::Writes) => {
                self.put_reply(ReplyHeaderFields::new(xid, zxid, malformed.number()), |out| {
                    MULTI_END.encode(out);
                    Ok(())
                })
            }
            Ok(MultiReadOps::Reads(reads)) => {
                let whole = reads.iter().all(|(_, path)| path.is_some());
                let err = if whole { ErrorCode::Ok } else { malformed };
                self.put_reply(ReplyHeaderFields::new(xid, zxid, err.number()), |out| {
                    put_results(&reads, client, context, out)?;
                    MULTI_END.encode(out);
                    Ok(())
                });
            }
        }
    }
}

/// Appends the results, and stops as soon as they are known to exceed the limit for a reply.
fn put_results(
    reads: &[(OpCode, Option<Cow<'_, str>>)],
    client: &ReadHandler<'_>,
    context: &mut ConnectionContext<'_>,
    out: &mut Vec<u8>,
) -> ServeReadResult {
    let (start, mut is_measured) = (out.len(), false);
    for (at, (op, path)) in reads.iter().enumerate() {
        let Some(path) = path else { break };
        put_result(*op, path, client.reply_bytes_max - (out.len() - start), client, context, out);
        let size = out.len() - start;
        let mut expected = size;
        if size > MEASURED_FROM_BYTES && !std::mem::replace(&mut is_measured, true) {
            expected = expected.saturating_add(public_data_size(&reads[at + 1..], context.tree));
        }
        // ACL checks take time without adding to the reply, so their work has the same limit.
        let is_too_costly = client.extra_work.get() > client.reply_bytes_max.max(WORK_ALLOWED);
        if expected > client.reply_bytes_max || is_too_costly || client.exceeded.get().is_some() {
            return Err(client.refuse_large_reply(size));
        }
    }
    Ok(())
}

/// The size of the data that these reads return from znodes that everyone may read.
fn public_data_size(reads: &[(OpCode, Option<Cow<'_, str>>)], tree: &Tree) -> usize {
    let reads = reads.iter().filter(|(op, _)| *op == OpCode::GetData);
    let nodes = reads.filter_map(|(_, path)| tree.find(path.as_deref()?));
    let data = nodes.filter(|node| tree.has_open_acl(*node)).filter_map(|node| tree.data(node));
    data.map(<[u8]>::len).fold(0, usize::saturating_add)
}

fn put_result(
    op: OpCode,
    path: &str,
    size_max: usize,
    client: &ReadHandler<'_>,
    context: &mut ConnectionContext<'_>,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    MultiHeader { op: op.number(), done: false, err: 0 }.encode(out);
    let outcome = if op == OpCode::GetData {
        client.put_data(path, context, out)
    } else {
        client.put_children(path, size_max, context, out).map(drop)
    };
    if let Err(code) = outcome {
        out.truncate(start);
        let err = code.number();
        MultiHeader { op: OpCode::Error.number(), done: false, err }.encode(out);
        put_int(out, err);
    }
}

/// Decodes the whole request first: a malformed request gets no results, and reads must not be
/// mixed with writes.
fn decode_ops(request: Reader<'_>) -> Result<MultiReadOps<'_>, Error> {
    let mut ops = MultiIter::new(request);
    let (mut reads, mut writes) = (Vec::new(), false);
    while let Some(number) = ops.next_op()? {
        match decode_op(number, &mut ops.reader)? {
            (op @ (OpCode::GetData | OpCode::GetChildren), path) => reads.push((op, path)),
            _ => writes = true,
        }
    }
    match (writes, reads.is_empty()) {
        (true, true) => Ok(MultiReadOps::Writes),
        (true, false) => Err(Error::BadValue(OpCode::MultiRead.number())),
        (false, _) => Ok(MultiReadOps::Reads(reads)),
    }
}

/// The operations of a multi or multiRead with their paths, up to the first malformed one.
pub fn multi_operations(body: &[u8]) -> impl Iterator<Item = (OpCode, Cow<'_, str>)> {
    let mut ops = MultiIter::new(Reader::new(body));
    std::iter::from_fn(move || {
        let (op, path) = decode_op(ops.next_op().ok()??, &mut ops.reader).ok()?;
        Some((op, path.unwrap_or_default()))
    })
}

/// Decodes a read or a write, and returns its path.
#[inline]
fn decode_op<'a>(number: i32, r: &mut Reader<'a>) -> Result<(OpCode, Option<Cow<'a, str>>), Error> {
    if let Some(op @ (OpCode::GetData | OpCode::GetChildren)) = OpCode::from_number(number) {
        let path = r.string()?;
        r.bool()?; // a multiRead sets no watches
        return Ok((op, path));
    }
    Ok(match SubRequest::decode(number, r)? {
        SubRequest::Create(op, request) => (op, Some(request.path)),
        SubRequest::Delete(request) => (OpCode::Delete, Some(request.path)),
        SubRequest::SetData(request) => (OpCode::SetData, Some(request.path)),
        SubRequest::Check(request) => (OpCode::Check, Some(request.path)),
    })
}

/// When the results reach this size, the remaining reads are measured before their data is copied.
const MEASURED_FROM_BYTES: usize = 256 << 10;
/// The work that a multiRead may take however low the limit for a reply is.
const WORK_ALLOWED: usize = 16 << 20;
