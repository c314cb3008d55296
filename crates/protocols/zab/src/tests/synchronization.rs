//! Synchronization: how a learner's history is made equal to the leader's.

use super::harness::{Cluster, ClusterHarness, Setup, ensemble_text, packet};
use super::{at, following, ms, z};
use crate::QUORUM;
use crate::config::DiskLogSyncLimit;
use base::NodeId;
use broadcast::ServingRole;
use trace::SyncMethod;
use wire::quorum::PacketKind;
use wire::quorum::PeerState;

/// Three members that all have "a" and "b". Member 1 crashed before "c" and "d" were proposed.
fn one_behind(tune: impl FnOnce(&mut Setup)) -> Cluster {
    let mut cluster = Cluster::elected_with(3, 0, tune);
    cluster.propose(3, &["a", "b"]);
    cluster.crash(1);
    cluster.propose(3, &["c"]);
    cluster.propose(3, &["d"]);
    cluster
}

/// Restarts the member that [`one_behind`] has left behind, and asserts how it catches up.
#[track_caller]
fn assert_catches_up_by(method: SyncMethod, mut cluster: Cluster) {
    cluster.start_and_elect(&[1]);
    assert_eq!(cluster.method(3, 1), Some(method));
    cluster.assert_all_applied(&["a", "b", "c", "d"]);
}

#[test]
fn equal_history_gets_an_empty_diff() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.crash(1);
    cluster.play(1);
    cluster.advance_time(ms(500));
    let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
    cluster.promised_before(1, link, z(1, 1));
    let heard = cluster.received(1, link);
    let kinds = [PacketKind::LeaderInfo, PacketKind::Diff, PacketKind::NewLeader];
    assert_eq!(heard, kinds.into_iter().zip([at(1, 0), at(1, 1), at(1, 0)]).collect::<Vec<_>>());
}

#[test]
fn lagging_follower_gets_a_diff_in_order() {
    let cluster = one_behind(|_| {});
    assert_catches_up_by(SyncMethod::Diff, cluster);
}

#[test]
fn truncation_survives_a_restart() {
    let mut cluster = Cluster::with_logs([&["a"], &["a"], &["a", "void"]]);
    cluster.start_and_elect(&[1, 2]);
    cluster.start_and_elect(&[3]);
    assert_eq!(cluster.method(2, 3), Some(SyncMethod::Trunc));
    cluster.crash(3);
    assert_eq!(cluster.on_disk(3), ["a"]);
    cluster.start_and_elect(&[3]);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn tail_from_another_epoch_is_replaced_by_a_snapshot() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    for id in [1, 2] {
        cluster.prepare_disk(id, (2, 2), &[(z(1, 1), "a"), (z(2, 1), "b")]);
    }
    cluster.prepare_disk(3, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void")]);
    cluster.start_all();
    cluster.elect();
    assert_eq!(cluster.method(2, 3), Some(SyncMethod::Snap));
    cluster.assert_all_applied(&["a", "b"]);
    assert_eq!(cluster.on_disk(3), ["a", "b"]);
}

#[test]
fn follower_far_behind_is_served_from_the_log() {
    let cluster = one_behind(|setup| setup.limits.recent_entries = 1);
    assert_catches_up_by(SyncMethod::Diff, cluster);
}

/// No entries are replayed, so none are in memory, and even the last entry must be read from the
/// log.
#[test]
fn leader_started_from_a_snapshot_serves_the_log_to_its_end() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    let log = [(z(1, 1), "a"), (z(1, 2), "b"), (z(1, 3), "c")];
    for (id, count) in [(1, 1), (2, 3), (3, 3)] {
        cluster.prepare_disk(id, (1, 1), &log[..count]);
        cluster.take_snapshot(id);
        cluster.restart(id);
    }
    cluster.elect();
    assert_eq!(cluster.method(3, 1), Some(SyncMethod::Diff));
    cluster.assert_all_applied(&["a", "b", "c"]);
}

#[test]
fn snapshot_is_sent_if_the_log_was_purged() {
    let mut cluster = one_behind(|setup| setup.limits.recent_entries = 1);
    cluster.purge(3, z(1, 3));
    assert_catches_up_by(SyncMethod::Snap, cluster);
}

#[test]
fn snapshot_is_sent_if_reading_the_log_is_disabled() {
    let cluster = one_behind(|setup| {
        setup.limits.recent_entries = 1;
        setup.limits.read_log = DiskLogSyncLimit::Never;
    });
    assert_catches_up_by(SyncMethod::Snap, cluster);
}

#[test]
fn leader_that_has_only_a_snapshot_sends_it() {
    let mut cluster = one_behind(|setup| setup.limits.force_snapshot = true);
    cluster.setup.limits.force_snapshot = false;
    cluster.start_and_elect(&[1]);
    assert_eq!(cluster.method(3, 1), Some(SyncMethod::Snap));
    cluster.propose(3, &["e"]);
    cluster.crash(2);
    cluster.crash(3);
    cluster.purge(1, z(1, 5));
    cluster.restart(2);
    cluster.crash(1);
    cluster.start_and_elect(&[1]);
    cluster.assert_all_applied(&["a", "b", "c", "d", "e"]);
}

#[test]
fn snapshot_sent_during_writes_converges() {
    let mut cluster = one_behind(|setup| setup.limits.force_snapshot = true);
    cluster.hold_states(3);
    cluster.restart(1);
    cluster.propose(3, &["e", "f"]);
    cluster.release_states(3);
    cluster.propose(3, &["g"]);
    cluster.elect();
    cluster.assert_all_applied(&["a", "b", "c", "d", "e", "f", "g"]);
    assert_eq!(cluster.on_disk(1), ["a", "b", "c", "d", "e", "f", "g"]);
}

#[test]
fn proposals_during_a_join_reach_the_learner_exactly_once() {
    for step in 0..12 {
        let mut cluster = one_behind(|_| {});
        cluster.hold(3, 1, QUORUM);
        cluster.hold(1, 3, QUORUM);
        cluster.restart(1);
        for _ in 0..step {
            cluster.release_some(3, 1, 1);
            cluster.release_some(1, 3, 1);
        }
        cluster.propose(3, &["e"]);
        cluster.propose(3, &["f"]);
        cluster.heal();
        cluster.elect();
        cluster.assert_all_applied(&["a", "b", "c", "d", "e", "f"]);
    }
}

#[test]
fn proposal_may_commit_between_newleader_and_uptodate() {
    let (mut cluster, link) = following(&[
        (PacketKind::Diff, 0, None),
        (PacketKind::Proposal, z(1, 1), Some(b"a")),
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::Commit, z(1, 1), None),
        (PacketKind::Proposal, z(1, 2), Some(b"b")),
    ]);
    assert_eq!(cluster.applied_items(1), ["a"], "only an established leader commits in its epoch");
    assert_eq!(cluster.view(1), ServingRole::WithoutQuorum);
    cluster.send(3, link, &packet(PacketKind::UpToDate, -1, None));
    assert_eq!(cluster.applied_items(1), ["a"]);
    assert_eq!(cluster.on_disk(1), ["a", "b"]);
    cluster.send(3, link, &packet(PacketKind::Commit, z(1, 2), None));
    assert_eq!(cluster.applied_items(1), ["a", "b"]);
}

#[test]
fn commit_of_an_earlier_epoch_is_not_delivered_before_the_leader_is_established() {
    let (mut cluster, link) = following(&[
        (PacketKind::Diff, 0, None),
        (PacketKind::Proposal, z(0, 1), Some(b"a")),
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::Commit, z(0, 1), None),
    ]);
    assert_eq!(cluster.applied_items(1), [""; 0]);
    cluster.send(3, link, &packet(PacketKind::UpToDate, -1, None));
    assert_eq!(cluster.applied_items(1), ["a"]);
}

/// A snapshot taken during writes includes only some of the entries committed meanwhile. A client
/// that read from such a snapshot could see a later write without an earlier one.
#[test]
fn follower_serves_only_after_applying_commits_from_synchronization() {
    let new_leader = (PacketKind::NewLeader, z(1, 0), None);
    let proposal = |at| (PacketKind::Proposal, at, Some(&b"a"[..]));
    // A commit of the leader's epoch is delivered as it arrives. An older one waits for UPTODATE.
    for (at, [first, second]) in
        [(z(1, 1), [new_leader, proposal(z(1, 1))]), (z(0, 1), [proposal(z(0, 1)), new_leader])]
    {
        let (mut cluster, link) = following(&[(PacketKind::Diff, 0, None), first, second]);
        cluster.hold_disk(1);
        cluster.send(3, link, &packet(PacketKind::Commit, at, None));
        cluster.send(3, link, &packet(PacketKind::UpToDate, -1, None));
        assert_eq!(
            (cluster.view(1), cluster.applied_items(1)),
            (ServingRole::WithoutQuorum, Vec::<String>::new())
        );
        cluster.release_disk(1);
        let replica = ServingRole::Replica { primary: NodeId(3) };
        assert_eq!((cluster.view(1), cluster.applied_items(1)), (replica, vec!["a".to_owned()]));
    }
}

#[test]
fn no_proposal_is_acknowledged_before_newleader() {
    let (mut cluster, link) = following(&[(PacketKind::Diff, 0, None)]);
    cluster.hold_disk(1);
    for (kind, zxid, data) in [
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::Proposal, z(1, 1), Some(&b"a"[..])),
        (PacketKind::UpToDate, -1, None),
        (PacketKind::Proposal, z(1, 2), Some(b"b")),
    ] {
        cluster.send(3, link, &packet(kind, zxid, data));
    }
    assert_eq!(cluster.received(3, link)[2..], []);
    cluster.release_disk(1);
    let acks = [at(1, 0), at(1, 0), at(1, 1), at(1, 2)].map(|zxid| (PacketKind::Ack, zxid));
    assert_eq!(cluster.received(3, link)[2..], acks);
}

#[test]
fn restarted_former_leader_needs_no_snapshot() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a", "b"]);
    cluster.crash(3);
    cluster.elect();
    cluster.start_and_elect(&[3]);
    assert_eq!(cluster.method(2, 3), Some(SyncMethod::Diff));
}

#[test]
fn partitioned_former_leader_needs_no_snapshot() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.crash(3);
    cluster.elect();
    cluster.start_and_elect(&[3]);
    cluster.isolate(2); // it leads epoch 2, in which nothing was proposed
    cluster.run_until("another one leads", |cluster| cluster.leaders() == [3]);
    cluster.heal();
    cluster.elect();
    assert_eq!(cluster.method(3, 2), Some(SyncMethod::Diff));
    cluster.assert_all_applied(&["a"]);
}

/// If the leader's disk lags, some entries are on the followers' disks only. The leader must keep
/// those entries in memory.
#[test]
fn snapshot_from_a_leader_with_a_slow_disk_misses_nothing() {
    let mut cluster = Cluster::empty(&ensemble_text(5, 0));
    cluster.setup.limits.recent_entries = 2;
    cluster.setup.limits.force_snapshot = true;
    [1, 2, 3, 5].into_iter().for_each(|id| cluster.restart(id));
    assert_eq!(cluster.elect(), 5);
    cluster.propose(5, &["a"]);
    cluster.hold(4, 5, QUORUM);
    cluster.restart(4);
    cluster.run_until_idle();
    cluster.release_some(4, 5, 1); // 4 receives the epoch, and its response is in flight
    cluster.hold_disk(5);
    for text in ["b", "c", "d", "e", "f"] {
        cluster.propose(5, &[text]);
    }
    assert_eq!(cluster.status(5).committed, at(1, 6), "1, 2 and 3 have all");
    cluster.heal();
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.method(5, 4), Some(SyncMethod::Snap));
    cluster.release_disk(5);
    cluster.elect();
    cluster.assert_all_applied(&["a", "b", "c", "d", "e", "f"]);
}

#[test]
fn failed_rollback_falls_back_to_a_snapshot() {
    let mut cluster = Cluster::with_logs([&["a"], &["a"], &["a", "void"]]);
    cluster.purge(3, z(1, 2));
    cluster.start_and_elect(&[1, 2]);
    cluster.start_and_elect(&[3]);
    assert_eq!(cluster.method(2, 3), Some(SyncMethod::Snap));
    cluster.assert_all_applied(&["a"]);
    assert_eq!(cluster.fatal(3), None);
}

#[test]
fn role_ends_only_after_the_snapshot_is_installed() {
    let mut cluster = one_behind(|setup| setup.limits.force_snapshot = true);
    cluster.restart(1);
    cluster.hold_disk(1);
    cluster.advance_time(ms(300));
    assert!(!cluster.status(1).serving);
    cluster.crash(3);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.status(1).role, PeerState::Following, "its state is another one already");
    cluster.release_disk(1);
    cluster.elect();
    cluster.assert_all_applied(&["a", "b", "c", "d"]);
}

#[test]
fn a_former_leader_without_proposals_is_not_ahead_and_gets_a_difference() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    for id in [2, 3] {
        cluster.prepare_disk(id, (2, 2), &[(z(1, 1), "a")]);
    }
    cluster.play(1);
    cluster.start_all();
    cluster.elect();
    let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
    cluster.promise(1, link, 2, z(2, 0)); // where its own epoch began
    let heard = cluster.received(1, link);
    let kinds = [PacketKind::LeaderInfo, PacketKind::Diff, PacketKind::NewLeader];
    assert_eq!(heard, kinds.into_iter().zip([at(3, 0), at(1, 1), at(3, 0)]).collect::<Vec<_>>());
    assert_eq!(cluster.lost(3), [""; 0]);
}

#[test]
fn both_ends_warn_of_a_transfer_that_outlasts_the_limit() {
    const WARNING: &str = "a state transfer did not finish within initLimit";
    for is_established in [true, false] {
        let mut cluster = Cluster::elected_with(3, 0, |setup| setup.limits.force_snapshot = true);
        cluster.propose(3, &["a"]);
        cluster.crash(1);
        if !is_established {
            cluster.crash(2);
        }
        cluster.hold_disk(1);
        cluster.restart(1);
        cluster.advance_time(ms(1_000));
        if !is_established {
            cluster.sync_disk(1, 1); // the new promise, but not the snapshot
        }
        cluster.run_until_stable();
        assert_eq!((cluster.count(3, WARNING), cluster.count(1, WARNING)), (1, 1));
    }
}
