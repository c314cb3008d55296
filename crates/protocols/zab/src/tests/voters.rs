//! Editing the voters in the configuration files: a list counts once a quorum of the previous list
//! has accepted it.

use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{ORDERS, guarded, ms, run_until_one_leader, serving};
use wire::quorum::PeerState;

const WAITING: &str = "the server lines are not in effect yet";

/// Restarts a member with a file that lists these numbers of voters and observers.
fn edit(cluster: &mut Cluster, id: u64, (voters, observers): (u64, u64)) {
    if cluster.runs(id) {
        cluster.crash(id);
    }
    cluster.restart_with_members(id, &ensemble_text(voters, observers));
}

/// Edits the files in this order. After each restart, all members serve and one write succeeds.
fn roll(cluster: &mut Cluster, order: &[u64], file: (u64, u64)) {
    for id in order {
        cluster.crash(*id);
        cluster.advance_time(ms(3_000));
        edit(cluster, *id, file);
        run_until_one_leader(cluster);
        let leader = cluster.elect();
        let mut written = cluster.applied_items(leader);
        cluster.propose(leader, &["b"]);
        written.push("b".to_owned());
        cluster.assert_all_applied(&written.iter().map(String::as_str).collect::<Vec<_>>());
    }
}

#[test]
fn shrinking_to_one_voter_keeps_one_leader_in_every_order() {
    for order in ORDERS {
        let mut cluster = serving(3);
        roll(&mut cluster, &order, (1, 2));
        assert!([2, 3].iter().all(|id| cluster.status(*id).role == PeerState::Observing));
        [2, 3].into_iter().for_each(|id| cluster.crash(id));
        edit(&mut cluster, 1, (1, 0));
        assert_eq!((cluster.elect(), cluster.applied_items(1).len()), (1, 4));
    }
}

#[test]
fn voters_become_observers_and_voters_again_in_every_order() {
    for order in ORDERS {
        for order in [[&order[..], &[4, 5]].concat(), [&[5, 4], &order[..]].concat()] {
            let mut cluster = serving(5);
            roll(&mut cluster, &order, (3, 2));
            roll(&mut cluster, &order, (5, 0));
        }
    }
}

#[test]
fn one_voter_grows_to_three() {
    let mut cluster = serving(1);
    [2, 3, 1].into_iter().for_each(|id| edit(&mut cluster, id, (3, 0)));
    cluster.elect();
    cluster.crash(1);
    cluster.elect();
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn a_member_that_lists_only_itself_does_not_lead_beside_the_others() {
    for file in [(1, 2), (1, 0)] {
        let mut cluster = serving(3);
        cluster.isolate(1);
        edit(&mut cluster, 1, file);
        run_until_one_leader(&mut cluster);
        assert_eq!(cluster.serving(), [2, 3]);
        assert!(cluster.count(1, WAITING) > 1);
    }
}

#[test]
fn growing_in_a_partition_gives_no_second_leader() {
    for [edited, a, b] in ORDERS {
        let mut cluster = serving(3);
        [4, 5].into_iter().for_each(|id| edit(&mut cluster, id, (5, 0)));
        cluster.elect();
        for (old, new) in [a, b].into_iter().flat_map(|old| [edited, 4, 5].map(|new| (old, new))) {
            cluster.part(old, new);
        }
        edit(&mut cluster, edited, (5, 0));
        run_until_one_leader(&mut cluster);
        let leader = cluster.elect_among(&[a, b]);
        cluster.propose(leader, &["b"]);
        cluster.heal();
        run_until_one_leader(&mut cluster);
        cluster.elect();
        cluster.assert_all_applied(&["a", "b"]);
    }
}

/// Members 1 and 2 still have the old file, and lack a write that 3, 4 and 5 have committed.
#[test]
fn members_with_the_old_file_do_not_return_to_it_without_the_new_voters() {
    let mut cluster = serving(3);
    [4, 5].into_iter().for_each(|id| edit(&mut cluster, id, (5, 0)));
    cluster.elect();
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    edit(&mut cluster, 3, (5, 0));
    cluster.start_and_elect(&[1]);
    assert_eq!(cluster.start_and_elect(&[2]), 3);
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    cluster.propose(3, &["b"]);
    [3, 4, 5].into_iter().for_each(|id| cluster.crash(id));
    [1, 2].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until_stable();
    assert_eq!(cluster.serving(), []);
}

#[test]
fn a_future_observer_with_the_best_history_hands_it_over() {
    for order in ORDERS {
        let mut cluster = serving(3);
        cluster.crash(1);
        cluster.propose(3, &["b"]);
        [2, 3].into_iter().for_each(|id| cluster.crash(id));
        for id in order {
            edit(&mut cluster, id, (1, 2));
            cluster.advance_time(ms(5_000));
        }
        cluster.run_until_stable();
        assert_eq!(cluster.elect(), 1);
        cluster.assert_all_applied(&["a", "b"]);
    }
}

/// Members 2 and 3 go on under the old list after member 1 has crashed during its attempt.
#[test]
fn a_crash_during_the_change_never_gives_two_leaders() {
    for (slow, records) in [1, 2].into_iter().flat_map(|slow| (0..7).map(move |n| (slow, n))) {
        let mut cluster = serving(3);
        (1..=3).for_each(|id| cluster.crash(id));
        cluster.hold_disk(slow);
        edit(&mut cluster, 1, (1, 2));
        cluster.restart(2);
        cluster.advance_time(ms(1_000));
        (0..records).for_each(|_| cluster.sync_disk(slow, 1));
        cluster.crash(2);
        cluster.isolate(1);
        edit(&mut cluster, 1, (1, 2));
        [2, 3].into_iter().for_each(|id| cluster.restart(id));
        run_until_one_leader(&mut cluster);
        cluster.heal();
        (2..=3).for_each(|id| edit(&mut cluster, id, (1, 2)));
        cluster.run_until_stable();
        assert_eq!(cluster.elect(), 1);
    }
}

#[test]
fn the_voters_of_a_zookeeper_leader_are_remembered() {
    let mut cluster = guarded(3);
    cluster.restart(1);
    cluster.setup.guarded = false;
    assert_eq!(cluster.start_and_elect(&[2, 3]), 3);
    cluster.setup.guarded = true;
    edit(&mut cluster, 1, (1, 2));
    run_until_one_leader(&mut cluster);
    assert!(cluster.follows(1, Some(3)));
}

/// Restarts a member with a file without a version, in place of its dynamic file.
fn replace_file(cluster: &mut Cluster, id: u64, voters: u64) {
    if cluster.runs(id) {
        cluster.crash(id);
    }
    cluster.restart_with_file(id, &ensemble_text(voters, 0), 0);
}

/// Members that have "a", and have grown from `from` to `to` voters by reconfigurations.
fn reconfigured(from: u64, to: u64) -> Cluster {
    let mut cluster = guarded(from);
    cluster.setup.reconfig = true;
    cluster.start_all();
    let leader = cluster.elect();
    cluster.propose(leader, &["a"]);
    for id in from + 1..=to {
        cluster.join(id, &(1..id).collect::<Vec<_>>());
        cluster.reconfigure(leader, &ensemble_text(id, 0));
        cluster.advance_time(ms(1_000));
    }
    cluster
}

#[test]
fn a_file_from_before_a_reconfiguration_gives_no_second_leader() {
    for (from, to, reconfig) in [(1, 3, true), (1, 3, false), (3, 5, true), (3, 5, false)] {
        let mut cluster = reconfigured(from, to);
        let (stale, rest): (Vec<u64>, Vec<u64>) = (1..=to).partition(|id| *id <= from / 2 + 1);
        stale.iter().for_each(|id| cluster.crash(*id));
        let leader = cluster.elect();
        cluster.propose(leader, &["b"]);
        let written = cluster.applied_items(leader);
        rest.iter().for_each(|id| cluster.crash(*id));
        cluster.setup.reconfig = reconfig;
        stale.iter().for_each(|id| replace_file(&mut cluster, *id, from));
        cluster.run_until_stable();
        assert_eq!(cluster.serving(), []);
        assert!(cluster.count(1, WAITING) > 1);
        stale.iter().for_each(|id| replace_file(&mut cluster, *id, to));
        cluster.start_and_elect(&rest);
        (1..=to).for_each(|id| assert_eq!(cluster.applied_items(id), written));
    }
}

#[test]
fn with_reconfig_an_edit_counts_once_the_earlier_voters_have_accepted_it() {
    let mut cluster = reconfigured(2, 3);
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.restart_with_file(1, &ensemble_text(1, 2), 0);
    cluster.run_until_stable();
    assert_eq!(cluster.serving(), []);
    cluster.restart_with_file(2, &ensemble_text(1, 2), 0);
    cluster.run_until_stable();
    cluster.crash(2);
    cluster.run_until_stable();
    assert_eq!(cluster.serving(), [1]);
}

/// The dynamic files of members 1 and 2 date from before the ensemble grew by edited files.
#[test]
fn switching_reconfig_on_again_does_not_revive_an_old_dynamic_file() {
    let mut cluster = reconfigured(1, 2);
    let old = format!("{}version={:x}", ensemble_text(2, 0), cluster.version(1));
    cluster.setup.reconfig = false;
    [3, 4, 5, 1, 2].into_iter().for_each(|id| replace_file(&mut cluster, id, 5));
    cluster.run_until_stable();
    (1..=5).for_each(|id| cluster.crash(id));
    cluster.setup.reconfig = true;
    [1, 2].into_iter().for_each(|id| cluster.restart_with_file(id, &old, 0));
    cluster.run_until_stable();
    assert_eq!(cluster.serving(), []);
    (3..=5).for_each(|id| replace_file(&mut cluster, id, 5));
    run_until_one_leader(&mut cluster);
    assert_eq!(cluster.serving(), [1, 2, 3, 4, 5]);
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    cluster.elect();
}

/// The leader had proposed the configuration when all members stopped, and its file is still there.
#[test]
fn switching_reconfig_on_again_does_not_revive_a_proposed_configuration() {
    let mut cluster = reconfigured(2, 3);
    [1, 3].into_iter().for_each(|id| cluster.hold_disk(id));
    cluster.reconfigure(2, &ensemble_text(2, 1));
    for reconfig in [false, true] {
        cluster.setup.reconfig = reconfig;
        (1..=3).for_each(|id| cluster.crash(id));
        assert_eq!(cluster.start_and_elect(&[1, 2, 3]), if reconfig { 3 } else { 2 });
        cluster.run_until_stable();
    }
    cluster.crash(1);
    cluster.elect();
}

/// ZooKeeper and earlier releases do not update the stored voters.
#[test]
fn a_reconfiguration_during_a_rollback_replaces_the_stored_voters() {
    let mut cluster = reconfigured(2, 3);
    cluster.setup.keeps_state = false;
    (1..=3).for_each(|id| cluster.crash(id));
    let leader = cluster.start_and_elect(&[1, 2, 3]);
    cluster.reconfigure(leader, &ensemble_text(1, 2));
    cluster.run_until_stable();
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.setup.keeps_state = true;
    assert_eq!(cluster.start_and_elect(&[1]), 1);
}

#[test]
fn a_server_that_waits_to_be_added_keeps_its_file() {
    let mut cluster = reconfigured(2, 3);
    cluster.join(4, &[1, 2, 3]);
    assert_eq!((cluster.version(4), cluster.status(4).serving), (0, true));
    cluster.crash(4);
    cluster.join(4, &[1, 2, 3]);
    cluster.reconfigure(2, &ensemble_text(4, 0));
    cluster.advance_time(ms(100));
    assert_eq!(cluster.version(4), cluster.version(2));
    assert_eq!(cluster.count(4, "stopped following"), 0);
}
