//! Ring formation despite lost datagrams and crashing members.

use super::cluster::{Cluster, FilterDecision, id};
use super::ms;
use crate::message::{JoinMessage, Message};
use crate::ring::ProtocolState;
use crate::{DiagnosticEvent, Input, Ring};

#[test]
fn three_nodes_that_start_together_form_one_ring_immediately() {
    let mut cluster = Cluster::new(3, 1);
    cluster.start_all();
    cluster.assert_whole_after(ms(3));
    for node in 0..3 {
        cluster.send(node, 50, 10);
    }
    cluster.run(ms(20));
    assert_eq!(cluster.checker.delivered, 450);
    cluster.ends();
}

#[test]
fn each_node_that_starts_later_causes_one_new_ring() {
    let mut cluster = Cluster::new(3, 1);
    for node in 0..3 {
        cluster.start(node);
        cluster.assert_whole_after(if node == 0 { ms(250) } else { ms(5) });
        cluster.send(node, 10, 10);
    }
    cluster.run(ms(5));
    assert_eq!([0, 1, 2].map(|node| cluster.member(node).metrics().rings), [3, 2, 1]);
    cluster.ends();
}

#[test]
fn singleton_rings_merge_once_they_can_reach_each_other() {
    let mut cluster = Cluster::new(3, 1);
    cluster.split(&[0]);
    cluster.split(&[1]);
    cluster.start_all();
    cluster.assert_rings_after(ms(1000), &[&[0], &[1], &[2]]);
    cluster.net.blocked.clear();
    cluster.assert_whole_after(cluster.timing.merge * 2);
    assert!(cluster.member(0).metrics().rings <= 3);
}

#[test]
fn representative_restarts_before_its_failure_is_detected() {
    for detects_closed in [true, false] {
        let mut cluster = Cluster::together(3);
        cluster.detects_closed = detects_closed;
        let before = cluster.member(1).id();
        cluster.kill(0);
        cluster.start(0);
        cluster.assert_whole_after(ms(5));
        assert!(cluster.member(0).id().seq > before.seq);
    }
}

#[test]
fn ring_ids_are_not_reused_after_a_restart() {
    let mut cluster = Cluster::new(1, 1);
    cluster.disk_latency = ms(1);
    for _ in 0..20 {
        cluster.start(0);
        cluster.assert_whole_after(ms(250)); // the checker remembers the last ring id
        cluster.kill(0);
    }
    // No ring forms until the ring number is durable, however long that takes.
    let mut cluster = Cluster::new(1, 1);
    cluster.disk_latency = ms(5000);
    cluster.start(0);
    cluster.run(ms(4900));
    assert!(!cluster.is_whole(), "{:?}", cluster.rings());
    cluster.assert_whole_after(ms(1000));
}

/// Three members that are about to form a new ring with a fourth, which has just started.
fn with_a_new_member() -> Cluster {
    let mut cluster = Cluster::new(4, 1);
    (0..3).for_each(|node| cluster.start(node));
    cluster.assert_whole_after(ms(1000));
    cluster.send(1, 100, 1000);
    cluster.start(3);
    cluster
}

#[test]
fn lost_commit_token_is_retransmitted() {
    for hop in 1..=8 {
        let mut cluster = with_a_new_member();
        let is_it =
            move |message: &Message| matches!(message, Message::Commit(it) if it.hop == hop);
        let lost = cluster.lose(1, move |_, _, message| is_it(message));
        cluster.run(cluster.timing.retransmit + ms(10));
        assert_eq!(lost.get(), 1, "hop {hop}");
        assert!(cluster.is_whole(), "hop {hop}: {:?}", cluster.rings());
        assert_eq!(cluster.member(3).metrics().rings, 1);
        cluster.ends();
    }
}

#[test]
fn permanently_lost_commit_token_leads_to_a_ring_with_a_larger_number() {
    for hop in 1..=8 {
        let mut cluster = with_a_new_member();
        let first = cluster.member(0).highest_ring_number;
        let is_it = move |message: &Message| matches!(message, Message::Commit(it) if it.hop == hop && it.ring.seq <= first + 4);
        cluster.lose(usize::MAX, move |_, _, message| is_it(message));
        cluster.run(ms(700));
        assert!(cluster.is_whole(), "hop {hop}: {:?} {:?}", cluster.rings(), cluster.events);
        cluster.ends();
    }
}

#[test]
fn duplicate_commit_token_does_not_start_the_ring_early() {
    let mut cluster = with_a_new_member();
    // The representative gets the commit token back, followed by a duplicate. The next member is
    // still waiting for the second rotation.
    let mut count = 0;
    cluster.filter = Some(Box::new(move |from, to, message| {
        if let Message::Token(token) = message {
            count += u32::from(token.hop == 1);
            assert!(token.hop > 1 || (from, to, count) == (0, 1, 1), "it is sent once");
        }
        let Message::Commit(commit) = message else { return FilterDecision::Arrives };
        match commit.hop {
            4 => FilterDecision::Twice(ms(1)),
            5 => FilterDecision::Late(ms(3)),
            _ => FilterDecision::Arrives,
        }
    }));
    cluster.assert_whole_after(ms(10));
}

type PhasePredicate = fn(&Ring) -> bool;
const COMMIT: PhasePredicate = |ring| matches!(ring.state, ProtocolState::Commit(_));
const RECOVERY: PhasePredicate = |ring| matches!(ring.state, ProtocolState::Recovery(_));

#[test]
fn any_member_may_crash_during_commit_or_recovery() {
    for phase in [COMMIT, RECOVERY] {
        for (node, detects_closed) in (0..4).flat_map(|node| [(node, true), (node, false)]) {
            let mut cluster = with_a_new_member();
            cluster.detects_closed = detects_closed;
            // One member lacks some packets, so recovery takes a while.
            cluster.lose(20, |_, to, message| to == 2 && matches!(message, Message::Packet(_)));
            assert!(cluster.run_until(ms(100), |cluster| phase(cluster.member(node))));
            cluster.kill(node);
            cluster.run(if detects_closed { ms(10) } else { ms(700) });
            assert!(cluster.is_whole(), "{node} fell: {:?} {:?}", cluster.rings(), cluster.events);
            cluster.ends();
        }
    }
}

#[test]
fn ring_may_break_when_only_one_member_has_installed_it() {
    for detects_closed in [true, false] {
        // The crashing member is either the first to install the ring, or one that has not
        // installed it yet.
        for falls in 0..4 {
            let mut cluster = with_a_new_member();
            cluster.detects_closed = detects_closed;
            cluster.lose(20, |_, to, message| to == 2 && matches!(message, Message::Packet(_)));
            let is_first = |cluster: &Cluster| {
                let all = || (0..4).map(|node| cluster.member(node));
                all().any(|ring| ring.is_operational() && ring.members().len() == 4)
            };
            assert!(cluster.run_until(ms(100), is_first));
            assert!((0..4).any(|node| RECOVERY(cluster.member(node))));
            cluster.kill(falls);
            cluster.run(if detects_closed { ms(10) } else { ms(700) });
            assert!(cluster.is_whole(), "{falls} fell: {:?}", cluster.rings());
            cluster.ends();
        }
    }
}

#[test]
fn failed_node_is_ignored_until_the_next_ring_is_installed() {
    let mut cluster = Cluster::together(3);
    cluster.kill(1);
    cluster.run_until(ms(1), |cluster| !cluster.member(0).is_operational());
    cluster.start(1);
    assert!(cluster.run_until(ms(5), |cluster| cluster.is_ring(&[0, 2])), "{:?}", cluster.rings());
    cluster.assert_whole_after(cluster.timing.merge + ms(50));
    assert_eq!(cluster.member(0).metrics().rings, 3);
}

#[test]
fn node_that_starts_during_ring_formation_joins_the_next_ring() {
    for phase in [COMMIT, RECOVERY] {
        let mut cluster = Cluster::new(5, 1);
        (0..3).for_each(|node| cluster.start(node));
        cluster.run(ms(1000));
        cluster.start(3);
        assert!(cluster.run_until(ms(100), |cluster| phase(cluster.member(1))));
        cluster.start(4);
        cluster.assert_whole_after(cluster.timing.join + ms(5));
        cluster.ends();
    }
}

#[test]
fn sixteen_nodes_form_one_ring_within_20_ms() {
    let mut cluster = Cluster::new(16, 1);
    cluster.start_all();
    cluster.assert_whole_after(ms(20));
    cluster.kill(7);
    cluster.assert_whole_after(ms(20));
    assert_eq!(cluster.member(0).metrics().rings, 2);
}

#[test]
fn first_message_of_a_ring_becomes_safe_promptly() {
    for count in 1..4 {
        let mut cluster = Cluster::together(count);
        let message_ids = cluster.send(count - 1, 1, 10);
        cluster.run(ms(2));
        assert!((0..count).all(|node| cluster.checker.has(node, &message_ids)));
        cluster.ends();
    }
}

#[test]
fn one_crash_causes_one_event_per_member() {
    let mut cluster = Cluster::together(3);
    cluster.events.clear();
    cluster.kill(2);
    cluster.run(ms(100));
    let gathers = |node| {
        let own = cluster.events.iter().filter(|(of, _)| *of == id(node));
        own.map(|(_, event)| event.clone()).collect::<Vec<_>>()
    };
    let why = "a process has ended";
    assert_eq!(gathers(0), [DiagnosticEvent::Gathering { why }]);
    assert_eq!(gathers(1), [DiagnosticEvent::Gathering { why }]);
}

#[test]
fn late_join_that_bans_a_member_does_not_break_the_next_ring() {
    let mut cluster = Cluster::together(3);
    let (before, [from, me]) = (cluster.gatherings(), [0, 1].map(id));
    let join = JoinMessage {
        nodes: [from, me].into(),
        failed: [me].into(),
        receives_from: [from].into(),
        expelled: [(me, 5_000)].into(),
        highest: 0,
    };
    cluster.handle(1, Input::Received { from, datagram: Message::Join(join).encode() });
    cluster.run(ms(5000));
    assert_eq!(cluster.gatherings(), before);
}

#[test]
fn a_banned_node_bans_the_other_for_the_same_time() {
    let mut cluster = Cluster::new(2, 0);
    cluster.start(1);
    cluster.run(ms(5000));
    let [from, me] = [0, 1].map(id);
    let join = JoinMessage {
        nodes: [from, me].into(),
        failed: [me].into(),
        receives_from: [from].into(),
        expelled: [(me, 400)].into(),
        highest: 0,
    };
    cluster.handle(1, Input::Received { from, datagram: Message::Join(join).encode() });
    let until = cluster.member(1).bans.get(&from).map(|ban| ban.until);
    assert_eq!(until, Some(cluster.now + ms(400)));
}
