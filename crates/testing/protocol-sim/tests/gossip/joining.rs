//! Tests of joining and merging clusters.

use super::{agree, living, ms, settled, state};
use protocol_sim::gossip::host::{Host, Power};
use protocol_sim::gossip::{Swarm, Told};
use swim::{Config, Event, Input, State};

#[test]
fn s01_all_see_all_through_one_seed() {
    for (members, within) in [(2, 50), (3, 50), (10, 1_000), (100, 2_000)] {
        let mut swarm = Swarm::numbered(Config::lan("test"), members, 1);
        (0..members).for_each(|host| swarm.start(host, &[0]));
        agree(&mut swarm, ms(within));
    }
}

#[test]
fn s01_one_that_joins_a_thousand_is_known_in_a_moment() {
    let mut swarm = settled(1_000);
    swarm.hosts.push(Host::new("new".into()));
    swarm.start(1_000, &[5]);
    agree(&mut swarm, ms(400));
}

#[test]
fn s02_a_seed_that_is_dead_at_the_start_is_asked_again() {
    let mut swarm = Swarm::numbered(Config::lan("test"), 3, 1);
    swarm.start(1, &[0]);
    swarm.start(2, &[0]);
    swarm.run(ms(60_000));
    assert_eq!(living(&swarm), (1, 1));
    swarm.start(0, &[]);
    agree(&mut swarm, ms(3_000));
}

#[test]
fn s03_two_clusters_become_one() {
    let mut swarm = Swarm::numbered(Config::lan("test"), 40, 1);
    (0..40).for_each(|host| swarm.start(host, &[host / 20 * 20]));
    swarm.run(ms(5_000));
    assert_eq!(living(&swarm), (20, 20));
    swarm.give(7, Input::Join(vec![protocol_sim::gossip::host::address(33)]));
    agree(&mut swarm, ms(2_000));
}

#[test]
fn s04_another_label_keeps_clusters_apart() {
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
fn s05_a_second_member_of_a_name_waits_until_the_first_is_dead() {
    let mut swarm = settled(5);
    swarm.hosts.push(Host::new("m1".into()));
    swarm.start(5, &[0]);
    swarm.run(ms(5_000));
    assert_eq!(swarm.member(0).living(), 5);
    let address = |swarm: &Swarm| swarm.member(0).member("m1").unwrap().record.address;
    assert_eq!(address(&swarm), protocol_sim::gossip::host::address(1));
    let is_conflict = |what: &Told| matches!(what, Told::Event(Event::Conflict { .. }));
    assert!(swarm.said.iter().any(|said| is_conflict(&said.what)));
    swarm.stop(1, Power::Off);
    swarm.run(ms(30_000));
    assert_eq!(address(&swarm), protocol_sim::gossip::host::address(5));
    assert_eq!(living(&swarm), (5, 5));
}

#[test]
fn s05_clusters_that_share_a_name_do_not_quarrel_for_ever() {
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
fn s06_a_dead_members_name_moves_to_a_new_host() {
    let mut swarm = settled(5);
    swarm.stop(1, Power::Off);
    swarm.run(ms(3_000));
    swarm.hosts.push(Host::new("m1".into()));
    swarm.start(5, &[0]);
    agree(&mut swarm, ms(1_000));
}

#[test]
fn s10_a_restart_is_quicker_than_its_detection() {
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
fn s23_halves_find_each_other_again() {
    let mut swarm = settled(40);
    swarm.net.parts = (0..40).map(|host| u8::from(host % 2 == 0)).collect();
    swarm.run(ms(15_000));
    assert_eq!(living(&swarm), (20, 20));
    swarm.net.parts.clear();
    // Each half probes one dead member every half second on average.
    agree(&mut swarm, ms(15_000));
}

#[test]
fn s23_a_few_members_find_each_other_as_soon_as_many_do() {
    let mut swarm = settled(5);
    swarm.net.parts = vec![0, 0, 1, 1, 2];
    swarm.run(ms(15_000));
    assert_eq!(living(&swarm), (1, 2));
    swarm.net.parts.clear();
    agree(&mut swarm, ms(3_000));
}

#[test]
fn s24_after_the_dead_are_forgotten_a_seed_is_needed() {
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
