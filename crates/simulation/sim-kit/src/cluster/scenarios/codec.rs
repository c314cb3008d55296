//! The tests of an engine's codec.

use base::Rng;
use replication::EngineMessage;
use replication::frames::{HEADER, frame_len, put_frame};
use std::fmt::Debug;

/// Checks that these messages round-trip, and that no damage to them makes the decoder panic or
/// goes unnoticed.
pub fn check_codec<M: EngineMessage + PartialEq + Debug>(messages: &[M]) {
    let mut stream = Vec::new();
    for message in messages {
        let frame = message.to_frame();
        assert_eq!(frame_len(&frame, 1000), Ok(Some(frame.len())));
        assert_eq!(M::decode(&frame).as_ref(), Ok(message));
        check_damaged_frames(message);
        stream.extend(frame);
    }
    assert_eq!(M::decode_all(&stream.into()), messages);
    check_damaged_bodies(messages);
}

fn check_damaged_frames<M: EngineMessage + Debug>(message: &M) {
    let frame = message.to_frame();
    // The first 32 bits are the length, which the decoder does not read.
    for bit in 32..frame.len() * 8 {
        let mut wrong = frame.to_vec();
        wrong[bit / 8] ^= 1 << (bit % 8);
        assert!(M::decode(&wrong.into()).is_err(), "{message:?}, bit {bit}");
    }
    for len in 0..frame.len() {
        assert!(M::decode(&frame.slice(..len)).is_err(), "{message:?}, cut at {len}");
    }
}

/// A corrupt body with a valid checksum is either refused, or is a message that round-trips.
fn check_damaged_bodies<M: EngineMessage + PartialEq + Debug>(messages: &[M]) {
    let mut rng = Rng::new(1);
    let (mut read, mut refused) = (0, 0);
    for _ in 0..30_000 {
        let mut body = rng.pick(messages).to_frame()[HEADER..].to_vec();
        for _ in 0..rng.below(3) {
            let at = rng.below(body.len() as u64) as usize;
            body[at] = rng.next_u64() as u8;
        }
        body.truncate(rng.between(1, 2 * body.len() as u64) as usize);
        let mut wrong = Vec::new();
        put_frame(&mut wrong, |out| out.extend_from_slice(&body));
        match M::decode(&wrong.into()) {
            Ok(message) => {
                assert_eq!(M::decode(&message.to_frame()).as_ref(), Ok(&message));
                read += 1;
            }
            Err(_) => refused += 1,
        }
    }
    assert!(read > 1000 && refused > 1000, "{read} read, {refused} refused");
}
