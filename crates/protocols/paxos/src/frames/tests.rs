//! Codec tests: round trips, truncated frames and flipped bits.

use super::encode_accept_frame;
use crate::Ballot;
use crate::election::ConnectivityReport;
use crate::log::{DeliveryPosition, SlotPosition};
use crate::members::MembersAndQuorums;
use crate::message::{Message, SnapshotBase};
use crate::run::{VoteRun, VoteRunWriter};
use crate::value::{SlotPayload, SlotValue};
use base::{NodeId, Zxid};
use broadcast::ReadLevel;
use bytes::Bytes;
use replication::frames::put_frame;
use replication::{Configuration, EngineMessage as _, MEMBERS_MAX, ReadIndexMessage};

const BALLOT: Ballot = Ballot { round: 9, node: NodeId(3) };

fn values() -> Vec<SlotValue> {
    let old = Ballot { round: 2, node: NodeId(1) };
    let value = |origin, at, payload| SlotValue { origin, at: Zxid(at), payload };
    vec![
        value(old, 4, SlotPayload::Item(Bytes::from_static(b"an old item"))),
        value(BALLOT, 4, SlotPayload::NoOp),
        value(BALLOT, 5, SlotPayload::Item(Bytes::from_static(b"an item"))),
        value(BALLOT, 5, SlotPayload::Quorum(3)),
    ]
}

fn begin() -> SnapshotBase {
    let member = |id: u64| (NodeId(id), [format!("m{id}:1")].into());
    let configuration = Configuration::new([1, 2, 3].map(member), [member(4)]).expect("good");
    let position =
        SlotPosition { slot: 8, delivery: DeliveryPosition { at: Zxid(6), origin: Some(BALLOT) } };
    SnapshotBase {
        history: 5,
        mark: position,
        members: MembersAndQuorums { configuration, accept: 2 },
    }
}

fn all() -> Vec<Message> {
    let (ballot, run) = (BALLOT, || VoteRun::from_values(BALLOT, 8, values()));
    let receives_from = vec![NodeId(1), NodeId(2)];
    let report =
        ConnectivityReport { round: 9, chosen: 8, priority: 7, is_free: true, receives_from };
    let message = Bytes::from_static(b"a message");
    let void = SlotPosition { slot: 8, delivery: DeliveryPosition { at: Zxid(6), origin: None } };
    vec![
        Message::Reach(report.clone()),
        Message::Reach(ConnectivityReport::default()),
        Message::ReachBack(report),
        Message::Prepare { ballot, founds: true, wanted: false },
        Message::Prepare { ballot, founds: false, wanted: true },
        Message::Report { ballot, run: run() },
        Message::Promise { ballot, chosen: 8 },
        Message::Nack { ballot, promised: Ballot { round: 10, node: NodeId(1) } },
        Message::Learn { ballot, chosen: 8 },
        Message::Learned { run: run() },
        Message::LearnedState(Box::new(begin())),
        Message::Lead { ballot, chosen: 8, round: 7, beat: true },
        Message::Led { ballot, round: 7 },
        Message::Follow { ballot, upto: 8, votes: true },
        Message::Accept { chosen: 7, run: run() },
        Message::Accept { chosen: 7, run: VoteRun::from_values(BALLOT, 8, [] as [SlotValue; 0]) },
        Message::Accepted { ballot, upto: 8 },
        Message::Chosen { ballot, chosen: 8 },
        Message::State { ballot, begin: Box::new(begin()) },
        Message::State { ballot, begin: Box::new(SnapshotBase { mark: void, ..begin() }) },
        Message::HandOver { ballot },
        Message::Read(ReadIndexMessage::Request { number: 3, level: ReadLevel::Proposed }),
        Message::Read(ReadIndexMessage::Request { number: 3, level: ReadLevel::Linearizable }),
        Message::Read(ReadIndexMessage::Response { number: 3, at: Some(Zxid(5)) }),
        Message::Read(ReadIndexMessage::Response { number: 3, at: None }),
        Message::Forward { ballot, message: message.clone() },
        Message::Answer { ballot, after: 7, message: message.clone() },
        Message::Touch { ballot, message },
    ]
}

#[test]
fn messages_round_trip_and_damage_is_found() {
    sim_kit::cluster::scenarios::check_codec(&all());
}

#[test]
fn the_leaders_frame_is_an_accept_and_holds_the_run_for_the_journals() {
    let put = |run: &mut VoteRunWriter<'_>| values().iter().for_each(|value| run.add(value));
    let (frame, run) = encode_accept_frame(7, (BALLOT, 8), 0, put);
    let expected = Message::Accept { chosen: 7, run: VoteRun::from_values(BALLOT, 8, values()) };
    assert_eq!(Message::decode(&frame).as_ref(), Ok(&expected));
    assert_eq!(run, VoteRun::from_values(BALLOT, 8, values()));
}

#[test]
fn invalid_messages_are_refused() {
    let refused = |put: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = Vec::new();
        put_frame(&mut bytes, put);
        Message::decode(&bytes.into()).expect_err("the message is invalid")
    };
    assert_eq!(refused(&|out| out.push(99)), "unknown message kind");
    let many = (0..=MEMBERS_MAX as u64).map(NodeId).collect();
    let reach =
        Message::Reach(ConnectivityReport { receives_from: many, ..ConnectivityReport::default() });
    assert_eq!(Message::decode(&reach.to_frame()), Err("it has trailing bytes"));
    let first = Message::Accept { chosen: 0, run: VoteRun::from_values(BALLOT, 0, values()) };
    assert_eq!(Message::decode(&first.to_frame()), Err("slots begin at 1"));
    let last = Ballot { round: u64::MAX, ..BALLOT };
    for message in [
        Message::Prepare { ballot: last, founds: false, wanted: false },
        Message::Promise { ballot: BALLOT, chosen: u64::MAX },
        Message::Accept {
            chosen: 0,
            run: VoteRun::from_values(BALLOT, u64::MAX, [] as [SlotValue; 0]),
        },
        Message::Reach(ConnectivityReport { chosen: u64::MAX, ..ConnectivityReport::default() }),
    ] {
        let reason = "a number is out of range";
        assert_eq!(Message::decode(&message.to_frame()), Err(reason));
    }
}
