//! Reconfigurations that are in progress while a member synchronizes.

use super::harness::{Cluster, ClusterHarness, ensemble_text, members_text as members};
use super::{changeable, guarded, ms, z};
use crate::QUORUM;
use trace::SyncMethod;

/// Only leader 3 has logged a reconfiguration. The other members continue without that entry in a
/// new epoch. Member 3 then stores their snapshot, but nothing that it writes afterwards becomes
/// durable.
fn with_a_dropped_reconfiguration() -> Cluster {
    let mut cluster = changeable(3);
    cluster.propose(3, &["a"]);
    [1, 2].into_iter().for_each(|id| cluster.hold(3, id, QUORUM));
    cluster.reconfigure(3, &members(&[2, 3]));
    cluster.crash(3);
    cluster.heal();
    assert_eq!(cluster.elect(), 2);
    cluster.propose(2, &["b"]);
    cluster.hold_disk(3);
    cluster.restart(3);
    cluster.advance_time(ms(500));
    cluster.sync_disk(3, 1); // the promise
    cluster.advance_time(ms(100));
    assert_eq!(cluster.method(2, 3), Some(SyncMethod::Snap));
    cluster.sync_disk(3, 1); // the snapshot
    assert_eq!(cluster.on_disk(3), ["a", "b"]);
    assert!(cluster.knows_next(3));
    cluster
}

#[test]
fn a_reconfiguration_that_a_snapshot_dropped_is_not_activated_after_a_crash() {
    let mut cluster = with_a_dropped_reconfiguration();
    (1..=3).for_each(|id| cluster.crash(id));
    // Startup raises the current epoch to that of the last entry.
    cluster.set_current_epoch(3, 2);
    cluster.start_all();
    assert_eq!(cluster.elect(), 3);
    (1..=3).for_each(|id| assert_eq!(cluster.version(id), z(1, 0), "member {id}"));
}

#[test]
fn a_reconfiguration_that_came_in_a_snapshot_is_pending_after_a_crash() {
    let mut cluster = changeable(3);
    cluster.crash(1);
    cluster.reconfigure(3, &members(&[1, 2]));
    (2..=3).for_each(|id| cluster.crash(id));
    cluster.copy_history(3, 1);
    cluster.restart(1);
    assert!(cluster.knows_next(1));
}

#[test]
fn a_learner_that_joins_during_a_reconfiguration_activates_the_one_before() {
    for force_snapshot in [false, true] {
        let mut cluster = Cluster::empty(&ensemble_text(5, 0));
        (cluster.setup.reconfig, cluster.setup.limits.force_snapshot) = (true, force_snapshot);
        cluster.start_all();
        assert_eq!(cluster.elect(), 5);
        // Member 1 finishes its election before the reconfigurations, so it cannot learn of them
        // from notifications.
        cluster.crash(1);
        cluster.hold(1, 5, QUORUM);
        cluster.restart(1);
        cluster.advance_time(ms(500));
        cluster.reconfigure(5, &members(&[1, 3, 4, 5]));
        [2, 3, 4].into_iter().for_each(|id| cluster.hold_disk(id));
        cluster.reconfigure(5, &members(&[3, 4, 5]));
        cluster.release(1, 5, QUORUM);
        cluster.advance_time(ms(100));
        assert!(cluster.status(1).serving && cluster.knows_next(1));
        assert_eq!((cluster.version(1), cluster.version(5)), (z(1, 1), z(1, 1)));
    }
}

/// Leader 3 crashes while it adds members. All have logged that entry, and only they the next one.
fn with_new_voters_ahead(added: &[u64]) -> Cluster {
    let mut cluster = changeable(3);
    added.iter().for_each(|id| cluster.join(*id, &[1, 2, 3]));
    [1, 2].into_iter().for_each(|id| cluster.hold(id, 3, QUORUM));
    cluster.reconfigure(3, &members(&[&[1, 2, 3], added].concat()));
    [1, 2].into_iter().for_each(|id| cluster.hold_disk(id));
    cluster.propose(3, &["in flight"]);
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.heal();
    added.iter().for_each(|id| assert_eq!(cluster.on_disk(*id)[1..], ["in flight"]));
    cluster
}

#[test]
fn a_new_voter_that_is_ahead_does_not_block_a_leader_that_needs_it() {
    let mut cluster = with_new_voters_ahead(&[4]);
    let leader = cluster.start_and_elect(&[1, 2]);
    cluster.propose(leader, &["a"]);
    cluster.run_until_stable();
    for id in [1, 2, 4] {
        assert_eq!(cluster.version(id), z(1, 1), "member {id}");
        assert_eq!(cluster.applied_items(id)[1..], ["a"], "member {id}");
    }
}

#[test]
fn new_voters_keep_an_entry_that_their_quorum_may_have_committed() {
    let mut cluster = with_new_voters_ahead(&[4, 5]);
    [1, 2].into_iter().for_each(|id| cluster.restart(id));
    cluster.advance_time(ms(60_000));
    assert_eq!(cluster.leader(), None);
    assert!(cluster.count(2, "an interrupted reconfig") > 0);
    cluster.start_and_elect(&[3]);
    cluster.run_until_stable();
    (1..=5).for_each(|id| assert_eq!(cluster.applied_items(id)[1..], ["in flight"], "member {id}"));
}

#[test]
fn a_joining_member_finds_a_leader_that_its_file_lacks() {
    let mut cluster = guarded(3);
    cluster.setup.reconfig = true;
    cluster.start_all();
    assert_eq!(cluster.elect(), 3);
    cluster.join(4, &[1, 2, 3]);
    cluster.crash(4);
    // Its state shows the uncommitted entry that adds it.
    cluster.restart_with_file(4, &members(&[1, 2, 4]), z(1, 1));
    cluster.advance_time(ms(5_000));
    assert!(cluster.follows(4, Some(3)));
}
