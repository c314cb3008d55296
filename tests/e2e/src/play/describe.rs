//! Writes replies and events as lines of a transcript.

use super::client::ReceivedItem;
use super::names::{DecodeResult, SymbolicNames, derived_password};
use jute::{Decode, Error, Reader};
use wire::{ConnectResponse, MultiHeader, OpCode, ReplyHeader};

/// The transcript line for an item that a client has received.
pub(super) fn describe_item(item: &ReceivedItem, names: &mut SymbolicNames) -> String {
    match item {
        ReceivedItem::Hello(bytes) => describe_connect_response(bytes, names),
        ReceivedItem::Reply { op, header, body } => {
            format!("{} {}", op_name(*op), describe_reply(*op, *header, body, names))
        }
        ReceivedItem::Barrier(header) if header.err == 0 => {
            format!("at {}", names.format_zxid(header.zxid))
        }
        ReceivedItem::Barrier(header) => format!("ping refused: {}", header.err),
        ReceivedItem::Event { header, body } => describe_event(*header, body, names),
        ReceivedItem::Missing { op } => format!("{} no reply", op_name(*op)),
        ReceivedItem::Unexpected(frame) => format!("unexpected frame {}", hex::encode(frame)),
        ReceivedItem::Closed => "closed".to_owned(),
        ReceivedItem::Silence => "silence".to_owned(),
    }
}

/// The name of an operation, or its number if it is unknown.
#[must_use]
pub fn op_name(op: i32) -> String {
    OpCode::from_number(op).map_or_else(|| format!("op={op}"), |op| op.name().to_owned())
}

fn describe_connect_response(bytes: &[u8], names: &mut SymbolicNames) -> String {
    let mut reader = Reader::new(bytes);
    let Ok(answer) = ConnectResponse::decode(&mut reader) else {
        return format!("unknown answer to connect {}", hex::encode(bytes));
    };
    let size = bytes.len();
    let read_only = answer.read_only;
    if answer.session_id == 0 {
        let zeros = answer.password == [0; 16];
        let timeout = answer.timeout_ms;
        return format!("refused timeout={timeout} zeros={zeros} ro={read_only:?} size={size}");
    }
    let derived = answer.password[..] == derived_password(answer.session_id);
    let name = names.name_opened_session(answer.session_id);
    let timeout = answer.timeout_ms;
    format!("session {name} timeout={timeout} derived={derived} ro={read_only:?} size={size}")
}

fn describe_event(header: ReplyHeader, body: &[u8], names: &SymbolicNames) -> String {
    let mut reader = Reader::new(body);
    let mut decode = || -> DecodeResult<(i32, i32, String)> {
        Ok((reader.int()?, reader.int()?, describe_string(&mut reader)?))
    };
    match decode() {
        Ok((kind, state, path)) => {
            let kind = match kind {
                1 => "NodeCreated".to_owned(),
                2 => "NodeDeleted".to_owned(),
                3 => "NodeDataChanged".to_owned(),
                4 => "NodeChildrenChanged".to_owned(),
                other => format!("type {other}"),
            };
            let zxid = names.format_zxid(header.zxid);
            format!("event {kind} {path} zxid={zxid} state={state} err={}", header.err)
        }
        Err(_) => format!("event {}", hex::encode(body)),
    }
}

fn describe_reply(op: i32, header: ReplyHeader, body: &[u8], names: &mut SymbolicNames) -> String {
    let position = format!("{} err={}", names.format_zxid(header.zxid), header.err);
    if body.is_empty() {
        return position;
    }
    let mut reader = Reader::new(body);
    match describe_reply_body(op, &mut reader, names) {
        Ok(text) if reader.is_empty() => format!("{position} {text}"),
        Ok(text) => format!("{position} {text} and {}", hex::encode(reader.rest())),
        Err(_) => format!("{position} undecodable {}", hex::encode(body)),
    }
}

/// Describes the body of a reply to this operation.
fn describe_reply_body(
    op: i32,
    r: &mut Reader<'_>,
    names: &mut SymbolicNames,
) -> DecodeResult<String> {
    let Some(op) = OpCode::from_number(op) else { return Err(Error::BadValue(op)) };
    match op {
        OpCode::Create | OpCode::Sync => describe_string(r),
        OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
            Ok(format!("{} {}", describe_string(r)?, names.format_stat(r)?))
        }
        OpCode::Exists | OpCode::SetData | OpCode::SetAcl => names.format_stat(r),
        OpCode::GetData | OpCode::Reconfig => {
            Ok(format!("{} {}", describe_data(r)?, names.format_stat(r)?))
        }
        OpCode::GetAcl => Ok(format!("{} {}", describe_acl(r)?, names.format_stat(r)?)),
        OpCode::GetChildren | OpCode::GetEphemerals => describe_sorted_strings(r),
        OpCode::GetChildren2 => {
            Ok(format!("{} {}", describe_sorted_strings(r)?, names.format_stat(r)?))
        }
        OpCode::GetAllChildrenNumber | OpCode::AddWatch | OpCode::Error => Ok(r.int()?.to_string()),
        OpCode::Multi | OpCode::MultiRead => describe_multi(r, names),
        OpCode::WhoAmI => {
            let count = r.count(8)?.unwrap_or(0);
            let users: DecodeResult<Vec<_>> = (0..count)
                .map(|_| Ok(format!("{}={}", describe_string(r)?, describe_string(r)?)))
                .collect();
            let mut users = users?; // a set, which the reference lists in the order of its hashes
            users.sort();
            Ok(users.join(","))
        }
        OpCode::Sasl => describe_data(r),
        OpCode::Delete
        | OpCode::Ping
        | OpCode::Check
        | OpCode::CheckWatches
        | OpCode::RemoveWatches
        | OpCode::DeleteContainer
        | OpCode::Auth
        | OpCode::SetWatches
        | OpCode::SetWatches2
        | OpCode::CreateSession
        | OpCode::CloseSession => Err(Error::BadLength(0)),
    }
}

fn describe_multi(r: &mut Reader<'_>, names: &mut SymbolicNames) -> DecodeResult<String> {
    let mut results = Vec::new();
    loop {
        let header = MultiHeader::decode(r)?;
        if header.done {
            let end = format!("end {}/{}", header.op, header.err);
            results.push(if header == wire::MULTI_END { "end".to_owned() } else { end });
            return Ok(format!("[{}]", results.join("; ")));
        }
        let empty = [OpCode::Delete, OpCode::Check].map(OpCode::number).contains(&header.op);
        let body = if empty { String::new() } else { describe_reply_body(header.op, r, names)? };
        results.push(format!("{} {} {body}", op_name(header.op), header.err));
    }
}

/// Reads a list of strings and sorts it, because the reference sends it in hash table order.
fn describe_sorted_strings(r: &mut Reader<'_>) -> DecodeResult<String> {
    let Some(count) = r.count(4)? else { return Ok("null".to_owned()) };
    let mut all = (0..count).map(|_| describe_string(r)).collect::<DecodeResult<Vec<_>>>()?;
    all.sort();
    Ok(format!("{all:?}"))
}

/// Reads a string.
///
/// # Errors
/// If the input is truncated.
pub(super) fn describe_string(r: &mut Reader<'_>) -> DecodeResult<String> {
    Ok(r.string()?.map_or_else(|| "null".to_owned(), std::borrow::Cow::into_owned))
}

/// Data with more bytes than this is shown by its size and a checksum.
const SHOWN_DATA_BYTES_MAX: usize = 200;

/// Reads a buffer, and shows it as text if it is text.
///
/// # Errors
/// If the input is truncated.
pub(super) fn describe_data(r: &mut Reader<'_>) -> DecodeResult<String> {
    Ok(match r.buffer()? {
        None => "null".to_owned(),
        Some(bytes) if bytes.len() > SHOWN_DATA_BYTES_MAX => {
            let sum = bytes.iter().fold(0u32, |sum, b| sum.rotate_left(3) ^ u32::from(*b));
            format!("{} bytes {sum:08x}", bytes.len())
        }
        Some(bytes) => format!("{:?}", String::from_utf8_lossy(bytes)),
    })
}

/// Reads an ACL.
///
/// # Errors
/// If the input is truncated.
pub(super) fn describe_acl(r: &mut Reader<'_>) -> DecodeResult<String> {
    let Some(count) = r.count(12)? else { return Ok("null".to_owned()) };
    let entries: DecodeResult<Vec<_>> = (0..count)
        .map(|_| Ok(format!("{}:{}:{}", r.int()?, describe_string(r)?, describe_string(r)?)))
        .collect();
    Ok(format!("acl{:?}", entries?))
}
