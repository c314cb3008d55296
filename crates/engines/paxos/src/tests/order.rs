//! Primary order: an item is applied only on top of what its leader had proposed before it.

use super::room::{Room, ms};
use crate::value::Payload;
use base::Zxid;
use broadcast::Item;

/// Leader 1 has proposed "a", and "b" on top of it. Only "b" survives: a later leader that knew of
/// neither has put a no-op in the slot of "a".
fn only_the_second_survives() -> Room {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.isolate(1);
    room.propose(1, &["a", "b"]);
    room.crash(1);
    room.heal_anew();
    let second = room.elect();
    room.start(1);
    room.until("1 has the no-op, and still \"b\" after it", |room| {
        (room.status(1).chosen, room.status(1).last_slot) == (3, 4)
    });
    room.crash(second);
    room.elect();
    room
}

/// The items that a learner would apply if it did not skip void ones.
fn every_chosen_item(room: &Room, id: u64) -> Vec<(Zxid, Item)> {
    let log = &room.members[&id].engine.core.log;
    let chosen = log.votes_from(1).take(log.chosen() as usize);
    let items = chosen.filter_map(|vote| match vote.value.payload {
        Payload::Item(item) => Some((vote.value.at, Item::copy_from_slice(item))),
        Payload::NoOp | Payload::Quorum(_) => None,
    });
    items.collect()
}

/// Each item must directly follow the previous one by zxid.
fn assert_primary_order(applied: &[(Zxid, Item)]) {
    let mut last = Zxid::ZERO;
    for (at, item) in applied {
        assert_eq!(*at, last.next(), "{item:?} depends on an item that was never applied");
        last = *at;
    }
}

#[test]
fn scenario_32_an_item_that_outlives_its_predecessor_is_not_applied() {
    let mut room = only_the_second_survives();
    let leader = room.lead();
    assert_eq!(every_chosen_item(&room, leader).len(), 1, "it is chosen");
    room.assert_all(&[]);
    room.propose(leader, &["c"]);
    room.run(ms(500));
    room.assert_all(&["c"]);
    assert_primary_order(room.order());
}

/// Shows why void items are needed: plain Paxos does not preserve primary order.
#[test]
#[should_panic(expected = "b\"b\" depends on an item that was never applied")]
fn scenario_32_a_learner_that_applies_all_that_is_chosen_breaks_the_order() {
    let room = only_the_second_survives();
    let leader = room.primary().expect("there is one");
    assert_primary_order(&every_chosen_item(&room, leader));
}
