//! Packs small messages into one packet, fragments large messages over several packets, and
//! reassembles them.
//!
//! ```text
//! | length 29 bits, 3 flags | bytes | length, flags | bytes | ...
//! ```
//! The fragments of a large message are in consecutive packets of its sender, with no other message
//! from that sender in between. A message that was partly sent in one ring is resent in full in the
//! next, and receivers discard the fragments from the old ring.

#[cfg(test)]
mod tests;

use base::NodeId;
use bytes::{Buf, BufMut, Bytes};
use std::collections::{BTreeMap, VecDeque};

/// When a message may be delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DeliveryGuarantee {
    /// As soon as all earlier messages in the order have been delivered.
    Agreed,
    /// Like `Agreed`, but only once all members of the ring have the message (on disk, if they
    /// store messages). After that, no crash can leave some members without the message. Later
    /// messages wait until this one is delivered.
    Safe,
}

/// Messages that wait for the token.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct SendQueue {
    queue: VecDeque<(Bytes, DeliveryGuarantee)>,
    /// The number of bytes of the first message that have been sent.
    offset: usize,
    bytes: u64,
}

impl SendQueue {
    pub(crate) fn push(&mut self, message: Bytes, guarantee: DeliveryGuarantee) {
        self.bytes += (message.len() + RECORD_HEADER) as u64;
        self.queue.push_back((message, guarantee));
    }

    /// The number of bytes waiting to be sent.
    pub(crate) fn backlog_bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Appends as much queued data to a datagram as fits.
    pub(crate) fn fill_datagram(&mut self, out: &mut Vec<u8>, size_max: usize) {
        let begin = out.len();
        while let Some((message, guarantee)) = self.queue.front() {
            let is_full = out.len() + RECORD_HEADER > size_max;
            let room = size_max.saturating_sub(out.len() + RECORD_HEADER);
            let rest = message.len() - self.offset;
            // Do not fragment a message just to fill the last few bytes of this packet.
            if out.len() > begin && (is_full || rest > room && room < PART_MIN) {
                return;
            }
            let part = rest.min(room.max(1));
            let continues = part < rest;
            let mut header = u32::try_from(part).expect("a datagram is short");
            header |= if continues { MORE_FRAGMENTS_FLAG } else { 0 };
            header |= if self.offset > 0 { CONTINUATION_FLAG } else { 0 };
            header |= if *guarantee == DeliveryGuarantee::Safe { SAFE_DELIVERY_FLAG } else { 0 };
            out.put_u32_le(header);
            out.put_slice(&message[self.offset..self.offset + part]);
            self.bytes -= part as u64;
            if continues {
                self.offset += part;
                return;
            }
            self.bytes -= RECORD_HEADER as u64;
            self.offset = 0;
            self.queue.pop_front();
        }
    }

    /// Starts over in a new ring: a partly sent message is resent in full.
    pub(crate) fn reset_for_new_ring(&mut self) {
        self.bytes += std::mem::take(&mut self.offset) as u64;
    }
}

/// Partly received messages, by sender.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Reassembler {
    parts: BTreeMap<NodeId, Vec<u8>>,
}

impl Reassembler {
    /// Unpacks the messages in a packet, in order.
    ///
    /// # Errors
    /// If the rest of the packet is malformed.
    pub(crate) fn unpack(
        &mut self,
        sender: NodeId,
        mut body: Bytes,
        size_max: usize,
        mut give: impl FnMut(Bytes, DeliveryGuarantee),
    ) -> Result<(), &'static str> {
        while !body.is_empty() {
            let header = body.try_get_u32_le().map_err(|_| "a message has no length")?;
            let len =
                (header & !(MORE_FRAGMENTS_FLAG | CONTINUATION_FLAG | SAFE_DELIVERY_FLAG)) as usize;
            if len > body.len() {
                return Err("a message is longer than its packet");
            }
            let part = body.split_to(len);
            let guarantee = if header & SAFE_DELIVERY_FLAG == 0 {
                DeliveryGuarantee::Agreed
            } else {
                DeliveryGuarantee::Safe
            };
            if header & (MORE_FRAGMENTS_FLAG | CONTINUATION_FLAG) == 0 {
                give(part, guarantee);
                continue;
            }
            if header & CONTINUATION_FLAG == 0 {
                self.parts.insert(sender, Vec::new());
            }
            // A fragment without its beginning is left over from another ring.
            let Some(parts) = self.parts.get_mut(&sender) else { continue };
            parts.extend_from_slice(&part);
            if parts.len() > size_max {
                self.parts.remove(&sender);
                return Err("a message exceeds the size limit");
            }
            if header & MORE_FRAGMENTS_FLAG == 0
                && let Some(message) = self.parts.remove(&sender)
            {
                give(message.into(), guarantee);
            }
        }
        Ok(())
    }

    /// Starts over in a new ring: incomplete messages are discarded, because they will be resent.
    pub(crate) fn reset_for_new_ring(&mut self) {
        self.parts.clear();
    }
}

/// The size of the header of each message or fragment, in bytes.
pub(crate) const RECORD_HEADER: usize = 4;
/// The smallest fragment that is worth its own header, in bytes.
const PART_MIN: usize = 256;
/// More fragments follow.
const MORE_FRAGMENTS_FLAG: u32 = 1 << 31;
/// This is not the first fragment.
const CONTINUATION_FLAG: u32 = 1 << 30;
const SAFE_DELIVERY_FLAG: u32 = 1 << 29;
