//! Members that are slow, but never slow enough for the token to time out.

use super::room::{Room, ms};
use super::steps::{decide, with_items};
use base::NodeId;

/// Runs this many syncs, each of which takes 300 ms on the `slow` members.
fn sync_slowly(room: &mut Room, slow: &[u64], syncs: u32) {
    for _ in 0..syncs {
        slow.iter().for_each(|id| room.hold_disk(*id));
        room.run(ms(300));
        slow.iter().for_each(|id| room.release_disk(*id));
        room.flow();
    }
}

/// Like [`sync_slowly`], with a write by `writer` during each sync.
fn write_slowly(room: &mut Room, writer: u64, slow: &[u64], syncs: u32) {
    for _ in 0..syncs {
        slow.iter().for_each(|id| room.hold_disk(*id));
        room.propose(writer, &["w"]);
        sync_slowly(room, slow, 1);
    }
}

fn ring_of(room: &Room, id: u64) -> Vec<u64> {
    room.status(id).members.iter().map(|NodeId(id)| *id).collect()
}

fn take_warning(room: &mut Room, id: u64) -> String {
    room.members.get_mut(&id).unwrap().engine.take_warning().unwrap_or_default()
}

fn calm(size: u64) -> Room {
    let mut room = with_items(size, &["a"]);
    room.run(ms(200));
    room
}

#[test]
fn a_member_with_a_slow_disk_stays_out_until_the_disk_has_recovered() {
    for (slow, others) in [(1, [2, 3]), (3, [1, 2])] {
        let mut room = calm(3);
        write_slowly(&mut room, 2, &[slow], 1);
        sync_slowly(&mut room, &[slow], 15);
        assert_eq!(ring_of(&room, 2), others, "one slow write is enough to start measuring");
        assert!(take_warning(&mut room, slow).contains("its disk is slow"));
        let epoch = room.status(2).epoch;
        sync_slowly(&mut room, &[slow], 200);
        assert_eq!(room.status(2).epoch, epoch, "it does not disturb the others");
        decide(&mut room, slow, "b");
    }
}

#[test]
fn a_member_that_is_paused_again_and_again_stays_out() {
    for pause in [320, 800] {
        let mut room = calm(3);
        let stutter = |room: &mut Room, times| {
            for _ in 0..times {
                room.pause(3);
                room.run(ms(pause));
                room.resume(3);
                room.run(ms(pause / 4));
            }
        };
        stutter(&mut room, 20);
        assert!(take_warning(&mut room, 3).contains("often paused"), "pauses of {pause} ms");
        let epoch = room.status(1).epoch;
        stutter(&mut room, 100);
        assert_eq!((ring_of(&room, 1), room.status(1).epoch), (vec![1, 2], epoch));
        decide(&mut room, 3, "b");
    }
}

#[test]
fn one_long_pause_does_not_keep_a_member_out() {
    let mut room = calm(3);
    room.pause(3);
    room.run(ms(30_000));
    room.resume(3);
    decide(&mut room, 3, "b");
    assert_eq!(take_warning(&mut room, 3), "");
}

#[test]
fn slow_members_stay_if_the_others_are_not_a_quorum() {
    for slow in [&[2, 3][..], &[1, 2, 3]] {
        let mut room = calm(3);
        let epoch = room.status(1).epoch;
        write_slowly(&mut room, 1, slow, 100);
        assert_eq!((room.status(1).epoch, room.state(1).len()), (epoch, 101));
    }
}

#[test]
fn a_slow_member_returns_at_once_when_the_quorum_needs_it() {
    let mut room = calm(3);
    write_slowly(&mut room, 1, &[3], 15);
    assert_eq!(ring_of(&room, 1), [1, 2]);
    room.crash(2);
    sync_slowly(&mut room, &[3], 5);
    assert_eq!(ring_of(&room, 1), [1, 3], "long before its stalls are forgotten");
    write_slowly(&mut room, 1, &[3], 30);
    assert_eq!(ring_of(&room, 1), [1, 3]);
    assert_eq!(room.state(3), room.state(1));
}
