//! Reconfiguration.

use super::room::{Room, ms};
use super::{accept, alone, ballot, hand_over, no_op, proposed, value};
use crate::message::Message;
use crate::run::Run;
use crate::status::Role;
use broadcast::{Decision, Refusal};

/// Member 3 became the only member and has chosen a later value. Member 1 leads in the old
/// configuration, and receives the report of that vote before it needs it.
#[test]
fn a_promise_by_the_old_members_does_not_cover_the_new_ones() {
    let mut room = alone();
    let (link, first) = (room.dial_as(2, 1), ballot(3, 2));
    let change = value(first, 1, "members 3 ");
    room.say(2, link, &accept(0, first, 1, vec![no_op(first), change]));
    hand_over(&mut room, ballot(4, 2));
    let own = ballot(5, 1);
    room.answer_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    let promise = |room: &mut Room| {
        let run = Run::of(first, 3, vec![no_op(first)]);
        room.answer_as(3, 1, &Message::Report { ballot: own, run });
        room.answer_as(3, 1, &Message::Promise { ballot: own, chosen: 2 });
    };
    promise(&mut room);
    room.asked_of(3, 1);
    room.answer_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    room.answer_as(2, 1, &Message::Accepted { ballot: own, upto: 2 });
    room.answer_as(3, 1, &Message::Follow { ballot: own, upto: 2, votes: true });
    assert_eq!(room.status(1).chosen, 2);
    let asked = room.asked_of(3, 1);
    let again = Message::Prepare { ballot: own, founds: false, wanted: true };
    assert!(asked.contains(&again), "{asked:?}");
    assert_eq!(room.status(1).last_slot, 2, "nothing is proposed to the new one yet");
    promise(&mut room);
    assert_eq!(proposed(&mut room, 3), [(3, no_op(first))]);
    room.answer_as(3, 1, &Message::Accepted { ballot: own, upto: 3 });
    assert_eq!((room.status(1).chosen, room.status(1).role), (3, Role::Follower), "it is done");
}

fn voters(room: &Room, id: u64) -> Vec<u64> {
    room.status(id).configuration.voters().map(|node| node.0).collect()
}

#[test]
fn scenario_38_members_are_added_and_removed_under_load() {
    let mut room = Room::of(3);
    room.elect_one(1);
    [4, 5].into_iter().for_each(|id| room.start(id));
    room.propose(1, &["a", "members 1,2,3,4,5 ", "b", "c"]);
    room.run(ms(1_000));
    for id in 1..=5 {
        assert_eq!(voters(&room, id), [1, 2, 3, 4, 5], "as {id} knows");
    }
    room.assert_all(&["a", "members 1,2,3,4,5 ", "b", "c"]);
    [1, 2].into_iter().for_each(|id| room.crash(id));
    let leader = room.elect();
    room.propose(leader, &["d"]);
    assert_eq!(room.state(5).len(), 5, "3, 4 and 5 are a quorum");
    [1, 2].into_iter().for_each(|id| room.start(id));
    room.run(ms(500));
    room.propose(leader, &["e", "members 3,4,5 ", "f"]);
    room.run(ms(500));
    assert_eq!(voters(&room, leader), [3, 4, 5]);
    assert_eq!(room.state(leader).len(), 8);
}

#[test]
fn scenario_38_nothing_is_chosen_after_a_change_without_the_new_members() {
    let mut room = Room::of(3);
    room.elect_one(1);
    // 4 and 5 do not run.
    let contexts = room.propose(1, &["members 1,4,5 ", "b"]);
    room.run(ms(500));
    assert_eq!(room.status(1).chosen, 3, "the change itself, by the old ones");
    assert_eq!(room.outcome(1, contexts[0]), None, "it is not delivered yet");
    room.run(ms(5_000));
    assert_eq!(room.primary(), None, "no quorum of the new members is running");
    [4, 5].into_iter().for_each(|id| room.start(id));
    let leader = room.lead();
    room.run(ms(1_000));
    assert_eq!(voters(&room, leader), [1, 4, 5]);
    assert_eq!(room.state(4), ["members 1,4,5 "], "and the proposals queued after it are lost");
}

#[test]
fn a_voter_that_missed_a_change_elects_a_leader_with_the_new_voter() {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.start(4);
    room.crash(2);
    room.propose(1, &["members 1,2,4 ", "a"]);
    room.run(ms(1_000));
    [1, 3].into_iter().for_each(|id| room.crash(id));
    room.start(2);
    assert_eq!((voters(&room, 2), voters(&room, 4)), (vec![1, 2, 3], vec![1, 2, 4]));
    let leader = room.lead();
    room.propose(leader, &["b"]);
    room.run(ms(1_000));
    assert_eq!(room.state(2), ["members 1,2,4 ", "a", "b"]);
}

#[test]
fn scenario_39_a_leader_that_is_removed_hands_over() {
    let mut room = Room::of(3);
    room.elect_one(1);
    let began = room.now;
    room.propose(1, &["members 2,3 "]);
    let leader = room.primary().expect("it took no time-out");
    assert!(leader != 1 && room.now == began);
    room.propose(leader, &["b"]);
    room.run(ms(5_000));
    assert_eq!(room.state(leader), ["members 2,3 ", "b"]);
    assert_eq!(room.primary(), Some(leader), "the old leader causes no disruption");
    assert_eq!(room.state(1).len(), 1, "and receives no more messages");
}

#[test]
fn scenario_40_a_new_leader_ends_the_change_that_it_finds() {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.hold_disk(1);
    room.net.block(2, 1);
    room.net.block(3, 1);
    room.propose(1, &["members 2,3 ", "b"]);
    assert_eq!(room.status(2).last_slot, 3, "nothing is proposed after it");
    room.crash(1);
    room.heal_anew();
    let leader = room.elect();
    assert_eq!(voters(&room, leader), [2, 3]);
    room.propose(leader, &["c"]);
    room.assert_all(&["members 2,3 ", "c"]);
}

#[test]
fn scenarios_41_45_a_member_removed_while_down_gets_nothing_chosen_and_causes_no_disruption() {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.propose(1, &["a"]);
    room.pause(1);
    room.until("another one leads", |room| room.primary().is_some_and(|id| id != 1));
    let leader = room.primary().expect("it was seen");
    room.propose(leader, &["members 2,3 "]);
    room.run(ms(500));
    let period = room.status(leader).promised;
    // It still considers itself the leader of three.
    let late = room.propose_only(1, &["late"])[0];
    room.resume(1);
    room.run(ms(5_000));
    assert_eq!(room.outcome(1, late), None);
    room.restart(1);
    room.run(ms(5_000));
    assert_eq!(room.status(leader).promised, period, "no new ballot was needed");
    assert_eq!(room.state(leader), ["a", "members 2,3 "]);
}

#[test]
fn scenario_42_a_new_voter_counts_once_it_has_the_state() {
    let mut room = Room::empty(&[1], &[]);
    room.setup.limits.recent_entries = 1;
    room.start(1);
    room.elect();
    (0..5).for_each(|n| drop(room.propose(1, &[&n.to_string()])));
    room.start(4);
    room.hold_disk(4);
    room.propose(1, &["members 1,4 "]);
    room.run(ms(5_000));
    assert_eq!(room.state(1).len(), 5, "both are needed to choose a value after the change");
    room.release_disk(4);
    room.elect();
    room.run(ms(1_000));
    assert_eq!(room.installed(), 1);
    assert_eq!((room.state(1).len(), room.state(4).len()), (6, 6));
}

/// All connections break after each step of a reconfiguration in turn.
#[test]
fn scenario_43_a_change_ends_wherever_the_connections_break() {
    for steps in 0..80 {
        let mut room = Room::of(3);
        room.elect_one(1);
        room.start(4);
        room.flow();
        room.propose_only(1, &["members 2,3,4 "]);
        for _ in 0..steps {
            let pending = (1..=4).find(|id| room.disks[id].pending() > 0);
            match (pending, room.net.deliverable().first().copied()) {
                (Some(id), _) => room.sync(id, 1),
                (None, Some((conn, side))) => drop(room.arrive(conn, side)),
                (None, None) => break,
            }
        }
        room.heal_anew();
        room.until("the new members serve", |room| {
            let is_done = |id| voters(room, id) == [2, 3, 4] && room.status(id).serving;
            (2..=4).all(is_done)
        });
        let leader = room.primary().expect("they serve");
        room.propose(leader, &["b"]);
        assert_eq!(room.state(4), ["members 2,3,4 ", "b"], "after {steps} steps");
    }
}

#[test]
fn scenario_44_there_is_one_change_at_a_time() {
    let mut room = Room::of(3);
    room.elect_one(1);
    [2, 3].into_iter().for_each(|id| room.hold_disk(id));
    room.propose(1, &["members 1,2 "]);
    assert!(!room.members[&1].engine.may_reconfigure());
    let second = room.propose(1, &["members 1,3 "])[0];
    let refused = Some(Some(Decision::Rejected(Refusal::Reconfiguring)));
    assert_eq!(room.outcome(1, second), refused);
    [2, 3].into_iter().for_each(|id| room.release_disk(id));
    room.run(ms(500));
    assert_eq!(voters(&room, 1), [1, 2]);
    assert!(room.members[&1].engine.may_reconfigure());
}

#[test]
fn a_learner_follows_and_neither_votes_nor_leads() {
    let mut room = Room::empty(&[1, 2], &[3]);
    (1..=3).for_each(|id| room.start(id));
    room.elect_one(1);
    room.propose(1, &["a"]);
    room.assert_all(&["a"]);
    room.hold_disk(2);
    room.propose(1, &["b"]);
    assert_eq!(room.state(1).len(), 1, "2 is needed");
    room.release_disk(2);
    room.crash(1);
    room.run(ms(5_000));
    assert_eq!(room.primary(), None, "2 and a learner are no quorum");
}

#[test]
fn scenario_46_small_write_quorums_need_large_election_quorums() {
    let mut room = Room::empty(&[1, 2, 3, 4, 5, 6, 7], &[]);
    room.setup.accept = 3;
    (1..=7).for_each(|id| room.start(id));
    room.run(ms(300));
    room.elect_one(1);
    (4..=7).for_each(|id| room.crash(id));
    room.propose(1, &["a"]);
    room.run(ms(5_000));
    room.propose(1, &["b"]);
    room.assert_all(&["a", "b"]);
    room.crash(1);
    room.start(4);
    room.start(5);
    room.run(ms(5_000));
    assert_eq!(room.primary(), None, "four of seven may have missed what was chosen");
    room.start(6);
    room.elect();
    room.run(ms(500));
    room.assert_all(&["a", "b"]);
}

#[test]
fn the_size_of_quorums_changes_by_an_entry_of_the_order() {
    let mut room = Room::of(5);
    room.run(ms(300));
    room.elect_one(1);
    room.propose(1, &["a"]);
    assert_eq!(room.status(2).accept, 3);
    room.setup.accept = 2;
    (1..=5).for_each(|id| room.restart(id));
    let leader = room.elect();
    room.run(ms(500));
    assert!((1..=5).all(|id| room.status(id).accept == 2));
    (1..=5).filter(|id| *id != leader).take(3).for_each(|id| room.crash(id));
    room.propose(leader, &["b"]);
    room.assert_all(&["a", "b"]);
}

#[test]
fn scenario_40_votes_after_a_change_wait_until_the_change_is_chosen_again() {
    let mut room = alone();
    hand_over(&mut room, ballot(4, 2));
    let (own, first) = (ballot(5, 1), ballot(3, 2));
    let votes = vec![no_op(first), value(first, 1, "members 1,2 "), no_op(first)];
    let run = Run::of(first, 1, votes.clone());
    room.answer_as(2, 1, &Message::Report { ballot: own, run });
    room.answer_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    room.answer_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    let (before, behind) = votes.split_at(2);
    assert_eq!(proposed(&mut room, 2), [(1, before[0].clone()), (2, before[1].clone())]);
    room.answer_as(2, 1, &Message::Accepted { ballot: own, upto: 2 });
    assert_eq!(proposed(&mut room, 2), [(3, behind[0].clone())]);
}

/// The new members have chosen more than a leader elected by the old members can know.
#[test]
fn a_leader_of_the_old_members_yields_to_values_chosen_by_the_new_ones() {
    let mut room = alone();
    let (link, first) = (room.dial_as(2, 1), ballot(3, 2));
    let change = value(first, 1, "members 3 ");
    room.say(2, link, &accept(0, first, 1, vec![no_op(first), change]));
    hand_over(&mut room, ballot(4, 2));
    let own = ballot(5, 1);
    room.answer_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    room.answer_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    room.answer_as(2, 1, &Message::Accepted { ballot: own, upto: 2 });
    assert_eq!((room.status(1).chosen, room.status(1).role), (2, Role::Leader));
    room.answer_as(3, 1, &Message::Promise { ballot: own, chosen: 7 });
    assert_eq!((room.status(1).last_slot, room.status(1).role), (2, Role::Follower));
}
