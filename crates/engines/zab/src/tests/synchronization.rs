//! Synchronization: how a learner's history is made equal to the leader's.

use super::room::{Room, ensemble_text, packet};
use super::{at, ms, z};
use crate::QUORUM;
use crate::config::ReadLogLimit;
use base::NodeId;
use broadcast::View;
use trace::SyncMethod;
use wire::quorum::PacketKind;
use wire::quorum::PeerState;

/// Three members with "a" and "b" everywhere, and 1 crashed before "c" and "d".
fn one_behind(tune: impl Fn(&mut Room)) -> Room {
    let mut room = Room::empty(&ensemble_text(3, 0));
    tune(&mut room);
    room.start_all();
    room.elect();
    room.propose(3, &["a", "b"]);
    room.crash(1);
    room.propose(3, &["c"]);
    room.propose(3, &["d"]);
    room
}

#[test]
fn equal_history_gets_an_empty_diff() {
    let mut room = Room::of(3);
    room.elect();
    room.propose(3, &["a"]);
    room.crash(1);
    room.play(1);
    room.run(ms(500));
    let link = room.learner(1, 3, PacketKind::FollowerInfo);
    room.promised_before(1, link, z(1, 1));
    let heard = room.heard(1, link);
    let kinds = [PacketKind::LeaderInfo, PacketKind::Diff, PacketKind::NewLeader];
    assert_eq!(heard, kinds.into_iter().zip([at(1, 0), at(1, 1), at(1, 0)]).collect::<Vec<_>>());
}

#[test]
fn lagging_follower_gets_a_diff_in_order() {
    let mut room = one_behind(|_| {});
    room.restart(1);
    room.elect();
    assert_eq!(room.method(3, 1), Some(SyncMethod::Diff));
    room.all_have(&["a", "b", "c", "d"]);
}

#[test]
fn truncation_survives_a_restart() {
    let mut room = Room::empty(&ensemble_text(3, 0));
    for id in [1, 2] {
        room.give(id, (1, 1), &[(z(1, 1), "a")]);
    }
    room.give(3, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void")]);
    room.restart(1);
    room.restart(2);
    room.elect();
    room.restart(3);
    room.elect();
    assert_eq!(room.method(2, 3), Some(SyncMethod::Trunc));
    room.crash(3);
    assert_eq!(room.on_disk(3), ["a"]);
    room.restart(3);
    room.elect();
    room.all_have(&["a"]);
}

#[test]
fn tail_from_another_epoch_is_replaced_by_a_snapshot() {
    let mut room = Room::empty(&ensemble_text(3, 0));
    for id in [1, 2] {
        room.give(id, (2, 2), &[(z(1, 1), "a"), (z(2, 1), "b")]);
    }
    room.give(3, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void")]);
    room.start_all();
    room.elect();
    assert_eq!(room.method(2, 3), Some(SyncMethod::Snap));
    room.all_have(&["a", "b"]);
    assert_eq!(room.on_disk(3), ["a", "b"]);
}

#[test]
fn follower_far_behind_is_served_from_the_log() {
    let mut room = one_behind(|room| room.setup.limits.recent_entries = 1);
    room.restart(1);
    room.elect();
    assert_eq!(room.method(3, 1), Some(SyncMethod::Diff));
    room.all_have(&["a", "b", "c", "d"]);
}

/// No entries are replayed, so none are in memory, and even the last entry must be read from the
/// log.
#[test]
fn leader_started_from_a_snapshot_serves_the_log_to_its_end() {
    let mut room = Room::empty(&ensemble_text(3, 0));
    let log = [(z(1, 1), "a"), (z(1, 2), "b"), (z(1, 3), "c")];
    for (id, count) in [(1, 1), (2, 3), (3, 3)] {
        room.give(id, (1, 1), &log[..count]);
        room.take_snapshot(id);
        room.restart(id);
    }
    room.elect();
    assert_eq!(room.method(3, 1), Some(SyncMethod::Diff));
    room.all_have(&["a", "b", "c"]);
}

#[test]
fn snapshot_is_sent_if_the_log_was_purged() {
    let mut room = one_behind(|room| room.setup.limits.recent_entries = 1);
    room.purge(3, z(1, 3));
    room.restart(1);
    room.elect();
    assert_eq!(room.method(3, 1), Some(SyncMethod::Snap));
    room.all_have(&["a", "b", "c", "d"]);
}

#[test]
fn snapshot_is_sent_if_reading_the_log_is_disabled() {
    let mut room = one_behind(|room| {
        room.setup.limits.recent_entries = 1;
        room.setup.limits.read_log = ReadLogLimit::Never;
    });
    room.restart(1);
    room.elect();
    assert_eq!(room.method(3, 1), Some(SyncMethod::Snap));
    room.all_have(&["a", "b", "c", "d"]);
}

#[test]
fn leader_that_has_only_a_snapshot_sends_it() {
    let mut room = one_behind(|room| room.setup.limits.force_snapshot = true);
    room.setup.limits.force_snapshot = false;
    room.restart(1);
    room.elect();
    assert_eq!(room.method(3, 1), Some(SyncMethod::Snap));
    room.propose(3, &["e"]);
    room.crash(2);
    room.crash(3);
    room.purge(1, z(1, 5));
    room.restart(2);
    room.crash(1);
    room.restart(1);
    room.elect();
    room.all_have(&["a", "b", "c", "d", "e"]);
}

#[test]
fn snapshot_sent_during_writes_converges() {
    let mut room = one_behind(|room| room.setup.limits.force_snapshot = true);
    room.hold_states(3);
    room.restart(1);
    room.propose(3, &["e", "f"]);
    room.release_states(3);
    room.propose(3, &["g"]);
    room.elect();
    room.all_have(&["a", "b", "c", "d", "e", "f", "g"]);
    assert_eq!(room.on_disk(1), ["a", "b", "c", "d", "e", "f", "g"]);
}

#[test]
fn proposals_during_a_join_reach_the_learner_exactly_once() {
    for step in 0..12 {
        let mut room = one_behind(|_| {});
        room.hold(3, 1, QUORUM);
        room.hold(1, 3, QUORUM);
        room.restart(1);
        for _ in 0..step {
            room.release_some(3, 1, 1);
            room.release_some(1, 3, 1);
        }
        room.propose(3, &["e"]);
        room.propose(3, &["f"]);
        room.heal();
        room.elect();
        room.all_have(&["a", "b", "c", "d", "e", "f"]);
    }
}

/// A real member 1 that follows the scripted peer 3, which has offered epoch 1 and sent the given
/// packets.
fn following(offered: &[(PacketKind, i64, Option<&[u8]>)]) -> (Room, broadcast::LinkId) {
    let mut room = Room::empty(&ensemble_text(3, 0));
    room.play(2);
    room.play(3);
    room.restart(1);
    room.flow();
    let link = room.lead(3, 1, 0, 0);
    room.offer(3, link, 1);
    for (kind, zxid, data) in offered {
        room.say(3, link, &packet(*kind, *zxid, *data));
    }
    (room, link)
}

#[test]
fn proposal_may_commit_between_newleader_and_uptodate() {
    let (mut room, link) = following(&[
        (PacketKind::Diff, 0, None),
        (PacketKind::Proposal, z(1, 1), Some(b"a")),
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::Commit, z(1, 1), None),
        (PacketKind::Proposal, z(1, 2), Some(b"b")),
    ]);
    assert_eq!(room.state(1), [""; 0], "nothing is decided before the leader is established");
    room.say(3, link, &packet(PacketKind::UpToDate, -1, None));
    assert_eq!(room.state(1), ["a"]);
    assert_eq!(room.on_disk(1), ["a", "b"]);
    room.say(3, link, &packet(PacketKind::Commit, z(1, 2), None));
    assert_eq!(room.state(1), ["a", "b"]);
}

/// A snapshot taken during writes includes some of the entries committed meanwhile, but not all. A
/// client that read it could see a later write without an earlier one.
#[test]
fn follower_serves_only_after_applying_commits_from_synchronization() {
    let (mut room, link) = following(&[
        (PacketKind::Diff, 0, None),
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::Proposal, z(1, 1), Some(b"a")),
        (PacketKind::Commit, z(1, 1), None),
    ]);
    room.hold_disk(1);
    room.say(3, link, &packet(PacketKind::UpToDate, -1, None));
    assert_eq!((room.view(1), room.state(1)), (View::WithoutQuorum, Vec::<String>::new()));
    room.release_disk(1);
    let replica = View::Replica { primary: NodeId(3) };
    assert_eq!((room.view(1), room.state(1)), (replica, vec!["a".to_owned()]));
}

#[test]
fn no_proposal_is_acknowledged_before_newleader() {
    let (mut room, link) = following(&[(PacketKind::Diff, 0, None)]);
    room.hold_disk(1);
    for (kind, zxid, data) in [
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::Proposal, z(1, 1), Some(&b"a"[..])),
        (PacketKind::UpToDate, -1, None),
        (PacketKind::Proposal, z(1, 2), Some(b"b")),
    ] {
        room.say(3, link, &packet(kind, zxid, data));
    }
    assert_eq!(room.heard(3, link)[2..], []);
    room.release_disk(1);
    let acks = [at(1, 0), at(1, 0), at(1, 1), at(1, 2)].map(|zxid| (PacketKind::Ack, zxid));
    assert_eq!(room.heard(3, link)[2..], acks);
}

#[test]
fn restarted_former_leader_needs_no_snapshot() {
    let mut room = Room::of(3);
    room.elect();
    room.propose(3, &["a", "b"]);
    room.crash(3);
    room.elect();
    room.restart(3);
    room.elect();
    assert_eq!(room.method(2, 3), Some(SyncMethod::Diff));
}

#[test]
fn partitioned_former_leader_needs_no_snapshot() {
    let mut room = Room::of(3);
    room.elect();
    room.propose(3, &["a"]);
    room.crash(3);
    room.elect();
    room.restart(3);
    room.elect();
    room.isolate(2); // it leads epoch 2, in which nothing was proposed
    room.until("another one leads", |room| room.leaders() == [3]);
    room.heal();
    room.elect();
    assert_eq!(room.method(3, 2), Some(SyncMethod::Diff));
    room.all_have(&["a"]);
}

/// A leader whose disk lags keeps in memory the entries that only its followers have on disk.
#[test]
fn snapshot_from_a_leader_with_a_slow_disk_misses_nothing() {
    let mut room = Room::empty(&ensemble_text(5, 0));
    room.setup.limits.recent_entries = 2;
    room.setup.limits.force_snapshot = true;
    [1, 2, 3, 5].into_iter().for_each(|id| room.restart(id));
    assert_eq!(room.elect(), 5);
    room.propose(5, &["a"]);
    room.hold(4, 5, QUORUM);
    room.restart(4);
    room.flow();
    room.release_some(4, 5, 1); // 4 receives the epoch, and its response is in flight
    room.hold_disk(5);
    for text in ["b", "c", "d", "e", "f"] {
        room.propose(5, &[text]);
    }
    assert_eq!(room.status(5).committed, at(1, 6), "1, 2 and 3 have all");
    room.heal();
    room.run(ms(1_000));
    assert_eq!(room.method(5, 4), Some(SyncMethod::Snap));
    room.release_disk(5);
    room.elect();
    room.all_have(&["a", "b", "c", "d", "e", "f"]);
}

#[test]
fn failed_rollback_falls_back_to_a_snapshot() {
    let mut room = Room::empty(&ensemble_text(3, 0));
    for id in [1, 2] {
        room.give(id, (1, 1), &[(z(1, 1), "a")]);
    }
    room.give(3, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void")]);
    room.purge(3, z(1, 2));
    room.restart(1);
    room.restart(2);
    room.elect();
    room.restart(3);
    room.elect();
    assert_eq!(room.method(2, 3), Some(SyncMethod::Snap));
    room.all_have(&["a"]);
    assert_eq!(room.fatal(3), None);
}

#[test]
fn role_ends_only_after_the_snapshot_is_installed() {
    let mut room = one_behind(|room| room.setup.limits.force_snapshot = true);
    room.restart(1);
    room.hold_disk(1);
    room.run(ms(300));
    assert!(!room.status(1).serving);
    room.crash(3);
    room.run(ms(1_000));
    assert_eq!(room.status(1).role, PeerState::Following, "its state is another one already");
    room.release_disk(1);
    room.elect();
    room.all_have(&["a", "b", "c", "d"]);
}

#[test]
fn a_former_leader_without_proposals_is_not_ahead_and_gets_a_difference() {
    let mut room = Room::empty(&ensemble_text(3, 0));
    for id in [2, 3] {
        room.give(id, (2, 2), &[(z(1, 1), "a")]);
    }
    room.play(1);
    room.start_all();
    room.elect();
    let link = room.learner(1, 3, PacketKind::FollowerInfo);
    room.promise(1, link, 2, z(2, 0)); // where its own epoch began
    let heard = room.heard(1, link);
    let kinds = [PacketKind::LeaderInfo, PacketKind::Diff, PacketKind::NewLeader];
    assert_eq!(heard, kinds.into_iter().zip([at(3, 0), at(1, 1), at(3, 0)]).collect::<Vec<_>>());
    assert_eq!(room.lost(3), [""; 0]);
}
