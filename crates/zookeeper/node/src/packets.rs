//! Splits a message from another member's service into packets.
//!
//! A service writes several packets into one message. An engine that carries whole messages
//! delivers them unsplit; ZAB, which speaks ZooKeeper's protocol, delivers one packet at a time.
//! Splitting here hides that difference from the service.

use bytes::Bytes;
use wire::quorum::packet_len;

/// The packets of a message. Bytes that cannot be split are returned last and unchanged, and the
/// service rejects them.
pub(crate) fn split_into_packets(mut message: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        if message.is_empty() {
            return None;
        }
        let len = packet_len(&message, usize::MAX).ok().flatten().unwrap_or(message.len());
        Some(message.split_to(len))
    })
}

#[cfg(test)]
mod tests {
    use super::split_into_packets;
    use bytes::Bytes;
    use wire::quorum::{PacketKind, put_packet};

    #[test]
    fn a_message_is_cut_into_its_packets() {
        let mut message = Vec::new();
        let mut ends = Vec::new();
        for data in [Some(&b"one"[..]), None, Some(&[][..]), Some(&[7; 300][..])] {
            put_packet(&mut message, PacketKind::Request, 5, data);
            ends.push(message.len());
        }
        let whole = Bytes::from(message.clone());
        let cut: Vec<usize> = split_into_packets(whole.clone())
            .scan(0, |end, packet| {
                *end += packet.len();
                Some(*end)
            })
            .collect();
        assert_eq!(cut, ends);
        let short: Vec<Bytes> = split_into_packets(whole.slice(..ends[3] - 1)).collect();
        assert_eq!((short.len(), short[3].len()), (4, ends[3] - ends[2] - 1));
        assert_eq!(split_into_packets(Bytes::from_static(&[0x7f; 40])).count(), 1);
    }
}
