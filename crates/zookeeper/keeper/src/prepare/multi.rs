//! Prepares a whole request: dispatches single operations by opcode, and handles multi.

use super::{PrepareResult, WritePreparer};
use crate::admission::LimitViolation;
use jute::{Decode, Error, Reader, put_int};
use wire::{
    CheckVersionRequest, CreateMode, CreateRequest, DeleteRequest, EncodedAclList, ErrorCode,
    MultiIter, OpCode, ReconfigRequest, SetAclRequest, SetDataRequest, Txn,
};

/// A decoded operation of a multi.
#[allow(missing_docs, reason = "each variant is named after its request")]
pub enum SubRequest<'a> {
    Create(OpCode, CreateRequest<'a>),
    Delete(DeleteRequest<'a>),
    SetData(SetDataRequest<'a>),
    Check(CheckVersionRequest<'a>),
}

impl<'a> SubRequest<'a> {
    /// Decodes the operation with this number. Fails if it is not allowed in a multi.
    #[inline]
    pub fn decode(number: i32, r: &mut Reader<'a>) -> Result<SubRequest<'a>, Error> {
        Ok(match OpCode::from_number(number) {
            Some(op @ (OpCode::Create | OpCode::Create2 | OpCode::CreateContainer)) => {
                // Inside a multi the flags are validated during decoding.
                let request = CreateRequest::decode(r)?;
                if CreateMode::from_flags(request.flags).is_none_or(|mode| mode.ttl) {
                    return Err(Error::BadValue(request.flags));
                }
                SubRequest::Create(op, request)
            }
            Some(op @ OpCode::CreateTtl) => SubRequest::Create(op, CreateRequest::decode_ttl(r)?),
            Some(OpCode::Delete) => SubRequest::Delete(DeleteRequest::decode(r)?),
            Some(OpCode::SetData) => {
                // Inside a multi the path must not be null.
                let path = r.string()?.ok_or(Error::BadLength(-1))?;
                SubRequest::SetData(SetDataRequest { path, data: r.buffer()?, version: r.int()? })
            }
            Some(OpCode::Check) => SubRequest::Check(CheckVersionRequest::decode(r)?),
            _ => return Err(Error::BadValue(number)),
        })
    }
}

impl WritePreparer<'_> {
    /// Prepares a client's write and appends the transaction's body to `out`.
    pub(crate) fn prepare_write(
        &mut self,
        op: OpCode,
        body: &[u8],
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        let limit = self.config.field_size_max;
        let mut r = Reader::with_length_max(body, limit);
        match op {
            OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
                let has_ttl = op == OpCode::CreateTtl;
                let decode =
                    if has_ttl { CreateRequest::decode_ttl } else { CreateRequest::decode };
                let request = decode(&mut r).map_err(|_| self.malformed_create_error(op, body))?;
                self.create(op, &request, false, out)
            }
            OpCode::Delete => {
                self.delete(&or_marshalling_error(DeleteRequest::decode(&mut r))?, false, out)
            }
            OpCode::SetData => {
                self.set_data(&or_marshalling_error(SetDataRequest::decode(&mut r))?, false, out)
            }
            OpCode::SetAcl => {
                self.set_acl(&or_marshalling_error(SetAclRequest::decode(&mut r))?, out)
            }
            OpCode::Multi => self.multi(r, out),
            OpCode::Reconfig => {
                self.reconfig(&or_marshalling_error(ReconfigRequest::decode(&mut r))?, out)
            }
            OpCode::CloseSession => self.close_session(out),
            OpCode::Error
            | OpCode::CreateSession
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
            | OpCode::DeleteContainer
            | OpCode::MultiRead
            | OpCode::Auth
            | OpCode::SetWatches
            | OpCode::Sasl
            | OpCode::GetEphemerals
            | OpCode::GetAllChildrenNumber
            | OpCode::SetWatches2
            | OpCode::AddWatch
            | OpCode::WhoAmI => Err(ErrorCode::Unimplemented),
        }
    }

    /// Prepares the failure of a write that exceeds a limit. A multi fails with a result for each
    /// operation, because ZooKeeper's C client cannot read a reply without them.
    #[cold]
    pub(crate) fn prepare_limit_error(
        &self,
        violation: LimitViolation,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        self.check_session()?;
        let error = violation.limit.error_code();
        let failed = violation.in_multi.ok_or(error)?;
        put_int(out, failed.count.cast_signed());
        for result in failed.results(error) {
            if result == ErrorCode::Ok {
                // ZooKeeper takes the first error in a multi for its cause, whatever the code.
                Txn::Check { path: "".into(), version: 0 }.encode_in_multi(out);
            } else {
                Txn::error(result).encode_in_multi(out);
            }
        }
        Ok(OpCode::Multi)
    }

    /// The error for a create that cannot be decoded. If decoding fails only because the path is
    /// null, and the flags are invalid too, the error for the flags is returned.
    fn malformed_create_error(&self, op: OpCode, body: &[u8]) -> ErrorCode {
        let mut r = Reader::with_length_max(body, self.config.field_size_max);
        let mut without_path = || -> Result<CreateRequest<'_>, Error> {
            r.string()?;
            let (path, data, acl) = ("".into(), r.buffer()?, EncodedAclList::decode(&mut r)?);
            let flags = r.int()?;
            let ttl_ms = if op == OpCode::CreateTtl { r.long()? } else { -1 };
            Ok(CreateRequest { path, data, acl, flags, ttl_ms })
        };
        let flaw = without_path().ok().and_then(|request| self.create_mode(op, &request).err());
        flaw.unwrap_or(ErrorCode::MarshallingError)
    }

    /// Prepares all operations or none. A failed multi is still a transaction, which carries the
    /// results to every replica.
    fn multi(&mut self, request: Reader<'_>, out: &mut Vec<u8>) -> PrepareResult<OpCode> {
        let requests = or_marshalling_error(decode_multi(request))?;
        put_int(out, i32::try_from(requests.len()).expect("counts are bounded by frames"));
        let before = self.changes.savepoint();
        let mut failed = false;
        for request in &requests {
            if failed {
                Txn::error(ErrorCode::RuntimeInconsistency).encode_in_multi(out);
                continue;
            }
            let start = out.len();
            if let Err(code) = self.prepare_sub_request(request, out) {
                if code == ErrorCode::MarshallingError {
                    self.changes.roll_back(before); // the whole request is malformed, not one operation
                    return Err(code);
                }
                out.truncate(start);
                Txn::error(code).encode_in_multi(out);
                failed = true;
            }
        }
        if failed {
            self.changes.roll_back(before);
        }
        Ok(OpCode::Multi)
    }

    fn prepare_sub_request(
        &mut self,
        request: &SubRequest<'_>,
        out: &mut Vec<u8>,
    ) -> PrepareResult<OpCode> {
        match request {
            SubRequest::Create(op, request) => self.create(*op, request, true, out),
            SubRequest::Delete(request) => self.delete(request, true, out),
            SubRequest::SetData(request) => self.set_data(request, true, out),
            SubRequest::Check(request) => self.check_version(request, out),
        }
    }
}

/// Whether a write would create an ephemeral znode. False if it cannot be decoded.
pub(crate) fn creates_ephemeral(op: OpCode, body: &[u8], length_max: usize) -> bool {
    let mut reader = Reader::with_length_max(body, length_max);
    if op == OpCode::Multi {
        let Ok(requests) = decode_multi(reader) else { return false };
        for request in &requests {
            if let SubRequest::Create(op, create) = request
                && may_create_ephemeral(*op)
                && has_ephemeral_mode(create)
            {
                return true;
            }
        }
        return false;
    }
    may_create_ephemeral(op)
        && CreateRequest::decode(&mut reader).is_ok_and(|create| has_ephemeral_mode(&create))
}

/// Containers and TTL nodes have opcodes of their own.
fn may_create_ephemeral(op: OpCode) -> bool {
    matches!(op, OpCode::Create | OpCode::Create2)
}

fn has_ephemeral_mode(request: &CreateRequest<'_>) -> bool {
    CreateMode::from_flags(request.flags).is_some_and(|mode| mode.ephemeral)
}

/// Decodes all operations. One that cannot be decoded makes the whole request malformed.
pub fn decode_multi(request: Reader<'_>) -> Result<Vec<SubRequest<'_>>, Error> {
    let mut ops = MultiIter::new(request);
    let mut requests = Vec::with_capacity(REQUESTS_EXPECTED);
    while let Some(number) = ops.next_op()? {
        requests.push(SubRequest::decode(number, &mut ops.reader)?);
    }
    Ok(requests)
}

/// The memory that the primary needs for a write until it is applied, beyond the size of its body.
/// Only a multi of many operations needs much: each is small, but its changes are not.
#[inline]
pub(crate) fn pending_memory(op: OpCode, body: &[u8]) -> usize {
    let may_have_many = op == OpCode::Multi && body.len() > FEW_OPERATIONS_BYTES;
    if may_have_many { memory_of_operations(body) } else { 0 }
}

#[inline(never)]
fn memory_of_operations(body: &[u8]) -> usize {
    let (mut ops, mut count) = (MultiIter::new(Reader::new(body)), 0);
    // Stop as soon as the rest is too short to hold operations that count.
    while count + ops.reader.rest().len() / OPERATION_SIZE_MIN > OPERATIONS_FREE
        && let Ok(Some(number)) = ops.next_op()
        && SubRequest::decode(number, &mut ops.reader).is_ok()
    {
        count += 1;
    }
    count.saturating_sub(OPERATIONS_FREE) * OPERATION_MEMORY
}

/// A multi of at most this size has so few operations that only its bytes count in flight.
pub const FEW_OPERATIONS_BYTES: usize = OPERATIONS_FREE * OPERATION_SIZE_MIN;
/// The operations of a multi that are not counted, so that ordinary multis need not be decoded.
const OPERATIONS_FREE: usize = 96;
/// The encoded size of a delete with the shortest path.
const OPERATION_SIZE_MIN: usize = 19;
/// An operation makes one or two changes of 176 bytes each, in a queue that grows by doubling.
const OPERATION_MEMORY: usize = 384;
/// The expected number of operations in a multi. Most multis have no more than this.
const REQUESTS_EXPECTED: usize = 16;

fn or_marshalling_error<T>(read: Result<T, Error>) -> PrepareResult<T> {
    read.map_err(|_| ErrorCode::MarshallingError)
}
