//! Observers: they receive committed entries and do not count toward quorums.

use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{ms, z};
use trace::SyncMethod;
use wire::quorum::PacketKind;
use wire::quorum::PeerState;

fn with_observer(voters: u64) -> Cluster {
    Cluster::elected_with(voters, 1, |_| {})
}

#[test]
fn observer_does_not_replace_a_participant() {
    let mut cluster = with_observer(2);
    cluster.propose(2, &["a"]);
    cluster.assert_all_applied(&["a"]);
    assert_eq!(cluster.status(3).role, PeerState::Observing);
    cluster.crash(1);
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None);
    cluster.start_and_elect(&[1]);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn observer_ahead_of_the_leader_is_truncated() {
    let mut cluster = Cluster::empty(&ensemble_text(2, 1));
    for id in [1, 2] {
        cluster.prepare_disk(id, (1, 1), &[(z(1, 1), "a")]);
    }
    cluster.prepare_disk(3, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void")]);
    cluster.start_all();
    assert_eq!(cluster.elect(), 2);
    assert_eq!(cluster.method(2, 3), Some(SyncMethod::Trunc));
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn observer_receives_committed_entries_and_acknowledges_nothing() {
    let mut cluster = with_observer(3);
    cluster.transcript.take();
    cluster.propose(3, &["a"]);
    let text = cluster.transcript.take().join("\n");
    assert!(text.contains("3 -> 4  INFORM 0x100000001 \"a\""), "{text}");
    assert!(!text.contains("4 -> 3"), "{text}");
    assert!(!text.contains("3 -> 4  PROPOSAL"), "{text}");
}

#[test]
fn an_observer_catches_up_by_proposals_and_commits() {
    let mut cluster = with_observer(3);
    cluster.crash(4);
    cluster.propose(3, &["a", "b"]);
    cluster.start_and_elect(&[4]);
    cluster.assert_all_applied(&["a", "b"]);
    assert_eq!(cluster.status(3).observers.len(), 1);
}

#[test]
fn an_observer_that_acknowledges_is_closed() {
    let mut cluster = Cluster::empty(&ensemble_text(2, 1));
    cluster.play(3);
    cluster.start_all();
    cluster.elect();
    cluster.propose(2, &["a"]);
    let link = cluster.learner(3, 2, PacketKind::ObserverInfo);
    cluster.promise(3, link, 0, 0);
    cluster.ack(3, link, z(1, 0));
    cluster.ack(3, link, z(1, 1));
    assert!(!cluster.connected(3, link));
    assert_eq!(cluster.lost(2), ["3: an observer acknowledged 0x100000001"]);
}

#[test]
fn observer_does_not_keep_a_leader_without_quorum_in_office() {
    let mut cluster = with_observer(3);
    cluster.isolate(3);
    cluster.run_until("the others have another", |cluster| cluster.leaders() == [2]);
    cluster.heal();
    cluster.advance_time(ms(100));
    cluster.elect();
}

/// Two scripted observers have connected to the leader, which is the last of three voters. The
/// leader synchronizes only by snapshot, one learner at a time.
fn two_want_a_state() -> (Cluster, [broadcast::LinkId; 2]) {
    let mut cluster = Cluster::empty(&ensemble_text(3, 2));
    cluster.setup.limits.force_snapshot = true;
    cluster.setup.limits.snapshots_max = 1;
    [4, 5].into_iter().for_each(|id| cluster.play(id));
    cluster.start_all();
    cluster.elect();
    cluster.propose(3, &["a"]);
    let links = [4, 5].map(|id| {
        let link = cluster.learner(id, 3, PacketKind::ObserverInfo);
        cluster.promise(id, link, 0, 0);
        link
    });
    (cluster, links)
}

#[test]
fn snapshots_to_observers_are_throttled() {
    let (mut cluster, [first, _]) = two_want_a_state();
    assert_eq!((cluster.method(3, 4), cluster.method(3, 5)), (Some(SyncMethod::Snap), None));
    cluster.ack(4, first, z(1, 0));
    assert_eq!(cluster.method(3, 5), Some(SyncMethod::Snap));
}

#[test]
fn observer_that_leaves_frees_its_snapshot_slot() {
    let (mut cluster, _) = two_want_a_state();
    cluster.isolate(4);
    cluster.run_until_idle();
    assert_eq!(cluster.method(3, 5), Some(SyncMethod::Snap));
}

#[test]
fn snapshots_to_followers_are_not_throttled() {
    let (mut cluster, _) = two_want_a_state();
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_until("the follower is back", |cluster| cluster.follows(1, Some(3)));
    assert_eq!((cluster.method(3, 1), cluster.method(3, 5)), (Some(SyncMethod::Snap), None));
}
