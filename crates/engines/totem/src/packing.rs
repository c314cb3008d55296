//! Puts messages into packets, many small ones into one and a large one into many, and takes them out
//! again.
//!
//! ```text
//! | length 29 bits, 3 flags | bytes | length, flags | bytes | ...
//! ```
//! The parts of a large message stand in consecutive packets of its sender, with nothing between. A
//! message that was begun in one ring is sent as a whole in the next one, and nobody takes its first
//! parts from the old one.

#[cfg(test)]
mod tests;

use base::NodeId;
use bytes::{Buf, BufMut, Bytes};
use std::collections::{BTreeMap, VecDeque};

/// When a message may be delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Guarantee {
    /// As soon as all before it in the order are.
    Agreed,
    /// When all members of the ring have it, too: on the disk, if they store messages. Then no crash
    /// can leave it with some of them only. Later messages wait behind it.
    Safe,
}

/// Messages that wait for the token.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Sending {
    queue: VecDeque<(Bytes, Guarantee)>,
    /// How much of the first one is sent.
    offset: usize,
    bytes: u64,
}

impl Sending {
    pub(crate) fn push(&mut self, message: Bytes, guarantee: Guarantee) {
        self.bytes += (message.len() + RECORD_HEADER) as u64;
        self.queue.push_back((message, guarantee));
    }

    /// How many bytes wait.
    pub(crate) fn backlog(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Appends as much to a datagram as it may have.
    pub(crate) fn fill(&mut self, out: &mut Vec<u8>, size_max: usize) {
        let begin = out.len();
        while let Some((message, guarantee)) = self.queue.front() {
            let is_full = out.len() + RECORD_HEADER > size_max;
            let room = size_max.saturating_sub(out.len() + RECORD_HEADER);
            let rest = message.len() - self.offset;
            // A message that fits into the next packet is not cut for a few bytes of this one.
            if out.len() > begin && (is_full || rest > room && room < PART_MIN) {
                return;
            }
            let part = rest.min(room.max(1));
            let continues = part < rest;
            let mut header = u32::try_from(part).expect("a datagram is short");
            header |= if continues { CONTINUES } else { 0 };
            header |= if self.offset > 0 { CONTINUED } else { 0 };
            header |= if *guarantee == Guarantee::Safe { SAFE } else { 0 };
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

    /// A new ring has begun: a message whose parts are in the old one is sent anew.
    pub(crate) fn start_over(&mut self) {
        self.bytes += std::mem::take(&mut self.offset) as u64;
    }
}

/// Messages of which some parts have come, by their senders.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Assembly {
    parts: BTreeMap<NodeId, Vec<u8>>,
}

impl Assembly {
    /// Takes the messages out of a packet, in their order.
    ///
    /// # Errors
    /// If the rest of it is no message.
    pub(crate) fn take(
        &mut self,
        sender: NodeId,
        mut body: Bytes,
        size_max: usize,
        mut give: impl FnMut(Bytes, Guarantee),
    ) -> Result<(), &'static str> {
        while !body.is_empty() {
            let header = body.try_get_u32_le().map_err(|_| "a message has no length")?;
            let len = (header & !(CONTINUES | CONTINUED | SAFE)) as usize;
            if len > body.len() {
                return Err("a message is longer than its packet");
            }
            let part = body.split_to(len);
            let guarantee = if header & SAFE == 0 { Guarantee::Agreed } else { Guarantee::Safe };
            if header & (CONTINUES | CONTINUED) == 0 {
                give(part, guarantee);
                continue;
            }
            if header & CONTINUED == 0 {
                self.parts.insert(sender, Vec::new());
            }
            // Without its beginning, it is a rest from another ring.
            let Some(parts) = self.parts.get_mut(&sender) else { continue };
            parts.extend_from_slice(&part);
            if parts.len() > size_max {
                self.parts.remove(&sender);
                return Err("a message exceeds the size limit");
            }
            if header & CONTINUES == 0
                && let Some(message) = self.parts.remove(&sender)
            {
                give(message.into(), guarantee);
            }
        }
        Ok(())
    }

    /// A new ring has begun: what is not whole comes anew.
    pub(crate) fn start_over(&mut self) {
        self.parts.clear();
    }
}

/// In bytes.
pub(crate) const RECORD_HEADER: usize = 4;
/// The smallest part that is worth a header of its own, in bytes.
const PART_MIN: usize = 256;
/// More parts follow.
const CONTINUES: u32 = 1 << 31;
/// It is not the first part.
const CONTINUED: u32 = 1 << 30;
const SAFE: u32 = 1 << 29;
