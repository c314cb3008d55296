//! Operator actions between restarts: replacing disks and editing the member lists.

use super::room::{Room, ensemble_text, members_text};
use super::{ms, z};

fn guarded(size: u64) -> Room {
    let mut room = Room::empty(&ensemble_text(size, 0));
    room.setup.guarded = true;
    room
}

fn serving(size: u64) -> Room {
    let mut room = guarded(size);
    room.start_all();
    assert_eq!(room.elect(), size);
    room.propose(size, &["a"]);
    room
}

/// Restarts a member with a file that lists the voters 1 to `size`.
fn edit(room: &mut Room, id: u64, size: u64) {
    if room.runs(id) {
        room.crash(id);
    }
    room.restart_told(id, &members_text(&(1..=size).collect::<Vec<_>>()));
}

/// Runs for half a minute and asserts that there are never two leaders.
fn settle_with_one_leader(room: &mut Room) {
    for _ in 0..300 {
        room.run(ms(100));
        assert!(room.leaders().len() <= 1, "{:?} lead", room.leaders());
    }
}

#[test]
fn an_empty_member_does_not_elect_a_lagging_one() {
    let mut room = serving(3);
    room.crash(1);
    room.propose(3, &["b"]);
    room.crash(3);
    room.replace_disk(2);
    [1, 2].into_iter().for_each(|id| room.restart(id));
    room.settle();
    assert_eq!((room.leader(), room.count(2, "this member does not vote")), (None, 1));
    room.restart(3);
    assert_eq!(room.elect(), 3);
    room.all_have(&["a", "b"]);
}

/// Of five voters, 3 and 4 decide the election with the help of 1, which stalls before it promises.
#[test]
fn the_promise_of_an_empty_member_does_not_count() {
    let mut room = serving(5);
    room.replace_disk(2);
    room.hold_disk(1);
    room.crash(5);
    room.run(ms(500));
    room.restart(2);
    room.run(ms(500));
    assert_eq!((room.epochs(2).0, room.leader()), (2, None));
    room.release_disk(1);
    assert_eq!(room.elect(), 4);
}

#[test]
fn empty_members_vote_when_all_voters_take_part() {
    let mut room = serving(3);
    room.crash(1);
    [2, 3].into_iter().for_each(|id| room.replace_disk(id));
    room.start_all();
    assert_eq!(room.elect(), 1);
    room.all_have(&["a"]);
}

#[test]
fn members_whose_disks_were_replaced_one_after_the_other_vote_again() {
    for replace in [Room::replace_disk, Room::lose_disk] {
        let mut room = serving(3);
        for id in [1, 2] {
            replace(&mut room, id);
            room.restart(id);
            room.elect();
        }
        room.crash(3);
        assert_eq!(room.elect(), 2);
        room.all_have(&["a"]);
    }
}

#[test]
fn standalone_data_is_not_overwritten_by_an_ensemble_founded_without_it() {
    let mut room = guarded(3);
    room.give(1, (0, 0), &[(z(0, 1), "kept")]);
    [2, 3].into_iter().for_each(|id| room.restart(id));
    room.elect();
    room.restart(1);
    room.until("1 stops", |room| room.fatal(1).is_some());
    assert_eq!(room.on_disk(1), ["kept"]);
}

#[test]
fn standalone_data_founds_an_ensemble_with_empty_members() {
    let mut room = guarded(3);
    room.setup.limits.force_snapshot = true;
    [1, 3].into_iter().for_each(|id| room.give(id, (0, 0), &[(z(0, 1), "kept")]));
    room.start_all();
    room.elect();
    room.all_have(&["kept"]);
    assert!((1..=3).all(|id| room.fatal(id).is_none()));
}

/// Follows the order of a Kubernetes StatefulSet: the new members start, then the old ones restart,
/// highest id first.
#[test]
fn growing_by_edited_files_never_gives_two_leaders() {
    for (size, downtime) in [(5, 0), (5, 5_000), (7, 0), (7, 5_000)] {
        let mut room = serving(3);
        (4..=size).for_each(|id| edit(&mut room, id, size));
        settle_with_one_leader(&mut room);
        let mut written = vec!["a"];
        for id in [3, 2, 1] {
            room.crash(id);
            room.run(ms(downtime));
            edit(&mut room, id, size);
            settle_with_one_leader(&mut room);
            let leader = room.leader().expect("the ensemble serves after each step");
            assert!(room.status(id).serving);
            room.propose(leader, &["b"]);
            written.push("b");
        }
        room.all_have(&written);
    }
}

#[test]
fn shrinking_by_edited_files_never_gives_two_leaders() {
    for stops_first in [true, false] {
        let mut room = serving(5);
        if stops_first {
            [4, 5].into_iter().for_each(|id| room.crash(id));
        }
        for id in 1..=3 {
            edit(&mut room, id, 3);
            settle_with_one_leader(&mut room);
        }
        let leader = room.leader().expect("the three serve");
        room.propose(leader, &["b"]);
        (1..=3).for_each(|id| assert_eq!(room.state(id), ["a", "b"]));
    }
}

/// All members start an election at the same time, two with the old file and three with the new
/// one.
#[test]
fn members_with_different_files_elect_one_that_all_files_list() {
    let mut room = guarded(5);
    (1..=5).for_each(|id| room.give(id, (1, 1), &[(z(1, 1), "a")]));
    (1..=5).for_each(|id| room.isolate(id));
    (1..=5).for_each(|id| edit(&mut room, id, if id < 3 { 3 } else { 5 }));
    room.heal();
    settle_with_one_leader(&mut room);
    assert_eq!(room.elect(), 3);
}

/// ZooKeeper's servers, and those of earlier releases, vote as if all had the same file.
#[test]
fn no_election_ends_while_others_could_elect_a_leader_under_another_file() {
    use wire::quorum::{Notification, ServerState, put_notification};
    let mut room = guarded(3);
    (3..=5).for_each(|id| room.play(id));
    room.restart(2);
    let text = members_text(&[1, 2, 3, 4, 5]);
    let mut vote = Vec::new();
    let (state, config) = (ServerState::Looking, Some(&text[..]));
    let for_5 = Notification {
        state,
        leader: 5,
        zxid: 0,
        election_epoch: 1,
        peer_epoch: 0,
        version: 2,
        config,
    };
    put_notification(&mut vote, &for_5);
    let links = [3, 4, 5].map(|id| room.open(id, 2));
    room.say(3, links[0], &vote);
    room.restart(1);
    room.run(ms(5_000));
    assert_eq!(room.count(2, "the election is decided"), 0);
    room.hang_up(5, links[2]);
    room.until("1 and 2 have a leader", |room| room.leader() == Some(2));
}
