//! The datagrams that a member of a group can receive from the network.

use base::NodeId;
use keyring::{DatagramCipher, KEY, Keyring, ProcessRunId};
use std::collections::BTreeSet;

/// A member receives a sequence of datagrams, each prefixed with a kind byte and a length byte. It
/// may reject them, but must not panic or accept a datagram twice.
pub(crate) fn encrypted_datagrams(mut data: &[u8]) {
    let run_id = |id| ProcessRunId { incarnation: 2, salt: id };
    let member = |id: u64, keys: &[[u8; KEY]]| {
        DatagramCipher::new("fuzz", NodeId(id), run_id(id), Keyring::new(keys))
    };
    let ([mut sealer, mut sealed], [mut plain, mut open]) =
        [&[[1; KEY]][..], &[]].map(|keys| [member(1, keys), member(2, keys)]).into();
    let mut opened = BTreeSet::new();
    while let Some(([what, len], rest)) = data.split_first_chunk() {
        let (body, rest) = rest.split_at(usize::from(*len).min(rest.len()));
        data = rest;
        let mut datagram = Vec::new();
        match what & 3 {
            0 => datagram.extend_from_slice(body),
            1 => sealer.seal(&[body], &mut datagram),
            _ => {
                plain.seal(&[body], &mut datagram);
                if what & 3 == 3 {
                    // Corrupt the header, and recompute the checksum.
                    let end = datagram.len() - 4;
                    let header = datagram[8..end].iter_mut().zip(body);
                    header.for_each(|(byte, other)| *byte ^= other);
                    let check = crc32c::crc32c(&datagram[..end]);
                    datagram[end..].copy_from_slice(&check.to_be_bytes());
                }
            }
        }
        let sent = datagram.clone();
        let receiver = if what & 4 == 0 { &mut open } else { &mut sealed };
        let result = receiver.open(&mut datagram);
        let Ok(found) = result else { continue };
        assert!(opened.insert((what & 4, sent.clone())), "it was opened twice");
        assert!(receiver.open(&mut sent.clone()).is_err(), "it is opened again");
        assert!(found.from != NodeId(2), "it is this member's own");
        assert!(what & 4 == 0 || what & 3 == 1, "it was not sealed with the key");
        // A raw input can be a valid datagram without a key, and is then more than the message.
        if matches!(what & 3, 1 | 2) {
            assert_eq!(&datagram[found.message], body);
        }
    }
}
