//! Two voters and an oracle that allows one of them to continue alone.

use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{at, ms, z};
use wire::quorum::PeerState;

/// Two voters. The second one leads and may continue alone.
fn pair() -> Cluster {
    let mut cluster = Cluster::of(2);
    assert_eq!(cluster.elect(), 2);
    cluster.oracle_says(1, false);
    cluster.oracle_says(2, true);
    cluster
}

#[test]
fn leader_continues_alone_and_the_other_voter_catches_up() {
    let mut cluster = pair();
    cluster.propose(2, &["both"]);
    cluster.crash(1);
    cluster.propose(2, &["alone"]);
    assert_eq!(cluster.applied_items(2), ["both", "alone"]);
    cluster.restart(1);
    cluster.oracle_says(1, false);
    assert_eq!(cluster.elect(), 2, "it did not step down");
    cluster.assert_all_applied(&["both", "alone"]);
    cluster.propose(2, &["again"]);
    cluster.assert_all_applied(&["both", "alone", "again"]);
}

#[test]
fn pending_entries_commit_when_the_follower_is_lost() {
    let mut cluster = pair();
    cluster.hold_disk(1);
    cluster.propose(2, &["a"]);
    assert_eq!(cluster.status(2).committed, at(1, 0), "as long as both are there, both decide");
    cluster.crash(1);
    assert_eq!(cluster.status(2).committed, at(1, 1));
}

#[test]
fn a_follower_takes_over_when_the_oracle_lets_it() {
    let mut cluster = pair();
    cluster.propose(2, &["a"]);
    cluster.crash(2);
    cluster.run_until_stable();
    assert_eq!(cluster.status(1).role, PeerState::Looking, "the oracle has not spoken");
    cluster.oracle_says(1, true);
    assert_eq!(cluster.elect_among(&[1]), 1);
    cluster.propose(1, &["b"]);
    cluster.restart(2);
    cluster.oracle_says(2, false);
    assert_eq!(cluster.elect(), 1);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn lone_leader_steps_down_when_the_oracle_withdraws_permission() {
    let mut cluster = pair();
    cluster.crash(1);
    assert_eq!(cluster.leaders(), [2]);
    cluster.oracle_says(2, false);
    assert_eq!(cluster.leaders(), []);
    assert_eq!(cluster.status(2).role, PeerState::Looking);
}

/// The other voter may have committed entries on its own, and the starting member would lack those
/// entries.
#[test]
fn a_member_that_starts_gives_the_other_time_to_start() {
    let mut cluster = Cluster::empty(&ensemble_text(2, 0));
    cluster.prepare_disk(1, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "decided alone")]);
    cluster.prepare_disk(2, (1, 1), &[(z(1, 1), "a")]);
    cluster.restart(2);
    cluster.oracle_says(2, true);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.leaders(), []);
    assert_eq!(cluster.start_and_elect(&[1]), 1);
    cluster.assert_all_applied(&["a", "decided alone"]);

    let mut cluster = Cluster::empty(&ensemble_text(2, 0));
    cluster.restart(2);
    cluster.oracle_says(2, true);
    assert_eq!(cluster.elect_among(&[2]), 2, "but not forever");
}

#[test]
fn oracle_is_ignored_with_three_voters() {
    let mut cluster = Cluster::of(3);
    let leader = cluster.elect();
    cluster.oracle_says(leader, true);
    cluster.isolate(leader);
    assert_eq!(cluster.status(leader).role, PeerState::Looking);
}
