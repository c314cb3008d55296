//! Snapshot transfer.

use super::room::{Room, item, members, ms};
use super::{accept, alone, ballot, no_op, value};
use crate::Replication;
use crate::log::{Mark, Place};
use crate::members::Members;
use crate::message::{Begin, Message};
use crate::status::Role;
use base::{NodeId, Zxid};
use broadcast::View;
use replication::ReadIndex;

/// Three members that keep one delivered entry, and 3 has missed nine.
fn behind() -> Room {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.limits.recent_entries = 1;
    (1..=3).for_each(|id| room.start(id));
    room.elect_one(1);
    room.propose(1, &["a"]);
    room.crash(3);
    (0..9).for_each(|n| drop(room.propose(1, &[&n.to_string()])));
    room
}

#[test]
fn scenario_26_a_lagging_member_gets_a_snapshot_and_then_the_tail() {
    let mut room = behind();
    room.start(3);
    room.run(ms(1_000));
    assert_eq!((room.installed(), room.state(3).len()), (1, 10));
    room.propose(1, &["z"]);
    assert_eq!(room.state(3).len(), 11);
    assert_eq!(room.status(1).followers[&NodeId(3)].1, Replication::Streaming);
}

#[test]
fn nothing_is_sent_or_delivered_during_a_snapshot_transfer() {
    let mut room = behind();
    room.start(3);
    room.hold_disk(3);
    room.run(ms(300));
    room.crash(2);
    room.run(ms(5_000));
    assert_eq!(room.status(1).role, Role::Leader, "3 sends keepalives");
    let state = room.status(1).followers[&NodeId(3)].1;
    assert!(matches!(state, Replication::State(_)), "{state:?}");
    room.propose(1, &["z"]);
    assert_eq!((room.state(1).len(), room.state(3).len()), (10, 0), "3 cannot vote yet");
    room.release_disk(3);
    room.run(ms(300));
    assert_eq!((room.state(1).len(), room.state(3).len()), (11, 11));
}

/// Crashes after each record that is written for an incoming snapshot in turn.
#[test]
fn scenarios_27_68_a_crash_during_a_transfer_leaves_the_old_log_or_the_snapshot() {
    for kept in 0.. {
        let mut room = behind();
        room.start(3);
        room.hold_disk(3);
        room.run(ms(500));
        let pending = room.disks[&3].pending();
        room.crash_keeping(3, kept);
        room.start(3);
        room.run(ms(1_000));
        assert_eq!(room.state(3).len(), 10, "{kept} records were left");
        room.checkpoint(3);
        room.checkpoint(3); // scenario 67: a checkpoint is idempotent
        room.restart(3);
        assert_eq!(room.state(3).len(), 10, "from its own state alone");
        room.propose(1, &["z"]);
        room.run(ms(1_000));
        assert_eq!(room.state(3).len(), 11);
        if kept == pending {
            return;
        }
    }
}

fn state(ballot: crate::Ballot, slot: u64) -> Message {
    let (accept, configuration) = (0, members(&[1, 2, 3], &[]));
    let at = Zxid(slot.cast_signed() - 1);
    let mark = Mark { slot, place: Place { at, origin: Some(ballot) } };
    let begin = Begin { history: 1, mark, members: Members { configuration, accept } };
    Message::State { ballot, begin: Box::new(begin) }
}

fn items(count: i64) -> Vec<(Zxid, broadcast::Item)> {
    (1..=count).map(|at| (Zxid(at), item("x"))).collect()
}

#[test]
fn scenario_28_a_snapshot_keeps_the_promise_and_later_votes() {
    let mut room = alone();
    let (link, leader) = (room.dial_as(2, 1), ballot(3, 2));
    let tail = (1..=11).map(|at| value(leader, at, "x"));
    let values = [no_op(leader)].into_iter().chain(tail).collect();
    room.say(2, link, &accept(0, leader, 1, values));
    room.say(2, link, &state(leader, 10));
    let (other, later) = (room.dial_as(3, 1), ballot(9, 3));
    room.say(3, other, &Message::Prepare { ballot: later, founds: false, wanted: true });
    room.say_state(2, link, items(9));
    let status = room.status(1);
    assert_eq!((status.promised, status.chosen, status.last_slot), (later, 10, 12));
    assert_eq!(room.state(1).len(), 9);
    room.restart(1);
    let status = room.status(1);
    assert_eq!((status.promised, status.chosen, status.last_slot), (later, 10, 12));
}

#[test]
fn an_unneeded_or_late_snapshot_closes_the_connection() {
    let mut room = alone();
    let (link, leader) = (room.dial_as(2, 1), ballot(3, 2));
    room.say(2, link, &accept(2, leader, 1, vec![no_op(leader), value(leader, 1, "a")]));
    room.say(2, link, &state(leader, 2));
    assert_eq!(room.heard(2, link), None, "it does not need the snapshot");
    let (other, link) = (room.dial_as(3, 1), room.dial_as(2, 1));
    room.say(3, other, &Message::Prepare { ballot: ballot(4, 3), founds: false, wanted: true });
    room.say(2, link, &state(leader, 9));
    assert_eq!(room.heard(2, link), None, "that ballot is over");
    assert_eq!((room.status(1).chosen, room.state(1).len()), (2, 1));
}

#[test]
fn a_leader_elected_during_a_transfer_gets_the_position_afterwards() {
    for is_lost in [false, true] {
        let mut room = alone();
        let (link, first) = (room.dial_as(2, 1), ballot(3, 2));
        room.say(2, link, &state(first, 10));
        let (other, second) = (room.dial_as(3, 1), ballot(4, 3));
        room.say(3, other, &Message::Lead { ballot: second, chosen: 12, round: 1, beat: false });
        let follows = |room: &mut Room| {
            let heard = room.heard(3, other).expect("the connection exists");
            heard.iter().find_map(|message| {
                let Message::Follow { upto, .. } = message else { return None };
                Some(*upto)
            })
        };
        assert_eq!(follows(&mut room), None);
        if is_lost {
            room.dial_as(2, 1); // the earlier connection ends
        } else {
            room.say_state(2, link, items(9));
        }
        assert_eq!(follows(&mut room), Some(if is_lost { 0 } else { 10 }));
    }
}

#[test]
fn a_leader_refuses_a_snapshot_that_it_requested_as_a_proposer() {
    let mut room = alone();
    super::hand_over(&mut room, ballot(4, 2));
    let own = ballot(5, 1);
    room.answer_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    assert_eq!(room.status(1).role, Role::Leader);
    let Message::State { begin, .. } = state(ballot(3, 2), 10) else { unreachable!() };
    room.answer_as(3, 1, &Message::LearnedState(begin));
    let told = room.told(1);
    assert!(
        told.iter().any(|line| line.contains("the snapshot at 10 is no longer expected")),
        "{told:?}"
    );
    room.answer_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    room.answer_as(2, 1, &Message::Accepted { ballot: own, upto: 1 });
    assert!(room.status(1).serving);
}

/// A snapshot is fuzzy: it may contain some of the values after its base.
#[test]
fn a_snapshot_is_served_once_all_that_it_may_contain_is_chosen() {
    let mut room = alone();
    let (link, leader) = (room.dial_as(2, 1), ballot(3, 2));
    room.say(2, link, &state(leader, 10));
    room.say_state(2, link, items(11));
    let asked = |room: &mut Room| {
        let heard = room.heard(2, link).expect("the connection exists");
        heard.iter().find_map(|message| {
            let Message::Read(ReadIndex::Request { number, .. }) = message else { return None };
            Some(*number)
        })
    };
    let number = asked(&mut room).expect("it requests the current chosen position");
    room.say(2, link, &Message::Read(ReadIndex::Response { number, at: None }));
    assert_eq!(asked(&mut room), None);
    let beat = Message::Lead { ballot: leader, chosen: 10, round: 1, beat: true };
    room.say(2, link, &beat);
    let number = asked(&mut room).expect("it asks again");
    room.say(2, link, &Message::Read(ReadIndex::Response { number, at: Some(Zxid(11)) }));
    room.say(2, link, &accept(11, leader, 11, vec![value(leader, 10, "x")]));
    assert_eq!(room.members[&1].view, View::WithoutQuorum, "the snapshot may contain part of 11");
    room.say(2, link, &accept(12, leader, 12, vec![value(leader, 11, "x")]));
    assert_eq!(room.members[&1].view, View::Replica { primary: NodeId(2) });
}

#[test]
fn scenario_20_a_proposer_that_is_behind_learns_what_is_chosen_before_it_leads() {
    for (recent_entries, states) in [(1, 1), (1000, 0)] {
        let mut room = Room::empty(&[1, 2, 3], &[]);
        (room.setup.limits.recent_entries, room.setup.limits.append_size_max) = (recent_entries, 1);
        room.setup.priorities = [(3, 9)].into();
        [1, 2].into_iter().for_each(|id| room.start(id));
        room.elect_one(1);
        (0..9).for_each(|n| drop(room.propose(1, &[&n.to_string()])));
        room.crash(1);
        room.start(3);
        room.until("3 leads", |room| room.primary() == Some(3));
        assert_eq!((room.state(3).len(), room.installed()), (9, states));
        room.propose(3, &["z"]);
        room.run(ms(500));
        assert_eq!(room.state(2).len(), 10);
    }
}

#[test]
fn scenarios_29_67_the_log_on_disk_is_compacted_after_a_checkpoint_or_kept() {
    for kept in [0, 1] {
        let mut room = Room::empty(&[1], &[]);
        room.setup.limits.recent_entries = 10;
        room.start(1);
        room.elect();
        (0..100).for_each(|n| drop(room.propose(1, &[&n.to_string()])));
        assert_eq!(room.disks[&1].slots().len(), 101);
        room.hold_disk(1);
        room.checkpoint(1);
        room.crash_keeping(1, kept);
        let left = room.disks[&1].slots().len();
        assert!(if kept == 0 { left == 101 } else { left < 40 }, "{left} records are left");
        room.start(1);
        room.elect();
        assert_eq!(room.state(1).len(), 100);
        room.propose(1, &["z"]);
        assert_eq!(room.state(1).len(), 101);
    }
}

#[test]
fn one_snapshot_is_enough_under_write_load() {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    (room.setup.limits.recent_entries, room.setup.limits.append_size_max) = (1, 100);
    ::room::scenarios::one_state_is_enough_beside_writes(room);
}
