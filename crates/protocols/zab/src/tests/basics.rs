//! Basic operation of the engine.

use super::harness::{Cluster, ClusterHarness};

#[test]
fn three_members_elect_the_largest_id_and_take_proposals() {
    let mut cluster = Cluster::of(3);
    assert_eq!(cluster.elect(), 3, "same histories: the id decides");
    cluster.propose(3, &["a", "b", "c"]);
    cluster.assert_all_applied(&["a", "b", "c"]);
}

#[test]
fn ensemble_continues_after_the_leader_crashes() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a", "b"]);
    cluster.crash(3);
    assert_eq!(cluster.elect(), 2);
    cluster.propose(2, &["c", "d"]);
    assert_eq!(cluster.start_and_elect(&[3]), 2, "the leader stays");
    cluster.propose(2, &["e"]);
    cluster.assert_all_applied(&["a", "b", "c", "d", "e"]);
}

#[test]
fn a_minority_has_no_leader() {
    let mut cluster = Cluster::of(3);
    cluster.run_until_stable();
    cluster.crash(1);
    cluster.crash(2);
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None);
    assert_eq!(cluster.start_and_elect(&[1]), 3);
}

#[test]
fn one_member_alone_is_a_quorum_of_itself() {
    let mut cluster = Cluster::elected(1);
    cluster.propose(1, &["a", "b"]);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn frames_may_arrive_byte_by_byte() {
    let mut cluster = Cluster::of(3);
    cluster.cut_into(1);
    cluster.elect();
    cluster.propose(3, &["a", "b"]);
    cluster.crash(1);
    cluster.setup.limits.force_snapshot = true;
    cluster.start_and_elect(&[1]);
    cluster.assert_all_applied(&["a", "b"]);
}
