//! Translates register operations into server requests, and replies into the checker's
//! `RegisterReply` values.

use crate::program::{Request, RequestField};
use anyhow::{Context, Result, bail, ensure};
use jute::{Decode, Reader};
use sim_kit::checker::registers::{RegisterReply, RegisterRequest, RegisterState, RegisterWrite};
use wire::{MultiHeader, OpCode, ReplyHeader, Stat};

/// The parent of all registers.
pub(super) const ROOT: &str = "/registers";
const BAD_VERSION: i32 = -103;

/// The path of a register's node.
pub(super) fn register_path(group: usize, register: usize) -> String {
    format!("{ROOT}/{group}-{register}")
}

/// The group and index of the register at this path.
pub(super) fn register_at_path(path: &str) -> Result<(usize, usize)> {
    let name = path.strip_prefix(ROOT).and_then(|rest| rest.strip_prefix('/'));
    let (group, register) = name.and_then(|name| name.split_once('-')).context("no register")?;
    Ok((group.parse()?, register.parse()?))
}

/// The data of a node whose register has this value.
pub(super) fn encode_value(value: u64) -> Vec<u8> {
    format!("{value:020}").into_bytes()
}

pub(super) fn to_server_request(group: usize, register_request: &RegisterRequest) -> Request {
    match register_request {
        RegisterRequest::Sync => Request::sync(ROOT),
        RegisterRequest::Read { register, watches, .. } => {
            Request::read(OpCode::GetData, &register_path(group, *register), *watches)
        }
        RegisterRequest::Write(writes) => match &writes[..] {
            [one @ RegisterWrite { value: Some(_), .. }] => write_request(group, one),
            _ => Request::multi(writes.iter().map(|write| write_request(group, write)).collect()),
        },
    }
}

fn write_request(group: usize, write: &RegisterWrite) -> Request {
    let (path, version) = (register_path(group, write.register), write.version.unwrap_or(-1));
    match write.value {
        Some(value) => Request::set_data(&path, RequestField::Bytes(encode_value(value)), version),
        None => {
            Request::new(OpCode::Check, vec![RequestField::Text(path), RequestField::Int(version)])
        }
    }
}

/// Decodes the result of an operation from its reply.
///
/// # Errors
/// If the reply is not valid for the operation.
pub(super) fn decode_reply(
    request: &RegisterRequest,
    header: ReplyHeader,
    body: &[u8],
) -> Result<RegisterReply> {
    let mut reader = Reader::new(body);
    match request {
        RegisterRequest::Sync => {
            ensure!(header.err == 0, "sync: {}", header.err);
            Ok(RegisterReply::Empty)
        }
        RegisterRequest::Read { .. } => {
            ensure!(header.err == 0, "get: {}", header.err);
            let data = reader.buffer()?.context("no data")?;
            let value = std::str::from_utf8(data)?.parse()?;
            let stat = Stat::decode(&mut reader)?;
            Ok(RegisterReply::Read(RegisterState { version: stat.version, value }, stat.mzxid))
        }
        RegisterRequest::Write(writes)
            if matches!(&writes[..], [RegisterWrite { value: Some(_), .. }]) =>
        {
            match header.err {
                0 => Ok(RegisterReply::Written(vec![Stat::decode(&mut reader)?.version])),
                BAD_VERSION => Ok(RegisterReply::BadVersion(0)),
                other => bail!("set: {other}"),
            }
        }
        RegisterRequest::Write(writes) => decode_multi_reply(writes, header, reader),
    }
}

fn decode_multi_reply(
    writes: &[RegisterWrite],
    header: ReplyHeader,
    mut reader: Reader<'_>,
) -> Result<RegisterReply> {
    let mut versions = Vec::new();
    let mut refused = None;
    for (n, write) in writes.iter().enumerate() {
        let result = MultiHeader::decode(&mut reader)
            .with_context(|| format!("multi: {} at {n}", header.err))?;
        if result.op == OpCode::SetData.number() {
            versions.push(Stat::decode(&mut reader)?.version);
        } else if result.op == OpCode::Check.number() {
            versions.push(write.version.unwrap_or(-1));
        } else if reader.int()? == BAD_VERSION {
            refused = Some(n);
        }
    }
    match refused {
        Some(n) => Ok(RegisterReply::BadVersion(n)),
        None if versions.len() == writes.len() => Ok(RegisterReply::Written(versions)),
        None => bail!("multi: {}", header.err),
    }
}
