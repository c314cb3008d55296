//! Packet loss, and the tracking of which packets all members have received and stored.

use super::checker::MessageId;
use super::cluster::{Cluster, FilterDecision, id};
use super::ms;
use crate::message::Message;
use crate::{DiagnosticEvent, SizeLimits};
use std::time::Duration;

fn is_packet(message: &Message) -> bool {
    matches!(message, Message::Packet(_))
}

#[test]
fn another_member_retransmits_if_the_sender_cannot_reach_a_member() {
    for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let mut cluster = Cluster::together(3);
        cluster.lose(usize::MAX, move |a, b, message| (a, b) == (from, to) && is_packet(message));
        let message_ids = cluster.send(from, 100, 100);
        cluster.run(ms(20));
        assert!(cluster.checker.has(to, &message_ids), "from {from} to {to}");
        cluster.run(ms(3000));
        assert_eq!(cluster.member(0).metrics().rings, 1, "{:?}", cluster.events);
        cluster.ends();
    }
}

#[test]
fn packet_that_only_its_sender_has_is_retransmitted() {
    let mut cluster = Cluster::together(4);
    let lost = cluster.lose(3, |_, _, message| is_packet(message));
    let message_ids = cluster.send(1, 1, 10);
    cluster.run(ms(5));
    assert_eq!(lost.get(), 3);
    assert!((0..4).all(|node| cluster.checker.has(node, &message_ids)));
    let resent: u64 = (0..4).map(|node| cluster.member(node).metrics().resent).sum();
    assert_eq!((resent, cluster.member(1).metrics().rings), (1, 1));
}

/// A ring in which node 0 has sent a packet that all other members lack. Each of the other members
/// has then sent one packet, and these later packets have arrived. Returns the names of the missing
/// message and of the later messages.
fn with_a_gap() -> (Cluster, Vec<MessageId>, Vec<Vec<MessageId>>) {
    let mut cluster = Cluster::together(5);
    cluster.lose(usize::MAX, |from, _, message| from == 0 && is_packet(message));
    let lost = cluster.send(0, 1, 10);
    assert!(cluster.run_until(ms(50), |cluster| cluster.member(0).backlog() == 0));
    let others: Vec<_> = (1..5).map(|node| cluster.send(node, 1, 10)).collect();
    let is_sent = |cluster: &Cluster| (1..5).all(|node| cluster.member(node).backlog() == 0);
    assert!(cluster.run_until(ms(50), is_sent));
    cluster.run(Duration::from_micros(50));
    assert!(
        others.iter().all(|message_ids| cluster.checker.count(4, message_ids) == 0),
        "there is a gap"
    );
    (cluster, lost, others)
}

#[test]
fn after_a_gap_only_messages_from_remaining_members_are_delivered() {
    let (mut cluster, lost, others) = with_a_gap();
    cluster.kill(0);
    cluster.kill(1);
    cluster.assert_rings_after(ms(10), &[&[2, 3, 4]]);
    for node in 2..5 {
        assert!(others[1..].iter().all(|message_ids| cluster.checker.has(node, message_ids)));
        assert_eq!(cluster.checker.count(node, &lost) + cluster.checker.count(node, &others[0]), 0);
    }
    cluster.ends();
}

#[test]
fn messages_that_one_member_delivered_after_a_gap_are_delivered_by_the_others() {
    let (mut cluster, _, others) = with_a_gap();
    cluster.kill(0);
    let is_there = |cluster: &Cluster, node| cluster.member(node).metrics().rings == 2;
    assert!(cluster.run_until(ms(10), |cluster| (1..5).any(|node| is_there(cluster, node))));
    let first = (1..5).find(|node| is_there(&cluster, *node)).unwrap();
    assert!((1..5).all(|node| node == first || !is_there(&cluster, node)));
    cluster.split(&[first]);
    cluster.lose_all_of(first); // the token in flight would let the others install the ring
    cluster.assert_rings_after(ms(1000), &[&[first]]);
    for node in 1..5 {
        assert!(others.iter().all(|message_ids| cluster.checker.has(node, message_ids)), "{node}");
    }
}

#[test]
fn member_recovers_more_packets_than_fit_in_the_retransmission_list() {
    let mut cluster = Cluster::together(3);
    let lost = cluster.lose(300, |_, to, message| to == 2 && is_packet(message));
    let message_ids = cluster.send(0, 400, 1200);
    cluster.run(ms(200));
    assert_eq!(lost.get(), 300);
    assert!(cluster.checker.has(2, &message_ids));
    assert_eq!(cluster.member(2).metrics().rings, 1);
    cluster.ends();
}

/// Asserts that the other members expel a faulty member, and readmit it once it has recovered.
fn is_expelled_and_comes_back(mut cluster: Cluster, ill: usize) {
    let others: Vec<usize> = (0..3).filter(|node| *node != ill).collect();
    let message_ids = cluster.send(others[0], 10, 1200);
    cluster.assert_rings_after(cluster.timing.stuck + ms(100), &[&others]);
    let has_said =
        |event: &(_, DiagnosticEvent)| event.1 == DiagnosticEvent::Expelled { node: id(ill) };
    assert!(cluster.events.iter().any(has_said));
    cluster.run(ms(50)); // until all is safe among the remaining members
    assert!(others.iter().all(|node| cluster.checker.has(*node, &message_ids)));
    others.iter().for_each(|node| assert!(cluster.checker.is_all_safe(*node)));
    let rings = cluster.member(others[0]).metrics().rings;
    cluster.run(cluster.timing.quarantine / 2);
    assert_eq!(cluster.member(others[0]).metrics().rings, rings, "it does not disturb them");
    (cluster.filter, cluster.disk_latency) = (None, Duration::ZERO);
    cluster.assert_whole_after(cluster.timing.quarantine / 2 + ms(1000));
    let rings = cluster.member(others[0]).metrics().rings - rings;
    assert!(rings < 4, "{rings} rings were needed to let it in");
    cluster.send(ill, 10, 1200);
    cluster.run(ms(100));
    cluster.ends();
}

#[test]
fn member_that_receives_tokens_but_no_packets_is_expelled_temporarily() {
    for ill in 0..3 {
        let mut cluster = Cluster::together(3);
        cluster.lose(usize::MAX, move |_, to, message| to == ill && is_packet(message));
        is_expelled_and_comes_back(cluster, ill);
    }
}

#[test]
fn retransmissions_of_undeliverable_packets_stay_within_the_window() {
    let mut cluster = Cluster::together(3);
    let is_large =
        |message: &Message| matches!(message, Message::Packet(packet) if packet.frame.len() > 1000);
    cluster.lose(usize::MAX, move |_, to, message| to == 2 && is_large(message));
    let message_ids = cluster.send(0, 3000, 1200);
    cluster.visits.clear();
    cluster.run(ms(1000));
    assert!(cluster.checker.has(1, &message_ids), "the others go on");
    let most = cluster.visits.windows(3).map(|visits| visits.iter().sum::<usize>()).max();
    let SizeLimits { window, datagram, .. } = cluster.limits;
    assert!(most <= Some(window + 3 * datagram), "{most:?} bytes in a rotation");
    is_expelled_and_comes_back(cluster, 2);
}

#[test]
fn message_is_not_safe_while_one_member_may_lack_it() {
    let mut cluster = Cluster::together(3);
    // Member 2 never receives the message, so the others deliver it but must not consider it safe.
    cluster.lose(usize::MAX, |_, to, message| to == 2 && is_packet(message));
    let message_ids = cluster.send(0, 1, 10);
    cluster.run(ms(50));
    assert!(cluster.checker.has(0, &message_ids) && cluster.checker.has(1, &message_ids));
    assert!(!cluster.checker.is_all_safe(0) && !cluster.checker.is_all_safe(1));
    cluster.split(&[2]);
    cluster.assert_rings_after(ms(1000), &[&[0, 1], &[2]]);
    assert_eq!(cluster.checker.count(2, &message_ids), 0);
}

#[test]
fn safe_message_is_delivered_by_all_members_despite_a_partition() {
    for node in 0..3 {
        let mut cluster = Cluster::together(3);
        let message_ids = cluster.send(1, 1, 10);
        let is_so = |cluster: &Cluster| {
            cluster.checker.has(node, &message_ids) && cluster.checker.is_all_safe(node)
        };
        assert!(cluster.run_until(ms(10), is_so));
        cluster.split(&[node]);
        cluster.assert_rings_after(ms(1000), &[&[node]]);
        // The checker knows which member reported the message as safe, and verifies the other
        // members' deliveries.
        assert!((0..3).all(|other| cluster.checker.has(other, &message_ids)));
    }
}

#[test]
fn senders_pause_while_a_member_lacks_many_packets() {
    let mut cluster = Cluster::new(3, 1);
    cluster.limits.unstable = 200;
    cluster.start_all();
    cluster.run(ms(100));
    cluster.lose(usize::MAX, |_, to, message| to == 2 && is_packet(message));
    let message_ids = cluster.send(0, 1000, 1200);
    cluster.run(ms(1000));
    let sent = cluster.checker.count(1, &message_ids);
    assert!((200..400).contains(&sent), "{sent} are sent");
    cluster.filter = None;
    cluster.run(ms(200));
    assert!((0..3).all(|node| cluster.checker.has(node, &message_ids)));
    assert_eq!(cluster.member(0).metrics().rings, 1, "{:?}", cluster.events);
    cluster.ends();
}

#[test]
fn slow_disk_delays_only_safe_delivery() {
    for count in [1, 3] {
        let mut cluster = Cluster::new(count, 1);
        cluster.stores = true;
        cluster.disk_latency = ms(20);
        cluster.start_all();
        cluster.run(ms(500));
        let message_ids = cluster.send(0, 10, 3000);
        cluster.run(ms(10));
        assert!(cluster.checker.has(count - 1, &message_ids) && !cluster.checker.is_all_safe(0));
        cluster.run(ms(60));
        assert_eq!(cluster.member(0).metrics().rings, 1, "{:?}", cluster.events);
        cluster.ends();
    }
}

#[test]
fn member_with_a_stalled_disk_is_expelled_even_on_a_busy_ring() {
    let mut cluster = Cluster::new(3, 1);
    (cluster.stores, cluster.dead_disk) = (true, Some(2));
    // Some packets are always in flight when the token arrives.
    cluster.net.jitter = Duration::from_micros(200);
    cluster.start_all();
    cluster.run(ms(500));
    for _ in 0..250 {
        cluster.send(0, 10, 1200);
        cluster.send(1, 10, 1200);
        cluster.run(ms(10));
    }
    assert!(cluster.is_ring(&[0, 1]), "{:?}", cluster.rings());
    cluster.run(ms(50));
    assert!(cluster.checker.is_all_safe(0) && cluster.checker.is_all_safe(1));
}

#[test]
fn large_message_interrupted_by_a_ring_change_arrives_whole() {
    let mut cluster = Cluster::together(3);
    let message_ids = cluster.send(0, 1, 1_000_000);
    cluster.run_until(ms(10), |cluster| cluster.member(0).backlog() < 700_000);
    cluster.kill(2);
    cluster.run(ms(100));
    assert!(
        cluster.is_ring(&[0, 1]) && cluster.checker.has(1, &message_ids),
        "{:?}",
        cluster.rings()
    );
    cluster.ends();
}

#[test]
fn large_message_on_a_slow_ring_is_not_mistaken_for_a_stall() {
    let mut cluster = Cluster::together(3);
    cluster.stores = true;
    (0..3).for_each(|node| cluster.kill(node));
    cluster.start_all();
    cluster.run(ms(500));
    let slow = |_: usize, _: usize, _: &Message| FilterDecision::Late(ms(15));
    cluster.filter = Some(Box::new(slow));
    let message_ids = cluster.send(0, 1, 10_000_000);
    cluster.run(ms(6000));
    assert_eq!(cluster.member(0).metrics().rings, 1, "{:?}", cluster.events);
    assert!(cluster.checker.has(1, &message_ids));
    cluster.ends();
}
