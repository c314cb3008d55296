//! The messages that a gossip member receives.

use base::{Machine, Rng, Time};
use bytes::Bytes;
use std::net::SocketAddr;
use std::time::Duration;
use swim::{
    CallId, Config, DATAGRAM_MAX, Input, MemberDescriptor, MemberLiveness, Output, SEAL_MAX, Swim,
};

/// A member receives a sequence of messages, each prefixed with a kind byte and a length byte. It
/// may drop them, but must not panic, consider itself dead, or send an oversized datagram.
pub(crate) fn member(mut data: &[u8]) {
    let address = |last: u8| SocketAddr::from(([10, 0, 0, last], 7946));
    let (name, meta) = ("one".into(), Bytes::new());
    let me = MemberDescriptor { name, address: address(1), generation: 1, incarnation: 0, meta };
    let mut now = Time::from_millis(1_000);
    let mut swim = Swim::new(Config::lan("fuzz"), me, Rng::new(1), now);
    let (mut out, mut asked) = (Vec::new(), CallId(1));
    swim.handle(now, Input::Join(vec![address(2)]), &mut out);
    while let Some(([what, len], rest)) = data.split_first_chunk() {
        let (body, rest) = rest.split_at(usize::from(*len).min(rest.len()));
        let (from, bytes) = (address(2 + (what >> 6)), Bytes::copy_from_slice(body));
        let input = match what & 3 {
            0 => Input::Datagram { from, bytes },
            1 => Input::Asked { call: CallId(7), from, bytes },
            2 => Input::Answered { call: asked, answer: Ok(bytes) },
            _ => {
                now += Duration::from_millis(u64::from(what >> 2) * 10);
                Input::TimerExpired
            }
        };
        swim.handle(now, input, &mut out);
        for output in out.drain(..) {
            if let Output::Ask(call) = &output {
                asked = call.id;
            }
            if let Output::Datagram { bytes, .. } = output {
                assert!(bytes.len() <= DATAGRAM_MAX - SEAL_MAX, "{} bytes", bytes.len());
            }
        }
        data = rest;
    }
    assert_eq!(swim.member("one").map(|seen| seen.state), Some(MemberLiveness::Alive));
}
