//! Codec tests: round trips, and truncated or corrupted datagrams.

use super::{MEMBERS_MAX, NUMBER_MAX, WANTED_MAX};
use crate::RingId;
use crate::message::{
    CommitToken, CommitTokenMember, DataPacket, DataPacketKind, JoinMessage, LowWaterMark, Message,
    OldRingState, Token,
};
use base::{NodeId, Rng};
use bytes::Bytes;
use std::collections::BTreeSet;

const RING: RingId = RingId { seq: 12, representative: NodeId(1) };

fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn packet(kind: DataPacketKind, body: &[u8]) -> Message {
    let mut frame = Vec::new();
    DataPacket::put_header(&mut frame, (RING, 7), NodeId(2), kind);
    frame.extend_from_slice(body);
    let (ring, seq, sender) = (RING, 7, NodeId(2));
    Message::Packet(DataPacket { ring, seq, sender, kind, frame: frame.into() })
}

fn token() -> Token {
    let (aru, stored) = (LowWaterMark { upto: 8, by: Some(NodeId(2)) }, vec![3, 9, 4]);
    let (sent, backlog, recovering) = (1000, 2000, 2);
    Token {
        ring: RING,
        hop: 77,
        seq: 9,
        last_sender: NodeId(3),
        aru,
        stored,
        sent,
        backlog,
        recovering,
        wanted: vec![8, 4],
    }
}

fn commit() -> CommitToken {
    let state =
        OldRingState { ring: RING, aru: 4, high: 9, safe: 2, obligation_set: nodes(&[1, 3]) };
    let entries = [(1, Some(state)), (2, Some(OldRingState::default())), (3, None)];
    let entries =
        entries.map(|(id, old_ring)| CommitTokenMember { node: NodeId(id), old_ring }).into();
    CommitToken { ring: RING, hop: 2, entries }
}

fn join() -> JoinMessage {
    let expelled = [(NodeId(3), 400)].into();
    JoinMessage {
        nodes: nodes(&[1, 2, 3]),
        failed: nodes(&[3]),
        receives_from: nodes(&[1, 2]),
        expelled,
        highest: 8,
    }
}

fn all() -> Vec<Message> {
    vec![
        packet(DataPacketKind::New, b"a body"),
        packet(DataPacketKind::Lone, b"a body"),
        packet(DataPacketKind::Recovered, b""),
        Message::Token(Token::default()),
        Message::Token(token()),
        Message::Token(Token { aru: LowWaterMark { upto: 3, by: None }, ..token() }),
        Message::Join(JoinMessage::default()),
        Message::Join(join()),
        Message::Commit(CommitToken::default()),
        Message::Commit(commit()),
        Message::Presence(RING),
        Message::Release(RING),
        Message::Stored(RING, 7),
        Message::Safe(RING, 7),
        Message::Leave(RING),
    ]
}

#[test]
fn every_datagram_round_trips() {
    for message in all() {
        assert_eq!(Message::decode(&message.encode()).as_ref(), Ok(&message));
    }
    let Message::Packet(packet) = packet(DataPacketKind::New, b"a body") else { unreachable!() };
    assert_eq!(&packet.body()[..], b"a body");
}

#[test]
fn truncated_datagram_is_rejected_or_has_fewer_items() {
    for message in all() {
        let bytes = message.encode();
        for len in 0..bytes.len() {
            if let Ok(read) = Message::decode(&bytes.slice(..len)) {
                let has_list = !matches!(message, Message::Presence(_) | Message::Release(_));
                assert!(has_list && read != message, "{message:?}, cut at {len}");
            }
        }
    }
}

#[test]
fn mutated_datagram_round_trips_if_it_decodes() {
    let (mut rng, all) = (Rng::new(1), all());
    let (mut read, mut refused) = (0, 0);
    for _ in 0..50_000 {
        let mut bytes = rng.pick(&all).encode().to_vec();
        for _ in 0..rng.below(4) {
            let at = rng.below(bytes.len() as u64) as usize;
            bytes[at] = *rng.pick(&[0, 1, 2, 64, 255, rng.clone().next_u64() as u8]);
        }
        bytes.truncate(rng.between(1, 2 * bytes.len() as u64) as usize);
        match Message::decode(&bytes.into()) {
            Ok(message) => {
                assert_eq!(Message::decode(&message.encode()).as_ref(), Ok(&message));
                read += 1;
            }
            Err(_) => refused += 1,
        }
    }
    assert!(read > 1000 && refused > 1000, "{read} read, {refused} refused");
}

#[test]
fn invalid_field_values_are_rejected() {
    let refused =
        |message: Message| Message::decode(&message.encode()).expect_err("the message is invalid");
    let high = "a number is out of range";
    let wrong = RingId { seq: NUMBER_MAX + 1, ..RING };
    assert_eq!(refused(Message::Presence(wrong)), high);
    assert_eq!(refused(Message::Token(Token { hop: u64::MAX, ..token() })), high);
    assert_eq!(refused(Message::Join(JoinMessage { highest: u64::MAX, ..join() })), high);
    assert_eq!(refused(Message::Commit(CommitToken { hop: u64::MAX, ..commit() })), high);
    let many = Token { wanted: vec![1; WANTED_MAX + 1], ..token() };
    assert_eq!(refused(Message::Token(many)), "too many retransmission requests");
    let many: BTreeSet<NodeId> = (0..=MEMBERS_MAX as u64).map(NodeId).collect();
    let join = |failed: &[u64]| JoinMessage { failed: nodes(failed), ..join() };
    let named = JoinMessage { nodes: many, ..join(&[]) };
    assert_eq!(refused(Message::Join(named)), "more nodes than a ring can have");
    assert_eq!(
        refused(Message::Join(join(&[3, 4]))),
        "the failed set has nodes that the message does not list"
    );
    assert_eq!(
        refused(Message::Join(join(&[]))),
        "the failed set has nodes that the message does not list"
    );
    let mut twice = commit();
    twice.entries[1].node = NodeId(1);
    assert_eq!(refused(Message::Commit(twice)), "the member list is too long or not sorted");
    assert_eq!(Message::decode(&Bytes::from_static(&[99])), Err("unknown message type"));
}
