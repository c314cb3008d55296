//! Network partitions of all kinds, and members that pause or leave.

use super::cluster::{Cluster, FilterDecision};
use super::ms;
use crate::DiagnosticEvent;
use crate::message::Message;
use base::Time;
use sim_kit::clock::NORMAL_RATE;
use std::time::Duration;

/// Runs for `time` with occasional messages. Returns the percentage of the time during which all of
/// `nodes` were in the same operational ring.
fn share_together(cluster: &mut Cluster, nodes: &[usize], time: Duration) -> u32 {
    let step = ms(5);
    let steps = u32::try_from(time.as_millis() / step.as_millis()).unwrap();
    let mut good = 0;
    for number in 0..steps {
        if number % 20 == 0 {
            cluster.send(nodes[0], 1, 10);
        }
        cluster.run(step);
        let ring = cluster.member(nodes[0]);
        let is_there = |node: &usize| {
            let member = cluster.member(*node);
            member.is_operational()
                && member.id() == ring.id()
                && member.has_member(super::cluster::id(nodes[0]))
        };
        good += u32::from(nodes.iter().all(is_there));
    }
    100 * good / steps
}

#[test]
fn two_partitioned_nodes_form_two_stable_rings() {
    let mut cluster = Cluster::together(2);
    cluster.split(&[0]);
    cluster.assert_rings_after(ms(1000), &[&[0], &[1]]);
    let gatherings = cluster.gatherings();
    cluster.run(ms(5000));
    assert_eq!(cluster.gatherings(), gatherings);
}

#[test]
fn both_partitions_continue_and_merge_again() {
    let mut cluster = Cluster::together(5);
    cluster.split(&[3, 4]);
    cluster.assert_rings_after(ms(700), &[&[0, 1, 2], &[3, 4]]);
    let (here, there) = (cluster.send(0, 20, 10), cluster.send(4, 20, 10));
    cluster.run(ms(20));
    assert!(cluster.checker.has(2, &here) && cluster.checker.has(3, &there));
    cluster.net.blocked.clear();
    cluster.assert_whole_after(cluster.timing.merge * 2);
    assert_eq!(
        cluster.checker.count(2, &there) + cluster.checker.count(3, &here),
        0,
        "no member receives the other partition's messages later"
    );
    assert_eq!(cluster.member(0).metrics().rings, 3, "{:?}", cluster.events);
    cluster.ends();
}

#[test]
fn three_partitions_merge_one_after_the_other() {
    let mut cluster = Cluster::together(6);
    cluster.split(&[0, 1]);
    cluster.split(&[2, 3]);
    cluster.assert_rings_after(ms(700), &[&[0, 1], &[2, 3], &[4, 5]]);
    cluster.net.blocked.clear();
    cluster.split(&[4, 5]);
    cluster.assert_rings_after(cluster.timing.merge * 2, &[&[0, 1, 2, 3], &[4, 5]]);
    cluster.net.blocked.clear();
    cluster.assert_whole_after(cluster.timing.merge * 2);
    cluster.ends();
}

#[test]
fn node_that_can_send_but_not_receive_does_not_disturb_the_others() {
    // Datagrams from node 3 reach all other nodes, or only one.
    for heard in [vec![0, 1, 2], vec![1]] {
        let mut cluster = Cluster::together(4);
        for node in 0..3 {
            cluster.net.blocked.insert((node, 3));
            if !heard.contains(&node) {
                cluster.net.blocked.insert((3, node));
            }
        }
        cluster.run(ms(2000));
        let share = share_together(&mut cluster, &[0, 1, 2], ms(20_000));
        assert!(share >= 95, "they are together for {share} % of the time");
        cluster.net.blocked.clear();
        cluster.assert_whole_after(ms(25_000));
        cluster.ends();
    }
}

#[test]
fn node_that_can_receive_but_not_send_does_not_disturb_the_others() {
    let mut cluster = Cluster::together(4);
    (0..3).for_each(|node| _ = cluster.net.blocked.insert((3, node)));
    cluster.run(ms(2000));
    let gatherings = cluster.member(0).metrics().rings;
    let share = share_together(&mut cluster, &[0, 1, 2], ms(10_000));
    assert_eq!((share, cluster.member(0).metrics().rings), (100, gatherings));
}

#[test]
fn flapping_link_causes_no_lasting_harm() {
    let mut cluster = Cluster::together(3);
    for _ in 0..20 {
        cluster.split(&[2]);
        cluster.send(2, 5, 10);
        cluster.run(ms(350));
        cluster.net.blocked.clear();
        cluster.send(0, 5, 10);
        cluster.run(ms(450));
    }
    assert!(cluster.member(0).metrics().rings <= 1 + 2 * 20);
    cluster.assert_whole_after(ms(25_000));
    cluster.ends();
}

#[test]
fn node_that_bridges_two_partitions_joins_one_of_them() {
    let mut cluster = Cluster::together(5);
    for (one, other) in [(0, 3), (0, 4), (1, 3), (1, 4)] {
        cluster.net.blocked.extend([(one, other), (other, one)]);
    }
    cluster.run(ms(5000));
    let first = share_together(&mut cluster, &[0, 1], ms(20_000));
    let second = share_together(&mut cluster, &[3, 4], ms(20_000));
    assert!(first >= 90 && second >= 90, "{first} % and {second} %");
    cluster.net.blocked.clear();
    cluster.assert_whole_after(ms(25_000));
    cluster.ends();
}

#[test]
fn one_bad_link_leaves_most_members_together() {
    let mut cluster = Cluster::together(4);
    cluster.net.blocked.extend([(2, 3), (3, 2)]);
    cluster.run(ms(10_000));
    let share = share_together(&mut cluster, &[0, 1], ms(20_000));
    assert!(share >= 90, "they are together for {share} % of the time");
    let most = (0..4).map(|node| cluster.member(node).members().len()).max();
    assert_eq!(most, Some(3), "{:?}", cluster.rings());
    cluster.net.blocked.clear();
    cluster.assert_whole_after(ms(25_000));
    cluster.ends();
}

#[test]
fn node_with_seconds_of_latency_does_not_disturb_the_others() {
    let mut cluster = Cluster::together(4);
    let slow = |from, to, _: &Message| {
        if from == 3 || to == 3 { FilterDecision::Late(ms(1500)) } else { FilterDecision::Arrives }
    };
    cluster.filter = Some(Box::new(slow));
    cluster.run(ms(10_000));
    let share = share_together(&mut cluster, &[0, 1, 2], ms(20_000));
    assert!(share >= 90, "they are together for {share} % of the time");
    cluster.filter = None;
    cluster.assert_whole_after(ms(25_000));
    cluster.ends();
}

#[test]
fn paused_process_costs_the_others_two_ring_changes() {
    let mut cluster = Cluster::together(4);
    let message_ids = cluster.send(0, 1, 10);
    cluster.pause(2, ms(1000));
    cluster.assert_rings_after(ms(700), &[&[0, 1, 3]]);
    assert!(cluster.checker.has(1, &message_ids));
    cluster.assert_whole_after(ms(800));
    assert_eq!(cluster.member(0).metrics().rings, 3, "{:?}", cluster.events);
    let pauses =
        cluster.events.iter().filter(|(_, event)| *event == DiagnosticEvent::Paused).count();
    assert_eq!(pauses, 1);
    cluster.ends();
}

#[test]
fn departure_is_detected_by_leave_message_or_else_by_token_timeout() {
    for (node, note_received_from) in [(0, true), (1, true), (0, false), (1, false)] {
        let mut cluster = Cluster::together(3);
        if !note_received_from {
            cluster.lose(usize::MAX, |_, _, message| matches!(message, Message::Leave(_)));
        }
        cluster.leave(node);
        cluster.detects_closed = false;
        cluster.run(if note_received_from { ms(5) } else { ms(550) });
        assert!(cluster.is_whole(), "{node} has left: {:?}", cluster.rings());
        assert_eq!(cluster.member(2).metrics().rings, 2);
    }
}

#[test]
fn idle_rings_merge_even_if_the_first_announcements_are_lost() {
    for lost in [0, 3, 30] {
        let mut cluster = Cluster::together(4);
        cluster.split(&[2, 3]);
        cluster.assert_rings_after(ms(3000), &[&[0, 1], &[2, 3]]);
        cluster.net.blocked.clear();
        cluster.lose(lost, |_, _, message| matches!(message, Message::Presence(_)));
        cluster.assert_whole_after(cluster.timing.merge * (2 + u32::try_from(lost).unwrap()));
        assert_eq!(cluster.member(0).metrics().rings, 3);
    }
}

/// While a link works in only one direction, the two sides ban each other for longer and longer.
/// After the link is repaired, the ban ends earlier on the side with the faster clock.
#[test]
fn rings_that_have_banned_each_other_merge_although_their_clocks_drift() {
    for (fast, deaf) in (0..3).flat_map(|fast| (0..3).map(move |deaf| (fast, deaf))) {
        let mut cluster = Cluster::new(3, 1);
        cluster.hosts[fast].clock.set_rate(Time::ZERO, NORMAL_RATE * 105 / 100);
        cluster.start_all();
        cluster.run(ms(1000));
        cluster.net.blocked.extend((0..3).filter(|node| *node != deaf).map(|node| (node, deaf)));
        cluster.run(cluster.timing.quarantine);
        cluster.net.blocked.clear();
        cluster.run(cluster.timing.quarantine * 2);
        assert!(cluster.is_whole(), "fast {fast}, deaf {deaf}: {:?}", cluster.rings());
    }
}
