//! Tests of valid and malformed network input.

use super::*;
use crate::wire::{Request, RequestBody, Response, Rumour};
use proptest::prelude::{ProptestConfig, any, prop_assert_eq, proptest};

#[test]
fn unknown_fields_updates_and_kinds_are_skipped() {
    let mut lab = TestMember::new(&["a"]);
    // Simulate a later protocol version: the header has a ninth field, and an update of an unknown
    // type precedes a known update.
    let mut bytes = wire::encode(&DatagramHeader {
        relay: Some(PingReqTarget { subject: 1, within_ms: 1 }),
        ..header("a", DatagramKind::Gossip, 0)
    });
    assert_eq!(bytes[0], 0x88, "an array of eight");
    bytes[0] += 1;
    bytes.push(0x07);
    bytes.extend([0x82, 0x18, 0x63, 0x81, 0x01]);
    bytes.extend(wire::encode(&GossipUpdate::Claim(claim("b", 0, MemberLiveness::Alive))));
    lab.give(Input::Datagram { from: address(b'a'), bytes: bytes.into() });
    assert_eq!(lab.state("b"), Some(MemberLiveness::Alive));
    lab.datagram(DatagramHeader { kind: 99, ..header("a", DatagramKind::Gossip, 0) }, &[]);
    assert_eq!(lab.swim.counters().damaged, 0);
}

#[test]
fn replayed_datagram_changes_nothing() {
    let mut lab = TestMember::new(&["a", "b"]);
    let before = claim("b", 0, MemberLiveness::Alive);
    lab.receive_claim(claim("b", 1, MemberLiveness::Alive));
    lab.receive_claim(claim("b", 1, MemberLiveness::Dead));
    let digest = lab.swim.digest();
    lab.out.clear();
    for claim in [before, claim("b", 1, MemberLiveness::Alive), claim("b", 1, MemberLiveness::Dead)]
    {
        lab.receive_claim(claim);
    }
    assert_eq!((lab.swim.digest(), lab.out.len()), (digest, 0));
}

#[test]
fn rumour_is_delivered_once_and_forwarded() {
    let mut lab = TestMember::new(&["a", "b"]);
    let rumour = Rumour {
        origin: MemberId::of("b"),
        generation: 1,
        number: 1,
        subject: 4,
        bytes: "x".into(),
    };
    for _ in 0..3 {
        lab.datagram(header("a", DatagramKind::Gossip, 0), &[GossipUpdate::Rumour(rumour.clone())]);
    }
    assert_eq!(lab.out, [Output::Heard("x".into())]);
    lab.pass(10);
    assert!(
        lab.sent(DatagramKind::Gossip)
            .iter()
            .all(|(_, _, n)| n[0] == GossipUpdate::Rumour(rumour.clone()))
    );
}

#[test]
fn host_request_round_trips() {
    let mut lab = TestMember::new(&["a"]);
    let (id, within) = (crate::CallId(77), Duration::from_secs(1));
    lab.give(Input::Ask(OutgoingRequest { id, to: address(b'a'), bytes: "how?".into(), within }));
    let Some(Output::Ask(request)) = lab.out.pop() else { panic!("it asks") };
    let mut a = TestMember::new(&[]);
    a.give(Input::Asked { call: crate::CallId(5), from: address(b'e'), bytes: request.bytes });
    assert_eq!(a.out.pop(), Some(Output::Asked { call: crate::CallId(5), bytes: "how?".into() }));
    a.give(Input::Answer(crate::CallId(5), "so".into()));
    let Some(Output::Answer(_, bytes)) = a.out.pop() else { panic!("it answers") };
    lab.give(Input::Answered { call: request.id, answer: Ok(bytes) });
    assert_eq!(lab.out.pop(), Some(Output::Answered { call: id, answer: Ok("so".into()) }));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    /// Malformed input neither crashes a member nor makes it consider itself dead.
    #[test]
    fn malformed_messages_do_no_harm(
        cut in 0..400_usize,
        flips in proptest::collection::vec((0..400_usize, 0..8_u32), 0..4),
        noise in proptest::collection::vec(any::<u8>(), 0..60),
    ) {
        let mut lab = TestMember::new(&["a", "b"]);
        let update = [claim("b", 1, MemberLiveness::Suspect), claim("me", 0, MemberLiveness::Dead)].map(GossipUpdate::Claim);
        let mut datagram = wire::encode(&header("a", DatagramKind::Ping, 0));
        update.iter().for_each(|update| datagram.extend(wire::encode(update)));
        let body = RequestBody::Compare(claim("c", 0, MemberLiveness::Alive), vec![1, 2, 3, 4]);
        let question = wire::encode(&Request { cluster: header("a", DatagramKind::Ping, 0).cluster, to: 0, body });
        let claims = vec![claim("d", 0, MemberLiveness::Dead)];
        let answer = wire::encode(&Response { from: MemberId(1), parts: vec![9], claims, host: None });
        let damage = |mut bytes: Vec<u8>| {
            bytes.truncate(cut);
            for (at, bit) in &flips {
                if let Some(byte) = bytes.get_mut(*at) {
                    *byte ^= 1 << bit;
                }
            }
            bytes.extend(&noise);
            Bytes::from(bytes)
        };
        lab.give(Input::Datagram { from: address(b'a'), bytes: damage(datagram) });
        lab.give(Input::Asked { call: crate::CallId(1), from: address(b'a'), bytes: damage(question) });
        lab.give(Input::Join(vec![address(b'x')]));
        let call = questions(&lab.out).last().map(|request| request.id);
        lab.give(Input::Answered { call: call.unwrap(), answer: Ok(damage(answer)) });
        lab.pass(1_000);
        prop_assert_eq!(lab.state("me"), Some(MemberLiveness::Alive));
    }
}
