//! Reads a snapshot item by item, and verifies every checksum before returning the trailer.
//!
//! A consumer must not trust the items until it has received [`SnapshotItem::End`], because the
//! first checksum comes after all of them. Old files lack the digest, the last zxid or both. The
//! reader uses the number of remaining bytes to infer which of these fields are present. That works
//! even for the two combinations that ZooKeeper cannot distinguish.

use super::source::ChecksummedReader;
use super::{END_MARK, SnapshotDigest, SnapshotTrailer};
use crate::error::IoPathContext;
use crate::{Compression, CorruptionKind, Disk, Error};
use base::{SessionId, Zxid};
use jute::{Decode, Reader};
use std::io;
use std::path::{Path, PathBuf};
use wire::{EncodedAclList, FileHeader, NodeRecord, StatPersisted};

/// The items of a snapshot, in file order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotItem<'a> {
    /// A session and its timeout in ms.
    Session(SessionId, i32),
    /// An ACL and its id.
    Acl(i64, EncodedAclList<'a>),
    /// A node; the root is the first and has the empty path.
    Node(NodeRecord<'a>),
    /// All checksums were valid. This is the last item.
    End(SnapshotTrailer),
}

/// Reads one snapshot.
#[derive(Debug)]
pub struct SnapshotReader<D: Disk> {
    path: PathBuf,
    source: ChecksummedReader<D::File>,
    section: Section,
}

#[derive(Clone, Copy, Debug)]
enum Section {
    /// The number of sessions left to read.
    Sessions(usize),
    Acls(usize),
    Nodes,
    Ended,
}

/// The kind and size of the next item. They are determined first, so that the window can be filled
/// before the item is borrowed from it.
enum NextItemLayout {
    Session,
    Acl(usize),
    Node(usize),
    End(SnapshotTrailer),
}

impl<D: Disk> SnapshotReader<D> {
    /// Opens a snapshot and reads its header.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`].
    pub fn open(
        disk: &D,
        path: &Path,
        compression: Compression,
    ) -> Result<SnapshotReader<D>, Error> {
        let file = disk.open(path).at(path)?;
        let path = path.to_owned();
        let checksummed_reader = ChecksummedReader::open(file, compression)
            .map_err(|error| classify_read_error(&path, 0, error))?;
        let mut reader =
            SnapshotReader { path, source: checksummed_reader, section: Section::Sessions(0) };
        reader.require_bytes(FileHeader::SIZE)?;
        match FileHeader::decode(&mut Reader::new(reader.source.buffered())) {
            Ok(header) if header.magic == FileHeader::SNAPSHOT_MAGIC => {}
            Ok(_) | Err(_) => return Err(reader.corruption_error_at(0, CorruptionKind::Magic)),
        }
        reader.source.consume(FileHeader::SIZE);
        reader.section = Section::Sessions(reader.read_count()?);
        Ok(reader)
    }

    /// The next item; `None` after [`SnapshotItem::End`].
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`].
    pub fn next_item(&mut self) -> Result<Option<SnapshotItem<'_>>, Error> {
        let Some(next) = self.advance()? else { return Ok(None) };
        let broken = "its size was measured by decoding it";
        Ok(Some(match next {
            NextItemLayout::Session => {
                let mut r = Reader::new(self.source.last_consumed(SESSION_SIZE));
                SnapshotItem::Session(SessionId(r.long().expect(broken)), r.int().expect(broken))
            }
            NextItemLayout::Acl(size) => {
                let mut r = Reader::new(self.source.last_consumed(size));
                let id = r.long().expect(broken);
                SnapshotItem::Acl(id, EncodedAclList::decode(&mut r).expect(broken).expect(broken))
            }
            NextItemLayout::Node(size) => {
                let mut r = Reader::new(self.source.last_consumed(size));
                SnapshotItem::Node(decode_node(&mut r).expect(broken))
            }
            NextItemLayout::End(trailer) => SnapshotItem::End(trailer),
        }))
    }

    /// How many sessions [`SnapshotReader::next_item`] has yet to return.
    #[must_use]
    pub fn sessions_left(&self) -> usize {
        if let Section::Sessions(left) = self.section { left } else { 0 }
    }

    /// How many ACLs [`SnapshotReader::next_item`] has yet to return. Call it after the sessions.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Io`].
    pub fn acls_left(&mut self) -> Result<usize, Error> {
        assert_eq!(self.sessions_left(), 0, "the number of ACLs follows the sessions");
        if let Section::Sessions(_) = self.section {
            self.section = Section::Acls(self.read_count()?);
        }
        Ok(if let Section::Acls(left) = self.section { left } else { 0 })
    }

    fn advance(&mut self) -> Result<Option<NextItemLayout>, Error> {
        loop {
            match self.section {
                Section::Sessions(0) => self.section = Section::Acls(self.read_count()?),
                Section::Acls(0) => self.section = Section::Nodes,
                Section::Sessions(left) => {
                    self.require_bytes(SESSION_SIZE)?;
                    self.source.consume(SESSION_SIZE);
                    self.section = Section::Sessions(left - 1);
                    return Ok(Some(NextItemLayout::Session));
                }
                Section::Acls(left) => {
                    self.section = Section::Acls(left - 1);
                    return self.consume_acl().map(|size| Some(NextItemLayout::Acl(size)));
                }
                Section::Nodes => {
                    if let Some(size) = self.consume_node()? {
                        return Ok(Some(NextItemLayout::Node(size)));
                    }
                    self.section = Section::Ended;
                    return self.read_trailer().map(|trailer| Some(NextItemLayout::End(trailer)));
                }
                Section::Ended => return Ok(None),
            }
        }
    }

    /// Consumes an ACL and returns its size. The size can only be determined by decoding the ACL.
    fn consume_acl(&mut self) -> Result<usize, Error> {
        let mut size = ACL_SIZE_MIN;
        loop {
            let whole = self.fill_buffer(size)?;
            let mut r = Reader::new(self.source.buffered());
            let decoded = r.long().and_then(|_| EncodedAclList::decode(&mut r));
            let (have, left) = (self.source.buffered().len(), r.rest().len());
            match decoded {
                Ok(Some(_)) => {
                    self.source.consume(have - left);
                    return Ok(have - left);
                }
                Ok(None) => return Err(self.corruption_error(CorruptionKind::Malformed)),
                Err(jute::Error::Truncated { .. }) if whole => size = have * 2,
                Err(jute::Error::Truncated { .. }) => {
                    return Err(self.corruption_error(CorruptionKind::Missing));
                }
                Err(jute::Error::BadLength(_) | jute::Error::BadValue(_)) => {
                    return Err(self.corruption_error(CorruptionKind::Length));
                }
            }
        }
    }

    /// Consumes a node and returns its size; `None` at the end of the nodes.
    fn consume_node(&mut self) -> Result<Option<usize>, Error> {
        let path_len = self.length_at(0)?;
        let data_at = 4 + path_len;
        self.require_bytes(data_at)?;
        if &self.source.buffered()[4..data_at] == END_MARK.as_bytes() {
            self.source.consume(data_at);
            return Ok(None);
        }
        let data_len = self.length_at(data_at)?;
        let size = data_at + 4 + data_len + NODE_FIXED_SIZE;
        self.require_bytes(size)?;
        self.source.consume(size);
        Ok(Some(size))
    }

    /// Verifies the first checksum, then reads and verifies the trailer fields that are present.
    fn read_trailer(&mut self) -> Result<SnapshotTrailer, Error> {
        self.verify_checksum()?;
        let mut trailer = SnapshotTrailer::default();
        if self.remaining_bytes()? == 0 {
            return Ok(trailer);
        }
        if self.remaining_bytes()? == LAST_ZXID_SIZE + SEAL_SIZE {
            trailer.last_zxid = Some(self.read_last_zxid()?);
            return Ok(trailer);
        }
        trailer.digest = Some(self.read_digest()?);
        if self.remaining_bytes()? > 0 {
            trailer.last_zxid = Some(self.read_last_zxid()?);
        }
        Ok(trailer)
    }

    fn read_digest(&mut self) -> Result<SnapshotDigest, Error> {
        self.require_bytes(12)?;
        let mut r = Reader::new(self.source.buffered());
        let (zxid, version) = (r.long(), r.int());
        let (Ok(zxid), Ok(version)) = (zxid, version) else {
            return Err(self.corruption_error(CorruptionKind::Missing));
        };
        self.source.consume(12);
        let tree = if version < wire::TxnDigest::VERSION {
            let text_len = self.length_at(0)?;
            self.require_bytes(4 + text_len)?;
            self.source.consume(4 + text_len);
            0
        } else {
            self.read_long()? as u64
        };
        self.verify_checksum()?;
        Ok(SnapshotDigest { zxid: Zxid(zxid), version, tree })
    }

    fn read_last_zxid(&mut self) -> Result<Zxid, Error> {
        let zxid = self.read_long()?;
        self.verify_checksum()?;
        Ok(Zxid(zxid))
    }

    fn verify_checksum(&mut self) -> Result<(), Error> {
        let at = self.source.position();
        let checksum = self.source.checksum();
        self.require_bytes(SEAL_SIZE)?;
        let mut r = Reader::new(self.source.buffered());
        let (sealed, mark) = (r.long(), r.buffer());
        if sealed != Ok(checksum as i64) || mark != Ok(Some(END_MARK.as_bytes())) {
            return Err(self.corruption_error_at(at, CorruptionKind::Checksum));
        }
        self.source.consume(SEAL_SIZE);
        Ok(())
    }

    /// The number of remaining bytes, capped at `LEFT_MAX`.
    fn remaining_bytes(&mut self) -> Result<usize, Error> {
        self.fill_buffer(LEFT_MAX)?;
        Ok(self.source.buffered().len().min(LEFT_MAX))
    }

    fn read_count(&mut self) -> Result<usize, Error> {
        self.require_bytes(4)?;
        let count = Reader::new(self.source.buffered()).int().ok();
        let count = count.and_then(|count| usize::try_from(count).ok());
        let count = count.ok_or_else(|| self.corruption_error(CorruptionKind::Length))?;
        self.source.consume(4);
        Ok(count)
    }

    fn read_long(&mut self) -> Result<i64, Error> {
        self.require_bytes(8)?;
        let value = Reader::new(self.source.buffered()).long();
        let value = value.map_err(|_| self.corruption_error(CorruptionKind::Missing))?;
        self.source.consume(8);
        Ok(value)
    }

    /// Reads a length field. `at` is the field's offset from the current position. A null length
    /// counts as 0.
    #[inline]
    fn length_at(&mut self, at: usize) -> Result<usize, Error> {
        self.require_bytes(at + 4)?;
        match Reader::new(&self.source.buffered()[at..]).int() {
            Ok(-1) => Ok(0),
            Ok(len) => {
                usize::try_from(len).map_err(|_| self.corruption_error(CorruptionKind::Length))
            }
            Err(_) => Err(self.corruption_error(CorruptionKind::Missing)),
        }
    }

    #[inline]
    fn require_bytes(&mut self, size: usize) -> Result<(), Error> {
        if self.fill_buffer(size)? {
            Ok(())
        } else {
            Err(self.corruption_error(CorruptionKind::Missing))
        }
    }

    #[inline]
    fn fill_buffer(&mut self, size: usize) -> Result<bool, Error> {
        let at = self.source.position();
        self.source.fill(size).map_err(|error| classify_read_error(&self.path, at, error))
    }

    #[cold]
    fn corruption_error(&self, corruption_kind: CorruptionKind) -> Error {
        self.corruption_error_at(self.source.position(), corruption_kind)
    }

    fn corruption_error_at(&self, offset: u64, corruption_kind: CorruptionKind) -> Error {
        Error::Corrupt {
            path: self.path.clone(),
            offset,
            damage: corruption_kind,
            after: Zxid::ZERO,
        }
    }
}

fn decode_node<'a>(r: &mut Reader<'a>) -> Result<NodeRecord<'a>, jute::Error> {
    Ok(NodeRecord {
        path: r.string()?.unwrap_or_default(),
        data: r.buffer()?,
        acl_id: r.long()?,
        stat: StatPersisted::decode(r)?,
    })
}

/// Converts an I/O error: decompression errors mean corruption, and disk errors stay I/O errors.
#[cold]
fn classify_read_error(path: &Path, offset: u64, error: io::Error) -> Error {
    let is_damage = matches!(
        error.kind(),
        io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput | io::ErrorKind::UnexpectedEof
    );
    let is_snappy = error.get_ref().is_some_and(|inner| inner.is::<snap::Error>());
    if is_damage || is_snappy {
        let (path, corruption_kind, after) =
            (path.to_owned(), CorruptionKind::Compression, Zxid::ZERO);
        return Error::Corrupt { path, offset, damage: corruption_kind, after };
    }
    Error::Io { path: path.to_owned(), source: error }
}

const SESSION_SIZE: usize = 12;
/// The minimum size of an ACL in bytes: its id and its entry count.
const ACL_SIZE_MIN: usize = 12;
/// The size in bytes of a node's ACL id and stat.
const NODE_FIXED_SIZE: usize = 68;
/// The size in bytes of a checksum and the string "/" after it.
const SEAL_SIZE: usize = 13;
const LAST_ZXID_SIZE: usize = 8;
/// An upper bound on the trailer sizes that the reader must distinguish.
const LEFT_MAX: usize = 64;
