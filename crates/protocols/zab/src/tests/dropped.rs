//! A member keeps a copy of applied entries that its leader lacks.

use super::harness::{Cluster, ClusterHarness};
use super::serving;

const DROPS: &str = "this member drops transactions";

/// Member 3 has "a" and "lost", and is cut off. Member 2 is an old copy, and forms a quorum with
/// member 1, which lacks "lost". They have written `written`, and keep their state or not.
fn outvoted(written: &[&str], keeps_state: bool) -> Cluster {
    let mut cluster = serving(3);
    cluster.crash(1);
    let copy = cluster.copy_disk(2);
    cluster.propose(3, &["lost"]);
    cluster.isolate(3);
    cluster.crash(2);
    cluster.part(1, 3);
    cluster.forget_order();
    cluster.setup.keeps_state = keeps_state;
    cluster.restart(1);
    cluster.restore_disk(2, copy);
    cluster.restart(2);
    let leader = cluster.elect_among(&[1, 2]);
    cluster.propose(leader, written);
    cluster.run_until_stable();
    cluster
}

#[test]
fn applied_entries_are_kept_before_a_truncation_or_a_snapshot() {
    for written in [&[][..], &["b"]] {
        for restarted in [&[][..], &[3], &[2, 1], &[2, 1, 3]] {
            let mut cluster = outvoted(written, true);
            for id in restarted {
                cluster.crash(*id);
                cluster.restart(*id);
                cluster.run_until_stable();
            }
            cluster.heal();
            cluster.run_until_stable();
            cluster.elect();
            cluster.assert_all_applied(&[&["a"], written].concat());
            assert_eq!((cluster.dropped(3), cluster.count(3, DROPS)), (vec!["lost".to_owned()], 1));
        }
    }
}

#[test]
fn applied_entries_are_kept_before_the_snapshot_of_a_zookeeper_leader() {
    let mut cluster = outvoted(&["b"], false);
    cluster.heal();
    cluster.run_until_stable();
    cluster.elect();
    assert_eq!(cluster.dropped(3), ["lost"]);
}

#[test]
fn nothing_is_kept_of_a_lagging_history_or_of_entries_that_were_not_applied() {
    let mut cluster = serving(3);
    cluster.setup.limits.force_snapshot = true;
    cluster.isolate(3);
    cluster.propose(3, &["void"]);
    for id in [1, 2] {
        cluster.crash(id);
        cluster.restart(id);
    }
    assert_eq!(cluster.elect_among(&[1, 2]), 2);
    cluster.heal();
    cluster.run_until_stable();
    cluster.propose(2, &["b"]);
    cluster.crash(1);
    cluster.propose(2, &["c"]);
    cluster.start_and_elect(&[1]);
    assert!((1..=3).all(|id| cluster.dropped(id).is_empty() && cluster.count(id, DROPS) == 0));
}
