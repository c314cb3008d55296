//! Reconfiguration.

use super::harness::{Cluster, ClusterHarness, Setup, ms};
use super::{successor_of_1, voters};
use crate::Role;
use base::NodeId;
use sim_kit::cluster::scenarios::leaders;

#[test]
fn scenarios_84_85_voters_are_added_through_a_joint_configuration() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    for id in [4, 5] {
        cluster.setup.initial = super::harness::members(&[1, 2, 3], &[]);
        cluster.start(id);
    }
    cluster.propose(1, &["members 1,2,3,4,5 "]);
    cluster.advance_time(ms(3_000));
    for id in 1..=5 {
        assert_eq!(voters(&cluster, id), [1, 2, 3, 4, 5], "as {id} knows");
        assert!(!cluster.status(id).configuration.is_joint());
        assert_eq!(cluster.applied_items(id).len(), 2);
    }
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    let leader = cluster.wait_for_primary();
    cluster.propose(leader, &["b"]);
    cluster.advance_time(ms(500));
    assert_eq!(cluster.applied_items(5).len(), 3, "3, 4 and 5 are a quorum");
}

#[test]
fn a_joint_configuration_takes_both_majorities() {
    let mut cluster = Cluster::led_by_1(3);
    // Members 4 and 5 do not run, so the new voters of the joint configuration have no majority.
    cluster.propose(1, &["members 1,4,5 "]);
    cluster.propose(1, &["b"]);
    cluster.advance_time(ms(500));
    assert!(cluster.applied_items(1).is_empty(), "two of three of the old half are not enough");
    assert!(cluster.status(1).configuration.is_joint());
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.primary(), None, "and it cannot lead without the new half");
    for id in [4, 5] {
        cluster.start(id);
    }
    let leader = cluster.wait_for_primary();
    cluster.advance_time(ms(3_000));
    assert_eq!(voters(&cluster, leader), [1, 4, 5]);
    assert_eq!(cluster.applied_items(4), ["members 1,4,5 ", "b"], "what was proposed survives");
}

#[test]
fn scenario_88_one_change_at_a_time() {
    leaders::one_reconfiguration_at_a_time::<Setup>();
}

#[test]
fn scenarios_86_87_a_leader_that_is_removed_hands_over() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["members 2,3 "]);
    cluster.advance_time(ms(300));
    let leader = cluster.primary().expect("it took no time-out");
    assert!(leader != 1);
    cluster.propose(leader, &["b"]);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.applied_items(leader).len(), 2);
    assert_eq!(cluster.primary(), Some(leader), "the old leader causes no disruption");
    assert_eq!(cluster.applied_items(1).len(), 1, "and receives no more messages");
}

#[test]
fn scenario_92_a_removal_shrinks_the_quorum() {
    let mut cluster = Cluster::led_by_1(4);
    [3, 4].into_iter().for_each(|id| cluster.crash(id));
    cluster.propose(1, &["a"]);
    assert!(cluster.applied_items(1).is_empty(), "two of four");
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    let leader = cluster.wait_for_primary();
    cluster.propose(leader, &["members 1,2,3 "]);
    cluster.advance_time(ms(500));
    let other = if leader == 3 { 2 } else { 3 };
    cluster.crash(other);
    cluster.propose(leader, &["b"]);
    assert_eq!(cluster.applied_items(leader).last().map(String::as_str), Some("b"), "two of three");
}

#[test]
fn scenario_91_learners_are_added_promoted_and_removed() {
    let mut cluster = Cluster::with_voters(1);
    cluster.wait_for_agreed_primary();
    cluster.propose(1, &["a"]);
    cluster.start(2);
    cluster.propose(1, &["members 1 2"]);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.applied_items(2).len(), 2);
    cluster.crash(2);
    cluster.propose(1, &["b"]);
    assert_eq!(cluster.applied_items(1).len(), 3, "a learner does not count");
    cluster.start(2);
    cluster.advance_time(ms(1_000));
    cluster.propose(1, &["members 1,2 "]);
    cluster.advance_time(ms(500));
    cluster.suspend_syncs(2);
    cluster.propose(1, &["c"]);
    assert_eq!(cluster.applied_items(1).len(), 4, "a voter does");
    cluster.resume_syncs(2);
    cluster.propose(1, &["members 2 "]);
    cluster.advance_time(ms(3_000));
    assert_eq!(cluster.primary(), Some(2), "scenario 16: it can lead now");
    assert_eq!(cluster.applied_items(2).len(), 6);
}

#[test]
fn truncating_a_reconfiguration_reverts_it() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.isolate(1);
    cluster.propose(1, &["members 1 "]);
    assert!(cluster.status(1).configuration.is_joint(), "it counts from the log on");
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["b"]);
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    assert_eq!(voters(&cluster, 1), [1, 2, 3]);
    assert!(cluster.status(1).configuration.is_voter(NodeId(3)));
    cluster.assert_all_applied(&["b"]);
}

#[test]
fn scenario_90_naming_a_member_again_changes_nothing() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.submit_texts(1, &["members 1,2,3 "]);
    assert!(!cluster.status(1).configuration.is_joint());
    cluster.advance_time(ms(300));
    assert!(cluster.members[&1].engine.may_reconfigure());
    cluster.propose(1, &["members 1,2 "]);
    cluster.propose(1, &["members 1,2 "]);
    cluster.advance_time(ms(300));
    assert_eq!(voters(&cluster, 1), [1, 2]);
    assert_eq!(cluster.applied_items(2).len(), 3);
}

#[test]
fn scenario_94_a_new_member_gets_an_election_timeout_to_respond() {
    let mut cluster = Cluster::with_voters(1);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(5_000));
    cluster.propose(1, &["members 1,2,3 "]);
    cluster.advance_time(ms(500));
    assert_eq!(cluster.status(1).role, Role::Leader, "they have had no time to answer");
    cluster.advance_time(ms(1_000));
    assert!(cluster.status(1).role != Role::Leader, "and by now they should have");
}

#[test]
fn scenarios_97_110_late_messages_of_a_removed_member_are_ignored() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.suspend_syncs(3);
    cluster.propose(1, &["a"]);
    cluster.propose(1, &["members 1,2 "]);
    cluster.advance_time(ms(300));
    assert_eq!(voters(&cluster, 1), [1, 2]);
    cluster.resume_syncs(3);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.primary(), Some(1));
    cluster.suspend_syncs(2);
    cluster.propose(1, &["b"]);
    assert_eq!(cluster.applied_items(1).len(), 2, "3 does not count, 2 is slow");
    cluster.resume_syncs(2);
    assert_eq!(cluster.applied_items(1).len(), 3);
}

#[test]
fn scenario_93_a_new_leader_ends_the_change_that_it_finds() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.submit_texts(1, &["members 1,2 "]);
    [2, 3].into_iter().for_each(|id| cluster.suspend_syncs(id));
    cluster.run_until_idle();
    [2, 3].into_iter().for_each(|id| cluster.sync_disk(id, usize::MAX));
    cluster.crash(1);
    [2, 3].into_iter().for_each(|id| cluster.resume_syncs(id));
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.primary(), None, "2 and 3 are no majority of 1 and 2");
    cluster.start(1);
    cluster.wait_for_primary();
    cluster.advance_time(ms(3_000));
    for id in [1, 2] {
        assert_eq!(voters(&cluster, id), [1, 2]);
    }
}
