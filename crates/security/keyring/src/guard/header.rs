//! What stands before the message in a datagram of a group.
//!
//! ```text
//! | "QDG" | form 1 | mark 4 | sender 8 | incarnation 8 | salt 8 | counter 8 | message | proof |
//! ```
//! Numbers are big-endian. The form says what proves that the datagram is whole and from a member:
//! 1 is a CRC-32C of all that stands before it, 2 the tag of AES-256-GCM.

use super::Start;
use base::NodeId;

/// What a datagram says of itself. Nothing of it is true before the proof has been checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) form: Form,
    /// Names the group, and the key if there is one.
    pub(super) mark: [u8; MARK],
    pub(super) sender: NodeId,
    pub(super) start: Start,
    /// Counts the datagrams of this start, from 1 on.
    pub(super) counter: u64,
}

/// What follows the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// A checksum: it finds accidents, and no attacks.
    Plain = 1,
    /// The tag of the cipher.
    Sealed = 2,
}

impl Form {
    /// The length of the proof behind the message, in bytes.
    pub(super) const fn proof(self) -> usize {
        match self {
            Form::Plain => 4,
            Form::Sealed => 16,
        }
    }
}

impl Header {
    pub(super) fn write(&self) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[..3].copy_from_slice(MAGIC);
        bytes[3] = self.form as u8;
        bytes[4..8].copy_from_slice(&self.mark);
        let numbers = [self.sender.0, self.start.incarnation, self.start.salt, self.counter];
        for (place, number) in bytes[8..].chunks_exact_mut(8).zip(numbers) {
            place.copy_from_slice(&number.to_be_bytes());
        }
        bytes
    }

    /// `None` if it is the datagram of another program, or of a form that is not known here.
    pub(super) fn read(datagram: &[u8]) -> Option<Header> {
        let (bytes, rest) = datagram.split_first_chunk::<HEADER>()?;
        let form = match bytes[3] {
            1 => Form::Plain,
            2 => Form::Sealed,
            _ => return None,
        };
        if bytes[..3] != *MAGIC || rest.len() < form.proof() {
            return None;
        }
        let [mark, numbers @ ..] = bytes[4..].as_chunks::<4>().0 else { return None };
        let number = |at: usize| {
            let (high, low) = (numbers[2 * at], numbers[2 * at + 1]);
            u64::from(u32::from_be_bytes(high)) << 32 | u64::from(u32::from_be_bytes(low))
        };
        let start = Start { incarnation: number(1), salt: number(2) };
        Some(Header { form, mark: *mark, sender: NodeId(number(0)), start, counter: number(3) })
    }
}

/// The length of a header, in bytes.
pub(super) const HEADER: usize = 40;
/// The length of a mark, in bytes.
pub(super) const MARK: usize = 4;
const MAGIC: &[u8; 3] = b"QDG";
