//! Members that start on an earlier disk.

use super::harness::{Cluster, ClusterHarness};
use super::{ORDERS, guarded, ms, serving, z};
use crate::{ELECTION, QUORUM, StoredEnsembleState};
use broadcast::BootstrapPolicy;

const SUSPENDED: &str = "this member does not vote";

/// Three members that have "a", and have announced their first generations.
fn announced() -> Cluster {
    let mut cluster = serving(3);
    cluster.advance_time(ms(3_000));
    cluster
}

/// Commits "b" while `lagging` is down, and stops all members.
fn write_without(cluster: &mut Cluster, lagging: u64) {
    cluster.crash(lagging);
    let leader = cluster.elect();
    cluster.propose(leader, &["b"]);
    (1..=3).filter(|id| *id != lagging).for_each(|id| cluster.crash(id));
}

/// `outdated` and `lagging` both lack "b", so they must wait for `complete`.
fn assert_waits(cluster: &mut Cluster, [outdated, lagging, complete]: [u64; 3]) {
    [outdated, lagging].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until_stable();
    assert_eq!((cluster.serving(), cluster.count(outdated, SUSPENDED)), (vec![], 1));
    cluster.start_and_elect(&[complete]);
    cluster.assert_all_applied(&["a", "b"]);
    // It has its vote again, also after a restart.
    cluster.advance_time(ms(3_000));
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.start_and_elect(&[outdated, lagging]);
}

#[test]
fn an_earlier_disk_does_not_elect_a_lagging_member() {
    for is_replaced in [false, true] {
        for order @ [outdated, lagging, _] in ORDERS {
            let mut cluster = announced();
            let earlier = cluster.copy_disk(outdated);
            if is_replaced {
                cluster.replace_disk(outdated)
            } else {
                cluster.crash(outdated)
            }
            cluster.start_and_elect(&[outdated]);
            cluster.advance_time(ms(3_000));
            write_without(&mut cluster, lagging);
            cluster.restore_disk(outdated, earlier);
            assert_waits(&mut cluster, order);
        }
    }
}

/// Members 1, 2 and 3 have committed "b". Member 1 is back on an earlier disk, and member 2 has lost
/// its disk. Members 2, 4 and 5 elect member 5 without the vote of member 3. Member 1 has the votes
/// of all of them, but its promise must not complete the quorum of member 5.
#[test]
fn an_earlier_disk_does_not_support_a_leader_that_is_behind_another_voter() {
    let mut cluster = serving(5);
    let earlier = cluster.copy_disk(1);
    cluster.crash(1);
    cluster.start_and_elect(&[1]);
    cluster.advance_time(ms(3_000));
    [4, 5].into_iter().for_each(|id| cluster.crash(id));
    let leader = cluster.elect();
    cluster.propose(leader, &["b"]);
    [1, 3].into_iter().for_each(|id| cluster.crash(id));
    cluster.restore_disk(1, earlier);
    cluster.lose_disk(2);

    for id in [2, 4, 5] {
        cluster.part(3, id);
    }
    [1, 3].into_iter().for_each(|id| cluster.restart(id));
    cluster.advance_time(ms(1_000));
    cluster.hold(2, 5, QUORUM);
    [2, 4, 5].into_iter().for_each(|id| cluster.restart(id));
    [2, 4, 5].into_iter().for_each(|id| cluster.hold(1, id, ELECTION));
    cluster.advance_time(ms(1_000));
    [2, 4, 5].into_iter().for_each(|id| cluster.release(1, id, ELECTION));
    cluster.advance_time(ms(1_000));
    assert!(cluster.count(1, "promised the leader's epoch leader=5") > 0);
    assert_eq!(cluster.serving(), []);

    cluster.heal();
    cluster.run_until_stable();
    cluster.elect();
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn a_new_disk_that_has_caught_up_votes_after_an_immediate_restart() {
    for [replaced, other, _] in ORDERS {
        let mut cluster = announced();
        cluster.replace_disk(replaced);
        cluster.start_and_elect(&[replaced]);
        (1..=3).for_each(|id| cluster.crash(id));
        cluster.start_and_elect(&[replaced, other]);
    }
}

/// The survivor stops right after the first write, before any ping.
#[test]
fn two_replaced_disks_do_not_elect_the_survivor() {
    let policies = [BootstrapPolicy::All, BootstrapPolicy::Never];
    let cases = ORDERS.into_iter().flat_map(|order| policies.map(|policy| (order, policy)));
    for ([one, other, lagging], policy) in cases {
        let mut cluster = serving(3);
        write_without(&mut cluster, lagging);
        let volumes = [one, other].map(|id| (id, cluster.copy_disk(id)));
        for id in [one, other] {
            cluster.restart(id);
            cluster.replace_disk(id);
        }
        cluster.restart(lagging);
        for id in [one, other] {
            cluster.restart(id);
            cluster.set_bootstrap(id, policy);
        }
        cluster.advance_time(ms(5_000));
        assert_eq!(cluster.serving(), []);
        for (id, volume) in volumes {
            cluster.crash(id);
            cluster.restore_disk(id, volume);
        }
        cluster.start_and_elect(&[one, other]);
        cluster.run_until_stable();
        cluster.assert_all_applied(&["a", "b"]);
    }
}

#[test]
fn empty_members_found_a_new_ensemble_once_the_survivor_is_empty_too() {
    for order @ [one, other, survivor] in ORDERS {
        let mut cluster = announced();
        [one, other].into_iter().for_each(|id| cluster.replace_disk(id));
        cluster.forget_order();
        for id in order {
            if id == survivor {
                assert_eq!(cluster.serving(), []);
                cluster.replace_disk(survivor);
            }
            cluster.restart(id);
            cluster.set_bootstrap(id, BootstrapPolicy::All);
            cluster.advance_time(ms(3_000));
        }
        cluster.run_until_stable();
        assert_eq!(cluster.serving(), [1, 2, 3], "{order:?}");
    }
}

#[test]
fn the_survivor_of_two_voters_restores_the_other() {
    for replaced in [1, 2] {
        let mut cluster = serving(2);
        cluster.replace_disk(replaced);
        cluster.start_and_elect(&[replaced]);
        cluster.assert_all_applied(&["a"]);
    }
}

#[test]
fn removed_members_are_added_again_on_empty_disks() {
    let mut cluster = guarded(3);
    cluster.prepare_disk(1, (3, 3), &[(z(3, 1), "kept")]);
    let state = StoredEnsembleState::parse("voters=1\ngeneration=1,4\nseen=2,4\nseen=3,4\n");
    cluster.set_ensemble_state(1, &state.expect("a good text"));
    cluster.start_and_elect(&[1, 2, 3]);
    cluster.assert_all_applied(&["kept"]);
}

#[test]
fn a_copy_of_a_lagging_members_disk_does_not_elect_that_member() {
    for order @ [outdated, lagging, _] in ORDERS {
        let mut cluster = announced();
        write_without(&mut cluster, lagging);
        let copy = cluster.copy_disk(lagging);
        cluster.restore_disk(outdated, copy);
        assert_waits(&mut cluster, order);
    }
}

#[test]
fn copies_that_were_taken_in_turn_elect_the_latest_when_all_voters_are_up() {
    for order in ORDERS {
        let mut cluster = announced();
        let copies = order.map(|id| {
            cluster.crash(id);
            let copy = cluster.copy_disk(id);
            if id != order[2] {
                let leader = cluster.start_and_elect(&[id]);
                cluster.propose(leader, &["b"]);
                cluster.advance_time(ms(3_000));
            }
            (id, copy)
        });
        order[..2].iter().for_each(|id| cluster.crash(*id));
        copies.into_iter().for_each(|(id, copy)| cluster.restore_disk(id, copy));
        assert_eq!(cluster.start_and_elect(&order), order[2]);
        cluster.assert_all_applied(&["a", "b", "b"]);
    }
}

#[test]
fn a_generation_is_not_announced_before_it_is_durable() {
    let mut cluster = announced();
    cluster.crash(1);
    cluster.start_and_elect(&[1]);
    cluster.hold_disk(1);
    cluster.advance_time(ms(3_000));
    cluster.crash(3);
    cluster.advance_time(ms(1_000));
    cluster.crash(1);
    cluster.start_and_elect(&[1]);
    assert_eq!(cluster.count(1, SUSPENDED), 0);
}
