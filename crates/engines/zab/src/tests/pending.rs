//! Reconfigurations that are in progress while a member synchronizes.

use super::room::{Room, ensemble_text, members_text as members};
use super::{ms, z};
use crate::QUORUM;
use trace::SyncMethod;

fn ensemble(size: u64) -> Room {
    let mut room = Room::empty(&ensemble_text(size, 0));
    room.setup.reconfig = true;
    room.start_all();
    assert_eq!(room.elect(), size);
    room
}

/// Only leader 3 has logged a reconfiguration. The others continue without it in a new epoch. Then
/// 3 receives their snapshot, and its disk has stored nothing after that.
fn with_a_dropped_reconfiguration() -> Room {
    let mut room = ensemble(3);
    room.propose(3, &["a"]);
    [1, 2].into_iter().for_each(|id| room.hold(3, id, QUORUM));
    room.reconfigure(3, &members(&[2, 3]));
    room.crash(3);
    room.heal();
    assert_eq!(room.elect(), 2);
    room.propose(2, &["b"]);
    room.hold_disk(3);
    room.restart(3);
    room.run(ms(500));
    room.sync_disk(3, 1); // the promise
    room.run(ms(100));
    assert_eq!(room.method(2, 3), Some(SyncMethod::Snap));
    room.sync_disk(3, 1); // the snapshot
    assert_eq!(room.on_disk(3), ["a", "b"]);
    assert!(room.knows_next(3));
    room
}

#[test]
fn a_reconfiguration_that_a_snapshot_dropped_is_not_activated_after_a_crash() {
    let mut room = with_a_dropped_reconfiguration();
    (1..=3).for_each(|id| room.crash(id));
    // Startup raises the current epoch to that of the last entry.
    room.set_current_epoch(3, 2);
    room.start_all();
    assert_eq!(room.elect(), 3);
    (1..=3).for_each(|id| assert_eq!(room.version(id), z(1, 0), "member {id}"));
}

#[test]
fn a_reconfiguration_that_came_in_a_snapshot_is_pending_after_a_crash() {
    let mut room = ensemble(3);
    room.crash(1);
    room.reconfigure(3, &members(&[1, 2]));
    (2..=3).for_each(|id| room.crash(id));
    room.copy_history(3, 1);
    room.restart(1);
    assert!(room.knows_next(1));
}

#[test]
fn a_learner_that_joins_during_a_reconfiguration_activates_the_one_before() {
    for force_snapshot in [false, true] {
        let mut room = Room::empty(&ensemble_text(5, 0));
        (room.setup.reconfig, room.setup.limits.force_snapshot) = (true, force_snapshot);
        room.start_all();
        assert_eq!(room.elect(), 5);
        // Member 1 has decided its election, so it learns no configuration from notifications.
        room.crash(1);
        room.hold(1, 5, QUORUM);
        room.restart(1);
        room.run(ms(500));
        room.reconfigure(5, &members(&[1, 3, 4, 5]));
        [2, 3, 4].into_iter().for_each(|id| room.hold_disk(id));
        room.reconfigure(5, &members(&[3, 4, 5]));
        room.release(1, 5, QUORUM);
        room.run(ms(100));
        assert!(room.status(1).serving && room.knows_next(1));
        assert_eq!((room.version(1), room.version(5)), (z(1, 1), z(1, 1)));
    }
}
