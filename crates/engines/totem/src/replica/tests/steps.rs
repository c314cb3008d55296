//! What the scenarios of replicas share.

use super::room::{Room, ms};

/// Members that have applied these items of member 1, with which the token rests.
pub(super) fn with_items(size: u64, texts: &[&str]) -> Room {
    let mut room = Room::of(size);
    room.elect();
    room.propose(1, texts);
    room.assert_all(texts);
    room
}

/// Waits until all that run are in one epoch. They must then apply this item of a member.
pub(super) fn decide(room: &mut Room, id: u64, text: &str) {
    room.until("all are in one ring", |room| {
        room.members.keys().all(|id| room.status(*id).members.len() == room.members.len())
    });
    room.elect();
    room.propose(id, &[text]);
    room.run(ms(100));
    for id in room.members.keys() {
        assert_eq!(room.state(*id).last().map(String::as_str), Some(text), "member {id}");
    }
}

/// Gives `strike` the room as `begin` leaves it, then as it is one step later, and so on until it is at
/// rest.
pub(super) fn at_each_step(begin: impl Fn() -> Room, mut strike: impl FnMut(Room)) {
    for steps in 0.. {
        let mut room = begin();
        if !(0..steps).all(|_| room.step()) {
            return;
        }
        println!("after {steps} steps"); // shown if it fails
        strike(room);
    }
}
