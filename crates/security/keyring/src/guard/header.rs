//! The header of a group datagram.
//!
//! ```text
//! | "QDG" | form 1 | mark 4 | sender 8 | incarnation 8 | salt 8 | counter 8 | message | proof |
//! ```
//! The number after a field's name is its size in bytes. Integers are big-endian. `mark` identifies
//! the group and the key. The trailing `proof` protects the datagram's integrity and origin, and
//! `protection` says which kind of proof it is. If `protection` is 1, the proof is a CRC-32C of all
//! preceding bytes. If it is 2, the proof is the AES-256-GCM tag.

use super::ProcessRunId;
use base::NodeId;

/// The header fields. They are untrusted until the datagram's checksum or authentication tag has
/// been verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) protection: ProtectionMode,
    /// Identifies the group, and the key if there is one.
    pub(super) fingerprint: [u8; FINGERPRINT_LEN],
    pub(super) sender: NodeId,
    pub(super) run_id: ProcessRunId,
    /// The sequence number of the datagram within this run of the sender, starting at 1.
    pub(super) counter: u64,
}

/// Whether the message is followed by a checksum or by an authentication tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProtectionMode {
    /// A checksum, which detects accidental corruption but not attacks.
    Plain = 1,
    /// The authentication tag of the cipher.
    Sealed = 2,
}

impl ProtectionMode {
    /// The length in bytes of the checksum or authentication tag that follows the message.
    pub(super) const fn trailer_len(self) -> usize {
        match self {
            ProtectionMode::Plain => 4,
            ProtectionMode::Sealed => 16,
        }
    }
}

impl Header {
    pub(super) fn write(&self) -> [u8; HEADER_LEN] {
        let mut bytes = [0; HEADER_LEN];
        bytes[..3].copy_from_slice(MAGIC);
        bytes[3] = self.protection as u8;
        bytes[4..8].copy_from_slice(&self.fingerprint);
        let numbers = [self.sender.0, self.run_id.incarnation, self.run_id.salt, self.counter];
        for (place, number) in bytes[8..].as_chunks_mut::<8>().0.iter_mut().zip(numbers) {
            *place = number.to_be_bytes();
        }
        bytes
    }

    /// Parses the header; `None` if the datagram is from another program or has an unknown form.
    pub(super) fn read(datagram: &[u8]) -> Option<Header> {
        let (bytes, rest) = datagram.split_first_chunk::<HEADER_LEN>()?;
        let protection = match bytes[3] {
            1 => ProtectionMode::Plain,
            2 => ProtectionMode::Sealed,
            _ => return None,
        };
        if bytes[..3] != *MAGIC || rest.len() < protection.trailer_len() {
            return None;
        }
        let (mark, numbers) = bytes[4..].split_first_chunk::<FINGERPRINT_LEN>()?;
        let number = |at: usize| u64::from_be_bytes(numbers.as_chunks().0[at]);
        let run_id = ProcessRunId { incarnation: number(1), salt: number(2) };
        Some(Header {
            protection,
            fingerprint: *mark,
            sender: NodeId(number(0)),
            run_id,
            counter: number(3),
        })
    }
}

/// The length of a header, in bytes.
pub(super) const HEADER_LEN: usize = 40;
/// The length of the group and key identifier (`Header::fingerprint`), in bytes.
pub(super) const FINGERPRINT_LEN: usize = 4;
const MAGIC: &[u8; 3] = b"QDG";
