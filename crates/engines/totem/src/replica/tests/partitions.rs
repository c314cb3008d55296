//! Network partitions and healing: only a quorum commits, and committed entries are never lost.

use super::room::{Room, ms};
use super::steps::{at_each_step, decide, with_items};
use crate::replica::Role;
use crate::replica::message::RingMessage;
use broadcast::{Input, ReadLevel, View};

#[test]
fn minority_ring_commits_nothing() {
    let mut room = with_items(5, &["a"]);
    for one in 1..=2 {
        (3..=5).for_each(|other| room.cut(one, other));
    }
    room.run(ms(3000));
    let status = room.status(1);
    assert_eq!((status.role, status.members.len()), (Role::Minority, 2));
    assert_eq!(room.members[&1].view, View::WithoutQuorum);
    room.propose(1, &["void"]);
    room.propose(4, &["b"]);
    room.heal();
    decide(&mut room, 1, "c");
    room.assert_all(&["a", "b", "c"]);
}

#[test]
fn a_member_that_finds_no_ring_stops_serving() {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.timing.consensus = ms(10_000);
    (1..=3).for_each(|id| room.start(id));
    room.elect();
    let ring = room.status(3).ring;
    room.isolate(3);
    room.run(room.setup.timing.token * 2);
    assert_eq!(room.status(3).role, Role::Primary, "its clients need not notice a short pause");
    room.run(room.setup.limits.election_timeout);
    assert_eq!((room.status(3).ring, room.status(3).role), (ring, Role::Looking));
    assert_eq!(room.members[&3].view, View::WithoutQuorum);
    room.heal();
    decide(&mut room, 3, "a");
}

/// Member 1 holds the token when it is isolated, and logs three entries. The others commit one.
fn with_void_tail() -> (Room, Vec<broadcast::Context>) {
    let mut room = with_items(3, &["a"]);
    room.isolate(1);
    let contexts = ["x", "y", "z"].map(|text| room.propose(1, &[text])).concat();
    room.run(ms(3000));
    room.propose(2, &["b"]);
    assert_eq!([1, 3].map(|id| room.disks[&id].last()), [4, 2]);
    (room, contexts)
}

#[test]
fn tail_of_a_minority_is_truncated_and_never_acknowledged() {
    let (mut room, contexts) = with_void_tail();
    room.heal();
    decide(&mut room, 1, "c");
    room.assert_all(&["a", "b", "c"]);
    assert_eq!(room.disks[&1].last(), 3);
    assert!(contexts.iter().all(|context| room.outcome(1, *context).is_none()));
}

#[test]
fn history_of_the_later_epoch_wins_over_a_longer_one() {
    let (mut room, _) = with_void_tail();
    room.crash(2);
    room.restart(3); // it forgets its commit index
    room.heal_anew();
    decide(&mut room, 1, "c");
    room.assert_all(&["a", "b", "c"]);
}

/// Members 1 and 2 are a quorum of the three voters, and the other members are a quorum of the
/// five.
#[test]
fn partition_during_reconfiguration_lets_at_most_one_side_commit() {
    let (three, five): ((&[u64], &[u64]), _) =
        ((&[1, 2, 3], &[4, 5]), (&[1, 2, 3, 4, 5][..], &[][..]));
    for (from, to) in [(three, five), (five, three)] {
        let change = || {
            let mut room = Room::empty(from.0, from.1);
            (1..=5).for_each(|id| room.start(id));
            room.elect();
            room.propose_only(3, &[&::room::members_item(to.0, to.1)]);
            room
        };
        let mut sides = Vec::new();
        at_each_step(change, |mut room| {
            for one in 1..=2 {
                (3..=5).for_each(|other| room.cut(one, other));
            }
            room.run(ms(1500));
            sides.push([1, 5].map(|id| {
                let context = room.propose(id, &["apart"])[0];
                room.outcome(id, context).is_some()
            }));
            room.heal_anew();
            decide(&mut room, 2, "together");
        });
        sides.dedup();
        let is_growing = from == three;
        assert_eq!(sides, [[is_growing, !is_growing], [false; 2], [!is_growing, is_growing]]);
    }
}

#[test]
fn member_unaware_of_its_exclusion_serves_no_read() {
    for id in 1..=3 {
        let mut room = with_items(3, &["a"]);
        room.pause(id);
        room.isolate(id);
        room.run(ms(3000));
        room.propose(id % 3 + 1, &["b"]);
        assert_eq!((room.order().len(), room.status(id).role), (2, Role::Primary));
        room.resume(id);
        let read = room.read(id, ReadLevel::Linearizable);
        room.run(ms(3000));
        assert_eq!(room.read_at(id, read), None);
    }
}

/// A member that has caught up starts a new epoch without a new ring, and the ring keeps confirming
/// reads in the meantime.
#[test]
fn a_read_between_two_epochs_of_one_ring_sees_all_that_is_decided() {
    for (writer, reader) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        for (before, after) in (0..16).flat_map(|before| (0..16).map(move |after| (before, after)))
        {
            let mut room = with_items(3, &["a"]);
            room.propose_only(writer, &["b"]);
            (0..before).for_each(|_| _ = room.step());
            let (now, third) = (room.now, 6 - writer - reader);
            room.members
                .get_mut(&third)
                .expect("it runs")
                .engine
                .submit_to_ring(now, &RingMessage::Again);
            room.give(third, Input::TimerExpired);
            (0..after).for_each(|_| _ = room.step());
            let decided = room.order().last().map(|(at, _)| at.0);
            let read = room.read(reader, ReadLevel::Linearizable);
            room.run(ms(100));
            assert!(room.read_at(reader, read) >= decided, "{writer} {reader} {before} {after}");
        }
    }
}

/// Like the service, the test proposes an item again if the new epoch has not delivered it.
#[test]
fn item_is_applied_once_at_whichever_step_the_ring_breaks() {
    let write = || {
        let mut room = with_items(3, &["a"]);
        room.propose_only(2, &["b"]);
        room
    };
    let mut again = 0;
    for lost in [1, 3] {
        at_each_step(write, |mut room| {
            room.isolate(lost);
            room.run(ms(1000));
            if room.members[&2].outcomes.is_empty() {
                again += 1;
                room.propose(2, &["b"]);
            }
            room.heal();
            decide(&mut room, lost, "c");
            room.assert_all(&["a", "b", "c"]);
        });
    }
    assert!(again > 0);
}
