//! Crashes between any two durable steps.

use super::harness::{Cluster, ClusterHarness};
use super::ms;
use crate::QUORUM;

/// How a learner is to be synchronized.
#[derive(Clone, Copy)]
enum SyncCase {
    Diff,
    Trunc,
    Snap,
}

/// Members 2 and 3 have "a", "b" and "c". Member 1 is behind or has diverged.
fn ensemble(case: SyncCase) -> Cluster {
    let all = ["a", "b", "c", "void"];
    let has = match case {
        SyncCase::Diff | SyncCase::Snap => 1,
        SyncCase::Trunc => 4,
    };
    let mut cluster = Cluster::with_logs([&all[..has], &all[..3], &all[..3]]);
    cluster.setup.limits.force_snapshot = matches!(case, SyncCase::Snap);
    cluster.start_and_elect(&[2, 3]);
    cluster.propose(3, &["d"]);
    cluster
}

/// Member 2 has lost its disk and restarted. Member 1 has promised the epoch of leader 3, and none
/// of member 1's later writes becomes durable. The closure `hold` delays the synchronization of
/// member 2.
fn after_a_loss(hold: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut cluster = ensemble(SyncCase::Diff);
    cluster.lose_disk(2);
    cluster.run_until("3 leads no more", |cluster| cluster.leader().is_none());
    cluster.restart(1);
    cluster.hold_disk(1);
    cluster.restart(2);
    hold(&mut cluster);
    cluster.advance_time(ms(500));
    cluster.sync_disk(1, 1); // its promise
    cluster
}

/// Asserts that members 1 and 2 form a quorum only if member 2 has recovered all entries
/// (`has_all`). Otherwise asserts that member 1 has not entered a new epoch.
fn are_a_quorum(cluster: &Cluster, has_all: bool, after: usize) {
    assert_eq!(cluster.leader(), has_all.then_some(2), "after {after} steps");
    assert_eq!(cluster.epochs(1).1 > 1, has_all, "after {after} steps");
}

/// Restarts member 3 and asserts that all members have every acknowledged entry.
fn nothing_is_lost(mut cluster: Cluster) {
    cluster.heal();
    cluster.restart(3);
    let leader = cluster.elect();
    cluster.propose(leader, &["e"]);
    cluster.run_until_stable();
    cluster.assert_all_applied(&["a", "b", "c", "d", "e"]);
}

/// Member 2 loses its disk, and with it the promises and entries that it had acknowledged. Member 1
/// never had those entries, so the two must not form a quorum until member 2 has recovered all of
/// them.
#[test]
fn member_with_lost_disk_votes_only_after_installing_an_epoch() {
    let mut came_back = [false, false];
    for steps in 0..8 {
        let mut cluster = after_a_loss(|cluster| cluster.hold_disk(2));
        for _ in 0..steps {
            cluster.advance_time(ms(20));
            cluster.sync_disk(2, 1);
        }
        assert_eq!(cluster.on_disk(1), ["a"]);
        let (_, current) = cluster.epochs(2);
        (1..=3).for_each(|id| cluster.crash(id));
        cluster.restart(1);
        cluster.restart(2);
        cluster.advance_time(ms(5_000));
        let has_all = current > 0;
        came_back[usize::from(has_all)] = true;
        are_a_quorum(&cluster, has_all, steps);
        nothing_is_lost(cluster);
    }
    assert_eq!(came_back, [true, true]);
}

#[test]
fn member_with_lost_disk_does_not_vote_with_only_a_snapshot() {
    let mut came = [false, false];
    for frames in 0..8 {
        let mut cluster = after_a_loss(|cluster| cluster.hold(3, 2, QUORUM));
        for _ in 0..frames {
            cluster.advance_time(ms(20));
            cluster.release_some(3, 2, 1);
        }
        cluster.advance_time(ms(20));
        let (_, current) = cluster.epochs(2);
        cluster.crash(1);
        cluster.crash(3);
        cluster.restart(1);
        cluster.advance_time(ms(5_000));
        let has_all = current > 0;
        came[usize::from(has_all)] |= !cluster.on_disk(2).is_empty();
        are_a_quorum(&cluster, has_all, frames);
        nothing_is_lost(cluster);
    }
    assert_eq!(came, [true, true], "a state, and no more; and all");
}

#[test]
fn joining_member_may_crash_after_each_durable_step() {
    for case in [SyncCase::Diff, SyncCase::Trunc, SyncCase::Snap] {
        for steps in 0..12 {
            let mut cluster = ensemble(case);
            cluster.restart(1);
            cluster.hold_disk(1);
            for _ in 0..steps {
                cluster.advance_time(ms(20));
                cluster.sync_disk(1, 1);
            }
            cluster.crash(1);
            let (accepted, current) = cluster.epochs(1);
            assert!(accepted >= current && current <= 2);
            if current == 2 {
                assert_eq!(cluster.on_disk(1)[..3], ["a", "b", "c"], "who installed has all");
            }
            cluster.crash(2);
            cluster.start_and_elect(&[1]);
            cluster.propose(3, &["e"]);
            cluster.start_and_elect(&[2]);
            cluster.assert_all_applied(&["a", "b", "c", "d", "e"]);
        }
    }
}

#[test]
fn leader_may_crash_during_synchronization() {
    // The number of learner packets that arrive before the crash: FOLLOWERINFO, ACKEPOCH, ACK, ACK.
    for packets in 0..5 {
        for reached in [1, 2] {
            let mut cluster = Cluster::with_logs([&["a"], &["a"], &["a", "b"]]);
            cluster.hold(1, 3, QUORUM);
            cluster.hold(2, 3, QUORUM);
            cluster.start_all();
            cluster.advance_time(ms(300));
            for _ in 0..packets {
                cluster.release_some(reached, 3, 1);
            }
            let established = cluster.leader().is_some();
            cluster.crash(3);
            cluster.heal();
            cluster.elect();
            if established {
                cluster.assert_all_applied(&["a", "b"]);
            }
            cluster.start_and_elect(&[3]);
            let state = cluster.applied_items(1);
            cluster.assert_all_applied(&state.iter().map(String::as_str).collect::<Vec<_>>());
        }
    }
}

#[test]
fn leader_may_crash_after_sending_uptodate_to_one_follower() {
    let mut cluster = Cluster::with_logs([&[], &[], &["a"]]);
    cluster.hold(2, 3, QUORUM);
    cluster.start_all();
    cluster.run_until("1 serves", |cluster| cluster.status(1).serving);
    cluster.crash(3);
    cluster.heal();
    assert_eq!(cluster.elect(), 1, "it has the epoch");
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn acknowledged_entries_survive_a_crash_of_all_members() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a", "b"]);
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.start_all();
    cluster.elect();
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn entry_survives_on_one_member_of_a_minimal_quorum() {
    for other in [1, 2] {
        let mut cluster = Cluster::elected(3);
        cluster.hold_disk(1);
        cluster.propose(3, &["a"]);
        assert_eq!(cluster.applied_items(3), ["a"], "on the disks of 2 and 3");
        (1..=3).for_each(|id| cluster.crash(id));
        assert_eq!([1, 2, 3].map(|id| cluster.on_disk(id).len()), [0, 1, 1]);
        cluster.start_and_elect(&[3, other]);
        cluster.start_all();
        cluster.elect();
        cluster.assert_all_applied(&["a"]);
    }
}

#[test]
fn follower_whose_disk_fails_leaves() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.fail_disk(1);
    cluster.propose(3, &["b"]);
    cluster.advance_time(ms(3_000));
    assert_eq!(cluster.status(1).role, wire::quorum::PeerState::Silent);
    assert_eq!(cluster.view(1), broadcast::ServingRole::Silent);
    assert_eq!([2, 3].map(|id| cluster.applied_items(id).len()), [2, 2]);
    cluster.crash(1);
    cluster.start_and_elect(&[1]);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn zk_4882_leader_whose_disk_fails_stops() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.fail_disk(3);
    let b = cluster.propose(3, &["b"]);
    assert_eq!(cluster.applied_items(3), ["a"], "what it cannot log it does not apply");
    assert_eq!(cluster.outcome(3, b[0]), None);
    cluster.advance_time(ms(2_000));
    assert_eq!(cluster.leaders(), [2]);
    cluster.crash(3);
    cluster.start_and_elect(&[3]);
    cluster.assert_all_applied(&["a"]);
}
