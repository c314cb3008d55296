//! The members follow their configuration files, and compare their settings.

use super::admission::founded;
use super::harness::{Cluster, ClusterHarness, members, ms};
use super::voters;
use broadcast::Input;
use replication::{ConfigFileSummary, MeshEngine as _};

/// Restarts a member with a file that lists these voters.
fn restart_with(cluster: &mut Cluster, id: u64, voters: &[u64], setting: &str) {
    cluster.setup.initial = members(voters, &[]);
    if cluster.members.contains_key(&id) {
        cluster.restart(id)
    } else {
        cluster.start(id)
    }
    give_file(cluster, id, voters, setting);
}

fn give_file(cluster: &mut Cluster, id: u64, voters: &[u64], setting: &str) {
    let summary = ConfigFileSummary {
        settings: vec![setting.to_owned()],
        members: Some(members(voters, &[])),
    };
    cluster
        .members
        .get_mut(&id)
        .expect("it runs")
        .engine
        .set_config_summary(summary, &mut Vec::new());
    cluster.feed_input(id, Input::TimerExpired);
}

#[test]
fn two_empty_members_join_the_one_that_has_data() {
    let mut cluster = founded(&[1]);
    [2, 3].into_iter().for_each(|id| restart_with(&mut cluster, id, &[1, 2, 3], "a=1"));
    cluster.advance_time(ms(10_000));
    assert_eq!((cluster.primary(), voters(&cluster, 2)), (Some(1), vec![1]));
    restart_with(&mut cluster, 1, &[1, 2, 3], "a=1");
    cluster.advance_time(ms(3_000));
    assert!((1..=3).all(|id| voters(&cluster, id) == [1, 2, 3]));
    cluster.crash(1);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn the_members_change_when_the_running_voters_agree_and_the_new_ones_run() {
    let mut cluster = founded(&[1, 2, 3]);
    let five = [1, 2, 3, 4, 5];
    for id in [4, 1, 2] {
        restart_with(&mut cluster, id, &five, "a=1");
        cluster.advance_time(ms(3_000));
        assert_eq!(cluster.status(id).configuration, members(&[1, 2, 3], &[]));
    }
    restart_with(&mut cluster, 3, &five, "a=1");
    cluster.advance_time(ms(3_000));
    assert_eq!(cluster.status(1).configuration, members(&[1, 2, 3], &[4, 5]), "5 is missing");
    restart_with(&mut cluster, 5, &five, "a=1");
    cluster.advance_time(ms(3_000));
    assert!(five.iter().all(|id| voters(&cluster, *id) == five));
}

#[test]
fn the_file_of_the_leader_alone_changes_nothing() {
    let mut cluster = founded(&[1, 2, 3]);
    let leader = cluster.primary().expect("a leader");
    let without = |gone: u64| -> Vec<u64> { (1..=3).filter(|id| *id != gone).collect() };
    let [follower, _] = without(leader)[..] else { unreachable!("there are two followers") };
    (1..=3).for_each(|id| give_file(&mut cluster, id, &[1, 2, 3], "a=1"));
    give_file(&mut cluster, leader, &without(follower), "a=1");
    cluster.advance_time(ms(3_000));
    assert_eq!((cluster.primary(), voters(&cluster, leader)), (Some(leader), vec![1, 2, 3]));
    (1..=3).for_each(|id| give_file(&mut cluster, id, &without(follower), "a=1"));
    cluster.advance_time(ms(3_000));
    assert_eq!(voters(&cluster, leader), without(follower));
}

#[test]
fn a_setting_that_differs_is_reported_once_and_shown_while_it_lasts() {
    let mut cluster = founded(&[1, 2]);
    let differences =
        |cluster: &Cluster| cluster.members[&1].engine.membership_status().differences;
    restart_with(&mut cluster, 1, &[1, 2], "a=1");
    restart_with(&mut cluster, 2, &[1, 2], "a=2");
    cluster.advance_time(ms(1_000));
    let told = cluster.take_events(1);
    assert_eq!(told.iter().filter(|line| line.contains("setting=a")).count(), 1, "{told:?}");
    assert_eq!(differences(&cluster).len(), 1);
    restart_with(&mut cluster, 2, &[1, 2], "a=1");
    cluster.advance_time(ms(1_000));
    assert_eq!(differences(&cluster), []);
}
