//! Reads that must see earlier chosen or proposed values.

use super::room::{Room, ms};
use super::{alone, ballot, hand_over, value};
use crate::Lease;
use crate::message::Message;
use crate::run::Run;
use crate::status::Role;
use base::{NodeId, Zxid};
use broadcast::{Decision, Input, ReadLevel, Refusal};
use replication::ReadIndex;

#[test]
fn reads_at_the_leader_a_follower_and_a_learner_see_what_was_chosen() {
    let mut room = Room::empty(&[1, 2, 3], &[4]);
    (1..=4).for_each(|id| room.start(id));
    room.elect_one(1);
    room.propose(1, &["a"]);
    for id in 1..=4 {
        for level in [ReadLevel::Linearizable, ReadLevel::Proposed] {
            let read = room.read(id, level);
            assert_eq!(room.read_at(id, read), Some(1), "at {id}");
        }
    }
}

#[test]
fn scenario_33_a_new_leader_reads_after_its_inherited_values() {
    let mut room = alone();
    hand_over(&mut room, ballot(4, 2));
    let (own, first) = (ballot(5, 1), ballot(3, 3));
    let run = Run::of(first, 1, vec![super::no_op(first), value(first, 1, "a")]);
    room.answer_as(2, 1, &Message::Report { ballot: own, run });
    room.answer_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    let read = room.read(1, ReadLevel::Linearizable);
    room.answer_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    room.run(ms(150));
    (1..4).for_each(|round| room.answer_as(2, 1, &Message::Led { ballot: own, round }));
    assert_eq!(room.read_at(1, read), None, "whatever rounds are answered");
    (2..=3).for_each(|upto| room.answer_as(2, 1, &Message::Accepted { ballot: own, upto }));
    room.run(ms(150));
    room.answer_as(2, 1, &Message::Led { ballot: own, round: 9 });
    assert_eq!(room.read_at(1, read), Some(1));
}

#[test]
fn scenario_34_a_partitioned_or_paused_leader_answers_no_read() {
    for is_paused in [false, true] {
        let mut room = Room::of(3);
        room.elect_one(1);
        if is_paused {
            room.pause(1)
        } else {
            room.isolate(1)
        }
        let early = room.read(1, ReadLevel::Linearizable);
        room.until("another one leads", |room| room.primary().is_some_and(|id| id != 1));
        let leader = room.primary().expect("it was seen");
        room.propose(leader, &["b"]);
        let late = room.read_only(1, ReadLevel::Linearizable);
        assert_eq!((room.read_at(1, early), room.read_at(1, late)), (None, None));
        room.resume(1);
        room.run(ms(3_000));
        assert_eq!(room.read_at(1, late), None);
    }
}

/// A value is chosen, and the leader's lease allows for 25 % clock drift.
fn led_by_1_with_leases() -> Room {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.lease = Some(Lease { drift_percent: 25 });
    (1..=3).for_each(|id| room.start(id));
    room.elect_one(1);
    room.propose(1, &["a"]);
    room.run(ms(300));
    room
}

#[test]
fn scenario_35_a_lease_answers_without_a_round_until_it_is_over() {
    let mut room = led_by_1_with_leases();
    let began = room.now;
    room.isolate(1);
    let read = room.read(1, ReadLevel::Linearizable);
    assert_eq!(room.read_at(1, read), Some(1), "at once");
    // With 25 % drift, a timeout of 1000 ms gives a lease of 800 ms.
    room.run(ms(810));
    assert!(room.now.since(began) < ms(1000) && room.status(1).role == Role::Leader);
    let read = room.read(1, ReadLevel::Linearizable);
    assert_eq!(room.read_at(1, read), None, "the lease expires before another member can lead");
}

#[test]
#[should_panic(expected = "a read at 0x1, decided was 0x2")]
fn scenario_35_clock_drift_beyond_the_bound_is_detected_as_a_stale_lease_read() {
    let mut room = led_by_1_with_leases();
    // From here on the leader's clock is stopped.
    let paused_at = room.now;
    room.isolate(1);
    room.pause(1);
    room.until("another leads", |room| room.primary().is_some_and(|leader| leader != 1));
    let leader = room.primary().expect("it was seen");
    room.propose(leader, &["b"]);
    assert_eq!(room.status(leader).chosen_at, Zxid(2));
    room.resume(1);
    room.now = paused_at;
    room.read_only(1, ReadLevel::Linearizable);
}

#[test]
fn scenario_36_a_voter_honours_the_lease_across_a_restart() {
    let mut room = led_by_1_with_leases();
    room.isolate(1);
    [2, 3].into_iter().for_each(|id| room.restart(id));
    room.run(ms(700));
    assert_eq!(room.status(2).promised, room.status(1).promised, "no member leads meanwhile");
    let read = room.read(1, ReadLevel::Linearizable);
    assert_eq!(room.read_at(1, read), Some(1));
    room.until("then another one leads", |room| room.primary().is_some_and(|id| id != 1));
}

#[test]
fn a_leader_that_sent_a_hand_over_has_no_lease() {
    let mut room = led_by_1_with_leases();
    room.pause(3);
    room.give(1, Input::TransferRequested { to: NodeId(3) });
    room.flow();
    // The message has been sent, and can be handled at any time.
    let read = room.read(1, ReadLevel::Linearizable);
    room.net.block(2, 1);
    assert_eq!(room.read_at(1, read), Some(1), "2 has answered a round");
    let read = room.read(1, ReadLevel::Linearizable);
    assert_eq!(room.read_at(1, read), None);
}

#[test]
fn a_member_without_a_leader_refuses_reads() {
    let mut room = Room::of(3);
    room.elect_one(1);
    [1, 2].into_iter().for_each(|id| room.crash(id));
    room.flow();
    let read = room.read(3, ReadLevel::Linearizable);
    let refused = Some(Some(Decision::Rejected(Refusal::NotPrimary)));
    assert_eq!((room.read_at(3, read), room.refused_read(3, read)), (None, refused));
}

#[test]
fn a_proposed_read_waits_for_what_was_proposed_before_it() {
    let mut room = Room::of(3);
    room.elect_one(1);
    [2, 3].into_iter().for_each(|id| room.hold_disk(id));
    room.propose(1, &["a"]);
    let read = room.read(1, ReadLevel::Proposed);
    assert_eq!(room.read_at(1, read), None);
    room.release_disk(3);
    assert_eq!(room.read_at(1, read), Some(1));
}

#[test]
fn a_late_read_response_of_an_earlier_leader_is_ignored() {
    let mut room = alone();
    let follow = |room: &mut Room, round, id| {
        let (link, leader) = (room.dial_as(id, 1), ballot(round, id));
        let last = room.status(1).chosen;
        let run = Run::of(leader, last + 1, vec![super::no_op(leader)]);
        room.say(id, link, &Message::Accept { chosen: last + 1, run });
        link
    };
    let old = follow(&mut room, 3, 2);
    let first = room.read(1, ReadLevel::Linearizable);
    let new = follow(&mut room, 4, 3);
    let second = room.read(1, ReadLevel::Linearizable);
    let answer = |number| Message::Read(ReadIndex::Response { number, at: Some(Zxid(0)) });
    (1..=2).for_each(|number| room.say(2, old, &answer(number)));
    room.say(3, new, &answer(1));
    assert_eq!((room.read_at(1, first), room.read_at(1, second)), (None, None));
    room.say(3, new, &answer(2));
    assert_eq!((room.read_at(1, first), room.read_at(1, second)), (None, Some(0)));
}
