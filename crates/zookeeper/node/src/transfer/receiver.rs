//! The receiving side: an incremental parser that buffers only the current incomplete element.

use super::{END_MARK, END_SIGNATURE};
use crate::recovery::close_orphan_sessions;
use base::{SessionId, Zxid};
use bytes::Bytes;
use jute::{Decode, Reader};
use tree::{Tree, TreeBuilder};
use wire::{Acl, AclRef, NodeRecord, StatPersisted};

/// Builds a tree from a stream that arrives in pieces. It accepts length fields up to a limit, but
/// allocates memory only for bytes that have arrived.
#[allow(missing_debug_implementations)]
pub struct SnapshotReceiver {
    /// `None` after the stream has ended or was refused.
    builder: Option<TreeBuilder>,
    at: Zxid,
    /// Whether the stream states the tree's position and holds no later changes.
    is_exact: bool,
    length_max: usize,
    section: NextSectionToParse,
    /// The beginning of an incomplete element.
    pending: Vec<u8>,
    /// The position of that element in the stream.
    position: u64,
}

/// The next section of the stream, with the number of elements left in it.
#[derive(Debug)]
enum NextSectionToParse {
    SessionCount,
    Sessions(usize),
    AclCount,
    Acls(usize),
    Acl(PartialAcl),
    Nodes,
    Signature,
    Position,
    Complete,
}

/// An incomplete ACL.
#[derive(Debug)]
struct PartialAcl {
    id: i64,
    list: Vec<Acl>,
    entries_left: usize,
    lists_left: usize,
}

/// The progress of a [`SnapshotReceiver`].
#[derive(Debug)]
pub enum SnapshotProgress {
    /// The stream needs more bytes.
    More,
    /// The stream has ended, and the receiver accepts no more bytes.
    Done {
        /// The tree. It may hold some changes that are later than its last zxid.
        tree: Box<Tree>,
        /// The bytes after the stream.
        rest: Bytes,
    },
}

/// The stream is not a valid snapshot: the sender is faulty, or does not speak this protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the received snapshot is malformed at byte {position}: {fault}")]
pub struct SnapshotError {
    /// The stream offset of the bad element.
    pub position: u64,
    /// What is wrong with it.
    pub fault: SnapshotErrorKind,
}

/// What is wrong with a received snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotErrorKind {
    /// An invalid count or length.
    #[error("impossible length {0}")]
    Length(i32),
    /// A string or buffer that is longer than the limit.
    #[error("a length of {len} bytes, more than the limit of {max}: raise jute.maxbuffer")]
    TooLong {
        /// The length that the stream claims, in bytes.
        len: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// An ACL is null.
    #[error("a null ACL")]
    NullAcl,
    /// The end of the stream is not the signature.
    #[error("the signature is missing")]
    Signature,
    /// The nodes do not form a tree.
    #[error(transparent)]
    Tree(#[from] tree::RestoreError),
}

impl SnapshotReceiver {
    /// Creates a receiver for one stream. `at` is the zxid of the SNAP packet: the tree contains
    /// everything up to that zxid.
    #[must_use]
    pub fn new(config: tree::Config, at: Zxid) -> SnapshotReceiver {
        SnapshotReceiver {
            builder: Some(TreeBuilder::new(config)),
            at,
            is_exact: false,
            length_max: LENGTH_MAX,
            section: NextSectionToParse::SessionCount,
            pending: Vec::new(),
            position: 0,
        }
    }

    /// Makes the receiver expect an exact tree, which has no changes later than the position stated
    /// in the stream. Use it if the sender [walks exactly](Tree::walk_exactly).
    #[must_use]
    pub(crate) fn expect_exact_tree(self) -> SnapshotReceiver {
        SnapshotReceiver { is_exact: true, ..self }
    }

    /// Accepts paths, data, schemes and ids of up to this many bytes: the sum of `jute.maxbuffer`
    /// and `zookeeper.jute.maxbuffer.extrasize`.
    #[must_use]
    pub fn with_length_max(self, length_max: usize) -> SnapshotReceiver {
        SnapshotReceiver { length_max, ..self }
    }

    /// The bytes of the stream that have been parsed.
    #[must_use]
    pub(crate) fn parsed_bytes(&self) -> u64 {
        self.position
    }

    /// Consumes the next bytes.
    ///
    /// # Errors
    /// If they are not part of a valid snapshot. The receiver is then unusable.
    ///
    /// # Panics
    /// If the stream has ended or was refused.
    pub fn feed(&mut self, bytes: Bytes) -> Result<SnapshotProgress, SnapshotError> {
        let mut builder = self.builder.take().expect("a stream ends once");
        let mut pending = std::mem::take(&mut self.pending);
        let was_pending = !pending.is_empty();
        if was_pending {
            pending.extend_from_slice(&bytes);
        }
        let input = if was_pending { &pending[..] } else { &bytes[..] };
        let begin = self.position;
        let fault = self.parse(&mut builder, input);
        fault.map_err(|fault| SnapshotError { position: self.position, fault })?;
        let taken = (self.position - begin) as usize;
        let left = input.len() - taken;
        if matches!(self.section, NextSectionToParse::Complete) {
            // The buffered bytes were not a whole element, so the end of the stream is among the
            // new bytes.
            let rest = bytes.slice(bytes.len() - left..);
            return self.finish(builder, rest);
        }
        if was_pending {
            pending.drain(..taken);
        } else {
            pending.extend_from_slice(&bytes[taken..]);
        }
        (self.pending, self.builder) = (pending, Some(builder));
        Ok(SnapshotProgress::More)
    }

    fn finish(&self, builder: TreeBuilder, rest: Bytes) -> Result<SnapshotProgress, SnapshotError> {
        let tree = builder.finish(self.at);
        let mut tree =
            tree.map_err(|error| SnapshotError { position: self.position, fault: error.into() })?;
        // Remove orphans (ephemeral nodes without a session). That is safe, because sessions and
        // nodes that were created after `at` arrive again as transactions. Skip this for an exact
        // tree, which has no orphans. In such a tree, a node that looks like an orphan is really a
        // TTL node that this member's configuration does not recognize. The other members keep that
        // node.
        if !self.is_exact {
            close_orphan_sessions(&mut tree);
        }
        tree.expect_fuzzy();
        Ok(SnapshotProgress::Done { tree: Box::new(tree), rest })
    }

    /// Parses all complete elements.
    fn parse(&mut self, builder: &mut TreeBuilder, input: &[u8]) -> Result<(), SnapshotErrorKind> {
        let mut rest = input;
        while let Some(size) = self.parse_element(builder, rest)? {
            rest = &rest[size..];
            self.position += size as u64;
        }
        Ok(())
    }

    /// Parses the first element of `input` and returns its size, or `None` if it is incomplete or
    /// the stream has ended.
    fn parse_element(
        &mut self,
        builder: &mut TreeBuilder,
        input: &[u8],
    ) -> Result<Option<usize>, SnapshotErrorKind> {
        match &mut self.section {
            NextSectionToParse::SessionCount => {
                let Some(count) = parse_count(input)? else { return Ok(None) };
                self.section = NextSectionToParse::Sessions(count);
                Ok(Some(COUNT_SIZE))
            }
            NextSectionToParse::Sessions(0) => {
                self.section = NextSectionToParse::AclCount;
                Ok(Some(0))
            }
            NextSectionToParse::Sessions(left) => {
                let mut reader = Reader::new(input);
                let (Ok(id), Ok(timeout_ms)) = (reader.long(), reader.int()) else {
                    return Ok(None);
                };
                builder.session(SessionId(id), timeout_ms);
                *left -= 1;
                Ok(Some(SESSION_SIZE))
            }
            NextSectionToParse::AclCount => {
                let Some(count) = parse_count(input)? else { return Ok(None) };
                self.section = NextSectionToParse::Acls(count);
                Ok(Some(COUNT_SIZE))
            }
            NextSectionToParse::Acls(0) => {
                self.section = NextSectionToParse::Nodes;
                Ok(Some(0))
            }
            NextSectionToParse::Acls(left) => {
                let lists_left = *left - 1;
                self.begin_acl(input, lists_left)
            }
            NextSectionToParse::Acl(parts) if parts.entries_left == 0 => {
                builder.acl(parts.id, std::mem::take(&mut parts.list));
                self.section = NextSectionToParse::Acls(parts.lists_left);
                Ok(Some(0))
            }
            NextSectionToParse::Acl(parts) => parse_acl_entry(parts, input, self.length_max),
            NextSectionToParse::Nodes => self.parse_node(builder, input),
            NextSectionToParse::Signature => self.parse_signature(input),
            NextSectionToParse::Position => {
                let Ok(at) = Reader::new(input).long() else { return Ok(None) };
                (self.at, self.section) = (Zxid(at), NextSectionToParse::Complete);
                Ok(Some(POSITION_SIZE))
            }
            NextSectionToParse::Complete => Ok(None),
        }
    }

    fn begin_acl(
        &mut self,
        input: &[u8],
        lists_left: usize,
    ) -> Result<Option<usize>, SnapshotErrorKind> {
        let mut reader = Reader::new(input);
        let (Ok(id), Ok(entries)) = (reader.long(), reader.int()) else { return Ok(None) };
        if entries == -1 {
            return Err(SnapshotErrorKind::NullAcl);
        }
        let entries_left =
            usize::try_from(entries).map_err(|_| SnapshotErrorKind::Length(entries))?;
        self.section =
            NextSectionToParse::Acl(PartialAcl { id, list: Vec::new(), entries_left, lists_left });
        Ok(Some(ACL_HEAD_SIZE))
    }

    fn parse_node(
        &mut self,
        builder: &mut TreeBuilder,
        input: &[u8],
    ) -> Result<Option<usize>, SnapshotErrorKind> {
        let max = self.length_max;
        let Some(path_end) = field_end(input, 0, max)? else { return Ok(None) };
        if input.get(COUNT_SIZE..path_end) == Some(END_MARK.as_bytes()) {
            self.section = NextSectionToParse::Signature;
            return Ok(Some(path_end));
        }
        let Some(data_end) = field_end(input, path_end, max)? else { return Ok(None) };
        let size = data_end + NODE_FIXED_SIZE;
        let Some(element) = input.get(..size) else { return Ok(None) };
        let mut reader = Reader::with_length_max(element, max);
        let node = decode_node(&mut reader).map_err(|_| SnapshotErrorKind::Length(size as i32))?;
        builder.node(&node)?;
        Ok(Some(size))
    }

    fn parse_signature(&mut self, input: &[u8]) -> Result<Option<usize>, SnapshotErrorKind> {
        let (len, text) = input.split_at(input.len().min(COUNT_SIZE));
        let expected = (END_SIGNATURE.len() as i32).to_be_bytes();
        let is_prefix = expected.starts_with(len)
            && END_SIGNATURE.as_bytes().starts_with(&text[..text.len().min(END_SIGNATURE.len())]);
        if !is_prefix {
            return Err(SnapshotErrorKind::Signature);
        }
        if text.len() < END_SIGNATURE.len() {
            return Ok(None);
        }
        self.section =
            if self.is_exact { NextSectionToParse::Position } else { NextSectionToParse::Complete };
        Ok(Some(COUNT_SIZE + END_SIGNATURE.len()))
    }
}

fn parse_acl_entry(
    parts: &mut PartialAcl,
    input: &[u8],
    length_max: usize,
) -> Result<Option<usize>, SnapshotErrorKind> {
    let Some(scheme_end) = field_end(input, PERMS_SIZE, length_max)? else { return Ok(None) };
    let Some(size) = field_end(input, scheme_end, length_max)? else { return Ok(None) };
    let mut reader = Reader::with_length_max(&input[..size], length_max);
    let entry = AclRef::decode(&mut reader).map_err(|_| SnapshotErrorKind::Length(size as i32))?;
    parts.list.push(entry.to_owned());
    parts.entries_left -= 1;
    Ok(Some(size))
}

/// The end offset of the string or buffer whose length field is at offset `at`. Null counts as
/// empty. Returns `None` if the field is not complete.
fn field_end(input: &[u8], at: usize, max: usize) -> Result<Option<usize>, SnapshotErrorKind> {
    let Some(len) = input.get(at..at + COUNT_SIZE) else { return Ok(None) };
    let len = i32::from_be_bytes(len.try_into().expect("four bytes"));
    let size = if len == -1 { Ok(0) } else { usize::try_from(len) };
    let len = size.map_err(|_| SnapshotErrorKind::Length(len))?;
    if len > max {
        return Err(SnapshotErrorKind::TooLong { len, max });
    }
    let end = at + COUNT_SIZE + len;
    Ok((end <= input.len()).then_some(end))
}

fn parse_count(input: &[u8]) -> Result<Option<usize>, SnapshotErrorKind> {
    let Ok(count) = Reader::new(input).int() else { return Ok(None) };
    usize::try_from(count).map(Some).map_err(|_| SnapshotErrorKind::Length(count))
}

fn decode_node<'a>(reader: &mut Reader<'a>) -> Result<NodeRecord<'a>, jute::Error> {
    Ok(NodeRecord {
        path: reader.string()?.unwrap_or_default(),
        data: reader.buffer()?,
        acl_id: reader.long()?,
        stat: StatPersisted::decode(reader)?,
    })
}

const COUNT_SIZE: usize = 4;
const POSITION_SIZE: usize = 8;
const PERMS_SIZE: usize = 4;
const SESSION_SIZE: usize = 12;
/// The size of an ACL's id and entry count.
const ACL_HEAD_SIZE: usize = 12;
/// The size of a node's ACL id and stat.
const NODE_FIXED_SIZE: usize = 68;
/// The default maximum length of a path, data, scheme or id, in bytes, as in ZooKeeper.
const LENGTH_MAX: usize = 2 * 0xf_ffff;
