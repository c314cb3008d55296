//! Members that have lost their disks.

use super::room::{Room, ms};
use super::{ballot, hand_over};
use crate::message::Message;
use crate::status::Role;
use base::NodeId;
use broadcast::ReadLevel;

fn with_item(size: u64) -> Room {
    let mut room = Room::of(size);
    room.elect_one(1);
    room.propose(1, &["a"]);
    room
}

#[test]
fn scenario_14_a_lost_member_counts_for_no_value_no_read_and_no_election() {
    let mut room = with_item(3);
    room.pause(2);
    room.lose_disk(3);
    room.start(3);
    room.run(ms(400));
    room.propose(1, &["b"]);
    let read = room.read(1, ReadLevel::Linearizable);
    room.run(ms(200));
    assert_eq!(room.status(3).last_slot, room.status(1).last_slot, "it follows");
    assert_eq!((room.state(1), room.read_at(1, read)), (vec!["a".to_owned()], None));
    assert!(room.disks[&3].is_lost() && !room.members[&1].engine.is_synced(NodeId(3)));
    room.crash(1);
    room.resume(2);
    room.run(ms(10_000));
    assert_eq!(room.primary(), None, "3 may have forgotten a promise");
}

#[test]
fn lost_members_get_their_votes_back_one_after_the_other() {
    for size in [2, 3] {
        let mut room = with_item(size);
        for id in 1..=size {
            room.lose_disk(id);
            room.start(id);
            room.until("it votes again", |room| !room.disks[&id].is_lost());
        }
        (1..=size).for_each(|id| room.restart(id));
        room.elect();
        room.run(ms(500));
        room.assert_all(&["a"]);
    }
}

/// Member 2 may have lost its disk, and been readmitted by another leader, before member 3
/// promised.
#[test]
fn promises_of_several_members_count_only_when_they_are_confirmed() {
    let mut room = Room::empty(&[1, 2, 3, 4, 5], &[]);
    (2..=5).for_each(|id| room.play(id));
    room.start(1);
    hand_over(&mut room, ballot(4, 2));
    let ballot = ballot(5, 1);
    [2, 3]
        .into_iter()
        .for_each(|id| room.answer_as(id, 1, &Message::Promise { ballot, chosen: 0 }));
    room.answer_as(3, 1, &Message::Led { ballot, round: 1 });
    assert_eq!((room.status(1).role, room.status(1).last_slot), (Role::Leader, 0));
    room.answer_as(2, 1, &Message::Led { ballot, round: 1 });
    assert_eq!(room.status(1).last_slot, 1);
}

#[test]
fn a_paused_follower_is_not_synced() {
    let mut room = with_item(3);
    let is_synced = |room: &Room| room.members[&1].engine.is_synced(NodeId(3));
    assert!(is_synced(&room));
    room.pause(3);
    room.run(ms(1_200));
    assert!(!is_synced(&room));
    room.resume(3);
    room.until("it is synced again", is_synced);
}
