//! Unknown peers and protocol violations: each closes only its own connection, with one reason.

use super::room::{CLUSTER, Room, ms};
use super::{accept, alone, ballot, hand_over, no_op};
use crate::message::Message;
use crate::status::Role;
use base::NodeId;
use broadcast::LinkId;
use replication::{Greeting, Message as _};

#[track_caller]
fn is_refused(room: &mut Room, link: LinkId, with: &str) {
    assert_eq!(room.heard(2, link), None, "the connection is closed");
    let events = room.members[&1].events.iter();
    let reasons: Vec<&String> = events
        .filter_map(|event| {
            let trace::Ensemble::LinkRefused { reason, .. } = event else { return None };
            Some(reason)
        })
        .collect();
    assert!(reasons.len() == 1 && reasons[0].contains(with), "{reasons:?}");
}

#[test]
fn incompatible_peers_are_refused() {
    let hello = |version, cluster, from, to| {
        let (history, from, to) = (0, NodeId(from), NodeId(to));
        Message::Greeting(Greeting { version, cluster, history, from }, Some(to))
    };
    let told = [
        (hello(Message::VERSION, 9, 2, 1), "cluster 0x9"),
        (hello(Message::VERSION + 1, CLUSTER, 2, 1), "version 2"),
        (hello(Message::VERSION, CLUSTER, 2, 3), "looks for 3"),
        (Message::HandOver { ballot: ballot(9, 2) }, "did not send a greeting"),
    ];
    for (message, reason) in told {
        let mut room = alone();
        let link = room.dial_silently(2, 1);
        room.say(2, link, &message);
        is_refused(&mut room, link, reason);
        assert_eq!(room.status(1).promised, crate::Ballot::ZERO);
    }
}

#[test]
fn bytes_that_cannot_be_read_close_one_connection_only() {
    let mut wrong = Message::HandOver { ballot: ballot(1, 2) }.to_frame().to_vec();
    wrong[9] ^= 1;
    for (bytes, reason) in [
        (wrong, "checksum"),
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "exceeds the size limit"),
        (vec![0; 20], "empty"),
    ] {
        let mut room = alone();
        let (other, link) = (room.dial_as(3, 1), room.dial_as(2, 1));
        room.say_bytes(2, link, bytes.into());
        is_refused(&mut room, link, reason);
        assert!(room.heard(3, other).is_some(), "the other one stays");
    }
}

#[test]
fn a_silent_connection_times_out() {
    let mut room = alone();
    let link = room.dial_silently(2, 1);
    room.run(ms(6_000));
    is_refused(&mut room, link, "handshake timed out");
}

#[test]
fn invalid_leader_messages_are_refused() {
    let (own, other) = (ballot(3, 2), ballot(3, 3));
    let lead = |ballot| Message::Lead { ballot, chosen: 0, round: 1, beat: false };
    for (message, reason) in [
        (lead(other), "member 2 claims to lead ballot 3.3"),
        (accept(0, own, 1, vec![]), "slots 1 to 0 do not follow slot 0"),
        (accept(0, own, 7, vec![no_op(own)]), "slots 7 to 7 do not follow slot 0"),
        (Message::Led { ballot: own, round: 1 }, "wrong direction"),
    ] {
        let mut room = alone();
        let link = room.dial_as(2, 1);
        room.say(2, link, &message);
        is_refused(&mut room, link, reason);
        assert_eq!(room.status(1).last_slot, 0);
    }
}

#[test]
fn accepting_an_unproposed_slot_is_refused() {
    let own = ballot(5, 1);
    for message in [
        Message::Follow { ballot: own, upto: 9, votes: true },
        Message::Accepted { ballot: own, upto: 9 },
    ] {
        let mut room = alone();
        hand_over(&mut room, ballot(4, 2));
        room.answer_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
        assert_eq!(room.status(1).role, Role::Leader);
        room.answer_as(2, 1, &message);
        let told = room.told(1);
        assert!(told.iter().any(|line| line.contains("the last proposed slot is 1")));
        assert_eq!(room.status(1).chosen, 0);
    }
}
