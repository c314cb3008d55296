//! The content of an entry in the simulated order: the number of the client's request, the entry
//! after which it was proposed, and what the client wants.

use crate::engines::change::Members;
use base::Zxid;

/// Writes the number of the request, the entry after which it is proposed, and `more`.
pub(crate) fn write(id: u64, before: Zxid, more: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(72);
    bytes.extend_from_slice(&id.to_be_bytes());
    bytes.extend_from_slice(&before.0.to_be_bytes());
    bytes.extend_from_slice(more);
    bytes
}

/// Reads the number of the request, and the entry after which it was proposed.
pub(crate) fn read(bytes: &[u8]) -> Option<(u64, Zxid)> {
    Some((word(bytes, 0)?, Zxid(word(bytes, 8)?.cast_signed())))
}

/// The members that the client asks for, if the entry changes them.
pub(crate) fn change(bytes: &[u8]) -> Option<Members> {
    Members::read(bytes.get(16..)?)
}

/// The number in the eight bytes from `at` on.
pub(crate) fn word(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}
