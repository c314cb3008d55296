//! Tests of joining and merging clusters.

use super::{agree, living, ms, settled, state};
use protocol_sim::gossip::host::{Host, Power};
use protocol_sim::gossip::{NotificationKind, Swarm};
use swim::{Config, Event, Input, State};

#[test]
fn all_members_discover_each_other_through_one_seed() {
    for (members, within) in [(2, 50), (3, 50), (10, 1_000), (100, 2_000)] {
        let mut swarm = Swarm::numbered(Config::lan("test"), members, 1);
        (0..members).for_each(|host| swarm.start(host, &[0]));
        agree(&mut swarm, ms(within));
    }
}

#[test]
fn join_spreads_quickly_to_a_thousand_members() {
    let mut swarm = settled(1_000);
    swarm.hosts.push(Host::new("new".into()));
    swarm.start(1_000, &[5]);
    agree(&mut swarm, ms(400));
}

#[test]
fn seed_that_is_down_at_startup_is_retried() {
    let mut swarm = Swarm::numbered(Config::lan("test"), 3, 1);
    swarm.start(1, &[0]);
    swarm.start(2, &[0]);
    swarm.run(ms(60_000));
    assert_eq!(living(&swarm), (1, 1));
    swarm.start(0, &[]);
    agree(&mut swarm, ms(3_000));
}

#[test]
fn join_merges_two_clusters() {
    let mut swarm = Swarm::numbered(Config::lan("test"), 40, 1);
    (0..40).for_each(|host| swarm.start(host, &[host / 20 * 20]));
    swarm.run(ms(5_000));
    assert_eq!(living(&swarm), (20, 20));
    swarm.give(7, Input::Join(vec![protocol_sim::gossip::host::address(33)]));
    agree(&mut swarm, ms(2_000));
}

#[test]
fn different_labels_keep_clusters_apart() {
    let mut swarm = Swarm::numbered(Config::lan("one"), 4, 1);
    swarm.start(0, &[]);
    swarm.start(1, &[0]);
    swarm.config = Config::lan("other");
    swarm.start(2, &[0, 3]);
    swarm.start(3, &[1, 2]);
    swarm.run(ms(20_000));
    assert_eq!(living(&swarm), (2, 2));
    assert!(swarm.member(0).counters().strangers > 0);
}

#[test]
fn duplicate_name_is_refused_until_the_first_member_is_dead() {
    let mut swarm = settled(5);
    swarm.hosts.push(Host::new("m1".into()));
    swarm.start(5, &[0]);
    swarm.run(ms(5_000));
    assert_eq!(swarm.member(0).living(), 5);
    let address = |swarm: &Swarm| swarm.member(0).member("m1").unwrap().record.address;
    assert_eq!(address(&swarm), protocol_sim::gossip::host::address(1));
    let is_conflict =
        |what: &NotificationKind| matches!(what, NotificationKind::Event(Event::Conflict { .. }));
    assert!(swarm.said.iter().any(|said| is_conflict(&said.what)));
    let stopped = swarm.said.iter().filter(|said| said.what == NotificationKind::Gone);
    assert_eq!(stopped.map(|said| said.by).collect::<Vec<_>>(), [5]);
    swarm.stop(1, Power::Off);
    swarm.run(ms(30_000));
    assert_eq!(living(&swarm), (4, 4));
    swarm.start(5, &[0]);
    agree(&mut swarm, ms(1_000));
    assert_eq!(address(&swarm), protocol_sim::gossip::host::address(5));
    assert_eq!(living(&swarm), (5, 5));
}

#[test]
fn merged_clusters_with_a_duplicate_name_settle() {
    let names = ["a", "b", "c", "same", "d", "e", "f", "same"].map(str::to_owned);
    let mut swarm = Swarm::new(Config::lan("test"), names, 1);
    (0..8).for_each(|host| swarm.start(host, &[host / 4 * 4]));
    swarm.run(ms(3_000));
    swarm.give(0, Input::Join(vec![protocol_sim::gossip::host::address(4)]));
    swarm.run(ms(60_000));
    assert_eq!(living(&swarm), (7, 7));
    let (said, questions) = (swarm.said.len(), swarm.traffic.questions);
    swarm.run(ms(60_000));
    assert_eq!(swarm.said.len(), said);
    let questions = swarm.traffic.questions - questions;
    assert!(questions < 8 * 8, "{questions} in a minute");
}

#[test]
fn dead_members_name_moves_to_a_new_host() {
    let mut swarm = settled(5);
    swarm.stop(1, Power::Off);
    swarm.run(ms(3_000));
    swarm.hosts.push(Host::new("m1".into()));
    swarm.start(5, &[0]);
    agree(&mut swarm, ms(1_000));
}

#[test]
fn quick_restart_is_not_reported_as_a_failure() {
    let mut swarm = settled(10);
    swarm.stop(3, Power::NoProcess);
    swarm.start(3, &[0]);
    swarm.give(3, Input::Describe("new".into()));
    swarm.run(ms(1_000));
    for host in 0..10 {
        assert_eq!(swarm.member(host).member("m3").unwrap().record.meta, "new");
    }
    assert_eq!(super::deaths(&swarm), 0);
}

#[test]
fn partitioned_halves_rejoin() {
    let mut swarm = settled(40);
    swarm.net.parts = (0..40).map(|host| u8::from(host % 2 == 0)).collect();
    swarm.run(ms(15_000));
    assert_eq!(living(&swarm), (20, 20));
    swarm.net.parts.clear();
    // Each half probes one dead member every half second on average.
    agree(&mut swarm, ms(15_000));
}

#[test]
fn small_cluster_rejoins_as_fast_as_a_large_one() {
    let mut swarm = settled(5);
    swarm.net.parts = vec![0, 0, 1, 1, 2];
    swarm.run(ms(15_000));
    assert_eq!(living(&swarm), (1, 2));
    swarm.net.parts.clear();
    agree(&mut swarm, ms(3_000));
}

#[test]
fn partition_heals_through_a_seed_after_dead_members_are_forgotten() {
    let config = Config { memory: ms(20_000), ..Config::lan("test") };
    let mut swarm = Swarm::numbered(config, 6, 1);
    swarm.start(0, &[]);
    (1..6).for_each(|host| swarm.start(host, &[0]));
    swarm.run(ms(3_000));
    swarm.net.parts = vec![0, 0, 0, 1, 1, 1];
    swarm.run(ms(90_000));
    assert_eq!(state(&swarm, 0, "m5"), None);
    swarm.net.parts.clear();
    agree(&mut swarm, ms(20_000));
    assert_eq!(state(&swarm, 0, "m5"), Some(State::Alive));
}
