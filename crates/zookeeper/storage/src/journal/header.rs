//! The segment header: the owning member, the segment number, and the link to the previous segment.
//!
//! A file is renamed to its segment name only after its header and its copy of the retained state
//! are durable. A segment's header is therefore never torn, and an invalid header means corruption.

use super::JournalRecoveryError;
use super::format::{read_be_u32, read_be_u64};
use crate::{CorruptionKind, Error};
use base::{NodeId, Zxid};
use std::path::Path;

/// The member that a journal belongs to. The files of another member are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalOwner {
    /// The cluster id: any 16 bytes that are unique to the cluster.
    pub cluster: [u8; 16],
    /// The member's id.
    pub member: NodeId,
}

/// The first bytes of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The member that it belongs to.
    pub identity: JournalOwner,
    /// The segment number. Numbers start at 1 and have no gaps.
    pub number: u64,
    /// The zxid that the next entry was going to get when the segment was started.
    pub next: Zxid,
    /// The end offset of the previous segment's records, in bytes; 0 in the first segment.
    pub previous_end: u64,
    /// The checksum of the previous segment's last record.
    pub previous_chain: u32,
    /// The offset at which the segment's copy of the retained state ends, in bytes. Everything
    /// before this offset was durable before the segment got its name.
    pub repeated_end: u64,
}

impl SegmentHeader {
    /// Returns the encoded header and its checksum, which seeds the checksums of the segment's
    /// records.
    pub(super) fn encode(&self) -> ([u8; HEADER_SIZE as usize], u32) {
        let mut bytes = [0; HEADER_SIZE as usize];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&FORMAT_VERSION.to_be_bytes());
        bytes[16..32].copy_from_slice(&self.identity.cluster);
        bytes[32..40].copy_from_slice(&self.identity.member.0.to_be_bytes());
        bytes[40..48].copy_from_slice(&self.number.to_be_bytes());
        bytes[48..56].copy_from_slice(&self.next.0.to_be_bytes());
        bytes[56..64].copy_from_slice(&self.previous_end.to_be_bytes());
        bytes[64..72].copy_from_slice(&self.repeated_end.to_be_bytes());
        bytes[72..76].copy_from_slice(&self.previous_chain.to_be_bytes());
        let checksum = checksum(&bytes);
        bytes[CHECKSUM_AT..CHECKSUM_AT + 4].copy_from_slice(&checksum.to_be_bytes());
        (bytes, checksum)
    }

    /// Decodes a header and also returns its checksum.
    ///
    /// # Errors
    /// [`JournalRecoveryError::Corrupt`], [`JournalRecoveryError::Version`].
    pub(super) fn decode(path: &Path, bytes: &[u8]) -> Result<(SegmentHeader, u32), Error> {
        let corrupt = |corruption_kind, offset| {
            Err(JournalRecoveryError::Corrupt {
                path: path.to_owned(),
                offset,
                damage: corruption_kind,
                after: None,
            }
            .into())
        };
        if bytes.len() < HEADER_SIZE as usize {
            return corrupt(CorruptionKind::Header, bytes.len() as u64);
        }
        if bytes[..8] != MAGIC {
            return corrupt(CorruptionKind::Magic, 0);
        }
        // Check the version before the checksum: a later version may have a different header
        // layout.
        let version = read_be_u32(&bytes[8..12]);
        let stored = read_be_u32(&bytes[CHECKSUM_AT..CHECKSUM_AT + 4]);
        if version > FORMAT_VERSION && is_plausible_version(version) {
            return Err(JournalRecoveryError::Version { path: path.to_owned(), version }.into());
        }
        if stored != checksum(bytes) || version != FORMAT_VERSION {
            return corrupt(CorruptionKind::Checksum, 0);
        }
        let mut cluster = [0; 16];
        cluster.copy_from_slice(&bytes[16..32]);
        let header = SegmentHeader {
            identity: JournalOwner { cluster, member: NodeId(read_be_u64(&bytes[32..40])) },
            number: read_be_u64(&bytes[40..48]),
            next: Zxid(read_be_u64(&bytes[48..56]) as i64),
            previous_end: read_be_u64(&bytes[56..64]),
            repeated_end: read_be_u64(&bytes[64..72]),
            previous_chain: read_be_u32(&bytes[72..76]),
        };
        let is_first = header.number == 1;
        if header.next <= Zxid::ZERO
            || header.number == 0
            || is_first != (header.previous_end == 0)
            || (is_first && header.next != Zxid(1))
        {
            return corrupt(CorruptionKind::Malformed, 0);
        }
        Ok((header, stored))
    }
}

/// Whether `version` could be the number of a later format version. Version numbers are small, so a
/// large one indicates a flipped bit.
fn is_plausible_version(version: u32) -> bool {
    version < 1 << 8
}

/// Computes the checksum of the header, excluding the checksum field.
fn checksum(bytes: &[u8]) -> u32 {
    let first = crc32c::crc32c(&bytes[..CHECKSUM_AT]);
    crc32c::crc32c_append(first, &bytes[CHECKSUM_AT + 4..HEADER_SIZE as usize])
}

/// The bytes with which every segment begins.
pub const MAGIC: [u8; 8] = *b"QUORATEJ";
/// The format version that is written, and the newest that can be read.
pub const FORMAT_VERSION: u32 = 1;
/// The header's length in bytes. It fits in one sector.
pub(super) const HEADER_SIZE: u64 = 80;
const CHECKSUM_AT: usize = 12;
