//! Server responses, decoded into owned values. Znode data remains a slice of its frame.

use crate::{ChildNames, Chroot, Error};
use bytes::Bytes;
use jute::{Decode, Reader};
use wire::{Acl, AuthId, EncodedAclList, EncodedStringList, ErrorCode, MultiHeader, OpCode, Stat};

/// The response to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The request succeeded, and its response has no body.
    Done,
    /// The path that a sync was for.
    Path(String),
    /// The path of the new znode, including any sequence number, and its stat.
    Created(String, Stat),
    /// The stat of the znode after the change.
    Stat(Stat),
    /// The stat of the znode; `None` if it does not exist.
    Exists(Option<Stat>),
    /// The data, which may be null, and the stat.
    Data(Option<Bytes>, Stat),
    /// Names of children.
    Children(ChildNames),
    /// Names of children, and the number of children that the server omitted after the first name.
    /// If that number is 0, the names may be unordered.
    Excerpt(ChildNames, usize),
    /// Names of children, unordered, and the parent's stat.
    ChildrenWithStat(Vec<String>, Stat),
    /// A znode's ACL and stat.
    Acl(Vec<Acl>, Stat),
    /// One result for each operation.
    Multi(Vec<OpResult>),
    /// One outcome for each read.
    MultiRead(Vec<Result<ReadResult, Error>>),
    /// The paths of the session's ephemeral znodes.
    Paths(Vec<String>),
    /// The number of descendants of a znode.
    Count(i32),
    /// The identities that the connection has authenticated as. Each id is a user name, without a
    /// password.
    Identities(Vec<AuthId>),
}

/// The result of one operation of a multi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpResult {
    /// A znode was created, with this path and stat.
    Created(String, Stat),
    /// A znode was deleted.
    Deleted,
    /// The data was replaced; this is the new stat.
    Set(Stat),
    /// The znode has the expected version.
    Checked,
}

/// The result of one read of a multi-read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadResult {
    /// Data, which may be null, and stat.
    Data(Option<Bytes>, Stat),
    /// Names of children, unordered.
    Children(Vec<String>),
}

/// The type of the response record that a request expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpectedReply {
    Nothing,
    Path,
    Created,
    Stat,
    Exists,
    Data,
    Children,
    Excerpt,
    ChildrenWithStat,
    Acl,
    Multi,
    MultiRead,
    Paths,
    Count,
    Identities,
}

/// The minimum encoded size of a string: its length field.
const STRING_SIZE_MIN: usize = 4;

impl ExpectedReply {
    /// Decodes a reply whose error code is `err` and whose body starts at offset `at` of `frame`.
    ///
    /// # Errors
    /// The server's error, or [`Error::BadReply`].
    pub(crate) fn decode_reply(
        self,
        chroot: &Chroot,
        err: i32,
        frame: &Bytes,
        at: usize,
    ) -> Result<Reply, Error> {
        if err == ErrorCode::NoNode.number() && self == ExpectedReply::Exists {
            return Ok(Reply::Exists(None));
        }
        if err != 0 {
            return Err(Error::of_code(err));
        }
        let mut decoder = ReplyDecoder { frame, chroot, r: Reader::new(&frame[at..]) };
        self.decode_body(&mut decoder).unwrap_or(Err(Error::BadReply))
    }

    fn decode_body(
        self,
        decoder: &mut ReplyDecoder<'_>,
    ) -> Result<Result<Reply, Error>, jute::Error> {
        Ok(Ok(match self {
            ExpectedReply::Nothing => Reply::Done,
            ExpectedReply::Path => Reply::Path(decoder.path()?),
            ExpectedReply::Created => Reply::Created(decoder.path()?, decoder.stat()?),
            ExpectedReply::Stat => Reply::Stat(decoder.stat()?),
            ExpectedReply::Exists => Reply::Exists(Some(decoder.stat()?)),
            ExpectedReply::Data => Reply::Data(decoder.data()?, decoder.stat()?),
            ExpectedReply::Children => {
                Reply::Children(ChildNames::read(decoder.frame, &mut decoder.r)?)
            }
            ExpectedReply::Excerpt => {
                let names = ChildNames::read(decoder.frame, &mut decoder.r)?;
                let omitted =
                    if decoder.r.is_empty() { 0 } else { decoder.r.int()?.cast_unsigned() };
                Reply::Excerpt(names, omitted as usize)
            }
            ExpectedReply::ChildrenWithStat => {
                Reply::ChildrenWithStat(decoder.names()?, decoder.stat()?)
            }
            ExpectedReply::Acl => {
                let acl =
                    EncodedAclList::decode(&mut decoder.r)?.map_or_default(|acl| acl.to_vec());
                Reply::Acl(acl, decoder.stat()?)
            }
            ExpectedReply::Multi => return decoder.multi(),
            ExpectedReply::MultiRead => Reply::MultiRead(decoder.multi_read()?),
            ExpectedReply::Paths => Reply::Paths(
                decoder.names()?.iter().map(|path| decoder.chroot.strip(path).to_owned()).collect(),
            ),
            ExpectedReply::Count => Reply::Count(decoder.r.int()?),
            ExpectedReply::Identities => Reply::Identities(decoder.identities()?),
        }))
    }
}

struct ReplyDecoder<'a> {
    frame: &'a Bytes,
    chroot: &'a Chroot,
    r: Reader<'a>,
}

impl ReplyDecoder<'_> {
    fn path(&mut self) -> Result<String, jute::Error> {
        let path = self.r.string()?.unwrap_or_default();
        Ok(self.chroot.strip(&path).to_owned())
    }

    fn stat(&mut self) -> Result<Stat, jute::Error> {
        Stat::decode(&mut self.r)
    }

    fn data(&mut self) -> Result<Option<Bytes>, jute::Error> {
        Ok(self.r.buffer()?.map(|data| self.frame.slice_ref(data)))
    }

    fn names(&mut self) -> Result<Vec<String>, jute::Error> {
        let names = EncodedStringList::decode(&mut self.r)?.unwrap_or_default();
        Ok(names.iter().map(|name| name.into_owned()).collect())
    }

    fn identities(&mut self) -> Result<Vec<AuthId>, jute::Error> {
        let count = self.r.count(2 * STRING_SIZE_MIN)?.unwrap_or(0);
        (0..count)
            .map(|_| {
                let scheme = self.r.string()?.unwrap_or_default().into_owned();
                Ok(AuthId { scheme, id: self.r.string()?.unwrap_or_default().into_owned() })
            })
            .collect()
    }

    /// Decodes all results, or the error of the operation that failed. In a failed multi, the
    /// operations before the failed one report code 0, and those after it report a placeholder
    /// error code.
    fn multi(&mut self) -> Result<Result<Reply, Error>, jute::Error> {
        let mut results = Vec::new();
        let mut refused = None;
        for index in 0.. {
            let header = MultiHeader::decode(&mut self.r)?;
            if header.done {
                break;
            }
            match OpCode::from_number(header.op) {
                Some(OpCode::Error) => {
                    let code = self.r.int()?;
                    if code != 0 && refused.is_none() {
                        refused = Some(Error::MultiRefused { index, code });
                    }
                }
                Some(OpCode::Create) => {
                    results.push(OpResult::Created(self.path()?, Stat::default()));
                }
                Some(OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl) => {
                    results.push(OpResult::Created(self.path()?, self.stat()?));
                }
                Some(OpCode::Delete) => results.push(OpResult::Deleted),
                Some(OpCode::SetData) => results.push(OpResult::Set(self.stat()?)),
                Some(OpCode::Check) => results.push(OpResult::Checked),
                Some(_) | None => return Err(jute::Error::BadValue(header.op)),
            }
        }
        Ok(refused.map_or(Ok(Reply::Multi(results)), Err))
    }

    fn multi_read(&mut self) -> Result<Vec<Result<ReadResult, Error>>, jute::Error> {
        let mut results = Vec::new();
        loop {
            let header = MultiHeader::decode(&mut self.r)?;
            if header.done {
                return Ok(results);
            }
            results.push(match OpCode::from_number(header.op) {
                Some(OpCode::Error) => Err(Error::of_code(self.r.int()?)),
                Some(OpCode::GetData) => Ok(ReadResult::Data(self.data()?, self.stat()?)),
                Some(OpCode::GetChildren) => Ok(ReadResult::Children(self.names()?)),
                Some(_) | None => return Err(jute::Error::BadValue(header.op)),
            });
        }
    }
}
