//! Translates register operations into server requests, and replies into the checker's `Answer`
//! values.

use crate::program::{Request, Value};
use anyhow::{Context, Result, bail, ensure};
use jute::{Decode, Reader};
use sim_kit::checker::registers::{Answer, Asked, Shown, Write};
use wire::{MultiHeader, OpCode, ReplyHeader, Stat};

/// The parent of all registers.
pub(super) const ROOT: &str = "/registers";
const BAD_VERSION: i32 = -103;

/// The path of a register's node.
pub(super) fn path(group: usize, register: usize) -> String {
    format!("{ROOT}/{group}-{register}")
}

/// The group and index of the register at this path.
pub(super) fn register(path: &str) -> Result<(usize, usize)> {
    let name = path.strip_prefix(ROOT).and_then(|rest| rest.strip_prefix('/'));
    let (group, register) = name.and_then(|name| name.split_once('-')).context("no register")?;
    Ok((group.parse()?, register.parse()?))
}

/// The data of a node whose register has this value.
pub(super) fn data(value: u64) -> Vec<u8> {
    format!("{value:020}").into_bytes()
}

pub(super) fn request(group: usize, asked: &Asked) -> Request {
    match asked {
        Asked::Sync => Request::sync(ROOT),
        Asked::Read { register, watches, .. } => {
            Request::read(OpCode::GetData, &path(group, *register), *watches)
        }
        Asked::Write(writes) => match &writes[..] {
            [one @ Write { value: Some(_), .. }] => part(group, one),
            _ => Request::multi(writes.iter().map(|write| part(group, write)).collect()),
        },
    }
}

fn part(group: usize, write: &Write) -> Request {
    let (path, version) = (path(group, write.register), write.version.unwrap_or(-1));
    match write.value {
        Some(value) => Request::set_data(&path, Value::Bytes(data(value)), version),
        None => Request::new(OpCode::Check, vec![Value::Text(path), Value::Int(version)]),
    }
}

/// Decodes the result of an operation from its reply.
///
/// # Errors
/// If the reply is not valid for the operation.
pub(super) fn answer(asked: &Asked, header: ReplyHeader, body: &[u8]) -> Result<Answer> {
    let mut reader = Reader::new(body);
    match asked {
        Asked::Sync => {
            ensure!(header.err == 0, "sync: {}", header.err);
            Ok(Answer::Empty)
        }
        Asked::Read { .. } => {
            ensure!(header.err == 0, "get: {}", header.err);
            let data = reader.buffer()?.context("no data")?;
            let value = std::str::from_utf8(data)?.parse()?;
            let stat = Stat::decode(&mut reader)?;
            Ok(Answer::Read(Shown { version: stat.version, value }, stat.mzxid))
        }
        Asked::Write(writes) if matches!(&writes[..], [Write { value: Some(_), .. }]) => {
            match header.err {
                0 => Ok(Answer::Written(vec![Stat::decode(&mut reader)?.version])),
                BAD_VERSION => Ok(Answer::BadVersion(0)),
                other => bail!("set: {other}"),
            }
        }
        Asked::Write(writes) => multi(writes, header, reader),
    }
}

fn multi(writes: &[Write], header: ReplyHeader, mut reader: Reader<'_>) -> Result<Answer> {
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
        Some(n) => Ok(Answer::BadVersion(n)),
        None if versions.len() == writes.len() => Ok(Answer::Written(versions)),
        None => bail!("multi: {}", header.err),
    }
}
