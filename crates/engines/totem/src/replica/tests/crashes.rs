//! Members crash at each step of a write, of the start of an epoch, and of a state transfer.

use super::room::{Room, ms};
use super::steps::{at_each_step, decide, with_items};

#[test]
fn after_a_power_loss_any_majority_has_all_applied_items() {
    let write = || {
        let mut room = with_items(3, &["a"]);
        room.propose_only(2, &["b"]);
        room
    };
    for absent in 1..=3 {
        let mut lengths = Vec::new();
        at_each_step(write, |mut room| {
            let applied = room.order().len();
            (1..=3).for_each(|id| room.crash(id));
            (1..=3).filter(|id| *id != absent).for_each(|id| room.start(id));
            let id = room.elect();
            assert_eq!(room.state(id)[..applied], ["a", "b"][..applied]);
            lengths.push((applied, room.state(id).len()));
            room.start(absent);
            decide(&mut room, absent, "c");
        });
        lengths.dedup();
        assert_eq!(lengths, [(1, 1), (1, 2), (2, 2)], "void, kept without an answer, and answered");
    }
}

#[test]
fn no_member_applies_an_item_before_all_disks_have_it() {
    let mut room = with_items(3, &["a"]);
    room.hold_disk(3);
    room.propose(1, &["b"]);
    room.run(ms(100));
    room.assert_all(&["a"]);
    room.release_disk(3);
    room.run(ms(100));
    room.assert_all(&["a", "b"]);
}

/// Member 3 gets the history from member 1, and is then left with only member 2. If member 3 had
/// the new epoch without the whole history, its shorter log would win.
#[test]
fn member_may_crash_between_writing_history_writing_epoch_and_sending_ready() {
    let returns = || {
        let mut room = with_items(3, &["a"]);
        room.crash(3);
        decide(&mut room, 1, "b");
        decide(&mut room, 2, "c");
        room.crash(2);
        room.run(ms(1000));
        room.start(3);
        room
    };
    let mut disks = Vec::new();
    at_each_step(returns, |mut room| {
        room.crash(1);
        room.restart(3);
        let epoch = |id| room.disks[&id].register(crate::replica::EPOCH);
        disks.push((room.disks[&3].last(), epoch(3) > epoch(2)));
        room.start(2);
        decide(&mut room, 3, "d");
        room.assert_all(&["a", "b", "c", "d"]);
    });
    disks.dedup();
    assert_eq!(disks, [(1, false), (2, false), (3, false), (3, true)]);
}

/// Member 3 starts after the others have removed the entries that it lacks from their logs.
fn far_behind() -> Room {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.limits.recent_entries = 1;
    (1..=2).for_each(|id| room.start(id));
    ["a", "b", "c"].into_iter().for_each(|text| decide(&mut room, 1, text));
    (1..=2).for_each(|id| room.checkpoint(id));
    room.start(3);
    room
}

#[test]
fn snapshot_sender_or_receiver_may_crash_at_any_step() {
    for (lost, left) in [(1, [2, 3]), (3, [1, 2])] {
        let mut while_fetching = 0;
        at_each_step(far_behind, |mut room| {
            while_fetching += usize::from(room.members[&3].engine.fetching.is_some());
            room.crash(lost);
            decide(&mut room, 2, "d");
            assert_eq!(room.status(2).members, left.map(base::NodeId), "no ghost is in the ring");
            room.start(lost);
            decide(&mut room, 3, "e");
            room.assert_all(&["a", "b", "c", "d", "e"]);
        });
        assert!(while_fetching > 0);
    }
}

#[test]
fn one_snapshot_suffices_despite_concurrent_writes() {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    (room.setup.limits.recent_entries, room.setup.limits.append_size_max) = (1, 100);
    ::room::scenarios::one_state_is_enough_beside_writes(room);
}

/// A member that loses its disk also loses its ring numbers.
#[test]
fn voter_with_lost_disk_catches_up_but_does_not_complete_a_quorum() {
    let mut room = with_items(3, &["a"]);
    room.crash(3);
    decide(&mut room, 1, "b");
    let ring = room.status(2).ring;
    room.lose_disk(1);
    room.crash(2);
    room.start(1);
    room.start(3);
    room.run(ms(5000));
    assert_eq!((room.status(1).members.len(), room.primary()), (2, None), "both lack an item");
    room.start(2);
    decide(&mut room, 1, "c");
    room.assert_all(&["a", "b", "c"]);
    assert!(room.status(1).ring > ring);
}

/// The journal drops a torn tail when it opens, so the engine finds a shorter log.
#[test]
fn members_that_start_with_logs_of_different_lengths_adopt_the_longest() {
    for kept in [[0, 1, 2], [2, 0, 1], [1, 2, 0]] {
        let mut room = with_items(3, &["a"]);
        (1..=3).for_each(|id| room.hold_disk(id));
        for text in ["b", "c", "d"] {
            room.propose(1, &[text]);
        }
        (1..).zip(kept).for_each(|(id, kept)| room.crash_keeping(id, kept));
        (1..=3).for_each(|id| room.start(id));
        decide(&mut room, 2, "e");
        room.assert_all(&["a", "b", "c", "e"]);
    }
}
