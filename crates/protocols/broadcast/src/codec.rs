//! The on-disk encoding of `LogSlot` and `LogBase` records. A host writes these records for an
//! engine that keeps its own log.
//!
//! All numbers are big-endian. The index is not encoded: it is the position of the record in its
//! journal. See `docs/internals/journal.md`.

use crate::items::ItemBatch;
use crate::record::{LogBase, LogSlot, SlotKind};
use base::Zxid;
use bytes::Bytes;

impl LogSlot {
    /// Replaces the contents of `out` with the encoded period, position, kind and body.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.clear();
        out.extend_from_slice(&self.period.to_be_bytes());
        out.extend_from_slice(&self.at.0.to_be_bytes());
        out.push(match self.kind {
            SlotKind::Empty => 0,
            SlotKind::Item => 1,
            SlotKind::Control => 2,
            SlotKind::Items => 3,
        });
        out.extend_from_slice(&self.body);
    }

    /// Decodes the output of [`LogSlot::encode`] as the slot with this index. Returns `None` if the
    /// bytes are malformed.
    #[must_use]
    pub fn decode(index: u64, bytes: &[u8]) -> Option<LogSlot> {
        let (period, rest) = bytes.split_first_chunk()?;
        let (at, rest) = rest.split_first_chunk()?;
        let (kind, body) = rest.split_first()?;
        let body = Bytes::copy_from_slice(body);
        let kind = match kind {
            0 => SlotKind::Empty,
            1 => SlotKind::Item,
            2 => SlotKind::Control,
            3 if ItemBatch::read(body.clone()).is_some() => SlotKind::Items,
            _ => return None,
        };
        let (period, at) = (u64::from_be_bytes(*period), Zxid(i64::from_be_bytes(*at)));
        Some(LogSlot { index, period, at, kind, body })
    }
}

impl LogBase {
    /// Encodes the period, position and configuration.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(16 + self.configuration.len());
        out.extend_from_slice(&self.period.to_be_bytes());
        out.extend_from_slice(&self.at.0.to_be_bytes());
        out.extend_from_slice(&self.configuration);
        out
    }

    /// Decodes the output of [`LogBase::encode`] as the base with this index. Returns `None` if the
    /// bytes are malformed.
    #[must_use]
    pub fn decode(index: u64, bytes: &[u8]) -> Option<LogBase> {
        let (period, rest) = bytes.split_first_chunk()?;
        let (at, configuration) = rest.split_first_chunk()?;
        let (period, at) = (u64::from_be_bytes(*period), Zxid(i64::from_be_bytes(*at)));
        Some(LogBase { index, period, at, configuration: Bytes::copy_from_slice(configuration) })
    }

    /// Encodes the base as hexadecimal text: the index, followed by [`LogBase::encode`].
    #[must_use]
    pub fn to_text(&self) -> String {
        format!("{:016x}{}", self.index, hex::encode(self.encode()))
    }

    /// Parses the output of [`LogBase::to_text`]. Returns `None` if the text is malformed.
    #[must_use]
    pub fn from_text(text: &str) -> Option<LogBase> {
        let bytes = hex::decode(text).ok()?;
        let (index, encoded) = bytes.split_first_chunk()?;
        LogBase::decode(u64::from_be_bytes(*index), encoded)
    }
}

/// The name of the text record that holds the `LogBase` of a snapshot between the snapshot's
/// announcement and its arrival.
pub const ANNOUNCED: &str = "announced";

#[cfg(test)]
mod tests {
    use crate::{LogBase, LogSlot, SlotKind};
    use base::Zxid;
    use bytes::Bytes;

    #[test]
    fn slots_round_trip() {
        let kinds = [(SlotKind::Empty, ""), (SlotKind::Item, "item"), (SlotKind::Control, "c")];
        for (kind, body) in kinds.into_iter().chain([(SlotKind::Items, "\0\0\0\x01\0\0\0\x01a")]) {
            let (at, body) = (Zxid(0x3_0000_0005), Bytes::from_static(body.as_bytes()));
            let slot = LogSlot { index: 7, period: 5, at, kind, body };
            let mut bytes = b"what was there".to_vec();
            slot.encode(&mut bytes);
            assert_eq!(LogSlot::decode(7, &bytes), Some(slot));
            assert_eq!(LogSlot::decode(7, &bytes[..16]), None);
        }
        assert_eq!(LogSlot::decode(7, &[[0; 16].as_slice(), &[4]].concat()), None, "no such kind");
        assert_eq!(LogSlot::decode(7, &[[0; 16].as_slice(), &[3]].concat()), None, "no items");
    }

    #[test]
    fn bases_round_trip() {
        for configuration in ["", "voters"] {
            let (at, configuration) = (Zxid(0x3_0000_0005), Bytes::from(configuration));
            let base = LogBase { index: 9, period: 3, at, configuration };
            assert_eq!(LogBase::decode(9, &base.encode()).as_ref(), Some(&base));
            assert_eq!(LogBase::from_text(&base.to_text()).as_ref(), Some(&base));
        }
        let good =
            LogBase { index: 9, period: 3, at: Zxid(1), configuration: Bytes::new() }.to_text();
        assert_eq!(good, "000000000000000900000000000000030000000000000001");
        for text in
            ["", "09", "+0000000000000900", "é", &good[1..], &good[..46], &format!("{good}x")]
        {
            assert_eq!(LogBase::from_text(text), None, "{text}");
        }
    }
}
