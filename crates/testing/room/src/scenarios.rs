//! Scenarios that every engine must stand in the same way.

use crate::{Protocol, Room, ms};

/// Two members go on writing while the third one stores a state, and it needs no second one. The room
/// has three voters that do not run yet, and that keep few entries in memory.
///
/// # Panics
/// If that is not so.
pub fn one_state_is_enough_beside_writes<P: Protocol>(mut room: Room<P>) {
    (1..=2).for_each(|id| room.start(id));
    let write = |room: &mut Room<P>| {
        let primary = room.lead();
        (0..20).for_each(|_| drop(room.propose(primary, &["a"])));
    };
    room.elect();
    write(&mut room);
    room.start(3);
    room.hold_disk(3);
    while room.members[&3].fetching.is_none() {
        assert!(room.now.as_millis() < 60_000, "no state comes");
        room.sync(3, 1);
        room.run(ms(1));
    }
    write(&mut room);
    assert_eq!((room.order().len(), room.installed()), (40, 0));
    room.release_disk(3);
    room.elect();
    room.run(ms(500));
    room.assert_all(&["a"; 40]);
    assert_eq!(room.installed(), 1);
}
