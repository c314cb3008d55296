//! Token holding by a sole sender.

use super::checker::MessageId;
use super::cluster::Cluster;
use super::ms;
use crate::message::Message;
use std::time::Duration;

/// Members with disks. Node 1 sent last and holds the token.
fn resting() -> Cluster {
    let mut cluster = Cluster::new(3, 1);
    cluster.stores = true;
    cluster.disk_latency = Duration::from_micros(100);
    cluster.start_all();
    cluster.run(ms(1000));
    cluster.send(1, 1, 10);
    cluster.run(ms(1));
    assert!(cluster.member(1).held_token.is_some(), "it rests with the last sender");
    cluster
}

fn is_safe_everywhere(cluster: &Cluster, message_ids: &[MessageId]) -> bool {
    (0..3).all(|node| cluster.checker.has(node, message_ids) && cluster.checker.is_all_safe(node))
}

fn rotations(cluster: &Cluster) -> u64 {
    cluster.member(2).metrics().rotations
}

#[test]
fn sole_sender_need_not_pass_the_token_on() {
    let mut cluster = resting();
    let before = rotations(&cluster);
    for _ in 0..100 {
        let message_ids = cluster.send(1, 1, 10);
        // The time covers one hop to the other members, their disk writes, one hop back, and one
        // more hop for the safe mark.
        cluster.run(Duration::from_micros(400));
        assert!(is_safe_everywhere(&cluster, &message_ids));
    }
    let since = rotations(&cluster) - before;
    assert!((1..5).contains(&since), "{since} rotations in 40 ms: only what keeps the ring alive");
    cluster.ends();
}

#[test]
fn others_get_the_token_while_one_member_sends_continuously() {
    let mut cluster = resting();
    for number in 0..300 {
        let _ = cluster.send(1, 1, 10);
        cluster.run(Duration::from_micros(number % 150));
        let _ = cluster.send(1, 1, 10);
        let node = if number % 2 == 0 { 0 } else { 2 };
        let (message_ids, question) = (cluster.send(node, 1, 10), cluster.ask(2 - node));
        for _ in 0..9 {
            cluster.run(Duration::from_micros(100));
            let _ = cluster.send(1, 1, 10);
        }
        assert!((0..3).all(|node| cluster.checker.has(node, &message_ids)), "number {number}");
        assert!(cluster.confirmed.contains(&question), "number {number}");
    }
    cluster.run(ms(1));
    cluster.ends();
}

#[test]
fn token_carries_stored_marks_if_direct_reports_are_lost() {
    let is_mark = |message: &Message| matches!(message, Message::Stored(..) | Message::Safe(..));
    for lost_by in 0..3 {
        let mut cluster = resting();
        cluster.lose(usize::MAX, move |from, _, message| from == lost_by && is_mark(message));
        let message_ids = cluster.send(1, 1, 10);
        cluster.run(Duration::from_micros(400));
        assert!((0..3).all(|node| cluster.checker.has(node, &message_ids)));
        assert!((0..3).any(|node| !cluster.checker.is_all_safe(node)), "without {lost_by}");
        cluster.run(cluster.timing.hold + ms(1));
        assert!((0..3).all(|node| cluster.checker.is_all_safe(node)), "without {lost_by}");
    }
}

#[test]
fn lost_lone_packet_is_retransmitted_after_the_hold_time() {
    let mut cluster = resting();
    let lost = cluster.lose(1, |_, to, message| to == 2 && matches!(message, Message::Packet(_)));
    let message_ids = cluster.send(1, 1, 10);
    cluster.run(cluster.timing.hold + ms(2));
    assert_eq!(lost.get(), 1);
    assert!(is_safe_everywhere(&cluster, &message_ids));
    cluster.ends();
}

#[test]
fn sole_sender_respects_the_window() {
    let mut cluster = resting();
    let message_ids = cluster.send(1, 3 * cluster.limits.window / 1000, 1000);
    cluster.run(ms(20));
    assert!((0..3).all(|node| cluster.checker.has(node, &message_ids)));
    let most = cluster.visits.iter().max().copied().unwrap_or(0);
    assert!(most <= cluster.limits.window + 2 * cluster.limits.datagram, "{most} bytes at once");
    cluster.ends();
}
