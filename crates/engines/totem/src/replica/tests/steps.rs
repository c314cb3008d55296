//! Helpers shared by the replica tests.

use super::room::{Room, ms};

/// An ensemble that has applied these items from member 1, which holds the token.
pub(super) fn with_items(size: u64, texts: &[&str]) -> Room {
    let mut room = Room::of(size);
    room.elect();
    room.propose(1, texts);
    room.assert_all(texts);
    room
}

/// Waits until all running members are in one epoch, proposes an item on member `id`, and asserts
/// that all apply it.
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

/// Calls `strike` with the ensemble that `begin` returns, then with that ensemble one step later,
/// and so on until it is idle.
pub(super) fn at_each_step(begin: impl Fn() -> Room, mut strike: impl FnMut(Room)) {
    for steps in 0.. {
        let mut room = begin();
        if !(0..steps).all(|_| room.step()) {
            return;
        }
        println!("after {steps} steps"); // shown if the test fails
        strike(room);
    }
}
