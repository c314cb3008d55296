//! Record framing. A record consists of the length, kind, chain and checksum fields, then the
//! payload, then zero padding to a multiple of eight bytes.
//!
//! The checksum (CRC-32C) is seeded with the checksum of the segment's header and covers the whole
//! frame except the checksum field. Because of this seed, a record from another segment is invalid
//! here, even if that segment had the same number. The chain field holds the previous record's
//! checksum. It reveals a record that is valid in itself but out of place, for example after a lost
//! or misdirected write.

use crate::CorruptionKind;

/// The frame fields that precede a record's payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordPrefix {
    /// The payload's length in bytes.
    pub(super) len: u32,
    pub(super) kind: u8,
    pub(super) chain: u32,
    pub(super) checksum: u32,
}

impl RecordPrefix {
    /// Parses a prefix. Returns `None` if it is all zeros, which marks the end of the records.
    ///
    /// # Errors
    /// [`CorruptionKind::Length`]; [`CorruptionKind::Malformed`] if the reserved bytes are not
    /// zero.
    pub(super) fn parse(bytes: &[u8]) -> Result<Option<RecordPrefix>, CorruptionKind> {
        if bytes.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        if bytes[5..8] != [0; 3] {
            return Err(CorruptionKind::Malformed);
        }
        let (chain, checksum) = (read_be_u32(&bytes[8..12]), read_be_u32(&bytes[12..16]));
        let prefix =
            RecordPrefix { len: read_be_u32(&bytes[..4]), kind: bytes[4], chain, checksum };
        if prefix.len as usize > super::RECORD_SIZE_MAX {
            Err(CorruptionKind::Length)
        } else {
            Ok(Some(prefix))
        }
    }

    /// The size of the record in bytes, including prefix and padding.
    pub(super) fn record_size(&self) -> u64 {
        PREFIX_SIZE as u64 + u64::from(self.len).next_multiple_of(ALIGNMENT)
    }
}

/// Appends a record whose payload is written by `encode`, and returns the record's checksum.
///
/// # Panics
/// If the payload is longer than [`super::RECORD_SIZE_MAX`].
pub(super) fn put_record(
    out: &mut Vec<u8>,
    (salt, chain): (u32, u32),
    kind: u8,
    encode: impl FnOnce(&mut Vec<u8>),
) -> u32 {
    let start = out.len();
    out.extend_from_slice(&[0; PREFIX_SIZE]);
    encode(out);
    let len = out.len() - start - PREFIX_SIZE;
    assert!(len <= super::RECORD_SIZE_MAX, "a record of {len} bytes is too long");
    out.resize(start + PREFIX_SIZE + len.next_multiple_of(ALIGNMENT as usize), 0);
    let record = &mut out[start..];
    record[..4].copy_from_slice(&(len as u32).to_be_bytes());
    record[4] = kind;
    record[8..12].copy_from_slice(&chain.to_be_bytes());
    let checksum = checksum(salt, record);
    record[CHECKSUM_AT..PREFIX_SIZE].copy_from_slice(&checksum.to_be_bytes());
    checksum
}

/// The checksum of a whole record. `salt` is the checksum of the segment's header.
pub(super) fn checksum(salt: u32, record: &[u8]) -> u32 {
    let first = crc32c::crc32c_append(salt, &record[..CHECKSUM_AT]);
    crc32c::crc32c_append(first, &record[PREFIX_SIZE..])
}

pub(super) fn read_be_u32(bytes: &[u8]) -> u32 {
    u32::from_be_bytes(bytes.try_into().expect("four bytes were asked for"))
}

pub(super) fn read_be_u64(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(bytes.try_into().expect("eight bytes were asked for"))
}

/// The size of a record's prefix: length, kind, three zero bytes, chain and checksum.
pub(super) const PREFIX_SIZE: usize = 16;
/// Records begin at multiples of this many bytes.
pub(super) const ALIGNMENT: u64 = 8;
const CHECKSUM_AT: usize = 12;
