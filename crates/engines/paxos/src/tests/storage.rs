//! Disk faults: crashes at every record, corruption, failures and slow writes.

use super::room::{Room, durable, members, ms};
use crate::status::Role;
use crate::{Config, Corrupt, Durable, Paxos};
use base::{Lsn, NodeId, Rng, Time, Zxid};
use broadcast::{Decision, Input, Refusal, View};

#[test]
fn a_whole_ensemble_that_is_restarted_has_all_that_was_acknowledged() {
    let mut room = Room::of(3);
    let leader = room.elect();
    room.propose(leader, &["a", "b"]);
    (1..=3).for_each(|id| room.restart(id));
    let leader = room.elect();
    room.run(ms(500));
    room.assert_all(&["a", "b"]);
    room.propose(leader, &["c"]);
    room.assert_all(&["a", "b", "c"]);
}

/// All members lose power at once, during an election and during a batch, and each keeps part of
/// its pending writes.
#[test]
fn scenarios_56_59_68_a_power_loss_at_every_record_loses_nothing_that_was_acknowledged() {
    for kept in 0..6_usize.pow(3) {
        let mut room = Room::of(3);
        room.elect_one(1);
        room.propose(1, &["a"]);
        (1..=3).for_each(|id| room.hold_disk(id));
        room.propose(1, &["b", "c"]);
        room.run(ms(300));
        room.give(1, Input::TransferRequested { to: NodeId(2) });
        room.crash_keeping(1, kept % 6);
        room.flow();
        room.crash_keeping(2, kept / 6 % 6);
        room.crash_keeping(3, kept / 36);
        (1..=3).for_each(|id| room.start(id));
        let leader = room.elect();
        room.run(ms(300));
        assert_eq!(room.state(leader)[0], "a");
        assert_eq!(room.state(1), room.state(3));
    }
}

/// An acceptor must not report an unreadable vote as absent, so it refuses to start.
#[test]
fn scenario_57_a_corrupt_vote_is_refused_with_its_reason_and_the_member_starts_over() {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.propose(1, &["a", "b"]);
    let recover = |durable: Durable| {
        let config = Config::new(NodeId(3), 1, members(&[1, 2, 3], &[]));
        Paxos::recover(config, durable, Rng::new(1), Time::ZERO, &mut Vec::new()).err()
    };
    let good = || durable(&room.disks[&3]);
    assert_eq!(recover(good()), None);
    let mut cut = good();
    cut.slots[1].body.truncate(20);
    assert_eq!(recover(cut), Some(Corrupt("record 2: it is shorter than its fields".to_owned())));
    let mut gap = good();
    gap.slots.remove(0);
    assert_eq!(recover(gap), Some(Corrupt("record 2: the one before it is missing".to_owned())));
    let mut short = good();
    short.applied = Zxid(9);
    let reason = "the state is at 0x9, the log ends at 0x2";
    assert_eq!(recover(short), Some(Corrupt(reason.to_owned())));
    room.lose_disk(3);
    room.start(3);
    room.run(ms(1_000));
    room.assert_all(&["a", "b"]);
}

#[test]
fn scenario_58_a_member_stays_silent_after_a_disk_failure() {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.give(1, Input::DiskFailed { at: Lsn(9) });
    assert_eq!((room.status(1).role, room.members[&1].view), (Role::Silent, View::Silent));
    let refused = room.propose(1, &["a"])[0];
    assert_eq!(room.outcome(1, refused), Some(Some(Decision::Rejected(Refusal::DiskFailed))));
    room.until("another one leads", |room| room.primary().is_some_and(|id| id != 1));
    let leader = room.primary().expect("it was seen");
    room.propose(leader, &["b"]);
    room.restart(1);
    room.elect();
    room.run(ms(500));
    room.assert_all(&["b"]);
}

#[test]
fn scenario_60_two_fast_disks_choose_without_that_of_the_leader() {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.hold_disk(1);
    room.propose(1, &["a"]);
    assert_eq!((room.state(2), room.state(3)), (vec!["a".to_owned()], vec!["a".to_owned()]));
    assert!(room.state(1).is_empty(), "it applies only durable values");
    room.net.block(3, 1);
    room.propose(1, &["b"]);
    assert_eq!(room.state(2).len(), 1, "its own vote does not count yet");
    room.release_disk(1);
    assert_eq!(room.state(1).len(), 2);
}

#[test]
fn scenario_61_completions_of_an_earlier_run_mean_nothing() {
    let mut room = Room::of(1);
    room.elect();
    room.restart(1);
    room.hold_disk(1);
    room.give(1, Input::Durable { upto: Lsn(0) });
    room.run(ms(5_000));
    assert_eq!(room.primary(), None, "its own promise is not durable in this run");
    room.release_disk(1);
    room.elect();
}
