//! Packet loss, and the tracking of which packets all members have received and stored.

use super::judge::Name;
use super::ms;
use super::world::{Fate, World, id};
use crate::message::Message;
use crate::{Event, Limits};
use std::time::Duration;

fn is_packet(message: &Message) -> bool {
    matches!(message, Message::Packet(_))
}

#[test]
fn another_member_retransmits_if_the_sender_cannot_reach_a_member() {
    for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let mut world = World::together(3, 1);
        world.lose(usize::MAX, move |a, b, message| (a, b) == (from, to) && is_packet(message));
        let names = world.send(from, 100, 100);
        world.run(ms(20));
        assert!(world.judge.has(to, &names), "from {from} to {to}");
        world.run(ms(3000));
        assert_eq!(world.member(0).figures().rings, 1, "{:?}", world.events);
        world.ends();
    }
}

#[test]
fn packet_that_only_its_sender_has_is_retransmitted() {
    let mut world = World::together(4, 1);
    let lost = world.lose(3, |_, _, message| is_packet(message));
    let names = world.send(1, 1, 10);
    world.run(ms(5));
    assert_eq!(lost.get(), 3);
    assert!((0..4).all(|node| world.judge.has(node, &names)));
    let resent: u64 = (0..4).map(|node| world.member(node).figures().resent).sum();
    assert_eq!((resent, world.member(1).figures().rings), (1, 1));
}

/// A ring in which the other members lack a packet from node 0, but have one later packet from each
/// other node. Returns the names of the missing message and of the later ones.
fn with_a_gap() -> (World, Vec<Name>, Vec<Vec<Name>>) {
    let mut world = World::together(5, 1);
    world.lose(usize::MAX, |from, _, message| from == 0 && is_packet(message));
    let lost = world.send(0, 1, 10);
    assert!(world.run_until(ms(50), |world| world.member(0).backlog() == 0));
    let others: Vec<_> = (1..5).map(|node| world.send(node, 1, 10)).collect();
    let is_sent = |world: &World| (1..5).all(|node| world.member(node).backlog() == 0);
    assert!(world.run_until(ms(50), is_sent));
    world.run(Duration::from_micros(50));
    assert!(others.iter().all(|names| world.judge.count(4, names) == 0), "there is a gap");
    (world, lost, others)
}

#[test]
fn after_a_gap_only_messages_from_remaining_members_are_delivered() {
    let (mut world, lost, others) = with_a_gap();
    world.kill(0);
    world.kill(1);
    world.run(ms(10));
    assert!(world.is_ring(&[2, 3, 4]), "{:?}", world.rings());
    for node in 2..5 {
        assert!(others[1..].iter().all(|names| world.judge.has(node, names)));
        assert_eq!(world.judge.count(node, &lost) + world.judge.count(node, &others[0]), 0);
    }
    world.ends();
}

#[test]
fn messages_that_one_member_delivered_after_a_gap_are_delivered_by_the_others() {
    let (mut world, _, others) = with_a_gap();
    world.kill(0);
    let is_there = |world: &World, node| world.member(node).figures().rings == 2;
    assert!(world.run_until(ms(10), |world| (1..5).any(|node| is_there(world, node))));
    let first = (1..5).find(|node| is_there(&world, *node)).unwrap();
    assert!((1..5).all(|node| node == first || !is_there(&world, node)));
    world.split(&[first]);
    world.lose_all_of(first); // the token in flight would let the others install the ring
    world.run(ms(1000));
    assert!(world.is_ring(&[first]), "{:?}", world.rings());
    for node in 1..5 {
        assert!(others.iter().all(|names| world.judge.has(node, names)), "{node}");
    }
}

#[test]
fn member_recovers_more_packets_than_fit_in_the_retransmission_list() {
    let mut world = World::together(3, 1);
    let lost = world.lose(300, |_, to, message| to == 2 && is_packet(message));
    let names = world.send(0, 400, 1200);
    world.run(ms(200));
    assert_eq!(lost.get(), 300);
    assert!(world.judge.has(2, &names));
    assert_eq!(world.member(2).figures().rings, 1);
    world.ends();
}

/// Asserts that the other members expel a faulty member, and readmit it once it has recovered.
fn is_expelled_and_comes_back(mut world: World, ill: usize) {
    let others: Vec<usize> = (0..3).filter(|node| *node != ill).collect();
    let names = world.send(others[0], 10, 1200);
    world.run(world.timing.stuck + ms(100));
    assert!(world.is_ring(&others), "{:?}", world.rings());
    let has_said = |event: &(_, Event)| event.1 == Event::Expelled { node: id(ill) };
    assert!(world.events.iter().any(has_said));
    world.run(ms(50)); // until all is safe among the remaining members
    assert!(others.iter().all(|node| world.judge.has(*node, &names)));
    others.iter().for_each(|node| assert!(world.judge.is_all_safe(*node)));
    let rings = world.member(others[0]).figures().rings;
    world.run(world.timing.quarantine / 2);
    assert_eq!(world.member(others[0]).figures().rings, rings, "it does not disturb them");
    (world.filter, world.manners.disk) = (None, Duration::ZERO);
    world.run(world.timing.quarantine / 2 + ms(1000));
    assert!(world.is_whole(), "{:?}", world.rings());
    let rings = world.member(others[0]).figures().rings - rings;
    assert!(rings < 4, "{rings} rings were needed to let it in");
    world.send(ill, 10, 1200);
    world.run(ms(100));
    world.ends();
}

#[test]
fn member_that_receives_tokens_but_no_packets_is_expelled_temporarily() {
    for ill in 0..3 {
        let mut world = World::together(3, 1);
        world.lose(usize::MAX, move |_, to, message| to == ill && is_packet(message));
        is_expelled_and_comes_back(world, ill);
    }
}

#[test]
fn retransmissions_of_undeliverable_packets_stay_within_the_window() {
    let mut world = World::together(3, 1);
    let is_large =
        |message: &Message| matches!(message, Message::Packet(packet) if packet.frame.len() > 1000);
    world.lose(usize::MAX, move |_, to, message| to == 2 && is_large(message));
    let names = world.send(0, 3000, 1200);
    world.visits.clear();
    world.run(ms(1000));
    assert!(world.judge.has(1, &names), "the others go on");
    let most = world.visits.windows(3).map(|visits| visits.iter().sum::<usize>()).max();
    let Limits { window, datagram, .. } = world.limits;
    assert!(most <= Some(window + 3 * datagram), "{most:?} bytes in a rotation");
    is_expelled_and_comes_back(world, 2);
}

#[test]
fn message_is_not_safe_while_one_member_may_lack_it() {
    let mut world = World::together(3, 1);
    // Member 2 never receives the message, so the others deliver it but must not consider it safe.
    world.lose(usize::MAX, |_, to, message| to == 2 && is_packet(message));
    let names = world.send(0, 1, 10);
    world.run(ms(50));
    assert!(world.judge.has(0, &names) && world.judge.has(1, &names));
    assert!(!world.judge.is_all_safe(0) && !world.judge.is_all_safe(1));
    world.split(&[2]);
    world.run(ms(1000));
    assert!(world.is_ring(&[0, 1]) && world.is_ring(&[2]), "{:?}", world.rings());
    assert_eq!(world.judge.count(2, &names), 0);
}

#[test]
fn safe_message_is_delivered_by_all_members_despite_a_partition() {
    for node in 0..3 {
        let mut world = World::together(3, 1);
        let names = world.send(1, 1, 10);
        let is_so = |world: &World| world.judge.has(node, &names) && world.judge.is_all_safe(node);
        assert!(world.run_until(ms(10), is_so));
        world.split(&[node]);
        world.run(ms(1000));
        assert!(world.is_ring(&[node]), "{:?}", world.rings());
        // The checker knows which member reported it safe, and verifies the others' deliveries.
        assert!((0..3).all(|other| world.judge.has(other, &names)));
    }
}

#[test]
fn senders_pause_while_a_member_lacks_many_packets() {
    let mut world = World::new(3, 1);
    world.limits.unstable = 200;
    (0..3).for_each(|node| world.start(node));
    world.run(ms(100));
    world.lose(usize::MAX, |_, to, message| to == 2 && is_packet(message));
    let names = world.send(0, 1000, 1200);
    world.run(ms(1000));
    let sent = world.judge.count(1, &names);
    assert!((200..400).contains(&sent), "{sent} are sent");
    world.filter = None;
    world.run(ms(200));
    assert!((0..3).all(|node| world.judge.has(node, &names)));
    assert_eq!(world.member(0).figures().rings, 1, "{:?}", world.events);
    world.ends();
}

#[test]
fn slow_disk_delays_only_safe_delivery() {
    for count in [1, 3] {
        let mut world = World::new(count, 1);
        world.stores = true;
        world.manners.disk = ms(20);
        (0..count).for_each(|node| world.start(node));
        world.run(ms(500));
        let names = world.send(0, 10, 3000);
        world.run(ms(10));
        assert!(world.judge.has(count - 1, &names) && !world.judge.is_all_safe(0));
        world.run(ms(60));
        assert_eq!(world.member(0).figures().rings, 1, "{:?}", world.events);
        world.ends();
    }
}

#[test]
fn member_with_a_stalled_disk_is_expelled_even_on_a_busy_ring() {
    let mut world = World::new(3, 1);
    (world.stores, world.dead_disk) = (true, Some(2));
    // Some packets are always in flight when the token arrives.
    world.manners.jitter = Duration::from_micros(200);
    (0..3).for_each(|node| world.start(node));
    world.run(ms(500));
    for _ in 0..250 {
        world.send(0, 10, 1200);
        world.send(1, 10, 1200);
        world.run(ms(10));
    }
    assert!(world.is_ring(&[0, 1]), "{:?}", world.rings());
    world.run(ms(50));
    assert!(world.judge.is_all_safe(0) && world.judge.is_all_safe(1));
}

#[test]
fn large_message_interrupted_by_a_ring_change_arrives_whole() {
    let mut world = World::together(3, 1);
    let names = world.send(0, 1, 1_000_000);
    world.run_until(ms(10), |world| world.member(0).backlog() < 700_000);
    world.kill(2);
    world.run(ms(100));
    assert!(world.is_ring(&[0, 1]) && world.judge.has(1, &names), "{:?}", world.rings());
    world.ends();
}

#[test]
fn large_message_on_a_slow_ring_is_not_mistaken_for_a_stall() {
    let mut world = World::together(3, 1);
    world.stores = true;
    (0..3).for_each(|node| world.kill(node));
    (0..3).for_each(|node| world.start(node));
    world.run(ms(500));
    let slow = |_: usize, _: usize, _: &Message| Fate::Late(ms(15));
    world.filter = Some(Box::new(slow));
    let names = world.send(0, 1, 10_000_000);
    world.run(ms(6000));
    assert_eq!(world.member(0).figures().rings, 1, "{:?}", world.events);
    assert!(world.judge.has(1, &names));
    world.ends();
}
