//! Partial connectivity: connections stay open, but some deliver nothing.

use super::room::{Room, ms};
use crate::status::Role;

/// Five members, led by 5. From now on all are connected only to the hub, member 1.
fn hub(mut room: Room) -> Room {
    for one in 2..=5 {
        (one + 1..=5).for_each(|other| room.cut(one, other));
    }
    room
}

/// Member 1 becomes leader within a few timeouts and stays leader, and all members apply its items.
fn assert_served_by_hub(mut room: Room, before: usize) {
    let began = room.now;
    room.until("1 leads all", |room| {
        let leads = |id| room.status(id).leader == Some(base::NodeId(1)) && room.status(id).serving;
        (1..=5).all(leads)
    });
    assert!(room.now.since(began) < ms(3_000), "{:?}", room.now.since(began));
    let ballot = room.status(1).promised;
    room.propose(1, &["served"]);
    room.run(ms(10_000));
    assert_eq!(room.status(1).promised, ballot, "no other member tries to lead");
    (1..=5).for_each(|id| assert_eq!(room.state(id).len(), before + 1, "member {id}"));
}

#[test]
fn scenario_50_quorum_loss_the_only_one_with_a_quorum_leads() {
    let mut room = Room::of(5);
    room.elect_one(5);
    room.propose(5, &["a"]);
    assert_served_by_hub(hub(room), 1);
}

#[test]
fn scenario_51_constrained_election_the_only_one_with_a_quorum_leads_though_it_is_behind() {
    for recent_entries in [1000, 1] {
        let mut room = Room::empty(&[1, 2, 3, 4, 5], &[]);
        room.setup.limits.recent_entries = recent_entries;
        (1..=5).for_each(|id| room.start(id));
        room.elect_one(5);
        room.isolate(1);
        (0..20).for_each(|n| drop(room.propose(5, &[&n.to_string()])));
        room.crash(5);
        room.heal_anew();
        room.isolate(1);
        let mut room = hub(room);
        room.start(5);
        (2..=5).for_each(|id| {
            room.net.unblock(1, id);
            room.net.unblock(id, 1);
        });
        assert_eq!(room.state(1).len(), 0);
        assert_served_by_hub(room, 20);
    }
}

#[test]
fn scenario_52_chained_the_leader_stays_while_it_has_a_quorum() {
    let mut room = Room::of(3);
    room.elect_one(3);
    room.cut(2, 3);
    let ballot = room.status(3).promised;
    room.run(ms(10_000));
    room.propose(3, &["a"]);
    assert_eq!((room.primary(), room.status(3).promised), (Some(3), ballot));
    assert_eq!((room.state(3).len(), room.state(1).len(), room.state(2).len()), (1, 1, 0));
    room.heal();
    room.run(ms(500));
    room.assert_all(&["a"]);
}

#[test]
fn scenario_53_a_leader_with_one_way_connectivity_is_replaced() {
    for is_complete in [true, false] {
        let mut room = Room::of(3);
        room.elect_one(1);
        for id in 2..=3 {
            if is_complete { room.net.block(id, 1) } else { room.net.block(1, id) }
        }
        room.run(ms(5_000));
        let leader = room.primary().expect("2 and 3 are a quorum");
        assert!(leader != 1 && room.status(1).role != Role::Leader);
        room.propose(leader, &["a"]);
        assert_eq!((room.state(2).len(), room.state(3).len()), (1, 1));
        room.heal();
        room.elect();
        room.run(ms(500));
        room.assert_all(&["a"]);
    }
}

#[test]
fn scenario_54_answers_arrive_after_the_items_that_the_primary_has_seen() {
    use broadcast::Input;
    let mut room = Room::of(3);
    room.elect_one(1);
    room.give(2, Input::Forward { letter: super::item("a question") });
    room.flow();
    assert!(room.members[&1].letters.contains(&super::item("a question")));
    let to = room.members[&1].forwarder.expect("it came on one");
    room.hold_disk(2);
    room.propose(1, &["a"]);
    room.give(1, Input::Answer { to, letter: super::item("an answer") });
    room.flow();
    let is_answered = |room: &Room| room.members[&2].letters.contains(&super::item("an answer"));
    assert!(!is_answered(&room), "2 has not applied what the answer depends on");
    room.release_disk(2);
    assert!(is_answered(&room));
}

#[test]
fn scenario_55_a_flapping_majority_costs_few_ballots() {
    let mut room = Room::of(5);
    room.elect();
    for round in 0..30 {
        let away = round % 5 + 1;
        room.isolate(away);
        room.cut(away % 5 + 1, (away + 1) % 5 + 1);
        room.run(ms(400));
        room.heal();
        room.run(ms(100));
    }
    let leader = room.elect();
    assert!(room.status(leader).promised.round < 60, "{}", room.status(leader).promised);
    room.propose(leader, &["a"]);
    room.run(ms(500));
    room.assert_all(&["a"]);
}

#[test]
fn the_voter_with_the_highest_priority_leads_as_soon_as_it_can() {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.priorities = [(1, 5), (2, 9)].into();
    [1, 3].into_iter().for_each(|id| room.start(id));
    assert_eq!(room.elect(), 1);
    room.propose(1, &["a"]);
    room.start(2);
    room.until("2 takes over", |room| room.primary() == Some(2));
    room.run(ms(5_000));
    assert_eq!(room.elect(), 2);
    room.assert_all(&["a"]);
}

#[test]
fn no_ballot_starts_without_a_quorum() {
    let mut room = Room::empty(&[1, 2, 3, 4, 5], &[]);
    [1, 2].into_iter().for_each(|id| room.start(id));
    room.run(ms(20_000));
    assert_eq!((room.primary(), room.status(1).promised.round), (None, 0));
    let stalled = |line: &String| line.contains("voted=1,2 missing=3,4,5");
    let told = room.told(1);
    assert!(told.iter().any(stalled), "{told:?}");
}
